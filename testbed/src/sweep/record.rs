//! The result of one run, as a sweep adds it up and stores it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::Seed;
use run::commands::PendingRun;
use run::limit::{Ask, Unfinished};
use serde::{Deserialize, Serialize};
use sim::Digest;

use super::control::control_of;
use super::isolated::Question;
use super::{Outcome, Tally, Task, Work};
use crate::batch::{DIFFERS_FROM_SNAPSHOT, Reading, RunLimits};
use crate::plan::Kind;
use crate::registry::run_spec_within;
use crate::replay::SavedRun;
use crate::report::{
    Basis, BasisFact, Ending, Explanation, Fact, Finding, FindingKind, Properties, RunWarning, SITUATIONS,
    Violation, lasting,
};
use crate::scenario::{KnownFinding, Scenario, ScenarioError};
use crate::trail::Recorder;
use crate::twice;
use crate::usual::{self, UsualClaim};
use crate::{RunContext, RunResult, RunSpec};

/// The result of one run. `docs/reference/formats.md` describes its JSON.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct RunRecord {
    #[serde(skip_serializing_if = "is_default")]
    pub(super) scenario: usize,
    seed: u64,
    /// With seeds written as `N@TEXT`, the number from which the seed is derived.
    #[serde(skip_serializing_if = "is_default")]
    number: Option<u64>,
    /// `None` if the run is unfinished.
    pub(super) digest: Option<Digest>,
    /// Simulated time.
    ns: u64,
    /// Counts in the order of [`SITUATIONS`]. A count that does not apply is `None`, or omitted at the end.
    counts: Vec<Option<u64>>,
    /// Counts of a program's own situations.
    #[serde(skip_serializing_if = "is_default")]
    own: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "is_default")]
    outcome: Outcome,
    /// The [short signature](Violation::short_signature) of the violation, unless the outcome has the same.
    #[serde(skip_serializing_if = "is_default")]
    short_signature: Option<String>,
    /// The kinds of faults in its plan. A run that fails early meets only some, so those that struck would mislead.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) kinds: BTreeSet<Kind>,
    /// The name of the known finding that the violation fits.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) known_finding: Option<String>,
    /// Why the run is inconclusive.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) undecided: Option<String>,
    /// The run is inconclusive because of bad input, which `undecided` describes.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) bad_input: bool,
    /// The facts that weaken a pass.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) warnings: BTreeSet<RunWarning>,
    /// No client invoked an operation.
    #[serde(skip_serializing_if = "is_default")]
    idle: bool,
    /// See [`summary_evidence`].
    #[serde(skip_serializing_if = "is_default")]
    pub(super) evidence: Vec<String>,
    /// The violation's [`summary`]. Records of 0.4.0 lack it.
    #[serde(skip_serializing_if = "is_default")]
    summary: Option<Box<Explanation>>,
    /// The time or memory limit that ended the run.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) unfinished: Option<String>,
    /// A second run differed.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) unstable: bool,
    /// This run, or an earlier one of its process, reached the planted bug.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) met_bug: bool,
    /// The system calls of commands that failed with `ENOSYS`.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) unsupported: BTreeSet<String>,
    /// Which of the scenario's usual claims hold, if the run passed.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) usual: Vec<bool>,
    /// The results of the assertions and the test's commands.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) properties: Properties,
    /// The facts on which its pass rests. With a known finding, they are those of the run that went beyond it.
    #[serde(skip_serializing_if = "is_default")]
    pub(super) basis: Basis,
    /// See [`RunSpec::passed_over`].
    #[serde(skip_serializing_if = "is_default")]
    pub(super) passed_over: BTreeSet<String>,
    /// The runs of the same seed that went beyond this one's failed assertion, and have new findings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    further: Vec<Self>,
    #[serde(skip)]
    violation: Option<Box<Violation>>,
    /// The violation as [`RunRecord::finding`] lends it.
    #[serde(skip)]
    finding: Option<Box<Finding>>,
    /// See [`GuestReport::load`](crate::report::GuestReport::load).
    #[serde(skip)]
    load: Duration,
    /// The run failed, and its second run has not ended.
    #[serde(skip)]
    pub(super) is_provisional: bool,
    /// The replay, if the second run has recorded it.
    #[serde(skip)]
    pub(super) replay: Option<Box<SavedRun>>,
}

/// A record with the parts that its line in a file omits.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WholeRecord {
    pub(super) record: RunRecord,
    load: Duration,
    violation: Option<Box<Violation>>,
    replay: Option<Box<SavedRun>>,
    further: Vec<Self>,
}

impl From<RunRecord> for WholeRecord {
    fn from(mut record: RunRecord) -> Self {
        record.finding = None;
        let further = record.further.drain(..).map(Self::from).collect();
        Self {
            violation: record.violation.take(),
            replay: record.replay.take(),
            further,
            load: record.load,
            record,
        }
    }
}

impl From<WholeRecord> for RunRecord {
    fn from(WholeRecord { record, load, violation, replay, further }: WholeRecord) -> Self {
        Self { replay, load, further: further.into_iter().map(Self::from).collect(), ..record }
            .with_violation(violation)
    }
}

/// Reads a run for a sweep.
#[derive(Serialize, Deserialize)]
pub(crate) struct RecordReading {
    claims: Vec<UsualClaim>,
    known: Vec<KnownFinding>,
}

impl Reading for RecordReading {
    const NAME: &str = "record";
    type Facts = WholeRecord;

    fn read(&self, _: &RunSpec, run: PendingRun<'_>) -> WholeRecord {
        RunRecord::of_result(run(RunContext::default()), &self.claims, &self.known).into()
    }
}

/// How many lines of evidence a summary shows. The message of a liveness finding says nothing without the nodes' states,
/// nor that of a stopped command without its output.
fn summary_lines_max(kind: FindingKind) -> usize {
    match kind {
        FindingKind::Liveness => 9,
        FindingKind::NodeStopped | FindingKind::Test => usize::MAX,
        _ => 0,
    }
}

/// The exact evidence that a summary shows.
pub fn summary_evidence(finding: &Finding) -> &[String] {
    &finding.evidence[..finding.evidence.len().min(summary_lines_max(finding.kind()))]
}

/// The message and the evidence that a summary shows, for people. The traces of faults are always among that.
pub fn summary(violation: &Violation) -> Explanation {
    let mut account = violation.account();
    let mut lines_max = summary_lines_max(violation.kind);
    if lines_max == 0
        || violation.kind == FindingKind::Liveness && violation.traces_of_faults().next().is_some()
    {
        account.facts.retain(Fact::is_trace_of_fault);
        lines_max = usize::MAX;
    }
    account.summary(lines_max)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl RunRecord {
    /// Runs a task, and goes on beyond each failed assertion. `on_failure` gets the first new finding, before its run
    /// is repeated.
    pub(super) fn run(
        work: &Work,
        task: Task,
        limits: &RunLimits<'_>,
        on_failure: impl Fn(Task, Self),
    ) -> Result<Self, ScenarioError> {
        let mut spec = work.scenarios[task.scenario].spec(work.seeds.get(task.seed_index), work.bug)?;
        let mut record = Self::checked(work, task, &spec, limits, &on_failure);
        if task.seed_index == 0
            && record.is_pass()
            && let Some(control) = control_of(&spec, record.load)
        {
            record.add_control(&control, &mut limits.watch());
        }
        let mut beyond = record.spec_beyond(&spec);
        while let Some(next) = beyond {
            spec = next;
            let has_finding = record.is_failure();
            let unless_reported = |task, provisional| {
                if !has_finding {
                    on_failure(task, provisional);
                }
            };
            let later = Self::checked(work, task, &spec, limits, &unless_reported);
            beyond = later.spec_beyond(&spec);
            record = record.continued_by(later);
        }
        Ok(record)
    }

    /// Carries out the [control](super::control) for this run, which has passed.
    fn add_control(&mut self, control: &RunSpec, exceeded: &mut Ask<'_>) {
        let run = run_spec_within(control, RunContext::default(), exceeded);
        // Only a pass has a basis.
        if run.is_ok_and(|run| run.basis.runs_with(&BasisFact::FaultStruck) > 0) {
            self.basis.note(BasisFact::PassedControl);
        }
    }

    fn spec_beyond(&self, spec: &RunSpec) -> Option<RunSpec> {
        // The next run could differ before this failure too.
        if self.unstable { None } else { self.violation()?.spec_beyond(spec) }
    }

    /// Adds the run that has gone beyond the seed's latest failed assertion.
    fn continued_by(mut self, mut later: Self) -> Self {
        if later.digest.is_some() {
            // That run has evaluated all that the earlier ones have.
            self.properties.clone_from(&later.properties);
        }
        if !self.is_failure() && (later.is_failure() || later.bad_input) {
            return later;
        }
        if later.new_signature().is_some() && !later.unstable {
            later.properties = Properties::default();
            self.further.push(later);
        } else if !self.is_failure() {
            self.basis = later.basis;
        }
        self
    }

    /// Carries out one run of a task. Some run twice, as a check of determinism. `on_failure` is called between the two.
    fn checked(
        work: &Work,
        task: Task,
        spec: &RunSpec,
        limits: &RunLimits<'_>,
        on_failure: &impl Fn(Task, Self),
    ) -> Self {
        let (seed, number) = (work.seeds.get(task.seed_index), work.seeds.number(task.seed_index));
        let scenario = &work.scenarios[task.scenario];
        let known = scenario.known_findings();
        let run = |context| match work.ask_child(spec, Question::Record(known.to_vec())) {
            Some(answer) => answer.map_or_else(Self::unfinished, <Self as From<WholeRecord>>::from),
            None => Self::once(spec, scenario.usual(), known, context, &mut limits.watch()),
        };
        let host = twice::HostWatch::start(spec);
        // A branch cannot report its functions.
        let snapshots = limits.snapshots().filter(|_| work.functions.is_none());
        let snapshots = snapshots.filter(|snapshots| snapshots.serve_many(spec, &mut limits.watch()));
        let mut record = if snapshots.is_some() {
            limits
                .read(spec, &RecordReading { claims: scenario.usual().to_vec(), known: known.to_vec() })
                .into()
        } else {
            let mut context = RunContext::default();
            context.functions.clone_from(&work.functions);
            run(context)
        };
        let is_violation = record.new_signature().is_some();
        let number = (number != seed.0).then_some(number);
        let of_task = |record| Self {
            scenario: task.scenario,
            seed: seed.0,
            number,
            passed_over: spec.passed_over.clone(),
            kinds: spec.faults().map(|fault| fault.action.kind).collect(),
            ..record
        };
        if is_violation {
            on_failure(task, of_task(Self { is_provisional: true, ..record.clone() }));
        }
        if record.digest.is_some() && twice::is_due_at(task.seed_index, is_violation) {
            // A trace adds little to a run of commands. Other runs would take several times as long, and most of
            // their failures need no replay.
            let repeat = |mut context: RunContext| {
                context.earlier_digest = record.digest;
                match is_violation && spec.system.commands.is_some() {
                    true => Self::with_replay(scenario, spec, context, &mut limits.watch()),
                    false => run(context),
                }
            };
            let is_watched = twice::is_watched_at(task.seed_index, work.seeds.len());
            let second =
                if is_watched { twice::watched(spec, repeat) } else { repeat(RunContext::default()) };
            match second {
                second @ Self { digest: None, .. } => record = second,
                second => {
                    record.unstable = !record.agrees_with(&second);
                    record.replay = second.replay;
                }
            }
            // The snapshot may be to blame, so two runs without one decide.
            if let Some(snapshots) = snapshots.filter(|_| record.unstable) {
                snapshots.abandon(DIFFERS_FROM_SNAPSHOT);
                return Self::checked(work, task, spec, limits, on_failure);
            }
            // Either run may have read half a file, so neither says anything about the program.
            if record.unstable
                && let Some(change) = host.change()
            {
                record = Self::unfinished(format!("{change} while it ran"));
            }
        }
        of_task(record)
    }

    /// Records the replay too, unless the run finds new busy loops. Those need [`SavedRun::record`].
    fn with_replay(
        scenario: &Scenario,
        spec: &RunSpec,
        mut context: RunContext,
        exceeded: &mut Ask<'_>,
    ) -> Self {
        let recorder = Recorder::default();
        context.trace = Some(recorder.sink());
        context.traces_only_content = false;
        let result = run_spec_within(spec, context, exceeded);
        let replay = match &result {
            Ok(run) if run.guests.as_ref().is_none_or(|guests| guests.busy_loops == spec.busy_loops) => Some(
                Box::new(SavedRun::of_result(scenario.source().clone(), spec.clone(), run, recorder.trail())),
            ),
            _ => None,
        };
        Self { replay, ..Self::of_result(result, scenario.usual(), scenario.known_findings()) }
    }

    pub(super) fn once(
        spec: &RunSpec,
        claims: &[UsualClaim],
        known: &[KnownFinding],
        context: RunContext,
        exceeded: &mut Ask<'_>,
    ) -> Self {
        Self::of_result(run_spec_within(spec, context, exceeded), claims, known)
    }

    fn of_result(
        result: Result<RunResult, Unfinished>,
        claims: &[UsualClaim],
        known: &[KnownFinding],
    ) -> Self {
        match result.and_then(RunResult::finished) {
            Ok(run) => {
                let record = Self::of(&run);
                Self {
                    known_finding: KnownFinding::of_run(known, &run).map(|finding| finding.name.clone()),
                    warnings: run.warnings,
                    basis: run.basis,
                    load: run.guests.as_ref().map(|guests| guests.load).unwrap_or_default(),
                    properties: run
                        .guests
                        .as_ref()
                        .map(|guests| guests.properties.clone())
                        .unwrap_or_default(),
                    unsupported: run.guests.unwrap_or_default().unsupported_calls,
                    usual: if run.ending == Ending::Passed {
                        usual::judge(claims, &run.measurements)
                    } else {
                        Vec::new()
                    },
                    ..record
                }
            }
            Err(why) => Self::unfinished(why.to_string()),
        }
    }

    fn unfinished(why: String) -> Self {
        Self { unfinished: Some(why), ..Self::default() }
    }

    fn agrees_with(&self, other: &Self) -> bool {
        (self.digest, &self.outcome, &self.finding) == (other.digest, &other.outcome, &other.finding)
    }

    fn with_violation(self, violation: Option<Box<Violation>>) -> Self {
        let finding = violation.as_deref().map(|violation| Box::new(violation.clone().into()));
        Self { violation, finding, ..self }
    }

    fn of(RunResult { report, ending, faults, .. }: &RunResult) -> Self {
        let mut counts: Vec<_> = SITUATIONS.iter().map(|situation| (situation.count)(report)).collect();
        while counts.pop_if(|count| count.is_none()).is_some() {}
        let mut record = Self {
            digest: Some(report.digest),
            ns: report.simulated.0,
            own: faults.situations.iter().map(|it| (it.name.clone(), it.times)).collect(),
            counts,
            outcome: Outcome::from(&report.verdict),
            undecided: match ending {
                Ending::BadInput(why) | Ending::Undecided(why) => Some(why.clone()),
                _ => None,
            },
            summary: ending.violation().map(summary).map(Box::new),
            bad_input: matches!(ending, Ending::BadInput(_)),
            idle: report.operations.invoked == 0,
            met_bug: report.bug.is_some_and(|bug| bug.was_consulted()),
            ..Self::default()
        }
        .with_violation(ending.violation().cloned().map(Box::new));
        if let (Outcome::Violation { signature, .. }, Some(violation)) =
            (&mut record.outcome, ending.violation())
            && *signature != violation.signature
        {
            record.short_signature = Some(std::mem::replace(signature, violation.signature.clone()));
        }
        record.evidence = record.finding().map(summary_evidence).unwrap_or_default().to_vec();
        record
    }

    /// The run's seed.
    pub fn seed(&self) -> Seed {
        Seed(self.seed)
    }

    #[cfg(feature = "saved-sweeps")]
    pub(super) fn simulated(&self) -> contract::Time {
        contract::Time(self.ns)
    }

    /// The number that stands for the seed in the list of seeds.
    pub(super) fn number(&self) -> u64 {
        self.number.unwrap_or(self.seed)
    }

    /// The violation with all its evidence. A record that was read from a file has none.
    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_deref()
    }

    /// The [violation](Self::violation) as its released type.
    pub fn finding(&self) -> Option<&Finding> {
        self.finding.as_deref()
    }

    /// The text of its violation for people. An older record has only exact words.
    pub(super) fn summary(&self) -> Explanation {
        let mut exact = Explanation::default();
        if let Outcome::Violation { message, .. } = &self.outcome {
            exact.message.clone_from(message);
            exact.evidence.clone_from(&self.evidence);
        }
        self.summary.as_deref().cloned().unwrap_or(exact)
    }

    pub(super) fn signature(&self) -> Option<&String> {
        if let Outcome::Violation { signature, .. } = &self.outcome { Some(signature) } else { None }
    }

    pub(super) fn short_signature(&self) -> Option<&String> {
        self.short_signature.as_ref().or(self.signature())
    }

    /// The signature of its violation, unless that is a known finding.
    pub(super) fn new_signature(&self) -> Option<&String> {
        self.signature().filter(|_| self.known_finding.is_none())
    }

    /// The seed's runs with a new finding, each with its signature.
    pub(super) fn new_findings(&self) -> impl Iterator<Item = (&String, &Self)> {
        let finished = [self].into_iter().chain(&self.further).filter(|record| record.digest.is_some());
        finished.filter_map(|record| Some((record.new_signature()?, record)))
    }

    /// The number of its findings beyond the first.
    pub(super) fn further_findings(&self) -> u64 {
        self.further.len() as u64
    }

    /// Whether the run has a new finding, or differed from its repetition.
    pub(super) fn is_failure(&self) -> bool {
        self.unstable || self.new_signature().is_some()
    }

    pub(super) fn is_pass(&self) -> bool {
        self.digest.is_some() && self.outcome == Outcome::Ok
    }

    pub(super) fn is_inconclusive(&self) -> bool {
        self.digest.is_some() && self.outcome == Outcome::Inconclusive
    }

    /// Whether the run invoked an operation and passed its checks.
    pub(super) fn is_busy_pass(&self) -> bool {
        self.is_pass() && !self.idle
    }

    /// An unfinished run adds nothing, so that a tally never depends on the machine.
    pub(super) fn add_to(&self, tally: &mut Tally) {
        let Some(digest) = self.digest else { return };
        let counts = SITUATIONS
            .iter()
            .zip(&self.counts)
            .filter_map(|(situation, times)| Some((situation.name, (*times)?)));
        let own = self.own.iter().map(|(name, times)| (lasting(name), *times));
        if self.known_finding.is_some() {
            tally.add_without_verdict(digest, self.ns, counts.chain(own));
        } else {
            tally.add_run(self.seed(), digest, self.ns, &self.outcome, counts.chain(own));
        }
        for further in &self.further {
            tally.add_outcome(self.seed(), &further.outcome);
        }
    }

    /// The record as one line of a file.
    #[cfg(feature = "saved-sweeps")]
    pub(super) fn line(&self) -> String {
        serde_json::to_string(self).expect("a run record should serialise to JSON") + "\n"
    }
}
