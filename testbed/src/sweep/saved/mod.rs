//! The files of sweeps: scenario folders, replays, run records for resuming, and [`shards`].
//!
//! This module needs the Cargo feature `saved-sweeps`.

mod draft;
mod error;
pub mod fingerprint;
mod known;
mod replays;
mod scenario_files;
pub mod shards;

use std::io;
use std::path::Path;
use std::sync::mpsc;

pub use draft::Draft;
pub use error::SweepError;
pub use replays::ReplayFolder;
pub use scenario_files::scenario_files;

use super::isolated::Question;
use super::{RunRecord, Sweep, SweepFinding, Task, Work};
use crate::replay::{ReplayError, SavedRun};
use crate::report::Verdict;
use crate::scenario::Source;
use crate::spec::RunSpec;
use crate::twice::Difference;
use known::RunRecordCache;

/// Receives the news of a running sweep.
pub trait Observer {
    /// A finding has its first failure.
    fn on_finding(&mut self, finding: SweepFinding<'_>);

    /// The replay of a failure could not be saved.
    fn on_replay_not_saved(&mut self, error: &ReplayError);

    /// A run record could not be appended to `file`. The sweep goes on, and saves no further record.
    fn on_record_not_saved(&mut self, file: &Path, error: &io::Error);

    /// A merge has added all run records of one shard.
    fn on_shard_merged(&mut self, sweep: &Sweep<'_>);

    /// Calls `run`, which repeats a failure for its replay or its difference. An interrupted observer may return
    /// early. The sweep then goes on without that result.
    fn repeat(&mut self, run: Box<dyn FnOnce() + Send>) {
        run();
    }
}

/// Adds run records to a [`Sweep`], and saves the replays of its failures.
#[derive(Debug)]
pub struct SweepStore {
    folder: ReplayFolder,
    /// `None` unless run records are saved.
    known: Option<RunRecordCache>,
}

impl SweepStore {
    /// A store that saves replays in `folder`.
    pub fn new(folder: ReplayFolder) -> Self {
        Self { folder, known: None }
    }

    /// Adds the run records that earlier sweeps saved in the folder. Later calls of [`add`](Self::add) save their
    /// records too.
    ///
    /// # Errors
    /// If the records or this program's file cannot be read.
    pub fn resume(&mut self, sweep: &mut Sweep<'_>, observer: &mut dyn Observer) -> Result<(), SweepError> {
        let known = RunRecordCache::open(self.folder.path(), sweep.work)?;
        known.read(|record| {
            if let Some(task) = sweep.task_for(&record, &(0..u64::MAX)) {
                sweep.known += 1;
                self.add_to_totals(sweep, task, &record, observer);
            }
        })?;
        self.known = Some(known);
        Ok(())
    }

    /// Adds the record of a new run.
    ///
    /// # Panics
    /// As [`Sweep::add`] does.
    pub fn add(
        &mut self,
        sweep: &mut Sweep<'_>,
        task: Task,
        record: &RunRecord,
        observer: &mut dyn Observer,
    ) {
        if let Some(known) = &self.known
            && let Err(error) = known.append(record)
        {
            // Saved records are needed only to resume a sweep. If a write fails (say, on a full disk), stop saving and
            // continue the sweep.
            observer.on_record_not_saved(known.file(record), &error);
            self.known = None;
        }
        self.add_to_totals(sweep, task, record, observer);
    }

    fn add_to_totals(
        &self,
        sweep: &mut Sweep<'_>,
        task: Task,
        record: &RunRecord,
        observer: &mut dyn Observer,
    ) {
        sweep.count(task, record);
        if let Some(spec) = sweep.unexplained(task, record) {
            sweep.difference = repeated(observer, move || Difference::of_spec(&spec));
        }
        for (signature, record) in record.new_findings() {
            self.save_finding(sweep, task, (signature, record), observer);
        }
    }

    fn save_finding(
        &self,
        sweep: &mut Sweep<'_>,
        task: Task,
        (signature, record): (&str, &RunRecord),
        observer: &mut dyn Observer,
    ) {
        let digest = record.digest.expect("a run with a finding has finished");
        let totals = &mut sweep.scenarios[task.scenario];
        let details = totals
            .details
            .get_mut(signature)
            .expect("Sweep::add should have stored details for this violation's signature");
        let spec = || sweep.work.spec_again(totals.scenario, record.seed(), &record.passed_over);
        let source = totals.scenario.source();
        let replay = |spec| replay_of(record, sweep.work, source, spec, observer);
        let saved = self.folder.keep_recorded(&mut details.replays, digest, spec, replay);
        let finding = totals.finding(signature);
        if finding.group.seeds == 1 {
            observer.on_finding(finding);
        }
        if let Err(error) = saved {
            observer.on_replay_not_saved(&error);
        }
    }
}

/// The fullest replay for which the observer waits.
fn replay_of(
    record: &RunRecord,
    work: &Work,
    source: &Source,
    spec: RunSpec,
    observer: &mut dyn Observer,
) -> Option<SavedRun> {
    if let Some(replay) = record.replay.as_deref() {
        return Some(replay.clone());
    }
    let unrecorded = record.violation().zip(record.digest).map(|(violation, digest)| {
        let verdict = Verdict::Violation(violation.clone().into());
        let mut replay = SavedRun::unrecorded(source.clone(), spec.clone(), verdict, digest);
        replay.describe(violation, record.simulated());
        replay
    });
    if record.is_provisional {
        return unrecorded;
    }
    let work = work.clone();
    let source = source.clone();
    let recorded = repeated(observer, move || {
        let of_child = work.ask_child(&spec, Question::Replay(source.clone())).and_then(Result::ok);
        of_child.unwrap_or_else(|| SavedRun::record(source, spec))
    });
    recorded.or(unrecorded)
}

/// The result of `run`, if the observer waits for it.
fn repeated<T: Send + 'static>(
    observer: &mut dyn Observer,
    run: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, result) = mpsc::channel();
    observer.repeat(Box::new(move || drop(sender.send(run()))));
    result.try_recv().ok()
}
