//! A log-structured merge tree. `LAB.md` lists the stages.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;

const MEMTABLE_BYTES: usize = 16 << 10;
const BLOCK_BYTES: usize = 4 << 10;

/// A value, or `None` for a tombstone, which hides the older values of its key.
type Version = Option<String>;

pub struct Store {
    memtable: BTreeMap<String, Version>,
    /// From the oldest to the newest.
    tables: Vec<Table>,
    // Stage `memtable`: add the log from the lab `wal`.
}

/// A file that never changes: blocks of sorted pairs, then the index, then the offset of the index.
struct Table {
    file: File,
    /// The first key and the offset of each block.
    index: Vec<(String, u64)>,
    // Stage `tables`: if a get reads too many tables, add a Bloom filter.
}

impl Store {
    pub fn open() -> io::Result<Self> {
        // Stage `memtable`: replay the log.
        // Stage `tables`: open the tables that the manifest lists. That is a small file, which a rename replaces.
        // Stage `recovery`: remove the files that the manifest does not list.
        Ok(Self { memtable: BTreeMap::new(), tables: Vec::new() })
    }

    pub fn get(&mut self, key: &str) -> io::Result<Option<String>> {
        // Stage `tables`: go on with the tables, from the newest one.
        todo!("stage memtable: look the key up")
    }

    /// Sets a key, or deletes it if `value` is `None`. The client gets its answer when this returns.
    pub fn write(&mut self, key: &str, value: Option<&str>) -> io::Result<()> {
        // Stage `tables`: call `flush` when the log exceeds `MEMTABLE_BYTES`.
        todo!("stage memtable: append the change to the log, sync it, and change the memtable")
    }

    /// The pairs with `from <= key < to`, in order. `from` may exceed `to`.
    pub fn scan(&mut self, from: &str, to: &str) -> io::Result<Vec<(String, String)>> {
        // Stage `tables`: merge the tables' ranges in. The newest version of each key wins.
        todo!("stage memtable: return the range without its tombstones")
    }

    fn flush(&mut self) -> io::Result<()> {
        // Stage `compaction`: call `compact` when there are more than four tables.
        todo!("stage tables: write the memtable as a table, add that to the manifest, and start a new log")
    }

    fn compact(&mut self) -> io::Result<()> {
        todo!(
            "stage compaction: merge neighbouring tables into one, replace them in the manifest, and remove their files"
        )
    }
}

impl Table {
    fn create<'a>(name: &str, pairs: impl Iterator<Item = (&'a String, &'a Version)>) -> io::Result<Self> {
        todo!("stage tables: write the blocks and the index, and sync the file")
    }

    fn open(name: &str) -> io::Result<Self> {
        todo!("stage tables: read only the index")
    }

    /// `None` if this table does not know the key.
    fn get(&self, key: &str) -> io::Result<Option<Version>> {
        todo!("stage tables: read the one block that may hold the key, with `FileExt::read_exact_at`")
    }
}
