//! The catalogue: a descriptor for each table, index and view, under its name.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::keys::{self, Id};
use super::{Store, bugs};
use crate::error::{Error, Place, Result, SqlState};
use crate::parser;
use crate::parser::ast::{Name, RelationKind};
use crate::value::DeclaredType;

/// The first byte of a stored descriptor.
const FORMAT: u8 = 1;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Relation {
    Table(Rc<Table>),
    /// The table's descriptor holds the index. This entry reserves its name.
    Index {
        table: String,
    },
    View {
        columns: Vec<String>,
        text: String,
    },
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(super) id: Id,
    /// Counts the changes of this descriptor, from 1.
    pub(super) version: u64,
    pub(crate) columns: Vec<Column>,
    /// The first index holds the rows. The entries of the others hold keys of the first.
    pub(crate) indexes: Vec<Index>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) declared: DeclaredType,
    pub(crate) is_required: bool,
    /// The text of an expression.
    pub(crate) default: Option<String>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) name: String,
    pub(super) id: Id,
    pub(crate) kind: IndexKind,
    pub(crate) state: IndexState,
    /// Positions in [`Table::columns`].
    pub(crate) columns: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum IndexKind {
    /// Holds the rows of a table that began without a primary key. Its column is the table's last, and is hidden.
    RowId,
    PrimaryKey,
    UniqueConstraint,
    Unique,
    Plain,
}

/// The states of an index, in the order of its build.
#[derive(Clone, Copy, PartialEq, PartialOrd, Serialize, Deserialize)]
pub(crate) enum IndexState {
    /// Writers delete entries, and add none.
    DeleteOnly,
    /// Writers delete and add entries.
    WriteOnly,
    /// The same, while the build adds the entries of older rows.
    Backfilling,
    /// Queries use the index.
    Public,
}

impl Index {
    pub(crate) fn is_unique(&self) -> bool {
        self.kind != IndexKind::Plain
    }
}

impl Table {
    /// The columns that statements can name.
    pub(crate) fn visible_columns(&self) -> &[Column] {
        let has_row_id = self.indexes.first().is_some_and(|index| index.kind == IndexKind::RowId);
        &self.columns[..self.columns.len() - usize::from(has_row_id)]
    }

    pub(crate) fn position(&self, name: &Name) -> Result<usize> {
        self.visible_columns().iter().position(|column| column.name == name.text).ok_or_else(|| {
            SqlState::UndefinedColumn
                .error(format_args!("the table \"{}\" has no column \"{}\"", self.name, name.text))
                .at(name.place)
        })
    }

    /// The positions of different columns.
    pub(crate) fn positions(&self, names: &[Name]) -> Result<Vec<usize>> {
        let mut positions = Vec::new();
        for name in names {
            let position = self.position(name)?;
            if positions.contains(&position) {
                return Err(repeated_column(name));
            }
            positions.push(position);
        }
        Ok(positions)
    }
}

pub(super) fn repeated_column(name: &Name) -> Error {
    SqlState::DuplicateColumn
        .error(format_args!("the column \"{}\" is named twice", name.text))
        .at(name.place)
}

impl Relation {
    pub(super) fn kind(&self) -> RelationKind {
        match self {
            Self::Table(_) => RelationKind::Table,
            Self::Index { .. } => RelationKind::Index,
            Self::View { .. } => RelationKind::View,
        }
    }
}

impl Display for RelationKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// The descriptors that a transaction has loaded. `None` marks a free name.
#[derive(Default)]
pub(crate) struct Catalog(BTreeMap<String, Option<Relation>>);

impl Catalog {
    pub(crate) fn get(&self, name: &str) -> Option<&Relation> {
        self.0.get(name).unwrap_or_else(|| panic!("the descriptor of {name} must be loaded first")).as_ref()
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
    pub(crate) async fn load(&mut self, mut names: Vec<String>) -> Result<()> {
        while let Some(name) = names.pop() {
            if self.catalog.0.contains_key(&name) {
                continue;
            }
            let stored = self.transaction.peek(&keys::relation(&name)).await?;
            let relation = stored.as_deref().map(decode).transpose()?;
            match &relation {
                Some(Relation::Table(_)) if bugs::ignores_schema_changes(self) => {}
                Some(Relation::Table(table)) => {
                    self.transaction.watch(keys::with_prefix(&keys::fence(table.id, table.version)))
                }
                Some(Relation::Index { table }) => names.push(table.clone()),
                Some(Relation::View { text, .. }) => {
                    names.extend(parser::stored_query(text, Place::default())?.relations)
                }
                None => {}
            }
            self.catalog.0.insert(name, relation);
        }
        Ok(())
    }

    /// Writes or deletes a descriptor.
    pub(super) fn describe(&mut self, name: &str, relation: Option<Relation>) -> Result<()> {
        match &relation {
            Some(relation) => {
                let bytes =
                    postcard::to_extend(relation, vec![FORMAT]).expect("encoding to a Vec cannot fail");
                self.transaction.put(keys::relation(name), bytes.into())?;
            }
            None => self.transaction.delete(keys::relation(name))?,
        }
        self.catalog.0.insert(name.to_owned(), relation);
        Ok(())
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

pub(super) fn decode(bytes: &[u8]) -> Result<Relation> {
    let relation = bytes.strip_prefix(&[FORMAT]).and_then(|bytes| postcard::from_bytes(bytes).ok());
    relation.ok_or_else(|| keys::corrupt("a descriptor"))
}
