//! The steps of a schema change. The binder checks its expressions, and the store changes the descriptors.

use std::collections::BTreeSet;

use super::Executor;
use crate::binder::Parameters;
use crate::error::{Place, Result};
use crate::parser::Relations;
use crate::parser::ast::{
    Addition, CheckDefinition, ColumnDefinition, Name, RelationKind, SchemaChange, TableParts,
};
use crate::store::Relation;

impl Executor<'_> {
    pub(crate) async fn change(&mut self, change: &SchemaChange) -> Result<()> {
        let exists = |name: &Name| self.store.catalog.get(&name.text).is_some();
        match change {
            SchemaChange::CreateTable { name, if_absent: true, .. } if exists(name) => Ok(()),
            SchemaChange::CreateTable { name, parts, .. } => {
                self.binder(Parameters::untyped(&[])).check_defaults(&parts.columns)?;
                self.store.create_table(name, &parts.columns, &parts.keys).await?;
                self.add_constraints(name, parts).await
            }
            SchemaChange::AlterTable { name, if_present: true, .. } if !exists(name) => Ok(()),
            SchemaChange::AlterTable { name, additions, .. } => {
                for addition in additions {
                    self.alter_table(name, addition).await?;
                }
                Ok(())
            }
            SchemaChange::CreateIndex(definition) => self.store.create_index(definition).await,
            SchemaChange::CreateView { name, columns, query, text } => {
                self.binder(Parameters::untyped(&[])).check_view(query, columns)?;
                self.store.create_view(name, columns, text).await
            }
            SchemaChange::Drop { kind, names, if_present, cascades: false } => {
                self.store.drop_all(*kind, names, *if_present, false).await
            }
            SchemaChange::Drop { kind, names, if_present, cascades: true } => {
                self.drop_with_views(*kind, names, *if_present).await
            }
            SchemaChange::Truncate { names, restarts_ids, cascades } => {
                self.store.truncate_all(names, *restarts_ids, *cascades).await
            }
        }
    }

    /// The catalogue does not list the tables of a view. So the dependent views are those that the drop makes invalid.
    async fn drop_with_views(&mut self, kind: RelationKind, names: &[Name], if_present: bool) -> Result<()> {
        self.store.load(Relations { names: Vec::new(), includes_all: true }).await?;
        let before = self.valid_views();
        self.store.drop_all(kind, names, if_present, true).await?;
        let broken = &before - &self.valid_views();
        let broken = Vec::from_iter(broken.into_iter().map(|text| Name { text, place: Place::default() }));
        self.store.drop_all(RelationKind::View, &broken, true, false).await
    }

    fn valid_views(&self) -> BTreeSet<String> {
        let binder = self.binder(Parameters::untyped(&[]));
        let is_valid =
            |relation: &Relation| matches!(relation, Relation::View(view) if binder.probe(view).is_ok());
        self.store
            .catalog
            .relations()
            .filter(|(_, it)| is_valid(it))
            .map(|(name, _)| name.to_owned())
            .collect()
    }

    async fn alter_table(&mut self, name: &Name, Addition { if_absent, parts }: &Addition) -> Result<()> {
        let table = self.store.catalog.table(name)?;
        if *if_absent && parts.columns.iter().all(|column| table.position(&column.name).is_ok()) {
            return Ok(());
        }
        self.binder(Parameters::untyped(&[])).check_defaults(&parts.columns)?;
        for column in &parts.columns {
            self.add_column(name, column).await?;
        }
        for key in &parts.keys {
            self.store.add_key(name, key).await?;
        }
        self.add_constraints(name, parts).await
    }

    async fn add_column(&mut self, name: &Name, column: &ColumnDefinition) -> Result<()> {
        self.store.add_column(name, column).await?;
        // Each row now has `NULL` there. The update fills the column, or fails on `NOT NULL`.
        if column.default.is_some() || column.is_required {
            self.run_plan(|binder| binder.fill_with_default(name, &column.name)).await?;
        }
        Ok(())
    }

    /// Adds the checks and the foreign keys. They may use all columns and keys.
    async fn add_constraints(&mut self, name: &Name, parts: &TableParts) -> Result<()> {
        for check in &parts.checks {
            self.add_check(name, check).await?;
        }
        for key in &parts.foreign_keys {
            self.store.add_foreign_key(name, key).await?;
        }
        Ok(())
    }

    async fn add_check(&mut self, name: &Name, definition: &CheckDefinition) -> Result<()> {
        let table = self.store.catalog.table(name)?;
        let columns = self.binder(Parameters::untyped(&[])).checked_columns(&table, &definition.condition)?;
        let check = self.store.add_check(name, definition, &columns)?;
        let breaches = self.run_plan(|binder| binder.breaches(table, &definition.condition)).await?;
        if breaches.count > 0 {
            return Err(check.violation().at(definition.condition.place));
        }
        Ok(())
    }
}
