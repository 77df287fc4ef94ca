//! Chooses the next compaction: a pure function of the levels, without I/O.
//!
//! A *run* is a sequence of non-overlapping tables in key order. Each table of level 0 is a run, and so is each deeper
//! level. A compaction merges runs of consecutive age, so newer data always stays above older data.

mod leveled;
mod tiered;

use contract::Bug;

use super::table::TableMeta;
use super::{Compaction, LsmOptions};

/// The runs to merge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CompactionChoice {
    /// Numbers of tables per run, the newest run first, the smallest table first.
    pub(super) runs: Vec<Vec<u64>>,
    /// The output level.
    pub(super) output: usize,
    /// Whether a deeper level may hold a key of the range, which only a tombstone hides.
    pub(super) keep_tombstones: bool,
    /// Whether the table can move to that level without a rewrite.
    pub(super) is_move: bool,
}

impl CompactionChoice {
    /// The numbers of all tables that it takes.
    pub(super) fn inputs(&self) -> impl Iterator<Item = u64> {
        self.runs.iter().flatten().copied()
    }
}

/// How many levels the strategy may fill.
pub(super) fn levels_needed(options: &LsmOptions) -> usize {
    match options.compaction {
        Compaction::Leveled => leveled::DEEPEST + 1,
        Compaction::Tiered => super::version::LEVELS,
    }
}

/// The most urgent compaction, if any is due.
pub(super) fn pick(levels: &[Vec<&TableMeta>], options: &LsmOptions) -> Option<CompactionChoice> {
    assert!(levels.len() > 1, "compaction needs at least two levels");
    let mut choice = match options.compaction {
        Compaction::Leveled => leveled::pick(levels, options),
        Compaction::Tiered => tiered::pick(levels, options),
    };
    if options.bugs.has(Bug::TombstoneDroppedEarly) {
        choice.iter_mut().for_each(|choice| choice.keep_tombstones = false);
    }
    choice
}

/// Builds the choice that merges `runs`, given newest first, into level `output`.
fn choice(levels: &[Vec<&TableMeta>], runs: &[Vec<&TableMeta>], output: usize) -> CompactionChoice {
    let (smallest, end) = hull(runs.iter().flatten()).expect("a compaction must have input tables");
    let deeper = levels[output + 1..].iter();
    let keep_tombstones = deeper.into_iter().any(|level| overlapping(level, smallest, end).next().is_some());
    let only = match runs {
        [run] if run.len() == 1 => Some(run[0]),
        _ => None,
    };
    assert!(runs.iter().all(|run| !run.is_empty()), "a sorted run must not be empty");
    assert!(
        0 < output && output < levels.len(),
        "a compaction's output level must exist and must not be level 0"
    );
    CompactionChoice {
        runs: runs.iter().map(|run| run.iter().map(|table| table.number).collect()).collect(),
        output,
        keep_tombstones,
        // A table that moves to the next level without a rewrite keeps its tombstones. So move a table only if it has
        // no tombstones, or if they must be kept anyway.
        is_move: only.is_some_and(|table| keep_tombstones || table.tombstones == 0),
    }
}

fn bytes<'a>(tables: impl IntoIterator<Item = &'a &'a TableMeta>) -> u64 {
    tables.into_iter().map(|table| table.bytes).sum()
}

/// The tables' overall key range: inclusive start, exclusive end.
fn hull<'a>(tables: impl Iterator<Item = &'a &'a TableMeta>) -> Option<(&'a [u8], &'a [u8])> {
    let ranges = tables.map(|table| (table.smallest.as_slice(), table.end.as_slice()));
    ranges.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
}

/// The tables of a level that share a key with a range.
fn overlapping<'a>(
    level: &[&'a TableMeta],
    smallest: &[u8],
    end: &[u8],
) -> impl Iterator<Item = &'a TableMeta> {
    assert!(smallest < end, "a key range must start before its end");
    level
        .iter()
        .copied()
        .filter(move |table| table.smallest.as_slice() < end && smallest < table.end.as_slice())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A table of keys of one letter.
    fn table(number: u64, range: &str, bytes: u64, tombstones: u64) -> TableMeta {
        let (smallest, largest) = range.split_once("..").expect("a test range should have the form `a..z`");
        let end = [largest.as_bytes(), &[0]].concat();
        TableMeta { number, bytes, tombstones, smallest: smallest.into(), end }
    }

    pub(super) type Level<'a> = &'a [(u64, &'a str, u64)];

    /// Levels of (number, range, bytes) against 2 tables on level 0 and 100 bytes on the base.
    pub(super) fn picked(compaction: Compaction, levels: &[Level<'_>]) -> Option<CompactionChoice> {
        picked_with(compaction, levels, 0)
    }

    /// Like `picked`, but each table has `tombstones` tombstones.
    pub(super) fn picked_with(
        compaction: Compaction,
        levels: &[Level<'_>],
        tombstones: u64,
    ) -> Option<CompactionChoice> {
        let of = |level: &Level<'_>| -> Vec<_> {
            level.iter().map(|(number, range, bytes)| table(*number, range, *bytes, tombstones)).collect()
        };
        let tables: Vec<Vec<TableMeta>> = levels.iter().map(of).collect();
        let mut metas: Vec<Vec<&TableMeta>> = tables.iter().map(|level| level.iter().collect()).collect();
        metas.resize(5, Vec::new());
        let options = LsmOptions {
            memtable_bytes: 10,
            l0_tables: 2,
            level_bytes: 100,
            fanout: if compaction == Compaction::Leveled { 10 } else { 3 },
            compaction,
            ..LsmOptions::default()
        };
        pick(&metas, &options)
    }
}
