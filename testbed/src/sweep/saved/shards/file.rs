//! The file of a shard: one line per run record, then a trailer.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim::Digest;

use super::ShardedSweep;
use crate::sweep::saved::{Draft, SweepError};
use crate::sweep::{RunRecord, Tally};

#[derive(Serialize, Deserialize)]
pub(super) struct ShardTrailer {
    plan: String,
    shard: u64,
    pub(super) violations: u64,
    /// The sum of the records' digests; `None` if a run is unfinished.
    digest: Option<Digest>,
    pub(super) ms: u64,
    /// Covers the lines of the records.
    crc32c: u32,
}

pub(super) enum ShardState {
    Missing,
    /// The file is truncated or changed, or belongs to another shard or plan.
    Damaged,
    Done(ShardTrailer),
}

impl ShardedSweep {
    /// Whether a shard has a whole file.
    ///
    /// # Errors
    /// If there is no such shard, or its file exists but cannot be read.
    pub fn is_done(&self, shard: u64) -> Result<bool, SweepError> {
        Ok(matches!(self.state(shard)?, ShardState::Done(_)))
    }

    /// Begins the file of a shard. A damaged file is moved aside, and a whole file will stay.
    ///
    /// # Errors
    /// If there is no such shard, or on an I/O error.
    pub fn begin(&self, shard: u64) -> Result<ShardWriter<'_>, SweepError> {
        let path = self.records_file(shard);
        let is_damaged = matches!(self.state(shard)?, ShardState::Damaged);
        let damaged_file = is_damaged.then(|| path.with_extension("damaged"));
        if let Some(aside) = &damaged_file {
            fs::rename(&path, aside).map_err(SweepError::io(aside))?;
        }
        let (draft, tally) = (Draft::of(&path).map_err(SweepError::io(&path))?, Tally::default());
        Ok(ShardWriter { sharded: self, shard, path, damaged_file, draft, records: 0, crc: 0, tally })
    }

    pub(super) fn state(&self, shard: u64) -> Result<ShardState, SweepError> {
        if shard >= self.shards() {
            let (folder, shards) = (self.folder().to_owned(), self.shards());
            return Err(SweepError::NoSuchShard { folder, shard, shards });
        }
        let (path, mut crc, mut records) = (self.records_file(shard), 0, 0);
        let last = read_lines(&path, |line| {
            (crc, records) = (crc32c::crc32c_append(crc, line), records + 1);
            Ok(())
        });
        let trailer = match last {
            Ok(line) => serde_json::from_slice::<ShardTrailer>(&line).ok(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(ShardState::Missing),
            Err(cause) => return Err(SweepError::Io { path, cause }),
        };
        let is_whole = |trailer: &ShardTrailer| {
            (trailer.plan.as_str(), trailer.shard, trailer.crc32c) == (self.id(), shard, crc)
                && records == self.runs(shard)
        };
        Ok(trailer.filter(is_whole).map_or(ShardState::Damaged, ShardState::Done))
    }

    /// Reads the run records of a shard that is done.
    pub(super) fn read_records(
        &self,
        shard: u64,
        mut take: impl FnMut(RunRecord) -> io::Result<()>,
    ) -> Result<(), SweepError> {
        let path = self.records_file(shard);
        read_lines(&path, |line| take(serde_json::from_slice(line)?)).map(drop).map_err(SweepError::io(&path))
    }
}

/// Passes every line but the last to `take`, and returns the last.
fn read_lines(path: &Path, mut take: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<Vec<u8>> {
    let (mut file, mut line) = (BufReader::new(File::open(path)?), Vec::new());
    loop {
        file.read_until(b'\n', &mut line)?;
        if file.fill_buf()?.is_empty() {
            return Ok(line);
        }
        take(&line)?;
        line.clear();
    }
}

/// Writes the file of one shard. Dropping it leaves the shard as it was.
#[derive(Debug)]
pub struct ShardWriter<'a> {
    sharded: &'a ShardedSweep,
    shard: u64,
    path: PathBuf,
    damaged_file: Option<PathBuf>,
    draft: Draft,
    records: u64,
    crc: u32,
    tally: Tally,
}

/// The result of running a shard.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ShardSummary {
    /// The number of runs.
    pub runs: u64,
    /// The number of runs with a violation.
    pub violations: u64,
    /// Whether a limit ended some run.
    pub has_unfinished: bool,
    /// Set if an earlier run of the shard had another digest.
    pub conflict: Option<DigestConflict>,
}

/// The digests of two runs of one shard.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("not deterministic: digest {digest}, earlier {earlier}")]
#[non_exhaustive]
pub struct DigestConflict {
    /// The digest of this run.
    pub digest: Digest,
    /// The digest in the shard's file.
    pub earlier: Digest,
}

impl ShardWriter<'_> {
    /// The shard's seeds, for [`Work::tasks`](crate::sweep::Work::tasks).
    pub fn seed_indexes(&self) -> Range<u64> {
        self.sharded.seed_indexes(self.shard)
    }

    /// The number of run records that the shard needs.
    pub fn planned_runs(&self) -> u64 {
        self.sharded.runs(self.shard)
    }

    /// The new name of the shard's damaged file, if it had one.
    pub fn damaged_file(&self) -> Option<&Path> {
        self.damaged_file.as_deref()
    }

    /// Appends a run record.
    ///
    /// # Errors
    /// If the draft cannot be written.
    pub fn add(&mut self, record: &RunRecord) -> Result<(), SweepError> {
        let line = record.line();
        record.add_to(&mut self.tally);
        (self.crc, self.records) = (crc32c::crc32c_append(self.crc, line.as_bytes()), self.records + 1);
        self.draft.write_all(line.as_bytes()).map_err(SweepError::io(&self.path))
    }

    /// The number of run records so far.
    pub fn runs(&self) -> u64 {
        self.records
    }

    /// The number of runs with a violation so far.
    pub fn violations(&self) -> u64 {
        self.tally.violations()
    }

    /// Publishes the file, unless another run of the shard has done so. If that run has another digest, the conflict is
    /// saved for the merge. `took` is the wall-clock time of this run.
    ///
    /// # Errors
    /// On an I/O error, or if the published file is not whole.
    ///
    /// # Panics
    /// If the number of records is not [`planned_runs`](Self::planned_runs).
    pub fn finish(self, took: Duration) -> Result<ShardSummary, SweepError> {
        assert_eq!(self.records, self.planned_runs(), "a shard needs one record for each planned run");
        let Self { sharded, shard, path, mut draft, records, crc, tally, .. } = self;
        let (violations, digest) = (tally.violations(), tally.digest.filter(|_| tally.runs == records));
        let (plan, ms) = (sharded.id().to_owned(), took.as_millis() as u64);
        let trailer = ShardTrailer { plan, shard, violations, digest, ms, crc32c: crc };
        let publish = || {
            writeln!(draft, "{}", serde_json::to_string(&trailer)?)?;
            draft.publish()
        };
        publish().map_err(SweepError::io(&path))?;
        let ShardState::Done(stored) = sharded.state(shard)? else { return Err(SweepError::ShardLost(path)) };
        let digests = digest.zip(stored.digest).filter(|(digest, earlier)| digest != earlier);
        let conflict = digests.map(|(digest, earlier)| DigestConflict { digest, earlier });
        if let Some(conflict) = conflict {
            let path = sharded.conflict_file(shard);
            fs::write(&path, format!("{conflict}\n")).map_err(SweepError::io(&path))?;
        }
        Ok(ShardSummary { runs: records, violations, has_unfinished: digest.is_none(), conflict })
    }
}
