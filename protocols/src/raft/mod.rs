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
//! `record.rs` for recovery from the journal. Each remaining file is a separate feature.
//!
//! # Invariants
//!
//! - Terms and commit indices never decrease. A vote never changes within a term.
//! - A leader only ever appends to its log (Leader Append-Only, Fig. 3).
//! - Nothing that is committed is ever removed or replaced.
//! - Nothing is acknowledged, and no vote counted, before it is durable.
//! - During a snapshot installation, the log and the commit index do not change, and the replica does not stand for
//!   election.
//! - The service receives committed entries in order, once each. It receives none after a membership entry that may not
//!   be durable yet.
//! - A membership changes in steps that commit one by one. The first waits for an entry of the leader's own term to
//!   commit.
//! - A lease is counted from when its round was sent. After appointing a successor, a leader holds no lease for the
//!   rest of the term.
//!
//! These are asserted where one replica can check them. Laws that depend on *other* replicas following the protocol are
//! not. A message that breaks one is dropped, and [`Raft::broken_law`] reports it. The message proves that some replica
//! misbehaved, and a panic in the receiver would hide which.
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
//! - A single-server change takes as many steps as it needs. New voters do not catch up first. If that matters, an
//!   operator adds them as learners.
//! - A joint membership lists the voters, learners and witnesses of both sides. The dissertation's has no learners.
//! - A removed leader appoints a successor. A removed follower may never learn of its removal, and then requests votes
//!   without success.
//! - During a leadership transfer, the leader refuses proposals but still serves reads.
//! - Witnesses are not in the paper.

mod bugs;
mod election;
mod handover;
mod law;
mod leading;
mod lease;
mod log;
mod message;
mod options;
mod progress;
mod quorum;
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
    Cluster, Command, Control, Effect, Effects, Epoch, Index, Mark, Membership, NodeId, Payload,
    ProtocolOptions, Recovered, Rejection, Replica, RequestId, Role, SnapshotChunk, Token, View,
};

pub use law::Law;
pub use message::Message;
pub use options::{ChangeMode, OptionError, Options, ReadMode, TimerRule};
pub use record::{Record, Start};

use leading::Leading;
use log::Log;
use snapshot::Incoming;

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
    /// Term or vote changed and no write holds them yet; only ever true within a step.
    unsaved: bool,
    /// The in-flight write of the term and vote.
    saving: Option<Token>,
    log: Log,
    commit: Index,
    /// The last index handed to the service. It trails `commit` if no service state is kept or the state is missing.
    handed: Index,
    /// The last index that the service applied. `durable` is the last entry that it applied durably.
    applied: Index,
    durable: Mark,
    standing: Standing,
    /// A snapshot that is being received.
    incoming: Option<Incoming>,
    /// The journal refused a write: nothing can be promised any more.
    failed: bool,
    broken: Option<Law>,
}

/// A replica's role in its term, with that role's state.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Standing {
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
    Leader(Box<Leading>),
}

impl Replica for Raft {
    const NAME: &'static str = "raft";
    const BEAT: Option<Timer> = Some(Timer::Heartbeat);
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, fx: &mut Effects<Self>) -> Self {
        assert_eq!(cluster.options.check(), Ok(()), "options were checked when they were read");
        let applied = durable.applied;
        let record::Folded { term, vote, log, was_reset } =
            record::fold(durable.records, applied, &cluster.founders);
        let mut raft = Self {
            cluster: Arc::new(cluster.clone()),
            term,
            vote,
            unsaved: false,
            saving: None,
            commit: applied.index.max(log.start().index),
            log,
            handed: applied.index,
            applied: applied.index,
            durable: applied,
            // Whom it heard before it crashed it has forgotten; the leases of those it must not break.
            standing: Standing::Follower { leader: None, loyal: cluster.options.lease().is_some() },
            incoming: None,
            failed: false,
            broken: None,
        };
        if was_reset {
            raft.begin_log_here(Record::Reset, fx);
        }
        raft.arm_election_timer(fx);
        raft.assert_laws();
        raft
    }

    fn on_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        assert!(from != self.cluster.me, "nobody writes to themselves");
        if message.term() < self.term {
            return self.refuse_outdated(from, &message, fx);
        }
        if self.ignores(&message) {
            return;
        }
        if let Message::RequestPreVote { term, last } = message {
            return self.answer_pre_candidate(from, term, last, fx);
        }
        if message.term() > self.term {
            self.enter_term(message.term(), fx);
        }
        self.on_current_message(from, message, fx);
        self.save(fx);
        self.assert_laws();
    }

    fn on_timer(&mut self, timer: Timer, fx: &mut Effects<Self>) {
        match timer {
            _ if self.failed => {}
            Timer::Election => self.on_election_timer(fx),
            Timer::Heartbeat => self.on_heartbeat_timer(fx),
            Timer::Lease(slot) => self.on_lease_timer(slot),
            Timer::Handover => self.on_handover_timer(fx),
        }
        self.assert_laws();
    }

    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        if self.installs(token) {
            self.on_installed(fx);
        } else {
            let grew = self.log.on_durable(token);
            if self.saving.is_some_and(|saving| saving <= token) {
                self.saving = None;
                self.count_vote(self.cluster.me, fx);
            }
            if grew && self.is_leader() {
                self.advance_commit(fx);
            }
            self.serve(fx);
            self.install_noted(token, fx);
        }
        self.assert_laws();
    }

    fn on_failed(&mut self, _token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        self.failed = true;
        let leading = self.resign(None, fx);
        for request in leading.into_iter().flat_map(Leading::into_requests) {
            fx.push(Effect::Reject { request, reason: Rejection::Stopped });
        }
        fx.push(Effect::CancelTimer(Timer::Election));
    }

    fn on_applied(&mut self, applied: Index, durable: Mark, fx: &mut Effects<Self>) {
        // The entries that this tells of are about to be replaced, or can no longer be written down.
        if self.failed || self.is_installing() {
            return;
        }
        assert!(applied <= self.handed, "only what was handed out is applied");
        assert!(durable.index <= applied, "only what is applied is durable");
        (self.applied, self.durable) = (applied, durable);
        if !self.keeps_no_state() {
            self.compact(durable, fx);
        }
        self.assert_laws();
    }

    fn on_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        self.send_chunk(to, chunk, fx);
    }

    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal().or_else(|| self.refusal_of_proposal()) {
            return fx.push(Effect::Reject { request, reason });
        }
        let mark = self.append_own(Payload::Command(command), fx);
        fx.push(Effect::Proposed { request, mark });
        self.assert_laws();
    }

    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        self.serve_read(request, fx);
    }

    fn control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        match control {
            _ if self.failed => fx.push(Effect::Reject { request, reason: Rejection::Stopped }),
            Control::Campaign => self.stand_on_request(request, fx),
            Control::Transfer { to } => self.transfer(request, to, fx),
            Control::Reconfigure { to } => self.reconfigure(request, to, fx),
            Control::Compact => {
                self.compact_now(fx);
                fx.push(Effect::Controlled { request });
            }
        }
        self.assert_laws();
    }

    fn view(&self) -> View {
        let role = match self.standing {
            Standing::Follower { .. } => Role::Follower,
            Standing::PreCandidate { .. } | Standing::Candidate { .. } => Role::Candidate,
            Standing::Leader(_) => Role::Leader,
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
            Message::RequestPreVote { .. } => unreachable!("it is answered whatever the term"),
            Message::PreVote { granted: true, .. } => self.count_pre_vote(from, fx),
            Message::RequestVote { last, .. } => self.answer_candidate(from, last, fx),
            Message::Vote { granted: true, .. } => self.count_vote(from, fx),
            Message::PreVote { .. } | Message::Vote { .. } | Message::Outdated { .. } => {}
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
        matches!(self.standing, Standing::Leader(_))
    }

    fn leader(&self) -> Option<NodeId> {
        match self.standing {
            Standing::Follower { leader, .. } => leader,
            Standing::PreCandidate { .. } | Standing::Candidate { .. } => None,
            Standing::Leader(_) => Some(self.cluster.me),
        }
    }

    fn leading(&self) -> &Leading {
        match &self.standing {
            Standing::Leader(leading) => leading,
            _ => panic!("only leaders lead"),
        }
    }

    fn leading_mut(&mut self) -> &mut Leading {
        match &mut self.standing {
            Standing::Leader(leading) => leading,
            _ => panic!("only leaders lead"),
        }
    }

    /// The reason to refuse a request that needs a leader, if any.
    fn refusal(&self) -> Option<Rejection> {
        if self.failed {
            Some(Rejection::Stopped)
        } else if !self.is_leader() {
            Some(Rejection::NotLeader { leader: self.leader() })
        } else if self.keeps_no_state() {
            // It leads until someone can.
            Some(Rejection::NotLeader { leader: None })
        } else {
            None
        }
    }

    /// The reason why this leader cannot take a proposal now, if any.
    fn refusal_of_proposal(&self) -> Option<Rejection> {
        let (options, leading) = (&self.cluster.options, self.leading());
        let entries = self.log.last().index.0 - self.commit.0;
        let full = entries >= options.max_uncommitted
            || leading.uncommitted_bytes >= options.max_uncommitted_bytes
            || leading.handover.is_some();
        full.then_some(Rejection::Overloaded)
    }
}
