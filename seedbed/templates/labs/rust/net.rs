//! Messages as lines of JSON on the standard input and output. You need not change this file.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};
use std::ops::RangeInclusive;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The number of a node, from 1.
pub type NodeId = usize;

/// A client's request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Request {
    pub client: String,
    /// Each client numbers its requests upwards.
    pub id: u64,
    /// Such as `get` or `put`.
    pub kind: String,
    pub key: String,
    pub value: Value,
}

pub enum Event<M> {
    /// 20 ms have passed.
    Tick,
    /// A message from another node.
    Peer(NodeId, M),
    Request(Request),
    /// The answer of a service, such as `lin-kv`.
    Service(Value),
}

pub struct Net {
    pub me: NodeId,
    /// The number of all nodes.
    pub nodes: usize,
    /// The lines that the current event has caused.
    output: String,
}

fn number(name: &Value) -> Option<NodeId> {
    name.as_str()?.strip_prefix('n')?.parse().ok()
}

impl Net {
    /// Waits for the message that names this node.
    pub fn start() -> Self {
        let mut net = Self { me: 0, nodes: 0, output: String::new() };
        let init = net.read();
        let body = &init["body"];
        net.me = number(&body["node_id"]).expect("the first message should name this node");
        net.nodes = body["node_ids"].as_array().map_or(0, Vec::len);
        net.post("c0", json!({ "type": "init_ok", "in_reply_to": body["msg_id"] }));
        net
    }

    /// Sends the messages of the last event, and waits for the next event. So a message leaves only after its handler
    /// has returned, and everything that the handler has synced is durable by then.
    pub fn next<M: DeserializeOwned>(&mut self) -> Event<M> {
        let mut message = self.read();
        let (mut body, text) =
            (message["body"].take(), |it: &Value| it.as_str().unwrap_or_default().to_owned());
        match (number(&message["src"]), text(&message["src"])) {
            (Some(peer), _) => {
                Event::Peer(peer, serde_json::from_value(body).expect("a peer should send a message"))
            }
            _ if body["type"] == "tick" => Event::Tick,
            (_, source) if !source.starts_with('c') => Event::Service(body),
            (_, client) => Event::Request(Request {
                client,
                id: body["msg_id"].as_u64().unwrap_or_default(),
                kind: text(&body["type"]),
                key: text(&body["key"]),
                value: body.get_mut("txn").map(Value::take).unwrap_or_else(|| body["value"].take()),
            }),
        }
    }

    /// The other nodes.
    pub fn peers(&self) -> Vec<NodeId> {
        (1..=self.nodes).filter(|node| *node != self.me).collect()
    }

    /// The size of a majority of all nodes.
    pub fn majority(&self) -> usize {
        self.nodes / 2 + 1
    }

    /// A random number. The test's seed decides it.
    pub fn random(&self, range: RangeInclusive<u64>) -> u64 {
        range.start() + RandomState::new().hash_one(()) % (range.end() - range.start() + 1)
    }

    /// Sends a message to a node. It may be lost, late or repeated.
    pub fn send(&mut self, to: NodeId, message: &impl Serialize) {
        self.post(&format!("n{to}"), json!(message));
    }

    /// Gives a client its result.
    pub fn answer(&mut self, request: &Request, value: Value) {
        let field = if request.kind == "txn" { "txn" } else { "value" };
        let body = json!({ "type": format!("{}_ok", request.kind), "in_reply_to": request.id, field: value });
        self.post(&request.client, body);
    }

    /// Tells a client that this node has not taken its request. The client asks `leader` next.
    pub fn refuse(&mut self, request: &Request, leader: Option<NodeId>) {
        let leader = leader.map(|leader| format!("n{leader}"));
        self.post(
            &request.client,
            json!({ "type": "error", "code": 11, "in_reply_to": request.id, "leader": leader }),
        );
    }

    /// Sends a body to the node, client or service with this name.
    pub fn post(&mut self, to: &str, body: Value) {
        self.print(json!({ "src": format!("n{}", self.me), "dest": to, "body": body }));
    }

    pub fn print(&mut self, line: Value) {
        self.output += &format!("{line}\n");
    }

    fn read(&mut self) -> Value {
        let mut line = String::new();
        io::stdout()
            .write_all(std::mem::take(&mut self.output).as_bytes())
            .expect("the output should be open");
        if io::stdin().read_line(&mut line).expect("the input should be text") == 0 {
            std::process::exit(0);
        }
        serde_json::from_str(&line).expect("each line should be JSON")
    }
}
