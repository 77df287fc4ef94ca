//! The stores and the timestamp oracle that nodes can ask, after Maelstrom's `service.clj`. `slow-kv` is our own.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use contract::Time;
use program::net::Mailbox;
use program::spawn;
use program::time::sleep;
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::Maelstrom;
use super::network::Message;

/// How many states `seq-kv` keeps.
const STATES: u64 = 32;
/// The time that `slow-kv` takes for each byte of a value.
const SLOW_BYTE: Duration = Duration::from_micros(100);

/// Keys and values, in their latest [`STATES`].
#[derive(Default)]
pub(super) struct Store {
    /// The number of the newest state.
    newest: u64,
    /// The values of each key, each with the first state that has it.
    versions: BTreeMap<String, VecDeque<(u64, Value)>>,
}

fn error(code: u32, text: &str) -> Value {
    json!({ "type": "error", "code": code, "text": text })
}

impl Store {
    /// The reply to a request in one state, and the key's new value if it changes.
    fn try_in(&self, state: u64, request: &Value) -> (Value, Option<Value>) {
        let versions = self.versions.get(&request["key"].to_string()).into_iter().flatten();
        let stored = versions.rev().find(|(since, _)| *since <= state).map(|(_, value)| value);
        let write = |kind, field| {
            (json!({ "type": kind }), Some(&request[field]).filter(|it| Some(*it) != stored).cloned())
        };
        let reply = match (request["type"].as_str(), stored) {
            (Some("read"), Some(value)) => json!({ "type": "read_ok", "value": value }),
            (Some("write"), _) => return write("write_ok", "value"),
            (Some("cas"), Some(value)) if *value == request["from"] => return write("cas_ok", "to"),
            (Some("cas"), Some(value)) => {
                error(22, &format!("current value {value} is not {}", request["from"]))
            }
            (Some("cas"), None) if request["create_if_not_exists"] == true => return write("cas_ok", "to"),
            (Some("read" | "cas"), None) => error(20, "key does not exist"),
            _ => error(10, "a store answers only read, write and cas"),
        };
        (reply, None)
    }

    fn oldest(&self) -> u64 {
        (self.newest + 1).saturating_sub(STATES)
    }

    /// Carries out a request in the newest state.
    pub(super) fn apply(&mut self, request: &Value) -> Value {
        let (reply, written) = self.try_in(self.newest, request);
        let Some(value) = written else { return reply };
        self.newest += 1;
        let oldest = self.oldest();
        let versions = self.versions.entry(request["key"].to_string()).or_default();
        versions.push_back((self.newest, value));
        while versions.get(1).is_some_and(|(since, _)| *since <= oldest) {
            versions.pop_front();
        }
        reply
    }
}

#[derive(Default)]
pub(super) struct Services {
    linearizable: Store,
    sequential: Store,
    /// The latest state of `sequential` that each node has seen.
    seen: BTreeMap<String, u64>,
    /// Maelstrom's manual promises that they merge. Its code discards each merge, and nodes are written for that.
    replicas: [Store; 2],
    timestamps: u64,
    pub(super) slow: Store,
    /// The end of each node's latest transfer from or to `slow`.
    busy_until: BTreeMap<String, Time>,
}

impl Services {
    fn answer(&mut self, Message { src, dest, mut body }: Message, rng: &mut impl Rng) -> Value {
        match dest.as_str() {
            "lin-kv" => self.linearizable.apply(&body),
            "slow-kv" => self.slow.apply(&body),
            "seq-kv" => {
                let (store, seen) = (&mut self.sequential, self.seen.entry(src).or_default());
                *seen = rng.random_range(store.oldest().max(*seen)..=store.newest);
                // A request that changes nothing fits into the past. Any other must come last.
                if let (reply, None) = store.try_in(*seen, &body) {
                    return reply;
                }
                let reply = store.apply(&body);
                *seen = store.newest;
                reply
            }
            "lww-kv" => {
                body.as_object_mut().map(|fields| fields.remove("create_if_not_exists"));
                self.replicas[rng.random_range(0..2)].apply(&body)
            }
            _ if body["type"] == "ts" => {
                self.timestamps += 1;
                json!({ "type": "ts_ok", "ts": self.timestamps - 1 })
            }
            _ => error(10, "lin-tso answers only ts"),
        }
    }

    /// The time until `slow-kv` has moved a value for a node, after the node's earlier values.
    fn transfer(&mut self, node: &str, bytes: usize, now: Time) -> Duration {
        let end = self.busy_until.entry(node.to_owned()).or_insert(now);
        *end = now.max(*end) + SLOW_BYTE * u32::try_from(bytes).unwrap_or(u32::MAX);
        end.since(now)
    }
}

pub(super) async fn serve(maelstrom: Rc<Maelstrom>, mut rng: ChaCha8Rng) {
    let mailbox = Rc::new(Mailbox::open());
    let value_bytes = |body: &Value| body.get("value").map_or(0, |value| value.to_string().len());
    loop {
        let request = maelstrom.network.receive_message(&mailbox).await;
        let (src, dest, id) = (request.dest.clone(), request.src.clone(), request.body["msg_id"].clone());
        let written = (src == "slow-kv").then(|| value_bytes(&request.body));
        let mut services = maelstrom.services.borrow_mut();
        let mut body = services.answer(request, &mut rng);
        body["in_reply_to"] = id;
        // A node may have passed on a greeting, whose sender has no machine.
        if maelstrom.network.address(&dest).is_none() {
            continue;
        }
        let delay = written.map(|written| {
            services.transfer(&dest, written + value_bytes(&body), maelstrom.deployment.control.now())
        });
        let maelstrom = Rc::clone(&maelstrom);
        let mailbox = Rc::clone(&mailbox);
        let send = move || maelstrom.network.send(&mailbox, Message { src, dest, body });
        match delay {
            None => send(),
            Some(delay) => drop(spawn(async move {
                sleep(delay).await;
                send();
            })),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    /// Returns the value of a read, the code of an error, or else the type.
    fn asker(service: &str) -> impl FnMut(&str, Value) -> String {
        let (mut services, mut rng) = (Services::default(), ChaCha8Rng::seed_from_u64(1));
        move |src, body| {
            let reply =
                services.answer(Message { src: src.to_owned(), dest: service.to_owned(), body }, &mut rng);
            ["value", "ts", "code", "type"]
                .iter()
                .find_map(|it| reply.get(it))
                .expect("it has a type")
                .to_string()
        }
    }

    fn write(value: u32) -> Value {
        json!({ "type": "write", "key": [1], "value": value })
    }

    fn read() -> Value {
        json!({ "type": "read", "key": [1] })
    }

    #[test]
    fn linearizable_store_creates_and_compares() {
        let mut ask = asker("lin-kv");
        let cas = |from, creates| json!({ "type": "cas", "key": [1], "from": from, "to": 7, "create_if_not_exists": creates });
        let requests = [read(), cas(1, false), cas(1, true), cas(1, true), write(1), cas(1, false), read()];
        let expected = ["20", "20", "\"cas_ok\"", "22", "\"write_ok\"", "\"cas_ok\"", "7"];
        assert_eq!(requests.map(|request| ask("n1", request)), expected);
    }

    #[test]
    fn sequential_store_is_stale_within_32_states_and_never_goes_back() {
        let mut ask = asker("seq-kv");
        (101..=200).for_each(|value| drop(ask("writer", write(value))));
        assert_eq!(ask("writer", read()), "200");
        let firsts = BTreeSet::from_iter((0..500).map(|node| ask(&format!("n{node}"), read())));
        assert_eq!(firsts, (169..=200).map(|value| value.to_string()).collect());
        assert!((0..50).map(|_| ask("reader", read())).is_sorted());
    }

    #[test]
    fn last_write_wins_store_may_miss_a_write_and_timestamps_count() {
        let mut ask = asker("lww-kv");
        ask("n1", write(1));
        assert_eq!(
            BTreeSet::from_iter((0..20).map(|_| ask("n1", read()))),
            ["1", "20"].map(str::to_owned).into()
        );
        let mut ask = asker("lin-tso");
        assert_eq!([(); 2].map(|()| ask("n1", json!({ "type": "ts" }))), ["0", "1"]);
    }
}
