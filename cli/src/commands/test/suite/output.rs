//! Reads the output of one test.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex_lite::Regex;

use super::listing::Tool;

/// A place in the source, as Go, Rust, pytest, Python and Java print it.
static LOCATION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"[\w./-]+\.(?:go|rs|py|java|c|cc|cpp|js)(?::|", line )\d+"#)
        .expect("the pattern should parse")
});
/// A place in one of these is no line of the project.
const LIBRARY_PATHS: [&str; 7] =
    ["/src/runtime/", "/src/testing/", "/rustc/", "/lib/python", "/.cargo/registry/", "java.base/", "node:"];
/// Rust prints this if a test unwraps the `join` of a thread that has panicked. That thread's panic is the cause.
const JOINED_PANIC: &str = "Any { .. }";
/// The last lines of Python's unittest, Rust's libtest and Go, if no test has run.
const NO_TESTS: [&str; 3] =
    ["Ran 0 tests ", "test result: ok. 0 passed;", "testing: warning: no tests to run"];

/// Whether a command has passed without running its test.
pub(super) fn is_skipped(output: &[String], tool: Tool) -> bool {
    let has = |text: &str| output.iter().any(|line| line.starts_with(text));
    match tool {
        // A subtest's line is indented.
        Tool::Go => has("--- SKIP: ") || has(NO_TESTS[2]),
        Tool::Pytest => {
            output.last().is_some_and(|line| line.contains("skipped") || line.contains("xfailed"))
        }
        Tool::Cargo => has(NO_TESTS[1]),
        Tool::Other => has(NO_TESTS[0]),
    }
}

fn location(line: &str) -> Option<&str> {
    LOCATION.find(line).map(|found| found.as_str())
}

/// The first place of the project that a failing run prints, and that a passing one does not. Its error follows it.
pub(super) fn failing_lines(failed: &[String], passed: &[String]) -> Vec<String> {
    let usual = BTreeSet::from_iter(passed.iter().filter_map(|line| location(line)));
    let is_failing = |line: &str| {
        location(line).is_some_and(|found| !usual.contains(found))
            && !LIBRARY_PATHS.iter().any(|it| line.contains(it))
    };
    // Without a passing run, Go's logs and Rust's caught panics look like errors. A fatal one is the last before the verdict.
    let is_verdict =
        |line: &String| line.starts_with("--- FAIL: ") || line.starts_with("test result: FAILED");
    let index = match failed.iter().position(is_verdict) {
        Some(verdict) if passed.is_empty() => (0..verdict)
            .rfind(|&index| is_failing(&failed[index]) && !failed[index + 1].ends_with(JOINED_PANIC)),
        _ => None,
    };
    let Some(index) = index.or_else(|| failed.iter().position(|line| is_failing(line))) else {
        return Vec::from_iter(new_error(failed, passed).map(str::to_owned));
    };
    let line = failed[index].trim();
    let later = &failed[index + 1..];
    let error = if line.contains(" panicked at ") {
        later.first().map(String::as_str)
    } else {
        // Go prints a panic before its places, and pytest marks the error after them.
        let panic = failed[..index].iter().find(|line| line.starts_with("panic: ")).map(String::as_str);
        panic.or_else(|| later.iter().find_map(|line| line.strip_prefix("E  ")))
    };
    [line].into_iter().chain(error.map(str::trim)).map(str::to_owned).collect()
}

/// The first error with a word that a passing run lacks. A test that fails through its logger prints no place of its own.
fn new_error<'a>(failed: &'a [String], passed: &[String]) -> Option<&'a str> {
    let usual = BTreeSet::from_iter(passed.iter().flat_map(|line| line.split_whitespace()));
    let is_new = |word: &str| word.chars().all(char::is_alphabetic) && !usual.contains(word);
    let is_new_error =
        |line: &&str| line.to_lowercase().contains("error") && line.split_whitespace().any(is_new);
    failed.iter().map(|line| line.trim()).find(is_new_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failing(failed: &str, passed: &str) -> String {
        let lines = |text: &str| Vec::from_iter(text.lines().map(str::to_owned));
        failing_lines(&lines(failed), &lines(passed)).join(" | ")
    }

    #[test]
    fn failing_line_is_no_line_of_a_log_or_of_a_library() {
        let go = "    a_test.go:3: starts\n    a_test.go:9: got 2\n    a_test.go:5: stops\n--- FAIL: TestA";
        assert_eq!(failing(go, "    a_test.go:3: starts\n    a_test.go:5: stops"), "a_test.go:9: got 2");
        assert_eq!(
            failing("    a_test.go:3: starts\n    a_test.go:9: got 2\n--- FAIL: TestA", ""),
            "a_test.go:9: got 2"
        );
        let logged = "log.go:1: ERROR n2 is slow\nlog.go:1: ERROR no leader";
        assert_eq!(failing(logged, "log.go:1: ERROR n3 is slow"), "log.go:1: ERROR no leader");
        let panic = "panic: closed\n\t/usr/lib/go/src/testing/testing.go:1396 +0x2\n\t/p/a.go:7 +0x1";
        assert_eq!(failing(panic, ""), "/p/a.go:7 +0x1 | panic: closed");
        let rust = "thread 'a' panicked at src/a.rs:4:5:\n2 jobs";
        assert_eq!(failing(rust, ""), "thread 'a' panicked at src/a.rs:4:5: | 2 jobs");
        let caught =
            format!("thread 'b' panicked at src/a.rs:2:5:\nboom\n{rust}\ntest result: FAILED. 0 passed");
        assert_eq!(failing(&caught, ""), failing(rust, ""));
        let unwrapped = "thread 'b' panicked at src/a.rs:6:5:\ncalled `unwrap` on an `Err` value: Any { .. }";
        assert_eq!(failing(&format!("{rust}\n{unwrapped}\ntest result: FAILED"), ""), failing(rust, ""));
        let pytest = "test_a.py:8: in test_a\n    assert n == 3\nE   assert 2 == 3";
        assert_eq!(failing(pytest, ""), "test_a.py:8: in test_a | assert 2 == 3");
    }
}
