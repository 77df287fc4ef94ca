//! Finds the shards that are done, and adds them up.

use std::io;
use std::time::Duration;

use super::ShardedSweep;
use super::file::ShardState;
use crate::sweep::saved::{Observer, ReplayFolder, SweepError, SweepStore};
use crate::sweep::{End, Sweep, Work};

/// The state of all shards. All lists are in ascending order.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ShardStatus {
    /// The shards with a whole file.
    pub done: Vec<u64>,
    /// All other shards, including the damaged ones.
    pub missing: Vec<u64>,
    /// The shards whose file is not whole.
    pub damaged: Vec<u64>,
    /// The shards that ran twice with different digests.
    pub conflicts: Vec<u64>,
    /// The number of runs in the shards that are done.
    pub runs: u64,
    /// The number of those runs with a violation.
    pub violations: u64,
    /// The sum of those shards' wall-clock times.
    pub took: Duration,
}

impl ShardedSweep {
    /// Verifies the file of each shard.
    ///
    /// # Errors
    /// If a file exists but cannot be read.
    pub fn status(&self) -> Result<ShardStatus, SweepError> {
        let mut status = ShardStatus::default();
        for shard in 0..self.shards() {
            match self.state(shard)? {
                ShardState::Missing => status.missing.push(shard),
                ShardState::Damaged => {
                    status.missing.push(shard);
                    status.damaged.push(shard);
                }
                ShardState::Done(trailer) => {
                    status.done.push(shard);
                    status.runs += self.runs(shard);
                    status.violations += trailer.violations;
                    status.took += Duration::from_millis(trailer.ms);
                }
            }
            status.conflicts.extend(self.conflict_file(shard).exists().then_some(shard));
        }
        Ok(status)
    }

    /// Adds up the shards that are done, and saves replays in the subfolder `replays`. The arguments must come from
    /// [`work`](Self::work) and [`status`](Self::status).
    ///
    /// # Errors
    /// If a file cannot be read, or has a run that is not one of its shard's.
    pub fn merge<'a>(
        &self,
        work: &'a Work,
        status: &ShardStatus,
        observer: &mut dyn Observer,
    ) -> Result<Sweep<'a>, SweepError> {
        let mut store = SweepStore::new(ReplayFolder::at(&self.folder().join("replays"), self.version()));
        let mut sweep = Sweep::new(work);
        for &shard in &status.done {
            // A finished shard's file has as many records as the shard has tasks. Check that each record matches a
            // different task. If so, no task is missing.
            self.read_records(shard, |record| {
                let task = sweep.task_for(&record, &self.seed_indexes(shard)).ok_or_else(|| {
                    io::Error::other(format!(
                        "seed {} is repeated or foreign; delete the file",
                        record.seed()
                    ))
                })?;
                store.add(&mut sweep, task, &record, observer);
                Ok(())
            })?;
            observer.on_shard_merged(&sweep);
        }
        sweep.conflicts.clone_from(&status.conflicts);
        if !status.missing.is_empty() {
            sweep.end = End::Missing;
        }
        Ok(sweep)
    }
}
