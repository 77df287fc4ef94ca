//! The syntax tree. Its names are not yet resolved.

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
        value: Name,
    },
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
    pub(crate) table: Name,
    pub(crate) alias: Option<Name>,
    pub(crate) kind: WriteKind,
    pub(crate) returning: Vec<SelectItem>,
}

pub(crate) enum WriteKind {
    Insert { columns: Vec<Name>, source: Box<Query>, on_conflict: Option<OnConflict> },
    Update(Update),
    Delete { filter: Option<Expr> },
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
    CreateTable { name: Name, if_absent: bool, columns: Vec<ColumnDefinition>, keys: Vec<KeyDefinition> },
    CreateIndex(IndexDefinition),
    CreateView { name: Name, columns: Vec<Name>, query: Box<Query>, text: String },
    AddKey { table: Name, key: KeyDefinition },
    Drop { kind: RelationKind, names: Vec<Name>, if_present: bool },
    Truncate(Vec<Name>),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RelationKind {
    Table,
    Index,
    View,
}

pub(crate) struct ColumnDefinition {
    pub(crate) name: Name,
    pub(crate) declared: DeclaredType,
    pub(crate) is_required: bool,
    /// The expression, and its text for the catalogue.
    pub(crate) default: Option<(Expr, String)>,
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

pub(crate) struct Query {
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
    /// A table or a view.
    Relation {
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
