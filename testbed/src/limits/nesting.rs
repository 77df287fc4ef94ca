//! The limit on nesting in TOML.
//!
//! The crate `toml` limits brackets and the parts of one key separately, to 80 each. A text can multiply the two, and
//! the tree is then too deep to copy or drop. So a text is measured before it is parsed.

use std::mem::take;

/// The most keys and list positions on the path to a value.
pub(crate) const TOML_DEPTH_MAX: usize = 32;

/// A TOML text that nests too deeply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("keys, tables and lists nest at most {TOML_DEPTH_MAX} levels deep")]
#[non_exhaustive]
pub struct NestingError {
    /// The byte at which the text passes the limit.
    pub offset: usize,
}

/// Checks the nesting of a TOML document, which need not be valid.
///
/// # Errors
/// If it passes the limit.
pub fn check_nesting(document: &str) -> Result<(), NestingError> {
    DepthScanner::default().scan(document)
}

/// Checks the nesting of a TOML value at the end of a path of `depth` keys.
pub(crate) fn check_value_nesting(value: &str, depth: usize) -> Result<(), NestingError> {
    DepthScanner { table: depth, depth, line: LinePart::Value, ..DepthScanner::default() }.scan(value)
}

#[derive(Clone, Copy, Default, PartialEq)]
enum LinePart {
    #[default]
    Key,
    Header,
    Value,
}

#[derive(Default)]
struct DepthScanner {
    /// The depth of the latest `[header]`.
    table: usize,
    /// The closing byte and the inner depth of each open list and inline table.
    open: Vec<(u8, usize)>,
    depth: usize,
    /// The dots of the current word. They count only once it proves to be a key, and not a number.
    dots: usize,
    line: LinePart,
}

impl DepthScanner {
    fn scan(mut self, text: &str) -> Result<(), NestingError> {
        let (bytes, mut offset) = (text.as_bytes(), text.len() - text.trim_start_matches('\u{feff}').len());
        while offset < bytes.len() {
            self.step(bytes[offset]);
            if self.depth.max(self.open.len()) > TOML_DEPTH_MAX {
                return Err(NestingError { offset });
            }
            offset += token_length(&bytes[offset..]);
        }
        Ok(())
    }

    /// The depth of the innermost table or list.
    fn container(&self) -> usize {
        self.open.last().map_or(self.table, |(_, depth)| *depth)
    }

    /// Takes the first byte of a token.
    fn step(&mut self, byte: u8) {
        match (byte, self.line) {
            (b'.', _) => self.dots += 1,
            (b'=', _) => {
                (self.depth, self.line) = (self.container() + take(&mut self.dots) + 1, LinePart::Value);
            }
            (b'[', LinePart::Key) => (self.depth, self.line) = (1, LinePart::Header),
            (b']', LinePart::Header) => {
                self.depth += take(&mut self.dots);
                self.table = self.depth;
            }
            // The second bracket of `[[header]]` adds a list.
            (b'[', LinePart::Header) => self.depth += 1,
            (b'[' | b'{', _) => {
                self.depth += take(&mut self.dots) + usize::from(byte == b'[');
                self.open.push((if byte == b'[' { b']' } else { b'}' }, self.depth));
                self.line = LinePart::Value;
            }
            (b']' | b'}' | b',', _) => {
                self.open.pop_if(|(closing, _)| *closing == byte);
                (self.depth, self.dots) = (self.container(), 0);
            }
            (b'\n', _) if self.open.is_empty() => (self.dots, self.line) = (0, LinePart::Key),
            _ => {}
        }
    }
}

/// The length of the first token, as the crate `toml_parser` divides a text. It is at least 1.
fn token_length(bytes: &[u8]) -> usize {
    let until = |ends: &[u8]| bytes.iter().position(|byte| ends.contains(byte)).unwrap_or(bytes.len());
    match bytes[0] {
        b'#' => until(b"\r\n"),
        b'"' | b'\'' => string_length(bytes),
        _ => until(b".=,[]{} \t#\r\n").max(1),
    }
}

/// A string that lacks its closing quote ends with its line, or with the text if it may have many lines.
fn string_length(bytes: &[u8]) -> usize {
    let quote = bytes[0];
    let is_multiline = bytes.starts_with(&[quote; 3]);
    let delimiter = &bytes[..if is_multiline { 3 } else { 1 }];
    let mut length = delimiter.len();
    loop {
        match &bytes[length..] {
            [] => return length,
            [b'\n', ..] if !is_multiline => return length,
            [b'\\', b'\\' | b'"', ..] if quote == b'"' => length += 2,
            rest if rest.starts_with(delimiter) => {
                // The content of a multi-line string may end in one or two quotes.
                let most = if is_multiline { 5 } else { 1 };
                return length + rest.iter().take(most).take_while(|byte| **byte == quote).count();
            }
            _ => length += 1,
        }
    }
}
