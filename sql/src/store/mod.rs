//! Stage 5: tables and indexes as keys and values, within one transaction.
//!
//! Regions apply the simplest filters themselves, so the format of a row is in `protocols/src/percolator/filter.rs`.
//!
//! # Versions of a schema
//!
//! A transaction reads each descriptor at its snapshot, so it may work with an old one. As in F1, at most two successive
//! versions of a table are in use by transactions that can still commit (Rae et al., "Online, Asynchronous Schema
//! Change in F1", §3). F1 ensures that with leases. Here a transaction with version *v* watches the key `fence(v)`, and
//! the change to *v* + 2 writes that key. So no clock is trusted, and a schema change waits for nobody.
//!
//! Calls to `bugs::` are planted bugs, which a reader can skip.

mod audit;
mod bugs;
mod build;
mod catalog;
mod change;
mod constraints;
mod cursor;
mod descriptor;
mod drop;
mod format;
pub(crate) mod keys;
mod references;
mod rows;
mod sequence;

use std::collections::BTreeMap;
use std::ops::Range;
use std::task::Poll;
use std::time::Duration;

use contract::{Bytes, Time};
use transaction::{Database, Transaction};

pub use self::audit::{audit_tables, is_key_of_number};
pub(crate) use self::build::{build_index, purge_dropped};
pub(crate) use self::catalog::Catalog;
pub(crate) use self::cursor::{ColumnTest, Cursor, KeyRange};
pub(crate) use self::descriptor::{Column, Index, IndexState, Relation, Sequence, Table, View};
use self::keys::Id;
use self::references::KeySet;
pub(crate) use self::references::{Reference, RowChange};
use crate::error::Result;

/// One timestamp yields this many ids.
const IDS_PER_TIMESTAMP: u64 = 1 << 12;

/// The store as one transaction sees it.
pub(crate) struct Store {
    pub(crate) catalog: Catalog,
    pub(crate) began: Time,
    database: Database,
    transaction: Transaction,
    until: Time,
    unused_ids: Range<u64>,
    has_dropped: bool,
    /// The sequences that this transaction has created. No other one sees their counters.
    own_sequences: Vec<Id>,
    /// The values that [`Store::check_references`] has yet to check, by the names of a table and of its foreign key.
    unchecked: BTreeMap<(String, String), KeySet>,
}

impl Store {
    pub(crate) async fn begin(database: Database, timeout: Duration) -> Result<Self> {
        let began = database.now();
        let until = began + timeout;
        let transaction = database.begin(until).await?;
        Ok(Self {
            catalog: Catalog::default(),
            began,
            database,
            transaction,
            until,
            unused_ids: 0..0,
            has_dropped: false,
            own_sequences: Vec::new(),
            unchecked: BTreeMap::new(),
        })
    }

    /// Returns whether the transaction left entries for [`purge_dropped`].
    pub(crate) async fn commit(self) -> Result<bool> {
        self.transaction.commit().await?;
        Ok(self.has_dropped)
    }

    /// The value of an index entry.
    async fn entry(&mut self, key: &Bytes) -> Result<Option<Bytes>, transaction::Error> {
        self.transaction.get_and_read_ahead(key, || keys::end_of_index(key)).await
    }

    /// Lets the other tasks run. Fails if the transaction's time is up.
    pub(crate) async fn give_way(&self) -> Result<()> {
        let mut has_waited = false;
        std::future::poll_fn(|context| {
            if std::mem::replace(&mut has_waited, true) {
                return Poll::Ready(());
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await;
        if self.database.now() < self.until { Ok(()) } else { Err(transaction::Error::Timeout.into()) }
    }

    /// Ids come from the oracle's timestamps, so transactions share no counter to conflict on.
    async fn new_id(&mut self) -> Result<Id> {
        if self.unused_ids.is_empty() {
            let timestamp = self.database.timestamp(self.until).await.map_err(transaction::Error::from)?;
            let first = timestamp.0.checked_mul(IDS_PER_TIMESTAMP).expect("timestamps count up from 1");
            self.unused_ids = first..first + IDS_PER_TIMESTAMP;
        }
        Ok(Id(self.unused_ids.next().expect("the range was filled")))
    }
}
