//! The run records of earlier sweeps, for resuming.
//!
//! Each scenario appends to one file. A hash of all inputs of the scenario's runs names the file. The files are a cache:
//! they are never synced, and a line that does not parse only makes its seed run again.
//!
//! Seedbed never removes these files. A user can delete `runs/known/` between sweeps. A run that has hit `--timeout` or
//! `--memory` is tried again.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use bundle::{Host, cache_folder};
use contract::Seed;
use run::commands::named_files;

use super::{Draft, SweepError, fingerprint};
use crate::fingerprint::hash;
use crate::scenario::{Scenario, Source};
use crate::sweep::{RunRecord, Work};

#[derive(Debug)]
pub(super) struct RunRecordCache {
    /// By scenario.
    files: Vec<PathBuf>,
}

impl RunRecordCache {
    pub(super) fn open(out: &Path, work: &Work) -> Result<Self, SweepError> {
        let (folder, program) = (out.join("known"), fingerprint::of_program()?);
        fs::create_dir_all(&folder).map_err(SweepError::io(&folder))?;
        let file = |scenario: &Scenario| {
            let Source { text, set, row, file: _ } = scenario.source();
            // A command's code is no part of this program, and an edit must not keep its old passes.
            let files = scenario.spec(Seed(0), None).map(|spec| named_files(&spec)).unwrap_or_default();
            let commands = Vec::from_iter(files.iter().flat_map(|path| hash(&Host::default(), path)));
            let variables = scenario.commands().into_iter().flat_map(|it| it.variables.values());
            let values = Vec::from_iter(variables.map(|variable| &variable.value.0));
            let private = if values.is_empty() { Vec::new() } else { private_key()? };
            let inputs = (&program, commands, text, set, row, work.bug, work.seeds.salt(), values, private);
            Ok(folder.join(format!("{}.jsonl", &fingerprint::of(&inputs)[..32])))
        };
        Ok(Self { files: work.scenarios.iter().map(file).collect::<Result<_, SweepError>>()? })
    }

    /// Passes each stored record to `take`.
    pub(super) fn read(&self, mut take: impl FnMut(RunRecord)) -> Result<(), SweepError> {
        for (scenario, path) in self.files.iter().enumerate() {
            let take = |mut record: RunRecord| {
                // The stored scenario index comes from an earlier sweep, whose list of scenarios may differ. Replace it
                // with the index in this sweep.
                record.scenario = scenario;
                take(record);
            };
            read_file(path, take).map_err(SweepError::io(path))?;
        }
        Ok(())
    }

    /// The file in which a record belongs.
    pub(super) fn file(&self, record: &RunRecord) -> &Path {
        &self.files[record.scenario]
    }

    /// Stores a record, unless its seed must run again.
    pub(super) fn append(&self, record: &RunRecord) -> io::Result<()> {
        if record.unfinished.is_some() || record.is_provisional {
            return Ok(());
        }
        open_file(self.file(record))?.write_all(record.line().as_bytes())
    }
}

/// Random bytes that stay in the user's cache. Without them, a file's name would confirm a guess of a variable's value.
fn private_key() -> Result<Vec<u8>, SweepError> {
    let folder = cache_folder().map_err(io::Error::other).map_err(SweepError::io("the cache".as_ref()))?;
    let path = folder.with_file_name("key");
    let create = || {
        let mut draft = Draft::of(&path)?;
        io::copy(&mut File::open("/dev/urandom")?.take(32), &mut draft)?;
        draft.publish()?;
        fs::read(&path)
    };
    fs::read(&path).or_else(|_| create()).map_err(SweepError::io(&path))
}

/// With `O_APPEND`, lines of concurrent sweeps do not overwrite each other (POSIX, `write`).
fn open_file(path: &Path) -> io::Result<File> {
    File::options().read(true).append(true).create(true).open(path)
}

fn read_file(path: &Path, mut take: impl FnMut(RunRecord)) -> io::Result<()> {
    let (mut file, mut line) = (BufReader::new(open_file(path)?), Vec::new());
    while file.read_until(b'\n', &mut line)? > 0 {
        if let Ok(record) = serde_json::from_slice::<RunRecord>(&line)
            && record.digest.is_some()
        {
            take(record);
        }
        if !line.ends_with(b"\n") {
            // An interrupted write left the last line incomplete. Add a newline, so that the next record starts on its
            // own line.
            return file.get_mut().write_all(b"\n");
        }
        line.clear();
    }
    Ok(())
}
