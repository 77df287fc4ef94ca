//! A starter node for the Maelstrom workloads echo, unique-ids and broadcast.
//! It reads one JSON message per line from stdin, and writes one per line to stdout. Log to stderr.
//!
//! Broadcast uses a star, so a message needs at most two hops. The first node is the hub.
//! State is in memory only. A kill therefore loses messages, and makes `generate` repeat its ids.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use serde_json::{Value, from_value, json};

const RESEND_PERIOD: Duration = Duration::from_millis(500);
const NOT_SUPPORTED: u32 = 10;

#[derive(Default)]
struct Node {
    id: String,
    neighbours: Vec<String>,
    last_msg_id: u64,
    id_count: u64,
    messages: BTreeSet<i64>,
    /// The messages that each neighbour has yet to acknowledge. True marks those that a tick has seen.
    unacknowledged: BTreeMap<String, BTreeMap<i64, bool>>,
}

impl Node {
    fn on_message(&mut self, envelope: &Value) -> Result<(), Box<dyn Error>> {
        let body = &envelope["body"];
        let sender = envelope["src"].as_str().ok_or("the message has no src")?;
        let kind = body["type"].as_str().ok_or("the message has no type")?;
        // Gossip can reach a restarted node before `init` does. The sender will resend it.
        if self.id.is_empty() && kind != "init" {
            return Ok(());
        }
        match kind {
            "init" => {
                self.id = from_value(body["node_id"].clone())?;
                let nodes: Vec<String> = from_value(body["node_ids"].clone())?;
                let (hub, others) = nodes.split_first().ok_or("node_ids is empty")?;
                self.neighbours = if self.id == *hub { others.to_vec() } else { vec![hub.clone()] };
                self.reply(envelope, json!({"type": "init_ok"}));
            }
            "echo" => self.reply(envelope, json!({"type": "echo_ok", "echo": body["echo"]})),
            "generate" => {
                self.id_count += 1;
                let id = format!("{}-{}", self.id, self.id_count);
                self.reply(envelope, json!({"type": "generate_ok", "id": id}));
            }
            // The suggested topology is only advice, and the star needs fewer hops.
            "topology" => self.reply(envelope, json!({"type": "topology_ok"})),
            "broadcast" => {
                self.learn(vec![from_value(body["message"].clone())?], sender);
                self.reply(envelope, json!({"type": "broadcast_ok"}));
            }
            "read" => self.reply(envelope, json!({"type": "read_ok", "messages": self.messages})),
            "gossip" => {
                self.learn(from_value(body["messages"].clone())?, sender);
                self.reply(envelope, json!({"type": "gossip_ok", "messages": body["messages"]}));
            }
            "gossip_ok" => {
                for message in from_value::<Vec<i64>>(body["messages"].clone())? {
                    self.unacknowledged_by(sender).remove(&message);
                }
            }
            _ => {
                let text = format!("unknown type {kind}");
                self.reply(envelope, json!({"type": "error", "code": NOT_SUPPORTED, "text": text}));
            }
        }
        Ok(())
    }

    /// Resends only messages that the previous tick saw too. Younger ones may still be in flight.
    fn on_tick(&mut self) {
        for peer in self.neighbours.clone() {
            let mut overdue = Vec::new();
            for (&message, seen) in self.unacknowledged_by(&peer) {
                if *seen {
                    overdue.push(message);
                }
                *seen = true;
            }
            self.gossip(&peer, &overdue);
        }
    }

    /// Stores messages, and passes the new ones to every neighbour but their sender.
    fn learn(&mut self, messages: Vec<i64>, sender: &str) {
        let news: Vec<i64> = messages.into_iter().filter(|&message| self.messages.insert(message)).collect();
        for peer in self.neighbours.clone() {
            if peer != sender {
                self.unacknowledged_by(&peer).extend(news.iter().map(|&message| (message, false)));
                self.gossip(&peer, &news);
            }
        }
    }

    fn unacknowledged_by(&mut self, peer: &str) -> &mut BTreeMap<i64, bool> {
        self.unacknowledged.entry(peer.to_owned()).or_default()
    }

    fn gossip(&mut self, peer: &str, messages: &[i64]) {
        if !messages.is_empty() {
            self.last_msg_id += 1;
            self.send(peer, json!({"type": "gossip", "msg_id": self.last_msg_id, "messages": messages}));
        }
    }

    /// Answers only requests. Two nodes that answered replies would trade errors forever.
    fn reply(&self, request: &Value, mut body: Value) {
        if let (Some(sender), Some(msg_id), None) =
            (request["src"].as_str(), request["body"].get("msg_id"), request["body"].get("in_reply_to"))
        {
            body["in_reply_to"] = msg_id.clone();
            self.send(sender, body);
        }
    }

    fn send(&self, dest: &str, body: Value) {
        let line = format!("{}\n", json!({"src": self.id, "dest": dest, "body": body}));
        let mut stdout = io::stdout();
        stdout.write_all(line.as_bytes()).and_then(|()| stdout.flush()).expect("cannot write to stdout");
    }
}

fn main() -> Result<(), Box<dyn Error>> {
    // The timer and the input loop share the node.
    let node = Arc::new(Mutex::new(Node::default()));
    let timer_node = Arc::clone(&node);
    thread::spawn(move || {
        loop {
            thread::sleep(RESEND_PERIOD);
            timer_node.lock().expect("the input loop panicked").on_tick();
        }
    });
    for line in io::stdin().lines() {
        let envelope = serde_json::from_str(&line?)?;
        node.lock().expect("the timer panicked").on_message(&envelope)?;
    }
    Ok(())
}
