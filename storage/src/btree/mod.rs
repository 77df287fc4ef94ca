//! A B+tree (Bayer and McCreight, 1972) of pages in one file, with a rollback journal or a write-ahead
//! log, as in SQLite.
//!
//! A batch changes pages in memory, atomically. All dirty pages are later written as one *group*. That happens when a
//! caller needs a batch to be durable, when most of the pool is dirty, or during maintenance. A group holds whole
//! batches in order, and survives a crash entirely or not at all. So the store always holds a prefix of the batches. A
//! lazy batch costs only memory, and many that change one page cost one write of it.
//!
//! **Synced puts are slow** because the log holds whole pages. With the default options each one writes 13 KB: the leaf
//! and the meta page to the log, a mark, and the leaf to the data file. Making them much faster would take a log of
//! changes instead of pages.
//!
//! **Invariants**
//!
//! - A page is either free in the map or used once: by a tree, by an overflow chain, or as a fixed page.
//! - In each tree, keys are ordered, all leaves have the same depth, and branches have at least two children.
//! - A page's checksum covers its own number and the group that wrote it.
//! - A dirty page stays in memory until a group has written it.
//! - An unflushed write never touches a sector that holds acknowledged data which is still needed. A power loss may
//!   leave anything in such a sector. Pages are whole sectors, and log records are padded to whole sectors.
//!
//! **After a power loss, [`Mode::Rollback`].** A group takes three flushes:
//!
//! 1. The old pages go to the journal. Until this flush completes, the data file is untouched.
//! 2. The new pages go to the data file.
//! 3. The meta page follows, with the group's number. Until this flush completes, the meta page is old or torn, and
//!    recovery copies the complete journal back. Afterwards the journal is no newer than the meta page, so it is not
//!    copied back.
//!
//! Recovery distinguishes a damaged journal from an incomplete one by looking for a data page newer than the meta page.
//! A group is acknowledged after its third flush. The journal is then invalidated, without a flush, so that later
//! damage to the meta page is not mistaken for a torn write. If the process died before that, its last flush may have
//! failed. Recovery then writes the group again under the next number.
//!
//! **After a power loss, [`Mode::Wal`].** A group is one log record under one checksum. Logs are flushed in order, and
//! recovery stops at the first missing group. So only an unacknowledged suffix is lost. A log's pages go to the data
//! file once the log is full and flushed. The log is removed once the data file is flushed. Until then recovery copies
//! the pages again, so torn pages in the data file are harmless.
//!
//! Recovery makes the logs durable before it trusts them, copies them into the data file, and starts new logs. So
//! nothing is written after a torn tail. A log's header records whether the previous log was durable when it began. In
//! an idle store, maintenance appends a *mark* that records how much is durable. Damage to the last group is then not
//! mistaken for a torn tail either.
//!
//! **Snapshots** are kept in memory in both modes; `snapshot` explains why.
//!
//! After a write or flush fails or is dropped half-way, the engine refuses all later writes with the same error. Reads
//! still work. If a batch fails to read a page, it is not applied and the engine continues.
//!
//! A page is at least 512 bytes, one sector. A lazy batch never flushes in mode `Wal`. In mode `Rollback` it flushes
//! when three quarters of the pool are dirty, because a page may be overwritten only once its old content is durable.
//!
//! Reading order:
//!
//! - `page`, `cell`, `header`: the data file's format
//! - `pool`, `history`, `load`: pages in memory
//! - `search`, `txn`, `grow`, `shrink`: the tree
//! - `snapshot`: reads
//! - `commit`, `rollback`, `wal`: groups, and the files that make them durable
//! - `recovery`, `maintain`, `vacuum`, `verify`

mod bugs;
mod cell;
mod commit;
mod copy;
mod figure;
mod grow;
mod header;
mod history;
mod inspect;
mod load;
mod maintain;
mod page;
mod pool;
mod recovery;
mod rollback;
mod search;
mod shrink;
mod snapshot;
mod txn;
mod vacuum;
mod verify;
mod wal;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use contract::figure::Figure;
use contract::{
    Batch, Bugs, Change, DirLock, Durability, Engine, EngineError, EngineStats, Family, Fs, Range, ReadStore,
    TornTail,
};
use futures::lock::Mutex;
use serde::{Deserialize, Serialize};

use crate::any::{TunableOptions, Tuning};
use crate::poison::PoisonFlag;
use crate::turn::yield_once;
use commit::FlushWaiters;
use header::StoreHeader;
use history::PageHistory;
pub(crate) use inspect::FORMAT;
use load::{DataFile, PendingPageLoads};
use page::{Page, PageNo};
use pool::BufferPool;
use rollback::RollbackJournal;
pub use snapshot::BTreeSnapshot;
use txn::Txn;
use vacuum::VacuumCursor;
use wal::WalSet;

/// A batch with at least this many changes is sorted.
const MANY_CHANGES: usize = 1000;

/// How a [`BTree`] makes its groups durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// Pages are written in place, after their old content has gone to a journal.
    Rollback,
    /// Pages are written to a log, and copied into the data file later.
    #[default]
    Wal,
}

/// How a [`BTree`] is tuned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BTreeOptions {
    /// The size of a page in bytes, a power of two from 512 to 32768. A store that exists keeps its own.
    pub page_bytes: usize,
    /// Bytes of pages kept in memory. Up to three quarters may be dirty.
    pub pool_bytes: usize,
    /// How groups are made durable. A store may be opened in another mode than before.
    pub mode: Mode,
    /// In mode [`Mode::Wal`], the size in bytes at which a log is full.
    pub wal_bytes: u64,
    /// The planted bugs.
    pub bugs: Bugs,
}

impl Default for BTreeOptions {
    fn default() -> Self {
        Self {
            page_bytes: 4 << 10,
            pool_bytes: 8 << 20,
            mode: Mode::default(),
            wal_bytes: 4 << 20,
            bugs: Bugs::NONE,
        }
    }
}

impl BTreeOptions {
    /// The most bytes of key and value that a leaf holds itself. A larger pair takes at least one more whole page.
    pub fn inline_bytes_max(&self) -> usize {
        cell::max_local(self.page_bytes)
    }

    /// The size of the buffer pool. It exceeds `pool_bytes` if that has too few pages.
    pub fn actual_pool_bytes(&self) -> usize {
        self.pool_bytes.max(pool::FRAMES_MIN * self.page_bytes)
    }
}

impl TunableOptions for BTreeOptions {
    fn tuned(self, tuning: &Tuning) -> Self {
        /// A tuned write-ahead log holds at least this many pages, which is a few batches.
        const WAL_PAGES_MIN: usize = 16;
        let page_bytes = tuning.page_bytes.unwrap_or(self.page_bytes);
        let wal_bytes = tuning.memtable_bytes.map(|bytes| bytes.max(WAL_PAGES_MIN * page_bytes) as u64);
        Self {
            page_bytes,
            pool_bytes: tuning.cache_bytes.unwrap_or(self.pool_bytes),
            mode: self.mode,
            wal_bytes: wal_bytes.unwrap_or(self.wal_bytes),
            bugs: tuning.bugs,
        }
    }
}

/// A B+tree. A clone is another handle on the same one.
pub struct BTree<F: Fs>(Rc<BTreeInner<F>>);

impl<F: Fs> Clone for BTree<F> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

struct BTreeInner<F: Fs> {
    fs: F,
    dir: Rc<str>,
    options: BTreeOptions,
    data: DataFile<F>,
    state: RefCell<BTreeState<F>>,
    poison: PoisonFlag,
    /// The tails that recovery cut off.
    torn_tails: Vec<TornTail>,
    /// Held while applying a batch. Taken last.
    writing: Mutex<()>,
    /// Held while writing and flushing groups. Releasing it wakes `flush_waiters`.
    committing: Mutex<RollbackJournal<F>>,
    flush_waiters: FlushWaiters,
    /// Held during background work. Taken first.
    maintaining: Mutex<VacuumCursor>,
    stats: Cell<EngineStats>,
    write_stalls: Cell<u64>,
    /// Prevents a second open of the store.
    _lock: DirLock,
}

struct BTreeState<F: Fs> {
    /// The last batch that was applied.
    seq: u64,
    /// All batches up to here survive a power loss.
    durable: u64,
    /// The last group that was taken.
    group: u64,
    header: Rc<StoreHeader>,
    /// The header as of the last group.
    grouped: Rc<StoreHeader>,
    pool: BufferPool,
    /// Pages that were changed since the last group.
    dirty: BTreeSet<PageNo>,
    /// In mode `Rollback`, the data file's content of each dirty page.
    originals: Option<BTreeMap<PageNo, Page>>,
    history: PageHistory,
    loads: PendingPageLoads,
    wals: WalSet<F>,
}

impl<F: Fs> BTreeState<F> {
    /// Whether the dirty pages must be written before more are changed.
    fn is_full(&self) -> bool {
        self.dirty.len() >= self.pool.capacity() / 4 * 3
    }
}

/// Sorts a large batch by key, without changing its effect. Changes to one page then come together and hit the CPU
/// caches. No change moves across a range deletion.
fn in_key_order(mut changes: Vec<Change>) -> Vec<Change> {
    fn sort_key(change: &Change) -> Option<(Family, &[u8])> {
        match change {
            Change::Put { family, key, .. } | Change::Delete { family, key } => Some((*family, key)),
            Change::DeleteRange { .. } => None,
        }
    }
    if changes.len() >= MANY_CHANGES {
        for run in changes.chunk_by_mut(|a, b| sort_key(a).is_some() && sort_key(b).is_some()) {
            // The sort is stable, so the last change to a key still wins.
            run.sort_by(|a, b| sort_key(a).cmp(&sort_key(b)));
        }
    }
    changes
}

impl<F: Fs> BTree<F> {
    fn count(&self, change: impl FnOnce(&mut EngineStats)) {
        let mut stats = self.0.stats.get();
        change(&mut stats);
        self.0.stats.set(stats);
    }

    /// Applies a batch in memory and returns its number.
    async fn apply(&self, batch: Batch) -> Result<u64, EngineError> {
        let _writing = self.0.writing.lock().await;
        self.0.poison.check()?;
        let bytes = batch.bytes() as u64;
        let mut txn = Txn::new(self);
        for change in in_key_order(batch.changes) {
            match change {
                Change::Put { family, key, value } => txn.put(family, &key, &value).await?,
                Change::Delete { family, key } => txn.delete(family, &key).await?,
                Change::DeleteRange { family, from, to } => {
                    txn.delete_range(family, &from, to.as_deref()).await?;
                }
            }
        }
        txn.commit();
        self.count(|stats| stats.bytes_written_by_callers += bytes);
        Ok(self.0.state.borrow().seq)
    }

    /// Makes all batches up to `seq` durable. Callers that wait at the same time share a flush.
    async fn sync_up_to(&self, seq: u64) -> Result<(), EngineError> {
        let is_durable = || self.0.state.borrow().durable >= seq;
        if is_durable() {
            return Ok(());
        }
        // Let other ready writers join this flush.
        yield_once().await;
        while !is_durable() {
            self.0.poison.check()?;
            match self.try_committing() {
                Some(mut committing) => {
                    self.commit(&mut committing, Durability::Synced).await?;
                    assert!(is_durable(), "the flush must make the awaited batch durable");
                }
                None => self.0.flush_waiters.wait().await,
            }
        }
        Ok(())
    }
}

impl<F: Fs> ReadStore for BTree<F> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        let cached_result = {
            let state = self.0.state.borrow();
            let hits = Cell::new(0);
            let cached = |no| {
                hits.set(hits.get() + 1);
                state.pool.get(no)
            };
            let found = search::get_cached(state.header.root(family), key, cached);
            // Count the cache hits only if the whole lookup was served from the cache. Otherwise the slow path below
            // repeats the lookup and would count them twice.
            found.inspect(|_| self.count(|stats| stats.cache_hits += hits.get()))
        };
        match cached_result {
            Some(found) => Ok(found),
            None => self.snapshot().get_in(family, key).await,
        }
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        self.snapshot().visit(range, limit, pair).await
    }
}

impl<F: Fs> Engine for BTree<F> {
    type Fs = F;
    type Options = BTreeOptions;
    type Snapshot = BTreeSnapshot<F>;

    async fn open(fs: &F, dir: &str, options: &BTreeOptions) -> Result<Self, EngineError> {
        assert!(
            page::is_page_size(options.page_bytes),
            "page_bytes must be a power of two from 512 to 32768"
        );
        recovery::open(fs, dir, *options).await
    }

    fn torn_tails(&self) -> &[TornTail] {
        &self.0.torn_tails
    }

    async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        self.catch_up().await?;
        let seq = if batch.is_empty() {
            let state = self.0.state.borrow();
            self.0.poison.check()?;
            state.seq
        } else {
            self.prefetch_paths(&batch).await?;
            self.apply(batch).await?
        };
        match durability {
            Durability::Synced => self.sync_up_to(seq).await,
            Durability::Lazy => Ok(()),
        }
    }

    async fn sync(&self) -> Result<(), EngineError> {
        self.0.poison.check()?;
        let seq = self.0.state.borrow().seq;
        self.sync_up_to(seq).await
    }

    fn snapshot(&self) -> BTreeSnapshot<F> {
        BTreeSnapshot::new(self)
    }

    async fn checkpoint(&self, dir: &str) -> Result<(), EngineError> {
        copy::copy(self, &self.snapshot(), dir).await
    }

    async fn maintain(&self) -> Result<bool, EngineError> {
        self.step().await?;
        Ok(self.needs_maintenance())
    }

    fn needs_maintenance(&self) -> bool {
        self.next_step().is_some()
    }

    async fn verify(&self) -> Result<(), EngineError> {
        verify::verify(self, &self.snapshot()).await
    }

    fn write_stalls(&self) -> u64 {
        self.0.write_stalls.get()
    }

    fn figure(&self) -> Option<Figure> {
        Some(self.pages_figure())
    }

    fn stats(&self) -> EngineStats {
        self.0.stats.get()
    }
}
