//! The catalogue: a descriptor for each table, index and view, under its name.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::format::{decode, encode};
use super::{Relation, Store, Table, bugs, keys};
use crate::error::{Place, Result, SqlState};
use crate::parser::ast::{Name, RelationKind};
use crate::parser::{self, Relations};

/// The descriptors that a transaction has loaded. `None` marks a free name.
#[derive(Default)]
pub(crate) struct Catalog(BTreeMap<String, Option<Relation>>);

impl Catalog {
    pub(crate) fn get(&self, name: &str) -> Option<&Relation> {
        self.0.get(name).unwrap_or_else(|| panic!("the descriptor of {name} must be loaded first")).as_ref()
    }

    pub(crate) fn relations(&self) -> impl Iterator<Item = (&str, &Relation)> {
        self.0.iter().filter_map(|(name, relation)| Some((name.as_str(), relation.as_ref()?)))
    }

    pub(super) fn expect(&self, name: &Name, kind: RelationKind) -> Result<&Relation> {
        let error = match self.get(&name.text) {
            Some(relation) if relation.kind() == kind => return Ok(relation),
            Some(other) => SqlState::WrongObjectType.error(format_args!(
                "the {} \"{}\" is no {kind}",
                other.kind(),
                name.text
            )),
            None => {
                let state = if kind == RelationKind::Index {
                    SqlState::UndefinedObject
                } else {
                    SqlState::UndefinedTable
                };
                state.error(format_args!("the {kind} \"{}\" does not exist", name.text))
            }
        };
        Err(error.at(name.place))
    }

    pub(crate) fn table(&self, name: &Name) -> Result<Rc<Table>> {
        let Relation::Table(table) = self.expect(name, RelationKind::Table)? else {
            panic!("the kind was checked")
        };
        Ok(Rc::clone(table))
    }
}

/// Which transactions with older descriptors of a table may still commit.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Tolerance {
    /// Those with the version before the new one. A step of an index build allows that.
    OneVersion,
    None,
}

impl Store {
    /// Loads descriptors, and those that their views and indexes refer to.
    pub(crate) async fn load(&mut self, mut wanted: Relations) -> Result<()> {
        self.load_named(&mut wanted).await?;
        let prefix = keys::relation("");
        let mut rest = wanted.includes_all.then(|| keys::with_prefix(&prefix));
        while let Some(page) = self.next_page(&mut rest, self.database.batch_keys()).await? {
            for (key, descriptor) in page {
                let name = String::from_utf8_lossy(&key[prefix.len()..]).into_owned();
                self.remember(name, Some(&descriptor), &mut wanted)?;
            }
        }
        // A view may name a table that was dropped.
        self.load_named(&mut wanted).await
    }

    async fn load_named(&mut self, wanted: &mut Relations) -> Result<()> {
        while let Some(name) = wanted.names.pop() {
            if !self.catalog.0.contains_key(&name) {
                let descriptor = self.transaction.peek(&keys::relation(&name)).await?;
                self.remember(name, descriptor.as_deref(), wanted)?;
            }
        }
        Ok(())
    }

    fn remember(&mut self, name: String, descriptor: Option<&[u8]>, wanted: &mut Relations) -> Result<()> {
        let relation = descriptor.map(decode).transpose()?;
        match &relation {
            Some(Relation::Table(_)) if bugs::ignores_schema_changes(self) => {}
            Some(Relation::Table(table)) => {
                self.transaction.watch(keys::with_prefix(&keys::fence(table.id, table.version)))
            }
            Some(Relation::Index { table }) => wanted.names.push(table.clone()),
            Some(Relation::View(view)) => {
                let used = parser::stored_query(&view.text, Place::default())?.relations;
                wanted.names.extend(used.names);
                wanted.includes_all |= used.includes_all;
            }
            None => {}
        }
        self.catalog.0.insert(name, relation);
        Ok(())
    }

    /// Loads a table that another descriptor names.
    pub(super) async fn table(&mut self, name: &str) -> Result<Rc<Table>> {
        self.load(Relations::named(name)).await?;
        self.catalog.table(&Name { text: name.to_owned(), place: Place::default() })
    }

    /// Writes or deletes a descriptor.
    pub(super) fn describe(&mut self, name: &str, relation: Option<Relation>) -> Result<()> {
        match &relation {
            Some(relation) => self.transaction.put(keys::relation(name), encode(relation).into())?,
            None => self.transaction.delete(keys::relation(name))?,
        }
        self.catalog.0.insert(name.to_owned(), relation);
        Ok(())
    }

    /// Changes a table's descriptor, and aborts the transactions that use the old one.
    pub(super) async fn alter(&mut self, name: &str, change: impl FnOnce(&mut Table)) -> Result<()> {
        let mut table = Table::clone(&*self.table(name).await?);
        change(&mut table);
        self.publish(table, Tolerance::None)
    }

    /// Writes the next version of a table's descriptor.
    pub(super) fn publish(&mut self, mut table: Table, tolerance: Tolerance) -> Result<()> {
        // A deletion is a write to those that watch the key, and garbage collection removes it.
        self.transaction.delete(keys::fence(table.id, table.version - 1))?;
        if tolerance == Tolerance::None {
            self.transaction.delete(keys::fence(table.id, table.version))?;
        }
        table.version += 1;
        self.describe(&table.name.clone(), Some(Relation::Table(Rc::new(table))))
    }
}
