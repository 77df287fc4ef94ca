//! Size-tiered compaction: runs of similar size become one (the lazy end of the trade-off in Dayan et
//! al., 2018; as in Cassandra's size-tiered and RocksDB's universal compaction).
//!
//! A tier 0 run is about as large as a memtable, and each further tier is `fanout` times larger. `fanout` runs of one
//! tier merge into one run of the next. For tier 0, that count is `l0_tables`. So each byte is written about once per
//! tier, whereas leveled compaction rewrites it up to `fanout` times per level. In exchange, a read searches more runs.

use super::{CompactionChoice, bytes, choice};
use crate::lsm::LsmOptions;
use crate::lsm::table::TableMeta;

/// Tables in key order, and the level where they are.
struct SortedRun<'a> {
    tables: Vec<&'a TableMeta>,
    level: usize,
    tier: u32,
}

/// The runs, newest first.
fn runs<'a>(levels: &[Vec<&'a TableMeta>], options: &LsmOptions) -> Vec<SortedRun<'a>> {
    let newest = levels[0].iter().rev().map(|table| (0, vec![*table]));
    let deeper = levels.iter().enumerate().skip(1).filter(|(_, tables)| !tables.is_empty());
    let run = |(level, tables): (usize, Vec<&'a TableMeta>)| {
        let tier = tier(bytes(&tables), options);
        SortedRun { tables, level, tier }
    };
    newest.chain(deeper.map(|(level, tables)| (level, tables.clone()))).map(run).collect()
}

/// A run's tier. Tier 0 reaches up to twice the memtable size, to allow for a table's filter and index.
fn tier(bytes: u64, options: &LsmOptions) -> u32 {
    let mut largest = options.memtable_bytes as u64 * 2;
    let mut tier = 0;
    while bytes > largest {
        largest = largest.saturating_mul(options.fanout);
        tier += 1;
    }
    tier
}

/// The runs of the lowest tier that has too many, if any has.
pub(super) fn pick(levels: &[Vec<&TableMeta>], options: &LsmOptions) -> Option<CompactionChoice> {
    let runs = runs(levels, options);
    let deepest = runs.iter().map(|run| run.tier).max()?;
    let due = (0..=deepest).find_map(|tier| {
        let most = if tier == 0 { options.l0_tables } else { options.fanout as usize };
        too_many(&runs, tier, most.max(2))
    });
    let l0_tables = levels[0].len();
    let too_many_tables = || (l0_tables >= options.l0_tables * 2).then_some((0, l0_tables));
    let (first, end) = due.or_else(too_many_tables)?;
    let (end, output) = output_level(&runs, first, end, levels.len());
    let inputs: Vec<_> = runs[first..end].iter().map(|run| run.tables.clone()).collect();
    assert!(
        levels[output].iter().all(|table| inputs.concat().contains(table)),
        "every table on the output level must be an input of the compaction"
    );
    Some(choice(levels, &inputs, output))
}

/// Finds consecutive runs that include at least `most` of this tier and none larger. Smaller runs between them are
/// included.
fn too_many(runs: &[SortedRun<'_>], tier: u32, most: usize) -> Option<(usize, usize)> {
    let mut end = 0;
    runs.split(|run| run.tier > tier).find_map(|stretch| {
        end += stretch.len() + 1;
        let smaller = stretch.iter().take_while(|run| run.tier < tier).count();
        let count = stretch.iter().filter(|run| run.tier == tier).count();
        (count >= most).then_some((end - 1 - stretch.len() + smaller, end - 1))
    })
}

/// Returns the new `end` and the output level for runs `first..end`: the deepest free level above the older runs. An
/// older run on level 0 or 1 leaves no such level, so it joins the compaction.
fn output_level(runs: &[SortedRun<'_>], first: usize, mut end: usize, levels: usize) -> (usize, usize) {
    assert!(first < end, "a compaction needs at least one run");
    while runs.get(end).is_some_and(|older| older.level < 2) {
        end += 1;
    }
    (end, runs.get(end).map_or(levels, |older| older.level) - 1)
}

#[cfg(test)]
mod tests {
    use super::super::tests::{Level, picked};
    use crate::lsm::Compaction;

    fn choice_of(levels: &[Level<'_>]) -> Option<(Vec<Vec<u64>>, usize, bool)> {
        picked(Compaction::Tiered, levels).map(|choice| {
            assert!(
                !choice.is_move,
                "tiered compaction should rewrite these tables, not just move them to another level"
            );
            (choice.runs, choice.output, choice.keep_tombstones)
        })
    }

    // In these tests, a memtable holds 10 bytes. Tier 0 is compacted once it has 2 sorted runs, and every other tier
    // once it has 3.
    const L0: Level<'_> = &[(8, "a..c", 10), (9, "b..d", 10)];

    #[test]
    fn level_0_compacts_into_the_deepest_free_level() {
        assert_eq!(choice_of(&[&L0[..1]]), None);
        assert_eq!(choice_of(&[L0]), Some((vec![vec![9], vec![8]], 4, false)));
        let with_older_run: &[Level<'_>] = &[L0, &[], &[], &[(1, "a..z", 21)]];
        assert_eq!(choice_of(with_older_run), Some((vec![vec![9], vec![8]], 2, true)));
    }

    #[test]
    fn tier_is_compacted_once_it_is_full() {
        let (l1, l2, l3): (Level<'_>, Level<'_>, Level<'_>) =
            (&[(4, "a..b", 30)], &[(2, "a..b", 20), (3, "x..z", 20)], &[(1, "a..z", 50)]);
        assert_eq!(
            choice_of(&[&L0[..1], &[], l2, l3]),
            None,
            "a tier with only two sorted runs must not trigger a compaction"
        );
        let all = vec![vec![4], vec![2, 3], vec![1]];
        assert_eq!(choice_of(&[&L0[..1], l1, l2, l3]), Some((all.clone(), 4, false)));
        let larger: Level<'_> = &[(0, "a..z", 61)];
        assert_eq!(choice_of(&[&L0[..1], l1, l2, l3, larger]), Some((all, 3, true)));
    }

    #[test]
    fn tier_with_the_smallest_sorted_runs_is_compacted_first() {
        let (l2, l3, l4): (Level<'_>, Level<'_>, Level<'_>) =
            (&[(3, "a..b", 30)], &[(2, "a..z", 40)], &[(1, "a..z", 50)]);
        assert_eq!(choice_of(&[L0, &[], l2, l3, l4]), Some((vec![vec![9], vec![8]], 1, true)));
    }

    #[test]
    fn small_run_between_two_merged_runs_is_merged_too() {
        let (l1, l2, l3, l4): (Level<'_>, Level<'_>, Level<'_>, Level<'_>) =
            (&[(5, "a..b", 30)], &[(3, "a..b", 5)], &[(2, "a..z", 40)], &[(1, "a..z", 50)]);
        let all = vec![vec![5], vec![3], vec![2], vec![1]];
        assert_eq!(choice_of(&[&[], l1, l2, l3, l4]), Some((all, 4, false)));
    }

    #[test]
    fn oversized_level_0_table_does_not_count_towards_the_compaction_trigger() {
        let l0: Level<'_> = &[(6, "a..b", 9), (7, "a..z", 500), (8, "a..c", 10), (9, "b..d", 10)];
        assert_eq!(choice_of(&[&l0[..3]]), None);
        let all = vec![vec![9], vec![8], vec![7], vec![6]];
        assert_eq!(
            choice_of(&[l0]),
            Some((all, 4, false)),
            "a large, older run on level 0 must join the compaction"
        );
        let with_older_run: Level<'_> = &[(5, "a..c", 10), (6, "a..b", 9), (7, "a..z", 500)];
        assert_eq!(choice_of(&[with_older_run]), Some((vec![vec![6], vec![5]], 4, false)));
    }

    #[test]
    fn level_0_compaction_includes_level_1_even_if_it_is_large() {
        let l1: Level<'_> = &[(5, "a..z", 500)];
        assert_eq!(choice_of(&[L0, l1]), Some((vec![vec![9], vec![8], vec![5]], 4, false)));
    }
}
