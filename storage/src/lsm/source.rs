//! One sorted source of a merge: a memtable, or tables in sequence; read in either direction.
//!
//! An ascending seek finds the first key at or after a bound. A descending seek finds the last key before it.

use std::collections::VecDeque;
use std::ops::{Bound, Range};
use std::rc::Rc;

use contract::{EngineError, Fs, Order};

use super::cache::BlockCache;
use super::memtable::MemtableView;
use super::ranges::RangeSet;
use super::table::{Block, BlockCursor, ReverseCursor};
use super::version::SortedRun;

/// Pairs taken out of a memtable at once: at first, and at most. Each chunk is twice the one before, so that a
/// short scan copies few that it does not return.
const FIRST_CHUNK: usize = 2;
const LARGEST_CHUNK: usize = 256;
/// Room for the first chunks of small pairs.
const CHUNK_BYTES: usize = 512;
/// A scan reads this many blocks singly from each source before it starts to read ahead.
const SINGLE_BLOCKS: usize = 8;
/// Bytes that such a scan reads with one request.
const SCAN_READAHEAD_BYTES: usize = 32 << 10;

/// How a source gets its blocks.
#[derive(Clone)]
pub(super) enum BlockReadMode {
    /// For scans: single blocks through the cache at first. A long scan then bypasses the cache.
    Cached(Rc<BlockCache>),
    /// For compactions, which ascend: this many bytes per request, bypassing the cache.
    Ahead(usize),
}

pub(super) enum MergeSource<F: Fs> {
    Memory(MemtableSource),
    Tables(TableSource<F>),
}

/// A memtable as of a sequence number.
pub(super) struct MemtableSource {
    view: Rc<MemtableView>,
    order: Order,
    /// Copies of the next keys and values, back to back. The memtable may change while the merge waits for a table.
    bytes: Vec<u8>,
    /// The places of those keys and values in `bytes`.
    chunk: VecDeque<(Range<usize>, Option<Range<usize>>)>,
    /// How many pairs the next chunk has.
    next_chunk: usize,
}

impl MemtableSource {
    fn seek(&mut self, bound: &[u8]) {
        self.next_chunk = FIRST_CHUNK;
        self.take(Bound::Included(bound));
    }

    /// Takes a chunk from a bound on or, descending, before it.
    fn take(&mut self, bound: Bound<&[u8]>) {
        let Self { view, order, bytes, chunk, next_chunk } = self;
        bytes.clear();
        chunk.clear();
        let mut copy = |part: &[u8]| {
            bytes.extend_from_slice(part);
            bytes.len() - part.len()..bytes.len()
        };
        view.visit(bound, *order, *next_chunk, |key, value| {
            chunk.push_back((copy(key), value.map(&mut copy)))
        });
        *next_chunk = LARGEST_CHUNK.min(*next_chunk * 2);
    }

    #[inline]
    fn current(&self) -> Option<(&[u8], Option<&[u8]>)> {
        let (key, value) = self.chunk.front()?.clone();
        Some((&self.bytes[key], value.map(|value| &self.bytes[value])))
    }

    fn advance(&mut self) {
        let Some((last, _)) = self.chunk.pop_front() else { return };
        if self.chunk.is_empty() {
            let last = self.bytes[last].to_vec();
            self.take(Bound::Excluded(&last));
        }
    }
}

/// A position in a block, for either direction.
enum ForwardOrBackwardCursor {
    Forward(BlockCursor),
    Backward(ReverseCursor),
}

type DecodeError = &'static str;

impl ForwardOrBackwardCursor {
    #[inline]
    fn at_end(&self) -> bool {
        match self {
            Self::Forward(cursor) => cursor.at_end(),
            Self::Backward(cursor) => cursor.at_end(),
        }
    }

    #[inline]
    fn key(&self) -> &[u8] {
        match self {
            Self::Forward(cursor) => cursor.key(),
            Self::Backward(cursor) => cursor.key(),
        }
    }

    #[inline]
    fn entry<'a>(&'a self, block: &'a Block) -> (&'a [u8], Option<&'a [u8]>) {
        match self {
            Self::Forward(cursor) => (cursor.key(), cursor.value(block)),
            Self::Backward(cursor) => (cursor.key(), cursor.value(block)),
        }
    }

    /// Moves to the block's first entry in scan order.
    fn enter(&mut self, block: &Block) -> Result<(), DecodeError> {
        match self {
            Self::Forward(cursor) => cursor.first(block),
            Self::Backward(cursor) => cursor.last(block),
        }
    }

    fn seek(&mut self, block: &Block, bound: &[u8]) -> Result<(), DecodeError> {
        match self {
            Self::Forward(cursor) => cursor.seek(block, bound),
            Self::Backward(cursor) => cursor.seek(block, bound),
        }
    }

    #[inline]
    fn advance(&mut self, block: &Block) -> Result<(), DecodeError> {
        match self {
            Self::Forward(cursor) => cursor.advance(block),
            Self::Backward(cursor) => cursor.advance(block),
        }
    }
}

/// The tables of a run.
pub(super) struct TableSource<F: Fs> {
    run: Rc<SortedRun<F>>,
    blocks: BlockReadMode,
    order: Order,
    /// The table that is being read, while `fetched` holds blocks of it.
    table: usize,
    /// Consecutive blocks of it; the first one is being read. Empty once all is read.
    fetched: VecDeque<Rc<Block>>,
    /// The number of the block that is being read.
    block: usize,
    /// Blocks that were fetched one at a time.
    singles: usize,
    cursor: ForwardOrBackwardCursor,
}

impl<F: Fs> TableSource<F> {
    /// Fetches the current block, alone or with readahead.
    async fn fetch(&mut self) -> Result<(), EngineError> {
        let table = &self.run.tables[self.table];
        assert!(self.block < table.blocks(), "block index out of range");
        let ahead = match &self.blocks {
            BlockReadMode::Cached(cache)
                if self.singles < SINGLE_BLOCKS || self.order == Order::Descending =>
            {
                self.singles += 1;
                self.fetched.push_back(table.block(self.block, cache).await?);
                return Ok(());
            }
            BlockReadMode::Cached(_) => SCAN_READAHEAD_BYTES,
            BlockReadMode::Ahead(bytes) => *bytes,
        };
        self.fetched.extend(table.run(self.block, ahead).await?);
        Ok(())
    }

    fn malformed(&self, what: DecodeError) -> EngineError {
        self.run.tables[self.table].corrupt_block(self.block, what)
    }

    /// The table and block that hold the bound, if the source reaches it.
    fn locate(&self, bound: &[u8]) -> Option<(usize, usize)> {
        match self.order {
            Order::Ascending => {
                let table = self.run.tables.partition_point(|table| table.meta.end.as_slice() <= bound);
                let block = self.run.tables.get(table)?.block_of(bound);
                // A range tombstone can extend a table's key range past its last key. If no block of this table reaches
                // `bound`, go on to the next table.
                if block < self.run.tables[table].blocks() {
                    Some((table, block))
                } else {
                    self.table_from(table + 1)
                }
            }
            Order::Descending => {
                let after = self.run.tables.partition_point(|table| table.meta.smallest.as_slice() < bound);
                let table = after.checked_sub(1)?;
                let last = self.run.tables[table].blocks().checked_sub(1);
                match last {
                    Some(last) => Some((table, self.run.tables[table].block_of(bound).min(last))),
                    None => self.table_before(table),
                }
            }
        }
    }

    /// The first block of the first table from `table` on that has any.
    fn table_from(&self, table: usize) -> Option<(usize, usize)> {
        let table = (table..self.run.tables.len()).find(|table| self.run.tables[*table].blocks() > 0)?;
        Some((table, 0))
    }

    /// The last block of the last table before `table` that has any.
    fn table_before(&self, table: usize) -> Option<(usize, usize)> {
        let table = (0..table).rev().find(|table| self.run.tables[*table].blocks() > 0)?;
        Some((table, self.run.tables[table].blocks() - 1))
    }

    async fn seek(&mut self, bound: &[u8]) -> Result<(), EngineError> {
        let Some((table, block)) = self.locate(bound) else {
            self.fetched.clear();
            return Ok(());
        };
        let ahead = block.wrapping_sub(self.block);
        if table == self.table && block >= self.block && ahead < self.fetched.len() {
            self.fetched.drain(..ahead);
        } else {
            self.fetched.clear();
        }
        (self.table, self.block) = (table, block);
        if self.fetched.is_empty() {
            self.fetch().await?;
        }
        let sought = self.cursor.seek(&self.fetched[0], bound);
        sought.map_err(|what| self.malformed(what))?;
        self.skip_ends().await
    }

    #[inline]
    fn advance(&mut self) -> Result<bool, EngineError> {
        assert!(!self.cursor.at_end(), "advance called on an exhausted source");
        let advanced = self.cursor.advance(&self.fetched[0]);
        advanced.map_err(|what| self.malformed(what))?;
        Ok(!self.cursor.at_end())
    }

    /// The next table and block in scan order.
    fn next_block(&self) -> Option<(usize, usize)> {
        match self.order {
            Order::Ascending if self.block + 1 < self.run.tables[self.table].blocks() => {
                Some((self.table, self.block + 1))
            }
            Order::Ascending => self.table_from(self.table + 1),
            Order::Descending if self.block > 0 => Some((self.table, self.block - 1)),
            Order::Descending => self.table_before(self.table),
        }
    }

    /// At the end of a block, goes to the next one.
    async fn skip_ends(&mut self) -> Result<(), EngineError> {
        while self.cursor.at_end() {
            self.fetched.pop_front();
            let Some((table, block)) = self.next_block() else {
                assert!(self.fetched.is_empty(), "readahead must not go past the last block");
                return Ok(());
            };
            assert!(
                table == self.table || self.fetched.is_empty(),
                "readahead must not cross into the next table"
            );
            (self.table, self.block) = (table, block);
            if self.fetched.is_empty() {
                self.fetch().await?;
            }
            let entered = self.cursor.enter(&self.fetched[0]);
            entered.map_err(|what| self.malformed(what))?;
        }
        Ok(())
    }

    fn covering(&self, key: &[u8]) -> Option<(&[u8], &[u8])> {
        let table = self.run.tables.partition_point(|table| table.meta.end.as_slice() <= key);
        self.run.tables.get(table)?.ranges().covering(key)
    }
}

impl<F: Fs> MergeSource<F> {
    pub(super) fn memory(view: Rc<MemtableView>, order: Order) -> Self {
        let bytes = Vec::with_capacity(CHUNK_BYTES);
        Self::Memory(MemtableSource { view, order, bytes, chunk: VecDeque::new(), next_chunk: FIRST_CHUNK })
    }

    pub(super) fn tables(run: Rc<SortedRun<F>>, blocks: BlockReadMode, order: Order) -> Self {
        let cursor = match order {
            Order::Ascending => ForwardOrBackwardCursor::Forward(BlockCursor::default()),
            Order::Descending => {
                assert!(
                    matches!(blocks, BlockReadMode::Cached(_)),
                    "readahead supports only ascending order"
                );
                ForwardOrBackwardCursor::Backward(ReverseCursor::default())
            }
        };
        let fetched = VecDeque::new();
        Self::Tables(TableSource { run, blocks, order, table: 0, fetched, block: 0, singles: 0, cursor })
    }

    /// The current entry. A value of `None` is a tombstone.
    #[inline]
    pub(super) fn current(&self) -> Option<(&[u8], Option<&[u8]>)> {
        match self {
            Self::Memory(memory) => memory.current(),
            Self::Tables(tables) => tables.fetched.front().map(|block| tables.cursor.entry(block)),
        }
    }

    /// The current entry's key.
    #[inline(always)]
    pub(super) fn key(&self) -> Option<&[u8]> {
        match self {
            Self::Memory(memory) => memory.chunk.front().map(|(key, _)| &memory.bytes[key.clone()]),
            Self::Tables(tables) => (!tables.fetched.is_empty()).then(|| tables.cursor.key()),
        }
    }

    pub(super) async fn seek(&mut self, bound: &[u8]) -> Result<(), EngineError> {
        match self {
            Self::Memory(memory) => {
                memory.seek(bound);
                Ok(())
            }
            Self::Tables(tables) => tables.seek(bound).await,
        }
    }

    /// Goes to the next entry, unless its block has ended. [`MergeSource::next_block`] must follow a `false`.
    ///
    /// Most steps read no file, and a future for each would cost as much as the step.
    #[inline]
    pub(super) fn advance(&mut self) -> Result<bool, EngineError> {
        match self {
            Self::Memory(memory) => {
                memory.advance();
                Ok(true)
            }
            Self::Tables(tables) => tables.advance(),
        }
    }

    pub(super) async fn next_block(&mut self) -> Result<(), EngineError> {
        let Self::Tables(tables) = self else { unreachable!("a memtable has no blocks") };
        tables.skip_ends().await
    }

    /// Whether it has any range tombstone.
    pub(super) fn has_ranges(&self) -> bool {
        match self {
            Self::Memory(memory) => !memory.view.ranges().is_empty(),
            Self::Tables(tables) => tables.run.has_ranges,
        }
    }

    /// The range tombstone of this source that covers a key.
    pub(super) fn covering(&self, key: &[u8]) -> Option<(&[u8], &[u8])> {
        match self {
            Self::Memory(memory) => memory.view.ranges().covering(key),
            Self::Tables(tables) => tables.covering(key),
        }
    }

    /// Adds its range tombstones to a set.
    pub(super) fn collect_ranges(&self, set: &mut RangeSet) {
        match self {
            Self::Memory(memory) => set.extend(memory.view.ranges()),
            Self::Tables(tables) => tables.run.tables.iter().for_each(|table| set.extend(table.ranges())),
        }
    }
}
