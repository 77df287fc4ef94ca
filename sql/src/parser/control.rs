//! Statements that control the session and its transaction.

use transaction::Isolation;

use super::Parser;
use super::ast::{Name, Statement, TransactionMode};
use super::token::Token;
use crate::error::Result;
use crate::text::listed;

/// A database may give a stronger level than the one asked for (SQL:2016, §4.41).
pub(crate) const ISOLATION_LEVELS: [(&str, Isolation); 4] = [
    ("serializable", Isolation::Serializable),
    ("repeatable read", Isolation::Snapshot),
    ("read committed", Isolation::Snapshot),
    ("read uncommitted", Isolation::Snapshot),
];

/// The standard's phrases for some settings.
const SETTING_PHRASES: [(&str, &str); 4] = [
    ("time zone", "timezone"),
    ("names", "client_encoding"),
    ("schema", "search_path"),
    ("transaction isolation level", "transaction_isolation"),
];

impl Parser<'_> {
    pub(super) fn session_statement(&mut self) -> Result<Option<Statement>> {
        Ok(Some(if self.take("begin") || self.take("start transaction") {
            self.skip_any(&["work", "transaction"]);
            Statement::Begin(self.transaction_mode()?)
        } else if let Some(commits) =
            self.choose(&[("commit", true), ("end", true), ("rollback", false), ("abort", false)])
        {
            self.skip_any(&["work", "transaction"]);
            self.refuse_as("a savepoint", "to")?;
            self.refuse("", "and chain, and no chain, prepared")?;
            if commits { Statement::Commit } else { Statement::Rollback }
        } else if self.take("set transaction") {
            Statement::SetTransaction(self.transaction_mode()?)
        } else if self.take("set session characteristics as transaction isolation level") {
            Statement::SetIsolation(self.isolation()?)
        } else if self.take("set") {
            self.set()?
        } else if self.take("select pg_catalog . set_config") {
            self.parenthesised(Self::set_config)?
        } else if self.take("show") {
            Statement::Show(self.setting_name()?)
        } else if self.take("vacuum") {
            self.refuse_as("an option of VACUUM", "(, full, freeze, verbose")?;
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

    fn set(&mut self) -> Result<Statement> {
        self.refuse(
            "SET",
            "local, constraints, role, session authorization, session characteristics, xml option",
        )?;
        self.take("session");
        let has_phrase = SETTING_PHRASES.iter().any(|(phrase, _)| self.sees(phrase));
        let setting = self.setting_name()?;
        if !has_phrase && !self.take("=") {
            self.expect("to")?;
        }
        if self.take("default") {
            return Ok(Statement::Set { setting, value: None });
        }
        let place = self.place();
        let text = listed(self.list(Self::setting_value)?.iter().map(|item| &item.text));
        Ok(Statement::Set { setting, value: Some(Name { text, place }) })
    }

    /// `pg_dump` sets the search path in this way.
    fn set_config(&mut self) -> Result<Statement> {
        let setting = self.setting_value()?;
        self.expect(",")?;
        let value = Some(self.setting_value()?);
        self.expect(",")?;
        self.refuse_as("SET LOCAL", "true")?;
        self.expect("false")?;
        Ok(Statement::Set { setting, value })
    }

    fn setting_name(&mut self) -> Result<Name> {
        let place = self.place();
        let name = match self.choose(&SETTING_PHRASES) {
            Some(text) => Name { text: text.to_owned(), place },
            None => self.label()?,
        };
        self.refuse_as("a custom setting", ".")?;
        Ok(name)
    }

    fn isolation(&mut self) -> Result<Isolation> {
        self.choose(&ISOLATION_LEVELS).ok_or_else(|| self.expected("an isolation level"))
    }

    fn transaction_mode(&mut self) -> Result<TransactionMode> {
        let mut mode = TransactionMode::default();
        loop {
            if self.take("isolation level") {
                mode.isolation = Some(self.isolation()?);
            } else if let Some(is_read_only) = self.choose(&[("read only", true), ("read write", false)]) {
                mode.is_read_only = Some(is_read_only);
            } else {
                self.refuse("", "deferrable, not deferrable, snapshot")?;
                return Ok(mode);
            }
            self.take(",");
        }
    }

    /// A word, a number or a string.
    pub(super) fn setting_value(&mut self) -> Result<Name> {
        let place = self.place();
        let sign = self.choose(&[("-", "-"), ("+", "")]).unwrap_or_default();
        let text = match self.peek() {
            Token::Text(text) => text.clone(),
            Token::Number(digits) => format!("{sign}{digits}"),
            _ => return self.label(),
        };
        self.next += 1;
        Ok(Name { text, place })
    }
}
