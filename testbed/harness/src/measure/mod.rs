//! The measures of a run, and a scenario's expectations about them.
//!
//! A *counter* is measured over a window of simulated time, a *gauge* at its end. An expectation names a
//! measure, or the quotient of two, and compares it with a number: `answered == 0`,
//! `peer-messages / answered <= 12`.

pub(crate) mod counts;
mod timings;
mod window;
pub(crate) mod words;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use contract::{EngineStats, Time};
use serde::{Deserialize, Serialize};
use sim::{DiskActivity, WorldStats};

pub use self::counts::MinorityCounts;
use self::counts::{
    CompareAndSetCounts, LockAcquisitionCounts, Operations, Seen, Storage, TransactionCounts,
};
pub(crate) use self::timings::TimingLog;
use self::window::WINDOW_MEASURES;
pub(crate) use self::window::{Window, percentile};
use self::words::{Compare, NoPredicate, words};
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::{Measure, Moment};

/// The state of the live nodes at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Gauges {
    /// How many of them lead.
    pub leaders: u64,
    /// The largest difference in groups led, between a leader and a node that could replace it.
    pub leaders_apart: u64,
    /// The latest epoch that one of them knows.
    pub epoch: u64,
    /// How many applied entries the slowest node is behind the fastest.
    pub lag: u64,
    /// How many entries the longest log holds.
    pub log_entries: u64,
    /// How many nodes vote, as the leader knows it.
    pub voters: u64,
}

/// The storage engines of all nodes together.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct EngineActivity {
    /// Their counters.
    pub stats: EngineStats,
    /// Writes that waited for overdue maintenance.
    pub write_stalls: u64,
    /// The size of their files on the node that has the most.
    pub file_bytes: u64,
    /// The files of the node that has the most, with its journal.
    pub files: u64,
    /// The size of the keys and values that one node holds.
    pub live_bytes: u64,
}

/// The replicas that a scheduler has placed.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct PlacementCensus {
    /// The groups, with the scheduler's.
    pub groups: u64,
    /// The replicas deleted so far.
    pub deleted: u64,
    /// The groups with fewer live voters than at their start.
    pub under_replicated: u64,
    /// The deleted replicas whose files are still on a live server.
    pub strays: u64,
    /// The difference in replicas between the fullest live server and the emptiest.
    pub apart: u64,
}

/// The measurements at one moment. All except the gauges are monotonic.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Sample {
    /// The simulated time.
    pub at: Time,
    /// Counters of the world.
    pub world: WorldStats,
    /// Counters of replicas.
    pub seen: Seen,
    /// Counters of operations.
    pub operations: Operations,
    /// Counters of storage.
    pub storage: Storage,
    /// Counters of transactions.
    pub transactions: TransactionCounts,
    /// The gauges.
    pub gauges: Gauges,
    /// Requests to servers that were cut off from a majority.
    pub minority: MinorityCounts,
    /// The storage engines.
    pub engines: EngineActivity,
    /// The longest time so far from a node's restart until it had applied all entries from before.
    pub catch_up: Duration,
    /// The leadership transfers that a leader has refused or given up.
    pub failed_transfers: u64,
    /// All zero unless a scheduler places the replicas.
    pub placement: PlacementCensus,
    /// Whether the wire sizes of a protocol's messages leave out their content.
    pub has_false_sizes: bool,
    /// The indexes that SQL clients have built.
    pub(crate) index_builds: u64,
    /// Further counters of the disks.
    pub(crate) disks: DiskActivity,
    /// How many operations have ended.
    pub(crate) ended: usize,
    /// The start of the present wait for an answer, if it may become an outage.
    pub(crate) waiting_since: Option<Time>,
    /// The number of the first group's leader, or 0 if it has none.
    pub(crate) leader: u64,
    /// The results of compare-and-sets.
    pub(crate) swaps: CompareAndSetCounts,
    /// How often locks were taken.
    pub(crate) locks: LockAcquisitionCounts,
    /// The total file size on the fullest disk.
    pub(crate) disk_bytes: u64,
}

/// A named number of a [`Sample`].
pub(crate) struct MetricDefinition {
    pub(crate) name: &'static str,
    about: &'static str,
    pub(crate) is_gauge: bool,
    pub(crate) of: fn(&Sample) -> u64,
}

impl MetricDefinition {
    fn between(&self, from: &Sample, until: &Sample) -> u64 {
        // An engine's counters start again when a snapshot replaces it.
        (self.of)(until).saturating_sub(if self.is_gauge { 0 } else { (self.of)(from) })
    }
}

/// Defines both tables from one list. The measures after `later:` use fields that the released [`Moment`] lacks.
macro_rules! measures {
    (
        $($gauge:literal $name:literal $about:literal |$sample:ident| $of:expr;)*
        later: $($later_gauge:literal $later_name:literal $later_about:literal |$later_sample:ident| $later_of:expr;)*
    ) => {
        /// All measures. The first ones are those of [`MEASURES`].
        pub(crate) const SAMPLE_MEASURES: &[MetricDefinition] = &[
            $(MetricDefinition { name: $name, about: $about, is_gauge: $gauge, of: |$sample| $of },)*
            $(MetricDefinition { name: $later_name, about: $later_about, is_gauge: $later_gauge, of: |$later_sample| $later_of },)*
        ];

        /// The measures that a [`Moment`] provides. [`described`] lists all measures.
        #[expect(deprecated, reason = "it lists the released measures")]
        pub const MEASURES: &[Measure] = &[$(Measure { name: $name, about: $about, is_gauge: $gauge, of: |$sample| $of }),*];
    };
}

measures! {
    false "invoked" "operations that clients sent" |s| s.operations.invoked;
    false "answered" "operations that were answered" |s| s.operations.answered;
    false "unknown" "operations with an unknown outcome" |s| s.operations.unknown;
    false "elections" "times that a node became leader" |s| s.seen.elections;
    false "leader-changes" "times that leadership moved to a different node" |s| s.seen.leader_changes;
    false "leaderless-ms" "milliseconds without a live leader" |s| s.seen.leaderless.as_millis() as u64;
    false "peer-messages" "messages that servers sent to each other" |s| s.seen.peer_messages;
    false "peer-bytes" "bytes that servers sent to each other" |s| s.seen.peer_bytes;
    false "entries-applied" "entries that services applied, over all nodes" |s| s.seen.entries_applied;
    false "logs-truncated" "log truncations" |s| s.seen.logs_truncated;
    false "snapshots-installed" "snapshots that replaced a node's state" |s| s.seen.snapshots_installed;
    false "reconfigurations" "completed membership changes" |s| s.seen.reconfigurations;
    false "transfers" "completed leadership transfers" |s| s.seen.transfers;
    false "journal-flushes" "flushes of journals" |s| s.storage.journal_flushes;
    false "disk-flushes" "flushes of files and directories" |s| s.world.disk_flushes;
    false "crashes" "power losses of nodes" |s| s.world.crashes;
    false "kills" "process kills" |s| s.world.kills;
    false "messages-lost" "messages that the network lost" |s| s.world.messages_lost;
    false "committed" "transactions that took effect" |s| s.transactions.committed;
    false "aborted" "transactions that took no effect" |s| s.transactions.aborted;
    false "conflicts" "write conflicts between transactions" |s| s.transactions.conflicts;
    false "locks-resolved" "locks resolved by another transaction" |s| s.transactions.locks_resolved;
    false "regions-moved" "regions moved to another group" |s| s.transactions.regions_moved;
    false "regions-split" "regions split because of their size" |s| s.transactions.regions_split;
    false "collections" "garbage collections that reached every shard" |s| s.transactions.collections;
    false "misdirected" "requests to shards that did not hold the region" |s| s.transactions.misdirected;
    false "clients-gone" "clients that went away in the middle of a commit" |s| s.transactions.clients_gone;
    true "leaders" "live nodes that act as leader" |s| s.gauges.leaders;
    true "leaders-apart" "groups that a leader leads beyond a node that could replace it" |s| s.gauges.leaders_apart;
    true "epoch" "the latest term, ballot or epoch" |s| s.gauges.epoch;
    true "lag" "entries by which the slowest node is behind the fastest" |s| s.gauges.lag;
    true "log-entries" "entries in the longest log" |s| s.gauges.log_entries;
    true "snapshot-bytes" "bytes of the largest snapshot received" |s| s.seen.snapshot_bytes;
    true "voters" "nodes that vote" |s| s.gauges.voters;
    later:
    false "minority-asked" "requests that reached a server cut off from a majority" |s| s.minority.asked;
    false "minority-answered" "requests that a server received and answered while cut off from a majority" |s| s.minority.answered;
    true "leader" "the leader's node number, or 0 if there is none" |s| s.leader;
    false "swapped" "compare-and-sets that returned success" |s| s.swaps.done;
    false "refused" "compare-and-sets that found an unexpected value" |s| s.swaps.refused;
    false "locks-taken" "times that a client of the workload `lock` took a lock" |s| s.locks.taken;
    false "locks-shared" "times that a client took a lock that another still held" |s| s.locks.shared;
    true "disk-bytes" "bytes of all files on the fullest disk" |s| s.disk_bytes;
    false "disk-reads" "reads that missed the page cache" |s| s.world.disk_reads;
    false "disk-bytes-read" "bytes read from disks" |s| s.world.disk_bytes_read;
    false "disk-bytes-written" "bytes written to disks" |s| s.world.disk_bytes_written;
    false "seeks" "movements of the arms of hard disks" |s| s.disks.seeks;
    false "page-cache-hits" "reads that the page cache served" |s| s.disks.page_cache_hits;
    false "engine-cache-hits" "blocks or pages found in an engine's cache" |s| s.engines.stats.cache_hits;
    false "engine-cache-misses" "blocks or pages that an engine had to read" |s| s.engines.stats.cache_misses;
    false "data-bytes-written" "bytes of keys and values that the engines of all nodes received"
        |s| s.engines.stats.bytes_written_by_callers;
    true "data-bytes" "bytes of the live keys and values of one node" |s| s.engines.live_bytes;
    false "write-stalls" "writes that waited for an engine's overdue maintenance" |s| s.engines.write_stalls;
    true "catch-up-ms" "longest time from a restart until the node had applied all earlier entries, in milliseconds"
        |s| s.catch_up.as_millis() as u64;
    true "longest-leaderless-ms" "longest time without a leader after the first election, in milliseconds"
        |s| s.seen.longest_leaderless.as_millis() as u64;
    false "requests" "requests that clients of transactions sent, with retries" |s| s.transactions.requests;
    false "locks-met" "times that a transaction met another's lock" |s| s.transactions.locks_met;
    true "groups" "groups that the scheduler has placed, with its own" |s| s.placement.groups;
    false "replicas-deleted" "replicas that servers deleted after a move" |s| s.placement.deleted;
    true "under-replicated" "placed groups with fewer than three live voters" |s| s.placement.under_replicated;
    true "stray-replicas" "deleted replicas whose files are still on a live server" |s| s.placement.strays;
    true "replicas-apart" "replicas that the fullest live server has beyond the emptiest" |s| s.placement.apart;
    false "index-builds" "indexes that clients of the workload `index` built" |s| s.index_builds;
    true "disk-files" "files of the built-in server that has the most" |s| s.engines.files;
    false "write-skews" "write skews in the whole history; they count at the end of the run" |s| s.transactions.write_skews;
    false "transfers-failed" "leadership transfers that a built-in leader refused or gave up" |s| s.failed_transfers;
}

/// Returns the name and the one-line description of every measure.
pub fn described() -> impl Iterator<Item = (&'static str, &'static str)> + Clone {
    let of_windows = WINDOW_MEASURES.iter().map(|measure| (measure.name, measure.about));
    SAMPLE_MEASURES.iter().map(|measure| (measure.name, measure.about)).chain(of_windows)
}

/// Returns a measure's value between two samples.
pub(crate) fn between(name: &str, from: &Sample, until: &Sample) -> u64 {
    let measure = SAMPLE_MEASURES.iter().find(|measure| measure.name == name);
    measure.expect("the measure should be a counter or a gauge").between(from, until)
}

/// A comparison of a measure, or of the quotient of two, with a number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Claim {
    measure: String,
    per: Option<String>,
    compare: Compare,
    number: f64,
}

impl Claim {
    /// Returns whether the claim holds in a window, and the measured value.
    pub(crate) fn judge_window(&self, window: &Window<'_>) -> (bool, f64) {
        let value = |name: &str| window.value(name).expect("the name was validated during parsing");
        let value = match &self.per {
            None => value(&self.measure),
            Some(per) => value(&self.measure) / value(per),
        };
        (self.compare.holds(&value, &self.number), value)
    }

    /// The measure or the quotient, as text.
    pub fn subject(&self) -> String {
        self.per.as_ref().map_or_else(|| self.measure.clone(), |per| format!("{} / {per}", self.measure))
    }
}

impl fmt::Display for Claim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.subject(), self.compare, self.number)
    }
}

impl FromStr for Claim {
    type Err = NoPredicate;

    fn from_str(text: &str) -> Result<Self, NoPredicate> {
        let words = words(text)?;
        let measure = |name: &str| {
            let known = described().find(|(known, _)| *known == name).map(|(known, _)| known.to_owned());
            known.ok_or_else(|| NoPredicate {
                what: format!("unknown measure `{name}`"),
                word: Some(name.to_owned()),
            })
        };
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let (names, sign, number) = match words[..] {
            [one, sign, number] => ((one, None), sign, number),
            [one, "/", other, sign, number] => ((one, Some(other)), sign, number),
            _ => {
                let what = "expected a measure, a comparison and a number".to_owned();
                return Err(NoPredicate { what, word: None });
            }
        };
        let refuse = |word: &str, wanted: &str| NoPredicate {
            what: format!("found `{word}` where {wanted} was expected"),
            word: None,
        };
        Ok(Self {
            measure: measure(names.0)?,
            per: names.1.map(measure).transpose()?,
            compare: Compare::named(sign).ok_or_else(|| refuse(sign, "a comparison"))?,
            number: number.parse().map_err(|_| refuse(number, "a number"))?,
        })
    }
}

impl From<Claim> for String {
    fn from(claim: Claim) -> Self {
        claim.to_string()
    }
}

impl TryFrom<String> for Claim {
    type Error = NoPredicate;

    fn try_from(text: String) -> Result<Self, NoPredicate> {
        text.parse()
    }
}

/// Something that a scenario expects of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Expectation {
    /// Its name.
    pub name: String,
    /// The claim that must hold.
    pub that: Claim,
    /// The start of the measured window.
    pub from: Time,
    /// The end of the window.
    pub until: Time,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metric_comparisons_round_trip_and_invalid_ones_give_parse_errors() {
        for text in ["answered == 0", "peer-messages / answered <= 12.5", "leaders > 0"] {
            let claim: Claim = text.parse().expect(text);
            assert_eq!(claim.to_string(), text);
        }
        let error = |text: &str| text.parse::<Claim>().expect_err(text).to_string();
        assert_eq!(error("anwsered == 0"), "unknown measure `anwsered`");
        assert_eq!(error("answered"), "expected a measure, a comparison and a number");
        assert_eq!(error("answered == many"), "found `many` where a number was expected");
    }

    #[expect(deprecated, reason = "it tests the released type")]
    #[test]
    fn counters_are_measured_as_deltas_and_gauges_as_final_values() {
        let at = |answered, leaders| Moment {
            operations: Operations { answered, ..Operations::default() },
            gauges: Gauges { leaders, ..Gauges::default() },
            ..Moment::default()
        };
        let judge = |text: &str| text.parse::<Claim>().expect(text).judge(&at(10, 1), &at(14, 2));
        assert_eq!(judge("answered == 4"), (true, 4.0));
        assert_eq!(judge("leaders == 1"), (false, 2.0));
        assert_eq!(judge("answered / leaders <= 2"), (true, 2.0));
    }
}
