//! Expressions, by precedence climbing. The levels are those of PostgreSQL's manual, §4.1.6.

use super::ast::{Expr, ExprKind};
use super::token::Token;
use super::{Parser, missing, too_deep};
use crate::error::{Place, Result, unsupported};
use crate::limits::DEPTH_MAX;
use crate::value::{Arithmetic, Comparison, Function, Type, Value};

/// How tightly an operator binds.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Level {
    Lowest,
    Or,
    And,
    Not,
    Is,
    Comparison,
    Membership,
    Concat,
    Sum,
    Product,
    Sign,
}

const BINARY: [(&str, Function, Level); 15] = [
    ("or", Function::Or, Level::Or),
    ("and", Function::And, Level::And),
    ("=", Function::Compare(Comparison::Equal), Level::Comparison),
    ("<>", Function::Compare(Comparison::NotEqual), Level::Comparison),
    ("!=", Function::Compare(Comparison::NotEqual), Level::Comparison),
    ("<", Function::Compare(Comparison::Less), Level::Comparison),
    ("<=", Function::Compare(Comparison::LessOrEqual), Level::Comparison),
    (">", Function::Compare(Comparison::Greater), Level::Comparison),
    (">=", Function::Compare(Comparison::GreaterOrEqual), Level::Comparison),
    ("||", Function::Concat, Level::Concat),
    ("+", Function::Arithmetic(Arithmetic::Add), Level::Sum),
    ("-", Function::Arithmetic(Arithmetic::Subtract), Level::Sum),
    ("*", Function::Arithmetic(Arithmetic::Multiply), Level::Product),
    ("/", Function::Arithmetic(Arithmetic::Divide), Level::Product),
    ("%", Function::Arithmetic(Arithmetic::Remainder), Level::Product),
];

/// The names of `LIKE` in a dump, and whether each is negated.
const LIKE_OPERATORS: [(&str, (Function, bool)); 4] = [
    ("~~", (Function::Like, false)),
    ("!~~", (Function::Like, true)),
    ("~~*", (Function::ILike, false)),
    ("!~~*", (Function::ILike, true)),
];

const MEMBERSHIPS: [&str; 8] =
    ["in", "between", "like", "ilike", "not in", "not between", "not like", "not ilike"];

fn node(kind: ExprKind, place: Place) -> Result<Expr> {
    let below = match &kind {
        ExprKind::Operator(_, arguments) | ExprKind::Call { arguments, .. } => {
            arguments.iter().map(|expr| expr.height).max().unwrap_or(0)
        }
        ExprKind::InQuery(operand, query) => operand.height.max(query.height),
        ExprKind::Scalar(query) | ExprKind::Exists(query) => query.height,
        _ => 0,
    };
    // A chain such as `1 + 1 + …` makes a deep tree without any recursion of the parser.
    let height = 1 + below;
    if height > DEPTH_MAX { Err(too_deep().at(place)) } else { Ok(Expr { kind, place, height }) }
}

fn operator(function: Function, arguments: Vec<Expr>, place: Place) -> Result<Expr> {
    node(ExprKind::Operator(function, arguments), place)
}

pub(super) fn literal(value: Value, place: Place) -> Expr {
    Expr { kind: ExprKind::Literal(value), place, height: 1 }
}

fn negated_if(is_negated: bool, expr: Expr, place: Place) -> Result<Expr> {
    if is_negated { operator(Function::Not, vec![expr], place) } else { Ok(expr) }
}

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Result<Expr> {
        self.above(Level::Lowest)
    }

    /// An expression that a column's constraints may follow.
    pub(super) fn default_value(&mut self) -> Result<Expr> {
        self.above(Level::Is)
    }

    fn operand(&mut self) -> Result<Expr> {
        self.above(Level::Membership)
    }

    /// An expression whose operators bind more tightly than `floor`.
    fn above(&mut self, floor: Level) -> Result<Expr> {
        self.descend()?;
        let mut left = self.prefixed()?;
        // Most expressions are values in a list, and need no search for an operator.
        while !matches!(self.peek(), Token::Symbol("," | ")")) {
            let place = self.place();
            left = if floor < Level::Comparison && self.sees_dumped_list() {
                self.dumped_list(left)?
            } else if let Some((_, function, level)) =
                BINARY.into_iter().find(|(symbol, _, level)| *level > floor && self.sees(symbol))
            {
                self.binary(left, function, level)?
            } else if floor < Level::Concat
                && let Some((function, is_negated)) = self.choose(&LIKE_OPERATORS)
            {
                negated_if(
                    is_negated,
                    operator(function, vec![left, self.above(Level::Concat)?], place)?,
                    place,
                )?
            } else if self.take("::") {
                operator(Function::Cast(self.declared_type()?), vec![left], place)?
            } else if floor < Level::Is && self.take("is") {
                self.is_test(left, place)?
            } else if floor < Level::Is
                && let Some(is_negated) = self.choose(&[("isnull", false), ("notnull", true)])
            {
                negated_if(is_negated, operator(Function::IsNull, vec![left], place)?, place)?
            } else if floor < Level::Membership && MEMBERSHIPS.iter().any(|phrase| self.sees(phrase)) {
                negated_if(self.take("not"), self.membership(left, place)?, place)?
            } else {
                break;
            };
        }
        self.depth -= 1;
        self.height = self.height.max(left.height);
        Ok(left)
    }

    fn binary(&mut self, left: Expr, function: Function, level: Level) -> Result<Expr> {
        let (place, symbol) = (self.place(), if function == Function::And { "and" } else { "or" });
        self.next += 1;
        let mut arguments = vec![left, self.above(level)?];
        // A chain of `AND` or of `OR` is one node, so it may have any length.
        while level <= Level::And && self.take(symbol) {
            arguments.push(self.above(level)?);
        }
        operator(function, arguments, place)
    }

    fn is_test(&mut self, left: Expr, place: Place) -> Result<Expr> {
        let is_negated = self.take("not");
        if self.take("null") {
            return negated_if(is_negated, operator(Function::IsNull, vec![left], place)?, place);
        }
        self.refuse("IS", "unknown, json, document, normalized, nfc, nfd, nfkc, nfkd")?;
        let (right, is_negated) = match self.choose(&[("true", true), ("false", false)]) {
            Some(truth) => (literal(Value::Boolean(truth), place), !is_negated),
            None if self.take("distinct from") => (self.above(Level::Is)?, is_negated),
            None => return Err(self.expected("NULL, TRUE, FALSE or DISTINCT FROM")),
        };
        negated_if(is_negated, operator(Function::IsDistinct, vec![left, right], place)?, place)
    }

    fn membership(&mut self, left: Expr, place: Place) -> Result<Expr> {
        if let Some(function) = self.choose(&[("like", Function::Like), ("ilike", Function::ILike)]) {
            return operator(function, vec![left, self.operand()?], place);
        }
        if self.take("between") {
            if !self.sees_from(self.next + 1, "and") {
                self.refuse("BETWEEN", "symmetric, asymmetric")?;
            }
            let low = self.operand()?;
            self.expect("and")?;
            return operator(Function::Between, vec![left, low, self.operand()?], place);
        }
        self.expect("in")?;
        if self.sees_subquery() {
            return node(
                ExprKind::InQuery(Box::new(left), Box::new(self.parenthesised(Self::query)?)),
                place,
            );
        }
        let mut arguments = vec![left];
        arguments.extend(self.arguments()?);
        operator(Function::In, arguments, place)
    }

    fn sees_dumped_list(&self) -> bool {
        (self.sees("= any") || self.sees("<> all"))
            && ["( array [", "( ( array ["].iter().any(|start| self.sees_from(self.next + 2, start))
    }

    /// `pg_dump` writes `IN` as `= ANY (ARRAY[…])`, and `NOT IN` as `<> ALL (…)`. It casts an array of `varchar` to `text[]`.
    fn dumped_list(&mut self, left: Expr) -> Result<Expr> {
        let place = self.place();
        let is_negated = !self.take("= any (") && self.take("<> all (");
        let end = if self.take("(") { "] ) :: text [ ] )" } else { "] )" };
        self.expect("array [")?;
        self.refuse_as("an array", "]")?;
        let mut arguments = vec![left];
        arguments.extend(self.list(Self::expression)?);
        if !self.take(end) {
            return Err(unsupported("an array").at(place));
        }
        negated_if(is_negated, operator(Function::In, arguments, place)?, place)
    }

    /// Any number of expressions in parentheses.
    fn arguments(&mut self) -> Result<Vec<Expr>> {
        if self.take("( )") {
            Ok(Vec::new())
        } else {
            self.parenthesised(|parser| parser.list(Self::expression))
        }
    }

    fn prefixed(&mut self) -> Result<Expr> {
        let place = self.place();
        if self.take("not") {
            operator(Function::Not, vec![self.above(Level::Not)?], place)
        } else if self.take("+") {
            self.above(Level::Sign)
        } else if self.take("-") {
            match *self.peek() {
                // The least integer has no positive counterpart.
                Token::Number(digits @ "9223372036854775808") => self.number(&format!("-{digits}"), place),
                _ => operator(Function::Negate, vec![self.above(Level::Sign)?], place),
            }
        } else if self.sees_subquery() {
            node(ExprKind::Scalar(Box::new(self.parenthesised(Self::query)?)), place)
        } else if self.sees("(") {
            let mut items = self.parenthesised(|parser| parser.list(Self::expression))?;
            if items.len() > 1 || self.sees(".") {
                return Err(unsupported("a row as a value").at(place));
            }
            Ok(items.remove(0))
        } else {
            self.primary(place)
        }
    }

    fn number(&mut self, digits: &str, place: Place) -> Result<Expr> {
        self.next += 1;
        let of = if digits.parse::<i64>().is_ok() { Type::Integer } else { Type::Numeric };
        Ok(literal(Value::from(digits).cast(of).map_err(|error| error.at(place))?, place))
    }

    fn primary(&mut self, place: Place) -> Result<Expr> {
        let kind = match self.peek() {
            &Token::Number(digits) => return self.number(digits, place),
            Token::Text(text) => ExprKind::Literal(text.as_str().into()),
            // Its type is `char`, whose trailing spaces mean nothing.
            Token::National(text) => {
                let text = literal(text.trim_end_matches(' ').into(), place);
                ExprKind::Operator(Function::Cast(Type::Text.into()), vec![text])
            }
            Token::YearFirst(text) => {
                ExprKind::Operator(Function::YearFirst, vec![literal(text.as_str().into(), place)])
            }
            Token::Parameter(number) => ExprKind::Parameter(*number),
            _ if self.sees("null") => ExprKind::Literal(Value::Null),
            _ if self.sees("true") || self.sees("false") => {
                ExprKind::Literal(Value::Boolean(self.sees("true")))
            }
            _ if self.sees("default") => ExprKind::Default,
            _ if self.sees("current_timestamp") && !self.sees("current_timestamp (") => {
                ExprKind::Call { name: "now".to_owned(), is_distinct: false, arguments: Vec::new() }
            }
            _ => return node(self.compound(place)?, place),
        };
        self.next += 1;
        node(kind, place)
    }

    /// An expression that begins with a word and has further tokens, or a column.
    fn compound(&mut self, place: Place) -> Result<ExprKind> {
        if self.take("case") {
            return self.case(place);
        }
        if self.take("cast") {
            return self.parenthesised(|parser| {
                let operand = parser.expression()?;
                parser.expect("as")?;
                Ok(ExprKind::Operator(Function::Cast(parser.declared_type()?), vec![operand]))
            });
        }
        if self.sees("exists (") {
            self.next += 1;
            return Ok(ExprKind::Exists(Box::new(self.parenthesised(Self::query)?)));
        }
        if let Some(literal) = self.typed_literal()? {
            return Ok(literal);
        }
        if self.sees_from(self.next + 1, "(") {
            self.refuse_as("a precision of the current time", "current_timestamp, localtimestamp")?;
            self.refuse("", "all, any, some, array, row, rollup, cube")?;
            if self.sees("left") || self.sees("right") {
                return Err(missing::FUNCTIONS.error(&self.label()?));
            }
        }
        if !self.sees_name() {
            return Err(self.expected("an expression"));
        }
        self.column_or_call()
    }

    /// A string after the name of its type, as in `date '2024-01-31'`. A column or a function may have that name too.
    fn typed_literal(&mut self) -> Result<Option<ExprKind>> {
        let is_certain = match self.peek_at(1) {
            Token::Text(_) => self.sees_name(),
            _ => self.sees("time with") || self.sees("time without time"),
        };
        if !is_certain && !self.sees_type() {
            return Ok(None);
        }
        let start = self.next;
        match (self.declared_type(), self.peek()) {
            (Ok(declared), Token::Text(_) | Token::YearFirst(_)) => {
                Ok(Some(ExprKind::Operator(Function::Cast(declared), vec![self.primary(self.place())?])))
            }
            (Err(error), _) if is_certain => Err(error),
            _ => {
                self.next = start;
                Ok(None)
            }
        }
    }

    fn column_or_call(&mut self) -> Result<ExprKind> {
        // A schema may stand before a table's column, or before a function.
        if self.sees_from(self.next + 3, ".") {
            self.skip_any(&["public .", "information_schema ."]);
        } else if self.sees_from(self.next + 3, "(") {
            self.skip_any(&["public .", "pg_catalog ."]);
        }
        let name = self.name()?;
        if self.sees("(") {
            self.call(name)
        } else if self.take(".") {
            self.refuse_as("a row as a value", "*")?;
            Ok(ExprKind::Column { table: Some(name.text), name: self.label()?.text })
        } else {
            Ok(ExprKind::Column { table: None, name: name.text })
        }
    }

    fn case(&mut self, place: Place) -> Result<ExprKind> {
        let mut arguments =
            vec![if self.sees("when") { literal(Value::Boolean(true), place) } else { self.expression()? }];
        while arguments.len() == 1 || self.sees("when") {
            for keyword in ["when", "then"] {
                self.expect(keyword)?;
                arguments.push(self.expression()?);
            }
        }
        arguments.push(self.after("else", Self::expression)?.unwrap_or(literal(Value::Null, place)));
        self.expect("end")?;
        Ok(ExprKind::Operator(Function::Case, arguments))
    }
}
