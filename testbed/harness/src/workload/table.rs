//! The table of workloads. Scenarios, clients, checks and the manual all read it.

use contract::ClientId;
use contract::kv::Op;

use self::Family::{Calls, KeyValue, Transactions};
use self::TransactionForm::{Both, Keys, Sql};
use super::calls::{self, CallContext, CallWorkload};
use super::sql::statements::Table;
use super::transactions::{TransactionBody, TransactionGenerator as Generator};
use super::{Workload, kv, lock};
use crate::history::records::Recorded::{self, Lists, Registers};
use crate::history::records::SharedRecords;
use crate::measure::words::Named;
use crate::spec::RunSpec;

/// The type of a workload's operations, with the code that generates them.
#[derive(Clone, Copy)]
pub(super) enum Family {
    KeyValue {
        create: fn(&RunSpec, ClientId, &SharedRecords) -> Box<dyn Workload<Op>>,
        /// The operations that it needs. `None` if it follows the scenario's `mix`.
        operations: Option<&'static [&'static str]>,
    },
    Transactions {
        draw: fn(&mut Generator) -> TransactionBody,
        /// The history for the isolation checker. `None` if the transactions check themselves.
        recorded: Option<Recorded>,
        form: TransactionForm,
    },
    Calls(CallForm),
}

/// A workload as names and JSON values.
#[derive(Clone, Copy)]
pub(super) struct CallForm {
    pub(super) create: fn(CallContext) -> CallWorkload,
    /// The model of `seedbed check` that judges the history.
    pub(super) model: &'static str,
    /// Whether nodes that speak Maelstrom's protocol can serve it. A client's command can serve any.
    has_messages: bool,
}

const fn calls(create: fn(CallContext) -> CallWorkload, model: &'static str) -> CallForm {
    CallForm { create, model, has_messages: false }
}

const fn maelstrom(create: fn(CallContext) -> CallWorkload, model: &'static str) -> CallForm {
    CallForm { create, model, has_messages: true }
}

/// The workloads of transactions that a client's command can serve, in the form in which it gets them.
const TRANSACTIONS_AS_CALLS: [(&str, CallForm); 5] = [
    ("list-append", calls(calls::transactions::lists, "list-append")),
    ("rw-register", calls(calls::transactions::registers, "rw-register")),
    ("write-skew", calls(calls::transactions::skew, "list-append")),
    ("long-fork", calls(calls::transactions::fork, "list-append")),
    ("bank", calls(calls::objects::bank, "bank")),
];

/// Whether transactions run on the keys of a store, as statements on a table, or both.
#[derive(Clone, Copy)]
pub(super) enum TransactionForm {
    Keys,
    Sql(Table),
    Both(Table),
}

macro_rules! workloads {
    ($($name:literal $about:literal => $family:expr;)*) => {
        /// The client workloads.
        pub const WORKLOADS: &[Named] = &[$(Named { name: $name, about: $about },)*];
        pub(super) const FAMILIES: &[(&str, Family)] = &[$(($name, $family),)*];
    };
}

workloads! {
    "kv" "get, put, append, delete, cas and scan on a few keys, unique values"
        => KeyValue { create: kv::workload, operations: None };
    "lock" "locks built on compare-and-set, acquired and released one at a time"
        => KeyValue { create: lock::workload, operations: Some(lock::OPERATIONS) };
    "list-append" "transactions that read lists and append to them"
        => Transactions { draw: Generator::lists, recorded: Some(Lists), form: Both(Table::Lists) };
    "rw-register" "transactions that read registers and write them"
        => Transactions { draw: Generator::registers, recorded: Some(Registers), form: Both(Table::Registers) };
    "write-skew" "transactions that read two lists and append to one of them"
        => Transactions { draw: Generator::skew, recorded: Some(Lists), form: Both(Table::Lists) };
    "long-fork" "transactions that append to one list or read two"
        => Transactions { draw: Generator::fork, recorded: Some(Lists), form: Both(Table::Lists) };
    "bank" "transactions that move amounts between accounts, or sum them all up"
        => Transactions { draw: Generator::banking, recorded: None, form: Both(Table::Accounts) };
    "timestamps" "transactions that only get a start timestamp from the oracle"
        => Transactions { draw: Generator::nothing, recorded: None, form: Keys };
    "range-read" "transactions that write registers and scan ranges of them"
        => Transactions { draw: Generator::ranges, recorded: Some(Registers), form: Keys };
    "predicate" "SQL transactions that insert rows and select them by a condition"
        => Transactions { draw: Generator::lists, recorded: Some(Lists), form: Sql(Table::Items) };
    "index" "SQL writes, index builds, and comparisons of an index with its table"
        => Transactions { draw: Generator::registers, recorded: Some(Registers), form: Sql(Table::Entries) };
    "hermitage" "Hermitage's cases of isolation, played in SQL by three clients"
        => Transactions { draw: Generator::nothing, recorded: Some(Lists), form: Sql(Table::Cases) };
    "constraints" "SQL with duplicates, failing statements and reads of own writes"
        => Transactions { draw: Generator::nothing, recorded: None, form: Sql(Table::Things) };
    "foreign-keys" "SQL on parents and children with generated ids"
        => Transactions { draw: Generator::nothing, recorded: None, form: Sql(Table::Parents) };
    "schema-changes" "SQL that adds columns, constraints and indexes beside writers"
        => Transactions { draw: Generator::nothing, recorded: None, form: Sql(Table::Altered) };
    "echo" "Maelstrom: each request gets its payload back"
        => Calls(maelstrom(calls::stateless::echo, "echo"));
    "unique-ids" "Maelstrom: nodes generate ids that never repeat"
        => Calls(maelstrom(calls::stateless::unique_ids, "unique-ids"));
    "broadcast" "Maelstrom: each message reaches every node"
        => Calls(maelstrom(calls::additions::broadcast, "broadcast"));
    "g-set" "Maelstrom: an eventually consistent set that only grows"
        => Calls(maelstrom(calls::additions::set, "g-set"));
    "g-counter" "Maelstrom: an eventually consistent counter that only grows"
        => Calls(maelstrom(calls::additions::growing_counter, "g-counter"));
    "pn-counter" "Maelstrom: such a counter that also shrinks"
        => Calls(maelstrom(calls::additions::counter, "pn-counter"));
    "lin-kv" "Maelstrom: read, write and cas on linearizable keys"
        => Calls(maelstrom(calls::register::workload, "lin-kv"));
    "txn-list-append" "Maelstrom: transactions that read lists and append to them"
        => Calls(maelstrom(calls::transactions::lists, "txn-list-append"));
    "txn-rw-register" "Maelstrom: transactions that read registers and write them"
        => Calls(maelstrom(calls::transactions::registers, "txn-rw-register"));
    "kafka" "Maelstrom: logs by key, which clients append to and poll"
        => Calls(maelstrom(calls::kafka::workload, "kafka"));
    "word-count" "jobs for nodes of Maelstrom, on texts in the service slow-kv"
        => Calls(maelstrom(calls::word_count::workload, "word-count"));
    "set" "for a client's command: adds to a set, and reads it" => Calls(calls(calls::objects::set, "set"));
    "counter" "for a client's command: adds to a number, and reads it"
        => Calls(calls(calls::objects::counter, "counter"));
    "queue" "for a client's command: a queue in order, with a final drain"
        => Calls(calls(calls::objects::queue, "queue"));
    "unordered-queue" "for a client's command: a queue in any order, with a final drain"
        => Calls(calls(calls::objects::queue, "unordered-queue"));
    "log" "for a client's command: appends to a log, and reads it" => Calls(calls(calls::objects::log, "log"));
    "lease" "for a client's command: locks that expire" => Calls(calls(calls::lease::workload, "lock"));
}

impl Family {
    pub(super) fn of(kind: &str) -> Option<Self> {
        FAMILIES.iter().find(|(name, _)| *name == kind).map(|(_, family)| *family)
    }
}

/// The operations of a workload that does not use `mix`.
pub fn own_operations(kind: &str) -> Option<&'static [&'static str]> {
    if let KeyValue { operations, .. } = Family::of(kind)? { operations } else { None }
}

impl CallForm {
    /// The form of a workload, if it has no other, or if its client is a `command`.
    pub(super) fn of(kind: &str, is_for_command: bool) -> Option<Self> {
        match Family::of(kind)? {
            Calls(form) => Some(form),
            _ if is_for_command => {
                TRANSACTIONS_AS_CALLS.iter().find(|(name, _)| *name == kind).map(|(_, it)| *it)
            }
            _ => None,
        }
    }
}

fn kinds(is_wanted: impl Fn(&str) -> bool) -> Vec<&'static str> {
    FAMILIES.iter().map(|(name, _)| *name).filter(|name| is_wanted(name)).collect()
}

/// The workloads whose operations are always a name and JSON values, such as Maelstrom's.
pub fn call_kinds() -> Vec<&'static str> {
    kinds(|kind| CallForm::of(kind, false).is_some())
}

/// Those among them that nodes serve over Maelstrom's protocol.
pub fn maelstrom_kinds() -> Vec<&'static str> {
    kinds(|kind| CallForm::of(kind, false).is_some_and(|form| form.has_messages))
}

/// The workloads that a client's command gets as names and JSON values. It can also serve those of keys and values.
pub fn command_call_kinds() -> Vec<&'static str> {
    kinds(|kind| CallForm::of(kind, true).is_some())
}
