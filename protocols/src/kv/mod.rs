//! A key-value store with client sessions, so that each command takes effect once (Raft §8;
//! Ongaro's dissertation, §6.3).
//!
//! Keys in the store:
//!
//! | Key | Value |
//! |---|---|
//! | `k`, the user's key | the user's value |
//! | `s`, the client's id as two bytes, high first | postcard: number and answer of its last command |
//!
//! A client sends one command at a time, so a session holds one answer. A command's effect and its session's new state
//! are written atomically. A duplicate command, from a retry or a second log entry, returns the stored answer and
//! changes nothing.

mod bugs;

use contract::kv::{Op, Ret};
use contract::{
    Batch, Bugs, Bytes, ClientId, EngineError, Entry, Range, ReadStore, Rejection, Request, Service,
};

/// The key-value service.
#[derive(Clone, Copy, Debug, Default)]
pub struct KvService {
    /// Bugs planted in it.
    pub bugs: Bugs,
}

pub(crate) fn user_key(key: &[u8]) -> Vec<u8> {
    key_of(b'k', key)
}

pub(crate) fn session_key(client: ClientId) -> Vec<u8> {
    key_of(b's', &client.0.to_be_bytes())
}

fn key_of(kind: u8, name: &[u8]) -> Vec<u8> {
    // Reserve one extra byte, so that the storage engine can prepend its column family byte without reallocating.
    let mut key = Vec::with_capacity(name.len() + 2);
    key.push(kind);
    key.extend_from_slice(name);
    key
}

/// Encodes a value. Most values fit the initial allocation.
pub(crate) fn encode(value: &impl serde::Serialize, what: &str) -> Vec<u8> {
    postcard::to_extend(value, Vec::with_capacity(48))
        .unwrap_or_else(|error| panic!("failed to encode {what}: {error}"))
}

pub(crate) fn decode<'a, T: serde::Deserialize<'a>>(bytes: &'a [u8], what: &str) -> T {
    postcard::from_bytes(bytes).unwrap_or_else(|error| panic!("failed to decode {what}: {error}"))
}

/// The answer to command `seq`, if its session has seen that command or a later one.
#[inline]
pub(crate) fn repeated<R: serde::de::DeserializeOwned>(
    session: &[u8],
    seq: u64,
) -> Option<Result<R, Rejection>> {
    // Only a repeat needs the answer, which follows the number.
    let last: u64 = decode(session, "a session");
    (seq <= last).then(|| {
        if seq == last { Ok(decode::<(u64, R)>(session, "a session").1) } else { Err(Rejection::Stale) }
    })
}

async fn value(store: &impl ReadStore, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
    Ok(store.get(&user_key(key)).await?.map(Bytes::from))
}

async fn pairs(store: &impl ReadStore, from: &[u8], to: &[u8]) -> Result<Vec<(Bytes, Bytes)>, EngineError> {
    if from >= to {
        return Ok(Vec::new());
    }
    let (from, to, mut pairs) = (user_key(from), user_key(to), Vec::new());
    let mut pair = |key: &[u8], value: &[u8]| pairs.push((key[1..].into(), value.into()));
    store.visit(Range::between(&from, &to), usize::MAX, &mut pair).await?;
    assert!(pairs.is_sorted(), "the store returned scan results out of key order");
    Ok(pairs)
}

impl KvService {
    /// Decodes the request in a command.
    pub fn decode(command: &[u8]) -> Request<Op> {
        decode(command, "a command")
    }

    /// Adds a command's effect to `batch` and returns its answer.
    pub(crate) async fn effect(
        &self,
        op: Op,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Ret, EngineError> {
        Ok(match op {
            Op::Get { .. } | Op::Scan { .. } => self.query(&op, store).await?,
            Op::Put { key, value } => {
                batch.put(user_key(&key), &*value);
                Ret::Done
            }
            Op::Append { key, value: added } => {
                let mut bytes = store.get(&user_key(&key)).await?.unwrap_or_default();
                bytes.extend_from_slice(&added);
                batch.put(user_key(&key), bytes);
                Ret::Done
            }
            Op::Delete { key } => {
                batch.delete(user_key(&key));
                Ret::Done
            }
            Op::Cas { key, expected, value: new } => {
                let matches = async || Ok(value(store, &key).await? == expected);
                let swap = bugs::swaps(self.bugs, matches, expected.as_ref()).await?;
                if swap {
                    batch.put(user_key(&key), &*new);
                }
                Ret::Swapped(swap)
            }
            Op::Decide { key, value: proposed } => {
                let decided = match value(store, &key).await? {
                    Some(decided) => decided,
                    None => {
                        batch.put(user_key(&key), &*proposed);
                        proposed
                    }
                };
                Ret::Value(Some(decided))
            }
        })
    }
}

impl Service for KvService {
    type Op = Op;
    type Ret = Ret;

    fn is_read(op: &Op) -> bool {
        op.is_read()
    }

    fn encode(request: &Request<Op>) -> Bytes {
        assert!(request.seq > 0, "session sequence numbers start at 1");
        encode(request, "a request").into()
    }

    fn encode_answer(answer: &Ret) -> Bytes {
        encode(answer, "an answer").into()
    }

    fn decode_answer(answer: &[u8]) -> Ret {
        decode(answer, "an answer")
    }

    async fn apply(
        &mut self,
        entry: &Entry,
        store: &impl ReadStore,
        batch: &mut Batch,
    ) -> Result<Result<Ret, Rejection>, EngineError> {
        let Some(command) = entry.command() else { return Ok(Ok(Ret::Done)) };
        let Request { client, seq, op } = Self::decode(&command.data);
        assert!(seq > 0, "session sequence numbers start at 1");
        // A retry can put a command in the log twice. Answer the duplicate from the session (Raft §8).
        let key = session_key(client);
        if let Some(session) = store.get(&key).await?
            && let Some(answer) = bugs::stored_answer(self.bugs, repeated(&session, seq))
        {
            return Ok(answer);
        }
        let answer = match bugs::drops_write(self.bugs, &op, command.proposed_at, store, batch).await? {
            false => self.effect(op, store, batch).await?,
            true => Ret::Done,
        };
        let mut session = encode(&(seq, &answer), "a session");
        bugs::keep_command(self.bugs, &mut session, &command.data);
        batch.put(key, session);
        Ok(Ok(answer))
    }

    async fn query(&self, op: &Op, store: &impl ReadStore) -> Result<Ret, EngineError> {
        match op {
            Op::Get { key } => Ok(Ret::Value(value(store, key).await?)),
            Op::Scan { from, to } => Ok(Ret::Pairs(pairs(store, from, to).await?)),
            Op::Put { .. } | Op::Append { .. } | Op::Delete { .. } | Op::Cas { .. } | Op::Decide { .. } => {
                panic!("{} is a write and must go through the log", op.name())
            }
        }
    }
}
