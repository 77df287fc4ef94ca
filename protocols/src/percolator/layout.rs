//! The layout of a data group's state in the store.
//!
//! | Family | Key | Value |
//! |---|---|---|
//! | 0 | `h` | postcard: [`SpanTable`](super::span_table::SpanTable) |
//! | 0 | `m` | postcard: [`GroupClocks`] |
//! | 0 | `g` | postcard: the progress of garbage collection |
//! | 1, data | the user's key and when the transaction began, as [`version_key`] | the value |
//! | 2, locks | the user's key | postcard: [`Lock`] |
//! | 3, writes | the user's key and the commit timestamp, or a rollback's start timestamp | kind, then postcard: the rest of [`WriteRecord`] |
//!
//! Family 0 is shared with the host, whose keys begin with a zero byte. A write record is an [`mvcc`](crate::mvcc)
//! version whose content points to the value. Kinds above those of values are marks, which readers skip.

use contract::{Bytes, Family, Time};
use serde::{Deserialize, Serialize};

use crate::mvcc::{self, Timestamp, behind, version_key};

use super::op::Span;

/// Values, at the timestamps at which their transactions began.
pub(super) const DATA: Family = Family(1);
/// Locks, by key.
pub(super) const LOCKS: Family = Family(2);
/// Write records, at the timestamps at which their transactions committed.
pub(super) const WRITES: Family = Family(3);

/// How many families there are, the host's among them.
pub(super) const FAMILIES: u8 = 4;

pub(super) const SPAN_TABLE_KEY: &[u8] = b"h";
pub(super) const CLOCKS_KEY: &[u8] = b"m";
pub(super) const GARBAGE_KEY: &[u8] = b"g";

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    // Most values fit, so the vector need not grow.
    postcard::to_extend(value, Vec::with_capacity(48)).expect("encoding to a Vec cannot fail")
}

pub(super) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8], what: &str) -> T {
    postcard::from_bytes(bytes).unwrap_or_else(|error| panic!("failed to decode {what}: {error}"))
}

/// A data group's clock and timestamps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GroupClocks {
    /// The data group's clock, in microseconds. It advances with proposal times and never goes back, whatever the
    /// leaders' clocks do.
    pub(super) clock: u64,
    /// When the last command was proposed by its leader's clock, in microseconds.
    pub(super) proposed: u64,
    /// The highest timestamp of a noted read.
    pub(super) noted: Timestamp,
    /// Transactions that began before it are over.
    pub(super) safepoint: Timestamp,
}

impl GroupClocks {
    /// Advances the clock by the time since the previous proposal. If a leader's clock jumps back or a new leader's
    /// lags, the clock pauses for one command only. Waiting for the leader's clock to catch up would make locks expire
    /// late.
    pub(super) fn advance_to(self, proposed: Time) -> Self {
        let proposed = proposed.0 / 1000;
        let passed = proposed.saturating_sub(self.proposed);
        Self { clock: self.clock.saturating_add(passed), proposed, ..self }
    }

    /// Merges another data group's clock and timestamps.
    pub(super) fn join(self, other: Self) -> Self {
        Self {
            clock: self.clock.max(other.clock),
            proposed: self.proposed,
            noted: self.noted.max(other.noted),
            safepoint: self.safepoint.max(other.safepoint),
        }
    }
}

/// The write that a lock becomes on commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum LockKind {
    Put,
    Delete,
    /// No change: the lock only excludes other writers.
    Lock,
    /// Not written yet: a pessimistic transaction keeps others out until it prewrites.
    Pessimistic,
}

/// A lock on a key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lock {
    pub(super) kind: LockKind,
    /// The primary key, whose lock decides the outcome.
    pub(super) primary: Bytes,
    /// The transaction's start timestamp.
    pub(super) start: Timestamp,
    /// When the lock expires, in microseconds by [`GroupClocks::clock`].
    pub(super) expires: u64,
    /// The timestamp of the pessimistic lock, or zero.
    pub(super) for_update: Timestamp,
    /// It commits no earlier than this. Readers below need not wait.
    pub(super) min_commit: Timestamp,
    /// The transaction's other keys, if this is an async commit's primary.
    pub(super) secondaries: Option<Vec<Bytes>>,
}

impl Lock {
    pub(super) fn is_prewritten(&self) -> bool {
        self.kind != LockKind::Pessimistic
    }

    pub(super) fn encoded(&self) -> Vec<u8> {
        assert!(self.min_commit > self.start, "a lock's minimum commit timestamp must be after its start");
        assert!(
            self.is_prewritten() || self.secondaries.is_none(),
            "a pessimistic lock cannot list secondaries"
        );
        encode(self)
    }
}

/// The outcome that a write record stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WriteKind {
    Put,
    Delete,
    /// The transaction changed nothing, but conflicts with other writers.
    Lock,
    /// The transaction was rolled back.
    Rollback {
        /// The record is the only thing that keeps the transaction from coming back.
        protected: bool,
    },
}

/// A write record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WriteRecord {
    pub(super) kind: WriteKind,
    /// The transaction's start timestamp.
    pub(super) start: Timestamp,
    /// Whether a transaction that started at this commit timestamp was rolled back. Its record would have the same key.
    pub(super) overlaps_rollback: bool,
}

const LOCK: u8 = 2;
const ROLLBACK: u8 = 3;
const PROTECTED_ROLLBACK: u8 = 4;

impl WriteRecord {
    pub(super) fn is_rollback(&self) -> bool {
        matches!(self.kind, WriteKind::Rollback { .. })
    }

    pub(super) fn encoded(&self) -> Vec<u8> {
        assert!(
            !(self.is_rollback() && self.overlaps_rollback),
            "only a commit record may have the `overlaps_rollback` flag"
        );
        let kind = match self.kind {
            WriteKind::Delete => mvcc::DELETED,
            WriteKind::Put => mvcc::PUT,
            WriteKind::Lock => LOCK,
            WriteKind::Rollback { protected: false } => ROLLBACK,
            WriteKind::Rollback { protected: true } => PROTECTED_ROLLBACK,
        };
        let mut bytes = vec![kind];
        bytes.extend(encode(&(self.start, self.overlaps_rollback)));
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Self {
        let (kind, rest) = bytes.split_first().expect("a write record starts with a kind byte");
        let kind = match *kind {
            mvcc::DELETED => WriteKind::Delete,
            mvcc::PUT => WriteKind::Put,
            LOCK => WriteKind::Lock,
            ROLLBACK => WriteKind::Rollback { protected: false },
            PROTECTED_ROLLBACK => WriteKind::Rollback { protected: true },
            other => panic!("unknown write record kind {other}"),
        };
        let (start, overlaps_rollback) = decode(rest, "a write record");
        Self { kind, start, overlaps_rollback }
    }
}

/// The start timestamp in a version's content, which is a write record without its kind.
pub(super) fn start_of(content: &[u8]) -> Timestamp {
    let (start, _overlaps_rollback): (Timestamp, bool) = decode(content, "a write record");
    start
}

/// The start and optional end of a span's versions in [`DATA`] and [`WRITES`].
pub(super) fn version_bounds(span: &Span) -> (Vec<u8>, Option<Vec<u8>>) {
    let before = |key: &Bytes| version_key(key, Timestamp::MAX);
    (before(&span.start), span.end.as_ref().map(before))
}

/// The range of a key's records, from the newest down to a timestamp.
pub(super) fn records_from(key: &[u8], oldest: Timestamp) -> (Vec<u8>, Vec<u8>) {
    let to = oldest.prev().map_or_else(|| behind(key), |prev| version_key(key, prev));
    (version_key(key, Timestamp::MAX), to)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_records_round_trip() {
        let rollback = |protected| WriteKind::Rollback { protected };
        for kind in [WriteKind::Put, WriteKind::Delete, WriteKind::Lock, rollback(false), rollback(true)] {
            let write = WriteRecord { kind, start: Timestamp(300), overlaps_rollback: false };
            assert_eq!(WriteRecord::decode(&write.encoded()), write);
            assert_eq!(start_of(&write.encoded()[1..]), Timestamp(300));
        }
        let overlapping = WriteRecord { kind: WriteKind::Put, start: Timestamp(1), overlaps_rollback: true };
        assert_eq!(WriteRecord::decode(&overlapping.encoded()), overlapping);
    }

    #[test]
    fn scan_range_includes_the_given_timestamp_and_excludes_older_records() {
        let (from, to) = records_from(b"k", Timestamp(5));
        let key_at = |at| version_key(b"k", Timestamp(at));
        assert!(from <= key_at(u64::MAX) && key_at(5) < to && to <= key_at(4));
        let (_, to) = records_from(b"k", Timestamp::ZERO);
        assert!(key_at(0) < to && to < version_key(b"k\0", Timestamp::MAX));
    }
}
