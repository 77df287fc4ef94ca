//! `SELECT`, `VALUES` and the set operations.

use super::Parser;
use super::ast::{
    Alias, JoinKind, Name, OrderItem, Query, QueryBody, Select, SelectItem, SetOperator, Source,
};
use super::token::Token;
use crate::error::{Place, Result, SqlState, unsupported};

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
        Self { body, order: Vec::new(), limit: None, offset: None, place, height: 0 }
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
        if !self.sees("(") || is_word(1, &["select", "values"]) {
            return self.sees("(");
        }
        let opened = (0..=crate::limits::DEPTH_MAX)
            .take_while(|ahead| *self.peek_at(*ahead) == Token::Symbol("("))
            .count();
        if !is_word(opened, &["select", "values"]) {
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

    pub(super) fn query(&mut self) -> Result<Query> {
        let (depth, outer_height) = (self.depth, std::mem::take(&mut self.height));
        let mut query = self
            .set_operations(&[("union", SetOperator::Union), ("except", SetOperator::Except)], |parser| {
                parser.set_operations(&[("intersect", SetOperator::Intersect)], Self::simple_query)
            })?;
        self.depth = depth;
        query.order = self.after("order by", |parser| parser.list(Self::order_item))?.unwrap_or_default();
        query.offset = self.after("offset", Self::expression)?;
        if !self.take("limit all") {
            query.limit = self.after("limit", Self::expression)?;
        }
        if query.offset.is_none() {
            query.offset = self.after("offset", Self::expression)?;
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
        self.expect("select")?;
        if self.sees("distinct on") {
            return Err(unsupported("DISTINCT ON").at(self.place()));
        }
        Ok(Box::new(Select {
            is_distinct: self.choose(&[("distinct", true), ("all", false)]).unwrap_or(false),
            items: self.list(Self::select_item)?,
            from: self.after("from", Self::sources)?,
            filter: self.after("where", Self::expression)?,
            groups: self.after("group by", |parser| parser.list(Self::expression))?.unwrap_or_default(),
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

    fn order_item(&mut self) -> Result<OrderItem> {
        let expr = self.expression()?;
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
                return Err(SqlState::SyntaxError.error("the join needs ON or USING").at(self.place()));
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
            self.parenthesised(Self::joined_sources)
        } else {
            let name = self.relation()?;
            if self.sees("(") {
                return Err(unsupported("a function in FROM").at(name.place));
            }
            Ok(Source::Relation { name, alias: self.alias()? })
        }
    }

    fn alias(&mut self) -> Result<Option<Alias>> {
        self.alias_name()?.map(|name| Ok(Alias { name, columns: self.optional_names()? })).transpose()
    }
}
