//! Writes of rows, with their index entries and constraints.

use contract::Bytes;
use transaction::{Order, Span};

use super::descriptor::IndexKind;
use super::keys::RowReader;
use super::{Index, IndexState, Store, Table, bugs, keys};
use crate::error::{Error, Result, SqlState};
use crate::value::Value;

/// The key of a row in an index.
pub(super) struct EntryKey {
    pub(super) key: Bytes,
    /// Whether the key consists of the index's columns alone. Two transactions that add the same values then write the
    /// same key, so one of them fails at any isolation level.
    is_exclusive: bool,
}

impl Table {
    pub(crate) fn decode_row(&self, bytes: &[u8]) -> Result<Vec<Value>> {
        let mut reader = RowReader(bytes);
        self.columns.iter().map(|column| reader.value(column.declared.base)).collect()
    }

    /// The values of the first index, as the other indexes store them.
    pub(super) fn locator(&self, row: &[Value]) -> Vec<u8> {
        let mut locator = Vec::new();
        self.indexes[0].columns.iter().for_each(|column| keys::push(&mut locator, &row[*column]));
        locator
    }

    pub(super) fn row_key(&self, locator: &[u8]) -> Bytes {
        [&keys::entries(self.indexes[0].id), locator].concat().into()
    }

    pub(super) fn entry_key(&self, index: &Index, row: &[Value]) -> EntryKey {
        let mut key = keys::entries(index.id);
        index.columns.iter().for_each(|column| keys::push(&mut key, &row[*column]));
        // `NULL` equals nothing, so even a unique index may hold it many times.
        let is_exclusive = index.is_unique() && !index.columns.iter().any(|column| row[*column].is_null());
        if !is_exclusive {
            key.extend(self.locator(row));
        }
        EntryKey { key: key.into(), is_exclusive }
    }

    pub(super) fn check_required(&self, row: &[Value]) -> Result<()> {
        match self.columns.iter().zip(row).find(|(column, value)| column.is_required && value.is_null()) {
            Some((column, _)) => Err(SqlState::NotNullViolation
                .error(format_args!("the column \"{}\" of \"{}\" cannot be NULL", column.name, self.name))),
            None => Ok(()),
        }
    }

    fn duplicate(&self, index: &Index, row: &[Value]) -> Error {
        let pairs = index
            .columns
            .iter()
            .map(|column| format!("{} = {:.40}", self.columns[*column].name, row[*column].to_string()));
        SqlState::UniqueViolation.error(format_args!(
            "the unique index \"{}\" already has {}",
            index.name,
            Vec::from_iter(pairs).join(" and ")
        ))
    }
}

impl Store {
    /// The first `count` pairs of the rest of a span, which then moves on. `None` once there is no rest.
    pub(super) async fn next_page(
        &mut self,
        rest: &mut Option<Span>,
        count: usize,
    ) -> Result<Option<Vec<(Bytes, Bytes)>>> {
        let Some(span) = rest.take() else { return Ok(None) };
        let page = self.transaction.scan(&span, Order::Ascending, count).await?;
        *rest = page.get(count - 1).map(|(last, _)| Span { start: [last, &[0][..]].concat().into(), ..span });
        Ok(Some(page))
    }

    /// Adds a row. A row of a table without a primary key gets its id here.
    pub(crate) async fn insert(&mut self, table: &Table, mut row: Vec<Value>) -> Result<()> {
        let (first, others) = (&table.indexes[0], &table.indexes[1..]);
        let is_new = first.kind == IndexKind::RowId && row[first.columns[0]].is_null();
        if is_new {
            row[first.columns[0]] = Value::Integer(self.new_id().await?.0.cast_signed());
        }
        table.check_required(&row)?;
        let key = table.entry_key(first, &row).key;
        if !is_new && self.entry(&key).await?.is_some() {
            return Err(table.duplicate(first, &row));
        }
        self.transaction.put(key, keys::encode_row(&row))?;
        for index in others.iter().filter(|index| index.state >= IndexState::WriteOnly) {
            self.add_entry(table, index, &row).await?;
        }
        Ok(())
    }

    pub(super) async fn add_entry(&mut self, table: &Table, index: &Index, row: &[Value]) -> Result<()> {
        let (EntryKey { key, is_exclusive }, locator) = (table.entry_key(index, row), table.locator(row));
        // A backfill may meet the entry that a writer has made for the same row.
        if is_exclusive
            && self.entry(&key).await?.is_some_and(|owner| *owner != locator)
            && !bugs::overlooks_duplicate(self, &key).await?
        {
            return Err(table.duplicate(index, row));
        }
        Ok(self.transaction.put(key, locator.into())?)
    }

    /// Removes a row that the transaction has read.
    pub(crate) async fn delete(&mut self, table: &Table, row: &[Value]) -> Result<()> {
        for index in &table.indexes {
            let EntryKey { key, is_exclusive } = table.entry_key(index, row);
            // Until a unique index is complete, two rows may have the same values, and the entry may be the other's.
            if is_exclusive
                && index.state != IndexState::Public
                && self.entry(&key).await?.is_some_and(|owner| *owner != table.locator(row))
            {
                continue;
            }
            // An absent entry is deleted too. That conflicts with a backfill that is about to add it.
            if !bugs::skips_tombstone(self, index, &key).await? {
                self.transaction.delete(key)?;
            }
        }
        Ok(())
    }

    /// The stored row that has the same values as `row` in one of these unique indexes.
    pub(crate) async fn find_conflict(
        &mut self,
        table: &Table,
        indexes: &[usize],
        row: &[Value],
    ) -> Result<Option<Bytes>> {
        for &position in indexes {
            let EntryKey { key, is_exclusive } = table.entry_key(&table.indexes[position], row);
            if is_exclusive && let Some(value) = self.entry(&key).await? {
                return self.row_of_entry(table, position, value).await.map(Some);
            }
        }
        Ok(None)
    }

    /// The row for the value of an index entry.
    pub(super) async fn row_of_entry(&mut self, table: &Table, index: usize, value: Bytes) -> Result<Bytes> {
        if index == 0 {
            return Ok(value);
        }
        self.entry(&table.row_key(&value)).await?.ok_or_else(|| {
            SqlState::DataCorrupted
                .error(format_args!("the index \"{}\" has an entry without a row", table.indexes[index].name))
        })
    }
}
