//! Signs of a failure that nothing has turned into an exit status: lines of output, and child processes that fail.
//!
//! These are guesses, so they give only warnings.
//!
//! The signs of an overlooked failure are:
//!
//! - A script of the test drops the result of a comparison or a task.
//! - A passing command prints a failure or writes one to a file, a thread dies, or a child process fails.
//! - In calm times, a server gives errors of HTTP or Redis or no answer, or the load keeps printing errors. Those times
//!   begin 2 s after the last fault, or after the length of the longest outage.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Duration;

use contract::Time;
use harness::text::shown;
use process::{ChildExit, Exit};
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
/// A check prints these when it finds wrong data, or does not run.
const VERDICTS: [&str; 18] = [
    "skipped",
    "no tests",
    "ran 0 tests",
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
/// Faults explain these, so they count only in calm times.
const ERRORS: [&str; 28] = [
    "error",
    "fail",
    "exception",
    "fatal",
    "refused",
    "denied",
    "unavailable",
    "unhealthy",
    "unreachable",
    "not ready",
    "no answer",
    "no reply",
    "no response",
    "busy",
    "overloaded",
    "exhausted",
    "too many",
    "stuck",
    "unable",
    "timeout",
    "timed out",
    "cannot",
    "could not",
    "not found",
    "no such",
    "gave up",
    "giving up",
    "skip",
];
/// A line with one of these is about a single request.
const NETWORK_WORDS: [&str; 6] = ["connection", "timeout", "timed out", "unreachable", "eof", "retry"];

/// Scripts ask these programs questions, so a status other than 0 is only an answer.
const QUERIES: [&str; 17] = [
    "test", "[", "false", "grep", "egrep", "pgrep", "pkill", "kill", "which", "expr", "ls", "cat", "rm",
    "mkdir", "id", "getent", "stat",
];
const SHELLS: [&str; 4] = ["sh", "ash", "bash", "dash"];
/// The first argument of these names a script. A version may follow their names.
const INTERPRETERS: [&str; 4] = ["python", "node", "ruby", "perl"];
/// A process that lives this long is no single step of a script.
const WORKER_AGE_MIN: Duration = Duration::from_secs(1);
/// A command that only passes on output ends within this time of its last child.
const LAST_STEP_MAX: Duration = Duration::from_millis(50);
/// A query that fails this often, with pauses, waits for something in vain.
const RETRIES_MIN: u32 = 3;
/// The signals with which programs end each other: HUP, INT, QUIT, KILL, USR1, USR2, PIPE and TERM (signal(7)).
const STOP_SIGNALS: [i32; 8] = [1, 2, 3, 9, 10, 12, 13, 15];

/// A count of nothing, as in `0 failed`, `no duplicates` or `missing: []`.
static NOTHING: LazyLock<Regex> = LazyLock::new(|| {
    let before = r"\b(0|no|none|nothing|never|without|as)( \w+){1,3}";
    let after = r#"(\w+ )?\w+["':= ]{1,4}(0\b|none|null|false|\[\]|set\(\)|\{\})"#;
    Regex::new(&format!("{before}|{after}")).expect("the constants form a regular expression")
});

/// A verdict as a field, as in `"passed":false` or `consistent? no`.
static FAILED_CHECK: LazyLock<Regex> =
    LazyLock::new(|| false_field("pass(ed)?|valid|consistent|correct|unique|equal|match(es)?"));
/// An error as a field, as in `"ok":false`.
static FAILED_REQUEST: LazyLock<Regex> = LazyLock::new(|| false_field("ok|success"));

/// A score, as in `3/4 passed` or `passed 3 of 4`.
static SCORE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(\d+) ?(?:/|of|out of) ?(\d+)").expect("this is a regular expression"));

fn false_field(names: &str) -> Regex {
    Regex::new(&format!(r#"\b({names})["':=? ]{{1,4}}(false|no)\b"#))
        .expect("the parts form a regular expression")
}

/// A failure in a report: in prose, in TAP, or in JUnit's XML.
static REPORTED_FAILURE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"\bFAIL(ED)?\b|^not ok\b|^AssertionError|<failure\b").expect("this is a regular expression")
});

/// The line of a write to a file that Seedbed would have to read for its verdict. A service's files hold mere data.
pub(super) fn failure_in_file(bytes: &[u8], is_of_test: bool) -> Option<String> {
    let is_record = bytes.starts_with(br#"{"antithesis_assert""#);
    if !is_record && !is_of_test {
        return None;
    }
    let is_failure = |line: &&str| {
        // The first test is much quicker than the pattern.
        has_any(line, &["FAIL", "not ok", "AssertionError", "<failure"])
            && REPORTED_FAILURE.is_match(&NOTHING.replace_all(line, ""))
            || line.contains("pass") && has_false_field(&line.to_ascii_lowercase(), &FAILED_CHECK)
    };
    str::from_utf8(bytes).ok()?.lines().find(|line| is_record || is_failure(line)).map(shown)
}

/// The first lines of one process that look like failures.
#[derive(Default)]
pub(crate) struct Complaints {
    pub(crate) death: Option<String>,
    verdict: Option<String>,
    /// The errors of calm times.
    pub(crate) errors: Option<ErrorLines>,
    /// Whether it has printed an event of a history that was not taken as one.
    pub(crate) has_events: bool,
}

#[derive(Clone)]
pub(crate) struct ErrorLines {
    pub(crate) first: String,
    pub(crate) count: u64,
}

fn has_any(line: &str, words: &[&str]) -> bool {
    words.iter().any(|word| line.contains(word))
}

/// Whether a line has one of these words, other than in a count of nothing.
fn reports_any(line: &str, words: &[&str]) -> bool {
    // These words report a lack, so they look like such a count.
    let is_lack = |word: &&str| (word.starts_with("no ") || word.contains(" 0 ")) && line.contains(word);
    has_any(line, words) && (words.iter().any(is_lack) || has_any(&NOTHING.replace_all(line, ""), words))
}

fn has_false_field(line: &str, field: &Regex) -> bool {
    has_any(line, &["false", "no"]) && field.is_match(line)
}

fn has_low_score(line: &str) -> bool {
    // A runner numbers its tests in the same form, but in brackets.
    let is_summary = line.contains("passed") && !line.contains('[');
    is_summary && SCORE.captures(line).is_some_and(|score| score[1] != score[2])
}

impl Complaints {
    /// Takes a line of any process.
    pub(super) fn read_for_death(&mut self, line: &str) {
        if self.death.is_none() && has_any(&line.to_ascii_lowercase(), &DEATHS) {
            self.death = Some(shown(line));
        }
    }

    /// Takes a line of a test's command.
    pub(super) fn read_of_test(&mut self, line: &str, is_calm: bool) {
        let lower = line.to_ascii_lowercase();
        // Test runners print their verdict in capitals.
        let is_failed_test = || line.contains("FAIL") && reports_any(&lower, &["fail"]);
        let is_verdict = || {
            is_failed_test()
                || reports_any(&lower, &VERDICTS)
                || has_false_field(&lower, &FAILED_CHECK)
                || has_low_score(&lower)
        };
        if self.verdict.is_none() && !has_any(&lower, &NETWORK_WORDS) && is_verdict() {
            self.verdict = Some(shown(line));
        }
        let is_error = || reports_any(&lower, &ERRORS) || has_false_field(&lower, &FAILED_REQUEST);
        if is_calm && !lower.contains("retry") && is_error() {
            self.errors.get_or_insert_with(|| ErrorLines { first: shown(line), count: 0 }).count += 1;
        }
        self.has_events |= line.starts_with('{') && line.contains(r#""invoke""#);
    }

    /// The clearest complaint of a test's command. A single error of the load is none.
    pub(crate) fn clearest(&self, is_of_load: bool) -> Option<&String> {
        let error = if is_of_load { None } else { self.errors.as_ref().map(|errors| &errors.first) };
        self.death.as_ref().or(self.verdict.as_ref()).or(error)
    }
}

/// The failures of one node's child processes, by the names of their scripts or programs.
#[derive(Default)]
pub(crate) struct ChildFailures {
    failures: BTreeMap<String, ChildFailure>,
    /// The latest failure of a test's script amid faults.
    excused_script: Option<(String, ChildFailure)>,
    /// The latest query of a test in calm times, if it has failed.
    failed_query: Option<(String, ChildFailure)>,
    /// The pauses since that query began to fail.
    retries: u32,
}

#[derive(Clone, Copy)]
struct ChildFailure {
    exit: Exit,
    at: Time,
    /// Whether a later success of the same name makes it a mere attempt.
    may_be_retried: bool,
}

/// The circumstances of a child's exit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ChildOwner {
    /// Its children are mostly workers, which must survive the faults.
    Service,
    /// Its children are mostly single requests, which a fault may fail.
    TestAmidFaults,
    TestInCalm,
}

/// The name of the script that a process has run, if its program is an interpreter.
fn script_of<'a>(child: &ChildExit<'a>) -> Option<&'a str> {
    let is_interpreter =
        SHELLS.contains(&child.program) || INTERPRETERS.iter().any(|it| child.program.starts_with(it));
    // The text of a program follows `-c` or `-e`.
    let is_path = |word: &&str| !word.is_empty() && !word.contains([' ', '\n', '(']);
    let path = child.argument.filter(|word| is_interpreter && is_path(word))?;
    path.rsplit('/').next()
}

fn is_failure(child: &ChildExit<'_>) -> bool {
    let is_stop = |signal| STOP_SIGNALS.contains(&signal);
    // A shell forks for each condition in parentheses, and `system` starts one for each query.
    let is_step_of_shell =
        SHELLS.contains(&child.program) && script_of(child).is_none() && child.age < WORKER_AGE_MIN;
    match child.exit {
        Exit::Status(0) => false,
        // A shell reports a signal as 128 and its number.
        Exit::Status(status) => {
            !is_stop(i32::from(status) - 128) && !is_step_of_shell && !QUERIES.contains(&child.program)
        }
        Exit::Signal(signal) => !is_stop(signal),
        _ => true,
    }
}

impl ChildFailures {
    pub(super) fn note(&mut self, child: &ChildExit<'_>, owner: ChildOwner, at: Time) {
        let script = script_of(child);
        let name = script.unwrap_or(child.program);
        if child.exit == Exit::Status(0) && self.failures.get(name).is_some_and(|it| it.may_be_retried) {
            self.failures.remove(name);
        }
        if owner == ChildOwner::TestInCalm {
            self.count_retries(child, at);
        }
        if !is_failure(child) {
            return;
        }
        let is_worker = owner == ChildOwner::Service && script.is_some() && child.age >= WORKER_AGE_MIN;
        let has_crashed = matches!(child.exit, Exit::Signal(_));
        let failure = ChildFailure { exit: child.exit, at, may_be_retried: !is_worker && !has_crashed };
        if owner != ChildOwner::TestAmidFaults || has_crashed {
            self.failures.insert(name.to_owned(), failure);
        } else if script.is_some() {
            self.excused_script = Some((name.to_owned(), failure));
        }
    }

    fn count_retries(&mut self, child: &ChildExit<'_>, at: Time) {
        let is_query = QUERIES.contains(&child.program);
        if child.program == "sleep" {
            self.retries += u32::from(self.failed_query.is_some());
        } else if is_query && child.exit != Exit::Status(0) {
            let failure = ChildFailure { exit: child.exit, at, may_be_retried: true };
            self.failed_query = Some((child.program.to_owned(), failure));
        } else if self.failed_query.as_ref().is_some_and(|(name, _)| name == child.program) {
            self.failed_query = None;
            self.retries = 0;
        }
    }

    /// A test's command has passed.
    pub(crate) fn note_pass(&mut self, now: Time) {
        // A shell's loop ends with the status 0 when its attempts run out.
        let query = self.failed_query.take();
        if std::mem::take(&mut self.retries) >= RETRIES_MIN {
            self.failures.extend(query);
        }
        // If a script failed just before, a pipe or `|| true` has hidden the verdict.
        let last = self.excused_script.take().filter(|(_, failure)| now.since(failure.at) <= LAST_STEP_MAX);
        self.failures.extend(last);
    }

    /// One of them, in words.
    pub(crate) fn example(&self) -> Option<String> {
        self.failures.first_key_value().map(|(name, failure)| format!("{} {}", shown(name), failure.exit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_of_nothing_is_no_complaint() {
        let complains = |line: &str| {
            let mut complaints = Complaints::default();
            complaints.read_of_test(line, true);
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
