//! One-sentence reasons why a read of a key-value store cannot be ordered.
//!
//! Each reason is proved from the operations' intervals alone, not from an order that the search found. It thus holds
//! for every order.

use contract::Bytes;
use contract::kv::{Op, Ret};

use super::kv::Kv;
use super::latest::LatestReturnTimes;
use crate::explain::{describe, failure, format_time, short};
use crate::parts::{Operation, Part};
use crate::spec::Reason;

type KvOperation<'h> = Operation<'h, Op, Ret>;

/// How many bytes are searched for a missing append. This bounds the cost for long values.
const SEARCHED_BYTES_MAX: usize = 1 << 22;
/// How many of the latest appends are checked for duplicates. Earlier reads would have exposed older ones.
const APPENDS_MAX: usize = 32;
/// How many operations are searched for a reason, over all keys of a scan.
const SEARCHED_OPERATIONS_MAX: usize = 1 << 22;

pub(super) fn reason(part: &Part<'_, Kv>, initial: &Kv, failing: usize) -> Option<Reason> {
    let reader = &part.operations[failing];
    let reader_description = describe(&reader.shown());
    match (reader.op, reader.ret?) {
        (Op::Get { key }, Ret::Value(value)) => {
            ObservedValue { part, initial, reader, key, value: value.as_ref() }.disproof(&reader_description)
        }
        (Op::Decide { key, value: own }, Ret::Value(decided)) if decided.as_ref() != Some(own) => {
            ObservedValue { part, initial, reader, key, value: decided.as_ref() }
                .disproof(&reader_description)
        }
        (Op::Cas { key, expected, .. }, Ret::Swapped(true)) => {
            ObservedValue { part, initial, reader, key, value: expected.as_ref() }
                .disproof(&reader_description)
        }
        (Op::Cas { key, expected, .. }, Ret::Swapped(false)) => {
            let claim = ObservedValue { part, initial, reader, key, value: expected.as_ref() };
            claim.proof().map(|(because, named)| Reason {
                kind: "refused".to_owned(),
                sentence: format!("{reader_description}, but {because}"),
                named,
            })
        }
        (Op::Scan { from, to }, Ret::Pairs(pairs)) => {
            let mut keys: Vec<&Bytes> = part.keys.iter().chain(pairs.iter().map(|(key, _)| key)).collect();
            keys.retain(|key| from <= *key && *key < to);
            keys.sort();
            keys.dedup();
            keys.truncate(8 + SEARCHED_OPERATIONS_MAX / part.operations.len());
            keys.into_iter().find_map(|key| {
                let value = pairs.iter().find(|(known, _)| known == key).map(|(_, value)| value);
                let what = match value {
                    Some(value) => format!("{key}=\"{}\"", short(value)),
                    None => format!("no {key}"),
                };
                let Operation { op, client, returned, .. } = reader;
                let description = format!("{op} by {client} returned {what} at {}", format_time(*returned));
                ObservedValue { part, initial, reader, key, value }.disproof(&description)
            })
        }
        _ => None,
    }
}

/// The value that an operation saw in a key. The key must have held it at some moment during the operation.
struct ObservedValue<'c, 'h> {
    part: &'c Part<'h, Kv>,
    initial: &'c Kv,
    reader: &'c KvOperation<'h>,
    key: &'c Bytes,
    value: Option<&'c Bytes>,
}

impl<'c, 'h> ObservedValue<'c, 'h> {
    /// Why the claim is wrong.
    fn disproof(&self, reader_description: &str) -> Option<Reason> {
        let found = self.no_source().or_else(|| self.overwritten()).or_else(|| self.lost_append());
        let found = found.or_else(|| self.appended_twice());
        let (kind, because, named) = found?;
        Some(Reason {
            kind: kind.to_owned(),
            sentence: format!("{reader_description}, but {because}"),
            named,
        })
    }

    /// No operation invoked before the return can have written the value.
    fn no_source(&self) -> Option<(&'static str, String, Vec<contract::OpId>)> {
        if self.was_initial() || self.sources().any(|source| source.call < self.reader.end) {
            return None;
        }
        match self.sources().min_by_key(|source| source.call) {
            Some(Operation { id, op, client, invoked, .. }) => {
                let because =
                    format!("{} by {client} was invoked only at {}", short(op), format_time(*invoked));
                Some(("from-the-future", because, vec![*id]))
            }
            None => {
                Some(self.failed().unwrap_or_else(|| {
                    ("never-written", format!("nothing ever {}", self.wrote()), Vec::new())
                }))
            }
        }
    }

    /// Only a failed operation wrote the value.
    fn failed(&self) -> Option<(&'static str, String, Vec<contract::OpId>)> {
        let left = |o: &KvOperation<'h>| writes_to(o.op) == Some(self.key) && may_leave(o.op, self.value);
        let write = self.part.failed().into_iter().find(left)?;
        let because = format!("{}, and nothing that took effect {}", failure(&write.shown()), self.wrote());
        Some(("failed-write", because, vec![write.id]))
    }

    /// An operation that shows another value follows all possible writers and precedes the reader.
    fn overwritten(&self) -> Option<(&'static str, String, Vec<contract::OpId>)> {
        let sources = self.sources().filter(|source| source.call < self.reader.end);
        let last_end = sources.map(|source| source.end).max();
        let others = self.answered_before().filter(|o| last_end.is_none_or(|end| end < o.call));
        let other = others.filter(|o| self.shows_another(o)).max_by_key(|o| (is_write(o), o.end))?;
        let Operation { id, op, client, returned, .. } = other;
        let what = match (is_write(other), other.ret) {
            (false, Some(ret)) => format!("{} by {client} had returned {}", short(op), short(ret)),
            _ => format!("{} had returned", short(op)),
        };
        let kind = if self.value.is_some() { "stale" } else { "missing" };
        let because = format!("{what} at {} and nothing {} after it", format_time(*returned), self.wrote());
        Some((kind, because, vec![*id]))
    }

    /// The value lacks an earlier append that nothing can have overwritten.
    fn lost_append(&self) -> Option<(&'static str, String, Vec<contract::OpId>)> {
        let overwrites = |m: &&KvOperation<'h>| !matches!(m.op, Op::Append { .. });
        let overwriting = LatestReturnTimes::of(self.before_the_return().filter(overwrites));
        let mut appends = self.answered_before().filter(|o| overwriting.precedes(o));
        let mut bytes = 0;
        let lost = appends.find(|o| match o.op {
            Op::Append { key, value } if key == self.key && bytes < SEARCHED_BYTES_MAX => {
                bytes += self.value.map_or(0, |seen| seen.len());
                let is_in = |seen: &Bytes| seen.windows(value.len()).any(|window| window == &value[..]);
                !value.is_empty() && !self.value.is_some_and(is_in)
            }
            _ => false,
        })?;
        let because = format!(
            "{} had returned at {} and nothing overwrote {} after it",
            short(lost.op),
            format_time(lost.returned),
            self.key
        );
        Some(("lost-append", because, vec![lost.id]))
    }

    /// The value holds a single append twice, and no other writes explain that.
    fn appended_twice(&self) -> Option<(&'static str, String, Vec<contract::OpId>)> {
        let seen = self.value?;
        let all = self.mutations().filter_map(|o| written(o.op)).chain(self.initial.get(self.key));
        let pieces: Vec<&Bytes> = all.filter(|piece| !piece.is_empty()).collect();
        let appended = |o: &&KvOperation<'h>| matches!(o.op, Op::Append { value, .. } if !value.is_empty());
        let appends: Vec<&KvOperation<'h>> = self.mutations().filter(appended).collect();
        let most = APPENDS_MAX.min(SEARCHED_BYTES_MAX / (seen.len() + pieces.len() + 1));
        let append = appends.into_iter().rev().take(most).find(|append| {
            let Some(value) = written(append.op) else { return false };
            let is_in = |piece: &&&Bytes| piece.windows(value.len()).any(|window| window == &value[..]);
            is_twice(seen, value)
                && pieces.iter().filter(is_in).count() == 1
                && (1..value.len()).all(|at| !can_meet(&pieces, value.split_at(at)))
        })?;
        let because =
            format!("{} by {} was invoked once, and that is there twice", short(append.op), append.client);
        // Keep the label `no-order`: saved replay files identify this violation by that label.
        Some(("no-order", because, vec![append.id]))
    }

    /// Why the key certainly had the value all the time.
    fn proof(&self) -> Option<(String, Vec<contract::OpId>)> {
        let key = self.key;
        let mutations = LatestReturnTimes::of(self.before_the_return());
        let evidence = self.answered_before().filter(|o| mutations.precedes(o) && self.shows_it(o));
        if let Some(shown) = evidence.max_by_key(|o| (is_write(o), o.end)) {
            let what = match (is_write(shown), shown.ret) {
                (false, Some(ret)) => format!("{} had returned {}", short(shown.op), short(ret)),
                _ => format!("{} had returned", short(shown.op)),
            };
            let because =
                format!("{what} at {} and nothing changed {key} after it", format_time(shown.returned));
            return Some((because, vec![shown.id]));
        }
        let is_untouched = self.mutations().all(|m| m.call > self.reader.end);
        (is_untouched && self.was_initial())
            .then(|| (format!("nothing had changed {key} since the start"), Vec::new()))
    }

    fn was_initial(&self) -> bool {
        self.initial.get(self.key) == self.value
    }

    /// "wrote "v17" to k3", or "deleted k3".
    fn wrote(&self) -> String {
        match self.value {
            Some(value) => format!("wrote \"{}\"", short(value)),
            None => format!("deleted {}", self.key),
        }
    }

    /// The others that may change the key.
    fn mutations(&self) -> impl Iterator<Item = &'c KvOperation<'h>> {
        let Self { part, key, reader, .. } = *self;
        // If this partition of the history has only one key, there is no need to check each operation's key.
        let is_only = part.keys.len() == 1 && part.keys[0] == *key;
        part.operations
            .iter()
            .filter(move |o| o.id != reader.id && is_write(o) && (is_only || writes_to(o.op) == Some(key)))
    }

    /// The other operations that may have written the value.
    fn sources(&self) -> impl Iterator<Item = &'c KvOperation<'h>> {
        let value = self.value;
        self.mutations().filter(move |o| may_leave(o.op, value))
    }

    /// The operations answered before the reader was invoked.
    fn answered_before(&self) -> impl Iterator<Item = &'c KvOperation<'h>> {
        let Self { part, reader, .. } = *self;
        part.operations[..part.answered].iter().filter(move |o| o.precedes(reader))
    }

    /// The others that may change the key before the reader takes effect.
    fn before_the_return(&self) -> impl Iterator<Item = &'c KvOperation<'h>> {
        self.mutations().filter(|mutation| !self.reader.precedes(mutation))
    }

    /// Whether an answered operation shows that the key had another value when it took effect, or gives
    /// it one.
    fn shows_another(&self, o: &KvOperation<'_>) -> bool {
        match (o.op, o.ret) {
            (Op::Get { key } | Op::Decide { key, .. }, Some(Ret::Value(seen))) => {
                key == self.key && seen.as_ref() != self.value
            }
            (Op::Scan { from, to }, Some(Ret::Pairs(pairs))) => {
                from <= self.key && self.key < to && value_in(pairs, self.key) != self.value
            }
            (Op::Cas { key, expected, .. }, Some(Ret::Swapped(false))) => {
                key == self.key && expected.as_ref() == self.value
            }
            (op, _) => writes_to(op) == Some(self.key) && !may_leave(op, self.value),
        }
    }

    /// Whether an answered operation shows that the key had the value when it took effect, or gives it.
    fn shows_it(&self, o: &KvOperation<'_>) -> bool {
        match (o.op, o.ret) {
            (Op::Get { key } | Op::Decide { key, .. }, Some(Ret::Value(seen))) => {
                key == self.key && seen.as_ref() == self.value
            }
            (Op::Scan { from, to }, Some(Ret::Pairs(pairs))) => {
                from <= self.key && self.key < to && value_in(pairs, self.key) == self.value
            }
            (Op::Cas { key, value, .. }, Some(Ret::Swapped(true))) | (Op::Put { key, value }, _) => {
                key == self.key && Some(value) == self.value
            }
            (Op::Delete { key }, _) => key == self.key && self.value.is_none(),
            _ => false,
        }
    }
}

/// Whether a value holds two copies of a piece that do not overlap.
fn is_twice(value: &[u8], piece: &[u8]) -> bool {
    let mut indices = value.windows(piece.len()).enumerate().filter(|(_, window)| *window == piece);
    indices.next().is_some_and(|(first, _)| indices.any(|(other, _)| other >= first + piece.len()))
}

/// Whether two adjacent pieces can form `end` followed by `start` across their boundary.
fn can_meet(pieces: &[&Bytes], (end, start): (&[u8], &[u8])) -> bool {
    pieces.iter().any(|piece| piece.ends_with(end) || end.ends_with(piece))
        && pieces.iter().any(|piece| piece.starts_with(start) || start.starts_with(piece))
}

/// The value that a write stores or appends.
fn written(op: &Op) -> Option<&Bytes> {
    match op {
        Op::Put { value, .. }
        | Op::Append { value, .. }
        | Op::Cas { value, .. }
        | Op::Decide { value, .. } => Some(value),
        Op::Get { .. } | Op::Delete { .. } | Op::Scan { .. } => None,
    }
}

fn value_in<'p>(pairs: &'p [(Bytes, Bytes)], key: &Bytes) -> Option<&'p Bytes> {
    pairs.iter().find(|(known, _)| known == key).map(|(_, value)| value)
}

/// Whether an operation may change something.
fn is_write(o: &KvOperation<'_>) -> bool {
    !o.op.is_read() && o.ret != Some(&Ret::Swapped(false))
}

fn writes_to(op: &Op) -> Option<&Bytes> {
    match op {
        Op::Put { key, .. }
        | Op::Append { key, .. }
        | Op::Delete { key }
        | Op::Cas { key, .. }
        | Op::Decide { key, .. } => Some(key),
        Op::Get { .. } | Op::Scan { .. } => None,
    }
}

/// Whether a write, if it takes effect, may leave its key with a value.
fn may_leave(op: &Op, left: Option<&Bytes>) -> bool {
    match op {
        Op::Put { value, .. } | Op::Cas { value, .. } => left == Some(value),
        Op::Append { value, .. } => left.is_some_and(|left| left.ends_with(value)),
        Op::Delete { .. } => left.is_none(),
        // `Decide` does not overwrite an existing value, so the key may hold any value afterwards, but cannot be
        // missing.
        Op::Decide { .. } => left.is_some(),
        Op::Get { .. } | Op::Scan { .. } => false,
    }
}
