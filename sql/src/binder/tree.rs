//! The plan: a tree of operators on rows. The binder makes it, and the planner improves it.
//!
//! Every column in a statement has a register of its own, at every level of nesting. An operator *produces a row* by
//! setting its registers. So a subquery reads outer columns like any others, and moving an operator renumbers nothing.

use std::collections::BTreeSet;
use std::rc::Rc;

use transaction::Order;

use crate::error::Place;
use crate::parser::ast::SetOperator;
use crate::store::keys::Direction;
use crate::store::{ColumnTest, KeyRange, Table};
use crate::value::{AggregateFunction, Function, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Register(pub(crate) usize);

pub(crate) type Registers = BTreeSet<Register>;

#[derive(Clone, PartialEq)]
pub(crate) enum Expr {
    Constant(Value),
    /// The index of a parameter, in a plan that is only described.
    Parameter(usize),
    Register(Register),
    Call(Function, Vec<Expr>, Place),
    Subquery(Box<Subquery>),
}

#[derive(Clone)]
pub(crate) struct Subquery {
    pub(crate) kind: SubqueryKind,
    pub(crate) node: Node,
    /// The first column of its rows.
    pub(crate) column: Register,
    pub(crate) place: Place,
}

/// Two subqueries have different registers, so they never count as the same expression.
impl PartialEq for Subquery {
    fn eq(&self, _: &Self) -> bool {
        false
    }
}

#[derive(Clone)]
pub(crate) enum SubqueryKind {
    Scalar,
    Exists,
    In(Expr),
}

#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) operator: Operator,
    pub(crate) inputs: Vec<Node>,
}

#[derive(Clone)]
pub(crate) enum Operator {
    Values {
        columns: Vec<Register>,
        rows: Vec<Vec<Expr>>,
    },
    Scan(Box<Scan>),
    /// Keeps the rows for which all conditions are true.
    Filter(Vec<Expr>),
    Project(Vec<(Register, Expr)>),
    Join(Join),
    Aggregate {
        keys: Vec<(Register, Expr)>,
        aggregates: Vec<Aggregate>,
    },
    Distinct(Vec<Register>),
    Sort(Vec<(Register, Direction)>),
    /// `NULL` means no limit, or no offset.
    Limit {
        limit: Box<Expr>,
        offset: Box<Expr>,
        place: Place,
    },
    /// A set operation that keeps duplicates. Both inputs set the same columns.
    Set {
        operator: SetOperator,
        columns: Vec<Register>,
    },
    Write(Box<Write>),
}

#[derive(Clone)]
pub(crate) struct Scan {
    pub(crate) table: Rc<Table>,
    /// One for each column of the table.
    pub(crate) columns: Vec<Register>,
    pub(crate) index: usize,
    pub(crate) range: KeyRange<Expr>,
    pub(crate) tests: Vec<ColumnTest>,
    pub(crate) order: Order,
}

#[derive(Clone)]
pub(crate) struct Join {
    /// Whether a left row without a match is kept, with `NULL` on the right.
    pub(crate) is_outer: bool,
    /// With keys, the right input runs once and is sorted by them. Each pair has a left and a right expression. Without,
    /// it runs for each left row, and may use that row's registers.
    pub(crate) keys: Option<Vec<(Expr, Expr)>>,
    pub(crate) conditions: Vec<Expr>,
}

#[derive(Clone)]
pub(crate) struct Aggregate {
    pub(crate) function: AggregateFunction,
    pub(crate) is_distinct: bool,
    pub(crate) argument: Expr,
    pub(crate) result: Register,
    pub(crate) place: Place,
}

/// Deletes the old rows, and then inserts the new ones. `INSERT` has no old columns, and `DELETE` no new ones.
#[derive(Clone)]
pub(crate) struct Write {
    pub(crate) table: Rc<Table>,
    pub(crate) old: Vec<Register>,
    pub(crate) new: Vec<Register>,
    pub(crate) on_conflict: Option<OnConflict>,
    /// For each of the table's checks, whether the new row breaks it. These read only the new columns.
    pub(crate) breaches: Vec<Expr>,
    pub(crate) place: Place,
}

impl Write {
    pub(super) fn new(table: Rc<Table>, place: Place) -> Self {
        Self { table, old: Vec::new(), new: Vec::new(), on_conflict: None, breaches: Vec::new(), place }
    }
}

/// If one of these indexes has the new row's values, the stored row is updated instead, or left alone.
#[derive(Clone)]
pub(crate) struct OnConflict {
    pub(crate) indexes: Vec<usize>,
    pub(crate) stored: Vec<Register>,
    /// The stored row stays unless this is true.
    pub(crate) condition: Expr,
    pub(crate) updated: Vec<Expr>,
    /// Whether the statement fails if it has written the stored row itself. `DO UPDATE` does.
    pub(crate) refuses_own_rows: bool,
}

/// Lists the expressions of an operator, by shared or by unique reference.
macro_rules! expressions {
    ($operator:expr, $iter:ident, $range:expr $(, $mutable:tt)?) => {
        match $operator {
            Operator::Values { rows, .. } => rows.$iter().flatten().collect(),
            Operator::Scan(scan) => $range(scan),
            Operator::Filter(conditions) => conditions.$iter().collect(),
            Operator::Project(outputs) => outputs.$iter().map(|(_, expr)| expr).collect(),
            Operator::Join(Join { keys, conditions, .. }) => keys.$iter().flatten().flat_map(|(left, right)| [left, right]).chain(conditions).collect(),
            Operator::Aggregate { keys, aggregates } => keys.$iter().map(|(_, key)| key).chain(aggregates.$iter().map(|it| &$($mutable)? it.argument)).collect(),
            Operator::Limit { limit, offset, .. } => vec![limit, offset],
            Operator::Write(write) => write.on_conflict.$iter().flat_map(|OnConflict { condition, updated, .. }| updated.$iter().chain([condition])).collect(),
            Operator::Distinct(_) | Operator::Sort(_) | Operator::Set { .. } => Vec::new(),
        }
    };
}

impl Operator {
    pub(crate) fn over<const N: usize>(self, inputs: [Node; N]) -> Node {
        Node { operator: self, inputs: inputs.into() }
    }

    pub(crate) fn expressions<'a>(&'a self) -> Vec<&'a Expr> {
        expressions!(self, iter, |scan: &'a Scan| scan.range.items())
    }

    /// The expressions that may hold subqueries. The range of a scan holds none.
    pub(crate) fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        expressions!(self, iter_mut, |_| Vec::new(), mut)
    }

    /// The registers that the operator sets.
    fn defined(&self) -> Vec<Register> {
        match self {
            Self::Values { columns, .. } | Self::Set { columns, .. } => columns.clone(),
            Self::Scan(scan) => scan.columns.clone(),
            Self::Project(outputs) => outputs.iter().map(|(register, _)| *register).collect(),
            Self::Aggregate { keys, aggregates } => {
                keys.iter().map(|(key, _)| *key).chain(aggregates.iter().map(|it| it.result)).collect()
            }
            Self::Filter(_)
            | Self::Join(_)
            | Self::Distinct(_)
            | Self::Sort(_)
            | Self::Limit { .. }
            | Self::Write(_) => Vec::new(),
        }
    }
}

/// The registers that a part of a plan reads, and those that it sets.
#[derive(Default)]
pub(crate) struct Usage {
    pub(crate) read: Registers,
    defined: Registers,
}

impl Usage {
    pub(crate) fn add_node(&mut self, node: &Node) {
        self.defined.extend(node.operator.defined());
        match &node.operator {
            Operator::Distinct(columns) | Operator::Set { columns, .. } => self.read.extend(columns),
            Operator::Sort(keys) => self.read.extend(keys.iter().map(|(key, _)| key)),
            Operator::Write(write) => self.read.extend(write.old.iter().chain(&write.new)),
            _ => {}
        }
        node.operator.expressions().into_iter().for_each(|expr| self.add_expr(expr));
        node.inputs.iter().for_each(|input| self.add_node(input));
    }

    fn add_expr(&mut self, expr: &Expr) {
        match expr {
            Expr::Constant(_) | Expr::Parameter(_) => {}
            Expr::Register(register) => drop(self.read.insert(*register)),
            Expr::Call(_, arguments, _) => arguments.iter().for_each(|argument| self.add_expr(argument)),
            Expr::Subquery(subquery) => {
                self.read.insert(subquery.column);
                self.add_node(&subquery.node);
                if let SubqueryKind::In(operand) = &subquery.kind {
                    self.add_expr(operand);
                }
            }
        }
    }

    fn free(add: impl FnOnce(&mut Self)) -> Registers {
        let mut usage = Self::default();
        add(&mut usage);
        &usage.read - &usage.defined
    }
}

impl Node {
    /// The registers that make up a row of this node.
    pub(crate) fn outputs(&self) -> Vec<Register> {
        match self.operator {
            Operator::Filter(_)
            | Operator::Join(_)
            | Operator::Distinct(_)
            | Operator::Sort(_)
            | Operator::Limit { .. }
            | Operator::Write(_) => self.inputs.iter().flat_map(Self::outputs).collect(),
            _ => self.operator.defined(),
        }
    }

    /// The registers that the node reads from outside.
    pub(crate) fn free_registers(&self) -> Registers {
        Usage::free(|usage| usage.add_node(self))
    }

    pub(crate) fn filtered(self, conditions: Vec<Expr>) -> Self {
        if conditions.is_empty() { self } else { Operator::Filter(conditions).over([self]) }
    }
}

impl Expr {
    /// The registers that the expression reads from outside.
    pub(crate) fn free_registers(&self) -> Registers {
        Usage::free(|usage| usage.add_expr(self))
    }

    /// The expressions right below this one, but not those within a subquery's plan.
    pub(crate) fn children_mut(&mut self) -> &mut [Self] {
        match self {
            Self::Call(_, arguments, _) => arguments,
            Self::Subquery(subquery) => match &mut subquery.kind {
                SubqueryKind::In(operand) => std::slice::from_mut(operand),
                SubqueryKind::Scalar | SubqueryKind::Exists => &mut [],
            },
            Self::Constant(_) | Self::Parameter(_) | Self::Register(_) => &mut [],
        }
    }

    pub(crate) fn has_subquery(&self) -> bool {
        match self {
            Self::Call(_, arguments, _) => arguments.iter().any(Self::has_subquery),
            other => matches!(other, Self::Subquery(_)),
        }
    }

    /// The operands of `AND`, at any depth.
    pub(crate) fn conjuncts(self) -> Vec<Self> {
        match self {
            Self::Call(Function::And, arguments, _) => {
                arguments.into_iter().flat_map(Self::conjuncts).collect()
            }
            other => vec![other],
        }
    }
}
