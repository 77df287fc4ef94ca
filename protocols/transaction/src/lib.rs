//! Transactions over a sharded store or one local engine. The same code runs simulated and real.
//!
//! ```text
//!                                   ┌─▶ ClusterLink ─▶ Session ─▶ Transport ─▶ scheduler, data groups
//! Transaction ─▶ Database ─▶ Link ──┤
//!                   │               └─▶ LocalLink ─▶ Engine
//!                   ▼
//!              Environment
//! ```
//!
//! The protocol is Percolator, and [`protocols::percolator`] is its servers' side. A [`Database`] runs on one thread.
//! Its [`Environment`] supplies the clock and the tasks, and its [`Link`] reaches the data.
//!
//! ```
//! use std::time::Duration;
//! use seedbed_transaction::{Database, Error, Order, Span};
//!
//! /// Removes the largest key, and returns whether there was one.
//! async fn pop(database: &Database) -> Result<bool, Error> {
//!     loop {
//!         let mut transaction = database.begin(database.now() + Duration::from_secs(5)).await?;
//!         let last = transaction.scan(&Span::all(), Order::Descending, 1).await?.pop();
//!         let Some((key, _)) = last else { return Ok(false) };
//!         transaction.delete(key)?;
//!         match transaction.commit().await {
//!             Err(Error::Conflict) => continue,
//!             ended => return ended.map(|()| true),
//!         }
//!     }
//! }
//! ```
//!
//! # Isolation
//!
//! A transaction reads one snapshot and its own writes. At [`Isolation::Serializable`] the reads of a writing
//! transaction must still hold when it commits. It locks the keys that it read with [`Transaction::get`]. It validates
//! the spans that it scanned, so a key that appears in one (a *phantom*) is a conflict too.
//!
//! # Size
//!
//! Writes stay in memory until the commit. A large commit locks its primary first, and then the other keys in waves of
//! bounded requests. [`Error::TooLarge`] states the limits.
//!
//! # Maintenance
//!
//! The owner of a store calls [`Database::collect_garbage`] and [`Database::finish_move`] from time to time. If
//! the replicas are placed, it calls [`Database::split_regions`] instead of the latter.
//!
//! Reading order: `transaction.rs`, `commit.rs`, `database.rs`, `locks.rs`, then `link.rs` or `local.rs`. Calls to
//! `bugs::` are planted bugs, which a reader can skip.

mod bugs;
mod commit;
mod database;
mod environment;
mod error;
mod link;
mod local;
mod locks;
mod maintenance;
mod metadata;
mod options;
mod promise;
mod read_ahead;
mod repeats;
mod scan;
mod session;
mod splits;
mod transaction;
mod waves;

pub use contract::Order;
pub use contract::region::Span;
pub use database::Database;
pub use environment::{Environment, Event, LocalBoxFuture, Transport};
pub use error::{Error, RequestTimeout};
pub use link::{ClusterLink, Link};
pub use local::LocalLink;
pub use options::{CommitMode, Isolation, Options};
pub use protocols::percolator::{Field, RowFilter};
pub use scan::FilteredPage;
pub use session::{FinishedRequest, Session};
pub use transaction::Transaction;
