//! The results of a grading as text, JSON and JUnit XML.

use std::path::Path;

use serde_json::{Value, json};
use testbed::Verdict;
use testbed::report::{Ending, Explanation, Fact, Violation};

use super::GradeArgs;
use super::attempt::{TestFailure, TestOutcome, TestResult};
use crate::exit::Exit;
use crate::junit;
use crate::labs::{Lab, LabTest};
use crate::problem::Problem;
use crate::term::{Style, Terminal};
use crate::text::{command_line, counted, myself, one_line};
use crate::wrap::wrapped;
use crate::xml::XmlElement;

/// The text shows this many lines from the two ends of a failure's evidence. The report has all.
const FIRST_LINES: usize = 8;
const LAST_LINES: usize = 3;

/// The hint for a run that a limit has ended. The test's own hint would mislead.
const RUNAWAY_HINT: &str = "Look for an endless loop, and for messages that multiply or grow without bound.";

impl TestOutcome {
    fn word(&self) -> &'static str {
        match self {
            Self::Passed => "pass",
            Self::Failed(_) => "fail",
            Self::Skipped(_) => "skip",
        }
    }
}

impl TestFailure {
    fn verdict(&self) -> Verdict {
        match &self.ending {
            // A student also needs to know how far the run had come.
            Ending::Limit(unfinished) => Verdict::Inconclusive { what: unfinished.to_string() },
            ending => ending.clone().into(),
        }
    }

    fn message(&self) -> String {
        match &self.verdict() {
            Verdict::Violation(_) => one_line(&self.explanation().message),
            Verdict::Inconclusive { what } => one_line(what),
            // A program that draws from `RDRAND`, or a file that changes meanwhile, can do this.
            Verdict::Ok => "the run failed, but passed when it was repeated".to_owned(),
        }
    }

    fn explanation(&self) -> Explanation {
        self.ending.violation().map(|violation| violation.account().for_people()).unwrap_or_default()
    }

    fn hint<'a>(&self, test: &'a LabTest) -> &'a str {
        if self.saved.is_some() { &test.hint } else { RUNAWAY_HINT }
    }

    /// The command that shows the failure.
    fn command(&self) -> String {
        let path = |path: &Path| path.display().to_string();
        let words = match &self.saved {
            Some(saved) if saved.has_commands => {
                vec!["play".into(), path(&saved.replay), "--allow-commands".into()]
            }
            Some(saved) => vec!["play".into(), path(&saved.replay)],
            None => vec!["run".into(), path(&self.scenario), "--seed".into(), self.seed.to_string()],
        };
        command_line(&[vec![myself()], words].concat())
    }

    fn text(&self, test: &LabTest) -> String {
        let mut lines = vec![wrapped(&format!("  {:<8}", format!("seed {} ", self.seed)), &self.message())];
        for line in self.ending.violation().map(short_evidence).unwrap_or_default() {
            let words = line.trim_start_matches(' ');
            lines.push(wrapped(&" ".repeat(10 + line.len() - words.len()), &one_line(words)));
        }
        lines.push(wrapped("  hint    ", self.hint(test)));
        lines.extend(self.saved.iter().map(|saved| format!("  report  {}", saved.report.display())));
        lines.push(format!("  steps   {}\n", self.command()));
        lines.join("\n")
    }
}

/// The two ends of a violation's evidence. A trace of a fault stays whole, because half of one says nothing.
fn short_evidence(violation: &Violation) -> Vec<String> {
    let mut account = violation.account();
    account.facts.sort_by_key(Fact::is_trace_of_fault);
    let mut evidence = account.for_people().evidence;
    let traced: usize = violation.traces_of_faults().map(|fact| fact.lines().len()).sum();
    let traces = evidence.split_off(evidence.len() - traced);
    evidence.retain(|line| !line.trim().is_empty());
    // Rust and Go name an error in its first lines, and Python in its last.
    if evidence.len() > FIRST_LINES + LAST_LINES {
        evidence.splice(FIRST_LINES..evidence.len() - LAST_LINES, ["(the report has more)".to_owned()]);
    }
    [evidence, traces].concat()
}

/// A failure is explained at once, because the other tests may take minutes.
pub(super) fn print_result(TestResult { test, outcome }: &TestResult, is_json: bool, term: &Terminal) {
    let (style, reason) = match outcome {
        TestOutcome::Passed => (Style::Green, String::new()),
        TestOutcome::Failed(_) => (Style::Red, String::new()),
        TestOutcome::Skipped(reason) => (Style::Yellow, format!(": {reason}")),
    };
    let out = Terminal::people(is_json);
    term.write(out, &format!("{}  {}{reason}\n", term.paint(out, style, outcome.word()), test.title()));
    if let TestOutcome::Failed(failure) = outcome {
        term.write(out, &failure.text(test));
    }
}

/// Writes the marks and the files.
pub(super) fn finish(args: &GradeArgs, results: &[TestResult], term: &Terminal) -> Result<Exit, Problem> {
    let out = Terminal::people(args.json);
    let [passed, failed, skipped] = ["pass", "fail", "skip"]
        .map(|word| results.iter().filter(|it| it.outcome.word() == word).count() as u64);
    let rest = if skipped > 0 { format!(", {skipped} skipped") } else { String::new() };
    term.write(
        out,
        &format!("\n{}: {passed} of {} passed{rest}\n", args.lab.name, counted(passed + failed, "test")),
    );
    if args.json {
        let tests = Vec::from_iter(results.iter().map(document));
        term.json(&json!({ "lab": args.lab.name, "passed": passed, "failed": failed, "skipped": skipped, "tests": tests }));
    }
    if let Some(path) = &args.junit {
        junit::save(
            args.lab.name,
            results.iter().map(|it| case(args.lab, it)).collect(),
            |suite| suite,
            path,
        )?;
    }
    Ok(if failed > 0 { Exit::Violation } else { Exit::Holds })
}

fn document(TestResult { test, outcome }: &TestResult) -> Value {
    let mut document = json!({ "stage": test.stage, "name": test.name, "result": outcome.word() });
    match outcome {
        TestOutcome::Passed => {}
        TestOutcome::Skipped(reason) => document["reason"] = json!(reason),
        TestOutcome::Failed(failure @ TestFailure { seed, scenario, saved, .. }) => {
            let path = |path: &Path| path.display().to_string();
            document["failure"] = json!({
                "hint": failure.hint(test), "seed": seed, "verdict": failure.verdict(), "scenario": path(scenario),
                "replay": saved.as_ref().map(|it| path(&it.replay)), "report": saved.as_ref().map(|it| path(&it.report)),
            });
        }
    }
    document
}

fn case(lab: &Lab, TestResult { test, outcome }: &TestResult) -> XmlElement {
    let status = match outcome {
        TestOutcome::Passed => None,
        TestOutcome::Skipped(reason) => Some(XmlElement::new("skipped").attribute("message", reason)),
        TestOutcome::Failed(failure) => {
            Some(XmlElement::new("failure").attribute("message", failure.message()).text(&failure.text(test)))
        }
    };
    let class = format!("{}.{}", lab.name, test.stage);
    XmlElement::new("testcase").attribute("name", &test.name).attribute("classname", class).children(status)
}

/// Writes the report that stays if the grading never ends.
pub(super) fn begin_junit(lab: &Lab, path: &Path) -> Result<(), Problem> {
    let error =
        XmlElement::new("error").attribute("message", "the grading was refused or killed; see its log");
    let case = XmlElement::new("testcase").attribute("name", "the whole lab").children([error]);
    junit::save(lab.name, vec![case], |suite| suite, path)
}
