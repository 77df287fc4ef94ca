//! ZAB. `LAB.md` lists the stages. The names follow §4 of the paper.
//!
//! The history is a `Log`. An entry's `term` is the epoch of its proposal, and its index stands for the counter.

use std::io;

use serde::{Deserialize, Serialize};

use crate::log::{Entry, Log};
use crate::net::{Net, NodeId, Request};
use crate::report::View;
use crate::service::Service;

/// Add fields and messages as you like.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Message {
    /// A prospective leader asks for the followers' accepted epochs. The paper leaves the election to an oracle.
    Discover,
    CurrentEpoch {
        accepted_epoch: u64,
    },
    NewEpoch {
        epoch: u64,
    },
    AckEpoch {
        epoch: u64,
        current_epoch: u64,
        history: Log,
    },
    NewLeader {
        epoch: u64,
        history: Log,
    },
    Propose {
        epoch: u64,
        index: u64,
        entry: Entry,
    },
    /// The follower has the leader's history up to `index`. It answers `NewLeader`, `Propose` and `Commit`.
    Ack {
        epoch: u64,
        index: u64,
    },
    /// It is also the heartbeat.
    Commit {
        epoch: u64,
        index: u64,
    },
}

#[derive(Default)]
pub struct Replica {
    /// The epoch of the last `NewEpoch` that it has acknowledged: `f.p` in the paper.
    accepted_epoch: u64,
    /// The epoch of the last `NewLeader` that it has acknowledged: `f.a` in the paper.
    current_epoch: u64,
    history: Log,
    /// This node itself once a quorum has acknowledged its `NewLeader`.
    leader: Option<NodeId>,
    commit: u64,
    applied: u64,
    service: Service,
    // Stage `discovery`: add the timer, the phase, and the answers that a prospective leader has collected.
}

impl Replica {
    pub fn start(net: &Net) -> io::Result<Self> {
        // Stage `persistence`: load what `persist` has saved, if there is a file.
        Ok(Self::default())
    }

    /// The grader checks ZAB's invariants on this view, after each event.
    pub fn view(&self) -> View<'_> {
        View { term: self.current_epoch, leader: self.leader, log: &self.history, commit: self.commit }
    }

    pub fn on_tick(&mut self, net: &mut Net) -> io::Result<()> {
        // Stage `synchronisation`: send `NewLeader` again to a follower that has missed it, or has missed a proposal.
        todo!(
            "stage discovery: the leader sends heartbeats; a node that hears none for 10 to 20 ticks sends `Discover`"
        )
    }

    pub fn on_message(&mut self, from: NodeId, message: Message, net: &mut Net) -> io::Result<()> {
        // Stage `discovery`: handle the messages up to `NewLeader` and its `Ack`. Acknowledge each new epoch only once.
        // Stage `broadcast`: handle `Propose`, `Ack` and `Commit`. Pass committed requests to `service.apply`.
        //     The leader gives each result to `net.answer`.
        // Stage `synchronisation`: adopt the best history of the quorum. A late `NewLeader` must not shorten a history
        //     of the same epoch.
        todo!("stage discovery: handle the message")
    }

    pub fn on_request(&mut self, request: Request, net: &mut Net) -> io::Result<()> {
        // A `get` goes through the history too. That is the simplest way to make it linearizable.
        todo!(
            "stage broadcast: the leader appends an entry and proposes it; any other node calls `net.refuse`"
        )
    }

    /// Call this after a change of an epoch or of the history, before the handler returns.
    fn persist(&self) -> io::Result<()> {
        // Stage `persistence`: write all three to a new temporary file, sync it, rename it, and sync the folder.
        //     Remove a leftover temporary file first.
        Ok(())
    }
}
