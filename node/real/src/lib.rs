//! The second world of [`node::Server`]: TCP, a folder and the machine's clock. Clients speak the Redis protocol.
//!
//! ```text
//! client ─▶ clients ─▶ redis ─▶ Station::call ─┬─▶ node::Server ─▶ World ─▶ timers, links, sessions
//!                                              └─▶ links ─▶ the leader's peers ─▶ its node::Server
//! ```
//!
//! One thread runs everything, as in the simulator, so the server's code needs no locks. Only slow file operations run
//! on other threads. The runtime is tokio: it has both a single-threaded scheduler and such a pool, on every platform.
//! A runtime on io_uring would save that hand-over, but containers often forbid io_uring.
//!
//! Reading order: `config`, `identity`, `serve`, `station`, `world`; then `wire`, `links` and `peers`; then `clients`
//! and `redis`. [`Store`] uses an engine without a server.

mod clients;
mod config;
mod disk;
mod error;
mod identity;
mod links;
mod metrics;
mod pace;
mod peers;
mod redis;
mod replica;
mod room;
mod serve;
mod sessions;
mod station;
mod store;
mod timers;
mod watch;
mod wire;
mod world;

pub use config::{Config, FLUSH_EVERY, NODES_MAX};
pub use error::ServerError;
pub use replica::{PROTOCOLS, Protocol};
pub use serve::serve;
pub use store::Store;
