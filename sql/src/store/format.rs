//! The bytes of a descriptor: the number of its format, and then its fields in the postcard format.
//!
//! A descriptor is written in format 1 if that loses nothing. So servers of 0.3.0 can go on using such a table while a
//! cluster is upgraded. They refuse any table whose constraints they would not keep.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use super::keys::{self, Id};
use super::{Column, Index, Relation, Table, View};
use crate::error::Result;
use crate::parser::upgrade::restate;
use crate::value::{DeclaredType, Modifier, Type};

pub(super) fn encode(relation: &Relation) -> Vec<u8> {
    let first =
        postcard::to_extend(&Relation1::of(relation), vec![1]).expect("encoding to a Vec cannot fail");
    if decode(&first).as_ref() == Ok(relation) {
        return first;
    }
    postcard::to_extend(relation, vec![2]).expect("encoding to a Vec cannot fail")
}

pub(super) fn decode(bytes: &[u8]) -> Result<Relation> {
    let relation = match bytes {
        [1, fields @ ..] => postcard::from_bytes(fields).ok().and_then(Relation1::upgraded),
        [2, fields @ ..] => postcard::from_bytes(fields).ok(),
        _ => None,
    };
    relation.ok_or_else(|| keys::corrupt("a descriptor"))
}

#[derive(Serialize, Deserialize)]
enum Relation1 {
    Table { name: String, id: Id, version: u64, columns: Vec<Column1>, indexes: Vec<Index> },
    Index { table: String },
    View { columns: Vec<String>, text: String },
}

#[derive(Serialize, Deserialize)]
struct Column1 {
    name: String,
    base: Type,
    length: Option<u32>,
    is_padded: bool,
    is_required: bool,
    default: Option<String>,
}

impl Relation1 {
    /// Leaves out what format 1 lacks.
    fn of(relation: &Relation) -> Self {
        match relation.clone() {
            Relation::Table(table) => {
                let Table { name, id, version, columns, indexes, .. } = Rc::unwrap_or_clone(table);
                Self::Table {
                    name,
                    id,
                    version,
                    columns: columns.into_iter().map(Column1::of).collect(),
                    indexes,
                }
            }
            Relation::Index { table } => Self::Index { table },
            Relation::View(View { columns, text, .. }) => Self::View { columns, text },
        }
    }

    fn upgraded(self) -> Option<Relation> {
        Some(match self {
            Self::Table { name, id, version, columns, indexes } => {
                let columns = columns.into_iter().map(Column1::upgraded).collect::<Option<_>>()?;
                Relation::Table(Rc::new(Table { version, columns, indexes, ..Table::new(name, id) }))
            }
            Self::Index { table } => Relation::Index { table },
            // The view is older than any added column.
            Self::View { columns, text } => {
                Relation::View(View { id: Id(0), columns, text: restate(&text).ok()? })
            }
        })
    }
}

impl Column1 {
    fn of(Column { name, declared, is_required, default, .. }: Column) -> Self {
        let (length, is_padded) = match declared.modifier {
            Modifier::Varying(length) => (Some(length), false),
            Modifier::Padded(length) => (Some(length), true),
            _ => (None, false),
        };
        Self { name, base: declared.base, length, is_padded, is_required, default }
    }

    fn upgraded(self) -> Option<Column> {
        let Self { name, base, length, is_padded, is_required, default } = self;
        if !matches!(base, Type::Boolean | Type::Integer | Type::Real | Type::Text | Type::Timestamp) {
            return None;
        }
        let modifier =
            length.map_or(Modifier::None, if is_padded { Modifier::Padded } else { Modifier::Varying });
        let default = default.map(|text| restate(&text)).transpose().ok()?;
        Some(Column { is_required, default, ..Column::new(name, DeclaredType { base, modifier }) })
    }
}
