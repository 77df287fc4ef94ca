//! The names of types, with their modifiers (PostgreSQL's manual, chapter 8).

use super::{Parser, missing};
use crate::error::{Result, SqlState};
use crate::limits::DIGITS_MAX;
use crate::value::{DeclaredType, Modifier, Type};

/// Longer names stand before their prefixes.
const TYPES: &[(&str, Type)] = &[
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
    ("bpchar", Type::Text),
    ("character varying", Type::Text),
    ("char varying", Type::Text),
    ("character", Type::Text),
    ("char", Type::Text),
    ("numeric", Type::Numeric),
    ("decimal", Type::Numeric),
    ("dec", Type::Numeric),
    ("date", Type::Date),
    ("timestamptz", Type::Timestamptz),
    ("timestamp", Type::Timestamp),
];

impl Parser<'_> {
    pub(super) fn sees_type(&self) -> bool {
        TYPES.iter().any(|(name, _)| self.sees(name))
    }

    pub(super) fn declared_type(&mut self) -> Result<DeclaredType> {
        self.take("pg_catalog .");
        if !self.sees_name() {
            return Err(self.expected("a type"));
        }
        let place = self.place();
        let Some(&(name, mut base)) = TYPES.iter().find(|(name, _)| self.take(name)) else {
            return Err(missing::TYPES.error(&self.name()?));
        };
        let numbers = if self.sees("(") {
            self.parenthesised(|parser| parser.list(Self::integer))?
        } else {
            Vec::new()
        };
        if name == "timestamp" && !self.take("without time zone") && self.take("with time zone") {
            base = Type::Timestamptz;
        }
        self.refuse_as("an array", "[, array")?;
        let modifier = modifier(name, base, &numbers).map_err(|error| error.at(place))?;
        Ok(DeclaredType { base, modifier })
    }
}

fn modifier(name: &str, base: Type, numbers: &[i64]) -> Result<Modifier> {
    const LENGTH_MAX: i64 = u32::MAX as i64;
    let is_padded = matches!(name, "char" | "character") || (name == "bpchar" && !numbers.is_empty());
    let invalid = |message: &str| Err(SqlState::InvalidParameterValue.error(message));
    Ok(match (base, numbers) {
        (_, []) if is_padded => Modifier::Padded(1),
        (_, []) => Modifier::None,
        (Type::Text, &[length @ 1..=LENGTH_MAX]) if is_padded => Modifier::Padded(length as u32),
        (Type::Text, &[length @ 1..=LENGTH_MAX]) => Modifier::Varying(length as u32),
        (Type::Text, _) => return invalid("a length must be a positive integer"),
        (Type::Numeric, &[precision]) => return modifier(name, base, &[precision, 0]),
        (Type::Numeric, &[precision @ 1..=DIGITS_MAX, scale]) if scale.abs() <= DIGITS_MAX => {
            Modifier::Digits { precision: precision as i16, scale: scale as i16 }
        }
        (Type::Numeric, _) => {
            return invalid(&format!(
                "numeric takes a positive precision and a scale, of at most {DIGITS_MAX}"
            ));
        }
        (Type::Timestamp | Type::Timestamptz, &[digits]) if digits >= 0 => {
            Modifier::Fraction(digits.min(6) as u8)
        }
        (Type::Real, [1..=53]) if name == "float" => Modifier::None,
        _ => return Err(SqlState::SyntaxError.error(format_args!("the type {name} takes no such modifier"))),
    })
}
