//! The division of a text into statements, while its lines arrive.

use super::token::{Token, Tokenizer};

/// Collects lines, and returns each statement once its semicolon is there.
#[derive(Debug, Default)]
pub struct Script {
    text: String,
    /// The start of the next statement.
    start: usize,
    /// No statement ends between `start` and this end of a token.
    scanned: usize,
    /// Whether a quote or a comment is open, and no line since could have closed it.
    is_stuck: bool,
    /// Whether the next statement has a token. A semicolon before that ends nothing.
    has_begun: bool,
}

impl Script {
    /// Adds a line, without its line feed.
    pub fn push_line(&mut self, line: &str) {
        self.text.drain(..self.start);
        self.scanned -= std::mem::take(&mut self.start);
        self.text.extend([line, "\n"]);
        self.is_stuck &= !line.contains(['\'', '"', '/', '$']);
    }

    /// Takes the next complete statement, with the blanks and comments before it.
    pub fn next_statement(&mut self) -> Option<&str> {
        let from = self.scanned;
        let mut tokens = Tokenizer::new(&self.text[from..]);
        while !self.is_stuck {
            let token = tokens.next();
            // A line ends in a line feed, so only an open quote or comment fails at the very end.
            self.is_stuck = token.is_err() && from + tokens.offset == self.text.len();
            self.scanned = if self.is_stuck { self.scanned } else { from + tokens.offset };
            match token {
                Ok((Token::Symbol(";"), _)) if !self.has_begun => {}
                Ok((Token::Symbol(";"), _)) => {
                    self.has_begun = false;
                    return Some(&self.text[std::mem::replace(&mut self.start, self.scanned)..self.scanned]);
                }
                Ok((Token::End, _)) => break,
                // The parser reports a bad token.
                Ok(_) | Err(_) => self.has_begun |= !self.is_stuck,
            }
        }
        None
    }

    /// Takes the next statement, or else the rest.
    pub(crate) fn take_statement(&mut self) -> String {
        self.next_statement().map(str::to_owned).unwrap_or_else(|| {
            let rest = std::mem::take(self);
            rest.rest().to_owned()
        })
    }

    /// Whether the rest holds more than blanks, comments and semicolons.
    pub fn has_statement(&self) -> bool {
        let mut tokens = Tokenizer::new(self.rest());
        let first =
            std::iter::repeat_with(|| tokens.next()).find(|it| !matches!(it, Ok((Token::Symbol(";"), _))));
        !matches!(first, Some(Ok((Token::End, _))))
    }

    /// Whether the next line would continue no statement, quote or comment. [`Script::next_statement`] must have taken all.
    pub fn is_between_statements(&self) -> bool {
        !self.has_begun && !self.is_stuck
    }

    /// The text after the last complete statement.
    pub fn rest(&self) -> &str {
        &self.text[self.start..]
    }
}
