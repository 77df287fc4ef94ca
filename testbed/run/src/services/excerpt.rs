//! The lines that a finding shows of a machine's output: the last ones, and earlier ones that look like errors.

use std::collections::VecDeque;

use crate::text::shown;

const LAST_LINES: usize = 12;
/// The first errors often give the cause, and the latest ones the reason for an exit.
const FIRST_ERRORS: usize = 2;
const LATEST_ERRORS: usize = 3;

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

#[derive(Default)]
pub(super) struct Excerpt {
    last: VecDeque<Line>,
    /// The errors since the latest start that are no longer among the last lines.
    earlier_errors: Vec<String>,
    expects_error: bool,
}

struct Line {
    text: String,
    is_error: bool,
    is_since_start: bool,
}

fn looks_like_error(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    // An indented line belongs to a stack trace or to a page of help.
    !line.starts_with(' ') && ERROR_WORDS.iter().any(|word| line.contains(word))
}

impl Excerpt {
    pub(super) fn push(&mut self, line: &str) {
        // The frames of Java's stack trace would fill the last lines.
        if line.starts_with("\tat ") {
            return;
        }
        let text = shown(line);
        let is_error = std::mem::take(&mut self.expects_error) || looks_like_error(&text);
        self.last.push_back(Line { text, is_error, is_since_start: true });
        if self.last.len() > LAST_LINES
            && let Some(Line { text, is_error: true, is_since_start: true }) = self.last.pop_front()
        {
            self.earlier_errors.push(text);
        }
        if self.earlier_errors.len() > FIRST_ERRORS + LATEST_ERRORS {
            self.earlier_errors.remove(FIRST_ERRORS);
        }
    }

    /// Takes the next line for an error, whatever its words are.
    pub(super) fn expect_error(&mut self) {
        self.expects_error = true;
    }

    pub(super) fn restart(&mut self) {
        self.earlier_errors.clear();
        for line in &mut self.last {
            line.is_since_start = false;
        }
    }

    pub(super) fn earlier_errors(&self) -> &[String] {
        &self.earlier_errors
    }

    pub(super) fn last_lines(&self) -> impl DoubleEndedIterator<Item = &String> {
        self.last.iter().map(|line| &line.text)
    }

    /// All its lines since the machine's latest start.
    pub(super) fn since_start(&self) -> impl Iterator<Item = &String> {
        let last = self.last.iter().filter(|line| line.is_since_start);
        self.earlier_errors.iter().chain(last.map(|line| &line.text))
    }
}
