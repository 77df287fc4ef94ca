//! Percolator's planted bugs. Each function leaves the service unchanged unless its bug is planted. An argument named
//! `correct` is the value that the correct service uses.

use std::collections::BTreeMap;

use contract::{Batch, Bug, Bugs, Bytes, EngineError, Epoch, GroupId, Range, ReadStore};

use crate::mvcc::{Timestamp, split_version_key};

use super::layout::{LOCKS, Lock, WRITES, WriteKind, WriteRecord};
use super::op::{Mutation, Region, Ret, Span};
use super::scheduler::{Scheduler, give};
use super::shard::Shard;
use super::view::{Refusal, StoreView, TransactionStatus};

// Bugs in reads.

/// [`Bug::ReadSkipsLock`]: no lock blocks a reader. It can miss a transaction that commits below its timestamp.
#[inline]
pub(super) fn read_skips_lock(bugs: Bugs) -> bool {
    bugs.has(Bug::ReadSkipsLock)
}

/// The timestamp at which a read takes its snapshot.
///
/// - [`Bug::NewestRead`]: the read sees the latest commit, whatever its own timestamp.
/// - [`Bug::CommitAtReadMissed`]: the read misses a commit at exactly its timestamp.
#[inline]
pub(super) fn read_timestamp(bugs: Bugs, correct: Timestamp) -> Timestamp {
    if bugs.has(Bug::NewestRead) {
        Timestamp::MAX
    } else if bugs.has(Bug::CommitAtReadMissed) {
        correct.prev().unwrap_or(correct)
    } else {
        correct
    }
}

/// [`Bug::AbsentReadsEmpty`]: a missing key reads as an empty value.
#[inline]
pub(super) fn read_value(bugs: Bugs, correct: Option<Bytes>) -> Option<Bytes> {
    if bugs.has(Bug::AbsentReadsEmpty) { Some(correct.unwrap_or_default()) } else { correct }
}

/// [`Bug::ScanLimitExceeded`]: a scan returns one pair too many.
#[inline]
pub(super) fn scan_limit(bugs: Bugs, correct: u32) -> u32 {
    if bugs.has(Bug::ScanLimitExceeded) { correct.saturating_add(1) } else { correct }
}

/// [`Bug::ScanStartIgnored`]: a scan starts at the group's first key.
#[inline]
pub(super) fn scan_start(bugs: Bugs, correct: &[u8]) -> &[u8] {
    if bugs.has(Bug::ScanStartIgnored) { &[] } else { correct }
}

/// The highest noted read timestamp, which [`Bug::MaxTsNotReplicated`] keeps only in memory.
#[derive(Clone, Debug, Default)]
pub(super) struct InMemoryMaxReadTimestamp {
    noted: Timestamp,
    /// The epoch in which the read was noted.
    epoch: Epoch,
}

/// [`Bug::MaxTsNotReplicated`]: the noted timestamp stays in memory, and the store gets zero. After a restart, the
/// group can choose a commit timestamp below a read that it has served.
#[inline]
pub(super) fn noted_to_store(shard: &mut Shard, correct: Timestamp) -> Timestamp {
    if shard.bugs.has(Bug::MaxTsNotReplicated) {
        shard.volatile.noted = correct;
        return Timestamp::ZERO;
    }
    correct
}

/// [`Bug::MaxTsNotReplicated`]: the noted timestamp comes from memory.
#[inline]
pub(super) fn noted_after_load(shard: &Shard, correct: Timestamp) -> Timestamp {
    if shard.bugs.has(Bug::MaxTsNotReplicated) { shard.volatile.noted } else { correct }
}

/// [`Bug::MaxTsNotReplicated`]: a new leader does not know the reads that the previous one noted.
#[inline]
pub(super) fn forget_reads_of_old_epoch(shard: &mut Shard, epoch: Epoch) {
    if epoch != shard.volatile.epoch {
        shard.volatile = InMemoryMaxReadTimestamp { noted: Timestamp::ZERO, epoch };
    }
}

// Bugs in prewrites.

/// [`Bug::FirstMutationCounts`]: a second mutation of a key in one request is dropped as a duplicate.
#[inline]
pub(super) fn skips_repeated_key(bugs: Bugs, written: &[(&Mutation, bool)], mutation: &Mutation) -> bool {
    bugs.has(Bug::FirstMutationCounts) && written.iter().any(|(earlier, _)| earlier.key == mutation.key)
}

/// [`Bug::OlderLockOverwritten`]: a prewrite overwrites an older transaction's lock, which loses that transaction's
/// write.
#[inline]
pub(super) fn overlooks_lock(bugs: Bugs, lock: &Lock, start: Timestamp) -> bool {
    bugs.has(Bug::OlderLockOverwritten) && lock.start < start
}

/// [`Bug::SecondaryNotLocked`]: only the primary gets a lock, so the other keys never commit.
#[inline]
pub(super) fn skips_lock(bugs: Bugs, key: &Bytes, primary: &Bytes) -> bool {
    key != primary && bugs.has(Bug::SecondaryNotLocked)
}

/// [`Bug::TtlInWrongUnit`]: microseconds are read as nanoseconds, so other clients abort live transactions.
#[inline]
pub(super) fn lock_ttl(bugs: Bugs, correct: u64) -> u64 {
    if bugs.has(Bug::TtlInWrongUnit) { correct / 1000 } else { correct }
}

/// The start and commit timestamps of a commit that conflicts with a write to `key`.
///
/// - [`Bug::ConflictIgnored`]: no commit conflicts, so updates are lost.
/// - [`Bug::AnyCommitConflicts`]: every commit to the key conflicts, however old.
/// - [`Bug::ConflictsByShard`]: a commit after `seen` to any key of the group conflicts.
pub(super) async fn conflict(
    view: &StoreView<'_, impl ReadStore>,
    correct: Option<(Timestamp, Timestamp)>,
    key: &[u8],
    seen: Timestamp,
) -> Result<Option<(Timestamp, Timestamp)>, EngineError> {
    Ok(if view.bugs.has(Bug::ConflictIgnored) {
        None
    } else if view.bugs.has(Bug::AnyCommitConflicts) {
        view.records(key, Timestamp::ZERO).await?.commit_after(Timestamp::ZERO)
    } else if view.bugs.has(Bug::ConflictsByShard) {
        let records = view.store.scan(Range::all().of(WRITES), usize::MAX).await?;
        records.iter().find_map(|(encoded, bytes)| {
            let (_, at) = split_version_key(encoded)
                .expect("a write record's key must decode as a key and a timestamp");
            let write = WriteRecord::decode(bytes);
            (at > seen && !write.is_rollback()).then_some((write.start, at))
        })
    } else {
        correct
    })
}

// Bugs in commits.

/// [`Bug::RepeatedCommitRefused`]: a commit is refused when it reaches a key that it has already named.
#[inline]
pub(super) fn keys_to_commit(bugs: Bugs, correct: &[Bytes]) -> impl Iterator<Item = Result<&Bytes, Refusal>> {
    let is_planted = bugs.has(Bug::RepeatedCommitRefused);
    correct.iter().enumerate().map(move |(index, key)| match is_planted && correct[..index].contains(key) {
        true => Err(Refusal::Answer(Ret::NotFound)),
        false => Ok(key),
    })
}

/// The transaction's status, for a commit that finds no lock.
///
/// - [`Bug::RepeatedCommitRefused`]: an earlier commit is overlooked, so a retry is refused.
/// - [`Bug::CommitWithoutLock`]: an aborted or unknown transaction is reported as committed.
#[inline]
pub(super) fn status_at_commit(
    bugs: Bugs,
    correct: TransactionStatus,
    commit: Timestamp,
) -> TransactionStatus {
    match correct {
        TransactionStatus::Committed(_) if bugs.has(Bug::RepeatedCommitRefused) => TransactionStatus::Unknown,
        TransactionStatus::RolledBack | TransactionStatus::Unknown if bugs.has(Bug::CommitWithoutLock) => {
            TransactionStatus::Committed(commit)
        }
        _ => correct,
    }
}

/// [`Bug::CommitKeepsLock`]: a commit leaves its lock on the key, which blocks readers.
#[inline]
pub(super) fn keep_committed_lock(bugs: Bugs, key: &[u8], lock: &Lock, batch: &mut Batch) {
    if bugs.has(Bug::CommitKeepsLock) {
        batch.put_in(LOCKS, key, lock.encoded());
    }
}

/// [`Bug::DeletionPassedOver`]: a deletion is recorded as a mark, so readers skip it and see the older value.
#[inline]
pub(super) fn deletion_kind(bugs: Bugs, correct: WriteKind) -> WriteKind {
    if bugs.has(Bug::DeletionPassedOver) { WriteKind::Lock } else { correct }
}

/// [`Bug::RecordAtStart`]: the commit record is written at the start timestamp, so it changes snapshots that were read.
#[inline]
pub(super) fn record_timestamp(bugs: Bugs, correct: Timestamp, start: Timestamp) -> Timestamp {
    if bugs.has(Bug::RecordAtStart) { start } else { correct }
}

// Bugs in rollbacks and lock resolution.

/// [`Bug::CommitNotLookedFor`]: commit records are overlooked, so a committed transaction can be rolled back.
#[inline]
pub(super) fn status_without_lock(bugs: Bugs, correct: TransactionStatus) -> TransactionStatus {
    match correct {
        TransactionStatus::Committed(_) if bugs.has(Bug::CommitNotLookedFor) => TransactionStatus::Unknown,
        _ => correct,
    }
}

/// [`Bug::LatePrewriteAccepted`]: a rollback leaves no record, so a late prewrite can revive the transaction.
#[inline]
pub(super) fn skips_rollback_record(bugs: Bugs) -> bool {
    bugs.has(Bug::LatePrewriteAccepted)
}

/// [`Bug::RollbackCollapsed`]: a protected rollback record is removed too, so a late prewrite can revive its
/// transaction.
#[inline]
pub(super) fn collapses_protected_rollback(bugs: Bugs) -> bool {
    bugs.has(Bug::RollbackCollapsed)
}

/// [`Bug::LockTtlIgnored`]: every lock counts as expired, so contending transactions keep aborting each other.
#[inline]
pub(super) fn ignores_ttl(bugs: Bugs) -> bool {
    bugs.has(Bug::LockTtlIgnored)
}

/// [`Bug::ResolveTakesAnyLock`]: one transaction's outcome is applied to the locks of other transactions too.
#[inline]
pub(super) fn resolves_any_lock(bugs: Bugs) -> bool {
    bugs.has(Bug::ResolveTakesAnyLock)
}

// Bugs in region ownership.

/// [`Bug::EmptyRequestRefused`]: every group refuses a request without keys, so its client retries for ever.
#[inline]
pub(super) fn refuses_empty_request(bugs: Bugs) -> bool {
    bugs.has(Bug::EmptyRequestRefused)
}

/// [`Bug::EpochNotChecked`]: a group serves any key at any region version, even after the key has moved away.
#[inline]
pub(super) fn serves_request(bugs: Bugs, correct: bool) -> bool {
    bugs.has(Bug::EpochNotChecked) || correct
}

/// [`Bug::OldOwnerWrites`]: a group still serves a frozen span. The next owner never sees those writes.
#[inline]
pub(super) fn serves_frozen_span(bugs: Bugs) -> bool {
    bugs.has(Bug::OldOwnerWrites)
}

/// [`Bug::GivenAwayKept`]: a release leaves the region's data in the store.
#[inline]
pub(super) fn keeps_given_away(bugs: Bugs) -> bool {
    bugs.has(Bug::GivenAwayKept)
}

/// [`Bug::GivenAwayReported`]: a group also reports the regions that it has frozen or released.
#[inline]
pub(super) fn reports_given_away(bugs: Bugs) -> bool {
    bugs.has(Bug::GivenAwayReported)
}

// Bugs in the scheduler.

/// The last issued timestamp, which [`Bug::TimestampFallsBack`] keeps in memory.
#[derive(Clone, Debug, Default)]
pub(super) struct InMemoryTimestampCounter(Timestamp);

/// [`Bug::TimestampFallsBack`]: the counter is stored only when it passes a multiple of 1000, and stays in memory
/// otherwise. A restart then issues timestamps again. Returns whether to skip the write.
#[inline]
pub(super) fn keeps_counter_in_memory(scheduler: &mut Scheduler, before: Timestamp, last: Timestamp) -> bool {
    const WINDOW: u64 = 1000;
    if !scheduler.bugs.has(Bug::TimestampFallsBack) {
        return false;
    }
    scheduler.volatile.0 = last;
    last.0 / WINDOW <= before.0 / WINDOW
}

/// [`Bug::TimestampFallsBack`]: the counter continues from memory until a restart.
#[inline]
pub(super) fn last_timestamp(scheduler: &Scheduler, correct: Timestamp) -> Timestamp {
    if scheduler.bugs.has(Bug::TimestampFallsBack) { correct.max(scheduler.volatile.0) } else { correct }
}

/// [`Bug::MoveNeverBegins`]: the scheduler ignores every request to split or move a region.
#[inline]
pub(super) fn never_moves(bugs: Bugs) -> bool {
    bugs.has(Bug::MoveNeverBegins)
}

/// [`Bug::SplitKeepsVersion`]: the part of a split region that stays keeps the old version in the map. Its group
/// expects the new one, and refuses every request.
pub(super) fn keep_old_version(bugs: Bugs, stays: Option<&mut Region>, old: u64) {
    if bugs.has(Bug::SplitKeepsVersion)
        && let Some(stays) = stays
    {
        stays.version = old;
    }
}

/// [`Bug::HeartbeatMustBeNewer`]: a second report of a region counts as stale, so its recorded size never changes.
pub(super) fn report_fits(bugs: Bugs, correct: bool, sizes: &BTreeMap<Span, u64>, span: &Span) -> bool {
    if bugs.has(Bug::HeartbeatMustBeNewer) { correct && !sizes.contains_key(span) } else { correct }
}

/// [`Bug::StaleHeartbeatBelieved`]: a report from before a split or a move overwrites the region's size.
#[inline]
pub(super) fn believes_stale_report(bugs: Bugs) -> bool {
    bugs.has(Bug::StaleHeartbeatBelieved)
}

/// [`Bug::BalanceByLargest`]: a group's load is the weight of its largest region, not the sum of all.
#[inline]
pub(super) fn group_load(bugs: Bugs, correct: u64, so_far: u64, weight: u64) -> u64 {
    if bugs.has(Bug::BalanceByLargest) { so_far.max(weight) } else { correct }
}

/// [`Bug::BalanceOvershoots`]: a region moves even if that does not narrow the gap, so it moves back and forth.
#[inline]
pub(super) fn overshoots(bugs: Bugs) -> bool {
    bugs.has(Bug::BalanceOvershoots)
}

/// [`Bug::BalanceIgnoresMoves`]: the balancer also chooses groups that take part in a move.
#[inline]
pub(super) fn ignores_moves(bugs: Bugs) -> bool {
    bugs.has(Bug::BalanceIgnoresMoves)
}

/// [`Bug::BalanceIgnoresMoves`]: the balancer starts its move even if another move forbids it. The earlier move may
/// then never end. Returns whether the move has begun.
pub(super) fn force_move(
    bugs: Bugs,
    begun: bool,
    regions: &mut Vec<Region>,
    index: usize,
    to: GroupId,
) -> bool {
    if bugs.has(Bug::BalanceIgnoresMoves) && !begun {
        let start = regions[index].span.start.clone();
        give(regions, index, &start, to, bugs);
        return true;
    }
    begun
}

/// [`Bug::OldLeaderBelieved`]: a deposed leader's report replaces that of the current leader.
#[inline]
pub(super) fn believes_old_leader(bugs: Bugs) -> bool {
    bugs.has(Bug::OldLeaderBelieved)
}

/// [`Bug::HandoverToDead`]: a server that is down can be the target of a handover.
#[inline]
pub(super) fn hands_over_to_dead(bugs: Bugs) -> bool {
    bugs.has(Bug::HandoverToDead)
}

/// [`Bug::LeadersNotBalanced`]: the scheduler never asks for a handover.
#[inline]
pub(super) fn never_balances_leaders(bugs: Bugs) -> bool {
    bugs.has(Bug::LeadersNotBalanced)
}

/// [`Bug::HandoverNotNoted`]: a handover counts only once it is reported, so many groups move to the same server.
#[inline]
pub(super) fn forgets_handover(bugs: Bugs) -> bool {
    bugs.has(Bug::HandoverNotNoted)
}
