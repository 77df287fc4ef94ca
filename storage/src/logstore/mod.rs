//! A log-structured store with an index in memory (Bitcask; Sheehy and Smith, 2010).
//!
//! A batch is appended to the active segment, and an ordered index in memory says where each key's
//! value is: a write costs one append, a read at most one request, and memory grows with the number of
//! keys. It is the baseline that the other engines are measured against.
//!
//! Segments hold consecutively numbered batches (see the crate's `batch` module). Once the sealed segments are mostly
//! stale, their live values are copied into one *merged* segment. The merge runs in steps, alongside readers and
//! writers. A merged segment replaces every segment up to its own number, so it needs no tombstones. A *hint* file
//! lists its entries, so that recovery need not read the values.
//!
//! **After a power loss** the store holds a prefix of whole batches, including all synced ones:
//!
//! - Segments are flushed in order, and recovery stops at the first missing batch. Everything after it is durably
//!   removed before any write.
//! - A merged segment is renamed only once it is complete and durable, as is every batch that made one of its input
//!   values stale. The inputs are removed after the rename.
//! - Each open starts a new segment, so nothing is written after a possibly torn tail. The recovered data is made
//!   durable first, even if earlier flushes failed.
//!
//! After a failed write or flush, the store refuses all later writes with the same error. Reads still work.
//!
//! | File | Content |
//! |---|---|
//! | `N.segment` | a log (see the crate's `log` module) of batches, magic `SBlogseg` |
//! | `N.merged` | see `merged` |
//! | `N.hint` | see `merged` |
//! | `N.merging` | incomplete merge |
//!
//! Reading order: `index`, `segment`, `recovery`, `merged` (the format), `merge`, `checkpoint`.

mod checkpoint;
mod index;
mod inspect;
mod merge;
mod merged;
mod recovery;
mod segment;
mod snapshot;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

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
use index::{KeyIndex, ValueLocation};
pub(crate) use inspect::FORMAT;
use merge::RunningMerge;
use segment::{Segment, SegmentKind};
pub use snapshot::LogStoreSnapshot;

/// Bytes of lazy batches buffered before a write: one page, or a quarter of a segment if that is less.
const LAZY_BYTES: usize = 4 << 10;

/// How a [`LogStore`] is tuned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogStoreOptions {
    /// A segment is sealed once it has this many bytes.
    pub segment_bytes: u64,
    /// Bytes of keys and values that one step of a merge copies.
    pub step_bytes: usize,
    /// The planted bugs.
    pub bugs: Bugs,
}

impl Default for LogStoreOptions {
    fn default() -> Self {
        Self { segment_bytes: 1 << 20, step_bytes: 256 << 10, bugs: Bugs::NONE }
    }
}

impl TunableOptions for LogStoreOptions {
    fn tuned(self, tuning: &Tuning) -> Self {
        let segment_bytes = tuning.memtable_bytes.map_or(self.segment_bytes, |bytes| bytes as u64);
        Self { segment_bytes, bugs: tuning.bugs, ..self }
    }
}

/// A log-structured store. A clone is another handle on the same one.
pub struct LogStore<F: Fs>(Rc<LogStoreInner<F>>);

impl<F: Fs> Clone for LogStore<F> {
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

struct LogStoreInner<F: Fs> {
    fs: F,
    dir: Rc<str>,
    options: LogStoreOptions,
    state: RefCell<LogStoreState<F>>,
    poison: PoisonFlag,
    /// The tails that recovery cut off.
    torn_tails: Vec<TornTail>,
    /// Held while writing and flushing segments.
    logging: Mutex<()>,
    /// Held while merging. Taken before `logging` if both are needed.
    merging: Mutex<Option<RunningMerge<F>>>,
    stats: Cell<EngineStats>,
    /// Prevents a second open of the store.
    _lock: DirLock,
}

type Segments<F> = Vec<Rc<Segment<F>>>;

struct LogStoreState<F: Fs> {
    /// The last batch that was applied.
    seq: u64,
    /// All batches up to here survive a power loss.
    durable: u64,
    /// Copied when it changes while a snapshot shares it.
    index: Rc<KeyIndex<F>>,
    active: Rc<Segment<F>>,
    /// Segments that get no more batches, oldest first. The first one may be merged.
    sealed: Segments<F>,
    /// Those of them that may not be durable, oldest first.
    unsynced: Segments<F>,
    /// Segments replaced by a merged one. They are removed once they have no readers.
    obsolete: Segments<F>,
    /// Whether a merge is in progress.
    merging: bool,
}

impl<F: Fs> LogStoreState<F> {
    /// Appends a batch, and seals the segment if it is full.
    fn apply(&mut self, batch: Mutations, dir: &str, segment_bytes: u64) -> (u64, bool) {
        assert!(!batch.is_empty(), "an empty batch must not get a sequence number");
        self.seq += 1;
        let locations = self.active.push(self.seq, &batch);
        Rc::make_mut(&mut self.index).apply(&self.active, batch, locations);
        assert!(self.durable < self.seq, "a batch cannot be durable before it is written");
        let full = self.active.bytes() >= segment_bytes;
        if full {
            let fresh = Rc::new(Segment::new(dir, self.active.number() + 1, segment_bytes));
            let sealed = std::mem::replace(&mut self.active, fresh);
            assert_eq!(sealed.last_seq(), self.seq, "the sealed segment must end with the latest batch");
            self.sealed.push(Rc::clone(&sealed));
            self.unsynced.push(sealed);
        }
        (self.seq, full)
    }

    /// The total and the live bytes of the sealed segments.
    fn sealed_bytes(&self) -> (u64, u64) {
        let bytes = self.sealed.iter().map(|segment| segment.bytes()).sum();
        (bytes, self.sealed.iter().map(|segment| segment.live()).sum())
    }

    /// Whether the sealed segments' stale bytes exceed their live bytes by more than one segment.
    fn merge_is_due(&self, options: &LogStoreOptions) -> bool {
        let (bytes, live) = self.sealed_bytes();
        let unmerged = self.sealed.last().is_some_and(|segment| segment.kind() == SegmentKind::Plain);
        unmerged && bytes > live * 2 + options.segment_bytes
    }
}

impl<F: Fs> LogStore<F> {
    fn count(&self, change: impl FnOnce(&mut EngineStats)) {
        let mut stats = self.0.stats.get();
        change(&mut stats);
        self.0.stats.set(stats);
    }

    /// The last batch, and the segments that may not be durable up to it, oldest first.
    fn unsynced(&self) -> Result<(u64, Segments<F>), EngineError> {
        let state = self.0.state.borrow();
        self.0.poison.check()?;
        Ok((state.seq, state.unsynced.iter().chain([&state.active]).cloned().collect()))
    }

    /// Writes the segments' buffers, and flushes if `durability` requires it. Needs `logging`.
    async fn write_out(
        &self,
        segments: &[Rc<Segment<F>>],
        durability: Durability,
    ) -> Result<(), EngineError> {
        let logs = segments.iter().map(|segment| segment.log());
        let bytes = log_file::write_out(&self.0.fs, logs, durability).await?;
        self.count(|stats| stats.bytes_written_to_files += bytes);
        Ok(())
    }

    /// Writes buffered lazy batches once they reach the threshold.
    async fn write_out_if_many(&self) -> Result<(), EngineError> {
        let lazy_bytes = LAZY_BYTES.min(self.0.options.segment_bytes as usize / 4);
        let many = || self.0.state.borrow().active.log().buffered() >= lazy_bytes;
        if !many() {
            return Ok(());
        }
        let _logging = self.0.logging.lock().await;
        if !many() {
            return Ok(());
        }
        let (_, segments) = self.unsynced()?;
        self.0.poison.guard(self.write_out(&segments, Durability::Lazy)).await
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
        let (last, segments) = self.unsynced()?;
        self.0.poison.guard(self.write_out(&segments, Durability::Synced)).await?;
        let mut state = self.0.state.borrow_mut();
        state.durable = state.durable.max(last);
        let durable = state.durable;
        state.unsynced.retain(|segment| segment.last_seq() > durable);
        assert!(
            state.unsynced.is_sorted_by_key(|segment| segment.number()),
            "unsynced segments must be sorted by number"
        );
        assert!(seq <= durable && durable <= state.seq, "the flush must make the awaited batch durable");
        Ok(())
    }

    /// The value at a location.
    async fn read(&self, location: &ValueLocation<F>) -> Result<Vec<u8>, EngineError> {
        if let Some(value) = location.unwritten() {
            return Ok(value);
        }
        if !location.is_in_file() {
            // The value is being written to the file right now. The writer holds the logging lock until it is done, so
            // wait for that lock.
            let _logging = self.0.logging.lock().await;
            if !location.is_in_file() {
                return Err(self
                    .0
                    .poison
                    .check()
                    .expect_err("a value can only be missing from its file after a write error"));
            }
        }
        self.count(|stats| stats.bytes_read_from_files += location.len() as u64);
        location.read(&self.0.dir).await
    }

    async fn read_pairs(
        &self,
        found: Vec<(Vec<u8>, ValueLocation<F>)>,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        for (key, location) in &found {
            pair(key, &self.read(location).await?);
        }
        Ok(found.len())
    }

    /// The total bytes of the segments: the store's size on disk, excluding hints.
    pub fn segment_bytes(&self) -> u64 {
        let state = self.0.state.borrow();
        state.sealed_bytes().0 + state.active.bytes()
    }
}

impl<F: Fs> ReadStore for LogStore<F> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        let location = self.0.state.borrow().index.get(&batch::inner(family, key));
        match location {
            Some(location) => self.read(&location).await.map(Some),
            None => Ok(None),
        }
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        let found = self.0.state.borrow().index.scan(range, limit);
        self.read_pairs(found, pair).await
    }
}

impl<F: Fs> Engine for LogStore<F> {
    type Fs = F;
    type Options = LogStoreOptions;
    type Snapshot = LogStoreSnapshot<F>;

    async fn open(fs: &F, dir: &str, options: &LogStoreOptions) -> Result<Self, EngineError> {
        assert!(
            options.segment_bytes > 0 && options.step_bytes > 0,
            "segment_bytes and step_bytes must be positive"
        );
        recovery::open(fs, dir, *options).await
    }

    fn torn_tails(&self) -> &[TornTail] {
        &self.0.torn_tails
    }

    async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        let (seq, sealed) = {
            let mut state = self.0.state.borrow_mut();
            self.0.poison.check()?;
            let bytes = batch.bytes() as u64;
            let mutations = batch::mutations(batch);
            if mutations.is_empty() {
                (state.seq, false)
            } else {
                self.count(|stats| stats.bytes_written_by_callers += bytes);
                state.apply(mutations, &self.0.dir, self.0.options.segment_bytes)
            }
        };
        if sealed {
            self.count(|stats| stats.flushes += 1);
        }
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

    fn snapshot(&self) -> LogStoreSnapshot<F> {
        LogStoreSnapshot::new(self.clone(), Rc::clone(&self.0.state.borrow().index))
    }

    async fn checkpoint(&self, dir: &str) -> Result<(), EngineError> {
        self.checkpoint_into(dir).await
    }

    async fn maintain(&self) -> Result<bool, EngineError> {
        self.merge_step().await?;
        Ok(self.needs_maintenance())
    }

    fn needs_maintenance(&self) -> bool {
        let state = self.0.state.borrow();
        let unread = |segment: &Rc<Segment<F>>| Rc::strong_count(segment) == 1;
        state.merging || state.merge_is_due(&self.0.options) || state.obsolete.iter().any(unread)
    }

    async fn verify(&self) -> Result<(), EngineError> {
        // Read every value in the index, which verifies the checksums of those that are on disk.
        let locations = self.0.state.borrow().index.all();
        for location in locations {
            self.read(&location).await?;
        }
        let _logging = self.0.logging.lock().await;
        let segments: Vec<_> = {
            let state = self.0.state.borrow();
            state.sealed.iter().chain([&state.active]).cloned().collect()
        };
        for segment in segments {
            let read = segment.verify(&self.0.dir).await?;
            self.count(|stats| stats.bytes_read_from_files += read);
            if segment.kind() == SegmentKind::Merged {
                self.verify_hint(&segment).await?;
            }
        }
        Ok(())
    }

    fn stats(&self) -> EngineStats {
        self.0.stats.get()
    }
}
