//! Atomic registers without consensus, after H. Attiya, A. Bar-Noy and D. Dolev, *Sharing Memory
//! Robustly in Message-Passing Systems* (J. ACM 42(1), 1995), in the form for many writers (N. Lynch and
//! A. Shvartsman, *Robust Emulation of Shared Memory Using Dynamic Quorum-Acknowledged Broadcasts*,
//! FTCS 1997). It is the protocol to read first, and to copy for one of your own.
//!
//! # The protocol
//!
//! Every voter keeps a copy of every key's register: a value and a *tag*, which orders the values. Any
//! node serves any client, and there is no leader. Each operation is two rounds, and each round ends when
//! a majority has answered:
//!
//! 1. *Query* asks for each voter's copy. Any two majorities intersect, so the copy with the highest tag is at least as
//!    new as the value of every completed operation.
//! 2. *Store* asks each voter to store a value, unless its copy is newer. A put stores its value under a tag above the
//!    highest. A get stores the value that it found.
//!
//! **Why a get writes.** A put may have reached only one copy. One get might see that copy and a later get miss it,
//! which is not linearizable. So a get makes sure that a majority holds the value that it returns.
//!
//! **A tag names one value.** A tag is a number and the node that chose it. A node chooses a tag above every tag that
//! it has stored, and sends it only when its own copy is durable. So a node never chooses the same tag twice, even
//! across concurrent puts or a restart.
//!
//! **Durability.** `Stored` is sent only when the copy is durable. No other message promises anything.
//!
//! # What it cannot do
//!
//! There is no log in which to detect that a put has already taken effect. A retried put would get a higher tag and
//! restore its value after other puts had replaced it. So clients do not retry ([`Replica::RETRIES_ARE_SAFE`]). A
//! request that the network duplicates is detected by its sequence number. That number is not durable, so a request must
//! not outlive a restart of its node, as on TCP. There is no compare-and-set either: it would solve consensus, which
//! registers cannot do wait-free (Herlihy, *Wait-Free Synchronization*, 1991).
//!
//! # Deviations from the papers
//!
//! - A server coordinates each operation, so a client needs to know only one address.
//! - Nodes restart from their durable state, so stores wait for the disk. A put therefore takes two sequential writes:
//!   the coordinator's, then the other nodes' (Guerraoui and Levy, *Robust Emulations of Shared Memory in a
//!   Crash-Recovery Model*, 2004).
//! - A node sends messages to itself as to any other node. Rounds repeat until a majority has answered.
//!
//! The membership never changes. `keyed_journal` keeps the journal short. `bugs.rs` holds the planted bugs: skip every
//! `bugs::` call.

mod bugs;
mod options;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use contract::kv::{Op, Ret};
use contract::{
    Answers, Bytes, ClientId, Cluster, Command, Effect, Effects, Epoch, Index, JournalRecord, LogShape, Mark,
    Membership, NodeId, Recovered, Rejection, Replica, RequestId, Role, Service, Token, View, WireSize,
    same_form,
};
use serde::{Deserialize, Serialize};

pub use options::Options;

use crate::KvService;
use crate::keyed_journal::KeyedJournal;
use crate::quorum::contains_quorum;

/// The order of a register's values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Tag {
    /// One above the highest number that the node had seen.
    pub number: u64,
    /// The node that chose the tag.
    pub node: NodeId,
}

/// A copy of a register. A copy without a value is older than any other.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Register {
    /// The value's tag.
    pub tag: Tag,
    /// The value.
    pub value: Option<Bytes>,
}

/// Identifies an operation by its client and sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Operation(ClientId, u64);

/// A replica: a copy of each register, and the operations of its clients. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Abd {
    cluster: Arc<Cluster<Options>>,
    registers: BTreeMap<Bytes, Register>,
    journal: KeyedJournal,
    open: BTreeMap<Operation, PendingOperation>,
    /// The latest operation of each client.
    latest: BTreeMap<ClientId, u64>,
}

/// An operation in flight.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingOperation {
    request: RequestId,
    key: Bytes,
    /// The value to write, for a put.
    put: Option<Bytes>,
    round: OperationPhase,
    /// The newest copy received. In the second round, the copy being stored.
    register: Register,
    /// The nodes that have answered in this round.
    heard: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum OperationPhase {
    Query,
    Store,
}

impl Abd {
    /// Starts a client's operation.
    fn begin(&mut self, request: RequestId, operation: Operation, op: Op, fx: &mut Effects<Self>) {
        tracing::debug!(target: "abd", %op, "begins an operation");
        let (key, put) = match op {
            Op::Get { key } => (key, None),
            Op::Put { key, value } => (key, Some(value)),
            other => unreachable!("ABD does not support the operation {}", other.name()),
        };
        // All operations share one resend timer, which runs while any operation is in flight.
        if self.open.is_empty() {
            self.arm_timer(fx);
        }
        let (round, register, heard) = (OperationPhase::Query, Register::default(), BTreeSet::new());
        self.open.insert(operation, PendingOperation { request, key, put, round, register, heard });
        self.ask(operation, None, fx);
    }

    /// Sends the round's request to the voters that have not answered.
    fn ask(&self, operation: Operation, after: Option<Token>, fx: &mut Effects<Self>) {
        let PendingOperation { key, round, register, heard, .. } = &self.open[&operation];
        for voter in self.cluster.founders.voters.difference(heard) {
            let key = key.clone();
            let message = match round {
                OperationPhase::Query => Message::Query { operation, key },
                OperationPhase::Store => Message::Store { operation, key, register: register.clone() },
            };
            fx.send(*voter, message, after);
        }
    }

    /// Handles a node's answer in a round. In the query round, `register` is that node's copy.
    fn on_answer(
        &mut self,
        from: NodeId,
        operation: Operation,
        answered: OperationPhase,
        register: Register,
        fx: &mut Effects<Self>,
    ) {
        // Ignore a late or duplicate answer to a finished round.
        let Some(open) = self.open.get_mut(&operation).filter(|open| open.round == answered) else { return };
        open.heard.insert(from);
        if register.tag > open.register.tag {
            open.register = register;
        }
        if !contains_quorum(&self.cluster.founders, &open.heard) {
            return;
        }
        let skip = bugs::skips_write_back(self.cluster.bugs, open);
        match answered {
            // A get writes the value that it read back to a majority, so that no later get returns an older value.
            OperationPhase::Query if !skip => self.begin_storing(operation, fx),
            OperationPhase::Query | OperationPhase::Store => {
                let PendingOperation { request, put, register, .. } = self
                    .open
                    .remove(&operation)
                    .expect("an unfinished operation must be among the pending operations");
                let answer = put.map_or(Ret::Value(register.value), |_| Ret::Done);
                fx.push(Effect::Reply { request, answer: KvService::encode_answer(&answer), after: None });
            }
        }
    }

    fn begin_storing(&mut self, operation: Operation, fx: &mut Effects<Self>) {
        let open = self
            .open
            .get_mut(&operation)
            .expect("an unfinished operation must be among the pending operations");
        (open.round, open.heard) = (OperationPhase::Store, BTreeSet::new());
        if open.put.is_none() {
            return self.ask(operation, None, fx);
        }
        // The new tag must exceed both the highest tag that the query found and this node's own tag.
        // A concurrent put on this node may have raised the local tag since the query.
        let own = self.registers.get(&open.key).map(|held| held.tag).unwrap_or_default();
        let tag = Tag { number: open.register.tag.max(own).number + 1, node: self.cluster.me };
        open.register = Register { tag, value: open.put.clone() };
        let (key, register) = (open.key.clone(), open.register.clone());
        self.store(key, register, fx);
        // Send the tag only once the local copy is durable. Otherwise a restart could reuse the tag for another value.
        self.ask(operation, self.journal.writing(), fx);
    }

    /// Stores a register's value, unless the local copy is at least as new.
    fn store(&mut self, key: Bytes, register: Register, fx: &mut Effects<Self>) {
        let held = self.registers.get(&key).map(|held| held.tag).unwrap_or_default();
        if held >= register.tag {
            return;
        }
        self.registers.insert(key.clone(), register.clone());
        let all = self.registers.iter();
        let all = all.map(|(key, held)| Record { key: key.clone(), register: held.clone() });
        self.journal.write(Record { key, register }, || all.collect(), fx);
    }

    fn arm_timer(&self, fx: &mut Effects<Self>) {
        let interval = self.cluster.options.resend_after;
        fx.push(Effect::SetTimer { timer: Timer::Resend, within: interval..=interval });
    }
}

impl Replica for Abd {
    const NAME: &'static str = "abd";
    const LOG: LogShape = LogShape::None;
    const ANSWERS: Answers = Answers::Replica;
    const OPERATIONS: &'static [&'static str] = &["get", "put"];
    /// A put that is sent again would get a second tag, and may take effect twice.
    const RETRIES_ARE_SAFE: bool = false;
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, _: &mut Effects<Self>) -> Self {
        let journal = KeyedJournal::recovered(durable.records.len(), cluster.options.rewrite_after);
        let mut registers = BTreeMap::<Bytes, Register>::new();
        // A later record replaces the earlier records of its key.
        for Record { key, register } in durable.records {
            let held = registers.insert(key, register.clone()).unwrap_or_default();
            assert!(held.tag <= register.tag, "a register's tag must not decrease along the journal");
        }
        Self {
            cluster: Arc::new(cluster.clone()),
            registers,
            journal,
            open: BTreeMap::new(),
            latest: BTreeMap::new(),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        match message {
            Message::Query { operation, key } => {
                let register = self.registers.get(&key).cloned().unwrap_or_default();
                fx.send(from, Message::Found { operation, register }, None);
            }
            Message::Found { operation, register } => {
                self.on_answer(from, operation, OperationPhase::Query, register, fx);
            }
            Message::Store { operation, key, register } => {
                self.store(key, register, fx);
                // `store` skips the write if the local copy is at least as new, but that copy may not be durable yet.
                // So the acknowledgement always waits for the latest journal write.
                let after = bugs::ack_waits_for(self.cluster.bugs, self.journal.writing());
                fx.send(from, Message::Stored { operation }, after);
            }
            Message::Stored { operation } => {
                self.on_answer(from, operation, OperationPhase::Store, Register::default(), fx);
            }
        }
    }

    fn on_timer(&mut self, _: Timer, fx: &mut Effects<Self>) {
        for operation in self.open.keys() {
            // Resend only after the latest journal write is durable, because that write may hold a put's new tag.
            self.ask(*operation, self.journal.writing(), fx);
        }
        if !self.open.is_empty() {
            self.arm_timer(fx);
        }
    }

    fn on_durable(&mut self, token: Token, _: &mut Effects<Self>) {
        self.journal.on_durable(token);
    }

    /// Starts an operation, unless the request is a duplicate.
    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        let contract::Request { client, seq, op } = KvService::decode(&command.data);
        let latest = self.latest.entry(client).or_default();
        if seq <= *latest {
            // The network duplicated this request. Reject the duplicate, because running it could apply a put twice.
            // The original request is answered separately.
            return fx.push(Effect::Reject { request, reason: Rejection::Lost });
        }
        *latest = seq;
        self.begin(request, Operation(client, seq), op, fx);
    }

    fn read(&mut self, request: RequestId, _: &mut Effects<Self>) {
        unreachable!("ABD does not use the read path, so read {request} must be proposed");
    }

    fn key_of(message: &Message) -> Option<&Bytes> {
        match message {
            Message::Query { key, .. } | Message::Store { key, .. } => Some(key),
            Message::Found { .. } | Message::Stored { .. } => None,
        }
    }

    fn view(&self) -> View {
        let (epoch, last, commit) = (Epoch::ZERO, Mark::ZERO, Index::ZERO);
        View { role: Role::Follower, epoch, leader: None, last, commit, broken: None }
    }

    fn membership(&self) -> &Membership {
        &self.cluster.founders
    }
}

/// A replica's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Resends open rounds to the nodes that have not answered.
    Resend,
}

/// Messages between replicas.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// Asks for the receiver's copy.
    Query {
        /// The operation.
        operation: Operation,
        /// The register's key.
        key: Bytes,
    },
    /// The answer to [`Message::Query`].
    Found {
        /// The operation.
        operation: Operation,
        /// The sender's copy.
        register: Register,
    },
    /// Asks the receiver to store a copy, unless its own is newer.
    Store {
        /// The operation.
        operation: Operation,
        /// The register's key.
        key: Bytes,
        /// The copy to store.
        register: Register,
    },
    /// The sender durably holds the copy from [`Message::Store`], or a newer one.
    Stored {
        /// The operation.
        operation: Operation,
    },
}

/// A copy in the journal. It replaces the earlier records of its key.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The register's key.
    pub key: Bytes,
    /// The node's copy.
    pub register: Register,
}

impl JournalRecord for Record {}

impl fmt::Display for Register {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "\"{}\"@{}.{}", same_form(f, value), self.tag.number, self.tag.node),
            None => f.write_str("nothing"),
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}#{}", self.0, self.1)
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Query { operation, key } => write!(f, "query {operation} {key}"),
            Self::Found { operation, register } => write!(f, "found {operation} {}", same_form(f, register)),
            Self::Store { operation, key, register } => {
                write!(f, "store {operation} {key}={}", same_form(f, register))
            }
            Self::Stored { operation } => write!(f, "stored {operation}"),
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.key, same_form(f, &self.register))
    }
}

/// Counts the kind, the operation, the key, and a register's tag and value.
impl WireSize for Message {
    fn wire_size(&self) -> usize {
        let of = |register: &Register| 11 + register.value.as_ref().map_or(0, |value| value.len());
        11 + match self {
            Self::Query { key, .. } => key.len(),
            Self::Found { register, .. } => of(register),
            Self::Store { key, register, .. } => key.len() + of(register),
            Self::Stored { .. } => 0,
        }
    }
}
