//! The answers to reads. An answer is a promise: no transaction commits at or below its timestamp any more.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;

use contract::{Bytes, Order};

use super::key::{KeyEvent, KeyState, is_change};
use super::{StoreAudit, StoreBreach, breach};
use crate::mvcc::Timestamp;
use crate::percolator::{RangeOp, Ret, RowFilter, ShardOp, Span, StoreOp, StoreRet};

/// How many of the latest scans are kept.
const SCANS_MAX: usize = 64;

struct AnsweredScan {
    span: Span,
    at: Timestamp,
    /// The transaction that has validated the span. It commits at that timestamp itself.
    validator: Option<Timestamp>,
}

#[derive(Default)]
pub(super) struct AnsweredReads {
    /// The highest timestamp at which each key was read alone.
    keys: BTreeMap<Bytes, Timestamp>,
    scans: VecDeque<AnsweredScan>,
}

impl AnsweredReads {
    fn add_scan(&mut self, scan: AnsweredScan) {
        self.scans.truncate(SCANS_MAX - 1);
        self.scans.push_front(scan);
    }

    pub(super) fn check_stable(&self, key: &Bytes, event: KeyEvent) -> Result<(), StoreBreach> {
        let KeyEvent::Commit { start, at, kind } = event else { return Ok(()) };
        let scans = self.scans.iter().filter(|scan| scan.at >= at && scan.validator != Some(start));
        let scanned = scans.filter(|scan| scan.span.contains(key)).map(|scan| scan.at);
        match scanned.chain(self.keys.get(key).copied()).find(|read| *read >= at && is_change(kind)) {
            Some(read) => breach(
                "snapshot-stable",
                key,
                format!("{start} commits the key {key} at {at}, but a read at {read} has missed that"),
            ),
            None => Ok(()),
        }
    }
}

struct Scan<'a> {
    span: &'a Span,
    order: Order,
    at: Timestamp,
    limit: u32,
    filter: Option<&'a RowFilter>,
}

impl<'a> Scan<'a> {
    fn of(op: &'a StoreOp) -> Option<Self> {
        let scan = |span, order, at: &Timestamp, limit: &u32, filter| {
            Some(Self { span, order, at: *at, limit: *limit, filter })
        };
        match op {
            StoreOp::Shard { op: ShardOp::Scan { span, at, limit, .. }, .. } => {
                scan(span, Order::Ascending, at, limit, None)
            }
            StoreOp::Range { op: RangeOp::ScanBack { span, at, limit, .. }, .. } => {
                scan(span, Order::Descending, at, limit, None)
            }
            StoreOp::Range {
                op: RangeOp::ScanWhere { span, is_descending, at, limit, filter, .. }, ..
            } => {
                let order = if *is_descending { Order::Descending } else { Order::Ascending };
                scan(span, order, at, limit, Some(filter))
            }
            _ => None,
        }
    }

    /// The part of the span that the scan has examined if it stops at `last`.
    fn through(&self, last: &Bytes) -> Span {
        match self.order {
            Order::Ascending => {
                Span { start: self.span.start.clone(), end: Some([last, &[0][..]].concat().into()) }
            }
            Order::Descending => Span { start: last.clone(), end: self.span.end.clone() },
        }
    }
}

impl StoreAudit {
    /// Follows an answer that a client has received.
    ///
    /// # Errors
    /// If a read has not returned its snapshot.
    pub fn on_answer(&mut self, op: &StoreOp, answer: &StoreRet) -> Result<(), StoreBreach> {
        match (op, answer) {
            (
                StoreOp::Shard { op: ShardOp::Get { key, at, .. }, .. },
                StoreRet::Percolator(Ret::Value(value)),
            ) => self.check_get(key, *at, value.as_ref()),
            (
                StoreOp::Range { op: RangeOp::Validate { span, start, snapshot, commit, .. }, .. },
                StoreRet::Percolator(Ret::Done),
            ) => self.check_validation(span, *start, *snapshot, *commit),
            (_, StoreRet::Percolator(Ret::Pairs(pairs)) | StoreRet::Filtered { pairs, .. }) => {
                Scan::of(op).map_or(Ok(()), |scan| self.check_scan(&scan, pairs))
            }
            _ => Ok(()),
        }
    }

    /// A read below the safepoint may miss garbage. One at the highest timestamp only waits for locks.
    fn is_snapshot(&self, at: Timestamp) -> bool {
        (self.safepoint..Timestamp::MAX).contains(&at)
    }

    fn keys_in<'a>(&'a self, span: &'a Span) -> impl DoubleEndedIterator<Item = (&'a Bytes, &'a KeyState)> {
        // `range` panics at an end before the start.
        let end = span.end.as_ref().map_or(Bound::Unbounded, |end| Bound::Excluded(end.max(&span.start)));
        self.keys.range::<Bytes, _>((Bound::Included(&span.start), end))
    }

    fn wrong_read(&self, key: &Bytes, at: Timestamp) -> Result<(), StoreBreach> {
        let right = match self.keys.get(key).and_then(|state| state.version_at(at)) {
            Some((commit, version)) => format!("the commit of {} at {commit}", version.start),
            None => "its absence".to_owned(),
        };
        breach("snapshot-read", key, format!("a read of the key {key} at {at} does not show {right}"))
    }

    fn check_get(&mut self, key: &Bytes, at: Timestamp, value: Option<&Bytes>) -> Result<(), StoreBreach> {
        if !self.is_snapshot(at) {
            return Ok(());
        }
        let latest = self.reads.keys.entry(key.clone()).or_default();
        *latest = at.max(*latest);
        if value == self.keys.get(key).and_then(|state| state.value_at(at)) {
            Ok(())
        } else {
            self.wrong_read(key, at)
        }
    }

    fn check_scan(&mut self, scan: &Scan<'_>, pairs: &[(Bytes, Bytes)]) -> Result<(), StoreBreach> {
        let Scan { span, at, order, .. } = *scan;
        if !self.is_snapshot(at) || scan.limit == 0 {
            return Ok(());
        }
        let limit = scan.limit as usize;
        let visible =
            self.keys_in(span).filter_map(|(key, state)| Some((key.clone(), state.value_at(at)?.clone())));
        let mut right: Vec<_> = match order {
            Order::Ascending => visible.take(limit).collect(),
            Order::Descending => visible.rev().take(limit).collect(),
        };
        let examined = right.get(limit - 1).map_or_else(|| span.clone(), |(last, _)| scan.through(last));
        self.reads.add_scan(AnsweredScan { span: examined, at, validator: None });
        right.retain(|(_, value)| scan.filter.is_none_or(|filter| filter.passes(value)));
        let same = right.iter().zip(pairs).take_while(|(right, given)| right == given).count();
        // The first key at which the two differ.
        let keys = right.get(same).into_iter().chain(pairs.get(same)).map(|(key, _)| key);
        let wrong = if order == Order::Ascending { keys.min() } else { keys.max() };
        wrong.map_or(Ok(()), |key| self.wrong_read(key, at))
    }

    fn check_validation(
        &mut self,
        span: &Span,
        start: Timestamp,
        snapshot: Timestamp,
        commit: Timestamp,
    ) -> Result<(), StoreBreach> {
        self.reads.add_scan(AnsweredScan { span: span.clone(), at: commit, validator: Some(start) });
        for (key, state) in self.keys_in(span) {
            if let Some((at, version)) =
                state.version_at(commit).filter(|(at, it)| *at > snapshot && it.start != start)
            {
                let other = version.start;
                return breach(
                    "snapshot-stable",
                    key,
                    format!(
                        "{start} may commit at {commit}, but {other} has changed the key {key} at {at}, after its snapshot"
                    ),
                );
            }
        }
        Ok(())
    }
}
