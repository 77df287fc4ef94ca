//! Records transactions, for the isolation checker.

use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use checker::isolation::{self, Transaction, lists, registers};
use contract::{ClientId, Outcome, Time};

use super::records::Records;
use crate::observe;

/// The start time and the possible writes of each client's open transaction.
pub(super) type OpenTransactions = BTreeMap<ClientId, (Time, TransactionActions)>;

/// The actions of a transaction, as its client saw them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum TransactionActions {
    /// Actions on lists.
    Lists(Vec<lists::Action>),
    /// Actions on registers.
    Registers(Vec<registers::Action>),
    /// Actions that no isolation checker examines.
    Other,
}

impl TransactionActions {
    /// The kind of a transaction with these possible writes.
    fn kind(&self) -> &'static str {
        match self {
            Self::Lists(writes) if !writes.is_empty() => "transaction that appends",
            Self::Registers(writes) if !writes.is_empty() => "transaction that writes",
            Self::Lists(_) | Self::Registers(_) => "read-only transaction",
            Self::Other => "transaction",
        }
    }

    /// The values that the actions write or read, in order.
    fn values(&self) -> Vec<u64> {
        let of_list = |action: &lists::Action| match action {
            lists::Action::Append { value, .. } => vec![*value],
            lists::Action::Read { values, .. } => values.clone(),
        };
        let of_register = |action: &registers::Action| match action {
            registers::Action::Write { value, .. } => Some(*value),
            registers::Action::Read { value, .. } => *value,
        };
        match self {
            Self::Lists(actions) => actions.iter().flat_map(of_list).collect(),
            Self::Registers(actions) => actions.iter().filter_map(of_register).collect(),
            Self::Other => Vec::new(),
        }
    }
}

impl fmt::Display for TransactionActions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of_list = |action: &lists::Action| match action {
            lists::Action::Append { key, value } => format!("append {value} to key {key}"),
            lists::Action::Read { key, values } => format!("read key {key} = {values:?}"),
        };
        let of_register = |action: &registers::Action| match action {
            registers::Action::Write { key, value } => format!("write {value} to key {key}"),
            registers::Action::Read { key, value: Some(value) } => format!("read key {key} = {value}"),
            registers::Action::Read { key, value: None } => format!("read key {key} = nothing"),
        };
        let actions: Vec<String> = match self {
            Self::Lists(actions) => actions.iter().map(of_list).collect(),
            Self::Registers(actions) => actions.iter().map(of_register).collect(),
            Self::Other => return f.write_str("committed"),
        };
        f.write_str(&actions.join(", "))
    }
}

/// The input of the isolation checker, in the order in which transactions began.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TransactionHistory {
    /// Over lists.
    pub lists: Vec<Transaction<lists::Action>>,
    /// Over registers.
    pub registers: Vec<Transaction<registers::Action>>,
}

impl Records {
    /// Records the start of a transaction, with its possible writes.
    pub fn begin_transaction(
        &mut self,
        now: Time,
        client: ClientId,
        arrival: u64,
        possible_writes: TransactionActions,
    ) {
        self.count_invocation(now, client, arrival);
        self.progress.iter_mut().for_each(|progress| progress.invoked(client, possible_writes.kind()));
        self.recorder().with(|timeline| timeline.invoke(now, client, Rc::new("transaction")));
        let before = self.open_transactions.insert(client, (now, possible_writes));
        assert!(before.is_none(), "{client} already has an open transaction");
    }

    /// Records the outcome of a client's open transaction.
    pub fn end_transaction(
        &mut self,
        now: Time,
        client: ClientId,
        outcome: isolation::Outcome,
        actions: TransactionActions,
    ) {
        let (began, _) =
            self.open_transactions.remove(&client).expect("the client should have an open transaction");
        self.counts.committed += u64::from(outcome == isolation::Outcome::Committed);
        self.counts.aborted += u64::from(outcome == isolation::Outcome::Aborted);
        let ended = match outcome {
            isolation::Outcome::Committed => Outcome::Ok(&actions),
            isolation::Outcome::Aborted => Outcome::Fail,
            isolation::Outcome::Unknown => Outcome::Unknown,
        };
        self.count_outcome(now, client, began, &ended);
        if outcome == isolation::Outcome::Committed {
            observe::note_data(&self.recorder(), client, |data| {
                data.results = actions.values().iter().map(ToString::to_string).collect();
            });
        }
        observe::complete(&self.recorder(), now, client, &ended, |actions| {
            Rc::new(TransactionActions::clone(actions))
        });
        self.transactions.add(client, (began, now), outcome, actions);
    }

    /// Records open transactions as unknown at the end of the run, since others may have read their writes.
    pub(crate) fn close(&mut self) {
        for (client, (began, possible_writes)) in std::mem::take(&mut self.open_transactions) {
            self.transactions.add(client, (began, began), isolation::Outcome::Unknown, possible_writes);
        }
        self.transactions.lists.sort_by_key(|transaction| transaction.invoked);
        self.transactions.registers.sort_by_key(|transaction| transaction.invoked);
    }
}

impl TransactionHistory {
    fn add(
        &mut self,
        client: ClientId,
        times: (Time, Time),
        outcome: isolation::Outcome,
        actions: TransactionActions,
    ) {
        match actions {
            TransactionActions::Lists(actions) => {
                self.lists.push(transaction(client, times, outcome, actions))
            }
            TransactionActions::Registers(actions) => {
                self.registers.push(transaction(client, times, outcome, actions))
            }
            TransactionActions::Other => {}
        }
    }
}

fn transaction<A>(
    client: ClientId,
    (invoked, returned): (Time, Time),
    outcome: isolation::Outcome,
    actions: Vec<A>,
) -> Transaction<A> {
    let returned = (outcome != isolation::Outcome::Unknown).then_some(returned.0);
    Transaction { process: client.0.into(), invoked: invoked.0, returned, outcome, actions }
}
