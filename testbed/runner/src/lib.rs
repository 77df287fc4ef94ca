//! The built-in cluster: servers that run a protocol, and their clients, as a [`System`](harness::System).
//!
//! Reading order: [`cluster`], `service.rs`, `transport.rs` and [`client`], then `transaction/` and `sql/`. The nemesis, the monitors
//! and the report are in the crate `seedbed-harness`, whose modules are exported here too.

pub mod client;
mod client_env;
mod clients;
pub mod cluster;
mod compat;
pub mod engine;
mod minority;
mod multi;
mod notes;
mod segment;
mod service;
#[cfg_attr(not(feature = "sql"), path = "sql/unavailable.rs")]
mod sql;
mod stress;
mod transaction;
mod transport;

pub use compat::{replica, run};
pub use harness::{Named, NotRecorded, Recorded, TransactionHistory};
pub use harness::{
    cost, coverage, limit, measure, monitor, nemesis, observe, panics, plan, report, saved, watch, workload,
};
pub use programs;
