//! The ways to strike a step, and their faults. They keep to the kinds, the targets and the lengths of the scenario's swarm.

use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::coverage::{Channel, NodeStep, Occurrence, Point};
use sim::fault::FileCall;

use crate::plan::{
    Action, AwaitedCall, Draw, Kind, PlannedFault, Setting, Shape, Target, Targets, Trigger, Word,
    is_of_swarm, swarm_name,
};
use crate::planning::fit::longest;
use crate::planning::schedule::{fail_the_call, usual};
use crate::scenario::fault::{SwarmFit, SwarmSpec};
use crate::spec::{Exposure, RunSpec, ScheduleEntry};

/// A read fails only if the error is in force at its end. A hard disk takes about this long.
const READ_TIME: Duration = Duration::from_millis(20);

/// A way to strike a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
    /// The message is its sender's last, or its first that is lost.
    Isolation,
    /// The message and its sender's next ones arrive late.
    Delay,
    /// The sender stands still.
    Pause,
}

impl Blow {
    /// Those that fit a step, the likeliest first.
    fn of(point: &Point, is_to_node: bool, is_to_peer: bool) -> &'static [Self] {
        use Blow::{Delay, Error, Isolation, Kill, LatePowerLoss, LostMessage, Pause, PowerLoss};

        match point.step {
            NodeStep::File(FileCall::Sync | FileCall::SyncFolder, _) => {
                &[PowerLoss, Kill, Error(Kind::SyncError), LatePowerLoss]
            }
            NodeStep::File(FileCall::Write, _) => {
                &[Kill, Error(Kind::IoError), Error(Kind::NoSpace), LatePowerLoss, PowerLoss]
            }
            NodeStep::File(FileCall::Resize, _) => &[Kill, LatePowerLoss, Error(Kind::NoSpace), PowerLoss],
            NodeStep::File(..) => &[Kill, LatePowerLoss, PowerLoss],
            NodeStep::DiskRead => &[Error(Kind::IoError)],
            _ if is_to_peer => &[Kill, Isolation, PowerLoss, LostMessage, Pause, Delay],
            // Between two requests, a caller holds a lock or a transaction.
            NodeStep::Message(Channel::Request(_), _) if is_to_node => &[Pause, Kill, LostMessage],
            _ if is_to_node => &[Kill, LostMessage, PowerLoss, Pause],
            _ => &[PowerLoss, Kill],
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
}

impl BlowPlanner {
    /// Takes the swarm's faults out of a spec.
    pub(super) fn new(swarm: &SwarmSpec, mut spec: RunSpec) -> Self {
        spec.schedule.retain(|entry| {
            !entry.fault().is_some_and(|it| is_of_swarm(it) && it.action.kind != Kind::Chance)
        });
        Self { swarm: swarm.clone(), exposure: Exposure::of(&spec), spec }
    }

    /// The blows that the scenario allows.
    pub(super) fn blows(&self, point: &Point, occurrence: &Occurrence) -> Vec<Blow> {
        let is_allowed = |blow: &Blow| {
            let targets = self.targets(blow.kind());
            let receiver = occurrence.receiver.filter(|_| *blow == Blow::LostMessage);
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
        let is_drawn = self.swarm.kinds.contains(&kind) && self.swarm.on.max().0 > 0.0;
        if is_drawn { self.exposure.candidates(&swarm_name(kind), kind) } else { Vec::new() }
    }

    pub(super) fn has_peers(&self, node: NodeId) -> bool {
        self.peers(node).len() > 1
    }

    fn peers(&self, node: NodeId) -> Vec<NodeId> {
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
        match (blow, step) {
            (Blow::Error(_), NodeStep::DiskRead) => {
                fail_the_call(&mut action);
                action.settings.insert(Setting::Side, Draw::Fixed(Word::Reads));
                action.lasts = Some(Draw::OneOf(vec![READ_TIME / 40, READ_TIME]));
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
        action.drawn(rng)
    }

    /// Takes the leader down. Without a known leader, that is the struck node.
    pub(super) fn failover(&self, node: NodeId, lasts: Duration, rng: &mut ChaCha8Rng) -> Option<Action> {
        let knows_leader = self.spec.system.commands.as_ref().is_some_and(|it| it.output.leader.is_some());
        let target = if knows_leader { Target::Leader } else { Target::Node(node) };
        Some(self.action(self.stop_of(node, Kind::Crash)?, target, lasts, rng).drawn(rng))
    }

    /// Takes all nodes down for a moment if the swarm may do that, and otherwise the struck one.
    pub(super) fn probe(&self, node: NodeId, stop: Kind, rng: &mut ChaCha8Rng) -> Option<Action> {
        let is_default = self.swarm.has_default_kinds && self.swarm.fit != SwarmFit::None;
        let allows_all = is_default || self.swarm.several.max().0 > 0.0;
        let target = if allows_all { Target::Rest } else { Target::Node(node) };
        Some(self.action(self.stop_of(node, stop)?, target, Duration::ZERO, rng).drawn(rng))
    }

    /// A fault with the allowed length that is nearest to `lasts`.
    fn action(&self, kind: Kind, target: Target, lasts: Duration, rng: &mut ChaCha8Rng) -> Action {
        let allowed = match &self.swarm.lasts {
            Draw::OneOf(lengths) => {
                lengths.iter().copied().min_by_key(|it| it.abs_diff(lasts)).unwrap_or(lasts)
            }
            range => lasts.clamp(range.min(), self.longest()),
        };
        Action { aim: Targets::Nodes(vec![target]), ..usual(kind, &Draw::Fixed(allowed), false, rng) }
    }

    /// The kind of fault that takes a node down. It is the `preferred` one if the swarm allows that.
    fn stop_of(&self, node: NodeId, preferred: Kind) -> Option<Kind> {
        [preferred, Kind::Crash, Kind::Kill].into_iter().find(|kind| self.targets(*kind).contains(&node))
    }

    /// Returns its name.
    pub(super) fn add_fault(&mut self, action: Action, at: Time, call: Option<AwaitedCall>) -> String {
        let name = format!("{}#aimed{}", swarm_name(action.kind), self.spec.schedule.len() + 1);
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
