//! The history of a run: what its clients saw, and the judgement on it.

mod calls;
mod contested;
mod explanation;
pub mod judge;
pub(crate) mod leases;
pub(crate) mod live_keys;
pub(crate) mod lock_holders;
pub mod models;
pub(crate) mod order;
mod outages;
pub(crate) mod progress;
pub mod records;
pub(crate) mod restarts;
mod transactions;
pub(crate) mod written;
