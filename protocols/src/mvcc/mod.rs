//! Many versions of each key, by timestamp, in any ordered store (Reed, 1978; laid out as Percolator
//! and TiKV do).
//!
//! A version is keyed by its user key and then its timestamp, newest first, so a read at a timestamp is one seek. A
//! write adds one pair to a batch. Ordering timestamps and locking keys are left to the transaction protocol.
//!
//! | Version's key | Bytes | |
//! |---|---|---|
//! | groups | 9 each | 8 bytes of the user key, padded with zeros, then 255 − how many of them are padding; the last group, and only that, has padding |
//! | timestamp | 8 | all bits inverted, big-endian: the newest first |
//!
//! The groups preserve the order of arbitrary user keys, and keep the versions of each key contiguous (memcomparable,
//! as in MyRocks and TiKV).
//!
//! | Version's value | Bytes | |
//! |---|---|---|
//! | kind | 1 | 0: the key is deleted as of this version; 1: it has the value that follows; above: a mark, which readers pass over |
//! | content | … | the value; of a deletion and of a mark: whatever its writer wants to know |

mod garbage;

use std::fmt;

use contract::{Batch, EngineError, Family, Order, Pair, Range, ReadStore};
use serde::{Deserialize, Serialize};

pub use garbage::GarbageCollection;

const GROUP: usize = 8;
const TIMESTAMP_BYTES: usize = 8;
/// The kind of a version that deletes its key.
pub const DELETED: u8 = 0;
/// The kind of a version that has a value.
pub const PUT: u8 = 1;
/// Versions that one request reads. An ascending scan with a higher limit reads up to the second number.
const CHUNK: usize = 64;
const CHUNK_MAX: usize = 1024;

/// When a version was written, on whatever clock its writers agree on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// At or below every timestamp.
    pub const ZERO: Self = Self(0);
    /// At or above every timestamp.
    pub const MAX: Self = Self(u64::MAX);

    /// The timestamp after this one.
    ///
    /// # Panics
    /// If this is [`Timestamp::MAX`]: nothing comes after it.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.checked_add(1).expect("timestamp overflow"))
    }

    /// The timestamp before this one, if there is one.
    pub fn prev(self) -> Option<Self> {
        self.0.checked_sub(1).map(Self)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "@{}", self.0)
    }
}

/// Encodes a user key. The encoding preserves order, and no encoded key is a prefix of another.
fn encode_key(key: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::with_capacity((key.len() / GROUP + 1) * (GROUP + 1) + TIMESTAMP_BYTES + 1);
    let (groups, rest) = key.as_chunks::<GROUP>();
    for group in groups {
        encoded.extend_from_slice(group);
        encoded.push(u8::MAX);
    }
    let mut last = [0; GROUP + 1];
    last[..rest.len()].copy_from_slice(rest);
    last[GROUP] = u8::MAX - (GROUP - rest.len()) as u8;
    encoded.extend_from_slice(&last);
    encoded
}

/// The store key of a version.
pub fn version_key(key: &[u8], at: Timestamp) -> Vec<u8> {
    let mut encoded = encode_key(key);
    encoded.extend_from_slice(&(!at.0).to_be_bytes());
    assert_eq!(
        encoded.len() % (GROUP + 1),
        TIMESTAMP_BYTES,
        "a versioned key must consist of 9-byte blocks followed by a timestamp"
    );
    encoded
}

/// A store key after all versions of `key` and before those of the next key.
pub fn behind(key: &[u8]) -> Vec<u8> {
    let mut encoded = encode_key(key);
    encoded.extend_from_slice(&[u8::MAX; TIMESTAMP_BYTES + 1]);
    encoded
}

/// The user key and the timestamp of a version; `None` if the bytes are no version's key.
pub fn split_version_key(encoded: &[u8]) -> Option<(Vec<u8>, Timestamp)> {
    let (groups, at) = split_timestamp(encoded)?;
    let (mut key, mut ended) = (Vec::with_capacity(groups.len()), false);
    for group in groups.chunks(GROUP + 1) {
        let (bytes, marker) = group.split_at_checked(GROUP)?;
        let padding = usize::from(u8::MAX - marker.first()?);
        let (used, unused) = bytes.split_at_checked(GROUP.checked_sub(padding)?)?;
        if ended || unused.iter().any(|byte| *byte != 0) {
            return None;
        }
        key.extend_from_slice(used);
        ended = padding > 0;
    }
    ended.then_some((key, at))
}

/// The groups and the timestamp of a version's key.
#[inline]
fn split_timestamp(encoded: &[u8]) -> Option<(&[u8], Timestamp)> {
    let (groups, timestamp) = encoded.split_last_chunk::<TIMESTAMP_BYTES>()?;
    Some((groups, Timestamp(!u64::from_be_bytes(*timestamp))))
}

/// Adds the value of a key as of a timestamp to a batch.
pub fn put(batch: &mut Batch, family: Family, key: &[u8], at: Timestamp, value: &[u8]) {
    batch.put_in(family, version_key(key, at), [&[PUT], value].concat());
}

/// Adds the deletion of a key as of a timestamp to a batch. Older versions stay.
pub fn delete(batch: &mut Batch, family: Family, key: &[u8], at: Timestamp) {
    batch.put_in(family, version_key(key, at), [DELETED]);
}

/// The newest pair at or below a timestamp, among pairs keyed by [`version_key`]. It serves layouts with their own
/// value format, such as Percolator's write records.
///
/// # Errors
///
/// Any error of the store.
pub async fn newest_pair(
    store: &impl ReadStore,
    family: Family,
    key: &[u8],
    at: Timestamp,
) -> Result<Option<(Timestamp, Vec<u8>)>, EngineError> {
    let (from, to) = (version_key(key, at), behind(key));
    let found = store.scan(Range::between(&from, &to).of(family), 1).await?;
    let Some((encoded, value)) = found.into_iter().next() else { return Ok(None) };
    let (groups, written) = split_timestamp(&encoded).ok_or_else(malformed_key)?;
    if groups != &from[..from.len() - TIMESTAMP_BYTES] {
        // No other well-formed key lies between the bounds.
        panic!("a scan of one key's versions returned another key: {:?}", split(&encoded)?.0);
    }
    assert!(written <= at, "the scan returned a version newer than the read timestamp");
    Ok(Some((written, value)))
}

fn split(encoded: &[u8]) -> Result<(Vec<u8>, Timestamp), EngineError> {
    split_version_key(encoded).ok_or_else(malformed_key)
}

fn malformed_key() -> EngineError {
    malformed("version key is malformed")
}

fn malformed(what: &'static str) -> EngineError {
    EngineError::Corrupt { file: "versions".into(), offset: 0, what }
}

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// When it was written.
    pub at: Timestamp,
    /// `None`: the key was deleted.
    pub value: Option<Vec<u8>>,
}

/// The kind of a version.
#[inline]
fn kind(encoded: &[u8]) -> Result<u8, EngineError> {
    encoded.first().copied().ok_or_else(|| malformed("version value is empty"))
}

/// Whether readers skip this version.
#[inline]
fn is_mark(encoded: &[u8]) -> Result<bool, EngineError> {
    Ok(kind(encoded)? > PUT)
}

fn decode_value(mut encoded: Vec<u8>) -> Result<Option<Vec<u8>>, EngineError> {
    let kind = kind(&encoded)?;
    assert!(kind <= PUT, "decode_value called on a version that has no value, such as a rollback record");
    if kind == DELETED {
        return Ok(None);
    }
    encoded.remove(0);
    Ok(Some(encoded))
}

/// Reads of the versions in a family of a store, or of a snapshot of one.
#[derive(Clone, Copy, Debug)]
pub struct Versions<'a, S> {
    store: &'a S,
    family: Family,
}

impl<'a, S: ReadStore> Versions<'a, S> {
    /// The versions in `family`, which holds nothing else.
    pub fn new(store: &'a S, family: Family) -> Self {
        Self { store, family }
    }

    /// The newest version of a key at or below a timestamp; deletions are versions too, marks are not.
    ///
    /// # Errors
    ///
    /// Any error of the store, or [`EngineError::Corrupt`] if the family holds anything but versions.
    pub async fn newest(&self, key: &[u8], mut at: Timestamp) -> Result<Option<Version>, EngineError> {
        while let Some((written, value)) = newest_pair(self.store, self.family, key, at).await? {
            if !is_mark(&value)? {
                return Ok(Some(Version { at: written, value: decode_value(value)? }));
            }
            let Some(before) = written.prev() else { break };
            at = before;
        }
        Ok(None)
    }

    /// The value of a key as of a timestamp.
    ///
    /// # Errors
    ///
    /// As [`Versions::newest`].
    pub async fn get(&self, key: &[u8], at: Timestamp) -> Result<Option<Vec<u8>>, EngineError> {
        Ok(self.newest(key, at).await?.and_then(|version| version.value))
    }

    /// The first `limit` pairs of a range of user keys as of a timestamp, in the range's order. The range's family is
    /// ignored.
    ///
    /// # Errors
    ///
    /// As [`Versions::newest`].
    pub async fn scan(
        &self,
        range: Range<'_>,
        at: Timestamp,
        limit: usize,
    ) -> Result<Vec<Pair>, EngineError> {
        let from = version_key(range.from, Timestamp::MAX);
        let to = range.to.map(|to| version_key(to, Timestamp::MAX));
        let mut pairs = match range.order {
            Order::Ascending => self.ascend(from, to, at, limit).await?,
            Order::Descending => self.descend(from, to, at, limit).await?,
        };
        pairs.truncate(limit);
        let in_order = |a: &Pair, b: &Pair| (a.0 < b.0) == (range.order == Order::Ascending) && a.0 != b.0;
        assert!(pairs.is_sorted_by(in_order), "scan results must be distinct and in the range's order");
        Ok(pairs)
    }

    /// Reads the last versions in a range of store keys, each as user key, timestamp and value.
    async fn chunk(&self, from: &[u8], to: Option<&[u8]>) -> Result<ScannedVersions, EngineError> {
        let range = Range { family: self.family, from, to, order: Order::Descending };
        let mut chunk = ScannedVersions::new();
        for (encoded, value) in self.store.scan(range, CHUNK).await? {
            chunk.push((split(&encoded)?, value));
        }
        assert!(chunk.len() <= CHUNK, "the store returned more pairs than the scan's limit");
        Ok(chunk)
    }

    async fn ascend(
        &self,
        mut from: Vec<u8>,
        to: Option<Vec<u8>>,
        at: Timestamp,
        limit: usize,
    ) -> Result<Vec<Pair>, EngineError> {
        let mut pairs = Vec::new();
        // The encoded key whose visible version was found last. Its older versions are skipped.
        let (mut found, mut last) = (Vec::new(), Vec::new());
        while pairs.len() < limit {
            let (wanted, mut failure) = ((limit - pairs.len()).clamp(CHUNK, CHUNK_MAX), None);
            let mut take = |encoded: &[u8], value: &[u8]| {
                encoded.clone_into(&mut last);
                // Most versions are passed over, so their keys stay encoded.
                let (groups, written) = split_timestamp(encoded).ok_or_else(malformed_key)?;
                if written <= at && groups != found && !is_mark(value)? {
                    let (key, _) = split(encoded)?;
                    pairs.extend((kind(value)? == PUT).then(|| (key, value[1..].to_vec())));
                    groups.clone_into(&mut found);
                }
                Ok::<_, EngineError>(())
            };
            let range =
                Range { family: self.family, from: &from, to: to.as_deref(), order: Order::Ascending };
            let mut visit =
                |encoded: &[u8], value: &[u8]| _ = take(encoded, value).map_err(|it| failure = Some(it));
            let visited = self.store.visit(range, wanted, &mut visit).await?;
            failure.map_or(Ok(()), Err)?;
            if visited < wanted {
                break;
            }
            // Seek past the last key's irrelevant versions, to avoid scanning its whole history. A version is
            // irrelevant if it is newer than the read timestamp, or if the key's visible version was already found.
            from = match split(&last)? {
                (key, _) if last[..last.len() - TIMESTAMP_BYTES] == found => behind(&key),
                (key, written) if written > at => version_key(&key, at),
                (key, written) => written.prev().map_or_else(|| behind(&key), |prev| version_key(&key, prev)),
            };
        }
        Ok(pairs)
    }

    async fn descend(
        &self,
        from: Vec<u8>,
        mut to: Option<Vec<u8>>,
        at: Timestamp,
        limit: usize,
    ) -> Result<Vec<Pair>, EngineError> {
        let mut pairs = Vec::new();
        // A descending scan visits each key's versions from oldest to newest. `candidate` holds the newest visible
        // version so far, and is emitted when the scan reaches another key.
        let mut candidate: Option<(Vec<u8>, Vec<u8>)> = None;
        let emit = |candidate: Option<(Vec<u8>, Vec<u8>)>| match candidate {
            Some((key, value)) => Ok(decode_value(value)?.map(|value| (key, value))),
            None => Ok::<_, EngineError>(None),
        };
        while pairs.len() < limit {
            let chunk = self.chunk(&from, to.as_deref()).await?;
            let more = chunk.len() == CHUNK;
            let last = chunk.last().map(|(split, _)| split.clone());
            for ((key, written), value) in chunk {
                if candidate.as_ref().is_some_and(|(before, _)| *before != key) {
                    pairs.extend(emit(candidate.take())?);
                }
                if written <= at && !is_mark(&value)? {
                    candidate = Some((key, value));
                }
            }
            let Some((key, written)) = last.filter(|_| more) else { break };
            // The scan visits a key's versions from oldest to newest. If this one is newer than the read timestamp, the
            // remaining ones are too, so skip them.
            to = Some(version_key(&key, if written > at { Timestamp::MAX } else { written }));
        }
        pairs.extend(emit(candidate)?);
        Ok(pairs)
    }
}

type ScannedVersions = Vec<((Vec<u8>, Timestamp), Vec<u8>)>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_encoding_matches_tinykv() {
        // These test vectors come from TinyKV, which also stores timestamps bitwise inverted.
        let inverted = |at: u64| (!at).to_be_bytes();
        let zeros = inverted(0);
        let expect = |key: &[u8], group: [u8; 9], at: u64, inverted: [u8; 8]| {
            assert_eq!(version_key(key, Timestamp(at)), [&group[..], &inverted].concat());
            assert_eq!(
                split_version_key(&version_key(key, Timestamp(at))),
                Some((key.to_vec(), Timestamp(at)))
            );
        };
        expect(&[], [0, 0, 0, 0, 0, 0, 0, 0, 247], 0, zeros);
        expect(&[42], [42, 0, 0, 0, 0, 0, 0, 0, 248], 0, zeros);
        expect(&[42, 0, 5], [42, 0, 5, 0, 0, 0, 0, 0, 250], 0, zeros);
        expect(&[42], [42, 0, 0, 0, 0, 0, 0, 0, 248], !43_543_258_743_295, [0, 0, 39, 154, 52, 120, 65, 255]);
        expect(&[42, 0, 5], [42, 0, 5, 0, 0, 0, 0, 0, 250], !98_753_868, [0, 0, 0, 0, 5, 226, 221, 76]);
        assert!(version_key(&[42], Timestamp(238)) < version_key(&[200], Timestamp(0)));
        assert!(version_key(&[42], Timestamp(238)) < version_key(&[42, 0], Timestamp(0)));
    }

    /// Uses keys of up to 17 bytes, so that they cross the group boundaries, with extreme byte values.
    #[test]
    fn versions_sort_by_key_then_newest_first() {
        let mut keys = vec![Vec::new()];
        for len in 1..18 {
            for last in [0, 1, 254, 255] {
                for fill in [0, 255] {
                    let mut key = vec![fill; len];
                    key[len - 1] = last;
                    keys.push(key);
                }
            }
        }
        keys.sort();
        keys.dedup();
        let times = [u64::MAX, 1 << 56, 255, 1, 0].map(Timestamp);
        let versions: Vec<_> = keys.iter().flat_map(|key| times.map(|at| (key, at))).collect();
        let encoded: Vec<_> = versions.iter().map(|(key, at)| version_key(key, *at)).collect();
        assert!(encoded.is_sorted_by(|a, b| a < b), "encoded versions must sort by key, then newest first");
        for ((key, at), encoded) in versions.iter().zip(&encoded) {
            assert_eq!(split_version_key(encoded), Some(((*key).clone(), *at)));
            assert!(*encoded < behind(key), "every version must sort before its key's upper bound");
            let cut = &encoded[..encoded.len() - 1];
            assert_ne!(split_version_key(cut), Some(((*key).clone(), *at)));
        }
        for pair in keys.windows(2) {
            assert!(behind(&pair[0]) < version_key(&pair[1], Timestamp::MAX));
        }
    }
}
