//! Carries out one run of any system under test.
//!
//! ```text
//! RunSpec + RunContext → Harness { world, nemesis, records } + SystemUnderTest → History → Ending → RunResult
//! ```
//!
//! This crate knows no protocol, server or storage engine. [`programs`] is one [`SystemUnderTest`]. The built-in cluster
//! of the crate `seedbed-runner` is another.
//!
//! Each folder has one subject, and uses only those below it.
//!
//! | Folder | Subject |
//! |---|---|
//! | [`commands`] | joins services and protocols into a run of unmodified programs |
//! | [`programs`] | users' async functions as nodes and clients |
//! | `harness` | the event loop: [`Harness`] and [`SystemUnderTest`] |
//! | `protocol` | the clients of commands: Redis, HTTP, lines, PostgreSQL and Maelstrom |
//! | `suite` | the commands of a user's own test |
//! | `services` | real processes, their output and their writes |
//! | `client` | the driver, which paces, times out and records |
//! | [`watch`] | monitors, audit and coverage of replicas |
//! | [`workload`] | the operations |
//! | `history` | the clients' records, and their check |
//! | [`nemesis`] | fires the faults |
//! | [`report`] | endings and figures |
//! | [`spec`] | the description of a run |
//! | [`measure`] | counters, and claims about them |
//! | [`observe`] | the timeline, logs and trails |
//!
//! Read [`spec`] first, and then `harness`. Scenarios and sweeps are in `seedbed-testbed`.

mod client;
pub mod commands;
pub mod compat;
mod harness;
mod hash;
mod history;
pub mod measure;
pub mod nemesis;
pub mod observe;
pub mod programs;
#[cfg(supervises)]
mod protocol;
pub mod report;
mod services;
pub mod shell;
pub mod spec;
#[cfg(supervises)]
mod suite;
mod text;
pub mod watch;
pub mod workload;

#[cfg(feature = "sql-clients")]
pub use client::sql;
pub use client::{Agenda, Request};
pub use harness::Harness;
pub use harness::context::{RunContext, RunResult, TraceSink};
pub use harness::recording::NotRecorded;
pub use harness::system::{SystemUnderTest, inject, node_taken_down};
pub use history::order::RequestOf;
pub use history::records;
pub use history::records::{Recorded, TransactionHistory};
pub use measure::words::Named;
pub use observe::trail;
pub use report::measurements::Measurements;
pub use report::{cost, limit, panics, usual};
pub use spec::RunSpec;
pub use spec::{arrivals, plan, saved};
pub use watch::{audit, coverage, monitor, stability};
