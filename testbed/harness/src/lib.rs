//! Carries out one run of any system under test.
//!
//! ```text
//! RunSpec + RunContext → Harness { world, nemesis, records } + System → History → Ending → RunResult
//! ```
//!
//! This crate runs no protocol, program or process. Each kind of system has a crate above it: `seedbed-runner` has the
//! built-in cluster, `seedbed-programs` has async Rust functions, and `seedbed-services` has Linux programs.
//!
//! Each folder has one subject, and uses only those below it.
//!
//! | Folder | Subject |
//! |---|---|
//! | `harness` | the event loop: [`Harness`] and [`System`] |
//! | [`client`] | the driver, which paces, times out and records |
//! | [`watch`] | monitors, audit and coverage of replicas |
//! | [`workload`] | the operations |
//! | [`history`] | the clients' records, and their check |
//! | [`nemesis`] | fires the faults |
//! | [`report`] | endings and figures |
//! | [`spec`] | the description of a run |
//! | [`measure`] | counters, and claims about them |
//! | [`observe`] | the timeline, logs and trails |
//!
//! Read [`spec`] first, and then `harness`. Scenarios and sweeps are in `seedbed-testbed`.

pub mod client;
pub mod compat;
mod harness;
pub mod hash;
pub mod history;
pub mod measure;
pub mod nemesis;
pub mod observe;
pub mod report;
pub mod shell;
pub mod spec;
pub mod text;
pub mod watch;
pub mod workload;

#[cfg(feature = "sql-clients")]
pub use client::sql;
pub use client::{Agenda, Request};
#[expect(deprecated, reason = "a released path")]
pub use compat::SystemUnderTest;
pub use harness::Harness;
pub use harness::context::{RunContext, RunResult, TraceSink};
pub use harness::recording::NotRecorded;
pub use harness::started::StartedRun;
pub use harness::system::{
    Laggard, Phases, Recovery, Remains, Review, System, SystemProfile, inject, inject_fault, node_taken_down,
};
pub use harness::vacuity::{SHORT_PRELOAD, SILENCE};
pub use history::order::RequestOf;
pub use history::records;
pub use history::records::{Recorded, TransactionHistory};
pub use measure::words::Named;
pub use observe::trail;
pub use report::measurements::{EndedOperation, Measurements};
pub use report::{cost, limit, panics, usual};
pub use spec::RunSpec;
pub use spec::{arrivals, plan, saved};
pub use watch::{audit, coverage, monitor, stability};
