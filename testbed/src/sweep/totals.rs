//! The sum of a sweep's run records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;

use contract::Seed;
use serde::{Serialize, Serializer};

use super::index_set::IndexSet;
use super::kinds::{KindCounts, KindEffect};
use super::{Group, RunRecord, Tally, Task, Work};
use crate::batch::{Runner, Workers};
use crate::replay::SavedRun;
use crate::report::{Basis, Explanation, Properties, RunWarning, Violation};
use crate::scenario::{KnownFinding, Scenario, ScenarioError, Seeds};
use crate::spec::RunSpec;
use crate::twice::Difference;
use crate::usual::{Shift, UsualTally};

/// The results of a [`Work`] so far.
#[derive(Debug)]
#[non_exhaustive]
pub struct Sweep<'a> {
    /// The description of the sweep.
    pub work: &'a Work,
    /// The results of each scenario, in the order of [`Work::scenarios`].
    pub scenarios: Vec<ScenarioTotals<'a>>,
    /// The number of run records that came from earlier sweeps.
    pub known: u64,
    /// The shards that ran twice with different digests.
    pub conflicts: Vec<u64>,
    /// Why the sweep ended. A caller that stops it early sets this.
    pub end: End,
    /// Whether any run reached the planted bug.
    pub(super) met_bug: bool,
    pub(super) difference: Option<Difference>,
}

/// The results of one scenario.
#[derive(Debug)]
#[non_exhaustive]
pub struct ScenarioTotals<'a> {
    /// The scenario.
    pub scenario: &'a Scenario,
    /// The sum of its finished runs, each with its own verdict. See also [`verdicts`](Self::verdicts).
    pub tally: Tally,
    /// The limit that ended each unfinished run, by seed index.
    pub unfinished: BTreeMap<u64, String>,
    /// The seeds whose second run differed from the first.
    pub unstable: BTreeSet<Seed>,
    /// The system calls of commands that failed with `ENOSYS`.
    pub unsupported_calls: BTreeSet<String>,
    /// The details of each finding in the tally, by signature.
    pub details: BTreeMap<String, FindingDetails>,
    /// The runs of each of the scenario's known findings. They count neither as ok nor as violations.
    pub known_findings: Vec<KnownRuns<'a>>,
    /// The lowest seed whose run is inconclusive without bad input, and the reason.
    pub first_undecided: Option<(Seed, String)>,
    /// The runs with bad input. The tally counts them as inconclusive.
    pub bad_input: Option<BadInputRuns>,
    /// The results of the assertions and the test's commands.
    pub properties: Properties,
    /// The facts on which its passes rest.
    pub basis: Basis,
    /// The findings that are not the first of their seeds.
    further_findings: u64,
    /// By the name of a broad known finding and a signature that it has accepted: the lowest seed, and its message.
    pub(super) broadly_known: BTreeMap<(String, String), (Seed, String)>,
    work: &'a Work,
    /// The indexes of the seeds that have a run record.
    recorded: IndexSet,
    /// Those whose record is provisional.
    provisional: Vec<u64>,
    /// The runs that invoked an operation and passed, counted as inconclusive. They are so if no run got an answer.
    busy_passes: Tally,
    /// The inconclusive runs without bad input.
    pub(super) undecided: Tally,
    usual: UsualTally,
    kinds: KindCounts,
    /// The warnings that all passing runs share. `None` before the first pass.
    pub(super) warnings: Option<BTreeSet<RunWarning>>,
}

/// The runs of a scenario that ended with [bad input](crate::report::Ending::BadInput).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct BadInputRuns {
    /// The number of runs.
    pub runs: u64,
    /// Their lowest seed.
    pub first: Seed,
    /// What is wrong in the run of that seed.
    pub why: String,
}

/// The runs that ended with one known finding.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct KnownRuns<'a> {
    /// The scenario's entry.
    pub finding: &'a KnownFinding,
    /// The number of runs.
    pub runs: u64,
    /// Their lowest seed.
    pub first: Option<Seed>,
}

/// The evidence and the replays of one finding.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct FindingDetails {
    /// The [evidence](super::summary_evidence) of the lowest seed.
    pub evidence: Vec<String>,
    /// The [message and evidence](super::summary) of that seed, for people.
    pub summary: Explanation,
    /// The whole violation of that seed, unless its record was read from a file.
    pub violation: Option<Violation>,
    /// Empty unless the sweep saves replays.
    pub replays: SavedReplays,
    /// The [short signature](Violation::short_signature) of its lowest seed.
    pub short_signature: String,
    /// Its lowest seeds, at most [`Tally::KEPT_SEEDS`].
    pub seeds: BTreeSet<Seed>,
    kinds: KindCounts,
    /// The failed assertions that the run of the lowest seed goes beyond.
    passed_over: BTreeSet<String>,
}

/// The replays of one finding.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct SavedReplays {
    /// The file of each saved replay.
    pub saved: BTreeMap<Seed, PathBuf>,
    /// The first replay that could not be saved.
    pub lost: Option<Box<UnsavedReplay>>,
    /// How often saving was tried.
    pub attempts: usize,
}

/// A replay whose file could not be written.
#[derive(Debug, Serialize)]
#[non_exhaustive]
pub struct UnsavedReplay {
    /// The error's message.
    pub error: String,
    /// The replay. It is serialised in format 2, because the released output of `--json` has its field `plan`.
    #[serde(serialize_with = "in_format_2")]
    pub replay: SavedRun,
}

#[expect(deprecated, reason = "the field is released")]
fn in_format_2<S: Serializer>(replay: &SavedRun, serializer: S) -> Result<S::Ok, S::Error> {
    use crate::replay::Replay;

    // Format 2 has no place for commands and other new settings.
    if SavedRun::from(Replay::from(replay.clone())).spec != replay.spec {
        return replay.serialize(serializer);
    }
    Replay::from(replay.clone()).serialize(serializer)
}

/// Why a sweep ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum End {
    /// Every task has run.
    Done,
    /// The time budget is spent.
    Time,
    /// The sweep has enough findings.
    Failures,
    /// A signal stopped the sweep.
    Interrupted,
    /// A scenario is invalid for one of the seeds.
    Refused,
    /// A merge lacks some shards.
    Missing,
}

/// The failures of one scenario that share a signature.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct SweepFinding<'a> {
    /// The sweep that found it.
    pub work: &'a Work,
    /// The scenario that failed.
    pub scenario: &'a Scenario,
    /// The kind of failure.
    pub signature: &'a str,
    /// The failing seeds.
    pub group: &'a Group,
    /// The evidence and the replays.
    pub details: &'a FindingDetails,
}

impl<'a> Sweep<'a> {
    /// A sweep without any run record.
    pub fn new(work: &'a Work) -> Self {
        let unseen = |finding| KnownRuns { finding, runs: 0, first: None };
        let totals = |scenario: &'a Scenario| ScenarioTotals {
            scenario,
            tally: Tally::default(),
            unfinished: BTreeMap::new(),
            unstable: BTreeSet::new(),
            unsupported_calls: BTreeSet::new(),
            details: BTreeMap::new(),
            known_findings: scenario.known_findings().iter().map(unseen).collect(),
            first_undecided: None,
            bad_input: None,
            undecided: Tally::default(),
            properties: Properties::default(),
            basis: Basis::default(),
            further_findings: 0,
            broadly_known: BTreeMap::new(),
            work,
            recorded: IndexSet::default(),
            provisional: Vec::new(),
            busy_passes: Tally::default(),
            usual: UsualTally::default(),
            kinds: KindCounts::default(),
            warnings: None,
        };
        Self {
            work,
            scenarios: work.scenarios.iter().map(totals).collect(),
            known: 0,
            conflicts: Vec::new(),
            end: End::Done,
            met_bug: false,
            difference: None,
        }
    }

    /// Runs the pending tasks without limits, until a run violates a check or differs from its repetition.
    ///
    /// Returns the record of the first such task, which is the last one that is added. So the sweep does not depend
    /// on the number of workers.
    ///
    /// # Errors
    /// If a scenario is invalid for a seed that comes before any failure.
    pub fn run_until_failure(&mut self, workers: &dyn Workers) -> Result<Option<RunRecord>, ScenarioError> {
        let work = self.work;
        let mut tasks = self.pending();
        let mut failure = None;
        let ended = Runner::new(workers).in_order(
            self.pending(),
            |task, limits| work.perform(*task, limits, |_, _| ()),
            |whole| whole.record.is_failure(),
            |whole| {
                let task = tasks.next().expect("each record has a task");
                let record = RunRecord::from(whole);
                if record.is_failure() {
                    failure = Some((task, record));
                } else {
                    self.count(task, &record);
                }
            },
        );
        if let Err(error) = ended {
            self.end = End::Refused;
            return Err(error);
        }
        let Some((task, record)) = failure else { return Ok(None) };
        self.end = End::Failures;
        // This may repeat the run, which must wait until the workers have ended.
        self.add(task, &record);
        Ok(Some(record))
    }

    /// The task of a stored run record, if its seed is within `seed_indexes` and has no record yet.
    pub fn task_for(&self, record: &RunRecord, seed_indexes: &Range<u64>) -> Option<Task> {
        let recorded = &self.scenarios.get(record.scenario)?.recorded;
        let is_free = |index: &u64| seed_indexes.contains(index) && !recorded.contains(*index);
        let seed_index = self.work.seeds.places(record.number()).find(is_free)?;
        Some(Task { seed_index, scenario: record.scenario })
    }

    /// Adds the record of a task. The first unstable run is repeated here, to locate its [difference](Self::difference).
    ///
    /// # Panics
    /// If the task already has a record.
    pub fn add(&mut self, task: Task, record: &RunRecord) {
        self.count(task, record);
        if let Some(spec) = self.unexplained(task, record) {
            self.difference = Some(Difference::of_spec(&spec));
        }
    }

    /// The plan of an unstable run, if no difference is located yet.
    pub(super) fn unexplained(&self, task: Task, record: &RunRecord) -> Option<RunSpec> {
        let spec = || {
            self.work.spec_again(self.scenarios[task.scenario].scenario, record.seed(), &record.passed_over)
        };
        (record.unstable && self.difference.is_none()).then(spec)
    }

    /// Adds a record, and runs nothing.
    pub(super) fn count(&mut self, task: Task, record: &RunRecord) {
        let (totals, index) = (&mut self.scenarios[task.scenario], task.seed_index);
        assert!(!totals.recorded.contains(index), "duplicate run record for {task:?}");
        totals.recorded.insert(index..index + 1);
        totals.provisional.extend(record.is_provisional.then_some(index));
        record.add_to(&mut totals.tally);
        totals.usual.add(&record.usual);
        if record.digest.is_some() {
            totals.kinds.add(&record.kinds);
        }
        totals.properties.add(&record.properties);
        totals.basis.add(&record.basis);
        totals.further_findings += record.further_findings();
        if let Some(name) = &record.known_finding
            && let Some(known) = totals.known_findings.iter_mut().find(|it| it.finding.name == *name)
        {
            known.runs += 1;
            known.first = Some(known.first.map_or(record.seed(), |first| first.min(record.seed())));
            if let Some((signature, full)) = record.short_signature().zip(record.signature())
                && known.finding.is_broad_for(signature, full)
            {
                let example = (record.seed(), record.summary().message);
                let lowest = totals
                    .broadly_known
                    .entry((name.clone(), signature.clone()))
                    .or_insert_with(|| example.clone());
                *lowest = example.min(lowest.clone());
            }
        }
        if record.bad_input {
            totals.add_bad_input(record);
        } else if record.is_inconclusive() {
            totals.add_undecided(record);
        }
        if record.is_pass() {
            let shared = totals.warnings.get_or_insert_with(|| record.warnings.clone());
            shared.retain(|warning| record.warnings.contains(warning));
        }
        if record.is_busy_pass() {
            totals.busy_passes.add_inconclusive(1, &[record.seed()]);
        }
        totals.unfinished.extend(record.unfinished.clone().map(|why| (index, why)));
        self.met_bug |= record.met_bug;
        totals.unsupported_calls.extend(record.unsupported.iter().cloned());
        if record.unstable {
            totals.unstable.insert(record.seed());
        }
        for (signature, record) in record.new_findings() {
            let details = totals.details.entry(signature.clone()).or_default();
            details.kinds.add(&record.kinds);
            details.seeds.insert(record.seed());
            if details.seeds.len() > Tally::KEPT_SEEDS {
                details.seeds.pop_last();
            }
            if totals.tally.findings[signature].first == record.seed() {
                details.short_signature.clone_from(record.short_signature().unwrap_or(signature));
                details.evidence.clone_from(&record.evidence);
                details.summary = record.summary();
                details.violation = record.violation().cloned();
                details.passed_over.clone_from(&record.passed_over);
            }
        }
    }

    /// The tasks that have no run record at the time of this call.
    pub fn pending(&self) -> impl Iterator<Item = Task> + use<> {
        let recorded: Vec<_> = self.scenarios.iter().map(|totals| totals.recorded.clone()).collect();
        let tasks = self.work.tasks(0..self.work.seeds.len());
        tasks.filter(move |task| !recorded[task.scenario].contains(task.seed_index))
    }

    /// The indexes of the seeds that some scenario has not finished.
    fn incomplete(&self) -> IndexSet {
        let mut incomplete = IndexSet::default();
        for totals in &self.scenarios {
            let unfinished =
                totals.unfinished.keys().chain(&totals.provisional).map(|index| *index..index + 1);
            totals.recorded.gaps().chain(unfinished).for_each(|indexes| incomplete.insert(indexes));
        }
        incomplete
    }

    /// The seeds that every scenario has finished.
    pub fn seeds_done(&self) -> Option<Seeds> {
        self.work.seeds.at(self.incomplete().gaps())
    }

    /// The seeds that some scenario has not finished.
    pub fn seeds_left(&self) -> Option<Seeds> {
        self.work.seeds.at(self.incomplete().ranges())
    }

    /// The sum over all scenarios.
    pub fn total(&self) -> Tally {
        let mut total = Tally::default();
        self.scenarios.iter().for_each(|totals| total.merge(totals.tally.clone()));
        total
    }

    /// The number of run records, including those of unfinished runs.
    pub fn runs(&self) -> u64 {
        self.scenarios.iter().map(|totals| totals.tally.runs + totals.unfinished.len() as u64).sum()
    }

    /// The number of runs with a violation.
    pub fn violations(&self) -> u64 {
        self.scenarios.iter().map(|totals| totals.tally.violations() - totals.further_findings).sum()
    }

    /// All findings, by scenario and then by signature.
    pub fn findings(&self) -> impl Iterator<Item = SweepFinding<'_>> {
        self.scenarios.iter().flat_map(ScenarioTotals::findings)
    }

    /// Where the first unstable run differs from its repetition.
    pub fn difference(&self) -> Option<&Difference> {
        self.difference.as_ref()
    }
}

impl ScenarioTotals<'_> {
    fn add_bad_input(&mut self, record: &RunRecord) {
        let runs = self.bad_input.as_ref().map_or(0, |earlier| earlier.runs) + 1;
        let own =
            BadInputRuns { runs, first: record.seed(), why: record.undecided.clone().unwrap_or_default() };
        self.bad_input = Some(match self.bad_input.take() {
            Some(earlier) if earlier.first <= own.first => BadInputRuns { runs, ..earlier },
            _ => own,
        });
    }

    fn add_undecided(&mut self, record: &RunRecord) {
        self.undecided.add_inconclusive(1, &[record.seed()]);
        if let Some(why) = &record.undecided
            && self.first_undecided.as_ref().is_none_or(|(first, _)| record.seed() < *first)
        {
            self.first_undecided = Some((record.seed(), why.clone()));
        }
    }

    /// The tally on which the sweep's conclusion rests. If no run got an answer, a run that invoked operations proves
    /// nothing by passing, and counts as inconclusive. A run that invoked none stays ok.
    pub fn verdicts(&self) -> Tally {
        let mut tally = self.tally.clone();
        if self.is_unanswered() {
            let Tally { inconclusive, inconclusive_seeds, .. } = &self.busy_passes;
            tally.ok -= inconclusive;
            tally.add_inconclusive(*inconclusive, inconclusive_seeds);
        }
        tally
    }

    /// The number of runs with a known finding.
    pub fn runs_with_known_findings(&self) -> u64 {
        self.known_findings.iter().map(|known| known.runs).sum()
    }

    /// Whether no run got an answer, and some run was inconclusive or passed with operations.
    pub(super) fn is_unanswered(&self) -> bool {
        let doubtful_runs = self.busy_passes.inconclusive + self.undecided.inconclusive;
        self.scenario.has_clients() && doubtful_runs > 0 && self.tally.is_silent()
    }

    /// The scenario's [usual claims](Scenario::usual) that have held in clearly fewer runs.
    pub fn shifts(&self) -> impl Iterator<Item = Shift> {
        self.usual.shifts(self.scenario.usual())
    }

    /// The scenario's findings, by signature.
    pub fn findings(&self) -> impl Iterator<Item = SweepFinding<'_>> {
        self.tally.findings.keys().map(|signature| self.finding(signature))
    }

    /// The kinds of faults with which a finding is clearly more common, the clearest first.
    pub fn likelier_kinds(&self, finding: &FindingDetails) -> Vec<KindEffect> {
        finding.kinds.effects_among(&self.kinds)
    }

    pub(super) fn finding<'a>(&'a self, signature: &'a str) -> SweepFinding<'a> {
        let (group, details) = (&self.tally.findings[signature], &self.details[signature]);
        SweepFinding { work: self.work, scenario: self.scenario, signature, group, details }
    }
}

impl SweepFinding<'_> {
    /// The plan of the lowest failing seed.
    pub fn spec(&self) -> RunSpec {
        self.work.spec_again(self.scenario, self.group.first, &self.details.passed_over)
    }

    /// The plans of the next failing seeds.
    pub fn further_specs(&self) -> impl Iterator<Item = RunSpec> {
        let spec = |seed: &Seed| self.work.spec_again(self.scenario, *seed, &self.details.passed_over);
        self.details.seeds.iter().skip(1).map(spec)
    }
}

impl SavedReplays {
    /// The file of the replay with the lowest seed.
    pub fn first(&self) -> Option<&PathBuf> {
        self.saved.values().next()
    }
}
