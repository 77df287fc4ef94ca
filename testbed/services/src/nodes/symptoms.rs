//! Signs of a failure that nothing has turned into an exit status: lines of output, and child processes that fail.
//!
//! These are guesses, so they give only warnings.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use harness::text::shown;
use process::Exit;
use regex_lite::Regex;

/// A runtime prints these for a failed assertion, or for a thread or a task that has died.
const DEATHS: [&str; 8] = [
    "assertionerror",
    "assertion failed",
    "exception in thread",
    "was never retrieved",
    "unhandledrejection",
    "unhandled rejection",
    "panicked at",
    "segmentation fault",
];
/// A check prints these when it finds wrong data.
const VERDICTS: [&str; 15] = [
    "not ok",
    "mismatch",
    "lost",
    "missing",
    "duplicate",
    "twice",
    "inconsistent",
    "violat",
    "corrupt",
    "wrong",
    "expected",
    "stale",
    "differ",
    "diverge",
    "bug:",
];
/// Faults explain these, so they count only in a command that runs without any.
const ERRORS: [&str; 17] = [
    "error",
    "fail",
    "exception",
    "fatal",
    "refused",
    "denied",
    "timeout",
    "timed out",
    "cannot",
    "could not",
    "not found",
    "no such",
    "gave up",
    "giving up",
    "skip",
    "no tests",
    "ran 0 tests",
];
/// A line with one of these is about a single request.
const NETWORK_WORDS: [&str; 6] = ["connection", "timeout", "timed out", "unreachable", "eof", "retry"];

/// Scripts ask these programs questions, so a status other than 0 is only an answer.
const QUERIES: [&str; 22] = [
    "sh",
    "bash",
    "dash",
    "test",
    "[",
    "false",
    "grep",
    "egrep",
    "pgrep",
    "pkill",
    "kill",
    "which",
    "expr",
    "ls",
    "cat",
    "rm",
    "mkdir",
    "id",
    "getent",
    "stat",
    "timeout",
    "pg_isready",
];
/// The signals with which programs end each other: HUP, INT, QUIT, KILL, PIPE and TERM (signal(7)).
const STOP_SIGNALS: [i32; 6] = [1, 2, 3, 9, 13, 15];

/// A count of nothing, as in `0 failed`, `no duplicates` or `missing: []`.
static NOTHING: LazyLock<Regex> = LazyLock::new(|| {
    let before = r"\b(0|no|none|nothing|never|without|as)( \w+){1,3}";
    let after = r#"(\w+ )?\w+["':= ]{1,4}(0\b|none|null|false|\[\]|set\(\)|\{\})"#;
    Regex::new(&format!("{before}|{after}")).expect("the constants form a regular expression")
});

/// The first lines of one process that look like failures.
#[derive(Default)]
pub(crate) struct Complaints {
    pub(crate) death: Option<String>,
    verdict: Option<String>,
    error: Option<String>,
}

fn has_any(line: &str, words: &[&str]) -> bool {
    words.iter().any(|word| line.contains(word))
}

/// Whether a line has one of these words, other than in a count of nothing.
fn reports_any(line: &str, words: &[&str]) -> bool {
    let is_empty_suite = line.contains("no tests") || line.contains("ran 0 tests");
    has_any(line, words) && (is_empty_suite || has_any(&NOTHING.replace_all(line, ""), words))
}

impl Complaints {
    /// Takes a line of any process.
    pub(super) fn read_for_death(&mut self, line: &str) {
        if self.death.is_none() && has_any(&line.to_ascii_lowercase(), &DEATHS) {
            self.death = Some(shown(line));
        }
    }

    /// Takes a line of a test's command.
    pub(super) fn read_of_test(&mut self, line: &str) {
        let lower = line.to_ascii_lowercase();
        // Test runners print their verdict in capitals.
        let is_verdict =
            || line.contains("FAIL") && reports_any(&lower, &["fail"]) || reports_any(&lower, &VERDICTS);
        if self.verdict.is_none() && !has_any(&lower, &NETWORK_WORDS) && is_verdict() {
            self.verdict = Some(shown(line));
        }
        if self.error.is_none() && !lower.contains("retry") && reports_any(&lower, &ERRORS) {
            self.error = Some(shown(line));
        }
    }

    /// The clearest complaint of a test's command.
    pub(crate) fn clearest(&self, has_met_faults: bool) -> Option<&String> {
        self.death.as_ref().or(self.verdict.as_ref()).or(self.error.as_ref().filter(|_| !has_met_faults))
    }
}

/// The programs of one node whose latest child process has failed.
#[derive(Default)]
pub(crate) struct ChildFailures(BTreeMap<String, Exit>);

impl ChildFailures {
    /// `is_excused` says whether a fault explains a failure.
    pub(super) fn note(&mut self, program: &str, exit: Exit, is_excused: bool) {
        let is_stop = |signal| STOP_SIGNALS.contains(&signal);
        match exit {
            // A loop has tried again, with success.
            Exit::Status(0) => _ = self.0.remove(program),
            Exit::Signal(signal) if is_stop(signal) => {}
            // A shell reports a signal as 128 and its number.
            Exit::Status(status) if is_stop(i32::from(status) - 128) || QUERIES.contains(&program) => {}
            _ if is_excused => {}
            _ => _ = self.0.insert(program.to_owned(), exit),
        }
    }

    /// One of them, in words.
    pub(crate) fn example(&self) -> Option<String> {
        self.0.first_key_value().map(|(program, exit)| format!("{} {exit}", shown(program)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_of_nothing_is_no_complaint() {
        let complains = |line: &str| {
            let mut complaints = Complaints::default();
            complaints.read_of_test(line);
            complaints.clearest(false).is_some()
        };
        for line in [
            "3 passed, 0 failed",
            "no order was lost",
            "missing: []",
            "lost orders: 0, errors=0",
            "as expected",
        ] {
            assert!(!complains(line), "{line}");
        }
        for line in
            ["0 passed, 3 failed", "10 orders lost", "missing: [7]", "no tests ran", "expected 3, got 2"]
        {
            assert!(complains(line), "{line}");
        }
    }
}
