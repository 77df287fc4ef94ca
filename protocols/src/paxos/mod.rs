//! Single-decree Paxos for every key, after L. Lamport, *Paxos Made Simple* (2001), cited as §.
//!
//! # The protocol
//!
//! Each key decides one of the values that clients propose, permanently. Each key is a separate instance, and there is
//! no leader and no log. Every voter plays all three roles of §2.1:
//!
//! **Proposers** (`proposer.rs`) act for clients. A *ballot* identifies an attempt by a round and a node, so no two
//! nodes share one. Phase 1 asks the acceptors to promise to reject lower ballots. Each promise carries the acceptor's
//! last accepted proposal. A quorum of promises reveals any value that a lower ballot could have decided. The proposer
//! must propose the value of the *highest* reported ballot (P2c). If none is reported, it proposes its client's value.
//! Phase 2 asks the acceptors to accept the value.
//!
//! **Acceptors** (`acceptor.rs`) promise, and accept any proposal that no promise forbids (P1a). They hold the durable
//! state: a promise or an acceptance is durable before it is sent.
//!
//! **Learners** (`learner.rs`) receive every acceptance. A value is decided once a quorum has accepted it in *one*
//! ballot. A node that has learnt a value answers later requests for that key at once.
//!
//! **Ballots are unique across restarts.** A proposer's own acceptor promises each ballot first. No message of the
//! ballot is sent before that promise is durable. A restarted proposer starts above its acceptor's promise.
//!
//! **Progress.** A refusal carries the acceptor's promised ballot. The proposer waits a random time and retries above
//! that ballot. So one of two duelling proposers soon runs undisturbed (§2.4 elects a leader instead). Lost messages
//! are resent in the same ballot.
//!
//! # Retries are safe
//!
//! A retry, at any node, proposes the same value for the same key. Only one value is ever decided, and every answer
//! returns it.
//!
//! # Invariants
//!
//! - An acceptor's ballots never decrease. Its promised ballot is at least its accepted ballot.
//! - A ballot proposes one value. If a lower ballot has decided, it proposes the decided value.
//! - A learnt value never changes.
//!
//! Invariants that depend on *other* replicas following the protocol are not asserted. [`Paxos::broken_law`] reports a
//! message that breaks one.
//!
//! # Deviations from the paper
//!
//! - Acceptors send acceptances to every node; there is no distinguished learner (§2.3 describes both). A node that
//!   missed a decision learns it when it proposes for a client.
//! - A node sends messages to itself as to any other node.
//! - Instances are never discarded, since a client may still ask for the value. `keyed_journal` keeps the journal
//!   short: it holds the last record of each key, and at most as many again.
//! - The membership never changes.

mod acceptor;
mod bugs;
mod learner;
mod message;
mod options;
mod proposer;
mod record;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use contract::kv::{Op, Ret};
use contract::{
    Answers, Bytes, Cluster, Command, Effect, Effects, Epoch, Index, LogShape, Mark, Membership, NodeId,
    ProtocolOptions, Recovered, Replica, RequestId, Role, Service, Token, View,
};
use serde::{Deserialize, Serialize};

pub use message::Message;
pub use options::Options;
pub use record::Record;

use crate::KvService;
use crate::keyed_journal::KeyedJournal;
use acceptor::Acceptor;
use learner::Learner;
use proposer::Proposer;

/// One attempt to decide a value. Ballots are ordered by round, then by node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Ballot {
    /// The round that the proposer chose.
    pub round: u64,
    /// The proposer.
    pub node: NodeId,
}

/// A value in a ballot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Proposal {
    /// The ballot.
    pub ballot: Ballot,
    /// The proposed value.
    pub value: Bytes,
}

/// A replica's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Refused proposers retry. Other proposers resend their requests.
    Retry,
}

/// An invariant that holds while every replica follows the protocol and every disk keeps its durable writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Law {
    /// A ballot proposes one value. Broken if two acceptors accept different values in it.
    OneValuePerBallot,
    /// Once a ballot has decided, every higher ballot proposes its value (P2b).
    Agreement,
}

impl Law {
    /// The invariant's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::OneValuePerBallot => "one value per ballot",
            Self::Agreement => "agreement",
        }
    }
}

/// A replica. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Paxos {
    cluster: Arc<Cluster<Options>>,
    acceptors: BTreeMap<Bytes, Acceptor>,
    /// Proposals in progress for this node's clients.
    proposers: BTreeMap<Bytes, Proposer>,
    learners: BTreeMap<Bytes, Learner>,
    journal: KeyedJournal,
    /// The highest round promised for any key.
    round: u64,
    broken: Option<Law>,
}

impl Replica for Paxos {
    const NAME: &'static str = "paxos";
    const LOG: LogShape = LogShape::None;
    const ANSWERS: Answers = Answers::Replica;
    const OPERATIONS: &'static [&'static str] = &["decide"];
    type Options = Options;
    type Message = Message;
    type Timer = Timer;
    type Record = Record;

    fn start(cluster: &Cluster<Options>, durable: Recovered<Record>, _: &mut Effects<Self>) -> Self {
        assert_eq!(cluster.options.check(), Ok(()), "options must be validated before the replica starts");
        let journal = KeyedJournal::recovered(durable.records.len(), cluster.options.rewrite_after);
        let acceptors = acceptor::fold(durable.records);
        let round = acceptors.values().map(|acceptor| acceptor.promised.round).max().unwrap_or(0);
        Self {
            cluster: Arc::new(cluster.clone()),
            acceptors,
            proposers: BTreeMap::new(),
            learners: BTreeMap::new(),
            journal,
            round,
            broken: None,
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, fx: &mut Effects<Self>) {
        match message {
            Message::Prepare { key, ballot } => self.on_prepare(from, key, ballot, fx),
            Message::Promise { key, ballot, accepted } => self.on_promise(from, key, ballot, accepted, fx),
            Message::Accept { key, proposal } => self.on_accept(from, key, proposal, fx),
            Message::Accepted { key, proposal } => self.on_accepted(from, key, proposal, fx),
            Message::Refused { key, ballot, promised } => self.on_refused(&key, ballot, promised),
        }
    }

    fn on_timer(&mut self, _: Timer, fx: &mut Effects<Self>) {
        self.retry(fx);
    }

    fn on_durable(&mut self, token: Token, _: &mut Effects<Self>) {
        self.journal.on_durable(token);
    }

    /// Answers at once if the key is decided. Otherwise proposes the value.
    fn propose(&mut self, request: RequestId, command: Command, fx: &mut Effects<Self>) {
        let (key, value) = match KvService::decode(&command.data).op {
            Op::Decide { key, value } => (key, value),
            other => unreachable!("Paxos does not support the operation {}", other.name()),
        };
        match self.learners.get(&key).and_then(Learner::decided) {
            Some(decided) => answer(request, decided.clone(), fx),
            None => self.propose_for(request, key, value, fx),
        }
    }

    fn read(&mut self, request: RequestId, _: &mut Effects<Self>) {
        unreachable!("Paxos does not use the read path, so read {request} must be proposed");
    }

    fn key_of(message: &Message) -> Option<&Bytes> {
        let (Message::Prepare { key, .. }
        | Message::Promise { key, .. }
        | Message::Accept { key, .. }
        | Message::Accepted { key, .. }
        | Message::Refused { key, .. }) = message;
        Some(key)
    }

    fn view(&self) -> View {
        let role = if self.proposers.is_empty() { Role::Follower } else { Role::Candidate };
        View {
            role,
            epoch: Epoch(self.round),
            leader: None,
            last: Mark::ZERO,
            commit: Index::ZERO,
            broken: self.broken.map(Law::name),
        }
    }

    fn membership(&self) -> &Membership {
        &self.cluster.founders
    }
}

impl Paxos {
    /// The first invariant that another replica's message broke, if any.
    pub fn broken_law(&self) -> Option<Law> {
        self.broken
    }

    fn report_violation(&mut self, law: Law) {
        self.broken.get_or_insert(law);
    }

    /// Sends a message to every voter, including this node if it is one.
    fn broadcast(&self, message: &Message, after: Option<Token>, fx: &mut Effects<Self>) {
        for voter in &self.cluster.founders.voters {
            fx.send(*voter, message.clone(), after);
        }
    }
}

fn answer(request: RequestId, decided: Bytes, fx: &mut Effects<Paxos>) {
    let answer = KvService::encode_answer(&Ret::Value(Some(decided)));
    fx.push(Effect::Reply { request, answer, after: None });
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node)
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"@{}", contract::same_form(f, &self.value), self.ballot)
    }
}
