//! The tests of Go's standard library. Each runs in a process of its own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use super::suite::{Job, Suite, Transcript, Verdict, last_line};
use super::{native, supervised};
use crate::process::output;

const GO: &str = "/usr/bin/go";
/// A link to the sources of Debian's default Go.
const SOURCES: &str = "/usr/lib/go/src";
/// Debian removes the zone data that the tests of `time` load, so the programs embed theirs.
pub(super) const BUILD: [&str; 4] = ["test", "-c", "-tags", "timetzdata"];

/// The files of `net` whose tests look up other hosts. A mock of the name server does not help, since the resolver
/// connects a socket to each address that it sorts.
pub(super) const NET_FILES_LEFT_OUT: [&str; 5] = [
    "dnsclient_unix_test.go",
    "external_test.go",
    "lookup_test.go",
    "netgo_unix_test.go",
    "resolverdialfunc_test.go",
];
/// The other tests of `net` that use addresses beyond loopback.
pub(super) const NET_TESTS_LEFT_OUT: [&str; 11] = [
    "TestDialAddrError",
    "TestDialCancel",
    "TestDialError",
    "TestDialParallel",
    "TestDialerFallbackDelay",
    "TestIPv4MulticastListener",
    "TestIPv6LinkLocalUnicastTCP",
    "TestIPv6LinkLocalUnicastUDP",
    "TestIPv6MulticastListener",
    "TestListenError",
    "TestListenPacketError",
];

fn program(programs: &Path, suite: Suite) -> PathBuf {
    programs.join(format!("{}.test", suite.file_stem()))
}

fn sources(suite: Suite) -> io::Result<PathBuf> {
    Path::new(SOURCES).join(suite.name).canonicalize()
}

pub(super) fn is_built(programs: &Path, suite: Suite) -> bool {
    program(programs, suite).exists()
}

pub(super) fn build(programs: &Path, suite: Suite) -> io::Result<()> {
    let mut command = Command::new(GO);
    command.args(BUILD).arg("-o").arg(program(programs, suite)).arg(suite.name);
    // With cgo, the set of tests would depend on whether the host has a C compiler.
    command.env("CGO_ENABLED", "0").env_remove("GOROOT").current_dir(programs);
    output(&mut command).map(drop)
}

fn job(programs: &Path, suite: Suite, flags: &[&str]) -> io::Result<Job> {
    let mut words = vec![program(programs, suite).display().to_string()];
    words.extend(flags.iter().map(|flag| (*flag).to_owned()));
    Ok(Job { sources: Some(sources(suite)?), words })
}

fn test_job(programs: &Path, suite: Suite, test: &str) -> io::Result<Job> {
    job(programs, suite, &["-test.short", "-test.v", "-test.timeout=60s", &format!("-test.run=^{test}$")])
}

fn left_out(suite: Suite) -> io::Result<BTreeSet<String>> {
    if suite.name != "net" {
        return Ok(BTreeSet::new());
    }
    let mut tests = BTreeSet::from(NET_TESTS_LEFT_OUT.map(str::to_owned));
    for file in NET_FILES_LEFT_OUT {
        let text = fs::read_to_string(sources(suite)?.join(file))?;
        let functions = text.lines().filter_map(|line| line.strip_prefix("func ")?.split_once('('));
        tests.extend(functions.map(|(name, _)| name.to_owned()));
    }
    Ok(tests)
}

pub(super) fn run_natively(programs: &Path, suite: Suite) -> io::Result<Vec<Verdict>> {
    let seen_as = Path::new(native::PROGRAMS);
    let listing = native::run(programs, &job(seen_as, suite, &["-test.list=^Test"])?)?;
    if !listing.has_succeeded {
        let line = last_line(listing.lines.iter());
        return Err(io::Error::other(format!("{} does not list its tests: {line}", suite.name)));
    }
    let left_out = left_out(suite)?;
    let tests = listing.lines.iter().filter(|line| line.starts_with("Test") && !left_out.contains(*line));
    tests.map(|test| Ok(verdict(test, native::run(programs, &test_job(seen_as, suite, test)?)?))).collect()
}

pub(super) fn run_supervised(programs: &Path, suite: Suite, tests: &[String]) -> io::Result<Vec<Verdict>> {
    let run = |test: &String| {
        let transcript = supervised::run(programs, &test_job(programs, suite, test)?, |_| false);
        Ok(verdict(test, transcript))
    };
    tests.iter().map(run).collect()
}

fn verdict(test: &str, transcript: Transcript) -> Verdict {
    let Transcript { lines: mut output, has_succeeded, interruption } = transcript;
    // A test that skips itself exits with 0 too.
    let pass = format!("--- PASS: {test} (");
    let has_passed = has_succeeded && output.iter().any(|line| line.contains(&pass));
    let last_line = interruption.clone().unwrap_or_else(|| last_line_of_test(&output));
    output.extend(interruption);
    Verdict { test: test.to_owned(), has_passed, output, last_line }
}

/// Ignores what Go prints after the test's last words: stack traces, and the lines of the harness.
fn last_line_of_test(output: &[String]) -> String {
    let is_crash = |line: &&String| line.starts_with("panic: ") || line.starts_with("fatal error: ");
    if let Some(crash) = output.iter().find(is_crash) {
        return crash.clone();
    }
    let end = output.iter().position(|line| line == "FAIL" || line == "PASS").unwrap_or(output.len());
    let is_of_harness = |line: &str| line.starts_with("=== ") || line.trim_start().starts_with("--- ");
    last_line(output[..end].iter().filter(|line| !is_of_harness(line)))
}
