//! A sweep on many machines that share one folder. `docs/reference/formats.md` describes the files.
//!
//! [`ShardedSweep::create`] divides the seeds into shards. A [`ShardWriter`] publishes the run records of one shard
//! atomically. [`ShardedSweep::merge`] adds up the shards.
//!
//! - A shard is done exactly if its file is whole. There is no other state, so any process may die at any time.
//! - Running a shard twice is harmless. The two digests are compared.

mod file;
mod merge;
mod plan;

pub use file::{DigestConflict, ShardSummary, ShardWriter};
pub use merge::ShardStatus;
pub use plan::ShardedSweep;

/// The version of the files.
pub(super) const FORMAT: u32 = 1;
