//! Reads of a span, region by region and page by page, and their validation.

use contract::{BoxedFuture, Bytes, Order, Time, boxed};
use protocols::percolator::{RangeOp, Region, Ret, RowFilter, ShardOp, Span, StoreOp, StoreRet, Timestamp};

use crate::database::Database;
use crate::environment::Event;
use crate::error::{Error, RequestTimeout};

/// The progress of a scan at one timestamp.
pub(crate) struct Cursor {
    /// The keys still to read.
    pub(crate) rest: Option<Span>,
    pub(crate) order: Order,
    pub(crate) at: Timestamp,
    /// Whether data groups note the read, and choose later commit timestamps above it.
    pub(crate) noted: bool,
}

/// The result of [`Transaction::scan_where`](crate::Transaction::scan_where).
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct FilteredPage {
    /// The pairs that passed. There may be none, although later ones pass.
    pub pairs: Vec<(Bytes, Bytes)>,
    /// The keys that were not examined.
    pub rest: Option<Span>,
}

/// A span, and all wanted pairs in it.
pub(crate) type Page = (Span, Vec<(Bytes, Bytes)>);

/// The part of a span that a scan has passed when it returns `last`.
pub(crate) fn through(span: &Span, order: Order, last: &Bytes) -> Span {
    match order {
        Order::Ascending => Span { start: span.start.clone(), end: Some([last, &[0][..]].concat().into()) },
        Order::Descending => Span { start: last.clone(), end: span.end.clone() },
    }
}

/// The same keys in as few spans as possible.
pub(crate) fn merged(mut spans: Vec<Span>) -> Vec<Span> {
    spans.sort();
    spans.dedup_by(|next, kept| {
        let touches = kept.end.as_ref().is_none_or(|end| next.start <= *end);
        if touches && !kept.covers(next) {
            kept.end = next.end.take();
        }
        touches
    });
    spans
}

impl Database {
    /// Examines up to `limit` pairs of the cursor's next region, and keeps those that pass. Returns `None` at the end.
    pub(crate) fn next_page<'a>(
        &'a self,
        cursor: &'a mut Cursor,
        limit: usize,
        filter: Option<&'a RowFilter>,
        until: Time,
    ) -> BoxedFuture<'a, Result<Option<Page>, RequestTimeout>> {
        boxed(|| async move {
            assert!(limit > 0, "an empty page makes no progress");
            let limit = u32::try_from(limit).unwrap_or(u32::MAX).min(self.options.scan_page.get());
            let Cursor { rest: Some(rest), order, at, noted } = cursor else { return Ok(None) };
            let (order, at, noted) = (*order, *at, *noted);
            while let Some(Region { span: part, version, group, .. }) = self.first_part(rest, order) {
                let span = part.clone();
                let op = match (filter.cloned(), order == Order::Descending) {
                    (None, false) => StoreOp::Shard { version, op: ShardOp::Scan { span, at, limit, noted } },
                    (None, true) => {
                        StoreOp::Range { version, op: RangeOp::ScanBack { span, at, limit, noted } }
                    }
                    (Some(filter), is_descending) => StoreOp::Range {
                        version,
                        op: RangeOp::ScanWhere { span, is_descending, at, limit, noted, filter },
                    },
                };
                let (last, pairs) = match self.ask_group(group, op, until).await? {
                    StoreRet::Filtered { pairs, last } => (last, pairs),
                    StoreRet::Percolator(Ret::Pairs(pairs)) => (
                        pairs.last().filter(|_| pairs.len() >= limit as usize).map(|(key, _)| key.clone()),
                        pairs,
                    ),
                    StoreRet::Percolator(Ret::Locked(lock)) => {
                        self.wait_for(lock, until).await?;
                        continue;
                    }
                    StoreRet::Percolator(Ret::NotHere) => {
                        self.refresh(until).await?;
                        continue;
                    }
                    other => unreachable!("unexpected answer to Scan: {other}"),
                };
                let read = last.map(|last| through(&part, order, &last)).unwrap_or(part);
                cursor.rest = rest.without(&read).pop();
                return Ok(Some((read, pairs)));
            }
            Ok(None)
        })
    }

    /// Checks that no other transaction changes a span after `snapshot` and up to `commit`.
    ///
    /// The oracle has already issued `commit`. So a writer that locks a key after this check gets a later timestamp:
    /// from the oracle, or from a group that has noted this one.
    pub(crate) async fn validate(
        &self,
        span: &Span,
        (start, snapshot, commit): (Timestamp, Timestamp, Timestamp),
        until: Time,
    ) -> Result<(), Error> {
        let noted = self.options.mode.shards_choose();
        let mut rest = Some(span.clone());
        while let Some(part) = rest.as_ref().and_then(|rest| self.first_part(rest, Order::Ascending)) {
            let op = RangeOp::Validate { span: part.span.clone(), start, snapshot, commit, noted };
            match self.call(part.group, StoreOp::Range { version: part.version, op }, until).await? {
                Ret::Done => rest = rest.and_then(|rest| rest.without(&part.span).pop()),
                Ret::NotHere => self.refresh(until).await?,
                Ret::Locked(lock) => {
                    // Do not wait for a live transaction: it may be validating against this one's locks.
                    if !self.resolve_if_ended(lock, until).await? {
                        return Err(Error::Conflict);
                    }
                }
                Ret::Conflict { .. } => {
                    self.env.observe(Event::Conflict);
                    return Err(Error::Conflict);
                }
                Ret::RolledBack => return Err(Error::Conflict),
                other => unreachable!("unexpected answer to Validate: {other}"),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merging_joins_only_spans_that_touch() {
        let span = |start: &str, end: Option<&str>| Span { start: start.into(), end: end.map(Bytes::from) };
        let spans = [("x", None), ("b", Some("c")), ("a", Some("d")), ("d", Some("e")), ("y", Some("z"))];
        let spans = spans.map(|(start, end)| span(start, end)).to_vec();
        assert_eq!(merged(spans), [span("a", Some("e")), span("x", None)]);
    }
}
