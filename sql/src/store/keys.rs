//! The keys and values of the store.
//!
//! Within a key, ids and schema versions are 8 bytes, big-endian.
//!
//! | Key | Value |
//! |---|---|
//! | 1, a name | the format, 1 or 2; then a descriptor, as `format.rs` encodes it |
//! | 2, a table's id, a version | none |
//! | 3, the id of an index or a sequence | empty: marks a dropped index or sequence whose keys are not yet deleted |
//! | 4, an index's id, its columns' values | the row, in a table's first index; its primary key, in other indexes |
//! | 4, a sequence's id | the number of ids given out, in 8 bytes, big-endian |
//! | 5, an index's id, its columns' values | none |
//!
//! A schema change deletes a key of kind 2, to abort transactions that use this table version. Removing a foreign key's
//! parent row deletes a key of kind 5, to abort transactions that add child rows.
//!
//! An index entry's key ends with the row's primary key, or with a hidden row id if the table has none. In a unique
//! index, this suffix is present only if an indexed value is `NULL`.
//!
//! Within a key, `NULL` is encoded as the byte 2. Any other value is the byte 1, followed by:
//!
//! | Type | Bytes |
//! |---|---|
//! | boolean | 0 or 1 |
//! | integer, date, timestamp | 8, big-endian, with the sign bit inverted |
//! | real | the same, but all bits of a negative number are inverted; −0 is stored as 0 |
//! | numeric | see below |
//! | text | each byte of UTF-8 plus 1, then 0 |
//!
//! A date counts days since 1970, and a timestamp counts microseconds since 1970.
//!
//! A numeric is a series of 2-byte big-endian words: `0xC000` plus the first digit's exponent in base 10 000, then each
//! digit plus 1, then 0. Zero is `0x8000`, 0. All bits of a negative number are inverted.
//!
//! The encoding above is only for keys. A row's contents are stored in the postcard format, with a type tag and a value
//! for each column:
//!
//! | Tag | Type |
//! |---|---|
//! | 0 | `NULL` |
//! | 1 | boolean |
//! | 2 | integer; also a date |
//! | 3 | real |
//! | 4 | text; also a numeric |
//! | 5 | timestamp; in UTC if it has a time zone |

use contract::Bytes;
use serde::{Deserialize, Serialize};
use transaction::{Field, Span};

use crate::error::{Error, Result, SqlState};
use crate::value::{Numeric, Type, Value};

// The first byte of a key.
const RELATION: u8 = 1;
const FENCE: u8 = 2;
const GARBAGE: u8 = 3;
const ENTRY: u8 = 4;
const REMOVAL: u8 = 5;

// The first byte of a value within a key.
const NULL_FIRST: u8 = 0;
const PRESENT: u8 = 1;
const NULL_LAST: u8 = 2;
/// No value begins with this byte. So a key with it appended follows all keys that add further values.
const BEYOND: u8 = 255;

/// Names a table, an index, a row or another part. No id is ever used again, and a later transaction has larger ones.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, Serialize, Deserialize)]
pub(crate) struct Id(pub(super) u64);

pub(super) fn relation(name: &str) -> Bytes {
    [&[RELATION], name.as_bytes()].concat().into()
}

/// The key that transactions with this version of a table watch.
pub(super) fn fence(table: Id, version: u64) -> Bytes {
    [&[FENCE][..], &table.0.to_be_bytes(), &version.to_be_bytes()].concat().into()
}

/// The key that a transaction deletes when it takes these values out of a parent's index.
pub(super) fn removal(index: Id, values: &[u8]) -> Bytes {
    [&[REMOVAL][..], &index.0.to_be_bytes(), values].concat().into()
}

/// The key of a sequence. It looks like the only entry of an index, so it is purged in the same way.
pub(super) fn counter(sequence: Id) -> Bytes {
    entries(sequence).into()
}

/// Marks a dropped index whose entries are not yet deleted.
pub(super) fn garbage(index: Id) -> Bytes {
    [&[GARBAGE][..], &index.0.to_be_bytes()].concat().into()
}

pub(super) fn all_garbage() -> Span {
    Span { start: vec![GARBAGE].into(), end: Some(vec![GARBAGE + 1].into()) }
}

pub(super) fn index_of_garbage(key: &[u8]) -> Result<Id> {
    Ok(Id(u64::from_be_bytes(key[1..].try_into().map_err(|_| corrupt("the mark of a dropped index"))?)))
}

/// The start of the keys of an index.
pub(super) fn entries(index: Id) -> Vec<u8> {
    [&[ENTRY][..], &index.0.to_be_bytes()].concat()
}

/// The start of the keys of the index that has this entry. `None` for a key of another kind.
pub(super) fn index_prefix(key: &[u8]) -> Option<&[u8]> {
    key.get(..=size_of::<Id>()).filter(|prefix| prefix[0] == ENTRY)
}

/// The end of the keys of the index that has this entry.
pub(super) fn end_of_index(entry: &[u8]) -> Bytes {
    let mut end = [BEYOND; 2 + size_of::<Id>()];
    end[..=size_of::<Id>()].copy_from_slice(&entry[..=size_of::<Id>()]);
    end[..].into()
}

/// The least key above all that have these values first.
pub(super) fn beyond(key: &[u8]) -> Vec<u8> {
    [key, &[BEYOND]].concat()
}

/// All keys that have these values first.
pub(super) fn with_prefix(key: &[u8]) -> Span {
    Span { start: key.to_vec().into(), end: Some(beyond(key).into()) }
}

/// Appends a value, so that keys sort as their values do. `NULL` sorts last.
pub(crate) fn push(key: &mut Vec<u8>, value: &Value) {
    const SIGN: u64 = 1 << 63;
    key.push(if value.is_null() { NULL_LAST } else { PRESENT });
    match value {
        Value::Null => {}
        Value::Boolean(truth) => key.push((*truth).into()),
        Value::Integer(number)
        | Value::Date(number)
        | Value::Timestamp(number)
        | Value::Timestamptz(number) => key.extend((*number as u64 ^ SIGN).to_be_bytes()),
        Value::Real(number) => {
            // Adding zero turns -0 into 0, which equals it. The bits of negative numbers sort backwards.
            let bits = (number + 0.0).to_bits();
            key.extend(if bits & SIGN == 0 { bits ^ SIGN } else { !bits }.to_be_bytes());
        }
        Value::Numeric(number) => push_numeric(key, number),
        // UTF-8 has no byte 255, so adding 1 frees the byte 0 to end the text.
        Value::Text(text) => key.extend(text.bytes().map(|byte| byte + 1).chain([0])),
    }
}

/// The scale is left out, so `1.0` and `1.00` have one key.
fn push_numeric(key: &mut Vec<u8>, number: &Numeric) {
    const WEIGHT_ZERO: u16 = 0xc000;
    let (groups, weight) = number.groups();
    let head = if groups.is_empty() { 0x8000 } else { WEIGHT_ZERO.wrapping_add_signed(weight) };
    // Adding 1 frees the group 0 to end the number.
    for word in [head].into_iter().chain(groups.iter().map(|group| group + 1)).chain([0]) {
        key.extend(if number.is_negative() { !word } else { word }.to_be_bytes());
    }
}

/// How one value of a key sorts.
#[derive(Clone, Copy, Default, PartialEq)]
pub(crate) struct Direction {
    pub(crate) is_descending: bool,
    pub(crate) has_nulls_first: bool,
}

impl Direction {
    pub(crate) fn push(self, key: &mut Vec<u8>, value: &Value) {
        let start = key.len();
        push(key, value);
        if value.is_null() && self.has_nulls_first {
            key[start] = NULL_FIRST;
        }
        if self.is_descending {
            key[start + 1..].iter_mut().for_each(|byte| *byte = !*byte);
        }
    }
}

/// Regions know fewer types. Each value but a numeric gets a field that sorts as it does.
pub(super) fn with_field<T>(value: &Value, take: impl FnOnce(Field<'_>) -> T) -> T {
    match value {
        Value::Null => take(Field::Null),
        Value::Boolean(truth) => take(Field::Boolean(*truth)),
        Value::Integer(number) | Value::Date(number) => take(Field::Integer(*number)),
        Value::Real(number) => take(Field::Real(*number)),
        Value::Text(text) => take(Field::Text(text)),
        Value::Timestamp(micros) | Value::Timestamptz(micros) => take(Field::Timestamp(*micros)),
        Value::Numeric(number) => take(Field::Text(&number.to_string())),
    }
}

pub(super) fn encode_row(row: &[Value]) -> Bytes {
    row.iter().fold(Vec::new(), |bytes, value| with_field(value, |field| field.append_to(bytes))).into()
}

/// Reads the values of a row in turn.
pub(crate) struct RowReader<'a>(pub(crate) &'a [u8]);

impl<'a> RowReader<'a> {
    #[inline]
    fn field(&mut self) -> Result<Field<'a>> {
        Field::take_from(&mut self.0).ok_or_else(|| corrupt("a row"))
    }

    pub(crate) fn skip(&mut self) -> Result<()> {
        self.field().map(drop)
    }

    pub(crate) fn value(&mut self, of: Type) -> Result<Value> {
        Ok(match self.field()? {
            Field::Null => Value::Null,
            Field::Boolean(truth) => Value::Boolean(truth),
            Field::Integer(days) if of == Type::Date => Value::Date(days),
            Field::Integer(number) => Value::Integer(number),
            Field::Real(number) => Value::Real(number),
            Field::Text(digits) if of == Type::Numeric => {
                Value::from(digits).cast(of).map_err(|_| corrupt("a row"))?
            }
            Field::Text(text) => text.into(),
            Field::Timestamp(micros) if of == Type::Timestamptz => Value::Timestamptz(micros),
            Field::Timestamp(micros) => Value::Timestamp(micros),
            _ => return Err(corrupt("a row")),
        })
    }
}

pub(super) fn corrupt(what: &str) -> Error {
    SqlState::DataCorrupted.error(format_args!("{what} is damaged, or a later version of Seedbed wrote it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_as_their_values_do() {
        let ascending = [
            [i64::MIN, -256, -1, 0, 1, 255, 256, i64::MAX].map(Value::Integer),
            [f64::MIN, -2.5, -1.0, -1e-300, 0.0, 1e-300, 2.5, f64::MAX].map(Value::Real),
            ["", "\0", "\0\0", "a", "a\0", "ab", "b", "\u{10ffff}"].map(Value::from),
            ["-1e4", "-1.00001", "-1", "0.0", "1e-999", "1", "1.00001", "1e999"]
                .map(|text| Value::from(text).cast(Type::Numeric).expect("the text is a number")),
        ];
        for (values, is_descending) in ascending.iter().flat_map(|values| [(values, false), (values, true)]) {
            // The second value must never decide over the first.
            let key = |first: &Value, second: Value| {
                let mut key = Vec::new();
                Direction { is_descending, has_nulls_first: false }.push(&mut key, first);
                push(&mut key, &second);
                key
            };
            for pair in values.windows(2) {
                let (early, late) = (&pair[usize::from(is_descending)], &pair[usize::from(!is_descending)]);
                assert!(key(early, Value::Null) < key(late, Value::Integer(i64::MIN)), "{pair:?}");
                assert!(key(late, Value::Null) < key(&Value::Null, Value::Null), "{pair:?}");
            }
        }
    }
}
