//! The clients of Seedbed's own workload `kv`. Unlike Maelstrom's, they look for the leader and resend their requests.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{ClientId, NodeId};
use program::Node;
use program::net::Mailbox;
use program::time::{sleep, timeout};
use rand::Rng;
use serde_json::{Value, json};
use sim::rng::{Keys, Purpose};

use super::client::DEFINITE_CODES;
use super::network::Message;
use crate::commands::supervised::clients::{arguments, result_of};
use crate::commands::supervised::{CommandRun, EarlyEnd};
use crate::programs::Failure;
use crate::spec::RunSpec;
use crate::text::shown;

/// The wait after a refusal. Without it, clients would flood a cluster that has no leader.
const PAUSE: Duration = Duration::from_millis(20);

#[derive(Default)]
struct ClientState {
    /// The position in `node_ids` of the node to ask next.
    position: usize,
    requests: u64,
}

pub(super) struct KeyValueClients {
    run: Rc<CommandRun>,
    spec: RunSpec,
    clients: RefCell<BTreeMap<ClientId, ClientState>>,
}

impl KeyValueClients {
    pub(super) fn new(run: &Rc<CommandRun>, spec: &RunSpec) -> Self {
        Self { run: Rc::clone(run), spec: spec.clone(), clients: RefCell::default() }
    }

    fn with_state<T>(&self, me: ClientId, change: impl FnOnce(&mut ClientState) -> T) -> T {
        let first = || ClientState { position: me.slot(), requests: 0 };
        change(self.clients.borrow_mut().entry(me).or_insert_with(first))
    }

    /// Asks one node after another, until one answers. The caller ends this at the workload's timeout.
    pub(super) async fn perform(self: Rc<Self>, client: Node, op: Op) -> Result<Ret, Failure> {
        let (me, network, mailbox) =
            (ClientId(client.number()), &self.run.maelstrom().network, Mailbox::open());
        let id = self.with_state(me, |state| {
            state.requests += 1;
            state.requests
        });
        let [key, value] = arguments(&op);
        let body = json!({ "type": op.name(), "msg_id": id, "key": key, "value": value });
        let (least, most) = self.spec.workloads[self.spec.workload_of(me)].retry_after;
        let mut rng = Keys::new(self.spec.seed).stream(Purpose::new("resend"), me.0.into());
        rng.set_stream(id);
        self.run.writes.borrow_mut().invoke(self.run.now(), &op);
        loop {
            // The position moves on first, so that the operation after a timeout asks another node.
            let position = self.with_state(me, |state| {
                state.position += 1;
                (state.position - 1) % network.nodes.len()
            });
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
            next.into_iter().for_each(|next| self.with_state(me, |state| state.position = next));
            if !is_refusal {
                return self.accept(&op, network.nodes[next.unwrap_or(position)].1, &reply);
            }
            let reason = format!("{src} answered {} with {}", op.name(), shown(&reply.to_string()));
            self.run.client_failure.replace(Some(reason.clone()));
            if !reply["code"].as_i64().is_some_and(|code| DEFINITE_CODES.contains(&code)) {
                return Err(Failure::Unknown(reason));
            }
            sleep(PAUSE).await;
        }
    }

    fn accept(&self, op: &Op, node: NodeId, reply: &Value) -> Result<Ret, Failure> {
        let kind = format!("{}_ok", op.name());
        let result = match reply["type"] == *kind {
            true => result_of(op, reply.get("value")).map_err(str::to_owned),
            false => Err(format!("needs the type {kind} or error")),
        };
        let ret = result.map_err(|why| {
            let why = format!("the answer to {op} {why}: {}", shown(&reply.to_string()));
            self.run.end(EarlyEnd::BadAnswer(why.clone()));
            Failure::Unknown(why)
        })?;
        self.run.acknowledge(node, op, &ret);
        Ok(ret)
    }
}
