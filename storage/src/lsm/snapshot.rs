//! Snapshots share the memtables and the version, so each costs a few reference counts. A file is not removed while a
//! shared version lists it.

use std::rc::Rc;

use contract::{EngineError, Family, Fs, Order, Range, ReadStore};

use super::cache::BlockCache;
use super::memtable::MemtableView;
use super::merge::MergeCursor;
use super::source::{BlockReadMode, MergeSource};
use super::version::TableSet;
use crate::batch;
use crate::key::compare;

/// The content of an [`super::Lsm`] at one moment.
pub struct LsmSnapshot<F: Fs> {
    /// Newest first.
    memory: Vec<Rc<MemtableView>>,
    version: Rc<TableSet<F>>,
    cache: Rc<BlockCache>,
}

impl<F: Fs> LsmSnapshot<F> {
    /// A snapshot of memtables, newest first, and of the older tables.
    pub(super) fn new(
        memory: Vec<Rc<MemtableView>>,
        version: Rc<TableSet<F>>,
        cache: Rc<BlockCache>,
    ) -> Self {
        assert!(
            memory.iter().all(|view| view.seq() == memory[0].seq()),
            "all views of a snapshot must share one sequence number"
        );
        Self { memory, version, cache }
    }

    pub(super) fn memory(&self) -> &[Rc<MemtableView>] {
        &self.memory
    }

    pub(super) fn version(&self) -> &TableSet<F> {
        &self.version
    }

    fn sources(&self, order: Order) -> Vec<MergeSource<F>> {
        let memory = self.memory.iter().map(|view| MergeSource::memory(Rc::clone(view), order));
        let cached = || BlockReadMode::Cached(Rc::clone(&self.cache));
        let tables =
            self.version.runs().iter().map(|run| MergeSource::tables(Rc::clone(run), cached(), order));
        memory.chain(tables).collect()
    }
}

impl<F: Fs> ReadStore for LsmSnapshot<F> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        let key = &batch::inner(family, key)[..];
        if let Some(found) = self.memory.iter().find_map(|view| view.get(key)) {
            return Ok(found);
        }
        self.version.get(key, &self.cache).await
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        let (from, to) = batch::inner_range(range.family, range.from, range.to);
        if limit == 0 || from >= to {
            return Ok(0);
        }
        let mut count = 0;
        let bound = if range.order == Order::Ascending { &from } else { &to };
        let mut merge = MergeCursor::new(self.sources(range.order), bound, range.order).await?;
        while let Some((key, value)) = merge.current() {
            let inside = match range.order {
                Order::Ascending => compare(key, &to).is_lt(),
                Order::Descending => key >= from.as_slice(),
            };
            if !inside {
                break;
            }
            if let Some(value) = value {
                pair(batch::outer(range.family, key), value);
                count += 1;
                if count == limit {
                    break;
                }
            }
            merge.advance().await?;
        }
        Ok(count)
    }
}
