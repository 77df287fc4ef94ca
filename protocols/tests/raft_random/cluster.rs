//! A Raft cluster that takes one random action at a time, on a simulated clock.
//!
//! Only leases depend on time. No timer fires early by its host's clock. An expired lease timer fires before any other
//! event reaches its host. Other timers fire whenever the schedule picks them.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::{
    Bug, Bugs, Bytes, Cluster, Command, Control, Effect, Index, Membership, NodeId, Replica, RequestId, Role,
    Time,
};
use seedbed_protocols::raft::{Message, Timer};

use super::checker::{SafetyChecker, Violation};
use super::swarm::{self, ActionMix, DriftingClock, ScheduleAction};
use super::{Host, RaftEffects};
use crate::random::Random;

/// The settings of a run.
#[derive(Clone, Copy)]
pub(crate) struct RunConfig {
    pub(crate) bug: Option<Bug>,
    /// The journal reports writes as durable that a crash may still lose.
    pub(crate) lying_disk: bool,
    /// Violations end the run.
    pub(crate) checked: bool,
    /// Whether the initial membership is random, and an operator changes the membership and the leader.
    pub(crate) with_operator: bool,
    pub(crate) actions: usize,
}

/// When a timer may fire, in true time.
struct TimerFiringWindow {
    from: Duration,
    to: Duration,
}

pub(crate) struct TestCluster {
    mix: ActionMix,
    random: Random,
    pub(crate) hosts: Vec<Option<Host>>,
    clocks: Vec<DriftingClock>,
    now: Duration,
    due: Vec<BTreeMap<Timer, TimerFiringWindow>>,
    down: Vec<bool>,
    in_flight: Vec<(NodeId, NodeId, Message)>,
    /// Nodes on one side of a partition, by slot.
    cut: Vec<bool>,
    pub(crate) checker: SafetyChecker,
    requests: u64,
    config: RunConfig,
    pub(crate) stats: RunStats,
}

/// Counts of the situations that a run reached.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunStats {
    pub(crate) snapshots: usize,
    /// Operator requests that succeeded.
    pub(crate) controlled: usize,
    pub(crate) rejected: usize,
    /// Reads served at once, without a round of messages.
    pub(crate) read_at_once: usize,
    /// Events handled by a witness while it was leader.
    pub(crate) stateless_leader_events: usize,
}

impl TestCluster {
    pub(crate) fn new(seed: u64, nodes: u16, config: RunConfig) -> Self {
        let mut random = Random(seed);
        let mix = ActionMix::draw(&mut random, config.with_operator);
        let options = swarm::options(&mut random);
        let all = || Membership::of((1..=nodes).map(NodeId::new));
        let founders = if config.with_operator { swarm::founders(&mut random, nodes) } else { all() };
        let clock = |_| DriftingClock::draw(&mut random, options.clock_drift_bound);
        let clocks = (0..nodes).map(clock).collect();
        let mut world = Self {
            hosts: Vec::new(),
            mix,
            clocks,
            random,
            now: Duration::ZERO,
            due: (0..nodes).map(|_| BTreeMap::new()).collect(),
            down: vec![false; usize::from(nodes)],
            in_flight: Vec::new(),
            cut: vec![false; usize::from(nodes)],
            checker: SafetyChecker::default(),
            requests: 0,
            config,
            stats: RunStats::default(),
        };
        for node in (1..=nodes).map(NodeId::new) {
            let mut cluster = Cluster::new(node, nodes, options.clone());
            cluster.bugs = Bugs(config.bug);
            cluster.founders.clone_from(&founders);
            let (host, effects) = Host::start(cluster);
            world.hosts.push(Some(host));
            world.note_timers(node.slot(), &effects);
        }
        world
    }

    fn host(&self, slot: usize) -> &Host {
        self.hosts[slot].as_ref().expect("a simulated host must exist except while it is being restarted")
    }

    fn note_timers(&mut self, slot: usize, effects: &RaftEffects) {
        for effect in effects {
            match effect {
                Effect::SetTimer { timer, within } => {
                    let at = |bound: &Duration| self.now + self.clocks[slot].wait(*bound);
                    let due = TimerFiringWindow { from: at(within.start()), to: at(within.end()) };
                    self.due[slot].insert(*timer, due);
                }
                Effect::CancelTimer(timer) => drop(self.due[slot].remove(timer)),
                _ => {}
            }
        }
    }

    /// Runs an action on a host, after firing its expired lease timers.
    fn act(&mut self, slot: usize, action: impl FnOnce(&mut Host) -> RaftEffects) -> Result<(), Violation> {
        for lease in [Timer::Lease(0), Timer::Lease(1)] {
            if self.due[slot].get(&lease).is_some_and(|due| due.to <= self.now) {
                self.due[slot].remove(&lease);
                self.act_now(slot, |host| host.fire(lease))?;
            }
        }
        self.act_now(slot, action)
    }

    fn act_now(
        &mut self,
        slot: usize,
        action: impl FnOnce(&mut Host) -> RaftEffects,
    ) -> Result<(), Violation> {
        let host = self.hosts[slot]
            .as_mut()
            .expect("a simulated host must exist except while it is being restarted");
        let view = host.replica().view();
        let effects = action(host);
        let from = host.cluster.me;
        self.in_flight.extend(host.take_outbox().into_iter().map(|(to, outgoing)| match outgoing {
            script::by_hand::Outgoing::Message(message) => (from, to, message),
            script::by_hand::Outgoing::Break => {
                unreachable!("Raft uses datagrams, so it never disconnects a stream")
            }
        }));
        for effect in &effects {
            match effect {
                Effect::Install { .. } => self.stats.snapshots += 1,
                Effect::Controlled { .. } => self.stats.controlled += 1,
                Effect::Reject { .. } => self.stats.rejected += 1,
                _ => {}
            }
        }
        let stateless = host.replica().membership().is_witness(from);
        self.stats.stateless_leader_events += usize::from(view.role == Role::Leader && stateless);
        self.note_timers(slot, &effects);
        if !self.config.checked {
            return Ok(());
        }
        let host = self.hosts[slot]
            .as_ref()
            .expect("a simulated host must exist except while it is being restarted");
        if host.replica().broken_law().is_some() && self.config.bug.is_none() && !self.config.lying_disk {
            return Err(Violation::ReportedByReplica);
        }
        self.checker.check(host, (view.epoch, view.commit), &effects)
    }

    fn request(&mut self, slot: usize) -> RequestId {
        self.requests += 1;
        let request = RequestId(self.requests);
        self.checker.asked(request, self.host(slot).cluster.me);
        request
    }

    fn propose(&mut self, slot: usize) -> Result<(), Violation> {
        let request = self.request(slot);
        let data: Bytes = request.to_string().as_str().into();
        let command = Command { proposed_at: Time::ZERO, data };
        self.act(slot, |host| host.propose(request, command))
    }

    fn read(&mut self, slot: usize) -> Result<(), Violation> {
        let request = self.request(slot);
        let mut at_once = false;
        self.act(slot, |host| {
            let effects = host.read(request);
            at_once = effects.iter().any(|effect| matches!(effect, Effect::ReadAt { .. }));
            effects
        })?;
        self.stats.read_at_once += usize::from(at_once);
        Ok(())
    }

    /// Sends an operator request, usually to the leader.
    fn control(&mut self, slot: usize, control: Control) -> Result<(), Violation> {
        let leader = self.leader().filter(|leader| !self.down[*leader]);
        let slot = leader.filter(|_| self.random.percent(80)).unwrap_or(slot);
        let request = self.request(slot);
        self.act(slot, |host| host.control(request, control))
    }

    fn deliver(&mut self, position: usize) -> Result<(), Violation> {
        let (from, to, message) = self.in_flight.remove(position);
        if self.down[to.slot()] || self.cut[from.slot()] != self.cut[to.slot()] {
            return Ok(());
        }
        if self.random.percent(self.mix.duplicate_percent) {
            self.in_flight.push((from, to, message.clone()));
        }
        self.act(to.slot(), |host| host.message(from, message))
    }

    /// Fires a timer if it is armed and its time has come.
    fn fire(&mut self, slot: usize, timer: Timer) -> Result<(), Violation> {
        let now = self.now;
        if self.due[slot].get(&timer).is_some_and(|due| due.from <= now) {
            self.due[slot].remove(&timer);
            self.act(slot, |host| host.fire(timer))?;
        }
        Ok(())
    }

    /// Waits for a timer if it is armed, and fires it.
    fn await_timer(&mut self, slot: usize, timer: Timer) -> Result<(), Violation> {
        if let Some(due) = self.due[slot].get(&timer) {
            self.now = self.now.max(due.from);
        }
        self.fire(slot, timer)
    }

    /// Restarts a host after a power loss. Some of its writes in flight may survive.
    fn crash(&mut self, slot: usize) -> Result<(), Violation> {
        let host =
            self.hosts[slot].take().expect("a simulated host must exist except while it is being restarted");
        self.checker.went_down(host.cluster.me);
        let survivors = if host.writes.is_empty() { 0 } else { self.random.below(host.writes.len() + 1) };
        let lost = if self.config.lying_disk { self.random.below(4) } else { 0 };
        let (host, effects) = host.restart(survivors, lost);
        self.hosts[slot] = Some(host);
        self.down[slot] = false;
        self.due[slot].clear();
        self.note_timers(slot, &effects);
        self.act(slot, |_| Vec::new())
    }

    pub(crate) fn random_action(&mut self) -> Result<(), Violation> {
        let slot = self.random.below(self.hosts.len());
        self.now += Duration::from_nanos(self.random.below(self.mix.gap_nanos_max) as u64);
        if self.down[slot] {
            return if self.random.below(self.mix.downtime_actions) == 0 { self.crash(slot) } else { Ok(()) };
        }
        let nodes = self.hosts.len() as u16;
        let someone = NodeId::new(self.random.between(1, 1 + self.hosts.len()) as u16);
        match self.mix.action(&mut self.random) {
            ScheduleAction::Deliver if !self.in_flight.is_empty() => {
                let in_order = self.random.percent(self.mix.in_order_percent);
                let position = if in_order { 0 } else { self.random.below(self.in_flight.len()) };
                self.deliver(position)
            }
            ScheduleAction::Lose if !self.in_flight.is_empty() => {
                let position = self.random.below(self.in_flight.len());
                self.in_flight.remove(position);
                Ok(())
            }
            ScheduleAction::Deliver | ScheduleAction::Lose => Ok(()),
            ScheduleAction::Write => {
                self.act(slot, |host| host.complete_write().map_or(Vec::new(), |(_, fx)| fx))
            }
            ScheduleAction::Work => self.act(slot, |host| host.complete_work().unwrap_or_default()),
            ScheduleAction::Flush => self.act(slot, Host::flush),
            ScheduleAction::Propose => self.propose(slot),
            ScheduleAction::Read => self.read(slot),
            ScheduleAction::Heartbeat => self.fire(slot, Timer::Heartbeat),
            ScheduleAction::Election => self.fire(slot, Timer::Election),
            ScheduleAction::Handover => self.fire(slot, Timer::Handover),
            ScheduleAction::Crash => {
                self.down[slot] = self.random.percent(50);
                if self.down[slot] { Ok(()) } else { self.crash(slot) }
            }
            ScheduleAction::Partition => {
                for side in &mut self.cut {
                    *side = self.random.percent(50);
                }
                Ok(())
            }
            ScheduleAction::Reconnect => {
                self.cut.fill(false);
                Ok(())
            }
            ScheduleAction::Campaign => self.control(slot, Control::Campaign),
            ScheduleAction::Compact => self.control(slot, Control::Compact),
            ScheduleAction::Transfer => self.control(slot, Control::Transfer { to: someone }),
            ScheduleAction::Reconfigure => {
                let to = swarm::membership(&mut self.random, nodes);
                self.control(slot, Control::Reconfigure { to })
            }
        }
    }

    /// Completes all writes, applies and deliveries in order, without firing timers.
    fn settle(&mut self) -> Result<(), Violation> {
        loop {
            let mut quiet = true;
            for slot in 0..self.hosts.len() {
                if !self.host(slot).writes.is_empty() || !self.host(slot).work.is_empty() {
                    quiet = false;
                    self.act(slot, |host| host.complete_write().map_or(Vec::new(), |(_, fx)| fx))?;
                    self.act(slot, |host| host.complete_work().unwrap_or_default())?;
                }
            }
            for (from, to, message) in std::mem::take(&mut self.in_flight) {
                quiet = false;
                self.act(to.slot(), |host| host.message(from, message))?;
            }
            if quiet {
                return Ok(());
            }
        }
    }

    fn leader(&self) -> Option<usize> {
        let views = self.hosts.iter().flatten().map(|host| host.replica().view()).enumerate();
        let leaders = views.filter(|(_, view)| view.role == Role::Leader);
        leaders.max_by_key(|(_, view)| view.epoch).map(|(slot, _)| slot)
    }

    /// Ends all faults. A stable leader must then emerge, and every member with state must apply its new proposals.
    pub(crate) fn heal(&mut self) -> Result<(), Violation> {
        const SETTLING: usize = 40;
        self.cut.fill(false);
        for slot in 0..self.hosts.len() {
            if self.down[slot] {
                self.crash(slot)?;
            }
        }
        let mut goal = None;
        for round in 0..SETTLING + 80 {
            self.settle()?;
            let Some(leader) = self.leader() else {
                let slot = self.random.below(self.hosts.len());
                self.await_timer(slot, Timer::Election)?;
                continue;
            };
            match goal {
                None if round >= SETTLING => {
                    for _ in 0..5 {
                        self.propose(leader)?;
                    }
                    goal = Some(self.host(leader).replica().view().last.index);
                }
                Some(goal) if self.have_reached(leader, goal) => return self.check_converged(leader),
                _ => {}
            }
            for slot in 0..self.hosts.len() {
                self.await_timer(slot, Timer::Heartbeat)?;
                self.await_timer(slot, Timer::Handover)?;
            }
            self.settle()?;
            if round >= SETTLING && self.leader() == Some(leader) {
                // Every follower has just answered, so the leader must pass its quorum check.
                self.await_timer(leader, Timer::Election)?;
                assert_eq!(self.leader(), Some(leader), "the leader stepped down in a healthy cluster");
            }
        }
        Err(Violation::NoProgress)
    }

    /// Whether every member except the witnesses has applied the log up to `goal`.
    fn have_reached(&self, leader: usize, goal: Index) -> bool {
        let membership = self.host(leader).replica().membership();
        let mut keepers = membership.all().filter(|node| !membership.is_witness(*node));
        keepers.all(|node| self.host(node.slot()).state.len() as u64 >= goal.0)
    }

    /// Prints each replica's state, to explain why the cluster is stuck.
    pub(crate) fn show(&self) {
        for host in self.hosts.iter().flatten() {
            let (replica, applied) = (host.replica(), host.state.len());
            let (start, membership) = (replica.entries().0, replica.membership());
            println!(
                "{} {} start={start} applied={applied}, of {membership}",
                host.cluster.me,
                replica.view()
            );
        }
    }

    fn check_converged(&self, leader: usize) -> Result<(), Violation> {
        let differs = |host: &Host| {
            let committed = self.checker.committed.iter().map(|(entry, _)| entry);
            host.state.iter().ne(committed.take(host.state.len()))
        };
        if self.hosts.iter().flatten().any(differs) {
            return Err(Violation::StateMachineSafety);
        }
        if self.host(leader).replica().membership().is_joint() {
            return Err(Violation::StaysJoint);
        }
        Ok(())
    }
}
