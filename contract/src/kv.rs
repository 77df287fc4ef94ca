//! The operations of a key-value service, as clients invoke them and as histories record them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::bytes::Bytes;
use crate::env::WireSize;
use crate::form::same_form;

/// A client's operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Op {
    /// The value of a key.
    Get {
        /// The key.
        key: Bytes,
    },
    /// Sets a key.
    Put {
        /// The key.
        key: Bytes,
        /// Its new value.
        value: Bytes,
    },
    /// Appends bytes to a key's value. A missing key counts as empty.
    Append {
        /// The key.
        key: Bytes,
        /// The bytes to append.
        value: Bytes,
    },
    /// Removes a key.
    Delete {
        /// The key.
        key: Bytes,
    },
    /// Sets a key if its value is the expected one.
    Cas {
        /// The key.
        key: Bytes,
        /// The expected value; `None` expects a missing key.
        expected: Option<Bytes>,
        /// Its new value.
        value: Bytes,
    },
    /// Returns all pairs with `from <= key < to`.
    Scan {
        /// The first key.
        from: Bytes,
        /// The exclusive upper bound.
        to: Bytes,
    },
    /// Sets a key if it is missing, and returns its value. The first decision is final.
    Decide {
        /// The key.
        key: Bytes,
        /// The proposed value.
        value: Bytes,
    },
}

impl Op {
    /// The name of each operation.
    pub const NAMES: [&'static str; 7] = ["get", "put", "append", "cas", "delete", "scan", "decide"];

    /// Whether the operation is read-only and so needs no log entry.
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Get { .. } | Self::Scan { .. })
    }

    /// Its name in scenarios, histories and reports.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Get { .. } => "get",
            Self::Put { .. } => "put",
            Self::Append { .. } => "append",
            Self::Delete { .. } => "delete",
            Self::Cas { .. } => "cas",
            Self::Scan { .. } => "scan",
            Self::Decide { .. } => "decide",
        }
    }
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Ret {
    /// The operation took effect and returns no value.
    Done,
    /// The key's value; `None`: it is missing.
    Value(Option<Bytes>),
    /// Whether the compare-and-set succeeded.
    Swapped(bool),
    /// Keys and values in key order.
    Pairs(Vec<(Bytes, Bytes)>),
}

/// Displays a value in quotes, or `nothing`.
struct OptionalValueDisplay<'a>(&'a Option<Bytes>);

impl fmt::Display for OptionalValueDisplay<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(value) => write!(f, "\"{}\"", same_form(f, value)),
            None => f.write_str("nothing"),
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Get { key } => write!(f, "get({key})"),
            Self::Put { key, value } => write!(f, "put({key}, \"{}\")", same_form(f, value)),
            Self::Append { key, value } => write!(f, "append({key}, \"{}\")", same_form(f, value)),
            Self::Delete { key } => write!(f, "delete({key})"),
            Self::Cas { key, expected, value } => {
                let expected = same_form(f, OptionalValueDisplay(expected));
                write!(f, "cas({key}, {expected}, \"{}\")", same_form(f, value))
            }
            Self::Scan { from, to } => write!(f, "scan({from}..{to})"),
            Self::Decide { key, value } => write!(f, "decide({key}, \"{}\")", same_form(f, value)),
        }
    }
}

impl fmt::Display for Ret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Value(value) => OptionalValueDisplay(value).fmt(f),
            Self::Swapped(true) => f.write_str("swapped"),
            Self::Swapped(false) => f.write_str("not swapped"),
            Self::Pairs(pairs) => {
                f.write_str("[")?;
                for (i, (key, value)) in pairs.iter().enumerate() {
                    write!(f, "{}{key}=\"{}\"", if i > 0 { ", " } else { "" }, same_form(f, value))?;
                }
                f.write_str("]")
            }
        }
    }
}

impl WireSize for Op {
    fn wire_size(&self) -> usize {
        match self {
            Self::Get { key } | Self::Delete { key } => 1 + key.len(),
            Self::Put { key, value } | Self::Append { key, value } | Self::Decide { key, value } => {
                2 + key.len() + value.len()
            }
            Self::Cas { key, expected, value } => {
                3 + key.len() + expected.as_ref().map_or(0, |e| e.len()) + value.len()
            }
            Self::Scan { from, to } => 2 + from.len() + to.len(),
        }
    }
}

impl WireSize for Ret {
    fn wire_size(&self) -> usize {
        match self {
            Self::Done | Self::Swapped(_) => 1,
            Self::Value(value) => 1 + value.as_ref().map_or(0, |v| v.len()),
            Self::Pairs(pairs) => 1 + pairs.iter().map(|(k, v)| k.len() + v.len() + 2).sum::<usize>(),
        }
    }
}
