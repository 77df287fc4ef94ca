//! The engines under test, with options so small that short runs reach all of their machinery.

use contract::{Bug, Bugs};
use storage::any::{AnyEngine, AnyOptions};
use storage::lsm::{Compaction, Compression};
use storage::{BTreeOptions, LogStoreOptions, LsmOptions, Mode};

use crate::faulty::Disk;

/// Any engine, on the file system of the tests. A suite that uses this type is compiled once for all engines.
pub(crate) type Store = AnyEngine<Disk>;

/// Nothing planted.
pub(crate) const SOUND: Bugs = Bugs::NONE;

/// One bug planted.
pub(crate) fn with(bug: Bug) -> Bugs {
    Bugs(Some(bug))
}

/// A few hundred bytes fill several levels.
pub(crate) fn lsm(bugs: Bugs) -> LsmOptions {
    LsmOptions {
        memtable_bytes: 512,
        block_bytes: 128,
        l0_tables: 2,
        level_bytes: 1024,
        table_bytes: 512,
        block_cache_bytes: 1024,
        bugs,
        ..LsmOptions::default()
    }
}

/// The same, merged by size and compressed.
pub(crate) fn lsm_tiered(bugs: Bugs) -> LsmOptions {
    LsmOptions { compaction: Compaction::Tiered, compression: Compression::Lz4, ..lsm(bugs) }
}

/// A few batches fill a segment, and a few segments make a merge due.
pub(crate) fn logstore(bugs: Bugs) -> LogStoreOptions {
    LogStoreOptions { segment_bytes: 512, step_bytes: 1024, bugs }
}

/// Few keys make a deep tree, and logs are full soon.
pub(crate) fn btree(mode: Mode, bugs: Bugs) -> BTreeOptions {
    BTreeOptions { page_bytes: 512, pool_bytes: 32 << 9, mode, wal_bytes: 8 << 10, bugs }
}

/// Each engine's options, paired with other options that can open the same store.
pub(crate) fn all() -> [[AnyOptions; 2]; 5] {
    let [leveled, tiered] = [lsm(SOUND), lsm_tiered(SOUND)].map(AnyOptions::Lsm);
    let larger_segments = LogStoreOptions { segment_bytes: 900, ..logstore(SOUND) };
    let [wal, rollback] = [Mode::Wal, Mode::Rollback].map(|mode| AnyOptions::BTree(btree(mode, SOUND)));
    [
        [leveled, tiered],
        [tiered, leveled],
        [logstore(SOUND), larger_segments].map(AnyOptions::LogStore),
        [wal, rollback],
        [rollback, wal],
    ]
}

/// Declares a module named like the function `suite`, with one test per pair of options in [`all`].
macro_rules! on_every_engine {
    ($suite:ident) => {
        mod $suite {
            super::on_every_engine!(
                $suite: holds_for_leveled_lsm 0, holds_for_tiered_lsm 1, holds_for_log_structured_store 2,
                holds_for_btree_with_wal 3, holds_for_btree_with_rollback_journal 4
            );
        }
    };
    ($suite:ident: $($test:ident $index:literal),*) => {
        $(#[test]
        fn $test() {
            let [options, other] = $crate::engines::all()[$index];
            super::$suite(options, other);
        })*
    };
}

pub(crate) use on_every_engine;
