//! `DROP` and `TRUNCATE`. Both only mark the entries as garbage, so their time does not depend on the number of rows.

use super::catalog::Tolerance;
use super::descriptor::IndexKind;
use super::keys::{self, Id};
use super::{IndexState, Reference, Relation, Store, Table};
use crate::error::{Error, Result, SqlState};
use crate::parser::ast::{Name, RelationKind};

impl Store {
    /// `CASCADE` also drops the foreign keys that need these relations.
    pub(crate) async fn drop_all(
        &mut self,
        kind: RelationKind,
        names: &[Name],
        if_present: bool,
        cascades: bool,
    ) -> Result<()> {
        for name in names {
            if if_present && self.catalog.get(&name.text).is_none() {
                continue;
            }
            let dropped = match self.catalog.expect(name, kind)?.clone() {
                Relation::Table(_) => self.drop_table(&name.text, names, cascades).await,
                Relation::Index { table } => self.drop_index(&table, &name.text, cascades).await,
                Relation::View(_) => self.describe(&name.text, None),
            };
            dropped.map_err(|error| error.at(name.place))?;
        }
        Ok(())
    }

    /// The statement drops `all` these tables.
    async fn drop_table(&mut self, name: &str, all: &[Name], cascades: bool) -> Result<()> {
        let table = self.table(name).await?;
        for reference in self.references_to(&table).await? {
            if !cascades && !all.iter().any(|other| other.text == reference.child.name) {
                return Err(still_needed(name, &reference));
            }
            self.drop_foreign_key(&reference).await?;
        }
        for key in &table.foreign_keys {
            self.alter(&key.parent, |parent| _ = parent.children.remove(name)).await?;
        }
        for index in &table.indexes {
            self.discard(index.id)?;
            if index.kind != IndexKind::RowId {
                self.describe(&index.name, None)?;
            }
        }
        for sequence in table.columns.iter().filter_map(|column| column.sequence) {
            self.discard(sequence.id)?;
        }
        self.publish(Table::clone(&table), Tolerance::None)?;
        self.describe(name, None)
    }

    pub(super) async fn drop_index(&mut self, table: &str, name: &str, cascades: bool) -> Result<()> {
        let table = self.table(table).await?;
        let index = table.indexes.iter().rfind(|index| index.name == name);
        let index = index.ok_or_else(|| keys::corrupt("a descriptor"))?;
        if matches!(index.kind, IndexKind::PrimaryKey | IndexKind::UniqueConstraint) {
            return Err(SqlState::DependentObjectsStillExist
                .error(format_args!("a constraint needs the index \"{name}\"")));
        }
        for reference in self.references_to(&table).await?.iter().filter(|it| it.index.id == index.id) {
            if !cascades {
                return Err(still_needed(name, reference));
            }
            self.drop_foreign_key(reference).await?;
        }
        self.discard(index.id)?;
        self.alter(&table.name, |table| table.indexes.retain(|other| other.id != index.id)).await?;
        self.describe(name, None)
    }

    async fn drop_foreign_key(&mut self, Reference { child, key, .. }: &Reference) -> Result<()> {
        self.alter(&child.name, |child| child.foreign_keys.retain(|other| other != key)).await?;
        if self.table(&child.name).await?.foreign_keys.iter().any(|other| other.parent == key.parent) {
            return Ok(());
        }
        self.alter(&key.parent, |parent| _ = parent.children.remove(&child.name)).await
    }

    /// `CASCADE` also empties the children. Without it, the statement must name them.
    pub(crate) async fn truncate_all(
        &mut self,
        names: &[Name],
        restarts_ids: bool,
        cascades: bool,
    ) -> Result<()> {
        let mut names = names.to_vec();
        let mut done = 0;
        while let Some(name) = names.get(done).cloned() {
            let table = Table::clone(&*self.catalog.table(&name)?);
            for child in &table.children {
                if names.iter().any(|other| other.text == *child) {
                    continue;
                }
                if !cascades {
                    // PostgreSQL has this state too (`heap_truncate_check_FKs`).
                    let message = format_args!(
                        "\"{child}\" refers to \"{}\"; truncate both, or add CASCADE",
                        name.text
                    );
                    return Err(SqlState::FeatureNotSupported.error(message).at(name.place));
                }
                names.push(Name { text: self.table(child).await?.name.clone(), place: name.place });
            }
            self.truncate(table, restarts_ids).await?;
            done += 1;
        }
        Ok(())
    }

    async fn truncate(&mut self, mut table: Table, restarts_ids: bool) -> Result<()> {
        for index in &mut table.indexes {
            self.discard(index.id)?;
            index.id = self.new_id().await?;
            // An index of an empty table is complete.
            index.state = IndexState::Public;
        }
        if restarts_ids {
            for sequence in table.columns.iter_mut().filter_map(|column| column.sequence.as_mut()) {
                self.discard(sequence.id)?;
                *sequence = self.create_sequence(sequence.identity).await?;
            }
        }
        self.publish(table, Tolerance::None)
    }

    /// Leaves an index or a sequence to the purge.
    fn discard(&mut self, id: Id) -> Result<()> {
        self.has_dropped = true;
        Ok(self.transaction.put(keys::garbage(id), Vec::new().into())?)
    }
}

fn still_needed(name: &str, Reference { child, .. }: &Reference) -> Error {
    SqlState::DependentObjectsStillExist.error(format_args!(
        "a foreign key of \"{}\" needs \"{name}\"; CASCADE drops that key too",
        child.name
    ))
}
