//! The types of functions, and implicit casts.
//!
//! `NULL` and a string literal take the type that their context needs, as in PostgreSQL. A number or a date takes the
//! wider type of a neighbour. No other value changes its type without `CAST`.

use super::tree::Expr;
use crate::error::{Error, Place, Result, SqlState, unsupported};
use crate::parser::upgrade::year_first;
use crate::value::{AggregateFunction, Arithmetic, Comparison, Function, Type, Value};

#[derive(Clone)]
pub(super) struct Typed {
    pub(super) expr: Expr,
    /// `None` while the type is open. The value is then `NULL` or a text.
    pub(super) of: Option<Type>,
}

impl Typed {
    pub(super) fn constant(value: Value) -> Self {
        Self { of: value.type_of().filter(|of| *of != Type::Text), expr: Expr::Constant(value) }
    }

    fn fits(&self, to: Type) -> bool {
        self.of.is_none_or(|of| of.widens_to(to))
    }

    /// Casts a value that a column of the type would accept.
    pub(super) fn coerce(self, to: Option<Type>, place: Place) -> Result<Expr> {
        match to {
            Some(to) if self.of.unwrap_or(Type::Text) != to => {
                conversion(Function::Cast(to.into()), self.expr, place)
            }
            _ => Ok(self.expr),
        }
    }

    /// Casts the value of a clause that takes one type.
    pub(super) fn require(self, to: Type, clause: &str, place: Place) -> Result<Expr> {
        match self.of {
            Some(of) if !self.fits(to) => Err(SqlState::DatatypeMismatch
                .error(format_args!("{clause} takes the type {to}, not {of}"))
                .at(place)),
            _ => self.coerce(Some(to), place),
        }
    }
}

/// A cast. That of a constant fails at once, even if no row needs it.
pub(super) fn conversion(function: Function, argument: Expr, place: Place) -> Result<Expr> {
    if let Function::Cast(to) | Function::Assign(to) = function
        && to.base == Type::Timestamp
        && let Expr::Call(Function::YearFirst, string, _) = &argument
        && let [Expr::Constant(Value::Text(text))] = &string[..]
        && let Some(timestamp) = year_first(text)
    {
        return Ok(Expr::Constant(timestamp));
    }
    match &argument {
        Expr::Constant(value) => {
            function.apply([value].into_iter()).map(Expr::Constant).map_err(|error| error.at(place))
        }
        _ => Ok(Expr::Call(function, vec![argument], place)),
    }
}

/// The type that all of these fit.
pub(super) fn common_type(
    types: impl IntoIterator<Item = Option<Type>>,
    place: Place,
) -> Result<Option<Type>> {
    types.into_iter().flatten().try_fold(None, |common, of| match (common, of) {
        (Some(common), _) if of.widens_to(common) => Ok(Some(common)),
        (Some(common), _) if !common.widens_to(of) => Err(SqlState::DatatypeMismatch
            .error(format_args!("the types {common} and {of} do not match; use CAST"))
            .at(place)),
        _ => Ok(Some(of)),
    })
}

pub(super) fn scalar_function(name: &str) -> Option<Function> {
    Some(match name {
        "abs" => Function::Abs,
        "ceil" | "ceiling" => Function::Ceil,
        "coalesce" => Function::Coalesce,
        "concat" => Function::ConcatAll,
        "floor" => Function::Floor,
        "greatest" => Function::Greatest,
        "least" => Function::Least,
        "length" | "char_length" => Function::Length,
        "lower" => Function::Lower,
        "mod" => Function::Arithmetic(Arithmetic::Remainder),
        "nullif" => Function::NullIf,
        "replace" => Function::Replace,
        "round" => Function::Round,
        "sqrt" => Function::Sqrt,
        "substr" | "substring" => Function::Substring,
        "trim" => Function::Trim,
        "upper" => Function::Upper,
        _ => return None,
    })
}

pub(super) fn aggregate_function(name: &str) -> Option<AggregateFunction> {
    Some(match name {
        "avg" => AggregateFunction::Avg,
        "count" => AggregateFunction::Count,
        "max" => AggregateFunction::Max,
        "min" => AggregateFunction::Min,
        "sum" => AggregateFunction::Sum,
        _ => return None,
    })
}

/// The types of an aggregate's argument and result, if it takes that argument.
pub(super) fn aggregate_signature(
    function: AggregateFunction,
    of: Option<Type>,
) -> Option<[Option<Type>; 2]> {
    match function {
        AggregateFunction::Count => Some([of, Some(Type::Integer)]),
        AggregateFunction::Min | AggregateFunction::Max => Some([of, of]),
        AggregateFunction::Sum => Some([Some(number(of)?); 2]),
        AggregateFunction::Avg if of == Some(Type::Real) => Some([of, of]),
        AggregateFunction::Avg => Some([Some(number(of)?), Some(Type::Numeric)]),
    }
}

fn number(of: Option<Type>) -> Option<Type> {
    Some(of.unwrap_or(Type::Integer)).filter(|of| of.is_number())
}

pub(super) fn no_such_call(name: impl std::fmt::Display, arguments: &[Typed], place: Place) -> Error {
    let types = arguments
        .iter()
        .take(8)
        .map(|argument| argument.of.map_or("unknown".to_owned(), |of| of.to_string()));
    SqlState::UndefinedFunction
        .error(format_args!("\"{name}\" does not take ({})", Vec::from_iter(types).join(", ")))
        .at(place)
}

/// The types that the arguments must get, and the type of the result. `None` in place of a type leaves it as it is.
type Signature = (Vec<Option<Type>>, Option<Type>);

fn signature(function: Function, arguments: &[Typed]) -> Option<Signature> {
    use Function as F;
    use Type::{Boolean, Integer, Numeric, Real, Text};
    let count = arguments.len();
    let common = || common_type(arguments.iter().map(|argument| argument.of), Place::default()).ok();
    let all = |of: Option<Type>, result: Option<Type>| Some((vec![of; count], result));
    let fixed =
        |types: &[Type], result: Type| Some((types.iter().copied().map(Some).collect(), Some(result)));
    let first = arguments.first().and_then(|argument| argument.of);
    match (function, count) {
        (F::And | F::Or | F::Not, _) => all(Some(Boolean), Some(Boolean)),
        (F::Compare(_) | F::IsNull | F::IsDistinct | F::In | F::Between, _) => all(common()?, Some(Boolean)),
        (F::Coalesce | F::Greatest | F::Least, 1..) | (F::NullIf, 2) => all(common()?, common()?),
        (F::Abs, 1) if first.is_none() && matches!(arguments[0].expr, Expr::Constant(Value::Text(_))) => {
            fixed(&[Real], Real)
        }
        (F::Arithmetic(_), 2) | (F::Negate | F::Abs, 1) => {
            number(common()?).and_then(|of| all(Some(of), Some(of)))
        }
        (F::Ceil | F::Floor | F::Round | F::Sqrt, 1) if first == Some(Numeric) => fixed(&[Numeric], Numeric),
        (F::Ceil | F::Floor | F::Round | F::Sqrt, 1) => fixed(&[Real], Real),
        (F::Round, 2) if first == Some(Real) => fixed(&[Real, Integer], Real),
        (F::Round, 2) => fixed(&[Numeric, Integer], Numeric),
        (F::Extract(_), 1) => fixed(&[first.filter(|of| of.is_time())?], Numeric),
        (F::ConcatAll, 1..) => all(None, Some(Text)),
        (F::Like | F::ILike, 2) => fixed(&[Text, Text], Boolean),
        (F::Length, 1) => fixed(&[Text], Integer),
        (F::Lower | F::Upper | F::Trim, 1) | (F::Replace, 3) | (F::Concat, 2) => all(Some(Text), Some(Text)),
        (F::Substring, 2 | 3) => fixed(&[Text, Integer, Integer][..count], Text),
        _ => None,
    }
}

/// A sum or a difference with a date or a timestamp. Only whole days are supported.
fn date_signature(operator: Arithmetic, arguments: &[Typed], place: Place) -> Result<Signature> {
    use Arithmetic::{Add, Subtract};
    use Type::{Date, Integer};
    match (arguments[0].of, operator, arguments[1].of) {
        (Some(Date), _, Some(Integer)) | (Some(Integer), Add, Some(Date)) => Ok((vec![None; 2], Some(Date))),
        (Some(Date) | None, Subtract, Some(Date) | None) => Ok((vec![Some(Date); 2], Some(Integer))),
        (Some(left), Subtract, Some(right)) if left.is_time() && right.is_time() => {
            Err(unsupported("an interval").at(place))
        }
        (None, ..) | (.., None) => Err(unsupported("an interval").at(place)),
        _ => Err(no_such_call(Function::Arithmetic(operator), arguments, place)),
    }
}

/// The operand and each `WHEN` share a type, and so do the results.
fn case_signature(arguments: &[Typed], place: Place) -> Result<Signature> {
    let is_result = |at: usize| at > 0 && (at.is_multiple_of(2) || at == arguments.len() - 1);
    let common = |of_results: bool| {
        common_type(
            (0..arguments.len()).filter(|at| is_result(*at) == of_results).map(|at| arguments[at].of),
            place,
        )
    };
    let (test, result) = (common(false)?, common(true)?);
    Ok(((0..arguments.len()).map(|at| if is_result(at) { result } else { test }).collect(), result))
}

/// Checks a call, casts its arguments, and computes it if they are constants.
pub(super) fn call(function: Function, mut arguments: Vec<Typed>, place: Place) -> Result<Typed> {
    // `||` writes its other operand as text, if one is a text.
    if function == Function::Concat && arguments.iter().any(|argument| argument.fits(Type::Text)) {
        arguments = arguments
            .into_iter()
            .map(|argument| cast(argument, Type::Text.into(), place))
            .collect::<Result<_>>()?;
    }
    let (types, of) = match function {
        Function::Cast(to) => return cast(arguments.remove(0), to, place),
        Function::Arithmetic(operator @ (Arithmetic::Add | Arithmetic::Subtract))
            if arguments.iter().any(|argument| argument.of.is_some_and(Type::is_time)) =>
        {
            date_signature(operator, &arguments, place)?
        }
        Function::YearFirst => {
            return Ok(Typed { expr: Expr::Call(function, vec![arguments.remove(0).expr], place), of: None });
        }
        Function::Case => case_signature(&arguments, place)?,
        _ => signature(function, &arguments)
            .filter(|(types, _)| {
                types.iter().zip(&arguments).all(|(to, argument)| to.is_none_or(|to| argument.fits(to)))
            })
            .ok_or_else(|| no_such_call(function, &arguments, place))?,
    };
    // PostgreSQL compares dates and timestamps without a cast, so `nullif` keeps the type of the first.
    let kept = arguments[0].of.filter(|of| function == Function::NullIf && of.is_time());
    let arguments = arguments.into_iter().zip(types).map(|(argument, to)| argument.coerce(to, place));
    let result = Typed { expr: simplified(function, arguments.collect::<Result<_>>()?, place), of };
    Ok(Typed { expr: result.coerce(kept, place)?, of: kept.or(of) })
}

fn cast(argument: Typed, to: crate::value::DeclaredType, place: Place) -> Result<Typed> {
    if let Some(from) = argument.of.filter(|from| !from.casts_to(to.base)) {
        return Err(SqlState::CannotCoerce
            .error(format_args!("the type {from} has no cast to {}", to.base))
            .at(place));
    }
    Ok(Typed { expr: conversion(Function::Cast(to), argument.expr, place)?, of: Some(to.base) })
}

fn simplified(function: Function, arguments: Vec<Expr>, place: Place) -> Expr {
    let constants = arguments
        .iter()
        .map_while(|argument| if let Expr::Constant(value) = argument { Some(value) } else { None });
    // A call that fails stays in the plan: `CASE` may never reach it.
    if !function.is_lazy()
        && constants.clone().count() == arguments.len()
        && let Ok(value) = function.apply(constants)
    {
        return Expr::Constant(value);
    }
    const NULL: Expr = Expr::Constant(Value::Null);
    match (function, &arguments[..]) {
        // As in PostgreSQL, the other operands are then not computed, and cannot fail.
        (Function::Arithmetic(_) | Function::Compare(_), operands) if operands.contains(&NULL) => NULL,
        (Function::Between, [operand, ..]) if *operand == NULL => NULL,
        // The planner finds ranges of an index in comparisons. Only a column is cheap to name twice.
        (Function::Between, [column @ Expr::Register(_), ..]) => {
            let (column, bounds) = (
                column.clone(),
                arguments.into_iter().skip(1).zip([Comparison::GreaterOrEqual, Comparison::LessOrEqual]),
            );
            let tests = bounds
                .map(|(bound, test)| Expr::Call(Function::Compare(test), vec![column.clone(), bound], place));
            Expr::Call(Function::And, tests.collect(), place)
        }
        _ => Expr::Call(function, arguments, place),
    }
}
