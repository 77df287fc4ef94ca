//! The result of one run of a hunt. It is plain data, so that machines can share it.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::NodeId;
use run::coverage::{Occurrences, Point, Visit};
use serde::{Deserialize, Serialize};
use sim::Digest;
use sim::code::CodePlace;

use super::blow::Blow;
use super::budget::TrialKind;
use super::corpus::ParentRun;
use crate::report::{Basis, Ending, Properties, Verdict};
use crate::spec::ScheduleEntry;

/// The result of one run of a hunt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trial {
    /// The run's verdict. A run that reached a limit of the machine is inconclusive.
    pub verdict: Verdict,
    /// The name of the scenario's known finding that the violation fits.
    pub known_finding: Option<String>,
    /// The run's digest.
    pub digest: Digest,
    /// Whether this run, or an earlier one of its process, reached the planted bug.
    pub met_bug: bool,
    /// `None` in the JSON of versions up to 0.4.0.
    #[serde(default)]
    pub(super) ending: Option<Ending>,
    pub(super) events: u64,
    #[serde(rename = "length")]
    pub(super) kind: TrialKind,
    /// The known state at which it branched.
    pub(super) origin: Option<u64>,
    /// Which usual claims hold, if it is a whole run that passed.
    pub(super) usual: Vec<bool>,
    pub(super) properties: Properties,
    /// The rare states that it reached.
    pub(super) rare: Vec<u64>,
    /// The lock operations that its threads reached.
    #[serde(default)]
    pub(super) live_locks: BTreeSet<CodePlace>,
    /// The states that it reached first or more cheaply, and how.
    pub(super) gains: Option<(ParentRun, Vec<Visit>)>,
    /// The nodes on which threads or processes have shared memory.
    #[serde(default)]
    pub(super) sharing_nodes: BTreeSet<NodeId>,
    /// The points that it reached after its strike, and how.
    #[serde(default)]
    pub(super) points: Option<(ParentRun, Vec<(Point, Occurrences)>)>,
    #[serde(default)]
    pub(super) struck_points: Vec<(Point, Blow)>,
    /// The times that its cluster took to replace a leader.
    #[serde(default)]
    pub(super) failovers: Vec<Duration>,
    /// The faults that a tour has added to its spec.
    #[serde(default)]
    pub(super) aimed_faults: Vec<ScheduleEntry>,
    #[serde(default)]
    pub(super) is_too_short: bool,
    /// The facts on which its pass rests.
    #[serde(default)]
    pub(super) basis: Basis,
    /// See [`RunSpec::passed_over`](run::RunSpec::passed_over).
    #[serde(default)]
    pub(super) passed_over: BTreeSet<String>,
    /// The run that goes beyond its failed assertion.
    #[serde(default)]
    pub(super) sequel: Option<Box<Self>>,
}

impl Trial {
    /// A trial that has not run yet.
    pub(super) fn new(kind: TrialKind, origin: Option<u64>, passed_over: BTreeSet<String>) -> Self {
        Self {
            verdict: Verdict::Ok,
            known_finding: None,
            digest: Digest(0),
            met_bug: false,
            ending: None,
            events: 0,
            kind,
            origin,
            usual: Vec::new(),
            properties: Properties::default(),
            rare: Vec::new(),
            live_locks: BTreeSet::new(),
            gains: None,
            sharing_nodes: BTreeSet::new(),
            points: None,
            struck_points: Vec::new(),
            failovers: Vec::new(),
            aimed_faults: Vec::new(),
            is_too_short: false,
            basis: Basis::default(),
            passed_over,
            sequel: None,
        }
    }

    /// Whether it is inconclusive, and the hunt had cut its load short. That says nothing about the system.
    pub fn is_too_short(&self) -> bool {
        self.is_too_short
    }

    /// How the run ended. Its [`verdict`](Self::verdict) derives from this.
    pub fn ending(&self) -> Ending {
        self.ending.clone().unwrap_or_else(|| self.verdict.clone().into())
    }

    /// This trial, and the runs that go beyond each of its failed assertions.
    pub fn with_sequels(&self) -> impl Iterator<Item = &Self> {
        std::iter::successors(Some(self), |trial| trial.sequel.as_deref())
    }

    /// The failed assertions that this run goes beyond. [`Hunt::spec`](super::Hunt::spec) gives a run without any.
    pub fn passed_over(&self) -> &BTreeSet<String> {
        &self.passed_over
    }
}
