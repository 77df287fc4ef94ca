//! Decodes the changes of one entry, and sorts them by key.

use std::collections::BTreeMap;

use contract::{Batch, Bytes, Change, Family};

use super::key::KeyState;
use crate::mvcc::{Timestamp, split_version_key, version_key};
use crate::percolator::layout::{
    CLOCKS_KEY, DATA, GroupClocks, LOCKS, Lock, SPAN_TABLE_KEY, WRITES, WriteRecord, decode,
};
use crate::percolator::span_table::SpanTable;

/// The changes to one key. An inner `None` is a deletion.
#[derive(Default)]
pub(super) struct KeyChanges {
    pub(super) lock: Option<Option<Lock>>,
    pub(super) records: BTreeMap<Timestamp, Option<WriteRecord>>,
    pub(super) values: BTreeMap<Timestamp, Option<Bytes>>,
}

impl KeyChanges {
    pub(super) fn only_deletes(&self) -> bool {
        self.lock.iter().all(Option::is_none)
            && self.records.values().all(Option::is_none)
            && self.values.values().all(Option::is_none)
    }

    /// The timestamp at which these changes commit a transaction, if they do.
    pub(super) fn commit_of(&self, start: Timestamp) -> Option<Timestamp> {
        let commits = |record: &WriteRecord| record.start == start && !record.is_rollback();
        self.records.iter().find(|(_, record)| record.as_ref().is_some_and(commits)).map(|(at, _)| *at)
    }
}

#[derive(Default)]
pub(super) struct BatchChanges {
    pub(super) keys: BTreeMap<Bytes, KeyChanges>,
    pub(super) span_table: Option<SpanTable>,
    pub(super) safepoint: Timestamp,
}

impl BatchChanges {
    /// A deleted range stands for the pairs of the `served` keys in it.
    pub(super) fn decode<'a>(
        batch: &Batch,
        served: impl Iterator<Item = (&'a Bytes, &'a KeyState)> + Clone,
    ) -> Self {
        let mut changes = Self::default();
        for change in &batch.changes {
            match change {
                Change::Put { family, key, value } => changes.set(*family, key, Some(value)),
                Change::Delete { family, key } => changes.set(*family, key, None),
                Change::DeleteRange { family, from, to } => {
                    let stored = served.clone().flat_map(|(key, state)| stored_keys(*family, key, state));
                    for key in stored.filter(|key| from <= key && to.as_ref().is_none_or(|to| key < to)) {
                        changes.set(*family, &key, None);
                    }
                }
            }
        }
        changes
    }

    fn set(&mut self, family: Family, key: &[u8], value: Option<&[u8]>) {
        match (family, key, value) {
            (LOCKS, ..) => {
                let lock = value.map(|bytes| decode(bytes, "a lock"));
                self.keys.entry(key.into()).or_default().lock = Some(lock);
            }
            (DATA, ..) => {
                let (changes, start) = self.of_version(key);
                changes.values.insert(start, value.map(Bytes::from));
            }
            (WRITES, ..) => {
                let (changes, at) = self.of_version(key);
                changes.records.insert(at, value.map(WriteRecord::decode));
            }
            (_, SPAN_TABLE_KEY, Some(bytes)) => self.span_table = Some(decode(bytes, "the span table")),
            (_, CLOCKS_KEY, Some(bytes)) => {
                self.safepoint = decode::<GroupClocks>(bytes, "the group's clocks").safepoint;
            }
            _ => {}
        }
    }

    fn of_version(&mut self, encoded: &[u8]) -> (&mut KeyChanges, Timestamp) {
        let (key, at) = split_version_key(encoded).expect("a version's key must have a timestamp");
        (self.keys.entry(key.into()).or_default(), at)
    }
}

/// The keys under which a family holds the state of a user's key.
fn stored_keys(family: Family, key: &Bytes, state: &KeyState) -> Vec<Vec<u8>> {
    match family {
        LOCKS => state.lock.iter().map(|_| key.to_vec()).collect(),
        DATA => state.values.keys().map(|start| version_key(key, *start)).collect(),
        WRITES => state.records.keys().map(|at| version_key(key, *at)).collect(),
        _ => Vec::new(),
    }
}
