//! A client's requests to its node, and the form that their replies must have.
//!
//! An operation with a malformed reply counts as unanswered, and the summary warns about it.

use contract::NodeId;
use program::net::Mailbox;
use program::time::timeout;
use serde_json::Value;

use super::network::Message;
use super::{Maelstrom, requests};
use harness::client::{Client, Driver, Failure, TimeoutRule, Turn};
use harness::spec::MaelstromWorkload;
use harness::text::shown;
use harness::workload::calls::Call;

/// The errors after which a request has had no effect, from Maelstrom's `errors.edn`.
pub(super) const DEFINITE_CODES: [i64; 9] = [1, 10, 11, 12, 14, KEY_MISSING, 21, PRECONDITION_FAILED, 30];
pub(super) const KEY_MISSING: i64 = 20;
pub(super) const PRECONDITION_FAILED: i64 = 22;

/// Why a request has no result.
pub(super) struct RequestError {
    /// The code, if the node answered with an error.
    pub(super) code: Option<i64>,
    pub(super) reason: String,
}

/// The result of a reply: the name of its one field, the form of its value in words, and a test for that form.
#[derive(Clone, Copy)]
pub(super) struct ReplyField<'a>(
    pub(super) &'a str,
    pub(super) &'a str,
    pub(super) &'a dyn Fn(&Value) -> bool,
);

/// It stays with one node, unless a read-back names another.
pub(super) struct CallClient<'a> {
    pub(super) maelstrom: &'a Maelstrom,
    driver: &'a Driver,
    /// Its name for Maelstrom, and its id.
    node: &'a (String, NodeId),
    mailbox: Mailbox,
    requests: u64,
}

impl Client<Call> for CallClient<'_> {
    const TIMEOUT: TimeoutRule = TimeoutRule::EachRequest;

    fn is_ready(&self) -> bool {
        self.maelstrom.started.borrow().len() == self.maelstrom.network.nodes.len()
    }

    /// The other workloads may promise their guarantees only to a client that stays.
    fn can_turn(&self) -> bool {
        self.maelstrom.workload == Some(MaelstromWorkload::LinKv)
    }

    fn turn_to(&mut self, node: NodeId) {
        let known = self.maelstrom.network.nodes.iter().find(|(_, id)| *id == node);
        self.node = known.expect("each node has a name");
    }

    fn latest_node(&self) -> Option<NodeId> {
        Some(self.node.1)
    }

    async fn perform(&mut self, call: &Call, _: Turn) -> Result<Value, Failure> {
        // Jepsen restarts a client by an operation of unknown outcome. No node hears of it.
        if call.f == "crash" {
            return Err(Failure::unknown("the client restarts"));
        }
        requests::perform(self, call).await.map_err(|RequestError { code, reason }| {
            self.driver.records.borrow_mut().last_failure = Some(reason.clone());
            let is_definite = code.is_some_and(|code| DEFINITE_CODES.contains(&code));
            if call.is_read || is_definite { Failure::NoEffect(reason) } else { Failure::Unknown(reason) }
        })
    }
}

impl<'a> CallClient<'a> {
    pub(super) fn new(maelstrom: &'a Maelstrom, driver: &'a Driver) -> Self {
        let nodes = &maelstrom.network.nodes;
        let node = &nodes[driver.me.slot() % nodes.len()];
        Self { maelstrom, driver, node, mailbox: Mailbox::open(), requests: 0 }
    }

    /// Sends a request once, and returns the reply's result. It is null if the reply is to have none.
    pub(super) async fn ask(
        &mut self,
        kind: &str,
        mut body: Value,
        field: Option<ReplyField<'_>>,
    ) -> Result<Value, RequestError> {
        let Maelstrom { deployment, network, .. } = self.maelstrom;
        let (node, _) = self.node;
        self.requests += 1;
        body["type"] = kind.into();
        body["msg_id"] = self.requests.into();
        network.send(&self.mailbox, Message { src: self.driver.me.to_string(), dest: node.to_owned(), body });
        let reply = async {
            loop {
                let body = network.receive_message(&self.mailbox).await.body;
                if body["in_reply_to"] == self.requests {
                    return body;
                }
            }
        };
        let Ok(mut reply) = timeout(self.driver.timeout(), reply).await else {
            return Err(RequestError { code: None, reason: format!("{node} did not answer {kind} in time") });
        };
        let is_error = reply["type"] == "error";
        let Some(flaw) = is_error.then(String::new).or_else(|| flaw(kind, &reply, field)) else {
            return Ok(field.map_or(Value::Null, |ReplyField(name, ..)| reply[name].take()));
        };
        let reason = format!("{node} answered {kind} with {}{flaw}", shown(&reply.to_string()));
        if !is_error {
            deployment.report.borrow_mut().malformed_reply.get_or_insert_with(|| reason.clone());
        }
        let code = if is_error { reply["code"].as_i64() } else { None };
        Err(RequestError { code, reason })
    }
}

/// The clause that says how a reply differs from its form.
fn flaw(kind: &str, reply: &Value, field: Option<ReplyField<'_>>) -> Option<String> {
    if reply["type"] != *format!("{kind}_ok") {
        return Some(format!(", whose type must be {kind}_ok"));
    }
    if let Some(ReplyField(name, form, _)) =
        field.filter(|ReplyField(name, _, fits)| !reply.get(name).is_some_and(fits))
    {
        return Some(format!(", which needs `{name}`: {form}"));
    }
    let is_known = |name: &str| {
        matches!(name, "type" | "msg_id" | "in_reply_to") || field.is_some_and(|it| it.0 == name)
    };
    let extra = reply.as_object()?.keys().find(|name| !is_known(name))?;
    Some(format!(", which may not have the field `{}`", shown(extra)))
}
