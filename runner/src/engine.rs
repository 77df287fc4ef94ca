//! One type for all storage engines, so that a run is not compiled again for each. [`ENGINES`] comes from the table at
//! the end.

use contract::{Batch, Durability, Engine, EngineError, EngineStats, Family, Range, ReadStore, TornTail};
use sim::SimFs;
use storage::lsm::Compaction;
use storage::{BTreeOptions, LogStoreOptions, LsmOptions, Mode};

use crate::plan::{EnginePlan, Plan};
use crate::words::Named;

macro_rules! each {
    ($any:expr, $it:ident => $does:expr; $($store:ident)*) => {
        match $any {
            $(Self::$store($it) => $does,)*
        }
    };
}

macro_rules! engines {
    ($($file:ident::$store:ident { $($name:literal: $about:literal, $options:expr;)* })*) => {
        /// The storage engines.
        pub const ENGINES: &[Named] = &[$($(Named { name: $name, about: $about },)*)*];

        /// Any of the engines, on a simulated disk.
        #[derive(Clone)]
        pub(crate) enum AnyEngine {
            $($store(storage::$file::$store<SimFs>),)*
        }

        /// Which engine, and how it is tuned.
        #[derive(Clone)]
        pub(crate) enum AnyOptions {
            $($store(<storage::$file::$store<SimFs> as Engine>::Options),)*
        }

        /// A snapshot of any engine.
        pub(crate) enum AnySnapshot {
            $($store(<storage::$file::$store<SimFs> as Engine>::Snapshot),)*
        }

        impl AnyOptions {
            /// Returns the engine options of a plan.
            ///
            /// # Panics
            /// If the plan names no engine: scenarios and replays are checked when they are read.
            pub(crate) fn of(plan: &Plan) -> Self {
                match sizes(plan).name {
                    $($($name => {
                        let options: fn(&Plan) -> _ = $options;
                        Self::$store(options(plan))
                    })*)*
                    other => panic!("the engine {other} is not registered"),
                }
            }
        }

        engines!(@read AnyEngine $($store)*);
        engines!(@read AnySnapshot $($store)*);

        impl Engine for AnyEngine {
            type Fs = SimFs;
            type Options = AnyOptions;
            type Snapshot = AnySnapshot;

            async fn open(fs: &SimFs, dir: &str, options: &AnyOptions) -> Result<Self, EngineError> {
                Ok(match options {
                    $(AnyOptions::$store(options) => {
                        Self::$store(storage::$file::$store::open(fs, dir, options).await?)
                    })*
                })
            }

            async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
                each!(self, store => store.write(batch, durability).await; $($store)*)
            }

            async fn sync(&self) -> Result<(), EngineError> {
                each!(self, store => store.sync().await; $($store)*)
            }

            fn snapshot(&self) -> AnySnapshot {
                match self {
                    $(Self::$store(store) => AnySnapshot::$store(store.snapshot()),)*
                }
            }

            async fn checkpoint(&self, dir: &str) -> Result<(), EngineError> {
                each!(self, store => store.checkpoint(dir).await; $($store)*)
            }

            async fn maintain(&self) -> Result<bool, EngineError> {
                each!(self, store => store.maintain().await; $($store)*)
            }

            fn needs_maintenance(&self) -> bool {
                each!(self, store => store.needs_maintenance(); $($store)*)
            }

            async fn verify(&self) -> Result<(), EngineError> {
                each!(self, store => store.verify().await; $($store)*)
            }

            fn torn_tails(&self) -> &[TornTail] {
                each!(self, store => store.torn_tails(); $($store)*)
            }

            fn stats(&self) -> EngineStats {
                each!(self, store => store.stats(); $($store)*)
            }
        }
    };
    (@read $any:ident $($store:ident)*) => {
        impl ReadStore for $any {
            async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
                each!(self, store => store.get_in(family, key).await; $($store)*)
            }

            async fn visit(
                &self,
                range: Range<'_>,
                limit: usize,
                pair: &mut dyn FnMut(&[u8], &[u8]),
            ) -> Result<usize, EngineError> {
                each!(self, store => store.visit(range, limit, pair).await; $($store)*)
            }
        }
    };
}

// Each engine with the names by which scenarios call it: a line about each, and how a plan tunes it.
engines! {
    lsm::Lsm {
        "lsm": "log-structured merge tree with leveled compaction", |plan| lsm(plan, Compaction::Leveled);
        "lsm-tiered": "log-structured merge tree with size-tiered compaction", |plan| lsm(plan, Compaction::Tiered);
    }
    btree::BTree {
        "btree": "B+tree with a write-ahead log", |plan| btree(plan, Mode::Wal);
        "btree-rollback": "B+tree with a rollback journal", |plan| btree(plan, Mode::Rollback);
    }
    logstore::LogStore {
        "log": "log-structured store with an index in memory", |plan| LogStoreOptions {
            segment_bytes: plan.memtable_bytes as u64,
            bugs: plan.bugs,
            ..LogStoreOptions::default()
        };
    }
}

pub(crate) fn sizes(plan: &Plan) -> EnginePlan<'_> {
    EnginePlan::parse(&plan.engine).expect("a plan's engine was checked")
}

fn lsm(plan: &Plan, compaction: Compaction) -> LsmOptions {
    let (sizes, usual) = (sizes(plan), LsmOptions::default());
    LsmOptions {
        memtable_bytes: plan.memtable_bytes,
        block_bytes: sizes.page.unwrap_or(usual.block_bytes),
        level_bytes: sizes.level.map_or(usual.level_bytes, |bytes| bytes as u64),
        // That level holds four tables, as it does by default. Tiny tables would stall writes, since each takes a flush.
        table_bytes: sizes.level.map_or(usual.table_bytes, |bytes| (bytes / 4).max(plan.memtable_bytes)),
        block_cache_bytes: sizes.cache.unwrap_or(usual.block_cache_bytes),
        compaction,
        bugs: plan.bugs,
        ..usual
    }
}

fn btree(plan: &Plan, mode: Mode) -> BTreeOptions {
    let (sizes, usual) = (sizes(plan), BTreeOptions::default());
    let page_bytes = sizes.page.unwrap_or(usual.page_bytes);
    BTreeOptions {
        page_bytes,
        pool_bytes: sizes.cache.unwrap_or(usual.pool_bytes),
        mode,
        wal_bytes: plan.memtable_bytes.max(BTREE_LOG_PAGES * page_bytes) as u64,
        bugs: plan.bugs,
    }
}

/// The minimum size of a B-tree's write-ahead log: a few batches of pages.
const BTREE_LOG_PAGES: usize = 16;
