//! The lines of the shell: from an argument, a pipe or a terminal.

use std::io::{self, BufRead, Cursor, IsTerminal, Read};

use rustyline::DefaultEditor;
use rustyline::error::ReadlineError;

use crate::problem::Problem;

/// A line may hold many statements, so it may be longer than one.
const LINE_BYTES_MAX: u64 = 64 << 20;

pub(super) enum Input {
    Terminal(Box<DefaultEditor>),
    Stream { name: &'static str, reader: Box<dyn BufRead>, lines: usize },
}

pub(super) enum Line {
    Text(String),
    /// Ctrl-C discards the statement so far.
    Cancelled,
    End,
}

fn unusable(error: ReadlineError) -> Problem {
    Problem::refused(
        format!("the terminal cannot be read: {error}"),
        "give the statements with --command, or through a pipe",
    )
}

impl Input {
    pub(super) fn new(command: Option<String>) -> Result<Self, Problem> {
        Ok(match command {
            Some(text) => Self::Stream { name: "--command", reader: Box::new(Cursor::new(text)), lines: 0 },
            None if io::stdin().is_terminal() => {
                Self::Terminal(Box::new(DefaultEditor::new().map_err(unusable)?))
            }
            None => Self::Stream { name: "stdin", reader: Box::new(io::stdin().lock()), lines: 0 },
        })
    }

    pub(super) fn is_terminal(&self) -> bool {
        matches!(self, Self::Terminal(_))
    }

    pub(super) fn name(&self) -> &'static str {
        if let Self::Stream { name, .. } = self { name } else { "stdin" }
    }

    pub(super) fn read(&mut self, prompt: &str) -> Result<Line, Problem> {
        match self {
            Self::Terminal(editor) => match editor.readline(prompt) {
                Ok(line) if line.trim() == "\\q" => Ok(Line::End),
                Ok(line) => editor.add_history_entry(&line).map(|_| Line::Text(line)).map_err(unusable),
                Err(ReadlineError::Interrupted) => Ok(Line::Cancelled),
                Err(ReadlineError::Eof) => Ok(Line::End),
                Err(error) => Err(unusable(error)),
            },
            Self::Stream { name, reader, lines } => {
                let mut line = Vec::new();
                let read = reader.take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
                let length = read.map_err(|error| Problem::Read((*name).into(), error))?;
                *lines += 1;
                if line.pop_if(|last| *last == b'\n').is_none() && length as u64 == LINE_BYTES_MAX {
                    let limit = LINE_BYTES_MAX >> 20;
                    return Err(Problem::refused(
                        format!("{name}:{lines}: the line exceeds {limit} MiB"),
                        "begin each statement on a new line",
                    ));
                }
                let not_text = |_| {
                    Problem::refused(
                        format!("{name}:{lines}: the line is not UTF-8"),
                        "convert the file, for example with `iconv -t UTF-8`",
                    )
                };
                Ok(if length == 0 {
                    Line::End
                } else {
                    Line::Text(String::from_utf8(line).map_err(not_text)?)
                })
            }
        }
    }
}
