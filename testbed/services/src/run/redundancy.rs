//! The check that redundancy is real: after the faults, the system must make progress without each replica in turn.
//!
//! ```text
//! all replicas are ready, and a write succeeds → one replica pauses, and a write succeeds → it resumes → …
//! ```
//!
//! The load goes on meanwhile. A replica is paused and never restarted, because a restart may cure one that is stuck. So
//! may an election, and therefore the leader's turn comes last.

use std::time::Duration;

use contract::{NodeId, Time};
use harness::history::records::SharedRecords;
use harness::nemesis::{GracefulStop, Nodes};
use harness::report::{Basis, BasisFact, Ending, Violation};
use harness::spec::plan::Kind;
use harness::spec::{FaultDetails, RunSpec};
use programs::ProgramCluster;
use sim::Injected;
use sim::fault::{Fault, Pause};
use timeline::{Sentence, sentence};

use crate::nodes::deployment::Deployment;
use crate::nodes::lifecycle::SETTLING_TIME;

#[derive(Default)]
pub(super) struct RedundancyCheck {
    stage: Stage,
    /// The replicas that have not had their turn.
    waiting: Vec<NodeId>,
    /// The time that each stage may take.
    patience: Duration,
    /// The replicas that have paused, and when.
    pauses: Vec<(NodeId, Time)>,
}

#[derive(Clone, Default)]
enum Stage {
    /// The run has no such check.
    #[default]
    Off,
    Planned,
    /// No replica is paused. The stage takes at least `least`.
    Together {
        since: Time,
        least: Duration,
    },
    Paused {
        since: Time,
        node: NodeId,
        pause: Injected,
    },
    Passed,
    Skipped(&'static str),
}

/// The parts of a run that the check acts on.
pub(super) struct CheckedRun<'a> {
    pub(super) programs: &'a mut ProgramCluster,
    pub(super) deployment: &'a Deployment,
    pub(super) records: &'a SharedRecords,
}

impl RedundancyCheck {
    pub(super) fn plan(&mut self, spec: &RunSpec, records: &SharedRecords) {
        // The faults of a spec that was cut short never heal.
        if spec.recovery.redundancy && spec.quiet_from <= spec.until {
            self.stage = Stage::Planned;
            records.borrow_mut().is_load_extended = true;
        }
    }

    /// Takes the next step after the load's time. Returns whether the check needs more time.
    pub(super) fn advance(&mut self, run: &mut CheckedRun<'_>) -> bool {
        let next = match self.stage {
            Stage::Off | Stage::Passed | Stage::Skipped(_) => return false,
            Stage::Planned => Some(self.begin(run)),
            Stage::Together { since, least } => self.await_all(since, least, run),
            Stage::Paused { since, node, pause } => self.await_others(since, node, pause, run),
        };
        if let Some(next) = next {
            self.stage = next;
        }
        let goes_on = !matches!(self.stage, Stage::Passed | Stage::Skipped(_));
        if !goes_on {
            run.records.borrow_mut().is_load_extended = false;
            run.deployment.lifecycle.announce();
        }
        goes_on
    }

    fn begin(&mut self, run: &CheckedRun<'_>) -> Stage {
        let Deployment { control, expander, lifecycle, .. } = run.deployment;
        let rules = |node: &NodeId| &expander.service(*node).rules;
        self.waiting = run.deployment.replica_sets().concat();
        self.waiting.retain(|node| {
            !rules(node).is_dependency && !rules(node).is_spared_from(Kind::Pause, &FaultDetails::default())
        });
        let Some(patience) = self.waiting.iter().map(|node| rules(node).ready_within).max() else {
            return Stage::Skipped("no service under test has several replicas");
        };
        if !lifecycle.damaged.borrow().is_empty() {
            return Stage::Skipped("a fault had damaged a disk");
        }
        if run.records.borrow().latest_progress.is_none() {
            return Stage::Skipped("no write had succeeded");
        }
        self.patience = patience;
        for node in &self.waiting {
            lifecycle.probe_again(*node);
        }
        lifecycle.is_checking_redundancy.set(true);
        lifecycle.announce();
        Stage::Together { since: control.now(), least: Duration::ZERO }
    }

    /// A replica that has not rejoined yet would leave the next turn with two missing.
    fn await_all(&mut self, since: Time, least: Duration, run: &mut CheckedRun<'_>) -> Option<Stage> {
        let Deployment { control, expander, lifecycle, .. } = run.deployment;
        let are_ready = expander.nodes().all(|node| run.programs.is_up(node) && lifecycle.is_ready(node));
        if are_ready && has_progress(run, since + least) {
            return Some(self.pause_next(run));
        }
        if control.now().since(since) < least + self.patience {
            return None;
        }
        if !are_ready {
            // The wait for the services' recovery follows, and names that replica.
            return Some(Stage::Skipped("a replica was not ready"));
        }
        let seconds = self.patience.as_secs_f64();
        let statement = sentence!(
            "no write succeeded within {seconds} s of {since}, although no fault was in force",
            since
        );
        control.end(Ending::Violation(Violation::stating("liveness", statement).with_shape("progress")));
        None
    }

    fn pause_next(&mut self, run: &mut CheckedRun<'_>) -> Stage {
        if self.waiting.is_empty() {
            return Stage::Passed;
        }
        let leader = run.programs.leader();
        let follower = self.waiting.iter().position(|node| Some(*node) != leader);
        let node = self.waiting.remove(follower.unwrap_or(0));
        let since = run.deployment.control.now();
        run.deployment.control.mark(node.into(), "is paused by `check.redundancy`");
        let (pause, _) = run.programs.inject(&Fault::Pause(Pause { node, clock_stops: false }));
        run.deployment.note_faults_end(Some(since + self.patience));
        self.pauses.push((node, since));
        Stage::Paused { since, node, pause }
    }

    fn await_others(
        &self,
        since: Time,
        node: NodeId,
        pause: Injected,
        run: &mut CheckedRun<'_>,
    ) -> Option<Stage> {
        let Deployment { control, expander, lifecycle, .. } = run.deployment;
        let now = control.now();
        if has_progress(run, since) {
            run.programs.recover(pause);
            run.deployment.note_faults_end(Some(now));
            lifecycle.probe_again(node);
            // Pauses between retries grow during an outage, up to about its length.
            return Some(Stage::Together { since: now, least: SETTLING_TIME.max(now.since(since)) });
        }
        if now.since(since) >= self.patience {
            let seconds = self.patience.as_secs_f64();
            let statement = sentence!(
                "no write succeeded in the {seconds} s without {node}, although all others were up",
                node
            );
            let mut violation = Violation::stating("redundancy", statement);
            let service = expander.service(node);
            if service.is_named {
                violation = violation.with_shape(&service.name);
            }
            control.end(Ending::Violation(violation));
        }
        None
    }

    /// The pauses so far. They are no faults of the run, but may have led to its violation.
    pub(super) fn pauses_until(&self, end: Time) -> Vec<Sentence> {
        let pauses = self.pauses.iter().filter(|(_, at)| *at <= end);
        pauses.map(|&(node, at)| sentence!("`check.redundancy` paused {node} at {at}", node, at)).collect()
    }

    pub(super) fn add_to(&self, basis: &mut Basis) {
        match self.stage {
            Stage::Passed => basis.note(BasisFact::Redundancy),
            Stage::Skipped(why) => basis.note_with(BasisFact::NoRedundancyCheck, why.to_owned()),
            _ => {}
        }
    }
}

fn has_progress(run: &CheckedRun<'_>, since: Time) -> bool {
    run.records.borrow().latest_progress >= Some(since)
}
