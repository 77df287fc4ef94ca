//! Each planted bug of the engines is found by a suite that finds nothing without it.

use contract::Bug;
use proptest::test_runner::Config;
use storage::any::AnyOptions;
use storage::{BTreeOptions, LogStoreOptions, LsmOptions, Mode};

use crate::conformance::{config, simulated};
use crate::corruption::{build, flip_all};
use crate::crash_cycles::{self, End, Trial, sound};
use crate::engines::{self, with};
use crate::locks::opened_twice;

fn crashes(options: AnyOptions, end: End) -> Result<(), String> {
    Trial { options, end, batches: 600, set: sound }.tries(3000).map(|_| ())
}

/// Runs the conformance suite up to its first failure. The failure is expected, so it is not shrunk.
fn conformance(options: AnyOptions) -> Result<(), String> {
    simulated([options; 2], Config { max_shrink_iters: 0, ..config(1) })
}

/// The results of the suites that should find `bug`, each on an engine with that bug.
fn found(bug: Bug) -> Vec<Result<(), String>> {
    let bugs = with(bug);
    let lsm = AnyOptions::Lsm(LsmOptions { bugs, ..crash_cycles::lsm() });
    let logstore = AnyOptions::LogStore(LogStoreOptions { bugs, ..crash_cycles::logstore() });
    let btree = |mode| AnyOptions::BTree(BTreeOptions { bugs, ..crash_cycles::btree(mode) });
    let tiny_lsm = AnyOptions::Lsm(engines::lsm(bugs));
    let tiny_logstore = AnyOptions::LogStore(engines::logstore(bugs));
    let tiny_btree = AnyOptions::BTree(engines::btree(Mode::Wal, bugs));
    match bug {
        Bug::RenameNotSynced => vec![
            crashes(lsm, End::NothingInOrder),
            crashes(logstore, End::NothingInOrder),
            crashes(btree(Mode::Wal), End::PowerLoss),
        ],
        Bug::TornPageBelieved => vec![crashes(btree(Mode::Wal), End::NothingInOrder)],
        Bug::RollbackJournalNotSynced => vec![crashes(btree(Mode::Rollback), End::PowerLoss)],
        Bug::TombstoneDroppedEarly => vec![conformance(tiny_lsm)],
        Bug::LogRemovedBeforeManifest => vec![crashes(lsm, End::PowerLoss)],
        Bug::LogRemovedUnvouched => {
            let options =
                AnyOptions::Lsm(LsmOptions { memtable_bytes: 900, l0_tables: 100, ..engines::lsm(bugs) });
            // The bug shows only if the last batch filled a memtable, so try several batch counts.
            let mut flips =
                (30..40).map(|batches| flip_all(&build(options, batches, true), options, batches));
            vec![flips.try_for_each(|found| found.map(|_| ()))]
        }
        Bug::MergeOutlivesBatch => vec![crashes(tiny_logstore, End::PowerLoss)],
        Bug::RecoveryNotDurable => vec![crashes(logstore, End::Kill), crashes(btree(Mode::Wal), End::Kill)],
        Bug::SnapshotPageLost => vec![conformance(tiny_btree)],
        Bug::StoreNotLocked => [tiny_lsm, tiny_logstore, tiny_btree].map(opened_twice).into(),
        other => panic!("{other} is not one of the engines'"),
    }
}

/// A row per bug: without it the same suites are the tests of their own modules, which find nothing.
macro_rules! caught {
    ($($name:ident: $bug:ident,)*) => {
        $(#[test]
        fn $name() {
            for found in found(Bug::$bug) {
                println!("{}: {}", Bug::$bug, found.expect_err("a suite finds it"));
            }
        })*

        #[test]
        fn every_bug_of_the_engines_has_its_row() {
            let mut rows = vec![$(Bug::$bug),*];
            rows.sort_unstable();
            let mut all = Bug::OF_ENGINES.to_vec();
            all.sort_unstable();
            assert_eq!(rows, all);
        }
    };
}

caught! {
    rename_not_synced: RenameNotSynced,
    torn_page_believed: TornPageBelieved,
    rollback_journal_not_synced: RollbackJournalNotSynced,
    tombstone_dropped_early: TombstoneDroppedEarly,
    log_removed_before_manifest: LogRemovedBeforeManifest,
    log_removed_unvouched: LogRemovedUnvouched,
    merge_outlives_batch: MergeOutlivesBatch,
    recovery_not_durable: RecoveryNotDurable,
    snapshot_page_lost: SnapshotPageLost,
    store_not_locked: StoreNotLocked,
}
