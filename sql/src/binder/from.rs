//! `FROM`: tables, views, subqueries and joins.

use std::rc::Rc;

use transaction::Order;

use super::scope::{self, ScopeColumn};
use super::tree::{Expr, Join, Operator, Register, Scan};
use super::{Binder, Bound, typing};
use crate::error::{Place, Result, SqlState, unsupported};
use crate::limits::RELATIONS_MAX;
use crate::parser;
use crate::parser::ast::{Alias, JoinKind, Name, Schema, Source};
use crate::store::{KeyRange, Relation, Table, View};
use crate::value::{Comparison, Function};

/// Gives the first columns other names.
pub(super) fn rename(columns: &mut [ScopeColumn], names: &[Name]) -> Result<()> {
    if let Some(extra) = names.get(columns.len()) {
        return Err(SqlState::InvalidColumnReference
            .error(format_args!("there are only {} columns to name", columns.len()))
            .at(extra.place));
    }
    columns.iter_mut().zip(names).for_each(|(column, name)| column.name.clone_from(&name.text));
    Ok(())
}

/// The visible columns of a table, in these registers.
pub(super) fn columns_of(table: &Table, alias: &str, registers: &[Register]) -> Vec<ScopeColumn> {
    let primary_key =
        table.primary_key().map(|index| Rc::from_iter(index.columns.iter().map(|at| registers[*at])));
    let columns = table.visible_columns().iter().zip(registers);
    columns
        .map(|(column, register)| ScopeColumn {
            table: Some(alias.to_owned()),
            primary_key: primary_key.clone(),
            ..ScopeColumn::new(column.name.clone(), Some(column.declared.base), *register)
        })
        .collect()
}

impl Source {
    fn place(&self) -> Place {
        match self {
            Self::Relation { name, .. } => name.place,
            Self::Subquery { query, .. } => query.place,
            Self::Join { right, .. } => right.place(),
        }
    }
}

impl Binder<'_> {
    pub(super) fn source(&mut self, source: &Source) -> Result<Bound> {
        self.deeper(source.place(), |binder| match source {
            Source::Relation { schema, name, alias } => {
                aliased(binder.relation(*schema, name)?, Some(name), alias.as_ref())
            }
            Source::Subquery { query, alias } => aliased(binder.query(query)?, None, alias.as_ref()),
            Source::Join { kind, left, right, on, using } => {
                let sides = [binder.source(left)?, binder.source(right)?];
                binder.join(*kind, sides, on.as_ref(), using, right.place())
            }
        })
    }

    /// A register for each column of a table, hidden or not.
    pub(super) fn row_registers(&mut self, table: &Table) -> Vec<Register> {
        table.columns.iter().map(|_| self.register()).collect()
    }

    pub(super) fn scan(&mut self, table: Rc<Table>, alias: &str) -> Bound {
        let registers = self.row_registers(&table);
        let mut columns = columns_of(&table, alias, &registers);
        // A column that is younger than a view must change neither its `*` nor the meaning of its names.
        if let Some(view) = self.view {
            columns.truncate(table.columns.iter().take_while(|column| column.added < Some(view)).count());
        }
        let scan = Scan {
            table,
            columns: registers,
            index: 0,
            range: KeyRange::all(),
            tests: Vec::new(),
            order: Order::Ascending,
        };
        Bound { node: Operator::Scan(Box::new(scan)).over([]), columns }
    }

    /// Views that each use another twice would double the plan at each level, but for this limit.
    pub(super) fn count_relation(&mut self, name: &Name) -> Result<()> {
        self.relations += 1;
        if self.relations > RELATIONS_MAX {
            return Err(SqlState::StatementTooComplex
                .error(format_args!("the statement reads more than {RELATIONS_MAX} tables and views"))
                .at(name.place));
        }
        Ok(())
    }

    fn relation(&mut self, schema: Option<Schema>, name: &Name) -> Result<Bound> {
        self.count_relation(name)?;
        match (schema, self.find_item(name), self.catalog.get(&name.text)) {
            (Some(Schema::Information), ..) => self.information(name),
            (None, Some(position), _) => self.item(position),
            (.., Some(Relation::View(view))) => self.view(view, name.place),
            (None, _, None) if name.text.starts_with("pg_") => Err(unsupported("pg_catalog").at(name.place)),
            _ => Ok(self.scan(self.catalog.table(name)?, &name.text)),
        }
    }

    pub(super) fn view(&mut self, view: &View, place: Place) -> Result<Bound> {
        // A view sees no outer query.
        let outer_levels = std::mem::take(&mut self.levels);
        let outer_items = std::mem::take(&mut self.with);
        let outer_view = self.view.replace(view.id);
        let mut bound = self.query(&parser::stored_query(&view.text, place)?.tree)?;
        self.levels = outer_levels;
        self.with = outer_items;
        self.view = outer_view;
        bound.columns.iter_mut().zip(&view.columns).for_each(|(column, name)| column.name.clone_from(name));
        Ok(bound)
    }

    fn join(
        &mut self,
        kind: JoinKind,
        mut sides: [Bound; 2],
        on: Option<&parser::ast::Expr>,
        using: &[Name],
        place: Place,
    ) -> Result<Bound> {
        let mut tables = Vec::from_iter(sides[1].columns.iter().filter_map(|column| column.table.as_ref()));
        tables.dedup();
        if let Some(table) = sides[0]
            .columns
            .iter()
            .filter_map(|column| column.table.as_ref())
            .find(|table| tables.contains(table))
        {
            return Err(SqlState::DuplicateAlias
                .error(format_args!("FROM names \"{table}\" twice; give one an alias"))
                .at(place));
        }
        let (mut columns, mut conditions) = (Vec::new(), Vec::new());
        for name in using {
            let (shared, condition) = shared_column(&mut sides, name, kind)?;
            columns.push(shared);
            conditions.push(condition);
        }
        let [left, right] = sides;
        columns.extend(left.columns.into_iter().chain(right.columns));
        if on.is_some() {
            conditions = self.within(&columns, |binder| binder.conditions("ON", on))?;
        }
        let inputs = if kind == JoinKind::Right { [right.node, left.node] } else { [left.node, right.node] };
        Ok(Bound {
            node: Operator::Join(Join { is_outer: kind != JoinKind::Inner, keys: None, conditions })
                .over(inputs),
            columns,
        })
    }
}

/// A column of `USING`, and the condition that both sides agree in it. It takes the place of both sides' columns.
fn shared_column(sides: &mut [Bound; 2], name: &Name, kind: JoinKind) -> Result<(ScopeColumn, Expr)> {
    let mut pair = Vec::new();
    for side in sides {
        let position = scope::find(&side.columns, None, &name.text, name.place)?.ok_or_else(|| {
            SqlState::UndefinedColumn
                .error(format_args!("one side of the join has no column \"{}\"", name.text))
                .at(name.place)
        })?;
        pair.push(ScopeColumn { table: None, ..side.columns[position].clone() });
        side.columns[position].needs_table = true;
    }
    let equal = typing::call(
        Function::Compare(Comparison::Equal),
        pair.iter().map(ScopeColumn::typed).collect(),
        name.place,
    )?;
    Ok((pair.swap_remove(usize::from(kind == JoinKind::Right)), equal.expr))
}

fn aliased(mut bound: Bound, name: Option<&Name>, alias: Option<&Alias>) -> Result<Bound> {
    let table = alias.map(|alias| &alias.name).or(name).map(|name| &name.text);
    bound.columns.iter_mut().for_each(|column| column.table = table.cloned());
    rename(&mut bound.columns, alias.map_or(&[], |alias| &alias.columns))?;
    Ok(bound)
}
