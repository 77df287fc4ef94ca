//! Raft, after D. Ongaro and J. Ousterhout, *In Search of an Understandable Consensus Algorithm*
//! (extended version, 2014), cited as §, and Ongaro's dissertation (2014), cited as such.
//!
//! # The protocol
//!
//! A cluster of replicas keeps identical logs of commands, and each replica applies its log to its service. Time is
//! divided into *terms*, each with at most one leader. The leader appends clients' commands to its log and sends them
//! to the followers. An entry that a quorum holds durably is *committed*: every later leader has it, and it may be
//! applied.
//!
//! **Elections** (§5.2, `election.rs`). A replica that hears no leader for a random timeout starts a new term, votes
//! for itself and requests votes. Each replica votes once per term, and only for a log at least as up to date as its
//! own (§5.4.1). So the winner holds every committed entry.
//!
//! **Replication** (§5.3, `replication.rs`, `progress.rs`). An append names the entry that precedes it. A follower that
//! lacks that entry rejects the append, with a hint where to try next. Once the logs are known to match, appends are
//! pipelined. A follower removes only entries that conflict with the leader's.
//!
//! **Commitment** (§5.4.2). A leader counts acknowledgements only for entries of its own term. It starts its term with
//! an empty entry, which commits the entries of earlier terms (§8).
//!
//! **Durability** (Fig. 2, dissertation §10.2.1). A message is sent only when the state that it promises is durable: it
//! carries the token of that write. A leader writes in parallel with its followers, and counts itself once its own
//! write is durable.
//!
//! **Compaction** (§7, `snapshot.rs`). The log drops entries that the service has durably applied. A follower that
//! needs dropped entries receives a snapshot, in parts.
//!
//! **Reads** (dissertation §6.4, `read.rs`, `lease.rs`) bypass the log. Either a quorum confirms the leader for each
//! read, or the leader holds a lease.
//!
//! **Membership** (§6, dissertation §4, `reconfigure.rs`). Log entries change the membership, by joint consensus or one
//! voter at a time. Votes, acknowledgements, echoes and liveness checks all use the latest membership in the log
//! ([`Membership::is_quorum`]). *Learners* receive the log and count towards no quorum. *Witnesses* vote and keep a
//! log, but no service state (`witness.rs`).
//!
//! **Handover** (dissertation §3.10, `handover.rs`). A leader brings its successor up to date and tells it to start an
//! election at once.
//!
//! Reading order: `election.rs`, `replication.rs` with `progress.rs` and `log.rs`, `read.rs`, `snapshot.rs`, and
//! `record.rs` for recovery from the journal. Each remaining file is a separate feature. `bugs.rs` holds the planted
//! bugs: skip every `bugs::` call.
//!
//! # Invariants
//!
//! - Terms and commit indices never decrease. A vote never changes within a term.
//! - A leader only ever appends to its log (Leader Append-Only, Fig. 3).
//! - A committed entry is never truncated or replaced.
//! - Nothing is acknowledged, and no vote counted, before it is durable.
//! - During a snapshot installation, the log and the commit index do not change, and the replica does not stand for
//!   election.
//! - The service receives committed entries in order, once each. It receives none after a membership entry that may not
//!   be durable yet.
//! - A leader appends a membership only once the previous one is committed. A new change also waits for an entry of the
//!   leader's own term to commit.
//! - A lease is counted from when its round was sent. After appointing a successor, a leader holds no lease for the
//!   rest of the term.
//!
//! These are asserted where one replica can check them. Invariants that depend on *other* replicas following the
//! protocol are not. A message that breaks one is dropped, and [`Raft::broken_law`] reports it. The message proves that
//! some replica misbehaved, and a panic in the receiver would hide which.
//!
//! # Limits
//!
//! - Reordered appends are refused and resent. A follower does not buffer an append that overtakes the previous one, so
//!   links that reorder cost extra messages.
//! - A read that a quorum must confirm can wait for a follower's flush. The follower's acknowledgement carries the echo
//!   of the read's round, and is sent only when the acknowledged entries are durable.
//!
//! # Deviations from the paper
//!
//! - A candidate's requests wait until its own vote and its log are durable. In the paper only answers wait.
//! - A rejection's hint skips whole terms on both sides. The follower names its last entry whose term is at most the
//!   probe's. The leader continues from its own last entry whose term is at most the hint's.
//! - A follower ignores the part of an append that it knows to be committed. Its acknowledgement covers at least those
//!   entries.
//! - A heartbeat follows the last entry *sent*, not the last one acknowledged. So a rejected heartbeat reveals a lost
//!   append.
//! - A leader that hears from no quorum for the maximum election timeout steps down within its term (dissertation §6.2;
//!   option `check-quorum`).
//! - With `pre-vote`, a follower that has heard its leader within the minimum election timeout is *loyal*: it ignores
//!   candidates of any term. A replica has no clock, so the election timer runs in two parts to measure this.
//! - A *granted* vote or a leader's message resets the election timer. A higher term alone resets it only with
//!   `timer-rule = "higher-term"`, as in raft-rs.
//! - A snapshot is installed as a whole when its last part arrives. A log suffix is kept only if it follows the
//!   snapshot's last entry.
//! - One request can replace many voters by successive single-server changes. New voters do not catch up first. If that
//!   matters, an operator adds them as learners.
//! - A joint membership lists the voters, learners and witnesses of both sides. The dissertation's has no learners.
//! - A removed leader appoints a successor. A removed follower may never learn of its removal, and then requests votes
//!   without success.
//! - A learner that refuses its vote for an outdated log campaigns itself. As the leader, it commits and then leaves.
//! - During a leadership transfer, the leader refuses proposals but still serves reads.
//! - Witnesses are not in the paper.

mod bugs;
mod election;
mod handover;
mod law;
mod leader_state;
mod lease;
mod log;
mod message;
mod options;
mod progress;
mod read;
mod reconfigure;
mod record;
mod replication;
mod snapshot;
mod term;
mod witness;

use std::collections::BTreeSet;
use std::sync::Arc;

use contract::{
    Acknowledgement, Cluster, Command, Control, Effect, Effects, Epoch, Index, Mark, Membership, NodeId,
    Payload, ProtocolOptions, Recovered, Rejection, Replica, RequestId, Role, SnapshotChunk, Token, View,
};

pub use law::Law;
pub use message::Message;
pub use options::{ChangeMode, OptionError, Options, ReadMode, TimerRule};
pub use record::{Record, Start};

use leader_state::LeaderState;
use log::Log;
use snapshot::IncomingSnapshot;

/// A replica's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A follower first ends its loyalty, then stands for election. A candidate stands again. A leader checks its
    /// quorum.
    Election,
    /// A leader sends heartbeats.
    Heartbeat,
    /// A leader's lease expires, or a round becomes too old to grant one.
    Lease(u8),
    /// A leader resumes if its successor has not taken over.
    Handover,
}

/// A replica. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    cluster: Arc<Cluster<Options>>,
    /// `currentTerm`.
    term: Epoch,
    /// `votedFor` in the current term.
    vote: Option<NodeId>,
    /// The term or vote has changed, and no write has been issued yet. Always false between events.
    unsaved: bool,
    /// The in-flight write that acknowledgements wait for: of the term and vote, or of a witness's new log start.
    saving: Option<Token>,
    /// This replica is no voter, but a candidate has asked for its vote with an outdated log.
    blocks_candidate: bool,
    log: Log,
    commit: Index,
    /// The last index handed to the service. It trails `commit` if no service state is kept or the state is missing.
    handed: Index,
    /// The last index that the service applied. `durable` is the last entry that it applied durably.
    applied: Index,
    durable: Mark,
    role: RoleState,
    /// A snapshot that is being received.
    incoming: Option<IncomingSnapshot>,
    /// A journal write failed, so the replica has stopped.
    failed: bool,
    broken: Option<Law>,
}

/// A replica's role in its term, with that role's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum RoleState {
    Follower {
        /// The leader of this term, if known.
        leader: Option<NodeId>,
        /// A leader was heard within the minimum election timeout, so other candidates get no vote.
        loyal: bool,
    },
    /// Collects pre-votes.
    PreCandidate {
        votes: BTreeSet<NodeId>,
    },
    Candidate {
        votes: BTreeSet<NodeId>,
    },
    Leader(Box<LeaderState>),
}

impl Replica for Raft {
    const NAME: &'static str = "raft";
    const BEAT: Option<Timer> = Some(Timer::Heartbeat);
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn acknowledgement(message: &Message) -> Option<Acknowledgement> {
        match message {
            Message::AppendAck { matched, .. } => Some(Acknowledgement::Entry(*matched)),
            Message::RequestVote { .. } => Some(Acknowledgement::HardState),
            Message::Vote { term, granted: true } => Some(Acknowledgement::Vote(*term)),
            _ => None,
        }
    }

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, fx: &mut Effects<Self>) -> Self {
        assert_eq!(cluster.options.check(), Ok(()), "options must be validated before the replica starts");
        let applied = durable.applied;
        let record::RecoveredState { term, vote, log, was_reset } =
            record::fold(durable.records, applied, &cluster.founders);
        let mut raft = Self {
            cluster: Arc::new(cluster.clone()),
            term,
            vote,
            unsaved: false,
            saving: None,
            blocks_candidate: false,
            // The commit index is not persisted (Fig. 2). Applied and compacted entries are known to be committed.
            commit: applied.index.max(log.start().index),
            log,
            handed: applied.index,
            applied: applied.index,
            durable: applied,
            // The old leader may still hold a lease, so refuse votes for one timeout after a restart.
            role: RoleState::Follower { leader: None, loyal: cluster.options.lease().is_some() },
            incoming: None,
            failed: false,
            broken: None,
        };
        if was_reset {
            // Recovery reset the log, because it did not contain the service's last applied entry. Persist the log's
            // new start before any new entry.
            raft.persist_log_start(Record::Reset, fx);
        }
        raft.arm_election_timer(fx);
        raft.assert_invariants();
        raft
    }

    fn on_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        assert!(from != self.cluster.me, "a replica must not receive its own message");
        // A message from an earlier term must not change any state (§5.1).
        if message.term() < self.term {
            return self.refuse_outdated(from, &message, fx);
        }
        // Drop disruptive vote requests before comparing terms, so that they cannot raise this replica's term
        // (dissertation §4.2.3).
        if self.ignores(&message) {
            return;
        }
        // A pre-vote request never changes the receiver's term (dissertation §9.6).
        if let Message::RequestPreVote { term, last } = message {
            return self.answer_pre_candidate(from, term, last, fx);
        }
        // Any other message from a higher term turns this replica into a follower in that term (§5.1).
        if message.term() > self.term {
            self.enter_term(message.term(), fx);
        }
        self.on_current_message(from, message, fx);
        // Persist a new term even if the message caused no other write.
        self.save(fx);
        self.assert_invariants();
    }

    fn on_timer(&mut self, timer: Timer, fx: &mut Effects<Self>) {
        match timer {
            _ if self.failed => {}
            Timer::Election => self.on_election_timer(fx),
            Timer::Heartbeat => self.on_heartbeat_timer(fx),
            Timer::Lease(slot) => self.on_lease_timer(slot),
            Timer::Handover => self.on_handover_timer(fx),
        }
        self.assert_invariants();
    }

    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        if self.installs(token) {
            // This token marks the end of a snapshot installation, not a journal write.
            self.on_installed(fx);
        } else {
            let grew = self.log.on_durable(token);
            if self.saving.is_some_and(|saving| saving <= token) {
                self.saving = None;
                // The term and vote are durable, so a candidate may count its own vote.
                self.count_vote(self.cluster.me, fx);
            }
            // The leader's own write may complete a quorum (dissertation §10.2.1).
            if grew && self.is_leader() {
                self.advance_commit(fx);
            }
            // A membership entry is applied only once it is durable, so this write may have unblocked committed
            // entries.
            self.apply_committed(fx);
            self.install_if_ready(token, fx);
        }
        self.assert_invariants();
    }

    fn on_failed(&mut self, _token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        // Without a working journal, no vote or acknowledgement is safe. Stop until the next restart.
        self.failed = true;
        let leading = self.resign(None, fx);
        for request in leading.into_iter().flat_map(LeaderState::into_requests) {
            fx.push(Effect::Reject { request, reason: Rejection::Stopped });
        }
        fx.push(Effect::CancelTimer(Timer::Election));
    }

    fn on_applied(&mut self, applied: Index, durable: Mark, fx: &mut Effects<Self>) {
        // Skip compaction if the journal has failed, or if a snapshot is about to replace the applied state.
        if self.failed || self.is_installing() {
            return;
        }
        assert!(applied <= self.handed, "the service applied an entry that it was never given");
        assert!(durable.index <= applied, "the service's durable index exceeds its applied index");
        (self.applied, self.durable) = (applied, durable);
        // A replica without service state, such as a witness, must not compact here. It has no snapshot to send to a
        // follower that needs the dropped entries.
        if !self.keeps_no_state() {
            self.compact(durable, fx);
        }
        self.assert_invariants();
    }

    fn release_journal(&mut self, fx: &mut Effects<Self>) {
        if self.failed || self.is_installing() {
            return;
        }
        if self.durable.index > self.log.start().index {
            self.log.compact(self.durable);
        }
        self.persist_log_start(Record::Compacted, fx);
    }

    fn on_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        self.send_chunk(to, chunk, fx);
    }

    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal().or_else(|| self.refusal_of_proposal()) {
            return fx.push(Effect::Reject { request, reason });
        }
        let mark = self.append_own(Payload::Command(command), fx);
        // A later leader may overwrite this entry. To detect that, the host compares `mark` with the term of the entry
        // that eventually commits at this index.
        fx.push(Effect::Proposed { request, mark });
        self.assert_invariants();
    }

    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        self.serve_read(request, fx);
    }

    fn control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        match control {
            _ if self.failed => fx.push(Effect::Reject { request, reason: Rejection::Stopped }),
            Control::Campaign => self.campaign_on_request(request, fx),
            Control::Transfer { to } => self.transfer(request, to, fx),
            Control::Reconfigure { to } => self.reconfigure(request, to, fx),
            Control::Compact => {
                self.compact_now(fx);
                fx.push(Effect::Controlled { request });
            }
        }
        self.assert_invariants();
    }

    fn view(&self) -> View {
        let role = match self.role {
            RoleState::Follower { .. } => Role::Follower,
            RoleState::PreCandidate { .. } | RoleState::Candidate { .. } => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        };
        let (last, commit) = (self.log.last(), self.commit);
        View {
            role,
            epoch: self.term,
            leader: self.leader(),
            last,
            commit,
            broken: self.broken.map(Law::name),
        }
    }

    fn holds_lease(&self) -> bool {
        matches!(&self.role, RoleState::Leader(leading) if leading.lease.is_held())
    }

    fn membership(&self) -> &Membership {
        self.log.membership()
    }
}

impl Raft {
    /// The mark before the first entry, and the log's entries.
    pub fn entries(&self) -> (Mark, impl Iterator<Item = &contract::Entry>) {
        (self.log.start(), self.log.entries())
    }

    /// Handles a message of the current term.
    fn on_current_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        match message {
            Message::RequestPreVote { .. } => {
                unreachable!("a pre-vote request must already have been answered by on_message")
            }
            Message::PreVote { granted: true, .. } => self.count_pre_vote(from, fx),
            Message::RequestVote { last, .. } => self.answer_candidate(from, last, fx),
            Message::Vote { granted: true, .. } => self.count_vote(from, fx),
            // A refusal matters only for its term, which `on_message` has already handled.
            Message::PreVote { .. } | Message::Vote { .. } | Message::Outdated { .. } => {}
            // Only a leader sends the next four messages, so each one also resets the election timer (§5.2).
            Message::Append { prev, entries, commit, round, .. } => {
                if self.follow(from, fx) {
                    self.on_append(from, prev, entries, commit, round, fx);
                }
            }
            Message::InstallSnapshot { chunk, membership, round, .. } => {
                if self.follow(from, fx) {
                    self.on_chunk_received(from, chunk, membership, round, fx);
                }
            }
            Message::SkipTo { mark, membership, round, .. } => {
                if self.follow(from, fx) {
                    self.on_skip_to(from, mark, membership, round, fx);
                }
            }
            Message::Trim { index, .. } => {
                if self.follow(from, fx) {
                    self.on_trim(index, fx);
                }
            }
            Message::TimeoutNow { .. } => self.on_timeout_now(fx),
            Message::AppendAck { matched, round, lacks, .. } => self.on_ack(from, matched, round, lacks, fx),
            Message::AppendReject { rejected, hint, round, .. } => {
                self.on_reject(from, rejected, hint, round, fx);
            }
            Message::SnapshotAck { snapshot, offset, round, .. } => {
                self.on_snapshot_ack(from, snapshot, offset, round, fx);
            }
        }
    }

    fn is_leader(&self) -> bool {
        matches!(self.role, RoleState::Leader(_))
    }

    fn leader(&self) -> Option<NodeId> {
        match self.role {
            RoleState::Follower { leader, .. } => leader,
            RoleState::PreCandidate { .. } | RoleState::Candidate { .. } => None,
            RoleState::Leader(_) => Some(self.cluster.me),
        }
    }

    fn leading(&self) -> &LeaderState {
        match &self.role {
            RoleState::Leader(leading) => leading,
            _ => panic!("leader state accessed on a non-leader"),
        }
    }

    fn leading_mut(&mut self) -> &mut LeaderState {
        match &mut self.role {
            RoleState::Leader(leading) => leading,
            _ => panic!("leader state accessed on a non-leader"),
        }
    }

    /// The reason to refuse a request that needs a leader, if any.
    fn refusal(&self) -> Option<Rejection> {
        if self.failed {
            Some(Rejection::Stopped)
        } else if !self.is_leader() {
            Some(Rejection::NotLeader { leader: self.leader() })
        } else if self.keeps_no_state() {
            // A leader without service state, such as a witness, cannot serve clients. It leads only until a voter with
            // that state can take over.
            Some(Rejection::NotLeader { leader: None })
        } else {
            None
        }
    }

    /// The reason why this leader cannot take a proposal now, if any.
    fn refusal_of_proposal(&self) -> Option<Rejection> {
        let (options, leading) = (&self.cluster.options, self.leading());
        let entries = self.log.last().index.0 - self.commit.0;
        // Bound the uncommitted log, which would grow for ever without a quorum. Also pause proposals during a
        // transfer, so that the successor can catch up (dissertation §3.10).
        let full = entries >= options.max_uncommitted
            || leading.uncommitted_bytes >= options.max_uncommitted_bytes
            || leading.handover.is_some();
        full.then_some(Rejection::Overloaded)
    }
}
