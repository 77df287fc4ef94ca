//! Resolves the targets of a fault to nodes.

use std::fmt;

use contract::NodeId;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// The targets of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Targets {
    /// These nodes, or their links.
    Nodes(Vec<Target>),
    /// The links between two or more groups. An empty list means two random halves.
    Groups(Vec<Vec<Target>>),
    /// The links of a shape over nodes. The centre node comes first.
    Shape(Shape, Vec<Target>),
}

impl Targets {
    /// All targets that it names.
    pub fn targets(&self) -> Vec<Target> {
        match self {
            Self::Nodes(targets) | Self::Shape(_, targets) => targets.clone(),
            Self::Groups(groups) => groups.concat(),
        }
    }

    /// Two halves of the cluster, drawn when the fault strikes.
    pub fn random_halves(nodes: u16) -> Self {
        Self::Groups(vec![vec![Target::Random; usize::from(nodes / 2)], vec![Target::Rest]])
    }

    /// Replaces roles and random targets with nodes. Before a run, roles stay unresolved. When the fault strikes, a
    /// vacant role resolves to no node.
    #[must_use]
    pub fn resolved(&self, cast: Cast<'_>, rng: &mut ChaCha8Rng) -> Self {
        self.resolved_among(&Vec::from_iter((1..=cast.nodes).map(NodeId)), cast, rng)
    }

    /// Like [`resolved`](Self::resolved), for a fault that may strike only the `candidates`.
    #[must_use]
    pub fn resolved_among(&self, candidates: &[NodeId], cast: Cast<'_>, rng: &mut ChaCha8Rng) -> Self {
        let mut resolver = TargetResolver::new(candidates, cast, rng);
        match self {
            Self::Nodes(targets) => Self::Nodes(resolver.one_group(targets)),
            Self::Groups(groups) if groups.is_empty() => {
                let mut one = resolver.shuffled(resolver.free(&[]));
                let mut other = one.split_off(candidates.len() / 2);
                one.sort();
                other.sort();
                Self::Groups(vec![named(one), named(other)])
            }
            Self::Groups(groups) => {
                let mut groups = resolver.groups(groups);
                if cast.now.is_some() {
                    groups.iter_mut().for_each(|group| group.sort_by_key(|target| target.node()));
                }
                Self::Groups(groups)
            }
            // A partition topology (bridge, ring, star) is built from an ordered list of nodes. Put the centre node
            // first, and the other nodes after it in random order.
            Self::Shape(shape, targets) if targets.contains(&Target::Rest) => {
                let middle = resolver.one_group(&targets[..1]);
                let Some(taken) = middle.iter().map(|target| target.node()).collect::<Option<Vec<_>>>()
                else {
                    return self.clone();
                };
                let others =
                    if taken.is_empty() { Vec::new() } else { resolver.shuffled(resolver.free(&taken)) };
                Self::Shape(*shape, [middle, named(others)].concat())
            }
            Self::Shape(shape, targets) => Self::Shape(*shape, resolver.one_group(targets)),
        }
    }
}

/// A partial partition, described by the links that remain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// Two halves. Only the centre node reaches both.
    Bridge,
    /// A ring of neighbours.
    Ring,
    /// A chain of neighbours.
    Chained,
    /// A star: only the links of the centre node remain.
    Constrained,
    /// Two halves. Messages from the first to the second are blocked.
    OneWay,
    /// Messages to the centre node are blocked.
    IsolateInbound,
    /// Messages from the centre node are blocked.
    IsolateOutbound,
}

impl Shape {
    /// Every shape with its name.
    pub const ALL: [(&'static str, Self); 7] = [
        ("bridge", Self::Bridge),
        ("ring", Self::Ring),
        ("chained", Self::Chained),
        ("constrained", Self::Constrained),
        ("one-way", Self::OneWay),
        ("isolate-inbound", Self::IsolateInbound),
        ("isolate-outbound", Self::IsolateOutbound),
    ];
}

/// A target of a fault. Roles are resolved when it strikes. Random targets of a timed fault are drawn with the spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// This node.
    Node(NodeId),
    /// The leader at that moment.
    Leader,
    /// A node that does not lead, drawn among those that are up.
    Follower,
    /// The node whose state the fault waited for; in state-aware faults only.
    Subject,
    /// A random node that no other target of the fault covers.
    Random,
    /// A random minority of the largest size.
    Minority,
    /// A random majority of the smallest size.
    Majority,
    /// Such a minority with the leader in it.
    MinorityWithLeader,
    /// Such a majority with the leader in it.
    MajorityWithLeader,
    /// The nodes of a random zone.
    Zone,
    /// All nodes that no other target of the fault covers.
    Rest,
}

impl Target {
    /// Every target but single nodes, with its name.
    pub const ROLES: [(&'static str, Self); 10] = [
        ("@leader", Self::Leader),
        ("@follower", Self::Follower),
        ("@random", Self::Random),
        ("@subject", Self::Subject),
        ("@minority", Self::Minority),
        ("@majority", Self::Majority),
        ("@minority-with-leader", Self::MinorityWithLeader),
        ("@majority-with-leader", Self::MajorityWithLeader),
        ("@zone", Self::Zone),
        ("*", Self::Rest),
    ];

    /// Whether the target can be resolved only when the fault strikes.
    pub fn is_role(self) -> bool {
        matches!(
            self,
            Self::Leader
                | Self::Follower
                | Self::Subject
                | Self::MinorityWithLeader
                | Self::MajorityWithLeader
        )
    }

    /// The node, if it is one.
    pub fn node(self) -> Option<NodeId> {
        match self {
            Self::Node(node) => Some(node),
            _ => None,
        }
    }

    /// The order of resolution: named nodes and roles, then draws among the remaining nodes, then the rest.
    fn priority(self) -> u8 {
        match self {
            Self::Node(_) | Self::Leader | Self::Subject => 0,
            Self::Rest => 2,
            _ => 1,
        }
    }

    /// The minimum number of nodes that it covers in a cluster of this size.
    pub fn least(self, nodes: u16) -> u16 {
        match self {
            Self::Minority | Self::MinorityWithLeader => (nodes - 1) / 2,
            Self::Majority | Self::MajorityWithLeader => nodes / 2 + 1,
            _ => 1,
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(node) => node.fmt(f),
            role => {
                let named = Self::ROLES.iter().find(|(_, known)| known == role);
                f.write_str(named.expect("Target::ROLES should list every role").0)
            }
        }
    }
}

/// The nodes that a fault can strike.
#[derive(Clone, Copy, Debug)]
pub struct Cast<'a> {
    /// How many nodes there are.
    pub nodes: u16,
    /// Which of them are in which zone.
    pub zones: &'a [Vec<NodeId>],
    /// Their roles when the fault strikes. `None` before the run.
    pub now: Option<&'a Roles>,
}

/// The nodes' roles at one moment.
#[derive(Clone, Debug)]
pub struct Roles {
    /// The leader.
    pub leader: Option<NodeId>,
    /// The nodes that are up.
    pub up: Vec<NodeId>,
    /// The node whose state the fault waited for.
    pub subject: Option<NodeId>,
}

/// Draws one fault's targets. Planning takes nodes from one shuffled deck. A strike reshuffles for each target.
struct TargetResolver<'a> {
    candidates: &'a [NodeId],
    cast: Cast<'a>,
    rng: &'a mut ChaCha8Rng,
    deck: Vec<NodeId>,
}

impl<'a> TargetResolver<'a> {
    fn new(candidates: &'a [NodeId], cast: Cast<'a>, rng: &'a mut ChaCha8Rng) -> Self {
        let mut deck = Vec::new();
        if cast.now.is_none() {
            deck.extend(candidates);
            deck.shuffle(rng);
        }
        Self { candidates, cast, rng, deck }
    }

    fn free(&self, taken: &[NodeId]) -> Vec<NodeId> {
        self.candidates.iter().copied().filter(|node| !taken.contains(node)).collect()
    }

    /// Returns the nodes in random order.
    fn shuffled(&mut self, mut nodes: Vec<NodeId>) -> Vec<NodeId> {
        if self.cast.now.is_none() {
            return self.deck.iter().copied().filter(|node| nodes.contains(node)).collect();
        }
        nodes.shuffle(self.rng);
        nodes
    }

    fn some(&mut self, of: Vec<NodeId>, number: u16) -> Vec<NodeId> {
        let mut some = self.shuffled(of);
        some.truncate(usize::from(number));
        if self.cast.now.is_none() {
            some.sort();
        }
        some
    }

    fn one_group(&mut self, targets: &[Target]) -> Vec<Target> {
        self.groups(&[targets.to_vec()]).remove(0)
    }

    fn groups(&mut self, groups: &[Vec<Target>]) -> Vec<Vec<Target>> {
        let mut sides: Vec<Vec<(usize, Target)>> = vec![Vec::new(); groups.len()];
        let mut taken: Vec<NodeId> = Vec::new();
        let planned = self.cast.now.is_none();
        for priority in 0..3 {
            for (side, group) in sides.iter_mut().zip(groups) {
                for (index, target) in
                    group.iter().enumerate().filter(|(_, target)| target.priority() == priority)
                {
                    let Some(nodes) = self.nodes_of(*target, &taken) else {
                        side.push((index, *target));
                        continue;
                    };
                    for node in nodes.into_iter().filter(|node| self.candidates.contains(node)) {
                        if planned || !taken.contains(&node) {
                            taken.push(node);
                            side.push((index, Target::Node(node)));
                        }
                    }
                }
            }
        }
        if planned {
            // Restore the order in which the scenario lists the targets.
            sides.iter_mut().for_each(|side| side.sort_by_key(|(index, _)| *index));
        }
        sides.into_iter().map(|side| side.into_iter().map(|(_, target)| target).collect()).collect()
    }

    /// The nodes that a target means; `None` if that is not known yet.
    fn nodes_of(&mut self, target: Target, taken: &[NodeId]) -> Option<Vec<NodeId>> {
        let number = target.least(self.candidates.len().max(1) as u16);
        let mut free = self.free(taken);
        match (target, self.cast.now) {
            (Target::Node(node), _) => Some(vec![node]),
            (Target::Random | Target::Minority | Target::Majority, _) => Some(self.some(free, number)),
            (Target::Zone, None) => self.cast.zones.choose(self.rng).cloned(),
            (_, None) => None,
            (Target::Zone, Some(_)) => {
                let mut zones = self.cast.zones.to_vec();
                zones.shuffle(self.rng);
                Some(zones.into_iter().next().unwrap_or_default())
            }
            (Target::Leader, Some(now)) => Some(now.leader.into_iter().collect()),
            (Target::Subject, Some(now)) => Some(now.subject.into_iter().collect()),
            (Target::Rest, Some(_)) => Some(free),
            (Target::Follower, Some(now)) => {
                free.retain(|node| now.up.contains(node) && Some(*node) != now.leader);
                Some(self.some(free, 1))
            }
            (Target::MinorityWithLeader | Target::MajorityWithLeader, Some(now)) => {
                let Some(leader) = now.leader else { return Some(Vec::new()) };
                free.retain(|node| *node != leader);
                let mut with = self.some(free, number.saturating_sub(1));
                with.push(leader);
                Some(with)
            }
        }
    }
}

fn named(nodes: Vec<NodeId>) -> Vec<Target> {
    nodes.into_iter().map(Target::Node).collect()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    /// Resolves the targets with each of 50 seeds. Without `now`, it resolves them as before the run.
    fn resolved(targets: &[Target], now: Option<&Roles>) -> Vec<Vec<Target>> {
        let zones = [vec![NodeId(1), NodeId(2)], vec![NodeId(3)]];
        let cast = Cast { nodes: 5, zones: &zones, now };
        let one = |seed| match Targets::Nodes(targets.to_vec())
            .resolved(cast, &mut ChaCha8Rng::seed_from_u64(seed))
        {
            Targets::Nodes(targets) => targets,
            other => panic!("resolving Targets::Nodes should give Targets::Nodes, but gave {other:?}"),
        };
        (0..50).map(one).collect()
    }

    #[test]
    fn fault_targets_resolve_to_distinct_nodes_when_the_fault_fires() {
        let targets = [Target::Random, Target::Zone, Target::Leader, Target::Node(NodeId(4)), Target::Random];
        for planned in resolved(&targets, None) {
            assert!(planned.contains(&Target::Leader), "{planned:?}");
            assert_eq!(
                planned[planned.len() - 2],
                Target::Node(NodeId(4)),
                "targets should keep their listed order"
            );
            let last = planned[planned.len() - 1];
            assert!(!planned[..planned.len() - 1].contains(&last), "{planned:?}");
        }
        let now = Roles { leader: Some(NodeId(5)), up: vec![NodeId(2), NodeId(5)], subject: Some(NodeId(3)) };
        for mut struck in resolved(&[Target::Random, Target::Leader, Target::Subject], Some(&now)) {
            assert_eq!(struck[..2], [Target::Node(NodeId(5)), Target::Node(NodeId(3))]);
            struck.dedup();
            assert!(struck.len() == 3 && struck.iter().all(|target| target.node().is_some()), "{struck:?}");
        }
        for struck in resolved(&[Target::Follower], Some(&now)) {
            assert_eq!(
                struck,
                [Target::Node(NodeId(2))],
                "Target::Follower should resolve to n2, the only live follower"
            );
        }
        let nobody = Roles { leader: None, up: Vec::new(), subject: None };
        assert!(resolved(&[Target::Leader, Target::Follower], Some(&nobody)).concat().is_empty());
    }
}
