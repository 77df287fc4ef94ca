//! Chain replication on the small trait (van Renesse and Schneider, OSDI 2004).
//!
//! A write enters at the head and passes down the chain. The tail commits it, and serves all reads.
//!
//! It deviates from the paper in four ways:
//!
//! - The chain is fixed, in the order of the nodes' ids. Writes stop while any node is down.
//! - A node forwards an entry only once that is durable. So its log always extends its successor's, even after a crash.
//! - The head answers a write, once the tail's acknowledgement has passed up the chain.
//! - Each start of the head opens an epoch with an empty entry. The head leads once that entry is acknowledged.
//!   Otherwise a new entry could get the mark of one that the crash has lost.

use std::cell::Cell;
use std::time::Duration;

use seedbed::contract::{
    Channel, Cluster, Entry, Epoch, FailureModel, Index, Mark, NodeId, Payload, Rejection, RequestId, Role,
};
use seedbed::host::small::{Adapted, Out, Protocol, serialized_size};
use seedbed::testbed::registry;
use serde::Serialize;

/// A node forwards its uncommitted entries again if none was committed for this long.
const RESEND_AFTER: Duration = Duration::from_millis(200);
/// The most entries in one message.
const BATCH: usize = 64;

pub(crate) type Sizing = fn(&Message) -> usize;

thread_local! {
    /// The wire size of a message. A test of false sizes replaces it.
    pub(crate) static SIZING: Cell<Sizing> = const { Cell::new(serialized_size) };
}

/// The registry entry, named `chain`.
pub(crate) fn protocol() -> registry::Protocol {
    registry::protocol::<Adapted<Chain>>("a fixed chain: writes at the head, reads at the tail")
}

#[derive(Clone, Debug)]
struct Chain {
    head: NodeId,
    tail: NodeId,
    predecessor: Option<NodeId>,
    successor: Option<NodeId>,
    /// The epoch of the log's last entry.
    epoch: Epoch,
    /// On the head, the index of the entry that opens its epoch.
    opening: Option<Index>,
    /// The last index sent to the successor.
    forwarded: Index,
    /// The last index that the tail is known to hold.
    acknowledged: Index,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) enum Message {
    /// Consecutive entries, on their way to the tail.
    Forward(Vec<Entry>),
    /// The tail holds all entries up to this index.
    Acknowledge(Index),
}

impl Protocol for Chain {
    const NAME: &'static str = "chain";
    const CHANNEL: Channel = Channel::Stream;
    const FAILURES: FailureModel = FailureModel { stable_storage: true, tolerated_percent: 0 };
    const READS_AT_FOLLOWERS: bool = true;
    type Options = ();
    type Message = Message;
    type Timer = ();
    type State = ();

    fn start(cluster: &Cluster<()>, (): (), out: &mut Out<Self>) -> Self {
        let members = || cluster.founders.all();
        let head = members().min().expect("a chain has a node");
        let mut opening = None;
        if cluster.me == head {
            let mark = out.add(out.log().last().epoch.next(), Payload::Noop);
            opening = Some(mark.index);
        }
        let mut chain = Self {
            head,
            tail: members().max().expect("a chain has a node"),
            predecessor: members().filter(|node| *node < cluster.me).max(),
            successor: members().filter(|node| *node > cluster.me).min(),
            epoch: out.log().last().epoch,
            opening,
            forwarded: out.committed(),
            acknowledged: out.committed(),
        };
        // A restarted tail must commit its whole log before it serves a read: it may have acknowledged all of it.
        chain.pass_on(out);
        chain
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out<Self>) {
        match message {
            Message::Forward(entries) => {
                let next = out.log().last().index.next();
                if entries[0].mark.index > next {
                    return; // Earlier entries were lost. The predecessor will send all of them again.
                }
                if entries[0].mark.index < next {
                    // The predecessor repeats itself, so it may have missed an acknowledgement.
                    out.send(from, Message::Acknowledge(self.acknowledged));
                }
                out.append(entries);
                self.epoch = out.log().last().epoch;
                self.pass_on(out);
            }
            Message::Acknowledge(upto) if upto > self.acknowledged => self.acknowledge(upto, out),
            Message::Acknowledge(_) => {}
        }
    }

    fn on_timer(&mut self, (): (), out: &mut Out<Self>) {
        self.forwarded = self.acknowledged;
        self.pass_on(out);
    }

    fn propose(&mut self, payload: Payload, out: &mut Out<Self>) -> Result<Mark, Rejection> {
        let mark = out.add(self.epoch, payload);
        self.pass_on(out);
        Ok(mark)
    }

    fn read(&mut self, request: RequestId, out: &mut Out<Self>) {
        match self.successor {
            // No node commits an entry before the tail does.
            None => out.serve_read(request, out.committed()),
            Some(_) => out.refuse(request, Rejection::NotLeader { leader: Some(self.tail) }),
        }
    }

    fn role(&self) -> Role {
        match self.opening {
            None => Role::Follower,
            Some(opening) if self.acknowledged < opening => Role::Candidate,
            Some(_) => Role::Leader,
        }
    }

    fn epoch(&self) -> Epoch {
        self.epoch
    }

    fn leader(&self) -> Option<NodeId> {
        (self.role() != Role::Candidate).then_some(self.head)
    }

    fn wire_size(message: &Message) -> usize {
        SIZING.get()(message)
    }
}

impl Chain {
    /// Forwards the log's new entries. The tail acknowledges them instead.
    fn pass_on(&mut self, out: &mut Out<Self>) {
        let last = out.log().last().index;
        if last <= self.forwarded {
            return;
        }
        let Some(successor) = self.successor else { return self.acknowledge(last, out) };
        // If older entries are in flight, the timer already runs for them.
        if self.forwarded == self.acknowledged {
            out.set_timer((), RESEND_AFTER..=RESEND_AFTER);
        }
        let entries = out.log().entries_behind(self.forwarded).to_vec();
        for batch in entries.chunks(BATCH) {
            out.send(successor, Message::Forward(batch.to_vec()));
        }
        self.forwarded = last;
    }

    /// Commits the entries that the tail holds, and tells the predecessor.
    fn acknowledge(&mut self, upto: Index, out: &mut Out<Self>) {
        self.acknowledged = upto;
        self.forwarded = self.forwarded.max(upto);
        out.commit(upto);
        if self.acknowledged < self.forwarded {
            out.set_timer((), RESEND_AFTER..=RESEND_AFTER);
        } else {
            out.cancel_timer(());
        }
        let Some(predecessor) = self.predecessor else { return };
        // Only the tail vouches for a write of its own.
        let send = if self.successor.is_none() { Out::send } else { Out::send_at_once };
        send(out, predecessor, Message::Acknowledge(upto));
    }
}
