//! The adapter: any [`Replica`] within bounds as a model that stateright explores.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use contract::{Bugs, Cluster, NodeId, Replica};
use stateright::{Model, Property};

use crate::bounds::{Bounds, NodeRequest};
use crate::clients::ClientHistory;
use crate::invariants::{Invariant, LeaderAndCommitHistory};
use crate::memo::TransitionCache;
use crate::network::{HashedArc, Network, fingerprint};
use crate::node::{Node, NodeConfig, NodeOutput};
use crate::state::{Action, NodeState, RemainingActionCounts, SystemState};

/// A protocol within bounds.
pub(crate) struct SystemModel<R: Replica> {
    pub(crate) config: NodeConfig<R>,
    pub(crate) bounds: Bounds,
    pub(crate) memo: TransitionCache<R>,
    /// Whether partial-order reduction is on (`reduction.rs`).
    pub(crate) is_reduced: bool,
    /// Set to stop the search.
    pub(crate) stop: AtomicBool,
    /// Which [`SITUATIONS`] were reached, one bit each.
    pub(crate) reached: AtomicU32,
    /// Per invariant, the first state seen to break it. In a breadth-first search that is the nearest.
    first_violations: [AtomicU64; Invariant::ALL.len()],
}

/// Coverage markers. They expose a vacuous search: invariants also hold if no leader is ever elected.
pub(crate) const SITUATIONS: [&str; 9] = [
    "leader-elected",
    "two-leaders-at-once",
    "entry-committed",
    "write-answered",
    "read-answered",
    "write-lost-in-crash",
    "log-truncated",
    "snapshot-installed",
    "led-twice",
];

impl<R: Replica> SystemModel<R> {
    pub(crate) fn new(options: R::Options, bugs: Bugs, bounds: Bounds, requests: Vec<NodeRequest>) -> Self {
        let cluster = |number| {
            let (me, founders) = (NodeId::new(number), bounds.group());
            Cluster { founders, bugs, ..Cluster::new(me, bounds.nodes, options.clone()) }
        };
        let profile = R::profile(&options);
        let config = NodeConfig {
            profile,
            clusters: (1..=bounds.nodes).map(cluster).collect(),
            requests,
            slow_service: bounds.slow_service,
            chunk_bytes: bounds.chunk_bytes as usize,
        };
        Self {
            config,
            // Turn partial-order reduction off when symmetry reduction is on: their combination is not proven sound.
            is_reduced: !bounds.symmetric,
            bounds,
            memo: TransitionCache::new(),
            stop: AtomicBool::new(false),
            reached: AtomicU32::new(0),
            first_violations: Default::default(),
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + use<R> {
        (1..=self.bounds.nodes).map(NodeId)
    }

    /// The situations reached, and those missed.
    pub(crate) fn situations(&self) -> (Vec<&'static str>, Vec<&'static str>) {
        let reached = self.reached.load(Ordering::Relaxed);
        let numbered = (0..).zip(SITUATIONS);
        let (yes, no): (Vec<_>, Vec<_>) = numbered.partition(|(index, _)| reached & (1 << *index) != 0);
        let names = |list: Vec<(u32, &'static str)>| list.into_iter().map(|(_, name)| name).collect();
        (names(yes), names(no))
    }

    /// Whether an invariant holds, or another state broke it first. Only the first violation is reported.
    fn holds(&self, state: &SystemState<R>, invariant: Invariant) -> bool {
        if state.broken.as_ref().is_none_or(|broken| broken.invariant != invariant) {
            return true;
        }
        // Make the fingerprint non-zero: in `first_violations`, 0 means that the invariant has not been violated.
        let mine = fingerprint(state) | 1;
        let slot = Invariant::ALL
            .iter()
            .position(|each| *each == invariant)
            .expect("Invariant::ALL must list every invariant");
        match self.first_violations[slot].compare_exchange(0, mine, Ordering::Relaxed, Ordering::Relaxed) {
            Ok(_) => false,
            Err(first) => first != mine,
        }
    }
}

impl<R: Replica> Model for SystemModel<R> {
    type State = SystemState<R>;
    type Action = Action<R>;

    fn init_states(&self) -> Vec<SystemState<R>> {
        let mut outputs: Vec<NodeOutput<R>> = self.nodes().map(|_| NodeOutput::default()).collect();
        let begin = |(me, out)| self.memo.intern(NodeState::new(Node::begin(&self.config, me, out)));
        let mut state = SystemState {
            nodes: self.nodes().zip(&mut outputs).map(begin).collect(),
            network: Network::default(),
            clients: HashedArc::new(ClientHistory::default()),
            remaining: RemainingActionCounts::of(&self.bounds),
            active_nodes: 0,
            history: HashedArc::new(LeaderAndCommitHistory::default()),
            broken: None,
            invisible: None,
            depth: 0,
        };
        for (me, out) in self.nodes().zip(&outputs) {
            let node_state = Arc::clone(&state.nodes[me.slot()]);
            self.propagate(&mut state, me, &node_state, out);
        }
        vec![state]
    }

    fn actions(&self, state: &SystemState<R>, actions: &mut Vec<Action<R>>) {
        let too_deep = self.bounds.depth.is_some_and(|depth| state.depth >= depth);
        if !(state.broken.is_some() || too_deep || self.stop.load(Ordering::Relaxed)) {
            self.enabled_actions(state, actions);
        }
    }

    fn next_state(&self, state: &SystemState<R>, action: Action<R>) -> Option<SystemState<R>> {
        self.successor(state, action)
    }

    fn format_action(&self, action: &Action<R>) -> String {
        action.to_string()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let always = |invariant: Invariant, holds: fn(&Self, &SystemState<R>) -> bool| {
            Property::always(invariant.name(), holds)
        };
        vec![
            always(Invariant::OneLeader, |system, state| system.holds(state, Invariant::OneLeader)),
            always(Invariant::LogMatching, |system, state| system.holds(state, Invariant::LogMatching)),
            always(Invariant::LeaderCompleteness, |system, state| {
                system.holds(state, Invariant::LeaderCompleteness)
            }),
            always(Invariant::StateMachineSafety, |system, state| {
                system.holds(state, Invariant::StateMachineSafety)
            }),
            always(Invariant::PromisesKept, |system, state| system.holds(state, Invariant::PromisesKept)),
            always(Invariant::CommitMonotonic, |system, state| {
                system.holds(state, Invariant::CommitMonotonic)
            }),
            always(Invariant::ProtocolLaws, |system, state| system.holds(state, Invariant::ProtocolLaws)),
            always(Invariant::Linearizable, |system, state| system.holds(state, Invariant::Linearizable)),
            always(Invariant::Asserts, |system, state| system.holds(state, Invariant::Asserts)),
        ]
    }

    fn within_boundary(&self, state: &SystemState<R>) -> bool {
        let known = |epoch: u64| state.nodes.iter().all(|node_state| node_state.view.epoch.0 <= epoch);
        self.bounds.epochs.is_none_or(known)
    }
}
