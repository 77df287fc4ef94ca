//! Durable storage for servers: a journal and storage engines.
//!
//! Everything is written against [`contract::Fs`], so the same code runs on a simulated disk and on a real folder.
//! Engines open real files only through [`StdFs`]. Each file format is described field by field in the module that owns
//! it. [`inspect`] dumps a file, and [`mod@verify`] checks a whole store.
//!
//! Reading order: log framing in `log` and `log_file`, then [`journal`]; batches in `batch` and their recovery in
//! `replay`; then the engines [`logstore`] (the baseline), [`lsm`] and [`btree`].
//!
//! ```
//! # use seedbed_storage as storage;
//! use contract::{Batch, Durability, Engine, EngineError, Fs, ReadStore};
//! use storage::{Lsm, LsmOptions};
//!
//! async fn example(fs: &impl Fs) -> Result<(), EngineError> {
//!     let store = Lsm::open(fs, "store", &LsmOptions::default()).await?;
//!     let mut batch = Batch::default();
//!     batch.put("key", "value");
//!     store.write(batch, Durability::Synced).await?;
//!     assert_eq!(store.get(b"key").await?.as_deref(), Some(&b"value"[..]));
//!     Ok(())
//! }
//! ```

pub mod any;
mod batch;
mod boxed;
pub mod btree;
mod encoding;
mod figure;
mod format;
pub mod inspect;
pub mod journal;
mod key;
mod log;
mod log_file;
pub mod logstore;
pub mod lsm;
mod ordered;
mod paths;
mod poison;
mod read;
mod replay;
mod std_fs;
mod turn;
pub mod verify;

pub use boxed::{BoxedEngine, BoxedSnapshot};
pub use btree::{BTree, BTreeOptions, BTreeSnapshot, Mode};
pub use journal::{
    Journal, JournalEntry, JournalError, JournalOptions, JournalRecovery, JournalStats, SegmentId,
};
pub use logstore::{LogStore, LogStoreOptions, LogStoreSnapshot};
pub use lsm::{Lsm, LsmOptions, LsmSnapshot};
pub use read::read_at;
pub use std_fs::{Elsewhere, Slow, StdFile, StdFs};
