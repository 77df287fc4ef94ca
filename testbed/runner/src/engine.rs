//! How a plan tunes its storage engine.

use sim::SimFs;
pub(crate) use storage::any::AnyOptions;
use storage::any::NAMES;
use storage::{BTreeOptions, LogStoreOptions, LsmOptions};

use crate::plan::{EnginePlan, Plan};
use crate::words::Named;

/// The storage engines.
pub const ENGINES: &[Named] = &{
    let mut all = [Named { name: "", about: "" }; NAMES.len()];
    let mut place = 0;
    while place < all.len() {
        all[place] = Named { name: NAMES[place].0, about: NAMES[place].1 };
        place += 1;
    }
    all
};

/// Any of the engines, on a simulated disk.
pub(crate) type AnyEngine = storage::any::AnyEngine<SimFs>;

/// Returns the engine options of a plan.
///
/// # Panics
/// If the plan names no engine: scenarios and replays are checked when they are read.
pub(crate) fn options(plan: &Plan) -> AnyOptions {
    let name = sizes(plan).name;
    match AnyOptions::named(name).unwrap_or_else(|| panic!("the engine {name} is not registered")) {
        AnyOptions::Lsm(usual) => AnyOptions::Lsm(lsm(plan, usual)),
        AnyOptions::BTree(usual) => AnyOptions::BTree(btree(plan, usual)),
        AnyOptions::LogStore(usual) => {
            let segment_bytes = plan.memtable_bytes as u64;
            AnyOptions::LogStore(LogStoreOptions { segment_bytes, bugs: plan.bugs, ..usual })
        }
    }
}

pub(crate) fn sizes(plan: &Plan) -> EnginePlan<'_> {
    EnginePlan::parse(&plan.engine).expect("a plan's engine was checked")
}

fn lsm(plan: &Plan, usual: LsmOptions) -> LsmOptions {
    let sizes = sizes(plan);
    LsmOptions {
        memtable_bytes: plan.memtable_bytes,
        block_bytes: sizes.page.unwrap_or(usual.block_bytes),
        level_bytes: sizes.level.map_or(usual.level_bytes, |bytes| bytes as u64),
        // That level holds four tables, as it does by default. Tiny tables would stall writes, since each takes a flush.
        table_bytes: sizes.level.map_or(usual.table_bytes, |bytes| (bytes / 4).max(plan.memtable_bytes)),
        block_cache_bytes: sizes.cache.unwrap_or(usual.block_cache_bytes),
        bugs: plan.bugs,
        ..usual
    }
}

fn btree(plan: &Plan, usual: BTreeOptions) -> BTreeOptions {
    let sizes = sizes(plan);
    let page_bytes = sizes.page.unwrap_or(usual.page_bytes);
    BTreeOptions {
        page_bytes,
        pool_bytes: sizes.cache.unwrap_or(usual.pool_bytes),
        mode: usual.mode,
        wal_bytes: plan.memtable_bytes.max(BTREE_LOG_PAGES * page_bytes) as u64,
        bugs: plan.bugs,
    }
}

/// The minimum size of a B-tree's write-ahead log: a few batches of pages.
const BTREE_LOG_PAGES: usize = 16;
