//! A version: the tables that make up the store at one moment.
//!
//! Level 0 holds flushed memtables, oldest first, and their ranges may overlap. On every other level, tables are
//! disjoint and in key order. Deeper levels hold older data. A version never changes, and readers keep the one they
//! began with.
//!
//! Leveled compaction fills a few levels up to the deepest; tiered compaction needs a level for each run.

use std::rc::Rc;

use contract::{EngineError, Fs};

use super::LsmOptions;
use super::cache::BlockCache;
use super::compaction::{self, CompactionChoice};
use super::table::{Table, filter_hash};

/// The number of levels: enough for the runs of a tiered store with a fanout of ten and ten million memtables.
pub(super) const LEVELS: usize = 64;

pub(super) struct TableSet<F: Fs> {
    /// Down to the deepest level that has had a table.
    levels: Vec<Vec<Rc<Table<F>>>>,
    /// The runs that a read searches, newest first: each table of level 0, then each non-empty deeper level.
    runs: Vec<Rc<SortedRun<F>>>,
}

/// Tables in key order whose ranges are disjoint.
pub(super) struct SortedRun<F: Fs> {
    pub(super) tables: Vec<Rc<Table<F>>>,
    /// Whether one of them has a range tombstone.
    pub(super) has_ranges: bool,
}

impl<F: Fs> SortedRun<F> {
    pub(super) fn new(tables: Vec<Rc<Table<F>>>) -> Self {
        assert!(
            tables.is_sorted_by(|a, b| a.meta.end <= b.meta.smallest),
            "the tables of a run must be sorted and disjoint"
        );
        let has_ranges = tables.iter().any(|table| !table.ranges().is_empty());
        Self { tables, has_ranges }
    }

    /// The only table that may hold a key. The table checks its own range.
    fn table_of(&self, key: &[u8]) -> Option<&Table<F>> {
        let index = match self.tables.len() {
            1 => 0,
            _ => self.tables.partition_point(|table| table.meta.end.as_slice() <= key),
        };
        self.tables.get(index).map(|table| &**table)
    }
}

/// What a flush or a compaction does to a version. A table that moves to another level is both
/// removed and added.
pub(super) struct TableSetChange<F: Fs> {
    pub(super) removed: Vec<u64>,
    pub(super) added: Vec<(usize, Rc<Table<F>>)>,
}

impl<F: Fs> TableSet<F> {
    pub(super) fn empty() -> Self {
        Self { levels: vec![Vec::new()], runs: Vec::new() }
    }

    pub(super) fn with(&self, change: &TableSetChange<F>) -> Self {
        let (mut levels, mut before) = (Vec::new(), 0);
        let depth = change.added.iter().map(|(level, _)| level + 1).fold(self.levels.len(), usize::max);
        assert!(depth <= LEVELS, "the table's level is out of range");
        levels.resize_with(depth, Vec::new);
        for (level, table) in self.tables() {
            before += 1;
            if !change.removed.contains(&table.meta.number) {
                levels[level].push(Rc::clone(table));
            }
        }
        let after: usize = levels.iter().map(Vec::len).sum();
        assert_eq!(before - after, change.removed.len(), "every removed table must exist");
        for (level, table) in &change.added {
            assert!(table.meta.smallest < table.meta.end, "a key range must start before its end");
            levels[*level].push(Rc::clone(table));
        }
        levels[0].sort_by_key(|table| table.meta.number);
        for level in levels[1..].iter_mut().filter(|level| level.len() > 1) {
            level.sort_by(|a, b| a.meta.smallest.cmp(&b.meta.smallest));
        }
        let single = levels[0].iter().rev().map(|table| vec![Rc::clone(table)]);
        let deeper = levels[1..].iter().filter(|level| !level.is_empty()).cloned();
        let runs = single.chain(deeper).map(SortedRun::new).map(Rc::new).collect();
        let version = Self { levels, runs };
        assert_eq!(
            version.tables().count(),
            after + change.added.len(),
            "the new version must contain every added table"
        );
        version.check();
        version
    }

    fn check(&self) {
        assert!(
            self.levels[0].is_sorted_by(|a, b| a.meta.number < b.meta.number),
            "level 0 must be sorted by table number"
        );
        for level in &self.levels[1..] {
            assert!(
                level.is_sorted_by(|a, b| a.meta.end <= b.meta.smallest),
                "tables within one level must not overlap, except in level 0"
            );
        }
    }

    pub(super) fn levels(&self) -> &[Vec<Rc<Table<F>>>] {
        &self.levels
    }

    /// The runs that a read searches, newest first.
    pub(super) fn runs(&self) -> &[Rc<SortedRun<F>>] {
        &self.runs
    }

    /// All tables with their levels.
    pub(super) fn tables(&self) -> impl Iterator<Item = (usize, &Rc<Table<F>>)> {
        self.levels.iter().enumerate().flat_map(|(level, tables)| tables.iter().map(move |t| (level, t)))
    }

    /// The compaction that is due, if any.
    pub(super) fn due_compaction(&self, options: &LsmOptions) -> Option<CompactionChoice> {
        let metas = |level: usize| {
            self.levels
                .get(level)
                .map_or(Vec::new(), |tables| tables.iter().map(|table| &table.meta).collect())
        };
        let depth = self.levels.len().max(compaction::levels_needed(options));
        compaction::pick(&Vec::from_iter((0..depth).map(metas)), options)
    }

    /// The tables of these numbers, in the order of `numbers`.
    pub(super) fn find(&self, numbers: &[u64]) -> Vec<Rc<Table<F>>> {
        let find = |number: &u64| {
            let mut tables = self.tables().map(|(_, table)| table);
            Rc::clone(
                tables
                    .find(|table| table.meta.number == *number)
                    .expect("the requested table must be in this version"),
            )
        };
        numbers.iter().map(find).collect()
    }

    /// A key's value in the newest table that has an entry for it.
    pub(super) async fn get(&self, key: &[u8], cache: &BlockCache) -> Result<Option<Vec<u8>>, EngineError> {
        let hash = filter_hash(key);
        for run in &self.runs {
            let Some(table) = run.table_of(key) else { continue };
            if let Some(found) = table.get(key, hash, cache).await? {
                return Ok(found);
            }
        }
        Ok(None)
    }
}
