//! Statements that change the schema.

use super::Parser;
use super::ast::{ColumnDefinition, IndexDefinition, KeyDefinition, Name, RelationKind, SchemaChange};
use crate::error::{Result, unsupported};

const KINDS: [(&str, RelationKind); 3] =
    [("table", RelationKind::Table), ("index", RelationKind::Index), ("view", RelationKind::View)];
const KEYS: [(&str, bool); 2] = [("primary key", true), ("unique", false)];

impl Parser<'_> {
    pub(super) fn schema_change(&mut self) -> Result<Option<SchemaChange>> {
        Ok(Some(if self.take("create unique index") {
            self.create_index(true)?
        } else if self.take("create") {
            match self.relation_kind()? {
                RelationKind::Table => self.create_table()?,
                RelationKind::Index => self.create_index(false)?,
                RelationKind::View => self.create_view()?,
            }
        } else if self.take("drop") {
            let (kind, if_present) = (self.relation_kind()?, self.take("if exists"));
            let names = self.list(Self::relation)?;
            // A view finds its tables by name at each use, so a drop has nothing to follow.
            self.skip_any(&["cascade", "restrict"]);
            SchemaChange::Drop { kind, names, if_present }
        } else if self.take("truncate") {
            self.take("table");
            SchemaChange::Truncate(self.list(Self::relation)?)
        } else if self.take("alter table") {
            let (table, place) = (self.relation()?, self.place());
            let key = self.after("add", Self::table_key)?.flatten();
            SchemaChange::AddKey {
                table,
                key: key.ok_or_else(|| unsupported("ALTER TABLE, except to add a key,").at(place))?,
            }
        } else {
            return Ok(None);
        }))
    }

    fn relation_kind(&mut self) -> Result<RelationKind> {
        self.choose(&KINDS).ok_or_else(|| self.expected("TABLE, INDEX or VIEW"))
    }

    fn create_table(&mut self) -> Result<SchemaChange> {
        let (if_absent, name) = (self.take("if not exists"), self.relation()?);
        if self.sees("as") {
            return Err(unsupported("CREATE TABLE AS").at(self.place()));
        }
        let (mut columns, mut keys) = (Vec::new(), Vec::new());
        self.expect("(")?;
        loop {
            match self.table_key()? {
                Some(key) => keys.push(key),
                None => columns.push(self.column(&mut keys)?),
            }
            if !self.take(",") {
                break;
            }
        }
        self.expect(")")?;
        // Parameters such as `fillfactor` tune PostgreSQL's pages, and change no result.
        if self.take("with") {
            self.parenthesised(|parser| {
                parser.list(|parser| parser.name().and_then(|_| parser.after("=", Self::setting_value)))
            })?;
        }
        Ok(SchemaChange::CreateTable { name, if_absent, columns, keys })
    }

    fn table_key(&mut self) -> Result<Option<KeyDefinition>> {
        let name = self.after("constraint", Self::name)?;
        match self.choose(&KEYS) {
            Some(is_primary) => Ok(Some(KeyDefinition { name, is_primary, columns: self.key_columns()? })),
            None if name.is_some() => Err(self.expected("PRIMARY KEY or UNIQUE")),
            None => Ok(None),
        }
    }

    fn column(&mut self, keys: &mut Vec<KeyDefinition>) -> Result<ColumnDefinition> {
        let mut column = ColumnDefinition {
            name: self.name()?,
            declared: self.declared_type()?,
            is_required: false,
            default: None,
        };
        loop {
            let name = self.after("constraint", Self::name)?;
            if let Some(is_primary) = self.choose(&KEYS) {
                keys.push(KeyDefinition { name, is_primary, columns: vec![column.name.clone()] });
            } else if let Some(is_required) = self.choose(&[("not null", true), ("null", false)]) {
                column.is_required = is_required;
            } else if self.take("default") {
                column.default = Some(self.with_text(Self::operand)?);
            } else {
                return Ok(column);
            }
        }
    }

    /// A direction is accepted and ignored: every index ascends, and is read both ways.
    fn key_columns(&mut self) -> Result<Vec<Name>> {
        self.parenthesised(|parser| {
            parser.list(|parser| {
                let column = parser.name()?;
                if parser.sees("(") {
                    return Err(unsupported("an index on an expression").at(column.place));
                }
                parser.skip_any(&["asc", "desc"]);
                Ok(column)
            })
        })
    }

    fn create_index(&mut self, is_unique: bool) -> Result<SchemaChange> {
        self.take("concurrently");
        let if_absent = self.take("if not exists");
        let name = (!self.sees("on")).then(|| self.relation()).transpose()?;
        self.expect("on")?;
        let table = self.relation()?;
        self.take("using btree");
        let columns = self.key_columns()?;
        if self.sees("where") {
            return Err(unsupported("a partial index").at(self.place()));
        }
        Ok(SchemaChange::CreateIndex(IndexDefinition { name, if_absent, table, is_unique, columns }))
    }

    fn create_view(&mut self) -> Result<SchemaChange> {
        let (name, columns) = (self.relation()?, self.optional_names()?);
        self.expect("as")?;
        let (query, text) = self.with_text(Self::query)?;
        Ok(SchemaChange::CreateView { name, columns, query: Box::new(query), text })
    }
}
