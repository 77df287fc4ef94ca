//! Values, their types, and the functions on them. Every stage uses this module.

mod aggregate;
mod calendar;
mod cast;
mod date_input;
mod function;
mod numeric;
mod text;

use std::cmp::Ordering;
use std::fmt::{self, Display};
use std::rc::Rc;

use serde::{Deserialize, Serialize};

pub(crate) use self::aggregate::{Accumulator, AggregateFunction};
pub(crate) use self::calendar::{DAY_MICROS, DatePart, MICROS_TO_2000};
pub(crate) use self::cast::{has_other_notation, other_notation};
pub(crate) use self::function::{Arithmetic, Comparison, Function};
pub use self::numeric::Numeric;

/// A value of SQL. It is displayed as PostgreSQL's text format has it, but `NULL` as `NULL`.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub enum Value {
    /// The absent value of any type.
    #[default]
    Null,
    /// True or false.
    Boolean(bool),
    /// An integer of any declared size.
    Integer(i64),
    /// A finite number.
    Real(f64),
    /// Text, which sorts by its bytes.
    Text(Rc<str>),
    /// Microseconds since 1970, without a time zone.
    Timestamp(i64),
    /// An exact decimal number. To pass one as a parameter, give its text.
    Numeric(Numeric),
    /// Days since 1970.
    Date(i64),
    /// Microseconds since 1970 in UTC.
    Timestamptz(i64),
}

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Type {
    /// `boolean`
    Boolean,
    /// `smallint`, `integer` and `bigint`: all have 64 bits.
    Integer,
    /// `real` and `double precision`: both have 64 bits.
    Real,
    /// `text`, `varchar` and `char`
    Text,
    /// `timestamp`
    Timestamp,
    /// `numeric` and `decimal`
    Numeric,
    /// `date`
    Date,
    /// `timestamp with time zone`
    Timestamptz,
}

/// A type as a table or a cast declares it.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DeclaredType {
    pub(crate) base: Type,
    pub(crate) modifier: Modifier,
}

/// The numbers after the name of a type.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Modifier {
    None,
    /// The most characters of `varchar(n)`.
    Varying(u32),
    /// Those of `char(n)`. Its trailing spaces mean nothing, and are not stored.
    Padded(u32),
    /// `numeric(precision, scale)`
    Digits {
        precision: i16,
        scale: i16,
    },
    /// The digits after the seconds of `timestamp(n)`.
    Fraction(u8),
}

impl From<Type> for DeclaredType {
    fn from(base: Type) -> Self {
        Self { base, modifier: Modifier::None }
    }
}

impl Value {
    /// The type, unless the value is `NULL`.
    pub(crate) fn type_of(&self) -> Option<Type> {
        Some(match self {
            Self::Null => return None,
            Self::Boolean(_) => Type::Boolean,
            Self::Integer(_) => Type::Integer,
            Self::Real(_) => Type::Real,
            Self::Text(_) => Type::Text,
            Self::Timestamp(_) => Type::Timestamp,
            Self::Numeric(_) => Type::Numeric,
            Self::Date(_) => Type::Date,
            Self::Timestamptz(_) => Type::Timestamptz,
        })
    }

    pub(crate) fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Compares two values of one type. The order is unknown if one is `NULL`.
    pub(crate) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Integer(a), Self::Integer(b))
            | (Self::Timestamp(a), Self::Timestamp(b))
            | (Self::Timestamptz(a), Self::Timestamptz(b))
            | (Self::Date(a), Self::Date(b)) => Some(a.cmp(b)),
            (Self::Numeric(a), Self::Numeric(b)) => Some(a.compare(b)),
            (Self::Real(a), Self::Real(b)) => a.partial_cmp(b),
            (Self::Text(a), Self::Text(b)) => Some(a.cmp(b)),
            (Self::Boolean(a), Self::Boolean(b)) => Some(a.cmp(b)),
            (Self::Null, _) | (_, Self::Null) => None,
            _ => panic!("the binder must give {self:?} and {other:?} one type"),
        }
    }

    /// `IS DISTINCT FROM`
    pub(crate) fn is_distinct_from(&self, other: &Self) -> bool {
        self.compare(other).map_or(self.is_null() != other.is_null(), Ordering::is_ne)
    }

    /// The bytes that the value takes in memory.
    pub(crate) fn footprint(&self) -> usize {
        let heap = match self {
            Self::Text(text) => text.len() + 16,
            Self::Numeric(number) => number.footprint(),
            _ => 0,
        };
        size_of::<Self>() + heap
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}

/// `None` is the unknown of three-valued logic.
impl From<Option<bool>> for Value {
    fn from(truth: Option<bool>) -> Self {
        truth.map_or(Self::Null, Self::Boolean)
    }
}

impl Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Boolean(truth) => f.write_str(if *truth { "t" } else { "f" }),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Real(number) if *number == 0.0 || (1e-4..1e15).contains(&number.abs()) => {
                write!(f, "{number}")
            }
            // PostgreSQL writes an exponent with its sign and at least two digits.
            Self::Real(number) => {
                let text = format!("{number:e}");
                let (digits, exponent) = text.split_once('e').ok_or(fmt::Error)?;
                write!(f, "{digits}e{:+03}", exponent.parse::<i32>().map_err(|_| fmt::Error)?)
            }
            Self::Text(text) => f.write_str(text),
            Self::Timestamp(micros) => calendar::write(*micros, Type::Timestamp, f),
            Self::Timestamptz(micros) => calendar::write(*micros, Type::Timestamptz, f),
            Self::Date(days) => calendar::write(days.saturating_mul(DAY_MICROS), Type::Date, f),
            Self::Numeric(number) => number.fmt(f),
        }
    }
}

impl Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Type {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Boolean => "boolean",
            Self::Integer => "integer",
            Self::Real => "real",
            Self::Text => "text",
            Self::Timestamp => "timestamp",
            Self::Numeric => "numeric",
            Self::Date => "date",
            Self::Timestamptz => "timestamptz",
        }
    }
}
