//! Exports a run's history of operations or transactions for a file.

use checker::formats::Recording;
use contract::History;
use contract::kv::{Op, Ret};

use crate::harness::context::RunResult;
use crate::history::records::{Recorded, TransactionHistory};
use crate::spec::RunSpec;
use crate::workload::transactions;

/// Why a run's history cannot be exported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotRecorded {
    /// The transactions are checked as they run, and leave no history.
    #[error(
        "no workload of this scenario leaves a history: use list-append, rw-register, write-skew or long-fork"
    )]
    Nothing,
    /// Two of its workloads leave histories of different kinds.
    #[error(
        "this scenario has transactions over lists and over registers, but a history holds only one kind: leave a workload out"
    )]
    TwoKinds,
}

impl RunSpec {
    /// Returns the kind of history that the run produces.
    ///
    /// # Errors
    /// If there is nothing to record, or two kinds.
    pub fn recorded(&self) -> Result<Recorded, NotRecorded> {
        if self.transactions.is_none() {
            return Ok(Recorded::Operations);
        }
        // With SQL, the bank's accounts have versions, and so are registers too.
        let of_bank = self.sql.as_ref().map(|_| Recorded::Registers);
        let kinds =
            self.workloads.iter().filter_map(|workload| transactions::kind(&workload.kind)?.1.or(of_bank));
        let one = kinds.clone().next().ok_or(NotRecorded::Nothing)?;
        if kinds.into_iter().all(|kind| kind == one) { Ok(one) } else { Err(NotRecorded::TwoKinds) }
    }
}

impl RunResult {
    /// Returns the history of the kind given by [`RunSpec::recorded`].
    pub fn recording(&self, of: Recorded) -> Recording {
        self.calls.as_deref().cloned().unwrap_or_else(|| recording(of, &self.history, &self.transactions))
    }
}

pub(crate) fn recording(
    of: Recorded,
    history: &History<Op, Ret>,
    transactions: &TransactionHistory,
) -> Recording {
    let recording = match of {
        Recorded::Operations => Ok(Recording::of_kv(history)),
        Recorded::Lists => Recording::of_transactions(&transactions.lists),
        Recorded::Registers => Recording::of_transactions(&transactions.registers),
    };
    recording.expect("one client's transactions should not overlap")
}
