//! Runs programs: any async function can be a server or a client.
//!
//! A *setup* declares the programs. It is called for each run with an empty [`Testbed`]. The spec, the nemesis, the
//! records, the history check and the report are the same as for a protocol.
//!
//! A program may report its state and its log. A command's lines of JSON become the same calls.
//!
//! ```text
//! Node::publish, appended, committed → NodeReport → ReportInbox → PublishedStates, or ReportedLogs → Watch
//! ```
//!
//! `logs.rs` rebuilds each node's log, and presents its changes as the steps of a replica. So the monitors, the hunt and
//! the report treat a program like a built-in protocol. The leaks that [`program::intercept`] notices reach the same inbox.

mod client;
mod cluster;
mod compat;
mod leaks;
mod ledger;
mod logs;
mod machines;
mod messages;
mod named;
mod options;
mod points;
mod properties;
mod replica;
mod reports;
mod run_thread;
mod summary;
mod versions;

use std::fmt::Display;
use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;

use checker::isolation::lists::Action;
use checker::{Budget, Spec};
use contract::kv::{Op, Ret};
use contract::{ClientId, FailureModel};
use program::Node;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::client::Client;
pub use self::cluster::ProgramCluster;
use self::ledger::ledger_of;
pub use self::named::NamedClient;
pub use self::properties::{PropertyResult, States};
pub use self::run_thread::{on_run_thread, run_on_own_thread};
pub use self::summary::SetupSummary;
pub use self::versions::{Named, count_versions};
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::{run_within, versions};
use harness::Harness;
pub use harness::client::Failure;
use harness::client::{Driver, functions};
use harness::history::judge::{HistoryCheck, HistoryCheckFn};
use harness::history::records::SharedRecords;
use harness::report::limit::{Ask, Unfinished};
use harness::spec::{CommandSpec, RunSpec};
use harness::{RunContext, RunResult};

type BoxedFuture<T> = Pin<Box<dyn Future<Output = T>>>;
type ServerProgram = Rc<dyn Fn(Node) -> BoxedFuture<Result<(), String>>>;
/// Takes the spec as it is when the load starts.
type ClientProgram = Box<dyn Fn(Node, &Rc<RunSpec>) -> BoxedFuture<()>>;
/// Creates the clients of a run and their history check.
type ClientFactory = Box<dyn FnOnce(&Rc<RunSpec>, &SharedRecords) -> (ClientProgram, HistoryCheck)>;

/// The programs of one run.
pub struct Testbed {
    options: options::ProgramOptions,
    servers: Option<ServerProgram>,
    /// The name of the servers' first version.
    first: String,
    later: Vec<(String, ServerProgram)>,
    clients: Option<ClientFactory>,
    /// Whether clients run transactions.
    transacts: bool,
    on_tokio: bool,
    command: Option<CommandSpec>,
    properties: Vec<properties::Property>,
    leaks: leaks::LeakPolicy,
    message_namer: Option<messages::MessageNamer>,
}

/// The result of a server's program: `()`, or a `Result` whose error stops the node.
pub trait Ended {
    /// The error.
    fn error(self) -> Option<String>;
}

impl Ended for () {
    fn error(self) -> Option<String> {
        None
    }
}

impl<E: Display> Ended for Result<(), E> {
    fn error(self) -> Option<String> {
        self.err().map(|error| error.to_string())
    }
}

fn boxed<T: Ended, F: Future<Output = T> + 'static>(program: impl Fn(Node) -> F + 'static) -> ServerProgram {
    Rc::new(move |node| {
        let program = program(node);
        Box::pin(async move { program.await.error().map_or(Ok(()), Err) })
    })
}

impl Testbed {
    fn set_up(setup: &dyn Fn(&mut Self), options: &serde_json::Value) -> Self {
        let mut bed = Self {
            options: options::ProgramOptions::new(options),
            servers: None,
            first: "the first version".to_owned(),
            later: Vec::new(),
            clients: None,
            transacts: false,
            on_tokio: false,
            command: None,
            properties: Vec::new(),
            leaks: leaks::LeakPolicy::default(),
            message_namer: None,
        };
        setup(&mut bed);
        bed
    }

    /// Reads the scenario's `cluster.options` into the fields of `T`. Missing fields come from `T::default()`. An
    /// unknown field or an invalid value is rejected before anything runs.
    pub fn options<T: Default + Serialize + DeserializeOwned>(&mut self) -> T {
        self.options.read()
    }

    /// Sets the program of each node. It is called when the node starts, and its future is dropped when the node
    /// crashes. Returning an error stops the node, which is a finding unless a disk fault explains it.
    ///
    /// Write a capturing closure as `move |node| async move { … }`.
    pub fn servers<T: Ended, F: Future<Output = T> + 'static>(
        &mut self,
        program: impl Fn(Node) -> F + 'static,
    ) {
        self.servers = Some(boxed(program));
    }

    /// Runs an unmodified binary on each node, instead of a program. `arguments` may have the placeholders of a
    /// scenario's `cluster.command`, such as `{address}` and `{data}`. This needs the feature `commands` and Linux.
    ///
    /// # Panics
    /// If the path has a NUL byte.
    pub fn command(&mut self, binary: &str, arguments: &str) {
        let binary = shlex::try_quote(binary).expect("the path of a binary has no NUL byte");
        self.command.get_or_insert_default().usual.versions = vec![format!("{binary} {arguments}")];
    }

    /// Runs all programs on tokio's own runtime, so they can use libraries written for it. Sockets and files must still
    /// come from [`program::net`] and [`program::fs`]. This needs the feature `tokio` of the crate `seedbed`.
    pub fn on_tokio(&mut self) {
        self.on_tokio = true;
    }

    /// Sets the program of each client, and the initial state of the model that checks their operations.
    pub fn clients<S: Spec + 'static, F: Future<Output = ()> + 'static>(
        &mut self,
        initial: S,
        program: impl Fn(Client<S>) -> F + 'static,
    ) {
        self.clients = Some(Box::new(move |spec, records| join(spec, records, initial, program)));
    }

    /// Sets key-value clients that follow the scenario's workloads. `request` performs one operation.
    pub fn requests<F: Future<Output = Result<Ret, Failure>> + 'static>(
        &mut self,
        request: impl Fn(Node, Op) -> F + 'static,
    ) {
        let request = Rc::new(request);
        self.driven_clients(
            move |driver| Box::pin(functions::run_requests(driver, Rc::clone(&request))),
            None,
        );
    }

    /// Sets clients that run list transactions from the scenario's workloads. `request` performs one transaction: it
    /// takes the actions and returns them with the values read. It returns [`Failure::NoEffect`] on an abort.
    ///
    /// The history is checked against the isolation level in `check.history`.
    pub fn transactions<F: Future<Output = Result<Vec<Action>, Failure>> + 'static>(
        &mut self,
        request: impl Fn(Node, Vec<Action>) -> F + 'static,
    ) {
        let request = Rc::new(request);
        self.transacts = true;
        self.driven_clients(
            move |driver| Box::pin(functions::run_transactions(driver, Rc::clone(&request))),
            None,
        );
    }

    /// Sets clients that a driver runs. `check` replaces the spec's check of their history.
    pub fn driven_clients(
        &mut self,
        program: impl Fn(Driver) -> BoxedFuture<()> + 'static,
        check: Option<HistoryCheckFn>,
    ) {
        self.clients = Some(Box::new(move |spec, records| {
            let check = history_check(spec, check);
            let records = Rc::clone(records);
            let clients = move |machine: Node, spec: &Rc<RunSpec>| {
                let me = ClientId(machine.number());
                program(Driver { machine, me, spec: Rc::clone(spec), records: Rc::clone(&records) })
            };
            (Box::new(clients), check)
        }));
    }
}

/// Whether the clients of a setup run transactions.
pub fn transacts(setup: &dyn Fn(&mut Testbed)) -> bool {
    Testbed::set_up(setup, &serde_json::Value::Null).transacts
}

/// Clients of an object that is in state `initial` at first.
fn join<S: Spec + 'static, F: Future<Output = ()> + 'static>(
    spec: &RunSpec,
    records: &SharedRecords,
    initial: S,
    program: impl Fn(Client<S>) -> F + 'static,
) -> (ClientProgram, HistoryCheck) {
    let (ledger, judge) = ledger_of(records, initial, spec.consistency());
    let only = spec.only.clone();
    let clients = move |node, _: &Rc<RunSpec>| -> BoxedFuture<()> {
        Box::pin(program(Client::new(node, Rc::clone(&ledger), only.as_deref())))
    };
    (Box::new(clients), history_check(spec, judge))
}

/// The clients' own check, or else the spec's.
fn history_check(spec: &RunSpec, own: Option<HistoryCheckFn>) -> HistoryCheck {
    match own {
        Some(check) => HistoryCheck::Model(check, Budget { steps: spec.checks.steps }),
        None => HistoryCheck::new(spec, true),
    }
}

/// Checks that the programs accept these options.
///
/// # Errors
/// A message in serde's format. The name of an unknown field comes first.
pub fn check_options(setup: &dyn Fn(&mut Testbed), options: &serde_json::Value) -> Result<(), String> {
    Testbed::set_up(setup, options).options.check()
}

/// Like [`run_on_own_thread`], on the caller's thread. That thread may have seeded the generators of `HashMap` and
/// `rand` already, so a program that depends on them does not repeat.
///
/// # Errors
/// If a limit was reached.
///
/// # Panics
/// If the setup names no servers.
#[deprecated(note = "use `run_on_own_thread`")]
pub fn run(
    spec: &RunSpec,
    setup: &dyn Fn(&mut Testbed),
    model: FailureModel,
    context: RunContext,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    program::intercept::on_this_thread(spec.seed, || {
        run_on(Harness::new(spec, context, 0, program::who_runs), setup, model, exceeded)
    })
}

fn run_on(
    mut harness: Harness<program::Packet>,
    setup: &dyn Fn(&mut Testbed),
    model: FailureModel,
    exceeded: &mut Ask<'_>,
) -> Result<RunResult, Unfinished> {
    let mut programs = ProgramCluster::new(&mut harness, setup, model);
    // The reader of a trace may hold a run up for any time.
    if !harness.is_traced {
        programs.watch_for_spins();
    }
    harness.run_system(programs, exceeded)
}
