//! A log-structured merge tree (O'Neil et al., 1996), with leveled compaction as in LevelDB, or
//! size-tiered compaction.
//!
//! A batch goes to a write-ahead log and a memtable. A full memtable becomes a sorted table on level 0. Compactions
//! merge tables downwards, so that each deeper level is several times larger and has no overlaps. A read searches the
//! memtables, then the levels from the top, and stops at the first match. A range deletion writes one range tombstone,
//! which hides older data.
//!
//! **After a power loss** the store holds a prefix of whole batches, including all synced ones:
//!
//! - Logs are flushed in order, and recovery stops at the first missing sequence number. So only a suffix is lost.
//! - A table and its name are durable before the manifest edit that adds it. Replaced tables are removed once that edit
//!   is durable, and a replaced log once a later edit is. So damage to the last edit, which looks like a torn write,
//!   either loses nothing or is reported.
//! - Memtables are written out oldest first, so the tables hold a prefix too.
//! - Recovery writes the logs' batches to a table and starts a new manifest. So nothing is written after a possibly
//!   torn tail, and tables are the only old files still needed.
//!
//! After a failed write or flush of a log or the manifest, the engine refuses all later writes with the same error.
//! Reads still work. Dropping a future during such a write stops the engine too.
//! Writers help when maintenance falls behind. With too many full memtables or level 0 tables, each write first runs
//! one bounded step. This bounds memory and read amplification.
//!
//! Reading order: the crate's `batch`, `ranges`, `memtable`, `wal`, `table`, `version`, `manifest`, `source`, `merge`,
//! `compaction` (the choice, pure), `maintain` (its execution), `recovery`, `checkpoint`.

mod cache;
mod checkpoint;
mod compaction;
mod counters;
mod figure;
mod inspect;
mod maintain;
mod manifest;
mod memtable;
mod merge;
mod ranges;
mod recovery;
mod snapshot;
mod source;
mod table;
mod verify;
mod version;
mod wal;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use contract::figure::Figure;
use contract::{
    Batch, Bugs, DirLock, Durability, Engine, EngineError, EngineStats, Family, Fs, Range, ReadStore,
    TornTail,
};
use futures::lock::Mutex;
use serde::{Deserialize, Serialize};

use crate::any::{TunableOptions, Tuning};
use crate::batch::{self, Mutations};
use crate::log_file;
use crate::poison::PoisonFlag;
use crate::turn::yield_once;
use cache::BlockCache;
use compaction::CompactionChoice;
use counters::StatsCounters;
pub(crate) use inspect::FORMAT;
use maintain::MaintenanceState;
use memtable::{Memtable, MemtableView};
pub use snapshot::LsmSnapshot;
use table::Table;
use version::TableSet;
use wal::Wal;

/// Bytes of lazy batches buffered before a write: one page, or a quarter of a memtable if that is less.
const LAZY_BYTES: usize = 4 << 10;
/// Full memtables that may wait; with more, a writer writes one out itself.
const FULL_MEMTABLES: usize = 2;
/// Once level 0 holds this multiple of `l0_tables`, each write runs one compaction step.
const L0_SLACK: usize = 3;

/// How table blocks are stored on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compression {
    /// Uncompressed.
    #[default]
    None,
    /// An LZ4 block, where it is shorter.
    Lz4,
}

/// Which tables are merged, and when.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Compaction {
    /// Each level is a fixed number of times as large as the one above: few bytes to read, many to write.
    #[default]
    Leveled,
    /// Runs of similar size are merged: few bytes to write, more runs to read.
    Tiered,
}

/// How an [`Lsm`] is tuned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LsmOptions {
    /// A memtable is written out once its batches take this many bytes.
    pub memtable_bytes: usize,
    /// The approximate size of a table block, in bytes.
    pub block_bytes: usize,
    /// How many tables of level 0 make a compaction due.
    pub l0_tables: usize,
    /// How many bytes the uppermost level below level 0 may hold, if compaction is leveled.
    pub level_bytes: u64,
    /// The approximate size of a table that a compaction writes, in bytes.
    pub table_bytes: usize,
    /// For leveled compaction, the size ratio of adjacent levels. For tiered compaction, how many runs of similar size
    /// are merged. At least 2.
    pub fanout: u64,
    /// Bloom filter bits per key in new tables. 0 disables filters.
    pub filter_bits: usize,
    /// Bytes that a compaction reads with one request. For a hard disk, use the amount it transfers in one seek time.
    pub readahead_bytes: usize,
    /// Bytes of blocks that are kept in memory.
    pub block_cache_bytes: usize,
    /// How the blocks of new tables are stored.
    pub compression: Compression,
    /// How tables are merged.
    pub compaction: Compaction,
    /// The planted bugs.
    pub bugs: Bugs,
}

impl Default for LsmOptions {
    fn default() -> Self {
        Self {
            memtable_bytes: 1 << 20,
            block_bytes: 4 << 10,
            l0_tables: 4,
            level_bytes: 8 << 20,
            table_bytes: 2 << 20,
            fanout: 10,
            filter_bits: 10,
            readahead_bytes: 128 << 10,
            block_cache_bytes: 1 << 20,
            compression: Compression::None,
            compaction: Compaction::Leveled,
            bugs: Bugs::NONE,
        }
    }
}

impl TunableOptions for LsmOptions {
    fn tuned(self, tuning: &Tuning) -> Self {
        let memtable_bytes = tuning.memtable_bytes.unwrap_or(self.memtable_bytes);
        Self {
            memtable_bytes,
            block_bytes: tuning.page_bytes.unwrap_or(self.block_bytes),
            level_bytes: tuning.level_bytes.map_or(self.level_bytes, |bytes| bytes as u64),
            // Size the tables so that four fill a level, as in the defaults. Never make them smaller than a memtable:
            // each table costs a disk flush, so tiny tables would stall writes.
            table_bytes: tuning.level_bytes.map_or(self.table_bytes, |bytes| (bytes / 4).max(memtable_bytes)),
            block_cache_bytes: tuning.cache_bytes.unwrap_or(self.block_cache_bytes),
            compression: tuning.compression.unwrap_or(self.compression),
            filter_bits: tuning.filter_bits.unwrap_or(self.filter_bits),
            bugs: tuning.bugs,
            ..self
        }
    }
}

/// A log-structured merge tree. A clone is another handle on the same one.
pub struct Lsm<F: Fs>(Rc<LsmInner<F>>);

impl<F: Fs> Clone for Lsm<F> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

struct LsmInner<F: Fs> {
    fs: F,
    dir: Rc<str>,
    options: LsmOptions,
    cache: Rc<BlockCache>,
    state: RefCell<LsmState<F>>,
    poison: PoisonFlag,
    /// The tails that recovery cut off.
    torn_tails: Vec<TornTail>,
    /// Held while writing and flushing logs.
    logging: Mutex<()>,
    /// Held while changing the version. Taken before `logging` if both are needed.
    maintenance: Mutex<MaintenanceState<F>>,
    counters: Rc<StatsCounters>,
    write_stalls: Cell<u64>,
    /// Prevents a second open of the store.
    _lock: DirLock,
}

struct LsmState<F: Fs> {
    /// The last batch that was applied.
    seq: u64,
    /// All batches up to here survive a power loss.
    durable: u64,
    /// All batches up to here are in tables.
    flushed: u64,
    active: MemtableWithLog<F>,
    /// Oldest first.
    full: Vec<MemtableWithLog<F>>,
    version: Rc<TableSet<F>>,
    /// The compaction that the version makes due.
    choice: Option<CompactionChoice>,
    /// Tables that the current version does not list. They are removed once they have no readers.
    obsolete: Vec<Rc<Table<F>>>,
    next_file: u64,
}

/// A memtable with its log.
struct MemtableWithLog<F: Fs> {
    memtable: Rc<Memtable>,
    wal: Rc<Wal<F>>,
}

impl<F: Fs> Clone for MemtableWithLog<F> {
    fn clone(&self) -> Self {
        Self { memtable: Rc::clone(&self.memtable), wal: Rc::clone(&self.wal) }
    }
}

impl<F: Fs> MemtableWithLog<F> {
    fn new(dir: &str, number: u64) -> Self {
        Self { memtable: Rc::default(), wal: Rc::new(wal::create(dir, number)) }
    }
}

impl<F: Fs> LsmState<F> {
    fn take_file_number(&mut self) -> u64 {
        self.next_file += 1;
        self.next_file - 1
    }

    /// Applies a batch, then starts a new memtable if the active one is full.
    fn apply(&mut self, batch: Mutations, dir: &str, memtable_bytes: usize) -> u64 {
        assert!(!batch.is_empty(), "an empty batch must not get a sequence number");
        self.seq += 1;
        wal::push(&self.active.wal, self.seq, &batch);
        self.active.memtable.apply(self.seq, batch);
        // Decide whether the memtable is full by the size of its write-ahead log. Overwrites of one key grow only the
        // log, so a limit on the memtable's own size would let the log grow without bound.
        if self.active.wal.bytes() >= memtable_bytes as u64 {
            let fresh = MemtableWithLog::new(dir, self.take_file_number());
            assert_eq!(
                self.active.memtable.last_seq(),
                self.seq,
                "the full memtable must end with the latest batch"
            );
            assert!(self.active.wal.number() < fresh.wal.number(), "file numbers must increase");
            self.full.push(std::mem::replace(&mut self.active, fresh));
        }
        self.seq
    }
}

impl<F: Fs> Lsm<F> {
    fn count(&self, change: impl FnOnce(&mut EngineStats)) {
        self.0.counters.count(change);
    }

    fn snapshot_now(&self) -> LsmSnapshot<F> {
        let state = self.0.state.borrow();
        let newest_first = [&state.active].into_iter().chain(state.full.iter().rev());
        LsmSnapshot::new(
            newest_first.map(|each| Rc::new(MemtableView::new(&each.memtable, state.seq))).collect(),
            Rc::clone(&state.version),
            Rc::clone(&self.0.cache),
        )
    }

    /// The table bytes of each level, level 0 first. Their sum is the store's size on disk, excluding logs and
    /// manifest. Divided by the bytes of its pairs, it gives the space amplification.
    pub fn level_bytes(&self) -> Vec<u64> {
        let state = self.0.state.borrow();
        let bytes = |level: &Vec<Rc<Table<F>>>| level.iter().map(|table| table.meta.bytes).sum();
        (0..version::LEVELS).map(|level| state.version.levels().get(level).map_or(0, bytes)).collect()
    }

    /// Makes a writer run overdue maintenance, which bounds memory and read amplification.
    async fn catch_up(&self) -> Result<(), EngineError> {
        let (full, l0_tables) = {
            let state = self.0.state.borrow();
            (state.full.len(), state.version.levels()[0].len())
        };
        let is_level_0_full = l0_tables >= self.0.options.l0_tables * L0_SLACK;
        self.0.write_stalls.update(|stalls| stalls + u64::from(full > FULL_MEMTABLES || is_level_0_full));
        if full > FULL_MEMTABLES {
            self.flush_beyond(FULL_MEMTABLES).await?;
        }
        if is_level_0_full { self.step().await } else { Ok(()) }
    }

    /// Writes the logs' buffers, and flushes if `durability` requires it. Needs `logging`.
    async fn write_out(
        &self,
        memtables: &[MemtableWithLog<F>],
        durability: Durability,
    ) -> Result<(), EngineError> {
        let logs = memtables.iter().map(|memtable| &*memtable.wal);
        let bytes = log_file::write_out(&self.0.fs, logs, durability).await?;
        self.count(|stats| stats.bytes_written_to_files += bytes);
        Ok(())
    }

    /// The last batch, and the memtables and logs that hold batches up to it, oldest first.
    fn memtables(&self) -> Result<(u64, Vec<MemtableWithLog<F>>), EngineError> {
        let state = self.0.state.borrow();
        self.0.poison.check()?;
        Ok((state.seq, state.full.iter().chain([&state.active]).cloned().collect()))
    }

    /// Writes buffered lazy batches once they reach the threshold.
    async fn write_out_if_many(&self) -> Result<(), EngineError> {
        let lazy_bytes = LAZY_BYTES.min(self.0.options.memtable_bytes / 4);
        let many = || self.0.state.borrow().active.wal.buffered() >= lazy_bytes;
        if !many() {
            return Ok(());
        }
        let _logging = self.0.logging.lock().await;
        if !many() {
            return Ok(());
        }
        let (_, memtables) = self.memtables()?;
        self.0.poison.guard(self.write_out(&memtables, Durability::Lazy)).await
    }

    /// Makes all batches up to `seq` durable. Callers that wait at the same time share a flush.
    async fn sync_up_to(&self, seq: u64) -> Result<(), EngineError> {
        let is_durable = || self.0.state.borrow().durable >= seq;
        if is_durable() {
            return Ok(());
        }
        // Let other ready writers join this flush.
        yield_once().await;
        let _logging = self.0.logging.lock().await;
        if is_durable() {
            return Ok(());
        }
        let (last, memtables) = self.memtables()?;
        self.0.poison.guard(self.write_out(&memtables, Durability::Synced)).await?;
        let mut state = self.0.state.borrow_mut();
        state.durable = state.durable.max(last);
        assert!(seq <= state.durable, "the flush must make the awaited batch durable");
        assert!(
            state.durable <= state.seq,
            "the durable sequence number must not exceed the last applied one"
        );
        Ok(())
    }
}

impl<F: Fs> ReadStore for Lsm<F> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        let key = &batch::inner(family, key)[..];
        let version = {
            let state = self.0.state.borrow();
            if let Some(found) = state.active.memtable.get(key) {
                return Ok(found);
            }
            if let Some(found) = state.full.iter().rev().find_map(|full| full.memtable.get(key)) {
                return Ok(found);
            }
            Rc::clone(&state.version)
        };
        version.get(key, &self.0.cache).await
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        self.snapshot_now().visit(range, limit, pair).await
    }
}

impl<F: Fs> Engine for Lsm<F> {
    type Fs = F;
    type Options = LsmOptions;
    type Snapshot = LsmSnapshot<F>;

    async fn open(fs: &F, dir: &str, options: &LsmOptions) -> Result<Self, EngineError> {
        assert!(
            options.l0_tables > 0 && options.level_bytes > 0,
            "l0_tables and level_bytes must be positive"
        );
        assert!(options.fanout > 1, "fanout must be at least 2");
        recovery::open(fs, dir, *options).await
    }

    fn torn_tails(&self) -> &[TornTail] {
        &self.0.torn_tails
    }

    async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        self.catch_up().await?;
        let seq = {
            let mut state = self.0.state.borrow_mut();
            self.0.poison.check()?;
            let bytes = batch.bytes() as u64;
            let mutations = batch::mutations(batch);
            if mutations.is_empty() {
                state.seq
            } else {
                self.count(|stats| stats.bytes_written_by_callers += bytes);
                state.apply(mutations, &self.0.dir, self.0.options.memtable_bytes)
            }
        };
        match durability {
            Durability::Synced => self.sync_up_to(seq).await,
            Durability::Lazy => self.write_out_if_many().await,
        }
    }

    async fn sync(&self) -> Result<(), EngineError> {
        self.0.poison.check()?;
        let seq = self.0.state.borrow().seq;
        self.sync_up_to(seq).await
    }

    fn snapshot(&self) -> LsmSnapshot<F> {
        self.snapshot_now()
    }

    async fn checkpoint(&self, dir: &str) -> Result<(), EngineError> {
        self.checkpoint_into(dir).await
    }

    async fn maintain(&self) -> Result<bool, EngineError> {
        self.step().await?;
        Ok(self.needs_maintenance())
    }

    fn needs_maintenance(&self) -> bool {
        let state = self.0.state.borrow();
        let unread = |table: &Rc<Table<F>>| Rc::strong_count(table) == 1;
        !state.full.is_empty() || state.choice.is_some() || state.obsolete.iter().any(unread)
    }

    async fn verify(&self) -> Result<(), EngineError> {
        self.verify_all().await
    }

    fn stats(&self) -> EngineStats {
        self.0.counters.stats()
    }

    fn write_stalls(&self) -> u64 {
        self.0.write_stalls.get()
    }

    fn figure(&self) -> Option<Figure> {
        Some(self.levels_figure())
    }
}
