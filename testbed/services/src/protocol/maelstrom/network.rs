//! The names of all machines, and the lines that pass between them.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt::Write;

use contract::{Address, ClientId, NodeId};
use program::net::Mailbox;
use serde::Deserialize;
use serde_json::Value;

use harness::hash::mix_bytes;
use harness::report::MessageCounts;
use harness::spec::MaelstromSpec;

/// The client that sends `init` and `topology`. Each node's relay plays it.
pub(super) const STARTER: &str = "c0";

#[derive(Deserialize)]
pub(super) struct Message {
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) body: Value,
}

pub(super) struct Network {
    /// In the order of `node_ids`.
    pub(super) nodes: Vec<(String, NodeId)>,
    pub(super) clients: u16,
    has_services: bool,
    /// The messages of clients, and all others.
    pub(super) counts: Cell<[MessageCounts; 2]>,
    /// The number of messages that clients have sent.
    pub(super) requests: Cell<u64>,
    /// The hashes of the lines that have reached or left a client or a service.
    delivered: RefCell<BTreeSet<u64>>,
}

impl Network {
    pub(super) fn new(nodes: Vec<(String, NodeId)>, clients: u16, has_services: bool) -> Self {
        Self {
            nodes,
            clients,
            has_services,
            counts: Cell::default(),
            requests: Cell::new(0),
            delivered: RefCell::default(),
        }
    }

    pub(super) fn name_of(&self, node: NodeId) -> &str {
        &self.nodes.iter().find(|(_, id)| *id == node).expect("each node has a name").0
    }

    /// The machine behind a name.
    pub(super) fn address(&self, name: &str) -> Option<Address> {
        let number = name.strip_prefix('c').and_then(|digits| digits.parse().ok());
        let client = number.filter(|number| (1..=self.clients).contains(number));
        let service =
            (self.has_services && MaelstromSpec::SERVICES.contains(&name)).then_some(self.clients + 1);
        let node = || self.nodes.iter().find(|(known, _)| known == name).map(|(_, id)| Address::Node(*id));
        client.or(service).map(|number| ClientId(number).into()).or_else(node)
    }

    fn count(&self, is_of_client: bool, change: impl FnOnce(&mut MessageCounts)) {
        let mut counts = self.counts.get();
        change(&mut counts[usize::from(!is_of_client)]);
        self.counts.set(counts);
    }

    fn has_client(&self, ends: [Address; 2]) -> bool {
        ends.into_iter().any(|end| self.is_client(end))
    }

    /// The machine of the services does not count.
    fn is_client(&self, machine: Address) -> bool {
        matches!(machine, Address::Client(client) if client.0 <= self.clients)
    }

    /// The line of a message, with a new id. The type comes first in the body, because reports cut long lines.
    fn line(&self, Message { src, dest, mut body }: Message) -> String {
        let id: u64 = self.counts.get().iter().map(|counts| counts.sent).sum();
        let mut line = format!("{{\"src\":{},\"dest\":{},\"body\":", Value::from(src), Value::from(dest));
        let _ =
            match body.as_object_mut().and_then(|fields| Some((fields.remove("type")?, fields.is_empty()))) {
                Some((kind, true)) => write!(line, "{{\"type\":{kind}}}"),
                Some((kind, false)) => write!(line, "{{\"type\":{kind},{}", &body.to_string()[1..]),
                None => write!(line, "{body}"),
            };
        let _ = write!(line, ",\"id\":{id}}}");
        line
    }

    /// Sends a message from the caller's machine.
    ///
    /// # Panics
    /// If its destination has no [address](Self::address).
    pub(super) fn send(&self, mailbox: &Mailbox, message: Message) {
        let to = self.address(&message.dest).expect("the destination was checked");
        mailbox.send(to, &self.line(message));
        self.count(self.has_client([here(), to]), |counts| counts.sent += 1);
        if self.is_client(here()) {
            self.requests.update(|requests| requests + 1);
        }
    }

    /// The line of a message between [`STARTER`] and a node. It crosses no network.
    pub(super) fn pass_directly(&self, message: Message) -> String {
        let line = self.line(message);
        self.count(true, |counts| (counts.sent, counts.received) = (counts.sent + 1, counts.received + 1));
        line
    }

    /// The next line for the caller's machine, with its sender. Only messages between nodes can arrive twice: a client's
    /// request that did would take effect twice on a correct node.
    pub(super) async fn receive(&self, mailbox: &Mailbox) -> (Address, contract::Bytes) {
        loop {
            let (from, line) = mailbox.receive().await;
            let is_of_nodes = matches!((from, here()), (Address::Node(_), Address::Node(_)));
            if is_of_nodes || self.delivered.borrow_mut().insert(mix_bytes(0, &line)) {
                self.count(self.has_client([from, here()]), |counts| counts.received += 1);
                return (from, line);
            }
        }
    }

    /// Like [`Network::receive`], for a client or a service.
    pub(super) async fn receive_message(&self, mailbox: &Mailbox) -> Message {
        serde_json::from_slice(&self.receive(mailbox).await.1)
            .expect("the network carries only its own lines")
    }
}

fn here() -> Address {
    program::who_runs().expect("only a program sends and receives")
}
