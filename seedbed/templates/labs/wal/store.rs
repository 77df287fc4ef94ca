//! A map in memory, and a log of its changes. `LAB.md` lists the stages.

use std::collections::BTreeMap;
use std::io;

pub struct Store {
    pairs: BTreeMap<String, String>,
    // Stage `log`: add the open file.
}

impl Store {
    pub fn open() -> io::Result<Self> {
        // Stage `log`: open a file in the working folder, and apply its records in order.
        // Stage `sync`: sync the file. Sync the folder too, which makes the name durable: `File::open(".")?.sync_all()`.
        //     A power loss can leave a last record that is short or holds zeros. Cut it off the file.
        // Stage `damage`: do the same with a record that has a wrong checksum.
        // Stage `errors`: let every error of the disk end the process. Never retry a failed sync.
        Ok(Self { pairs: BTreeMap::new() })
    }

    pub fn get(&mut self, key: &str) -> io::Result<Option<String>> {
        todo!("stage memory: return the key's value")
    }

    /// Sets a key, or deletes it if `value` is `None`. The client gets its answer when this returns.
    pub fn write(&mut self, key: &str, value: Option<&str>) -> io::Result<()> {
        // Stage `log`: first append a record with the change.
        // Stage `sync`: sync the file.
        // Stage `damage`: give the record a length and a checksum, from `crc32fast::hash`.
        // Stage `checkpoint`: call `checkpoint` when the log has grown by 32 KiB.
        todo!("stage memory: change the map")
    }

    /// This lab has no scans.
    pub fn scan(&mut self, from: &str, to: &str) -> io::Result<Vec<(String, String)>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Replaces the log by a new file with one record for each pair. A power loss must leave one of the two whole.
    fn checkpoint(&mut self) -> io::Result<()> {
        todo!("stage checkpoint: write and sync a temporary file, rename it, and sync the folder")
    }
}
