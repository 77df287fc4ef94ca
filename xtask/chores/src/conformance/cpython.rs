//! CPython's tests. One driver runs many tests of a module, since importing the module takes longer than most tests.

use std::path::Path;
use std::{fs, io, mem};

use serde::Deserialize;

use super::suite::{Job, Suite, Transcript, Verdict, last_line};
use super::{native, supervised};

pub(super) const DRIVER: &str = include_str!("cpython_driver.py");
const DRIVER_FILE: &str = "cpython_driver.py";
const PYTHON: &str = "/usr/bin/python3.11";
const RECORD_PREFIX: &str = "@conformance ";

/// A line of the driver's own, among the output of the tests.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Record {
    Begin(String),
    End(Outcome),
}

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
enum Outcome {
    Passed,
    Skipped,
    Failed,
}

impl Record {
    fn parse(line: &str) -> Option<Self> {
        serde_json::from_str(line.strip_prefix(RECORD_PREFIX)?).ok()
    }
}

pub(super) fn install_driver(programs: &Path) -> io::Result<()> {
    fs::write(programs.join(DRIVER_FILE), DRIVER)
}

/// Without `tests`, the driver runs all.
fn job(programs: &Path, suite: Suite, tests: &[String]) -> Job {
    let driver = programs.join(DRIVER_FILE).display().to_string();
    let mut words = vec![PYTHON.to_owned(), driver, suite.name.to_owned()];
    words.extend_from_slice(tests);
    Job { sources: None, words }
}

pub(super) fn run_natively(programs: &Path, suite: Suite) -> io::Result<Vec<Verdict>> {
    let transcript = native::run(programs, &job(native::PROGRAMS.as_ref(), suite, &[]))?;
    if !transcript.has_succeeded {
        let line = last_line(transcript.lines.iter());
        return Err(io::Error::other(format!("the driver of {} failed natively: {line}", suite.name)));
    }
    Ok(verdicts(&transcript))
}

/// If a test ends its world, the later tests get a new one.
pub(super) fn run_supervised(programs: &Path, suite: Suite, tests: &[String]) -> Vec<Verdict> {
    let begins_test = |line: &str| matches!(Record::parse(line), Some(Record::Begin(_)));
    let mut done = Vec::new();
    while done.len() < tests.len() {
        let remaining = &tests[done.len()..];
        let transcript = supervised::run(programs, &job(programs, suite, remaining), begins_test);
        let found = verdicts(&transcript);
        if found.is_empty() {
            // The module does not even load, and another world would fare no better.
            let output = Vec::from_iter(transcript.lines.into_iter().chain(transcript.interruption));
            done.extend(remaining.iter().map(|test| verdict(test.clone(), false, output.clone())));
        }
        done.extend(found);
    }
    done
}

fn verdict(test: String, has_passed: bool, output: Vec<String>) -> Verdict {
    Verdict { test, has_passed, last_line: last_line(output.iter()), output }
}

/// One for each test that has begun.
fn verdicts(transcript: &Transcript) -> Vec<Verdict> {
    let mut verdicts = Vec::new();
    let mut running = None;
    let mut output = Vec::new();
    for line in &transcript.lines {
        match Record::parse(line) {
            Some(Record::Begin(test)) => {
                running = Some(test);
                output.clear();
            }
            Some(Record::End(outcome)) => {
                if let Some(test) = running.take() {
                    verdicts.push(verdict(test, outcome == Outcome::Passed, mem::take(&mut output)));
                }
            }
            None => output.push(line.clone()),
        }
    }
    if let Some(test) = running {
        output.extend(transcript.interruption.clone());
        verdicts.push(verdict(test, false, output));
    }
    verdicts
}
