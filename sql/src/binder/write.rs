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
use crate::store::{Column, IndexState, Table};
use crate::value::{DeclaredType, Function, Value};

impl Binder<'_> {
    pub(super) fn write(&mut self, statement: &ast::Write) -> Result<Bound> {
        let (mut table, place) = (self.catalog.table(&statement.table)?, statement.table.place);
        // `REPLACE` is SQLite's statement, and SQLite enforces no length ("Datatypes In SQLite", §3.1.1).
        if let WriteKind::Insert { on_conflict: Some(ast::OnConflict::Replace), .. } = statement.kind {
            let unpadded = Rc::make_mut(&mut table).columns.iter_mut().filter(|it| !it.declared.is_padded);
            unpadded.for_each(|column| column.declared.length = None);
        }
        let alias = &statement.alias.as_ref().unwrap_or(&statement.table).text;
        let mut write =
            Write { table: Rc::clone(&table), old: Vec::new(), new: Vec::new(), on_conflict: None, place };
        let input = match &statement.kind {
            WriteKind::Insert { columns, source, on_conflict } => {
                write.new = self.row_registers(&table);
                write.on_conflict =
                    on_conflict.as_ref().map(|clause| self.on_conflict(clause, &write, alias)).transpose()?;
                self.new_rows(&write, columns, source)?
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
        let node = Operator::Write(Box::new(write)).over([input]);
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

    fn new_rows(&mut self, write: &Write, names: &[Name], source: &ast::Query) -> Result<Node> {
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
        if let ast::Query { body: QueryBody::Values(values), limit: None, offset: None, order, .. } = source
            && order.is_empty()
        {
            let mut rows = Vec::new();
            for values in values {
                check_count(values.len(), values.first().map_or(source.place, |first| first.place))?;
                let mut row = defaults.clone();
                for (value, at) in values.iter().zip(&targets) {
                    row[*at] = self.within(&[], |binder| binder.value_for(&table.columns[*at], value))?;
                }
                rows.push(row);
            }
            return Ok(Operator::Values { columns: write.new.clone(), rows }.over([]));
        }
        let Bound { node, columns } = self.query(source)?;
        check_count(columns.len(), source.place)?;
        for (column, at) in columns.iter().zip(&targets) {
            defaults[*at] =
                assign(column.typed(), &table.columns[*at].name, table.columns[*at].declared, source.place)?;
        }
        Ok(Operator::Project(write.new.iter().copied().zip(defaults).collect()).over([node]))
    }

    /// The row after `SET`. If a column is set twice, the last value counts.
    fn updated(&mut self, table: &Table, old: &[Register], update: &ast::Update) -> Result<Vec<Expr>> {
        let mut row = Vec::from_iter(old.iter().copied().map(Expr::Register));
        for (name, value) in &update.assignments {
            let at = table.position(name)?;
            row[at] = self.value_for(&table.columns[at], value)?;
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
                conditions.push(truth(true));
                (unique_indexes(table, columns)?, Expr::Call(Function::And, conditions, write.place), updated)
            }
        };
        Ok(OnConflict { indexes, stored, condition, updated })
    }

    fn value_for(&mut self, column: &Column, value: &ast::Expr) -> Result<Expr> {
        match value.kind {
            ExprKind::Default => self.default(column, value.place),
            _ => self.assigned(value, &column.name, column.declared),
        }
    }

    fn default(&mut self, column: &Column, place: Place) -> Result<Expr> {
        match &column.default {
            Some(text) => {
                self.assigned(&parser::stored_expression(text, place)?, &column.name, column.declared)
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

fn assign(value: Typed, column: &str, declared: DeclaredType, place: Place) -> Result<Expr> {
    match value.of {
        Some(of) if !of.assigns_to(declared.base) => {
            let message =
                format_args!("the column \"{column}\" has the type {}, not {of}; use CAST", declared.base);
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
        let has_columns =
            index.columns.len() == columns.len() && columns.iter().all(|it| index.columns.contains(it));
        index.is_unique() && index.state == IndexState::Public && (names.is_empty() || has_columns)
    };
    let indexes = Vec::from_iter((0..table.indexes.len()).filter(matches));
    match names.first() {
        Some(first) if indexes.is_empty() => Err(SqlState::InvalidColumnReference
            .error("no unique index has exactly these columns")
            .at(first.place)),
        _ => Ok(indexes),
    }
}
