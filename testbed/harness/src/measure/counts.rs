//! The counters of a run.

use std::time::Duration;

use contract::Control;
use serde::{Deserialize, Serialize};

/// Counters of replica activity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    /// Times that a node became leader.
    pub elections: u64,
    /// Times that leadership moved to a different node.
    pub leader_changes: u64,
    /// Entries applied, over all nodes.
    pub entries_applied: u64,
    /// Snapshots installed.
    pub snapshots_installed: u64,
    /// Times that another node became leader while a client waited for a write.
    pub leader_changes_with_write_in_flight: u64,
    /// Times that a node became leader while another live node still acted as leader.
    pub two_leaders_at_once: u64,
    /// Log truncations.
    pub logs_truncated: u64,
    /// Completed membership changes.
    pub reconfigurations: u64,
    /// Completed leadership transfers.
    pub transfers: u64,
    /// Messages that servers sent to each other.
    pub peer_messages: u64,
    /// Bytes of these on the wire.
    pub peer_bytes: u64,
    /// Bytes of the largest snapshot that was received.
    pub snapshot_bytes: u64,
    /// The total time without a live leader, up to the latest election.
    /// A leader that is cut off counts as live until it steps down.
    pub leaderless: Duration,
    /// The longest such period after the first election.
    pub longest_leaderless: Duration,
}

impl Seen {
    /// Counts a completed operator request.
    pub fn count_done(&mut self, control: &Control) {
        match control {
            Control::Reconfigure { .. } => self.reconfigurations += 1,
            Control::Transfer { .. } => self.transfers += 1,
            Control::Campaign | Control::Compact => {}
        }
    }

    /// Combines the counters of two groups.
    pub fn merge(self, other: Self) -> Self {
        Self {
            elections: self.elections + other.elections,
            leader_changes: self.leader_changes + other.leader_changes,
            entries_applied: self.entries_applied + other.entries_applied,
            snapshots_installed: self.snapshots_installed + other.snapshots_installed,
            leader_changes_with_write_in_flight: self.leader_changes_with_write_in_flight
                + other.leader_changes_with_write_in_flight,
            two_leaders_at_once: self.two_leaders_at_once + other.two_leaders_at_once,
            logs_truncated: self.logs_truncated + other.logs_truncated,
            reconfigurations: self.reconfigurations + other.reconfigurations,
            transfers: self.transfers + other.transfers,
            peer_messages: self.peer_messages + other.peer_messages,
            peer_bytes: self.peer_bytes + other.peer_bytes,
            snapshot_bytes: self.snapshot_bytes.max(other.snapshot_bytes),
            leaderless: self.leaderless.max(other.leaderless),
            longest_leaderless: self.longest_leaderless.max(other.longest_leaderless),
        }
    }
}

/// Operations by how they ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operations {
    /// Sent by clients.
    pub invoked: u64,
    /// Invoked and answered.
    pub answered: u64,
    /// Given up: they may have taken effect, or still may.
    pub unknown: u64,
    /// Still in flight when the run ended.
    pub open: u64,
    /// Invoked after the faults ended, and answered.
    pub answered_in_quiet: u64,
}

/// Counters of transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionCounts {
    /// Took effect.
    pub committed: u64,
    /// Took no effect.
    pub aborted: u64,
    /// Write conflicts that caused an abort, or a retry within a transaction.
    pub conflicts: u64,
    /// Requests that clients sent, including retries.
    pub requests: u64,
    /// Times that a transaction met another's lock.
    pub locks_met: u64,
    /// Keys on which a client resolved another transaction's lock.
    pub locks_resolved: u64,
    /// Requests that reached a data group which did not hold the region.
    pub misdirected: u64,
    /// Regions moved between groups.
    pub regions_moved: u64,
    /// Regions that were split because they had become large.
    pub regions_split: u64,
    /// Garbage collections that reached every data group.
    pub collections: u64,
    /// Clients that went away in the middle of a commit.
    pub clients_gone: u64,
    /// Cases of write skew that the history shows.
    pub write_skews: u64,
}

/// Outages as clients saw them. A service is *unavailable* while operations are in flight and none is answered for twice
/// the time that slow but healthy operations take. The whole period then counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// The longest outage.
    pub longest: Duration,
    /// The sum of all outages.
    pub total: Duration,
}

impl Availability {
    /// Only a longer wait without any answer counts as an outage.
    pub const OUTAGE_MIN: Duration = Duration::from_millis(100);
}

/// Storage counters, summed over all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Storage {
    /// Flushes of the journals, each for a group of writes.
    pub journal_flushes: u64,
    /// Records in the journals.
    pub journal_records: u64,
    /// Memtables written out.
    pub engine_flushes: u64,
    /// Compactions.
    pub engine_compactions: u64,
}

/// Counts of requests to servers that are cut off from a majority.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MinorityCounts {
    /// Requests that reached such a server.
    pub asked: u64,
    /// Requests among these that the server answered before the partition was over.
    pub answered: u64,
}

/// How often locks were taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LockAcquisitionCounts {
    /// Times that a client acquired a lock.
    pub(crate) taken: u64,
    /// Of these, times that another client already held it.
    pub(crate) shared: u64,
}

/// The results of compare-and-sets, as clients saw them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CompareAndSetCounts {
    /// How many succeeded.
    pub(crate) done: u64,
    /// How many found an unexpected value.
    pub(crate) refused: u64,
}
