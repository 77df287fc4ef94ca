//! The storage engine of a run's servers.

use contract::Bugs;
use harness::spec::EngineSpec;
use harness::{Named, RunSpec};
use sim::{DiskEntry, SimFs};
pub(crate) use storage::any::AnyOptions;
use storage::any::{NAMES, Tuning};

/// The storage engines.
pub const ENGINES: &[Named] = &{
    let mut all = [Named { name: "", about: "" }; NAMES.len()];
    let mut index = 0;
    while index < all.len() {
        all[index] = Named { name: NAMES[index].0, about: NAMES[index].1 };
        index += 1;
    }
    all
};

/// A server's simulated disk.
pub type ServerFs = node::ListedFs<SimFs>;

/// Any of the engines, on a simulated disk.
pub type ServerEngine = storage::BoxedEngine<ServerFs>;

/// Returns the engine options of a run.
///
/// # Panics
/// If the spec names an unknown engine. Scenarios and replays are checked for this when they are read.
pub(crate) fn options(spec: &RunSpec) -> AnyOptions {
    tuned(&spec.engine, spec.bugs)
}

/// The bytes of an engine's memtable and of its cache. `None` if its memory grows with the number of keys.
///
/// # Panics
/// If the engine is unknown.
pub fn memory(engine: &EngineSpec) -> Option<(usize, usize)> {
    match tuned(engine, Bugs(None)) {
        AnyOptions::Lsm(options) => Some((options.memtable_bytes, options.block_cache_bytes)),
        AnyOptions::BTree(options) => Some((0, options.actual_pool_bytes())),
        AnyOptions::LogStore(_) => None,
    }
}

/// The smallest pair that takes an overflow page, if a pair of `pair_bytes` takes one. Only a B-tree has such pages.
///
/// Both sizes are bytes of key and value as the engine gets them. The key-value service adds one byte to a client's key.
/// An overflow page is not shared, so space amplification jumps at this size.
///
/// # Panics
/// If the engine is unknown.
pub fn overflows_from(engine: &EngineSpec, pair_bytes: usize) -> Option<usize> {
    let AnyOptions::BTree(options) = tuned(engine, Bugs(None)) else { return None };
    let smallest = options.inline_bytes_max() + 1;
    (pair_bytes >= smallest).then_some(smallest)
}

fn tuned(engine: &EngineSpec, bugs: Bugs) -> AnyOptions {
    let defaults = AnyOptions::named(&engine.name);
    let defaults = defaults.unwrap_or_else(|| panic!("the engine {} is not registered", engine.name));
    let mut tuning = Tuning::default();
    tuning.memtable_bytes = Some(engine.memtable_bytes);
    tuning.page_bytes = engine.page_bytes;
    tuning.level_bytes = engine.level_bytes;
    tuning.cache_bytes = engine.cache_bytes;
    tuning.compression = engine.compresses.then_some(storage::lsm::Compression::Lz4);
    tuning.filter_bits = engine.filter_bits;
    tuning.bugs = bugs;
    defaults.tuned(&tuning)
}

/// The size of a server's files without its journal.
pub(crate) fn file_bytes(disk: &[DiskEntry]) -> u64 {
    let of_engines = disk.iter().filter(|entry| !entry.path.starts_with(node::JOURNAL_DIR));
    of_engines.filter_map(|entry| Some(entry.file.as_ref()?.size())).sum()
}
