//! Exhaustive exploration: runs the real replicas through every order of events, and so visits every state reachable
//! within bounds.
//!
//! # The model
//!
//! [`Replica`]s are pure state machines, so a whole system is a value (`state.rs`). It holds each node's replica and
//! host (`node.rs`), the messages in flight (`network.rs`), the client history (`clients.rs`) and the unused part of
//! the [`Bounds`]. An action (`actions.rs`) leads from one state to the next: a message arrives, a timer fires, a write
//! becomes durable, a node crashes and restarts from its durable state, or a client or operator makes a request.
//! stateright searches the resulting graph (`search.rs`); `model.rs` is the adapter.
//!
//! *Time* is not modelled: armed timers may fire at any moment and in any order. Anything that relies on clock rates,
//! such as a lease read, is therefore reported as broken. Disks are slow and lose writes in flight at a crash. They
//! never refuse, tear or corrupt a write, and a purge removes as much as it may. The service is the simulation's, on a
//! store that is a value (`service.rs`).
//!
//! The *invariants* (`invariants.rs`) are those of the monitors, plus linearizability of the client history. Every
//! transition is checked. The history that the invariants need is part of the state. A state that breaks an invariant
//! has no successors.
//!
//! # What is left out, and why nothing is lost
//!
//! Each rule prunes only states or actions that add no behaviour. All invariants are safety properties, so a state can be
//! skipped if another allows all its behaviours (*dominates* it).
//!
//! 1. *No datagram is ever lost.* A lost datagram is one that never arrives. The state with it still in flight
//!    dominates the state without it.
//! 2. *A datagram that changes nothing does not arrive.* It stays in flight, by the same argument.
//! 3. *A crashed node restarts at once.* Being down is the same as taking no steps. Datagrams to the node arrive later
//!    or never. Stream messages to it are lost at the crash.
//! 4. *No write in flight survives a crash.* A surviving write is equivalent to one that became durable before the
//!    crash, and whose dependent messages never arrive.
//! 5. *Requests and answers travel instantly.* A delay would only widen the interval in which an operation may take
//!    effect. A refused request counts as never made.
//! 6. *Clients of the same kind start in numerical order.* Their names and values mean nothing to the protocol.
//! 7. *An action that only uses up a bound is skipped.* The state before it dominates the state after it.
//! 8. *A write that nothing may overtake is settled first.* Once [`Bounds::overtakes`] is used up, a node that waits
//!    for a write can only complete it or crash. Both actions are independent of other nodes' actions, because sending
//!    only adds messages in flight (a *persistent set*, Godefroid). So other interleavings need not be tried. A
//!    counterexample may grow by one action for each write that it did not need.
//! 9. *Steps that other nodes cannot see are delayed until they matter.* `reduction.rs` has the argument for this
//!    partial-order reduction.
//!
//! [`Bounds::symmetric`] is not one of these rules: it rests on the caller's claim that nodes are interchangeable. It
//! turns rule 9 off.
//!
//! # Where partial-order reduction helps
//!
//! The number of states grows with the number of orders of independent events: a second timer takes Raft from 6 700
//! states to over eleven million. Rule 8 tries only one order of independent steps, and rule 9 delays invisible ones.
//!
//! This helps where nodes collect messages without reacting. In Paxos with two proposers, those are the messages to
//! learners and the promises short of a quorum. That search completes in 4.6 million states; without the reduction it
//! is incomplete after 44 million.
//!
//! It saves nothing where the first answer decides, as a vote does among three servers, because that answer is visible.
//! Messages to different nodes are also still interleaved in every order.
//!
//! # What it costs
//!
//! A million system states are mostly combinations of a few thousand node states. So the outcome of an input to a node
//! is memoised (`memo.rs`), nodes are shared, and each part of a state is hashed once, when it is built. Visited states
//! are stored only as 64-bit hashes. In a search of 10⁸ states, the probability that a collision hides a state is about
//! 3 in 10 000.

mod actions;
mod bounds;
mod clients;
mod invariants;
mod memo;
mod model;
mod narration;
mod network;
mod node;
mod reduction;
mod search;
mod service;
mod stage;
mod state;
mod trace;
mod transition;

use std::net::SocketAddr;

use contract::Replica;
use stateright::Model;
use timeline::Timeline;

pub use bounds::{Bounds, Exploration, control, options};
pub use search::{Found, Order, Outcome, Progress, Running, Search};
pub use trace::{Ending, Followed, Step, Trace};

use model::SystemModel;
use protocols::any::{AnyOptions, AnyReplica};

/// A protocol that is ready to be explored.
pub trait Explored {
    /// Starts a search.
    fn search(self: Box<Self>, search: Search) -> Box<dyn Running>;
    /// Executes actions, given by their texts.
    fn follow(&self, actions: &[String]) -> Followed;
    /// Executes actions and returns their timeline. The default is an empty timeline.
    fn timeline(&self, _actions: &[String]) -> Timeline {
        Timeline::default()
    }
    /// Executes actions and describes each for people. The default gives the [steps](Step) as they are.
    fn narrate(&self, actions: &[String]) -> Vec<String> {
        self.follow(actions).steps.iter().map(Step::to_string).collect()
    }
    /// Serves stateright's Explorer at an address, for ever.
    fn serve(self: Box<Self>, addresses: &[SocketAddr]);
}

/// The model of a protocol within bounds, and the protocol's name.
struct ProtocolExplorer<R: Replica>(SystemModel<R>, String);

impl<R: Replica> Explored for ProtocolExplorer<R> {
    fn search(self: Box<Self>, search: Search) -> Box<dyn Running> {
        search::start(self.0, search)
    }

    fn follow(&self, actions: &[String]) -> Followed {
        trace::follow(&self.0, actions)
    }

    fn timeline(&self, actions: &[String]) -> Timeline {
        stage::timeline(&self.0, &self.1, actions)
    }

    fn narrate(&self, actions: &[String]) -> Vec<String> {
        narration::narrate(&self.0, actions)
    }

    fn serve(self: Box<Self>, addresses: &[SocketAddr]) {
        self.0.checker().serve(addresses);
    }
}

/// Prepares a protocol for exploration, with parsed options.
///
/// # Errors
/// If the bounds conflict, or need operations that the protocol does not serve.
pub fn ready<R: Replica>(
    exploration: &Exploration,
    options: R::Options,
) -> Result<Box<dyn Explored>, String> {
    let profile = R::profile(&options);
    let requests = exploration.bounds.requests(profile.operations, profile.channel)?;
    let bounds = exploration.bounds.clone();
    Ok(Box::new(ProtocolExplorer::<R>(
        SystemModel::new(options, exploration.bugs, bounds, requests),
        exploration.protocol.clone(),
    )))
}

/// Prepares a built-in protocol. The explorer is compiled once, here, for all of them.
///
/// # Errors
/// As [`ready`].
pub fn ready_built_in(exploration: &Exploration, options: AnyOptions) -> Result<Box<dyn Explored>, String> {
    ready::<AnyReplica>(exploration, options)
}
