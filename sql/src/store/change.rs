//! Schema changes within one transaction. Each aborts the transactions that use the table's old descriptor.

use std::rc::Rc;

use super::catalog::{IndexKind, Tolerance, repeated_column};
use super::{Column, Index, IndexState, Relation, Store, Table, keys};
use crate::error::{Place, Result, SqlState};
use crate::limits::{COLUMNS_MAX, NAME_BYTES_MAX};
use crate::parser::ast::{
    ColumnDefinition, IndexDefinition, KeyDefinition, Name, RelationKind, SchemaChange,
};
use crate::value::Type;

impl Store {
    /// Applies a change. The catalogue has loaded the names in it.
    pub(crate) async fn change(&mut self, change: &SchemaChange) -> Result<()> {
        match change {
            SchemaChange::CreateTable { name, if_absent, .. }
                if *if_absent && self.catalog.get(&name.text).is_some() =>
            {
                Ok(())
            }
            SchemaChange::CreateTable { name, columns, keys, .. } => {
                self.create_table(name, columns, keys).await
            }
            SchemaChange::CreateIndex(definition) => {
                match self.with_index(definition, IndexState::Public).await? {
                    Some(table) => {
                        self.fill_last_index(table).await.map_err(|error| error.at(definition.table.place))
                    }
                    None => Ok(()),
                }
            }
            SchemaChange::CreateView { name, columns, text, .. } => {
                let columns = columns.iter().map(|column| column.text.clone()).collect();
                self.claim(name, Relation::View { columns, text: text.clone() }).await
            }
            SchemaChange::AddKey { table: name, key } => {
                let mut table = Table::clone(&*self.catalog.table(name)?);
                self.add_key(&mut table, key).await?;
                self.fill_last_index(table).await.map_err(|error| error.at(name.place))
            }
            SchemaChange::Drop { kind, names, if_present } => names.iter().try_for_each(|name| {
                if *if_present && self.catalog.get(&name.text).is_none() {
                    Ok(())
                } else {
                    self.drop(name, *kind)
                }
            }),
            SchemaChange::Truncate(names) => {
                for name in names {
                    self.truncate(name).await?;
                }
                Ok(())
            }
        }
    }

    async fn is_free(&mut self, name: &str) -> Result<bool> {
        self.load(vec![name.to_owned()]).await?;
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

    async fn create_table(
        &mut self,
        name: &Name,
        columns: &[ColumnDefinition],
        keys: &[KeyDefinition],
    ) -> Result<()> {
        if let Some(extra) = columns.get(COLUMNS_MAX) {
            return Err(SqlState::ProgramLimitExceeded
                .error(format_args!("a table has at most {COLUMNS_MAX} columns"))
                .at(extra.name.place));
        }
        let mut table = Table {
            name: name.text.clone(),
            id: self.new_id().await?,
            version: 1,
            columns: Vec::new(),
            indexes: Vec::new(),
        };
        for ColumnDefinition { name, declared, is_required, default } in columns {
            if table.position(name).is_ok() {
                return Err(repeated_column(name));
            }
            let default = default.as_ref().map(|(_, text)| text.clone());
            table.columns.push(Column {
                name: name.text.clone(),
                declared: *declared,
                is_required: *is_required,
                default,
            });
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
            table.columns.push(Column {
                name: "rowid".to_owned(),
                declared: Type::Integer.into(),
                is_required: true,
                default: None,
            });
        }
        // The primary key holds the rows, so it comes first.
        for key in keys.iter().filter(|key| key.is_primary).chain(keys.iter().filter(|key| !key.is_primary)) {
            self.add_key(&mut table, key).await?;
        }
        self.describe(&name.text, Some(Relation::Table(Rc::new(table))))
    }

    async fn add_key(&mut self, table: &mut Table, key: &KeyDefinition) -> Result<()> {
        if key.is_primary {
            if table.indexes.iter().any(|index| index.kind == IndexKind::PrimaryKey) {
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
        self.load(vec![table.text.clone()]).await?;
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
        let name = match name {
            Some(name) => name.clone(),
            None => self.invent_name(table, columns, kind).await?,
        };
        let columns = table.positions(columns)?;
        self.claim(&name, Relation::Index { table: table.name.clone() }).await?;
        table.indexes.push(Index { name: name.text, id: self.new_id().await?, kind, state, columns });
        Ok(())
    }

    /// A free name in PostgreSQL's style, such as `users_email_key`.
    async fn invent_name(&mut self, table: &Table, columns: &[Name], kind: IndexKind) -> Result<Name> {
        let (columns, suffix) = match kind {
            IndexKind::PrimaryKey => (&[][..], "pkey"),
            IndexKind::UniqueConstraint => (columns, "key"),
            _ => (columns, "idx"),
        };
        let stem = columns.iter().fold(table.name.clone(), |stem, column| stem + "_" + &column.text);
        let (mut suffixed, mut tries) = (format!("_{suffix}"), 0);
        loop {
            let text =
                stem[..stem.floor_char_boundary(NAME_BYTES_MAX - suffixed.len())].to_owned() + &suffixed;
            if self.is_free(&text).await? {
                return Ok(Name { text, place: Place::default() });
            }
            tries += 1;
            suffixed = format!("_{suffix}{tries}");
        }
    }

    /// Adds the entries of all rows to a new index, and publishes it.
    async fn fill_last_index(&mut self, table: Table) -> Result<()> {
        let mut rest = Some(keys::with_prefix(&keys::entries(table.indexes[0].id)));
        // A writer that commits first would lack its entry. One that commits later meets the fence.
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

    pub(super) fn drop(&mut self, name: &Name, kind: RelationKind) -> Result<()> {
        match self.catalog.expect(name, kind)?.clone() {
            Relation::Table(table) => {
                for index in &table.indexes {
                    self.discard_entries(index)?;
                    if index.kind != IndexKind::RowId {
                        self.describe(&index.name, None)?;
                    }
                }
                self.publish(Table::clone(&table), Tolerance::None)?;
            }
            Relation::Index { table } => {
                let mut table = Table::clone(&*self.catalog.table(&Name { text: table, place: name.place })?);
                let position = table.indexes.iter().rposition(|index| index.name == name.text);
                let index = table.indexes.remove(position.ok_or_else(|| keys::corrupt("a descriptor"))?);
                if matches!(index.kind, IndexKind::PrimaryKey | IndexKind::UniqueConstraint) {
                    return Err(SqlState::DependentObjectsStillExist
                        .error(format_args!("a constraint needs the index \"{}\"", index.name))
                        .at(name.place));
                }
                self.discard_entries(&index)?;
                self.publish(table, Tolerance::None)?;
            }
            Relation::View { .. } => {}
        }
        self.describe(&name.text, None)
    }

    /// Gives each index a new id, so the time does not depend on the number of rows.
    async fn truncate(&mut self, name: &Name) -> Result<()> {
        let mut table = Table::clone(&*self.catalog.table(name)?);
        for index in &mut table.indexes {
            self.discard_entries(index)?;
            // An index of an empty table is complete.
            (index.id, index.state) = (self.new_id().await?, IndexState::Public);
        }
        self.publish(table, Tolerance::None)
    }

    fn discard_entries(&mut self, index: &Index) -> Result<()> {
        self.has_dropped = true;
        Ok(self.transaction.put(keys::garbage(index.id), Vec::new().into())?)
    }
}
