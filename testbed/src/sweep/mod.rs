//! Sweeps: scenarios run with many seeds.
//!
//! ```text
//!            Work → Runner ────┐
//!   records of earlier sweeps ─┼→ RunRecord → Sweep → findings, caveats, Conclusion
//!             files of shards ─┘
//! ```
//!
//! A [`Sweep`] is a sum of run records. Their source and their order do not change its digest or its findings.
//!
//! A record also says which *usual claims* held. [`usual`](crate::usual) tests their shares over all runs.
//!
//! This module reads no clock. The caller gives [`Work::run_on`] a runner with its workers and limits.
//!
//! The Cargo feature `saved-sweeps` adds the module `saved`, which has everything that uses files.

mod caveat;
mod control;
mod index_set;
pub mod isolated;
mod kinds;
mod record;
#[cfg(feature = "saved-sweeps")]
pub mod saved;
mod select;
mod tally;
mod totals;
mod work;

pub use sim::code::{FileCoverage, FunctionCoverage};

pub use caveat::{Caveat, Conclusion};
pub use kinds::KindEffect;
pub(crate) use record::RecordReading;
pub use record::{RunRecord, summary, summary_evidence};
pub use select::{Selection, SelectionError};
pub use tally::{Count, Group, Outcome, Tally};
pub use totals::{
    BadInputRuns, End, FindingDetails, KnownRuns, SavedReplays, ScenarioTotals, Sweep, SweepFinding,
    UnsavedReplay,
};
pub use work::{Task, Work};

#[cfg(test)]
mod tests;
