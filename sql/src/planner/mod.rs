//! Stage 3: a plan to a faster plan with the same rows. The planner follows rules, and has no statistics.
//!
//! It carries conditions down the tree as far as they stay true. Joins use them to choose an order (`joins.rs`), and
//! scans to choose an index (`access.rs`). The simplest ones go on to the regions (`push_down.rs`).
//!
//! `EXPLAIN` shows a query's plan and its bytecode. The planner does not push comparisons of `numeric` values down to
//! the store. `SET enable_indexscan = off` forces full table scans, and `SET enable_planner = off` runs a query as
//! written.

mod access;
mod explain;
mod joins;
mod push_down;

use std::collections::BTreeMap;

pub(crate) use self::explain::{explain, where_clause};
use crate::binder::tree::{Expr, Node, Operator, Register};

#[derive(Clone, Copy)]
pub(crate) struct Planner {
    /// Without this, every scan reads its whole table.
    pub(crate) uses_indexes: bool,
}

impl Planner {
    pub(crate) fn plan(self, mut node: Node) -> Node {
        self.plan_subqueries(&mut node);
        self.place(node, Vec::new())
    }

    fn plan_subqueries(self, node: &mut Node) {
        node.operator.expressions_mut().into_iter().for_each(|expr| self.plan_expression(expr));
        node.inputs.iter_mut().for_each(|input| self.plan_subqueries(input));
    }

    fn plan_expression(self, expr: &mut Expr) {
        expr.children_mut().iter_mut().for_each(|child| self.plan_expression(child));
        if let Expr::Subquery(subquery) = expr {
            let node = std::mem::replace(&mut subquery.node, Operator::Filter(Vec::new()).over([]));
            subquery.node = self.plan(node);
        }
    }

    /// A plan for the rows of `node` that meet the conditions.
    ///
    /// A condition may read registers from outside the node. The caller has made sure that they are set by then.
    fn place(self, Node { operator, mut inputs }: Node, mut conditions: Vec<Expr>) -> Node {
        let passed = match operator {
            Operator::Filter(mut own) => {
                // The inner conditions stay first: they may guard the outer ones against a division by zero.
                own.append(&mut conditions);
                return self.place(inputs.remove(0), own);
            }
            Operator::Scan(mut scan) => {
                if self.uses_indexes {
                    access::choose(&scan, conditions.iter()).apply_to(&mut scan);
                }
                // The range replaces no condition, so it only has to include every matching row.
                push_down::take_tests(&mut scan, &mut conditions);
                return Operator::Scan(scan).over([]).filtered(conditions);
            }
            Operator::Join(_) => return self.place_join(Node { operator, inputs }, conditions),
            Operator::Project(ref outputs) => through_projection(outputs, &mut conditions),
            Operator::Sort(_) | Operator::Distinct(_) => std::mem::take(&mut conditions),
            _ => Vec::new(),
        };
        let mut passed = Some(passed);
        let mut inputs = Vec::from_iter(
            inputs.into_iter().map(|input| self.place(input, passed.take().unwrap_or_default())),
        );
        if let Operator::Sort(keys) = &operator
            && self.uses_indexes
            && access::provide_order(&mut inputs[0], keys)
        {
            return inputs.remove(0);
        }
        Node { operator, inputs }.filtered(conditions)
    }
}

/// Takes the conditions that read only copied columns, and restates them for the projection's input.
fn through_projection(outputs: &[(Register, Expr)], conditions: &mut Vec<Expr>) -> Vec<Expr> {
    let sources = BTreeMap::from_iter(outputs.iter().map(|(register, expr)| (*register, expr)));
    let is_copy = |register: &Register| {
        sources.get(register).is_none_or(|expr| matches!(expr, Expr::Register(_) | Expr::Constant(_)))
    };
    let mut passed = Vec::from_iter(
        conditions.extract_if(.., |it| !it.has_subquery() && it.free_registers().iter().all(is_copy)),
    );
    passed.iter_mut().for_each(|condition| substitute(condition, &sources));
    passed
}

fn substitute(expr: &mut Expr, sources: &BTreeMap<Register, &Expr>) {
    match expr {
        Expr::Register(register) if sources.contains_key(register) => *expr = sources[register].clone(),
        _ => expr.children_mut().iter_mut().for_each(|child| substitute(child, sources)),
    }
}
