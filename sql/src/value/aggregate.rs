//! Aggregate functions. Each skips `NULL`.

use std::cmp::Ordering;
use std::fmt::{self, Display};

use super::cast::{finite, out_of_range};
use super::{Arithmetic, Numeric, Type, Value};
use crate::error::Result;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum AggregateFunction {
    Count,
    Sum,
    Avg,
    Min,
    Max,
}

/// The state of an aggregate for one group.
#[derive(Clone, Default)]
pub(crate) struct Accumulator {
    count: i64,
    /// The sum of integers. It cannot overflow, so the order of the rows does not decide whether `sum` fails.
    integers: i128,
    /// The sum of other numbers, or the extreme value.
    value: Value,
}

impl Accumulator {
    /// Returns the bytes by which the accumulator grew.
    pub(crate) fn add(&mut self, function: AggregateFunction, value: &Value) -> Result<usize> {
        if value.is_null() {
            return Ok(0);
        }
        self.count += 1;
        match (function, value, &mut self.value) {
            (AggregateFunction::Count, ..) => {}
            (AggregateFunction::Sum | AggregateFunction::Avg, Value::Integer(number), _) => {
                self.integers += i128::from(*number)
            }
            (AggregateFunction::Sum | AggregateFunction::Avg, Value::Real(number), Value::Real(sum)) => {
                *sum += number
            }
            (
                AggregateFunction::Sum | AggregateFunction::Avg,
                Value::Numeric(number),
                Value::Numeric(sum),
            ) => *sum = sum.apply(Arithmetic::Add, number)?,
            (AggregateFunction::Min, _, least) if value.compare(least) == Some(Ordering::Greater) => {}
            (AggregateFunction::Max, _, most) if value.compare(most) == Some(Ordering::Less) => {}
            (_, _, kept) => {
                let old = std::mem::replace(kept, value.clone());
                return Ok(value.footprint().saturating_sub(old.footprint()));
            }
        }
        Ok(0)
    }

    pub(crate) fn result(self, function: AggregateFunction) -> Result<Value> {
        let average = |sum: Numeric| sum.apply(Arithmetic::Divide, &Numeric::of_units(self.count, 0));
        match (function, self.value) {
            (AggregateFunction::Count, _) => Ok(Value::Integer(self.count)),
            _ if self.count == 0 => Ok(Value::Null),
            (AggregateFunction::Min | AggregateFunction::Max, extreme) => Ok(extreme),
            (AggregateFunction::Sum, Value::Real(sum)) => finite(sum),
            (AggregateFunction::Sum, sum @ Value::Numeric(_)) => Ok(sum),
            (AggregateFunction::Sum, _) => {
                self.integers.try_into().map(Value::Integer).map_err(|_| out_of_range(Type::Integer))
            }
            (AggregateFunction::Avg, Value::Real(sum)) => finite(sum / self.count as f64),
            (AggregateFunction::Avg, Value::Numeric(sum)) => average(sum).map(Value::Numeric),
            (AggregateFunction::Avg, _) => average(Numeric::of_units(self.integers, 0)).map(Value::Numeric),
        }
    }
}

impl Display for AggregateFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}
