//! The columns that an expression can name.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::Binder;
use super::tree::{Aggregate, Expr, Register};
use super::typing::Typed;
use crate::error::{Place, Result, SqlState, unsupported};
use crate::parser::ast::Name;
use crate::parser::missing;
use crate::value::Type;

#[derive(Clone)]
pub(crate) struct ScopeColumn {
    pub(super) table: Option<String>,
    pub(crate) name: String,
    /// `None` for a literal whose type is still open.
    pub(crate) of: Option<Type>,
    pub(crate) register: Register,
    /// Whether only `table.name` reaches the column. `JOIN … USING` hides one of each pair.
    pub(super) needs_table: bool,
    /// That of its table. A query that groups by the key may use the column too.
    pub(super) primary_key: Option<Rc<[Register]>>,
}

impl ScopeColumn {
    pub(super) fn new(name: String, of: Option<Type>, register: Register) -> Self {
        Self { table: None, name, of, register, needs_table: false, primary_key: None }
    }

    pub(super) fn typed(&self) -> Typed {
        Typed { expr: Expr::Register(self.register), of: self.of }
    }
}

/// One query around an expression.
#[derive(Default)]
pub(super) struct Level {
    pub(super) columns: Vec<ScopeColumn>,
    /// The aggregates so far, while a clause is bound that allows them.
    pub(super) aggregates: Option<Vec<Aggregate>>,
    /// Where such a clause first names each column outside an aggregate.
    pub(super) bare_uses: BTreeMap<Register, Place>,
}

/// The position of the only column with a name, if there is one.
pub(super) fn find(
    columns: &[ScopeColumn],
    table: Option<&str>,
    name: &str,
    place: Place,
) -> Result<Option<usize>> {
    let is_named = |column: &ScopeColumn| {
        column.name == name
            && if table.is_some() { column.table.as_deref() == table } else { !column.needs_table }
    };
    let first = columns.iter().position(is_named);
    if first != columns.iter().rposition(is_named) {
        return Err(SqlState::AmbiguousColumn
            .error(format_args!("several columns are named \"{name}\""))
            .at(place));
    }
    Ok(first)
}

impl Binder<'_> {
    pub(super) fn level(&mut self) -> &mut Level {
        self.levels.last_mut().expect("an expression is bound within a level")
    }

    /// Binds something that can name these columns, and no aggregate.
    pub(super) fn within<T>(
        &mut self,
        columns: &[ScopeColumn],
        bind: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.levels.push(Level { columns: columns.to_vec(), ..Level::default() });
        let bound = bind(self);
        self.levels.pop();
        bound
    }

    pub(super) fn column(&mut self, table: Option<&str>, name: &str, place: Place) -> Result<Typed> {
        for level in self.levels.iter_mut().rev() {
            if let Some(position) = find(&level.columns, table, name, place)? {
                let column = &level.columns[position];
                if level.aggregates.is_some() {
                    level.bare_uses.entry(column.register).or_insert(place);
                }
                return Ok(column.typed());
            }
            // An inner table hides an outer one of the same name.
            if let Some(table) = table
                && level.columns.iter().any(|column| column.table.as_deref() == Some(table))
            {
                return Err(SqlState::UndefinedColumn
                    .error(format_args!("\"{table}\" has no column \"{name}\""))
                    .at(place));
            }
        }
        let mut columns = self.levels.iter().flat_map(|level| &level.columns);
        match (table, name) {
            (Some(table), _) => {
                Err(SqlState::UndefinedTable.error(format_args!("FROM has no table \"{table}\"")).at(place))
            }
            // These two are not reserved, because older tables may have such columns.
            (None, "current_date") => self.now.cast(Type::Date).map(Typed::constant),
            (None, "localtimestamp") => Ok(Typed::constant(self.now.clone())),
            _ if columns.any(|column| column.table.as_deref() == Some(name)) => {
                Err(unsupported("a row as a value").at(place))
            }
            _ => Err(missing::COLUMNS.error(&Name { text: name.to_owned(), place })),
        }
    }
}
