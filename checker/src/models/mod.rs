//! The models that histories are judged by. Each has one file and one line in [`MODELS`].
//!
//! A model implements [`Spec`], and parses its operations from records ([`Recorded`]). A nondeterministic object is
//! modelled as its set of possible states ([`any_of`]). Objects under many keys combine into one ([`keyed`]). Recorded
//! histories are judged through one type-erased object (`erased`), so a new model compiles no new judges.
//!
//! These need no search ([`Spec::decided`]), however many elements they hold:
//!
//! - queues, ordered or not, with distinct elements;
//! - logs with distinct elements, unless an unobserved element precedes an observed one;
//! - sets with only whole-set reads and adds that return no result.
//!
//! Registers whose values have one writer each usually need none either (`zones`).
//!
//! The models for isolation levels are in [`mod@transactions`].

#[cfg(test)]
mod agreement;
mod aliases;
pub mod answer;
pub mod any_of;
mod any_register;
pub mod bank;
pub mod bank_snapshots;
mod bank_sums;
#[cfg(test)]
mod budgets;
mod chain;
pub mod consensus;
pub mod counter;
mod drain;
mod erased;
pub mod eventual_set;
pub mod keyed;
pub mod kv;
mod kv_helpers;
mod kv_reason;
pub(crate) mod kv_recorded;
mod latest;
pub mod lock;
pub mod log;
mod log_order;
mod log_reason;
pub mod queue;
mod queue_order;
pub(crate) mod reader;
pub mod register;
mod register_helpers;
mod register_reason;
pub mod set;
mod set_order;
#[cfg(test)]
mod shortcuts;
pub mod transactions;
mod unordered_order;
pub mod unordered_queue;
pub mod versioned;

use std::fmt;

use serde_json::Value;

use crate::formats::{FormatError, Judged, Recording, porcupine};
use crate::judge::Budget;
use crate::rules::Rule;
use crate::spec::{Content, Spec};
use crate::weak::Consistency;
pub use aliases::UnimplementedModel;
use any_of::AnyOf;
use bank::Bank;
use bank_snapshots::Snapshots;
use consensus::Consensus;
use counter::Counter;
use drain::{Expansion, QueueOrder};
use erased::{ErasableModel, ErasedState};
pub use kv::Kv;
use lock::Lock;
use log::Log;
use queue::Queue;
use reader::RecordParser;
use set::Set;
pub use transactions::{AnyModel, TRANSACTION_MODELS, TransactionModel};
use unordered_queue::UnorderedQueue;
use versioned::Versioned;

/// The description of a model.
struct About {
    line: &'static str,
    operations: &'static [&'static str],
}

macro_rules! about {
    ($object:literal: $first:literal $(, $other:literal)*) => {
        About { line: concat!($object, ": ", $first $(, ", ", $other)*), operations: &[$first $(, $other)*] }
    };
}

/// The models, in the order in which they are listed.
pub const MODELS: &[Model] = &[
    Model::new(
        "kv",
        about!("keys with values": "get", "put", "append", "delete", "cas", "scan"),
        StateRepresentation::Store,
    ),
    Model::register("register", about!("one value": "read", "write")),
    Model::register("cas-register", about!("one value": "read", "write", "cas")),
    Model::single::<Versioned>(
        "versioned-register",
        about!("one value that counts its writes": "read", "write", "cas"),
    ),
    Model::single::<Consensus>("consensus", about!("one value that is set once": "propose", "write", "read")),
    Model::single::<Counter>("counter", about!("a number": "add", "add-and-get", "read")),
    Model::single::<Set>(
        "set",
        about!("distinct elements": "add", "remove", "contains", "read", "broadcast"),
    ),
    Model::single::<Set>(
        "set-full",
        about!("a set, as in Jepsen's set-full workload": "add", "read", "broadcast"),
    ),
    Model::single::<Queue>("queue", about!("first in, first out": "enqueue", "dequeue", "drain"))
        .draining(QueueOrder::Fifo),
    Model::single::<AnyOf<UnorderedQueue>>(
        "unordered-queue",
        about!("a queue in any order": "enqueue", "dequeue", "drain"),
    )
    .draining(QueueOrder::Any),
    Model::single::<Lock>("lock", about!("at most one holder": "acquire", "release")),
    Model::single::<Log>("log", about!("a sequence that only grows": "append", "read")),
    Model::single::<Snapshots>("bank", about!("accounts whose sum stays the same": "transfer", "read")),
    Model::single::<Bank>(
        "strict-bank",
        about!("a bank in which a read never returns a stale balance": "transfer", "read"),
    ),
    Model::rule("echo", about!("each request gets its value back": "echo"), Rule::ECHO),
    Model::rule("unique-ids", about!("no answer repeats": "generate"), Rule::UNIQUE_IDS),
    Model::rule(
        "eventual-set",
        about!("final reads have every element": "add", "read", "broadcast"),
        Rule::SET,
    ),
    Model::rule(
        "eventual-counter",
        about!("final reads have the sum of all adds": "add", "read"),
        Rule::COUNTER,
    ),
    Model::rule("kafka", about!("logs by key, with offsets": "send", "poll", "assign", "crash"), Rule::KAFKA),
    Model::rule("word-count", about!("jobs that count the words of texts": "count"), Rule::WORD_COUNT),
];

/// A parse error: the expected content of a record, and the content found.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected {0}")]
pub struct Expected(pub String);

impl Expected {
    pub(crate) fn instead(what: impl fmt::Display, found: &Value) -> Self {
        Self(format!("{what}, found {}", crate::explain::short(found)))
    }

    pub(crate) fn operation(names: &str, found: &str) -> Self {
        Self(format!("one of the operations {names}, found {found}"))
    }
}

/// A model that can be parsed from a recorded history. `Display` shows a state.
pub trait Recorded: Spec + fmt::Display {
    /// Parses the initial state. Null gives the default.
    ///
    /// # Errors
    /// If the value is not a state of the model.
    fn initial(value: &Value) -> Result<Self, Expected>;

    /// An operation, from its name, key and value.
    ///
    /// # Errors
    /// If the record is not an operation of the model.
    fn op(f: &str, key: &Value, value: &Value) -> Result<Self::Op, Expected>;

    /// The answer to an operation.
    ///
    /// # Errors
    /// If the value is not an answer to the operation.
    fn ret(op: &Self::Op, value: &Value) -> Result<Self::Ret, Expected>;

    /// Its content, if it is a register without keys ([`Spec::register`]).
    fn content(&self) -> Option<Content<'_>> {
        None
    }
}

/// A model with its name.
#[derive(Clone, Copy, Debug)]
pub struct Model {
    /// Its name on the command line and in headers.
    pub name: &'static str,
    /// One line about it, with its operations.
    pub about: &'static str,
    operations: &'static [&'static str],
    objects: StateRepresentation,
    /// The order of a queue. Only queues can be drained.
    queue: Option<QueueOrder>,
}

/// The state type with which a model's histories are checked.
#[derive(Clone, Copy, Debug)]
enum StateRepresentation {
    /// The key-value store itself, which simulations use too.
    Store,
    /// The type-erased object, for all other models.
    Erased(fn(&Recording) -> RecordParser<ErasedState>),
    /// No state: the model is a rule about the whole history.
    Rule(Rule),
}

impl Model {
    /// Looks up a model by its name, or by its name in Knossos or Jepsen.
    pub fn named(name: &str) -> Option<&'static Self> {
        MODELS.iter().find(|model| model.name == aliases::own_name(name))
    }

    const fn new(name: &'static str, about: About, objects: StateRepresentation) -> Self {
        Self { name, about: about.line, operations: about.operations, objects, queue: None }
    }

    /// One object, or one per key where the history has keys.
    const fn single<S: ErasableModel>(name: &'static str, about: About) -> Self {
        Self::new(name, about, StateRepresentation::Erased(reader::<S>))
    }

    const fn register(name: &'static str, about: About) -> Self {
        Self::new(name, about, StateRepresentation::Erased(any_register::parser))
    }

    const fn rule(name: &'static str, about: About, rule: Rule) -> Self {
        Self::new(name, about, StateRepresentation::Rule(rule))
    }

    /// Whether it is one of the [`rules`](crate::rules). Such a model takes no promise.
    pub fn is_rule(&self) -> bool {
        matches!(self.objects, StateRepresentation::Rule(_))
    }

    /// Why a history that keeps this model's rule shows nothing, if that is so.
    pub fn missing_evidence(&self, recording: &Recording) -> Option<&'static str> {
        if let StateRepresentation::Rule(rule) = self.objects { rule.gap(recording) } else { None }
    }

    fn has_no_order(&self) -> FormatError {
        let what = Expected(format!("a model that orders operations, found `{}`", self.name));
        FormatError::Line { line: 1, what }
    }

    const fn draining(self, order: QueueOrder) -> Self {
        Self { queue: Some(order), ..self }
    }

    /// The history with dequeues in place of its drains, if it has any.
    fn expanded(
        &self,
        recording: &Recording,
        promise: Consistency,
    ) -> Result<Option<Expansion>, FormatError> {
        self.queue.map_or(Ok(None), |order| Expansion::of(recording, order, promise))
    }

    /// Judges whether a recorded history is linearizable, or else keeps the model's [rule](Self::is_rule).
    ///
    /// # Errors
    /// [`FormatError`] if a record is not an operation or answer of this model.
    pub fn judge(&self, recording: &Recording, budget: Budget) -> Result<Judged, FormatError> {
        self.judge_weak(recording, Consistency::Linearizable, budget)
    }

    /// Judges whether a recorded history keeps a promise.
    ///
    /// # Errors
    /// [`FormatError`] if a record is not an operation or answer of this model, or if the promise does not apply to it.
    pub fn judge_weak(
        &self,
        recording: &Recording,
        promise: Consistency,
        budget: Budget,
    ) -> Result<Judged, FormatError> {
        if let Some(expansion) = self.expanded(recording, promise)? {
            let judged = self.judge_weak(&expansion.recording, promise, budget)?;
            return Ok(expansion.in_terms_of(recording, judged));
        }
        match self.objects {
            StateRepresentation::Store => recording.judge_as::<Kv>(promise, budget),
            StateRepresentation::Erased(reader) => recording.judge_by(&reader(recording), promise, budget),
            StateRepresentation::Rule(rule) if promise == Consistency::Linearizable => rule.judge(recording),
            StateRepresentation::Rule(_) => Err(self.has_no_order()),
        }
    }

    /// Exports the history for porcupine's viewer ([`porcupine`]).
    ///
    /// # Errors
    /// [`FormatError`] if a record is not an operation or answer of this model.
    pub fn porcupine(&self, recording: &Recording, budget: Budget) -> Result<Value, FormatError> {
        if let Some(expansion) = self.expanded(recording, Consistency::Linearizable)? {
            return self.porcupine(&expansion.recording, budget);
        }
        match self.objects {
            StateRepresentation::Store => porcupine::export::<Kv>(recording, budget),
            StateRepresentation::Erased(reader) => {
                porcupine::export_by(recording, &reader(recording), budget)
            }
            StateRepresentation::Rule(_) => Err(self.has_no_order()),
        }
    }
}

fn reader<S: ErasableModel>(recording: &Recording) -> RecordParser<ErasedState> {
    if recording.has_keys() { RecordParser::of_many::<S>() } else { RecordParser::of_one::<S>() }
}
