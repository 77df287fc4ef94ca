//! The proposer: its Phase 1 results, and Phase 2 for many slots at once.
//!
//! One loop makes all proposals: adopted values, no-ops for gaps, clients' commands and membership changes. It pauses
//! while Phase 1 is incomplete, after an undecided membership, and at the end of the window.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use contract::{Effect, Effects, Entry, Index, Mark, NodeId, Payload, RequestId, Token};

use super::message::Message;
use super::operator::{Change, Transfer};
use super::read::{Lease, Reads};
use super::record::Record;
use super::{Law, MultiPaxos, Standing, bugs};

/// A replica that has taken a ballot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposer {
    /// The in-flight write of this replica's own promise.
    pub(super) promise: Option<Token>,
    /// Whether the previous leader asked it to stand.
    pub(super) by_leave: bool,
    /// The other acceptors' Phase 1 reports.
    pub(super) reports: BTreeMap<NodeId, Report>,
    /// For each slot not yet proposed, the reported entry with the highest ballot.
    pub(super) adopted: BTreeMap<Index, Entry>,
    /// The last reported slot in which an earlier ballot may have decided a value.
    pub(super) inherited: Index,
    /// Whether Phase 1 has ever completed, making it the leader.
    pub(super) leads: bool,
    /// The consecutive proposed slots after the commit index.
    pub(super) open: VecDeque<Open>,
    /// Proposals waiting for a slot.
    pub(super) queue: VecDeque<(RequestId, Payload)>,
    /// The replicas that receive heartbeats.
    pub(super) peers: BTreeMap<NodeId, Peer>,
    pub(super) reads: Reads,
    pub(super) lease: Lease,
    pub(super) change: Option<Change>,
    pub(super) transfer: Option<Transfer>,
}

/// The progress of an acceptor's Phase 1 report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Report {
    /// The first slot not yet reported.
    pub(super) next: Index,
    /// Whether the report is complete.
    pub(super) done: bool,
}

/// A proposed slot that is undecided or follows an undecided slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Open {
    /// The acceptors that have accepted it.
    acks: BTreeSet<NodeId>,
    /// This replica's in-flight write of the slot.
    written: Option<Token>,
    /// The slot was already open at the last heartbeat, so its messages may be lost.
    pub(super) is_old: bool,
}

/// What a leader knows of another replica.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    /// The peer's commit index.
    pub(super) commit: Index,
    /// The latest round of reads that it has echoed.
    pub(super) round: u64,
    /// Whether it has answered since the last quorum check.
    pub(super) active: bool,
}

impl Open {
    pub(super) fn lacks(&self, acceptor: NodeId) -> bool {
        self.is_old && !self.acks.contains(&acceptor)
    }
}

impl Peer {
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
            peers: BTreeMap::new(),
            reads: Reads::default(),
            lease: Lease::default(),
            change: None,
            transfer: None,
        }
    }

    /// The commit index moved.
    pub(super) fn settled(&mut self, before: Index, commit: Index) {
        let decided = self.open.len().min((commit.0 - before.0) as usize);
        self.open.drain(..decided);
        self.adopted = self.adopted.split_off(&commit.next());
    }
}

impl MultiPaxos {
    /// The slot that is proposed next.
    pub(super) fn next_slot(&self) -> Index {
        let Standing::Proposer(proposer) = &self.standing else { panic!("only proposers propose") };
        Index(self.commit.0 + 1 + proposer.open.len() as u64)
    }

    /// Whether a quorum has promised the ballot, reported in full, and learnt the current membership. By the last
    /// condition, a new membership decides nothing until enough of its voters durably hold all earlier decisions to
    /// survive the failures that it tolerates.
    pub(super) fn has_phase_one(&self) -> bool {
        let Standing::Proposer(proposer) = &self.standing else { return false };
        let partial = bugs::counts_partial_reports(self);
        let told = |node| proposer.reports.get(&node).is_some_and(|report| report.done || partial);
        let knows = |node| proposer.peers.get(&node).is_some_and(|peer| peer.commit >= self.config.since);
        let promised = |node: NodeId| {
            if node == self.cluster.me { proposer.promise.is_none() } else { told(node) && knows(node) }
        };
        self.voters_for_whom(promised) >= self.quorums().first
    }

    /// Takes the lead, proposes and starts reads, as far as is now possible.
    pub(super) fn proceed(&mut self, fx: &mut Effects<Self>) {
        let Standing::Proposer(proposer) = &self.standing else { return };
        if !proposer.leads && self.has_phase_one() && self.gate.is_none() {
            self.lead(fx);
        }
        self.pump(fx);
        self.begin_reads(fx);
    }

    fn lead(&mut self, fx: &mut Effects<Self>) {
        let durable = self.proposer().promise.is_none();
        assert!(bugs::ballot_is_durable(self, durable), "a leader's ballot is durable before it reigns");
        let proposer = self.proposer();
        assert!(proposer.open.is_empty(), "nothing is proposed before Phase 1 is complete");
        proposer.leads = true;
        for peer in proposer.peers.values_mut() {
            peer.active = true;
        }
        self.arm_quorum_timer(fx);
        self.broadcast(fx);
    }

    /// Proposes as long as something may be proposed.
    fn pump(&mut self, fx: &mut Effects<Self>) {
        while self.has_phase_one() && self.gate.is_none() {
            let mut entries = Vec::new();
            while entries.len() < self.cluster.options.max_batch
                && let Some((request, payload)) = self.next_proposal()
            {
                let mark = Mark { epoch: self.promised, index: self.next_slot() };
                let entry = Entry { mark, payload };
                self.slots.accept(entry.clone());
                self.proposer().open.push_back(Open::default());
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

    /// The proposal for the next slot, if one is allowed.
    fn next_proposal(&mut self) -> Option<(Option<RequestId>, Payload)> {
        let slot = self.next_slot();
        let before = if slot.prev() > self.commit { self.slots.get(slot.prev()) } else { None };
        if before.is_some_and(|before| matches!(before.entry.payload, Payload::Membership(_))) {
            // By whom the next slot is decided is not known before this one is (a stop sign).
            return None;
        }
        let window = self.cluster.options.window;
        let proposer = self.proposer();
        if proposer.open.len() as u64 >= window {
            return None;
        }
        if let Some(entry) = proposer.adopted.remove(&slot) {
            return Some((None, entry.payload));
        }
        if !proposer.adopted.is_empty() {
            // A hole: nothing was decided in it, for a quorum has told of nothing there.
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
        for voter in self.other_voters() {
            fx.send(voter, Message::Accept { ballot, entries: entries.clone(), commit, round }, None);
        }
        // What was known to be decided before it was proposed once more.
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
        if round > proposer.reads.round || slots.iter().any(|slot| *slot >= next) {
            return self.breaks(Law::BallotsAreUnique);
        }
        let Some(peer) = proposer.peers.get_mut(&from) else { return };
        peer.heard(commit, round);
        for slot in slots {
            self.count(*slot, from);
        }
        self.advance(fx);
        self.drop_informed_peers();
        self.consider_change();
        self.renew_lease(fx);
        self.proceed(fx);
        self.finish_reads(fx);
    }

    /// An acceptor has accepted what this ballot proposes in a slot.
    fn count(&mut self, slot: Index, acceptor: NodeId) {
        let Some(place) = slot.0.checked_sub(self.commit.0 + 1) else { return };
        let second = self.second_quorum();
        let Self { standing: Standing::Proposer(proposer), config, slots, .. } = self else {
            panic!("only proposers count")
        };
        let acks = &mut proposer.open[place as usize].acks;
        acks.insert(acceptor);
        if config.members.voters.iter().filter(|voter| acks.contains(voter)).count() >= second {
            slots.choose(slot);
        }
    }

    /// The size of a Phase 2 quorum.
    pub(super) fn second_quorum(&self) -> usize {
        bugs::phase_2_quorum(self, self.quorums().second)
    }

    /// The local acceptor's writes are durable up to `token`.
    pub(super) fn on_own_write(&mut self, token: Token, fx: &mut Effects<Self>) {
        let Standing::Proposer(proposer) = &mut self.standing else { return };
        if proposer.promise.is_some_and(|promise| promise <= token) {
            proposer.promise = None;
            let own = self.slots.from(self.commit.next()).map(|slot| slot.entry.clone()).collect();
            self.take_in(own, self.commit, fx);
        }
        let first = self.commit.next();
        let durable = |open: &mut Open| open.written.take_if(|written| *written <= token).is_some();
        for place in 0..self.proposer().open.len() {
            if durable(&mut self.proposer().open[place]) {
                self.count(Index(first.0 + place as u64), self.cluster.me);
            }
        }
        self.advance(fx);
        self.proceed(fx);
    }

    pub(super) fn proposer(&mut self) -> &mut Proposer {
        match &mut self.standing {
            Standing::Proposer(proposer) => proposer,
            Standing::Follower { .. } | Standing::Prober { .. } => panic!("only a proposer does that"),
        }
    }
}
