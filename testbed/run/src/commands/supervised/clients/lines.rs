//! Operations as lines of JSON, with the fields of a history's events (`docs/history-formats.md`).
//!
//! A client's own command reads them, or else the node's. The node then gets them through a relay on its machine, so the
//! network lies between clients and the node as usual.

use std::rc::Rc;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId};
use futures::lock::Mutex;
use process::Command;
use program::net::TcpListener;
use program::time::sleep;
use program::{Node, spawn};
use serde_json::{Map, Value, json};

use super::connection::Connection;
use super::{OperationError, OperationResult, excerpt};
use crate::commands::supervised::CommandRun;
use crate::commands::supervised::machine::{GuestMachine, GuestProcess};
use crate::programs::Failure;

/// The port of the relay.
pub(super) const PORT: u16 = 1;
/// The pause after a client's command has ended. Starting one for each operation would take much real time.
const RESTART_AFTER: Duration = Duration::from_millis(100);

/// The command of a client. Dropping it kills it.
pub(super) struct ClientProcess {
    machine: Rc<GuestMachine>,
    process: Rc<GuestProcess>,
    has_ended: bool,
}

impl ClientProcess {
    pub(super) async fn start(machine: Rc<GuestMachine>, command: &Command) -> Self {
        Self { process: machine.start(command, true).await, machine, has_ended: false }
    }

    pub(super) fn is_alive(&self) -> bool {
        !self.has_ended
    }

    pub(super) async fn perform(&mut self, run: &CommandRun, client: &Node, op: &Op) -> OperationResult {
        if let Some(answer) = self.process.ask(&request(op)).await {
            return result(op, &answer);
        }
        self.has_ended = true;
        sleep(RESTART_AFTER).await;
        let last = run
            .output
            .last_line(ClientId(client.number()).into())
            .unwrap_or_else(|| "it printed nothing".to_owned());
        Err(Failure::unknown(format!("the command of {client} ended: {last}")).into())
    }
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        self.machine.linux.kill(&self.process.child);
    }
}

/// Asks a node through its relay.
pub(super) async fn perform(connection: &mut Connection, op: &Op) -> OperationResult {
    connection.send((request(op) + "\n").as_bytes()).await?;
    let line = connection.line().await?;
    result(op, &serde_json::from_str(&line).expect("the relay sends only objects of JSON"))
}

/// Relays the clients' lines to a node's command, one at a time.
pub(in crate::commands::supervised) async fn serve_lines(process: Rc<GuestProcess>) {
    let listener = TcpListener::bind(("0.0.0.0", PORT))
        .await
        .expect("no command has had the time to take the relay's port");
    let process = Rc::new(Mutex::new(process));
    drop(spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut connection, process) = (Connection::from(stream), Rc::clone(&process));
            drop(spawn(async move {
                while let Ok(line) = connection.line().await {
                    let Some(answer) = process.lock().await.ask(&line).await else { return };
                    let _ = connection.send(format!("{}\n", Value::Object(answer)).as_bytes()).await;
                }
            }));
        }
    }));
}

fn request(op: &Op) -> String {
    let [key, value] = arguments(op);
    json!({ "f": op.name(), "key": key, "value": value }).to_string()
}

/// The fields `key` and `value` of a request.
pub(in crate::commands::supervised) fn arguments(op: &Op) -> [Value; 2] {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let (key, value) = match op {
        Op::Get { key } | Op::Delete { key } => (Some(key), Value::Null),
        Op::Put { key, value } | Op::Append { key, value } | Op::Decide { key, value } => {
            (Some(key), text(value).into())
        }
        Op::Cas { key, expected, value } => (Some(key), json!([expected.as_ref().map(text), text(value)])),
        Op::Scan { from, to } => (None, json!([text(from), text(to)])),
    };
    [key.map(text).into(), value]
}

fn result(op: &Op, answer: &Map<String, Value>) -> OperationResult {
    let shown = || excerpt(Value::Object(answer.clone()).to_string().as_bytes());
    let bad = |why: &str| OperationError::BadAnswer(format!("{} {why}", shown()));
    let why =
        || answer.get("error").and_then(Value::as_str).map_or_else(shown, |error| excerpt(error.as_bytes()));
    match answer.get("type").and_then(Value::as_str) {
        Some("ok") => {}
        Some("fail") => return Err(Failure::NoEffect(why()).into()),
        Some("info") => return Err(Failure::Unknown(why()).into()),
        _ => return Err(bad("needs a \"type\" of \"ok\", \"fail\" or \"info\"")),
    }
    result_of(op, answer.get("value")).map_err(bad)
}

/// Reads the field `value` of an answer. The error says what the answer needs.
pub(in crate::commands::supervised) fn result_of(
    op: &Op,
    value: Option<&Value>,
) -> Result<Ret, &'static str> {
    let bytes = |value: &Value| value.as_str().map(|text| Bytes::from(text.as_bytes()));
    match (op, value) {
        (Op::Put { .. } | Op::Append { .. } | Op::Delete { .. }, _) => Ok(Ret::Done),
        (Op::Get { .. } | Op::Decide { .. }, Some(value @ (Value::Null | Value::String(_)))) => {
            Ok(Ret::Value(bytes(value)))
        }
        (Op::Get { .. } | Op::Decide { .. }, _) => Err("needs a \"value\" that is a string or null"),
        (Op::Cas { .. }, value) => {
            value.and_then(Value::as_bool).map(Ret::Swapped).ok_or("needs a \"value\" of true or false")
        }
        (Op::Scan { .. }, value) => {
            let pair = |pair: &Value| Some((bytes(pair.get(0)?)?, bytes(pair.get(1)?)?));
            let pairs = value.and_then(Value::as_array).and_then(|pairs| pairs.iter().map(pair).collect());
            pairs.map(Ret::Pairs).ok_or("needs a \"value\" that lists [key, value] pairs")
        }
    }
}
