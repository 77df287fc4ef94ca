//! The spans that a data group holds, has frozen or has given away. Each has the version of its last change, as in MIT
//! 6.5840's shardkv.
//!
//! Invariants:
//! - Spans are in key order and disjoint.
//! - A key's version only grows, so a late or duplicate request changes nothing. This is why a data group remembers the
//!   spans that it gave away.

use contract::{Bytes, GroupId};
use serde::{Deserialize, Serialize};

use super::op::{Region, Span};

/// The state of a span in a data group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum SpanState {
    /// The data group serves the span.
    Held,
    /// The data group no longer serves the span, but keeps its data until another data group has it.
    Frozen,
    /// The data group has removed the span's data.
    Gone,
}

/// A span's state and version in one data group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpanEntry {
    pub(super) span: Span,
    pub(super) version: u64,
    pub(super) state: SpanState,
}

/// All spans that a data group holds, has frozen or has given away.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SpanTable(Vec<SpanEntry>);

impl SpanTable {
    /// A group's initial spans.
    pub(super) fn founding(regions: &[Region], group: GroupId) -> Self {
        let ours = regions.iter().filter(|region| region.group == group);
        let held = |region: &Region| SpanEntry {
            span: region.span.clone(),
            version: region.version,
            state: SpanState::Held,
        };
        let span_table = Self(ours.map(held).collect());
        span_table.check();
        span_table
    }

    fn check(&self) {
        let disjoint =
            |a: &SpanEntry, b: &SpanEntry| a.span.end.as_ref().is_some_and(|end| *end <= b.span.start);
        assert!(self.0.is_sorted_by(disjoint), "spans must be sorted and disjoint");
    }

    /// The span that contains all these keys.
    pub(super) fn of_keys<'a>(&self, mut keys: impl Iterator<Item = &'a Bytes>) -> Option<&SpanEntry> {
        let first = keys.next()?;
        let found = self.0.iter().find(|entry| entry.span.contains(first))?;
        keys.all(|key| found.span.contains(key)).then_some(found)
    }

    /// The known span that covers `span`.
    pub(super) fn of_span(&self, span: &Span) -> Option<&SpanEntry> {
        self.0.iter().find(|entry| entry.span.covers(span))
    }

    /// The known spans that overlap `span`.
    pub(super) fn overlapping(&self, span: &Span) -> impl Iterator<Item = &SpanEntry> {
        self.0.iter().filter(|entry| entry.span.intersection(span).is_some())
    }

    /// All known spans, in key order.
    pub(super) fn known(&self) -> impl Iterator<Item = &SpanEntry> {
        self.0.iter()
    }

    /// Sets the state and version of a span. The remainders of overlapping spans keep their state, and take the new
    /// version if `around` is set.
    pub(super) fn set(&mut self, new: SpanEntry, around: bool) {
        let mut all = Vec::with_capacity(self.0.len() + 2);
        for known in std::mem::take(&mut self.0) {
            if known.span.intersection(&new.span).is_none() {
                all.push(known);
                continue;
            }
            assert!(
                known.version < new.version || (known.version == new.version && known.state < new.state),
                "a span's version or state must advance"
            );
            let version = if around { new.version } else { known.version };
            let part = |span| SpanEntry { span, version, state: known.state };
            all.extend(known.span.without(&new.span).into_iter().map(part));
        }
        all.push(new);
        all.sort_by(|a, b| a.span.start.cmp(&b.span.start));
        self.0 = all;
        self.check();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(start: &str, end: &str) -> Span {
        Span { start: start.into(), end: (!end.is_empty()).then(|| end.into()) }
    }

    fn entry(start: &str, end: &str, version: u64, state: SpanState) -> SpanEntry {
        SpanEntry { span: span(start, end), version, state }
    }

    #[test]
    fn updating_the_middle_of_a_key_range_splits_it_in_three() {
        let mut span_table = SpanTable(vec![entry("a", "", 1, SpanState::Held)]);
        span_table.set(entry("m", "p", 2, SpanState::Frozen), true);
        let mut expected = vec![
            entry("a", "m", 2, SpanState::Held),
            entry("m", "p", 2, SpanState::Frozen),
            entry("p", "", 2, SpanState::Held),
        ];
        assert_eq!(span_table.0, expected);
        span_table.set(entry("m", "p", 2, SpanState::Gone), false);
        span_table.set(entry("m", "n", 3, SpanState::Held), false);
        expected[1] = entry("n", "p", 2, SpanState::Gone);
        expected.insert(1, entry("m", "n", 3, SpanState::Held));
        assert_eq!(span_table.0, expected);
        assert_eq!(span_table.of_keys([&"b".into(), &"c".into()].into_iter()), Some(&expected[0]));
        assert_eq!(span_table.of_keys([&"b".into(), &"m".into()].into_iter()), None);
        assert_eq!(span_table.of_span(&span("n", "o")), Some(&expected[2]));
        assert_eq!(span_table.of_span(&span("m", "o")), None);
        assert_eq!(span_table.overlapping(&span("l", "mm")).count(), 2);
    }

    #[test]
    #[should_panic(expected = "a span's version or state must advance")]
    fn reacquiring_a_key_range_panics_unless_its_version_increases() {
        let mut span_table = SpanTable(vec![entry("a", "", 3, SpanState::Gone)]);
        span_table.set(entry("b", "", 3, SpanState::Held), false);
    }
}
