//! Expressions, with their aggregates and subqueries.

use super::tree::{Aggregate, Expr, Operator, Subquery, SubqueryKind};
use super::typing::{self, Typed};
use super::{Binder, Bound};
use crate::error::{Place, Result, SqlState, unsupported};
use crate::parser::ast::{self, ExprKind, Name};
use crate::parser::missing;
use crate::value::{AggregateFunction, Function, Type, Value};

impl Binder<'_> {
    pub(super) fn expression(&mut self, expr: &ast::Expr) -> Result<Typed> {
        let place = expr.place;
        self.deeper(place, |binder| match &expr.kind {
            ExprKind::Literal(value) => Ok(Typed::constant(value.clone())),
            ExprKind::Parameter(number) => binder.parameter(*number).map_err(|error| error.at(place)),
            ExprKind::Column { table, name } => binder.column(table.as_deref(), name, place),
            ExprKind::Default => {
                Err(SqlState::SyntaxError.error("DEFAULT can only be the whole value of a column").at(place))
            }
            ExprKind::Operator(function, arguments) => {
                typing::call(*function, binder.arguments(*function, arguments)?, place)
            }
            ExprKind::Call { name, is_distinct, arguments } => {
                binder.call(name, *is_distinct, arguments, place)
            }
            ExprKind::Scalar(query) => binder.subquery(SubqueryKind::Scalar, query),
            ExprKind::Exists(query) => binder.subquery(SubqueryKind::Exists, query),
            ExprKind::InQuery(operand, query) => binder.in_query(operand, query, place),
        })
    }

    pub(super) fn expressions(&mut self, exprs: &[ast::Expr]) -> Result<Vec<Typed>> {
        exprs.iter().map(|expr| self.expression(expr)).collect()
    }

    /// PostgreSQL's `now()` has a zone, so a string beside it keeps its offset. Ours is a plain timestamp in UTC.
    fn arguments(&mut self, function: Function, exprs: &[ast::Expr]) -> Result<Vec<Typed>> {
        let mut arguments = self.expressions(exprs)?;
        let is_now = |expr: &ast::Expr| matches!(&expr.kind, ExprKind::Call { name, .. } if name == "now");
        if exprs.iter().any(is_now)
            && !matches!(function, Function::Concat | Function::ConcatAll | Function::Case)
        {
            for argument in arguments.iter_mut().filter(|argument| argument.of.is_none()) {
                if let Expr::Constant(string) = &argument.expr
                    && let Ok(zoned) = string.cast(Type::Timestamptz)
                {
                    *argument = Typed::constant(zoned.cast(Type::Timestamp)?);
                }
            }
        }
        Ok(arguments)
    }

    /// The conditions of a clause, which may be absent.
    pub(super) fn conditions(&mut self, clause: &str, expr: Option<&ast::Expr>) -> Result<Vec<Expr>> {
        let Some(expr) = expr else { return Ok(Vec::new()) };
        Ok(self.expression(expr)?.require(Type::Boolean, clause, expr.place)?.conjuncts())
    }

    fn call(
        &mut self,
        name: &str,
        is_distinct: bool,
        arguments: &[ast::Expr],
        place: Place,
    ) -> Result<Typed> {
        if let (Some(function), [argument]) = (typing::aggregate_function(name), arguments) {
            return self.aggregate(function, is_distinct, argument, place);
        }
        if is_distinct && !missing::FUNCTIONS.has(name) {
            return Err(SqlState::WrongObjectType
                .error("only an aggregate of one argument takes DISTINCT")
                .at(place));
        }
        let is_string = |expr: &ast::Expr| matches!(expr.kind, ExprKind::Literal(Value::Text(_)));
        let has_only_strings = arguments.len() > 1 && arguments[1..].iter().all(is_string);
        let function = typing::scalar_function(name);
        let arguments = match function {
            Some(function) => self.arguments(function, arguments)?,
            None => self.expressions(arguments)?,
        };
        // PostgreSQL takes a string there for a regular expression, even if it holds a number.
        if name == "substring"
            && (has_only_strings || arguments.get(1).is_some_and(|it| it.of == Some(Type::Text)))
        {
            return Err(unsupported("substring with a pattern").at(place));
        }
        match function {
            Some(function) => typing::call(function, arguments, place),
            None if name == "now" && arguments.is_empty() => Ok(Typed::constant(self.now.clone())),
            None if name == "now" || typing::aggregate_function(name).is_some() => {
                Err(typing::no_such_call(name, &arguments, place))
            }
            None => Err(missing::FUNCTIONS.error(&Name { text: name.to_owned(), place })),
        }
    }

    fn aggregate(
        &mut self,
        function: AggregateFunction,
        is_distinct: bool,
        argument: &ast::Expr,
        place: Place,
    ) -> Result<Typed> {
        // Taking the list also forbids an aggregate within the argument.
        let Some(mut aggregates) = self.levels.last_mut().and_then(|level| level.aggregates.take()) else {
            return Err(SqlState::GroupingError.error("an aggregate is not allowed here").at(place));
        };
        let argument = self.expression(argument)?;
        let Some([to, of]) = typing::aggregate_signature(function, argument.of) else {
            return Err(typing::no_such_call(function, &[argument], place));
        };
        let argument = argument.coerce(to, place)?;
        // The standard assigns such an aggregate to the outer query.
        let free = argument.free_registers();
        if !free.is_empty() && !self.level().columns.iter().any(|column| free.contains(&column.register)) {
            return Err(unsupported("an aggregate of an outer query's columns").at(place));
        }
        let same = aggregates
            .iter()
            .find(|it| (it.function, it.is_distinct, &it.argument) == (function, is_distinct, &argument));
        let result = same.map(|same| same.result).unwrap_or_else(|| {
            let result = self.register();
            aggregates.push(Aggregate { function, is_distinct, argument, result, place });
            result
        });
        self.level().aggregates = Some(aggregates);
        Ok(Typed { expr: Expr::Register(result), of })
    }

    fn single_column(&mut self, query: &ast::Query) -> Result<Bound> {
        let bound = self.query(query)?;
        if bound.columns.len() > 1 {
            return Err(SqlState::SyntaxError.error("this subquery must have one column").at(query.place));
        }
        Ok(bound)
    }

    fn subquery(&mut self, kind: SubqueryKind, query: &ast::Query) -> Result<Typed> {
        let is_scalar = matches!(kind, SubqueryKind::Scalar);
        let Bound { node, columns } = if is_scalar { self.single_column(query)? } else { self.query(query)? };
        let subquery = Subquery { kind, node, column: columns[0].register, place: query.place };
        Ok(Typed {
            expr: Expr::Subquery(Box::new(subquery)),
            of: if is_scalar { columns[0].of } else { Some(Type::Boolean) },
        })
    }

    fn in_query(&mut self, operand: &ast::Expr, query: &ast::Query, place: Place) -> Result<Typed> {
        let (operand, Bound { node, columns }) = (self.expression(operand)?, self.single_column(query)?);
        let (common, column) = (typing::common_type([operand.of, columns[0].of], place)?, self.register());
        let node = Operator::Project(vec![(column, columns[0].typed().coerce(common, place)?)]).over([node]);
        let subquery =
            Subquery { kind: SubqueryKind::In(operand.coerce(common, place)?), node, column, place };
        Ok(Typed { expr: Expr::Subquery(Box::new(subquery)), of: Some(Type::Boolean) })
    }
}
