//! Reads and writes history files.
//!
//! Every format is read into a [`Recording`]: each process's operations and answers, by name, with JSON values. A
//! [model](crate::models) interprets it. Formats and models are independent, except where a format implies a model:
//!
//! - [`jepsen_log`]: Jepsen's log and terminal output, by default for a register of integers;
//! - [`kv_log`]: puts, appends and gets of strings that start as "";
//! - [`edn`]: Jepsen's `history.edn`, for any model;
//! - [`jsonl`]: Seedbed's own format, for any model. Only this one records the model and the initial state. It also
//!   accepts Jepsen's events as JSON.
//!
//! [`edn`] and [`jsonl`] can also hold [`transactions`](mod@transactions), each as one operation. [`porcupine`] is
//! output only. [`folder`] reads a folder of histories with known verdicts. [`text`](mod@text) reads files that are
//! compressed or not in UTF-8.
//!
//! A file without events is an error, because either the recording or the choice of format went wrong.
//!
//! Brackets may nest 128 deep in a value of EDN or of a log, and 127 deep in a JSON object, which counts itself.
//!
//! In EDN, a map's key can itself be a map, as in `{{:a 1} 2}`. Maps used as keys may nest only 8 levels deep.

mod clojure;
mod documents;
pub mod edn;
mod edn_writer;
pub mod folder;
mod initial;
mod jepsen;
pub mod jepsen_log;
pub mod jsonl;
pub mod kv_log;
mod names;
pub mod porcupine;
mod recording;
mod repeated;
pub mod text;
pub mod transactions;

use std::io;
use std::path::PathBuf;

pub use recording::{Judged, Kind, Located, Record, Recorder, Recording, Skipped};
pub use transactions::{DecidedTransactions, JudgedTransactions, LocatedTransactions};

use crate::isolation::{self, Level};
use crate::models::{Expected, UnimplementedModel};
use crate::parts::Malformed;
use crate::weak::{Consistency, WeakError};

/// A history that could not be read. Lines are counted from 1.
#[derive(Debug, thiserror::Error)]
pub enum FormatError {
    /// A line is not in the format, or is not an operation or answer of the model.
    #[error("line {line}: {}", self.without_line())]
    Line {
        /// Which line.
        line: usize,
        /// What was expected.
        what: Expected,
    },
    /// A process returned from an operation that it had not invoked.
    #[error("line {line}: {}", self.without_line())]
    NotInvoked {
        /// Which line.
        line: usize,
        /// The process.
        process: u64,
    },
    /// A process returned from an operation that had returned before.
    #[error("line {line}: {}", self.without_line())]
    ReturnsTwice {
        /// Which line.
        line: usize,
        /// The process.
        process: u64,
        /// Where it returned first.
        first: usize,
    },
    /// A process invoked an operation before it had returned from another.
    #[error("line {line}: {}", self.without_line())]
    StillOpen {
        /// Which line.
        line: usize,
        /// The process.
        process: u64,
        /// Where the other was invoked.
        open: usize,
    },
    /// A return names another operation than the one that its process waits for.
    #[error("line {line}: {}", self.without_line())]
    OtherOperation {
        /// Which line.
        line: usize,
        /// The process.
        process: u64,
        /// The operation that returns.
        id: u64,
        /// The operation that the process waits for.
        open: u64,
    },
    /// Two operations have one number.
    #[error("line {line}: {}", self.without_line())]
    InvokedTwice {
        /// Which line.
        line: usize,
        /// The number.
        id: u64,
    },
    /// Time ran backwards.
    #[error("line {line}: {}", self.without_line())]
    Backwards {
        /// Which line.
        line: usize,
    },
    /// There are more processes than client ids.
    #[error("line {line}: {}", self.without_line())]
    TooManyProcesses {
        /// Which line.
        line: usize,
    },
    /// A value is written to the same key twice, so it cannot identify a version.
    #[error("line {line}: {}", self.without_line())]
    WrittenTwice {
        /// Where the second transaction was invoked.
        line: usize,
        /// The key.
        key: u64,
        /// The value.
        value: u64,
        /// Where the first transaction was invoked.
        first: usize,
    },
    /// Neither the history nor the caller names a model.
    #[error("the history names no model, so one must be given")]
    NoModel,
    /// No model has this name, or only another tool's does.
    #[error("{}", unknown_model(.0))]
    UnknownModel(String),
    /// A transaction model was given where a model of single operations is needed.
    #[error("`{0}` is a model of transactions, but a model of single operations is needed")]
    OfTransactions(&'static str),
    /// The format cannot be detected from the file's name or content.
    #[error("cannot detect the format from the name or content")]
    NoFormat,
    /// No clients can have produced the history.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The history of transactions is malformed.
    #[error(transparent)]
    Transactions(#[from] isolation::Malformed),
    /// The promise applies to single operations, but the model has transactions.
    #[error("{0} is no promise about transactions, and `{1}` is a model of them")]
    NoLevel(Consistency, &'static str),
    /// The promise applies to transactions, but the model has single operations.
    #[error("{} is a promise about transactions, and `{}` is no model of them", .0.name(), .1)]
    NoPromise(Level, &'static str),
    /// The promise applies only to registers.
    #[error("{0} is about reads and writes of registers, and this history has other operations")]
    NoRegister(Consistency),
    /// A file could not be read.
    #[error("{path}: {source}")]
    Io {
        /// Which file.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// Something is wrong with a file of a folder.
    #[error("{file}: {source}")]
    In {
        /// Which file.
        file: String,
        /// The error in that file.
        source: Box<FormatError>,
    },
}

impl FormatError {
    /// What is wrong, without the [line](Self::line).
    pub fn without_line(&self) -> String {
        match self {
            Self::Line { what, .. } => what.to_string(),
            Self::NotInvoked { process, .. } => format!("process {process} returns, but has invoked nothing"),
            Self::ReturnsTwice { process, first, .. } => {
                format!("an operation of process {process} returns twice, first in line {first}")
            }
            Self::StillOpen { process, open, .. } => {
                format!("process {process} invokes an operation, but the one in line {open} is still open")
            }
            Self::OtherOperation { process, id, open, .. } => {
                format!("operation {id} returns to process {process}, which waits for operation {open}")
            }
            Self::InvokedTwice { id, .. } => format!("operation {id} is invoked a second time"),
            Self::Backwards { .. } => "the time is earlier than that of the previous event".to_owned(),
            Self::TooManyProcesses { .. } => "more than 65 536 processes".to_owned(),
            Self::WrittenTwice { key, value, first, .. } => format!(
                "{value} is written to {key} again, first in line {first}: each value must be written once per key"
            ),
            _ => self.to_string(),
        }
    }

    /// The line of the error, if it has one.
    pub fn line(&self) -> Option<usize> {
        match self {
            Self::Line { line, .. }
            | Self::NotInvoked { line, .. }
            | Self::ReturnsTwice { line, .. }
            | Self::StillOpen { line, .. }
            | Self::OtherOperation { line, .. }
            | Self::InvokedTwice { line, .. }
            | Self::Backwards { line }
            | Self::WrittenTwice { line, .. }
            | Self::TooManyProcesses { line } => Some(*line),
            Self::NoModel
            | Self::UnknownModel(_)
            | Self::OfTransactions(_)
            | Self::NoFormat
            | Self::Malformed(_)
            | Self::Transactions(_)
            | Self::NoLevel(..)
            | Self::NoPromise(..)
            | Self::NoRegister(_)
            | Self::Io { .. }
            | Self::In { .. } => None,
        }
    }
}

impl From<WeakError> for FormatError {
    fn from(error: WeakError) -> Self {
        match error {
            WeakError::Malformed(malformed) => Self::Malformed(malformed),
            WeakError::NoRegister(promise) => Self::NoRegister(promise),
        }
    }
}

fn unknown_model(name: &str) -> String {
    match UnimplementedModel::named(name) {
        Some(model) => model.to_string(),
        None => format!("there is no model `{name}`"),
    }
}

fn line_error(line: usize, what: impl Into<String>) -> FormatError {
    FormatError::Line { line, what: Expected(what.into()) }
}

/// Rejects a recording without events.
fn require_events(recording: Recording, text: &str) -> Result<Recording, FormatError> {
    if recording.has_events() {
        return Ok(recording);
    }
    let (line, found) = match recording.skipped() {
        Some(Skipped { count: 1, first }) => (first, "found another line".to_owned()),
        Some(Skipped { count, first }) => (first, format!("found {count} other lines from here on")),
        None if text.trim().is_empty() => (1, "found an empty file".to_owned()),
        None => (1, "found none".to_owned()),
    };
    Err(line_error(line, format!("an operation, {found}")))
}

/// A format that can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// [`jepsen_log`].
    JepsenLog,
    /// [`kv_log`].
    KvLog,
    /// [`edn`].
    Edn,
    /// [`jsonl`].
    Jsonl,
}

impl Format {
    /// All of them, with their names.
    pub const ALL: [(Self, &'static str); 4] = [
        (Self::JepsenLog, "jepsen-log"),
        (Self::KvLog, "kv-log"),
        (Self::Edn, "edn"),
        (Self::Jsonl, "jsonl"),
    ];

    /// Guesses a file's format. It tries the extensions `.edn`, `.json`, `.jsonl` and `.ndjson`, then an event of
    /// Jepsen's logger anywhere, then the first line that looks like an event, then `.log` and `.txt`.
    /// A trailing `.gz` is ignored.
    pub fn guess(name: &str, text: &str) -> Option<Self> {
        let name = name.strip_suffix(".gz").unwrap_or(name);
        let extension = name.rsplit_once('.').map_or("", |(_, extension)| extension);
        match extension {
            "edn" => return Some(Self::Edn),
            "jsonl" | "ndjson" | "json" => return Some(Self::Jsonl),
            // The test map at the top of a log looks like EDN.
            _ if jepsen_log::has_logged_event(text) => return Some(Self::JepsenLog),
            _ => {}
        }
        text.lines().find_map(Self::of_line).or(match extension {
            "log" => Some(Self::JepsenLog),
            "txt" => Some(Self::KvLog),
            _ => None,
        })
    }

    /// The format of a line, if it looks like an event.
    fn of_line(line: &str) -> Option<Self> {
        let line = line.trim_start_matches(['\u{feff}', ' ', '\t']);
        let inner = line.trim_start_matches(['[', '(', ' ']);
        match line {
            // A line that starts with a quote is a field of a pretty-printed JSON object.
            _ if inner.starts_with("{\"") || line.starts_with('"') => Some(Self::Jsonl),
            _ if line.starts_with("{:") && line.contains(":key \"") => Some(Self::KvLog),
            _ if inner.starts_with("{:") || inner.starts_with('#') => Some(Self::Edn),
            _ if jepsen_log::is_logged(line) || jepsen_log::is_event(line) => Some(Self::JepsenLog),
            _ => None,
        }
    }

    /// Reads a history.
    ///
    /// # Errors
    /// [`FormatError`] names the first line that is not in the format, or says that there is no event. A [`jsonl`]
    /// history with a header line needs no events.
    pub fn read(self, text: &str) -> Result<Recording, FormatError> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        match self {
            Self::JepsenLog => jepsen_log::read(text),
            Self::KvLog => kv_log::read(text),
            Self::Edn => edn::read(text),
            Self::Jsonl => jsonl::read(text),
        }
    }
}

/// Reads a history, detecting the format from the file's name or content.
///
/// # Errors
/// [`FormatError`] if the format is not detected, or names the first line that is not in the format.
pub fn read(name: &str, text: &str) -> Result<Recording, FormatError> {
    Format::guess(name, text).ok_or(FormatError::NoFormat)?.read(text)
}
