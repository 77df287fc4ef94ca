//! Where text goes, and whether it may be coloured.

use std::fmt::{self, Display};
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::sync::OnceLock;

use testbed::job_log;

use crate::text::sanitize;
use crate::wrap::{self, LineFolder};

/// The column at which a summary's values begin.
const VALUES_COLUMN: usize = 12;

/// The capabilities of the terminal.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terminal {
    /// Whether stderr is a terminal and can show a progress bar.
    pub(crate) watched: bool,
    colour_out: bool,
    colour_err: bool,
}

/// A text style.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Style {
    Bold,
    Dim,
    Green,
    Red,
    Yellow,
}

/// The stream for human-readable text: stdout, or stderr when stdout carries JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OutputStream {
    Stdout,
    Stderr,
}

/// The first write error on stdout.
static WRITE_ERROR: OnceLock<io::Error> = OnceLock::new();

/// Records the first error on stdout. Ignores a broken pipe, because readers such as `head` close early.
pub(crate) fn record_write_error(written: io::Result<()>) {
    if let Err(error) = written
        && error.kind() != io::ErrorKind::BrokenPipe
    {
        let _ = WRITE_ERROR.set(error);
    }
}

/// The error that lost output on stdout, if any.
pub(crate) fn write_error() -> Option<&'static io::Error> {
    WRITE_ERROR.get()
}

impl Terminal {
    /// Checks whether stdout and stderr are terminals. `NO_COLOR` with any content turns colours off.
    pub(crate) fn detect() -> Self {
        let colour = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
            && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        let (out, err) = (io::stdout().is_terminal(), io::stderr().is_terminal());
        // A Windows console ignores escape codes until they are switched on. `colors_supported` does that.
        let has_codes = |term: console::Term| !cfg!(windows) || term.features().colors_supported();
        Self {
            watched: err,
            colour_out: colour && out && has_codes(console::Term::stdout()),
            colour_err: colour && err && has_codes(console::Term::stderr()),
        }
    }

    /// Where text for people goes.
    pub(crate) fn people(json: bool) -> OutputStream {
        if json { OutputStream::Stderr } else { OutputStream::Stdout }
    }

    /// Whether text written to `out` may be coloured.
    pub(crate) fn colour(&self, out: OutputStream) -> bool {
        match out {
            OutputStream::Stdout => self.colour_out,
            OutputStream::Stderr => self.colour_err,
        }
    }

    /// Fits lines to the terminal behind `out`.
    pub(crate) fn folder(&self, out: OutputStream) -> LineFolder {
        let terminal = match out {
            OutputStream::Stdout => console::Term::stdout(),
            OutputStream::Stderr => console::Term::stderr(),
        };
        LineFolder { columns: wrap::columns(&terminal) }
    }

    /// Writes a summary whose values follow labels, and folds its long lines.
    pub(crate) fn write_summary(&self, out: OutputStream, text: &str) {
        self.write(out, &self.folder(out).text(text, VALUES_COLUMN));
    }

    /// Writes text for people. Its control characters are replaced, so no name from a file can command the terminal.
    pub(crate) fn write(&self, out: OutputStream, text: &str) {
        let text = sanitize(text);
        let text = job_log::escape(&text);
        self.verbatim(out, &if self.colour(out) { coloured(text) } else { text });
    }

    /// Writes text that is free of untrusted control characters, and has its own colours.
    pub(crate) fn write_styled(&self, out: OutputStream, text: &str) {
        self.verbatim(out, &job_log::escape(text));
    }

    /// Writes our own commands to the runner of GitHub Actions, one a line.
    pub(crate) fn annotate(&self, out: OutputStream, commands: &str) {
        self.verbatim(out, &job_log::escape_within_line(&sanitize(commands)));
    }

    /// Writes output for programs to stdout.
    pub(crate) fn data(&self, text: &str) {
        self.verbatim(OutputStream::Stdout, text);
    }

    /// Writes a user's bytes to stdout: unchanged for a program, and as harmless text for a terminal.
    pub(crate) fn bytes(&self, bytes: &[u8]) {
        let mut stdout = io::stdout().lock();
        if stdout.is_terminal() {
            return self.verbatim(OutputStream::Stdout, &sanitize(&String::from_utf8_lossy(bytes)));
        }
        record_write_error(stdout.write_all(bytes).and_then(|()| stdout.flush()));
    }

    /// Like [`bytes`](Self::bytes), for those of a guest. In GitHub Actions, a pipe may lead to the runner.
    pub(crate) fn guest_bytes(&self, bytes: &[u8]) {
        let is_file = || Path::new("/dev/stdout").is_file();
        if !job_log::is_github() || is_file() {
            return self.bytes(bytes);
        }
        let text = String::from_utf8_lossy(bytes);
        // Binary data stays whole if it can.
        let is_escaped = str::from_utf8(bytes).is_ok() || job_log::has_command(&text);
        if is_escaped { self.bytes(job_log::escape(&text).as_bytes()) } else { self.bytes(bytes) }
    }

    pub(crate) fn json(&self, document: &serde_json::Value) {
        self.data(&job_log::escape_json(&format!("{document:#}\n")));
    }

    pub(crate) fn json_line(&self, value: &serde_json::Value) {
        self.data(&job_log::escape_json(&format!("{value}\n")));
    }

    /// Writes text unchanged. A failed write to stdout fails the process: see [`write_error`].
    fn verbatim(&self, out: OutputStream, text: &str) {
        match out {
            OutputStream::Stdout => {
                let mut stdout = io::stdout().lock();
                record_write_error(stdout.write_all(text.as_bytes()).and_then(|()| stdout.flush()));
            }
            // Ignore the error: a failed write to stderr cannot be reported anywhere.
            OutputStream::Stderr => drop(io::stderr().lock().write_all(text.as_bytes())),
        }
    }

    /// Styles `text`, if `out` allows colour.
    pub(crate) fn paint<T: Display>(&self, out: OutputStream, style: Style, text: T) -> StyledText<T> {
        StyledText { style: self.colour(out).then_some(style), text }
    }
}

/// Text in a style.
pub(crate) struct StyledText<T> {
    style: Option<Style>,
    text: T,
}

impl<T: Display> Display for StyledText<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(style) = self.style else { return self.text.fmt(f) };
        write!(f, "{}", MARKS[style as usize].0)?;
        self.text.fmt(f)?;
        write!(f, "{RESET}")
    }
}

/// A placeholder for each [`Style`], with its ECMA-48 code. Styled text holds placeholders until it is written, so any
/// escape character in it is untrusted input. The placeholders are noncharacters, which Unicode reserves for internal use.
const MARKS: [(char, u8); 6] =
    [('\u{fdd1}', 1), ('\u{fdd2}', 2), ('\u{fdd3}', 32), ('\u{fdd4}', 31), ('\u{fdd5}', 33), (RESET, 0)];
const RESET: char = '\u{fdd0}';

fn coloured(text: String) -> String {
    MARKS.iter().fold(text, |text, (mark, code)| text.replace(*mark, &format!("\x1b[{code}m")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_codes_in_input_are_replaced_but_colours_are_kept() {
        let painted = StyledText { style: Some(Style::Red), text: "a\x1b[2Jb" }.to_string();
        assert_eq!(coloured(sanitize(&painted)), "\x1b[31ma\u{fffd}[2Jb\x1b[0m");
    }
}
