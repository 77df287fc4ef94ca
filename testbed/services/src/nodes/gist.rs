//! The meaning of one line of output: how grave it is, and its words without their data.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex_lite::Regex;
use serde_json::{Map, Value};

/// A logger's label follows the date and the process within this many words.
const LABEL_WORDS_MAX: usize = 8;
const GIST_WORDS_MAX: usize = 12;
/// Stands for an id, a time, an address or a quotation.
const DATA: &str = "#";

const ERROR_WORDS: [&str; 18] = [
    "abort",
    "assert",
    "can't",
    "cannot",
    "corrupt",
    "could not",
    "denied",
    "emerg",
    "error",
    "exception",
    "fail",
    "fatal",
    "no such",
    "not implemented",
    "not supported",
    "panic",
    "unable",
    "unsupported",
];
const FATAL_WORDS: [&str; 6] = ["assert", "crashed", "fatal", "panic", "segmentation fault", "what():"];
/// The words of dates and durations. They count as data beside a number.
const TIME_WORDS: &str = "jan feb mar apr may jun jul aug sep oct nov dec mon tue wed thu fri sat sun utc gmt am pm \
                          ns us ms s sec second seconds byte bytes";

pub(super) fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the constant is a regular expression")
}

/// The fields of logfmt that hold a message.
static MESSAGE_FIELD: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"\b(?:msg|message|error|err)="((?:[^"\\]|\\.)*)""#));
/// The end of a summary such as `3 jobs done, 0 failed`.
static ZERO_COUNT: LazyLock<Regex> = LazyLock::new(|| pattern(r"[,;] 0 (?:failed|failures|errors)\b"));
/// Quotations, lists, objects and other fields.
static DATA_SPAN: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"\w+=("[^"]*"|\S+)|"[^"]*"|\B'[^']*'|`[^`']*[`']|\[[^\]]*\]|\{.*\}"#));

/// How grave a line is, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// Its logger calls it a warning, or less.
    Remark,
    /// It has no label, and no word of an error.
    Plain,
    Error,
    Fatal,
    /// PostgreSQL ends one session at `FATAL`, and the server at `PANIC`.
    Panic,
}

pub(super) fn has_error_word(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    let has_word = |line: &str| ERROR_WORDS.iter().any(|word| line.contains(word));
    has_word(&line) && has_word(&ZERO_COUNT.replace_all(&line, ""))
}

fn severity_of_label(label: &str) -> Option<Severity> {
    Some(match label.to_ascii_lowercase().as_str() {
        "panic" => Severity::Panic,
        "fatal" | "ftl" | "emerg" | "crit" | "critical" => Severity::Fatal,
        "error" | "err" | "severe" => Severity::Error,
        "warning" | "warn" | "wrn" | "notice" | "note" | "info" | "inf" | "debug" | "dbg" | "trace" => {
            Severity::Remark
        }
        // PostgreSQL's labels.
        "log" | "detail" | "hint" | "context" | "statement" => Severity::Remark,
        _ => return None,
    })
}

/// The numbers are the levels of pino and Bunyan (pino's `lib/constants.js`).
fn severity_of_field(level: &Value) -> Option<Severity> {
    match level.as_u64() {
        Some(10 | 20 | 30 | 40) => Some(Severity::Remark),
        Some(50) => Some(Severity::Error),
        Some(60) => Some(Severity::Fatal),
        _ => severity_of_label(level.as_str()?),
    }
}

/// Capitals or punctuation tell a label from a word of the message, as in `WARN`, `[warn]` or `level=warn`.
fn label(word: &str) -> Option<&str> {
    let word = word.strip_prefix("level=").map_or_else(
        || (word.ends_with([':', ']']) || !word.contains(char::is_lowercase)).then_some(word),
        Some,
    )?;
    word.split(|it: char| !it.is_alphabetic()).find(|part| !part.is_empty())
}

fn json_fields(line: &str) -> Option<Map<String, Value>> {
    line.starts_with('{').then(|| serde_json::from_str(line).ok()).flatten()
}

pub(super) fn severity(line: &str) -> Severity {
    let labelled = match json_fields(line) {
        Some(fields) => ["level", "severity"].iter().find_map(|key| severity_of_field(fields.get(*key)?)),
        None => {
            line.split_whitespace().take(LABEL_WORDS_MAX).find_map(|word| severity_of_label(label(word)?))
        }
    };
    labelled.unwrap_or_else(|| {
        let lower = line.to_ascii_lowercase();
        // An indented line is a detail of an earlier one. Only C++ prints its fatal error that way.
        if line.starts_with(' ') && !lower.contains("what():") {
            Severity::Remark
        } else if FATAL_WORDS.iter().any(|word| lower.contains(word)) {
            Severity::Fatal
        } else if has_error_word(line) {
            Severity::Error
        } else {
            Severity::Plain
        }
    })
}

/// The message and the error of a line of JSON. Any other line stays as it is.
pub(super) fn message(line: &str) -> Cow<'_, str> {
    let Some(fields) = json_fields(line) else { return line.into() };
    let texts = ["msg", "message", "error", "err"].iter().filter_map(|key| fields.get(*key)?.as_str());
    let texts = Vec::from_iter(texts);
    if texts.is_empty() { line.into() } else { texts.join(": ").into() }
}

/// The words of a line that are the same in each run with its error.
pub(crate) struct Gist(Vec<String>);

impl Gist {
    pub(crate) fn of(line: &str) -> Self {
        let line = MESSAGE_FIELD.replace_all(line, "$1");
        let line = DATA_SPAN.replace_all(&line, " # ");
        let mut words: Vec<String> = Vec::new();
        for word in line.split_whitespace().filter(|it| *it == DATA || it.contains(char::is_alphanumeric)) {
            let follows_data = words.last().is_none_or(|last| last == DATA);
            match stable_part(word) {
                Some(word) if follows_data && is_time_word(word) => {}
                Some(word) => words.push(word.to_owned()),
                None if follows_data => {}
                None => words.push(DATA.to_owned()),
            }
        }
        words.truncate(GIST_WORDS_MAX);
        Self(words)
    }

    /// Ends it where data follow a phrase and its colon. A check lists its cases there, and those may be plain words.
    pub(crate) fn without_cases(mut self) -> Self {
        let starts_cases = |index: &usize| self.0[*index] == DATA && self.0[index - 1].ends_with(':');
        if let Some(index) = (3..self.0.len()).find(starts_cases) {
            self.0.truncate(index);
        }
        self
    }

    pub(crate) fn word_count(&self) -> usize {
        self.0.iter().filter(|word| *word != DATA).count()
    }

    /// `None` if the line has only data.
    pub(crate) fn text(&self) -> Option<String> {
        let mut text = self.0.join(" ");
        // A bracket may have vanished with its data, and its partner would look like a mistake.
        if text.matches('(').count() != text.matches(')').count() {
            text.retain(|it| !"()".contains(it));
        }
        Some(text.trim_end_matches(['#', ':', ',', '.', ' ']).to_owned()).filter(|text| !text.is_empty())
    }
}

fn is_time_word(word: &str) -> bool {
    let bare = word.trim_matches(|it: char| !it.is_alphabetic());
    TIME_WORDS.split(' ').any(|known| bare.eq_ignore_ascii_case(known))
}

/// `None` if a word is data.
fn stable_part(word: &str) -> Option<&str> {
    // A slash would begin another part of the signature.
    let word = word.trim_end_matches('/').rsplit('/').next()?;
    // A module's name may have a number, as in `sqlite3.OperationalError`.
    let class = word.rsplit('.').next().filter(|it| it.contains("Error") || it.contains("Exception"));
    let word = class.unwrap_or(word);
    let is_hexadecimal = |part: &str| part.len() >= 4 && part.chars().all(|it| it.is_ascii_hexdigit());
    let is_data = word == DATA
        || word.contains(char::is_numeric)
        || word.split(|it: char| !it.is_alphabetic()).any(is_hexadecimal);
    (!is_data).then_some(word)
}

/// The cause in a test's [short signature](harness::report::Violation::short_signature): the first words of an error,
/// up to its data.
pub(crate) fn short_gist(line: &str) -> Option<String> {
    const WORDS_MAX: usize = 5;
    let is_plain = |word: &&str| {
        let has_data = word.contains(|letter: char| letter.is_numeric() || "'\"`([{<=".contains(letter));
        // The name of a test may have a number.
        !has_data || word.contains("::")
    };
    let words = line.split_whitespace().take_while(is_plain).take(WORDS_MAX);
    let words = Vec::from_iter(words.filter_map(|word| word.rsplit('/').next()));
    Some(words.join(" ").trim_end_matches([':', ',', '-', ' ']).to_owned()).filter(|gist| !gist.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gist_has_no_id_time_or_address() {
        for (line, expected) in [
            ("12:00:01 order 17 was charged 2 times, at 0x7f3a", "order # was charged # times, at"),
            ("7:M 05 Jan 2027 12:00:00.123 # Bad file format", "Bad file format"),
            ("no free slot (client 10.0.0.3:80)", "no free slot client"),
            (
                r#"2027-01-05 UTC [9] PANIC:  could not sync "base/5": I/O error"#,
                "PANIC: could not sync # O error",
            ),
            (
                r#"[ERROR] agent: no start: id=ab error="the uuid is short""#,
                "agent: no start: # the uuid is short",
            ),
            (r#"{"level":"fatal","ts":"1","msg":"no log","error":"bad sum 12"}"#, "no log: bad sum"),
            (
                "sqlite3.OperationalError: job-beef of 'ann' isn't there",
                "OperationalError: # of # isn't there",
            ),
        ] {
            assert_eq!(Gist::of(&message(line)).text().as_deref(), Some(expected));
        }
        let of_check = Gist::of("AssertionError: charged twice: order-7 of ann").without_cases();
        assert_eq!(of_check.text().as_deref(), Some("AssertionError: charged twice"));
    }

    #[test]
    fn label_outweighs_the_words_of_a_line() {
        for (line, expected) in [
            ("7:C 05 Jan 2027 12:00:00.123 # WARNING a background save may fail", Severity::Remark),
            ("2027-01-05 12:00:00 UTC [9] LOG:  aborting startup due to a failure", Severity::Remark),
            (r#"{"level":"warn","msg":"failed to reach the peer"}"#, Severity::Remark),
            (r#"{"level":20,"msg":"failed to poll"}"#, Severity::Remark),
            ("cannot open the log file", Severity::Error),
            ("3 jobs processed, 0 failed", Severity::Plain),
            ("job 0 failed", Severity::Error),
            ("time=1 level=fatal msg=bye", Severity::Fatal),
            ("    2027-01-05T12:00:00Z [ERROR] agent: no start", Severity::Error),
            ("    raise error", Severity::Remark),
            ("the queue is full", Severity::Plain),
        ] {
            assert_eq!(severity(line), expected, "{line}");
        }
    }

    #[test]
    fn short_gist_ends_at_the_first_data() {
        for (line, expected) in [
            ("AssertionError: charged twice: ['o17']", Some("AssertionError: charged twice")),
            ("FileNotFoundError: [Errno 2] No such file", Some("FileNotFoundError")),
            ("FAILED ../here/audit.py::test_1 - assert 3 == 2", Some("FAILED audit.py::test_1 - assert")),
            ("==== 1 failed in 0.01s ====", None),
        ] {
            assert_eq!(short_gist(line).as_deref(), expected);
        }
    }
}
