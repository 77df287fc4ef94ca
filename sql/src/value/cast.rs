//! Conversions between types, with PostgreSQL's rules.

use super::{DeclaredType, Type, Value, timestamp};
use crate::error::{Error, Result, SqlState};

impl Type {
    /// Whether `CAST` converts this type to another.
    pub(crate) fn casts_to(self, to: Self) -> bool {
        use Type::{Boolean, Integer, Real, Text};
        self == to
            || matches!(
                (self, to),
                (Text, _) | (_, Text) | (Integer, Real | Boolean) | (Real | Boolean, Integer)
            )
    }

    /// Whether a column of another type accepts this type without `CAST`.
    pub(crate) fn assigns_to(self, to: Self) -> bool {
        use Type::{Integer, Real, Text};
        self == to || matches!((self, to), (_, Text) | (Integer, Real) | (Real, Integer))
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
        match *self {
            Self::Real(number) => finite(number).map(drop),
            Self::Timestamp(micros) if !timestamp::is_in_range(micros) => Err(out_of_range(Type::Timestamp)),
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
            _ => panic!("the binder must refuse a cast of {self:?} to {to}"),
        })
    }

    /// Casts, and cuts a text to its declared length. Only `CAST` may cut more than spaces.
    pub(crate) fn convert(&self, to: DeclaredType, may_cut: bool) -> Result<Self> {
        let value = self.cast(to.base)?;
        let (Self::Text(text), Some(length)) = (&value, to.length) else { return Ok(value) };
        let (kept, cut) =
            text.split_at(text.char_indices().nth(length as usize).map_or(text.len(), |(at, _)| at));
        if !may_cut && cut.bytes().any(|byte| byte != b' ') {
            return Err(SqlState::StringDataRightTruncation
                .error(format_args!("the text is longer than the column's {length} characters")));
        }
        Ok(if to.is_padded { kept.trim_end_matches(' ') } else { kept }.into())
    }
}

fn parse(text: &str, to: Type) -> Result<Value> {
    let word = text.trim_ascii();
    let is_any = |words: [&str; 6]| words.iter().any(|it| it.eq_ignore_ascii_case(word));
    let value = match to {
        Type::Boolean if is_any(["t", "true", "y", "yes", "on", "1"]) => Some(Value::Boolean(true)),
        Type::Boolean => is_any(["f", "false", "n", "no", "off", "0"]).then_some(Value::Boolean(false)),
        Type::Integer => word
            .parse::<i128>()
            .ok()
            .map(|number| number.try_into().map_err(|_| out_of_range(to)))
            .transpose()?
            .map(Value::Integer),
        Type::Real => word.parse().ok().map(finite).transpose()?,
        Type::Text => Some(text.into()),
        Type::Timestamp => timestamp::parse(word).map(Value::Timestamp),
    };
    let state = if to == Type::Timestamp {
        SqlState::InvalidDatetimeFormat
    } else {
        SqlState::InvalidTextRepresentation
    };
    value.ok_or_else(|| state.error(format_args!("\"{text:.40}\" is no valid {to}")))
}
