//! A state of the whole system, and the actions that lead from one to the next.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use contract::{NodeId, Replica, RequestId, View};

use crate::bounds::{Bounds, Request};
use crate::clients::Clients;
use crate::laws::{Acceptor, Broken, Log, Past};
use crate::network::{Network, Printed, print};
use crate::node::{Input, Node, Output};
use crate::reduction::Invisible;

/// A node, with values derived from it.
#[derive(Debug)]
pub(crate) struct Site<R: Replica> {
    pub(crate) node: Node<R>,
    pub(crate) print: u64,
    pub(crate) view: View,
    pub(crate) log: Log,
    pub(crate) acceptor: Acceptor,
}

impl<R: Replica> Site<R> {
    pub(crate) fn new(node: Node<R>) -> Self {
        let (log, acceptor) = (Log::of(node.records()), Acceptor::of(node.records()));
        Self { print: print(&node), view: node.view(), log, acceptor, node }
    }
}

impl<R: Replica> PartialEq for Site<R> {
    fn eq(&self, other: &Self) -> bool {
        self.print == other.print && self.node == other.node
    }
}

impl<R: Replica> Hash for Site<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.print);
    }
}

/// The result of an input to a node.
#[derive(Debug)]
pub(crate) struct Outcome<R: Replica> {
    /// The node afterwards.
    pub(crate) site: Arc<Site<R>>,
    /// Whether the node is unchanged, and neither sent nor answered anything.
    pub(crate) idle: bool,
    /// Whether only the node itself can tell that anything happened.
    pub(crate) is_invisible: bool,
    /// Whether its journal changed.
    pub(crate) wrote: bool,
    /// The node's output, or the assertion that failed.
    pub(crate) out: Result<Output<R>, Broken>,
}

/// The unused part of the bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Left {
    pub(crate) timers: u8,
    pub(crate) crashes: u8,
    pub(crate) overtakes: u8,
    pub(crate) duplicates: u8,
    pub(crate) disconnects: u8,
    pub(crate) flushes: u8,
    pub(crate) retries: u8,
}

impl Left {
    pub(crate) fn of(bounds: &Bounds) -> Self {
        let Bounds { timers, crashes, overtakes, duplicates, disconnects, flushes, retries, .. } = *bounds;
        Self { timers, crashes, overtakes, duplicates, disconnects, flushes, retries }
    }
}

/// A state of the system. Equality ignores its depth.
#[derive(Clone)]
pub(crate) struct State<R: Replica> {
    pub(crate) sites: Vec<Arc<Site<R>>>,
    pub(crate) network: Network<R::Message>,
    pub(crate) clients: Printed<Clients>,
    pub(crate) left: Left,
    /// How many nodes have taken a step.
    pub(crate) awake: u16,
    pub(crate) past: Printed<Past>,
    pub(crate) broken: Option<Broken>,
    /// Pending invisible inputs. While there are any, no other node takes a step.
    pub(crate) invisible: Option<Arc<Invisible<R>>>,
    pub(crate) depth: u16,
}

impl<R: Replica> State<R> {
    /// Whether the states differ, ignoring the unused bounds and pending invisible inputs.
    pub(crate) fn differs(&self, other: &Self) -> bool {
        let same = |one: &Arc<Site<R>>, two: &Arc<Site<R>>| one.print == two.print;
        let sites = self.sites.iter().zip(&other.sites).all(|(one, two)| same(one, two));
        !(sites
            && self.network == other.network
            && self.clients == other.clients
            && self.past == other.past
            && self.broken == other.broken)
    }
}

impl<R: Replica> PartialEq for State<R> {
    fn eq(&self, other: &Self) -> bool {
        (self.left, self.awake, &self.invisible) == (other.left, other.awake, &other.invisible)
            && !self.differs(other)
    }
}

impl<R: Replica> Hash for State<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.sites.iter().for_each(|site| site.hash(state));
        self.network.hash(state);
        self.clients.hash(state);
        self.left.hash(state);
        self.awake.hash(state);
        self.past.hash(state);
        self.broken.hash(state);
        self.invisible.hash(state);
    }
}

/// The text shown to a user who browses states.
impl<R: Replica> fmt::Debug for State<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(broken) = &self.broken {
            writeln!(f, "BROKEN {broken}")?;
        }
        for (number, site) in (1..).zip(&self.sites) {
            writeln!(f, "{} {}", NodeId(number), site.view)?;
            writeln!(f, "{:#?}", site.node)?;
        }
        writeln!(f, "under way {:#?}", self.network)?;
        writeln!(f, "clients {:#?}", self.clients.value)?;
        write!(f, "left {:?}", self.left)
    }
}

/// A transition of the system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action<R: Replica> {
    /// A message arrives. It may also stay in flight, to arrive again.
    Deliver { place: usize, from: NodeId, to: NodeId, message: Printed<R::Message>, stays: bool },
    /// A node learns that a connection has ended, perhaps before all its messages have arrived.
    Hangup { place: Option<usize>, from: NodeId, to: NodeId },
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
    Ask { id: RequestId, request: Request, node: NodeId, again: bool },
}

impl<R: Replica> Action<R> {
    /// Whether the action completes or loses a write in flight.
    pub(crate) fn is_of_writes(&self) -> bool {
        matches!(self, Self::Written { .. } | Self::Crash { .. })
    }

    /// The action as an input to its node.
    pub(crate) fn input(&self) -> Option<Input<R>> {
        Some(match self {
            Self::Deliver { from, message, .. } => Input::Message(*from, message.clone()),
            Self::Hangup { from, .. } => Input::Disconnect(*from),
            Self::Disconnect { .. } => return None,
            Self::Fire { timer, .. } => Input::Timer(*timer),
            Self::Written { .. } => Input::Written,
            Self::Worked { .. } => Input::Worked,
            Self::Flushed { .. } => Input::Flushed,
            Self::Crash { .. } => Input::Restart,
            Self::Ask { id, .. } => Input::Request(*id),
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
            Self::Hangup { place: Some(_), from, to } => write!(f, "{to} < {from} end of the connection"),
            Self::Hangup { place: None, from, to } => {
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
                    Request::Client(_) => write!(f, "{node} < c{} {request}", id.0)?,
                    Request::Operator(_) => write!(f, "{node} < operator {request}")?,
                }
                f.write_str(if *again { " again" } else { "" })
            }
        }
    }
}
