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
use super::progress::Progress;
use super::{Leading, Raft, Standing, Timer, bugs};

impl Raft {
    pub(super) fn on_election_timer(&mut self, fx: &mut Effects<Self>) {
        match &mut self.standing {
            Standing::Leader(_) => self.check_quorum(fx),
            Standing::Follower { loyal: loyal @ true, .. } => {
                *loyal = false;
                let (min, max) = self.election_timeout();
                let least = self.cluster.options.election_timeout.0;
                fx.push(Effect::SetTimer { timer: Timer::Election, within: min - least..=max - least });
            }
            Standing::Follower { .. } | Standing::PreCandidate { .. } | Standing::Candidate { .. } => {
                self.stand(fx);
            }
        }
    }

    /// Stands at an operator's request, unless that could break a lease.
    pub(super) fn stand_on_request(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        let bound = self.cluster.options.lease().is_some()
            && matches!(self.standing, Standing::Follower { loyal: true, .. });
        if bound || !self.may_stand() || self.is_installing() {
            return fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
        }
        if !self.is_leader() {
            self.stand(fx);
        }
        fx.push(Effect::Controlled { request });
    }

    /// Starts an election, or a pre-vote first.
    pub(super) fn stand(&mut self, fx: &mut Effects<Self>) {
        assert!(!self.is_leader(), "a leader does not stand against itself");
        if !self.may_stand() {
            // Whoever makes it a voter is a leader, and with the first word of that the timer is armed. Until then it
            // sends no client to one that is silent: that may be down, and clients would go back and forth.
            if let Standing::Follower { leader, .. } = &mut self.standing {
                *leader = None;
            }
            return;
        }
        if self.is_installing() {
            // What its log says is out of date; in a moment it holds more.
            self.arm_election_timer(fx);
        } else if self.cluster.options.pre_vote && !bugs::skips_pre_vote(self) {
            self.ask_first(fx);
        } else {
            self.campaign(false, fx);
        }
    }

    /// Whether this replica may stand. A removed voter may until it knows that its removal is committed, because it may
    /// hold the only log that can win (dissertation §4.2.2).
    pub(super) fn may_stand(&self) -> bool {
        self.log.votes_since(self.commit, self.cluster.me)
    }

    /// Requests pre-votes. A replica that cannot win then starts no term that would depose the leader (§9.6).
    fn ask_first(&mut self, fx: &mut Effects<Self>) {
        tracing::debug!(target: "raft", "asks for pre-votes");
        let (term, last, me) = (self.term, self.log.last(), self.cluster.me);
        if self.log.membership().is_quorum(|voter| voter == me) {
            return self.campaign(false, fx);
        }
        self.standing = Standing::PreCandidate { votes: BTreeSet::from([me]) };
        self.arm_election_timer(fx);
        for voter in self.other_voters() {
            fx.send(voter, Message::RequestPreVote { term, last }, None);
        }
    }

    /// Stands for election. The requests wait until the new term, the candidate's own vote *and the log that they
    /// advertise* are durable. Otherwise it could collect votes for state that it lost in a crash.
    pub(super) fn campaign(&mut self, appointed: bool, fx: &mut Effects<Self>) {
        tracing::debug!(target: "raft", appointed, "stands for election");
        assert!(!self.is_leader() && !self.is_installing(), "whoever stands is free to lead");
        assert!(self.may_stand(), "only voters stand for election");
        self.term = self.term.next();
        self.vote = Some(self.cluster.me);
        self.unsaved = true;
        self.standing = Standing::Candidate { votes: BTreeSet::new() };
        self.arm_election_timer(fx);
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
        membership.voters.union(&membership.outgoing).copied().filter(move |voter| *voter != me)
    }

    /// Whether this message is a vote request that must be ignored.
    pub(super) fn ignores(&self, message: &Message) -> bool {
        match message {
            Message::RequestPreVote { .. } | Message::RequestVote { appointed: false, .. } => {}
            _ => return false,
        }
        match self.standing {
            Standing::Follower { loyal, .. } => loyal,
            Standing::Leader(_) => self.cluster.options.pre_vote,
            Standing::PreCandidate { .. } | Standing::Candidate { .. } => false,
        }
    }

    /// Answers a pre-vote request for the term after `term`. The answer is not binding.
    pub(super) fn answer_pre_candidate(&self, from: NodeId, term: Epoch, last: Mark, fx: &mut Effects<Self>) {
        let granted = !self.is_leader() && last >= self.log.last();
        fx.send(from, Message::PreVote { term, granted }, None);
    }

    pub(super) fn count_pre_vote(&mut self, from: NodeId, fx: &mut Effects<Self>) {
        let Standing::PreCandidate { votes } = &mut self.standing else { return };
        votes.insert(from);
        if self.log.membership().is_quorum(|voter| votes.contains(&voter)) {
            self.campaign(false, fx);
        }
    }

    /// Answers a candidate of the current term, even one not known to be a voter. This replica may not have the latest
    /// membership yet (dissertation §4.2.2).
    pub(super) fn answer_candidate(&mut self, candidate: NodeId, last: Mark, fx: &mut Effects<Self>) {
        tracing::debug!(target: "raft", %candidate, %last, "is asked for its vote");
        // One vote per term; and the log of a leader must hold all that is committed (§5.4.1), which
        // a log that is at least as up to date as those of a quorum does. Marks compare by epoch first.
        let free = self.vote.is_none_or(|vote| vote == candidate);
        let granted = free && last >= self.log.last();
        if granted && self.vote.is_none() {
            self.vote = Some(candidate);
            self.unsaved = true;
            match self.standing {
                Standing::Follower { .. } => {}
                Standing::PreCandidate { .. } => self.step_down(None, fx),
                Standing::Candidate { .. } | Standing::Leader(_) => panic!("candidates vote for themselves"),
            }
            self.arm_election_timer(fx);
        }
        self.save(fx);
        let after = if granted { self.saving } else { None };
        let after = bugs::vote_waits_for(self, after);
        fx.send(candidate, Message::Vote { term: self.term, granted }, after);
    }

    /// Counts a vote in the current term. The candidate's own vote counts once it is durable.
    pub(super) fn count_vote(&mut self, voter: NodeId, fx: &mut Effects<Self>) {
        let Standing::Candidate { votes } = &mut self.standing else { return };
        votes.insert(voter);
        let elected = self.log.membership().is_quorum(|voter| votes.contains(&voter));
        if elected && votes.contains(&self.cluster.me) {
            self.win(fx);
        }
    }

    fn win(&mut self, fx: &mut Effects<Self>) {
        tracing::info!(target: "raft", "wins the election");
        let me = self.cluster.me;
        assert_eq!(self.vote, Some(me), "a leader voted for itself");
        assert!(self.saving.is_none() && !self.unsaved, "a leader's term is durable before it reigns");
        assert!(!self.is_installing(), "whoever is about to hold more does not stand");
        let last = self.log.last();
        assert!(last.epoch < self.term, "the entries of a term are its leader's, and it has not begun");
        let peers = self.other_members().map(|peer| Progress::new(peer, last.index)).collect();
        let uncommitted = self.log.bytes_between(self.commit, last.index);
        self.incoming = None;
        self.standing = Standing::Leader(Box::new(Leading::new(peers, last.index.next(), uncommitted)));
        self.arm_quorum_timer(fx);
        self.arm_heartbeat_timer(fx);
        self.begin_lease_round(fx);
        // An entry of its own term commits all before it (§5.4.2, §8).
        self.append_own(Payload::Noop, fx);
    }

    /// Steps down unless a quorum has answered since the last check. Another replica may lead by now, so clients should
    /// ask elsewhere.
    fn check_quorum(&mut self, fx: &mut Effects<Self>) {
        let (leading, me) = (self.leading(), self.cluster.me);
        let heard = self.log.membership().is_quorum(|voter| voter == me || leading.peer(voter).active);
        let heard = bugs::has_active_quorum(self, heard);
        for peer in &mut self.leading_mut().peers {
            peer.active = false;
        }
        if !heard && self.cluster.options.check_quorum {
            return self.step_down(None, fx);
        }
        self.arm_quorum_timer(fx);
    }

    /// This replica's range of election timeouts. A replica without service state lets the others go first.
    fn election_timeout(&self) -> (Duration, Duration) {
        let (min, max) = self.cluster.options.election_timeout;
        let range = if self.keeps_no_state() { (max, max + (max - min)) } else { (min, max) };
        bugs::election_timeout(self, range)
    }

    pub(super) fn arm_election_timer(&self, fx: &mut Effects<Self>) {
        let loyal = matches!(self.standing, Standing::Follower { loyal: true, .. });
        let least = self.cluster.options.election_timeout.0;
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
