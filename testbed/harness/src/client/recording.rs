//! How the operations of each family enter the history.

use checker::isolation;
use contract::kv::{Op, Ret};
use contract::{ClientId, OpId, Outcome, Time};
use serde_json::Value;

use crate::history::records::{Records, TransactionActions};
use crate::workload::Operation;
use crate::workload::calls::Call;
use crate::workload::sql::program::Program;
use crate::workload::transactions::TransactionProgram;

/// An operation that has a history.
pub trait Recordable: Operation {
    /// Identifies the open operation in the records.
    type Entry;

    /// Records its start.
    fn invoke(&self, records: &mut Records, now: Time, client: ClientId, arrival: u64) -> Self::Entry;

    /// Records its end.
    fn complete(
        &self,
        records: &mut Records,
        now: Time,
        client: ClientId,
        entry: Self::Entry,
        outcome: Outcome<Self::Answer>,
    );
}

impl Recordable for Op {
    type Entry = (OpId, Time);

    fn invoke(&self, records: &mut Records, now: Time, client: ClientId, arrival: u64) -> Self::Entry {
        (records.invoke(now, client, arrival, self.clone()), now)
    }

    fn complete(
        &self,
        records: &mut Records,
        now: Time,
        client: ClientId,
        entry: Self::Entry,
        outcome: Outcome<Ret>,
    ) {
        records.complete(now, client, entry, outcome);
    }
}

impl Recordable for Call {
    type Entry = ();

    fn invoke(&self, records: &mut Records, now: Time, client: ClientId, arrival: u64) {
        records.invoke_call(now, (client, arrival), self.f, [self.key.clone(), self.value.clone()]);
        if let Some(lease) = self.lease {
            records.request_lease(now, lease, &self.key, &self.value);
        }
    }

    fn complete(&self, records: &mut Records, now: Time, client: ClientId, (): (), outcome: Outcome<Value>) {
        records.settle_lease(client, self.lease.is_some(), &self.value, &outcome);
        records.complete_call(now, client, outcome);
    }
}

/// A transaction, on keys or in SQL.
pub(crate) trait Transaction: Operation<Answer = TransactionActions> {
    /// The writes that others may see, whatever its outcome.
    fn writes(&self) -> TransactionActions;
}

impl Transaction for TransactionProgram {
    fn writes(&self) -> TransactionActions {
        self.possible_writes()
    }
}

impl Transaction for Program {
    fn writes(&self) -> TransactionActions {
        self.possible_writes()
    }
}

impl<T: Transaction> Recordable for T {
    type Entry = ();

    fn invoke(&self, records: &mut Records, now: Time, client: ClientId, arrival: u64) {
        records.begin_transaction(now, client, arrival, self.writes());
    }

    fn complete(
        &self,
        records: &mut Records,
        now: Time,
        client: ClientId,
        (): (),
        outcome: Outcome<TransactionActions>,
    ) {
        let (outcome, actions) = match outcome {
            Outcome::Ok(actions) => (isolation::Outcome::Committed, actions),
            Outcome::Fail => (isolation::Outcome::Aborted, self.writes()),
            Outcome::Unknown => (isolation::Outcome::Unknown, self.writes()),
        };
        records.end_transaction(now, client, outcome, actions);
    }
}
