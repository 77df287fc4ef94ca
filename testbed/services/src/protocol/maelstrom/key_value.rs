//! The clients of Seedbed's own workload `kv`. Unlike Maelstrom's, they look for the leader and resend their requests.

use std::time::Duration;

use contract::NodeId;
use contract::kv::{Op, Ret};
use program::net::Mailbox;
use program::time::{sleep, timeout};
use rand::Rng;
use serde_json::{Value, json};
use sim::rng::{Keys, Purpose};

use super::Maelstrom;
use super::client::DEFINITE_CODES;
use super::network::Message;
use crate::protocol::lines::{arguments, result_of};
use harness::client::{Client, Driver, Failure, Turn};
use harness::report::Ending;
use harness::text::shown;

/// The wait after a refusal. Without it, clients would flood a cluster that has no leader.
const PAUSE: Duration = Duration::from_millis(20);

pub(super) struct KeyValueClient<'a> {
    maelstrom: &'a Maelstrom,
    driver: &'a Driver,
    /// The position in `node_ids` of the node to ask next.
    position: usize,
    requests: u64,
    /// The node that answered the latest operation. One without an answer has tried several.
    answerer: Option<NodeId>,
}

impl<'a> KeyValueClient<'a> {
    pub(super) fn new(maelstrom: &'a Maelstrom, driver: &'a Driver) -> Self {
        Self { maelstrom, driver, position: driver.me.slot(), requests: 0, answerer: None }
    }

    fn accept(&mut self, op: &Op, node: NodeId, reply: &Value) -> Result<Ret, Failure> {
        self.answerer = Some(node);
        let deployment = &self.maelstrom.deployment;
        let kind = format!("{}_ok", op.name());
        let result = match reply["type"] == *kind {
            true => result_of(op, reply.get("value")).map_err(str::to_owned),
            false => Err(format!("needs the type {kind} or error")),
        };
        let ret = result.map_err(|why| {
            let why = format!("the answer to {op} {why}: {}", shown(&reply.to_string()));
            deployment.control.end(Ending::BadInput(why.clone()));
            Failure::Unknown(why)
        })?;
        deployment.writes.borrow_mut().acknowledge(deployment.control.now(), node, op, &ret);
        Ok(ret)
    }
}

impl Client<Op> for KeyValueClient<'_> {
    fn can_turn(&self) -> bool {
        true
    }

    fn turn_to(&mut self, node: NodeId) {
        let position = self.maelstrom.network.nodes.iter().position(|(_, id)| *id == node);
        self.position = position.expect("each node has a name");
    }

    fn latest_node(&self) -> Option<NodeId> {
        self.answerer
    }

    /// Asks one node after another, until one answers.
    async fn perform(&mut self, op: &Op, _: Turn) -> Result<Ret, Failure> {
        let Driver { me, spec, records, .. } = self.driver;
        let Maelstrom { deployment, network, .. } = self.maelstrom;
        let mailbox = Mailbox::open();
        self.answerer = None;
        self.requests += 1;
        let id = self.requests;
        let [key, value] = arguments(op);
        let body = json!({ "type": op.name(), "msg_id": id, "key": key, "value": value });
        let (least, most) = spec.plan_of(*me).retry_after;
        let mut rng = Keys::new(spec.seed).stream(Purpose::new("resend"), me.0.into());
        rng.set_stream(id);
        deployment.writes.borrow_mut().invoke(deployment.control.now(), op);
        loop {
            // The position moves on first, so that the operation after a timeout asks another node.
            let position = self.position % network.nodes.len();
            self.position += 1;
            let dest = network.nodes[position].0.clone();
            network.send(&mailbox, Message { src: me.to_string(), dest, body: body.clone() });
            let reply = async {
                loop {
                    let message = network.receive_message(&mailbox).await;
                    if message.body["in_reply_to"] == id {
                        return message;
                    }
                }
            };
            let Ok(Message { src, body: reply, .. }) = timeout(rng.random_range(least..=most), reply).await
            else {
                continue;
            };
            let position_of = |name: &str| network.nodes.iter().position(|(known, _)| known == name);
            let is_refusal = reply["type"] == "error";
            let next = if is_refusal { reply["leader"].as_str() } else { Some(&*src) }.and_then(position_of);
            if let Some(next) = next {
                self.position = next;
            }
            if !is_refusal {
                return self.accept(op, network.nodes[next.unwrap_or(position)].1, &reply);
            }
            let reason = format!("{src} answered {} with {}", op.name(), shown(&reply.to_string()));
            records.borrow_mut().last_failure = Some(reason.clone());
            if !reply["code"].as_i64().is_some_and(|code| DEFINITE_CODES.contains(&code)) {
                return Err(Failure::Unknown(reason));
            }
            sleep(PAUSE).await;
        }
    }
}
