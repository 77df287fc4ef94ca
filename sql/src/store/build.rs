//! Work that takes many transactions: the build of an index while others write, and the purge of dropped data.
//!
//! A new index passes F1's states, one transaction each. Any two neighbours may be in use at once:
//!
//! | State | Its writers | Needed because writers of the next state |
//! |---|---|---|
//! | delete-only | delete entries | add entries, which must not outlive their rows |
//! | write-only | add them too | run beside the backfill, which sees only older rows |
//! | backfilling | the same | read the index, which must be complete |
//! | public | read it too | |

use std::time::Duration;

use transaction::{Database, Isolation, Order, Span};

use super::catalog::Tolerance;
use super::keys;
use super::{Index, IndexState, Store, Table};
use crate::error::{Result, SqlState};
use crate::parser::Relations;
use crate::parser::ast::{IndexDefinition, Name};

/// A step gives up after this many conflicts.
const ATTEMPTS: u32 = 50;
const PAUSE: Duration = Duration::from_millis(2);

/// Runs `step` in a transaction, and again after a conflict. It gets the number of earlier attempts.
///
/// Snapshot isolation is enough: each step writes the keys on which it must conflict.
pub(super) async fn retry<T>(
    database: &Database,
    timeout: Duration,
    step: impl AsyncFn(&mut Store, u32) -> Result<T>,
) -> Result<T> {
    let mut attempts = 0;
    loop {
        let mut store = Store::begin(database.with_isolation(Isolation::Snapshot), timeout).await?;
        let result = step(&mut store, attempts).await?;
        attempts += 1;
        match store.commit().await {
            Err(error) if error.state == SqlState::SerializationFailure && attempts < ATTEMPTS => {
                database.sleep(PAUSE * attempts).await
            }
            ended => return ended.map(|_| result),
        }
    }
}

/// Creates an index. No writer waits for it. After a crash, the incomplete index stays until it is dropped.
pub(crate) async fn build_index(
    database: &Database,
    timeout: Duration,
    definition: &IndexDefinition,
) -> Result<()> {
    let added = retry(database, timeout, async |store, _| {
        let Some(table) = store.with_index(definition, IndexState::DeleteOnly).await? else {
            return Ok(None);
        };
        let index = table.indexes.last().cloned();
        store.publish(table, Tolerance::OneVersion)?;
        Ok(index)
    });
    let Some(index) = added.await? else { return Ok(()) };
    let build = Build { database, timeout, table: &definition.table, index };
    let result = build.complete().await;
    if result.is_err() {
        // The first error is the one to report. If this step fails too, `DROP INDEX` does the same.
        let _ = build.abandon().await;
    }
    result.map_err(|error| error.at(definition.table.place))
}

struct Build<'a> {
    database: &'a Database,
    timeout: Duration,
    table: &'a Name,
    index: Index,
}

impl Build<'_> {
    /// The table's current descriptor, and the position of the index in it.
    async fn find(&self, store: &mut Store) -> Result<(Table, usize)> {
        store.load(Relations::named(&self.table.text)).await?;
        let table = Table::clone(&*store.catalog.table(self.table)?);
        match table.indexes.iter().position(|index| index.id == self.index.id) {
            Some(position) => Ok((table, position)),
            None => Err(SqlState::QueryCanceled.error("a DROP or a TRUNCATE ended the build of the index")),
        }
    }

    /// Publishes a state. Returns the span of the table's rows.
    async fn enter(&self, state: IndexState) -> Result<Span> {
        let step = async |store: &mut Store, _| {
            let (mut table, position) = self.find(store).await?;
            let rows = table.indexes[0].span();
            table.indexes[position].state = state;
            store.publish(table, Tolerance::OneVersion).map(|()| rows)
        };
        retry(self.database, self.timeout, step).await
    }

    async fn complete(&self) -> Result<()> {
        self.enter(IndexState::WriteOnly).await?;
        // From this version on, no delete-only writer can commit.
        let mut rest = Some(self.enter(IndexState::Backfilling).await?);
        while let Some(span) = &rest {
            let step = async |store: &mut Store, attempts: u32| {
                let (table, _) = self.find(store).await?;
                // A smaller batch meets fewer writers.
                let most = self.database.batch_keys();
                store.backfill(&table, &self.index, span.clone(), most >> attempts.min(most.ilog2())).await
            };
            rest = retry(self.database, self.timeout, step).await?;
        }
        self.enter(IndexState::Public).await.map(drop)
    }

    async fn abandon(&self) -> Result<()> {
        let step = async |store: &mut Store, _| {
            self.find(store).await?;
            store.load(Relations::named(&self.index.name)).await?;
            store.drop_index(&self.table.text, &self.index.name, false).await
        };
        retry(self.database, self.timeout, step).await?;
        purge_dropped(self.database, self.timeout).await
    }
}

impl Store {
    /// Adds the entries of the first rows in a span. Returns the rest of the span, if it may hold more.
    pub(super) async fn backfill(
        &mut self,
        table: &Table,
        index: &Index,
        span: Span,
        rows: usize,
    ) -> Result<Option<Span>> {
        let mut rest = Some(span);
        for (_, row) in self.next_page(&mut rest, rows).await?.unwrap_or_default() {
            let row = table.decode_row(&row)?;
            table.check_required(&row)?;
            self.add_entry(table, index, &row).await?;
        }
        Ok(rest)
    }
}

/// Deletes the entries of dropped and truncated indexes. Any session may finish what another began.
pub(crate) async fn purge_dropped(database: &Database, timeout: Duration) -> Result<()> {
    let batch = database.batch_keys();
    let first_mark = async |store: &mut Store, _| {
        Ok(store.transaction.scan(&keys::all_garbage(), Order::Ascending, 1).await?.pop())
    };
    while let Some((mark, _)) = retry(database, timeout, first_mark).await? {
        let mut rest = Some(keys::with_prefix(&keys::entries(keys::index_of_garbage(&mark)?)));
        while let Some(span) = &rest {
            let step = async |store: &mut Store, _| {
                let mut rest = Some(span.clone());
                let page = store.next_page(&mut rest, batch).await?.unwrap_or_default();
                page.iter().try_for_each(|(key, _)| store.transaction.delete(key.clone()))?;
                if rest.is_none() {
                    store.transaction.delete(mark.clone())?;
                }
                Ok(rest)
            };
            rest = retry(database, timeout, step).await?;
        }
    }
    Ok(())
}
