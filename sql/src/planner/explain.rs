//! The text of a plan, for `EXPLAIN`. `r3` is a register.
//!
//! The word `where` marks the comparisons that the store applies itself. In the bytecode below the plan, `s0` is a
//! cursor or other storage for rows, and `-> 6` is a jump to instruction 6.

use std::fmt::{self, Display};
use std::ops::Bound;

use transaction::Order;

use crate::binder::tree::{Expr, Node, Operator, Register, Scan, SubqueryKind};
use crate::store::keys::Direction;
use crate::store::{ColumnTest, KeyRange, Table};
use crate::text::listed;
use crate::value::{Function, Value};

/// One line for each operator. Its subqueries and its inputs follow, indented.
pub(crate) fn explain(node: &Node, depth: usize, lines: &mut Vec<String>) {
    lines.push(format!("{:indent$}{}", "", node.operator, indent = 2 * depth));
    node.operator.expressions().into_iter().for_each(|expr| explain_subqueries(expr, depth + 1, lines));
    node.inputs.iter().for_each(|input| explain(input, depth + 1, lines));
}

fn explain_subqueries(expr: &Expr, depth: usize, lines: &mut Vec<String>) {
    match expr {
        Expr::Call(_, arguments, _) => arguments.iter().for_each(|it| explain_subqueries(it, depth, lines)),
        Expr::Subquery(subquery) => {
            if let SubqueryKind::In(operand) = &subquery.kind {
                explain_subqueries(operand, depth, lines);
            }
            lines.push(format!("{:indent$}Subquery {}", "", subquery.column, indent = 2 * depth));
            explain(&subquery.node, depth + 1, lines);
        }
        Expr::Constant(_) | Expr::Parameter(_) | Expr::Register(_) => {}
    }
}

impl Display for Register {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// The words that follow a key in `ORDER BY`.
impl Display for Direction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match (self.is_descending, self.has_nulls_first) {
            (false, false) => "",
            (false, true) => " nulls first",
            (true, true) => " desc",
            (true, false) => " desc nulls last",
        })
    }
}

impl Display for Expr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Constant(
                value @ (Value::Text(_) | Value::Date(_) | Value::Timestamp(_) | Value::Timestamptz(_)),
            ) => {
                write!(f, "'{}'", value.to_string().replace('\'', "''"))
            }
            Self::Constant(Value::Boolean(truth)) => truth.fmt(f),
            Self::Constant(value) => value.fmt(f),
            Self::Parameter(at) => write!(f, "${}", at + 1),
            Self::Register(register) => register.fmt(f),
            Self::Call(
                function @ (Function::And
                | Function::Or
                | Function::Compare(_)
                | Function::Arithmetic(_)
                | Function::Concat),
                arguments,
                _,
            ) => {
                write!(
                    f,
                    "({})",
                    Vec::from_iter(arguments.iter().map(Self::to_string)).join(&format!(" {function} "))
                )
            }
            Self::Call(function, arguments, _) => write!(f, "{function}({})", listed(arguments)),
            Self::Subquery(subquery) => match &subquery.kind {
                SubqueryKind::Scalar => write!(f, "subquery({})", subquery.column),
                SubqueryKind::Exists => write!(f, "exists(subquery({}))", subquery.column),
                SubqueryKind::In(operand) => write!(f, "in({operand}, subquery({}))", subquery.column),
            },
        }
    }
}

/// The conditions on the index's columns, in their order.
impl<T: Display> Display for KeyRange<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bounds = self.bounds.iter().zip([">", "<"]).filter_map(|(bound, sign)| match bound {
            Bound::Included(value) => Some(format!("{sign}= {value}")),
            Bound::Excluded(value) => Some(format!("{sign} {value}")),
            Bound::Unbounded => None,
        });
        let choices = self.choices.iter().map(|choices| format!("in ({})", listed(choices)));
        write!(
            f,
            "[{}]",
            listed(self.prefix.iter().map(|value| format!("= {value}")).chain(choices).chain(bounds))
        )
    }
}

/// The tests that the regions apply, if there are any.
pub(crate) fn where_clause(table: &Table, tests: &[ColumnTest]) -> String {
    let words = |ColumnTest { column, comparison, constant }: &ColumnTest| {
        format!(
            "{} {} {}",
            table.columns[*column].name,
            Function::Compare(*comparison),
            Expr::Constant(constant.clone())
        )
    };
    if tests.is_empty() { String::new() } else { format!(" where {}", listed(tests.iter().map(words))) }
}

impl Display for Scan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = self.table.visible_columns().iter().zip(&self.columns);
        write!(
            f,
            "Scan {} ({})",
            self.table.name,
            listed(columns.map(|(column, register)| format!("{register} = {}", column.name)))
        )?;
        if !self.range.items().is_empty() || self.range.choices.is_some() {
            write!(f, " by {} {}", self.table.indexes[self.index].name, self.range)?;
        }
        f.write_str(&where_clause(&self.table, &self.tests))?;
        f.write_str(if self.order == Order::Descending { " backwards" } else { "" })
    }
}

impl Display for Operator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let assignments = |pairs: &[(Register, Expr)]| {
            listed(pairs.iter().map(|(register, expr)| format!("{register} = {expr}")))
        };
        match self {
            Self::Values { columns, rows } => {
                write!(f, "Values ({}) of {} rows", listed(columns), rows.len())
            }
            Self::Scan(scan) => scan.fmt(f),
            Self::Filter(conditions) => write!(f, "Filter {}", listed(conditions)),
            Self::Project(outputs) => write!(f, "Project {}", assignments(outputs)),
            Self::Join(join) => {
                f.write_str(if join.is_outer { "Left join" } else { "Join" })?;
                match &join.keys {
                    Some(keys) => write!(
                        f,
                        " by buffer [{}]",
                        listed(keys.iter().map(|(left, right)| format!("{left} = {right}")))
                    )?,
                    None => f.write_str(" by loop")?,
                }
                join.conditions.iter().try_for_each(|condition| write!(f, " on {condition}"))
            }
            Self::Aggregate { keys, aggregates } => {
                let calls = aggregates.iter().map(|it| {
                    let distinct = if it.is_distinct { "distinct " } else { "" };
                    format!("{} = {}({distinct}{})", it.result, it.function, it.argument)
                });
                write!(f, "Aggregate {} by [{}]", listed(calls), assignments(keys))
            }
            Self::Distinct(columns) => write!(f, "Distinct {}", listed(columns)),
            Self::Sort(keys) => {
                write!(f, "Sort {}", listed(keys.iter().map(|(key, direction)| format!("{key}{direction}"))))
            }
            Self::Limit { limit, offset, .. } => write!(f, "Limit {limit} offset {offset}"),
            Self::Set { operator, .. } => write!(f, "{operator:?} all"),
            Self::Write(write) if write.old.is_empty() => write!(f, "Insert {}", write.table.name),
            Self::Write(write) if write.new.is_empty() => write!(f, "Delete {}", write.table.name),
            Self::Write(write) => write!(f, "Update {}", write.table.name),
        }
    }
}
