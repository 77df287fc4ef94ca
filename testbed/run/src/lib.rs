//! The released paths of one run's items. Three other crates define them.
//!
//! | Crate | Subject | Here |
//! |---|---|---|
//! | `seedbed-harness` | the run of any system | all other items |
//! | `seedbed-programs` | users' async functions as nodes and clients | [`programs`] |
//! | `seedbed-services` | unmodified Linux programs | [`commands`] |

/// The types and functions of earlier versions that have successors.
pub mod compat {
    pub use harness::compat::*;
    #[expect(deprecated, reason = "a released path")]
    pub use programs::{run_within as run_programs, versions};
}

#[cfg(feature = "sql-clients")]
pub use harness::sql;
#[expect(deprecated, reason = "a released path")]
pub use harness::{
    Agenda, Harness, Measurements, Named, NotRecorded, Recorded, Request, RequestOf, RunContext, RunResult,
    RunSpec, SystemUnderTest, TraceSink, TransactionHistory, inject, inject_fault, node_taken_down,
};
pub use harness::{
    EndedOperation, Laggard, Phases, Recovery, Remains, Review, SHORT_PRELOAD, System, SystemProfile,
};
pub use harness::{
    arrivals, audit, cost, coverage, limit, measure, monitor, nemesis, observe, panics, plan, records,
    report, saved, shell, spec, stability, trail, usual, watch, workload,
};
pub use {programs, services as commands};
