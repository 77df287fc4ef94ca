//! Files that are written during a run.

use std::borrow::Cow;
use std::cell::RefCell;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use testbed::TraceSink;
use testbed::bundle::claim_output;
use testbed::job_log;

use crate::problem::Problem;

/// A line of a trace as it is written. A guest's names may hold any character.
///
/// Replays hash the original. Escaping a line twice changes nothing more, so older traces can be compared.
pub(crate) fn trace_line(line: &str) -> Cow<'_, str> {
    let is_unsafe = |letter: char| letter.is_control() && letter != '\t';
    if !line.contains(|letter| is_unsafe(letter) || letter == '#') {
        return line.into();
    }
    let mut escaped = String::new();
    for letter in line.chars() {
        if is_unsafe(letter) { escaped.extend(letter.escape_default()) } else { escaped.push(letter) }
    }
    job_log::escape_within_line(&escaped).into()
}

/// A file written line by line. The first error is reported at the end, so it does not interrupt the run.
#[derive(Clone)]
pub(crate) struct LineWriter {
    pub(crate) path: PathBuf,
    state: Rc<RefCell<(BufWriter<File>, io::Result<()>)>>,
}

impl LineWriter {
    /// Calls `work` with a trace sink that writes to `path`, if a path is given.
    pub(crate) fn tracing<T>(
        path: Option<&Path>,
        work: impl FnOnce(Option<TraceSink>) -> T,
    ) -> Result<T, Problem> {
        let lines = path.map(Self::create).transpose()?;
        let done = work(
            lines
                .clone()
                .map(|lines| Box::new(move |line: &str| lines.write(&trace_line(line))) as TraceSink),
        );
        lines.map_or(Ok(()), Self::finish).map(|()| done)
    }

    pub(crate) fn create(path: &Path) -> Result<Self, Problem> {
        claim_output(path);
        let file = File::create(path).map_err(|error| Problem::Write(path.to_owned(), error))?;
        let state = Rc::new(RefCell::new((BufWriter::new(file), Ok(()))));
        Ok(Self { path: path.to_owned(), state })
    }

    pub(crate) fn write(&self, line: &str) {
        let (file, result) = &mut *self.state.borrow_mut();
        if result.is_ok() {
            *result = writeln!(file, "{line}");
        }
    }

    pub(crate) fn finish(self) -> Result<(), Problem> {
        let (file, result) = &mut *self.state.borrow_mut();
        let result = std::mem::replace(result, Ok(())).and_then(|()| file.flush());
        result.map_err(|error| Problem::Write(self.path.clone(), error))
    }
}
