//! A state of the whole system, and the actions that lead from one to the next.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use contract::{NodeId, Replica, RequestId, View};

use crate::bounds::{Bounds, NodeRequest};
use crate::clients::ClientHistory;
use crate::invariants::{AcceptorState, LeaderAndCommitHistory, NodeLog, Violation};
use crate::network::{HashedArc, Network, fingerprint};
use crate::node::{Node, NodeInput, NodeOutput};
use crate::reduction::InvisibleInputs;

/// A node, with values derived from it.
#[derive(Debug)]
pub(crate) struct NodeState<R: Replica> {
    pub(crate) node: Node<R>,
    pub(crate) fingerprint: u64,
    pub(crate) view: View,
    pub(crate) log: NodeLog,
    pub(crate) acceptor: AcceptorState,
}

impl<R: Replica> NodeState<R> {
    pub(crate) fn new(node: Node<R>) -> Self {
        let (log, acceptor) = (NodeLog::of(node.records()), AcceptorState::of(node.records()));
        Self { fingerprint: fingerprint(&node), view: node.view(), log, acceptor, node }
    }
}

impl<R: Replica> PartialEq for NodeState<R> {
    fn eq(&self, other: &Self) -> bool {
        self.fingerprint == other.fingerprint && self.node == other.node
    }
}

impl<R: Replica> Hash for NodeState<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.fingerprint);
    }
}

/// The result of an input to a node.
#[derive(Debug)]
pub(crate) struct NodeTransition<R: Replica> {
    /// The node afterwards.
    pub(crate) node_state: Arc<NodeState<R>>,
    /// Whether the node is unchanged, and neither sent nor answered anything.
    pub(crate) idle: bool,
    /// Whether the input changed only the node's memory (`reduction.rs`).
    pub(crate) is_invisible: bool,
    /// Whether its journal changed.
    pub(crate) wrote: bool,
    /// The node's output, or the assertion that failed.
    pub(crate) out: Result<NodeOutput<R>, Violation>,
}

/// The unused part of the bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RemainingActionCounts {
    pub(crate) timers: u8,
    pub(crate) crashes: u8,
    pub(crate) overtakes: u8,
    pub(crate) duplicates: u8,
    pub(crate) disconnects: u8,
    pub(crate) flushes: u8,
    pub(crate) retries: u8,
}

impl RemainingActionCounts {
    pub(crate) fn of(bounds: &Bounds) -> Self {
        let Bounds { timers, crashes, overtakes, duplicates, disconnects, flushes, retries, .. } = *bounds;
        Self { timers, crashes, overtakes, duplicates, disconnects, flushes, retries }
    }
}

/// A state of the system. Equality ignores its depth.
#[derive(Clone)]
pub(crate) struct SystemState<R: Replica> {
    pub(crate) nodes: Vec<Arc<NodeState<R>>>,
    pub(crate) network: Network<R::Message>,
    pub(crate) clients: HashedArc<ClientHistory>,
    pub(crate) remaining: RemainingActionCounts,
    /// How many nodes have taken a step.
    pub(crate) active_nodes: u16,
    pub(crate) history: HashedArc<LeaderAndCommitHistory>,
    pub(crate) broken: Option<Violation>,
    /// Pending invisible inputs. While there are any, no other node takes a step.
    pub(crate) invisible: Option<Arc<InvisibleInputs<R>>>,
    pub(crate) depth: u16,
}

impl<R: Replica> SystemState<R> {
    /// Whether the states differ, ignoring the unused bounds and pending invisible inputs.
    pub(crate) fn differs(&self, other: &Self) -> bool {
        let same = |one: &Arc<NodeState<R>>, two: &Arc<NodeState<R>>| one.fingerprint == two.fingerprint;
        let nodes = self.nodes.iter().zip(&other.nodes).all(|(one, two)| same(one, two));
        !(nodes
            && self.network == other.network
            && self.clients == other.clients
            && self.history == other.history
            && self.broken == other.broken)
    }
}

impl<R: Replica> PartialEq for SystemState<R> {
    fn eq(&self, other: &Self) -> bool {
        (self.remaining, self.active_nodes, &self.invisible)
            == (other.remaining, other.active_nodes, &other.invisible)
            && !self.differs(other)
    }
}

impl<R: Replica> Hash for SystemState<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.nodes.iter().for_each(|node_state| node_state.hash(state));
        self.network.hash(state);
        self.clients.hash(state);
        self.remaining.hash(state);
        self.active_nodes.hash(state);
        self.history.hash(state);
        self.broken.hash(state);
        self.invisible.hash(state);
    }
}

/// The text shown to a user who browses states.
impl<R: Replica> fmt::Debug for SystemState<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(broken) = &self.broken {
            writeln!(f, "BROKEN {broken}")?;
        }
        for (number, node_state) in (1..).zip(&self.nodes) {
            writeln!(f, "{} {}", NodeId(number), node_state.view)?;
            writeln!(f, "{:#?}", node_state.node)?;
        }
        writeln!(f, "under way {:#?}", self.network)?;
        writeln!(f, "clients {:#?}", self.clients.value)?;
        write!(f, "left {:?}", self.remaining)
    }
}

/// A transition of the system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action<R: Replica> {
    /// A message arrives. It may also stay in flight, to arrive again.
    Deliver { index: usize, from: NodeId, to: NodeId, message: HashedArc<R::Message>, stays: bool },
    /// A node learns that a connection has ended, perhaps before all its messages have arrived.
    Hangup { index: Option<usize>, from: NodeId, to: NodeId },
    /// A connection breaks.
    Disconnect { one: NodeId, other: NodeId },
    /// A timer fires.
    Fire { node: NodeId, timer: R::Timer },
    /// The oldest write is durable.
    Written { node: NodeId },
    /// The service completes its oldest job.
    Worked { node: NodeId },
    /// The service's state becomes durable.
    Flushed { node: NodeId },
    /// A node crashes and restarts.
    Crash { node: NodeId },
    /// A client or an operator asks a node; `again` if another was asked before.
    Ask { id: RequestId, request: NodeRequest, node: NodeId, again: bool },
}

impl<R: Replica> Action<R> {
    /// Whether the action completes or loses a write in flight.
    pub(crate) fn ends_write(&self) -> bool {
        matches!(self, Self::Written { .. } | Self::Crash { .. })
    }

    /// The action as an input to its node.
    pub(crate) fn input(&self) -> Option<NodeInput<R>> {
        Some(match self {
            Self::Deliver { from, message, .. } => NodeInput::Message(*from, message.clone()),
            Self::Hangup { from, .. } => NodeInput::Disconnect(*from),
            Self::Disconnect { .. } => return None,
            Self::Fire { timer, .. } => NodeInput::Timer(*timer),
            Self::Written { .. } => NodeInput::Written,
            Self::Worked { .. } => NodeInput::Worked,
            Self::Flushed { .. } => NodeInput::Flushed,
            Self::Crash { .. } => NodeInput::Restart,
            Self::Ask { id, .. } => NodeInput::Request(*id),
        })
    }

    /// The node that takes the action; `None` if a connection breaks.
    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Self::Deliver { to: node, .. }
            | Self::Hangup { to: node, .. }
            | Self::Fire { node, .. }
            | Self::Written { node }
            | Self::Worked { node }
            | Self::Flushed { node }
            | Self::Crash { node }
            | Self::Ask { node, .. } => Some(*node),
            Self::Disconnect { .. } => None,
        }
    }
}

impl<R: Replica> fmt::Display for Action<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deliver { from, to, message, stays, .. } => {
                let copy = if *stays { " a copy of" } else { "" };
                write!(f, "{to} < {from}{copy} {}", message.value)
            }
            Self::Hangup { index: Some(_), from, to } => write!(f, "{to} < {from} end of the connection"),
            Self::Hangup { index: None, from, to } => {
                write!(f, "{to} < {from} end of the connection, before all that was sent")
            }
            Self::Disconnect { one, other } => write!(f, "the connection of {one} and {other} breaks"),
            Self::Fire { node, timer } => write!(f, "{node} timer {timer:?}"),
            Self::Written { node } => write!(f, "{node} oldest write done"),
            Self::Worked { node } => write!(f, "{node} service at work"),
            Self::Flushed { node } => write!(f, "{node} service flushed"),
            Self::Crash { node } => write!(f, "{node} crashes and restarts"),
            Self::Ask { id, request, node, again } => {
                match request {
                    NodeRequest::Client(_) => write!(f, "{node} < c{} {request}", id.0)?,
                    NodeRequest::Operator(_) => write!(f, "{node} < operator {request}")?,
                }
                f.write_str(if *again { " again" } else { "" })
            }
        }
    }
}
