//! Runs a replica as a node of Maelstrom's protocol, with ticks and the workload `kv` (`docs/guides/maelstrom.md`).

use std::collections::BTreeMap;
use std::{fmt, io};

use anyhow::Result;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, from_value, json};

/// Maelstrom's code `temporarily-unavailable`. It tells the client that the request had no effect.
const REFUSED: u32 = 11;

pub type Pairs = BTreeMap<String, String>;

/// A `put`, or a `get` if it has no value.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    client: String,
    id: u64,
    pub key: String,
    pub value: Option<String>,
}

impl Request {
    /// Returns the key's value afterwards.
    pub fn apply(&self, pairs: &mut Pairs) -> Option<String> {
        pairs.extend(self.value.clone().map(|value| (self.key.clone(), value)));
        pairs.get(&self.key).cloned()
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "request {} of {}", self.id, self.client)
    }
}

/// A node's place in the cluster. Ids count from 1.
pub struct Network {
    pub id: u64,
    names: Vec<String>,
}

impl Network {
    pub fn ids(&self) -> Vec<u64> {
        (1..=self.names.len() as u64).collect()
    }

    pub fn send(&self, to: u64, message: impl Serialize) {
        self.print(&self.names[to as usize - 1], json!({ "type": "peer", "message": message }));
    }

    pub fn answer(&self, request: &Request, value: Option<String>) {
        let kind = if request.value.is_some() { "put_ok" } else { "get_ok" };
        self.print(&request.client, json!({ "type": kind, "in_reply_to": request.id, "value": value }));
    }

    pub fn refuse(&self, request: &Request) {
        self.print(&request.client, json!({ "type": "error", "in_reply_to": request.id, "code": REFUSED }));
    }

    fn print(&self, to: &str, body: Value) {
        // One call writes the whole line.
        let line =
            json!({ "src": self.names[self.id as usize - 1], "dest": to, "body": body }).to_string() + "\n";
        print!("{line}");
    }
}

pub trait Replica: Sized {
    type Message: DeserializeOwned;

    fn start(network: Network) -> Result<Self>;
    /// A replica with threads and timers of its own needs neither this method nor `flush`.
    fn on_tick(&mut self) {}
    fn on_message(&mut self, message: Self::Message) -> Result<()>;
    fn on_request(&mut self, request: Request) -> Result<()>;
    /// Persists, sends and applies all that the latest input has caused.
    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}

pub fn serve<R: Replica>() -> Result<()> {
    let mut replica = None;
    for line in io::stdin().lines() {
        let mut envelope: Value = serde_json::from_str(&line?)?;
        let (client, mut body): (String, _) = (from_value(envelope["src"].take())?, envelope["body"].take());
        match (body["type"].take().as_str(), &mut replica) {
            (Some("init"), None) => {
                let names: Vec<String> = from_value(body["node_ids"].take())?;
                let id = 1 + names.iter().take_while(|name| body["node_id"] != **name).count() as u64;
                let network = Network { id, names };
                network.print(&client, json!({ "type": "init_ok", "in_reply_to": body["msg_id"] }));
                replica = Some(R::start(network)?);
            }
            (Some("tick"), Some(replica)) => replica.on_tick(),
            (Some("peer"), Some(replica)) => replica.on_message(from_value(body["message"].take())?)?,
            (Some("get" | "put"), Some(replica)) => {
                let (id, key) = (from_value(body["msg_id"].take())?, from_value(body["key"].take())?);
                replica.on_request(Request { client, id, key, value: from_value(body["value"].take())? })?;
            }
            // A message can reach a restarted node before `init` does.
            _ => continue,
        }
        replica.iter_mut().try_for_each(R::flush)?;
    }
    Ok(())
}
