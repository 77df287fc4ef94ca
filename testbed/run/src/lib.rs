//! Carries out one run of any system under test.
//!
//! ```text
//! RunSpec + RunContext → Harness { world, nemesis, records } + SystemUnderTest → History → Verdict → RunResult
//! ```
//!
//! This crate knows no protocol, server or storage engine. [`programs`] is one [`SystemUnderTest`]. The built-in cluster
//! of the crate `seedbed-runner` is another.
//!
//! Reading order: [`spec`] and its parts in [`plan`], [`SystemUnderTest`] and [`Harness`], [`workload`], [`nemesis`],
//! [`watch`] and [`monitor`], then [`report`]. Scenarios and sweeps are in `seedbed-testbed`.

pub mod arrivals;
pub mod audit;
pub mod commands;
pub mod compat;
mod context;
pub mod cost;
mod counts;
pub mod coverage;
mod expectations;
mod fault_words;
mod harness;
mod hash;
mod judge;
pub mod limit;
mod liveness;
mod lock_holders;
mod losses;
pub mod measure;
mod measurements;
pub mod monitor;
pub mod nemesis;
pub mod observe;
mod order;
pub mod panics;
mod placement;
pub mod plan;
pub mod programs;
mod progress;
mod recording;
pub mod records;
mod replica_progress;
pub mod report;
pub mod saved;
pub mod spec;
#[cfg(feature = "sql-clients")]
pub mod sql;
pub mod stability;
mod system;
pub mod trail;
pub mod usual;
pub mod watch;
mod words;
pub mod workload;

pub use context::{RunContext, RunResult, TraceSink};
pub use harness::Harness;
pub use measurements::Measurements;
pub use order::RequestOf;
pub use recording::NotRecorded;
pub use records::{Recorded, TransactionHistory};
pub use spec::RunSpec;
pub use system::{SystemUnderTest, inject, node_taken_down};
pub use words::Named;
