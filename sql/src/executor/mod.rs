//! The path of a statement through the stages, within one transaction.
//!
//! A statement may need further plans: for the actions of foreign keys (`actions.rs`), or to fill and check the rows of an
//! altered table (`schema.rs`).

mod actions;
mod schema;

use crate::binder::tree::Node;
use crate::binder::{Binder, Bound, Parameters};
use crate::error::Result;
use crate::machine::{self, Output, Program};
use crate::outcome::{Command, Outcome, ResultColumn};
use crate::parser::ast::DataStatement;
use crate::planner::{self, Planner};
use crate::settings::Settings;
use crate::store::Store;
use crate::value::{Type, Value};

/// The catalogue must have loaded the names in each statement.
pub(crate) struct Executor<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) settings: &'a Settings,
}

impl Executor<'_> {
    /// The caller must then run [`Store::check_references`].
    pub(crate) async fn run(
        &mut self,
        command: Command,
        statement: &DataStatement,
        parameters: Parameters<'_>,
    ) -> Result<Outcome> {
        let mut binder = self.binder(parameters);
        let bound = binder.statement(statement)?;
        let columns = result_columns(command, &bound);
        let (_, program) = self.compile(bound, binder.registers);
        let Output { rows, count, changes } =
            machine::run(program, self.store, self.settings.memory_bytes_max).await?;
        if let DataStatement::Write(write) = statement {
            let table = self.store.catalog.table(&write.table)?;
            self.apply_actions(table, changes).await?;
        }
        Ok(Outcome { command, columns, rows, count })
    }

    pub(crate) fn explain(&self, statement: &DataStatement, parameters: Parameters<'_>) -> Result<Outcome> {
        let mut binder = self.binder(parameters);
        let bound = binder.statement(statement)?;
        let columns = result_columns(Command::Explain, &bound);
        let (node, program) = self.compile(bound, binder.registers);
        let mut lines = Vec::new();
        planner::explain(&node, 0, &mut lines);
        lines.push(String::new());
        program.explain(&mut lines);
        let rows = lines.iter().map(|line| vec![line.as_str().into()]).collect();
        Ok(Outcome { command: Command::Explain, columns, rows, count: lines.len() as u64 })
    }

    /// The types of a statement's parameters, and its columns.
    pub(crate) fn describe(
        &self,
        command: Command,
        statement: &DataStatement,
        declared: Vec<Option<Type>>,
    ) -> Result<(Vec<Option<Type>>, Vec<ResultColumn>)> {
        let mut binder = self.binder(Parameters::Types(declared));
        let mut bound = binder.statement(statement)?;
        let types = binder.parameter_types(&mut bound.node);
        // The type that one use of a parameter has given it may change the result of another use.
        let bound = self.binder(Parameters::Types(types.clone())).statement(statement)?;
        Ok((types, result_columns(command, &bound)))
    }

    /// Runs a plan that no client has written.
    async fn run_plan(&mut self, bind: impl FnOnce(&mut Binder<'_>) -> Result<Node>) -> Result<Output> {
        let mut binder = self.binder(Parameters::untyped(&[]));
        let bound = Bound { node: bind(&mut binder)?, columns: Vec::new() };
        let (_, program) = self.compile(bound, binder.registers);
        machine::run(program, self.store, self.settings.memory_bytes_max).await
    }

    fn binder<'a>(&'a self, parameters: Parameters<'a>) -> Binder<'a> {
        let now = (self.store.began + self.settings.clock_start).0 / 1000;
        Binder::new(&self.store.catalog, parameters, Value::Timestamp(now.cast_signed()))
    }

    fn compile(&self, Bound { mut node, columns }: Bound, registers: usize) -> (Node, Program) {
        if self.settings.has_planner {
            node = Planner { uses_indexes: self.settings.uses_indexes }.plan(node);
        }
        let program =
            machine::compile(&node, columns.iter().map(|column| column.register).collect(), registers);
        (node, program)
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
