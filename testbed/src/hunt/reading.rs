//! The facts that a hunt reads of a run.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;

use contract::NodeId;
use run::commands::PendingRun;
use run::coverage::{Coverage, Interest, Occurrences, Point, Visit};
use run::limit::Unfinished;
use run::{RunContext, RunResult, RunSpec};
use serde::{Deserialize, Serialize};
use sim::Digest;
use sim::code::CodePlace;

use super::tour::TourLog;
use super::tour_plan::TourPlan;
use crate::batch::Reading;
use crate::report::{Basis, Ending, Fired, Properties};
use crate::scenario::KnownFinding;
use crate::spec::ScheduleEntry;
use crate::usual::{self, UsualClaim};

#[derive(Serialize, Deserialize)]
pub(crate) struct TrialReading {
    pub(super) interest: Interest,
    pub(super) tour: Option<TourPlan>,
    pub(super) known: Vec<KnownFinding>,
    pub(super) claims: Vec<UsualClaim>,
}

/// A run with its coverage.
#[derive(Serialize, Deserialize)]
pub(crate) struct TrialFacts {
    pub(super) run: RunFacts,
    pub(super) log: TourLog,
    /// The faults that its tour has added.
    pub(super) aimed_faults: Vec<ScheduleEntry>,
    pub(super) visits: Vec<Visit>,
    pub(super) points: Vec<(Point, Occurrences)>,
}

/// The facts that need no coverage.
#[derive(Serialize, Deserialize)]
pub(super) struct RunFacts {
    pub(super) ending: Ending,
    pub(super) digest: Digest,
    pub(super) events: u64,
    /// Its faults, in the time of the spec.
    pub(super) fired: Vec<Fired>,
    /// The names of those that had an effect before its violation.
    pub(super) strikes: Vec<String>,
    /// Which of the reading's claims hold.
    pub(super) usual: Vec<bool>,
    pub(super) known_finding: Option<String>,
    pub(super) properties: Properties,
    pub(super) live_locks: BTreeSet<CodePlace>,
    pub(super) sharing_nodes: BTreeSet<NodeId>,
    pub(super) basis: Basis,
}

impl TrialReading {
    pub(super) fn facts_of(&self, mut run: RunResult) -> RunFacts {
        let known_finding = KnownFinding::of_run(&self.known, &run).map(|finding| finding.name.clone());
        let guests = run.guests.take().unwrap_or_default();
        RunFacts {
            digest: run.report.digest,
            events: run.report.world.events,
            fired: run.fired_in_spec_time(),
            strikes: run.strikes().map(|fault| fault.name.clone()).collect(),
            usual: usual::judge(&self.claims, &run.measurements),
            known_finding,
            properties: guests.properties,
            live_locks: guests.live_locks,
            sharing_nodes: guests.sharing_nodes,
            basis: run.basis,
            ending: run.ending,
        }
    }
}

impl Reading for TrialReading {
    const NAME: &str = "trial";
    const HAS_COVERAGE: bool = true;
    type Facts = Result<TrialFacts, Unfinished>;

    fn read(&self, _: &RunSpec, run: PendingRun<'_>) -> Self::Facts {
        let coverage = Coverage::new(self.interest.clone());
        let log = Rc::new(RefCell::default());
        if let Some(plan) = self.tour.clone() {
            let log = Rc::clone(&log);
            coverage.set_guide(Box::new(move || plan.tour().guide(Rc::clone(&log))));
        }
        let mut context = RunContext::default();
        context.coverage = coverage.clone();
        let run = self.facts_of(run(context)?);
        Ok(TrialFacts {
            run,
            log: log.take(),
            aimed_faults: coverage.take_aimed(),
            visits: coverage.take(),
            points: coverage.take_points(),
        })
    }
}
