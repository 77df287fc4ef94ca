//! The code of expressions.

use super::assembler::{Assembler, Label};
use super::program::Op;
use crate::binder::tree::{Expr, Register, Subquery, SubqueryKind};
use crate::error::SqlState;
use crate::value::{Comparison, Function, Value};

const TRUE: Value = Value::Boolean(true);

impl Assembler {
    /// Returns the register that holds the value. It may be a column's or a constant's, so the caller must not write it.
    pub(super) fn value(&mut self, expr: &Expr) -> Register {
        match expr {
            Expr::Constant(value) => self.constant(value.clone()),
            Expr::Parameter(_) => panic!("a plan that is only described must not be compiled"),
            Expr::Register(register) => *register,
            Expr::Subquery(subquery) => self.subquery(subquery),
            Expr::Call(function, arguments, place) => {
                let into = self.register();
                match function {
                    Function::And => self.connective(arguments, true, into),
                    Function::Or => self.connective(arguments, false, into),
                    Function::Coalesce => self.coalesce(arguments, into),
                    Function::Case => self.case(arguments, into),
                    _ => {
                        let arguments = self.values(arguments);
                        self.add_at(Op::Call { function: *function, arguments, into }, *place);
                    }
                }
                into
            }
        }
    }

    pub(super) fn values<'a>(&mut self, exprs: impl IntoIterator<Item = &'a Expr>) -> Vec<Register> {
        exprs.into_iter().map(|expr| self.value(expr)).collect()
    }

    pub(super) fn assign(&mut self, expr: &Expr, into: Register) {
        let from = self.value(expr);
        self.copy(from, into);
    }

    /// Falls through if the condition is true, and jumps if it is false or unknown.
    pub(super) fn require(&mut self, condition: &Expr, otherwise: Label) {
        match condition {
            Expr::Call(Function::And, arguments, _) => {
                arguments.iter().for_each(|it| self.require(it, otherwise))
            }
            Expr::Call(Function::Or, arguments, _) => self.block(|code, holds| {
                for argument in arguments {
                    code.block(|code, next| {
                        code.require(argument, next);
                        code.jump(Op::Jump, holds);
                    });
                }
                code.jump(Op::Jump, otherwise);
            }),
            Expr::Call(Function::Compare(comparison), sides, _) => {
                let (left, right) = (self.value(&sides[0]), self.value(&sides[1]));
                self.jump(Op::Require(*comparison, left, right), otherwise);
            }
            _ => {
                let truth = self.value(condition);
                self.jump(Op::JumpUnless(truth, TRUE), otherwise);
            }
        }
    }

    /// `AND` or `OR`. An operand with the `neutral` truth changes nothing, and one with the other decides.
    fn connective(&mut self, operands: &[Expr], neutral: bool, into: Register) {
        self.set(into, Value::Boolean(neutral));
        self.block(|code, end| {
            for operand in operands {
                let truth = code.value(operand);
                code.block(|code, next| {
                    code.jump(Op::JumpIf(truth, Value::Boolean(neutral)), next);
                    code.copy(truth, into);
                    code.jump(Op::JumpUnless(truth, Value::Null), end);
                });
            }
        });
    }

    fn coalesce(&mut self, arguments: &[Expr], into: Register) {
        self.block(|code, end| {
            for argument in arguments {
                code.assign(argument, into);
                code.jump(Op::JumpUnless(into, Value::Null), end);
            }
        });
    }

    fn case(&mut self, arguments: &[Expr], into: Register) {
        let [operand, arms @ .., otherwise] = arguments else {
            panic!("CASE must have an operand and an ELSE")
        };
        let operand = (*operand != Expr::Constant(TRUE)).then(|| self.value(operand));
        self.block(|code, end| {
            for [when, then] in arms.as_chunks().0 {
                code.block(|code, next| {
                    match operand {
                        Some(operand) => {
                            let when = code.value(when);
                            code.jump(Op::Require(Comparison::Equal, operand, when), next);
                        }
                        None => code.require(when, next),
                    }
                    code.assign(then, into);
                    code.jump(Op::Jump, end);
                });
            }
            code.assign(otherwise, into);
        });
    }

    fn subquery(&mut self, Subquery { kind, node, column, place }: &Subquery) -> Register {
        // A subquery that reads no outer column has the same rows each time.
        let (into, is_constant) = (self.register(), node.free_registers().is_empty());
        match kind {
            SubqueryKind::Exists => self.once_if(is_constant, |code| {
                code.set(into, Value::Boolean(false));
                code.block(|code, end| {
                    code.rows(node, &mut |code| {
                        code.set(into, TRUE);
                        code.jump(Op::Jump, end);
                    });
                });
            }),
            SubqueryKind::Scalar => self.once_if(is_constant, |code| {
                let has_row = code.register();
                code.set(into, Value::Null);
                code.set(has_row, Value::Null);
                code.rows(node, &mut |code| {
                    code.block(|code, first| {
                        code.jump(Op::JumpUnless(has_row, TRUE), first);
                        let error =
                            SqlState::CardinalityViolation.error("this subquery has more than one row");
                        code.add_at(Op::Fail(error), *place);
                    });
                    code.set(has_row, TRUE);
                    code.copy(*column, into);
                });
            }),
            SubqueryKind::In(operand) => {
                let bag = self.slot();
                self.once_if(is_constant, |code| code.tally(node, bag, &[*column]));
                let value = self.value(operand);
                self.add(Op::Member { bag, value, into });
            }
        }
        into
    }
}
