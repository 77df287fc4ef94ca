//! `information_schema.tables` and `columns`, with their main columns (PostgreSQL's manual, "The Information Schema").

use super::scope::ScopeColumn;
use super::tree::{Expr, Operator};
use super::{Binder, Bound, Parameters};
use crate::error::{Place, Result, unsupported};
use crate::parser::ast::Name;
use crate::store::{Column, Relation, View};
use crate::value::{DeclaredType, Modifier, Type, Value};

/// A column of one of the two, with its value for a `T`.
type Attribute<T> = (&'static str, Type, fn(&T) -> Value);

/// A server accepts any name for its one database.
const DATABASE: &str = "seedbed";

struct TableRow {
    name: Value,
    is_view: bool,
}

const TABLES: &[Attribute<TableRow>] = &[
    ("table_catalog", Type::Text, |_| DATABASE.into()),
    ("table_schema", Type::Text, |_| "public".into()),
    ("table_name", Type::Text, |row| row.name.clone()),
    ("table_type", Type::Text, |row| if row.is_view { "VIEW" } else { "BASE TABLE" }.into()),
];

struct ColumnRow {
    table: Value,
    position: i64,
    column: Column,
}

const COLUMNS: &[Attribute<ColumnRow>] = &[
    ("table_catalog", Type::Text, |_| DATABASE.into()),
    ("table_schema", Type::Text, |_| "public".into()),
    ("table_name", Type::Text, |row| row.table.clone()),
    ("column_name", Type::Text, |row| row.column.name.as_str().into()),
    ("ordinal_position", Type::Integer, |row| Value::Integer(row.position)),
    ("column_default", Type::Text, |row| row.column.default.as_deref().map_or(Value::Null, Value::from)),
    ("is_nullable", Type::Text, |row| yes_or_no(!row.column.is_required)),
    ("data_type", Type::Text, |row| standard_name(row.column.declared).into()),
    ("character_maximum_length", Type::Integer, |row| match row.column.declared.modifier {
        Modifier::Varying(length) | Modifier::Padded(length) => Value::Integer(length.into()),
        _ => Value::Null,
    }),
    ("numeric_precision", Type::Integer, |row| match row.column.declared.modifier {
        Modifier::Digits { precision, .. } => Value::Integer(precision.into()),
        _ => Value::Null,
    }),
    ("numeric_scale", Type::Integer, |row| match row.column.declared.modifier {
        Modifier::Digits { scale, .. } => Value::Integer(scale.into()),
        _ => Value::Null,
    }),
    ("is_identity", Type::Text, |row| yes_or_no(row.column.sequence.is_some())),
    ("identity_generation", Type::Text, |row| match row.column.sequence {
        Some(sequence) if sequence.identity.is_always => "ALWAYS".into(),
        Some(_) => "BY DEFAULT".into(),
        None => Value::Null,
    }),
];

fn yes_or_no(truth: bool) -> Value {
    if truth { "YES" } else { "NO" }.into()
}

fn standard_name(DeclaredType { base, modifier }: DeclaredType) -> &'static str {
    match (base, modifier) {
        (_, Modifier::Varying(_)) => "character varying",
        (_, Modifier::Padded(_)) => "character",
        (Type::Real, _) => "double precision",
        (Type::Timestamp, _) => "timestamp without time zone",
        (Type::Timestamptz, _) => "timestamp with time zone",
        _ => base.name(),
    }
}

impl Binder<'_> {
    pub(super) fn information(&mut self, name: &Name) -> Result<Bound> {
        // A view on `columns` would otherwise describe itself without end.
        let has_rows = !self.is_probe;
        let relations =
            self.catalog.relations().filter(|(_, it)| has_rows && !matches!(it, Relation::Index { .. }));
        match name.text.as_str() {
            "tables" => {
                let rows = relations.map(|(name, it)| TableRow {
                    name: name.into(),
                    is_view: matches!(it, Relation::View(_)),
                });
                Ok(self.listing(TABLES, rows))
            }
            "columns" => {
                let mut rows = Vec::new();
                for (name, relation) in relations {
                    let columns = self.columns_of_relation(relation).into_iter().zip(1..);
                    rows.extend(columns.map(|(column, position)| ColumnRow {
                        table: name.into(),
                        position,
                        column,
                    }));
                }
                Ok(self.listing(COLUMNS, rows))
            }
            other => Err(unsupported(format_args!("information_schema.{other}")).at(name.place)),
        }
    }

    fn columns_of_relation(&self, relation: &Relation) -> Vec<Column> {
        match relation {
            Relation::Table(table) => table.visible_columns().to_vec(),
            Relation::View(view) => {
                // A view whose table was dropped has no columns.
                let columns = self.probe(view).map(|bound| bound.columns).unwrap_or_default();
                columns
                    .into_iter()
                    .map(|it| Column::new(it.name, it.of.unwrap_or(Type::Text).into()))
                    .collect()
            }
            Relation::Index { .. } => Vec::new(),
        }
    }

    /// Binds a view only to see its columns, or that it is valid.
    pub(crate) fn probe(&self, view: &View) -> Result<Bound> {
        let mut probe = Binder::new(self.catalog, Parameters::untyped(&[]), self.now.clone());
        probe.is_probe = true;
        probe.view(view, Place::default())
    }

    fn listing<T>(&mut self, attributes: &[Attribute<T>], rows: impl IntoIterator<Item = T>) -> Bound {
        let columns = Vec::from_iter(
            attributes
                .iter()
                .map(|&(name, of, _)| ScopeColumn::new(name.to_owned(), Some(of), self.register())),
        );
        let values = |row: T| attributes.iter().map(|(.., value)| Expr::Constant(value(&row))).collect();
        let registers = columns.iter().map(|column| column.register).collect();
        Bound {
            node: Operator::Values { columns: registers, rows: rows.into_iter().map(values).collect() }
                .over([]),
            columns,
        }
    }
}
