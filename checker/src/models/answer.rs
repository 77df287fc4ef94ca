//! The elements and answers that most models share.

use std::fmt;
use std::sync::Arc;

use serde_json::Value;

use super::Expected;
use crate::spec::Content;

/// An element: a whole number or a text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Datum {
    /// A whole number.
    Int(i64),
    /// A text.
    Text(Arc<str>),
}

/// The answer to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Answer {
    /// The operation took effect and has no result.
    Done,
    /// Whether the operation succeeded, or the result of a yes-or-no query.
    Flag(bool),
    /// An element; `None`: there is none.
    Value(Option<Datum>),
    /// Elements.
    Items(Vec<Datum>),
}

impl Datum {
    /// Parses a record's value.
    ///
    /// # Errors
    /// [`Expected`] if it is neither a whole number nor a text.
    pub fn read(value: &Value) -> Result<Self, Expected> {
        let number = value.as_i64().map(Self::Int);
        let datum = number.or_else(|| Some(Self::Text(value.as_str()?.into())));
        datum.ok_or_else(|| Expected::instead("a whole number or a text", value))
    }

    pub(super) fn is_text(&self, text: &str) -> bool {
        matches!(self, Self::Text(own) if **own == *text)
    }

    /// The element as the content of a register.
    pub(super) fn content(&self) -> Content<'_> {
        match self {
            Self::Int(number) => Content::Number(*number),
            Self::Text(text) => Content::Bytes(text.as_bytes()),
        }
    }

    /// A number that depends on its content alone, for hashes that grow element by element.
    pub(super) fn mixed(&self) -> u64 {
        const PRIME: u64 = 0x0000_0100_0000_01b3;
        let mix = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(PRIME);
        // FNV-1a (Fowler, Noll & Vo). Strings and integers start from different seeds, so that they hash differently
        // even if their bytes are equal.
        match self {
            Self::Int(number) => number.to_le_bytes().iter().fold(0xcbf2_9ce4_8422_2325, mix),
            Self::Text(text) => text.as_bytes().iter().fold(0x9e37_79b9_7f4a_7c15, mix),
        }
    }
}

impl Answer {
    /// An element or null.
    pub(super) fn value(value: &Value) -> Result<Self, Expected> {
        if value.is_null() { Ok(Self::Value(None)) } else { Ok(Self::Value(Some(Datum::read(value)?))) }
    }

    /// A list of elements.
    pub(super) fn items(value: &Value) -> Result<Self, Expected> {
        let items = value.as_array().ok_or_else(|| Expected::instead("a list", value))?;
        Ok(Self::Items(items.iter().map(Datum::read).collect::<Result<_, _>>()?))
    }

    /// Parses a success flag. Any value but `false`, including null and an echoed argument, means success.
    pub(super) fn flag(value: &Value) -> Self {
        Self::Flag(value.as_bool().unwrap_or(true))
    }

    /// Whether the `recorded` answer fits this one. A bare `Done` fits any answer.
    pub(super) fn allows(&self, recorded: &Self) -> bool {
        recorded == self || *recorded == Self::Done
    }
}

/// The elements that a header's initial state lists; none for null.
pub(super) fn initial_items(value: &Value) -> Result<Vec<Datum>, Expected> {
    match value {
        Value::Null => Ok(Vec::new()),
        value => match Answer::items(value)? {
            Answer::Items(items) => Ok(items),
            _ => unreachable!("Answer::items returns only Answer::Items"),
        },
    }
}

impl From<i64> for Datum {
    fn from(number: i64) -> Self {
        Self::Int(number)
    }
}

impl From<&str> for Datum {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(number) => number.fmt(f),
            Self::Text(text) => write!(f, "\"{}\"", text.escape_debug()),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Flag(true) => f.write_str("yes"),
            Self::Flag(false) => f.write_str("no"),
            Self::Value(Some(value)) => value.fmt(f),
            Self::Value(None) => f.write_str("nothing"),
            Self::Items(items) => DisplayList(items.iter()).fmt(f),
        }
    }
}

/// Displays items as a list in brackets.
pub(super) struct DisplayList<I>(pub(super) I);

impl<I: Iterator<Item: fmt::Display> + Clone> fmt::Display for DisplayList<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[")?;
        for (index, item) in self.0.clone().enumerate() {
            write!(f, "{}{item}", if index > 0 { ", " } else { "" })?;
        }
        f.write_str("]")
    }
}
