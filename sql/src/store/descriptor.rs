//! The descriptors of tables, indexes and views. They are stored, so a change to them needs a new format (`format.rs`).
//!
//! A view's query and a column's default are stored as SQL text. The meaning of that text depends on the format.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::rc::Rc;

use serde::{Deserialize, Serialize};
use transaction::Span;

use super::keys::{self, Id};
use crate::error::{Error, Result, SqlState};
use crate::parser::ast::{Action, Identity, Name, RelationKind};
use crate::value::DeclaredType;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Relation {
    Table(Rc<Table>),
    /// The table's descriptor holds the index. This entry reserves its name.
    Index {
        table: String,
    },
    View(View),
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct View {
    pub(crate) id: Id,
    pub(crate) columns: Vec<String>,
    pub(crate) text: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Table {
    pub(crate) name: String,
    pub(super) id: Id,
    /// Counts the changes of this descriptor, from 1.
    pub(super) version: u64,
    pub(crate) columns: Vec<Column>,
    /// The first index holds the rows. The entries of the others hold keys of the first.
    pub(crate) indexes: Vec<Index>,
    pub(crate) checks: Vec<Check>,
    pub(crate) foreign_keys: Vec<ForeignKey>,
    /// The tables that have a foreign key to this one.
    pub(crate) children: BTreeSet<String>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) declared: DeclaredType,
    pub(crate) is_required: bool,
    /// The text of an expression.
    pub(crate) default: Option<String>,
    pub(crate) sequence: Option<Sequence>,
    /// An id from the time of its `ADD COLUMN`, to compare with those of views.
    pub(crate) added: Option<Id>,
}

/// The source of an identity column's values.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sequence {
    pub(super) id: Id,
    pub(crate) identity: Identity,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Check {
    pub(super) name: String,
    /// The text of its condition.
    pub(crate) text: String,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ForeignKey {
    pub(super) name: String,
    /// Positions in [`Table::columns`], in the order of the parent's index.
    pub(crate) columns: Vec<usize>,
    pub(super) parent: String,
    /// The name of a unique index of the parent.
    pub(super) index: String,
    pub(crate) on_delete: Action,
    pub(crate) on_update: Action,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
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

impl Column {
    pub(crate) fn new(name: String, declared: DeclaredType) -> Self {
        Self { name, declared, is_required: false, default: None, sequence: None, added: None }
    }
}

impl Check {
    pub(crate) fn violation(&self) -> Error {
        let condition = Vec::from_iter(self.text.split_whitespace()).join(" ");
        SqlState::CheckViolation
            .error(format_args!("a row breaks the check \"{}\": {condition:.200}", self.name))
    }
}

impl Index {
    /// The keys of all its entries.
    pub(super) fn span(&self) -> Span {
        keys::with_prefix(&keys::entries(self.id))
    }

    /// Whether it has these different columns in any order, and no others.
    pub(crate) fn has_exactly(&self, columns: &[usize]) -> bool {
        self.columns.len() == columns.len() && columns.iter().all(|column| self.columns.contains(column))
    }

    pub(crate) fn is_unique(&self) -> bool {
        self.kind != IndexKind::Plain
    }
}

impl Table {
    pub(super) fn new(name: String, id: Id) -> Self {
        Self {
            name,
            id,
            version: 1,
            columns: Vec::new(),
            indexes: Vec::new(),
            checks: Vec::new(),
            foreign_keys: Vec::new(),
            children: BTreeSet::new(),
        }
    }

    pub(crate) fn primary_key(&self) -> Option<&Index> {
        self.indexes.iter().find(|index| index.kind == IndexKind::PrimaryKey)
    }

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

fn repeated_column(name: &Name) -> Error {
    SqlState::DuplicateColumn
        .error(format_args!("the column \"{}\" is named twice", name.text))
        .at(name.place)
}

impl Relation {
    pub(super) fn kind(&self) -> RelationKind {
        match self {
            Self::Table(_) => RelationKind::Table,
            Self::Index { .. } => RelationKind::Index,
            Self::View(_) => RelationKind::View,
        }
    }
}

impl Display for RelationKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
