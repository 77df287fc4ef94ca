//! Elections and Phase 1.
//!
//! Paxos stays safe if any replica proposes at any time, but progress needs one undisturbed proposer. A replica that
//! trusts no leader first *probes* whether a Phase 1 quorum would promise. A probe raises no ballot. The replica stands
//! only if the probe succeeds.

use std::collections::BTreeSet;

use contract::{Effect, Effects, Entry, Epoch, Index, Mark, NodeId};

use super::message::Message;
use super::proposer::{Phase1ReplyProgress, Proposer};
use super::record::Record;
use super::{Law, MultiPaxos, RoleState, Timer, bugs};

impl MultiPaxos {
    /// Handles the election timeout. A leader uses this timer to check its quorum.
    pub(super) fn on_election_timer(&mut self, fx: &mut Effects<Self>) {
        if self.leads() {
            return self.check_quorum(fx);
        }
        self.follow(None, false, fx);
        if !self.votes() {
            self.announce(fx);
        } else if self.incoming.is_none() {
            // Ask the voters whether they would support a campaign, as in Raft's pre-vote. A replica that is receiving
            // a snapshot skips this step, because it could not complete Phase 1.
            self.probe(fx);
        }
    }

    fn probe(&mut self, fx: &mut Effects<Self>) {
        self.role = RoleState::Prober { supporters: BTreeSet::new() };
        let (ballot, commit) = (self.promised, self.commit);
        for voter in self.other_voters() {
            fx.send(voter, Message::Probe { ballot, commit }, None);
        }
        self.count_support(fx);
    }

    /// Answers a probe. A replica that trusts a leader refuses, to protect that leader's quorum. A removed voter is
    /// refused too, and learns of its removal through the commit index.
    pub(super) fn on_probe(&mut self, from: NodeId, ballot: Epoch, commit: Index, fx: &mut Effects<Self>) {
        // Treat a sender with a higher commit index as a voter: it may have been added by a membership change that this
        // replica has not learnt yet.
        let votes = self.config.members.votes(from) || commit > self.commit;
        let free = match &self.role {
            RoleState::Follower { trusts, .. } => !trusts,
            RoleState::Prober { .. } => true,
            RoleState::Proposer(_) => false,
        };
        let (promised, commit_here) = (self.promised, self.commit);
        let answer = Message::Support { ballot, granted: free && votes, promised, commit: commit_here };
        fx.send(from, answer, None);
        self.catch_up_to(from, commit, fx);
    }

    pub(super) fn on_support(
        &mut self,
        from: NodeId,
        (ballot, granted): (Epoch, bool),
        (promised, commit): (Epoch, Index),
        fx: &mut Effects<Self>,
    ) {
        // Remember the voter's promised ballot even if the voter refused. The next campaign must use a higher ballot.
        self.seen = promised.max(self.seen);
        if let RoleState::Prober { supporters } = &mut self.role
            && ballot == self.promised
            && granted
        {
            supporters.insert(from);
            self.count_support(fx);
        }
        self.note_informed(from, commit, fx);
        self.catch_up_to(from, commit, fx);
    }

    fn count_support(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Prober { supporters } = &self.role else { return };
        let supports = |node: NodeId| node == self.cluster.me || supporters.contains(&node);
        let first = self.quorums().first;
        if 1 + supporters.len() >= first && self.count_voters(supports) >= first && self.incoming.is_none() {
            self.campaign(false, fx);
        }
    }

    /// Phase 1a. The ballot is above every ballot seen. It is durable before it is sent, so it is not reused after a
    /// crash.
    pub(super) fn campaign(&mut self, by_leave: bool, fx: &mut Effects<Self>) {
        tracing::info!(target: "multi-paxos", by_leave, "begins phase 1");
        assert!(self.votes(), "a non-voter must not campaign");
        assert!(self.incoming.is_none(), "cannot campaign while receiving a snapshot");
        self.follow(None, false, fx);
        let round = self.promised.round().max(self.seen.round()) + 1;
        let ballot = Epoch::ballot(round, self.cluster.me);
        assert!(ballot > self.promised, "a new ballot must exceed the promised one");
        (self.promised, self.leader_commit) = (ballot, Index::ZERO);
        let token = self.write(vec![Record::Promise { ballot }], fx);
        self.role = RoleState::Proposer(Box::new(Proposer::new(token, by_leave)));
        // Cancel any catch-up request. The acceptors' Phase 1 replies will carry the missing slots anyway.
        if self.catch_up.take().is_some() {
            fx.push(Effect::CancelTimer(Timer::Ask));
        }
        self.add_peers();
        self.arm_heartbeat_timer(fx);
        self.ask_promises(fx);
    }

    /// Sends a prepare to each voter whose report is missing or incomplete.
    pub(super) fn ask_promises(&self, fx: &mut Effects<Self>) {
        self.other_voters().for_each(|voter| self.ask_promise(voter, fx));
    }

    fn ask_promise(&self, voter: NodeId, fx: &mut Effects<Self>) {
        let RoleState::Proposer(proposer) = &self.role else {
            panic!("ask_promise called on a non-proposer")
        };
        let from = match proposer.reports.get(&voter) {
            Some(Phase1ReplyProgress { done: true, .. }) => return,
            Some(Phase1ReplyProgress { next, .. }) => *next,
            None => self.commit.next(),
        };
        let (ballot, commit, by_leave) = (self.promised, self.commit, proposer.by_leave);
        let after = bugs::prepare_waits_for(self, proposer.promise);
        fx.send(voter, Message::Prepare { ballot, from, commit, by_leave }, after);
    }

    /// Whether a report that has reached slot `next` took several round trips. Each further part then restarts the
    /// timers on both sides. Otherwise a Phase 1 that outlasts the election timeout would restart for ever.
    pub(super) fn is_long_report(&self, next: Index, commit: Index) -> bool {
        next.0.saturating_sub(commit.0) / 3 >= self.cluster.options.max_batch as u64
    }

    /// Handles one part of an acceptor's report.
    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        (first, last): (Index, bool),
        entries: Vec<Entry>,
        (start, commit): (Index, Index),
        fx: &mut Effects<Self>,
    ) {
        let here = self.commit;
        let RoleState::Proposer(proposer) = &mut self.role else { return };
        let Some(peer) = proposer.peers.get_mut(from) else { return };
        peer.heard(commit, 0);
        let report =
            proposer.reports.entry(from).or_insert(Phase1ReplyProgress { next: here.next(), done: false });
        // An acceptor reports its accepted entries in batches. Ignore this batch if the report is already complete, or
        // if an earlier batch is missing.
        if report.done || first > report.next.max(here.next()) {
            return;
        }
        if start > here && first <= start {
            // The acceptor has compacted decided slots that this proposer lacks, so its reply is incomplete.
            // Step down and fetch a snapshot, unless the other acceptors already form a Phase 1 quorum.
            if !self.has_phase_one() {
                self.follow(None, false, fx);
                self.begin_pull(from, fx);
            }
            return;
        }
        let end = entries.last().map_or(first, |entry| entry.mark.index.next());
        let updated = Phase1ReplyProgress { next: end.max(report.next), done: last };
        let advanced = std::mem::replace(report, updated) != updated;
        self.adopt_reported(entries, commit, fx);
        // Request the next batch only if this reply advanced the acceptor's report. Otherwise each duplicate reply
        // would trigger another request.
        if advanced {
            self.ask_promise(from, fx);
            if !self.leads() && self.is_long_report(end, here) {
                self.arm_election_timer(fx);
            }
        }
        self.advance(fx);
        self.proceed(fx);
    }

    /// Adopts the highest ballot's value for each slot that this ballot has not yet proposed (Paxos Made Simple, §2.2,
    /// P2c). Also learns the decided entries.
    pub(super) fn adopt_reported(&mut self, entries: Vec<Entry>, commit: Index, fx: &mut Effects<Self>) {
        let (ballot, next) = (self.promised, self.next_slot());
        // An acceptor that just promised this ballot cannot hold an entry from a higher one. Nor can it hold an entry
        // of this ballot in a slot that this proposer has not used yet.
        let is_impossible = |mark: Mark| mark.epoch > ballot || mark.epoch == ballot && mark.index >= next;
        if entries.iter().any(|entry| is_impossible(entry.mark)) {
            return self.report_violation(Law::BallotsAreUnique);
        }
        // Entries that the acceptor has committed are already decided, so they need no new proposal.
        // Learn them directly, but only if this proposer has no proposal in flight.
        if next == self.commit.next() {
            self.learn(entries.iter().filter(|entry| entry.mark.index <= commit).cloned().collect(), fx);
        }
        // For each slot, adopt the reported value with the highest ballot. If an earlier ballot decided the slot, this
        // is the decided value (P2c).
        let replaces = bugs::adoption_rule(self, |held, reported| reported > held);
        let RoleState::Proposer(proposer) = &mut self.role else {
            panic!("adopt_reported called on a non-proposer")
        };
        for entry in entries.into_iter().filter(|entry| entry.mark.index >= next) {
            let held = proposer.adopted.get(&entry.mark.index).map(|held| held.mark.epoch);
            if held.is_none_or(|held| replaces(held, entry.mark.epoch)) {
                proposer.inherited = entry.mark.index.max(proposer.inherited);
                proposer.adopted.insert(entry.mark.index, entry);
            }
        }
    }

    pub(super) fn on_nack(&mut self, ballot: Epoch, promised: Epoch, fx: &mut Effects<Self>) {
        tracing::debug!(target: "multi-paxos", %ballot, %promised, "is refused");
        self.seen = promised.max(self.seen);
        let is_mine = ballot == self.promised && matches!(self.role, RoleState::Proposer(_));
        // Another proposer has a higher ballot. Step down instead of competing with it (Paxos Made Simple, §2.4).
        if is_mine && promised > ballot {
            self.follow(None, false, fx);
        }
    }

    pub(super) fn arm_election_timer(&self, fx: &mut Effects<Self>) {
        let (min, max) = self.cluster.options.election_timeout;
        fx.push(Effect::SetTimer { timer: Timer::Election, within: min..=max });
    }
}
