//! redb: a copy-on-write B+tree.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use redb::backends::FileBackend;
use redb::{Database, Durability, ReadOnlyTable, ReadableDatabase, StorageBackend, TableDefinition};

use crate::store::{Change, Key, MemoryLimits, Reader, Store, sum};

const TABLE: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("rows");

/// A file that counts flushes.
#[derive(Debug)]
struct CountingBackend {
    file: FileBackend,
    flushes: Arc<AtomicU64>,
}

impl StorageBackend for CountingBackend {
    fn len(&self) -> Result<u64, io::Error> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), io::Error> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), io::Error> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), io::Error> {
        self.flushes.fetch_add(1, Ordering::Relaxed);
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), io::Error> {
        self.file.write(offset, data)
    }

    fn close(&self) -> Result<(), io::Error> {
        self.file.close()
    }
}

struct Redb {
    database: Database,
    flushes: Arc<AtomicU64>,
}

/// A database in a folder.
pub fn open(folder: &Path, memory: MemoryLimits) -> Box<dyn Store> {
    let file = std::fs::File::create_new(folder.join("redb")).expect("creating the file should succeed");
    let flushes = Arc::new(AtomicU64::new(0));
    let backend = CountingBackend {
        file: FileBackend::new(file).expect("redb should accept the new file"),
        flushes: Arc::clone(&flushes),
    };
    let database = Database::builder()
        .set_cache_size(memory.cache_bytes)
        .create_with_backend(backend)
        .expect("the database should open");
    let write = database.begin_write().expect("beginning a transaction should succeed");
    write.open_table(TABLE).expect("the table should open");
    write.commit().expect("the transaction should commit");
    Box::new(Redb { database, flushes })
}

impl Redb {
    fn apply(&self, changes: &mut dyn Iterator<Item = Change>, durable: bool) {
        let mut write = self.database.begin_write().expect("beginning a transaction should succeed");
        if !durable {
            write
                .set_durability(Durability::None)
                .expect("a transaction without savepoints may be non-durable");
        }
        let mut table = write.open_table(TABLE).expect("the table should open");
        for (key, value) in changes {
            match value {
                Some(value) => {
                    drop(table.insert(&key[..], &value[..]).expect("writing a row should succeed"))
                }
                None => drop(table.remove(&key[..]).expect("removing a row should succeed")),
            }
        }
        drop(table);
        write.commit().expect("the transaction should commit");
    }
}

struct RedbReader(ReadOnlyTable<&'static [u8], &'static [u8]>);

impl Reader for RedbReader {
    fn get(&self, key: &Key) -> Option<u64> {
        self.0.get(&key[..]).expect("reading a row should succeed").map(|value| sum(value.value()))
    }

    fn scan(&self, from: &Key, limit: usize) -> (usize, u64) {
        let rows = self.0.range(&from[..]..).expect("starting a range scan should succeed").take(limit);
        rows.fold((0, 0), |(count, total), row| {
            (count + 1, total + sum(row.expect("reading a row should succeed").1.value()))
        })
    }
}

impl Store for Redb {
    fn load(&mut self, changes: &mut dyn Iterator<Item = Change>) {
        self.apply(changes, true);
    }

    fn write(&mut self, changes: &[Change], durable: bool) {
        self.apply(&mut changes.iter().copied(), durable);
    }

    fn read(&self, work: &mut dyn FnMut(&dyn Reader)) {
        let read = self.database.begin_read().expect("beginning a transaction should succeed");
        work(&RedbReader(read.open_table(TABLE).expect("the table should open")));
    }

    fn flushes(&self) -> Option<u64> {
        Some(self.flushes.load(Ordering::Relaxed))
    }
}
