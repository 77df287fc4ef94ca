//! The SQL workloads, for any server that speaks PostgreSQL's protocol.
//!
//! ```text
//! statements, hermitage ─▶ Program ─▶ SqlClient ─▶ Connection ─▶ Socket ─▶ a command, or a built-in server
//!                             ▲           │
//!                             └── rows ───┴─▶ Records ─▶ the isolation checker
//! ```
//!
//! A *program* is a list of statements, each with its meaning for the checker. The client knows no server: its
//! [`ClientMachine`] supplies the clock and the sockets.

mod connection;
mod failure;
mod hermitage;
mod program;
mod statements;

use std::io;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use checker::isolation::Outcome;
use contract::{ClientId, GroupId, NodeId, Time};
use futures::future::{Either, LocalBoxFuture, select};
use timeline::Detail;

use self::connection::{Connection, QueryError, Rows, line};
use self::failure::Failure;
use self::program::{Ending, Meaning, Program};
use self::statements::ProgramGenerator;
use crate::history::records::{SharedRecords, TransactionActions};
use crate::spec::arrivals::{Arrivals, arrivals_of_client};
use crate::spec::plan::TransactionPlan;
use crate::spec::{RunSpec, SqlSpec};

/// The machine of one client.
pub trait ClientMachine {
    /// The time of the run.
    fn now(&self) -> Time;
    /// Waits.
    fn sleep(&self, duration: Duration) -> LocalBoxFuture<'_, ()>;
    /// Connects to a node's server. The client has dropped its previous socket.
    fn connect(&self, node: NodeId) -> LocalBoxFuture<'_, io::Result<Box<dyn Socket>>>;
    /// Receives the reason why a transaction failed.
    fn note_failure(&self, _reason: String) {}
}

/// A connection to a server.
pub trait Socket {
    /// Sends bytes.
    fn send(&mut self, bytes: Vec<u8>) -> LocalBoxFuture<'_, io::Result<()>>;
    /// Waits for at least one byte. The end of the stream is an error.
    fn receive(&mut self) -> LocalBoxFuture<'_, io::Result<Vec<u8>>>;
}

/// Runs one client of a spec with SQL. Its transactions arrive on its own schedule, and queue while another runs.
///
/// # Panics
/// If the spec has no SQL clients.
pub async fn run_client(
    machine: Rc<dyn ClientMachine>,
    me: ClientId,
    spec: Rc<RunSpec>,
    records: SharedRecords,
) {
    let (sql, store) =
        spec.sql.clone().zip(spec.transactions.as_ref()).expect("a run with SQL has transactions");
    let (mut arrivals, mut programs) = (Arrivals::new(&spec, me), ProgramGenerator::new(&spec, me));
    let only = spec.only.as_ref().map(|only| arrivals_of_client(only, me));
    let mut client = SqlClient {
        begin: format!("BEGIN ISOLATION LEVEL {}", isolation_level(&sql, store)),
        set_up: Some(programs.set_up()),
        timeout: spec.workloads[spec.workload_of(me)].timeout,
        nodes: spec.world.nodes,
        node: NodeId((me.0 - 1) % spec.world.nodes + 1),
        connection: None,
        is_committing: false,
        me,
        machine,
        records,
        sql,
    };
    for arrival in 0.. {
        arrivals.next_gap();
        // Draw the program even if this run skips it, so that later programs get the same random numbers.
        let (due, program) = (arrivals.latest(), programs.draw(arrivals.latest()));
        sleep_until(&*client.machine, due).await;
        if let Some(program) = program.filter(|_| only.as_ref().is_none_or(|only| only.contains(&arrival))) {
            let now = client.machine.now();
            client.records.borrow_mut().arrived(me, due);
            client.records.borrow_mut().begin_transaction(now, me, arrival, program.possible_writes());
            let (outcome, actions) = client.perform(&program, due).await;
            client.records.borrow_mut().end_transaction(client.machine.now(), me, outcome, actions);
        }
    }
}

fn isolation_level(sql: &SqlSpec, store: &TransactionPlan) -> &'static str {
    match (sql.is_read_committed, store.serializable()) {
        (true, _) => "READ COMMITTED",
        (false, false) => "REPEATABLE READ",
        (false, true) => "SERIALIZABLE",
    }
}

async fn sleep_until(machine: &dyn ClientMachine, time: Time) {
    if time > machine.now() {
        machine.sleep(time.since(machine.now())).await;
    }
}

/// Gives up the work after a time. The timer is polled first, so a client that was paused sends no further statement.
async fn within<T>(
    machine: &dyn ClientMachine,
    patience: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    match select(machine.sleep(patience), pin!(work)).await {
        Either::Left(_) => Err(Failure::Unavailable("the server did not answer in time".to_owned())),
        Either::Right((result, _)) => result,
    }
}

struct SqlClient {
    me: ClientId,
    machine: Rc<dyn ClientMachine>,
    records: SharedRecords,
    sql: SqlSpec,
    begin: String,
    /// The statements that create the workload's table, until the client knows that it exists.
    set_up: Option<String>,
    timeout: Duration,
    nodes: u16,
    node: NodeId,
    /// A program takes it out. So a timeout drops it, and a late answer can never reach the next program.
    connection: Option<Connection>,
    /// Whether the latest statement that was sent may take effect without a further one.
    is_committing: bool,
}

impl SqlClient {
    async fn perform(&mut self, program: &Program, due: Time) -> (Outcome, TransactionActions) {
        let (machine, mut actions) = (Rc::clone(&self.machine), program.no_actions());
        self.is_committing = false;
        let result = within(&*machine, self.timeout, self.attempt(program, due, &mut actions)).await;
        let outcome = match result {
            Ok(()) if program.ending == Ending::Rollback => Outcome::Aborted,
            Ok(()) => return (Outcome::Committed, actions),
            Err(Failure::Aborted(reason)) => {
                machine.note_failure(reason);
                Outcome::Aborted
            }
            Err(Failure::Unavailable(reason)) => {
                machine.note_failure(reason);
                self.node = NodeId(self.node.0 % self.nodes + 1);
                if self.is_committing { Outcome::Unknown } else { Outcome::Aborted }
            }
            Err(Failure::Violation(finding)) => {
                self.records.borrow_mut().report_finding(finding);
                Outcome::Unknown
            }
        };
        (outcome, program.possible_writes())
    }

    async fn attempt(
        &mut self,
        program: &Program,
        due: Time,
        actions: &mut TransactionActions,
    ) -> Result<(), Failure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            // A silent node must not use up the whole time.
            None => within(&*self.machine, self.timeout / 2, self.connect()).await?,
        };
        let result = self.run(&mut connection, program, due, actions).await;
        if let Ok(()) | Err(Failure::Aborted(_)) = result {
            if connection.is_in_transaction {
                self.query(&mut connection, "ROLLBACK", false).await?;
            }
            self.connection = Some(connection);
        }
        result
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        let open = async { Connection::open(self.machine.connect(self.node).await?, &self.sql).await };
        open.await.map_err(|error| Failure::Unavailable(error.to_string()))
    }

    async fn run(
        &mut self,
        connection: &mut Connection,
        program: &Program,
        due: Time,
        actions: &mut TransactionActions,
    ) -> Result<(), Failure> {
        if let Some(set_up) = &self.set_up {
            // The statements of one query are one transaction. So a table that exists has its first rows.
            match connection.query(set_up).await {
                Ok(_) => {}
                Err(QueryError::Server { code, .. }) if code == "42P07" => {}
                Err(error) => return Err(Failure::of(error, set_up, true)),
            }
            self.set_up = None;
        }
        let changes_schema = program.ending == Ending::Autocommit;
        self.is_committing = changes_schema;
        if !changes_schema {
            self.query(connection, &self.begin, false).await?;
        }
        for step in &program.steps {
            sleep_until(&*self.machine, due + step.offset).await;
            let rows = self.query(connection, &step.text, changes_schema).await?;
            step.record(&rows, actions).map_err(Failure::Violation)?;
            self.records.borrow_mut().index_builds += u64::from(matches!(step.meaning, Meaning::BuildsIndex));
        }
        sleep_until(&*self.machine, due + program.ending_offset).await;
        if program.ending == Ending::Commit {
            self.is_committing = true;
            self.query(connection, "COMMIT", false).await?;
        }
        Ok(())
    }

    async fn query(
        &self,
        connection: &mut Connection,
        text: &str,
        changes_schema: bool,
    ) -> Result<Rows, Failure> {
        let recorder = self.records.borrow().recorder();
        let note = |detail: &dyn Fn() -> Detail| {
            recorder.with(|timeline| timeline.note(self.machine.now(), (self.me, GroupId(0)), detail()));
        };
        note(&|| Detail::Statement(Rc::new(text.to_owned())));
        let result = connection.query(text).await;
        note(&|| Detail::StatementResult(Rc::new(describe(&result, &connection.tag))));
        result.map_err(|error| Failure::of(error, text, changes_schema))
    }
}

/// A result in a few words.
fn describe(result: &Result<Rows, QueryError>, tag: &str) -> String {
    const ROWS_MAX: usize = 8;
    match result {
        Ok(rows) if rows.is_empty() => format!("`{tag}`"),
        Ok(rows) => {
            let shown =
                Vec::from_iter(rows.iter().take(ROWS_MAX).map(|row| format!("`{}`", line(row)))).join(", ");
            if rows.len() > ROWS_MAX { format!("{} rows, first {shown}", rows.len()) } else { shown }
        }
        Err(error) => format!("the error `{error}`"),
    }
}
