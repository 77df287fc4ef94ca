//! What nodes report about their state and their log. Reporting is optional, and changes no event of a run.

use std::any::Any;
use std::fmt;
use std::hash::{BuildHasher as _, Hash};
use std::rc::Rc;

use contract::{Command, Entry, Epoch, Index, Mark, Membership, NodeId, Payload, Time};

use crate::collections::FixedState;
use crate::machine::{Node, Shared};

/// A value that a node can [publish](Node::publish).
pub trait State: Any + fmt::Debug {
    /// Whether another state has the same type and value.
    fn equals(&self, other: &dyn State) -> bool;
}

impl<S: PartialEq + fmt::Debug + 'static> State for S {
    fn equals(&self, other: &dyn State) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }
}

/// One report of a node.
#[derive(Debug)]
#[non_exhaustive]
pub enum NodeReport {
    /// See [`Node::publish`].
    Published(Rc<dyn State>),
    /// See [`Node::appended`] and [`Node::members`].
    Appended(Entry),
    /// See [`Node::committed`].
    Committed(Mark),
    /// The hash of the state at an index: see [`Node::applied`].
    Applied(Index, u64),
}

/// Receives the reports of all nodes.
pub type ReportListener = Rc<dyn Fn(NodeId, NodeReport)>;

impl Shared {
    /// Sets the listener for the reports of nodes.
    pub fn on_report(&self, listener: Option<ReportListener>) {
        self.reports.set(listener);
    }
}

#[track_caller]
fn mark(index: u64, term: u64) -> Mark {
    assert!(index > 0, "a log's first index is 1: add 1 to the indices of a log that starts at 0");
    Mark { epoch: Epoch(term), index: Index(index) }
}

/// These methods have no effect on a client.
impl Node {
    /// Shows this node's state to the test's properties. It replaces the node's earlier state of the same type, and lasts
    /// until the node goes down.
    pub fn publish<S: PartialEq + fmt::Debug + 'static>(&self, state: S) {
        self.send_report(NodeReport::Published(Rc::new(state)));
    }

    /// Reports that an entry is durable in this node's log. It replaces the entries from its index on, unless the log
    /// holds it already. Call this before the node acknowledges the entry.
    ///
    /// # Panics
    /// If `index` is 0.
    #[track_caller]
    pub fn appended(&self, index: u64, term: u64, content: impl Hash) {
        let data = FixedState::default().hash_one(content).to_be_bytes()[..].into();
        let payload = Payload::Command(Command { proposed_at: Time::ZERO, data });
        self.send_report(NodeReport::Appended(Entry { mark: mark(index, term), payload }));
    }

    /// Like [`Node::appended`], for an entry that changes the voters. They count from now on, as in Raft. `outgoing` has
    /// the old voters during joint consensus, and is empty otherwise. Without such an entry, all nodes vote.
    ///
    /// # Panics
    /// If `index` is 0, or no node has one of the numbers.
    #[track_caller]
    pub fn members(&self, index: u64, term: u64, voters: &[u16], outgoing: &[u16]) {
        let stranger = voters.iter().chain(outgoing).find(|number| !(1..=self.nodes()).contains(number));
        assert!(stranger.is_none(), "a voter must be a node from 1 to {}, not {stranger:?}", self.nodes());
        let [voters, outgoing] = [voters, outgoing].map(|set| set.iter().copied().map(NodeId).collect());
        let payload = Payload::Membership(Membership { voters, outgoing, ..Membership::default() });
        self.send_report(NodeReport::Appended(Entry { mark: mark(index, term), payload }));
    }

    /// Reports that this node takes an entry, and all before it, as committed. `term` is the entry's term. Also call it
    /// for the last entry of a snapshot that the node installs.
    ///
    /// # Panics
    /// If `index` is 0.
    #[track_caller]
    pub fn committed(&self, index: u64, term: u64) {
        self.send_report(NodeReport::Committed(mark(index, term)));
    }

    /// Reports this node's replicated state after the entry at `index`. All nodes must have the same state there.
    pub fn applied(&self, index: u64, state: impl Hash) {
        self.send_report(NodeReport::Applied(Index(index), FixedState::default().hash_one(state)));
    }

    fn send_report(&self, report: NodeReport) {
        if let Some((node, listener)) = self.id().zip(self.0.shared.reports.get()) {
            listener(node, report);
        }
    }
}
