//! Elections (§5.2, §5.4.1), pre-votes and loyalty (dissertation §9.6, §4.2.3), and the leader's quorum check
//! (dissertation §6.2).
//!
//! *Loyalty*: a follower that has heard its leader within the minimum election timeout ignores vote requests, unless
//! the leader appointed the candidate. So a partitioned or removed replica cannot depose a leader. Leases rely on
//! loyalty (`lease.rs`). A restarted voter has forgotten its leader, so it starts out loyal if leases are enabled.
//!
//! The election timer runs in two parts: the minimum timeout, which ends loyalty, and then a random remainder.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{Effect, Effects, Epoch, Mark, NodeId, Payload, Rejection, RequestId};

use super::message::Message;
use super::progress::FollowerProgress;
use super::{LeaderState, Raft, RoleState, Timer, bugs};
use crate::quorum::contains_quorum;

impl Raft {
    pub(super) fn on_election_timer(&mut self, fx: &mut Effects<Self>) {
        match &mut self.role {
            RoleState::Leader(_) => self.check_quorum(fx),
            RoleState::Follower { loyal: loyal @ true, .. } => {
                // The leader has been silent for the minimum election timeout, so this follower may vote for other
                // candidates again. It waits for the random remainder of the timeout before campaigning itself.
                *loyal = false;
                let (min, max) = self.election_timeout();
                let least = self.cluster.options.election_timeout.0;
                fx.push(Effect::SetTimer { timer: Timer::Election, within: min - least..=max - least });
            }
            RoleState::Follower { .. } | RoleState::PreCandidate { .. } | RoleState::Candidate { .. } => {
                // The leader is silent, or the last election had no winner, so start a new one (§5.2).
                self.start_election(fx);
            }
        }
    }

    /// Starts an election at an operator's request, unless that could break a lease.
    pub(super) fn campaign_on_request(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        // A follower that recently heard from its leader must not campaign, because the leader's lease relies on that
        // follower casting no vote.
        let protects_lease = self.cluster.options.lease().is_some()
            && matches!(self.role, RoleState::Follower { loyal: true, .. });
        if protects_lease || !self.may_campaign() || self.is_installing() {
            return fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
        }
        if !self.is_leader() {
            self.start_election(fx);
        }
        fx.push(Effect::Controlled { request });
    }

    /// Starts an election, or a pre-vote first.
    pub(super) fn start_election(&mut self, fx: &mut Effects<Self>) {
        assert!(!self.is_leader(), "a leader must not start an election");
        if !self.may_campaign() {
            // A non-voter cannot campaign, so its election timer stays off until a leader contacts it. Forget the
            // silent leader, so that clients are not redirected to a node that may be down.
            if let RoleState::Follower { leader, .. } = &mut self.role {
                *leader = None;
            }
            return;
        }
        if self.is_installing() {
            // The snapshot is about to replace the log, so postpone the election.
            self.arm_election_timer(fx);
        } else if self.cluster.options.pre_vote && !bugs::skips_pre_vote(self) {
            // Poll the voters first, so that a partitioned replica does not keep raising its term (dissertation §9.6).
            self.request_pre_votes(fx);
        } else {
            self.campaign(false, fx);
        }
    }

    /// Whether this replica may campaign. A removed voter may do so until it knows that its removal is committed,
    /// because it may hold the only log that can win (dissertation §4.2.2).
    pub(super) fn may_campaign(&self) -> bool {
        self.log.votes_since(self.commit, self.cluster.me) || self.blocks_candidate
    }

    /// Whether a candidate's log is at least as up to date as this one (§5.4.1). Marks compare by term first.
    fn accepts_log(&self, last: Mark) -> bool {
        last >= self.log.last()
    }

    /// Lets a non-voter campaign once, if its later log makes it refuse a candidate.
    ///
    /// A candidate with an uncommitted membership may need the vote of a replica that is no voter in its own log. If
    /// that replica refused and never campaigned, nobody could win.
    fn prepare_campaign_if_blocking(&mut self, last: Mark, fx: &mut Effects<Self>) {
        if !self.accepts_log(last) && !self.is_leader() && !self.may_campaign() {
            self.blocks_candidate = true;
            self.arm_election_timer(fx);
        }
    }

    /// Requests pre-votes. A replica that cannot win then starts no term that would depose the leader.
    fn request_pre_votes(&mut self, fx: &mut Effects<Self>) {
        tracing::debug!(target: "raft", "asks for pre-votes");
        let (term, last, me) = (self.term, self.log.last(), self.cluster.me);
        // A sole voter needs no pre-votes.
        if self.log.membership().is_quorum(|voter| voter == me) {
            return self.campaign(false, fx);
        }
        self.role = RoleState::PreCandidate { votes: BTreeSet::from([me]) };
        self.arm_election_timer(fx);
        for voter in self.other_voters() {
            // A pre-vote changes no durable state, so send the request without waiting for a journal write.
            fx.send(voter, Message::RequestPreVote { term, last }, None);
        }
    }

    /// Stands for election. The requests wait until the new term, the candidate's own vote *and the log that they
    /// advertise* are durable. Otherwise it could collect votes for state that it lost in a crash.
    pub(super) fn campaign(&mut self, appointed: bool, fx: &mut Effects<Self>) {
        tracing::debug!(target: "raft", appointed, "stands for election");
        assert!(
            !self.is_leader() && !self.is_installing(),
            "cannot campaign while leading or installing a snapshot"
        );
        assert!(self.may_campaign(), "a non-voter must not campaign");
        self.blocks_candidate = false;
        self.term = self.term.next();
        self.vote = Some(self.cluster.me);
        self.unsaved = true;
        // The candidate's own vote does not count yet. `on_durable` adds that vote once it is durable.
        self.role = RoleState::Candidate { votes: BTreeSet::new() };
        self.arm_election_timer(fx);
        // Persist the new term and vote. Writes become durable in order, so once this write is durable, the whole log
        // is too.
        let token = self.write(Vec::new(), fx);
        let (term, last) = (self.term, self.log.last());
        for voter in self.other_voters() {
            fx.send(voter, Message::RequestVote { term, last, appointed }, Some(token));
        }
    }

    /// The other members, in order.
    pub(super) fn other_members(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        let me = self.cluster.me;
        self.log.membership().all().filter(move |member| *member != me)
    }

    fn other_voters(&self) -> impl Iterator<Item = NodeId> + use<'_> {
        let membership = self.log.membership();
        let me = self.cluster.me;
        // During joint consensus, a candidate needs majorities of both the old and the new voters (§6).
        membership.voters.union(&membership.outgoing).copied().filter(move |voter| *voter != me)
    }

    /// Whether this message is a vote request that must be ignored.
    pub(super) fn ignores(&self, message: &Message) -> bool {
        match message {
            // Only ordinary vote and pre-vote requests can be ignored. A request with `appointed` set comes from a
            // leadership transfer, which the leader itself started (dissertation §4.2.3).
            Message::RequestPreVote { .. } | Message::RequestVote { appointed: false, .. } => {}
            _ => return false,
        }
        match self.role {
            RoleState::Follower { loyal, .. } => loyal,
            // A leader is a member of the quorum that grants its lease. It must therefore ignore vote requests, as its
            // followers do.
            RoleState::Leader(_) => self.cluster.options.pre_vote,
            // A replica that is campaigning has already given up on its leader.
            RoleState::PreCandidate { .. } | RoleState::Candidate { .. } => false,
        }
    }

    /// Answers a pre-vote request for the term after `term`. The answer is not binding.
    pub(super) fn answer_pre_candidate(
        &mut self,
        from: NodeId,
        term: Epoch,
        last: Mark,
        fx: &mut Effects<Self>,
    ) {
        // Apply the same log check as for a real vote (§5.4.1), but record nothing.
        let granted = !self.is_leader() && self.accepts_log(last);
        self.prepare_campaign_if_blocking(last, fx);
        fx.send(from, Message::PreVote { term, granted }, None);
    }

    pub(super) fn count_pre_vote(&mut self, from: NodeId, fx: &mut Effects<Self>) {
        // Ignore a pre-vote that arrives after the pre-election has ended.
        let RoleState::PreCandidate { votes } = &mut self.role else { return };
        votes.insert(from);
        if contains_quorum(self.log.membership(), votes) {
            // A quorum has granted pre-votes, so a real election can succeed.
            self.campaign(false, fx);
        }
    }

    /// Answers a candidate of the current term, even one not known to be a voter. This replica may not have the latest
    /// membership yet (dissertation §4.2.2).
    pub(super) fn answer_candidate(&mut self, candidate: NodeId, last: Mark, fx: &mut Effects<Self>) {
        tracing::debug!(target: "raft", %candidate, %last, "is asked for its vote");
        // Vote for at most one candidate per term (§5.2). That candidate may ask again if the answer was lost.
        let free = self.vote.is_none_or(|vote| vote == candidate);
        // The candidate's log must be at least as up to date as this one, so that the winner holds every committed
        // entry.
        let granted = free && self.accepts_log(last);
        if free {
            self.prepare_campaign_if_blocking(last, fx);
        }
        if granted && self.vote.is_none() {
            self.vote = Some(candidate);
            self.unsaved = true;
            match self.role {
                RoleState::Follower { .. } => {}
                // Abandon the pre-election, which would only disrupt the candidate that got this vote.
                RoleState::PreCandidate { .. } => self.step_down(None, fx),
                RoleState::Candidate { .. } | RoleState::Leader(_) => {
                    panic!("a candidate or leader must have voted for itself")
                }
            }
            // Give the candidate a full timeout to win before competing with it (Fig. 2).
            self.arm_election_timer(fx);
        }
        self.save(fx);
        // Send a granted vote only once it is durable (Fig. 2). Otherwise a restart could allow a second vote in this
        // term.
        let after = if granted { self.saving } else { None };
        let after = bugs::vote_waits_for(self, after);
        fx.send(candidate, Message::Vote { term: self.term, granted }, after);
    }

    /// Counts a vote in the current term. The candidate's own vote counts once it is durable.
    pub(super) fn count_vote(&mut self, voter: NodeId, fx: &mut Effects<Self>) {
        // Ignore a vote that arrives after the election has been won or lost.
        let RoleState::Candidate { votes } = &mut self.role else { return };
        votes.insert(voter);
        let elected = contains_quorum(self.log.membership(), votes);
        // Wait for the candidate's own vote even if the others form a quorum. That vote is counted only once the new
        // term is durable.
        if elected && votes.contains(&self.cluster.me) {
            self.win(fx);
        }
    }

    fn win(&mut self, fx: &mut Effects<Self>) {
        tracing::info!(target: "raft", "wins the election");
        let me = self.cluster.me;
        assert_eq!(self.vote, Some(me), "the winner must have voted for itself");
        assert!(self.saving.is_none() && !self.unsaved, "the term must be durable before the replica leads");
        assert!(!self.is_installing(), "a candidate must not be installing a snapshot");
        let last = self.log.last();
        assert!(last.epoch < self.term, "a new leader's log must hold only entries of earlier terms");
        let peers = self.other_members().map(|peer| FollowerProgress::new(peer, last.index)).collect();
        let uncommitted = self.log.bytes_between(self.commit, last.index);
        // A leader holds every committed entry, so drop any partly received snapshot.
        self.incoming = None;
        self.role = RoleState::Leader(Box::new(LeaderState::new(peers, last.index.next(), uncommitted)));
        self.arm_quorum_timer(fx);
        self.arm_heartbeat_timer(fx);
        self.begin_lease_round(fx);
        // Append a no-op. Committing it also commits the entries of earlier terms (§5.4.2, §8).
        self.append_own(Payload::Noop, fx);
    }

    /// Steps down unless a quorum has answered since the last check. Another replica may lead by now, so clients should
    /// ask elsewhere.
    fn check_quorum(&mut self, fx: &mut Effects<Self>) {
        let (leading, me) = (self.leading(), self.cluster.me);
        let heard = self.log.membership().is_quorum(|voter| voter == me || leading.peer(voter).active);
        let heard = bugs::has_active_quorum(self, heard);
        // Each follower must answer again before the next check.
        for peer in &mut self.leading_mut().peers {
            peer.active = false;
        }
        if !heard && self.cluster.options.check_quorum {
            // This leader may be partitioned from the majority. Stepping down sends its clients elsewhere (dissertation
            // §6.2).
            return self.step_down(None, fx);
        }
        self.arm_quorum_timer(fx);
    }

    /// This replica's range of election timeouts. A replica without service state lets the others go first.
    fn election_timeout(&self) -> (Duration, Duration) {
        let (min, max) = self.cluster.options.election_timeout;
        // Random timeouts make split votes rare (§5.2).
        let range = if self.keeps_no_state() { (max, max + (max - min)) } else { (min, max) };
        bugs::election_timeout(self, range)
    }

    pub(super) fn arm_election_timer(&self, fx: &mut Effects<Self>) {
        let loyal = matches!(self.role, RoleState::Follower { loyal: true, .. });
        let least = self.cluster.options.election_timeout.0;
        // A follower ignores vote requests for the minimum election timeout after it hears from its leader.
        // Set the timer for that fixed period first. When the timer fires, it is set again for the random remainder.
        let (min, max) = if loyal { (least, least) } else { self.election_timeout() };
        fx.push(Effect::SetTimer { timer: Timer::Election, within: min..=max });
    }

    /// Arms the leader's quorum check for the maximum election timeout, by when its followers would time out.
    fn arm_quorum_timer(&self, fx: &mut Effects<Self>) {
        let (_, max) = self.cluster.options.election_timeout;
        fx.push(Effect::SetTimer { timer: Timer::Election, within: max..=max });
    }

    pub(super) fn arm_heartbeat_timer(&self, fx: &mut Effects<Self>) {
        let interval = self.cluster.options.heartbeat_interval;
        fx.push(Effect::SetTimer { timer: Timer::Heartbeat, within: interval..=interval });
    }
}
