//! Reads a [`Report`] back from its JSON.
//!
//! A released type gains no field, so these lists of fields cannot drift. The compiler also checks them.

use std::time::Duration;

use contract::{Bug, NodeId, Seed, Time};
use serde::{Deserialize, Deserializer};
use sim::{Digest, WorldStats};

use crate::plan::Limits;
use crate::report::{
    Availability, Extent, Fired, Latency, Operations, Report, Storage, TransactionCounts, Verdict,
};
use crate::watch::Seen;

/// For `#[serde(deserialize_with)]`.
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Report, D::Error> {
    ReportFields::deserialize(deserializer)
}

#[derive(Deserialize)]
#[serde(remote = "Report")]
struct ReportFields {
    scenario: String,
    seed: Seed,
    bug: Option<Bug>,
    verdict: Verdict,
    digest: Digest,
    simulated: Time,
    world: WorldStats,
    #[serde(with = "SeenFields")]
    seen: Seen,
    operations: Operations,
    latency: Latency,
    availability: Availability,
    storage: Storage,
    #[serde(default, deserialize_with = "some_transactions")]
    transactions: Option<TransactionCounts>,
    fired: Vec<Fired>,
    #[serde(with = "ExtentFields")]
    extent: Extent,
}

#[derive(Deserialize)]
#[serde(remote = "Seen")]
struct SeenFields {
    elections: u64,
    leader_changes: u64,
    entries_applied: u64,
    snapshots_installed: u64,
    leader_changes_with_write_in_flight: u64,
    two_leaders_at_once: u64,
    logs_truncated: u64,
    reconfigurations: u64,
    transfers: u64,
    peer_messages: u64,
    peer_bytes: u64,
    snapshot_bytes: u64,
    leaderless: Duration,
    longest_leaderless: Duration,
}

#[derive(Deserialize)]
#[serde(remote = "TransactionCounts")]
struct TransactionFields {
    committed: u64,
    aborted: u64,
    conflicts: u64,
    requests: u64,
    locks_met: u64,
    locks_resolved: u64,
    misdirected: u64,
    regions_moved: u64,
    regions_split: u64,
    collections: u64,
    clients_gone: u64,
    write_skews: u64,
}

/// A report without transactions omits their field.
fn some_transactions<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<TransactionCounts>, D::Error> {
    TransactionFields::deserialize(deserializer).map(Some)
}

#[derive(Deserialize)]
#[serde(remote = "Extent")]
struct ExtentFields {
    limits: Limits,
    withheld: u64,
    damaged: Vec<NodeId>,
    reboots: u64,
}
