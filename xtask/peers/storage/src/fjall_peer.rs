//! fjall: an LSM-tree whose flushes and compactions go on in threads of their own.

use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use fjall::compaction::Leveled;
use fjall::config::CompressionPolicy;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};

use crate::store::{Change, Key, MemoryLimits, Reader, Store, in_batches, sum};

struct Fjall {
    database: Database,
    rows: Keyspace,
    persisted: u64,
}

/// A database in a folder.
pub fn open(folder: &Path, memory: MemoryLimits) -> Box<dyn Store> {
    let database = Database::builder(folder.join("fjall"))
        .cache_size(memory.cache_bytes as u64)
        .open()
        .expect("the database should open");
    // Size the SSTables so that four of them fill level 1.
    let levels = Leveled::default().with_table_target_size(memory.level_bytes as u64 / 4);
    let levels = Arc::new(levels);
    // The values are incompressible, so compression is off in every engine.
    let options = || {
        KeyspaceCreateOptions::default()
            .max_memtable_size(memory.memtable_bytes as u64)
            .compaction_strategy(levels.clone())
            .data_block_compression_policy(CompressionPolicy::disabled())
    };
    let rows = database.keyspace("rows", options).expect("the keyspace should open");
    Box::new(Fjall { database, rows, persisted: 0 })
}

impl Fjall {
    fn persist(&mut self) {
        // Count the fsyncs here: each `persist` call makes fjall fdatasync its journal once.
        self.persisted += 1;
        self.database.persist(PersistMode::SyncData).expect("syncing the journal should succeed");
    }
}

impl Reader for Fjall {
    fn get(&self, key: &Key) -> Option<u64> {
        self.rows.get(key).expect("reading a row should succeed").map(|value| sum(&value))
    }

    fn scan(&self, from: &Key, limit: usize) -> (usize, u64) {
        let rows = self.rows.range(*from..).take(limit);
        rows.fold((0, 0), |(count, total), row| {
            (count + 1, total + sum(&row.value().expect("reading a row should succeed")))
        })
    }
}

impl Store for Fjall {
    fn load(&mut self, changes: &mut dyn Iterator<Item = Change>) {
        in_batches(changes, |batch| self.write(batch, false));
        self.persist();
    }

    fn write(&mut self, changes: &[Change], durable: bool) {
        if let [(key, value)] = changes {
            match value {
                Some(value) => self.rows.insert(key, value).expect("writing a row should succeed"),
                None => self.rows.remove(key).expect("removing a row should succeed"),
            }
        } else {
            let mut batch = self.database.batch();
            for (key, value) in changes {
                match value {
                    Some(value) => batch.insert(&self.rows, key, value),
                    None => batch.remove(&self.rows, &key[..]),
                }
            }
            batch.commit().expect("writing the batch should succeed");
        }
        if durable {
            self.persist();
        }
    }

    fn read(&self, work: &mut dyn FnMut(&dyn Reader)) {
        work(self);
    }

    fn settle(&mut self) {
        while self.database.outstanding_flushes() > 0 || self.database.active_compactions() > 0 {
            sleep(Duration::from_millis(2));
        }
    }

    fn flushes(&self) -> Option<u64> {
        Some(self.persisted)
    }
}
