//! Multi-Paxos, after L. Lamport, *Paxos Made Simple* (2001), cited as PMS, and *The Part-Time Parliament*
//! (1998); T. Chandra, R. Griesemer and J. Redstone, *Paxos Made Live* (2007); R. van Renesse and D.
//! Altinbuken, *Paxos Made Moderately Complex* (2015), cited as PMMC; H. Howard, D. Malkhi and A.
//! Spiegelman, *Flexible Paxos* (2016).
//!
//! # The protocol
//!
//! A log is a sequence of *slots*, and each slot decides one value independently. A *ballot* identifies an attempt by a
//! round and a node, so no two nodes share one. A ballot's owner may propose one value in each slot. A value is
//! *decided* once a quorum has accepted it in one ballot. Every replica is proposer, acceptor and learner (PMS §2.1).
//!
//! **Phase 1** (PMS §2.2; `election.rs`). A proposer asks the acceptors to promise to reject lower ballots, and to
//! report their accepted values. One request covers all open and future slots (PMS §3). Once a quorum has reported in
//! full, the proposer knows every value that a lower ballot may have decided. In each slot it adopts the value of the
//! highest ballot. It fills gaps with no-ops. All later slots are free.
//!
//! **Phase 2** (`proposer.rs`). The proposer now leads, and one round trip decides a value: the leader sends it, and
//! the acceptors persist and acknowledge it. At most a *window* of slots is open at once. Slots are accepted and
//! decided in any order, and applied in log order (`learner.rs`). Messages and writes batch the slots that are ready.
//!
//! **Acceptors** (`acceptor.rs`) answer any proposer. An acceptor that has promised a higher ballot reports it. The
//! refused proposer gives up, and its next ballot must be higher. Promises and acceptances are durable before they are
//! sent (PMS §2.2). A ballot is durable before its first request is sent, so it is never used twice.
//!
//! **Learners** receive the commit index with the leader's next message. A replica fetches a missing slot from any
//! replica that has it. If the slot was compacted, it pulls a snapshot (`snapshot.rs`).
//!
//! **Elections** matter for progress but not for safety (PMS §2.4: a distinguished proposer). A replica trusts a leader
//! for the minimum election timeout after hearing from it. Then, after a random delay, it *probes* whether a Phase 1
//! quorum also trusts no leader. Only then does it take a ballot. An acceptor that promises gives the candidate the
//! same time. So an attempt that would fail disturbs no other replica. Two replicas that stand at the same time draw
//! new delays.
//!
//! **Quorums** (Flexible Paxos, §3) must intersect across the two phases, but not within a phase. If two of five voters
//! decide, four must promise.
//!
//! **Reads** take no slot (`read.rs`). **Memberships** are values in slots (`operator.rs`). `bugs.rs` holds the planted
//! bugs: skip every `bugs::` call.
//!
//! # Under partial partitions
//!
//! H. Ng, S. Haridi and P. Carbone, *Omni-Paxos* (2023), §2, describe three patterns in which a leader could serve, but
//! protocols fail to elect or keep one. Their Multi-Paxos fails in the first and the third. This implementation handles
//! all three:
//!
//! - *Quorum loss*: only the links of one replica, the hub, remain, and another replica leads. The hub still hears the
//!   leader, so it does not stand. Here the leader notices within two election timeouts that no quorum answers, and
//!   steps down. The hub then times out, wins its probe and leads. The other replicas lose their probes and raise no
//!   ballot. Otherwise they could preempt the hub indefinitely.
//! - *Constrained election*: the leader is gone, only the hub reaches a quorum, and its log lags. Phase 1 supplies the
//!   missing entries, so any replica that reaches a quorum can lead. If those entries were compacted, it fetches a
//!   snapshot first. Raft's election restriction would let no replica win.
//! - *Chained*: two of three replicas cannot reach each other, and one of them leads. The other probes, but the middle
//!   replica trusts the leader and refuses its support, so no ballot rises. Without probes the two would preempt each
//!   other in turn.
//!
//! # Invariants
//!
//! - Promises, ballots and commit indices never decrease. An accepted value is replaced only in a higher ballot, or by
//!   a value known to be decided.
//! - No entry has a ballot above the promised one. A replica that learns a decision promises its ballot, as the
//!   deciding quorum did. So any replica that knows a later decision refuses a superseded leader.
//! - A proposer proposes only after a quorum has reported in full, and only one value per slot.
//! - Promises and acceptances are sent and counted only once durable. This includes the proposer's own.
//! - Slots are applied in order, once each, and only when known to be decided.
//! - Nothing is proposed after an undecided membership. A membership takes effect only once the journal records it as
//!   decided.
//!
//! These are asserted. Invariants that depend on *other* replicas following the protocol are not. A message that breaks
//! one is dropped, and [`MultiPaxos::broken_law`] reports it.
//!
//! # Deviations from the papers
//!
//! - The roles are not separate processes, as PMMC's scouts and commanders are. The proposer's own acceptor is treated
//!   like any other: its promise and acceptances count once they are durable.
//! - A candidate probes first. A follower that trusts its leader refuses to *support* another, but still promises
//!   unless leases are enabled. Omni-Paxos elects with a separate ballot that carries quorum connectivity; here the
//!   candidate asks a quorum.
//! - A leader that hears from no Phase 2 quorum for the maximum election timeout steps down within its ballot.
//! - An acceptor reports only the slots after the candidate's commit index, in several parts if needed. It also reports
//!   which are decided, and the candidate learns those.
//! - An acceptor accepts no slot more than two windows past those that it knows to be decided. This bounds its state
//!   and its promises.
//! - A decided entry keeps the ballot in which this replica accepted or learnt it. Two replicas may hold the same
//!   decision under different ballots, both at or above the first that decided it.
//! - A membership change uses a stop sign instead of a window (PMS §3); `operator.rs` explains why. It handles single
//!   changes and whole new groups alike. There are no witnesses.
//! - Acceptors grant leases as in Paxos Made Live. Timers measure them, because a replica has no clock.

mod acceptor;
mod bugs;
mod config;
mod election;
mod leader;
mod learner;
mod message;
mod operator;
mod options;
mod proposer;
mod read;
mod record;
mod role;
mod slots;
mod snapshot;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use contract::{
    Acknowledgement, Cluster, Command, Control, Effect, Effects, Entry, Epoch, Index, LogShape, Mark,
    Membership, NodeId, Payload, ProtocolOptions, Recovered, Rejection, Replica, RequestId, Role,
    SnapshotChunk, Token, View,
};

pub use config::Config;
pub use message::Message;
pub use options::{OptionError, Options};
pub use read::Half;
pub use record::Record;

use learner::{CatchUpRequest, PendingMembership};
use options::QuorumSizes;
use role::RoleState;
use slots::SlotLog;
use snapshot::IncomingSnapshot;

/// A replica's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// A replica that trusts no leader probes. A leader checks its quorum.
    Election,
    /// A follower stops trusting its leader.
    Trust,
    /// A proposer sends heartbeats and resends lost messages.
    Heartbeat,
    /// A replica repeats an unanswered request.
    Ask,
    /// A leader's lease expires.
    Lease(Half),
}

/// An invariant that holds while every replica follows the protocol and every disk keeps its durable writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Law {
    /// Each slot decides at most one value. Broken if another replica reports a different decision.
    Agreement,
    /// A ballot proposes at most one value per slot.
    OneValuePerBallot,
    /// Only its owner uses a ballot, once. Broken if another replica claims it, or acknowledges an unproposed slot.
    BallotsAreUnique,
}

impl Law {
    /// The invariant's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Agreement => "agreement",
            Self::OneValuePerBallot => "one value per ballot",
            Self::BallotsAreUnique => "unique ballots",
        }
    }
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A replica: proposer, acceptor and learner in one. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MultiPaxos {
    cluster: Arc<Cluster<Options>>,
    /// The acceptor rejects all lower ballots. On a proposer, this is its own ballot.
    promised: Epoch,
    /// The highest ballot seen.
    seen: Epoch,
    /// The latest write in flight. Once it is durable, so are all earlier writes.
    writing: Option<Token>,
    slots: SlotLog,
    /// All slots up to here are decided, and handed to the service.
    commit: Index,
    /// The commit index last written to the journal.
    recorded: Index,
    /// The commit index reported by the promised ballot's owner.
    leader_commit: Index,
    /// The membership as of the log's start.
    base: Config,
    /// The membership as of the commit index. It decides the following slots.
    config: Config,
    pending_membership: Option<PendingMembership>,
    /// While this non-voter retires: the voters that know it has no vote.
    retiring: Option<BTreeSet<NodeId>>,
    role: RoleState,
    catch_up: Option<CatchUpRequest>,
    incoming: Option<IncomingSnapshot>,
    /// The last entry in the service's durable state.
    durable: Mark,
    /// A journal write failed, so the replica has stopped.
    failed: bool,
    broken: Option<Law>,
}

impl Replica for MultiPaxos {
    const NAME: &'static str = "multi-paxos";
    const LOG: LogShape = LogShape::Slots;
    const BEAT: Option<Timer> = Some(Timer::Heartbeat);
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn acknowledgement(message: &Message) -> Option<Acknowledgement> {
        match message {
            Message::Accepted { slots, .. } => slots.last().copied().map(Acknowledgement::Entry),
            Message::Prepare { .. } => Some(Acknowledgement::HardState),
            Message::Promise { ballot, .. } => Some(Acknowledgement::Vote(*ballot)),
            _ => None,
        }
    }

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, fx: &mut Effects<Self>) -> Self {
        assert_eq!(cluster.options.check(), Ok(()), "options must be validated before the replica starts");
        let voters = cluster.founders.voters.len();
        assert_eq!(
            cluster.options.check_for(voters),
            Ok(()),
            "the quorum sizes must be valid for the initial number of voters"
        );
        let applied = durable.applied;
        let folded = record::fold(durable.records, applied, &cluster.founders);
        // The old leader may still hold a lease, so promise no new ballot for one timeout after a restart.
        let trusts = cluster.options.lease_reads;
        let mut paxos = Self {
            cluster: Arc::new(cluster.clone()),
            promised: folded.promised,
            seen: folded.promised,
            writing: None,
            slots: folded.slots,
            commit: folded.commit,
            recorded: folded.commit,
            leader_commit: Index::ZERO,
            base: folded.base,
            config: folded.config,
            pending_membership: None,
            retiring: None,
            role: RoleState::Follower { leader: None, trusts },
            catch_up: None,
            incoming: None,
            durable: applied,
            failed: false,
            broken: None,
        };
        if folded.start_moved {
            // The service has applied more slots than the journal records as decided, so recovery moved the log's start
            // forward. Persist the new start before any new entry.
            paxos.persist_log_start(fx);
        }
        if paxos.commit > applied.index {
            // Apply the decided slots that the service lost in the restart.
            fx.push(Effect::Commit(paxos.slots.between(applied.index, paxos.commit)));
        }
        paxos.retire();
        if trusts {
            paxos.arm_trust_timer(fx);
        } else if paxos.votes() || paxos.retiring.is_some() {
            paxos.arm_election_timer(fx);
        }
        paxos.assert_invariants();
        paxos
    }

    fn on_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        assert!(from != self.cluster.me, "a replica must not receive its own message");
        let proposes = matches!(self.role, RoleState::Proposer(_));
        match message {
            Message::Probe { ballot, commit } => self.on_probe(from, ballot, commit, fx),
            Message::Support { ballot, granted, promised, commit } => {
                self.on_support(from, (ballot, granted), (promised, commit), fx);
            }
            Message::Prepare { ballot, from: first, commit, by_leave } => {
                self.on_prepare(from, ballot, (first, commit), by_leave, fx);
            }
            Message::Promise { ballot, from: first, entries, last, start, commit } => {
                // A promise for an earlier ballot says nothing about the current one.
                if proposes && ballot == self.promised {
                    self.on_promise(from, (first, last), entries, (start, commit), fx);
                }
            }
            Message::Nack { ballot, promised } => self.on_nack(ballot, promised, fx),
            Message::Accept { ballot, entries, commit, round } => {
                self.on_accept(from, ballot, entries, (commit, round), fx);
            }
            Message::Accepted { ballot, slots, commit, round } => {
                // Count only acceptances of the current ballot: a quorum must accept a value in one and the same
                // ballot.
                if proposes && ballot == self.promised {
                    self.on_accepted(from, &slots, (commit, round), fx);
                }
            }
            Message::Stand { ballot } => self.on_stand(ballot, fx),
            Message::Learn { from: first } => self.on_learn(from, first, fx),
            Message::Decided { entries, start, commit } => {
                self.on_decided(from, entries, (start, commit), fx);
            }
            Message::Pull { snapshot, offset } => self.on_pull(from, snapshot, offset, fx),
            Message::Part { chunk, config } => self.on_part(from, chunk, config, fx),
        }
        self.assert_invariants();
    }

    fn on_timer(&mut self, timer: Timer, fx: &mut Effects<Self>) {
        match timer {
            _ if self.failed => {}
            Timer::Election => self.on_election_timer(fx),
            Timer::Trust => self.on_trust_timer(fx),
            Timer::Heartbeat => self.on_heartbeat_timer(fx),
            Timer::Ask => self.on_ask_timer(fx),
            Timer::Lease(half) => self.on_lease_end(half),
        }
        self.assert_invariants();
    }

    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        if self.installs(token) {
            self.on_installed(fx);
        } else {
            self.writing.take_if(|writing| *writing <= token);
            if self.pending_membership.is_some_and(|pending_membership| pending_membership.token <= token) {
                self.on_membership_durable(fx);
            }
            self.install_if_ready(token, fx);
            self.on_own_write(token, fx);
        }
        self.assert_invariants();
    }

    fn on_failed(&mut self, _token: Token, fx: &mut Effects<Self>) {
        if self.failed {
            return;
        }
        // Without a working journal, no promise or acceptance is safe. Stop until the next restart.
        self.failed = true;
        let role = RoleState::Follower { leader: None, trusts: false };
        if let RoleState::Proposer(proposer) = std::mem::replace(&mut self.role, role) {
            self.close(*proposer, Rejection::Stopped, fx);
        }
        fx.push(Effect::CancelTimer(Timer::Election));
        fx.push(Effect::CancelTimer(Timer::Trust));
    }

    fn on_applied(&mut self, applied: Index, durable: Mark, fx: &mut Effects<Self>) {
        // Skip compaction if the journal has failed, or if a snapshot is about to replace the applied state.
        if self.failed || self.is_installing() {
            return;
        }
        assert!(applied <= self.commit, "the service applied an uncommitted slot");
        assert!(durable.index <= applied, "the service's durable index exceeds its applied index");
        self.durable = durable;
        let Options { snapshot_entries, keep_entries, .. } = self.cluster.options;
        if durable.index.0.saturating_sub(self.slots.start().index.0) > snapshot_entries {
            self.compact(keep_entries, fx);
        }
        self.assert_invariants();
    }

    fn release_journal(&mut self, fx: &mut Effects<Self>) {
        if self.failed || self.incoming.is_some() {
            return;
        }
        match self.durable.index > self.slots.start().index {
            true => self.compact(0, fx),
            false => self.persist_log_start(fx),
        }
    }

    fn on_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
        self.send_chunk(to, chunk, fx);
    }

    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        if let Some(reason) = self.refusal() {
            return fx.push(Effect::Reject { request, reason });
        }
        self.proposer().queue.push_back((request, Payload::Command(command)));
        self.proceed(fx);
        self.assert_invariants();
    }

    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
        if self.failed {
            return fx.push(Effect::Reject { request, reason: Rejection::Stopped });
        }
        self.serve_read(request, fx);
    }

    fn control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
        if self.failed {
            return fx.push(Effect::Reject { request, reason: Rejection::Stopped });
        }
        self.on_control(request, control, fx);
        self.assert_invariants();
    }

    fn view(&self) -> View {
        let role = match &self.role {
            RoleState::Follower { .. } => Role::Follower,
            RoleState::Proposer(proposer) if proposer.leads => Role::Leader,
            RoleState::Prober { .. } | RoleState::Proposer(_) => Role::Candidate,
        };
        View {
            role,
            epoch: self.promised,
            leader: self.leader(),
            last: self.slots.last(),
            commit: self.commit,
            broken: self.broken.map(Law::name),
        }
    }

    fn holds_lease(&self) -> bool {
        matches!(&self.role, RoleState::Proposer(proposer) if proposer.lease.is_held())
    }

    fn membership(&self) -> &Membership {
        &self.config.members
    }
}

impl MultiPaxos {
    /// The first invariant that another replica's message broke, if any.
    pub fn broken_law(&self) -> Option<Law> {
        self.broken
    }

    /// The mark before the first slot, and the entries in the slots.
    pub fn entries(&self) -> (Mark, impl Iterator<Item = &Entry>) {
        let start = self.slots.start();
        (start, self.slots.from(start.index.next()).map(|slot| &slot.entry))
    }

    fn report_violation(&mut self, law: Law) {
        self.broken.get_or_insert(law);
    }

    fn votes(&self) -> bool {
        self.config.members.votes(self.cluster.me)
    }

    /// The sizes of quorums in the membership that is in force.
    fn quorums(&self) -> QuorumSizes {
        let quorums = self.cluster.options.quorums(self.config.members.voters.len());
        quorums.expect("the quorum sizes must be valid for every decided membership")
    }

    fn count_voters(&self, holds: impl Fn(NodeId) -> bool) -> usize {
        self.config.members.voters.iter().filter(|voter| holds(**voter)).count()
    }

    fn other_voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.config.members.voters.iter().copied().filter(|voter| *voter != self.cluster.me)
    }

    /// Writes records, and the commit index if it has advanced since the last write.
    fn write(&mut self, mut records: Vec<Record>, fx: &mut Effects<Self>) -> Token {
        if self.commit > self.recorded {
            records.push(Record::Decided { upto: self.commit });
            self.recorded = self.commit;
        }
        let token = fx.persist(records);
        self.writing = Some(token);
        token
    }

    fn assert_invariants(&self) {
        assert!(self.commit >= self.slots.start().index, "an undecided slot was compacted");
        assert!(self.commit <= self.slots.last().index, "the commit index is past the last slot");
        // `base` is the membership at the log's start, and `config` is the membership at the commit index.
        // `since` is the slot that introduced a membership.
        assert!(
            self.base.since <= self.slots.start().index && self.config.since <= self.commit,
            "the base membership must be from a compacted slot, the current one from a committed slot"
        );
        if let RoleState::Proposer(proposer) = &self.role {
            let owner = self.promised.owner();
            assert_eq!(owner, Some(self.cluster.me), "a proposer must own the promised ballot");
            assert!(self.votes(), "a proposer must be a voter");
            assert!(self.incoming.is_none(), "a proposer must not be receiving a snapshot");
            assert!(
                proposer.leads || proposer.open.is_empty(),
                "a slot was proposed before Phase 1 completed"
            );
            let open = proposer.open.len() as u64;
            assert!(
                open <= self.cluster.options.window,
                "the number of slots in flight exceeds the `window` option"
            );
        }
    }
}
