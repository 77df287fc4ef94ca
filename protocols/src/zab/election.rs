//! Fast leader election.
//!
//! A server that looks for a leader starts a new *round*, votes for itself and notifies all voters. It changes its vote
//! whenever it hears of a better candidate. Candidates are ranked by `currentEpoch`, then zxid, then sid. A vote that a
//! quorum shares becomes final after a short wait for a better one. Votes of older rounds are ignored. A vote of a
//! later round moves its receiver to that round.
//!
//! Servers that follow or lead do not vote, but report their leader. A late server joins that leader if a quorum
//! follows it and it confirms that it leads.
//!
//! During a membership change, servers disagree on the voters. A removed server rests or looks as an observer, but
//! servers that missed the commit may still need its vote. An added server may not know that it votes. So a non-voter
//! answers too. It is not a candidate, reports its commit index, and agrees to any vote for a history at least as
//! recent as its own. A looking server does the same for a sender outside its group. A leader elected by such votes
//! invites their senders.
//!
//! For the same reason, an elected leader may find no quorum. It may need a server that is stuck following or leading
//! elsewhere until a timeout, and this can repeat. Two servers may even alternate, each elected while the other waits
//! for learners. So a server that has chosen a leader but has no epoch yet still agrees to a better vote, and accepts
//! invitations. This is safe: it has made no promise, and a leader that yields has not started its epoch.
//!
//! Safety does not depend on the election. Discovery ensures that the leader is unique and its history recent. A wrong
//! election only costs time, so no election state is persisted.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{Effect, Effects, Mark, NodeId};

use super::message::{Message, PeerState, Summary, Vote};
use super::{LeaderStage, LearnerPhase, NextRole, RoleState, Timer, Zab, bugs};
use crate::node_map::NodeMap;

/// The election state of a looking server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ElectionState {
    mode: ElectionMode,
    /// This server's vote.
    vote: Vote,
    /// The votes of this round, its own among them (ZooKeeper's received set).
    votes: NodeMap<Vote>,
    /// For each settled server, its leader and whether it leads (the out-of-election set).
    settled: NodeMap<(NodeId, bool)>,
    /// Servers that agreed to a vote but need an invitation.
    resting: BTreeSet<NodeId>,
    /// Servers heard from since the vote was last repeated.
    heard: BTreeSet<NodeId>,
    /// Servers whose connection has broken since then, so that they may have missed the vote.
    cut_off: BTreeSet<NodeId>,
    /// The wait before the vote is repeated.
    interval: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum ElectionMode {
    /// The server waits before it starts to vote.
    Pausing,
    Voting,
    /// A quorum shares this server's vote.
    Finalizing,
}

impl ElectionState {
    pub(super) fn votes_now(&self) -> bool {
        self.mode != ElectionMode::Pausing
    }

    /// The connection to a peer broke.
    pub(super) fn on_disconnect(&mut self, peer: NodeId) {
        self.cut_off.insert(peer);
    }
}

impl Zab {
    /// How recent this server's history is.
    pub(super) fn summary(&self) -> Summary {
        Summary { current: self.current, last: self.log.last() }
    }

    /// Whether a history is more recent than another: epochs first.
    pub(super) fn is_ahead(&self, one: Summary, other: Summary) -> bool {
        bugs::is_ahead(self, one > other, one, other)
    }

    fn outranks(&self, one: Vote, other: Vote) -> bool {
        self.is_ahead(one.summary, other.summary)
            || !self.is_ahead(other.summary, one.summary) && one.leader > other.leader
    }

    /// Begins a round of elections.
    pub(super) fn look(&mut self, fx: &mut Effects<Self>) {
        tracing::debug!(target: "zab", "looks for a leader");
        assert!(!self.is_installing(), "cannot start an election while a snapshot is being installed");
        self.round += 1;
        let me = self.cluster.me;
        let vote = Vote { summary: self.summary(), leader: me };
        let votes = self.group.votes(me).then_some((me, vote)).into_iter().collect();
        let interval = self.cluster.options.notification_interval;
        self.role = RoleState::Looking(ElectionState {
            mode: ElectionMode::Voting,
            vote,
            votes,
            settled: NodeMap::new(),
            resting: BTreeSet::new(),
            heard: BTreeSet::new(),
            cut_off: BTreeSet::new(),
            interval,
        });
        self.notify_all(fx);
        fx.push(Effect::SetTimer { timer: Timer::Notify, within: interval..=interval });
        self.count_votes(fx);
    }

    /// Waits before the next election, so that a server that keeps failing to follow does not keep the others busy.
    pub(super) fn pause(&mut self, fx: &mut Effects<Self>) {
        let vote = Vote { summary: self.summary(), leader: self.cluster.me };
        let tick = self.cluster.options.tick_time;
        self.role = RoleState::Looking(ElectionState {
            mode: ElectionMode::Pausing,
            vote,
            votes: NodeMap::new(),
            settled: NodeMap::new(),
            resting: BTreeSet::new(),
            heard: BTreeSet::new(),
            cut_off: BTreeSet::new(),
            interval: tick,
        });
        fx.push(Effect::SetTimer { timer: Timer::Notify, within: tick..=2 * tick });
    }

    fn voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.group.all().filter(|node| self.group.votes(*node) && *node != self.cluster.me)
    }

    /// The notification that carries this server's vote.
    fn notification(&self) -> Option<Message> {
        let (vote, state) = match &self.role {
            RoleState::Looking(looking) if self.group.votes(self.cluster.me) => {
                (looking.vote, PeerState::Looking)
            }
            RoleState::Looking(looking) => (looking.vote, PeerState::Asking),
            RoleState::Following(following) => (following.vote, PeerState::Following),
            RoleState::Leading(leading) => (leading.vote, PeerState::Leading),
            RoleState::Resting => return None,
        };
        Some(Message::Notification { round: self.round, vote, state })
    }

    fn notify_all(&self, fx: &mut Effects<Self>) {
        let notification = self.notification().expect("a server in an election must have a vote");
        for voter in self.voters() {
            fx.send(voter, notification.clone(), None);
        }
    }

    pub(super) fn on_notification(
        &mut self,
        from: NodeId,
        round: u64,
        vote: Vote,
        state: PeerState,
        fx: &mut Effects<Self>,
    ) {
        let RoleState::Looking(looking) = &mut self.role else {
            // This server has chosen a leader, but may switch to a better one until the epoch starts.
            if state == PeerState::Looking && self.prefers(vote) {
                return self.agree(from, round, vote, fx);
            }
            // Reply only to servers that are looking for a leader. Otherwise two servers that both have a leader would
            // reply to each other for ever.
            if matches!(state, PeerState::Looking | PeerState::Asking) {
                match self.notification() {
                    Some(notification) => fx.send(from, notification, None),
                    None => self.answer_without_vote(from, round, vote, state, fx),
                }
            }
            return;
        };
        if !looking.votes_now() {
            return;
        }
        looking.heard.insert(from);
        // Resend the vote to a peer whose connection was closed, since the vote may have been lost with the connection.
        // Each election timeout disconnects silent peers. Without this resend, two servers that time out together could
        // lose each other's votes for ever. A peer that only asks may still be a voter in this server's membership.
        let needs_vote = match state {
            PeerState::Looking => round == self.round,
            PeerState::Asking => self.group.votes(from),
            PeerState::Resting | PeerState::Following | PeerState::Leading => false,
        };
        if looking.cut_off.remove(&from) && needs_vote {
            let notification = self.notification().expect("a server in an election must have a vote");
            fx.send(from, notification, None);
        }
        let RoleState::Looking(looking) = &mut self.role else {
            unreachable!("the server must still be in the election while it counts a vote")
        };
        match state {
            // The sender is a non-voter that asks who leads. There is no leader yet, so do not reply. The sender will
            // ask again.
            PeerState::Asking => return,
            PeerState::Looking if !self.group.votes(self.cluster.me) => {
                return self.answer_without_vote(from, round, vote, state, fx);
            }
            // The sender is not a voter in this server's membership, but may be a voter in a newer one.
            // Support the sender's candidate if it outranks this server's current choice.
            PeerState::Looking if !self.group.votes(from) => {
                let own = looking.vote;
                if self.outranks(vote, own) {
                    self.agree(from, round, vote, fx);
                }
                return;
            }
            // The sender supports this vote but is not running an election itself. Remember the sender, because it
            // connects to the winner only if invited.
            PeerState::Resting => {
                looking.settled.remove(from);
                if round == self.round && self.group.votes(from) {
                    looking.votes.insert(from, vote);
                    looking.resting.insert(from);
                }
            }
            // The sender is in an older round. Ignore its vote and send it the current one.
            PeerState::Looking if round < self.round => {
                let notification = self.notification().expect("a server in an election must have a vote");
                return fx.send(from, notification, None);
            }
            PeerState::Looking => {
                looking.settled.remove(from);
                self.join_round(round, vote, fx);
                let RoleState::Looking(looking) = &mut self.role else { return };
                looking.votes.insert(from, vote);
            }
            // The sender already has a leader. Join that leader once a quorum confirms it, without a new election.
            PeerState::Following | PeerState::Leading => {
                looking.settled.insert(from, (vote.leader, state == PeerState::Leading));
                if round == self.round && self.group.votes(from) {
                    looking.votes.insert(from, vote);
                }
                if self.is_settled_on(vote, round) {
                    self.round = self.round.max(round);
                    return self.conclude(vote, fx);
                }
            }
        }
        self.count_votes(fx);
    }

    /// Whether `vote` outranks this server's chosen leader, possibly itself, whose epoch has not started yet.
    fn prefers(&self, vote: Vote) -> bool {
        match &self.role {
            RoleState::Following(following) if following.phase == LearnerPhase::Discovery => {
                self.outranks(vote, following.vote)
            }
            RoleState::Leading(leading) if leading.stage < LeaderStage::Synchronisation => {
                self.outranks(vote, leading.vote)
            }
            _ => false,
        }
    }

    /// Agrees to another server's vote, without becoming a candidate.
    fn agree(&self, to: NodeId, round: u64, vote: Vote, fx: &mut Effects<Self>) {
        fx.send(to, Message::Notification { round, vote, state: PeerState::Resting }, None);
    }

    fn answer_without_vote(
        &mut self,
        to: NodeId,
        round: u64,
        vote: Vote,
        state: PeerState,
        fx: &mut Effects<Self>,
    ) {
        // A snapshot is replacing this server's history, so it cannot be compared with the candidate's history yet.
        if self.is_installing() {
            return;
        }
        fx.send(to, Message::Known { commit: self.log.mark_at(self.commit) }, None);
        if state == PeerState::Looking && !self.is_ahead(self.summary(), vote.summary) {
            self.agree(to, round, vote, fx);
        }
    }

    /// Handles a non-voter's commit mark. If it commits a pending membership, the election restarts.
    pub(super) fn on_known(&mut self, from: NodeId, commit: Mark, fx: &mut Effects<Self>) {
        let RoleState::Looking(looking) = &mut self.role else { return };
        looking.heard.insert(from);
        let is_newer = commit.index > self.commit && self.log.holds(commit) && !self.is_installing();
        if is_newer && self.commit_to(commit.index, fx) {
            self.abandon(NextRole::Look, fx);
        }
    }

    /// Handles a vote of this round or a later one. Adopts the better vote and announces any change.
    fn join_round(&mut self, round: u64, vote: Vote, fx: &mut Effects<Self>) {
        let me = self.cluster.me;
        assert!(self.group.votes(me), "a non-voter cannot be a candidate");
        let own = Vote { summary: self.summary(), leader: me };
        let RoleState::Looking(looking) = &self.role else { panic!("join_round called outside an election") };
        let later = round > self.round;
        // In a later election round, this server starts again by voting for itself. The received vote is then compared
        // with that new vote.
        let current = if later { own } else { looking.vote };
        let better = if self.outranks(vote, current) { vote } else { current };
        if !later && better == current {
            return;
        }
        self.round = round;
        let RoleState::Looking(looking) = &mut self.role else {
            panic!("join_round called outside an election")
        };
        looking.vote = better;
        if later {
            looking.votes.clear();
            looking.resting.clear();
        }
        looking.votes.insert(me, better);
        // The vote has changed, so the quorum for the previous vote does not count. Go back to collecting votes.
        if looking.mode == ElectionMode::Finalizing {
            looking.mode = ElectionMode::Voting;
            fx.push(Effect::CancelTimer(Timer::Finalize));
        }
        self.notify_all(fx);
    }

    /// Whether the settled servers confirm the leader in `vote`. It must lead or be this server, and a quorum must
    /// follow it or have voted for it in this round.
    fn is_settled_on(&self, vote: Vote, round: u64) -> bool {
        let RoleState::Looking(looking) = &self.role else { return false };
        let (me, leader) = (self.cluster.me, vote.leader);
        let leads = looking.settled.get(leader).is_some_and(|(_, leads)| *leads);
        let is_followed = || looking.settled.has_quorum(&self.group, |(whom, _)| *whom == leader);
        let is_elected =
            || round == self.round && looking.votes.has_quorum(&self.group, |held| *held == vote);
        (leads && leader != me && is_followed())
            || ((leads || leader == me && self.group.votes(me)) && is_elected())
    }

    /// Whether a quorum shares this server's vote.
    fn is_shared(&self) -> bool {
        let RoleState::Looking(looking) = &self.role else { return false };
        let is_eligible = looking.vote.leader != self.cluster.me || self.group.votes(self.cluster.me);
        is_eligible && looking.votes.has_quorum(&self.group, |held| *held == looking.vote)
    }

    /// Finalises a unanimous vote at once, and a quorum's vote after a wait.
    fn count_votes(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Looking(looking) = &self.role else { return };
        // During the wait, only a unanimous vote changes anything.
        if looking.mode == ElectionMode::Finalizing
            && looking.votes.count(|held| *held == looking.vote) < self.group.voters.len()
        {
            return;
        }
        if !self.is_shared() {
            return;
        }
        let RoleState::Looking(looking) = &mut self.role else { return };
        let vote = looking.vote;
        let mut voters = self.group.voters.iter().chain(&self.group.outgoing);
        // Every voter agrees, so there is no better vote to wait for.
        if voters.all(|voter| looking.votes.get(*voter) == Some(&vote)) {
            return self.conclude(vote, fx);
        }
        if looking.mode == ElectionMode::Voting {
            looking.mode = ElectionMode::Finalizing;
            let wait = self.cluster.options.finalize_wait;
            fx.push(Effect::SetTimer { timer: Timer::Finalize, within: wait..=wait });
        }
    }

    pub(super) fn on_finalize_timer(&mut self, fx: &mut Effects<Self>) {
        let shared = self.is_shared();
        let RoleState::Looking(looking) = &mut self.role else { return };
        if shared {
            let vote = looking.vote;
            return self.conclude(vote, fx);
        }
        looking.mode = ElectionMode::Voting;
    }

    fn conclude(&mut self, vote: Vote, fx: &mut Effects<Self>) {
        fx.push(Effect::CancelTimer(Timer::Notify));
        fx.push(Effect::CancelTimer(Timer::Finalize));
        if vote.leader == self.cluster.me {
            let RoleState::Looking(looking) = &mut self.role else {
                panic!("conclude called outside an election")
            };
            let resting = std::mem::take(&mut looking.resting);
            self.lead(vote, fx);
            for node in resting {
                fx.send(node, Message::Invite { epoch: None }, None);
            }
        } else {
            self.follow(vote, fx);
        }
    }

    /// Invites the voters that have not connected to this elected leader.
    pub(super) fn invite_voters(&self, fx: &mut Effects<Self>) {
        for voter in self.voters().filter(|voter| !self.leading().learners.contains_key(*voter)) {
            fx.send(voter, Message::Invite { epoch: None }, None);
        }
    }

    /// Repeats the vote. Reopens silent streams, which may still be stalled by data lost in a healed partition.
    pub(super) fn on_notify_timer(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Looking(looking) = &mut self.role else { return };
        if !looking.votes_now() {
            return self.begin(NextRole::Look, fx);
        }
        let longest = self.cluster.options.max_notification_interval;
        looking.interval = (2 * looking.interval).min(longest);
        let interval = looking.interval;
        let heard = std::mem::take(&mut looking.heard);
        fx.push(Effect::SetTimer { timer: Timer::Notify, within: interval..=interval });
        // Disconnect the voters that have been silent since the last timeout. Spare those that have already asked to
        // follow this server, because they are waiting for its reply.
        let silent = |voter: &NodeId| !heard.contains(voter) && !self.early.contains_key(voter);
        for voter in self.voters().filter(silent) {
            fx.disconnect(voter);
        }
        self.notify_all(fx);
    }
}
