//! Reads histories from files.

use std::fmt::Display;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use testbed::checker::Budget;
use testbed::checker::formats::{Format, FormatError, Recorder, Recording, text};
use testbed::checker::models::{AnyModel, Expected};

use crate::args::HistoryInputArgs;
use crate::problem::BadHistory;

/// The source of a history's text, for quoting a line. A file is read again, because its text may be as large as the
/// parsed history.
pub(in crate::commands) enum HistorySource {
    InFile(PathBuf),
    InMemory(String),
}

impl HistorySource {
    /// The text; empty if the file is gone.
    pub(in crate::commands) fn into_string(self) -> String {
        match self {
            Self::InFile(path) => text_of(&path).unwrap_or_default(),
            Self::InMemory(text) => text,
        }
    }
}

fn text_of(file: &Path) -> Result<String, FormatError> {
    let failed = |source| FormatError::Io { path: file.to_owned(), source };
    let bytes = if is_standard_input(file) { standard_input() } else { fs::read(file) };
    text::decode(bytes.map_err(failed)?, failed)
}

/// Whether the file name is `-`.
fn is_standard_input(file: &Path) -> bool {
    file == "-"
}

/// Reads a history. Also returns the model given by `--model`, and the source text for error messages.
pub(in crate::commands) fn read(
    file: &Path,
    reading: &HistoryInputArgs,
) -> Result<(Recording, Option<AnyModel>, HistorySource), Box<BadHistory>> {
    let bad = |text, error, help| Box::new(BadHistory { path: file.to_owned(), text, error, help });
    let text = text_of(file).map_err(|error| bad(String::new(), error, None))?;
    let name = file.to_string_lossy();
    let Some(format) = reading.format.or_else(|| Format::guess(&name, &text)) else {
        return Err(bad(text, FormatError::NoFormat, None));
    };
    match format.read(&text) {
        Ok(mut recording) => {
            if let Some(initial) = &reading.initial {
                recording.initial.clone_from(initial);
            }
            let text = if is_standard_input(file) {
                HistorySource::InMemory(text)
            } else {
                HistorySource::InFile(file.to_owned())
            };
            Ok((recording, reading.model, text))
        }
        Err(error) => {
            let help = other_format(format, &text);
            Err(bad(text, error, help))
        }
    }
}

fn standard_input() -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::stdin().lock().read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Suggests another format if the content does not match, as for a log saved as `.edn`.
fn other_format(format: Format, text: &str) -> Option<String> {
    let seen = Format::guess("", text).filter(|seen| *seen != format)?;
    let (_, name) = Format::ALL.iter().find(|(known, _)| *known == seen)?;
    Some(format!("it looks like {name}: give --format {name}"))
}

/// Rejects a history without events, which indicates a failed recording.
pub(in crate::commands) fn require_events(recording: &Recording) -> Result<(), FormatError> {
    if !recording.has_events() {
        let what = Expected("operations after the header line, found none: nothing was recorded".to_owned());
        return Err(FormatError::Line { line: 1, what });
    }
    Ok(())
}

/// Rejects an `--initial` value that does not fit the model, so that the error is not blamed on the file.
pub(super) fn check_initial(file: &Path, recording: &Recording, model: AnyModel) -> Result<(), FormatError> {
    let empty = Recorder::new(None, recording.initial.clone()).finish();
    let judged = match model {
        AnyModel::Object(model) => model.judge(&empty, Budget::default()).map(drop),
        AnyModel::Transactions(model) => model.judge(&empty).map(drop),
    };
    judged.map_err(|error| match error {
        FormatError::Line { what, .. } => option_error(file, "--initial", &what),
        other => other,
    })
}

/// The error for an option that does not fit a file's model.
pub(super) fn option_error(file: &Path, option: &str, why: &dyn Display) -> FormatError {
    let source = io::Error::new(io::ErrorKind::InvalidInput, format!("{option}: {why}"));
    FormatError::Io { path: file.to_owned(), source }
}
