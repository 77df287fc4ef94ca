//! The proposer: its Phase 1 results, and Phase 2 for many slots at once.
//!
//! One loop makes all proposals: adopted values, no-ops for gaps, clients' commands and membership changes. It pauses
//! while Phase 1 is incomplete, after an undecided membership, and at the end of the window.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use contract::{Effect, Effects, Entry, Index, Mark, NodeId, Payload, RequestId, Token};

use super::message::Message;
use super::operator::{LeaderTransfer, MembershipChange};
use super::read::{Lease, ReadQueue};
use super::record::Record;
use super::{Law, MultiPaxos, RoleState, bugs};
use crate::node_map::NodeMap;

/// The state of a replica that runs Phase 1 or leads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposer {
    /// The in-flight write of this replica's own promise.
    pub(super) promise: Option<Token>,
    /// Whether the previous leader asked it to stand.
    pub(super) by_leave: bool,
    /// The other acceptors' Phase 1 reports.
    pub(super) reports: BTreeMap<NodeId, Phase1ReplyProgress>,
    /// For each slot not yet proposed, the reported entry with the highest ballot.
    pub(super) adopted: BTreeMap<Index, Entry>,
    /// The last reported slot in which an earlier ballot may have decided a value.
    pub(super) inherited: Index,
    /// Whether Phase 1 has ever completed, making it the leader.
    pub(super) leads: bool,
    /// The consecutive proposed slots after the commit index.
    pub(super) open: VecDeque<InflightSlot>,
    /// Proposals waiting for a slot.
    pub(super) queue: VecDeque<(RequestId, Payload)>,
    /// The replicas that receive heartbeats.
    pub(super) peers: NodeMap<PeerProgress>,
    /// Those of `peers` that are not members, in order. They are joining, or were removed.
    pub(super) outsiders: Vec<NodeId>,
    pub(super) reads: ReadQueue,
    pub(super) lease: Lease,
    pub(super) change: Option<MembershipChange>,
    pub(super) transfer: Option<LeaderTransfer>,
}

/// The progress of an acceptor's Phase 1 report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Phase1ReplyProgress {
    /// The first slot not yet reported.
    pub(super) next: Index,
    /// Whether the report is complete.
    pub(super) done: bool,
}

/// A proposed slot that is undecided or follows an undecided slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct InflightSlot {
    /// The acceptors that have accepted it.
    acks: BTreeSet<NodeId>,
    /// This replica's in-flight write of the slot.
    written: Option<Token>,
    /// The slot was already open at the last heartbeat, so its messages may be lost.
    pub(super) is_old: bool,
}

/// A leader's view of another replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PeerProgress {
    /// The peer's commit index.
    pub(super) commit: Index,
    /// The latest read round that the peer has echoed.
    pub(super) round: u64,
    /// Whether the peer has answered since the last quorum check.
    pub(super) active: bool,
}

impl InflightSlot {
    pub(super) fn lacks(&self, acceptor: NodeId) -> bool {
        self.is_old && !self.acks.contains(&acceptor)
    }
}

impl PeerProgress {
    pub(super) fn heard(&mut self, commit: Index, round: u64) {
        self.active = true;
        self.commit = commit.max(self.commit);
        self.round = round.max(self.round);
    }
}

impl Proposer {
    pub(super) fn new(promise: Token, by_leave: bool) -> Self {
        Self {
            promise: Some(promise),
            by_leave,
            reports: BTreeMap::new(),
            adopted: BTreeMap::new(),
            leads: false,
            inherited: Index::ZERO,
            open: VecDeque::new(),
            queue: VecDeque::new(),
            peers: NodeMap::new(),
            outsiders: Vec::new(),
            reads: ReadQueue::default(),
            lease: Lease::default(),
            change: None,
            transfer: None,
        }
    }

    /// Drops the state of the slots that were committed since `before`.
    pub(super) fn on_committed(&mut self, before: Index, commit: Index) {
        let decided = self.open.len().min((commit.0 - before.0) as usize);
        self.open.drain(..decided);
        self.adopted = self.adopted.split_off(&commit.next());
    }
}

impl MultiPaxos {
    /// The slot that is proposed next.
    pub(super) fn next_slot(&self) -> Index {
        let RoleState::Proposer(proposer) = &self.role else { panic!("next_slot called on a non-proposer") };
        Index(self.commit.0 + 1 + proposer.open.len() as u64)
    }

    /// Whether a quorum has promised the ballot, reported in full, and learnt the current membership. By the last
    /// condition, a new membership decides nothing until enough of its voters durably hold all earlier decisions to
    /// survive the failures that it tolerates.
    pub(super) fn has_phase_one(&self) -> bool {
        let RoleState::Proposer(proposer) = &self.role else { return false };
        let first = self.quorums().first;
        // Every promise leads here, so look the voters up only once enough acceptors have answered.
        if 1 + proposer.reports.len() < first {
            return false;
        }
        let partial = bugs::counts_partial_reports(self);
        let reported = |node| proposer.reports.get(&node).is_some_and(|report| report.done || partial);
        let knows = |node| proposer.peers.get(node).is_some_and(|peer| peer.commit >= self.config.since);
        let promised = |node: NodeId| {
            // The proposer's own promise counts only once it is durable.
            if node == self.cluster.me { proposer.promise.is_none() } else { reported(node) && knows(node) }
        };
        self.count_voters(promised) >= first
    }

    /// Becomes leader, proposes values and starts reads, if their conditions are met.
    pub(super) fn proceed(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &self.role else { return };
        // Do not become leader while a decided membership change is being journaled. That change will alter the
        // quorums.
        if !proposer.leads && self.has_phase_one() && self.pending_membership.is_none() {
            self.lead(fx);
        }
        self.propose_ready(fx);
        self.begin_reads(fx);
    }

    fn lead(&mut self, fx: &mut Effects<Self>) {
        let durable = self.proposer().promise.is_none();
        assert!(
            bugs::ballot_is_durable(self, durable),
            "the ballot must be durable before the proposer leads"
        );
        let proposer = self.proposer();
        assert!(proposer.open.is_empty(), "a slot was proposed before Phase 1 completed");
        proposer.leads = true;
        for peer in proposer.peers.values_mut() {
            peer.active = true;
        }
        self.arm_quorum_timer(fx);
        self.broadcast(fx);
    }

    /// Proposes batches until no value is waiting or no slot is available.
    fn propose_ready(&mut self, fx: &mut Effects<Self>) {
        // Every acceptance leads here. Test for Phase 1 last, because that looks up every voter.
        while self.has_value_and_room() && self.pending_membership.is_none() && self.has_phase_one() {
            let mut entries = Vec::new();
            while entries.len() < self.cluster.options.max_batch
                && let Some((request, payload)) = self.next_proposal()
            {
                let mark = Mark { epoch: self.promised, index: self.next_slot() };
                let entry = Entry { mark, payload };
                self.slots.accept(entry.clone());
                self.proposer().open.push_back(InflightSlot::default());
                if let Some(request) = request {
                    fx.push(Effect::Proposed { request, mark });
                }
                entries.push(entry);
            }
            if entries.is_empty() {
                return;
            }
            self.propose_entries(entries, fx);
        }
    }

    /// Whether a value waits for a slot, and the window has room for it.
    fn has_value_and_room(&self) -> bool {
        let RoleState::Proposer(proposer) = &self.role else { return false };
        let has_value = !proposer.adopted.is_empty() || !proposer.queue.is_empty();
        has_value && (proposer.open.len() as u64) < self.cluster.options.window
    }

    /// The proposal for the next slot, if one is allowed.
    fn next_proposal(&mut self) -> Option<(Option<RequestId>, Payload)> {
        if !self.has_value_and_room() {
            return None;
        }
        let slot = self.next_slot();
        let before = if slot.prev() > self.commit { self.slots.get(slot.prev()) } else { None };
        if before.is_some_and(|before| matches!(before.entry.payload, Payload::Membership(_))) {
            // The previous slot holds an uncommitted membership change, so this slot's voters are not known yet.
            return None;
        }
        let proposer = self.proposer();
        // An acceptor reported a value for this slot in Phase 1. An earlier ballot may have decided that value, so
        // propose it instead of a client command (P2c).
        if let Some(entry) = proposer.adopted.remove(&slot) {
            return Some((None, entry.payload));
        }
        if !proposer.adopted.is_empty() {
            // Phase 1 found values for later slots but none for this one, so this slot is undecided. Fill the gap with
            // a no-op (Paxos Made Simple, §3).
            return Some((None, Payload::Noop));
        }
        proposer.queue.pop_front().map(|(request, payload)| (Some(request), payload))
    }

    /// Phase 2a. The local acceptor counts like any other, once its write is durable.
    fn propose_entries(&mut self, entries: Vec<Entry>, fx: &mut Effects<Self>) {
        let token = self.write(entries.iter().cloned().map(Record::Accepted).collect(), fx);
        for open in self.proposer().open.iter_mut().rev().take(entries.len()) {
            open.written = Some(token);
        }
        let (ballot, commit, round) = (self.promised, self.commit, self.proposer().reads.round);
        // Send without waiting for the local write, so that all acceptors write in parallel.
        for voter in self.other_voters() {
            fx.send(voter, Message::Accept { ballot, entries: entries.clone(), commit, round }, None);
        }
        // Some of these slots may be re-proposals of values that are already known to be decided, so try to commit now.
        self.advance(fx);
    }

    pub(super) fn on_accepted(
        &mut self,
        from: NodeId,
        slots: &[Index],
        (commit, round): (Index, u64),
        fx: &mut Effects<Self>,
    ) {
        let next = self.next_slot();
        let proposer = self.proposer();
        // The reply acknowledges a read round or a slot that this proposer never sent. Another proposer must have used
        // the same ballot.
        if round > proposer.reads.round || slots.iter().any(|slot| *slot >= next) {
            return self.report_violation(Law::BallotsAreUnique);
        }
        let Some(peer) = proposer.peers.get_mut(from) else { return };
        peer.heard(commit, round);
        for slot in slots {
            self.count_acceptance(*slot, from);
        }
        self.advance(fx);
        self.drop_informed_peers();
        self.consider_change();
        self.renew_lease(fx);
        self.proceed(fx);
        self.finish_reads(fx);
    }

    /// Counts an acceptance of this ballot's value, and decides the slot once a Phase 2 quorum has accepted.
    fn count_acceptance(&mut self, slot: Index, acceptor: NodeId) {
        // Ignore a late acceptance of a slot that is already committed.
        let Some(offset) = slot.0.checked_sub(self.commit.0 + 1) else { return };
        let second = self.phase_2_quorum();
        let Self { role: RoleState::Proposer(proposer), config, slots, .. } = self else {
            panic!("count_acceptance called on a non-proposer")
        };
        let acks = &mut proposer.open[offset as usize].acks;
        acks.insert(acceptor);
        // Only voters count, but too few acceptors need no look at the membership.
        if acks.len() >= second && acks.intersection(&config.members.voters).count() >= second {
            slots.choose(slot);
        }
    }

    /// The size of a Phase 2 quorum.
    pub(super) fn phase_2_quorum(&self) -> usize {
        bugs::phase_2_quorum(self, self.quorums().second)
    }

    /// The local acceptor's writes are durable up to `token`.
    pub(super) fn on_own_write(&mut self, token: Token, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &mut self.role else { return };
        if proposer.promise.is_some_and(|promise| promise <= token) {
            proposer.promise = None;
            // The proposer is an acceptor too, and its own promise is now durable. Treat the entries that it has
            // accepted as its Phase 1 reply.
            let own = self.slots.from(self.commit.next()).map(|slot| slot.entry.clone()).collect();
            self.adopt_reported(own, self.commit, fx);
        }
        let first = self.commit.next();
        let durable = |open: &mut InflightSlot| open.written.take_if(|written| *written <= token).is_some();
        for offset in 0..self.proposer().open.len() {
            if durable(&mut self.proposer().open[offset]) {
                self.count_acceptance(Index(first.0 + offset as u64), self.cluster.me);
            }
        }
        self.advance(fx);
        self.proceed(fx);
    }

    pub(super) fn proposer(&mut self) -> &mut Proposer {
        match &mut self.role {
            RoleState::Proposer(proposer) => proposer,
            RoleState::Follower { .. } | RoleState::Prober { .. } => {
                panic!("proposer state accessed on a non-proposer")
            }
        }
    }
}
