//! Stage 2: a syntax tree to a plan. The binder resolves names in the catalogue, checks types, and adds casts.

mod expression;
mod from;
mod parameters;
mod query;
mod scope;
pub(crate) mod tree;
mod typing;
mod write;

pub(crate) use self::parameters::Parameters;
use self::scope::{Level, ScopeColumn};
use self::tree::{Node, Register};
use crate::error::{Place, Result, unsupported};
use crate::limits::DEPTH_MAX;
use crate::parser::ast::{DataStatement, SchemaChange};
use crate::parser::too_deep;
use crate::store::Catalog;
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
    /// The number of registers in use.
    pub(crate) registers: usize,
    // The parser bounds one text. These two bound a statement with its views.
    depth: usize,
    relations: usize,
}

impl<'a> Binder<'a> {
    pub(crate) fn new(catalog: &'a Catalog, parameters: Parameters<'a>, now: Value) -> Self {
        Self { catalog, parameters, now, levels: Vec::new(), registers: 0, depth: 0, relations: 0 }
    }

    pub(crate) fn statement(&mut self, statement: &DataStatement) -> Result<Bound> {
        match statement {
            DataStatement::Query(query) => self.query(query),
            DataStatement::Write(write) => self.write(write),
        }
    }

    /// Checks the expressions that a schema change stores as text.
    pub(crate) fn check(&mut self, change: &SchemaChange) -> Result<()> {
        // A stored text cannot have parameters.
        self.parameters = Parameters::Values(&[]);
        match change {
            SchemaChange::CreateView { columns, query, .. } => {
                from::rename(&mut self.query(query)?.columns, columns)
            }
            SchemaChange::CreateTable { columns, .. } => {
                columns.iter().try_for_each(|column| match &column.default {
                    Some((default, _))
                        if self.assigned(default, &column.name.text, column.declared)?.has_subquery() =>
                    {
                        Err(unsupported("a subquery in DEFAULT").at(default.place))
                    }
                    _ => Ok(()),
                })
            }
            _ => Ok(()),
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
