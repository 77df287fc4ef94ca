//! A folder of histories with known verdicts, which its `expected.tsv` lists.
//!
//! The table is tab-separated and has a header line. Its columns are:
//!
//! - `file`: the path, relative to the folder;
//! - `verdict` or `expected`: `ok` or `violation`, or porcupine's `Ok` or `Illegal`;
//! - `model`, optional: the model, unless the cell is empty;
//! - a name that ends in `_ms`, optional: another checker's time, in milliseconds.

use std::fs;
use std::path::Path;

use super::text::decode;
use super::{FormatError, line_error, read};
use crate::judge::{Budget, Verdict};

/// A history with a known verdict.
#[derive(Clone, Debug, PartialEq)]
pub struct Known {
    /// Its file, relative to the folder.
    pub file: String,
    /// Whether it is linearizable.
    pub is_ok: bool,
    /// The model to use instead of the one that the history names.
    pub model: Option<String>,
    /// Another checker's time for it, in milliseconds.
    pub recorded_ms: Option<f64>,
}

impl Known {
    /// Judges it.
    ///
    /// # Errors
    /// [`FormatError`] names the file.
    pub fn judge(&self, folder: &Path, budget: Budget) -> Result<Verdict, FormatError> {
        let inside = |source| FormatError::In { file: self.file.clone(), source: Box::new(source) };
        let recording = read(&self.file, &text(folder, &self.file)?).map_err(inside)?;
        let model = recording.model(self.model.as_deref()).map_err(inside)?;
        Ok(model.judge(&recording, budget).map_err(inside)?.verdict)
    }

    /// Whether a verdict matches the known one. An unknown verdict never does.
    pub fn agrees(&self, verdict: &Verdict) -> bool {
        match verdict {
            Verdict::Ok => self.is_ok,
            Verdict::Violation(_) => !self.is_ok,
            Verdict::Unknown(_) => false,
        }
    }
}

/// Reads the table of a folder.
///
/// # Errors
/// [`FormatError`] names the table and its line.
pub fn known(folder: &Path) -> Result<Vec<Known>, FormatError> {
    const TABLE: &str = "expected.tsv";
    let inside = |source| FormatError::In { file: TABLE.to_owned(), source: Box::new(source) };
    let table = text(folder, TABLE)?;
    let mut lines = (1..).zip(table.lines());
    let head: Vec<&str> = lines.next().map_or_else(Vec::new, |(_, head)| head.split('\t').collect());
    let column = |title: &str| head.iter().position(|known| *known == title);
    let (Some(file), Some(verdict)) = (column("file"), column("verdict").or_else(|| column("expected")))
    else {
        return Err(inside(line_error(1, "the columns `file` and `verdict`")));
    };
    let model = column("model");
    let recorded = head.iter().position(|title| title.ends_with("_ms"));
    lines
        .filter(|(_, content)| !content.is_empty())
        .map(|(line, content)| {
            let cells: Vec<&str> = content.split('\t').collect();
            let cell = |column: usize| cells.get(column).copied().unwrap_or_default();
            let is_ok = match cell(verdict) {
                "Ok" | "ok" => true,
                "Illegal" | "violation" => false,
                other => return Err(inside(line_error(line, format!("Ok or Illegal, found {other}")))),
            };
            Ok(Known {
                file: cell(file).to_owned(),
                is_ok,
                model: model.map(|model| cell(model).to_owned()).filter(|model| !model.is_empty()),
                recorded_ms: recorded.and_then(|recorded| cell(recorded).parse().ok()),
            })
        })
        .collect()
}

fn text(folder: &Path, file: &str) -> Result<String, FormatError> {
    let path = folder.join(file);
    let failed = |source| FormatError::Io { path: path.clone(), source };
    decode(fs::read(&path).map_err(failed)?, failed)
}
