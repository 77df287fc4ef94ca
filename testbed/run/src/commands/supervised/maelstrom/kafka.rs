//! The client of the workload `kafka`, after Maelstrom's `kafka.clj` and `jepsen.tests.kafka`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::Outcome;
use program::time::sleep;
use rand::Rng;
use serde_json::{Map, Value, json};

use super::client::{Client, ReplyField, RequestError};

/// The mean time between two restarts of a client, in seconds.
const RESTART_EVERY: f64 = 30.0;
/// One in this many operations chooses new keys to poll.
const ASSIGN_EVERY: u32 = 64;
const ASSIGNED_KEYS_MAX: usize = 3;
/// A final poll asks for this many keys. A node may read each message from a service, and would time out on all keys.
const CATCH_UP_KEYS: usize = 16;
/// A client gives up once its final polls have brought nothing for this time in all. It pauses after each such poll.
const CATCH_UP_PATIENCE: Duration = Duration::from_secs(10);
const CATCH_UP_PAUSE: Duration = Duration::from_millis(200);

pub(super) struct Consumer {
    /// The next offset of each assigned key.
    offsets: BTreeMap<String, i64>,
    /// The share of operations that are restarts.
    restarts: f64,
}

/// The values of a map, which may be null if it is empty.
fn all_values(map: &Value, fits: impl Fn(&Value) -> bool) -> bool {
    map.is_null() || map.as_object().is_some_and(|map| map.values().all(fits))
}

impl Consumer {
    /// `mean_gap` is the time between two operations of the client, in seconds.
    pub(super) fn new(mean_gap: f64) -> Self {
        Self { offsets: BTreeMap::new(), restarts: (mean_gap / RESTART_EVERY).min(0.05) }
    }

    pub(super) async fn operate(&mut self, client: &mut Client<'_>, rng: &mut impl Rng) {
        let generator = &client.run.maelstrom().generator;
        if rng.random_bool(self.restarts) {
            self.restart(client);
        } else if rng.random_bool(0.5) {
            let (key, message) = generator.borrow_mut().write(rng);
            self.send(client, key.to_string(), message).await;
        } else if self.offsets.is_empty() || rng.random_ratio(1, ASSIGN_EVERY) {
            let count = rng.random_range(1..=ASSIGNED_KEYS_MAX);
            let keys = (0..count).map(|_| generator.borrow().key(rng).to_string()).collect();
            self.assign(client, keys).await;
        } else {
            self.poll(client).await;
        }
    }

    /// A client starts afresh after an unknown outcome, as a process of Jepsen does.
    fn end(&mut self, client: &Client<'_>, result: Result<Value, RequestError>, is_read: bool) {
        if client.end(result, is_read) == Outcome::Unknown {
            self.offsets.clear();
        }
    }

    fn restart(&mut self, client: &Client<'_>) {
        client.begin("crash", Value::Null, Value::Null);
        client.run.maelstrom().history().complete(client.run.now(), client.id, Outcome::Unknown);
        self.offsets.clear();
    }

    async fn send(&mut self, client: &mut Client<'_>, key: String, message: u32) {
        client.begin("send", Value::Null, json!([["send", key, message]]));
        let field = ReplyField("offset", "a whole number", &Value::is_i64);
        let result = client.ask("send", json!({ "key": key, "msg": message }), Some(field)).await;
        if let Some(offset) = result.as_ref().ok().and_then(Value::as_i64) {
            let generator = &mut client.run.maelstrom().generator.borrow_mut();
            let end = generator.log_ends.entry(key.clone()).or_insert(offset);
            *end = offset.max(*end);
        }
        self.end(client, result.map(|offset| json!([["send", key, [offset, message]]])), false);
    }

    /// Maelstrom's client asks for the committed offsets, but starts a new key at 0 all the same.
    async fn assign(&mut self, client: &mut Client<'_>, keys: BTreeSet<String>) {
        client.begin("assign", Value::Null, json!(keys));
        let field = ReplyField("offsets", "a map of whole numbers", &|map| all_values(map, Value::is_i64));
        let result = client.ask("list_committed_offsets", json!({ "keys": keys }), Some(field)).await;
        if result.is_ok() {
            let offset = |key: String| (key.clone(), self.offsets.get(&key).copied().unwrap_or(0));
            self.offsets = keys.into_iter().map(offset).collect();
        }
        self.end(client, result.map(|_| Value::Null), true);
    }

    async fn poll(&mut self, client: &mut Client<'_>) {
        client.begin("poll", Value::Null, json!([["poll"]]));
        let result = self.poll_and_commit(client).await;
        self.end(client, result.map(|logs| json!([["poll", logs]])), false);
    }

    async fn poll_and_commit(&mut self, client: &mut Client<'_>) -> Result<Value, RequestError> {
        let is_pair =
            |pair: &Value| matches!(pair.as_array().map(Vec::as_slice), Some([offset, _]) if offset.is_i64());
        let is_log =
            |log: &Value| log.is_null() || log.as_array().is_some_and(|pairs| pairs.iter().all(is_pair));
        let field = ReplyField("msgs", "a map of lists of [offset, message]", &|map| all_values(map, is_log));
        let logs = client.ask("poll", json!({ "offsets": self.offsets }), Some(field)).await?;
        let highest = |log: &Value| log.as_array()?.iter().filter_map(|pair| pair[0].as_i64()).max();
        let polled = logs.as_object().into_iter().flat_map(Map::iter);
        let polled: BTreeMap<_, _> = polled.filter_map(|(key, log)| Some((key, highest(log)?))).collect();
        if !polled.is_empty() {
            client.ask("commit_offsets", json!({ "offsets": polled }), None).await?;
        }
        for (key, highest) in polled {
            let next = self.offsets.entry(key.clone()).or_default();
            *next = highest.saturating_add(1).max(*next);
        }
        Ok(logs)
    }

    /// Polls every log from its start, up to its last acknowledged message.
    pub(super) async fn catch_up(mut self, client: &mut Client<'_>) {
        let run = client.run;
        let ends = Vec::from_iter(run.maelstrom().generator.borrow().log_ends.clone());
        let mut fruitless = Duration::ZERO;
        self.restart(client);
        for ends in ends.chunks(CATCH_UP_KEYS) {
            self.offsets.clear();
            while ends.iter().any(|(key, end)| self.offsets.get(key).is_none_or(|next| next <= end)) {
                if self.offsets.is_empty() {
                    client.begin("assign", Value::Null, ends.iter().map(|(key, _)| key.as_str()).collect());
                    self.offsets = ends.iter().map(|(key, _)| (key.clone(), 0)).collect();
                    self.end(client, Ok(Value::Null), true);
                }
                let (began, before) = (run.now(), self.offsets.clone());
                self.poll(client).await;
                if self.offsets <= before {
                    sleep(CATCH_UP_PAUSE).await;
                    fruitless += run.now().since(began);
                }
                if fruitless >= CATCH_UP_PATIENCE {
                    return;
                }
            }
        }
    }
}
