//! An audit of the whole store, for tests. It follows the changes of all data groups, and the answers to reads.
//!
//! A client notices a broken invariant only if it reads the right key at the right time. The audit sees the wrong change
//! itself. It shares the store's layout, but none of the code that evaluates requests.
//!
//! | File | Invariant |
//! |---|---|
//! | `key.rs` | Locks exclude other writers, and end in a record. Only garbage is removed. |
//! | `outcomes.rs` | A transaction has one outcome, and its commit point comes first. |
//! | `moves.rs` | One group serves a key. A move loses nothing. |
//! | `reads.rs` | A read returns its snapshot, and no later commit changes that snapshot. |

mod changes;
mod key;
mod moves;
mod outcomes;
mod reads;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Display;

use contract::{Batch, Bytes, GroupId, Time};

use self::changes::{BatchChanges, KeyChanges};
use self::key::KeyState;
use self::moves::Ownership;
use self::outcomes::Outcomes;
use self::reads::AnsweredReads;
use super::{Region, SCHEDULER, Span, Timestamp};

/// How many events of a key [`StoreAudit::describe_key`] gives.
const EVENTS_MAX: usize = 8;

/// A broken invariant of the store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct StoreBreach {
    /// The invariant's name, such as `atomic-commit`.
    pub rule: &'static str,
    /// A key that shows the breach.
    pub key: Bytes,
    /// What is wrong, in one sentence.
    pub message: String,
}

fn breach(rule: &'static str, key: &Bytes, message: String) -> Result<(), StoreBreach> {
    Err(StoreBreach { rule, key: key.clone(), message })
}

/// The state that a store must have, by the changes that its data groups have made. It keeps every version.
pub struct StoreAudit {
    keys: BTreeMap<Bytes, KeyState>,
    outcomes: Outcomes,
    ownership: Ownership,
    reads: AnsweredReads,
    /// The highest safepoint of any group.
    safepoint: Timestamp,
}

impl StoreAudit {
    /// The audit of a new store with these regions.
    pub fn new(founding: &[Region]) -> Self {
        Self {
            keys: BTreeMap::new(),
            outcomes: Outcomes::default(),
            ownership: Ownership::new(founding),
            reads: AnsweredReads::default(),
            safepoint: Timestamp::ZERO,
        }
    }

    /// Follows the changes of an entry. Call it once for each entry, when the first replica applies it.
    ///
    /// # Errors
    /// The first breach. The audit follows the rest of the changes all the same.
    pub fn on_changes(&mut self, now: Time, group: GroupId, batch: &Batch) -> Result<(), StoreBreach> {
        if group == SCHEDULER {
            return Ok(());
        }
        let serves = |key: &Bytes| self.ownership.serves(group, key);
        let served = self.keys.iter().filter(|(key, _)| serves(key));
        let BatchChanges { mut keys, span_table, safepoint } = BatchChanges::decode(batch, served);
        self.safepoint = self.safepoint.max(safepoint);
        let mut checked = Ok(());
        let arrived = span_table.as_ref().map_or_else(Vec::new, |new| self.ownership.arrivals(group, new));
        for span in arrived {
            checked = checked.and(self.install(now, group, &span, &mut keys));
        }
        for (key, changes) in &keys {
            checked = checked.and(self.check_commit_point(key, changes, &keys));
        }
        for (key, changes) in keys {
            checked = checked.and(self.change_key(now, group, &key, changes));
        }
        checked.and(span_table.map_or(Ok(()), |new| self.ownership.update(group, new)))
    }

    fn change_key(
        &mut self,
        now: Time,
        group: GroupId,
        key: &Bytes,
        changes: KeyChanges,
    ) -> Result<(), StoreBreach> {
        if !self.ownership.serves(group, key) {
            // Garbage collection also visits the copy of a region that has left.
            if changes.only_deletes() {
                return Ok(());
            }
            return breach(
                "one-owner",
                key,
                format!("{group} writes to the key {key}, which it does not serve"),
            );
        }
        let state = self.keys.entry(key.clone()).or_default();
        let events = state.events_of(&changes);
        let mut checked = state.check_locking(key, &changes, &events);
        let is_destructive = state.is_reduced_by(&changes);
        for event in &events {
            checked = checked.and(self.outcomes.follow(key, state.lock.as_ref(), *event, self.safepoint));
            checked = checked.and(self.reads.check_stable(key, *event));
        }
        state.apply(key, changes, &events);
        state.events.extend(events.iter().map(|event| (now, group, *event)));
        checked = checked.and(state.check_values(key, &events));
        if is_destructive {
            checked = checked.and(state.check_kept(key, self.safepoint));
        }
        checked
    }

    /// How many transactions have committed.
    pub fn commits(&self) -> u64 {
        self.outcomes.commits
    }

    /// The latest value of each key. A committed transaction counts as a whole, even if some of its locks remain.
    pub fn latest_values(&self) -> BTreeMap<Bytes, Bytes> {
        let latest = |(key, state): (&Bytes, &KeyState)| {
            let value = state.latest_value(|lock| self.has_committed(lock))?;
            Some((key.clone(), value.clone()))
        };
        self.keys.iter().filter_map(latest).collect()
    }

    /// All keys that were ever written.
    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.keys.keys()
    }

    /// A span that its old group still keeps, with that group.
    pub fn unfinished_move(&self) -> Option<(GroupId, Span)> {
        self.ownership.frozen()
    }

    /// The last changes to a key up to a time, a sentence each. The sentences call the key `name`.
    pub fn describe_key(&self, key: &Bytes, name: impl Display, until: Time) -> Vec<String> {
        let line = |(at, group, event)| format!("key {name} in {group} at {at}: {event}");
        self.changes_of_key(key, until).map(line).collect()
    }

    /// The last changes to a key up to a time, each with its time and its group.
    pub fn changes_of_key(
        &self,
        key: &Bytes,
        until: Time,
    ) -> impl Iterator<Item = (Time, GroupId, impl Display)> {
        let all = self.keys.get(key).map_or(&[][..], |state| &state.events);
        let events = &all[..all.partition_point(|(at, ..)| *at <= until)];
        events[events.len().saturating_sub(EVENTS_MAX)..]
            .iter()
            .map(|(at, group, event)| (*at, *group, event))
    }
}
