//! The models of transactions: how their actions are recorded, and which judge checks them.
//!
//! Transactions do not run one operation at a time. They are judged by an isolation level
//! ([`isolation`](crate::isolation)) instead of a [`Spec`](crate::Spec).

use serde_json::{Value, json};

use super::aliases::own_name;
use super::{Expected, MODELS, Model};
use crate::formats::{DecidedTransactions, FormatError, JudgedTransactions, Recording};
use crate::isolation::{Decision, Level, Malformed, Question, Report, Transaction, lists, registers};
use crate::judge::Budget;

/// The models of transactions, in the order in which they are listed.
pub const TRANSACTION_MODELS: &[TransactionModel] = &[
    TransactionModel::of::<lists::Action>(
        lists::Action::MODEL,
        "transactions over lists: txn of [append key value], [r key values]",
    )
    .recognised_by("append"),
    TransactionModel::of::<registers::Action>(
        registers::Action::MODEL,
        "transactions over registers: txn of [w key value], [r key value]",
    )
    .recognised_by("w"),
    TransactionModel::of::<registers::Action>(
        "long-fork",
        "rw-register, as in Jepsen's long-fork workload: each key is written once",
    )
    .promising(Level::SnapshotIsolation),
];

/// A model of transactions with its name.
#[derive(Clone, Copy, Debug)]
pub struct TransactionModel {
    /// Its name on the command line and in headers.
    pub name: &'static str,
    /// One line about it, with its operations.
    pub about: &'static str,
    /// The default isolation level.
    pub level: Level,
    /// The action by which a history suggests this model.
    action: Option<&'static str>,
    decide: fn(&Recording, Question) -> Result<DecidedTransactions, FormatError>,
}

impl TransactionModel {
    /// Looks up a model by name.
    pub fn named(name: &str) -> Option<&'static Self> {
        TRANSACTION_MODELS.iter().find(|model| model.name == own_name(name))
    }

    const fn of<A: RecordedAction>(name: &'static str, about: &'static str) -> Self {
        Self {
            name,
            about,
            level: Level::StrictSerializable,
            action: None,
            decide: Recording::answer_on_transactions::<A>,
        }
    }

    const fn recognised_by(self, action: &'static str) -> Self {
        Self { action: Some(action), ..self }
    }

    const fn promising(self, level: Level) -> Self {
        Self { level, ..self }
    }

    /// Finds the anomalies of all isolation levels, with the default budget. Use [`decide`](Self::decide) to get the
    /// undecided levels too.
    ///
    /// # Errors
    /// [`FormatError`] if a record is not a transaction of this model, or if a value is written twice.
    pub fn judge(&self, recording: &Recording) -> Result<JudgedTransactions, FormatError> {
        Ok(self.decide(recording, Budget::default())?.judged)
    }

    /// Decides which isolation levels hold.
    ///
    /// # Errors
    /// [`FormatError`] if a record is not a transaction of this model, or if a value is written twice.
    pub fn decide(&self, recording: &Recording, budget: Budget) -> Result<DecidedTransactions, FormatError> {
        self.answer(recording, Question::within(budget))
    }

    /// Like [`decide`](Self::decide), with a level that matters most or with inferred initial values.
    ///
    /// # Errors
    /// [`FormatError`] if a record is not a transaction of this model, or if a value is written twice.
    pub fn answer(
        &self,
        recording: &Recording,
        question: Question,
    ) -> Result<DecidedTransactions, FormatError> {
        (self.decide)(recording, question)
    }
}

/// A model of either kind.
#[derive(Clone, Copy, Debug)]
pub enum AnyModel {
    /// A model of single operations.
    Object(&'static Model),
    /// A model of transactions.
    Transactions(&'static TransactionModel),
}

impl AnyModel {
    /// All of them, in the order in which they are listed.
    pub fn all() -> impl Iterator<Item = Self> {
        let transactions = TRANSACTION_MODELS.iter().map(Self::Transactions);
        MODELS.iter().map(Self::Object).chain(transactions)
    }

    /// Looks up a model by name.
    pub fn named(name: &str) -> Option<Self> {
        Self::all().find(|model| model.name() == own_name(name))
    }

    /// Its name on the command line and in headers.
    pub fn name(self) -> &'static str {
        match self {
            Self::Object(model) => model.name,
            Self::Transactions(model) => model.name,
        }
    }

    /// One line about it, with its operations.
    pub fn about(self) -> &'static str {
        match self {
            Self::Object(model) => model.about,
            Self::Transactions(model) => model.about,
        }
    }

    /// The names of its operations.
    pub fn operations(self) -> &'static [&'static str] {
        match self {
            Self::Object(model) => model.operations,
            Self::Transactions(_) => &["txn"],
        }
    }

    /// The writing action by which transactions suggest this model. A variant of another model has none.
    pub fn action(self) -> Option<&'static str> {
        match self {
            Self::Object(_) => None,
            Self::Transactions(model) => model.action,
        }
    }
}

/// The name of an action that reads.
pub(crate) const READ: &str = "r";

/// An action of a transaction, recorded as a name, a key and a value.
pub trait RecordedAction: Sized {
    /// The name of the model.
    const MODEL: &'static str;

    /// Parses an action. The value is null for a read without a result.
    ///
    /// # Errors
    /// If it is not an action of the model.
    fn parse(f: &str, key: u64, value: &Value) -> Result<Self, Expected>;

    /// Its name, key and value.
    fn show(&self) -> (&'static str, u64, Value);

    /// Finds the anomalies of all levels.
    ///
    /// # Errors
    /// [`Malformed`].
    fn judge(transactions: &[Transaction<Self>]) -> Result<Report, Malformed>;

    /// Decides which levels hold. With `knows_start`, all keys start empty. Otherwise a key may have an unknown initial
    /// value.
    ///
    /// # Errors
    /// [`Malformed`].
    fn decide(
        transactions: &[Transaction<Self>],
        _knows_start: bool,
        _budget: Budget,
    ) -> Result<Decision, Malformed> {
        Ok(Decision::of_report(Self::judge(transactions)?))
    }

    /// Like [`decide`](Self::decide), for a question.
    ///
    /// # Errors
    /// [`Malformed`].
    fn answer(transactions: &[Transaction<Self>], question: Question) -> Result<Decision, Malformed> {
        Self::decide(transactions, !question.infers_initial, question.budget)
    }
}

impl RecordedAction for lists::Action {
    const MODEL: &'static str = "list-append";

    fn parse(f: &str, key: u64, value: &Value) -> Result<Self, Expected> {
        match f {
            "append" => Ok(Self::Append { key, value: number("an element, a whole number", value)? }),
            // In Jepsen histories, reading a list that was never appended to returns nil.
            READ if value.is_null() => Ok(Self::Read { key, values: Vec::new() }),
            READ => {
                let what = "a list of whole numbers";
                let values = value.as_array().ok_or_else(|| Expected::instead(what, value))?;
                let values = values.iter().map(|element| number(what, element)).collect::<Result<_, _>>()?;
                Ok(Self::Read { key, values })
            }
            other => Err(Expected(format!("one of the actions append, r, found {other}"))),
        }
    }

    fn show(&self) -> (&'static str, u64, Value) {
        match self {
            Self::Append { key, value } => ("append", *key, json!(value)),
            Self::Read { key, values } => (READ, *key, json!(values)),
        }
    }

    fn judge(transactions: &[Transaction<Self>]) -> Result<Report, Malformed> {
        lists::judge(transactions)
    }

    fn decide(transactions: &[Transaction<Self>], _: bool, budget: Budget) -> Result<Decision, Malformed> {
        lists::decide(transactions, budget)
    }

    fn answer(transactions: &[Transaction<Self>], question: Question) -> Result<Decision, Malformed> {
        lists::answer(transactions, question)
    }
}

impl RecordedAction for registers::Action {
    const MODEL: &'static str = "rw-register";

    fn parse(f: &str, key: u64, value: &Value) -> Result<Self, Expected> {
        match f {
            "w" => Ok(Self::Write { key, value: number("a value, a whole number", value)? }),
            READ if value.is_null() => Ok(Self::Read { key, value: None }),
            READ => Ok(Self::Read { key, value: Some(number("a whole number or nothing", value)?) }),
            other => Err(Expected(format!("one of the actions w, r, found {other}"))),
        }
    }

    fn show(&self) -> (&'static str, u64, Value) {
        match self {
            Self::Write { key, value } => ("w", *key, json!(value)),
            Self::Read { key, value } => (READ, *key, json!(value)),
        }
    }

    fn judge(transactions: &[Transaction<Self>]) -> Result<Report, Malformed> {
        registers::judge(transactions)
    }

    fn decide(
        transactions: &[Transaction<Self>],
        knows_start: bool,
        budget: Budget,
    ) -> Result<Decision, Malformed> {
        registers::answer(transactions, Question { infers_initial: !knows_start, ..Question::within(budget) })
    }

    fn answer(transactions: &[Transaction<Self>], question: Question) -> Result<Decision, Malformed> {
        registers::answer(transactions, question)
    }
}

/// A number that is not negative.
pub(crate) fn number(what: &str, value: &Value) -> Result<u64, Expected> {
    value.as_u64().ok_or_else(|| Expected::instead(what, value))
}
