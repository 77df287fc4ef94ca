//! Stage 2: a syntax tree to a plan. The binder resolves names in the catalogue, checks types, and adds casts.

mod constraints;
mod expression;
mod from;
mod information;
mod parameters;
mod query;
mod scope;
pub(crate) mod tree;
mod typing;
mod with;
mod write;

pub(crate) use self::parameters::Parameters;
use self::scope::{Level, ScopeColumn};
use self::tree::{Node, Register};
use self::with::WithItem;
use crate::error::{Place, Result};
use crate::limits::DEPTH_MAX;
use crate::parser::ast::DataStatement;
use crate::parser::too_deep;
use crate::store::Catalog;
use crate::store::keys::Id;
use crate::value::Value;

/// A plan, and the columns of its rows.
pub(crate) struct Bound {
    pub(crate) node: Node,
    pub(crate) columns: Vec<ScopeColumn>,
}

pub(crate) struct Binder<'a> {
    catalog: &'a Catalog,
    parameters: Parameters<'a>,
    /// The value of `now()`.
    now: Value,
    /// The queries around the current expression, the innermost last.
    levels: Vec<Level>,
    /// The items of `WITH` that the current query can name, the innermost last.
    with: Vec<WithItem>,
    /// The view whose text is being bound.
    view: Option<Id>,
    /// Whether the plan will never run, because only its columns are wanted.
    is_probe: bool,
    /// The number of registers in use.
    pub(crate) registers: usize,
    // The parser bounds one text. These two bound a statement with its views.
    depth: usize,
    relations: usize,
}

impl<'a> Binder<'a> {
    pub(crate) fn new(catalog: &'a Catalog, parameters: Parameters<'a>, now: Value) -> Self {
        Self {
            catalog,
            parameters,
            now,
            levels: Vec::new(),
            with: Vec::new(),
            view: None,
            is_probe: false,
            registers: 0,
            depth: 0,
            relations: 0,
        }
    }

    pub(crate) fn statement(&mut self, statement: &DataStatement) -> Result<Bound> {
        match statement {
            DataStatement::Query(query) => self.query(query),
            DataStatement::Write(write) => self.with_items(&write.with, |binder| binder.write(write)),
        }
    }

    fn register(&mut self) -> Register {
        self.registers += 1;
        Register(self.registers - 1)
    }

    fn deeper<T>(&mut self, place: Place, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth >= DEPTH_MAX {
            return Err(too_deep().at(place));
        }
        self.depth += 1;
        let bound = bind(self);
        self.depth -= 1;
        bound
    }
}
