//! Rows, and the filters that a data group applies to them, as TiKV's coprocessor does for TiDB.
//!
//! A store's values are plain bytes. A client that wants to filter them writes each as a *row*: a sequence of fields.

use std::cmp::Ordering;

use contract::Bytes;
use serde::{Deserialize, Serialize};

/// A value in a row. It borrows its text, so skipping a column allocates nothing.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Field<'a> {
    /// No value. It fails every comparison.
    Null,
    /// `false` sorts first.
    Boolean(bool),
    /// A whole number.
    Integer(i64),
    /// A floating-point number.
    Real(f64),
    /// It sorts by its bytes.
    Text(&'a str),
    /// Microseconds since 1970.
    Timestamp(i64),
}

impl<'a> Field<'a> {
    /// Appends the field to a row.
    pub fn append_to(self, row: Vec<u8>) -> Vec<u8> {
        postcard::to_extend(&self, row).expect("encoding to a Vec cannot fail")
    }

    /// Removes the first field of a row. `None` if the bytes begin with no field.
    #[inline]
    pub fn take_from(row: &mut &'a [u8]) -> Option<Self> {
        let (field, rest) = postcard::take_from_bytes(row).ok()?;
        *row = rest;
        Some(field)
    }

    fn compare(self, other: Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Boolean(a), Self::Boolean(b)) => Some(a.cmp(&b)),
            (Self::Integer(a), Self::Integer(b)) | (Self::Timestamp(a), Self::Timestamp(b)) => {
                Some(a.cmp(&b))
            }
            (Self::Real(a), Self::Real(b)) => a.partial_cmp(&b),
            (Self::Text(a), Self::Text(b)) => Some(a.cmp(b)),
            _ => None,
        }
    }
}

/// Comparisons of columns with constants. A row must meet all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RowFilter(Vec<Condition>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Condition {
    column: usize,
    /// Whether the column may be less than the constant, equal to it, and greater.
    accepts: [bool; 3],
    /// One encoded field.
    constant: Bytes,
}

impl RowFilter {
    /// Demands that a column, counted from 0, compares with a constant of its type in a way that `accepts` allows.
    pub fn require(&mut self, column: usize, accepts: impl Fn(Ordering) -> bool, constant: Field<'_>) {
        let accepts = [Ordering::Less, Ordering::Equal, Ordering::Greater].map(accepts);
        self.0.push(Condition { column, accepts, constant: constant.append_to(Vec::new()).into() });
    }

    /// Whether it has no condition.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Its memory, in bytes.
    pub fn footprint(&self) -> usize {
        self.0.iter().map(|condition| size_of::<Condition>() + condition.constant.len()).sum()
    }

    /// Whether a row meets the conditions. A damaged row passes, so that its reader meets the damage.
    pub fn passes(&self, row: &[u8]) -> bool {
        self.0.iter().all(|condition| condition.holds(row).unwrap_or(true))
    }
}

impl Condition {
    fn holds(&self, mut row: &[u8]) -> Option<bool> {
        for _ in 0..self.column {
            Field::take_from(&mut row)?;
        }
        let order = Field::take_from(&mut row)?.compare(Field::take_from(&mut &self.constant[..])?);
        Some(order.is_some_and(|order| self.accepts[(order as isize + 1) as usize]))
    }
}
