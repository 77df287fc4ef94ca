//! Calls of functions, also those whose arguments stand between keywords.

use super::ast::{Expr, ExprKind, Name};
use super::expression::literal;
use super::{Parser, missing};
use crate::error::{Result, SqlState, unsupported};
use crate::value::{DatePart, Function, Value};

impl Parser<'_> {
    /// The next token is the opening parenthesis.
    pub(super) fn call(&mut self, name: Name) -> Result<ExprKind> {
        let call = self.parenthesised(|parser| match name.text.as_str() {
            "extract" => parser.extract(),
            _ => parser.named_call(&name),
        });
        // A missing function may have a syntax of its own, as in `position(a IN b)`.
        if call.is_err() && missing::FUNCTIONS.has(&name.text) {
            return Err(missing::FUNCTIONS.error(&name));
        }
        let call = call?;
        // These words are not reserved, so they would pass for the name of the result.
        self.refuse("", "filter (")?;
        if self.take("over") {
            if self.sees("(") || self.sees_name() {
                return Err(unsupported("a window function").at(name.place));
            }
            self.next -= 1;
        }
        Ok(call)
    }

    fn named_call(&mut self, name: &Name) -> Result<ExprKind> {
        let is_distinct = self.choose(&[("distinct", true), ("all", false)]).unwrap_or(false);
        let arguments = match name.text.as_str() {
            _ if self.sees(")") => Vec::new(),
            "count" if !is_distinct && self.take("*") => vec![literal(Value::Boolean(true), name.place)],
            _ if self.sees("* )") => {
                return Err(SqlState::UndefinedFunction.error("only count takes *").at(name.place));
            }
            "substring" => self.substring_arguments()?,
            "trim" => self.trim_arguments()?,
            _ => self.list(Self::expression)?,
        };
        self.refuse_as("ORDER BY in an aggregate", "order by")?;
        Ok(ExprKind::Call { name: name.text.clone(), is_distinct, arguments })
    }

    fn extract(&mut self) -> Result<ExprKind> {
        let Name { text, place } = self.setting_value()?;
        let field = text.to_ascii_lowercase();
        let Some(part) = DatePart::named(&field) else {
            let is_known =
                ["mil", "micro", "julian", "timezone"].iter().any(|start| field.starts_with(start));
            let state =
                if is_known { SqlState::FeatureNotSupported } else { SqlState::InvalidParameterValue };
            return Err(state.error(format_args!("extract has no field \"{field:.40}\"")).at(place));
        };
        self.expect("from")?;
        Ok(ExprKind::Operator(Function::Extract(part), vec![self.expression()?]))
    }

    /// `text, start, count`, or `text FROM start FOR count` with either part first or alone.
    fn substring_arguments(&mut self) -> Result<Vec<Expr>> {
        let mut arguments = self.list(Self::expression)?;
        if arguments.len() == 1 && (self.sees("from") || self.sees("for")) {
            let mut count = self.after("for", Self::expression)?;
            let start = self.after("from", Self::expression)?;
            if count.is_none() {
                count = self.after("for", Self::expression)?;
            }
            arguments.push(start.unwrap_or(literal(Value::Integer(1), self.place())));
            arguments.extend(count);
        }
        Ok(arguments)
    }

    fn trim_arguments(&mut self) -> Result<Vec<Expr>> {
        const FEATURE: &str = "trim with a side or with characters";
        // A column may have the name of a side.
        if !self.sees_from(self.next + 1, ")") {
            self.refuse_as(FEATURE, "leading, trailing, both, from")?;
        }
        let text = self.expression()?;
        if self.sees(",") || self.sees("from") {
            return Err(unsupported(FEATURE).at(self.place()));
        }
        Ok(vec![text])
    }
}
