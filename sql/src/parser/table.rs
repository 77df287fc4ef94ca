//! The columns and constraints of a table.

use super::Parser;
use super::ast::{
    Action, CheckDefinition, ColumnDefinition, ForeignKeyDefinition, Identity, KeyDefinition, Name,
    TableParts,
};
use crate::error::{Result, SqlState};
use crate::value::Type;

const KEYS: [(&str, bool); 2] = [("primary key", true), ("unique", false)];
const SERIALS: [&str; 6] = ["serial", "smallserial", "bigserial", "serial2", "serial4", "serial8"];
const ACTIONS: [(&str, Action); 5] = [
    ("no action", Action::None),
    ("restrict", Action::Restrict),
    ("cascade", Action::Cascade),
    ("set null", Action::SetNull),
    ("set default", Action::SetDefault),
];

impl Parser<'_> {
    /// Adds a constraint of the table, or a column.
    pub(super) fn table_part(&mut self, parts: &mut TableParts) -> Result<()> {
        let name = self.after("constraint", Self::name)?;
        self.refuse("a table with", "like, exclude using, exclude (, not null")?;
        if let Some(is_primary) = self.choose(&KEYS) {
            parts.keys.push(KeyDefinition { name, is_primary, columns: self.key_columns()? });
        } else if self.take("check") {
            parts.checks.push(self.check(name)?);
        } else if self.take("foreign key") {
            let columns = self.parenthesised(|parser| parser.list(Self::name))?;
            parts.foreign_keys.push(self.references(name, columns)?);
        } else if name.is_some() {
            return Err(self.expected("PRIMARY KEY, UNIQUE, CHECK or FOREIGN KEY"));
        } else {
            return self.column(parts);
        }
        self.constraint_timing()
    }

    /// Every constraint holds after each statement.
    fn constraint_timing(&mut self) -> Result<()> {
        self.take("not deferrable");
        self.take("initially immediate");
        self.refuse("", "deferrable, initially deferred, not valid, no inherit, enforced, not enforced")
    }

    pub(super) fn column(&mut self, parts: &mut TableParts) -> Result<()> {
        let name = self.name()?;
        let is_serial = SERIALS.iter().any(|serial| self.take(serial));
        let mut column = ColumnDefinition {
            name,
            declared: if is_serial { Type::Integer.into() } else { self.declared_type()? },
            is_required: false,
            default: None,
            identity: is_serial.then_some(Identity { is_always: false, start: 1, increment: 1 }),
        };
        while self.column_constraint(&mut column, parts)? {
            self.constraint_timing()?;
        }
        if column.identity.is_some() {
            check_identity(&column).map_err(|error| error.at(column.name.place))?;
            column.is_required = true;
        }
        parts.columns.push(column);
        Ok(())
    }

    /// Returns whether a constraint was next.
    fn column_constraint(&mut self, column: &mut ColumnDefinition, parts: &mut TableParts) -> Result<bool> {
        let name = self.after("constraint", Self::name)?;
        if let Some(is_primary) = self.choose(&KEYS) {
            parts.keys.push(KeyDefinition { name, is_primary, columns: vec![column.name.clone()] });
        } else if let Some(is_required) = self.choose(&[("not null", true), ("null", false)]) {
            column.is_required = is_required;
        } else if self.take("default") {
            column.default = Some(self.with_text(Self::default_value)?);
        } else if self.take("generated") {
            column.identity = Some(self.identity()?);
        } else if self.take("check") {
            parts.checks.push(self.check(name)?);
        } else if self.sees("references") {
            parts.foreign_keys.push(self.references(name, vec![column.name.clone()])?);
        } else {
            self.refuse("", "compression, storage, nulls distinct, nulls not distinct, using index")?;
            return Ok(false);
        }
        Ok(true)
    }

    fn identity(&mut self) -> Result<Identity> {
        let is_always = self.choose(&[("always", true), ("by default", false)]);
        let is_always = is_always.ok_or_else(|| self.expected("ALWAYS or BY DEFAULT"))?;
        self.refuse_as("a computed column", "as (")?;
        self.expect("as identity")?;
        let mut start = None;
        let mut increment = 1;
        let has_options = self.take("(");
        while has_options && !self.take(")") {
            if self.take("start with") || self.take("start") {
                start = Some(self.integer()?);
            } else if self.take("increment by") || self.take("increment") {
                increment = self.integer()?;
            } else {
                let others =
                    "cache, cycle, maxvalue, minvalue, no cycle, no maxvalue, no minvalue, sequence name";
                self.refuse("an identity with", others)?;
                return Err(self.expected("START or INCREMENT"));
            }
        }
        Ok(Identity { is_always, start: start.unwrap_or(increment.signum()), increment })
    }

    fn check(&mut self, name: Option<Name>) -> Result<CheckDefinition> {
        let (condition, text) = self.parenthesised(|parser| parser.with_text(Self::expression))?;
        Ok(CheckDefinition { name, condition, text })
    }

    fn references(&mut self, name: Option<Name>, columns: Vec<Name>) -> Result<ForeignKeyDefinition> {
        self.expect("references")?;
        let parent = self.relation()?;
        let parent_columns = self.optional_names()?;
        self.refuse("", "match full, match partial")?;
        self.take("match simple");
        let mut on_update = self.after("on update", Self::action)?;
        let on_delete = self.after("on delete", Self::action)?.unwrap_or(Action::None);
        if on_update.is_none() {
            on_update = self.after("on update", Self::action)?;
        }
        let on_update = on_update.unwrap_or(Action::None);
        Ok(ForeignKeyDefinition { name, columns, parent, parent_columns, on_delete, on_update })
    }

    fn action(&mut self) -> Result<Action> {
        let action = self.choose(&ACTIONS);
        self.refuse_as("an action on only some columns", "(")?;
        action.ok_or_else(|| self.expected("NO ACTION, RESTRICT, CASCADE, SET NULL or SET DEFAULT"))
    }
}

fn check_identity(column: &ColumnDefinition) -> Result<()> {
    if column.default.is_some() {
        return Err(SqlState::SyntaxError.error("a column of generated ids takes no DEFAULT"));
    }
    if column.declared.base != Type::Integer {
        return Err(SqlState::InvalidParameterValue.error("an identity column must be an integer"));
    }
    if column.identity.is_some_and(|identity| identity.increment == 0) {
        return Err(SqlState::InvalidParameterValue.error("INCREMENT cannot be zero"));
    }
    Ok(())
}
