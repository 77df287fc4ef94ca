//! Takes one boot of a node from its start to health, and ends the run if that takes too long.
//!
//! ```text
//! `after` is healthy → processes start → probe `ready` → steps `once`, at the first start → probe `healthy`
//! ```

use std::time::Duration;

use contract::NodeId;
use program::spawn;
use program::time::{sleep, timeout};

use super::deployment::Deployment;
use super::lifecycle::{Health, Phase};
use super::machine::{GuestMachine, Visibility};
use super::probe;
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
    if deployment.phase() == Phase::StartUp {
        let rules = &deployment.expander.service(node).rules;
        let [healthy, started] = [&rules.after, &rules.after_start].map(|names| {
            Vec::from_iter(names.iter().flat_map(|name| deployment.expander.members(Some(name), node)))
        });
        deployment.until(|| started.iter().all(|node| deployment.node(*node).status.has_ever_run)).await;
        deployment.until(|| healthy.iter().all(|node| deployment.health(*node) == Health::Healthy)).await;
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
        let status = &self.deployment().node(self.node).status;
        let is_wanted = self.deployment().phase() != Phase::Load || status.is_awaited;
        is_wanted && status.is_running && status.health != Health::Healthy
    }

    async fn keep_probing(&self) {
        let deployment = self.deployment();
        loop {
            deployment.until(|| self.needs_probe()).await;
            let reached = if deployment.health(self.node) == Health::Starting {
                self.pass(&self.rules().ready, PROBE_EVERY).await.then_some(Health::Ready)
            } else {
                self.form().await;
                self.pass(&self.rules().healthy, Duration::ZERO).await.then_some(Health::Healthy)
            };
            if let Some(health) = reached {
                let mut state = deployment.node(self.node);
                state.status.health = health;
                state.status.complaint = None;
                state.status.has_been_ready = true;
                state.status.is_awaited &= health != Health::Healthy;
                deployment.announce();
            }
        }
    }

    /// Repeats a probe until it holds. Returns false if the node has a setback first.
    async fn pass(&self, probe: &Probe, mut pause: Duration) -> bool {
        let state = || self.deployment().node(self.node);
        let setbacks = state().status.setbacks;
        let mut busy_probes = 0;
        loop {
            let syncs = state().syncs;
            sleep(pause).await;
            // A process that has done its work owes no more readiness.
            let is_done = state().status.has_completed && state().status.has_been_ready;
            let result = if state().status.has_completed && self.rules().must_stay_up() {
                Err("its process has exited with status 0; a job needs ready = { exit = true }".to_owned())
            } else if is_done {
                Ok(())
            } else {
                probe::check(probe, &self.machine, self.node).await
            };
            if state().status.setbacks != setbacks {
                return false;
            }
            // A database opens its port before it recovers, and refuses requests until then. PostgreSQL does that.
            let may_recover = probe.port.is_some() && probe.path.is_none() && state().syncs != syncs;
            match result {
                Ok(()) if may_recover && busy_probes < BUSY_PROBES_MAX => busy_probes += 1,
                Ok(()) => return true,
                Err(why) => state().status.complaint = Some(why),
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
            return deployment.until(is_formed).await;
        }
        deployment.until(|| peers.iter().all(|node| deployment.health(*node) >= Health::Ready)).await;
        for text in once {
            deployment.node(self.node).status.complaint = Some(format!("`{text}` has not ended"));
            let command = deployment.expander.command(text, self.node);
            if let Err(why) = self.machine.complete(&command, *ready_within, Visibility::Shown).await {
                let what = format!("the step `once` of {name} failed: `{text}` {why}");
                return deployment.end(undecided(deployment.complaint_about(self.node, what)));
            }
        }
        deployment.lifecycle.formed.borrow_mut().insert(name.clone());
        deployment.announce();
    }

    async fn keep_deadlines(&self) {
        let deployment = self.deployment();
        if deployment.phase() == Phase::StartUp && !self.settles().await {
            // This replica may only be waiting for another.
            let worst = self.peers().into_iter().min_by_key(|node| deployment.health(*node));
            return deployment.end(undecided(self.lateness(worst.unwrap_or(self.node), "")));
        }
        if let Some(limit) = deployment.expander.commands.setup_within.filter(|_| self.node == NodeId(1)) {
            self.await_setup(limit).await;
        }
        deployment.until(|| deployment.phase() == Phase::Recovery).await;
        if !self.settles().await {
            deployment.end(Ending::Violation(self.lateness(self.node, " after the faults")));
        }
    }

    async fn await_setup(&self, limit: Duration) {
        let deployment = self.deployment();
        if timeout(limit, deployment.until(|| !deployment.awaits_setup_complete())).await.is_err() {
            let seconds = limit.as_secs_f64();
            let what = format!(
                "no service sent `setup_complete` within {seconds} s; raise `setup-within`, or set it to 0s to start without"
            );
            let mut violation = Violation::new("not-ready", what);
            deployment.add_last_errors(None, &mut violation);
            deployment.end(undecided(violation));
        }
    }

    async fn settles(&self) -> bool {
        let settled = self.deployment().until(|| self.deployment().is_settled(self.node));
        timeout(self.rules().ready_within, settled).await.is_ok()
    }

    fn lateness(&self, node: NodeId, when: &str) -> Violation {
        let deployment = self.deployment();
        let name = deployment.expander.names.of(node);
        let state = if deployment.health(node) == Health::Starting { "ready" } else { "healthy" };
        let why = if deployment.awaits_set_up(node) {
            "its set-up has not ended".to_owned()
        } else {
            let complaint = deployment.node(node).status.complaint.clone();
            complaint.unwrap_or_else(|| "its process does not stay up".to_owned())
        };
        let seconds = self.rules().ready_within.as_secs_f64();
        deployment.complaint_about(node, format!("{name} was not {state} within {seconds} s{when}: {why}"))
    }
}

impl Deployment {
    /// Adds the last error that each node has printed.
    pub(crate) fn add_last_errors(&self, except: Option<NodeId>, violation: &mut Violation) {
        for node in self.expander.nodes().filter(|node| Some(*node) != except) {
            let name = self.expander.names.of(node);
            let error = self.output.last_error(node.into());
            violation.evidence.extend(error.map(|line| format!("the last error of {name}: {line}")));
        }
    }

    /// A node's failure to get ready, with its output.
    fn complaint_about(&self, node: NodeId, message: String) -> Violation {
        let service = &self.expander.service(node).name;
        let mut violation = Violation::new("not-ready", message).with_shape(service).with_nodes([node]);
        self.output.add_last_lines(node.into(), &mut violation);
        violation
    }
}

/// Before any fault, the same facts show only that the scenario does not work.
pub(crate) fn undecided(violation: Violation) -> Ending {
    let mut lines = vec![violation.message];
    lines.extend(violation.evidence);
    Ending::Undecided(lines.join("\n  "))
}
