//! Tests the judges against brute-force definitions, against each other, and on fixed cases.
//!
//! To run mutation testing on one file (each mutant takes minutes to build):
//!
//! ```text
//! CARGO_PROFILE_DEV_DEBUG=0 VIOLATIONS=60 STREAM_HISTORIES=1500 cargo mutants -p seedbed-checker \
//!     -f checker/src/register/zones.rs --baseline=skip --timeout 120 -o "$(mktemp -d)" -- --lib --tests
//! ```
//!
//! Surviving mutants show these gaps. They ran against a reduced suite, so the full one may close some:
//!
//! - hash collisions, limits too large to reach, and shortcuts that only save time or memory;
//! - reasons that involve scan ranges, decides of unknown outcome, or over four register operations of one kind;
//! - cores whose search runs out of steps, and windows in which the initial value was observed;
//! - cycles among more than twelve transactions, and transactions with equal times;
//! - EDN values that are pairs by accident, and how a return without a value is written;
//! - weak consistency with many concurrent unknown outcomes, or with several contradictions;
//! - the order and helpers that a search picks, and the counts that a stream reports.

mod agreement;
mod budgets;
mod database;
mod explanations;
mod foreign;
mod formats;
mod isolation;
mod jepsen_logs;
mod known;
mod mutations;
mod objects;
mod orders;
mod reasons;
mod registers;
mod rules;
mod small_histories;
mod stream;
mod transactions;
mod weak;
mod weak_oracles;
mod workloads;
mod write_orders;

// These tests allocate heavily, and run faster on the binary's allocator.
use allocator as _;
