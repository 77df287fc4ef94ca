//! A client's requests to its node, and the form that their replies must have.

use std::time::Duration;

use contract::{ClientId, Outcome};
use program::net::Mailbox;
use program::time::timeout;
use serde_json::Value;

use super::network::Message;
use crate::commands::supervised::CommandRun;
use crate::text::shown;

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

pub(super) struct Client<'a> {
    pub(super) run: &'a CommandRun,
    pub(super) id: ClientId,
    /// The number of the arrival that it works on.
    pub(super) arrival: u64,
    node: &'a str,
    mailbox: Mailbox,
    timeout: Duration,
    requests: u64,
}

impl<'a> Client<'a> {
    pub(super) fn new(run: &'a CommandRun, id: ClientId, timeout: Duration) -> Self {
        let nodes = &run.maelstrom().network.nodes;
        let node = &nodes[id.slot() % nodes.len()].0;
        Self { run, id, arrival: 0, node, mailbox: Mailbox::open(), timeout, requests: 0 }
    }

    /// Sends a request once, and returns the reply's result. It is null if the reply is to have none.
    pub(super) async fn ask(
        &mut self,
        kind: &str,
        mut body: Value,
        field: Option<ReplyField<'_>>,
    ) -> Result<Value, RequestError> {
        let (network, node) = (&self.run.maelstrom().network, self.node);
        self.requests += 1;
        (body["type"], body["msg_id"]) = (kind.into(), self.requests.into());
        network.send(&self.mailbox, Message { src: self.id.to_string(), dest: node.to_owned(), body });
        let reply = async {
            loop {
                let body = network.receive_message(&self.mailbox).await.body;
                if body["in_reply_to"] == self.requests {
                    return body;
                }
            }
        };
        let Ok(mut reply) = timeout(self.timeout, reply).await else {
            return Err(RequestError { code: None, reason: format!("{node} did not answer {kind} in time") });
        };
        let is_error = reply["type"] == "error";
        let Some(flaw) = is_error.then(String::new).or_else(|| flaw(kind, &reply, field)) else {
            return Ok(field.map_or(Value::Null, |ReplyField(name, ..)| reply[name].take()));
        };
        let reason = format!("{node} answered {kind} with {}{flaw}", shown(&reply.to_string()));
        if !is_error {
            self.run.report.borrow_mut().malformed_reply.get_or_insert_with(|| reason.clone());
        }
        Err(RequestError { code: reply["code"].as_i64().filter(|_| is_error), reason })
    }

    /// Records the start of an operation.
    pub(super) fn begin(&self, f: &str, key: Value, value: Value) {
        self.run.maelstrom().history().invoke(self.run.now(), (self.id, self.arrival), f, [key, value]);
    }

    /// Records the end of an operation. A read changes nothing, so it has failed after any error.
    pub(super) fn end(&self, result: Result<Value, RequestError>, is_read: bool) -> Outcome<()> {
        let (recorded, outcome) = match result {
            Ok(value) => (Outcome::Ok(value), Outcome::Ok(())),
            Err(RequestError { code, reason }) => {
                self.run.client_failure.replace(Some(reason));
                match is_read || code.is_some_and(|code| DEFINITE_CODES.contains(&code)) {
                    true => (Outcome::Fail, Outcome::Fail),
                    false => (Outcome::Unknown, Outcome::Unknown),
                }
            }
        };
        self.run.maelstrom().history().complete(self.run.now(), self.id, recorded);
        outcome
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
