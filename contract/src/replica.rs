//! A replication protocol as a pure state machine, and the effects by which it acts.
//!
//! A replica has no access to a clock, a random generator, a file or a socket. It receives events and returns
//! [`Effect`]s, which the host carries out. The caller's duties:
//!
//! 1. Records of [`Effect::Persist`] reach the journal in the order of their effects. The host calls
//!    [`Replica::on_durable`] when they are durable, or [`Replica::on_failed`] if the write fails.
//! 2. An [`Effect::Send`] with `after` is released when that token is durable, or never. A token that is already
//!    durable delays nothing. Nothing else orders I/O. On a stream, the message belongs to the connection that was
//!    current when the effect was issued. If that connection breaks first, the message is lost.
//! 3. Committed entries are applied in order, then [`Replica::on_applied`] is called.
//! 4. A timer is a *range* from which the world draws the delay. Timers that are due fire before any message that
//!    arrives at the same time or later.
//!
//! The replica must complete each request exactly once, with [`Effect::Reply`], [`Effect::Reject`],
//! [`Effect::Controlled`], [`Effect::ReadAt`] or [`Effect::Proposed`]. The host panics if a request completes twice. A
//! request that never completes counts towards the server's limit on pending requests until a restart. Its client times
//! out.
//!
//! The crate `host` offers a simpler way to write a protocol or wrap a library: a smaller trait
//! (`host::small::Protocol`), and an adapter that turns it into a replica.

use std::fmt::{self, Debug, Display};
use std::hash::Hash;
use std::ops::RangeInclusive;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};

use crate::bug::Bugs;
use crate::bytes::Bytes;
use crate::env::{Rejection, WireSize};
use crate::ids::{Epoch, GroupId, Index, Mark, NodeId, RequestId, Token};
use crate::kv::Op;
use crate::membership::Membership;
use crate::time::Time;

pub use crate::effect::{Effect, Effects};

/// What a protocol assumes of the links between its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// Messages may be lost, repeated and reordered.
    Datagram,
    /// FIFO per connection, with a notice of disconnection.
    Stream,
}

/// The structure of a protocol's log, as observers see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LogShape {
    /// A mark identifies an entry and its whole prefix. Epochs never decrease along the log. An entry replaces all
    /// entries at its index and beyond (Raft, ZAB, VR).
    Chain,
    /// Each index is decided independently. An entry has the epoch of the proposer that got it decided (Paxos).
    Slots,
    /// Nothing is replicated in a log.
    None,
}

/// The component that answers clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Answers {
    /// The service, once it has applied an entry or at the index of a read.
    Service,
    /// The replica itself, by [`Effect::Reply`]; it is handed reads as commands too.
    Replica,
}

/// The failures that a protocol tolerates. Faults stay within this model unless a scenario says otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailureModel {
    /// If true, persisted state survives a crash, or the node does not come back. If false, a crash erases a replica's
    /// state, and the replica counts as down until it leaves [`Role::Recovering`].
    pub stable_storage: bool,
    /// Progress needs fewer than this percentage of replicas to be down at once: 50 allows a minority.
    pub tolerated_percent: u8,
}

impl FailureModel {
    /// Storage is stable, and fewer than half of the replicas may be down.
    pub const MINORITY: Self = Self { stable_storage: true, tolerated_percent: 50 };

    /// How many of `replicas` may be down or without their state at once: strictly less than `tolerated_percent` of
    /// them.
    pub fn tolerated(&self, replicas: usize) -> usize {
        (replicas * usize::from(self.tolerated_percent)).saturating_sub(1) / 100
    }
}

/// The constants of [`Replica`] as values, for hosts, observers and explorers. The trait documents each one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Profile<T> {
    /// [`Replica::CHANNEL`].
    pub channel: Channel,
    /// [`Replica::FAILURES`].
    pub failures: FailureModel,
    /// [`Replica::LOG`].
    pub log: LogShape,
    /// [`Replica::ANSWERS`].
    pub answers: Answers,
    /// [`Replica::OPERATIONS`].
    pub operations: &'static [&'static str],
    /// [`Replica::RETRIES_ARE_SAFE`].
    pub retries_are_safe: bool,
    /// [`Replica::BEAT`].
    pub beat: Option<T>,
}

impl<T> Profile<T> {
    /// The profile of protocol `R`.
    pub const fn of<R: Replica<Timer = T>>() -> Self {
        Self {
            channel: R::CHANNEL,
            failures: R::FAILURES,
            log: R::LOG,
            answers: R::ANSWERS,
            operations: R::OPERATIONS,
            retries_are_safe: R::RETRIES_ARE_SAFE,
            beat: R::BEAT,
        }
    }

    /// Converts the profile to another timer type.
    pub fn map_timer<U>(self, timer: impl FnOnce(T) -> U) -> Profile<U> {
        let Self { channel, failures, log, answers, operations, retries_are_safe, beat } = self;
        Profile { channel, failures, log, answers, operations, retries_are_safe, beat: beat.map(timer) }
    }
}

/// The group a replica belongs to, and how it is tuned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Cluster<O> {
    /// The group.
    pub group: GroupId,
    /// This replica's node.
    pub me: NodeId,
    /// The initial membership. Other nodes start too, but stay passive until a membership change adds them.
    pub founders: Membership,
    /// The protocol's own options.
    pub options: O,
    /// Bugs planted in this run.
    pub bugs: Bugs,
}

impl<O> Cluster<O> {
    /// Group 0, founded by nodes 1 to `nodes` as voters, with nothing planted.
    pub fn new(me: NodeId, nodes: u16, options: O) -> Self {
        assert!(me.0 <= nodes, "node {me} is not in a cluster of {nodes} nodes");
        let founders = Membership::of((1..=nodes).map(NodeId::new));
        Self { group: GroupId(0), me, founders, options, bugs: Bugs::NONE }
    }

    /// The founders other than this node, in order.
    pub fn peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.founders.all().filter(|member| *member != self.me)
    }

    /// The size of a majority of the founding voters.
    pub fn quorum(&self) -> usize {
        self.founders.voters.len() / 2 + 1
    }
}

/// A client's command, encoded by its service; opaque to the protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Command {
    /// The proposing host's clock, for services that need time.
    pub proposed_at: Time,
    /// The service's encoding.
    pub data: Bytes,
}

/// An entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// Its epoch and index.
    pub mark: Mark,
    /// Its content.
    pub payload: Payload,
}

impl Entry {
    /// The client's command in it, if it holds one.
    pub fn command(&self) -> Option<&Command> {
        match &self.payload {
            Payload::Command(command) => Some(command),
            Payload::Noop | Payload::Membership(_) => None,
        }
    }
}

/// The content of a log entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// An empty entry that the protocol added for its own use.
    Noop,
    /// A client's command, for the service.
    Command(Command),
    /// A new membership of the group, for the protocol.
    Membership(Membership),
}

impl WireSize for Entry {
    fn wire_size(&self) -> usize {
        17 + match &self.payload {
            Payload::Noop => 0,
            Payload::Command(command) => 10 + command.data.len(),
            Payload::Membership(membership) => membership.wire_size(),
        }
    }
}

/// A replica's visible state, for monitors and state-aware faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct View {
    /// The role that it believes it has.
    pub role: Role,
    /// The latest epoch it has seen.
    pub epoch: Epoch,
    /// The leader that it follows.
    pub leader: Option<NodeId>,
    /// The last entry of its log.
    pub last: Mark,
    /// The highest index that it knows to be committed.
    pub commit: Index,
    /// An invariant of the protocol that another replica's message broke. Some replica lied or forgot a promise.
    pub broken: Option<&'static str>,
}

/// The role that a replica believes it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Tries to become leader.
    Candidate,
    /// Leads its epoch.
    Leader,
    /// Has lost its state and is recovering it from the others.
    Recovering,
}

impl Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Follower => "follower",
            Self::Candidate => "candidate",
            Self::Leader => "leader",
            Self::Recovering => "recovering",
        })
    }
}

impl Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} last={} commit={}", self.role, self.epoch, self.last, self.commit)
    }
}

/// A protocol-independent view of a journal record.
pub trait JournalRecord {
    /// The log entry in the record. An entry replaces all entries at its index and beyond. So never rewrite an entry
    /// that the log already holds: a write torn just after it would lose the entries that followed.
    fn entry(&self) -> Option<&Entry> {
        None
    }
    /// The mark after which the log now begins, if the record sets one. The service's state includes all entries up to
    /// it.
    fn log_start(&self) -> Option<Mark> {
        None
    }
    /// Whether [`JournalRecord::log_start`] also drops the entries after its mark, because they follow a conflicting
    /// entry. The journal may have lost the records that would show the conflict.
    fn clears_log(&self) -> bool {
        false
    }
    /// Whether the record holds state that must never be lost, such as a vote or a promise. By default, true for
    /// records without an entry.
    fn is_hard_state(&self) -> bool {
        self.entry().is_none()
    }
    /// The ballot below which an acceptor promises to accept nothing any more (Paxos, Phase 1b).
    fn promised(&self) -> Option<Epoch> {
        None
    }
    /// The ballot and the slot at which an acceptor accepts [`JournalRecord::entry`] (Paxos, Phase 2b).
    fn accepted(&self) -> Option<Mark> {
        None
    }
}

/// The part of a replica's state that a message vouches for. It must be durable before the message leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Acknowledgement {
    /// The entry that the sender's log has at this index.
    Entry(Index),
    /// The sender's latest [hard state](JournalRecord::is_hard_state), such as its term.
    HardState,
    /// The same, if it holds the sender's vote for the receiver in this epoch. A leader needs a quorum of those.
    Vote(Epoch),
}

/// An operator's request to a replica.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Control {
    /// Start an election now.
    Campaign,
    /// Transfer leadership.
    Transfer {
        /// The new leader.
        to: NodeId,
    },
    /// Change the membership. `to.outgoing` is empty: the protocol chooses any intermediate steps.
    Reconfigure {
        /// The target membership.
        to: Membership,
    },
    /// Drop all log entries that the service's durable state includes.
    Compact,
}

impl Display for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Campaign => f.write_str("campaign"),
            Self::Transfer { to } => write!(f, "transfer to {to}"),
            Self::Reconfigure { to } => write!(f, "reconfigure to {to}"),
            Self::Compact => f.write_str("compact"),
        }
    }
}

/// The durable state from which a replica starts.
#[derive(Clone, Debug)]
pub struct Recovered<Rec> {
    /// The journal's records, in order; empty at the first start.
    pub records: Vec<Rec>,
    /// The last entry that the service's durable state includes.
    pub applied: Mark,
}

impl<Rec> Recovered<Rec> {
    /// A disk that was never written.
    pub fn empty() -> Self {
        Self { records: Vec::new(), applied: Mark::ZERO }
    }
}

/// A chunk of the service's state, sent to a replica that lags too far behind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SnapshotChunk {
    /// The last entry that the snapshot includes.
    pub snapshot: Mark,
    /// The chunk's byte offset in the encoded state.
    pub offset: u64,
    /// The chunk's bytes.
    pub data: Bytes,
    /// Whether this is the last chunk.
    pub last: bool,
}

impl WireSize for SnapshotChunk {
    fn wire_size(&self) -> usize {
        25 + self.data.len()
    }
}

/// A replication protocol as a pure state machine: no clock, no randomness, no I/O. See the
/// [module](self) for the caller's duties. It is plain data, which an explorer's threads may share.
pub trait Replica: Clone + Debug + Eq + Hash + Send + Sync + Sized + 'static {
    /// Its name in scenarios.
    const NAME: &'static str;
    /// The kind of link that it assumes.
    const CHANNEL: Channel = Channel::Datagram;
    /// The failures that it tolerates.
    const FAILURES: FailureModel = FailureModel::MINORITY;
    /// The structure of its log.
    const LOG: LogShape = LogShape::Chain;
    /// The component that answers clients.
    const ANSWERS: Answers = Answers::Service;
    /// The operations that it serves, by their names; all by default.
    const OPERATIONS: &'static [&'static str] = &Op::NAMES;
    /// Whether a request that is retried at any server still takes effect only once. Either the service's sessions or
    /// the protocol may ensure this.
    const RETRIES_ARE_SAFE: bool = true;
    /// Whether reads belong at another node than writes. A client then follows the redirects of each kind separately.
    const READS_AT_FOLLOWERS: bool = false;
    /// Its options, which are part of a scenario.
    type Options: ProtocolOptions;
    /// The messages between replicas. Traces show a message with `{}`, and reports with `{:#}`.
    type Message: Clone + Debug + Display + Eq + Ord + Hash + Send + Sync + WireSize + 'static;
    /// The heartbeat timer, if the protocol has one. It must only pace unsolicited messages. It may fire early, so that
    /// the groups of one server send together.
    const BEAT: Option<Self::Timer> = None;
    /// Identifies its timers.
    type Timer: Copy + Debug + Eq + Ord + Hash + Send + Sync + 'static;
    /// Its journal records.
    type Record: Clone
        + Debug
        + Eq
        + Hash
        + JournalRecord
        + Send
        + Sync
        + Serialize
        + DeserializeOwned
        + 'static;

    /// The constants above as values. A type that wraps several protocols overrides this and selects one by its
    /// options.
    fn profile(_options: &Self::Options) -> Profile<Self::Timer> {
        Profile::of::<Self>()
    }
    /// Decodes a journal record. A type that wraps several protocols overrides this too, because a record does not name
    /// its protocol.
    ///
    /// # Errors
    /// Those of the deserializer.
    fn read_record<'de, D: Deserializer<'de>>(
        _options: &Self::Options,
        from: D,
    ) -> Result<Self::Record, D::Error> {
        Self::Record::deserialize(from)
    }
    /// Describes a record for stories and findings.
    fn describe(record: &Self::Record) -> String {
        format!("{record:?}")
    }
    /// The key that a message is about, if the protocol decides each key on its own. A story then follows one key.
    fn key_of(_message: &Self::Message) -> Option<&Bytes> {
        None
    }

    /// Whether the protocol itself gave a message's wire size. If it gives none in a run, its bytes are not compared.
    fn has_own_size(_message: &Self::Message) -> bool {
        true
    }

    /// What a message vouches for. The monitor `acknowledged-durable` checks it.
    fn acknowledgement(_message: &Self::Message) -> Option<Acknowledgement> {
        None
    }

    /// Starts from the state recovered from disk.
    fn start(
        cluster: &Cluster<Self::Options>,
        durable: Recovered<Self::Record>,
        fx: &mut Effects<Self>,
    ) -> Self;
    /// A message from another member.
    fn on_message(&mut self, from: NodeId, message: Self::Message, fx: &mut Effects<Self>);
    /// The stream to a peer broke, and messages in flight may be lost. Never called on datagrams.
    fn on_disconnect(&mut self, _peer: NodeId, _fx: &mut Effects<Self>) {}
    /// A timer fired; it is no longer armed.
    fn on_timer(&mut self, timer: Self::Timer, fx: &mut Effects<Self>);
    /// A write or an installation is durable. A durable write implies that all earlier writes are durable. An
    /// installation implies nothing about writes.
    fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>);
    /// A journal write failed, and no later write will succeed. The server stops and notifies its clients, so the
    /// replica need not act. Effects issued here are still carried out, so they must promise nothing.
    fn on_failed(&mut self, _token: Token, _fx: &mut Effects<Self>) {}
    /// The service has applied all entries up to `applied`, and those up to `durable` durably. The log may be trimmed
    /// up to `durable`. This is also called after an installation, possibly just before the installation is reported
    /// durable.
    fn on_applied(&mut self, _applied: Index, _durable: Mark, _fx: &mut Effects<Self>) {}
    /// A peer receives the snapshot at `after`, and will need the later entries. `None` ends the hold, and so does an
    /// installation. Only a replica that trims past `durable` must act: during a hold, `durable` stays at or below it.
    fn on_hold(&mut self, _after: Option<Index>, _fx: &mut Effects<Self>) {}
    /// The replica keeps old segments of a shared journal from being deleted. It should drop the entries that are
    /// durably applied, write its remaining state again, and [purge](Effect::Purge).
    fn release_journal(&mut self, _fx: &mut Effects<Self>) {}

    /// The answer to [`Effect::ReadChunk`].
    fn on_chunk(&mut self, to: NodeId, _chunk: SnapshotChunk, _fx: &mut Effects<Self>) {
        unreachable!("a replica that emits ReadChunk must implement on_chunk (chunk for {to})");
    }
    /// A client's command.
    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>);
    /// A client's read.
    fn read(&mut self, request: RequestId, fx: &mut Effects<Self>);
    /// An operator's request. Report success with [`Effect::Controlled`] or [`Effect::Proposed`], and failure with
    /// [`Effect::Reject`].
    fn control(&mut self, request: RequestId, _control: Control, fx: &mut Effects<Self>) {
        fx.push(Effect::Reject { request, reason: Rejection::Unsupported });
    }
    /// The replica's visible state.
    fn view(&self) -> View;
    /// The membership, as far as this replica knows.
    fn membership(&self) -> &Membership;

    /// Whether the replica may serve reads without asking a quorum.
    fn holds_lease(&self) -> bool {
        false
    }
}

/// A protocol's options.
pub trait ProtocolOptions:
    Clone + Debug + Default + Eq + Hash + Send + Sync + Serialize + DeserializeOwned + 'static
{
    /// The values from which a swarm draws each option: its name, and a JSON array. The protocol must stay safe and
    /// live with any combination that [`ProtocolOptions::check`] accepts.
    const RANGES: &'static [(&'static str, &'static str)] = &[];

    /// Checks that the options are consistent. An error begins with the option's name and a colon.
    fn check(&self) -> Result<(), String>;
    /// Whether a leader that reaches a quorum stays, and a node that hears no quorum starts no epochs. The monitor
    /// `stability` checks this if a scenario asks for it.
    fn is_stable(&self) -> bool {
        true
    }
    /// Whether the group makes progress while a removed voter, unaware of its removal, stands for election (Raft
    /// dissertation §4.2.3). If not, liveness is not required of a run that ends with such a node.
    fn ignores_outsiders(&self) -> bool {
        true
    }
    /// The largest tolerated clock drift from true time, in parts per million, if guarantees depend on clocks as leases
    /// do. No clock may then stop.
    fn clock_drift_bound(&self) -> Option<u32> {
        None
    }
    /// The memberships that a change passes through when `leader` carries it out. The last is `to`. Any of them may
    /// stay in force if the change does not finish.
    fn steps(&self, _leader: NodeId, _from: &Membership, to: &Membership) -> Vec<Membership> {
        vec![to.clone()]
    }
    /// Checks the options that depend on the number of voters, such as quorum sizes. An error begins like those of
    /// [`ProtocolOptions::check`].
    fn check_for(&self, _voters: usize) -> Result<(), String> {
        Ok(())
    }
    /// The silence after which a follower suspects its leader. `None` if the protocol has no leader.
    fn suspicion(&self) -> Option<RangeInclusive<Duration>> {
        None
    }
    /// These options, changed so that the shortest such silence is `silence`. The leader then sends three heartbeats in
    /// that time. Scenarios set this with `cluster.suspect-after`.
    #[must_use]
    fn suspecting_after(self, _silence: Duration) -> Self {
        self
    }
}

/// There is nothing to tune.
impl ProtocolOptions for () {
    fn check(&self) -> Result<(), String> {
        Ok(())
    }
}
