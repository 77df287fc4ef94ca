//! The kinds of statements, and those that write rows.

use super::ast::{
    CopyTarget, DataStatement, Insert, OnConflict, Query, QueryBody, Statement, Update, Write, WriteKind,
};
use super::expression::literal;
use super::token::Token;
use super::{Parser, missing};
use crate::error::{Result, unsupported};
use crate::value::Value;

impl Parser<'_> {
    pub(super) fn statement(&mut self) -> Result<Statement> {
        while self.take(";") {}
        if *self.peek() == Token::End {
            Ok(Statement::Empty)
        } else if self.take("explain") {
            self.refuse("EXPLAIN", "analyze, analyse, verbose, create")?;
            if !self.sees_subquery() && !self.sees("( (") {
                self.refuse_as("an option of EXPLAIN", "(")?;
            }
            self.data_statement().map(Statement::Explain)
        } else if let Some(statement) = self.session_statement()? {
            Ok(statement)
        } else if self.take("copy") {
            self.copy().map(Statement::Copy)
        } else if let Some(change) = self.schema_change()? {
            Ok(Statement::Schema(change))
        } else {
            self.data_statement().map(Statement::Data)
        }
    }

    fn copy(&mut self) -> Result<CopyTarget> {
        self.refuse_as("COPY of a query", "(")?;
        let target = CopyTarget { table: self.relation()?, columns: self.optional_names()? };
        if !self.take("from stdin") || !(*self.peek() == Token::End || self.sees(";")) {
            return Err(unsupported("COPY, except FROM STDIN without options,").at(self.place()));
        }
        Ok(target)
    }

    fn data_statement(&mut self) -> Result<DataStatement> {
        let with = self.with_clause()?;
        let inserts = [("insert into", false), ("insert or replace into", true), ("replace into", true)];
        let (table, alias, kind) = if let Some(replaces) = self.choose(&inserts) {
            (self.relation()?, self.after("as", Self::name)?, self.insert(replaces)?)
        } else if self.take("update") {
            let table = self.table_name()?;
            let alias = if self.sees("set") { None } else { self.alias_name()? };
            (table, alias, WriteKind::Update(self.update()?))
        } else if self.take("delete from") {
            (
                self.table_name()?,
                self.alias_name()?,
                WriteKind::Delete { filter: self.after("where", Self::expression)? },
            )
        } else if self.sees("select") || self.sees("values") || self.sees("(") {
            return Ok(DataStatement::Query(Box::new(Query { with, ..self.query()? })));
        } else {
            self.refuse("", missing::STATEMENTS)?;
            return Err(self.expected("a statement"));
        };
        if self.sees("from") || self.sees("using") {
            return Err(unsupported("a join in UPDATE or DELETE").at(self.place()));
        }
        let returning = self.after("returning", |parser| parser.list(Self::select_item))?.unwrap_or_default();
        Ok(DataStatement::Write(Box::new(Write { with, table, alias, kind, returning })))
    }

    fn insert(&mut self, replaces: bool) -> Result<WriteKind> {
        let columns = if self.sees_subquery() { Vec::new() } else { self.optional_names()? };
        self.refuse("", "overriding user value")?;
        let overrides_ids = self.take("overriding system value");
        let place = self.place();
        let source = if self.take("default values") {
            Query::of(QueryBody::Values(vec![Vec::new()]), place)
        } else {
            self.query()?
        };
        let on_conflict =
            if replaces { Some(OnConflict::Replace) } else { self.after("on conflict", Self::on_conflict)? };
        Ok(WriteKind::Insert(Insert { columns, overrides_ids, source: Box::new(source), on_conflict }))
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        let columns = if self.sees("(") { self.key_columns()? } else { Vec::new() };
        self.refuse("ON CONFLICT", "on constraint, where")?;
        if self.take("do nothing") {
            return Ok(OnConflict::Skip { columns });
        }
        if columns.is_empty() {
            return Err(self.expected("the columns of a unique index, or DO NOTHING"));
        }
        self.expect("do update")?;
        Ok(OnConflict::Update { columns, update: self.update()? })
    }

    fn update(&mut self) -> Result<Update> {
        self.expect("set")?;
        let assignments = self.list(|parser| {
            parser.refuse_as("an assignment to a list of columns", "(")?;
            let column = parser.name()?;
            parser.expect("=")?;
            Ok((column, parser.expression()?))
        })?;
        Ok(Update { assignments, filter: self.after("where", Self::expression)? })
    }
}

impl CopyTarget {
    /// The statement that adds these rows.
    pub(crate) fn insert(&self, rows: Vec<Vec<Value>>) -> DataStatement {
        let place = self.table.place;
        let rows = rows.into_iter().map(|row| row.into_iter().map(|value| literal(value, place)).collect());
        let source = Box::new(Query::of(QueryBody::Values(rows.collect()), place));
        let kind = WriteKind::Insert(Insert {
            columns: self.columns.clone(),
            overrides_ids: true,
            source,
            on_conflict: None,
        });
        let write =
            Write { with: Vec::new(), table: self.table.clone(), alias: None, kind, returning: Vec::new() };
        DataStatement::Write(Box::new(write))
    }
}
