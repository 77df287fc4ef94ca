//! Names the first test that a test runner reports as failed.
//!
//! A format for machines wins over prose: JUnit's XML in a file, then JSON and TAP on the output.

use std::sync::LazyLock;

use harness::text::shown;
use regex_lite::Regex;

use super::gist::{Gist, pattern};
use super::stacks;
use super::transcript::FatalError;

/// Where a runner prints a test's error.
#[derive(Clone, Copy)]
enum ErrorPlace {
    /// In the first stack after the test's name, or else in the last one before it.
    Stack,
    /// In the first line of the whole output that has this pattern.
    First(&'static str),
    /// In the first such line after the name.
    After(&'static str),
    /// In such a line right after the name, or right before it.
    Beside(&'static str),
}

/// Each pattern's group is a test's name. Earlier rows win.
const RUNNERS: [(&str, ErrorPlace); 14] = [
    // `go test -json` (go doc test2json), libtest's `--format json`, and Mocha's reporter `json-stream`.
    (r#"^\{.*"Action":"fail".*"Test":"([^"]+)""#, ErrorPlace::Stack),
    (r#"^\{ "type": "test", "name": "([^"]+)", "event": "failed""#, ErrorPlace::Stack),
    (r#"^\["fail",\{.*?"fullTitle":"([^"]+)""#, ErrorPlace::First(r#"^\["fail",.*"err":"([^"]+)""#)),
    // TAP 14. A directive such as `# TODO` excuses the failure.
    (r"^\s*not ok \d* ?(?:- )?([^#]+?)$", ErrorPlace::After(r"^\s+(?:error|message): '?([^|].*?)'?$")),
    (r"^\s*--- FAIL: (\S+)", ErrorPlace::Beside(r"^\s+\w+\.go:\d+: (.*)")),
    // Rust's libtest.
    (r"^---- (\S+) stdout ----", ErrorPlace::Stack),
    (r"^test (\S+) \.\.\. FAILED", ErrorPlace::Stack),
    // pytest, and Python's unittest.
    (r"^(?:FAILED|ERROR) (?:\S*/)?([^\s\[]+::[^\s\[]+)", ErrorPlace::First(r"^E +(\S.*)")),
    (r"^(?:FAIL|ERROR): (\w+) \(", ErrorPlace::Stack),
    // `node --test`, and Jest.
    (r"^\s*✖ (.+) \([\d.]+ms\)", ErrorPlace::Stack),
    (r"^\s*● (.+ .+)", ErrorPlace::Stack),
    // RSpec, Maven's Surefire, and Gradle.
    (r"^rspec \S+ # (.+)", ErrorPlace::First(r"^\s+Failure/Error: (.*)")),
    (r"^\[ERROR\] ([\w.]+) .*<<< (?:FAILURE|ERROR)!", ErrorPlace::Stack),
    (r"^(\S+ > .+) FAILED$", ErrorPlace::Stack),
];

static NAMES: LazyLock<Vec<Regex>> =
    LazyLock::new(|| RUNNERS.iter().map(|(name, _)| pattern(name)).collect());
static MOCHA_SUMMARY: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\s*\d+ failing$"));
static JUNIT_TAG: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r#"<testcase(?: [^>]*?)? name="([^"]*)"|<(?:failure|error)\b(?:[^>]*? message="([^"]*)")?"#)
});

#[derive(Clone, Debug)]
pub(crate) struct FailedTest {
    pub(crate) name: String,
    pub(crate) error: Option<FatalError>,
}

impl FailedTest {
    pub(crate) fn in_output(lines: &[&str]) -> Option<Self> {
        let of_row = |(name, (_, place)): (&Regex, (&str, ErrorPlace))| {
            let named =
                |(index, line): (usize, &&str)| Some((index, name.captures(line)?[1].to_owned(), place));
            lines.iter().enumerate().find_map(named)
        };
        let (index, name, place) = NAMES.iter().zip(RUNNERS).find_map(of_row).or_else(|| of_mocha(lines))?;
        Some(Self { name: shown(&name), error: place.error(lines, index) })
    }

    /// Its part of a signature.
    pub(crate) fn shape(&self) -> String {
        // A number within an identifier tells two tests apart. One within a sentence is data.
        let words = if self.name.contains(' ') { Gist::of(&self.name).text() } else { None };
        let name = words.unwrap_or_else(|| self.name.replace('/', " "));
        match self.error.as_ref().and_then(FatalError::shape_in_test) {
            Some(error) => format!("{name}/{error}"),
            None => name,
        }
    }
}

/// Mocha lists its failures after their count. A name takes a line for each suite, and ends with a colon.
fn of_mocha(lines: &[&str]) -> Option<(usize, String, ErrorPlace)> {
    let summary = lines.iter().position(|line| MOCHA_SUMMARY.is_match(line))?;
    let start = (summary..lines.len()).find(|index| lines[*index].trim_start().starts_with("1) "))?;
    let end = (start..lines.len()).find(|index| lines[*index].ends_with(':'))?;
    let name = Vec::from_iter(lines[start..=end].iter().map(|line| line.trim())).join(" ");
    Some((end, name.trim_start_matches("1) ").trim_end_matches(':').to_owned(), ErrorPlace::Stack))
}

impl ErrorPlace {
    /// `named` is the index of the line with the test's name.
    fn error(self, lines: &[&str], named: usize) -> Option<FatalError> {
        let find = |text: &str, indices: Vec<usize>| {
            let pattern = pattern(text);
            let captures = indices.into_iter().find_map(|index| pattern.captures(lines.get(index)?))?;
            Some(FatalError::of_line(&captures[1]))
        };
        let of_line = match self {
            Self::Stack => None,
            Self::First(text) => find(text, (0..lines.len()).collect()),
            Self::After(text) => find(text, (named..lines.len()).collect()),
            Self::Beside(text) => find(text, vec![named + 1, named.saturating_sub(1)]),
        };
        of_line.or_else(|| {
            let stacks = stacks::all(lines);
            let stack = stacks.iter().find(|stack| stack.span.end > named).or(stacks.last())?;
            Some(FatalError::of_stack(stack, lines))
        })
    }
}

/// Reads the reports of JUnit that a machine's commands write.
#[derive(Default)]
pub(crate) struct JunitReader {
    /// The name of the latest case. Its failure may come in a later write.
    case: Option<String>,
    pub(crate) failed: Option<FailedTest>,
}

impl JunitReader {
    pub(super) fn read(&mut self, bytes: &[u8]) {
        let Ok(text) = str::from_utf8(bytes) else { return };
        if self.failed.is_some() || self.case.is_none() && !text.contains("<testcase") {
            return;
        }
        for tag in JUNIT_TAG.captures_iter(text) {
            if let Some(name) = tag.get(1) {
                // pytest appends a test's parameters in brackets.
                self.case = name.as_str().split('[').next().map(|name| shown(&unescaped(name)));
            } else if let Some(name) = self.case.take() {
                let error = tag.get(2).map(|message| FatalError::of_line(&unescaped(message.as_str())));
                self.failed = Some(FailedTest { name, error });
                return;
            }
        }
    }
}

/// The first line of an attribute's value (XML 1.0, sections 3.3.3 and 4.6).
fn unescaped(value: &str) -> String {
    let line = value.split("&#10;").next().unwrap_or_default();
    let entities = [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&apos;", "'"), ("&amp;", "&")];
    entities.iter().fold(line.to_owned(), |text, (entity, letter)| text.replace(entity, letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_runner_gives_its_first_failed_test_and_that_error() {
        let mocha =
            "  1 failing\n\n  1) orders\n       charges once:\n     Error: paid twice\n      at x (a.js:1:1)";
        let node = "✖ pays 3 orders (1.5ms)\n  Error: paid twice\n      at x (a.js:1:1)\n✖ refunds (1ms)";
        let rust =
            "test a::pays ... FAILED\n---- a::pays stdout ----\nthread 'a' panicked at a.rs:1:1:\npaid twice";
        let pytest = "E   assert paid twice\nE   assert no refund\nFAILED t/a.py::test_1[x] - ass...\nFAILED t/a.py::test_2";
        for (output, expected) in [
            (mocha, "orders charges once/Error: paid twice"),
            (node, "pays # orders/Error: paid twice"),
            (rust, "a::pays/paid twice"),
            (pytest, "a.py::test_1/assert paid twice"),
            ("    a_test.go:3: paid twice: o7\n--- FAIL: TestPays (0.00s)\nFAIL", "TestPays/paid twice"),
            ("not ok 1 - later # TODO\nnot ok 2 - pays\n  error: 'paid twice'", "pays/paid twice"),
            (
                "--- FAIL: TestOld (0s)\n{\"Action\":\"fail\",\"Package\":\"a\",\"Test\":\"TestPays/two\"}",
                "TestPays two",
            ),
        ] {
            let failed = FailedTest::in_output(&Vec::from_iter(output.lines()));
            assert_eq!(failed.map(|it| it.shape()).as_deref(), Some(expected));
        }
        assert!(FailedTest::in_output(&["ok 1 - pays", "error: no such file"]).is_none());
    }

    #[test]
    fn junit_report_may_come_in_pieces() {
        let mut reader = JunitReader::default();
        reader.read(br#"<testcase classname="a" name="refunds"/><testcase classname="a" name="pays[1]">"#);
        reader.read(br#"<failure type="x" message="paid &gt; once&#10;o7"/></testcase>"#);
        assert_eq!(reader.failed.map(|it| it.shape()).as_deref(), Some("pays/paid once"));
    }
}
