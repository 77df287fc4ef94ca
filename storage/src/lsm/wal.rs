//! The write-ahead log of one memtable.
//!
//! The file is `N.wal`, with N in ten digits. It is a log (see the crate's `log` module) with magic `SBlsmwl2`. Its
//! records are batches (see the crate's `batch` module), and each log continues the previous one.
//!
//! A crash loses only a suffix of the batches. Logs are written and flushed in order, and recovery stops at the first
//! missing sequence number.

use contract::Fs;

use crate::batch::{self, Mutations};
use crate::log::LogIdentity;
use crate::log_file::LogFile;

pub(super) fn identity(number: u64) -> LogIdentity {
    LogIdentity { magic: *b"SBlsmwl2", number }
}

fn name(number: u64) -> String {
    format!("{number:010}.wal")
}

pub(super) fn path(dir: &str, number: u64) -> String {
    format!("{dir}/{}", name(number))
}

pub(super) type Wal<F> = LogFile<F>;

pub(super) fn create<F: Fs>(dir: &str, number: u64) -> Wal<F> {
    LogFile::new(identity(number), dir, &name(number))
}

/// Appends a batch to the log's buffer.
pub(super) fn push<F: Fs>(wal: &Wal<F>, seq: u64, batch: &Mutations) {
    assert!(seq > 0 && !batch.is_empty(), "a logged batch needs a sequence number and at least one change");
    let tag = u32::try_from(batch.len()).expect("a batch must have fewer than 2^32 changes");
    wal.push(tag, |buffer| batch::encode(buffer, seq, batch, |_| {}));
}
