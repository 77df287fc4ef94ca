//! Stage 1: text to a syntax tree, by recursive descent. This file has the steps that all rules share.

pub(crate) mod ast;
mod call;
mod control;
mod expression;
pub(crate) mod missing;
mod query;
mod schema;
mod script;
mod statement;
mod table;
mod token;
mod types;
pub(crate) mod upgrade;

use self::ast::{Expr, Name, Query, Statement};
pub(crate) use self::control::ISOLATION_LEVELS;
pub use self::script::Script;
use self::token::{Token, Tokenizer};
use crate::error::{Error, Place, Result, SqlState, unsupported};
use crate::limits::{DEPTH_MAX, STATEMENT_BYTES_MAX};

/// These words are no names unless quoted.
const RESERVED: [&str; 59] = [
    "all",
    "and",
    "any",
    "as",
    "asc",
    "between",
    "case",
    "cast",
    "check",
    "collate",
    "constraint",
    "create",
    "cross",
    "default",
    "desc",
    "distinct",
    "do",
    "else",
    "end",
    "except",
    "false",
    "fetch",
    "for",
    "foreign",
    "from",
    "full",
    "group",
    "having",
    "ilike",
    "in",
    "inner",
    "intersect",
    "into",
    "is",
    "join",
    "left",
    "like",
    "limit",
    "natural",
    "not",
    "null",
    "offset",
    "on",
    "or",
    "order",
    "primary",
    "references",
    "returning",
    "right",
    "select",
    "table",
    "then",
    "true",
    "union",
    "unique",
    "using",
    "when",
    "where",
    "with",
];

/// A tree, and the tables and views that it reads or writes. The catalogue loads those before the tree is bound.
pub(crate) struct Parsed<T> {
    pub(crate) tree: T,
    pub(crate) relations: Relations,
}

/// Some descriptors of the catalogue.
#[derive(Default)]
pub(crate) struct Relations {
    pub(crate) names: Vec<String>,
    /// `information_schema` needs all that exist.
    pub(crate) includes_all: bool,
}

impl Relations {
    pub(crate) fn named(name: &str) -> Self {
        Self { names: vec![name.to_owned()], includes_all: false }
    }
}

/// Parses one statement, with or without its semicolon.
pub(crate) fn statement(text: &str) -> Result<Parsed<Statement>> {
    parse(text, None, |parser| {
        let statement = parser.statement()?;
        if parser.take(";") && *parser.peek() != Token::End {
            return Err(SqlState::SyntaxError.error("give one statement at a time").at(parser.place()));
        }
        Ok(statement)
    })
}

/// Parses the text of a view. All its parts get the place at which a statement names the view.
pub(crate) fn stored_query(text: &str, place: Place) -> Result<Parsed<Query>> {
    parse(text, Some(place), Parser::query)
}

/// Parses the text of a default or a check, in the same way.
pub(crate) fn stored_expression(text: &str, place: Place) -> Result<Expr> {
    Ok(parse(text, Some(place), Parser::expression)?.tree)
}

fn parse<'a, T>(
    text: &'a str,
    place: Option<Place>,
    rule: impl FnOnce(&mut Parser<'a>) -> Result<T>,
) -> Result<Parsed<T>> {
    if text.len() > STATEMENT_BYTES_MAX {
        let limit = STATEMENT_BYTES_MAX >> 20;
        return Err(SqlState::ProgramLimitExceeded
            .error(format_args!("the statement exceeds {limit} MiB; divide it")));
    }
    let (mut tokenizer, mut tokens) = (Tokenizer::new(text), Vec::new());
    while !matches!(tokens.last(), Some((Token::End, _))) {
        let (token, own) = tokenizer.next()?;
        tokens.push((token, place.unwrap_or(own)));
    }
    let mut parser = Parser { text, tokens, next: 0, depth: 0, height: 0, relations: Relations::default() };
    let tree = rule(&mut parser)?;
    if *parser.peek() != Token::End {
        return Err(parser.expected("the end of the statement"));
    }
    Ok(Parsed { tree, relations: parser.relations })
}

pub(crate) fn too_deep() -> Error {
    SqlState::StatementTooComplex.error(format_args!("the statement nests more than {DEPTH_MAX} levels deep"))
}

struct Parser<'a> {
    text: &'a str,
    /// The last is [`Token::End`].
    tokens: Vec<(Token<'a>, Place)>,
    next: usize,
    /// The levels of nesting above the next token.
    depth: usize,
    /// The height of the tallest expression in the current query.
    height: usize,
    relations: Relations,
}

fn is_among(word: &str, words: &[&str]) -> bool {
    words.iter().any(|it| it.eq_ignore_ascii_case(word))
}

impl<'a> Parser<'a> {
    fn peek_at(&self, ahead: usize) -> &Token<'a> {
        &self.tokens[(self.next + ahead).min(self.tokens.len() - 1)].0
    }

    fn peek(&self) -> &Token<'a> {
        self.peek_at(0)
    }

    fn place(&self) -> Place {
        self.tokens[self.next].1
    }

    /// Whether the next tokens are these keywords and symbols, which spaces separate.
    fn sees(&self, phrase: &str) -> bool {
        self.sees_from(self.next, phrase)
    }

    fn sees_from(&self, start: usize, phrase: &str) -> bool {
        phrase.split(' ').zip(start..).all(|(wanted, at)| match self.tokens.get(at) {
            Some((Token::Word(text) | Token::Symbol(text), _)) => text.eq_ignore_ascii_case(wanted),
            _ => false,
        })
    }

    /// Passes a phrase if it is next.
    fn take(&mut self, phrase: &str) -> bool {
        let is_next = self.sees(phrase);
        self.next += if is_next { phrase.split(' ').count() } else { 0 };
        is_next
    }

    /// Passes the first of the phrases that is next, and returns its meaning.
    fn choose<T: Copy>(&mut self, phrases: &[(&str, T)]) -> Option<T> {
        phrases.iter().find(|(phrase, _)| self.take(phrase)).map(|(_, meaning)| *meaning)
    }

    /// Passes one of some words that change nothing.
    fn skip_any(&mut self, phrases: &[&str]) {
        let _ = phrases.iter().any(|phrase| self.take(phrase));
    }

    fn expect(&mut self, phrase: &str) -> Result<()> {
        if self.take(phrase) { Ok(()) } else { Err(self.expected(&format!("\"{}\"", phrase.to_uppercase()))) }
    }

    fn expected(&self, wanted: &str) -> Error {
        if let Some(error) = self.missing_clause() {
            return error;
        }
        let found = match self.peek() {
            Token::End => "the end".to_owned(),
            Token::Text(_) | Token::National(_) | Token::YearFirst(_) => "a string".to_owned(),
            Token::Parameter(_) => "a parameter".to_owned(),
            Token::Quoted(name) => format!("\"{name}\""),
            Token::Word(text) | Token::Number(text) | Token::Symbol(text) | Token::Operator(text) => {
                format!("\"{text:.63}\"")
            }
        };
        SqlState::SyntaxError.error(format_args!("expected {wanted}, but found {found}")).at(self.place())
    }

    /// Applies a rule if a phrase is next.
    fn after<T>(&mut self, phrase: &str, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        self.take(phrase).then(|| rule(self)).transpose()
    }

    /// One or more items, with commas between them.
    fn list<T>(&mut self, rule: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![rule(self)?];
        while self.take(",") {
            items.push(rule(self)?);
        }
        Ok(items)
    }

    fn parenthesised<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.expect("(")?;
        let inner = rule(self)?;
        self.expect(")")?;
        Ok(inner)
    }

    /// Counts a level of nesting. The caller restores the depth, unless it fails.
    fn descend(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { Err(too_deep().at(self.place())) } else { Ok(()) }
    }

    /// Applies a rule, and returns the text that it passed too.
    fn with_text<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<(T, String)> {
        let start = self.place().0;
        let tree = rule(self)?;
        Ok((tree, self.text[start..self.place().0].trim_end().to_owned()))
    }

    fn sees_name(&self) -> bool {
        match self.peek() {
            Token::Word(word) => !is_among(word, &RESERVED),
            token => matches!(token, Token::Quoted(_)),
        }
    }

    fn name(&mut self) -> Result<Name> {
        if self.sees_name() { self.label() } else { Err(self.expected("a name")) }
    }

    /// A name where even a reserved word can only be one.
    fn label(&mut self) -> Result<Name> {
        let text = match self.peek() {
            Token::Word(word) => word.to_ascii_lowercase(),
            Token::Quoted(name) => name.clone(),
            _ => return Err(self.expected("a name")),
        };
        self.next += 1;
        Ok(Name { text, place: self.tokens[self.next - 1].1 })
    }

    /// The name of a table, an index or a view. All are in the schema `public`.
    fn relation(&mut self) -> Result<Name> {
        self.take("public .");
        let name = self.name()?;
        if self.sees(".") {
            return Err(unsupported(format_args!("the schema \"{}\"", name.text)).at(name.place));
        }
        self.relations.names.push(name.text.clone());
        Ok(name)
    }

    /// A table after an optional `ONLY`. No table inherits from another, so that word changes nothing.
    fn table_name(&mut self) -> Result<Name> {
        let start = self.next;
        // A table may have that name too.
        if self.take("only") && (!self.sees_name() || self.sees("set") || self.sees("add")) {
            self.next = start;
        }
        self.relation()
    }

    /// A whole number with an optional sign.
    fn integer(&mut self) -> Result<i64> {
        let sign = self.choose(&[("-", -1), ("+", 1)]).unwrap_or(1);
        let number = if let Token::Number(digits) = self.peek() { digits.parse::<i64>().ok() } else { None };
        let number = number.ok_or_else(|| self.expected("an integer"))?;
        self.next += 1;
        Ok(sign * number)
    }

    /// Names in parentheses, or none.
    fn optional_names(&mut self) -> Result<Vec<Name>> {
        if self.sees("(") { self.parenthesised(|parser| parser.list(Self::name)) } else { Ok(Vec::new()) }
    }
}
