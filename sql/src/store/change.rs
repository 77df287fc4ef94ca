//! Creates tables, columns, indexes and views within one transaction. That aborts the transactions with the old descriptor.

use std::rc::Rc;

use super::catalog::Tolerance;
use super::descriptor::IndexKind;
use super::{Column, Index, IndexState, Relation, Store, Table, View, keys};
use crate::error::{Place, Result, SqlState};
use crate::limits::{COLUMNS_MAX, NAME_BYTES_MAX};
use crate::parser::Relations;
use crate::parser::ast::{ColumnDefinition, IndexDefinition, KeyDefinition, Name};
use crate::value::{Type, Value};

impl Store {
    pub(crate) async fn create_view(&mut self, name: &Name, columns: &[Name], text: &str) -> Result<()> {
        let columns = columns.iter().map(|column| column.text.clone()).collect();
        let view = View { id: self.new_id().await?, columns, text: text.to_owned() };
        self.claim(name, Relation::View(view)).await
    }

    pub(crate) async fn create_index(&mut self, definition: &IndexDefinition) -> Result<()> {
        let Some(table) = self.with_index(definition, IndexState::Public).await? else { return Ok(()) };
        self.fill_last_index(table).await.map_err(|error| error.at(definition.table.place))
    }

    pub(crate) async fn add_key(&mut self, name: &Name, key: &KeyDefinition) -> Result<()> {
        let mut table = Table::clone(&*self.catalog.table(name)?);
        self.define_key(&mut table, key).await?;
        self.fill_last_index(table).await.map_err(|error| error.at(name.place))
    }

    /// Rewrites each row with `NULL` in the new column.
    pub(crate) async fn add_column(&mut self, name: &Name, definition: &ColumnDefinition) -> Result<()> {
        let old = self.catalog.table(name)?;
        let position = old.visible_columns().len();
        let mut table = Table::clone(&old);
        let column = self.define_column(&table, definition).await?;
        table.columns.insert(position, Column { added: Some(self.new_id().await?), ..column });
        if table.indexes[0].kind == IndexKind::RowId {
            table.indexes[0].columns = vec![position + 1];
        }
        // Abort if a row is added meanwhile: it would lack the column.
        self.transaction.watch(old.indexes[0].span());
        let mut rest = Some(old.indexes[0].span());
        while let Some(page) = self.next_page(&mut rest, self.database.batch_keys()).await? {
            for (key, row) in page {
                let mut row = old.decode_row(&row)?;
                row.insert(position, Value::Null);
                self.transaction.put(key, keys::encode_row(&row))?;
            }
        }
        self.publish(table, Tolerance::None)
    }

    async fn define_column(&mut self, table: &Table, definition: &ColumnDefinition) -> Result<Column> {
        let ColumnDefinition { name, declared, is_required, default, identity } = definition;
        if table.visible_columns().len() >= COLUMNS_MAX {
            return Err(SqlState::ProgramLimitExceeded
                .error(format_args!("a table has at most {COLUMNS_MAX} columns"))
                .at(name.place));
        }
        if table.position(name).is_ok() {
            return Err(SqlState::DuplicateColumn
                .error(format_args!("the table already has a column \"{}\"", name.text))
                .at(name.place));
        }
        let mut column = Column::new(name.text.clone(), *declared);
        column.is_required = *is_required;
        column.default = default.as_ref().map(|(_, text)| text.clone());
        if let Some(identity) = identity {
            column.sequence = Some(self.create_sequence(*identity).await?);
        }
        Ok(column)
    }

    async fn is_free(&mut self, name: &str) -> Result<bool> {
        self.load(Relations::named(name)).await?;
        Ok(self.catalog.get(name).is_none())
    }

    async fn claim(&mut self, name: &Name, relation: Relation) -> Result<()> {
        if !self.is_free(&name.text).await? {
            return Err(SqlState::DuplicateTable
                .error(format_args!("\"{}\" already exists", name.text))
                .at(name.place));
        }
        self.describe(&name.text, Some(relation))
    }

    pub(crate) async fn create_table(
        &mut self,
        name: &Name,
        columns: &[ColumnDefinition],
        keys: &[KeyDefinition],
    ) -> Result<()> {
        let mut table = Table::new(name.text.clone(), self.new_id().await?);
        for definition in columns {
            table.columns.push(self.define_column(&table, definition).await?);
        }
        // Take the name before any index does.
        self.claim(name, Relation::Table(Rc::new(table.clone()))).await?;
        if !keys.iter().any(|key| key.is_primary) {
            let (id, columns, state) = (self.new_id().await?, vec![table.columns.len()], IndexState::Public);
            table.indexes.push(Index {
                name: "rowid".to_owned(),
                id,
                kind: IndexKind::RowId,
                state,
                columns,
            });
            table
                .columns
                .push(Column { is_required: true, ..Column::new("rowid".to_owned(), Type::Integer.into()) });
        }
        // The primary key holds the rows, so it comes first.
        for key in keys.iter().filter(|key| key.is_primary).chain(keys.iter().filter(|key| !key.is_primary)) {
            self.define_key(&mut table, key).await?;
        }
        self.describe(&name.text, Some(Relation::Table(Rc::new(table))))
    }

    async fn define_key(&mut self, table: &mut Table, key: &KeyDefinition) -> Result<()> {
        if key.is_primary {
            if table.primary_key().is_some() {
                return Err(SqlState::InvalidTableDefinition
                    .error("a table has at most one primary key")
                    .at(key.columns[0].place));
            }
            table
                .positions(&key.columns)?
                .into_iter()
                .for_each(|position| table.columns[position].is_required = true);
        }
        let kind = if key.is_primary { IndexKind::PrimaryKey } else { IndexKind::UniqueConstraint };
        self.add_index(table, key.name.as_ref(), &key.columns, kind, IndexState::Public).await
    }

    /// The table's descriptor with one more index, or `None` if `IF NOT EXISTS` applies.
    pub(super) async fn with_index(
        &mut self,
        definition: &IndexDefinition,
        state: IndexState,
    ) -> Result<Option<Table>> {
        let IndexDefinition { name, if_absent, table, is_unique, columns } = definition;
        self.load(Relations::named(&table.text)).await?;
        let mut table = Table::clone(&*self.catalog.table(table)?);
        if let Some(name) = name
            && *if_absent
            && !self.is_free(&name.text).await?
        {
            return Ok(None);
        }
        let kind = if *is_unique { IndexKind::Unique } else { IndexKind::Plain };
        self.add_index(&mut table, name.as_ref(), columns, kind, state).await?;
        Ok(Some(table))
    }

    async fn add_index(
        &mut self,
        table: &mut Table,
        name: Option<&Name>,
        columns: &[Name],
        kind: IndexKind,
        state: IndexState,
    ) -> Result<()> {
        let columns = table.positions(columns)?;
        let name = match name {
            Some(name) => name.clone(),
            None => self.invent_name(table, &columns, kind).await?,
        };
        self.claim(&name, Relation::Index { table: table.name.clone() }).await?;
        table.indexes.push(Index { name: name.text, id: self.new_id().await?, kind, state, columns });
        Ok(())
    }

    async fn invent_name(&mut self, table: &Table, columns: &[usize], kind: IndexKind) -> Result<Name> {
        let (columns, suffix) = match kind {
            IndexKind::PrimaryKey => (&[][..], "pkey"),
            IndexKind::UniqueConstraint => (columns, "key"),
            _ => (columns, "idx"),
        };
        for text in invented_names(table, columns, suffix) {
            if self.is_free(&text).await? {
                return Ok(Name { text, place: Place::default() });
            }
        }
        unreachable!("the names never end")
    }

    /// Adds the entries of all rows to a new index, and publishes it.
    async fn fill_last_index(&mut self, table: Table) -> Result<()> {
        let mut rest = Some(table.indexes[0].span());
        // Abort if rows change meanwhile: they would miss the index. Later writers conflict on the schema version.
        rest.iter().for_each(|rows| self.transaction.watch(rows.clone()));
        while let Some(span) = rest {
            rest = self
                .backfill(
                    &table,
                    table.indexes.last().expect("an index was added"),
                    span,
                    self.database.batch_keys(),
                )
                .await?;
        }
        self.publish(table, Tolerance::None)
    }
}

/// Names in PostgreSQL's style: `users_email_key`, `users_email_key1`, and so on.
pub(super) fn invented_names(table: &Table, columns: &[usize], suffix: &str) -> impl Iterator<Item = String> {
    let stem = columns.iter().fold(table.name.clone(), |stem, at| stem + "_" + &table.columns[*at].name);
    (0..).map(move |tries| {
        let end = if tries == 0 { format!("_{suffix}") } else { format!("_{suffix}{tries}") };
        stem[..stem.floor_char_boundary(NAME_BYTES_MAX - end.len())].to_owned() + &end
    })
}
