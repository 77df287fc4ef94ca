//! The built-in cluster: servers that run a protocol, and their clients, as a [`System`](::run::System).
//!
//! Reading order: [`cluster`], `service.rs`, `transport.rs` and [`client`], then `transaction/` and `sql/`. The nemesis, the monitors
//! and the report are in the crate `seedbed-run`, whose modules are exported here too.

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
mod transaction;
mod transport;

pub use ::run::{Named, NotRecorded, Recorded, TransactionHistory};
pub use ::run::{
    cost, coverage, limit, measure, monitor, nemesis, observe, panics, plan, programs, report, saved, watch,
    workload,
};
pub use compat::{replica, run};
