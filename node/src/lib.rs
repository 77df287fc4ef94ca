//! One server. Each of its replica groups has a replica, a service, an engine and the tasks that run them. The groups
//! share one journal.
//!
//! The server depends on neither the simulator nor a protocol. It takes an environment ([`contract::Env`]), a file
//! system ([`contract::Fs`]) and type parameters for the rest. [`host::Host`] decides the order of actions.
//!
//! ```text
//!  packets ─▶ Group ─▶ Host ─▶ actions ─┬─▶ messages, timers, answers: at once
//!                                       ├─▶ journal task ─▶ durable
//!                                       └─▶ apply task ─▶ service, engine ─▶ answers, applied
//! ```
//!
//! **Invariant:** the applied mark is written in the same engine batch as the effects of its entry. After a restart the
//! service's state includes exactly the entries up to the mark, so an append is never applied twice.
//!
//! **Invariant:** the journal drops an entry only when the engine holds its effects durably.
//!
//! Reading order: [`server`], `group`, `coalesce`, `leader_hints`, then `persist`, `apply` and `snapshot`, one task or
//! concern each. `seat`, `placed` and `roster` serve replicas that a scheduler places.
//! [`inventory`] and [`lineage`] detect a folder that lost files or went back in time.

mod apply;
mod bugs;
mod coalesce;
mod group;
pub mod inventory;
mod leader_hints;
pub mod lineage;
mod listed_fs;
mod persist;
mod placed;
mod queue;
mod roster;
mod seat;
pub mod server;
mod setup;
mod shared;
mod snapshot;

pub use group::PacketOf;
pub use listed_fs::ListedFs;
pub use server::{PlacedSetup, ReplicaFactory, Server};
pub use setup::{HostError, HostOptions, HostStats, Setup};
pub use shared::JOURNAL_DIR;
