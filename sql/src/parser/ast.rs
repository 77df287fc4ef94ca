//! The syntax tree. Its names are not yet resolved.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::error::Place;
use crate::value::{DeclaredType, Function, Value};

/// A name, in lower case unless it was quoted.
#[derive(Clone, Debug)]
pub(crate) struct Name {
    pub(crate) text: String,
    pub(crate) place: Place,
}

pub(crate) enum Statement {
    /// Only blanks and comments.
    Empty,
    Data(DataStatement),
    Explain(DataStatement),
    Schema(SchemaChange),
    Begin(TransactionMode),
    SetTransaction(TransactionMode),
    /// The isolation level of the session's later transactions.
    SetIsolation(transaction::Isolation),
    Commit,
    Rollback,
    Set {
        setting: Name,
        /// `None` is `DEFAULT`.
        value: Option<Name>,
    },
    Show(Name),
    Vacuum,
    Copy(CopyTarget),
    /// Without a name, it removes all prepared statements.
    Deallocate(Option<Name>),
}

/// The table of `COPY … FROM STDIN`. No columns stand for all.
pub(crate) struct CopyTarget {
    pub(crate) table: Name,
    pub(crate) columns: Vec<Name>,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct TransactionMode {
    pub(crate) isolation: Option<transaction::Isolation>,
    pub(crate) is_read_only: Option<bool>,
}

/// A statement that is bound, planned and compiled.
pub(crate) enum DataStatement {
    Query(Box<Query>),
    Write(Box<Write>),
}

pub(crate) struct Write {
    pub(crate) with: Vec<Rc<NamedQuery>>,
    pub(crate) table: Name,
    pub(crate) alias: Option<Name>,
    pub(crate) kind: WriteKind,
    pub(crate) returning: Vec<SelectItem>,
}

pub(crate) enum WriteKind {
    Insert(Insert),
    Update(Update),
    Delete { filter: Option<Expr> },
}

pub(crate) struct Insert {
    pub(crate) columns: Vec<Name>,
    /// `OVERRIDING SYSTEM VALUE`
    pub(crate) overrides_ids: bool,
    pub(crate) source: Box<Query>,
    pub(crate) on_conflict: Option<OnConflict>,
}

pub(crate) struct Update {
    pub(crate) assignments: Vec<(Name, Expr)>,
    pub(crate) filter: Option<Expr>,
}

pub(crate) enum OnConflict {
    /// `DO NOTHING`. Without columns, it covers every unique index.
    Skip {
        columns: Vec<Name>,
    },
    Update {
        columns: Vec<Name>,
        update: Update,
    },
    /// SQLite's `REPLACE`: the new row takes the place of the one with its primary key.
    Replace,
}

pub(crate) enum SchemaChange {
    CreateTable { name: Name, if_absent: bool, parts: TableParts },
    CreateIndex(IndexDefinition),
    CreateView { name: Name, columns: Vec<Name>, query: Box<Query>, text: String },
    AlterTable { name: Name, if_present: bool, additions: Vec<Addition> },
    Drop { kind: RelationKind, names: Vec<Name>, if_present: bool, cascades: bool },
    Truncate { names: Vec<Name>, restarts_ids: bool, cascades: bool },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RelationKind {
    Table,
    Index,
    View,
}

/// Columns and constraints. The constraints that follow a column are listed like the others.
#[derive(Default)]
pub(crate) struct TableParts {
    pub(crate) columns: Vec<ColumnDefinition>,
    pub(crate) keys: Vec<KeyDefinition>,
    pub(crate) checks: Vec<CheckDefinition>,
    pub(crate) foreign_keys: Vec<ForeignKeyDefinition>,
}

/// One `ADD` of `ALTER TABLE`: a constraint, or a column with its constraints.
pub(crate) struct Addition {
    pub(crate) if_absent: bool,
    pub(crate) parts: TableParts,
}

pub(crate) struct ColumnDefinition {
    pub(crate) name: Name,
    pub(crate) declared: DeclaredType,
    pub(crate) is_required: bool,
    /// The expression, and its text for the catalogue.
    pub(crate) default: Option<(Expr, String)>,
    pub(crate) identity: Option<Identity>,
}

/// The ids of a `serial` or an identity column.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// `GENERATED ALWAYS` refuses other values.
    pub(crate) is_always: bool,
    pub(crate) start: i64,
    pub(crate) increment: i64,
}

pub(crate) struct CheckDefinition {
    pub(crate) name: Option<Name>,
    pub(crate) condition: Expr,
    pub(crate) text: String,
}

pub(crate) struct ForeignKeyDefinition {
    pub(crate) name: Option<Name>,
    pub(crate) columns: Vec<Name>,
    pub(crate) parent: Name,
    /// None stand for the primary key.
    pub(crate) parent_columns: Vec<Name>,
    pub(crate) on_delete: Action,
    pub(crate) on_update: Action,
}

/// The effect on a row when its parent is deleted, or gets another key.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Action {
    /// `NO ACTION`: the row must have a parent again when the statement ends.
    None,
    Restrict,
    Cascade,
    SetNull,
    SetDefault,
}

/// `PRIMARY KEY` or `UNIQUE`.
pub(crate) struct KeyDefinition {
    pub(crate) name: Option<Name>,
    pub(crate) is_primary: bool,
    pub(crate) columns: Vec<Name>,
}

pub(crate) struct IndexDefinition {
    pub(crate) name: Option<Name>,
    pub(crate) if_absent: bool,
    pub(crate) table: Name,
    pub(crate) is_unique: bool,
    pub(crate) columns: Vec<Name>,
}

/// An item of `WITH`.
pub(crate) struct NamedQuery {
    pub(crate) alias: Alias,
    pub(crate) query: Query,
}

pub(crate) struct Query {
    pub(crate) with: Vec<Rc<NamedQuery>>,
    pub(crate) body: QueryBody,
    pub(crate) order: Vec<OrderItem>,
    pub(crate) limit: Option<Expr>,
    pub(crate) offset: Option<Expr>,
    pub(crate) place: Place,
    /// The height of its tallest expression.
    pub(crate) height: usize,
}

pub(crate) enum QueryBody {
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    /// A query in parentheses, with an order or a limit of its own.
    Nested(Box<Query>),
    Set {
        operator: SetOperator,
        keeps_duplicates: bool,
        left: Box<Query>,
        right: Box<Query>,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum SetOperator {
    Union,
    Intersect,
    Except,
}

pub(crate) struct Select {
    pub(crate) is_distinct: bool,
    pub(crate) items: Vec<SelectItem>,
    pub(crate) from: Option<Source>,
    pub(crate) filter: Option<Expr>,
    pub(crate) groups: Vec<Expr>,
    pub(crate) having: Option<Expr>,
}

pub(crate) enum SelectItem {
    /// `*` or `table.*`
    All {
        table: Option<Name>,
        place: Place,
    },
    Expr {
        expr: Expr,
        alias: Option<Name>,
    },
}

pub(crate) struct OrderItem {
    pub(crate) expr: Expr,
    pub(crate) is_descending: bool,
    pub(crate) has_nulls_first: bool,
}

/// An item of `FROM`.
pub(crate) enum Source {
    /// A table, a view or an item of `WITH`.
    Relation {
        schema: Option<Schema>,
        name: Name,
        alias: Option<Alias>,
    },
    Subquery {
        query: Box<Query>,
        alias: Option<Alias>,
    },
    Join {
        kind: JoinKind,
        left: Box<Source>,
        right: Box<Source>,
        on: Option<Expr>,
        using: Vec<Name>,
    },
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Schema {
    Public,
    Information,
}

pub(crate) struct Alias {
    pub(crate) name: Name,
    pub(crate) columns: Vec<Name>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Right,
}

pub(crate) struct Expr {
    pub(crate) kind: ExprKind,
    pub(crate) place: Place,
    /// The levels of operators from this one down. The parser bounds it.
    pub(crate) height: usize,
}

pub(crate) enum ExprKind {
    Literal(Value),
    /// The number of a parameter, from 1.
    Parameter(usize),
    Column {
        table: Option<String>,
        name: String,
    },
    /// `DEFAULT`, as a value for a column.
    Default,
    Operator(Function, Vec<Expr>),
    /// A call by name. `count(*)` has the argument `TRUE`.
    Call {
        name: String,
        is_distinct: bool,
        arguments: Vec<Expr>,
    },
    Scalar(Box<Query>),
    Exists(Box<Query>),
    InQuery(Box<Expr>, Box<Query>),
}
