//! Runs that continue from a snapshot of their start-up. **A snapshot changes no result.**
//!
//! ```text
//! a search's threads ─ start-up ─→ server ─ fork ─→ template ─ fork ─→ branch
//!          ↑ └────────── run and reading ──────────────↗                  │
//!          └────────────────────────────── facts ─────────────────────────┘
//! ```
//!
//! Only a process with one thread may fork. So a search starts its own program again as the *server*. The server
//! rehearses each set-up once, and forks a *template* for each start-up. A template starts its services and
//! [freezes](process::template) them. It then forks a *branch* for each run.
//!
//! A whole result cannot leave its process. So each request has a *reading*, which tells the branch what facts the
//! search needs.
//!
//! Each of these processes ends when its channel closes. A run without an answer is made again by its search, from the
//! start.

mod channel;
mod pool;
mod server;

pub use self::pool::Snapshots;
pub use self::server::{is_snapshot_server, serve_snapshots};
