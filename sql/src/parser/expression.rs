//! Expressions, by precedence climbing. The levels are those of PostgreSQL's manual, §4.1.6.

use super::ast::{Expr, ExprKind};
use super::token::Token;
use super::{Parser, too_deep};
use crate::error::{Place, Result, SqlState, unsupported};
use crate::limits::DEPTH_MAX;
use crate::value::{Arithmetic, Comparison, DeclaredType, Function, Type, Value};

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

const MEMBERSHIPS: [&str; 6] = ["in", "between", "like", "not in", "not between", "not like"];

/// Longer names stand before their prefixes.
const TYPES: [(&str, Type); 21] = [
    ("boolean", Type::Boolean),
    ("bool", Type::Boolean),
    ("integer", Type::Integer),
    ("int", Type::Integer),
    ("smallint", Type::Integer),
    ("bigint", Type::Integer),
    ("int2", Type::Integer),
    ("int4", Type::Integer),
    ("int8", Type::Integer),
    ("real", Type::Real),
    ("float", Type::Real),
    ("float4", Type::Real),
    ("float8", Type::Real),
    ("double precision", Type::Real),
    ("text", Type::Text),
    ("varchar", Type::Text),
    ("character varying", Type::Text),
    ("character", Type::Text),
    ("char", Type::Text),
    ("timestamp without time zone", Type::Timestamp),
    ("timestamp", Type::Timestamp),
];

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

    /// An expression of operators that bind more tightly than `NOT`. A column's constraints may follow it.
    pub(super) fn operand(&mut self) -> Result<Expr> {
        self.above(Level::Membership)
    }

    /// An expression whose operators bind more tightly than `floor`.
    fn above(&mut self, floor: Level) -> Result<Expr> {
        self.descend()?;
        let mut left = self.prefixed()?;
        loop {
            let place = self.place();
            left = if let Some((_, function, level)) =
                BINARY.into_iter().find(|(symbol, _, level)| *level > floor && self.sees(symbol))
            {
                self.binary(left, function, level)?
            } else if self.take("::") {
                operator(Function::Cast(self.declared_type()?), vec![left], place)?
            } else if floor < Level::Is && self.take("is") {
                self.is_test(left, place)?
            } else if floor < Level::Membership && MEMBERSHIPS.iter().any(|phrase| self.sees(phrase)) {
                negated_if(self.take("not"), self.membership(left, place)?, place)?
            } else {
                (self.depth, self.height) = (self.depth - 1, self.height.max(left.height));
                return Ok(left);
            };
        }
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
        let (right, is_negated) = match self.choose(&[("true", true), ("false", false)]) {
            Some(truth) => (literal(Value::Boolean(truth), place), !is_negated),
            None if self.take("distinct from") => (self.above(Level::Is)?, is_negated),
            None => return Err(self.expected("NULL, TRUE, FALSE or DISTINCT FROM")),
        };
        negated_if(is_negated, operator(Function::IsDistinct, vec![left, right], place)?, place)
    }

    fn membership(&mut self, left: Expr, place: Place) -> Result<Expr> {
        if self.take("like") {
            return operator(Function::Like, vec![left, self.operand()?], place);
        }
        if self.take("between") {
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
            self.parenthesised(Self::expression)
        } else {
            self.primary(place)
        }
    }

    fn number(&mut self, digits: &str, place: Place) -> Result<Expr> {
        self.next += 1;
        let of = if digits.contains(['.', 'e', 'E']) { Type::Real } else { Type::Integer };
        Ok(literal(Value::from(digits).cast(of).map_err(|error| error.at(place))?, place))
    }

    fn primary(&mut self, place: Place) -> Result<Expr> {
        let kind = match self.peek() {
            &Token::Number(digits) => return self.number(digits, place),
            Token::Text(text) => ExprKind::Literal(text.as_str().into()),
            Token::Parameter(number) => ExprKind::Parameter(*number),
            _ if self.sees("null") => ExprKind::Literal(Value::Null),
            _ if self.sees("true") || self.sees("false") => {
                ExprKind::Literal(Value::Boolean(self.sees("true")))
            }
            _ if self.sees("default") => ExprKind::Default,
            _ if self.sees("current_timestamp") => {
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
        if matches!(self.peek_at(1), Token::Text(_)) && self.sees_name() {
            let declared = self.declared_type()?;
            return Ok(ExprKind::Operator(Function::Cast(declared), vec![self.primary(self.place())?]));
        }
        if !self.sees_name() {
            return Err(self.expected("an expression"));
        }
        let name = self.name()?.text;
        if self.sees("(") {
            self.call(name, place)
        } else if self.take(".") {
            Ok(ExprKind::Column { table: Some(name), name: self.label()?.text })
        } else {
            Ok(ExprKind::Column { table: None, name })
        }
    }

    fn call(&mut self, name: String, place: Place) -> Result<ExprKind> {
        let (mut is_distinct, mut arguments) = (false, Vec::new());
        if name == "count" && self.take("( * )") {
            arguments.push(literal(Value::Boolean(true), place));
        } else if !self.take("( )") {
            arguments = self.parenthesised(|parser| {
                is_distinct = parser.choose(&[("distinct", true), ("all", false)]).unwrap_or(false);
                parser.list(Self::expression)
            })?;
        }
        // Neither word is reserved, so it would pass for the name of the result.
        if self.sees("over (") || self.sees("filter (") {
            return Err(self.expected("no window and no filter"));
        }
        Ok(ExprKind::Call { name, is_distinct, arguments })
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

    pub(super) fn declared_type(&mut self) -> Result<DeclaredType> {
        let is_padded = self.sees("char") || (self.sees("character") && !self.sees("character varying"));
        let Some(base) = self.choose(&TYPES) else {
            let name = self.name()?;
            return Err(unsupported(format_args!("the type {}", name.text)).at(name.place));
        };
        let mut length = is_padded.then_some(1);
        if base == Type::Text && self.take("(") {
            length = if let Token::Number(digits) = self.peek() {
                digits.parse().ok().filter(|length| *length > 0)
            } else {
                None
            };
            if length.is_none() {
                return Err(SqlState::InvalidParameterValue
                    .error("a length must be a positive integer")
                    .at(self.place()));
            }
            self.next += 1;
            self.expect(")")?;
        }
        Ok(DeclaredType { base, length, is_padded })
    }
}
