//! Reads without a write (Raft, dissertation §6.4): a quorum confirms that it is still in the leader's epoch.
//!
//! No later leader can have been elected before such a read arrived, since one of that quorum would have voted for it.
//! An answer counts for all earlier reads too, so the next read makes up for a lost message.

use std::collections::{BTreeMap, VecDeque};

use contract::{Epoch, Index, NodeId, Rejection, RequestId};

use super::{Message, Out, Protocol};

/// A leader's epoch, and the number of reads that it had received.
type ReadConfirmationRound = (Epoch, u64);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct ReadConfirmations {
    reads: u64,
    /// In order of arrival, with the index at which each may be served.
    waiting: VecDeque<(ReadConfirmationRound, RequestId, Index)>,
    /// The latest round that each member has confirmed.
    confirmed: BTreeMap<NodeId, ReadConfirmationRound>,
}

impl<P: Protocol> Out<P> {
    /// The index at which the leader of `epoch` may serve a read that arrives now.
    pub fn read_index(&self, epoch: Epoch) -> Index {
        // A new leader's commit index may be stale until it commits an entry of its own epoch. Until then, use the
        // log's last index, which covers every committed entry.
        let committed = self.log().mark_at(self.adapter.reported_commit).filter(|mark| mark.epoch == epoch);
        committed.unwrap_or(self.log().last()).index
    }

    /// Serves a read once a quorum has confirmed that it is still in `epoch`, or refuses it if this node stops leading
    /// first.
    ///
    /// This is correct if a quorum enters an epoch before any node leads it, and a restart ends a leader's epoch.
    pub fn confirm_read(&mut self, request: RequestId, epoch: Epoch) {
        let (me, index) = (self.adapter.me, self.read_index(epoch));
        self.adapter.confirmations.reads += 1;
        let round = self.adapter.confirmations.reads;
        self.adapter.confirmations.waiting.push_back(((epoch, round), request, index));
        for peer in self.adapter.founders.voters.iter().filter(|voter| **voter != me) {
            self.fx.send(*peer, Message::Confirm { epoch, round }, None);
        }
        self.on_confirmed(me, (epoch, round));
    }

    pub(super) fn on_confirmed(&mut self, from: NodeId, round: ReadConfirmationRound) {
        let latest = self.adapter.confirmations.confirmed.entry(from).or_default();
        *latest = round.max(*latest);
        loop {
            let ReadConfirmations { waiting, confirmed, .. } = &mut self.adapter.confirmations;
            let has_quorum = |(epoch, read): ReadConfirmationRound| {
                let follows =
                    |node| confirmed.get(&node).is_some_and(|latest| latest.0 == epoch && latest.1 >= read);
                self.adapter.founders.is_quorum(follows)
            };
            let Some((_, request, index)) = waiting.pop_front_if(|(round, ..)| has_quorum(*round)) else {
                return;
            };
            self.serve_read(request, index);
        }
    }

    /// Refuses all unconfirmed reads, because this node no longer leads.
    pub(super) fn refuse_unconfirmed(&mut self, reason: Rejection) {
        while let Some((_, request, _)) = self.adapter.confirmations.waiting.pop_front() {
            self.refuse(request, reason);
        }
    }
}
