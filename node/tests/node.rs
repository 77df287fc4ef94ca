//! Servers in the simulated world.

mod alone;
mod coalesce;
mod common;
mod snapshot;
mod streams;
