//! Splits JSON text into objects. They may take one line or several, and may be in an array.

use super::{FormatError, line_error};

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
}

impl<'t> Iterator for JsonObjects<'t> {
    type Item = Result<(usize, &'t str), FormatError>;

    fn next(&mut self) -> Option<Self::Item> {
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
                self.next()
            } else {
                Some(Err(line_error(line, "a ] at the end of the array")))
            };
        }
        let content = object(next).unwrap_or(next);
        self.pass(content.len());
        (!content.is_empty()).then_some(Ok((line, content)))
    }
}

/// The object at the start of a text, if it is complete.
fn object(text: &str) -> Option<&str> {
    let (mut depth, mut is_in_text, mut is_escaped) = (0_usize, false, false);
    for (index, byte) in text.bytes().enumerate() {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_in_text = !is_in_text,
            _ if is_in_text => {}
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
