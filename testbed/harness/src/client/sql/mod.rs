//! The client of the SQL workloads, for any server that speaks PostgreSQL's protocol.
//!
//! ```text
//! Program ─▶ SqlClient ─▶ Connection ─▶ Socket ─▶ a command, or a built-in server
//! ```
//!
//! The client knows no server: its [`ClientMachine`] supplies the clock and the sockets.

mod connection;
mod failure;

use std::io;
use std::rc::Rc;
use std::time::Duration;

use contract::{ClientId, GroupId, NodeId, Time};
use futures::future::LocalBoxFuture;
use timeline::Detail;

use self::connection::{Connection, QueryError};
use self::failure::SqlFailure;
use super::clock::Clock;
use super::{Client, Driver, Failure, NodeRing, TimeoutRule, Turn};
use crate::history::records::{SharedRecords, TransactionActions};
use crate::report::Violation;
use crate::spec::plan::TransactionPlan;
use crate::spec::{RunSpec, SqlSpec};
use crate::workload::sql::model::{Mismatch, NOT_NULL_VIOLATION, Statement, TableModel, UNIQUE_VIOLATION};
use crate::workload::sql::program::{Completion, Meaning, Program, Rows, Step, line};
use crate::workload::sql::statements::ProgramGenerator;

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
    /// Whether the server looks for a duplicate key in the transaction's snapshot, as the built-in ones do.
    fn checks_snapshot_for_duplicates(&self) -> bool {
        true
    }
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
    let programs = ProgramGenerator::new(&spec, me, &records);
    let nodes = NodeRing::of(&spec);
    let mut client = SqlClient {
        begin: format!("BEGIN ISOLATION LEVEL {}", isolation_level(&sql, store, &programs)),
        checks_snapshot_for_duplicates: machine.checks_snapshot_for_duplicates(),
        set_up: programs.set_up(),
        node: nodes.first_of(me),
        nodes,
        latest_node: None,
        connection: None,
        is_committing: false,
        me,
        machine: Rc::clone(&machine),
        records: Rc::clone(&records),
        sql,
    };
    Driver { machine, me, spec, records }.run(Box::new(programs), &mut client).await;
}

fn isolation_level(sql: &SqlSpec, store: &TransactionPlan, programs: &ProgramGenerator) -> &'static str {
    match (sql.is_read_committed && !programs.needs_snapshot(), store.serializable()) {
        (true, _) => "READ COMMITTED",
        (false, false) => "REPEATABLE READ",
        (false, true) => "SERIALIZABLE",
    }
}

impl Clock for Rc<dyn ClientMachine> {
    fn now(&self) -> Time {
        ClientMachine::now(&**self)
    }

    fn sleep(&self, duration: Duration) -> impl Future<Output = ()> {
        ClientMachine::sleep(&**self, duration)
    }
}

fn silence() -> SqlFailure {
    SqlFailure::Unavailable("the server did not answer in time".to_owned())
}

struct SqlClient {
    me: ClientId,
    machine: Rc<dyn ClientMachine>,
    records: SharedRecords,
    sql: SqlSpec,
    begin: String,
    /// Otherwise the server may look at the latest rows.
    checks_snapshot_for_duplicates: bool,
    /// The statements that create each of the workload's tables, until the client knows that it exists.
    set_up: Vec<String>,
    nodes: NodeRing,
    /// The node of the next program.
    node: NodeId,
    latest_node: Option<NodeId>,
    /// A program takes it out. So a timeout drops it, and a late answer can never reach the next program.
    connection: Option<Connection>,
    /// Whether the latest statement that was sent may take effect without a further one.
    is_committing: bool,
}

impl Client<Program> for SqlClient {
    const TIMEOUT: TimeoutRule = TimeoutRule::TimerFirst;

    async fn perform(&mut self, program: &Program, turn: Turn) -> Result<TransactionActions, Failure> {
        let mut actions = program.no_actions();
        self.is_committing = false;
        self.latest_node = Some(self.node);
        match self.attempt(program, turn, &mut actions).await {
            Ok(()) if program.completion == Completion::Rollback => Err(Failure::no_effect("it rolled back")),
            Ok(()) => Ok(actions),
            Err(failure) => Err(self.give_up(failure)),
        }
    }

    fn can_turn(&self) -> bool {
        true
    }

    fn turn_to(&mut self, node: NodeId) {
        if node != self.node {
            self.node = node;
            self.connection = None;
        }
    }

    fn latest_node(&self) -> Option<NodeId> {
        self.latest_node
    }

    fn timed_out(&mut self) -> Failure {
        self.give_up(silence())
    }
}

impl SqlClient {
    /// Acts on a failure, and tells whether the transaction may have committed.
    fn give_up(&mut self, failure: SqlFailure) -> Failure {
        match failure {
            SqlFailure::Aborted(reason) => {
                self.machine.note_failure(reason.clone());
                Failure::NoEffect(reason)
            }
            SqlFailure::Unavailable(reason) => {
                self.machine.note_failure(reason.clone());
                self.node = self.nodes.after(self.node);
                if self.is_committing { Failure::Unknown(reason) } else { Failure::NoEffect(reason) }
            }
            SqlFailure::Violation(violation) => {
                let failure = Failure::unknown(&violation.message);
                self.records.borrow_mut().report_violation(violation, Vec::new());
                failure
            }
        }
    }

    async fn attempt(
        &mut self,
        program: &Program,
        Turn { due, timeout }: Turn,
        actions: &mut TransactionActions,
    ) -> Result<(), SqlFailure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            // A silent node must not use up the whole time.
            None => self
                .machine
                .within(timeout / 2, Self::TIMEOUT, self.connect())
                .await
                .ok_or_else(silence)??,
        };
        let result = self.run(&mut connection, program, due, actions).await;
        if let Ok(()) | Err(SqlFailure::Aborted(_)) = result {
            if connection.is_in_transaction {
                self.query(&mut connection, "ROLLBACK", false).await?;
            }
            self.connection = Some(connection);
        }
        result
    }

    async fn connect(&self) -> Result<Connection, SqlFailure> {
        let open = async { Connection::open(self.machine.connect(self.node).await?, &self.sql).await };
        open.await.map_err(|error| SqlFailure::Unavailable(error.to_string()))
    }

    async fn run(
        &mut self,
        connection: &mut Connection,
        program: &Program,
        due: Time,
        actions: &mut TransactionActions,
    ) -> Result<(), SqlFailure> {
        while let Some(set_up) = self.set_up.first() {
            // The statements of one query are one transaction. So a table that exists has its first rows.
            match connection.query(set_up).await {
                Ok(_) => {}
                Err(QueryError::Server { code, .. }) if code == "42P07" => {}
                Err(error) => return Err(SqlFailure::of(error, set_up, true)),
            }
            self.set_up.remove(0);
        }
        let changes_schema = program.completion == Completion::Autocommit;
        self.is_committing = changes_schema;
        if !changes_schema {
            self.query(connection, &self.begin, false).await?;
        }
        let mut model = TableModel::default();
        let mut changes = Vec::new();
        for (number, step) in program.steps.iter().enumerate() {
            if step.needs.is_some_and(|name| !changes.iter().any(|change| change == name)) {
                continue;
            }
            self.machine.sleep_until(due + step.offset).await;
            if let Meaning::Modelled(statement) = &step.meaning {
                self.run_modelled(connection, &program.steps[..=number], statement, &mut model).await?;
                continue;
            }
            let rows = self.run_step(connection, step, changes_schema).await?;
            if matches!(step.meaning, Meaning::ListsChanges) {
                changes = rows.iter().map(|row| line(row)).collect();
            }
            step.record(&rows, actions).map_err(|finding| SqlFailure::Violation(finding.into()))?;
            self.records.borrow_mut().index_builds += u64::from(matches!(step.meaning, Meaning::BuildsIndex));
        }
        self.machine.sleep_until(due + program.completion_offset).await;
        if program.completion == Completion::Commit {
            self.is_committing = true;
            self.query(connection, "COMMIT", false).await?;
        }
        Ok(())
    }

    async fn run_step(
        &self,
        connection: &mut Connection,
        step: &Step,
        changes_schema: bool,
    ) -> Result<Rows, SqlFailure> {
        self.send(connection, &step.text).await.map_err(|error| match (&error, &step.meaning) {
            (QueryError::Server { code, .. }, Meaning::Attempts { refusals })
                if refusals.contains(&&**code) =>
            {
                SqlFailure::Aborted(error.to_string())
            }
            _ => SqlFailure::of(error, &step.text, changes_schema),
        })
    }

    /// Runs the last of a transaction's steps so far, which is `statement`.
    async fn run_modelled(
        &self,
        connection: &mut Connection,
        steps: &[Step],
        statement: &Statement,
        model: &mut TableModel,
    ) -> Result<(), SqlFailure> {
        let text = statement.to_string();
        let result = match self.send(connection, &text).await {
            Err(QueryError::Server { code, .. })
                if [UNIQUE_VIOLATION, NOT_NULL_VIOLATION].contains(&&*code) =>
            {
                Err(code)
            }
            other => Ok(other.map_err(|error| SqlFailure::of(error, &text, statement.changes_schema()))?),
        };
        let before = model.clone();
        match (model.judge(statement, result.as_ref().map_err(String::as_str)), result) {
            (Ok(()), Ok(_)) => Ok(()),
            (Ok(()), Err(code)) => {
                // The transaction has failed, so this must roll it back (PostgreSQL's manual, "Transactions").
                self.query(connection, "COMMIT", false).await?;
                Err(SqlFailure::Aborted(format!("SQLSTATE {code}: a statement broke a constraint")))
            }
            (Err(Mismatch::Uniqueness(_)), _) if !self.checks_snapshot_for_duplicates => {
                Err(SqlFailure::Aborted("a concurrent transaction changed a unique value".to_owned()))
            }
            (Err(Mismatch::Uniqueness(message) | Mismatch::Other(message)), result) => {
                let mut evidence = Vec::from_iter(steps.iter().map(|step| step.text.clone()));
                evidence.extend(result.iter().flatten().map(|row| format!("returned: {}", line(row))));
                evidence
                    .extend(before.lines().map(|row| format!("the table before the last statement: {row}")));
                Err(SqlFailure::Violation(Violation::new("statement", message).with_evidence(evidence)))
            }
        }
    }

    async fn query(
        &self,
        connection: &mut Connection,
        text: &str,
        changes_schema: bool,
    ) -> Result<Rows, SqlFailure> {
        self.send(connection, text).await.map_err(|error| SqlFailure::of(error, text, changes_schema))
    }

    async fn send(&self, connection: &mut Connection, text: &str) -> Result<Rows, QueryError> {
        let recorder = self.records.borrow().recorder();
        let note = |detail: &dyn Fn() -> Detail| {
            recorder.with(|timeline| timeline.note(self.machine.now(), (self.me, GroupId(0)), detail()));
        };
        note(&|| Detail::Statement(Rc::new(text.to_owned())));
        let result = connection.query(text).await;
        note(&|| Detail::StatementResult(Rc::new(describe(&result, &connection.tag))));
        result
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
