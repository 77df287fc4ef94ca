//! Term changes (§5.1), and the hard state of Fig. 2.

use contract::{Effect, Effects, Epoch, NodeId, Rejection, Token};

use super::handover::LeaderTransfer;
use super::message::Message;
use super::options::TimerRule;
use super::reconfigure::MembershipChange;
use super::record::Record;
use super::{Law, LeaderState, Raft, RoleState, Timer, bugs};

impl Raft {
    /// Handles a message of an earlier term. A request is answered with the current term (§5.1). An answer is ignored.
    pub(super) fn refuse_outdated(&mut self, from: NodeId, message: &Message, fx: &mut Effects<Self>) {
        let term = self.term;
        match message {
            // The reply carries the current term, so the stale candidate or leader steps down.
            Message::RequestVote { .. } => fx.send(from, Message::Vote { term, granted: false }, None),
            Message::RequestPreVote { .. }
            | Message::Append { .. }
            | Message::InstallSnapshot { .. }
            | Message::SkipTo { .. }
            | Message::Trim { .. }
            | Message::TimeoutNow { .. } => fx.send(from, Message::Outdated { term }, None),
            // An answer from an earlier term says nothing about the current election or log.
            Message::PreVote { .. }
            | Message::Vote { .. }
            | Message::AppendAck { .. }
            | Message::AppendReject { .. }
            | Message::SnapshotAck { .. }
            | Message::Outdated { .. } => {}
        }
        bugs::count_stale_vote(self, from, message, fx);
        bugs::count_old_ack(self, from, message, fx);
    }

    /// Enters a higher term, with no known leader and no vote cast (§5.1).
    pub(super) fn enter_term(&mut self, term: Epoch, fx: &mut Effects<Self>) {
        tracing::debug!(target: "raft", %term, "enters a later term");
        assert!(term > self.term, "the term must increase");
        let led = self.is_leader();
        // A vote binds the replica for one term only (§5.2).
        (self.term, self.vote, self.unsaved) = (term, None, true);
        self.step_down(None, fx);
        // A witness has a longer election timeout than the other voters, so their failed elections must not reset its
        // timer. Otherwise the witness would never campaign, although it may have the only log that can win.
        let waits_longer = self.keeps_no_state();
        // For a former leader, `step_down` has already armed the timer.
        if self.cluster.options.timer_rule == TimerRule::HigherTerm && !led && !waits_longer {
            self.arm_election_timer(fx);
        }
    }

    /// Becomes a follower.
    pub(super) fn step_down(&mut self, leader: Option<NodeId>, fx: &mut Effects<Self>) {
        let Some(leading) = self.resign(leader, fx) else { return };
        if let Some(LeaderTransfer { request: Some(request), appointed, .. }) = leading.handover {
            // The transfer counts as done if the successor was told to start its election.
            fx.push(match appointed {
                true => Effect::Controlled { request },
                false => Effect::Reject { request, reason: Rejection::NotLeader { leader } },
            });
        }
        if let Some(MembershipChange { request, .. }) = leading.change {
            // The outcome is unknown: the next leader may still commit the membership entry.
            fx.push(Effect::Reject { request, reason: Rejection::Lost });
        }
        // No quorum has confirmed these reads, so the clients must retry at the new leader.
        for request in leading.reads.into_requests() {
            fx.push(Effect::Reject { request, reason: Rejection::NotLeader { leader } });
        }
        // While leading, this replica used the election timer for quorum checks. As a follower, it needs a normal
        // election timeout again.
        self.arm_election_timer(fx);
    }

    /// Switches to the follower role. If this replica was leading, cancels its leader timers and returns its leader
    /// state.
    pub(super) fn resign(&mut self, leader: Option<NodeId>, fx: &mut Effects<Self>) -> Option<LeaderState> {
        // A follower that recently heard from a leader keeps ignoring vote requests across a term change, because that
        // leader's lease may still be valid.
        let loyal = matches!(self.role, RoleState::Follower { loyal: true, .. });
        match std::mem::replace(&mut self.role, RoleState::Follower { leader, loyal }) {
            RoleState::Leader(leading) => {
                fx.push(Effect::CancelTimer(Timer::Heartbeat));
                leading.lease.cancel_timers(fx);
                if leading.handover.is_some() {
                    fx.push(Effect::CancelTimer(Timer::Handover));
                }
                Some(*leading)
            }
            RoleState::Follower { .. } | RoleState::PreCandidate { .. } | RoleState::Candidate { .. } => None,
        }
    }

    /// Follows `from` as the current term's leader. Returns whether to process its message.
    pub(super) fn follow(&mut self, from: NodeId, fx: &mut Effects<Self>) -> bool {
        // Two replicas claim to lead this term, which breaks Election Safety (Fig. 3).
        if self.leader().is_some_and(|leader| leader != from) {
            self.report_violation(Law::ElectionSafety);
        }
        if self.is_leader() {
            // Keep leading, and drop the rival's message. The violation has been recorded above.
            return false;
        }
        if bugs::follows_without_loyalty(self, from, fx) {
            return true;
        }
        // A candidate yields to the leader of its own term. Each message from the leader postpones the next election
        // (§5.2).
        self.role = RoleState::Follower { leader: Some(from), loyal: self.cluster.options.pre_vote };
        self.blocks_candidate = false;
        self.arm_election_timer(fx);
        true
    }

    /// Writes records, preceded by the term and vote if those have changed.
    pub(super) fn write(&mut self, mut records: Vec<Record>, fx: &mut Effects<Self>) -> Token {
        let changed = std::mem::take(&mut self.unsaved);
        if changed {
            // Put the term record first, so that a torn write cannot persist an entry without the term that it belongs
            // to.
            records.insert(0, Record::State { term: self.term, vote: self.vote });
        }
        let token = fx.persist(records);
        if changed {
            // Votes and acknowledgements are sent only after this write of the term and vote is durable (Fig. 2).
            self.saving = Some(token);
        }
        token
    }

    /// Writes term and vote if they have changed.
    pub(super) fn save(&mut self, fx: &mut Effects<Self>) {
        if self.unsaved {
            self.write(Vec::new(), fx);
        }
    }
}

#[cfg(test)]
mod tests {
    use contract::{Cluster, Index, Mark, Recovered, Replica};

    use super::*;
    use crate::raft::Options;

    /// Whether a vote request from a higher term resets a follower's election timer.
    fn resets_timer(timer_rule: TimerRule, witness: bool, grants: bool) -> bool {
        let options = Options { timer_rule, ..Options::default() };
        let mut fx = Effects::default();
        let entry = Record::Entry(contract::Entry {
            mark: Mark { epoch: Epoch(1), index: Index(1) },
            payload: contract::Payload::Noop,
        });
        let records = vec![Record::State { term: Epoch(1), vote: None }, entry];
        let durable = Recovered { records, applied: Mark::ZERO };
        let mut cluster = Cluster::new(NodeId(1), 3, options);
        cluster.founders.witnesses.extend(witness.then_some(NodeId(1)));
        let mut raft = Raft::start(&cluster, durable, &mut fx);
        fx.clear();
        let last = Mark { epoch: Epoch(u64::from(grants)), index: Index(1) };
        let request = Message::RequestVote { term: Epoch(2), last, appointed: false };
        raft.on_message(NodeId(2), request, &mut fx);
        fx.list().iter().any(|effect| matches!(effect, Effect::SetTimer { timer: Timer::Election, .. }))
    }

    #[test]
    fn refusing_a_vote_resets_the_election_timer_only_under_the_higher_term_rule() {
        assert!(
            resets_timer(TimerRule::GrantedVote, false, true)
                && resets_timer(TimerRule::HigherTerm, false, true)
        );
        assert!(resets_timer(TimerRule::HigherTerm, false, false));
        assert!(!resets_timer(TimerRule::GrantedVote, false, false));
    }

    #[test]
    fn witness_does_not_reset_its_election_timer_when_refusing_a_vote() {
        assert!(
            resets_timer(TimerRule::HigherTerm, true, true),
            "a granted vote should reset the witness's timer"
        );
        assert!(!resets_timer(TimerRule::HigherTerm, true, false));
    }
}
