//! Operators and scalar functions. The binder has checked the types of their arguments.

use std::cmp::Ordering;
use std::fmt::{self, Display};

use bigdecimal::RoundingMode;

use super::cast::{finite, out_of_range};
use super::{DAY_MICROS, DatePart, DeclaredType, Type, Value, text};
use crate::error::{Error, Result, SqlState};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl Comparison {
    pub(crate) fn test(self, left: &Value, right: &Value) -> Option<bool> {
        left.compare(right).map(|order| self.accepts(order))
    }

    pub(crate) fn accepts(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }

    /// The comparison that holds with the operands swapped.
    pub(crate) fn mirrored(self) -> Self {
        match self {
            Self::Equal | Self::NotEqual => self,
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

impl Arithmetic {
    pub(super) fn apply(self, left: &Value, right: &Value) -> Result<Value> {
        let divides = matches!(self, Self::Divide | Self::Remainder);
        match (left, right) {
            _ if divides && is_zero(right) => Err(SqlState::DivisionByZero.error("division by zero")),
            (&Value::Integer(a), &Value::Integer(b)) => integer(match self {
                Self::Add => a.checked_add(b),
                Self::Subtract => a.checked_sub(b),
                Self::Multiply => a.checked_mul(b),
                Self::Divide => a.checked_div(b),
                Self::Remainder => Some(a.wrapping_rem(b)),
            }),
            (&Value::Real(a), &Value::Real(b)) => {
                let result = match self {
                    Self::Add => a + b,
                    Self::Subtract => a - b,
                    Self::Multiply => a * b,
                    Self::Divide => a / b,
                    Self::Remainder => a % b,
                };
                let underflows =
                    matches!(self, Self::Multiply | Self::Divide) && result == 0.0 && a != 0.0 && b != 0.0;
                if underflows { Err(out_of_range(Type::Real)) } else { finite(result) }
            }
            (Value::Numeric(a), Value::Numeric(b)) => a.apply(self, b).map(Value::Numeric),
            (Value::Date(a), Value::Date(b)) => Ok(Value::Integer(a - b)),
            (&Value::Date(date), &Value::Integer(days)) | (&Value::Integer(days), &Value::Date(date)) => {
                let moved =
                    if self == Self::Add { date.saturating_add(days) } else { date.saturating_sub(days) };
                Value::of_micros(moved.saturating_mul(DAY_MICROS), Type::Date)
            }
            _ => panic!("the binder must refuse {self:?} of {left:?} and {right:?}"),
        }
    }
}

fn is_zero(value: &Value) -> bool {
    match value {
        Value::Numeric(number) => number.is_zero(),
        _ => matches!(value, Value::Integer(0) | Value::Real(0.0)),
    }
}

fn integer(number: Option<i64>) -> Result<Value> {
    number.map(Value::Integer).ok_or_else(|| out_of_range(Type::Integer))
}

/// An operator or a scalar function. Each depends on its arguments alone.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Function {
    // These four skip the arguments that they do not need, so they compile to jumps.
    And,
    Or,
    Coalesce,
    /// The arguments are the operand, each `WHEN` with its `THEN`, and `ELSE`. A `CASE` without an operand has `TRUE`.
    Case,

    // These may return a value although an argument is `NULL`.
    IsNull,
    IsDistinct,
    /// The operand, then the list.
    In,
    Between,
    NullIf,
    Greatest,
    Least,
    ConcatAll,
    /// Passes on a given value for an identity column, and fails on `NULL`. In a new row, `NULL` asks for the next id.
    GivenId,

    // The rest return `NULL` if any argument is `NULL`.
    Not,
    Compare(Comparison),
    Arithmetic(Arithmetic),
    Negate,
    Abs,
    Ceil,
    Floor,
    Round,
    Sqrt,
    Cast(DeclaredType),
    /// The conversion of a value for a column.
    Assign(DeclaredType),
    Concat,
    Like,
    ILike,
    Length,
    Lower,
    Upper,
    Trim,
    Substring,
    Replace,
    Extract(DatePart),
    /// Passes on a string of format 1. A conversion to a timestamp reads it by the rules of that format.
    YearFirst,
}

impl Function {
    /// Whether the function may skip arguments. [`Function::apply`] cannot do that.
    pub(crate) fn is_lazy(self) -> bool {
        matches!(self, Self::And | Self::Or | Self::Coalesce | Self::Case)
    }

    pub(crate) fn apply<'a>(self, arguments: impl Iterator<Item = &'a Value> + Clone) -> Result<Value> {
        let all = || arguments.clone();
        let argument = |at: usize| all().nth(at).expect("the binder must count the arguments");
        let known = || all().filter(|value| !value.is_null());
        let order = |a: &&Value, b: &&Value| a.compare(b).expect("neither value is NULL");
        Ok(match self {
            Self::And | Self::Or | Self::Coalesce | Self::Case => panic!("{self} must compile to jumps"),
            Self::Compare(comparison) => comparison.test(argument(0), argument(1)).into(),
            Self::IsNull => Value::Boolean(argument(0).is_null()),
            Self::IsDistinct => Value::Boolean(argument(0).is_distinct_from(argument(1))),
            Self::In => any(all().skip(1).map(|item| Comparison::Equal.test(argument(0), item))).into(),
            Self::Between => {
                let outside = [
                    Comparison::Less.test(argument(0), argument(1)),
                    Comparison::Greater.test(argument(0), argument(2)),
                ];
                any(outside).map(|is_outside| !is_outside).into()
            }
            Self::NullIf if !argument(0).is_distinct_from(argument(1)) => Value::Null,
            Self::GivenId if argument(0).is_null() => {
                return Err(
                    SqlState::NotNullViolation.error("an id cannot be NULL; write DEFAULT to generate one")
                );
            }
            Self::NullIf | Self::GivenId | Self::YearFirst => argument(0).clone(),
            // The first of equal values wins: they may differ in their scale.
            Self::Greatest => known().min_by(|a, b| order(b, a)).cloned().unwrap_or_default(),
            Self::Least => known().min_by(order).cloned().unwrap_or_default(),
            Self::ConcatAll => concatenate(known())?,
            _ if all().any(Value::is_null) => Value::Null,
            Self::Arithmetic(operator) => operator.apply(argument(0), argument(1))?,
            Self::Concat => concatenate(all())?,
            _ => self.apply_to_known(argument(0), all().nth(1), all().nth(2))?,
        })
    }

    fn apply_to_known(self, first: &Value, second: Option<&Value>, third: Option<&Value>) -> Result<Value> {
        use Value::{Boolean, Integer, Numeric, Real, Text};
        Ok(match (self, first, second, third) {
            (Self::Cast(to), ..) => first.convert(to, true)?,
            (Self::Assign(to), ..) => first.convert(to, false)?,
            (Self::Not, Boolean(truth), ..) => Boolean(!truth),
            (Self::Negate, Integer(number), ..) => integer(number.checked_neg())?,
            (Self::Negate, Real(number), ..) => Real(-number),
            (Self::Abs, Integer(number), ..) => integer(number.checked_abs())?,
            (Self::Abs, Real(number), ..) => Real(number.abs()),
            (Self::Ceil, Real(number), ..) => Real(number.ceil()),
            (Self::Floor, Real(number), ..) => Real(number.floor()),
            (Self::Round, Real(number), None, _) => Real(number.round_ties_even()),
            (Self::Round, Real(number), Some(Integer(digits)), _) => finite(round(*number, *digits))?,
            (Self::Sqrt, Real(number), ..) if *number < 0.0 => return Err(no_root()),
            (Self::Sqrt, Real(number), ..) => Real(number.sqrt()),
            (Self::Abs, Numeric(number), ..) if !number.is_negative() => first.clone(),
            (Self::Negate | Self::Abs, Numeric(number), ..) => Numeric(number.negated()),
            (Self::Ceil, Numeric(number), ..) => Numeric(number.round(0, RoundingMode::Ceiling)?),
            (Self::Floor, Numeric(number), ..) => Numeric(number.round(0, RoundingMode::Floor)?),
            (Self::Round, Numeric(number), None, _) => Numeric(number.round(0, RoundingMode::HalfUp)?),
            (Self::Round, Numeric(number), Some(Integer(places)), _) => {
                Numeric(number.round(*places, RoundingMode::HalfUp)?)
            }
            (Self::Sqrt, Numeric(number), ..) if number.is_negative() => return Err(no_root()),
            (Self::Sqrt, Numeric(number), ..) => Numeric(number.sqrt()?),
            (Self::Extract(part), ..) => Numeric(part.of(first)?),
            (Self::ILike, Text(text), Some(Text(pattern)), _) => {
                Boolean(text::like(&text::folded(text), &text::folded(pattern))?)
            }
            (Self::Like, Text(text), Some(Text(pattern)), _) => Boolean(text::like(text, pattern)?),
            (Self::Length, Text(text), ..) => Integer(text.chars().count() as i64),
            (Self::Lower, Text(text), ..) => text.to_lowercase().as_str().into(),
            (Self::Upper, Text(text), ..) => text.to_uppercase().as_str().into(),
            (Self::Trim, Text(text), ..) => text.trim_matches(' ').into(),
            (Self::Substring, Text(text), Some(Integer(from)), None) => text::substring(text, *from, None)?,
            (Self::Substring, Text(text), Some(Integer(from)), Some(Integer(count))) => {
                text::substring(text, *from, Some(*count))?
            }
            (Self::Replace, Text(text), Some(Text(old)), Some(Text(new))) => text::replace(text, old, new)?,
            _ => panic!("the binder must refuse {self} of {first:?}, {second:?} and {third:?}"),
        })
    }
}

/// `OR` in three-valued logic.
fn any(truths: impl IntoIterator<Item = Option<bool>>) -> Option<bool> {
    let mut result = Some(false);
    for truth in truths {
        match truth {
            Some(true) => return truth,
            Some(false) => {}
            None => result = None,
        }
    }
    result
}

fn concatenate<'a>(values: impl Iterator<Item = &'a Value>) -> Result<Value> {
    let mut joined = String::new();
    for value in values {
        joined += &value.to_string();
        text::check_length(joined.len())?;
    }
    Ok(joined.as_str().into())
}

/// Rounds to decimal places. Negative ones lie before the point.
fn round(number: f64, places: i64) -> f64 {
    let scale = (0..places.unsigned_abs().min(308)).fold(1.0, |scale, _| scale * 10.0);
    match number * scale {
        _ if places < 0 => (number / scale).round() * scale,
        scaled if scaled.is_finite() => scaled.round() / scale,
        // The number has no digit that far behind the point.
        _ => number,
    }
}

fn no_root() -> Error {
    SqlState::InvalidArgumentForPowerFunction.error("a negative number has no square root")
}

impl Display for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Compare(Comparison::Equal) => "=",
            Self::Compare(Comparison::NotEqual) => "<>",
            Self::Compare(Comparison::Less) => "<",
            Self::Compare(Comparison::LessOrEqual) => "<=",
            Self::Compare(Comparison::Greater) => ">",
            Self::Compare(Comparison::GreaterOrEqual) => ">=",
            Self::Arithmetic(Arithmetic::Add) => "+",
            Self::Arithmetic(Arithmetic::Subtract) | Self::Negate => "-",
            Self::Arithmetic(Arithmetic::Multiply) => "*",
            Self::Arithmetic(Arithmetic::Divide) => "/",
            Self::Arithmetic(Arithmetic::Remainder) => "%",
            Self::Concat => "||",
            Self::ConcatAll => "concat",
            Self::GivenId => "given_id",
            Self::IsNull => "is_null",
            Self::IsDistinct => "is_distinct",
            Self::Cast(to) | Self::Assign(to) => return to.base.fmt(f),
            named => return f.write_str(&format!("{named:?}").to_lowercase()),
        })
    }
}
