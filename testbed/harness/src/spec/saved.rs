//! Replay files: their format and their errors.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tempfile::Builder;

/// The format of an exploration's counterexample, and of a run that is saved as a [`Plan`](crate::spec::plan::Plan).
pub const FORMAT: u32 = 2;
/// The format of a run that is saved as a [`RunSpec`](crate::RunSpec).
pub const SPEC_FORMAT: u32 = 3;

/// A replay that cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// An I/O error.
    #[error("{path}: {cause}")]
    Io {
        /// The file.
        path: String,
        /// The operating system's error.
        cause: std::io::Error,
    },
    /// The file is truncated.
    #[error(
        "{path}: the file ends at line {line}, column {column}, in the middle of a replay: it was cut off"
    )]
    Truncated {
        /// The file.
        path: String,
        /// Where it ends, counted from 1.
        line: usize,
        /// Where it ends, counted from 1.
        column: usize,
    },
    /// The text is not a replay.
    #[error("{path}:{line}:{column}: not a replay: {cause}")]
    NotAReplay {
        /// The file.
        path: String,
        /// Counted from 1.
        line: usize,
        /// Counted from 1.
        column: usize,
        /// The parser's error.
        cause: String,
    },
    /// The replay uses a name that this version does not know.
    #[error("{path}: {what} `{name}` is not known to Seedbed {}; replay it with {seedbed}", env!("CARGO_PKG_VERSION"))]
    UnknownName {
        /// The file.
        path: String,
        /// The kind of thing named.
        what: &'static str,
        /// The name.
        name: String,
        /// The version that wrote the file.
        seedbed: String,
    },
    /// The protocol rejects the replay's options. Either the file was edited or the protocol changed.
    #[error("{path}: the options of {protocol} cannot be used: {cause}")]
    Options {
        /// The file.
        path: String,
        /// The protocol.
        protocol: String,
        /// The protocol's error.
        cause: String,
    },
    /// The file holds an exploration's counterexample, but a run was expected.
    #[error("{path}: the counterexample of an exploration, not a run; open this file with `seedbed replay`")]
    NotARun {
        /// The file.
        path: String,
    },
    /// The text is a replay of another format.
    #[error(
        "{path}: written by Seedbed {seedbed} in replay format {found}, and this is Seedbed {} with formats {FORMAT} and {SPEC_FORMAT}; \
         run its scenario and seed again, or replay it with that version",
        env!("CARGO_PKG_VERSION")
    )]
    OtherFormat {
        /// The file.
        path: String,
        /// Its format.
        found: u32,
        /// The version that wrote the file.
        seedbed: String,
    },
}

/// The content of a replay file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A run.
    #[default]
    Run,
    /// The counterexample of an exploration.
    Exploration,
}

/// Converts a JSON error to a replay error.
pub fn refuse(name: &str, error: &serde_json::Error) -> ReplayError {
    let (path, line, column) = (name.to_owned(), error.line(), error.column());
    if error.is_eof() {
        return ReplayError::Truncated { path, line, column };
    }
    let text = error.to_string();
    let place = format!(" at line {line} column {column}");
    let cause = text.strip_suffix(&place).unwrap_or(&text).to_owned();
    ReplayError::NotAReplay { path, line, column, cause }
}

/// Replaces a file atomically: writes a temporary file beside it, flushes it and renames it. Several processes may do
/// so at once.
///
/// # Errors
/// On an I/O error.
pub fn save(path: &Path, text: &str) -> Result<(), ReplayError> {
    save_with(path, &|file| file.write_all(text.as_bytes()))
}

/// Like [`save`], for the bytes that a function writes.
///
/// # Errors
/// On an I/O error.
pub fn save_with(path: &Path, fill: &dyn Fn(&mut dyn Write) -> io::Result<()>) -> Result<(), ReplayError> {
    let refuse = |cause| ReplayError::Io { path: path.display().to_string(), cause };
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let write = || {
        bundle::claim_output(path);
        fs::create_dir_all(folder)?;
        let mut file = temp_file_builder().tempfile_in(folder)?;
        fill(&mut file)?;
        file.as_file().sync_all()?;
        file.persist(path).map_err(|error| error.error)
    };
    write().map(drop).map_err(refuse)
}

/// Builds a temporary file with the permissions of an ordinary new file.
fn temp_file_builder() -> Builder<'static, 'static> {
    let mut builder = Builder::new();
    builder.prefix(bundle::TEMPORARY_PREFIX);
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));
    builder
}
