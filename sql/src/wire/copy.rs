//! `COPY … FROM STDIN` in the text format (PostgreSQL's manual, `COPY`, "File Formats"). Each batch of lines becomes an `INSERT`.

use super::values::utf8;
use crate::error::{Error, Result, SqlState};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::outcome::{Command, Outcome};
use crate::parser::ast::CopyTarget;
use crate::session::Session;
use crate::value::Value;

const BATCH_ROWS: usize = 1024;

pub(super) struct CopyIn {
    target: CopyTarget,
    columns: usize,
    /// The start of a line whose end has not arrived.
    line: Vec<u8>,
    /// The rows that were inserted.
    rows: u64,
    /// Whether the line `\.` has ended the data.
    has_ended: bool,
}

impl CopyIn {
    /// Returns the number of columns too.
    pub(super) async fn begin(session: &mut Session, target: CopyTarget) -> Result<(Self, usize)> {
        let columns = session.begin_copy(&target).await?;
        Ok((Self { target, columns, line: Vec::new(), rows: 0, has_ended: false }, columns))
    }

    /// Messages may divide the lines anywhere.
    pub(super) async fn add(&mut self, session: &mut Session, data: &[u8]) -> Result<()> {
        let mut rows = Vec::new();
        for part in data.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend(if self.has_ended { &[] } else { part });
            let number = self.rows + rows.len() as u64 + 1;
            if self.line.len() > MESSAGE_BYTES_MAX {
                return Err(SqlState::ProgramLimitExceeded.error(format_args!("line {number} is too long")));
            }
            if self.line.pop_if(|byte| *byte == b'\n').is_some() {
                rows.extend(self.take_row().map_err(|error| in_lines(error, number, number))?);
            }
            if rows.len() == BATCH_ROWS {
                self.insert(session, std::mem::take(&mut rows)).await?;
            }
        }
        self.insert(session, rows).await
    }

    pub(super) async fn finish(&mut self, session: &mut Session) -> Result<Outcome> {
        if !self.line.is_empty() {
            self.add(session, b"\n").await?;
        }
        session.end_copy().await?;
        Ok(Outcome { count: self.rows, ..Outcome::of(Command::Copy) })
    }

    fn take_row(&mut self) -> Result<Option<Vec<Value>>> {
        let line = std::mem::take(&mut self.line);
        let line = line.strip_suffix(b"\r").unwrap_or(&line);
        self.has_ended = line == b"\\.";
        if self.has_ended {
            return Ok(None);
        }
        let row = fields(line)?;
        if row.len() != self.columns {
            let message =
                format_args!("{} values for {} columns; tabs separate them", row.len(), self.columns);
            return Err(SqlState::BadCopyFileFormat.error(message));
        }
        Ok(Some(row))
    }

    async fn insert(&mut self, session: &mut Session, rows: Vec<Vec<Value>>) -> Result<()> {
        if !rows.is_empty() {
            let (first, last) = (self.rows + 1, self.rows + rows.len() as u64);
            session.copy_rows(&self.target, rows).await.map_err(|error| in_lines(error, first, last))?;
            self.rows = last;
        }
        Ok(())
    }
}

fn in_lines(error: Error, first: u64, last: u64) -> Error {
    let lines = if first == last { format!("line {first}") } else { format!("lines {first} to {last}") };
    error.state.error(format_args!("{lines}: {error}"))
}

fn fields(mut line: &[u8]) -> Result<Vec<Value>> {
    let mut row = Vec::new();
    loop {
        let (start, mut text) = (line, Vec::new());
        while let [byte, rest @ ..] = line
            && *byte != b'\t'
        {
            let (byte, rest) = if *byte == b'\\' { unescape(rest)? } else { (*byte, rest) };
            text.push(byte);
            line = rest;
        }
        row.push(if &start[..start.len() - line.len()] == b"\\N" {
            Value::Null
        } else {
            utf8(&text)?.into()
        });
        let [_tab, rest @ ..] = line else { return Ok(row) };
        line = rest;
    }
}

/// The byte for the text after a backslash, and the rest of that text.
fn unescape(text: &[u8]) -> Result<(u8, &[u8])> {
    fn number(text: &[u8], radix: u32, digits_max: usize) -> (u8, &[u8]) {
        let digits = text.iter().take(digits_max).map_while(|byte| char::from(*byte).to_digit(radix));
        (digits.clone().fold(0, |sum, digit| sum * radix + digit) as u8, &text[digits.count()..])
    }
    Ok(match text {
        [] => {
            return Err(
                SqlState::BadCopyFileFormat.error("the line ends in a backslash; write \\n for a line feed")
            );
        }
        [b'0'..=b'7', ..] => number(text, 8, 3),
        [b'x', digit, ..] if digit.is_ascii_hexdigit() => number(&text[1..], 16, 2),
        [letter, rest @ ..] => {
            let control = b"bfnrtv".iter().position(|it| it == letter);
            (control.map_or(*letter, |at| b"\x08\x0c\n\r\t\x0b"[at]), rest)
        }
    })
}
