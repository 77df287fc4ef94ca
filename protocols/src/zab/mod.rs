//! ZAB 1.0, the atomic broadcast of ZooKeeper: F. Junqueira, B. Reed and M. Serafini, *Zab:
//! High-performance broadcast for primary-backup systems* (DSN 2011), cited as §; the Zab 1.0
//! specification of the ZooKeeper project, cited as such; B. Reed and F. Junqueira, *A simple totally
//! ordered broadcast protocol* (LADIS 2008); and for changes of the group A. Shraer and others, *Dynamic
//! Reconfiguration of Primary/Backup Clusters* (ATC 2012).
//!
//! # The protocol
//!
//! A leader turns commands into *transactions* and broadcasts them. A *zxid* identifies a transaction by the leader's
//! *epoch* and a counter within it. A server's transactions are its *history*. Unlike in Paxos, a new leader does not
//! recover earlier proposals one by one. A quorum adopts its whole history at once, and then it broadcasts. So each
//! epoch's transactions follow all earlier commits, in the order that its leader proposed them. A primary may therefore
//! propose dependent changes without waiting (§2, *primary order*).
//!
//! A server goes through four phases:
//!
//! **Election** (phase 0, `election.rs`) chooses a leader to follow. The result is only a hint, and is not persisted.
//!
//! **Discovery** (phase 1, `discovery.rs`). Learners report their `acceptedEpoch` (CEPOCH). The leader proposes an
//! epoch above those of a quorum (NEWEPOCH). Learners promise to follow no older epoch, and report how recent their
//! histories are (ACKEPOCH). A leader that sees a history more recent than its own gives up.
//!
//! **Synchronisation** (phase 2, `synchronisation.rs`, `snapshot.rs`). A learner adopts the leader's history by TRUNC,
//! DIFF or SNAP. NEWLEADER ends the transfer. The learner persists the history, *then* writes its `currentEpoch`,
//! *then* acknowledges. Once a quorum has acknowledged, the history is committed, and UPTODATE opens the service.
//!
//! **Broadcast** (phase 3, `broadcast.rs`). Proposals, acknowledgements and commits each flow in order.
//!
//! There are also linearizable reads (`read.rs`), membership and leader changes (`reconfiguration.rs`), and observers,
//! which receive committed transactions and do not vote. Followers and observers together are *learners*. Reading
//! order: `message.rs`, then the phases. Calls to `bugs::` are planted bugs, which a reader can skip.
//!
//! # Streams
//!
//! ZAB assumes FIFO channels, and that both sides notice when a connection ends (§3). A learner follows its leader for
//! one connection. The side that gives up closes the connection, so none of its messages arrive later. A returning
//! learner starts again with CEPOCH. So messages need not carry epochs, and acknowledgements can be cumulative. A
//! proposal to a learner that is still synchronising needs no special case, because it arrives after NEWLEADER.
//!
//! # Zxids and marks
//!
//! A zxid is (epoch, counter), but log indices here are contiguous across epochs. So a transaction has a
//! [`contract::Mark`] of its epoch and its index, and its counter is the distance to the epoch's first index. Within an
//! epoch, index and counter both grow by one per transaction, so marks are ordered as zxids are. An index alone is
//! ambiguous: two histories may hold different transactions there.
//!
//! # Where two histories diverge
//!
//! A learner reports only the end of its history, (e, i). The leader finds its own last transaction with epoch at most
//! e and index at most i. That is the last transaction that both hold:
//!
//! - Each history is a prefix of some leader's, so a mark identifies a prefix ([`contract::LogShape::Chain`]).
//! - If the leader holds transactions of e, both hold them from the epoch's first index, without a gap.
//! - Otherwise, e's leader did broadcast, so a quorum had adopted its initial history. That quorum intersects the one
//!   that promised to the current leader. So this leader's `currentEpoch` is at least e, and its history extends that
//!   initial history. Its transactions of epochs below e are exactly that initial history.
//!
//! So one message suffices where Raft probes, and TRUNC never removes a delivered transaction.
//!
//! # Invariants
//!
//! - `acceptedEpoch` and `currentEpoch` never decrease. `acceptedEpoch` is at least `currentEpoch`, and at least the
//!   epoch of every transaction held. (After an interrupted synchronisation, `currentEpoch` may be below a
//!   transaction's epoch.)
//! - A leader only appends to its history. A learner truncates its history only during synchronisation.
//! - A delivered transaction is never truncated.
//! - Nothing is promised or acknowledged before it is durable.
//! - Nothing is delivered before UPTODATE, so the truncation and the adopted history are durable first. A membership is
//!   delivered only once durable. So the service can run ahead of the journal only by transactions that extend it, and
//!   the membership of the service's state is always known.
//! - During a snapshot installation, the history does not change and the server takes no part in elections.
//!
//! These are asserted. Invariants that depend on *other* replicas following the protocol ([`Law`]) are not. A message
//! that breaks one is dropped, and [`Zab::broken_law`] reports it.
//!
//! # Deviations from ZooKeeper and the papers
//!
//! - One stream between two servers carries both election and leader traffic; ZooKeeper uses two connections. A server
//!   that repeats its vote reopens the streams that were silent.
//! - A vote that *all* voters share is final at once, without the wait.
//! - Servers that have a leader are compared by that leader, not by the zxid and round of their votes. Those can differ
//!   among followers of one leader (ZOOKEEPER-1732, 1805).
//! - A server that has not yet heard from its chosen leader, or that leads no learner yet, agrees to a vote for a more
//!   recent history and accepts invitations. ZooKeeper's servers wait for `initLimit`.
//! - A server that fails to follow the elected leader waits one to two ticks before it looks again. `init-limit`
//!   applies to each stage of a recovery, not to the whole. A learner that receives a snapshot is kept as long as it
//!   answers pings.
//! - A leader gives up if a late learner has accepted a later epoch. In ZooKeeper, that learner keeps failing to join.
//! - Acknowledgements and commits are cumulative. A leader sends even its uncommitted transactions before NEWLEADER.
//!   ZooKeeper sends those afterwards, as proposals.
//! - Learners defer the delivery of earlier commits until UPTODATE.
//! - A snapshot is the service's state at one mark (not fuzzy). It is sent in parts, each acknowledged before the
//!   next. The receiver drops its whole history. The leader does not compact past a snapshot in transit.
//! - `sync` confirms the leader with a round of pings, so reads after it are linearizable. ZooKeeper's are not when a
//!   leader has been replaced without knowing it. By default only leaders serve reads.
//! - ZooKeeper's notifications carry the sender's membership. Here a non-voter reports its commit index and agrees to
//!   votes. ZooKeeper's looking observers are not candidates either: they vote for themselves with the lowest possible
//!   zxid.
//! - ZooKeeper expects new members to start as observers. Here the leader invites them. It also invites any long-absent
//!   member, which may not know which servers to ask.
//! - A leader that leaves the group hands over with a message, instead of naming its successor in the commit. An
//!   operator's leadership transfer uses the same message.
//! - Membership changes wait until a quorum of the new voters keeps up, for as long as `init-limit`; ZooKeeper
//!   refuses at once.
//! - There are no sessions, ACLs, weights or groups of servers.

mod broadcast;
mod bugs;
mod discovery;
mod election;
mod law;
mod learner;
mod log;
mod message;
mod options;
mod read;
mod reconfiguration;
mod record;
mod role;
mod snapshot;
mod synchronisation;

use std::collections::BTreeMap;
use std::sync::Arc;

use contract::{
    Acknowledgement, Channel, Cluster, Command, Control, Effect, Effects, Entry, Epoch, Index, Mark,
    Membership, NodeId, Payload, ProtocolOptions, Recovered, Rejection, Replica, RequestId, Role,
    SnapshotChunk, Token, View,
};

pub use law::Law;
pub use message::{Message, PeerState, Summary, Vote};
pub use options::{OptionError, Options};
pub use record::Record;

use crate::quorum::may_be_quorum;
use learner::Learner;
use log::Log;
use role::{FollowerState, LeaderStage, LeaderState, LearnerPhase, NextRole, RoleState};
use snapshot::IncomingSnapshot;

/// A replica's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A server repeats its vote, or starts to look for a leader.
    Notify,
    /// A looking server finalises a vote that a quorum shares.
    Finalize,
    /// A leader pings its learners and counts their answers.
    Tick,
    /// A learner abandons a silent leader. A leader abandons a recovery that takes too long.
    Limit,
}

/// A replica. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Zab {
    cluster: Arc<Cluster<Options>>,
    /// `acceptedEpoch`: no leader of an older epoch is followed.
    accepted: Epoch,
    /// `currentEpoch`: the epoch of the last leader whose history this server adopted.
    current: Epoch,
    log: Log,
    /// The last index known to be committed.
    commit: Index,
    /// The last index handed to the service.
    delivered: Index,
    /// The last entry in the service's durable state.
    durable: Mark,
    /// The current membership. During a change it includes the outgoing voters.
    group: Membership,
    /// The election round (ZooKeeper's logical clock).
    round: u64,
    role: RoleState,
    /// Learners that connected before this server knew that it leads.
    early: BTreeMap<NodeId, Epoch>,
    /// A snapshot that is being received.
    incoming: Option<IncomingSnapshot>,
    /// A journal write failed, so the server must make no more promises.
    failed: bool,
    broken: Option<Law>,
}

impl Replica for Zab {
    const NAME: &'static str = "zab";
    const CHANNEL: Channel = Channel::Stream;
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn acknowledgement(message: &Message) -> Option<Acknowledgement> {
        match message {
            Message::Ack { index } => Some(Acknowledgement::Entry(*index)),
            Message::AckEpoch { fresh: true, .. } | Message::AckLeader { .. } => {
                Some(Acknowledgement::HardState)
            }
            _ => None,
        }
    }

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, fx: &mut Effects<Self>) -> Self {
        assert_eq!(cluster.options.check(), Ok(()), "invalid ZAB options");
        let applied = durable.applied;
        let record::RecoveredState { accepted, current, log, was_reset } =
            record::fold(durable.records, applied, &cluster.founders);
        let mut zab = Self {
            cluster: Arc::new(cluster.clone()),
            accepted,
            current,
            group: log.group(applied.index),
            log,
            commit: applied.index,
            delivered: applied.index,
            durable: applied,
            round: 0,
            role: RoleState::Resting,
            early: BTreeMap::new(),
            incoming: None,
            failed: false,
            broken: None,
        };
        // Recovery reset the log, because it did not contain the service's last applied entry. Persist the log's new
        // start.
        if was_reset {
            let membership = zab.log.membership_at(applied.index).clone();
            zab.persist_log_start(Record::Reset { mark: applied, membership }, fx);
        }
        zab.begin(NextRole::Look, fx);
        zab.assert_invariants();
        zab
    }

    fn on_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        assert!(from != self.cluster.me, "received a message from this node itself");
        match message {
            Message::Notification { round, vote, state } => {
                self.on_notification(from, round, vote, state, fx);
            }
            Message::CEpoch { accepted } => self.on_cepoch(from, accepted, fx),
            Message::Known { commit } => self.on_known(from, commit, fx),
            Message::Invite { epoch } => self.on_invite(from, epoch, fx),
            message => match &mut self.role {
                RoleState::Leading(leading) => {
                    if let Some(learner) = leading.learners.get_mut(from) {
                        learner.silent = 0;
                        self.on_learner_message(from, message, fx);
                    }
                }
                RoleState::Following(following) if following.leader == from => {
                    self.arm_limit(fx);
                    self.on_leader_message(from, message, fx);
                }
                // Drop a late message. It was sent between a leader and a learner, and one of them has since left that
                // role.
                RoleState::Following(_) | RoleState::Looking(_) | RoleState::Resting => {}
            },
        }
        self.assert_invariants();
    }

    fn on_disconnect(&mut self, peer: NodeId, fx: &mut Effects<Self>) {
        self.early.remove(&peer);
        match &mut self.role {
            RoleState::Following(following) if following.leader == peer => {
                // If the leader disconnected before synchronisation finished, pause before the next election. Otherwise
                // this server would elect the same leader again at once.
                let served = following.phase == LearnerPhase::Broadcast;
                self.abandon(if served { NextRole::Look } else { NextRole::Pause }, fx);
            }
            RoleState::Leading(leading) => leading.learners.remove(peer),
            RoleState::Looking(looking) => looking.on_disconnect(peer),
            RoleState::Following(_) | RoleState::Resting => {}
        }
        self.assert_invariants();
    }

    fn on_timer(&mut self, timer: Timer, fx: &mut Effects<Self>) {
        match timer {
            _ if self.failed => {}
            Timer::Notify => self.on_notify_timer(fx),
            Timer::Finalize => self.on_finalize_timer(fx),
            Timer::Tick => self.on_tick(fx),
            Timer::Limit => self.on_limit_timer(fx),
        }
        self.assert_invariants();
    }

    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        self.log.on_durable(token);
        self.continue_installation(token, fx);
        self.deliver(fx);
        if let RoleState::Leading(leading) = &mut self.role {
            // The leader counts towards a quorum only once its own epoch record is durable.
            leading.own.take_if(|own| *own <= token);
            self.advance(fx);
        }
        self.assert_invariants();
    }

    fn on_failed(&mut self, _token: Token, fx: &mut Effects<Self>) {
        if !self.failed {
            self.failed = true;
            self.abandon(NextRole::Rest, fx);
        }
    }

    fn on_applied(&mut self, applied: Index, durable: Mark, fx: &mut Effects<Self>) {
        // Skip compaction if the journal has failed, or if a snapshot is about to replace the log.
        if self.failed || self.is_installing() {
            return;
        }
        assert!(applied <= self.delivered, "the service applied an entry that was never delivered");
        assert!(durable.index <= applied, "the service's durable index is above its applied index");
        self.durable = durable;
        let options = &self.cluster.options;
        let (keep, most) = (options.keep_entries, options.snapshot_entries);
        if durable.index.0.saturating_sub(self.log.start().index.0) > most {
            self.compact(keep, fx);
        }
        self.assert_invariants();
    }

    fn release_journal(&mut self, fx: &mut Effects<Self>) {
        if self.failed || self.is_installing() {
            return;
        }
        let mark = self.log.start();
        self.compact(0, fx);
        if self.log.start() == mark {
            let membership = self.log.membership_at(mark.index).clone();
            self.persist_log_start(Record::Compacted { mark, membership }, fx);
        }
    }

    fn on_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        self.send_chunk(to, chunk, fx);
    }

    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal() {
            fx.push(Effect::Reject { request, reason });
            // The zxid counter is exhausted. Step down to force a new epoch, as ZooKeeper does.
            if self.serves_as_leader() && self.is_counter_exhausted() && !self.failed {
                self.abandon(NextRole::Look, fx);
            }
            return;
        }
        let mark = self.broadcast(Payload::Command(command), fx);
        fx.push(Effect::Proposed { request, mark });
        self.assert_invariants();
    }

    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        if self.failed {
            return fx.push(Effect::Reject { request, reason: Rejection::Stopped });
        }
        self.serve_read(request, fx);
        self.assert_invariants();
    }

    fn control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        self.on_control(request, control, fx);
        self.assert_invariants();
    }

    fn view(&self) -> View {
        let role = match &self.role {
            RoleState::Looking(_) if self.group.votes(self.cluster.me) => Role::Candidate,
            RoleState::Leading(leading) if leading.stage < LeaderStage::Synchronisation => Role::Candidate,
            RoleState::Leading(_) => Role::Leader,
            RoleState::Looking(_) | RoleState::Following(_) | RoleState::Resting => Role::Follower,
        };
        View {
            role,
            epoch: self.accepted,
            leader: self.leader(),
            last: self.log.last(),
            commit: self.commit,
            broken: self.broken.map(Law::name),
        }
    }

    fn membership(&self) -> &Membership {
        &self.group
    }
}

impl Zab {
    /// The first invariant that another replica's message broke, if any.
    pub fn broken_law(&self) -> Option<Law> {
        self.broken
    }

    /// The mark before the first entry, and the log's entries.
    pub fn entries(&self) -> (Mark, impl Iterator<Item = &Entry>) {
        (self.log.start(), self.log.entries())
    }

    fn record_violation(&mut self, law: Law) {
        self.broken.get_or_insert(law);
    }

    /// Handles a learner's message on the leader.
    fn on_learner_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        match message {
            Message::AckEpoch { summary, fresh, staged } => {
                self.on_ack_epoch(from, learner::EpochPromise { summary, fresh, staged }, fx);
            }
            Message::SnapAck { snapshot, offset } => self.on_snap_ack(from, snapshot, offset, fx),
            Message::Installed { snapshot } => self.on_learner_installed(from, snapshot, fx),
            Message::AckLeader { epoch, last } => self.on_ack_leader(from, epoch, last, fx),
            Message::Ack { index } => self.on_ack(from, index, fx),
            Message::Pong { round } => self.on_pong(from, round, fx),
            Message::Sync { number } => self.on_sync(from, number, fx),
            // Only a leader sends the remaining messages. This server leads too, so the sender is a second leader.
            _ => self.record_violation(Law::EpochUniqueness),
        }
    }

    /// Handles the leader's message on a learner.
    fn on_leader_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        match message {
            Message::NewEpoch { epoch } => self.on_new_epoch(from, epoch, fx),
            Message::Trunc { to } => self.on_trunc(to, fx),
            Message::Diff { prev, entries } => self.on_diff(prev, entries, fx),
            Message::Snap { chunk, membership } => self.on_snap(from, chunk, membership, fx),
            Message::NewLeader { epoch, last } => self.on_new_leader(from, epoch, last, fx),
            Message::UpToDate { commit } => self.on_up_to_date(from, commit, fx),
            Message::Propose { entry } => self.on_propose(from, entry, fx),
            Message::Commit { index } => self.on_commit(index, fx),
            Message::Inform { entries, commit } => self.on_inform(entries, commit, fx),
            Message::Ping { round } => fx.send(from, Message::Pong { round }, None),
            Message::Synced { number, index } => self.on_synced(number, index, fx),
            Message::HandOver { epoch } => self.on_hand_over(epoch, fx),
            // All other messages are sent only by learners, so receiving one from this server's leader is a violation.
            _ => self.record_violation(Law::EpochUniqueness),
        }
    }

    /// Advances the leader's current stage, if possible.
    fn advance(&mut self, fx: &mut Effects<Self>) {
        match self.leading().stage {
            LeaderStage::Connecting => self.propose_epoch(fx),
            LeaderStage::Electing => self.begin_synchronisation(fx),
            LeaderStage::Synchronisation => self.establish(fx),
            LeaderStage::Broadcast => self.advance_commit(fx),
        }
    }

    /// Whether this leader, once its own write is durable, forms a quorum with the learners that satisfy `counts`.
    fn has_quorum(&self, counts: impl Fn(&Learner) -> bool) -> bool {
        let leading = self.leading();
        let agrees = |node| node == self.cluster.me || leading.learners.get(node).is_some_and(&counts);
        leading.own.is_none()
            && may_be_quorum(&self.group, 1 + leading.learners.count(&counts))
            && self.group.is_quorum(agrees)
    }

    /// Why a proposal cannot be taken now.
    fn refusal(&self) -> Option<Rejection> {
        let outstanding = self.log.last().index.0 - self.commit.0;
        if self.failed {
            Some(Rejection::Stopped)
        } else if !self.serves_as_leader() {
            Some(Rejection::NotLeader { leader: self.serving_leader() })
        // This leader is about to step down and no successor is established yet, so give the client no leader hint.
        } else if self.is_leaving() || self.is_counter_exhausted() {
            Some(Rejection::NotLeader { leader: None })
        } else if outstanding >= self.cluster.options.max_outstanding {
            Some(Rejection::Overloaded)
        } else {
            None
        }
    }

    /// Recomputes the membership from the log.
    fn update_membership(&mut self) {
        self.group = self.log.group(self.commit);
    }

    fn assert_invariants(&self) {
        assert!(self.accepted >= self.current, "currentEpoch is above acceptedEpoch");
        assert!(self.accepted >= self.log.last().epoch, "the log's last epoch is above acceptedEpoch");
        assert!(self.commit <= self.log.last().index, "the commit index is past the end of the log");
        assert!(self.delivered <= self.commit, "an uncommitted entry was delivered");
        assert!(self.log.start().index <= self.delivered, "an undelivered entry was compacted");
        if let RoleState::Leading(leading) = &self.role {
            assert!(!self.is_installing(), "a leader must not install a snapshot");
            let begun = leading.stage > LeaderStage::Electing;
            assert!(
                !begun || self.current == self.accepted,
                "after discovery, a leader's currentEpoch must equal its acceptedEpoch"
            );
        }
    }
}
