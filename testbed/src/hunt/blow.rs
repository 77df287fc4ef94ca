//! The ways to strike a step, and their faults. They keep to the kinds, the targets and the lengths of the scenario's swarm.
//!
//! | Step | Faults |
//! |---|---|
//! | a call on the disk | a kill, a power loss at once or soon afterwards, and an error |
//! | a read that misses the page cache | an error |
//! | a message | a kill, a power loss, a pause, its loss or delay, and the sender's isolation |
//! | a reply to another service or to the test | also its loss, with a reset of the connection |
//!
//! Only the messages of a dependency are points. In a scenario that has one, the restarts after a strike spare the
//! services without files. A restart would only end their hangs.

use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::coverage::{Channel, NodeStep, Occurrence, Point};
use serde::{Deserialize, Serialize};
use sim::fault::FileCall;

use crate::plan::{
    Action, AwaitedCall, Draw, Kind, Measure, PlannedFault, Setting, Shape, Target, Targets, Trigger, Word,
    is_of_swarm, swarm_name,
};
use crate::planning::fit::{longest, spread};
use crate::planning::schedule::{fail_the_call, usual};
use crate::scenario::fault::{SwarmFit, SwarmSpec};
use crate::scenario::fault_details::SwarmOperator;
use crate::spec::{Exposure, FaultDetails, RunSpec, ScheduleEntry};

/// A read fails only if the error is in force at its end. A hard disk takes about this long.
const READ_TIME: Duration = Duration::from_millis(20);

/// The share of failed writes and syncs whose disk stays that way for an outage. The damage of one call seldom shows.
const LASTING_ERRORS: f64 = 0.35;

/// The kinds of a fault that lasts for a whole tour.
const BACKGROUNDS: [Kind; 6] = {
    use Kind::{Duplicate, Loss, Reorder, SlowDisk};
    [Loss, Loss, Reorder, Reorder, Duplicate, SlowDisk]
};

/// A way to strike a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Blow {
    /// The step never happens.
    Kill,
    /// It comes before a call, or just after a message.
    PowerLoss,
    /// It comes when the node may rely on the step.
    LatePowerLoss,
    /// The call fails with this kind of fault.
    Error(Kind),
    /// The message and the later ones between those two nodes are lost.
    LostMessage,
    /// The reply is lost, and its connection is reset. A tour loses the next one, because the step has passed.
    LostReply,
    /// The message is its sender's last, or its first that is lost.
    Isolation,
    /// The message and its sender's next ones arrive late.
    Delay,
    /// The sender stands still.
    Pause,
}

impl Blow {
    /// Those that fit a step, each with its *promise*: its relative chance to find what other blows would miss.
    ///
    /// The calls that replace a file have nearly the same outcome, so only one or two of them have much promise for a blow.
    #[rustfmt::skip]
    fn of(point: &Point, is_to_node: bool, is_to_peer: bool) -> &'static [(Self, f64)] {
        use Blow::{Delay, Error, Isolation, Kill, LatePowerLoss, LostMessage, LostReply, Pause, PowerLoss};
        use Kind::{IoError, NoSpace, SyncError};

        match point.step {
            NodeStep::File(FileCall::Sync, _) =>
                &[(PowerLoss, 1.0), (Error(SyncError), 1.0), (Kill, 0.5), (LatePowerLoss, 0.1)],
            NodeStep::File(FileCall::SyncFolder, _) =>
                &[(PowerLoss, 1.0), (Kill, 0.5), (Error(SyncError), 0.4), (LatePowerLoss, 0.2)],
            NodeStep::File(FileCall::Write, _) =>
                &[(Kill, 0.6), (Error(IoError), 0.6), (Error(NoSpace), 0.6), (LatePowerLoss, 0.1), (PowerLoss, 0.1)],
            NodeStep::File(FileCall::Resize, _) =>
                &[(Kill, 0.2), (LatePowerLoss, 0.1), (Error(NoSpace), 0.05), (PowerLoss, 0.05)],
            NodeStep::File(FileCall::Create, _) => &[(Kill, 0.3), (LatePowerLoss, 0.1), (PowerLoss, 0.05)],
            NodeStep::File(..) => &[(Kill, 1.0), (LatePowerLoss, 0.5), (PowerLoss, 0.2)],
            // All reads are one step.
            NodeStep::DiskRead => &[(Error(IoError), 5.0)],
            _ if is_to_peer =>
                &[(Isolation, 2.0), (Kill, 1.0), (LostMessage, 1.0), (PowerLoss, 0.7), (Delay, 0.7), (Pause, 0.5)],
            // Between two requests, a caller holds a lock or a transaction.
            NodeStep::Message(Channel::Request(_), _) if is_to_node =>
                &[(Pause, 1.0), (Kill, 1.0), (LostMessage, 1.0)],
            NodeStep::Message(Channel::Reply(_), _) if is_to_node =>
                &[(LostReply, 2.0), (Kill, 1.0), (LostMessage, 1.0), (PowerLoss, 0.5), (Pause, 0.5)],
            _ if is_to_node => &[(Kill, 1.0), (LostMessage, 1.0), (PowerLoss, 0.5), (Pause, 0.5)],
            // Any other fault comes soon after a reply too.
            _ => &[(PowerLoss, 0.2), (Kill, 0.1)],
        }
    }

    /// The kind of a probe after it. The data of a failed call may be in the page cache, which only a kill preserves.
    pub(super) fn probe(self, rng: &mut ChaCha8Rng) -> Kind {
        if matches!(self, Self::Error(_)) && rng.random() { Kind::Kill } else { Kind::Crash }
    }

    pub(super) fn kind(self) -> Kind {
        match self {
            Self::Kill => Kind::Kill,
            Self::PowerLoss | Self::LatePowerLoss => Kind::Crash,
            Self::Error(kind) => kind,
            Self::LostMessage | Self::Isolation => Kind::Partition,
            Self::LostReply => Kind::Operator,
            Self::Delay => Kind::Clog,
            Self::Pause => Kind::Pause,
        }
    }
}

/// Adds aimed faults to a spec.
#[derive(Clone)]
pub(super) struct BlowPlanner {
    pub(super) swarm: SwarmSpec,
    pub(super) spec: RunSpec,
    exposure: Exposure,
    /// The nodes that keep all their data in dependencies.
    stateless: Vec<NodeId>,
}

impl BlowPlanner {
    /// Takes the swarm's faults out of a spec.
    pub(super) fn new(swarm: &SwarmSpec, mut spec: RunSpec, stateless: Vec<NodeId>) -> Self {
        spec.schedule.retain(|entry| {
            !entry.fault().is_some_and(|it| is_of_swarm(it) && it.action.kind != Kind::Chance)
        });
        Self { swarm: swarm.clone(), exposure: Exposure::of(&spec), spec, stateless }
    }

    /// The blows that the scenario allows, the likeliest first.
    pub(super) fn blows(&self, point: &Point, occurrence: &Occurrence) -> Vec<Blow> {
        self.promises(point, occurrence).into_iter().map(|(blow, _)| blow).collect()
    }

    /// The same blows, with their [promises](Blow::of).
    pub(super) fn promises(&self, point: &Point, occurrence: &Occurrence) -> Vec<(Blow, f64)> {
        // The clients of a dependency see only its messages, and its own recovery is not under test.
        if !matches!(point.step, NodeStep::Message(..)) && self.is_dependency(occurrence.node) {
            return Vec::new();
        }
        let is_allowed = |(blow, _): &(Blow, f64)| {
            let targets = self.targets(blow.kind());
            let receiver = if *blow == Blow::LostMessage { occurrence.receiver } else { None };
            receiver.into_iter().chain([occurrence.node]).all(|node| targets.contains(&node))
        };
        let is_to_peer = occurrence.receiver.is_some_and(|to| self.peers(occurrence.node).contains(&to));
        Blow::of(point, occurrence.receiver.is_some(), is_to_peer)
            .iter()
            .copied()
            .filter(is_allowed)
            .collect()
    }

    /// The time until which the system has hardly any data. The first commands of a test may have made those.
    pub(super) fn cold_until(&self) -> Time {
        if self.spec.world.clients > 0 { Time(self.spec.quiet_from.0 / 16) } else { Time::ZERO }
    }

    fn targets(&self, kind: Kind) -> Vec<NodeId> {
        let is_listed = if kind == Kind::Operator {
            self.lost_reply().is_some()
        } else {
            self.swarm.kinds.contains(&kind)
        };
        let is_drawn = is_listed && self.swarm.on.max().0 > 0.0;
        if is_drawn { self.exposure.candidates(&self.name_of(kind), kind) } else { Vec::new() }
    }

    /// It is the only fault with the kind `operator` that a blow can be.
    fn lost_reply(&self) -> Option<&SwarmOperator> {
        let is_lost_reply = |name| {
            let details = self.spec.fault_details.get(name);
            details.is_some_and(|it| it.own_kind.as_deref() == Some(FaultDetails::LOST_REPLY))
        };
        self.swarm.operators.iter().find(|operator| is_lost_reply(&operator.name))
    }

    fn name_of(&self, kind: Kind) -> String {
        match self.lost_reply() {
            Some(own) if kind == Kind::Operator => own.name.clone(),
            _ => swarm_name(kind),
        }
    }

    fn is_dependency(&self, node: NodeId) -> bool {
        let replica = self.spec.system.commands.as_ref().and_then(|commands| commands.replica(node));
        replica.is_some_and(|(service, _)| service.is_dependency)
    }

    /// Whether another node could take over its data.
    pub(super) fn has_peers(&self, node: NodeId) -> bool {
        self.peers(node).len() > 1 && !self.stateless.contains(&node)
    }

    pub(super) fn peers(&self, node: NodeId) -> Vec<NodeId> {
        let commands = self.spec.system.commands.as_deref().expect("only commands have points");
        commands.peers(node, self.spec.world.nodes)
    }

    pub(super) fn longest(&self) -> Duration {
        longest(&self.swarm, self.spec.quiet_from)
    }

    /// The fault of a blow at a step.
    pub(super) fn blow(
        &self,
        blow: Blow,
        step: &NodeStep,
        occurrence: &Occurrence,
        lasts: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Action {
        let own = Target::Node(occurrence.node);
        let mut action = self.action(blow.kind(), own, lasts, rng);
        let outage = action.lasts.clone();
        match (blow, step) {
            (Blow::Error(_), NodeStep::DiskRead) => {
                fail_the_call(&mut action);
                action.settings.insert(Setting::Side, Draw::Fixed(Word::Reads));
                action.lasts = Some(Draw::OneOf(vec![READ_TIME / 40, READ_TIME]));
            }
            (Blow::Error(Kind::SyncError), _) => {
                fail_the_call(&mut action);
                // The third manner loses durable data, so it would be withheld from a lone node.
                if !self.has_peers(occurrence.node) {
                    let manners = vec![Word::Ext4Ordered, Word::Ext4Ordered, Word::Btrfs];
                    action.settings.insert(Setting::Manner, Draw::OneOf(manners));
                }
            }
            (Blow::Error(_), _) => {
                fail_the_call(&mut action);
                action.settings.entry(Setting::Side).and_modify(|side| *side = Draw::Fixed(Word::Writes));
            }
            (Blow::LostMessage, _) => {
                let receiver = Vec::from_iter(occurrence.receiver.map(Target::Node));
                action.aim = Targets::Groups(vec![vec![own], receiver]);
            }
            (Blow::Delay, _) => _ = action.settings.insert(Setting::Direction, Draw::Fixed(Word::Out)),
            (Blow::Isolation, _) => {
                let shapes = [None, None, Some(Shape::IsolateInbound), Some(Shape::IsolateOutbound)];
                action.aim = match shapes.choose(rng).copied().flatten() {
                    Some(shape) => Targets::Shape(shape, vec![own, Target::Rest]),
                    None => Targets::Groups(vec![vec![own], vec![Target::Rest]]),
                };
            }
            _ => {}
        }
        if matches!((blow, step), (Blow::Error(_), NodeStep::File(..))) && rng.random_bool(LASTING_ERRORS) {
            action.lasts = outage;
        }
        action.drawn(rng)
    }

    /// Takes the leader away. Without a known leader, that is `node`.
    pub(super) fn failover(
        &self,
        node: NodeId,
        kind: Kind,
        lasts: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Option<Action> {
        let knows_leader = self.spec.system.commands.as_ref().is_some_and(|it| it.output.leader.is_some());
        let target = if knows_leader { Target::Leader } else { Target::Node(node) };
        self.outage(node, target, kind, lasts, rng)
    }

    /// Takes a target away from its peers. The fault has this `kind` if the swarm allows that on the node.
    pub(super) fn outage(
        &self,
        node: NodeId,
        target: Target,
        kind: Kind,
        lasts: Duration,
        rng: &mut ChaCha8Rng,
    ) -> Option<Action> {
        let mut action = self.action(self.stop_of(node, kind)?, target, lasts, rng);
        if action.kind == Kind::Partition {
            action.aim = Targets::Groups(vec![vec![target], vec![Target::Rest]]);
        }
        Some(action.drawn(rng))
    }

    /// Keeps a mild fault in force on all nodes, if the swarm allows one. Messages may be late by up to `delay`.
    ///
    /// Nodes then lag behind each other and repeat their requests, so a strike meets more states.
    pub(super) fn add_background(&mut self, from: Time, delay: Duration, rng: &mut ChaCha8Rng) -> bool {
        let mut kinds = BACKGROUNDS.to_vec();
        kinds.retain(|kind| !self.targets(*kind).is_empty());
        let Some(&kind) = kinds.choose(rng) else { return false };
        let mut action = self.action(kind, Target::Rest, self.longest(), rng);
        // The usual delays are shorter than any timeout.
        if kind == Kind::Reorder && self.has_defaults() {
            action.measures.insert(Measure::By, Draw::Fixed(spread(delay / 8, delay, rng).as_secs_f64()));
        }
        let action = action.drawn(rng);
        let mut at = from;
        while at < self.spec.quiet_from && !length(&action).is_zero() {
            self.add_fault(action.clone(), at, None);
            at = at + length(&action);
        }
        self.spec.sort_schedule();
        true
    }

    /// Whether the scenario leaves the kinds, the times and the lengths of faults open.
    fn has_defaults(&self) -> bool {
        self.swarm.has_default_kinds && self.swarm.fit != SwarmFit::None
    }

    /// Takes all nodes down for a moment if the swarm may do that, and otherwise the struck one.
    pub(super) fn probe(&self, node: NodeId, stop: Kind, rng: &mut ChaCha8Rng) -> Option<Action> {
        let allows_all = self.has_defaults() || self.swarm.several.max().0 > 0.0;
        let target = if allows_all { Target::Rest } else { Target::Node(node) };
        let mut action = self.action(self.stop_of(node, stop)?, target, Duration::ZERO, rng);
        // A node without data has no damage to show, and a restart would end its hangs.
        if !self.stateless.is_empty() {
            let mut nodes = if allows_all { self.targets(action.kind) } else { vec![node] };
            nodes.retain(|node| !self.stateless.contains(node));
            if nodes.is_empty() {
                return None;
            }
            action.aim = Targets::Nodes(nodes.into_iter().map(Target::Node).collect());
        }
        Some(action.drawn(rng))
    }

    /// A fault with the allowed length that is nearest to `lasts`.
    fn action(&self, kind: Kind, target: Target, lasts: Duration, rng: &mut ChaCha8Rng) -> Action {
        let allowed = match &self.swarm.lasts {
            Draw::OneOf(lengths) => {
                lengths.iter().copied().min_by_key(|it| it.abs_diff(lasts)).unwrap_or(lasts)
            }
            range => lasts.clamp(range.min(), self.longest()),
        };
        let action = match self.lost_reply() {
            Some(own) if kind == Kind::Operator => {
                Action { lasts: Some(Draw::Fixed(allowed)), ..own.action() }
            }
            _ => usual(kind, &Draw::Fixed(allowed), false, rng),
        };
        Action { aim: Targets::Nodes(vec![target]), ..action }
    }

    /// The kind of fault that takes a node away. It is the `preferred` one if the swarm allows that.
    fn stop_of(&self, node: NodeId, preferred: Kind) -> Option<Kind> {
        [preferred, Kind::Crash, Kind::Kill].into_iter().find(|kind| self.targets(*kind).contains(&node))
    }

    /// Returns its name.
    pub(super) fn add_fault(&mut self, action: Action, at: Time, call: Option<AwaitedCall>) -> String {
        let name = format!("{}#aimed{}", self.name_of(action.kind), self.spec.schedule.len() + 1);
        let fault = PlannedFault { id: 0, name: name.clone(), trigger: Trigger::At(at), action };
        // A late power loss may fall into the quiet tail.
        if at < self.spec.quiet_from {
            self.add(ScheduleEntry::of_fault(fault, call));
        }
        name
    }

    /// The listed faults keep their ids, because those key their draws.
    pub(super) fn add(&mut self, mut entry: ScheduleEntry) {
        let is_free = |id: &u32| self.spec.schedule.iter().all(|entry| entry.id() != *id);
        entry.set_id((0..).find(is_free).expect("a schedule has fewer entries than there are ids"));
        self.spec.schedule.push(entry);
    }
}

/// The length of a fault whose choices are drawn.
pub(super) fn length(action: &Action) -> Duration {
    action.lasts.as_ref().map(Draw::max).unwrap_or_default()
}
