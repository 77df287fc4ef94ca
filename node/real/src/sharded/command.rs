//! Runs the steps of one command as a serializable transaction. [`protocols::multi`] defines their results.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{Bytes, Order, Time, WireSize};
use protocols::multi::{ANSWER_BYTES_MAX, Multi, Outcome, Step, Stepped};
use protocols::percolator::Span;
use tokio::time::{Instant, sleep, timeout_at};
use transaction::{Error, Transaction};

use super::{LATCHES, PAGE, ShardedStore};

/// The largest value. With the longest key it fits one request of a transaction.
pub(crate) const VALUE_BYTES_MAX: usize = 500 << 10;
/// The longest pause after a conflict, in milliseconds.
const BACKOFF_MS_MAX: u64 = 32;

impl ShardedStore {
    /// Runs a command at most once. Returns `None` after the deadline; the command may still take effect.
    pub(crate) async fn call(&self, multi: &Multi, deadline: Instant) -> Option<Outcome> {
        let until = self.database.now() + deadline.saturating_duration_since(Instant::now());
        // Without latches, the writers of a hot key would abort each other. The ascending order prevents a deadlock.
        let mut held = Vec::new();
        for latch in BTreeSet::from_iter(multi.0.iter().filter_map(latch_of)) {
            held.push(timeout_at(deadline, self.latches[latch].lock()).await.ok()?);
        }
        let mut backoff_ms = 1;
        loop {
            match self.attempt(multi, until).await {
                Ok(outcome) => return Some(outcome),
                Err(Error::Conflict) => {
                    backoff_ms = BACKOFF_MS_MAX.min(2 * backoff_ms);
                    sleep(Duration::from_millis(fastrand::u64(..backoff_ms))).await;
                }
                Err(Error::TooLarge) => return Some(Outcome::ValueTooLarge),
                Err(_) => return None,
            }
        }
    }

    async fn attempt(&self, multi: &Multi, until: Time) -> Result<Outcome, Error> {
        let (mut transaction, mut results, mut bytes) = (self.database.begin(until).await?, Vec::new(), 0);
        for step in &multi.0 {
            let result = execute(&mut transaction, step).await?;
            bytes += result.wire_size();
            if bytes > ANSWER_BYTES_MAX {
                return Ok(Outcome::AnswerTooLarge);
            }
            results.push(result);
        }
        transaction.commit().await.map(|()| Outcome::Done(results))
    }
}

/// The latch of the key that a step writes, if it writes one.
fn latch_of(step: &Step) -> Option<usize> {
    let Step::Kv(Op::Put { key, .. } | Op::Append { key, .. } | Op::Delete { key } | Op::Cas { key, .. }) =
        step
    else {
        return None;
    };
    Some(crc32c::crc32c(key) as usize % LATCHES)
}

async fn execute(transaction: &mut Transaction, step: &Step) -> Result<Stepped, Error> {
    let op = match step {
        Step::Kv(op) => op,
        Step::Length(key) => {
            return Ok(Stepped::Length(transaction.get(key).await?.map(|value| value.len() as u64)));
        }
        Step::Keys { from, limit } => {
            return keys(transaction, from, *limit as usize).await.map(Stepped::Keys);
        }
    };
    Ok(Stepped::Kv(match op {
        Op::Get { key } => Ret::Value(transaction.get(key).await?),
        Op::Put { key, value } => put(transaction, key, value.clone()).map(|()| Ret::Done)?,
        Op::Append { key, value } => {
            let old = transaction.get(key).await?.unwrap_or_default();
            put(transaction, key, [&old[..], value].concat().into()).map(|()| Ret::Done)?
        }
        Op::Delete { key } => transaction.delete(key.clone()).map(|()| Ret::Done)?,
        Op::Cas { key, expected, value } => {
            let is_expected = transaction.get(key).await? == *expected;
            if is_expected {
                put(transaction, key, value.clone())?;
            }
            Ret::Swapped(is_expected)
        }
        other => unreachable!("no Redis command becomes {other}"),
    }))
}

fn put(transaction: &mut Transaction, key: &Bytes, value: Bytes) -> Result<(), Error> {
    if value.len() > VALUE_BYTES_MAX { Err(Error::TooLarge) } else { transaction.put(key.clone(), value) }
}

/// Scans a page at a time, so that the values need not fit in memory together.
async fn keys(transaction: &mut Transaction, from: &Bytes, limit: usize) -> Result<Vec<Bytes>, Error> {
    let (mut rest, mut keys) = (Span { start: from.clone(), end: None }, Vec::new());
    loop {
        let wanted = (limit - keys.len()).min(PAGE.get() as usize);
        let page = transaction.scan(&rest, Order::Ascending, wanted).await?;
        let next = page.last().filter(|_| page.len() == wanted).map(|(last, _)| [last, &[0][..]].concat());
        keys.extend(page.into_iter().map(|(key, _)| key));
        let Some(next) = next else { return Ok(keys) };
        rest.start = next.into();
    }
}
