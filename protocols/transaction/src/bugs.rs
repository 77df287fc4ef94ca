//! The planted bugs of transaction clients. Each function leaves the client unchanged unless its bug is
//! planted. An argument named `correct` is the value that the correct client uses.

use contract::{Bug, Bugs};
use protocols::percolator::{Region, Timestamp};

/// [`Bug::MapGuessed`]: a new client assumes that the first data group holds every region.
pub(super) fn initial_regions(bugs: Bugs, mut correct: Vec<Region>) -> Vec<Region> {
    if bugs.has(Bug::MapGuessed) {
        let group = correct[0].group;
        correct.iter_mut().for_each(|region| region.group = group);
    }
    correct
}

/// Whether a transaction locks the keys that it reads.
///
/// - [`Bug::ReadsNotLocked`]: it never does, so serializable transactions allow write skew.
/// - [`Bug::ReadsAlwaysLocked`]: it always does, so reads cause conflicts under snapshot isolation.
#[inline]
pub(super) fn locks_reads(bugs: Bugs, correct: bool) -> bool {
    let (never, always) = (bugs.has(Bug::ReadsNotLocked), bugs.has(Bug::ReadsAlwaysLocked));
    (correct || always) && !never
}

/// [`Bug::RangeNotValidated`]: a scan counts as a read of the keys that it returned, and its span is not validated. A
/// key that appears in the span causes no conflict.
#[inline]
pub(super) fn locks_only_returned_keys(bugs: Bugs) -> bool {
    bugs.has(Bug::RangeNotValidated)
}

/// [`Bug::FilteredPhantom`]: a filtered scan counts as a read of the rows that passed. A row that comes to pass the filter
/// causes no conflict.
pub(super) fn locks_only_passing_keys(bugs: Bugs) -> bool {
    bugs.has(Bug::FilteredPhantom)
}

/// [`Bug::FilterLostInPushDown`]: only the regions apply a filter, so all rows that the transaction has written pass.
pub(super) fn skips_filter_of_own_writes(bugs: Bugs) -> bool {
    bugs.has(Bug::FilterLostInPushDown)
}

/// [`Bug::CommitBelowRead`]: the commit timestamp directly follows the start timestamp. It can lie below a read that
/// has already missed the transaction's writes.
#[inline]
pub(super) fn commit_timestamp(bugs: Bugs, start: Timestamp, correct: Timestamp) -> Timestamp {
    if bugs.has(Bug::CommitBelowRead) { start.next() } else { correct }
}

/// [`Bug::SecondaryBeforePrimary`]: the other keys commit before the primary, which may still be rolled back.
#[inline]
pub(super) fn commits_secondaries_first(bugs: Bugs) -> bool {
    bugs.has(Bug::SecondaryBeforePrimary)
}

/// [`Bug::CollectedBeforeResolved`]: garbage collection does not resolve all locks first. It can drop the commit record
/// of a primary that a lock in another group still needs.
#[inline]
pub(super) fn skips_lock_resolution(bugs: Bugs) -> bool {
    bugs.has(Bug::CollectedBeforeResolved)
}
