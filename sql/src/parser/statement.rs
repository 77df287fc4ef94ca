//! Statements that write rows or control the session.

use transaction::Isolation;

use super::ast::{
    CopyTarget, DataStatement, Name, OnConflict, Query, QueryBody, Statement, TransactionMode, Update, Write,
    WriteKind,
};
use super::expression::literal;
use super::token::Token;
use super::{Parsed, Parser};
use crate::error::{Result, unsupported};
use crate::value::Value;

/// A database may give a stronger level than the one asked for (SQL:2016, §4.41).
const LEVELS: [(&str, Isolation); 4] = [
    ("serializable", Isolation::Serializable),
    ("repeatable read", Isolation::Snapshot),
    ("read committed", Isolation::Snapshot),
    ("read uncommitted", Isolation::Snapshot),
];

impl Parser<'_> {
    pub(super) fn statement(&mut self) -> Result<Statement> {
        while self.take(";") {}
        if *self.peek() == Token::End {
            Ok(Statement::Empty)
        } else if self.take("explain") {
            if self.sees("analyze") {
                return Err(unsupported("EXPLAIN ANALYZE").at(self.place()));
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

    fn session_statement(&mut self) -> Result<Option<Statement>> {
        Ok(Some(if self.take("begin") || self.take("start transaction") {
            self.skip_any(&["work", "transaction"]);
            Statement::Begin(self.transaction_mode()?)
        } else if let Some(commits) =
            self.choose(&[("commit", true), ("end", true), ("rollback", false), ("abort", false)])
        {
            self.skip_any(&["work", "transaction"]);
            if commits { Statement::Commit } else { Statement::Rollback }
        } else if self.take("set transaction") {
            Statement::SetTransaction(self.transaction_mode()?)
        } else if self.take("set session characteristics as transaction isolation level") {
            Statement::SetIsolation(self.isolation()?)
        } else if self.take("set") {
            let setting = self.name()?;
            if !self.take("=") {
                self.expect("to")?;
            }
            Statement::Set { setting, value: self.setting_value()? }
        } else if self.take("vacuum") {
            self.take("analyze");
            if self.sees_name() {
                self.list(Self::relation)?;
            }
            Statement::Vacuum
        } else if self.take("deallocate") {
            self.take("prepare");
            Statement::Deallocate((!self.take("all")).then(|| self.name()).transpose()?)
        } else {
            return Ok(None);
        }))
    }

    fn copy(&mut self) -> Result<CopyTarget> {
        let target = CopyTarget { table: self.relation()?, columns: self.optional_names()? };
        if !self.take("from stdin") || !(*self.peek() == Token::End || self.sees(";")) {
            return Err(unsupported("COPY, except FROM STDIN without options,").at(self.place()));
        }
        Ok(target)
    }

    fn isolation(&mut self) -> Result<Isolation> {
        self.choose(&LEVELS).ok_or_else(|| self.expected("an isolation level"))
    }

    fn transaction_mode(&mut self) -> Result<TransactionMode> {
        let mut mode = TransactionMode::default();
        loop {
            if self.take("isolation level") {
                mode.isolation = Some(self.isolation()?);
            } else if let Some(is_read_only) = self.choose(&[("read only", true), ("read write", false)]) {
                mode.is_read_only = Some(is_read_only);
            } else {
                return Ok(mode);
            }
            self.take(",");
        }
    }

    /// A word, a number or a string.
    pub(super) fn setting_value(&mut self) -> Result<Name> {
        let text = match self.peek() {
            Token::Text(text) => text.clone(),
            Token::Number(digits) => (*digits).to_owned(),
            _ => return self.label(),
        };
        let place = self.place();
        self.next += 1;
        Ok(Name { text, place })
    }

    fn data_statement(&mut self) -> Result<DataStatement> {
        let inserts = [("insert into", false), ("insert or replace into", true), ("replace into", true)];
        let (table, alias, kind) = if let Some(replaces) = self.choose(&inserts) {
            (self.relation()?, self.after("as", Self::name)?, self.insert(replaces)?)
        } else if self.take("update") {
            let table = self.relation()?;
            let alias = if self.sees("set") { None } else { self.alias_name()? };
            (table, alias, WriteKind::Update(self.update()?))
        } else if self.take("delete from") {
            (
                self.relation()?,
                self.alias_name()?,
                WriteKind::Delete { filter: self.after("where", Self::expression)? },
            )
        } else if self.sees("select") || self.sees("values") || self.sees("(") {
            return Ok(DataStatement::Query(Box::new(self.query()?)));
        } else {
            return Err(self.expected("a statement"));
        };
        if self.sees("from") || self.sees("using") {
            return Err(unsupported("a join in UPDATE or DELETE").at(self.place()));
        }
        let returning = self.after("returning", |parser| parser.list(Self::select_item))?.unwrap_or_default();
        Ok(DataStatement::Write(Box::new(Write { table, alias, kind, returning })))
    }

    fn insert(&mut self, replaces: bool) -> Result<WriteKind> {
        let columns = if self.sees_subquery() { Vec::new() } else { self.optional_names()? };
        let place = self.place();
        let source = if self.take("default values") {
            Query::of(QueryBody::Values(vec![Vec::new()]), place)
        } else {
            self.query()?
        };
        let on_conflict =
            if replaces { Some(OnConflict::Replace) } else { self.after("on conflict", Self::on_conflict)? };
        Ok(WriteKind::Insert { columns, source: Box::new(source), on_conflict })
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        let columns = self.optional_names()?;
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
            let column = parser.name()?;
            parser.expect("=")?;
            Ok((column, parser.expression()?))
        })?;
        Ok(Update { assignments, filter: self.after("where", Self::expression)? })
    }
}

impl CopyTarget {
    /// The statement that adds these rows.
    pub(crate) fn insert(&self, rows: Vec<Vec<Value>>) -> Parsed<Statement> {
        let place = self.table.place;
        let rows = rows.into_iter().map(|row| row.into_iter().map(|value| literal(value, place)).collect());
        let source = Box::new(Query::of(QueryBody::Values(rows.collect()), place));
        let kind = WriteKind::Insert { columns: self.columns.clone(), source, on_conflict: None };
        let write = Write { table: self.table.clone(), alias: None, kind, returning: Vec::new() };
        Parsed {
            tree: Statement::Data(DataStatement::Write(Box::new(write))),
            relations: vec![self.table.text.clone()],
        }
    }
}
