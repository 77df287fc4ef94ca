//! The expressions that the catalogue stores, and the plans that keep constraints.

use std::rc::Rc;

use super::Binder;
use super::from::{columns_of, rename};
use super::tree::{Expr, Node, Operator, Register, Write};
use super::typing::Typed;
use super::write::given_value;
use crate::error::{Place, Result, unsupported};
use crate::parser;
use crate::parser::ast::{self, Action, ColumnDefinition, Name};
use crate::store::{Reference, Table};
use crate::value::{Function, Type, Value};

impl Binder<'_> {
    pub(crate) fn check_view(&mut self, query: &ast::Query, columns: &[Name]) -> Result<()> {
        rename(&mut self.query(query)?.columns, columns)
    }

    pub(crate) fn check_defaults(&mut self, columns: &[ColumnDefinition]) -> Result<()> {
        for column in columns {
            if let Some((default, _)) = &column.default
                && self.assigned(default, &column.name.text, column.declared)?.has_subquery()
            {
                return Err(unsupported("a subquery in DEFAULT").at(default.place));
            }
        }
        Ok(())
    }

    /// The positions of the columns that a `CHECK` reads.
    pub(crate) fn checked_columns(&mut self, table: &Table, condition: &ast::Expr) -> Result<Vec<usize>> {
        let row = self.row_registers(table);
        let read = self.breach(table, &row, condition)?.free_registers();
        Ok((0..row.len()).filter(|at| read.contains(&row[*at])).collect())
    }

    /// The stored rows that break a `CHECK`.
    pub(crate) fn breaches(&mut self, table: Rc<Table>, condition: &ast::Expr) -> Result<Node> {
        let node = self.scan(Rc::clone(&table), &table.name).node;
        let breach = self.breach(&table, &node.outputs(), condition)?;
        Ok(node.filtered(vec![breach]))
    }

    /// An expression that is true if a row breaks a `CHECK`. An unknown condition breaks none.
    fn breach(&mut self, table: &Table, row: &[Register], condition: &ast::Expr) -> Result<Expr> {
        let typed =
            self.within(&columns_of(table, &table.name, row), |binder| binder.expression(condition))?;
        let expr = typed.require(Type::Boolean, "CHECK", condition.place)?;
        if expr.has_subquery() {
            return Err(unsupported("a subquery in CHECK").at(condition.place));
        }
        Ok(Expr::Call(Function::Not, vec![expr], condition.place))
    }

    /// Completes a write with the checks of its new rows.
    pub(super) fn checked_write(&mut self, mut write: Write, input: Node) -> Result<Node> {
        for check in write.table.checks.iter().filter(|_| !write.new.is_empty()) {
            let condition = parser::stored_expression(&check.text, write.place)?;
            write.breaches.push(self.breach(&write.table, &write.new, &condition)?);
        }
        Ok(Operator::Write(Box::new(write)).over([input]))
    }

    /// `UPDATE table SET column = DEFAULT`
    pub(crate) fn fill_with_default(&mut self, table: &Name, column: &Name) -> Result<Node> {
        let default = ast::Expr { kind: ast::ExprKind::Default, place: column.place, height: 1 };
        let kind = ast::WriteKind::Update(ast::Update {
            assignments: vec![(column.clone(), default)],
            filter: None,
        });
        let write =
            ast::Write { with: Vec::new(), table: table.clone(), alias: None, kind, returning: Vec::new() };
        Ok(self.write(&write)?.node)
    }

    /// Applies a foreign key's action to some children. Each comes with its parent's new row, unless that was deleted.
    pub(crate) fn action<'a>(
        &mut self,
        reference: &Reference,
        action: Action,
        is_deletion: bool,
        children: impl Iterator<Item = (Vec<Value>, Option<&'a [Value]>)>,
    ) -> Result<Node> {
        let mut write = Write::new(Rc::clone(&reference.child), Place::default());
        write.old = self.row_registers(&reference.child);
        let keeps_children = !is_deletion || action != Action::Cascade;
        if keeps_children {
            write.new = self.row_registers(&reference.child);
        }
        let mut rows = Vec::new();
        for (child, parent) in children {
            let mut row = Vec::from_iter(child.into_iter().map(Expr::Constant));
            if keeps_children {
                row.extend(self.updated_child(reference, action, row.clone(), parent)?);
            }
            rows.push(row);
        }
        let columns = [&write.old[..], &write.new].concat();
        self.checked_write(write, Operator::Values { columns, rows }.over([]))
    }

    fn updated_child(
        &mut self,
        reference: &Reference,
        action: Action,
        mut row: Vec<Expr>,
        parent: Option<&[Value]>,
    ) -> Result<Vec<Expr>> {
        let place = Place::default();
        for (&own, &parents) in reference.key.columns.iter().zip(&reference.index.columns) {
            let column = &reference.child.columns[own];
            row[own] = match (action, parent) {
                (Action::SetDefault, _) => self.default(column, place)?,
                (Action::Cascade, Some(parent)) => {
                    given_value(Typed::constant(parent[parents].clone()), column, place)?
                }
                _ => given_value(Typed::constant(Value::Null), column, place)?,
            };
        }
        Ok(row)
    }
}
