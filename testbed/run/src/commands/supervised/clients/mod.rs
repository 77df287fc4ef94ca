//! The clients of commands. Each stays with one node until an operation fails, and then tries the next.

mod connection;
mod http;
mod lines;
mod postgres;
mod redis;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use contract::NodeId;
use contract::kv::{Op, Ret};
use program::Node;

use self::connection::Connection;
use self::lines::ClientProcess;
pub(super) use self::lines::{arguments, result_of, serve_lines};
pub(super) use self::postgres::add_sql_clients;
use super::machine::GuestMachine;
use super::{CommandRun, EarlyEnd};
use crate::RunSpec;
use crate::programs::Failure;
use crate::spec::ClientProtocol;

/// Why an operation has no result.
enum OperationError {
    Failure(Failure),
    /// The answer fits no result. The scenario or its client is wrong.
    BadAnswer(String),
}

impl<E: Into<Failure>> From<E> for OperationError {
    fn from(error: E) -> Self {
        Self::Failure(error.into())
    }
}

type OperationResult = Result<Ret, OperationError>;

/// A client's way to one node.
enum Session {
    Connection(Connection),
    Process(ClientProcess),
}

#[derive(Default)]
struct ClientState {
    /// An operation takes it out. So a timeout drops it, and a late answer can never reach the next operation.
    session: Option<(NodeId, Session)>,
    sessions: u16,
    machine: Option<Rc<GuestMachine>>,
}

pub(super) struct ClientPool {
    run: Rc<CommandRun>,
    /// Connecting ends before the operation does, so that the operation is known to have had no effect.
    connect_timeout: Duration,
    clients: RefCell<BTreeMap<u16, ClientState>>,
}

impl ClientPool {
    pub(super) fn new(run: &Rc<CommandRun>, spec: &RunSpec) -> Self {
        let connect_timeout =
            spec.workloads.iter().map(|workload| workload.timeout / 2).min().unwrap_or_default();
        Self { run: Rc::clone(run), connect_timeout, clients: RefCell::default() }
    }

    pub(super) async fn perform(self: Rc<Self>, client: Node, op: Op) -> Result<Ret, Failure> {
        let run = &self.run;
        run.writes.borrow_mut().invoke(run.now(), &op);
        let failure = match self.attempt(&client, &op).await {
            Ok(ret) => return Ok(ret),
            Err(OperationError::Failure(failure)) => failure,
            Err(OperationError::BadAnswer(why)) => {
                run.end(EarlyEnd::BadAnswer(format!("{client} cannot use the answer to {op}: {why}")));
                Failure::Unknown(why)
            }
        };
        let (Failure::NoEffect(why) | Failure::Unknown(why)) = &failure;
        run.client_failure.replace(Some(why.clone()));
        Err(if op.is_read() { Failure::no_effect(why) } else { failure })
    }

    async fn attempt(&self, client: &Node, op: &Op) -> OperationResult {
        let (run, spec) = (&self.run, &self.run.expander.commands.client);
        let (node, mut session) = self.session(client).await?;
        let result = match (&mut session, spec.speaks) {
            (Session::Process(process), _) => process.perform(run, client, op).await,
            (Session::Connection(connection), ClientProtocol::Redis) => redis::perform(connection, op).await,
            (Session::Connection(connection), ClientProtocol::Http) => {
                http::perform(connection, &run.expander, node, op).await
            }
            (Session::Connection(connection), ClientProtocol::Lines) => lines::perform(connection, op).await,
            (Session::Connection(_), ClientProtocol::Postgres | ClientProtocol::Maelstrom) => {
                unreachable!("these clients are in no pool")
            }
        };
        result.iter().for_each(|ret| run.acknowledge(node, op, ret));
        // A client's own command chooses its nodes itself, so it stays after a failure.
        if result.is_ok() || matches!(session, Session::Process(_)) {
            self.clients.borrow_mut().entry(client.number()).or_default().session = Some((node, session));
        }
        result
    }

    /// The client's session if it is still open, or else a new one with the next node.
    async fn session(&self, client: &Node) -> Result<(NodeId, Session), Failure> {
        let (run, spec) = (&self.run, &self.run.expander.commands.client);
        let (node, machine) = {
            let mut clients = self.clients.borrow_mut();
            let state = clients.entry(client.number()).or_default();
            match state.session.take() {
                Some((node, Session::Connection(it))) if it.is_open() => {
                    return Ok((node, Session::Connection(it)));
                }
                Some((node, Session::Process(it))) if it.is_alive() => {
                    return Ok((node, Session::Process(it)));
                }
                _ => state.sessions = state.sessions % client.nodes() + 1,
            }
            (NodeId((client.number() - 1 + state.sessions - 1) % client.nodes() + 1), state.machine.clone())
        };
        let Some(command) = &spec.command else {
            let port = if spec.speaks == ClientProtocol::Lines { lines::PORT } else { spec.port };
            return Ok((
                node,
                Session::Connection(Connection::open(node, port, self.connect_timeout).await?),
            ));
        };
        let machine = match machine {
            Some(machine) => machine,
            None => Rc::new(GuestMachine::boot(run, Default::default()).await),
        };
        self.clients.borrow_mut().entry(client.number()).or_default().machine = Some(Rc::clone(&machine));
        Ok((
            node,
            Session::Process(ClientProcess::start(machine, &run.expander.command(command, node)).await),
        ))
    }
}

impl CommandRun {
    /// Notes that a node has answered, so that the evidence can follow a written value into its files.
    pub(super) fn acknowledge(&self, node: NodeId, op: &Op, ret: &Ret) {
        let has_written = match (op, ret) {
            (Op::Decide { value, .. }, Ret::Value(chosen)) => chosen.as_ref() == Some(value),
            _ => *ret != Ret::Swapped(false),
        };
        if has_written {
            self.writes.borrow_mut().acknowledge(self.now(), node, op);
        }
    }
}

/// The start of an answer, for a message.
fn excerpt(bytes: &[u8]) -> String {
    const BYTES_MAX: usize = 200;
    String::from_utf8_lossy(&bytes[..bytes.len().min(BYTES_MAX)]).trim().replace(char::is_control, " ")
}
