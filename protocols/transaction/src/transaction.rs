//! An open transaction: snapshot reads and buffered writes.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::Bound;

use contract::{BoxedFuture, Bytes, Order, Time, boxed};
use protocols::percolator::{Ret, RowFilter, ShardOp, Span, Timestamp};

use crate::database::Database;
use crate::environment::Event;
use crate::error::Error;
use crate::options::CommitMode;
use crate::read_ahead::ReadAhead;
use crate::repeats::{PageRequest, RepeatedPages};
use crate::scan::{Cursor, FilteredPage, merged, through};
use crate::{bugs, waves};

/// The longest key. Every lock repeats the primary key.
const KEY_BYTES_MAX: usize = 4 << 10;
/// How many of its own writes a scan inspects to size a page.
const LOOKAHEAD: usize = 1024;

/// An open transaction.
///
/// Dropping it discards its writes. Its pessimistic locks then stay until they expire, so prefer
/// [`Transaction::rollback`].
pub struct Transaction {
    pub(crate) database: Database,
    pub(crate) start: Timestamp,
    /// The read timestamp. For a pessimistic transaction, this is when it had locked all keys.
    pub(crate) snapshot: Timestamp,
    pub(crate) began: Time,
    pub(crate) until: Time,
    /// The values read so far, for repeated reads.
    pub(crate) reads: BTreeMap<Bytes, Option<Bytes>>,
    pub(crate) read_ahead: ReadAhead,
    repeated_pages: RepeatedPages,
    /// The scanned spans that the commit must validate.
    pub(crate) spans: Vec<Span>,
    /// `None` deletes a key.
    pub(crate) writes: BTreeMap<Bytes, Option<Bytes>>,
    write_bytes: usize,
    /// The keys that a pessimistic transaction has locked. The first is the primary.
    pub(crate) acquired: Vec<Bytes>,
    /// The number of commit steps after which the client disappears, if it does.
    pub(crate) leaves_after: Option<u32>,
}

impl Database {
    /// Begins a transaction that must end by `until`.
    pub async fn begin(&self, until: Time) -> Result<Transaction, Error> {
        self.begin_locking(&[], until).await
    }

    /// Begins a transaction. With [`CommitMode::Pessimistic`] it first locks these keys, so that writing them cannot
    /// conflict. Other modes ignore the keys.
    pub fn begin_locking<'a>(
        &'a self,
        keys: &'a [Bytes],
        until: Time,
    ) -> BoxedFuture<'a, Result<Transaction, Error>> {
        boxed(|| async move {
            keys.iter().try_for_each(check_key)?;
            let began = self.now();
            let start = self.timestamp(until).await?;
            let mut transaction = Transaction {
                database: self.clone(),
                start,
                snapshot: start,
                began,
                until,
                reads: BTreeMap::new(),
                read_ahead: ReadAhead::default(),
                repeated_pages: RepeatedPages::default(),
                spans: Vec::new(),
                writes: BTreeMap::new(),
                write_bytes: 0,
                acquired: Vec::new(),
                leaves_after: None,
            };
            if self.options.mode == CommitMode::Pessimistic && !keys.is_empty() {
                transaction.acquired = keys.to_vec();
                transaction.acquired.sort();
                transaction.acquired.dedup();
                if let Err(failed) = transaction.acquire().await {
                    transaction.rollback();
                    return Err(failed);
                }
            }
            Ok(transaction)
        })
    }
}

pub(crate) fn check_key(key: &Bytes) -> Result<(), Error> {
    if key.len() > KEY_BYTES_MAX { Err(Error::TooLarge) } else { Ok(()) }
}

impl Transaction {
    /// Reads a key from the transaction's own writes, or else from its snapshot.
    pub async fn get(&mut self, key: &Bytes) -> Result<Option<Bytes>, Error> {
        check_key(key)?;
        if let Some(value) = self.writes.get(key).or_else(|| self.reads.get(key)) {
            return Ok(value.clone());
        }
        let value = self.database.get(key, self.snapshot, self.until).await?;
        self.reads.insert(key.clone(), value.clone());
        Ok(value)
    }

    /// Reads a key like [`Transaction::get`], but the commit never checks that the value still holds.
    pub async fn peek(&self, key: &Bytes) -> Result<Option<Bytes>, Error> {
        check_key(key)?;
        match self.writes.get(key) {
            Some(value) => Ok(value.clone()),
            None => Ok(self.database.get(key, self.snapshot, self.until).await?),
        }
    }

    /// Makes the commit fail if another transaction writes in the span after the snapshot, at any isolation level.
    /// Transactions that only watch a span do not conflict with each other.
    pub fn watch(&mut self, span: Span) {
        // A loop may scan one span a million times. Merging before each growth keeps the memory near the distinct spans.
        if self.spans.len() == self.spans.capacity() {
            self.spans = merged(std::mem::take(&mut self.spans));
            self.spans.reserve(self.spans.len());
        }
        self.spans.push(span);
    }

    /// Sets a key once the transaction commits.
    pub fn put(&mut self, key: Bytes, value: Bytes) -> Result<(), Error> {
        self.write(key, Some(value))
    }

    /// Removes a key once the transaction commits.
    pub fn delete(&mut self, key: Bytes) -> Result<(), Error> {
        self.write(key, None)
    }

    fn write(&mut self, key: Bytes, value: Option<Bytes>) -> Result<(), Error> {
        check_key(&key)?;
        let bytes = |value: &Option<Bytes>| key.len() + value.as_ref().map_or(0, |value| value.len());
        let total = self.write_bytes - self.writes.get(&key).map_or(0, bytes) + bytes(&value);
        if bytes(&value) > waves::REQUEST_BYTES_MAX || total > self.database.options.write_bytes_max {
            return Err(Error::TooLarge);
        }
        self.write_bytes = total;
        self.writes.insert(key, value);
        Ok(())
    }

    /// The first `limit` pairs of a span in an order, with the transaction's own writes applied.
    ///
    /// A scan that reaches its limit has read nothing beyond its last key, so later keys cause no conflict.
    pub fn scan<'a>(
        &'a mut self,
        span: &'a Span,
        order: Order,
        limit: usize,
    ) -> BoxedFuture<'a, Result<Vec<(Bytes, Bytes)>, Error>> {
        boxed(|| async move {
            let Some(span) = span.intersection(&Span::all()).filter(|_| limit > 0) else {
                return Ok(Vec::new());
            };
            let noted = self.database.options.mode.shards_choose();
            let mut cursor = Cursor { rest: Some(span.clone()), order, at: self.snapshot, noted };
            let mut pairs = Vec::new();
            while let Some(rest) = cursor.rest.as_ref().filter(|_| pairs.len() < limit) {
                // Own deletions hide stored pairs. Ask for as many more, or each hidden pair could cost a request.
                let wanted = (limit - pairs.len()).saturating_add(self.deletions_ahead(rest, order));
                let Some((read, stored)) =
                    self.database.next_page(&mut cursor, wanted, None, self.until).await?
                else {
                    break;
                };
                let own =
                    self.writes.range::<Bytes, _>(bounds(&read)).map(|(key, value)| (key, value.as_ref()));
                overlay(stored, own, order, limit, &mut pairs);
            }
            if bugs::locks_only_returned_keys(self.database.options.bugs) {
                self.reads.extend(pairs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
            } else if self.database.locks_reads() {
                let last = pairs.last().filter(|_| pairs.len() == limit);
                self.spans.push(last.map_or_else(|| span.clone(), |(last, _)| through(&span, order, last)));
            }
            Ok(pairs)
        })
    }

    /// Examines one page of a span: up to `limit` stored pairs of one region, and about as many own writes.
    /// The region applies the filter, so only the pairs that pass are sent. A page that is read often is kept.
    ///
    /// The transaction has read all examined keys. So a row that comes to pass the filter is a conflict too.
    pub fn scan_where<'a>(
        &'a mut self,
        span: &'a Span,
        order: Order,
        limit: NonZeroUsize,
        filter: &'a RowFilter,
    ) -> BoxedFuture<'a, Result<FilteredPage, Error>> {
        boxed(|| async move {
            let (is_descending, planted) = (order == Order::Descending, self.database.options.bugs);
            let request =
                PageRequest { span: span.clone(), is_descending, limit: limit.get(), filter: filter.clone() };
            let page = self.repeated_pages.read(&self.database, request, self.snapshot, self.until).await?;
            let Some((mut read, mut stored)) = page else { return Ok(FilteredPage::default()) };
            // Many own writes end the page too. Otherwise each short scan would copy them all.
            let mut written = self.writes.range::<Bytes, _>(bounds(&read));
            if let Some((last, _)) = if order == Order::Ascending {
                written.nth(limit.get())
            } else {
                written.nth_back(limit.get())
            } {
                read = through(&read, order, last);
                stored.retain(|(key, _)| read.contains(key));
            }
            let rest = span.without(&read).pop();
            // The region has not seen the own writes. One that fails the filter still hides the stored pair.
            let passes = |row: &&Bytes| filter.passes(row) || bugs::skips_filter_of_own_writes(planted);
            let own = self
                .writes
                .range::<Bytes, _>(bounds(&read))
                .map(|(key, value)| (key, value.as_ref().filter(passes)));
            let mut pairs = Vec::new();
            overlay(stored, own, order, usize::MAX, &mut pairs);
            if bugs::locks_only_passing_keys(planted) {
                self.reads.extend(pairs.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
            } else if self.database.locks_reads() {
                self.watch(read);
            }
            Ok(FilteredPage { pairs, rest })
        })
    }

    fn deletions_ahead(&self, span: &Span, order: Order) -> usize {
        let deletes =
            self.writes.range::<Bytes, _>(bounds(span)).map(|(_, value)| usize::from(value.is_none()));
        match order {
            Order::Ascending => deletes.take(LOOKAHEAD).sum(),
            Order::Descending => deletes.rev().take(LOOKAHEAD).sum(),
        }
    }

    /// Discards the writes, and releases pessimistic locks in the background.
    pub fn rollback(mut self) {
        if !self.acquired.is_empty() {
            let (start, keys) = (self.start, std::mem::take(&mut self.acquired));
            self.in_background(keys, move |keys| ShardOp::Abandon {
                keys,
                start,
                for_update: Timestamp::MAX,
            });
        }
    }

    /// For tests: the client disappears in the middle of the commit, and leaves its locks to others. Step 1 ends before
    /// the first phase, step 2 after it, and step 3 after the primary's commit.
    pub fn vanish_after(&mut self, steps: u32) {
        self.leaves_after = Some(steps);
    }

    /// Takes the pessimistic locks.
    async fn acquire(&mut self) -> Result<(), Error> {
        let (start, until, ttl, primary) = (self.start, self.until, self.ttl(), self.acquired[0].clone());
        let waves = self.database.primary_first(&primary, &self.acquired, |key| key.len());
        for (number, mut wave) in waves.into_iter().enumerate() {
            if number > 0 {
                self.heartbeat(&primary).await?;
            }
            while !wave.is_empty() {
                let for_update = self.snapshot;
                let op = |keys| ShardOp::Acquire { keys, primary: primary.clone(), start, for_update, ttl };
                let mut left = Vec::new();
                for (keys, answer) in self.database.ask_wave(&wave, op, until).await? {
                    match answer {
                        Ret::Values(_) => continue,
                        Ret::Locked(lock) => self.database.wait_for(lock, until).await?,
                        Ret::Conflict { .. } => {
                            self.database.env.observe(Event::Conflict);
                            self.snapshot = self.snapshot.max(self.database.timestamp(until).await?);
                        }
                        Ret::RolledBack => return Err(self.database.loss_of_locks()),
                        other => unreachable!("unexpected answer to Acquire: {other}"),
                    }
                    left.extend(keys);
                }
                wave = self.database.divide(left, |key| key.len()).concat();
            }
        }
        // A conflict may have advanced `self.snapshot` after some keys were locked. Those keys need no new check: their
        // locks kept other transactions from writing them.
        Ok(())
    }
}

fn bounds(span: &Span) -> (Bound<&Bytes>, Bound<&Bytes>) {
    (Bound::Included(&span.start), span.end.as_ref().map_or(Bound::Unbounded, Bound::Excluded))
}

/// Appends stored pairs and own writes in `order`, until there are `limit` pairs. The own writes come in ascending order.
fn overlay<'a>(
    stored: Vec<(Bytes, Bytes)>,
    mut own: impl DoubleEndedIterator<Item = (&'a Bytes, Option<&'a Bytes>)>,
    order: Order,
    limit: usize,
    pairs: &mut Vec<(Bytes, Bytes)>,
) {
    let precedes = |a: &Bytes, b: &Bytes| if order == Order::Ascending { a < b } else { a > b };
    let mut stored = stored.into_iter().peekable();
    while let Some((key, value)) = if order == Order::Ascending { own.next() } else { own.next_back() } {
        if pairs.len() >= limit {
            break;
        }
        pairs.extend(std::iter::from_fn(|| stored.next_if(|(other, _)| precedes(other, key))));
        stored.next_if(|(other, _)| other == key);
        pairs.extend(value.map(|value| (key.clone(), value.clone())));
    }
    pairs.extend(stored);
    pairs.truncate(limit);
}
