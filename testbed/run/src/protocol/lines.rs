//! Operations as lines of JSON, with the fields of a history's events (`docs/history-formats.md`).
//!
//! A client's own command reads them, or else the node's. The node then gets them through a relay on its machine, so the
//! network lies between clients and the node as usual.

use std::rc::Rc;
use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, NodeId};
use futures::future::LocalBoxFuture;
use futures::lock::Mutex;
use process::{Command, MappedFiles};
use program::net::TcpListener;
use program::spawn;
use program::time::sleep;
use serde_json::{Map, Value, json};

use super::connection::Connection;
use super::session::{self, OperationError, OperationResult, Transport, excerpt};
use super::{Protocol, tcp};
use crate::client::{Driver, Failure};
use crate::services::deployment::Deployment;
use crate::services::machine::{GuestMachine, GuestProcess};
use crate::services::node::Console;
use crate::spec::{ClientSpec, RunSpec};

/// The port of the relay.
const PORT: u16 = 1;
/// The pause after a client's command has ended. Starting one for each operation would take much real time.
const RESTART_AFTER: Duration = Duration::from_millis(100);

pub(super) fn open(deployment: &Rc<Deployment>, spec: &RunSpec, client: &ClientSpec) -> Rc<dyn Protocol> {
    match client.command.clone() {
        Some(command) => Rc::new(ClientCommand { deployment: Rc::clone(deployment), command }),
        None => Rc::new(NodeRelay { clients: tcp::open(deployment, spec, PORT, perform) }),
    }
}

/// Each client has a command that answers the lines.
struct ClientCommand {
    deployment: Rc<Deployment>,
    command: String,
}

impl Protocol for ClientCommand {
    fn run_client(self: Rc<Self>, driver: Driver) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            let Self { deployment, command } = &*self;
            let transport = PipeTransport { deployment, command, me: driver.me, machine: None };
            session::run_client(deployment, &driver, transport).await;
        })
    }
}

struct PipeTransport<'a> {
    deployment: &'a Rc<Deployment>,
    command: &'a str,
    me: ClientId,
    /// It boots for the first operation.
    machine: Option<Rc<GuestMachine>>,
}

impl Transport for PipeTransport<'_> {
    type Session = ClientProcess;
    // A client's own command chooses its nodes itself.
    const SURVIVES_FAILURES: bool = true;

    async fn open(&mut self, node: NodeId) -> Result<ClientProcess, Failure> {
        let machine = match self.machine.clone() {
            Some(machine) => machine,
            None => Rc::new(GuestMachine::boot(self.deployment, MappedFiles::default()).await),
        };
        self.machine = Some(Rc::clone(&machine));
        let process = machine.start(&self.deployment.expander.command(self.command, node), true).await;
        Ok(ClientProcess { machine, process, has_ended: false })
    }

    fn is_open(session: &ClientProcess) -> bool {
        !session.has_ended
    }

    async fn perform(&self, session: &mut ClientProcess, _: NodeId, op: &Op) -> OperationResult {
        if let Some(answer) = session.process.ask(&request(op)).await {
            return result(op, &answer);
        }
        session.has_ended = true;
        sleep(RESTART_AFTER).await;
        let last = self.deployment.output.last_line(self.me.into());
        let last = last.as_deref().unwrap_or("it printed nothing");
        Err(Failure::unknown(format!("the command of {} ended: {last}", self.me)).into())
    }
}

/// The command of a client. Dropping it kills it.
struct ClientProcess {
    machine: Rc<GuestMachine>,
    process: Rc<GuestProcess>,
    has_ended: bool,
}

impl Drop for ClientProcess {
    fn drop(&mut self) {
        self.machine.linux.kill(&self.process.child);
    }
}

/// Each node's own command answers the lines.
struct NodeRelay {
    clients: Rc<dyn Protocol>,
}

impl Protocol for NodeRelay {
    fn run_client(self: Rc<Self>, driver: Driver) -> LocalBoxFuture<'static, ()> {
        Rc::clone(&self.clients).run_client(driver)
    }

    fn console(self: Rc<Self>) -> Option<Rc<dyn Console>> {
        Some(self)
    }
}

impl Console for NodeRelay {
    fn start<'a>(
        self: Rc<Self>,
        _: NodeId,
        machine: &'a GuestMachine,
        command: &'a Command,
    ) -> LocalBoxFuture<'a, Rc<GuestProcess>> {
        Box::pin(async move {
            let process = machine.start(command, true).await;
            serve_lines(Rc::clone(&process)).await;
            process
        })
    }
}

/// Asks a node through its relay.
async fn perform(connection: &mut Connection, _: NodeId, op: &Op) -> OperationResult {
    connection.send((request(op) + "\n").as_bytes()).await?;
    let line = connection.line().await?;
    result(op, &serde_json::from_str(&line).expect("the relay sends only objects of JSON"))
}

/// Relays the clients' lines to a node's command, one at a time.
async fn serve_lines(process: Rc<GuestProcess>) {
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
pub(super) fn arguments(op: &Op) -> [Value; 2] {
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
pub(super) fn result_of(op: &Op, value: Option<&Value>) -> Result<Ret, &'static str> {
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
