//! Clients and operators of a sharded store, on the library `seedbed-transaction`.
//!
//! ```text
//!  programs ─▶ client ─▶ Transaction ─▶ Database ─▶ ClusterLink ─▶ SimTransport ─▶ data groups, scheduler
//!                │                      ▲
//!                ▼                      │
//!             Records       operators ──┘
//! ```
//!
//! In a run with a `[transactions]` table, group 0 is the scheduler, which holds the timestamp oracle and the region
//! map. The others are data groups. On a server (`node/src/server/`), each group has its own host, engine and
//! streams. The groups share the journal, so their writes are flushed together. Their heartbeats and the replies are
//! coalesced into one packet per peer (`node/src/coalesce.rs`).
//!
//! `store.rs` gives the library its environment. Clients (`client.rs`) record transactions beside operations
//! (`harness::records`), and the run passes them to `checker::isolation`. Account totals, the order of timestamps and
//! leftover locks (`audit.rs`) are checked separately. `monitor.rs` checks the stored state.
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
//! would miss. `lost_answers.rs` provokes such repeats.
//!
//! `bugs.rs` holds the planted bugs of operators.

mod audit;
mod balance;
mod bugs;
pub(crate) mod client;
mod collect;
mod lost_answers;
pub(crate) mod monitor;
mod mover;
pub(crate) mod operator;
pub(crate) mod store;

pub(crate) use store::StoreMetadata;
