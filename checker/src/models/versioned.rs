//! A register that counts its writes, like a key in etcd or in the key/value server of MIT's course 6.5840. A write can
//! require a version, and answers include the version.

use std::fmt;

use serde_json::Value;

use super::answer::Datum;
use super::{Expected, Recorded};
use crate::spec::{Keys, Spec, Whole};

/// The value, and how often it was written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Versioned {
    version: u64,
    value: Option<Datum>,
}

/// An operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Op {
    /// The version and the value.
    Read,
    /// Sets the value.
    Write {
        /// The version that it must replace. `None` accepts any.
        version: Option<u64>,
        /// The new value.
        value: Datum,
    },
    /// Sets the value to `new` if it is `old`.
    Cas {
        /// The version that it must replace. `None` accepts any.
        version: Option<u64>,
        /// The expected value. `None` expects an unwritten register.
        old: Option<Datum>,
        /// The new value.
        new: Datum,
    },
}

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Ret {
    /// The result of a read. Either field may be unreported.
    Seen {
        /// The version; 0 before the first write.
        version: Option<u64>,
        /// The value.
        value: Option<Datum>,
    },
    /// It took effect. Holds the new version, if reported.
    Done(Option<u64>),
    /// It took no effect, because the version or the value did not match.
    Refused,
}

impl Versioned {
    /// The state after a write, if it takes effect.
    fn after(&self, op: &Op) -> Option<Self> {
        let (expected, value) = match op {
            Op::Read => return None,
            Op::Write { version, value } => (version, value),
            Op::Cas { version, old, new } if *old == self.value => (version, new),
            Op::Cas { .. } => return None,
        };
        let fits = expected.is_none_or(|expected| expected == self.version);
        fits.then(|| Self { version: self.version + 1, value: Some(value.clone()) })
    }
}

impl Spec for Versioned {
    type Op = Op;
    type Ret = Ret;
    type Key = Whole;

    fn step(&self, op: &Op, ret: Option<&Ret>) -> Option<Self> {
        let after = self.after(op);
        match ret {
            None => Some(after.unwrap_or_else(|| self.clone())),
            Some(Ret::Seen { version, value }) => {
                let fits = *op == Op::Read
                    && version.is_none_or(|version| version == self.version)
                    && (value.is_none() || *value == self.value);
                fits.then(|| self.clone())
            }
            Some(Ret::Done(version)) => {
                after.filter(|after| version.is_none_or(|version| version == after.version))
            }
            Some(Ret::Refused) => (*op != Op::Read && after.is_none()).then(|| self.clone()),
        }
    }

    fn keys(_op: &Op) -> Keys<&Whole> {
        Keys::One(&Whole)
    }

    fn is_read(op: &Op, ret: Option<&Ret>) -> bool {
        *op == Op::Read || ret == Some(&Ret::Refused)
    }
}

impl Recorded for Versioned {
    fn initial(value: &Value) -> Result<Self, Expected> {
        let (version, value) = pair(value)?;
        Ok(Self { version: version.unwrap_or(u64::from(value.is_some())), value })
    }

    fn op(f: &str, _key: &Value, value: &Value) -> Result<Op, Expected> {
        match f {
            "read" | "get" => Ok(Op::Read),
            "write" | "put" => {
                let (version, value) = if value.is_array() { versioned(value)? } else { (None, value) };
                Ok(Op::Write { version, value: Datum::read(value)? })
            }
            "cas" => {
                let (version, change) = match versioned(value) {
                    Ok((version, change)) if change.is_array() => (version, change),
                    _ => (None, value),
                };
                match change.as_array().map(Vec::as_slice) {
                    Some([old, new]) => Ok(Op::Cas { version, old: maybe(old)?, new: Datum::read(new)? }),
                    _ => Err(Expected::instead("[version, [old, new]]", value)),
                }
            }
            _ => Err(Expected::operation("read, write, cas", f)),
        }
    }

    fn ret(op: &Op, value: &Value) -> Result<Ret, Expected> {
        Ok(match (op, value) {
            (Op::Read, value) => match pair(value)? {
                (None, None) => Ret::Seen { version: Some(0), value: None },
                (version, value) => Ret::Seen { version, value },
            },
            (_, Value::Bool(false)) => Ret::Refused,
            (_, Value::Number(_)) => Ret::Done(version(value)?),
            (_, Value::Array(_)) => Ret::Done(versioned(value)?.0),
            _ => Ret::Done(None),
        })
    }
}

/// `[version, anything]`; the version may be null.
fn versioned(value: &Value) -> Result<(Option<u64>, &Value), Expected> {
    match value.as_array().map(Vec::as_slice) {
        Some([first, second]) => Ok((version(first)?, second)),
        _ => Err(Expected::instead("[version, value]", value)),
    }
}

fn version(value: &Value) -> Result<Option<u64>, Expected> {
    if value.is_null() {
        return Ok(None);
    }
    value.as_u64().map(Some).ok_or_else(|| Expected::instead("a version, a whole number from 0", value))
}

/// Parses `[version, value]`. Either element or the whole pair may be null.
fn pair(value: &Value) -> Result<(Option<u64>, Option<Datum>), Expected> {
    if value.is_null() {
        return Ok((None, None));
    }
    let (version, value) = versioned(value)?;
    Ok((version, maybe(value)?))
}

fn maybe(value: &Value) -> Result<Option<Datum>, Expected> {
    if value.is_null() { Ok(None) } else { Datum::read(value).map(Some) }
}

/// Displays an optional value.
struct DisplayOption<'m, T>(&'m Option<T>);

impl<T: fmt::Display> fmt::Display for DisplayOption<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(something) => something.fmt(f),
            None => f.write_str("nothing"),
        }
    }
}

impl fmt::Display for Versioned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in version {}", DisplayOption(&self.value), self.version)
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = match self {
            Self::Read => return f.write_str("read"),
            Self::Write { version, value } => {
                write!(f, "write({value}")?;
                version
            }
            Self::Cas { version, old, new } => {
                write!(f, "cas({}, {new}", DisplayOption(old))?;
                version
            }
        };
        match version {
            Some(version) => write!(f, ", version {version})"),
            None => f.write_str(")"),
        }
    }
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Seen { version: Some(0), .. } => f.write_str("nothing"),
            Self::Seen { version: Some(version), value: None } => write!(f, "version {version}"),
            Self::Seen { version: Some(version), value } => {
                write!(f, "{} in version {version}", DisplayOption(value))
            }
            Self::Seen { version: None, value } => DisplayOption(value).fmt(f),
            Self::Done(Some(version)) => write!(f, "version {version}"),
            Self::Done(None) => f.write_str("done"),
            Self::Refused => f.write_str("refused"),
        }
    }
}
