//! Saves failures as replays, in a folder that several sweeps may share.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use sim::Digest;

use super::SweepError;
use crate::replay::{ReplayError, ReplayFile, SavedRun};
use crate::scenario::Source;
use crate::spec::RunSpec;
use crate::sweep::{SavedReplays, UnsavedReplay};
use crate::trail::Trail;

const REPLAYS_PER_FINDING: usize = 10;
/// The size of the file that probes for free space, about that of a replay.
const PROBE_BYTES: usize = 1 << 16;
/// A file name has at most 255 bytes (`NAME_MAX` in limits.h). This leaves room for the bug, seed and checksum.
const SCENARIO_BYTES_MAX: usize = 120;

/// A folder for replays. Dropping it removes the folder if it is new and empty.
#[derive(Debug)]
pub struct ReplayFolder {
    path: PathBuf,
    /// The version of Seedbed that each replay names.
    version: String,
    is_new: bool,
}

impl ReplayFolder {
    /// A folder that is created with its first replay.
    pub(super) fn at(path: &Path, version: &str) -> Self {
        bundle::claim_output(path);
        Self { path: path.to_owned(), version: version.to_owned(), is_new: !path.exists() }
    }

    /// Creates the folder. Its replays will name `version` as their version of Seedbed.
    ///
    /// # Errors
    /// If no replay can be saved there. So the caller learns this before it spends time on runs.
    pub fn open(path: &Path, version: &str) -> Result<Self, SweepError> {
        let folder = Self::at(path, version);
        let probe = || {
            fs::create_dir_all(path)?;
            tempfile::NamedTempFile::with_prefix_in(bundle::TEMPORARY_PREFIX, path)?
                .write_all(&[0; PROBE_BYTES])
        };
        probe().map_err(|cause| SweepError::NoRoomForReplays { folder: path.to_owned(), cause })?;
        Ok(folder)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Records and saves a replay, unless its finding has enough `replays` or the file exists.
    ///
    /// An interrupted sweep or hunt may leave a file without a `trail`. A later one completes that file if it finds the
    /// same run.
    ///
    /// # Errors
    /// If the file cannot be written. The first such replay stays in [`SavedReplays::lost`].
    pub fn keep(
        &self,
        replays: &mut SavedReplays,
        source: &Source,
        digest: Digest,
        spec: impl FnOnce() -> RunSpec,
    ) -> Result<(), ReplayError> {
        self.keep_recorded(replays, digest, spec, |spec| Some(SavedRun::record(source.clone(), spec)))
    }

    /// Like [`keep`](Self::keep), but `record` makes the replay. If it returns `None`, nothing is saved.
    ///
    /// # Errors
    /// As [`keep`](Self::keep).
    pub fn keep_recorded(
        &self,
        replays: &mut SavedReplays,
        digest: Digest,
        spec: impl FnOnce() -> RunSpec,
        record: impl FnOnce(RunSpec) -> Option<SavedRun>,
    ) -> Result<(), ReplayError> {
        if replays.attempts >= REPLAYS_PER_FINDING {
            return Ok(());
        }
        replays.attempts += 1;
        let spec = spec();
        let (seed, path) = (spec.seed, self.path.join(file_name(&spec, digest)));
        // An interrupted sweep may have saved the file without a trail.
        let is_whole = |saved: &SavedRun| saved.spec == spec && saved.trail != Trail::default();
        if !matches!(ReplayFile::load_with_commands(&path), Ok(ReplayFile::Run(saved)) if is_whole(&saved)) {
            let Some(replay) = record(spec) else { return Ok(()) };
            let replay = SavedRun { seedbed: self.version.clone(), ..replay };
            if let Err(error) = replay.save(&path) {
                replays.lost.get_or_insert(Box::new(UnsavedReplay { error: error.to_string(), replay }));
                return Err(error);
            }
        }
        replays.saved.insert(seed, path);
        Ok(())
    }
}

impl Drop for ReplayFolder {
    fn drop(&mut self) {
        if self.is_new {
            // Remove the folder only if it is empty: `remove_dir` fails otherwise, and the error is ignored.
            let _ = fs::remove_dir(&self.path);
        }
    }
}

/// Two replays share a name only if they have the same plan and digest.
fn file_name(spec: &RunSpec, digest: Digest) -> String {
    let mut scenario = String::new();
    for c in spec.scenario.chars() {
        if scenario.len() + c.len_utf8() > SCENARIO_BYTES_MAX {
            break;
        }
        scenario.push(if c.is_alphanumeric() || c == '-' { c } else { '_' });
    }
    let bug = spec.bugs.0.map_or(String::new(), |bug| format!("{bug}-"));
    let text = serde_json::to_vec(spec).expect("a plan should serialise to JSON");
    let content = crc32c::crc32c_append(crc32c::crc32c(&text), &digest.0.to_le_bytes());
    format!("{scenario}-{bug}{}-{content:08x}.json", spec.seed)
}
