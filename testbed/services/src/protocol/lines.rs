//! Operations as lines of JSON, with the fields of a history's events (`docs/reference/history-formats.md`).
//!
//! A client's own command reads them, or else the node's. The node then gets them through a relay on its machine, so the
//! network lies between clients and the node as usual.
//!
//! A client stays with one node until an operation fails. The placeholders of its command describe the node that it
//! should try first. A command that times out or exits is started again.

use std::cell::RefCell;
use std::num::NonZeroU32;
use std::rc::Rc;
use std::time::Duration;

use checker::models::AnyModel;
use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, NodeId};
use futures::future::LocalBoxFuture;
use futures::lock::Mutex;
use process::{Command, MappedFiles};
use program::net::TcpListener;
use program::spawn;
use program::time::sleep;
use serde_json::{Map, Value, json};

use super::Protocol;
use super::session::{self, OperationError, OperationResult, SessionOperation, Transport, excerpt};
use super::tcp::TcpTransport;
use crate::nodes::connection::Connection;
use crate::nodes::deployment::Deployment;
use crate::nodes::machine::{GuestMachine, GuestProcess};
use crate::nodes::node::Console;
use harness::client::{Driver, Failure};
use harness::history::judge::HistoryCheckFn;
use harness::history::models::call_check;
use harness::spec::{ClientSpec, RunSpec};
use harness::workload::calls::{Call, CallContext, SharedKeys};
use harness::workload::{self, Workload};

/// The port of the relay.
const PORT: u16 = 1;
/// The pause after a client's command has ended. Starting one for each operation would take much real time.
const RESTART_AFTER: Duration = Duration::from_millis(100);

/// Transactions and logs get a new key after so many writes, unless the workload says otherwise.
const WRITES_PER_KEY: u32 = 16;

/// A family of operations, as lines.
trait Line: SessionOperation + 'static {
    fn request(&self) -> Value;

    /// Reads the field `value` of an answer. The error says what the answer needs.
    fn answer(&self, value: Option<&Value>) -> Result<Self::Answer, &'static str>;
}

struct Lines {
    deployment: Rc<Deployment>,
    /// The command of each client. Without it, each node's own command answers the lines.
    command: Option<String>,
    /// `None` if the workloads are of keys and values.
    model: Option<AnyModel>,
    keys: Rc<RefCell<SharedKeys>>,
}

pub(super) fn open(deployment: &Rc<Deployment>, spec: &RunSpec, client: &ClientSpec) -> Rc<dyn Protocol> {
    let writes_per_key = spec.key_access(0).writes_per_key.map_or(WRITES_PER_KEY, NonZeroU32::get);
    Rc::new(Lines {
        deployment: Rc::clone(deployment),
        command: client.command.clone(),
        model: spec.call_model(),
        keys: Rc::new(RefCell::new(SharedKeys::new(spec.workloads[0].keys, writes_per_key))),
    })
}

impl Lines {
    async fn run<O: Line>(&self, driver: &Driver, workload: Box<dyn Workload<O>>) {
        let deployment = &self.deployment;
        match &self.command {
            Some(command) => {
                let transport = PipeTransport { deployment, command, me: driver.me, machine: None };
                session::run_client(deployment, driver, workload, transport).await;
            }
            None => {
                let transport = TcpTransport::new(deployment, &driver.spec, PORT, ask_relay::<O>);
                session::run_client(deployment, driver, workload, &transport).await;
            }
        }
    }
}

impl Protocol for Lines {
    fn run_client(self: Rc<Self>, driver: Driver) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            let Driver { spec, me, records, .. } = &driver;
            if self.model.is_some() {
                let context = CallContext { spec: Rc::clone(spec), me: *me, keys: Rc::clone(&self.keys) };
                self.run(&driver, context.workload()).await;
            } else {
                self.run(&driver, workload::key_value(spec, *me, records)).await;
            }
        })
    }

    fn console(self: Rc<Self>) -> Option<Rc<dyn Console>> {
        self.command.is_none().then_some(self)
    }

    fn history_check(self: Rc<Self>, spec: &RunSpec) -> Option<HistoryCheckFn> {
        Some(call_check(spec, self.model?))
    }
}

struct PipeTransport<'a> {
    deployment: &'a Rc<Deployment>,
    command: &'a str,
    me: ClientId,
    /// It boots for the first operation.
    machine: Option<Rc<GuestMachine>>,
}

impl<O: Line> Transport<O> for PipeTransport<'_> {
    type Session = ClientProcess;
    // A client's own command chooses its nodes itself.
    const SURVIVES_FAILURES: bool = true;

    async fn open(&mut self, node: NodeId) -> Result<ClientProcess, Failure> {
        let machine = match self.machine.clone() {
            Some(machine) => machine,
            None => Rc::new(GuestMachine::boot(self.deployment, MappedFiles::default()).await),
        };
        self.machine = Some(Rc::clone(&machine));
        let process = machine.start(&self.deployment.expander.client_command(self.command, node), true).await;
        Ok(ClientProcess { machine, process, has_ended: false })
    }

    fn is_open(session: &ClientProcess) -> bool {
        !session.has_ended
    }

    async fn perform(&self, session: &mut ClientProcess, _: NodeId, op: &O) -> OperationResult<O::Answer> {
        if let Some(answer) = session.process.ask(&op.request().to_string()).await {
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

impl Console for Lines {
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
async fn ask_relay<O: Line>(connection: &mut Connection, _: NodeId, op: &O) -> OperationResult<O::Answer> {
    connection.send(format!("{}\n", op.request()).as_bytes()).await?;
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

impl Line for Op {
    fn request(&self) -> Value {
        let [key, value] = arguments(self);
        json!({ "f": self.name(), "key": key, "value": value })
    }

    fn answer(&self, value: Option<&Value>) -> Result<Ret, &'static str> {
        result_of(self, value)
    }
}

impl Line for Call {
    fn request(&self) -> Value {
        let mut request = json!({ "f": self.f, "key": self.key, "value": self.value });
        if let Some(offsets) = &self.offsets {
            request["offsets"] = json!(offsets);
        }
        if let Some(lease) = self.lease {
            request["milliseconds"] = (lease.length.as_micros().div_ceil(1000) as u64).into();
        }
        request
    }

    /// The model reads the answers after the run. But it takes a missing one for a success, or for an empty queue.
    fn answer(&self, value: Option<&Value>) -> Result<Value, &'static str> {
        match (self.f, value) {
            ("acquire" | "release", Some(Value::Bool(is_done))) => Ok((*is_done).into()),
            ("acquire" | "release", _) => Err("needs a \"value\" of true or false"),
            ("read" | "dequeue" | "drain" | "txn" | "send" | "poll", None) => Err("needs a \"value\""),
            _ => Ok(value.cloned().unwrap_or_default()),
        }
    }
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

fn result<O: Line>(op: &O, answer: &Map<String, Value>) -> OperationResult<O::Answer> {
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
    op.answer(answer.get("value")).map_err(bad)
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
