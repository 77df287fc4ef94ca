//! The result of a statement.

use crate::parser::ast::{DataStatement, RelationKind, SchemaChange, Statement, WriteKind};
use crate::value::{Type, Value};

/// The result of a statement that succeeded.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Outcome {
    /// What the statement did. `COMMIT` of a failed transaction gives [`Command::Rollback`].
    pub command: Command,
    /// Empty unless the statement is a query or has `RETURNING`.
    pub columns: Vec<ResultColumn>,
    /// Each has a value for each column.
    pub rows: Vec<Vec<Value>>,
    /// The number of rows that were returned or written.
    pub count: u64,
}

/// A column of a result.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ResultColumn {
    /// Its alias, or a name from its expression.
    pub name: String,
    /// The type of its values.
    pub of: Type,
}

macro_rules! commands {
    ($($name:ident $tag:literal,)*) => {
        /// A kind of statement.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Command {
            $(#[doc = concat!("The tag is \"", $tag, "\".")] $name,)*
        }

        impl Command {
            const ALL: &[Self] = &[$(Self::$name,)*];

            pub(crate) fn tag(self) -> &'static str {
                match self {
                    $(Self::$name => $tag,)*
                }
            }
        }
    };
}

commands! {
    Empty "",
    Select "SELECT",
    Insert "INSERT 0",
    Update "UPDATE",
    Delete "DELETE",
    Copy "COPY",
    Explain "EXPLAIN",
    CreateTable "CREATE TABLE",
    CreateIndex "CREATE INDEX",
    CreateView "CREATE VIEW",
    AlterTable "ALTER TABLE",
    DropTable "DROP TABLE",
    DropIndex "DROP INDEX",
    DropView "DROP VIEW",
    Truncate "TRUNCATE TABLE",
    Begin "BEGIN",
    Commit "COMMIT",
    Rollback "ROLLBACK",
    Set "SET",
    Deallocate "DEALLOCATE",
    Vacuum "VACUUM",
    Show "SHOW",
}

impl Command {
    pub(crate) fn of(statement: &Statement) -> Self {
        match statement {
            Statement::Empty => Self::Empty,
            Statement::Data(DataStatement::Query(_)) => Self::Select,
            Statement::Data(DataStatement::Write(write)) => match write.kind {
                WriteKind::Insert(_) => Self::Insert,
                WriteKind::Update(_) => Self::Update,
                WriteKind::Delete { .. } => Self::Delete,
            },
            Statement::Copy(_) => Self::Copy,
            Statement::Deallocate(_) => Self::Deallocate,
            Statement::Explain(_) => Self::Explain,
            Statement::Schema(SchemaChange::CreateTable { .. }) => Self::CreateTable,
            Statement::Schema(SchemaChange::CreateIndex(_)) => Self::CreateIndex,
            Statement::Schema(SchemaChange::CreateView { .. }) => Self::CreateView,
            Statement::Schema(SchemaChange::AlterTable { .. }) => Self::AlterTable,
            Statement::Schema(SchemaChange::Drop { kind: RelationKind::Table, .. }) => Self::DropTable,
            Statement::Schema(SchemaChange::Drop { kind: RelationKind::Index, .. }) => Self::DropIndex,
            Statement::Schema(SchemaChange::Drop { kind: RelationKind::View, .. }) => Self::DropView,
            Statement::Schema(SchemaChange::Truncate { .. }) => Self::Truncate,
            Statement::Begin(_) => Self::Begin,
            Statement::Commit => Self::Commit,
            Statement::Rollback => Self::Rollback,
            Statement::SetTransaction(_) | Statement::SetIsolation(_) | Statement::Set { .. } => Self::Set,
            Statement::Show(_) => Self::Show,
            Statement::Vacuum => Self::Vacuum,
        }
    }
}

impl Outcome {
    pub(crate) fn of(command: Command) -> Self {
        Self { command, columns: Vec::new(), rows: Vec::new(), count: 0 }
    }

    /// PostgreSQL's command tag, such as `UPDATE 3` (its manual, "Message Formats", `CommandComplete`).
    pub fn tag(&self) -> String {
        match self.command {
            Command::Select | Command::Insert | Command::Update | Command::Delete | Command::Copy => {
                format!("{} {}", self.command.tag(), self.count)
            }
            other => other.tag().to_owned(),
        }
    }

    /// The inverse of [`Outcome::tag`].
    pub(crate) fn set_tag(&mut self, tag: &str) -> Option<()> {
        let counted = tag.rsplit_once(' ').and_then(|(words, count)| Some((words, count.parse().ok()?)));
        let (words, count) = counted.unwrap_or((tag, self.rows.len() as u64));
        (self.command, self.count) = (*Command::ALL.iter().find(|it| it.tag() == words)?, count);
        Some(())
    }
}
