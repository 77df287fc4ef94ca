//! Clients of a sharded store. Transactions follow Percolator (Peng and Dabek, OSDI 2010), with TiKV's extensions.
//!
//! ```text
//!  programs ─▶ client ─▶ Transaction ─▶ Database ─▶ AsyncSession ─▶ Session ─▶ data groups, scheduler
//!                │         two phases   ▲ regions,    tasks            requests that
//!                ▼                      │ locks of    that             are sent again
//!             Records       operators ──┘ others      wait
//! ```
//!
//! In a run with a `[transactions]` table, group 0 is the scheduler, which holds the timestamp oracle and the region
//! map. The others are data groups. On a server (`node/src/server.rs`), each group has its own host, engine and
//! streams. The groups share the journal, so their writes are flushed together. Their heartbeats and the replies are
//! coalesced into one packet per peer (`node/src/coalesce.rs`).
//!
//! # The path of a transaction
//!
//! 1. A client (`client.rs`) gets a timestamp from the scheduler. It reads at that timestamp from the
//!    data groups that its cached map names (`database.rs`), through its session (`link.rs`). If a group lacks that
//!    version of the region, the client refreshes the map.
//! 2. The client locks its written keys in all groups at once, gets a second timestamp and commits the primary key. The
//!    other keys follow in the background. `commit.rs` has this and the other commit modes.
//! 3. A client that meets a lock checks the primary, and resolves the lock if its transaction has ended.
//! 4. Clients record transactions beside operations (`run::records`), and the run passes them to `checker::isolation`.
//!    Account totals, the order of timestamps and leftover locks are checked separately.
//!
//! # Maintenance
//!
//! Operators (`operator.rs`) do the maintenance, each with its own session. Movers (`mover.rs`) reassign regions at
//! random or to balance data (`balance.rs`), and copy the data with three idempotent requests. `collect.rs` drops old
//! versions.
//!
//! Each group's service also reports periodically (`Service::report`), and the server acts on the answer
//! (`Service::advice`). The host does not interpret either. The scheduler thus learns the live servers, the leaders and
//! the groups' sizes, and transfers leadership until it is spread evenly.
//!
//! # Retries and failover
//!
//! Any request may be retried or duplicated. The transaction's timestamps make it idempotent, so groups keep no
//! sessions. Every replica evaluates a request when it applies it, so no service has state in memory that a new leader
//! would miss.
//!
//! `bugs.rs` holds the planted bugs of clients and operators.

mod balance;
mod bugs;
pub(crate) mod client;
mod collect;
mod commit;
mod database;
mod link;
mod mover;
pub(crate) mod operator;

pub(crate) use database::StoreMetadata;
pub(crate) use link::AsyncSession;
