//! Exports a run's history of operations or transactions for a file.

use checker::formats::Recording;

use crate::plan::Plan;
pub use crate::records::Recorded;
use crate::run::Run;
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

impl Plan {
    /// Returns the kind of history that the plan's run produces.
    ///
    /// # Errors
    /// If there is nothing to record, or two kinds.
    pub fn recorded(&self) -> Result<Recorded, NotRecorded> {
        if self.transactions.is_none() {
            return Ok(Recorded::Operations);
        }
        let kinds = self.workloads.iter().filter_map(|workload| transactions::kind(&workload.kind)?.1);
        let one = kinds.clone().next().ok_or(NotRecorded::Nothing)?;
        if kinds.into_iter().all(|kind| kind == one) { Ok(one) } else { Err(NotRecorded::TwoKinds) }
    }
}

impl Run {
    /// Returns the history of the kind given by [`Plan::recorded`].
    pub fn recording(&self, of: Recorded) -> Recording {
        let recording = match of {
            Recorded::Operations => Ok(Recording::of_kv(&self.history)),
            Recorded::Lists => Recording::of_transactions(&self.transactions.lists),
            Recorded::Registers => Recording::of_transactions(&self.transactions.registers),
        };
        recording.expect("a client runs one transaction after the other")
    }
}
