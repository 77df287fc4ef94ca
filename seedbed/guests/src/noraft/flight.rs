//! Tracks the entries in flight to each follower, so that none is sent twice within a heartbeat interval.
//!
//! The crate leaves this to its user, as "only an optimization" ([`noraft::Action::SendMessage`]). Its
//! `Node::handle_append_entries_reply` answers each reply of a lagging follower with all missing entries, including
//! those in flight. It recognises a duplicate reply only if the follower has sent a newer one since. This is safe but
//! costly, as `trim-in-flight = false` shows:
//!
//! - When entries arrive faster than replies, each is sent many times. `seedbed/guests/scenarios/noraft/pipelining.toml` has
//!   three nodes, 10 ms each way, 200 writes a second and a reliable network. A write costs 125 messages between
//!   servers without trimming, and fewer than 8 with it.
//! - Duplicates multiply: a duplicated append gets two replies, and each reply is answered. If half of all messages are
//!   duplicated, a round trip turns one message into 2.25. Seed 17 of `swarm.toml` takes 95 990 messages without
//!   trimming, and 18 383 with it.

use std::collections::BTreeMap;

use contract::{Mark, NodeId};
use host::small::Out;
use noraft::LogEntries;

use super::{Noraft, Timer, convert};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct InFlightAppends {
    /// The end of the contiguous log prefix sent to each follower.
    sent: BTreeMap<NodeId, Mark>,
    /// The position of the last empty append that probed where each follower's log diverges.
    probed: BTreeMap<NodeId, Mark>,
    /// Whether the timer that clears this state is armed.
    armed: bool,
}

impl Noraft {
    /// Records that new entries are sent to all followers.
    pub(super) fn note_broadcast(&mut self, entries: &LogEntries) {
        let (prev, last) = (convert::mark(entries.prev_position()), convert::mark(entries.last_position()));
        for sent in self.flight.sent.values_mut().filter(|sent| **sent == prev) {
            *sent = last;
        }
    }

    /// Returns the part of `entries` that is not yet in flight to `to`, cut to the size of one append.
    pub(super) fn trim(&mut self, to: NodeId, mut entries: LogEntries) -> Option<LogEntries> {
        let most = self.cluster.options.max_append_entries;
        if !self.cluster.options.trim_in_flight {
            entries.truncate(most);
            return Some(entries);
        }
        let prev = convert::mark(entries.prev_position());
        if entries.is_empty() {
            return (self.flight.probed.insert(to, prev) != Some(prev)).then_some(entries);
        }
        let sent = self.flight.sent.get(&to).filter(|sent| sent.index > prev.index);
        if let Some(rest) = sent.and_then(|sent| entries.since(convert::position(*sent))) {
            entries = rest;
        }
        entries.truncate(most);
        self.flight.sent.insert(to, convert::mark(entries.last_position()));
        (!entries.is_empty()).then_some(entries)
    }

    /// Arms the leader's retransmission timer.
    pub(super) fn watch_flight(&mut self, out: &mut Out<Self>) {
        if self.node.role().is_leader() && self.cluster.options.trim_in_flight && !self.flight.armed {
            self.flight.armed = true;
            out.set_timer(Timer::Flight, self.timeout());
        }
    }
}
