//! Runs a protocol under random schedules. Messages are reordered, duplicated and lost. Writes and applies take any
//! time. Replicas crash and lose their non-durable writes. Operators send random requests. Then all faults end, and the
//! cluster must make progress.

pub(crate) mod splitmix;

use std::collections::{BTreeMap, BTreeSet};

use contract::{
    Bug, Bugs, Bytes, Cluster, Command, Control, Effect, Index, Membership, NodeId, Payload, Replica,
    RequestId, Role, Time,
};

pub(crate) use script::by_hand::Fx;
use script::by_hand::Outgoing;
pub(crate) use splitmix::Random;
pub(crate) type Host<R> = script::by_hand::Host<R>;

/// A protocol that can run under a random schedule.
pub(crate) trait TestedProtocol: Replica {
    /// Draws options with small limits, so that a short run reaches them.
    fn options(random: &mut Random) -> Self::Options;
    /// The timers that detect a missing leader or start an election.
    const ELECTIONS: &'static [Self::Timer];
    /// All other timers.
    const OTHERS: &'static [Self::Timer];
}

/// Checks a protocol's own invariants after each event. The error names the broken invariant.
pub(crate) trait InvariantChecker<R: Replica>: Default {
    fn check(&mut self, host: &Host<R>, effects: &Fx<R>) -> Result<(), &'static str>;
}

/// The settings of a run.
#[derive(Clone, Copy)]
pub(crate) struct RunConfig {
    pub(crate) bug: Option<Bug>,
    /// The journal reports writes as durable that a crash may still lose.
    pub(crate) lying_disk: bool,
    /// Violations end the run.
    pub(crate) checked: bool,
    pub(crate) actions: usize,
}

pub(crate) const DEFAULT_RUN: RunConfig =
    RunConfig { bug: None, lying_disk: false, checked: true, actions: 20_000 };

#[derive(Clone, Copy)]
enum ScheduleAction {
    Deliver,
    Lose,
    Write,
    Work,
    Flush,
    Propose,
    Read,
    Timer,
    Election,
    Operator,
    Crash,
    Partition,
    Reconnect,
}

/// The frequency of each action. Each run draws its own mix (swarm testing).
struct ActionMix {
    weights: [(ScheduleAction, usize); 13],
    in_order_percent: usize,
    duplicate_percent: usize,
    downtime_actions: usize,
    reconfigures: bool,
}

impl ActionMix {
    fn draw(random: &mut Random) -> Self {
        let mut between = |low: usize, high: usize| random.between(low, high);
        let weights = [
            (ScheduleAction::Deliver, between(4000, 7000)),
            (ScheduleAction::Lose, between(0, 600)),
            (ScheduleAction::Write, between(300, 3000)),
            (ScheduleAction::Work, between(500, 3000)),
            (ScheduleAction::Flush, between(50, 400)),
            (ScheduleAction::Propose, between(500, 2000)),
            (ScheduleAction::Read, between(100, 800)),
            (ScheduleAction::Timer, between(200, 1200)),
            (ScheduleAction::Election, between(6, 240)),
            (ScheduleAction::Operator, between(0, 300)),
            (ScheduleAction::Crash, between(0, 200)),
            (ScheduleAction::Partition, between(0, 30)),
            (ScheduleAction::Reconnect, between(10, 100)),
        ];
        Self {
            weights,
            in_order_percent: between(0, 100),
            duplicate_percent: between(0, 15),
            downtime_actions: between(1, 200),
            reconfigures: between(0, 2) == 0,
        }
    }
}

/// Checks the invariants of any replicated log, from the outside.
#[derive(Default)]
pub(crate) struct LogChecker {
    /// The leader of each epoch.
    pub(crate) leaders: BTreeMap<contract::Epoch, NodeId>,
    /// The committed payloads, starting at index 1.
    pub(crate) committed: Vec<Payload>,
    /// The cluster's commit index when each read began.
    reads: BTreeMap<RequestId, Index>,
    /// Snapshots installed.
    pub(crate) snapshots: usize,
    /// Memberships committed.
    pub(crate) changes: usize,
    /// Reads served.
    pub(crate) served: usize,
    /// The answered requests, to detect a second answer.
    answered: BTreeSet<RequestId>,
}

impl LogChecker {
    fn check<R: Replica>(
        &mut self,
        host: &Host<R>,
        before: &contract::View,
        effects: &Fx<R>,
    ) -> Result<(), &'static str> {
        let view = host.replica().view();
        if view.commit < before.commit || view.epoch < before.epoch {
            return Err("a commit index or an epoch decreased");
        }
        for effect in effects {
            match effect {
                Effect::Commit(entries) => {
                    for entry in entries {
                        match self.committed.get(entry.mark.index.0 as usize - 1) {
                            Some(other) if *other != entry.payload => return Err("two values at one index"),
                            Some(_) => {}
                            None => {
                                self.changes += usize::from(matches!(entry.payload, Payload::Membership(_)));
                                self.committed.push(entry.payload.clone());
                            }
                        }
                    }
                }
                Effect::ReadAt { request, index } => {
                    self.served += 1;
                    if *index < self.reads[request] {
                        return Err("a stale read");
                    }
                }
                Effect::Install { .. } => self.snapshots += 1,
                _ => {}
            }
            if let Effect::ReadAt { request, .. }
            | Effect::Reject { request, .. }
            | Effect::Proposed { request, .. }
            | Effect::Controlled { request } = effect
                && !self.answered.insert(*request)
            {
                return Err("a request was answered twice");
            }
        }
        let me = host.cluster.me;
        if view.role == Role::Leader && *self.leaders.entry(view.epoch).or_insert(me) != me {
            return Err("two leaders of one epoch");
        }
        Ok(())
    }
}

pub(crate) struct TestCluster<R: TestedProtocol, J> {
    mix: ActionMix,
    random: Random,
    pub(crate) hosts: Vec<Option<Host<R>>>,
    down: Vec<bool>,
    in_flight: Vec<(NodeId, NodeId, R::Message)>,
    /// Nodes on one side of a partition, by slot.
    cut: Vec<bool>,
    pub(crate) log_checker: LogChecker,
    checker: J,
    requests: u64,
    config: RunConfig,
}

type CheckResult = Result<(), &'static str>;

impl<R: TestedProtocol, J: InvariantChecker<R>> TestCluster<R, J> {
    pub(crate) fn new(seed: u64, config: RunConfig) -> Self {
        let mut random = Random(seed);
        let mix = ActionMix::draw(&mut random);
        let options = R::options(&mut random);
        let founders = if random.percent(50) { 3 } else { 5 };
        let nodes = founders + if mix.reconfigures { 2 } else { 0 };
        let hosts = (1..=nodes).map(|node| {
            let mut cluster = Cluster::new(NodeId::new(node), nodes, options.clone());
            cluster.founders = Membership::of((1..=founders).map(NodeId::new));
            cluster.bugs = Bugs(config.bug);
            Some(Host::start(cluster).0)
        });
        Self {
            hosts: hosts.collect(),
            mix,
            random,
            down: vec![false; usize::from(nodes)],
            in_flight: Vec::new(),
            cut: vec![false; usize::from(nodes)],
            log_checker: LogChecker::default(),
            checker: J::default(),
            requests: 0,
            config,
        }
    }

    fn act(&mut self, slot: usize, action: impl FnOnce(&mut Host<R>) -> Fx<R>) -> CheckResult {
        let host = self.hosts[slot]
            .as_mut()
            .expect("a simulated host must exist except while it is being restarted");
        let before = host.replica().view();
        let effects = action(host);
        let from = host.cluster.me;
        self.in_flight.extend(host.take_outbox().into_iter().map(|(to, outgoing)| match outgoing {
            Outgoing::Message(message) => (from, to, message),
            Outgoing::Break => unreachable!("a datagram protocol never disconnects a stream"),
        }));
        if !self.config.checked {
            return Ok(());
        }
        if host.replica().view().broken.is_some() {
            return Err("a replica reported a broken invariant");
        }
        self.log_checker.check(host, &before, &effects)?;
        self.checker.check(host, &effects)
    }

    fn request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(self.requests)
    }

    fn propose(&mut self, slot: usize) -> CheckResult {
        let request = self.request();
        let data: Bytes = request.to_string().as_str().into();
        let command = Command { proposed_at: Time::ZERO, data };
        self.act(slot, |host| host.propose(request, command))
    }

    fn read(&mut self, slot: usize) -> CheckResult {
        let request = self.request();
        self.log_checker.reads.insert(request, Index(self.log_checker.committed.len() as u64));
        self.act(slot, |host| host.read(request))
    }

    fn operate(&mut self, slot: usize) -> CheckResult {
        let request = self.request();
        let nodes = self.hosts.len();
        let someone = NodeId::new(1 + self.random.below(nodes) as u16);
        let control = match self.random.below(6) {
            0 => Control::Campaign,
            1 => Control::Transfer { to: someone },
            2 => Control::Compact,
            _ if !self.mix.reconfigures => Control::Compact,
            _ => Control::Reconfigure { to: self.membership() },
        };
        self.act(slot, |host| host.control(request, control))
    }

    /// Draws a target membership: usually a current one with one node changed, sometimes a random set of voters.
    fn membership(&mut self) -> Membership {
        let nodes = self.hosts.len() as u16;
        let mut to = Membership::default();
        if self.random.percent(20) {
            to.voters = (1..=nodes).map(NodeId).filter(|_| self.random.percent(60)).collect();
        } else {
            let slot = self.random.below(usize::from(nodes));
            to.clone_from(
                self.hosts[slot]
                    .as_ref()
                    .expect("a simulated host must exist except while it is being restarted")
                    .replica()
                    .membership(),
            );
            let changed = NodeId::new(1 + self.random.below(usize::from(nodes)) as u16);
            let voted = to.voters.remove(&changed);
            let learnt = to.learners.remove(&changed);
            if self.random.percent(30) {
                to.learners.insert(changed);
            } else if !voted || learnt {
                to.voters.insert(changed);
            }
        }
        if to.voters.len() < 2 {
            to.voters = (1..=3).map(NodeId).collect();
            to.learners.clear();
        }
        to
    }

    fn deliver(&mut self, position: usize) -> CheckResult {
        let (from, to, message) = self.in_flight.remove(position);
        if self.down[to.slot()] || self.cut[from.slot()] != self.cut[to.slot()] {
            return Ok(());
        }
        if self.random.percent(self.mix.duplicate_percent) {
            self.in_flight.push((from, to, message.clone()));
        }
        self.act(to.slot(), |host| host.message(from, message))
    }

    fn fire(&mut self, slot: usize, timers: &[R::Timer]) -> CheckResult {
        let timer = timers[self.random.below(timers.len())];
        if self.hosts[slot].as_ref().is_some_and(|host| host.timers.contains(&timer)) {
            self.act(slot, |host| host.fire(timer))?;
        }
        Ok(())
    }

    /// Restarts a host after a power loss. Some of its writes in flight may survive.
    fn crash(&mut self, slot: usize) -> CheckResult {
        let host =
            self.hosts[slot].take().expect("a simulated host must exist except while it is being restarted");
        let survivors = if host.writes.is_empty() { 0 } else { self.random.below(host.writes.len() + 1) };
        let lost = if self.config.lying_disk { self.random.below(4) } else { 0 };
        let (host, effects) = host.restart(survivors, lost);
        self.hosts[slot] = Some(host);
        self.down[slot] = false;
        self.act(slot, |_| effects)
    }

    pub(crate) fn random_action(&mut self) -> CheckResult {
        let slot = self.random.below(self.hosts.len());
        if self.down[slot] {
            return if self.random.below(self.mix.downtime_actions) == 0 { self.crash(slot) } else { Ok(()) };
        }
        match self.draw() {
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
            ScheduleAction::Timer => self.fire(slot, R::OTHERS),
            ScheduleAction::Election => self.fire(slot, R::ELECTIONS),
            ScheduleAction::Operator => self.operate(slot),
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
        }
    }

    fn draw(&mut self) -> ScheduleAction {
        let total: usize = self.mix.weights.iter().map(|(_, weight)| weight).sum();
        let mut left = self.random.below(total);
        for (action, weight) in self.mix.weights {
            if left < weight {
                return action;
            }
            left -= weight;
        }
        unreachable!("a draw below the total weight must select an action")
    }

    /// Completes all writes, applies and deliveries in order, without firing timers.
    fn settle(&mut self) -> CheckResult {
        loop {
            let mut quiet = true;
            for slot in 0..self.hosts.len() {
                let host = self.hosts[slot].as_ref().expect("every host should be running after healing");
                if !host.writes.is_empty() || !host.work.is_empty() {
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

    /// Ends all faults. A leader must then emerge, and every member must apply its new proposals.
    pub(crate) fn heal(&mut self) -> CheckResult {
        self.cut.fill(false);
        for slot in 0..self.hosts.len() {
            if self.down[slot] {
                self.crash(slot)?;
            }
        }
        let mut goal = None;
        for round in 0..400 {
            self.settle()?;
            for slot in 0..self.hosts.len() {
                for timer in R::OTHERS {
                    self.fire(slot, std::slice::from_ref(timer))?;
                }
            }
            self.settle()?;
            let Some(leader) = self.leader() else {
                let slot = self.random.below(self.hosts.len());
                self.fire(slot, R::ELECTIONS)?;
                continue;
            };
            let host = self.hosts[leader].as_ref().expect("every host should be running after healing");
            match goal {
                None if round >= 40 => {
                    for _ in 0..5 {
                        self.propose(leader)?;
                    }
                    self.settle()?;
                    goal = Some(self.log_checker.committed.len());
                }
                Some(goal) if goal >= 5 => {
                    let members = host.replica().membership();
                    let takes_part = |host: &&Host<R>| members.contains(host.cluster.me);
                    let mut all = self.hosts.iter().flatten().filter(takes_part);
                    if all.all(|host| host.state.len() >= goal) {
                        return self.check_converged();
                    }
                }
                _ => {}
            }
        }
        Err("no progress")
    }

    fn check_converged(&self) -> CheckResult {
        let differs = |host: &Host<R>| {
            host.state.iter().map(|entry| &entry.payload).ne(self
                .log_checker
                .committed
                .iter()
                .take(host.state.len()))
        };
        if self.hosts.iter().flatten().any(differs) { Err("states differ") } else { Ok(()) }
    }
}

/// Runs one seed, and returns the final cluster or the broken invariant.
pub(crate) fn run<R: TestedProtocol, J: InvariantChecker<R>>(
    seed: u64,
    config: RunConfig,
) -> Result<TestCluster<R, J>, &'static str> {
    let mut cluster = TestCluster::new(seed, config);
    for _ in 0..config.actions {
        cluster.random_action()?;
    }
    cluster.heal()?;
    Ok(cluster)
}
