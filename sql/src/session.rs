//! A connection: its transaction, and the dispatch of its statements.

use contract::{BoxedFuture, boxed};
use transaction::{Database, Isolation};

use crate::binder::Parameters;
use crate::error::{Result, SqlState, unsupported};
use crate::executor::Executor;
use crate::outcome::{Command, Outcome, ResultColumn};
use crate::parser::ast::{CopyTarget, DataStatement, Name, SchemaChange, Statement, TransactionMode};
use crate::parser::{self, Parsed, Relations};
use crate::settings::{SessionSettings, Settings, level_name, on_or_off};
use crate::store::{self, Store};
use crate::value::{Type, Value};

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
    settings: SessionSettings,
    open: OpenTransaction,
}

impl Session {
    /// Connects to a store that is empty or holds tables.
    pub fn new(database: Database, settings: Settings) -> Self {
        Self { database, settings: SessionSettings::new(settings), open: OpenTransaction::default() }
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
            let outcome = self.step(parsed, Parameters::untyped(parameters)).await?;
            self.sync().await.map(|()| outcome)
        })
    }

    /// Runs a statement. Outside `BEGIN`, it joins an *implicit* transaction, which [`Session::sync`] commits.
    pub(crate) async fn step(
        &mut self,
        parsed: Parsed<Statement>,
        parameters: Parameters<'_>,
    ) -> Result<Outcome> {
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
        let statement = match &tree {
            Statement::Data(statement) | Statement::Explain(statement) => statement,
            Statement::Show(name) => return Ok((declared, self.show(name, &self.open)?.columns)),
            _ => return Ok((declared, Vec::new())),
        };
        let mut open = self.take_open();
        open.check(false)?;
        // A description begins no implicit transaction: the next statement may be a `BEGIN` that names its level.
        let is_borrowed = open.status == Status::Idle && open.store.is_none();
        let described =
            self.executor(&mut open, relations).await?.describe(Command::of(&tree), statement, declared)?;
        open.store.take_if(|_| is_borrowed);
        self.open = open;
        Ok(described)
    }

    /// Checks the target of a copy, and returns the number of its columns.
    pub(crate) async fn begin_copy(&mut self, CopyTarget { table, columns }: &CopyTarget) -> Result<usize> {
        let mut open = self.take_open();
        open.check(true)?;
        let table =
            self.executor(&mut open, Relations::named(&table.text)).await?.store.catalog.table(table)?;
        let count =
            if columns.is_empty() { table.visible_columns().len() } else { table.positions(columns)?.len() };
        self.open = open;
        Ok(count)
    }

    /// Inserts some rows of a copy. Their parents may be among the later ones.
    pub(crate) async fn copy_rows(&mut self, target: &CopyTarget, rows: Vec<Vec<Value>>) -> Result<()> {
        let mut open = self.take_open();
        let mut executor = self.executor(&mut open, Relations::default()).await?;
        executor.run(Command::Copy, &target.insert(rows), Parameters::untyped(&[])).await?;
        self.open = open;
        Ok(())
    }

    pub(crate) async fn end_copy(&mut self) -> Result<()> {
        let mut open = self.take_open();
        self.executor(&mut open, Relations::default()).await?.store.check_references().await?;
        self.open = open;
        Ok(())
    }

    async fn commit(&self, store: Option<Store>) -> Result<()> {
        if let Some(store) = store
            && store.commit().await?
        {
            // The transaction has committed, so a failure is not its own. `VACUUM` or the next drop finishes the purge.
            let _ = store::purge_dropped(&self.database, self.settings.current.timeout).await;
        }
        Ok(())
    }

    async fn dispatch(
        &mut self,
        Parsed { tree, relations }: Parsed<Statement>,
        parameters: Parameters<'_>,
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
            Statement::SetIsolation(isolation) => self.settings.current.isolation = isolation,
            Statement::Begin(mode) => {
                open.status = Status::InTransaction;
                open.set_mode(mode)?;
            }
            Statement::SetTransaction(mode) => open.set_mode(mode)?,
            Statement::Set { setting, value } => self.settings.set(&setting, value.as_ref())?,
            Statement::Show(name) => return self.show(&name, open),
            Statement::Vacuum if is_alone => {
                store::purge_dropped(&self.database, self.settings.current.timeout).await?
            }
            Statement::Vacuum => {
                return Err(SqlState::ActiveSqlTransaction.error("VACUUM cannot run in a transaction"));
            }
            // Within a transaction, an index is built at once, like any other change.
            Statement::Schema(SchemaChange::CreateIndex(definition)) if is_alone => {
                store::build_index(&self.database, self.settings.current.timeout, &definition).await?;
            }
            Statement::Schema(change) => self.executor(open, relations).await?.change(&change).await?,
            Statement::Explain(statement) => {
                return self.executor(open, relations).await?.explain(&statement, parameters);
            }
            Statement::Data(statement) => {
                let mut executor = self.executor(open, relations).await?;
                let outcome = executor.run(command, &statement, parameters).await?;
                executor.store.check_references().await?;
                return Ok(outcome);
            }
        }
        Ok(Outcome::of(command))
    }

    /// Begins the transaction if it has not begun, and loads some descriptors.
    async fn executor<'a>(
        &'a self,
        open: &'a mut OpenTransaction,
        relations: Relations,
    ) -> Result<Executor<'a>> {
        let settings = &self.settings.current;
        let store = match open.store.take() {
            Some(store) => store,
            None => {
                Store::begin(self.database.with_isolation(self.isolation(open)), settings.timeout).await?
            }
        };
        let store = open.store.insert(store);
        store.load(relations).await?;
        Ok(Executor { store, settings })
    }

    fn isolation(&self, open: &OpenTransaction) -> Isolation {
        open.mode.isolation.unwrap_or(self.settings.current.isolation)
    }

    fn show(&self, name: &Name, open: &OpenTransaction) -> Result<Outcome> {
        let text = match name.text.as_str() {
            "transaction_isolation" => level_name(self.isolation(open)),
            "transaction_read_only" => on_or_off(open.mode.is_read_only == Some(true)),
            _ => self.settings.show(name)?,
        };
        let columns = vec![ResultColumn { name: name.text.clone(), of: Type::Text }];
        Ok(Outcome { command: Command::Show, columns, rows: vec![vec![text.into()]], count: 1 })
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
