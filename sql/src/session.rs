//! A connection: its transaction, its settings, and the path of a statement through the stages.

use std::time::Duration;

use contract::{BoxedFuture, boxed};
use transaction::{Database, Isolation};

use crate::binder::{Binder, Bound, Parameters};
use crate::error::{Result, SqlState, unsupported};
use crate::machine;
use crate::outcome::{Command, Outcome, ResultColumn};
use crate::parser::ast::{CopyTarget, DataStatement, Name, SchemaChange, Statement, TransactionMode};
use crate::parser::{self, Parsed};
use crate::planner::{self, Planner};
use crate::store::{self, Store};
use crate::value::{Type, Value};

/// The settings of a [`Session`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Settings {
    /// The level of a transaction that names none.
    pub isolation: Isolation,
    /// How long a transaction may use the store. Garbage collection must keep old versions that long.
    pub timeout: Duration,
    /// The time from 1970 to the zero of the store's clock, for `now()`.
    pub clock_start: Duration,
    /// The memory for the sorted, grouped, written and returned rows of one statement.
    pub memory_bytes_max: usize,
    /// `SET enable_planner`. Without the planner, a query runs as it is written.
    pub has_planner: bool,
    /// `SET enable_indexscan`. Without it, each scan reads its whole table.
    pub uses_indexes: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            isolation: Isolation::Serializable,
            timeout: Duration::from_secs(3600),
            clock_start: Duration::ZERO,
            memory_bytes_max: 512 << 20,
            has_planner: true,
            uses_indexes: true,
        }
    }
}

/// Where a [`Session`] stands between statements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// Each statement is a transaction of its own.
    #[default]
    Idle,
    /// `BEGIN` has opened a transaction.
    InTransaction,
    /// A statement of that transaction failed. Only `ROLLBACK` and `COMMIT` run, and both discard it.
    Failed,
}

#[derive(Default)]
struct OpenTransaction {
    status: Status,
    mode: TransactionMode,
    /// The first statement that needs a snapshot takes it.
    store: Option<Store>,
}

/// Runs the statements of one client, in turn. Dropping it discards an open transaction.
pub struct Session {
    database: Database,
    settings: Settings,
    open: OpenTransaction,
}

impl Session {
    /// Connects to a store that is empty or holds tables.
    pub fn new(database: Database, settings: Settings) -> Self {
        Self { database, settings, open: OpenTransaction::default() }
    }

    /// Whether a transaction is open.
    pub fn status(&self) -> Status {
        self.open.status
    }

    /// Runs one statement. `parameters` are the values of `$1`, `$2` and so on. A text takes any type, as a literal does.
    ///
    /// # Errors
    ///
    /// After an error, nothing of the statement's transaction takes effect. The exception is
    /// [`SqlState::StatementCompletionUnknown`].
    pub fn execute<'a>(
        &'a mut self,
        text: &'a str,
        parameters: &'a [Value],
    ) -> BoxedFuture<'a, Result<Outcome>> {
        boxed(|| async move {
            let parsed = parser::statement(text).inspect_err(|_| self.fail())?;
            let outcome = self.step(parsed, parameters).await?;
            self.sync().await.map(|()| outcome)
        })
    }

    /// Runs a statement. Outside `BEGIN`, it joins an *implicit* transaction, which [`Session::sync`] commits.
    pub(crate) async fn step(&mut self, parsed: Parsed<Statement>, parameters: &[Value]) -> Result<Outcome> {
        let mut open = self.take_open();
        let outcome = self.dispatch(parsed, parameters, &mut open).await?;
        self.open = open;
        Ok(outcome)
    }

    /// Commits the implicit transaction.
    pub(crate) async fn sync(&mut self) -> Result<()> {
        if self.open.status != Status::Idle {
            return Ok(());
        }
        let store = std::mem::take(&mut self.open).store;
        self.commit(store).await
    }

    /// Discards the transaction's work, as any error does.
    pub(crate) fn fail(&mut self) {
        self.take_open();
    }

    /// The transaction counts as failed until it is put back. So a caller that drops a future commits no half statement.
    fn take_open(&mut self) -> OpenTransaction {
        let status = if self.open.status == Status::Idle { Status::Idle } else { Status::Failed };
        std::mem::replace(&mut self.open, OpenTransaction { status, ..OpenTransaction::default() })
    }

    /// The types of a statement's parameters and columns. `declared` has the types that the client chose.
    pub(crate) async fn describe(
        &mut self,
        Parsed { tree, relations }: Parsed<Statement>,
        declared: Vec<Option<Type>>,
    ) -> Result<(Vec<Option<Type>>, Vec<ResultColumn>)> {
        let (Statement::Data(statement) | Statement::Explain(statement)) = &tree else {
            return Ok((declared, Vec::new()));
        };
        let mut open = self.take_open();
        open.check(false)?;
        // A description begins no implicit transaction: the next statement may be a `BEGIN` that names its level.
        let is_borrowed = open.status == Status::Idle && open.store.is_none();
        let mut binder = self.binder(self.store(&mut open, relations).await?, Parameters::Types(declared));
        let mut bound = binder.statement(statement)?;
        let types = binder.parameter_types(&mut bound.node);
        open.store.take_if(|_| is_borrowed);
        self.open = open;
        Ok((types, result_columns(Command::of(&tree), &bound)))
    }

    /// Checks the target of a copy, and returns the number of its columns.
    pub(crate) async fn begin_copy(&mut self, CopyTarget { table, columns }: &CopyTarget) -> Result<usize> {
        let mut open = self.take_open();
        open.check(true)?;
        let table = self.store(&mut open, vec![table.text.clone()]).await?.catalog.table(table)?;
        let count =
            if columns.is_empty() { table.visible_columns().len() } else { table.positions(columns)?.len() };
        self.open = open;
        Ok(count)
    }

    async fn commit(&self, store: Option<Store>) -> Result<()> {
        if let Some(store) = store
            && store.commit().await?
        {
            // The transaction has committed, so a failure is not its own. `VACUUM` or the next drop finishes the purge.
            let _ = store::purge_dropped(&self.database, self.settings.timeout).await;
        }
        Ok(())
    }

    async fn dispatch(
        &mut self,
        Parsed { tree, relations }: Parsed<Statement>,
        parameters: &[Value],
        open: &mut OpenTransaction,
    ) -> Result<Outcome> {
        let command = Command::of(&tree);
        let writes = matches!(tree, Statement::Schema(_) | Statement::Data(DataStatement::Write(_)));
        if !matches!(tree, Statement::Empty | Statement::Commit | Statement::Rollback) {
            open.check(writes)?;
        }
        let is_alone = open.status == Status::Idle && open.store.is_none();
        match tree {
            Statement::Empty => {}
            Statement::Commit if open.status != Status::Failed => {
                // The transaction is over even if its commit fails.
                self.open.status = Status::Idle;
                self.commit(std::mem::take(open).store).await?;
            }
            Statement::Commit | Statement::Rollback => {
                *open = OpenTransaction::default();
                return Ok(Outcome::of(Command::Rollback));
            }
            Statement::Copy(_) | Statement::Deallocate(_) => {
                return Err(unsupported(format_args!(
                    "{}, except from a client such as psql,",
                    command.tag()
                )));
            }
            Statement::SetIsolation(isolation) => self.settings.isolation = isolation,
            Statement::Begin(mode) => {
                open.status = Status::InTransaction;
                open.set_mode(mode)?;
            }
            Statement::SetTransaction(mode) => open.set_mode(mode)?,
            Statement::Set { setting, value } => self.set(&setting, &value)?,
            Statement::Vacuum if is_alone => {
                store::purge_dropped(&self.database, self.settings.timeout).await?
            }
            Statement::Vacuum => {
                return Err(SqlState::ActiveSqlTransaction.error("VACUUM cannot run in a transaction"));
            }
            // Within a transaction, an index is built at once, like any other change.
            Statement::Schema(SchemaChange::CreateIndex(definition)) if is_alone => {
                store::build_index(&self.database, self.settings.timeout, &definition).await?;
            }
            Statement::Schema(change) => {
                let store = self.store(open, relations).await?;
                self.binder(store, Parameters::Values(parameters)).check(&change)?;
                store.change(&change).await?;
            }
            Statement::Data(statement) | Statement::Explain(statement) => {
                return self.run(command, &statement, parameters, self.store(open, relations).await?).await;
            }
        }
        Ok(Outcome::of(command))
    }

    async fn store<'a>(
        &self,
        open: &'a mut OpenTransaction,
        relations: Vec<String>,
    ) -> Result<&'a mut Store> {
        let store = match open.store.take() {
            Some(store) => store,
            None => {
                Store::begin(
                    self.database.with_isolation(open.mode.isolation.unwrap_or(self.settings.isolation)),
                    self.settings.timeout,
                )
                .await?
            }
        };
        let store = open.store.insert(store);
        store.load(relations).await.map(|()| store)
    }

    async fn run(
        &self,
        command: Command,
        statement: &DataStatement,
        parameters: &[Value],
        store: &mut Store,
    ) -> Result<Outcome> {
        let mut binder = self.binder(store, Parameters::Values(parameters));
        let bound = binder.statement(statement)?;
        let (columns, mut node) = (result_columns(command, &bound), bound.node);
        if self.settings.has_planner {
            node = Planner { uses_indexes: self.settings.uses_indexes }.plan(node);
        }
        let program = machine::compile(
            &node,
            bound.columns.iter().map(|column| column.register).collect(),
            binder.registers,
        );
        if command == Command::Explain {
            let mut lines = Vec::new();
            planner::explain(&node, 0, &mut lines);
            lines.push(String::new());
            program.explain(&mut lines);
            let rows = lines.iter().map(|line| vec![line.as_str().into()]).collect();
            return Ok(Outcome { command, columns, rows, count: lines.len() as u64 });
        }
        let machine::Output { rows, count } =
            machine::run(program, store, self.settings.memory_bytes_max).await?;
        Ok(Outcome { command, columns, rows, count })
    }

    fn binder<'a>(&self, store: &'a Store, parameters: Parameters<'a>) -> Binder<'a> {
        let now = (store.began + self.settings.clock_start).0 / 1000;
        Binder::new(&store.catalog, parameters, Value::Timestamp(now.cast_signed()))
    }

    fn set(&mut self, setting: &Name, value: &Name) -> Result<()> {
        let switch = match setting.text.as_str() {
            "enable_planner" => &mut self.settings.has_planner,
            "enable_indexscan" => &mut self.settings.uses_indexes,
            _ => {
                return Err(SqlState::UndefinedObject
                    .error("the settings are enable_planner and enable_indexscan")
                    .at(setting.place));
            }
        };
        let truth =
            Value::from(value.text.as_str()).cast(Type::Boolean).map_err(|error| error.at(value.place))?;
        *switch = truth == Value::Boolean(true);
        Ok(())
    }
}

impl OpenTransaction {
    /// Refuses a statement that the transaction cannot take.
    fn check(&self, writes: bool) -> Result<()> {
        if self.status == Status::Failed {
            return Err(SqlState::InFailedSqlTransaction
                .error("an earlier statement of this transaction failed; end it with ROLLBACK"));
        }
        if writes && self.mode.is_read_only == Some(true) {
            return Err(SqlState::ReadOnlySqlTransaction.error("the transaction is read-only"));
        }
        Ok(())
    }

    fn set_mode(&mut self, mode: TransactionMode) -> Result<()> {
        if mode.isolation.is_some() && self.store.is_some() {
            return Err(SqlState::ActiveSqlTransaction
                .error("set the isolation level before the transaction's first query"));
        }
        self.mode = TransactionMode {
            isolation: mode.isolation.or(self.mode.isolation),
            is_read_only: mode.is_read_only.or(self.mode.is_read_only),
        };
        Ok(())
    }
}

fn result_columns(command: Command, bound: &Bound) -> Vec<ResultColumn> {
    let column =
        |name: &str, of: Option<Type>| ResultColumn { name: name.to_owned(), of: of.unwrap_or(Type::Text) };
    match command {
        Command::Explain => vec![column("QUERY PLAN", None)],
        _ => bound.columns.iter().map(|it| column(&it.name, it.of)).collect(),
    }
}
