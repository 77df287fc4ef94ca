//! `SELECT`, `VALUES`, `WITH` and the set operations.

use std::rc::Rc;

use super::Parser;
use super::ast::{
    Alias, Expr, JoinKind, Name, NamedQuery, OrderItem, Query, QueryBody, Schema, Select, SelectItem,
    SetOperator, Source,
};
use super::token::Token;
use crate::error::{Place, Result, unsupported};

const QUERY_STARTS: [&str; 4] = ["select", "values", "with", "table"];

const JOINS: [(&str, JoinKind); 6] = [
    ("join", JoinKind::Inner),
    ("inner join", JoinKind::Inner),
    ("left join", JoinKind::Left),
    ("left outer join", JoinKind::Left),
    ("right join", JoinKind::Right),
    ("right outer join", JoinKind::Right),
];

impl Query {
    pub(super) fn of(body: QueryBody, place: Place) -> Self {
        Self { with: Vec::new(), body, order: Vec::new(), limit: None, offset: None, place, height: 0 }
    }
}

fn cross_join(left: Source, right: Source) -> Source {
    Source::Join {
        kind: JoinKind::Inner,
        left: Box::new(left),
        right: Box::new(right),
        on: None,
        using: Vec::new(),
    }
}

impl Parser<'_> {
    /// Whether the next parenthesis holds a query. In `((SELECT 1) + 1)` only the inner one does.
    pub(super) fn sees_subquery(&self) -> bool {
        let is_word = |ahead, words: &[&str]| matches!(self.peek_at(ahead), Token::Word(word) if super::is_among(word, words));
        if !self.sees("(") || is_word(1, &QUERY_STARTS) {
            return self.sees("(");
        }
        let opened = (0..=crate::limits::DEPTH_MAX)
            .take_while(|ahead| *self.peek_at(*ahead) == Token::Symbol("("))
            .count();
        if !is_word(opened, &QUERY_STARTS) {
            return false;
        }
        // The token after the second parenthesis decides.
        let (mut ahead, mut open) = (2, 1);
        while open > 0 {
            match self.peek_at(ahead) {
                Token::Symbol("(") => open += 1,
                Token::Symbol(")") => open -= 1,
                Token::End => return false,
                _ => {}
            }
            ahead += 1;
        }
        is_word(ahead, &["union", "intersect", "except", "order", "limit", "offset"])
    }

    /// The items of `WITH`, if that word is next.
    pub(super) fn with_clause(&mut self) -> Result<Vec<Rc<NamedQuery>>> {
        self.refuse("", "with recursive")?;
        Ok(self.after("with", |parser| parser.list(Self::named_query))?.unwrap_or_default())
    }

    fn named_query(&mut self) -> Result<Rc<NamedQuery>> {
        let alias = Alias { name: self.name()?, columns: self.optional_names()? };
        self.expect("as")?;
        // A query has the same rows each time, so this hint changes no result.
        self.skip_any(&["materialized", "not materialized"]);
        self.refuse_as("a write within WITH", "( insert, ( update, ( delete, ( merge")?;
        self.descend()?;
        let query = self.parenthesised(Self::query)?;
        self.depth -= 1;
        Ok(Rc::new(NamedQuery { alias, query }))
    }

    pub(super) fn query(&mut self) -> Result<Query> {
        let (depth, outer_height) = (self.depth, std::mem::take(&mut self.height));
        let with = self.with_clause()?;
        let mut query = self
            .set_operations(&[("union", SetOperator::Union), ("except", SetOperator::Except)], |parser| {
                parser.set_operations(&[("intersect", SetOperator::Intersect)], Self::simple_query)
            })?;
        self.depth = depth;
        query.with = with;
        query.order = self.after("order by", |parser| parser.list(Self::order_item))?.unwrap_or_default();
        query.offset = self.after("offset", Self::expression)?;
        if !self.take("limit all") {
            query.limit = self.after("limit", Self::expression)?;
        }
        if query.offset.is_none() {
            query.offset = self.after("offset", Self::expression)?;
        }
        if query.offset.is_some() {
            self.refuse("OFFSET …", "rows, row")?;
        }
        query.height = self.height;
        self.height = self.height.max(outer_height);
        Ok(query)
    }

    fn set_operations(
        &mut self,
        operators: &[(&str, SetOperator)],
        operand: fn(&mut Self) -> Result<Query>,
    ) -> Result<Query> {
        let mut query = operand(self)?;
        loop {
            let place = self.place();
            let Some(operator) = self.choose(operators) else { return Ok(query) };
            let keeps_duplicates = self.choose(&[("all", true), ("distinct", false)]).unwrap_or(false);
            let (left, right) = (Box::new(query), Box::new(operand(self)?));
            query = Query::of(QueryBody::Set { operator, keeps_duplicates, left, right }, place);
        }
    }

    /// Each operand of a set operation counts as a level, because the tree is as deep as the chain is long.
    fn simple_query(&mut self) -> Result<Query> {
        self.descend()?;
        let place = self.place();
        let body = if self.take("values") {
            QueryBody::Values(
                self.list(|parser| parser.parenthesised(|parser| parser.list(Self::expression)))?,
            )
        } else if self.sees("(") {
            QueryBody::Nested(Box::new(self.parenthesised(Self::query)?))
        } else {
            QueryBody::Select(self.select()?)
        };
        Ok(Query::of(body, place))
    }

    fn select(&mut self) -> Result<Box<Select>> {
        self.refuse("", "table")?;
        self.expect("select")?;
        self.refuse("", "distinct on")?;
        self.refuse_as("a query without columns", "from, where, union, intersect, except")?;
        let is_distinct = self.choose(&[("distinct", true), ("all", false)]).unwrap_or(false);
        let items = self.list(Self::select_item)?;
        self.refuse("SELECT", "into")?;
        Ok(Box::new(Select {
            is_distinct,
            items,
            from: self.after("from", Self::sources)?,
            filter: self.after("where", Self::expression)?,
            groups: self.after("group by", |parser| parser.list(Self::group_key))?.unwrap_or_default(),
            having: self.after("having", Self::expression)?,
        }))
    }

    pub(super) fn select_item(&mut self) -> Result<SelectItem> {
        let place = self.place();
        if self.take("*") {
            return Ok(SelectItem::All { table: None, place });
        }
        if [self.peek_at(1), self.peek_at(2)] == [&Token::Symbol("."), &Token::Symbol("*")] {
            let table = Some(self.name()?);
            self.expect(". *")?;
            return Ok(SelectItem::All { table, place });
        }
        Ok(SelectItem::Expr { expr: self.expression()?, alias: self.alias_name()? })
    }

    fn group_key(&mut self) -> Result<Expr> {
        self.refuse_as("a grouping set", "( ), distinct, all")?;
        self.expression()
    }

    fn order_item(&mut self) -> Result<OrderItem> {
        let expr = self.expression()?;
        self.refuse("ORDER BY …", "using")?;
        let is_descending = self.choose(&[("desc", true), ("asc", false)]).unwrap_or(false);
        // `NULL` is the largest value, as in PostgreSQL.
        let has_nulls_first =
            self.choose(&[("nulls first", true), ("nulls last", false)]).unwrap_or(is_descending);
        Ok(OrderItem { expr, is_descending, has_nulls_first })
    }

    pub(super) fn alias_name(&mut self) -> Result<Option<Name>> {
        if self.sees_name() { self.name().map(Some) } else { self.after("as", Self::label) }
    }

    fn sources(&mut self) -> Result<Source> {
        let depth = self.depth;
        let sources = self.list(Self::joined_sources)?.into_iter().reduce(cross_join);
        self.depth = depth;
        Ok(sources.expect("a list has an item"))
    }

    fn joined_sources(&mut self) -> Result<Source> {
        let mut left = self.source()?;
        loop {
            if self.take("cross join") {
                left = cross_join(left, self.source()?);
                continue;
            }
            let Some(kind) = self.choose(&JOINS) else { return Ok(left) };
            let right = Box::new(self.source()?);
            let on = self.after("on", Self::expression)?;
            let using = if on.is_none() && self.take("using") { self.optional_names()? } else { Vec::new() };
            if on.is_none() && using.is_empty() {
                return Err(self.expected("ON or USING"));
            }
            if !using.is_empty() {
                self.refuse_as("an alias of a join", "as")?;
            }
            left = Source::Join { kind, left: Box::new(left), right, on, using };
        }
    }

    /// Each source of a join counts as a level, like an operand of a set operation.
    fn source(&mut self) -> Result<Source> {
        self.descend()?;
        if self.sees_subquery() {
            Ok(Source::Subquery { query: Box::new(self.parenthesised(Self::query)?), alias: self.alias()? })
        } else if self.sees("(") {
            let joined = self.parenthesised(Self::joined_sources)?;
            match self.alias_name()? {
                Some(alias) => Err(unsupported("an alias of a join").at(alias.place)),
                None => Ok(joined),
            }
        } else {
            self.named_source()
        }
    }

    fn named_source(&mut self) -> Result<Source> {
        self.refuse("", "lateral (, rows from")?;
        if self.sees("lateral") && self.sees_from(self.next + 2, "(") {
            return Err(unsupported("LATERAL").at(self.place()));
        }
        let schema =
            self.choose(&[("public .", Schema::Public), ("information_schema .", Schema::Information)]);
        self.relations.includes_all |= schema == Some(Schema::Information);
        let name = self.table_name()?;
        if self.sees("(") {
            return Err(unsupported("a function in FROM").at(name.place));
        }
        Ok(Source::Relation { schema, name, alias: self.alias()? })
    }

    fn alias(&mut self) -> Result<Option<Alias>> {
        self.alias_name()?.map(|name| Ok(Alias { name, columns: self.optional_names()? })).transpose()
    }
}
