//! Batches in the log-structured engines: family-prefixed keys, and their encoding in a log.
//!
//! Each key has its family as a one-byte prefix. The last family's prefix is two bytes, 255 and 0. So some key sorts
//! after every family, and every range has an end.
//!
//! A batch is the payload of one log record, whose tag is the number of changes. A *string* is a varint length, then
//! that many bytes.
//!
//! | Batch | Bytes | Content |
//! |---|---|---|
//! | sequence number | 8 | consecutive from 1 |
//! | per change | … | key (string), then one of: |
//! | · deletion | 1 | 0 |
//! | · range deletion | … | 1, exclusive end (string) |
//! | · value | … | length + 2 (varint), value |

use contract::{Batch, Change, Family};

use crate::encoding::{Decoder, put_bytes, put_varint};

/// A key with its value. `None` deletes the key.
pub(crate) type KeyChange = (Vec<u8>, Option<Vec<u8>>);

/// A key range: inclusive start, exclusive end.
pub(crate) type KeyRange = (Vec<u8>, Vec<u8>);

/// One change of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mutation {
    Key(KeyChange),
    /// Deletes a non-empty range.
    Range(KeyRange),
}

impl Mutation {
    /// The value that it writes.
    pub(crate) fn value(&self) -> Option<&Vec<u8>> {
        match self {
            Self::Key((_, value)) => value.as_ref(),
            Self::Range(_) => None,
        }
    }
}

/// The changes of a batch.
pub(crate) type Mutations = Vec<Mutation>;

const DELETION: u64 = 0;
const RANGE_DELETION: u64 = 1;
/// Added to a value's length in the encoding.
const VALUE: u64 = 2;

const LAST: u8 = u8::MAX;

/// The key with its family prefix.
pub(crate) fn inner(family: Family, key: &[u8]) -> Vec<u8> {
    let mut inner = Vec::with_capacity(2 + key.len());
    inner.push(family.0);
    if family.0 == LAST {
        inner.push(0);
    }
    inner.extend_from_slice(key);
    inner
}

/// Like `inner`, but reuses the key's allocation if it has room.
fn into_inner(family: Family, mut key: Vec<u8>) -> Vec<u8> {
    if family.0 == LAST || key.len() == key.capacity() {
        return inner(family, &key);
    }
    key.insert(0, family.0);
    key
}

/// The range with family prefixes: inclusive start, exclusive end. It may be empty.
pub(crate) fn inner_range(family: Family, from: &[u8], to: Option<&[u8]>) -> (Vec<u8>, Vec<u8>) {
    let end = match (to, family.0) {
        (Some(to), _) => inner(family, to),
        (None, LAST) => vec![LAST, 1],
        (None, family) => vec![family + 1],
    };
    assert!(end[0] >= family.0, "a key range's end must not lie in an earlier column family than its start");
    (inner(family, from), end)
}

/// The key without its family prefix.
pub(crate) fn outer(family: Family, key: &[u8]) -> &[u8] {
    let (prefix, key) = key.split_at(if family.0 == LAST { 2 } else { 1 });
    assert_eq!(prefix[0], family.0, "the key must start with its column family's prefix");
    key
}

/// Converts a batch for logs and memtables. Drops deletions of empty ranges.
pub(crate) fn mutations(batch: Batch) -> Mutations {
    let mutation = |change| match change {
        Change::Put { family, key, value } => Some(Mutation::Key((into_inner(family, key), Some(value)))),
        Change::Delete { family, key } => Some(Mutation::Key((into_inner(family, key), None))),
        Change::DeleteRange { family, from, to } => {
            let (from, to) = inner_range(family, &from, to.as_deref());
            (from < to).then_some(Mutation::Range((from, to)))
        }
    };
    batch.changes.into_iter().filter_map(mutation).collect()
}

/// Appends a batch to a payload. Calls `values` with each value's offset in `buffer`.
pub(crate) fn encode(buffer: &mut Vec<u8>, seq: u64, batch: &Mutations, mut values: impl FnMut(usize)) {
    assert!(seq > 0, "batch sequence numbers start at 1");
    buffer.extend_from_slice(&seq.to_le_bytes());
    for mutation in batch {
        match mutation {
            Mutation::Key((key, None)) => {
                put_bytes(buffer, key);
                put_varint(buffer, DELETION);
            }
            Mutation::Key((key, Some(value))) => {
                put_bytes(buffer, key);
                put_varint(buffer, value.len() as u64 + VALUE);
                values(buffer.len());
                buffer.extend_from_slice(value);
            }
            Mutation::Range((from, to)) => {
                assert!(from < to, "a deleted range must not be empty");
                put_bytes(buffer, from);
                put_varint(buffer, RANGE_DELETION);
                put_bytes(buffer, to);
            }
        }
    }
}

/// Decodes a batch and its sequence number. Calls `values` with each value's offset in `payload`.
pub(crate) fn decode(
    changes: u32,
    payload: &[u8],
    mut values: impl FnMut(usize),
) -> Option<(u64, Mutations)> {
    let mut input = Decoder::new(payload, 0);
    let seq = input.u64()?;
    let mut batch = Mutations::new();
    for _ in 0..changes {
        let key = input.bytes()?.to_vec();
        batch.push(match input.varint()? {
            DELETION => Mutation::Key((key, None)),
            RANGE_DELETION => {
                let to = input.bytes()?.to_vec();
                (key < to).then_some(Mutation::Range((key, to)))?
            }
            length => {
                values(input.at());
                let value = input.take(usize::try_from(length - VALUE).ok()?)?;
                Mutation::Key((key, Some(value.to_vec())))
            }
        });
    }
    assert_eq!(
        batch.len(),
        changes as usize,
        "the number of decoded changes must equal the count in the record's header"
    );
    input.is_empty().then_some((seq, batch))
}
