//! A register: one value that is read, written, and compared and set.

use std::fmt;

use serde_json::Value;

use super::counter::number;
use super::{Expected, Recorded, register_helpers, register_reason};
use crate::parts::Part;
use crate::spec::{Content, DeterministicModel, Helpers, Keys, Reason, RegisterOp, Spec, Whole};

/// The value; `None` before the first write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Register(pub Option<i64>);

/// An operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// The value.
    Read,
    /// Sets the value.
    Write(i64),
    /// Sets the value to `new` if it is `old`.
    Cas {
        /// The expected value.
        old: i64,
        /// The new value.
        new: i64,
    },
}

/// The answer to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Ret {
    /// The value.
    Value(Option<i64>),
    /// The write took effect.
    Done,
    /// Whether the compare-and-set took place.
    Swapped(bool),
}

impl DeterministicModel for Register {
    fn invoke(&mut self, op: &Op) -> Ret {
        match *op {
            Op::Read => Ret::Value(self.0),
            Op::Write(value) => {
                self.0 = Some(value);
                Ret::Done
            }
            Op::Cas { old, new } => {
                let swaps = self.0 == Some(old);
                if swaps {
                    self.0 = Some(new);
                }
                Ret::Swapped(swaps)
            }
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Write(value) => write!(f, "write({value})"),
            Self::Cas { old, new } => write!(f, "cas({old}, {new})"),
        }
    }
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(Some(value)) => write!(f, "{value}"),
            Self::Value(None) => f.write_str("nothing"),
            Self::Done => f.write_str("done"),
            Self::Swapped(true) => f.write_str("swapped"),
            Self::Swapped(false) => f.write_str("not swapped"),
        }
    }
}

impl Spec for Register {
    type Op = Op;
    type Ret = Ret;
    type Key = Whole;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        self.step_copy(op, ret)
    }

    fn keys(_op: &Op) -> Keys<&Whole> {
        Keys::One(&Whole)
    }

    fn is_read(op: &Op, ret: Option<&Ret>) -> bool {
        *op == Op::Read || ret == Some(&Ret::Swapped(false))
    }

    fn register_op<'a>(op: &'a Op, ret: Option<&'a Ret>) -> Option<RegisterOp<'a>> {
        match (*op, ret) {
            (Op::Read, Some(Ret::Value(value))) => Some(RegisterOp::Read(content(*value))),
            (Op::Write(value), None | Some(Ret::Done)) => Some(RegisterOp::Write(Content::Number(value))),
            (Op::Cas { old, new }, None | Some(Ret::Swapped(true))) => {
                Some(RegisterOp::Swap { old: Content::Number(old), new: Content::Number(new) })
            }
            (Op::Cas { old, .. }, Some(Ret::Swapped(false))) => {
                Some(RegisterOp::Refused { old: Content::Number(old) })
            }
            _ => None,
        }
    }

    fn register(&self, _key: &Whole) -> Option<Content<'_>> {
        Some(content(self.0))
    }

    fn reason(part: &Part<'_, Self>, initial: &Self, failing: usize) -> Option<Reason> {
        register_reason::reason(part, content(initial.0), failing)
    }

    fn helpers(part: &Part<'_, Self>, target: usize) -> Helpers {
        register_helpers::helpers(part, target)
    }
}

impl Recorded for Register {
    fn initial(value: &Value) -> Result<Self, Expected> {
        read(value).map(Self)
    }

    fn op(f: &str, _key: &Value, value: &Value) -> Result<Op, Expected> {
        match f {
            "read" => Ok(Op::Read),
            "write" => number(value).map(Op::Write),
            "cas" => {
                let pair = value.as_array().map(Vec::as_slice);
                let Some([old, new]) = pair else {
                    return Err(Expected::instead("[old, new], two whole numbers", value));
                };
                Ok(Op::Cas { old: number(old)?, new: number(new)? })
            }
            _ => Err(Expected::operation("read, write, cas", f)),
        }
    }

    fn ret(op: &Op, value: &Value) -> Result<Ret, Expected> {
        match op {
            Op::Read => read(value).map(Ret::Value),
            Op::Write(_) => Ok(Ret::Done),
            Op::Cas { .. } => Ok(Ret::Swapped(value.as_bool().unwrap_or(true))),
        }
    }

    fn content(&self) -> Option<Content<'_>> {
        self.register(&Whole)
    }
}

fn content(value: Option<i64>) -> Content<'static> {
    value.map_or(Content::Nothing, Content::Number)
}

/// A whole number, or null before the first write.
fn read(value: &Value) -> Result<Option<i64>, Expected> {
    if value.is_null() { Ok(None) } else { number(value).map(Some) }
}

impl fmt::Display for Register {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Ret::Value(self.0).fmt(f)
    }
}
