//! The courses' test cases for a storage engine, run on every engine: PingCAP's kvs 1 and 2, and
//! TinyKV's project 1 (raw key-value over column families, which are families here).
//! kvs also makes removing a missing key an error. That rule belongs to its command line, not to an engine.

use contract::{Batch, Durability, Engine, EngineError, Family, Fs, Range, ReadStore};
use futures::future::join_all;
use storage::any::AnyOptions;

use crate::engines::{self, Store, on_every_engine};
use crate::faulty::{Disk, disk};
use crate::harness::{run, world};
use crate::model::settle;

/// A store on a simulated disk. Each course case is a method.
struct StoreFixture {
    fs: Disk,
    options: AnyOptions,
    /// `None` only during a reopen.
    store: Option<Store>,
}

const CF: Family = Family::DEFAULT;
const OTHER_CF: Family = Family(2);

impl StoreFixture {
    fn store(&self) -> &Store {
        self.store.as_ref().expect("the store should be open, except in the middle of a reopen")
    }

    async fn put(&self, family: Family, key: &str, value: &str) {
        let mut batch = Batch::default();
        batch.put_in(family, key, value);
        self.store().write(batch, Durability::Lazy).await.expect("the write should succeed");
    }

    async fn delete(&self, family: Family, key: &str) {
        let mut batch = Batch::default();
        batch.delete_in(family, key);
        self.store().write(batch, Durability::Lazy).await.expect("the write should succeed");
    }

    async fn get(&self, family: Family, key: &str) -> Option<String> {
        let value = self.store().get_in(family, key.as_bytes()).await.expect("the read should succeed");
        value.map(|value| String::from_utf8(value).expect("the bytes should be UTF-8"))
    }

    async fn keys(&self, family: Family, from: &str, limit: usize) -> Vec<String> {
        let range = Range { family, from: from.as_bytes(), ..Range::all() };
        let pairs = self.store().scan(range, limit).await.expect("the read should succeed");
        pairs.into_iter().map(|(key, _)| String::from_utf8(key).expect("the bytes should be UTF-8")).collect()
    }

    async fn reopen(&mut self) {
        self.store().sync().await.expect("the sync should succeed");
        self.store = None;
        self.store =
            Some(Store::open(&self.fs, "store", &self.options).await.expect("the store should reopen"));
    }

    async fn bytes_on_disk(&self) -> u64 {
        use contract::{File, OpenMode};
        let mut bytes = 0;
        for name in self.fs.list("store").await.expect("listing the folder should succeed") {
            let file = self
                .fs
                .open(&format!("store/{name}"), OpenMode::Existing)
                .await
                .expect("the file should exist");
            bytes += file.len().await.expect("the file's length should be readable");
        }
        bytes
    }

    // The cases of PingCAP's kvs course, projects 1 and 2.

    async fn get_stored_value(&mut self) {
        self.put(CF, "key1", "value1").await;
        self.put(CF, "key2", "value2").await;
        assert_eq!(self.get(CF, "key1").await.as_deref(), Some("value1"));
        self.reopen().await;
        assert_eq!(self.get(CF, "key2").await.as_deref(), Some("value2"));
    }

    async fn overwrite_value(&mut self) {
        self.put(CF, "key1", "value1").await;
        self.put(CF, "key1", "value2").await;
        assert_eq!(self.get(CF, "key1").await.as_deref(), Some("value2"));
        self.reopen().await;
        assert_eq!(self.get(CF, "key1").await.as_deref(), Some("value2"));
        self.put(CF, "key1", "value3").await;
        assert_eq!(self.get(CF, "key1").await.as_deref(), Some("value3"));
    }

    async fn get_non_existent_value(&mut self) {
        self.put(CF, "key1", "value1").await;
        assert_eq!(self.get(CF, "key2").await, None);
        self.reopen().await;
        assert_eq!(self.get(CF, "key2").await, None);
    }

    async fn remove_key(&mut self) {
        self.delete(CF, "key1").await;
        self.put(CF, "key1", "value1").await;
        self.delete(CF, "key1").await;
        assert_eq!(self.get(CF, "key1").await, None);
        self.reopen().await;
        assert_eq!(self.get(CF, "key1").await, None);
    }

    /// Values are overwritten again and again: the store does not grow for ever, and keeps the last.
    async fn compaction(&mut self) {
        let round = async |fixture: &Self, round: usize| {
            for i in 0..100 {
                fixture.put(CF, &format!("key{i}"), &format!("{round:0100}")).await;
            }
            fixture.store().sync().await.expect("the sync should succeed");
            settle(fixture.store()).await;
        };
        round(self, 0).await;
        let once = self.bytes_on_disk().await;
        for i in 1..20 {
            round(self, i).await;
        }
        let after = self.bytes_on_disk().await;
        assert!(after < once * 4, "the store grew from {once} to {after} bytes in 20 rounds of overwrites");
        self.reopen().await;
        for i in 0..100 {
            assert_eq!(self.get(CF, &format!("key{i}")).await, Some(format!("{:0100}", 19)));
        }
    }

    async fn concurrent_set_and_get(&mut self) {
        let names: Vec<_> = (0..200).map(|i| (format!("key{i}"), format!("value{i}"))).collect();
        join_all(names.iter().map(|(key, value)| self.put(CF, key, value))).await;
        let maintenance = self.store().maintain();
        let gets = join_all(names.iter().map(|(key, _)| self.get(CF, key)));
        let (maintained, found) = futures::future::join(maintenance, gets).await;
        maintained.expect("maintenance should succeed");
        assert!(found.iter().zip(&names).all(|(found, (_, value))| found.as_ref() == Some(value)));
    }

    // The cases of the TinyKV course, project 1.

    async fn raw_get_and_put(&mut self) {
        assert_eq!(
            self.get(CF, "99").await,
            None,
            "a key that was never written should be absent (TinyKV RawGetNotFound1)"
        );
        self.put(CF, "99", "42").await;
        assert_eq!(
            self.get(CF, "99").await.as_deref(),
            Some("42"),
            "a get should return the value just put (TinyKV RawGet1, RawPut1)"
        );
        self.put(OTHER_CF, "99", "44").await;
        assert_eq!(
            self.get(CF, "99").await.as_deref(),
            Some("42"),
            "each column family should keep its own value (TinyKV RawGetAfterRawPut1)"
        );
        assert_eq!(
            self.get(OTHER_CF, "99").await.as_deref(),
            Some("44"),
            "each column family should keep its own value (TinyKV RawGetAfterRawPut1)"
        );
    }

    async fn raw_delete(&mut self) {
        self.put(CF, "99", "42").await;
        self.put(OTHER_CF, "99", "44").await;
        self.delete(CF, "99").await;
        assert_eq!(
            self.get(CF, "99").await,
            None,
            "a deleted key should be absent (TinyKV RawDelete1, RawGetAfterRawDelete1)"
        );
        assert_eq!(
            self.get(OTHER_CF, "99").await.as_deref(),
            Some("44"),
            "a delete should not affect another column family (TinyKV RawGetAfterRawDelete1)"
        );
        self.delete(CF, "nothing").await;
    }

    async fn raw_scan(&mut self) {
        for i in 1..=5 {
            self.put(CF, &i.to_string(), &format!("233{i}")).await;
        }
        assert_eq!(
            self.keys(CF, "1", 3).await,
            ["1", "2", "3"],
            "a scan should return keys in order, up to its limit (TinyKV RawScan1)"
        );
        self.put(OTHER_CF, "1", "x").await;
        self.put(CF, "0", "x").await;
        assert_eq!(
            self.keys(CF, "", 3).await,
            ["0", "1", "2"],
            "a scan should see new keys of its column family only (TinyKV RawScanAfterRawPut1)"
        );
        assert_eq!(
            self.keys(OTHER_CF, "", 9).await,
            ["1"],
            "a scan should see new keys of its column family only (TinyKV RawScanAfterRawPut1)"
        );
        self.delete(CF, "3").await;
        assert_eq!(
            self.keys(CF, "1", 9).await,
            ["1", "2", "4", "5"],
            "a scan should skip a deleted key (TinyKV RawScanAfterRawDelete1)"
        );
    }

    /// IterWithRawDelete1: a deletion does not change an open snapshot.
    async fn iterating_while_deleting(&mut self) {
        for i in 1..=4 {
            self.put(CF, &i.to_string(), "x").await;
        }
        let snapshot = self.store().snapshot();
        self.delete(CF, "2").await;
        settle(self.store()).await;
        let pairs = snapshot.scan(Range::all(), 9).await.expect("the read should succeed");
        assert_eq!(pairs.len(), 4);
        assert_eq!(self.keys(CF, "", 9).await, ["1", "3", "4"]);
    }
}

macro_rules! cases {
    ($($case:ident),* $(,)?) => {
        fn engine_passes_the_course_cases(options: AnyOptions, _: AnyOptions) {
            $({
                let world = world(1, "ideal");
                let fs = disk(&world);
                run(&world, async move {
                    let store = Some(Store::open(&fs, "store", &options).await.expect("the store should open"));
                    StoreFixture { fs, options, store }.$case().await;
                });
            })*
        }
    };
}

cases!(
    get_stored_value,
    overwrite_value,
    get_non_existent_value,
    remove_key,
    compaction,
    concurrent_set_and_get,
    raw_get_and_put,
    raw_delete,
    raw_scan,
    iterating_while_deleting,
);

on_every_engine!(engine_passes_the_course_cases);

/// kvs 2: a store that another engine wrote is refused, not taken for an empty one.
#[test]
fn engine_refuses_another_engines_store() {
    async fn refused(fs: Disk, a: AnyOptions, b: AnyOptions) {
        let store = Store::open(&fs, "store", &a).await.expect("the store should open");
        let mut batch = Batch::default();
        batch.put("key", "value");
        store.write(batch, Durability::Synced).await.expect("the write should succeed");
        drop(store);
        // Reopen once, which makes an LSM remove its write-ahead log. The second engine must then recognise the foreign
        // store from its other files.
        drop(Store::open(&fs, "store", &a).await.expect("the store should reopen"));
        let opened = Store::open(&fs, "store", &b).await.map(|_| ());
        assert!(
            matches!(opened, Err(EngineError::Corrupt { .. })),
            "opening with another engine should report corruption: {opened:?}"
        );
        let store = Store::open(&fs, "store", &a).await.expect("the store should reopen");
        assert_eq!(store.get(b"key").await.expect("the read should succeed").as_deref(), Some(&b"value"[..]));
    }
    let stores = engines::all().map(|[options, _]| options);
    for writer in stores {
        for reader in stores.into_iter().filter(|reader| reader.kind() != writer.kind()) {
            let world = world(1, "ideal");
            run(&world, refused(disk(&world), writer, reader));
        }
    }
}
