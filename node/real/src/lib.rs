//! Runs [`node::Server`] on TCP, a folder and the machine's clock. Clients speak the protocol of Redis or PostgreSQL.
//!
//! ```text
//! client ─▶ clients ─▶ redis ─▶ LocalNode::call ─┬─▶ node::Server ─▶ RealEnv ─▶ timers, links, sessions
//!                                                └─▶ links ─▶ the leader's peers ─▶ its node::Server
//! ```
//!
//! One thread runs everything, as in the simulator, so the server's code needs no locks. Only slow file operations run
//! on other threads. The runtime is tokio: it has both a single-threaded scheduler and such a pool, on every platform.
//! A runtime on io_uring would save that hand-over, but containers often forbid io_uring.
//!
//! A Redis command becomes one atomic list of key-value operations ([`protocols::multi`]). The node that receives it
//! retries in its own session until the leader answers. In a sharded store, it runs the list as a transaction instead.
//! Recovery cannot see that a folder is an old copy, so peers check each other's [`node::lineage`] when they greet.
//!
//! Reading order: `config`, `identity`, `folder`, `seal`, `journal_loss`, `serve`, `replica`, `local_node`, `env`; then `wire`, `handshake`,
//! `peer_stamps`, `links`, `peers` and `inbox`; then `clients`, `redis`, `members`, `sharded` and `postgres`.
//! [`Store`] uses an engine without a server, and [`LocalDatabase`] runs transactions on one.
//!
//! # Limits
//!
//! | What | Limit | Beyond it |
//! |---|---|---|
//! | nodes | 9 at a time, and 63 over the cluster's lifetime | refused |
//! | key; value | 4 000 bytes; 1 MiB, or 500 KiB if sharded | an error, and no effect |
//! | reply | 4 MiB | an error, and no effect |
//! | request | 4 MiB and 16 384 arguments | an error, and the connection closes |
//! | clients of a node | `--max-clients`, 10 000 | an error; peers can still connect |
//! | requests in flight at a node | 1 024 | clients wait |
//! | requests over 4 KiB | 32 MiB together | clients wait; each request then has 10 s to arrive |
//! | unread replies over 4 KiB | 64 MiB together | the slowest client is dropped |
//! | unsent bytes for a peer | 64 MiB | the connection is reopened |
//!
//! - The requests of one connection run one after the other, so pipelining gains little.
//! - A slow disk read delays heartbeats, because reads do not run on background threads.

mod clients;
mod config;
mod disk;
mod env;
mod error;
mod folder;
#[cfg(test)]
mod fuzz;
mod handshake;
mod identity;
mod inbox;
mod journal_loss;
mod links;
mod local_database;
mod local_node;
mod members;
mod memory;
mod metrics;
mod observer;
mod pace;
mod peer_stamps;
mod peers;
#[cfg(feature = "sql")]
mod postgres;
mod redis;
mod replica;
mod seal;
mod serve;
mod service;
mod sessions;
mod sharded;
mod store;
mod streams;
mod timers;
mod wire;

pub use config::{Config, FLUSH_EVERY, NODES_MAX};
pub use contract::NodeId;
pub use error::ServerError;
pub use folder::verify_folder;
pub use identity::members_of_folder;
pub use local_database::LocalDatabase;
pub use members::{Directory, Member, MemberState};
pub use replica::{PROTOCOLS, Protocol};
pub use serve::{raise_file_limit, serve};
pub use store::{Store, verify_store};
