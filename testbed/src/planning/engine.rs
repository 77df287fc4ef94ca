//! Draws the storage engine of a run, and its sizes.

use super::RandomStreams;
use crate::registry;
use crate::scenario::Scenario;
use crate::scenario::WithSpan;
use crate::scenario::scalar::{ByteSize, RandomizableField};
use crate::spec::EngineSpec;

/// A small memtable lets short runs reach flushes and compactions.
const MEMTABLE_BYTES: usize = 64 << 10;

impl Scenario {
    pub(super) fn engine(&self, choices: RandomStreams) -> EngineSpec {
        let given = &self.file.engine;
        let size = |path: &str, given: &Option<WithSpan<RandomizableField<ByteSize>>>| {
            let bytes = choices.make(path, &given.as_ref()?.value).0;
            Some(usize::try_from(bytes).expect("an engine's sizes are limited, so they fit in usize"))
        };
        let count = |path: &str, given: &Option<WithSpan<RandomizableField<u32>>>| {
            Some(choices.make(path, &given.as_ref()?.value) as usize)
        };
        let memory = size("engine.memory", &given.memory);
        let memtable = size("engine.memtable", &given.memtable).or(memory.map(|bytes| bytes / 2));
        let name = choices.make("cluster.engine", &self.file.cluster.engine).text;
        let mut engine = EngineSpec::new(name, memtable.unwrap_or(MEMTABLE_BYTES));
        engine.page_bytes = size("engine.page", &given.page);
        engine.level_bytes = size("engine.level", &given.level);
        engine.cache_bytes = size("engine.cache", &given.cache).or_else(|| cache_within(memory?, &engine));
        engine.journal_bytes = size("engine.journal", &given.journal);
        engine.chunk_bytes = size("engine.chunk", &given.chunk);
        engine.flush_every = count("engine.flush-every", &given.flush_every);
        engine.compresses = choices.make("engine.compression", &given.compression).text == "lz4";
        engine.filter_bits = count("engine.filter-bits", &given.filter_bits);
        engine.is_stressed = given.stress;
        engine
    }
}

/// The memory that the engine's memtable leaves. `None` if the engine has no cache.
fn cache_within(memory: usize, engine: &EngineSpec) -> Option<usize> {
    let (memtable, _) = registry::engine_memory(engine)?;
    Some(memory.saturating_sub(memtable).max(EngineSpec::SMALLEST))
}
