//! The group that serves each key, and the arrival of a region in its new group.

use std::collections::BTreeMap;

use contract::{Bytes, GroupId, Time};

use super::changes::KeyChanges;
use super::key::KeyEvent;
use super::{StoreAudit, StoreBreach, breach};
use crate::percolator::span_table::{SpanEntry, SpanState, SpanTable};
use crate::percolator::{Region, Span};

/// The span table of each data group.
pub(super) struct Ownership(BTreeMap<GroupId, SpanTable>);

impl Ownership {
    pub(super) fn new(founding: &[Region]) -> Self {
        Self(
            founding
                .iter()
                .map(|region| (region.group, SpanTable::founding(founding, region.group)))
                .collect(),
        )
    }

    fn entries(&self) -> impl Iterator<Item = (GroupId, &SpanEntry)> {
        self.0.iter().flat_map(|(group, table)| table.known().map(|entry| (*group, entry)))
    }

    pub(super) fn serves(&self, group: GroupId, key: &Bytes) -> bool {
        let entry = self.0.get(&group).and_then(|table| table.of_keys([key].into_iter()));
        entry.is_some_and(|entry| entry.state == SpanState::Held)
    }

    pub(super) fn frozen(&self) -> Option<(GroupId, Span)> {
        let (group, entry) = self.entries().find(|(_, entry)| entry.state == SpanState::Frozen)?;
        Some((group, entry.span.clone()))
    }

    /// The entries of a group's new table whose spans have only now reached a state.
    fn reaching<'a>(
        &'a self,
        group: GroupId,
        new: &'a SpanTable,
        state: SpanState,
    ) -> impl Iterator<Item = &'a SpanEntry> {
        let had_state = move |span: &Span| self.0.get(&group)?.of_span(span).filter(|old| old.state == state);
        new.known().filter(move |entry| entry.state == state && had_state(&entry.span).is_none())
    }

    pub(super) fn arrivals(&self, group: GroupId, new: &SpanTable) -> Vec<Span> {
        self.reaching(group, new, SpanState::Held).map(|entry| entry.span.clone()).collect()
    }

    pub(super) fn update(&mut self, group: GroupId, new: SpanTable) -> Result<(), StoreBreach> {
        let checked = self.check(group, &new);
        self.0.insert(group, new);
        checked
    }

    fn check(&self, group: GroupId, new: &SpanTable) -> Result<(), StoreBreach> {
        let others = |span: &Span| {
            let overlaps = |entry: &SpanEntry| entry.span.intersection(span).is_some();
            Vec::from_iter(self.entries().filter(|(other, entry)| *other != group && overlaps(entry)))
        };
        for SpanEntry { span, .. } in self.reaching(group, new, SpanState::Held) {
            if let Some((other, _)) = others(span).iter().find(|(_, entry)| entry.state == SpanState::Held) {
                return breach(
                    "one-owner",
                    &span.start,
                    format!("{group} begins to serve {span}, but {other} still serves it"),
                );
            }
        }
        for SpanEntry { span, version, .. } in self.reaching(group, new, SpanState::Gone) {
            if others(span).iter().all(|(_, entry)| entry.version < *version) {
                return breach(
                    "whole-move",
                    &span.start,
                    format!("{group} drops {span}, which no other group has installed"),
                );
            }
        }
        Ok(())
    }
}

impl StoreAudit {
    /// Takes the changes within an arriving span out of `changes`. They must be the whole state of its keys.
    pub(super) fn install(
        &mut self,
        now: Time,
        group: GroupId,
        span: &Span,
        changes: &mut BTreeMap<Bytes, KeyChanges>,
    ) -> Result<(), StoreBreach> {
        let mut checked = Ok(());
        for (key, state) in self.keys.iter_mut().filter(|(key, _)| span.contains(key)) {
            let lock = state.lock.take();
            state.records.clear();
            state.values.clear();
            state.store(changes.remove(key).unwrap_or_default());
            state.events.push((now, group, KeyEvent::Arrival));
            if state.lock != lock {
                let message = format!("the key {key} arrives in {group} with another lock than it had");
                checked = checked.and(breach("whole-move", key, message));
            }
            checked = checked.and(state.check_values(key, &[])).and(state.check_kept(key, self.safepoint));
        }
        checked
    }
}
