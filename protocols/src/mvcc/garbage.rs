//! Garbage collection of unreadable versions.
//!
//! No reader reads below the safepoint. So of a key's versions at or below it, only the newest is needed, and none if
//! that is a deletion. Marks are never readable. Collection runs in bounded batches. A deletion is removed only after
//! the versions that it hides, so no deleted value reappears between batches or after a crash.

use contract::{EngineError, Family, Pair, Range, ReadStore};
use serde::{Deserialize, Serialize};

use super::{CHUNK, DELETED, Timestamp, is_mark, kind, malformed, split_version_key};

/// One pass over the versions in a family.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbageCollection {
    safepoint: Timestamp,
    /// Versions before this one are done.
    next: Vec<u8>,
    /// The last key whose newest version at or below the safepoint was found.
    current_key: Option<Vec<u8>>,
    /// That version, if it is a deletion that still hides older versions.
    deletion: Option<Pair>,
}

impl GarbageCollection {
    /// A pass that keeps all that a reader at or above the safepoint can see.
    pub fn new(safepoint: Timestamp) -> Self {
        Self { safepoint, next: Vec::new(), current_key: None, deletion: None }
    }

    /// Raises the safepoint. Versions that this pass has already visited are left to a later pass.
    pub fn raise(&mut self, safepoint: Timestamp) {
        self.safepoint = self.safepoint.max(safepoint);
    }

    /// Whether the pass collects versions above `safepoint`.
    pub(crate) fn is_past(&self, safepoint: Timestamp) -> bool {
        self.safepoint > safepoint
    }

    /// Examines a bounded number of versions. Returns the unreadable ones, which the caller removes in one batch, and
    /// whether more remain. The pass advances at once: a caller that cannot write the batch must resume from an earlier
    /// copy of the pass.
    ///
    /// # Errors
    ///
    /// Any error of the store.
    pub async fn step(
        &mut self,
        store: &impl ReadStore,
        family: Family,
    ) -> Result<(Vec<Pair>, bool), EngineError> {
        let from = self.next.clone();
        let found = store.scan(Range { family, from: &from, ..Range::all() }, CHUNK).await?;
        let more = found.len() == CHUNK;
        let mut garbage = Vec::new();
        for (encoded, value) in found {
            let (key, written) =
                split_version_key(&encoded).ok_or_else(|| malformed("version key is malformed"))?;
            self.next = [&encoded[..], &[0]].concat();
            if self.current_key.as_ref() != Some(&key) {
                // The scan has left the previous key, so that key's tombstone can be removed. Removing the tombstone
                // exposes nothing: the key's older versions are removed in this batch or an earlier one.
                garbage.extend(self.deletion.take());
            }
            if written > self.safepoint {
                continue;
            }
            // Readers need only a key's newest version at or below the safepoint. The older ones are garbage.
            // Records that readers skip, such as rollback records, are garbage too.
            if self.current_key.as_ref() == Some(&key) || is_mark(&value)? {
                garbage.push((encoded, value));
            } else {
                self.current_key = Some(key);
                self.deletion = (kind(&value)? == DELETED).then_some((encoded, value));
            }
        }
        if !more {
            garbage.extend(self.deletion.take());
        }
        assert!(self.next >= from, "the collection cursor moved backwards");
        assert!(
            garbage
                .iter()
                .all(|(encoded, _)| split_version_key(encoded).is_some_and(|(_, at)| at <= self.safepoint)),
            "collected a version above the safepoint"
        );
        Ok((garbage, more))
    }
}
