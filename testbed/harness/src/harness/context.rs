//! The observers that a caller attaches to a run, and the result that it gets back.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use checker::formats::Recording;
use contract::kv::{Op, Ret};
use contract::{ClientId, History, OpId, Time};
use sim::code::FunctionCoverage;
use sim::{Digest, DiskEntry};
use timeline::Recorder;

use crate::history::records::TransactionHistory;
use crate::report::limit::Unfinished;
use crate::report::measurements::Measurements;
use crate::report::{
    Basis, Ending, Fact, FaultLog, Fired, FiredFault, GuestReport, NodeActivity, NodeAnswers, Report,
    RunWarning, lasting,
};
use crate::shell::Shell;
use crate::watch::coverage::Coverage;

/// Takes the lines of a trace.
pub type TraceSink = Box<dyn FnMut(&str)>;

/// The observers of one run. None of them changes its events or its digest. The default observes nothing.
#[derive(Default)]
#[non_exhaustive]
pub struct RunContext {
    /// Gets one line for each event.
    pub trace: Option<TraceSink>,
    /// Whether the trace has [only messages and notes](sim::World::trace_only_content).
    pub traces_only_content: bool,
    /// Records the timeline. Keep a clone, and take the timeline from it after the run.
    pub recorder: Recorder,
    /// Collects the abstract states that the run reaches. Keep a clone, and take the visits from it after the run.
    pub coverage: Coverage,
    /// Whether to keep [`RunResult::history`] even if it is checked during the run.
    pub keep_history: bool,
    /// Whether to keep [`RunResult::disks`], and the output of commands.
    pub keep_disks: bool,
    /// An existing folder. It gets a core file of each process that a node's commands have at the end.
    pub cores: Option<PathBuf>,
    /// Opens when a run of commands has ended. It alone changes the result, which is then undecided.
    pub shell: Option<Arc<dyn Shell>>,
    /// Learns which functions of the nodes' commands run.
    pub functions: Option<FunctionCoverage>,
    /// The run ends undecided at this time, with no recovery and no final check.
    pub stop_at: Option<Time>,
    /// Gets the simulated time before each poll of the limits, and [`Time::FAR`] once only the checks remain.
    pub reached: Rc<Cell<Time>>,
    /// Gets the state of each node of Linux programs now and then, and when a limit ends the run.
    pub activities: Option<Rc<RefCell<Vec<NodeActivity>>>>,
    /// The digest of an earlier run of this spec. A failed run of commands with that digest is not checked again for
    /// a program that sees our breakpoints.
    pub earlier_digest: Option<Digest>,
}

impl RunContext {
    /// A context that only traces.
    pub fn tracing(trace: Option<TraceSink>) -> Self {
        Self { trace, ..Self::default() }
    }

    /// Returns a function that creates a context with the same settings, on any thread. It lacks the observers that are
    /// bound to this thread.
    pub fn settings(&self) -> impl FnOnce() -> Self + Send + use<> {
        let Self { traces_only_content, keep_history, keep_disks, stop_at, earlier_digest, .. } = *self;
        let cores = self.cores.clone();
        let shell = self.shell.clone();
        let functions = self.functions.clone();
        move || Self {
            trace: None,
            traces_only_content,
            recorder: Recorder::default(),
            coverage: Coverage::default(),
            keep_history,
            keep_disks,
            cores,
            shell,
            functions,
            stop_at,
            reached: Rc::default(),
            activities: None,
            earlier_digest,
        }
    }

    /// Whether the run is traced or recorded, so that a person will read its events.
    pub fn is_watched(&self) -> bool {
        self.trace.is_some() || self.recorder.with(|_| ()).is_some()
    }
}

/// A finished run.
///
/// The fields of [`Report`] are fixed, because programs may construct one. A new result of a run becomes a field here.
#[non_exhaustive]
pub struct RunResult {
    /// How the run ended.
    pub ending: Ending,
    /// The measurements, and the verdict that derives from the ending.
    pub report: Report,
    /// The faults that fired, and the situations that the system defines. [`Report::fired`] derives from them.
    pub faults: FaultLog,
    /// The measures after the warm-up.
    pub measurements: Measurements,
    /// The history of operations.
    pub history: History<Op, Ret>,
    /// The history of transactions.
    pub transactions: TransactionHistory,
    /// The history of a named model.
    pub(crate) calls: Option<Arc<Recording>>,
    /// The observed order in which the service applied operations. It is not collected if the history is checked during
    /// the run.
    pub order: Vec<OpId>,
    /// The arrivals that became operations, in order of invocation.
    pub invoked: Vec<(ClientId, u64)>,
    /// Those among them whose operations show the violation.
    pub witnesses: BTreeSet<(ClientId, u64)>,
    /// The disk of each node at the end, if [`RunContext::keep_disks`] asked for them.
    pub disks: Vec<Vec<DiskEntry>>,
    /// The further facts of a run of commands.
    pub guests: Option<GuestReport>,
    /// The outcomes by node and operation. The built-in cluster's own clients leave it empty.
    pub answers: Vec<NodeAnswers>,
    /// The ways in which a run without a violation has tested less than its scenario suggests.
    pub warnings: BTreeSet<RunWarning>,
    /// The facts on which a pass of Linux programs rests. Other runs have none.
    pub basis: Basis,
    /// When the history broke its model, if that was found only after the run. Later events are no cause.
    pub violated_at: Option<Time>,
    /// The end of the [start-up](crate::RunSpec::has_start_up). The times of the spec count from here.
    pub load_start: Time,
}

impl RunResult {
    /// A time of this run as a time of its spec.
    pub fn spec_time(&self, at: Time) -> Time {
        Time::ZERO + at.since(self.load_start)
    }

    /// The faults that had an effect before its violation, or in the whole run.
    pub fn strikes(&self) -> impl Iterator<Item = &FiredFault> {
        self.faults.strikes(self.violated_at.unwrap_or(Time::FAR))
    }

    /// How often the run reached each of the [`SITUATIONS`](crate::report::SITUATIONS), and each situation that its
    /// programs define.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let own = self.faults.situations.iter().map(|it| (lasting(&it.name), it.times));
        self.report.built_in_counts().chain(own)
    }

    /// The faults that fired, at the times of the spec. Further runs can be planned from those.
    pub fn fired_in_spec_time(&self) -> Vec<Fired> {
        self.report.fired.iter().map(|it| Fired { at: self.spec_time(it.at), ..it.clone() }).collect()
    }

    /// Adds lines to the evidence of the run's violation, if it has one.
    pub fn add_evidence(&mut self, lines: Vec<String>) {
        self.add_facts(lines);
    }

    /// Adds facts to the run's violation, if it has one.
    pub fn add_facts(&mut self, facts: impl IntoIterator<Item = impl Into<Fact>>) {
        if let Ending::Violation(violation) = &mut self.ending {
            violation.add_all(facts);
            self.report.verdict = self.ending.clone().into();
        }
    }

    /// Treats a limit of the guests like a limit of the run. Where such a run stops depends on the real machine.
    ///
    /// # Errors
    /// If commands have passed one of their limits.
    pub fn finished(self) -> Result<Self, Unfinished> {
        if let Ending::Limit(unfinished) = self.ending { Err(unfinished) } else { Ok(self) }
    }
}
