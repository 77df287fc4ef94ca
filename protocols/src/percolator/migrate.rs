//! Moving a region between data groups, as in MIT 6.5840's shardkv. The old data group freezes the region and returns
//! its content, the new data group installs it, and the old data group releases it. Any client may resume an unfinished
//! move. A duplicate or late request finds its own result or a later version, and changes nothing.

use std::collections::BTreeMap;

use contract::{Batch, Bytes, EngineError, Family, Range, ReadStore};

use crate::mvcc::split_version_key;

use super::bugs;
use super::layout::{DATA, LOCKS, SPAN_TABLE_KEY, WRITES, encode, version_bounds};
use super::op::{Content, Held, Ret, Span};
use super::span_table::{SpanEntry, SpanState, SpanTable};
use super::view::{Refusal, StoreView};

/// The start and optional end of a span's pairs in each family.
fn family_ranges(span: &Span) -> [(Family, Vec<u8>, Option<Vec<u8>>); 3] {
    let (from, to) = version_bounds(span);
    let locks = (LOCKS, span.start.to_vec(), span.end.as_ref().map(|end| end.to_vec()));
    [(DATA, from.clone(), to.clone()), locks, (WRITES, from, to)]
}

/// Removes all that a span holds.
fn wipe(span: &Span, batch: &mut Batch) {
    for (family, from, to) in family_ranges(span) {
        batch.delete_range(family, from, to);
    }
}

fn persist(span_table: &SpanTable, batch: &mut Batch) {
    batch.put(SPAN_TABLE_KEY, encode(span_table));
}

impl<S: ReadStore> StoreView<'_, S> {
    async fn content(&self, span: &Span) -> Result<Content, EngineError> {
        let mut families = Vec::new();
        for (family, from, to) in family_ranges(span) {
            let range = Range { from: &from, to: to.as_deref(), ..Range::all() }.of(family);
            let mut pairs: Vec<(Bytes, Bytes)> = Vec::new();
            let mut pair = |key: &[u8], value: &[u8]| pairs.push((key.into(), value.into()));
            self.store.visit(range, usize::MAX, &mut pair).await?;
            assert!(pairs.is_sorted_by(|a, b| a.0 < b.0), "the store returned scan results out of key order");
            families.push((family.0, pairs));
        }
        let clocks = self.clocks;
        Ok(Content { families, noted: clocks.noted, clock: clocks.clock, safepoint: clocks.safepoint })
    }

    /// The number of pairs in a span, counting at most `limit` in each family.
    async fn pairs(&self, span: &Span, limit: usize) -> Result<u64, EngineError> {
        let mut pairs = 0;
        for (family, from, to) in family_ranges(span) {
            let range = Range { from: &from, to: to.as_deref(), ..Range::all() }.of(family);
            pairs += self.store.visit(range, limit, &mut |_, _| ()).await? as u64;
        }
        Ok(pairs)
    }

    /// The regions that the data group serves, with their sizes.
    pub(super) async fn sizes(&self, span_table: &SpanTable) -> Result<Vec<Held>, EngineError> {
        for SpanEntry { span, .. } in span_table.known().filter(|known| known.state == SpanState::Gone) {
            assert!(self.pairs(span, 1).await? == 0, "data of a released region is still in the store");
        }
        let mut held = Vec::new();
        let is_reported =
            |known: &&SpanEntry| known.state == SpanState::Held || bugs::reports_given_away(self.bugs);
        for SpanEntry { span, version, .. } in span_table.known().filter(is_reported) {
            let pairs = self.pairs(span, usize::MAX).await?;
            held.push(Held { span: span.clone(), version: *version, pairs });
        }
        Ok(held)
    }

    /// The key that splits a span in half. A key's versions stay together, so the halves may be unequal.
    pub(super) async fn middle(&self, span: &Span) -> Result<Ret, EngineError> {
        let mut pairs: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
        for (family, from, to) in family_ranges(span) {
            let range = Range { from: &from, to: to.as_deref(), ..Range::all() }.of(family);
            for (key, _) in self.store.scan(range, usize::MAX).await? {
                let user_key = split_version_key(&key).filter(|_| family != LOCKS).map(|(key, _)| key);
                *pairs.entry(user_key.unwrap_or(key)).or_default() += 1;
            }
        }
        let total: u64 = pairs.values().sum();
        let before = pairs.into_iter().scan(0, |sum, (key, pairs)| {
            let before = *sum;
            *sum += pairs;
            Some((key, before))
        });
        let middle = before.skip(1).min_by_key(|(_, before)| total.abs_diff(2 * before));
        Ok(Ret::Middle(middle.map(|(key, _)| key.into())))
    }

    /// Stops serving a span and returns its content.
    pub(super) async fn freeze(
        &self,
        span: Span,
        version: u64,
        span_table: &mut SpanTable,
        batch: &mut Batch,
    ) -> Result<Ret, Refusal> {
        match span_table.of_span(&span) {
            Some(found) if found.state == SpanState::Held && found.version < version => {
                let content = self.content(&span).await?;
                span_table.set(SpanEntry { span, version, state: SpanState::Frozen }, true);
                persist(span_table, batch);
                Ok(Ret::Content(content))
            }
            // A repeated freeze returns the same content, so that another client can resume the move.
            Some(found) if found.state == SpanState::Frozen && found.version == version => {
                Ok(Ret::Content(self.content(&span).await?))
            }
            _ => Err(Refusal::Answer(Ret::NotHere)),
        }
    }

    /// Installs a region with the content from another data group.
    pub(super) fn install(
        &self,
        span: Span,
        version: u64,
        content: Content,
        span_table: &mut SpanTable,
        batch: &mut Batch,
    ) -> Result<Ret, Refusal> {
        // A duplicate or late install must not overwrite newer data.
        if span_table.overlapping(&span).any(|known| known.version >= version) {
            return Ok(Ret::Done);
        }
        // Never overwrite a span that this group is serving. In a valid region move, the destination is not serving the
        // span.
        if span_table.overlapping(&span).any(|known| known.state == SpanState::Held) {
            return Err(Refusal::Answer(Ret::NotHere));
        }
        wipe(&span, batch);
        for (family, pairs) in content.families {
            let family = Family(family);
            assert!(
                [DATA, LOCKS, WRITES].contains(&family),
                "a moved region's data names an unknown column family"
            );
            for (key, value) in pairs {
                let inside = match split_version_key(&key) {
                    Some((user_key, _)) if family != LOCKS => span.contains(&user_key),
                    _ => family == LOCKS && span.contains(&key),
                };
                assert!(inside, "a moved region's data has a key outside the region's span");
                batch.put_in(family, &*key, &*value);
            }
        }
        span_table.set(SpanEntry { span, version, state: SpanState::Held }, false);
        persist(span_table, batch);
        Ok(Ret::Done)
    }

    /// Removes the data frozen with `version`. Parts of the span may have moved back since, and are kept.
    pub(super) fn release(
        &self,
        span: &Span,
        version: u64,
        span_table: &mut SpanTable,
        batch: &mut Batch,
    ) -> Result<Ret, Refusal> {
        let frozen = |known: &&SpanEntry| {
            known.state == SpanState::Frozen && known.version == version && span.covers(&known.span)
        };
        let parts: Vec<Span> =
            span_table.overlapping(span).filter(frozen).map(|known| known.span.clone()).collect();
        for part in parts {
            if !bugs::keeps_given_away(self.bugs) {
                wipe(&part, batch);
            }
            span_table.set(SpanEntry { span: part, version, state: SpanState::Gone }, false);
            persist(span_table, batch);
        }
        Ok(Ret::Done)
    }
}
