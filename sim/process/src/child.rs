//! A command after its start.

use std::io;
use std::rc::Rc;

use crate::changes::Changes;
use crate::pipe::{CAPACITY, PipeEnd, unless_blocked};
use crate::process::{Exit, Process};

/// A command that has started. It blocks once 64 KiB of one of its outputs are unread.
#[non_exhaustive]
pub struct Child {
    /// Its standard input.
    pub stdin: Input,
    /// Its standard output.
    pub stdout: Output,
    /// Its standard error.
    pub stderr: Output,
    pub(crate) process: Rc<Process>,
    pub(crate) changes: Changes,
}

impl Child {
    /// Waits until the command's first process has ended.
    pub async fn wait(&self) -> Exit {
        self.changes.until(|| self.process.exit.get()).await
    }
}

/// The input of a command.
pub struct Input(pub(crate) PipeEnd);

impl Input {
    /// Writes all bytes.
    ///
    /// # Errors
    /// If the command has closed its input.
    pub async fn write(&self, bytes: &[u8]) -> io::Result<()> {
        Ok(self.0.write_all(bytes).await?)
    }

    /// Whether the command has read all input, and has asked for more.
    pub fn is_awaited(&self) -> bool {
        self.0.pipe.is_awaited.get() && self.0.pipe.available() == 0
    }

    /// Ends the input.
    pub fn close(&self) {
        self.0.stop_writing();
    }
}

/// An output of a command.
pub struct Output(pub(crate) PipeEnd);

impl Output {
    /// The next bytes, or none at the end.
    pub async fn read(&self) -> Vec<u8> {
        self.0.pipe.until(|| unless_blocked(self.0.pipe.read(CAPACITY, false))?.ok()).await
    }

    /// The next line without its newline, or `None` at the end. A line of over `bytes_max` comes in parts.
    pub async fn line(&self, bytes_max: usize) -> Option<String> {
        let mut line = Vec::new();
        while !line.ends_with(b"\n") && line.len() < bytes_max {
            match self.part_of_line().await {
                part if part.is_empty() => break,
                part => line.extend(part),
            }
        }
        (!line.is_empty())
            .then(|| String::from_utf8_lossy(line.strip_suffix(b"\n").unwrap_or(&line)).into_owned())
    }

    /// Empty at the end.
    async fn part_of_line(&self) -> Vec<u8> {
        const PART_BYTES_MAX: usize = CAPACITY / 2;
        let next = || {
            let bytes = unless_blocked(self.0.pipe.read(PART_BYTES_MAX, true))?.ok()?;
            let is_all = bytes.len() == PART_BYTES_MAX || self.0.pipe.has_ended();
            let len = bytes
                .iter()
                .position(|byte| *byte == b'\n')
                .map(|at| at + 1)
                .or(is_all.then_some(bytes.len()))?;
            self.0.pipe.read(len, false).ok()
        };
        self.0.pipe.until(next).await
    }
}
