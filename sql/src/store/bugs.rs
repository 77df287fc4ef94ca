//! The planted bugs of the SQL layer. Each function leaves the store unchanged unless its bug is planted. The two bugs
//! of filtered scans are in the transaction library.

use contract::{Bug, Bytes};

use super::{Index, IndexState, Store};
use crate::error::Result;

/// [`Bug::StaleSchemaCommits`]: a transaction does not watch its tables' versions. So it can commit a row without the
/// entry for an index that was built since it began.
pub(super) fn ignores_schema_changes(store: &Store) -> bool {
    store.database.bugs().has(Bug::StaleSchemaCommits)
}

/// [`Bug::IndexEntryOutlivesRow`]: a deletion leaves no tombstone where an unfinished index has no entry yet. So it does
/// not conflict with the backfill, which adds the entry for the deleted row.
pub(super) async fn skips_tombstone(store: &Store, index: &Index, key: &Bytes) -> Result<bool> {
    let applies = store.database.bugs().has(Bug::IndexEntryOutlivesRow) && index.state != IndexState::Public;
    Ok(applies && store.transaction.peek(key).await?.is_none())
}

/// [`Bug::UniqueCheckedOutside`]: a duplicate counts only if another transaction sees it. That one misses the rows that
/// this transaction has added.
pub(super) async fn overlooks_duplicate(store: &Store, key: &Bytes) -> Result<bool> {
    if !store.database.bugs().has(Bug::UniqueCheckedOutside) {
        return Ok(false);
    }
    Ok(store.database.begin(store.until).await?.peek(key).await?.is_none())
}

/// [`Bug::ParentNotWatched`]: a new child looks for its parent only in the snapshot. So it commits although another
/// transaction has deleted the parent since.
pub(super) fn trusts_parent(store: &Store) -> bool {
    store.database.bugs().has(Bug::ParentNotWatched)
}
