//! Splits JSON text into objects. They may take one line or several, and may be in an array.

use super::{FormatError, line_error};

/// The nesting limit. `serde_json` has the same, but its error does not state it.
const DEPTH_MAX: usize = 127;

/// The objects of a text, each with its line.
pub(super) struct JsonObjects<'t> {
    rest: &'t str,
    line: usize,
    is_by_line: bool,
    is_in_array: bool,
}

impl<'t> JsonObjects<'t> {
    pub(super) fn of(text: &'t str) -> Self {
        let first = text.trim_start();
        let is_in_array = first.starts_with('[');
        // If the first line is a complete JSON object, assume one object per line, which gives better error messages.
        let is_by_line = !is_in_array && object(first.lines().next().unwrap_or_default()).is_some();
        let mut documents = Self { rest: text, line: 1, is_by_line, is_in_array };
        if is_in_array {
            documents.pass(text.len() - first.len() + 1);
        }
        documents
    }

    fn pass(&mut self, bytes: usize) {
        let (skipped, rest) = self.rest.split_at(bytes);
        self.line += skipped.bytes().filter(|byte| *byte == b'\n').count();
        self.rest = rest;
    }

    fn next_line(&mut self) -> Option<(usize, &'t str)> {
        loop {
            let (content, rest) = self.rest.split_once('\n').unwrap_or((self.rest, ""));
            let line = self.line;
            if content.trim_ascii().is_empty() && rest.is_empty() {
                return None;
            }
            (self.rest, self.line) = (rest, line + 1);
            if !content.trim_ascii().is_empty() {
                // Lines copied from a JSON array still end in a comma.
                return Some((line, content.trim_ascii_end().trim_end_matches(',')));
            }
        }
    }

    fn next_object(&mut self) -> Option<Result<(usize, &'t str), FormatError>> {
        if self.is_by_line {
            return self.next_line().map(Ok);
        }
        let next = self.rest.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
        self.pass(self.rest.len() - next.len());
        let line = self.line;
        if self.is_in_array && (next.is_empty() || next.starts_with(']')) {
            self.is_in_array = false;
            let is_whole = !next.is_empty();
            self.pass(usize::from(is_whole));
            return if is_whole {
                self.next_object()
            } else {
                Some(Err(line_error(line, "a ] at the end of the array")))
            };
        }
        let content = object(next).unwrap_or(next);
        self.pass(content.len());
        (!content.is_empty()).then_some(Ok((line, content)))
    }
}

impl<'t> Iterator for JsonObjects<'t> {
    type Item = Result<(usize, &'t str), FormatError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(match self.next_object()? {
            Ok((line, content)) if is_too_deep(content) => {
                Err(line_error(line, format!("an object with brackets at most {DEPTH_MAX} deep")))
            }
            next => next,
        })
    }
}

fn is_too_deep(text: &str) -> bool {
    let mut depth = 0_usize;
    // Most events are too short to need the scan.
    text.len() > DEPTH_MAX
        && outside_strings(text).any(|(_, byte)| {
            match byte {
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth = depth.saturating_sub(1),
                _ => {}
            }
            depth > DEPTH_MAX
        })
}

/// The bytes that are not part of a string, with their indices.
fn outside_strings(text: &str) -> impl Iterator<Item = (usize, u8)> {
    let (mut is_in_text, mut is_escaped) = (false, false);
    text.bytes().enumerate().filter(move |(_, byte)| {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_text = !is_in_text,
            _ => return !is_in_text,
        }
        false
    })
}

/// The object at the start of a text, if it is complete.
fn object(text: &str) -> Option<&str> {
    let mut depth = 0_usize;
    for (index, byte) in outside_strings(text) {
        match byte {
            b'{' => depth += 1,
            b'}' => {
                depth = depth.checked_sub(1)?;
                if depth == 0 {
                    return Some(&text[..=index]);
                }
            }
            _ if depth == 0 => return None,
            _ => {}
        }
    }
    None
}
