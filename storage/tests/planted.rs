//! Each planted bug of the engines is found by a suite that finds nothing without it.

use contract::Bug;
use proptest::test_runner::Config;
use storage::any::AnyOptions;
use storage::{BTreeOptions, LogStoreOptions, LsmOptions, Mode};

use crate::conformance::{config, simulated};
use crate::corruption::{build, flip_all};
use crate::crash_cycles::{self, CrashKind, CrashTrial, no_faults};
use crate::engines::{self, with};
use crate::locks::opened_twice;

fn crashes(options: AnyOptions, end: CrashKind) -> Result<(), String> {
    CrashTrial { options, end, batches: 600, set: no_faults }.tries(3000).map(|_| ())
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
            crashes(lsm, CrashKind::Unordered),
            crashes(logstore, CrashKind::Unordered),
            crashes(btree(Mode::Wal), CrashKind::PowerLoss),
        ],
        Bug::TornPageBelieved => vec![crashes(btree(Mode::Wal), CrashKind::Unordered)],
        Bug::RollbackJournalNotSynced => vec![crashes(btree(Mode::Rollback), CrashKind::PowerLoss)],
        Bug::TombstoneDroppedEarly => vec![conformance(tiny_lsm)],
        Bug::LogRemovedBeforeManifest => vec![crashes(lsm, CrashKind::PowerLoss)],
        Bug::LogRemovedUnvouched => {
            let options =
                AnyOptions::Lsm(LsmOptions { memtable_bytes: 900, l0_tables: 100, ..engines::lsm(bugs) });
            // The bug shows only if the last batch filled a memtable, so try several batch counts.
            let mut flips =
                (30..40).map(|batches| flip_all(&build(options, batches, true), options, batches));
            vec![flips.try_for_each(|found| found.map(|_| ()))]
        }
        Bug::MergeOutlivesBatch => vec![crashes(tiny_logstore, CrashKind::PowerLoss)],
        Bug::RecoveryNotDurable => {
            vec![crashes(logstore, CrashKind::Kill), crashes(btree(Mode::Wal), CrashKind::Kill)]
        }
        Bug::SnapshotPageLost => vec![conformance(tiny_btree)],
        Bug::StoreNotLocked => [tiny_lsm, tiny_logstore, tiny_btree].map(opened_twice).into(),
        other => panic!("{other} is not a bug of a storage engine"),
    }
}

/// Declares a test per bug. The suites' own tests show that they pass without a bug.
macro_rules! caught {
    ($($name:ident: $bug:ident,)*) => {
        $(#[test]
        fn $name() {
            for found in found(Bug::$bug) {
                println!("{}: {}", Bug::$bug, found.expect_err("the suite should find the planted bug"));
            }
        })*

        #[test]
        fn every_planted_engine_bug_has_a_test() {
            let mut tested = vec![$(Bug::$bug),*];
            tested.sort_unstable();
            let mut all = Bug::OF_ENGINES.to_vec();
            all.sort_unstable();
            assert_eq!(tested, all);
        }
    };
}

caught! {
    suite_catches_bug_rename_not_synced: RenameNotSynced,
    suite_catches_bug_torn_page_believed: TornPageBelieved,
    suite_catches_bug_rollback_journal_not_synced: RollbackJournalNotSynced,
    suite_catches_bug_tombstone_dropped_early: TombstoneDroppedEarly,
    suite_catches_bug_log_removed_before_manifest: LogRemovedBeforeManifest,
    suite_catches_bug_log_removed_unvouched: LogRemovedUnvouched,
    suite_catches_bug_merge_outlives_batch: MergeOutlivesBatch,
    suite_catches_bug_recovery_not_durable: RecoveryNotDurable,
    suite_catches_bug_snapshot_page_lost: SnapshotPageLost,
    suite_catches_bug_store_not_locked: StoreNotLocked,
}
