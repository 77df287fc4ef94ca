//! The enums that wrap the replicas, messages, timers, records and options of all built-in protocols.

use std::fmt;
use std::hash::{Hash, Hasher};

use contract::{
    Channel, Cluster, Command, Control, Effects, Entry, FailureModel, Index, JournalRecord, Mark, Membership,
    NodeId, Profile, ProtocolOptions, Recovered, Replica, RequestId, SnapshotChunk, Token, View, WireSize,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::kind::BuiltIn;
use super::table::with_table;

/// Evaluates one expression for whichever variant `$any` holds.
macro_rules! each {
    ($any:expr, $it:pat => $body:expr; $($name:ident)*) => {
        match $any {
            $(Self::$name($it) => $body,)*
        }
    };
}

/// Omits the variant from hashes and output, since a run or an exploration has one protocol. Traces, digests and
/// fingerprints are thus those of the protocol itself.
macro_rules! transparent {
    ($($any:ident)*; $names:tt) => {$(
        transparent!(@one $any $names);
    )*};
    (@one $any:ident [$($name:ident)*]) => {
        impl Hash for $any {
            fn hash<H: Hasher>(&self, state: &mut H) {
                each!(self, it => it.hash(state); $($name)*);
            }
        }

        impl fmt::Debug for $any {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                each!(self, it => it.fmt(f); $($name)*)
            }
        }
    };
}

/// How the enum stores a message. Each message is as large as the largest variant and is moved several times, so large
/// ones are boxed.
trait StoredMessage<M>: From<M> {
    fn into_message(self) -> M;
}

type InlineMessage<M> = M;

impl<M> StoredMessage<M> for InlineMessage<M> {
    #[inline]
    fn into_message(self) -> M {
        self
    }
}

impl<M> StoredMessage<M> for Box<M> {
    #[inline]
    fn into_message(self) -> M {
        *self
    }
}

macro_rules! define_wrappers {
    ($($module:ident::$name:ident { message: $storage:ident, $($other_fields:tt)* })*) => {
        $(use crate::$module::$name;)*

        /// A replica of any protocol.
        #[derive(Clone, PartialEq, Eq)]
        #[expect(missing_docs, reason = "each variant is named after its protocol")]
        pub enum AnyReplica {
            $($name(Acting<$name>),)*
        }

        /// A message of any protocol.
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "each variant is named after its protocol")]
        pub enum AnyMessage {
            $($name($storage<<$name as Replica>::Message>),)*
        }

        /// A timer of any protocol.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(missing_docs, reason = "each variant is named after its protocol")]
        pub enum AnyTimer {
            $($name(<$name as Replica>::Timer),)*
        }

        /// A journal record of any protocol.
        #[derive(Clone, PartialEq, Eq)]
        #[expect(missing_docs, reason = "each variant is named after its protocol")]
        pub enum AnyRecord {
            $($name(<$name as Replica>::Record),)*
        }

        /// Which protocol, and how it is tuned.
        #[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
        #[expect(missing_docs, reason = "each variant is named after its protocol")]
        pub enum AnyOptions {
            $($name(<$name as Replica>::Options),)*
        }

        transparent!(AnyReplica AnyMessage AnyTimer AnyRecord AnyOptions; [$($name)*]);

        impl fmt::Display for AnyMessage {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                each!(self, it => fmt::Display::fmt(it, f); $($name)*)
            }
        }

        impl fmt::Display for AnyRecord {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                each!(self, it => fmt::Display::fmt(it, f); $($name)*)
            }
        }

        impl WireSize for AnyMessage {
            fn wire_size(&self) -> usize {
                each!(self, it => it.wire_size(); $($name)*)
            }
        }

        impl JournalRecord for AnyRecord {
            fn entry(&self) -> Option<&Entry> {
                each!(self, it => it.entry(); $($name)*)
            }

            fn log_start(&self) -> Option<Mark> {
                each!(self, it => it.log_start(); $($name)*)
            }

            fn clears_log(&self) -> bool {
                each!(self, it => it.clears_log(); $($name)*)
            }

            fn is_hard_state(&self) -> bool {
                each!(self, it => it.is_hard_state(); $($name)*)
            }

            fn promised(&self) -> Option<contract::Epoch> {
                each!(self, it => it.promised(); $($name)*)
            }

            fn accepted(&self) -> Option<Mark> {
                each!(self, it => it.accepted(); $($name)*)
            }
        }

        impl Serialize for AnyRecord {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                each!(self, it => it.serialize(to); $($name)*)
            }
        }

        impl ProtocolOptions for AnyOptions {
            fn check(&self) -> Result<(), String> {
                each!(self, it => it.check(); $($name)*)
            }

            fn ignores_outsiders(&self) -> bool {
                each!(self, it => it.ignores_outsiders(); $($name)*)
            }

            fn is_stable(&self) -> bool {
                each!(self, it => it.is_stable(); $($name)*)
            }

            fn suspicion(&self) -> Option<std::ops::RangeInclusive<std::time::Duration>> {
                each!(self, it => it.suspicion(); $($name)*)
            }

            fn suspecting_after(self, silence: std::time::Duration) -> Self {
                match self {
                    $(Self::$name(options) => Self::$name(options.suspecting_after(silence)),)*
                }
            }

            fn clock_drift_bound(&self) -> Option<u32> {
                each!(self, it => it.clock_drift_bound(); $($name)*)
            }

            fn steps(&self, leader: NodeId, from: &Membership, to: &Membership) -> Vec<Membership> {
                each!(self, it => it.steps(leader, from, to); $($name)*)
            }

            fn check_for(&self, voters: usize) -> Result<(), String> {
                each!(self, it => it.check_for(voters); $($name)*)
            }
        }

        impl AnyReplica {
            /// Passes an event to the wrapped replica.
            fn act(&mut self, fx: &mut Effects<Self>, event: ReplicaInput) {
                each!(self, it => it.act(fx, |replica, fx| event.deliver_to(replica, fx)); $($name)*);
            }
        }

        impl Replica for AnyReplica {
            // These constants differ between protocols, so `AnyReplica` has no single value for them. The `panic!`
            // turns any use into a compile error. Call `profile` to get the values at run time.
            const NAME: &'static str = panic!("AnyReplica has no NAME: it depends on the wrapped protocol");
            const CHANNEL: Channel = panic!("AnyReplica has no CHANNEL: call `profile`");
            const FAILURES: FailureModel = panic!("AnyReplica has no FAILURES: call `profile`");
            type Options = AnyOptions;
            type Message = AnyMessage;
            type Timer = AnyTimer;
            type Record = AnyRecord;

            fn profile(options: &AnyOptions) -> Profile<AnyTimer> {
                match options {
                    $(AnyOptions::$name(options) => $name::profile(options).map_timer(AnyTimer::$name),)*
                }
            }

            fn describe(record: &AnyRecord) -> String {
                format!("{record:#}")
            }

            fn key_of(message: &AnyMessage) -> Option<&contract::Bytes> {
                match message {
                    $(AnyMessage::$name(message) => $name::key_of(message),)*
                }
            }

            fn acknowledgement(message: &AnyMessage) -> Option<contract::Acknowledgement> {
                match message {
                    $(AnyMessage::$name(message) => $name::acknowledgement(message),)*
                }
            }

            fn read_record<'de, D: Deserializer<'de>>(options: &AnyOptions, from: D) -> Result<AnyRecord, D::Error> {
                match options {
                    $(AnyOptions::$name(options) => $name::read_record(options, from).map(AnyRecord::$name),)*
                }
            }

            fn start(
                cluster: &Cluster<AnyOptions>,
                durable: Recovered<AnyRecord>,
                fx: &mut Effects<Self>,
            ) -> Self {
                let Cluster { group, me, founders, options, bugs } = cluster.clone();
                let Recovered { records, applied } = durable;
                match options {
                    $(AnyOptions::$name(options) => {
                        let unwrap = |record| match record {
                            AnyRecord::$name(record) => record,
                            other => unreachable!("recovered a record of another protocol: {other:?}"),
                        };
                        let records = records.into_iter().map(unwrap).collect();
                        let cluster = Cluster { group, me, founders, options, bugs };
                        let mut buffer = Effects::default();
                        let start = |fx: &mut _| $name::start(&cluster, Recovered { records, applied }, fx);
                        let replica = fx.take_over(&mut buffer, start, $name::any_effect);
                        Self::$name(Acting { replica, fx: buffer })
                    })*
                }
            }

            #[expect(unused_variables, reason = "Solo has no messages, so its arm never uses the sender")]
            fn on_message(&mut self, from: NodeId, message: AnyMessage, fx: &mut Effects<Self>) {
                match (self, message) {
                    $((Self::$name(replica), AnyMessage::$name(message)) => {
                        replica.act(fx, |replica, fx| replica.on_message(from, message.into_message(), fx));
                    })*
                    (_, message) => unreachable!("received a message of another protocol: {message}"),
                }
            }

            fn on_timer(&mut self, timer: AnyTimer, fx: &mut Effects<Self>) {
                match (self, timer) {
                    $((Self::$name(replica), AnyTimer::$name(timer)) => {
                        replica.act(fx, |replica, fx| replica.on_timer(timer, fx));
                    })*
                    (_, timer) => unreachable!("a timer of another protocol fired: {timer:?}"),
                }
            }

            #[inline]
            fn view(&self) -> View {
                each!(self, it => it.replica.view(); $($name)*)
            }

            fn membership(&self) -> &Membership {
                each!(self, it => it.replica.membership(); $($name)*)
            }

            fn holds_lease(&self) -> bool {
                each!(self, it => it.replica.holds_lease(); $($name)*)
            }

            fn on_disconnect(&mut self, peer: NodeId, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Disconnect(peer));
            }

            fn on_durable(&mut self, token: Token, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Durable(token));
            }

            fn on_failed(&mut self, token: Token, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Failed(token));
            }

            fn on_applied(&mut self, applied: Index, durable: Mark, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Applied(applied, durable));
            }

            fn on_hold(&mut self, after: Option<Index>, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Hold(after));
            }

            fn release_journal(&mut self, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::ReleaseJournal);
            }

            fn on_chunk(&mut self, to: NodeId, chunk: SnapshotChunk, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Chunk(to, chunk));
            }

            fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Propose(request, command));
            }

            fn read(&mut self, request: RequestId, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Read(request));
            }

            fn control(&mut self, request: RequestId, control: Control, fx: &mut Effects<Self>) {
                self.act(fx, ReplicaInput::Control(request, control));
            }
        }
    };
}

with_table!(define_wrappers);

/// A replica with a buffer for its effects. The buffer is empty between events, so it is not part of the state.
pub struct Acting<R: Replica> {
    replica: R,
    fx: Effects<R>,
}

impl<R: BuiltIn> Acting<R> {
    fn act(&mut self, fx: &mut Effects<AnyReplica>, event: impl FnOnce(&mut R, &mut Effects<R>)) {
        let Self { replica, fx: buffer } = self;
        fx.take_over(buffer, |fx| event(replica, fx), R::any_effect);
    }
}

impl<R: Replica> Clone for Acting<R> {
    fn clone(&self) -> Self {
        Self { replica: self.replica.clone(), fx: Effects::default() }
    }
}

impl<R: Replica> PartialEq for Acting<R> {
    fn eq(&self, other: &Self) -> bool {
        self.replica == other.replica
    }
}

impl<R: Replica> Eq for Acting<R> {}

impl<R: Replica> Hash for Acting<R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.replica.hash(state);
    }
}

impl<R: Replica> AsRef<R> for Acting<R> {
    fn as_ref(&self) -> &R {
        &self.replica
    }
}

impl<R: Replica> fmt::Debug for Acting<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.replica.fmt(f)
    }
}

/// A replica input whose type does not depend on the protocol.
enum ReplicaInput {
    Disconnect(NodeId),
    Durable(Token),
    Failed(Token),
    Applied(Index, Mark),
    Hold(Option<Index>),
    ReleaseJournal,
    Chunk(NodeId, SnapshotChunk),
    Propose(RequestId, Command),
    Read(RequestId),
    Control(RequestId, Control),
}

impl ReplicaInput {
    fn deliver_to<R: Replica>(self, replica: &mut R, fx: &mut Effects<R>) {
        match self {
            Self::Disconnect(peer) => replica.on_disconnect(peer, fx),
            Self::Durable(token) => replica.on_durable(token, fx),
            Self::Failed(token) => replica.on_failed(token, fx),
            Self::Applied(applied, durable) => replica.on_applied(applied, durable, fx),
            Self::Hold(after) => replica.on_hold(after, fx),
            Self::ReleaseJournal => replica.release_journal(fx),
            Self::Chunk(to, chunk) => replica.on_chunk(to, chunk, fx),
            Self::Propose(request, command) => replica.propose(request, command, fx),
            Self::Read(request) => replica.read(request, fx),
            Self::Control(request, control) => replica.control(request, control, fx),
        }
    }
}

impl Default for AnyOptions {
    /// The options of a scenario that names no protocol.
    fn default() -> Self {
        Self::Raft(Default::default())
    }
}

impl<'de> Deserialize<'de> for AnyRecord {
    /// Always fails, because a record does not name its protocol. Use [`Replica::read_record`].
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(serde::de::Error::custom("a record does not name its protocol: decode it with `read_record`"))
    }
}

/// Moving a larger value takes a function call, and every packet is moved several times.
const INLINE_MOVE_BYTES_MAX: usize = 128;
const _: () = assert!(
    size_of::<AnyMessage>() < INLINE_MOVE_BYTES_MAX - 16,
    "AnyMessage is too large: set `message: Box` for the protocol in any/table.rs"
);
