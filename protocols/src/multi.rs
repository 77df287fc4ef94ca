//! The [key-value service](crate::kv), with several operations in one atomic command.
//!
//! Redis's commands need this: `MSET` writes many keys at once, and `DEL` reports whether its key existed. Each
//! operation sees the effects of those before it. Keys and sessions are stored as in [`KvService`].
//!
//! Sizes are limited here, and not where a request arrives, because the size of an append or an answer depends on the
//! state. A command that exceeds a limit has no effect. Replicas must agree on the limits, so they are part of the wire
//! format.

use std::collections::BTreeMap;
use std::fmt;

use contract::kv::{Op, Ret};
use contract::{
    Batch, Bytes, Change, EngineError, Entry, Family, Range, ReadStore, Rejection, Request, Service, WireSize,
};
use serde::{Deserialize, Serialize};

use crate::kv::{KvService, decode, encode, repeated, session_key, user_key};
use crate::words::separated;

/// The largest value.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
/// The largest sum of a command's answers.
pub const ANSWER_BYTES_MAX: usize = 4 << 20;

/// One operation of a command.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Step {
    /// An operation on one key. [`Op::Scan`] has no limit, so use [`Step::Keys`] instead.
    Kv(Op),
    /// The length of a key's value.
    Length(Bytes),
    /// The first keys from `from` on. This sees no earlier operation, so it must not follow a write.
    Keys {
        /// The inclusive lower bound.
        from: Bytes,
        /// How many at most.
        limit: u32,
    },
}

/// The result of one operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Stepped {
    /// The result of [`Step::Kv`].
    Kv(Ret),
    /// `None` if the key is missing.
    Length(Option<u64>),
    /// In ascending order.
    Keys(Vec<Bytes>),
}

/// Operations that take effect together.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Multi(pub Vec<Step>);

/// The answer to a [`Multi`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Outcome {
    /// One result for each operation.
    Done(Vec<Stepped>),
    /// A value would exceed [`VALUE_BYTES_MAX`].
    ValueTooLarge,
    /// The answer would exceed [`ANSWER_BYTES_MAX`].
    AnswerTooLarge,
}

/// The service.
#[derive(Clone, Copy, Debug, Default)]
pub struct MultiService;

/// A store, overlaid with the changes of the command's operations so far.
struct OverlayStore<'a, S> {
    store: &'a S,
    /// `None` is a deletion.
    changed: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
}

impl<S: ReadStore> ReadStore for OverlayStore<'_, S> {
    async fn get_in(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, EngineError> {
        match self.changed.get(key) {
            Some(value) => Ok(value.clone()),
            None => self.store.get_in(family, key).await,
        }
    }

    async fn visit(
        &self,
        range: Range<'_>,
        limit: usize,
        pair: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<usize, EngineError> {
        assert!(self.changed.is_empty(), "a scan must not follow a write in the same command");
        self.store.visit(range, limit, pair).await
    }
}

impl<S: ReadStore> OverlayStore<'_, S> {
    async fn execute(&self, step: &Step, batch: &mut Batch) -> Result<Stepped, EngineError> {
        Ok(match step {
            Step::Kv(op) => Stepped::Kv(KvService::default().effect(op.clone(), self, batch).await?),
            Step::Length(key) => {
                Stepped::Length(self.get(&user_key(key)).await?.map(|value| value.len() as u64))
            }
            Step::Keys { from, limit } => {
                let (from, mut keys) = (user_key(from), Vec::new());
                // All user keys start with the same prefix byte. End the scan at the next byte value, so that it
                // returns no session records.
                let end = [from[0] + 1];
                let mut key = |key: &[u8], _: &[u8]| keys.push(key[1..].into());
                self.visit(Range::between(&from, &end), *limit as usize, &mut key).await?;
                Stepped::Keys(keys)
            }
        })
    }
}

/// Runs the operations. Adds their effects to `batch` only if all stay within the limits.
async fn run(multi: &Multi, store: &impl ReadStore, batch: &mut Batch) -> Result<Outcome, EngineError> {
    let mut overlay = OverlayStore { store, changed: BTreeMap::new() };
    let (mut results, mut bytes, mut own) = (Vec::with_capacity(multi.0.len()), 0, Batch::default());
    for step in &multi.0 {
        let result = overlay.execute(step, &mut own).await?;
        bytes += result.wire_size();
        if bytes > ANSWER_BYTES_MAX {
            return Ok(Outcome::AnswerTooLarge);
        }
        results.push(result);
        for change in own.changes.drain(..) {
            match change {
                Change::Put { value, .. } if value.len() > VALUE_BYTES_MAX => {
                    return Ok(Outcome::ValueTooLarge);
                }
                Change::Put { key, value, .. } => overlay.changed.insert(key, Some(value)),
                Change::Delete { key, .. } => overlay.changed.insert(key, None),
                Change::DeleteRange { .. } => unreachable!("key-value operations never delete a range"),
            };
        }
    }
    for (key, value) in overlay.changed {
        match value {
            Some(value) => batch.put(key, value),
            None => batch.delete(key),
        }
    }
    Ok(Outcome::Done(results))
}

impl MultiService {
    /// Decodes the request in a command.
    pub fn decode(command: &[u8]) -> Request<Multi> {
        decode(command, "a command")
    }
}

impl Service for MultiService {
    type Op = Multi;
    type Ret = Outcome;

    fn is_read(multi: &Multi) -> bool {
        !multi.0.iter().any(|step| matches!(step, Step::Kv(op) if !op.is_read()))
    }

    fn encode(request: &Request<Multi>) -> Bytes {
        assert!(request.seq > 0, "session sequence numbers start at 1");
        encode(request, "a request").into()
    }

    fn encode_answer(answer: &Outcome) -> Bytes {
        encode(answer, "an answer").into()
    }

    fn decode_answer(answer: &[u8]) -> Outcome {
        decode(answer, "an answer")
    }

    async fn apply(
        &mut self,
        entry: &Entry,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Result<Outcome, Rejection>, EngineError> {
        let Some(command) = entry.command() else { return Ok(Ok(Outcome::Done(Vec::new()))) };
        let Request { client, seq, op } = Self::decode(&command.data);
        if let Some(session) = store.get(&session_key(client)).await?
            && let Some(answer) = repeated(&session, seq)
        {
            return Ok(answer);
        }
        let answer = run(&op, store, batch).await?;
        batch.put(session_key(client), encode(&(seq, &answer), "a session"));
        Ok(Ok(answer))
    }

    async fn query(&self, multi: &Multi, store: &impl ReadStore) -> Result<Outcome, EngineError> {
        assert!(Self::is_read(multi), "a command with writes must go through the log");
        run(multi, store, &mut Batch::default()).await
    }
}

impl WireSize for Multi {
    fn wire_size(&self) -> usize {
        let size = |step: &Step| match step {
            Step::Kv(op) => op.wire_size(),
            Step::Length(key) | Step::Keys { from: key, .. } => 2 + key.len(),
        };
        self.0.iter().map(size).sum()
    }
}

impl WireSize for Stepped {
    fn wire_size(&self) -> usize {
        match self {
            Self::Kv(ret) => ret.wire_size(),
            Self::Length(_) => 4,
            Self::Keys(keys) => keys.iter().map(|key| 1 + key.len()).sum(),
        }
    }
}

impl WireSize for Outcome {
    fn wire_size(&self) -> usize {
        match self {
            Self::Done(results) => results.iter().map(WireSize::wire_size).sum(),
            Self::ValueTooLarge | Self::AnswerTooLarge => 1,
        }
    }
}

impl fmt::Display for Multi {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        separated(f, self.0.iter())
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kv(op) => op.fmt(f),
            Self::Length(key) => write!(f, "length({key})"),
            Self::Keys { from, limit } => write!(f, "keys({from}, {limit} at most)"),
        }
    }
}

impl fmt::Display for Stepped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kv(ret) => ret.fmt(f),
            Self::Length(Some(length)) => write!(f, "{length}B"),
            Self::Length(None) => f.write_str("nothing"),
            Self::Keys(keys) => separated(f, keys.iter()),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done(results) => separated(f, results.iter()),
            Self::ValueTooLarge | Self::AnswerTooLarge => write!(f, "{self:?}"),
        }
    }
}
