//! One type for all engines, so that their users are not compiled again for each. The table is at the end.

use contract::{Batch, Durability, Engine, EngineError, EngineStats, Family, Fs, Range, ReadStore, TornTail};

use crate::lsm::Compaction;
use crate::verify::Kind;
use crate::{BTree, BTreeOptions, LogStore, LogStoreOptions, Lsm, LsmOptions, Mode};

macro_rules! each {
    ($any:expr, $it:ident => $does:expr; $($store:ident)*) => {
        match $any {
            $(Self::$store($it) => $does,)*
        }
    };
}

macro_rules! engines {
    ($($store:ident($options:ty) { $($name:literal: $about:literal, $usual:expr;)* })*) => {
        /// The name of each engine, and a line about it.
        pub const NAMES: &[(&str, &str)] = &[$($(($name, $about),)*)*];

        /// Any of the engines.
        #[derive(Clone)]
        #[non_exhaustive]
        #[expect(missing_docs, reason = "each is the engine of its name")]
        pub enum AnyEngine<F: Fs> {
            $($store($store<F>),)*
        }

        /// Which engine, and how it is tuned.
        #[derive(Clone, Copy, Debug)]
        #[expect(missing_docs, reason = "each is the engine of its name")]
        pub enum AnyOptions {
            $($store($options),)*
        }

        /// A snapshot of any engine.
        #[non_exhaustive]
        #[expect(missing_docs, reason = "each is the engine of its name")]
        pub enum AnySnapshot<F: Fs> {
            $($store(<$store<F> as Engine>::Snapshot),)*
        }

        impl AnyOptions {
            /// The default options of one of the [`NAMES`].
            pub fn named(name: &str) -> Option<Self> {
                match name {
                    $($($name => Some(Self::$store($usual)),)*)*
                    _ => None,
                }
            }

            /// The kind of store that this engine writes.
            pub fn kind(&self) -> Kind {
                match self {
                    $(Self::$store(_) => Kind::$store,)*
                }
            }
        }

        engines!(@read AnyEngine $($store)*);
        engines!(@read AnySnapshot $($store)*);

        impl<F: Fs> Engine for AnyEngine<F> {
            type Fs = F;
            type Options = AnyOptions;
            type Snapshot = AnySnapshot<F>;

            async fn open(fs: &F, dir: &str, options: &AnyOptions) -> Result<Self, EngineError> {
                Ok(match options {
                    $(AnyOptions::$store(options) => Self::$store($store::open(fs, dir, options).await?),)*
                })
            }

            async fn write(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
                each!(self, store => store.write(batch, durability).await; $($store)*)
            }

            async fn sync(&self) -> Result<(), EngineError> {
                each!(self, store => store.sync().await; $($store)*)
            }

            fn snapshot(&self) -> AnySnapshot<F> {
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
        impl<F: Fs> ReadStore for $any<F> {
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

// Each engine with the names by which users call it: a line about each, and its options.
engines! {
    Lsm(LsmOptions) {
        "lsm": "log-structured merge tree with leveled compaction", LsmOptions::default();
        "lsm-tiered": "log-structured merge tree with size-tiered compaction",
            LsmOptions { compaction: Compaction::Tiered, ..LsmOptions::default() };
    }
    BTree(BTreeOptions) {
        "btree": "B+tree with a write-ahead log", BTreeOptions::default();
        "btree-rollback": "B+tree with a rollback journal",
            BTreeOptions { mode: Mode::Rollback, ..BTreeOptions::default() };
    }
    LogStore(LogStoreOptions) {
        "log": "log-structured store with an index in memory", LogStoreOptions::default();
    }
}
