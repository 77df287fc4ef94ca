//! Conversions between types, with PostgreSQL's rules.

use std::num::IntErrorKind;

use super::{DeclaredType, Modifier, Numeric, Type, Value, calendar, date_input};
use crate::error::{Error, Result, SqlState, unsupported};

impl Type {
    /// Whether this type becomes another without `CAST`, wherever that one is needed.
    pub(crate) fn widens_to(self, to: Self) -> bool {
        use Type::{Date, Integer, Numeric, Real, Timestamp, Timestamptz};
        self == to
            || matches!(
                (self, to),
                (Integer, Numeric | Real)
                    | (Numeric, Real)
                    | (Date, Timestamp | Timestamptz)
                    | (Timestamp, Timestamptz)
            )
    }

    /// Whether a column of another type accepts this type without `CAST`.
    pub(crate) fn assigns_to(self, to: Self) -> bool {
        self.widens_to(to) || to.widens_to(self) || to == Self::Text
    }

    /// Whether `CAST` converts this type to another.
    pub(crate) fn casts_to(self, to: Self) -> bool {
        use Type::{Boolean, Integer, Text};
        self.assigns_to(to) || matches!((self, to), (Text, _) | (Integer, Boolean) | (Boolean, Integer))
    }

    pub(crate) fn is_number(self) -> bool {
        self.widens_to(Self::Real)
    }

    pub(crate) fn is_time(self) -> bool {
        self.widens_to(Self::Timestamptz)
    }
}

pub(super) fn out_of_range(of: Type) -> Error {
    SqlState::NumericValueOutOfRange.error(format_args!("the {of} is out of range"))
}

pub(super) fn finite(number: f64) -> Result<Value> {
    if number.is_finite() { Ok(Value::Real(number)) } else { Err(out_of_range(Type::Real)) }
}

impl Value {
    /// Refuses a value that no statement could make.
    pub(crate) fn check_range(&self) -> Result<()> {
        match (self, self.micros()) {
            (Self::Real(number), _) => finite(*number).map(drop),
            (_, Some(micros)) if Self::of_micros(micros, Type::Timestamp).is_err() => {
                Err(out_of_range(Type::Timestamp))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn cast(&self, to: Type) -> Result<Self> {
        Ok(match (self, to) {
            (value, _) if value.type_of().is_none_or(|from| from == to) => value.clone(),
            (Self::Text(text), _) => parse(text, to)?,
            (Self::Boolean(truth), Type::Text) => truth.to_string().as_str().into(),
            (value, Type::Text) => value.to_string().as_str().into(),
            (Self::Integer(number), Type::Real) => Self::Real(*number as f64),
            (Self::Integer(number), Type::Boolean) => Self::Boolean(*number != 0),
            (Self::Boolean(truth), Type::Integer) => Self::Integer((*truth).into()),
            (Self::Real(number), Type::Integer) => {
                let rounded = number.round_ties_even();
                // The upper bound is 2^63, which no integer reaches.
                if !(i64::MIN as f64..i64::MAX as f64).contains(&rounded) {
                    return Err(out_of_range(to));
                }
                Self::Integer(rounded as i64)
            }
            (Self::Integer(number), Type::Numeric) => Self::Numeric(Numeric::of_units(*number, 0)),
            (Self::Real(number), Type::Numeric) => Self::Numeric(Numeric::of_real(*number)?),
            (Self::Numeric(number), Type::Integer) => {
                Self::Integer(number.to_integer().ok_or_else(|| out_of_range(to))?)
            }
            (Self::Numeric(number), Type::Real) => parse_real(&number.to_string())?,
            (time, _) => Self::of_micros(time.micros().expect("the binder must refuse other casts"), to)?,
        })
    }

    /// Casts, and applies the modifier. Only `CAST` may cut more than spaces off a text.
    pub(crate) fn convert(&self, to: DeclaredType, may_cut: bool) -> Result<Self> {
        Ok(match (self.cast(to.base)?, to.modifier) {
            (Self::Text(text), Modifier::Varying(length)) => cut(&text, length, may_cut)?.into(),
            (Self::Text(text), Modifier::Padded(length)) => {
                cut(&text, length, may_cut)?.trim_end_matches(' ').into()
            }
            (Self::Numeric(number), Modifier::Digits { precision, scale }) => {
                Self::Numeric(number.fit(precision, scale)?)
            }
            (Self::Timestamp(micros) | Self::Timestamptz(micros), Modifier::Fraction(digits)) => {
                Self::of_micros(calendar::round(micros, digits), to.base)?
            }
            (value, _) => value,
        })
    }
}

fn cut(text: &str, length: u32, may_cut: bool) -> Result<&str> {
    let (kept, cut) =
        text.split_at(text.char_indices().nth(length as usize).map_or(text.len(), |(at, _)| at));
    if !may_cut && cut.bytes().any(|byte| byte != b' ') {
        return Err(SqlState::StringDataRightTruncation
            .error(format_args!("the text is longer than the column's {length} characters")));
    }
    Ok(kept)
}

fn parse(text: &str, to: Type) -> Result<Value> {
    let word = text.trim_ascii();
    match to {
        Type::Text => Ok(text.into()),
        Type::Boolean => parse_boolean(word),
        Type::Integer => word.parse().map(Value::Integer).map_err(|error| match error.kind() {
            IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => out_of_range(to),
            _ => invalid(word, to),
        }),
        Type::Real => parse_real(word),
        Type::Numeric => {
            approximate(word, to)?;
            Numeric::parse(word).map(Value::Numeric)
        }
        Type::Date | Type::Timestamp | Type::Timestamptz => date_input::parse(word, to),
    }
}

/// Any start of a word will do, if it is the start of no other (PostgreSQL's manual, §8.6).
fn parse_boolean(word: &str) -> Result<Value> {
    let start = word.to_ascii_lowercase();
    let begins_any = |words: [&str; 4]| words.iter().any(|word| word.starts_with(&start));
    let is_true = begins_any(["true", "yes", "on", "1"]);
    let is_false = begins_any(["false", "no", "off", "0"]);
    if is_true == is_false { Err(invalid(word, Type::Boolean)) } else { Ok(Value::Boolean(is_true)) }
}

fn parse_real(word: &str) -> Result<Value> {
    let number = approximate(word, Type::Real)?;
    let mut mantissa = word.chars().take_while(|c| !c.is_alphabetic());
    let underflows = number == 0.0 && mantissa.any(|c| matches!(c, '1'..='9'));
    if underflows { Err(out_of_range(Type::Real)) } else { finite(number) }
}

/// Checks the syntax of a decimal number, and returns the nearest real.
fn approximate(word: &str, to: Type) -> Result<f64> {
    let number = word.parse().map_err(|_| invalid(word, to))?;
    if word.contains(|c: char| c.is_ascii_digit()) { Ok(number) } else { Err(unsupported("NaN or infinity")) }
}

fn invalid(word: &str, to: Type) -> Error {
    if to.is_number() && has_other_notation(word.trim_start_matches(['+', '-'])) {
        return other_notation();
    }
    SqlState::InvalidTextRepresentation.error(format_args!("\"{word:.40}\" is no valid {to}"))
}

/// PostgreSQL reads `0xff` and `1_000` from version 16 on.
pub(crate) fn has_other_notation(number: &str) -> bool {
    matches!(number.as_bytes(), [b'0', b'x' | b'X' | b'o' | b'O' | b'b' | b'B', _, ..])
        || (number.contains('_') && number.replace('_', "").parse::<f64>().is_ok())
}

pub(crate) fn other_notation() -> Error {
    unsupported("a number with underscores or in another base")
}
