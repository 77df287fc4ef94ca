//! Statements that change the schema.

use super::ast::{Addition, IndexDefinition, Name, RelationKind, SchemaChange, TableParts};
use super::token::Token;
use super::{Parser, missing};
use crate::error::{Result, unsupported};

const KINDS: [(&str, RelationKind); 3] =
    [("table", RelationKind::Table), ("index", RelationKind::Index), ("view", RelationKind::View)];
const OTHER_ALTERATIONS: &str =
    "alter column, alter, attach, cluster, detach, disable, drop column, drop constraint, drop,
    enable, force, inherit, no, not of, of, rename, replica identity, reset, set, validate";

impl Parser<'_> {
    pub(super) fn schema_change(&mut self) -> Result<Option<SchemaChange>> {
        Ok(Some(if self.take("create unique index") {
            self.create_index(true)?
        } else if self.take("create") {
            match self.relation_kind("CREATE")? {
                RelationKind::Table => self.create_table()?,
                RelationKind::Index => self.create_index(false)?,
                RelationKind::View => self.create_view()?,
            }
        } else if self.take("drop") {
            let kind = self.relation_kind("DROP")?;
            self.take("concurrently");
            let if_present = self.take("if exists");
            SchemaChange::Drop {
                kind,
                if_present,
                names: self.list(Self::relation)?,
                cascades: self.cascades(),
            }
        } else if self.take("truncate") {
            self.take("table");
            let names = self.list(Self::table_name)?;
            let restarts_ids = !self.take("continue identity") && self.take("restart identity");
            SchemaChange::Truncate { names, restarts_ids, cascades: self.cascades() }
        } else if self.take("alter") {
            self.refuse("ALTER", missing::OBJECTS)?;
            self.expect("table")?;
            let if_present = self.take("if exists");
            SchemaChange::AlterTable {
                if_present,
                name: self.table_name()?,
                additions: self.list(Self::addition)?,
            }
        } else {
            return Ok(None);
        }))
    }

    fn cascades(&mut self) -> bool {
        !self.take("restrict") && self.take("cascade")
    }

    fn relation_kind(&mut self, verb: &str) -> Result<RelationKind> {
        if let Some(kind) = self.choose(&KINDS) {
            return Ok(kind);
        }
        self.refuse(verb, missing::OBJECTS)?;
        Err(self.expected("TABLE, INDEX or VIEW"))
    }

    fn create_table(&mut self) -> Result<SchemaChange> {
        let (if_absent, name) = (self.take("if not exists"), self.relation()?);
        self.refuse("CREATE TABLE", "as, of, partition of")?;
        self.refuse_as("a table without columns", "( )")?;
        let mut parts = TableParts::default();
        self.expect("(")?;
        self.table_part(&mut parts)?;
        while self.take(",") {
            self.table_part(&mut parts)?;
        }
        self.expect(")")?;
        // Parameters such as `fillfactor` tune PostgreSQL's pages, and change no result.
        if self.take("with") {
            self.parenthesised(|parser| {
                parser.list(|parser| parser.name().and_then(|_| parser.after("=", Self::setting_value)))
            })?;
        }
        self.refuse("CREATE TABLE …", "inherits, partition by, using, tablespace, without oids")?;
        Ok(SchemaChange::CreateTable { name, if_absent, parts })
    }

    fn addition(&mut self) -> Result<Addition> {
        // Dumps name an owner. There are no users, so that adds nothing.
        if self.after("owner to", Self::name)?.is_some() {
            return Ok(Addition { if_absent: false, parts: TableParts::default() });
        }
        self.refuse("ALTER TABLE …", OTHER_ALTERATIONS)?;
        self.expect("add")?;
        let is_column = self.take("column");
        let if_absent = self.take("if not exists");
        let mut parts = TableParts::default();
        if is_column || if_absent {
            self.column(&mut parts)?;
        } else {
            self.table_part(&mut parts)?;
        }
        Ok(Addition { if_absent, parts })
    }

    /// A direction is accepted and ignored: every index ascends, and is read both ways.
    pub(super) fn key_columns(&mut self) -> Result<Vec<Name>> {
        self.refuse("", "nulls distinct, nulls not distinct, using index")?;
        let columns = self.parenthesised(|parser| parser.list(Self::key_column))?;
        self.refuse("an index with", "include, nulls distinct, nulls not distinct, tablespace, using index")?;
        self.refuse_as("a parameter of an index", "with (")?;
        Ok(columns)
    }

    fn key_column(&mut self) -> Result<Name> {
        if self.sees("(") || self.sees_from(self.next + 1, "(") {
            return Err(unsupported("an index on an expression").at(self.place()));
        }
        let column = self.name()?;
        if matches!(self.peek(), Token::Word(word) if word.ends_with("_ops")) {
            return Err(unsupported("an operator class").at(self.place()));
        }
        self.skip_any(&["asc", "desc"]);
        self.skip_any(&["nulls first", "nulls last"]);
        Ok(column)
    }

    fn create_index(&mut self, is_unique: bool) -> Result<SchemaChange> {
        self.take("concurrently");
        let if_absent = self.take("if not exists");
        let name = (!self.sees("on")).then(|| self.relation()).transpose()?;
        self.expect("on")?;
        let table = self.table_name()?;
        self.take("using btree");
        self.refuse_as("an index that is no B-tree", "using")?;
        let columns = self.key_columns()?;
        if self.sees("where") {
            return Err(unsupported("a partial index").at(self.place()));
        }
        Ok(SchemaChange::CreateIndex(IndexDefinition { name, if_absent, table, is_unique, columns }))
    }

    fn create_view(&mut self) -> Result<SchemaChange> {
        let (name, columns) = (self.relation()?, self.optional_names()?);
        self.refuse_as("an option of a view", "with")?;
        self.expect("as")?;
        let (query, text) = self.with_text(Self::query)?;
        Ok(SchemaChange::CreateView { name, columns, query: Box::new(query), text })
    }
}
