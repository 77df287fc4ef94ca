//! The adapter: any [`Replica`] within bounds as a model that stateright explores.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use contract::{Bugs, Cluster, NodeId, Replica};
use stateright::{Model, Property};

use crate::bounds::{Bounds, Request};
use crate::clients::Clients;
use crate::laws::{Law, Past};
use crate::memo::Memo;
use crate::network::{Network, Printed, print};
use crate::node::{Hosting, Node, Output};
use crate::state::{Action, Left, Site, State};

/// A protocol within bounds.
pub(crate) struct System<R: Replica> {
    pub(crate) hosting: Hosting<R>,
    pub(crate) bounds: Bounds,
    pub(crate) memo: Memo<R>,
    /// Whether partial-order reduction is on (`reduction.rs`).
    pub(crate) is_reduced: bool,
    /// Set to stop the search.
    pub(crate) stop: AtomicBool,
    /// Which [`SITUATIONS`] were reached, one bit each.
    pub(crate) reached: AtomicU32,
    /// Per law, the first state seen to break it. In a breadth-first search that is the nearest.
    first: [AtomicU64; Law::ALL.len()],
}

/// Coverage markers. They expose a vacuous search: laws also hold if no leader is ever elected.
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

impl<R: Replica> System<R> {
    pub(crate) fn new(options: R::Options, bugs: Bugs, bounds: Bounds, requests: Vec<Request>) -> Self {
        let cluster = |number| {
            let (me, founders) = (NodeId::new(number), bounds.group());
            Cluster { founders, bugs, ..Cluster::new(me, bounds.nodes, options.clone()) }
        };
        let profile = R::profile(&options);
        let hosting = Hosting {
            profile,
            clusters: (1..=bounds.nodes).map(cluster).collect(),
            requests,
            slow_service: bounds.slow_service,
            chunk_bytes: bounds.chunk_bytes as usize,
        };
        Self {
            hosting,
            // Symmetry reduction and partial-order reduction are not proven sound in combination.
            is_reduced: !bounds.symmetric,
            bounds,
            memo: Memo::new(),
            stop: AtomicBool::new(false),
            reached: AtomicU32::new(0),
            first: Default::default(),
        }
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> + use<R> {
        (1..=self.bounds.nodes).map(NodeId)
    }

    /// The situations reached, and those missed.
    pub(crate) fn situations(&self) -> (Vec<&'static str>, Vec<&'static str>) {
        let reached = self.reached.load(Ordering::Relaxed);
        let numbered = (0..).zip(SITUATIONS);
        let (yes, no): (Vec<_>, Vec<_>) = numbered.partition(|(place, _)| reached & (1 << *place) != 0);
        let names = |list: Vec<(u32, &'static str)>| list.into_iter().map(|(_, name)| name).collect();
        (names(yes), names(no))
    }

    /// Whether a law holds, or another state broke it first. Only the first violation is reported.
    fn holds(&self, state: &State<R>, law: Law) -> bool {
        if state.broken.as_ref().is_none_or(|broken| broken.law != law) {
            return true;
        }
        let mine = print(state) | 1;
        let slot = Law::ALL.iter().position(|each| *each == law).expect("every law is listed");
        match self.first[slot].compare_exchange(0, mine, Ordering::Relaxed, Ordering::Relaxed) {
            Ok(_) => false,
            Err(first) => first != mine,
        }
    }
}

impl<R: Replica> Model for System<R> {
    type State = State<R>;
    type Action = Action<R>;

    fn init_states(&self) -> Vec<State<R>> {
        let mut outputs: Vec<Output<R>> = self.nodes().map(|_| Output::default()).collect();
        let begin = |(me, out)| self.memo.site(Site::new(Node::begin(&self.hosting, me, out)));
        let mut state = State {
            sites: self.nodes().zip(&mut outputs).map(begin).collect(),
            network: Network::default(),
            clients: Printed::new(Clients::default()),
            left: Left::of(&self.bounds),
            awake: 0,
            past: Printed::new(Past::default()),
            broken: None,
            invisible: None,
            depth: 0,
        };
        for (me, out) in self.nodes().zip(&outputs) {
            let site = Arc::clone(&state.sites[me.slot()]);
            self.spread(&mut state, me, &site, out);
        }
        vec![state]
    }

    fn actions(&self, state: &State<R>, actions: &mut Vec<Action<R>>) {
        let too_deep = self.bounds.depth.is_some_and(|depth| state.depth >= depth);
        if !(state.broken.is_some() || too_deep || self.stop.load(Ordering::Relaxed)) {
            self.possible(state, actions);
        }
    }

    fn next_state(&self, state: &State<R>, action: Action<R>) -> Option<State<R>> {
        self.after(state, action)
    }

    fn format_action(&self, action: &Action<R>) -> String {
        action.to_string()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let always = |law: Law, holds: fn(&Self, &State<R>) -> bool| Property::always(law.name(), holds);
        vec![
            always(Law::OneLeader, |system, state| system.holds(state, Law::OneLeader)),
            always(Law::LogMatching, |system, state| system.holds(state, Law::LogMatching)),
            always(Law::LeaderCompleteness, |system, state| system.holds(state, Law::LeaderCompleteness)),
            always(Law::StateMachineSafety, |system, state| system.holds(state, Law::StateMachineSafety)),
            always(Law::PromisesKept, |system, state| system.holds(state, Law::PromisesKept)),
            always(Law::CommitMonotonic, |system, state| system.holds(state, Law::CommitMonotonic)),
            always(Law::ProtocolLaws, |system, state| system.holds(state, Law::ProtocolLaws)),
            always(Law::Linearizable, |system, state| system.holds(state, Law::Linearizable)),
            always(Law::Asserts, |system, state| system.holds(state, Law::Asserts)),
        ]
    }

    fn within_boundary(&self, state: &State<R>) -> bool {
        let known = |epoch: u64| state.sites.iter().all(|site| site.view.epoch.0 <= epoch);
        self.bounds.epochs.is_none_or(known)
    }
}
