//! Runs one plan.
//!
//! ```text
//! Plan → World { nodes, clients, nemesis } → History → Verdict → Report
//! ```
//!
//! Reading order: [`plan`] (every choice made), [`run`](mod@run), [`client`] and [`workload`], [`nemesis`],
//! [`watch`] and [`monitor`], then [`report`]. Scenarios and sweeps are in `testbed`.

mod arrivals;
pub mod client;
mod clients;
mod conduct;
pub mod cost;
mod counts;
pub mod coverage;
pub mod engine;
mod expectations;
mod hash;
mod judge;
pub mod limit;
mod losses;
pub mod measure;
mod minority;
pub mod monitor;
pub mod nemesis;
pub mod observe;
mod order;
pub mod panics;
pub mod plan;
pub mod programs;
mod recording;
mod records;
pub mod replica;
pub mod report;
pub mod run;
pub mod saved;
mod service;
mod session;
mod stability;
mod transaction;
mod transaction_client;
mod visitors;
pub mod watch;
mod words;
pub mod workload;

pub use recording::{NotRecorded, Recorded};
pub use records::TransactionHistory;
pub use words::Named;
