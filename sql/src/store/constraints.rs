//! Adds checks and foreign keys to a table.
//!
//! The stored rows must meet a new constraint. A writer that commits first has not kept it, so the change watches those rows.
//! A later one conflicts on the version of the schema.

use super::catalog::Tolerance;
use super::change::invented_names;
use super::descriptor::{Check, ForeignKey};
use super::references::{KeySet, key_of};
use super::{Column, Index, IndexState, Reference, Store, Table};
use crate::error::{Result, SqlState, unsupported};
use crate::parser::ast::{CheckDefinition, ForeignKeyDefinition, Name};

impl Store {
    /// The condition reads these columns. The caller must test the stored rows.
    pub(crate) fn add_check(
        &mut self,
        name: &Name,
        definition: &CheckDefinition,
        columns: &[usize],
    ) -> Result<Check> {
        let mut table = Table::clone(&*self.catalog.table(name)?);
        let named = if columns.len() == 1 { columns } else { &[] };
        let name = constraint_name(&table, definition.name.as_ref(), named, "check")?;
        let check = Check { name, text: definition.text.clone() };
        table.checks.push(check.clone());
        self.transaction.watch(table.indexes[0].span());
        self.publish(table, Tolerance::None)?;
        Ok(check)
    }

    pub(crate) async fn add_foreign_key(
        &mut self,
        name: &Name,
        definition: &ForeignKeyDefinition,
    ) -> Result<()> {
        let child = self.catalog.table(name)?;
        let parent = self.catalog.table(&definition.parent)?;
        let key = foreign_key(&child, &parent, definition)?;
        let reference = Reference::new(&child, &key, &parent)?;
        self.check_stored_rows(&reference).await.map_err(|error| error.at(definition.parent.place))?;
        self.alter(&child.name, |child| child.foreign_keys.push(key)).await?;
        self.alter(&parent.name, |parent| _ = parent.children.insert(child.name.clone())).await
    }

    async fn check_stored_rows(&mut self, reference: &Reference) -> Result<()> {
        let rows = reference.child.indexes[0].span();
        self.transaction.watch(rows.clone());
        // A transaction with the parent's old descriptor writes no removal keys.
        self.transaction.watch(reference.index.span());
        let mut rest = Some(rows);
        let mut values = KeySet::new();
        while let Some(page) = self.next_page(&mut rest, self.database.batch_keys()).await? {
            for (_, row) in page {
                values.extend(key_of(&reference.child.decode_row(&row)?, &reference.key.columns));
            }
        }
        self.check_values(reference, values).await
    }
}

fn constraint_name(table: &Table, given: Option<&Name>, columns: &[usize], suffix: &str) -> Result<String> {
    let is_free = |name: &String| {
        !table.checks.iter().any(|check| check.name == *name)
            && !table.foreign_keys.iter().any(|key| key.name == *name)
    };
    match given {
        None => Ok(invented_names(table, columns, suffix).find(is_free).expect("the names never end")),
        Some(name) if is_free(&name.text) => Ok(name.text.clone()),
        Some(name) => Err(SqlState::DuplicateObject
            .error(format_args!("the constraint \"{}\" already exists", name.text))
            .at(name.place)),
    }
}

fn foreign_key(child: &Table, parent: &Table, definition: &ForeignKeyDefinition) -> Result<ForeignKey> {
    let place = definition.parent.place;
    let own = child.positions(&definition.columns)?;
    let (index, parents) = parent_index(parent, definition)?;
    if own.len() != parents.len() {
        let message = format_args!(
            "the foreign key has {} columns, but its parent's key has {}",
            own.len(),
            parents.len()
        );
        return Err(SqlState::InvalidForeignKey.error(message).at(place));
    }
    let mut columns = Vec::new();
    for target in &index.columns {
        let column =
            own[parents.iter().position(|it| it == target).expect("the index has the named columns")];
        check_types(&child.columns[column], &parent.columns[*target]).map_err(|error| error.at(place))?;
        columns.push(column);
    }
    Ok(ForeignKey {
        name: constraint_name(child, definition.name.as_ref(), &own, "fkey")?,
        columns,
        parent: parent.name.clone(),
        index: index.name.clone(),
        on_delete: definition.on_delete,
        on_update: definition.on_update,
    })
}

/// The index that a foreign key refers to, and its columns in the order of the definition.
fn parent_index<'a>(parent: &'a Table, definition: &ForeignKeyDefinition) -> Result<(&'a Index, Vec<usize>)> {
    let columns = parent.positions(&definition.parent_columns)?;
    let lack = |state: SqlState, what| {
        state.error(format_args!("\"{}\" has no {what}", parent.name)).at(definition.parent.place)
    };
    if columns.is_empty() {
        let index = parent.primary_key().ok_or_else(|| lack(SqlState::UndefinedObject, "primary key"))?;
        return Ok((index, index.columns.clone()));
    }
    let fits = |index: &&Index| {
        index.is_unique() && index.state == IndexState::Public && index.has_exactly(&columns)
    };
    let index = parent.indexes.iter().find(fits);
    Ok((
        index.ok_or_else(|| lack(SqlState::InvalidForeignKey, "unique index on exactly these columns"))?,
        columns,
    ))
}

/// Both ends must encode a value in the same way.
fn check_types(own: &Column, parents: &Column) -> Result<()> {
    let (from, to) = (own.declared.base, parents.declared.base);
    if from == to {
        return Ok(());
    }
    if from.widens_to(to) || (from.is_time() && to.is_time()) {
        return Err(unsupported(format_args!("a foreign key from {from} to {to}")));
    }
    Err(SqlState::DatatypeMismatch
        .error(format_args!("\"{}\" has the type {from}, but \"{}\" has {to}", own.name, parents.name)))
}
