//! The lines that a finding shows of a machine's output: the last ones, and earlier ones that look like errors.

use std::collections::VecDeque;

use harness::report::{OutputExcerpt, Violation};
use harness::text::shown;
use timeline::Sentence;

use super::gist::{Severity, has_error_word, severity};
use super::transcript::FatalError;

const LAST_LINES: usize = 12;
/// The first errors often give the cause, and the latest ones the reason for an exit.
const FIRST_ERRORS: usize = 2;
const LATEST_ERRORS: usize = 3;

#[derive(Default)]
pub(crate) struct Excerpt {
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
    // An indented line belongs to a stack trace or to a page of help.
    !line.starts_with(' ') && has_error_word(line)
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
            && !self.earlier_errors.contains(&text)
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

    pub(super) fn forget_errors(&mut self) {
        self.earlier_errors.clear();
        for line in &mut self.last {
            line.is_error = false;
        }
    }

    pub(super) fn restart(&mut self) {
        self.earlier_errors.clear();
        for line in &mut self.last {
            line.is_since_start = false;
        }
    }

    pub(super) fn last_line(&self) -> Option<&str> {
        self.last.back().map(|line| line.text.as_str())
    }

    /// Its lines that look like errors, the latest first.
    pub(crate) fn errors(&self) -> impl Iterator<Item = &str> {
        let last = self.last.iter().rev().filter(|line| line.is_error).map(|line| &line.text);
        last.chain(self.earlier_errors.iter().rev()).map(String::as_str)
    }

    /// Adds the last lines of `source` to a violation, and its earlier errors. The stack of a `fatal` error takes their
    /// place. Only the lines since the latest start become subjects.
    pub(crate) fn add_to(
        &self,
        violation: &mut Violation,
        source: impl Into<Sentence>,
        fatal: Option<&FatalError>,
    ) {
        let errors = self.earlier_errors.iter().filter(|line| !is_remark(line)).cloned().collect();
        let last = self.last.iter().map(|line| line.text.clone()).collect();
        let mut excerpt = OutputExcerpt::new(source, errors, last);
        if let Some(fatal) = fatal.filter(|fatal| !fatal.stack.is_empty()) {
            excerpt.stack.clone_from(&fatal.stack);
            excerpt.last.clone_from(&fatal.context);
        }
        violation.add(excerpt);
        let last = self.last.iter().filter(|line| line.is_since_start).map(|line| &line.text);
        violation.subjects.output.extend(self.earlier_errors.iter().chain(last).cloned());
        if let Some(FatalError { message, .. }) = fatal
            && !violation.subjects.output.iter().any(|line| line.contains(message))
        {
            violation.subjects.output.push(message.clone());
        }
    }
}

/// Whether a line's own logger says that it is no error.
pub(super) fn is_remark(line: &str) -> bool {
    severity(line) == Severity::Remark
}
