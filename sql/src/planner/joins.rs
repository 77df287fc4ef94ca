//! The order and the method of joins.
//!
//! Inner joins are taken apart, and rebuilt greedily: the next input is always the one that should add the fewest rows.
//! It is looked up in an index if the join's conditions give one a longer key. Otherwise it is read once, and hashed.

use super::{Planner, access};
use crate::binder::tree::{Expr, Join, Node, Operator, Registers};
use crate::value::{Comparison, Function};

/// The guess for the rows of any input.
const ROWS: f64 = 1000.0;

struct Condition {
    expr: Expr,
    /// The registers that it reads from the join's inputs.
    reads: Registers,
}

struct Input {
    node: Node,
    outputs: Registers,
}

impl Input {
    fn new(node: Node) -> Self {
        Self { outputs: node.outputs().into_iter().collect(), node }
    }
}

fn conditions_on(exprs: Vec<Expr>, outputs: &Registers) -> Vec<Condition> {
    let condition = |expr: Expr| Condition {
        reads: expr.free_registers().into_iter().filter(|it| outputs.contains(it)).collect(),
        expr,
    };
    exprs.into_iter().map(condition).collect()
}

/// Removes the conditions that read only these registers.
fn take_within(conditions: &mut Vec<Condition>, registers: &Registers) -> Vec<Condition> {
    conditions.extract_if(.., |condition| condition.reads.is_subset(registers)).collect()
}

fn exprs(conditions: Vec<Condition>) -> Vec<Expr> {
    conditions.into_iter().map(|condition| condition.expr).collect()
}

/// Lists the inputs of nested inner joins, and the conditions among them.
fn flatten(Node { operator, inputs }: Node, flat: &mut Vec<Input>, conditions: &mut Vec<Expr>) {
    match operator {
        Operator::Join(join) if !join.is_outer => {
            inputs.into_iter().for_each(|input| flatten(input, flat, conditions));
            conditions.extend(join.conditions);
        }
        _ => flat.push(Input::new(Node { operator, inputs })),
    }
}

impl Planner {
    pub(super) fn place_join(self, mut node: Node, above: Vec<Expr>) -> Node {
        let outputs = Registers::from_iter(node.outputs());
        if let Operator::Join(Join { is_outer: true, conditions: on, .. }) = node.operator {
            let (right, left) = (Input::new(node.inputs.remove(1)), Input::new(node.inputs.remove(0)));
            // A condition above must see the rows without a match, unless it reads only their left side.
            let mut above = conditions_on(above, &outputs);
            let left = self.place(left.node, exprs(take_within(&mut above, &left.outputs)));
            return self.join(left, right, conditions_on(on, &outputs), true).filtered(exprs(above));
        }
        let (mut inputs, mut conditions) = (Vec::new(), Vec::new());
        flatten(node, &mut inputs, &mut conditions);
        conditions.extend(above);
        let (mut conditions, mut known, mut joined) =
            (conditions_on(conditions, &outputs), Registers::new(), None);
        while !inputs.is_empty() {
            let guesses = inputs.iter().map(|input| guess_rows(input, &known, &conditions)).enumerate();
            let (best, _) = guesses.min_by(|(_, a), (_, b)| a.total_cmp(b)).expect("an input is left");
            let input = inputs.remove(best);
            known.extend(&input.outputs);
            let ready = take_within(&mut conditions, &known);
            joined = Some(match joined {
                None => self.place(input.node, exprs(ready)),
                Some(left) => self.join(left, input, ready, false),
            });
        }
        joined.expect("a join has inputs")
    }

    fn join(self, left: Node, right: Input, mut conditions: Vec<Condition>, is_outer: bool) -> Node {
        let own = exprs(take_within(&mut conditions, &right.outputs));
        let mut shared = exprs(conditions);
        if let Operator::Scan(scan) = &right.node.operator
            && self.uses_indexes
            && access::choose(scan, own.iter().chain(&shared)).range.prefix.len()
                > access::choose(scan, own.iter()).range.prefix.len()
        {
            let right = self.place(right.node, own.into_iter().chain(shared).collect());
            return Operator::Join(Join { is_outer, keys: None, conditions: Vec::new() }).over([left, right]);
        }
        let (left_outputs, mut keys) = (Registers::from_iter(left.outputs()), Vec::new());
        shared.retain(|condition| {
            key_pair(condition, &left_outputs, &right.outputs).map(|pair| keys.push(pair)).is_none()
        });
        Operator::Join(Join { is_outer, keys: Some(keys), conditions: shared })
            .over([left, self.place(right.node, own)])
    }
}

/// The two sides of an equality, if each reads only one input.
fn key_pair(condition: &Expr, left: &Registers, right: &Registers) -> Option<(Expr, Expr)> {
    let Expr::Call(Function::Compare(Comparison::Equal), sides, _) = condition else { return None };
    let orders = [(&sides[0], &sides[1]), (&sides[1], &sides[0])];
    let (a, b) = orders
        .into_iter()
        .find(|(a, b)| a.free_registers().is_disjoint(right) && b.free_registers().is_disjoint(left))?;
    Some((a.clone(), b.clone()))
}

/// The rows of an input that should match one row with the `known` registers.
fn guess_rows(input: &Input, known: &Registers, conditions: &[Condition]) -> f64 {
    let applies = |it: &&Condition| {
        !it.reads.is_disjoint(&input.outputs)
            && it.reads.iter().all(|read| input.outputs.contains(read) || known.contains(read))
    };
    let applicable = conditions.iter().filter(applies);
    let share = |condition: &Condition| match condition.expr {
        // Prefer a joined input to one that would only multiply the rows.
        Expr::Call(Function::Compare(Comparison::Equal), ..)
            if !condition.reads.is_subset(&input.outputs) =>
        {
            0.002
        }
        Expr::Call(Function::Compare(Comparison::Equal), ..) => 0.01,
        Expr::Call(Function::In, ..) => 0.05,
        _ => 0.3,
    };
    let rows = ROWS * applicable.clone().map(share).product::<f64>();
    match &input.node.operator {
        Operator::Scan(scan) if access::choose(scan, applicable.map(|it| &it.expr)).is_point => rows.min(1.0),
        _ => rows,
    }
}
