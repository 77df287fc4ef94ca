//! A register of any JSON values, as in Knossos. Writing null empties it.
//!
//! A history of integers alone is judged as a [`Register`], whose states are plain data.

use std::fmt;
use std::rc::Rc;

use serde_json::Value;

use super::erased::ErasedState;
use super::reader::RecordParser;
use super::register::Register;
use super::{Expected, Recorded, reader};
use crate::formats::{Kind, Record, Recording};
use crate::spec::{Content, DeterministicModel, Keys, RegisterOp, Spec, Whole};

/// The first byte of a content that is JSON. It never occurs in UTF-8, so `true` and `"true"` differ.
pub(super) const JSON_TAG: u8 = 0xff;

/// The parser for a recorded register, by its values.
pub(super) fn parser(recording: &Recording) -> RecordParser<ErasedState> {
    let is_of_integers = |Record { kind, f, key, value, .. }: &Record| match kind {
        Kind::Invoke => Register::op(f, key, value).is_ok(),
        Kind::Ok => f != "read" || value.is_null() || value.is_i64(),
        Kind::Fail | Kind::Info => true,
    };
    if Register::initial(&recording.initial).is_ok() && recording.records().iter().all(is_of_integers) {
        reader::<Register>(recording)
    } else {
        reader::<AnyRegister>(recording)
    }
}

/// A value, which is also the state of a register that holds it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum AnyRegister {
    Null,
    Integer(i64),
    Text(Rc<str>),
    /// [`JSON_TAG`] and the JSON of any other value. The keys of its objects are sorted.
    Json(Rc<[u8]>),
}

#[derive(PartialEq, Eq, Hash)]
enum Op {
    Read,
    Write(AnyRegister),
    Cas { old: AnyRegister, new: AnyRegister },
}

#[derive(PartialEq, Eq)]
enum Ret {
    Value(AnyRegister),
    Done,
    Swapped(bool),
}

impl AnyRegister {
    fn of(value: &Value) -> Self {
        match (value, value.as_i64()) {
            (_, Some(number)) => Self::Integer(number),
            (Value::Null, _) => Self::Null,
            (Value::String(text), _) => Self::Text(text.as_str().into()),
            _ => Self::Json([&[JSON_TAG], value.to_string().as_bytes()].concat().into()),
        }
    }

    fn as_content(&self) -> Content<'_> {
        match self {
            Self::Null => Content::Nothing,
            Self::Integer(number) => Content::Number(*number),
            Self::Text(text) => Content::Bytes(text.as_bytes()),
            Self::Json(bytes) => Content::Bytes(bytes),
        }
    }
}

impl DeterministicModel for AnyRegister {
    fn invoke(&mut self, op: &Op) -> Ret {
        match op {
            Op::Read => Ret::Value(self.clone()),
            Op::Write(value) => {
                self.clone_from(value);
                Ret::Done
            }
            Op::Cas { old, new } => {
                let swaps = self == old;
                if swaps {
                    self.clone_from(new);
                }
                Ret::Swapped(swaps)
            }
        }
    }
}

impl Spec for AnyRegister {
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
        match (op, ret) {
            (Op::Read, Some(Ret::Value(value))) => Some(RegisterOp::Read(value.as_content())),
            (Op::Write(value), None | Some(Ret::Done)) => Some(RegisterOp::Write(value.as_content())),
            (Op::Cas { old, new }, None | Some(Ret::Swapped(true))) => {
                Some(RegisterOp::Swap { old: old.as_content(), new: new.as_content() })
            }
            (Op::Cas { old, .. }, Some(Ret::Swapped(false))) => {
                Some(RegisterOp::Refused { old: old.as_content() })
            }
            _ => None,
        }
    }

    fn register(&self, _key: &Whole) -> Option<Content<'_>> {
        Some(self.as_content())
    }
}

impl Recorded for AnyRegister {
    fn initial(value: &Value) -> Result<Self, Expected> {
        Ok(Self::of(value))
    }

    fn op(f: &str, _key: &Value, value: &Value) -> Result<Op, Expected> {
        match (f, value.as_array().map(Vec::as_slice)) {
            ("read", _) => Ok(Op::Read),
            ("write", _) => Ok(Op::Write(Self::of(value))),
            ("cas", Some([old, new])) => Ok(Op::Cas { old: Self::of(old), new: Self::of(new) }),
            ("cas", _) => Err(Expected::instead("[old, new], two values", value)),
            _ => Err(Expected::operation("read, write, cas", f)),
        }
    }

    fn ret(op: &Op, value: &Value) -> Result<Ret, Expected> {
        Ok(match op {
            Op::Read => Ret::Value(Self::of(value)),
            Op::Write(_) => Ret::Done,
            Op::Cas { .. } => Ret::Swapped(value.as_bool().unwrap_or(true)),
        })
    }
}

impl fmt::Display for AnyRegister {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("nothing"),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Text(text) => write!(f, "\"{}\"", text.escape_debug()),
            Self::Json(bytes) => f.write_str(&String::from_utf8_lossy(&bytes[1..])),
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
            Self::Value(value) => value.fmt(f),
            Self::Done => f.write_str("done"),
            Self::Swapped(true) => f.write_str("swapped"),
            Self::Swapped(false) => f.write_str("not swapped"),
        }
    }
}
