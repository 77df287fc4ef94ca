//! Takes one boot of a node from its start to health, and ends the run if that takes too long.
//!
//! ```text
//! `after` is healthy → processes start → probe `ready` → steps `once`, at the first start → probe `healthy`
//! ```

use std::time::Duration;

use contract::NodeId;
use program::spawn;
use program::time::{sleep, timeout};
use timeline::{Sentence, sentence};

use super::deployment::Deployment;
use super::lifecycle::{Health, Phase};
use super::machine::{GuestMachine, Visibility};
use super::probe;
use super::transcript::FatalError;
use super::uptime::UPTIME_MIN;
use crate::template::Layout;
use harness::report::{Ending, Violation};
use harness::spec::{Probe, ServiceSpec};

/// The pause before each probe. A process that fails at once therefore never counts as ready.
const PROBE_EVERY: Duration = Duration::from_millis(100);
/// A probe's command takes much real time, so its pauses grow up to this.
const COMMAND_PAUSE_MAX: Duration = Duration::from_secs(1);
/// The most probes that wait for an idle disk.
const BUSY_PROBES_MAX: u32 = 50;

/// Waits for the services that come before a node, and then watches its health until its machine goes down.
pub(super) async fn watch(machine: &GuestMachine, node: NodeId) {
    let deployment = &machine.deployment;
    if deployment.lifecycle.phase() == Phase::StartUp {
        let rules = &deployment.expander.service(node).rules;
        let [healthy, started] = [&rules.after, &rules.after_start].map(|names| {
            Vec::from_iter(names.iter().flat_map(|name| deployment.expander.members(Some(name), node)))
        });
        deployment
            .lifecycle
            .until(|| started.iter().all(|node| deployment.lifecycle.status(*node).has_ever_run))
            .await;
        deployment
            .lifecycle
            .until(|| healthy.iter().all(|node| deployment.lifecycle.health(*node) == Health::Healthy))
            .await;
    }
    let prober = Watcher { machine: machine.clone(), node };
    drop(spawn(async move { prober.keep_probing().await }));
    let timer = Watcher { machine: machine.clone(), node };
    drop(spawn(async move { timer.keep_deadlines().await }));
}

struct Watcher {
    machine: GuestMachine,
    node: NodeId,
}

impl Watcher {
    fn deployment(&self) -> &Deployment {
        &self.machine.deployment
    }

    fn rules(&self) -> &ServiceSpec {
        &self.deployment().expander.service(self.node).rules
    }

    fn peers(&self) -> Vec<NodeId> {
        self.deployment().expander.members(None, self.node)
    }

    /// During the load, only a rolling restart cares about health.
    fn needs_probe(&self) -> bool {
        let status = &self.deployment().lifecycle.status(self.node);
        let is_wanted = self.deployment().lifecycle.phase() != Phase::Load || status.is_awaited;
        is_wanted && status.is_running && status.health != Health::Healthy
    }

    async fn keep_probing(&self) {
        let deployment = self.deployment();
        loop {
            deployment.lifecycle.until(|| self.needs_probe()).await;
            let reached = if deployment.lifecycle.health(self.node) == Health::Starting {
                self.pass(&self.rules().ready, PROBE_EVERY).await.then_some(Health::Ready)
            } else {
                self.form().await;
                self.pass(&self.rules().healthy, Duration::ZERO).await.then_some(Health::Healthy)
            };
            if let Some(health) = reached {
                let mut status = deployment.lifecycle.status(self.node);
                status.health = health;
                status.complaint = None;
                status.has_been_ready = true;
                status.is_awaited &= health != Health::Healthy;
                deployment.lifecycle.announce();
            }
        }
    }

    /// Repeats a probe until it holds. Returns false if the node has a setback first.
    async fn pass(&self, probe: &Probe, mut pause: Duration) -> bool {
        let status = || self.deployment().lifecycle.status(self.node);
        let synced = || self.deployment().node(self.node).syncs;
        let setbacks = status().setbacks;
        let mut busy_probes = 0;
        loop {
            let syncs = synced();
            sleep(pause).await;
            // A process that has done its work owes no more readiness.
            let is_done = status().has_completed && status().has_been_ready;
            let result = if status().has_completed && self.rules().must_stay_up() {
                Err("its process has exited with status 0; a job needs ready = { exit = true }".to_owned())
            } else if is_done {
                Ok(())
            } else {
                probe::check(probe, &self.machine, self.node).await
            };
            if status().setbacks != setbacks {
                return false;
            }
            // A database opens its port before it recovers, and refuses requests until then. PostgreSQL does that.
            let may_recover = probe.port.is_some() && probe.path.is_none() && synced() != syncs;
            match result {
                Ok(()) if may_recover && busy_probes < BUSY_PROBES_MAX => busy_probes += 1,
                Ok(()) => return true,
                Err(why) => status().complaint = Some(why),
            }
            let grown =
                if probe.command.is_some() { COMMAND_PAUSE_MAX.min(pause * 2) } else { Duration::ZERO };
            pause = grown.max(PROBE_EVERY);
        }
    }

    /// The first replica runs the steps `once`, and the others wait for it.
    async fn form(&self) {
        let deployment = self.deployment();
        let ServiceSpec { name, once, ready_within, .. } = self.rules();
        let is_formed = || once.is_empty() || deployment.lifecycle.formed.borrow().contains(name);
        let peers = self.peers();
        if is_formed() || peers[0] != self.node {
            return deployment.lifecycle.until(is_formed).await;
        }
        deployment
            .lifecycle
            .until(|| peers.iter().all(|node| deployment.lifecycle.health(*node) >= Health::Ready))
            .await;
        for text in once {
            deployment.lifecycle.status(self.node).complaint = Some(format!("`{text}` has not ended"));
            let command = deployment.expander.command(text, self.node);
            if let Err(why) = self.machine.complete(&command, *ready_within, Visibility::Shown).await {
                let what = format!("the step `once` of {name} failed: `{text}` {why}");
                return self.end_undecided(self.complaint_about(self.node, what.into()));
            }
        }
        deployment.lifecycle.formed.borrow_mut().insert(name.clone());
        deployment.lifecycle.announce();
    }

    async fn keep_deadlines(&self) {
        let deployment = self.deployment();
        if deployment.lifecycle.phase() == Phase::StartUp && !self.settles().await {
            // This replica may only be waiting for another.
            let worst = self.peers().into_iter().min_by_key(|node| deployment.lifecycle.health(*node));
            return self.end_undecided(self.lateness(worst.unwrap_or(self.node), ""));
        }
        if let Some(limit) = deployment.expander.commands.setup_within
            && self.node == NodeId(1)
        {
            self.await_setup(limit).await;
        }
        deployment.lifecycle.until(|| deployment.lifecycle.phase() == Phase::Recovery).await;
        if !self.settles().await {
            return deployment.control.end(Ending::Violation(self.lateness(self.node, " after the faults")));
        }
        if deployment.recovery.stays_up {
            self.demand_uptime().await;
        }
    }

    /// Ends the run if the node does not come to stay up. The test's last commands may make it fail anew.
    async fn demand_uptime(&self) {
        let Deployment { lifecycle, control, .. } = self.deployment();
        let stays_up = || lifecycle.stays_up(self.node, control.now());
        loop {
            let uptime = async {
                while !stays_up() {
                    sleep(PROBE_EVERY).await;
                }
            };
            if timeout(self.rules().ready_within + UPTIME_MIN, uptime).await.is_err() {
                break;
            }
            lifecycle.until(|| !stays_up()).await;
        }
        if lifecycle.damaged.borrow().contains(&self.node) {
            lifecycle.status(self.node).lives.is_given_up = true;
        } else {
            control.end(self.ending_without_uptime());
        }
    }

    fn ending_without_uptime(&self) -> Ending {
        let Deployment { lifecycle, control, .. } = self.deployment();
        let node = self.node;
        let last_exit = lifecycle.status(node).lives.last_exit;
        let Some(exit) = last_exit.filter(|_| lifecycle.status(node).complaint.is_none()) else {
            return Ending::Violation(self.lateness(node, " after the faults"));
        };
        let seconds = UPTIME_MIN.as_secs();
        // The start-up has passed the service's probes. Without any, it has only seen the process live for a moment.
        let has_probe =
            [&self.rules().ready, &self.rules().healthy].iter().any(|it| **it != Probe::default());
        if has_probe || lifecycle.status(node).lives.has_done_better() {
            let statement =
                sentence!("{node} keeps restarting, and is never up for {seconds} s: it {exit}", node);
            return Ending::Violation(self.complaint_about(node, statement));
        }
        let statement = sentence!("{node} never worked: within {seconds} s of each start, it {exit}", node);
        control.undecided(self.complaint_about(node, statement))
    }

    async fn await_setup(&self, limit: Duration) {
        let deployment = self.deployment();
        if timeout(limit, deployment.lifecycle.until(|| !deployment.lifecycle.awaits_setup_complete()))
            .await
            .is_err()
        {
            let seconds = limit.as_secs_f64();
            let what = format!(
                "no service sent `setup_complete` within {seconds} s; raise `setup-within`, or set it to 0s to start without"
            );
            let mut violation = Violation::new("not-ready", what);
            deployment.output.add_last_errors(None, &mut violation);
            self.end_undecided(violation);
        }
    }

    async fn settles(&self) -> bool {
        let settled = self.deployment().lifecycle.until(|| self.deployment().lifecycle.is_settled(self.node));
        timeout(self.rules().ready_within, settled).await.is_ok()
    }

    fn lateness(&self, node: NodeId, when: &str) -> Violation {
        let deployment = self.deployment();
        let state = if deployment.lifecycle.health(node) == Health::Starting { "ready" } else { "healthy" };
        let why = if deployment.awaits_set_up(node) {
            "its set-up has not ended".to_owned()
        } else {
            let complaint = deployment.lifecycle.status(node).complaint.clone();
            complaint.unwrap_or_else(|| "its process does not stay up".to_owned())
        };
        let seconds = self.rules().ready_within.as_secs_f64();
        self.complaint_about(node, sentence!("{node} was not {state} within {seconds} s{when}: {why}", node))
    }

    /// A node's failure to get ready, with its output.
    fn complaint_about(&self, node: NodeId, statement: Sentence) -> Violation {
        let Deployment { expander, output, control, .. } = self.deployment();
        let service = &expander.service(node).name;
        let mut violation = Violation::stating("not-ready", statement).with_shape(service).with_nodes([node]);
        let fatal = self.deployment().node(node).fatal_error.clone();
        // A process that has run for long since its last death has another trouble.
        let is_crash_loop = self.deployment().lifecycle.status(node).lives.is_young(control.now());
        let fatal = if is_crash_loop { fatal } else { None };
        if let Some(fatal) = &fatal {
            fatal.add_to(&mut violation, self.deployment());
        }
        if let Some(shape) = fatal.as_ref().and_then(FatalError::shape) {
            violation = violation.with_finer_shape(format!("{service}/{shape}"));
        }
        output.add_death(node.into(), fatal.as_ref(), &mut violation);
        // The last lines may then be those of the dead process.
        let lives = &self.deployment().lifecycle.status(node).lives;
        if !is_crash_loop && let (Some(exit), Some(started)) = (lives.last_exit, lives.started()) {
            violation.add(sentence!(
                "{node} was restarted at {started}, after its process {exit}",
                node,
                started
            ));
        }
        violation
    }

    fn end_undecided(&self, violation: Violation) {
        let control = &self.deployment().control;
        control.end(control.undecided(violation));
    }
}
