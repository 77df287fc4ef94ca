//! The parameters of a statement, and the inference of their types.

use super::Binder;
use super::tree::{Expr, Node};
use super::typing::Typed;
use crate::error::{Result, SqlState};
use crate::limits::PARAMETERS_MAX;
use crate::value::{Function, Type, Value};

pub(crate) enum Parameters<'a> {
    /// `types` has those from an earlier description, if there was one. They decide the type of `NULL`.
    Values { values: &'a [Value], types: &'a [Option<Type>] },
    /// The statement is only described. The list grows to its highest parameter, and `None` is a type to infer.
    Types(Vec<Option<Type>>),
}

impl<'a> Parameters<'a> {
    pub(crate) fn untyped(values: &'a [Value]) -> Self {
        Self::Values { values, types: &[] }
    }
}

impl Binder<'_> {
    pub(super) fn parameter(&mut self, number: usize) -> Result<Typed> {
        let missing = || SqlState::UndefinedParameter.error("this parameter has no value");
        let at = number.checked_sub(1).filter(|at| *at < PARAMETERS_MAX).ok_or_else(missing)?;
        match &mut self.parameters {
            Parameters::Values { values, types } => {
                let value = values.get(at).ok_or_else(missing)?;
                value.check_range()?;
                let of = value.type_of().or(types.get(at).copied().flatten());
                Ok(Typed { expr: Expr::Constant(value.clone()), of: of.filter(|of| *of != Type::Text) })
            }
            Parameters::Types(types) => {
                types.resize(types.len().max(number), None);
                // A text takes any type, as it will once it has a value.
                Ok(Typed { expr: Expr::Parameter(at), of: types[at].filter(|of| *of != Type::Text) })
            }
        }
    }

    /// Gives each open parameter the type of its first cast in a plan.
    pub(crate) fn parameter_types(self, node: &mut Node) -> Vec<Option<Type>> {
        let Parameters::Types(mut types) = self.parameters else { return Vec::new() };
        infer_in_node(node, &mut types);
        types
    }
}

fn infer_in_node(node: &mut Node, types: &mut [Option<Type>]) {
    node.inputs.iter_mut().for_each(|input| infer_in_node(input, types));
    node.operator.expressions_mut().into_iter().for_each(|expr| infer(expr, types));
}

fn infer(expr: &mut Expr, types: &mut [Option<Type>]) {
    match expr {
        Expr::Call(Function::Cast(to) | Function::Assign(to), arguments, _) => {
            if let [Expr::Parameter(at)] = arguments[..] {
                types[at].get_or_insert(to.base);
            }
        }
        Expr::Subquery(subquery) => infer_in_node(&mut subquery.node, types),
        _ => {}
    }
    expr.children_mut().iter_mut().for_each(|child| infer(child, types));
}
