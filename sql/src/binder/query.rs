//! Queries. The operators of a `SELECT` stand in the order of the standard: `FROM`, `WHERE`, groups, `HAVING`, the select
//! list, `DISTINCT`, `ORDER BY` and `LIMIT`.

use super::scope::{self, Level, ScopeColumn};
use super::tree::{Expr, Node, Operator, Register};
use super::typing::{Typed, common_type};
use super::{Binder, Bound};
use crate::error::{Place, Result, SqlState};
use crate::limits::COLUMNS_MAX;
use crate::parser::ast::{self, ExprKind, OrderItem, QueryBody, SelectItem, SetOperator};
use crate::store::keys::Direction;
use crate::value::{Function, Type, Value};

/// A select list: its columns, and the expression for each register.
#[derive(Default)]
pub(super) struct Projection {
    pub(super) columns: Vec<ScopeColumn>,
    /// The columns come first. Keys that only `ORDER BY` needs follow.
    pub(super) outputs: Vec<(Register, Expr)>,
}

impl Binder<'_> {
    pub(super) fn query(&mut self, query: &ast::Query) -> Result<Bound> {
        self.with_items(&query.with, |binder| binder.query_body(query))
    }

    fn query_body(&mut self, query: &ast::Query) -> Result<Bound> {
        let mut bound = self.deeper(query.place, |binder| match &query.body {
            QueryBody::Select(select) => binder.select(select, &query.order),
            QueryBody::Values(rows) => sorted(binder.values(rows, query.place)?, &query.order),
            QueryBody::Nested(inner) => sorted(binder.query(inner)?, &query.order),
            QueryBody::Set { operator, keeps_duplicates, left, right } => {
                let sides = [binder.query(left)?, binder.query(right)?];
                sorted(binder.set_operation(*operator, *keeps_duplicates, sides, query.place)?, &query.order)
            }
        })?;
        if let Some(first) = query.limit.as_ref().or(query.offset.as_ref()) {
            let (limit, offset) =
                (self.count("LIMIT", query.limit.as_ref())?, self.count("OFFSET", query.offset.as_ref())?);
            bound.node = Operator::Limit { limit, offset, place: first.place }.over([bound.node]);
        }
        Ok(bound)
    }

    fn count(&mut self, clause: &str, expr: Option<&ast::Expr>) -> Result<Box<Expr>> {
        let Some(expr) = expr else { return Ok(Box::new(Expr::Constant(Value::Null))) };
        let count = self.within(&[], |binder| binder.expression(expr))?;
        if count.of.is_some_and(Type::is_number) {
            return count.coerce(Some(Type::Integer), expr.place).map(Box::new);
        }
        count.require(Type::Integer, clause, expr.place).map(Box::new)
    }

    fn values(&mut self, rows: &[Vec<ast::Expr>], place: Place) -> Result<Bound> {
        if let Some(row) = rows.iter().find(|row| row.len() != rows[0].len()) {
            return Err(SqlState::SyntaxError.error("the rows of VALUES differ in length").at(row[0].place));
        }
        check_width(rows[0].len(), place)?;
        let rows: Vec<_> =
            self.within(&[], |binder| rows.iter().map(|row| binder.expressions(row)).collect())?;
        let mut columns = Vec::new();
        for at in 0..rows[0].len() {
            let of = common_type(rows.iter().map(|row| row[at].of), place)?;
            columns.push(ScopeColumn::new(format!("column{}", at + 1), of, self.register()));
        }
        let coerce = |row: Vec<Typed>| {
            row.into_iter().zip(&columns).map(|(value, column)| value.coerce(column.of, place)).collect()
        };
        let rows = rows.into_iter().map(coerce).collect::<Result<_>>()?;
        Ok(Bound { node: Operator::Values { columns: registers(&columns), rows }.over([]), columns })
    }

    fn set_operation(
        &mut self,
        operator: SetOperator,
        keeps_duplicates: bool,
        [left, right]: [Bound; 2],
        place: Place,
    ) -> Result<Bound> {
        if left.columns.len() != right.columns.len() {
            let (left, right) = (left.columns.len(), right.columns.len());
            return Err(SqlState::SyntaxError
                .error(format_args!("one side has {left} columns, and the other {right}"))
                .at(place));
        }
        let mut columns = Vec::new();
        for (left, right) in left.columns.iter().zip(&right.columns) {
            columns.push(ScopeColumn::new(
                left.name.clone(),
                common_type([left.of, right.of], place)?,
                self.register(),
            ));
        }
        let project = |side: Bound| {
            let outputs = side
                .columns
                .iter()
                .zip(&columns)
                .map(|(own, shared)| Ok((shared.register, own.typed().coerce(shared.of, place)?)));
            Ok(Operator::Project(outputs.collect::<Result<_>>()?).over([side.node]))
        };
        let distinct =
            |node| if keeps_duplicates { node } else { Operator::Distinct(registers(&columns)).over([node]) };
        let (set, sides): (_, [Result<Node>; 2]) =
            (Operator::Set { operator, columns: registers(&columns) }, [left, right].map(project));
        let [left, right] = sides;
        // `EXCEPT` must drop the duplicates first: one right row cancels only one left row.
        let node = match operator {
            SetOperator::Union => distinct(set.over([left?, right?])),
            SetOperator::Intersect | SetOperator::Except => set.over([distinct(left?), right?]),
        };
        Ok(Bound { node, columns })
    }

    fn select(&mut self, select: &ast::Select, order: &[OrderItem]) -> Result<Bound> {
        let Bound { node, columns } = match &select.from {
            Some(source) => self.source(source)?,
            None => Bound {
                node: Operator::Values { columns: Vec::new(), rows: vec![Vec::new()] }.over([]),
                columns: Vec::new(),
            },
        };
        self.levels.push(Level { columns, ..Level::default() });
        let node = node.filtered(self.conditions("WHERE", select.filter.as_ref())?);
        self.level().aggregates = Some(Vec::new());
        let mut projection = self.select_list(&select.items)?;
        let having = self.conditions("HAVING", select.having.as_ref())?;
        let keys = order
            .iter()
            .map(|item| self.sort_key(item, &mut projection, select.is_distinct))
            .collect::<Result<Vec<_>>>()?;
        let node = self.group(node, select, &mut projection, having)?;
        self.levels.pop();
        let mut node = Operator::Project(projection.outputs).over([node]);
        if select.is_distinct {
            node = Operator::Distinct(registers(&projection.columns)).over([node]);
        }
        Ok(Bound {
            node: if keys.is_empty() { node } else { Operator::Sort(keys).over([node]) },
            columns: projection.columns,
        })
    }

    pub(super) fn select_list(&mut self, items: &[SelectItem]) -> Result<Projection> {
        let mut projection = Projection::default();
        for item in items {
            let (values, place) = match item {
                SelectItem::Expr { expr, alias } => {
                    let name = alias.as_ref().map_or_else(|| default_name(expr), |alias| alias.text.clone());
                    (vec![(name, self.expression(expr)?)], expr.place)
                }
                SelectItem::All { table, place } => (self.all_columns(table.as_ref(), *place)?, *place),
            };
            for (name, Typed { expr, of }) in values {
                let register = self.register();
                projection.columns.push(ScopeColumn::new(name, of, register));
                projection.outputs.push((register, expr));
            }
            check_width(projection.columns.len(), place)?;
        }
        Ok(projection)
    }

    fn all_columns(&mut self, table: Option<&ast::Name>, place: Place) -> Result<Vec<(String, Typed)>> {
        let (level, mut values) = (self.level(), Vec::new());
        for column in &level.columns {
            if table.map_or(!column.needs_table, |table| column.table.as_ref() == Some(&table.text)) {
                level.bare_uses.entry(column.register).or_insert(place);
                values.push((column.name.clone(), column.typed()));
            }
        }
        match table {
            _ if !values.is_empty() => Ok(values),
            Some(table) => Err(SqlState::UndefinedTable
                .error(format_args!("FROM has no table \"{}\"", table.text))
                .at(place)),
            None => Err(SqlState::SyntaxError.error("* needs a table in FROM").at(place)),
        }
    }

    fn sort_key(
        &mut self,
        item: &OrderItem,
        projection: &mut Projection,
        is_distinct: bool,
    ) -> Result<(Register, Direction)> {
        if let Some(at) = projection.named_by(&item.expr)? {
            return Ok((projection.columns[at].register, direction(item)));
        }
        let expr = self.expression(&item.expr)?.expr;
        if let Some((register, _)) = projection.outputs.iter().find(|(_, output)| *output == expr) {
            return Ok((*register, direction(item)));
        }
        if is_distinct {
            return Err(SqlState::InvalidColumnReference
                .error("with DISTINCT, ORDER BY can use only the select list")
                .at(item.expr.place));
        }
        let register = self.register();
        projection.outputs.push((register, expr));
        check_width(projection.outputs.len(), item.expr.place).map(|()| (register, direction(item)))
    }

    /// Adds the groups and `HAVING`, if the query has any. The select list then reads the groups' registers.
    fn group(
        &mut self,
        input: Node,
        select: &ast::Select,
        projection: &mut Projection,
        mut having: Vec<Expr>,
    ) -> Result<Node> {
        let aggregates = self.level().aggregates.take().expect("the select list allows aggregates");
        if aggregates.is_empty() && select.groups.is_empty() && select.having.is_none() {
            return Ok(input);
        }
        let mut keys = Vec::new();
        for key in &select.groups {
            let expr = self.group_key(key, projection)?;
            if expr.free_registers().iter().any(|register| aggregates.iter().any(|it| it.result == *register))
            {
                return Err(SqlState::GroupingError
                    .error("an aggregate is not allowed in GROUP BY")
                    .at(key.place));
            }
            // A grouped column keeps its register, so subqueries find it there.
            let register = match expr {
                Expr::Register(own) if self.level().columns.iter().any(|column| column.register == own) => {
                    own
                }
                _ => self.register(),
            };
            keys.push((register, expr));
            check_width(keys.len(), key.place)?;
        }
        self.add_dependent_keys(&mut keys);
        for expr in projection.outputs.iter_mut().map(|(_, expr)| expr).chain(&mut having) {
            read_keys(expr, &keys);
            self.check_grouped(expr, &keys)?;
        }
        Ok(Operator::Aggregate { keys, aggregates }.over([input]).filtered(having))
    }

    /// A primary key decides the other columns of its table. So grouping by those too gives the same groups.
    fn add_dependent_keys(&mut self, keys: &mut Vec<(Register, Expr)>) {
        let level = self.level();
        for column in level.columns.iter().filter(|column| level.bare_uses.contains_key(&column.register)) {
            let is_key = |register: &Register| keys.iter().any(|(key, _)| key == register);
            if !is_key(&column.register)
                && column.primary_key.as_ref().is_some_and(|key| key.iter().all(is_key))
            {
                keys.push((column.register, Expr::Register(column.register)));
            }
        }
    }

    /// Here an input column hides an output of the same name. In `ORDER BY` it is the other way round.
    fn group_key(&mut self, key: &ast::Expr, projection: &Projection) -> Result<Expr> {
        let is_input = match &key.kind {
            ExprKind::Column { table: None, name } => {
                scope::find(&self.level().columns, None, name, key.place)?.is_some()
            }
            _ => false,
        };
        match if is_input { None } else { projection.named_by(key)? } {
            Some(at) if projection.outputs[at].1.has_subquery() => {
                Err(crate::error::unsupported("grouping by a subquery").at(key.place))
            }
            Some(at) => Ok(projection.outputs[at].1.clone()),
            None => Ok(self.expression(key)?.expr),
        }
    }

    fn check_grouped(&mut self, expr: &Expr, keys: &[(Register, Expr)]) -> Result<()> {
        let (level, free) = (self.level(), expr.free_registers());
        let is_bare = |column: &&ScopeColumn| {
            free.contains(&column.register) && !keys.iter().any(|(key, _)| *key == column.register)
        };
        let Some(column) = level.columns.iter().find(is_bare) else { return Ok(()) };
        let message = format_args!("the column \"{}\" must be in GROUP BY or in an aggregate", column.name);
        Err(SqlState::GroupingError.error(message).at(level.bare_uses[&column.register]))
    }
}

impl Projection {
    /// The column that an expression names by its position or its name.
    fn named_by(&self, expr: &ast::Expr) -> Result<Option<usize>> {
        match &expr.kind {
            ExprKind::Literal(Value::Integer(position)) => match usize::try_from(*position) {
                Ok(position) if (1..=self.columns.len()).contains(&position) => Ok(Some(position - 1)),
                _ => Err(SqlState::InvalidColumnReference
                    .error(format_args!("the select list has no column {position}"))
                    .at(expr.place)),
            },
            ExprKind::Column { table: None, name } => {
                let named =
                    Vec::from_iter((0..self.columns.len()).filter(|at| self.columns[*at].name == *name));
                // `SELECT a, a … ORDER BY a` is not ambiguous.
                if named.windows(2).all(|pair| self.outputs[pair[0]].1 == self.outputs[pair[1]].1) {
                    return Ok(named.first().copied());
                }
                scope::find(&self.columns, None, name, expr.place)
            }
            _ => Ok(None),
        }
    }
}

/// Replaces each part that equals a key by the key's register.
fn read_keys(expr: &mut Expr, keys: &[(Register, Expr)]) {
    match keys.iter().find(|(_, key)| key == expr) {
        Some((register, _)) => *expr = Expr::Register(*register),
        None => expr.children_mut().iter_mut().for_each(|child| read_keys(child, keys)),
    }
}

/// Sorts the result of anything but a `SELECT`.
fn sorted(Bound { node, columns }: Bound, order: &[OrderItem]) -> Result<Bound> {
    if order.is_empty() {
        return Ok(Bound { node, columns });
    }
    let projection = Projection {
        outputs: columns.iter().map(|it| (it.register, Expr::Register(it.register))).collect(),
        columns,
    };
    let key = |item: &OrderItem| match projection.named_by(&item.expr)? {
        Some(at) => Ok((projection.columns[at].register, direction(item))),
        None => Err(SqlState::InvalidColumnReference
            .error("here ORDER BY takes only the names and positions of columns")
            .at(item.expr.place)),
    };
    Ok(Bound {
        node: Operator::Sort(order.iter().map(key).collect::<Result<_>>()?).over([node]),
        columns: projection.columns,
    })
}

fn direction(item: &OrderItem) -> Direction {
    Direction { is_descending: item.is_descending, has_nulls_first: item.has_nulls_first }
}

fn registers(columns: &[ScopeColumn]) -> Vec<Register> {
    columns.iter().map(|column| column.register).collect()
}

fn check_width(columns: usize, place: Place) -> Result<()> {
    if columns > COLUMNS_MAX {
        return Err(SqlState::ProgramLimitExceeded
            .error(format_args!("a query has at most {COLUMNS_MAX} columns"))
            .at(place));
    }
    Ok(())
}

fn default_name(expr: &ast::Expr) -> String {
    match &expr.kind {
        ExprKind::Column { name, .. } | ExprKind::Call { name, .. } => name.clone(),
        ExprKind::Operator(Function::Cast(_), operand) => default_name(&operand[0]),
        ExprKind::Operator(Function::Extract(_), _) => "extract".to_owned(),
        _ => "?column?".to_owned(),
    }
}
