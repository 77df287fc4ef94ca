//! `INSERT`, `UPDATE` and `DELETE`.

use std::rc::Rc;

use super::from::columns_of;
use super::scope::ScopeColumn;
use super::tree::{Expr, Node, OnConflict, Operator, Register, Write};
use super::typing::{Typed, conversion};
use super::{Binder, Bound};
use crate::error::{Place, Result, SqlState, unsupported};
use crate::parser;
use crate::parser::ast::{self, ExprKind, Name, QueryBody, WriteKind};
use crate::store::{Column, IndexState, Relation, Table};
use crate::value::{DeclaredType, Function, Modifier, Value};

impl Binder<'_> {
    pub(super) fn write(&mut self, statement: &ast::Write) -> Result<Bound> {
        if let Some(Relation::View(_)) = self.catalog.get(&statement.table.text) {
            return Err(unsupported("a write through a view").at(statement.table.place));
        }
        let (mut table, place) = (self.catalog.table(&statement.table)?, statement.table.place);
        // `REPLACE` is SQLite's statement, and SQLite enforces no length ("Datatypes In SQLite", §3.1.1).
        if let WriteKind::Insert(ast::Insert { on_conflict: Some(ast::OnConflict::Replace), .. }) =
            statement.kind
        {
            for column in &mut Rc::make_mut(&mut table).columns {
                if let Modifier::Varying(_) = column.declared.modifier {
                    column.declared.modifier = Modifier::None;
                }
            }
        }
        let alias = &statement.alias.as_ref().unwrap_or(&statement.table).text;
        let mut write = Write::new(Rc::clone(&table), place);
        let input = match &statement.kind {
            WriteKind::Insert(insert) => {
                write.new = self.row_registers(&table);
                write.on_conflict = insert
                    .on_conflict
                    .as_ref()
                    .map(|clause| self.on_conflict(clause, &write, alias))
                    .transpose()?;
                self.new_rows(&write, insert)?
            }
            WriteKind::Update(update) => {
                let (node, columns) = self.old_rows(&mut write, alias, update.filter.as_ref())?;
                let updated = self.within(&columns, |binder| binder.updated(&table, &write.old, update))?;
                write.new = self.row_registers(&table);
                let kept = write.old.iter().map(|register| (*register, Expr::Register(*register)));
                Operator::Project(kept.chain(write.new.iter().copied().zip(updated)).collect()).over([node])
            }
            WriteKind::Delete { filter } => self.old_rows(&mut write, alias, filter.as_ref())?.0,
        };
        let returned = columns_of(&table, alias, if write.new.is_empty() { &write.old } else { &write.new });
        let projection = self.within(&returned, |binder| binder.select_list(&statement.returning))?;
        // A subquery that runs between the writes would see only some of them.
        if projection.outputs.iter().any(|(_, expr)| expr.has_subquery()) {
            return Err(unsupported("a subquery in RETURNING").at(place));
        }
        let node = self.checked_write(write, input)?;
        let node = if statement.returning.is_empty() {
            node
        } else {
            Operator::Project(projection.outputs).over([node])
        };
        Ok(Bound { node, columns: projection.columns })
    }

    fn old_rows(
        &mut self,
        write: &mut Write,
        alias: &str,
        filter: Option<&ast::Expr>,
    ) -> Result<(Node, Vec<ScopeColumn>)> {
        let Bound { node, columns } = self.scan(Rc::clone(&write.table), alias);
        write.old = node.outputs();
        Ok((node.filtered(self.within(&columns, |binder| binder.conditions("WHERE", filter))?), columns))
    }

    fn new_rows(&mut self, write: &Write, insert: &ast::Insert) -> Result<Node> {
        let ast::Insert { columns: names, source, overrides_ids, .. } = insert;
        let table = &write.table;
        let targets = if names.is_empty() {
            (0..table.visible_columns().len()).collect()
        } else {
            table.positions(names)?
        };
        let check_count = |count: usize, place| {
            // Without a list of columns, the last ones may be left out.
            if count > targets.len() || (count < targets.len() && !names.is_empty()) {
                let message = format_args!("the row has {count} values for {} columns", targets.len());
                return Err(SqlState::SyntaxError.error(message).at(place));
            }
            Ok(())
        };
        let mut defaults = table
            .columns
            .iter()
            .map(|column| self.default(column, write.place))
            .collect::<Result<Vec<_>>>()?;
        // The rows of plain `VALUES` take their types from the table, and may say `DEFAULT`.
        if let ast::Query { body: QueryBody::Values(values), limit: None, offset: None, order, with, .. } =
            &**source
            && order.is_empty()
            && with.is_empty()
        {
            let mut rows = Vec::new();
            for values in values {
                check_count(values.len(), values.first().map_or(source.place, |first| first.place))?;
                let mut row = defaults.clone();
                for (value, at) in values.iter().zip(&targets) {
                    row[*at] = self
                        .within(&[], |binder| binder.value_for(&table.columns[*at], value, *overrides_ids))?;
                }
                rows.push(row);
            }
            return Ok(Operator::Values { columns: write.new.clone(), rows }.over([]));
        }
        let Bound { node, columns } = self.query(source)?;
        check_count(columns.len(), source.place)?;
        for (column, at) in columns.iter().zip(&targets) {
            check_settable(&table.columns[*at], *overrides_ids, source.place)?;
            defaults[*at] = given_value(column.typed(), &table.columns[*at], source.place)?;
        }
        Ok(Operator::Project(write.new.iter().copied().zip(defaults).collect()).over([node]))
    }

    /// The row after `SET`. If a column is set twice, the last value counts.
    fn updated(&mut self, table: &Table, old: &[Register], update: &ast::Update) -> Result<Vec<Expr>> {
        let mut row = Vec::from_iter(old.iter().copied().map(Expr::Register));
        for (name, value) in &update.assignments {
            let at = table.position(name)?;
            row[at] = self.value_for(&table.columns[at], value, false)?;
        }
        Ok(row)
    }

    fn on_conflict(&mut self, clause: &ast::OnConflict, write: &Write, alias: &str) -> Result<OnConflict> {
        let (table, truth) = (&write.table, |truth| Expr::Constant(Value::Boolean(truth)));
        let stored = self.row_registers(table);
        let (indexes, condition, updated) = match clause {
            ast::OnConflict::Skip { columns } => (unique_indexes(table, columns)?, truth(false), Vec::new()),
            ast::OnConflict::Replace if table.indexes[1..].iter().any(|index| index.is_unique()) => {
                return Err(unsupported("REPLACE with a second unique index").at(write.place));
            }
            ast::OnConflict::Replace => {
                (vec![0], truth(true), write.new.iter().copied().map(Expr::Register).collect())
            }
            ast::OnConflict::Update { columns, update } => {
                let mut scope = columns_of(table, "excluded", &write.new);
                scope.iter_mut().for_each(|column| column.needs_table = true);
                scope.extend(columns_of(table, alias, &stored));
                let mut conditions =
                    self.within(&scope, |binder| binder.conditions("WHERE", update.filter.as_ref()))?;
                let updated = self.within(&scope, |binder| binder.updated(table, &stored, update))?;
                if conditions.iter().chain(&updated).any(Expr::has_subquery) {
                    return Err(unsupported("a subquery in ON CONFLICT").at(columns[0].place));
                }
                let asks_for_id = |(column, expr): (&Column, &Expr)| {
                    column.sequence.is_some() && *expr == Expr::Constant(Value::Null)
                };
                if table.columns.iter().zip(&updated).any(asks_for_id) {
                    return Err(unsupported("a new id in DO UPDATE").at(columns[0].place));
                }
                conditions.push(truth(true));
                (unique_indexes(table, columns)?, Expr::Call(Function::And, conditions, write.place), updated)
            }
        };
        let refuses_own_rows = matches!(clause, ast::OnConflict::Update { .. });
        Ok(OnConflict { indexes, stored, condition, updated, refuses_own_rows })
    }

    fn value_for(&mut self, column: &Column, value: &ast::Expr, overrides_ids: bool) -> Result<Expr> {
        match value.kind {
            ExprKind::Default => self.default(column, value.place),
            _ => {
                check_settable(column, overrides_ids, value.place)?;
                given_value(self.expression(value)?, column, value.place)
            }
        }
    }

    /// An identity column gets `NULL`, which the machine replaces with an id.
    pub(super) fn default(&mut self, column: &Column, place: Place) -> Result<Expr> {
        match &column.default {
            Some(text) => {
                let default = parser::stored_expression(text, place)?;
                // A default sees no column, even one that is named `current_date`.
                let outer = std::mem::take(&mut self.levels);
                let value = self.assigned(&default, &column.name, column.declared);
                self.levels = outer;
                value
            }
            None => Ok(Expr::Constant(Value::Null)),
        }
    }

    pub(super) fn assigned(
        &mut self,
        value: &ast::Expr,
        column: &str,
        declared: DeclaredType,
    ) -> Result<Expr> {
        assign(self.expression(value)?, column, declared, value.place)
    }
}

fn check_settable(column: &Column, overrides_ids: bool, place: Place) -> Result<()> {
    if !overrides_ids && column.sequence.is_some_and(|sequence| sequence.identity.is_always) {
        let message = format_args!(
            "the column \"{}\" is GENERATED ALWAYS; leave it out, or write DEFAULT",
            column.name
        );
        return Err(SqlState::GeneratedAlways.error(message).at(place));
    }
    Ok(())
}

/// Converts a value that stands in place of a column's default.
pub(super) fn given_value(value: Typed, column: &Column, place: Place) -> Result<Expr> {
    let expr = assign(value, &column.name, column.declared, place)?;
    Ok(if column.sequence.is_some() { Expr::Call(Function::GivenId, vec![expr], place) } else { expr })
}

fn assign(value: Typed, column: &str, declared: DeclaredType, place: Place) -> Result<Expr> {
    match value.of {
        Some(of) if !of.assigns_to(declared.base) => {
            let remedy = if of.casts_to(declared.base) { "use CAST" } else { "a literal needs quotes" };
            let message =
                format_args!("the column \"{column}\" has the type {}, not {of}; {remedy}", declared.base);
            Err(SqlState::DatatypeMismatch.error(message).at(place))
        }
        Some(of) if DeclaredType::from(of) == declared => Ok(value.expr),
        _ => conversion(Function::Assign(declared), value.expr, place),
    }
}

/// The complete unique indexes on exactly these columns, or all of them if none is named.
fn unique_indexes(table: &Table, names: &[Name]) -> Result<Vec<usize>> {
    let columns = table.positions(names)?;
    let matches = |at: &usize| {
        let index = &table.indexes[*at];
        index.is_unique()
            && index.state == IndexState::Public
            && (names.is_empty() || index.has_exactly(&columns))
    };
    let indexes = Vec::from_iter((0..table.indexes.len()).filter(matches));
    match names.first() {
        Some(first) if indexes.is_empty() => Err(SqlState::InvalidColumnReference
            .error("no unique index has exactly these columns")
            .at(first.place)),
        _ => Ok(indexes),
    }
}
