//! A server's roles, their state, and the transitions between them.

use std::collections::{BTreeSet, VecDeque};

use contract::{Effect, Effects, Epoch, Index, NodeId, Rejection, RequestId, Token};

use super::election::ElectionState;
use super::learner::Learner;
use super::message::Vote;
use super::read::ReadQueue;
use super::reconfiguration::PendingGroupChange;
use super::{Timer, Zab, bugs};
use crate::node_map::NodeMap;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum RoleState {
    /// Takes no part, until it is invited.
    Resting,
    Looking(ElectionState),
    Following(FollowerState),
    Leading(LeaderState),
}

/// The state of a learner, which is a follower or an observer.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FollowerState {
    pub(super) leader: NodeId,
    /// The vote that chose the leader.
    pub(super) vote: Vote,
    pub(super) phase: LearnerPhase,
    /// The leader's epoch, once it is known.
    pub(super) epoch: Epoch,
    /// Reads that wait for the leader's answer, by number.
    pub(super) syncs: VecDeque<(u64, RequestId)>,
    pub(super) last_sync: u64,
    /// Empty unless a bug is planted.
    pub(super) unlogged: bugs::UnloggedDiff,
}

/// How far a learner has come with its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LearnerPhase {
    /// It has reported its `acceptedEpoch`.
    Discovery,
    /// It accepted the leader's epoch, and takes over its history.
    Synchronisation,
    /// It has the whole history, and acknowledges that once it is durable.
    Acknowledged,
    /// A quorum has acknowledged the history, so the learner serves.
    Broadcast,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaderState {
    pub(super) vote: Vote,
    pub(super) stage: LeaderStage,
    pub(super) learners: NodeMap<Learner>,
    /// The in-flight write of this leader's `acceptedEpoch` or `currentEpoch`.
    pub(super) own: Option<Token>,
    /// The first index of its epoch: counters count from there.
    pub(super) first: Index,
    pub(super) reads: ReadQueue,
    pub(super) change: Option<PendingGroupChange>,
    /// The servers asked to take over. Any of them may still do so after the handover was abandoned.
    pub(super) successors: BTreeSet<NodeId>,
    /// Ticks since absent members were last invited.
    pub(super) uninvited: u32,
}

/// A leader's progress. Each stage waits for a quorum that includes the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum LeaderStage {
    /// Waits for learners to report their accepted epochs.
    Connecting,
    /// Waits for their promises to accept no lower epoch.
    Electing,
    /// Waits for them to acknowledge its history.
    Synchronisation,
    /// It is established, and broadcasts.
    Broadcast,
}

/// The role that a server takes after it abandons its current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NextRole {
    /// Looks for a leader.
    Look,
    /// Looks for a leader after a pause, because the last attempt failed.
    Pause,
    /// Follows the given server.
    Follow(NodeId),
    /// Takes over.
    Lead,
    /// Rests, because it was removed or has failed.
    Rest,
}

impl Zab {
    /// A leader pings, drops silent learners, and steps down if no quorum is left.
    pub(super) fn on_tick(&mut self, fx: &mut Effects<Self>) {
        let RoleState::Leading(leading) = &mut self.role else { return };
        let options = &self.cluster.options;
        leading.learners.retain(|node, learner| {
            learner.silent += 1;
            let limit = if learner.is_synced() { options.sync_limit } else { options.init_limit };
            let silent = learner.silent > limit;
            if silent {
                fx.disconnect(node);
            }
            !silent
        });
        leading.uninvited += 1;
        let invites = leading.uninvited >= options.init_limit;
        // A supporter with an outdated membership may see no quorum for its vote, and so never connect.
        if leading.stage == LeaderStage::Connecting && leading.uninvited == options.init_limit.div_ceil(2) {
            self.invite_voters(fx);
        }
        // A leader without a quorum cannot commit, and the other servers may already have elected a new leader.
        if self.serves_as_leader() && !self.has_quorum(Learner::is_synced) {
            return self.abandon(NextRole::Look, fx);
        }
        self.arm_tick(fx);
        self.ping(fx);
        if invites && self.serves_as_leader() {
            self.invite_absent(fx);
        }
        self.tick_change(fx);
    }

    pub(super) fn arm_tick(&self, fx: &mut Effects<Self>) {
        let tick = self.cluster.options.tick_time;
        fx.push(Effect::SetTimer { timer: Timer::Tick, within: tick..=tick });
    }

    pub(super) fn leading(&self) -> &LeaderState {
        match &self.role {
            RoleState::Leading(leading) => leading,
            _ => panic!("leader state accessed on a non-leader"),
        }
    }

    pub(super) fn leading_mut(&mut self) -> &mut LeaderState {
        match &mut self.role {
            RoleState::Leading(leading) => leading,
            _ => panic!("leader state accessed on a non-leader"),
        }
    }

    pub(super) fn following_mut(&mut self) -> &mut FollowerState {
        match &mut self.role {
            RoleState::Following(following) => following,
            _ => panic!("follower state accessed on a server that is not following"),
        }
    }

    pub(super) fn learner_mut(&mut self, node: NodeId) -> &mut Learner {
        let learner = self.leading_mut().learners.get_mut(node);
        learner.expect("the node should be a connected learner")
    }

    /// The leader, possibly this server, once its epoch is accepted.
    pub(super) fn leader(&self) -> Option<NodeId> {
        match &self.role {
            RoleState::Following(following) if following.phase > LearnerPhase::Discovery => {
                Some(following.leader)
            }
            RoleState::Leading(leading) if leading.stage > LeaderStage::Electing => Some(self.cluster.me),
            _ => None,
        }
    }

    /// The established leader, to which clients may be redirected.
    pub(super) fn serving_leader(&self) -> Option<NodeId> {
        match &self.role {
            RoleState::Following(following) if following.phase == LearnerPhase::Broadcast => {
                Some(following.leader)
            }
            _ => None,
        }
    }

    /// Abandons the current role. Closes its streams so that no stale message arrives, and rejects pending requests.
    pub(super) fn abandon(&mut self, next: NextRole, fx: &mut Effects<Self>) {
        let reason = if self.failed { Rejection::Stopped } else { Rejection::NotLeader { leader: None } };
        let mut held = Vec::new();
        match std::mem::replace(&mut self.role, RoleState::Resting) {
            RoleState::Leading(leading) => {
                leading.learners.keys().for_each(|learner| fx.disconnect(learner));
                held.extend(leading.reads.into_requests());
                held.extend(leading.change.and_then(|change| change.request));
                fx.push(Effect::CancelTimer(Timer::Tick));
                fx.push(Effect::CancelTimer(Timer::Limit));
            }
            RoleState::Following(following) => {
                fx.disconnect(following.leader);
                held.extend(following.syncs.into_iter().map(|(_, request)| request));
                fx.push(Effect::CancelTimer(Timer::Limit));
            }
            RoleState::Looking(_) => {
                fx.push(Effect::CancelTimer(Timer::Notify));
                fx.push(Effect::CancelTimer(Timer::Finalize));
            }
            RoleState::Resting => {}
        }
        for request in held {
            fx.push(Effect::Reject { request, reason });
        }
        bugs::forget_undelivered(self);
        self.begin(next, fx);
    }

    /// Enters a new role.
    pub(super) fn begin(&mut self, next: NextRole, fx: &mut Effects<Self>) {
        match next {
            _ if self.failed => {}
            NextRole::Follow(leader) => self.follow(self.vote_for(leader), fx),
            NextRole::Lead => self.lead(self.vote_for(self.cluster.me), fx),
            // A non-member stays out of elections until a leader invites it.
            NextRole::Look | NextRole::Pause if !self.group.contains(self.cluster.me) => {
                self.role = RoleState::Resting;
            }
            // A vote includes the server's last zxid, which a snapshot installation is about to change. Join the
            // election only if no installation is running.
            NextRole::Look if !self.is_installing() => self.look(fx),
            NextRole::Look | NextRole::Pause => self.pause(fx),
            NextRole::Rest => self.role = RoleState::Resting,
        }
    }
}
