//! The storage engine of a run, and its sizes.

use std::fmt;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// A storage engine and its sizes. `None` leaves the default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct EngineSpec {
    /// The engine's name.
    pub name: String,
    /// The writes that a node keeps in memory before it writes a table.
    pub memtable_bytes: usize,
    /// A B-tree's page, or the block of an LSM table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page_bytes: Option<usize>,
    /// The first level below level 0 of an LSM tree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub level_bytes: Option<usize>,
    /// The pages or blocks that are kept in memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_bytes: Option<usize>,
    /// The number of entries that a server applies between two flushes of its engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flush_every: Option<usize>,
    /// A segment of the server's journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub journal_bytes: Option<usize>,
    /// A chunk of a snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chunk_bytes: Option<usize>,
    /// Whether an LSM tree compresses its blocks with LZ4.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compresses: bool,
    /// The bits per key in an LSM tree's Bloom filters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter_bits: Option<usize>,
    /// Whether a server lists its files and checks them at each start, as a real one does. That costs flushes, so only
    /// scenarios with the fault `lost-file` do it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lists_files: bool,
    /// Whether each write of a server brings further work for its engine, whose results a model checks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stressed: bool,
}

impl EngineSpec {
    /// The sizes of a page, which is a power of two. `storage::BTreeOptions` sets them.
    pub const PAGES: RangeInclusive<usize> = 512..=32768;
    /// The smallest level, cache and chunk.
    pub const SMALLEST: usize = 256;
    /// The sizes of a journal's segment.
    pub const JOURNALS: RangeInclusive<usize> = 1 << 10..=64 << 20;
    /// The most bits per key in a Bloom filter. More would need more probes than a table can name.
    pub const FILTER_BITS_MAX: usize = 43;

    /// An engine with its default sizes.
    pub fn new(name: impl Into<String>, memtable_bytes: usize) -> Self {
        Self {
            name: name.into(),
            memtable_bytes,
            page_bytes: None,
            level_bytes: None,
            cache_bytes: None,
            flush_every: None,
            journal_bytes: None,
            chunk_bytes: None,
            compresses: false,
            filter_bits: None,
            lists_files: false,
            is_stressed: false,
        }
    }

    /// The name of the first optional field that is out of range.
    pub fn invalid_field(&self) -> Option<&'static str> {
        let is_page = |bytes: usize| Self::PAGES.contains(&bytes) && bytes.is_power_of_two();
        let fields = [
            ("page_bytes", self.page_bytes.is_none_or(is_page)),
            ("level_bytes", self.level_bytes.is_none_or(|bytes| bytes >= Self::SMALLEST)),
            ("cache_bytes", self.cache_bytes.is_none_or(|bytes| bytes >= Self::SMALLEST)),
            ("chunk_bytes", self.chunk_bytes.is_none_or(|bytes| bytes >= Self::SMALLEST)),
            ("filter_bits", self.filter_bits.is_none_or(|bits| bits <= Self::FILTER_BITS_MAX)),
            ("flush_every", self.flush_every != Some(0)),
            ("journal_bytes", self.journal_bytes.is_none_or(|bytes| Self::JOURNALS.contains(&bytes))),
        ];
        fields.into_iter().find(|(_, is_valid)| !is_valid).map(|(field, _)| field)
    }
}

impl fmt::Display for EngineSpec {
    /// Shows the name and the optional sizes under their scenario keys, as in `lsm page=512`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        let sizes = [
            ("page", self.page_bytes),
            ("level", self.level_bytes),
            ("cache", self.cache_bytes),
            ("flush-every", self.flush_every),
            ("journal", self.journal_bytes),
            ("chunk", self.chunk_bytes),
            ("filter-bits", self.filter_bits),
        ];
        if self.compresses {
            f.write_str(" compression=lz4")?;
        }
        sizes.iter().try_for_each(|(key, size)| size.map_or(Ok(()), |size| write!(f, " {key}={size}")))
    }
}
