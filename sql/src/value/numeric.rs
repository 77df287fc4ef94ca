//! Exact decimal numbers. `bigdecimal` computes, and this file gives each result the scale of PostgreSQL's `numeric.c`.

use std::cmp::Ordering;
use std::fmt::{self, Display};
use std::rc::Rc;

use bigdecimal::num_bigint::BigInt;
use bigdecimal::{BigDecimal, RoundingMode, Signed, ToPrimitive, Zero};

use super::Arithmetic;
use crate::error::{Error, Result, SqlState};
use crate::limits::DIGITS_MAX;

/// A quotient or a root has about this many significant digits, at least (`NUMERIC_MIN_SIG_DIGITS`).
const SIGNIFICANT_DIGITS: i64 = 16;

/// An exact decimal number. It is displayed with all digits of its *scale*, which are those after the point.
#[derive(Clone, Debug)]
pub struct Numeric(Rc<BigDecimal>);

/// `1.0` and `1.00` differ here, because they are displayed differently. In SQL they are equal.
impl PartialEq for Numeric {
    fn eq(&self, other: &Self) -> bool {
        self.scale() == other.scale() && self.0 == other.0
    }
}

impl Display for Numeric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.write_plain_string(f)
    }
}

fn too_long() -> Error {
    SqlState::ProgramLimitExceeded
        .error(format_args!("a numeric has at most {DIGITS_MAX} digits on each side of its point"))
}

/// The least power of ten above a number's size, unless the number is zero: 2 for 99, and -1 for 0.05.
fn magnitude(number: &BigDecimal) -> Option<i64> {
    (!number.is_zero()).then(|| number.digits().cast_signed().saturating_sub(number.fractional_digit_count()))
}

impl Numeric {
    /// The number must have no digit beyond the scale.
    fn new(number: &BigDecimal, scale: i64) -> Result<Self> {
        if scale > DIGITS_MAX || magnitude(number) > Some(DIGITS_MAX) {
            return Err(too_long());
        }
        Ok(Self(Rc::new(number.with_scale(scale.max(0)))))
    }

    /// The number `units` / 10 ^ `scale`.
    pub(super) fn of_units(units: impl Into<BigInt>, scale: u8) -> Self {
        Self(Rc::new(BigDecimal::new(units.into(), scale.into())))
    }

    /// Reads a text that has the syntax of a finite `f64`.
    pub(super) fn parse(text: &str) -> Result<Self> {
        // The time to read digits grows with their square.
        if text.len() as i64 > 4 * DIGITS_MAX {
            return Err(too_long());
        }
        let number: BigDecimal = text.parse().map_err(|_| too_long())?;
        Self::new(&number, number.fractional_digit_count())
    }

    /// Keeps 15 significant digits, as `float8_numeric` does.
    pub(super) fn of_real(number: f64) -> Result<Self> {
        let number = Self::parse(&format!("{number:.14e}"))?.0.normalized();
        Self::new(&number, number.fractional_digit_count())
    }

    pub(super) fn to_integer(&self) -> Option<i64> {
        self.0.with_scale_round(0, RoundingMode::HalfUp).to_i64()
    }

    pub(crate) fn scale(&self) -> i64 {
        self.0.fractional_digit_count()
    }

    pub(crate) fn is_negative(&self) -> bool {
        self.0.is_negative()
    }

    pub(super) fn is_zero(&self) -> bool {
        self.0.is_zero()
    }

    pub(super) fn compare(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }

    /// The bytes that the number takes on the heap.
    pub(super) fn footprint(&self) -> usize {
        64 + self.0.as_bigint_and_scale().0.bits() as usize / 8
    }

    /// The digits in base 10 000, without zeros at either end, and the exponent of the first. PostgreSQL stores a numeric so.
    pub(crate) fn groups(&self) -> (Vec<u16>, i16) {
        let fraction_groups = (self.scale() + 3) / 4;
        let (_, pairs) = self.units(4 * fraction_groups).to_radix_be(100);
        let group = |pairs: &[u8]| pairs.iter().fold(0, |group, pair| 100 * group + u16::from(*pair));
        let mut groups = Vec::from_iter(pairs.rchunks(2).rev().map(group));
        let weight = if self.is_zero() { 0 } else { groups.len() as i64 - 1 - fraction_groups };
        while groups.pop_if(|group| *group == 0).is_some() {}
        (groups, weight as i16)
    }

    /// The inverse of [`Numeric::groups`], for a positive number.
    pub(crate) fn of_groups(groups: &[u16], weight: i16, scale: u16) -> Result<Self> {
        if groups.len() as i64 > DIGITS_MAX {
            return Err(too_long());
        }
        let units = groups.iter().fold(BigInt::ZERO, |units, group| units * 10_000 + group);
        let fraction_groups = groups.len() as i64 - 1 - i64::from(weight);
        Self::new(&BigDecimal::new(units, 4 * fraction_groups), scale.into())
    }

    /// The number times 10 ^ `scale`.
    fn units(&self, scale: i64) -> BigInt {
        self.0.with_scale(scale).into_bigint_and_scale().0
    }

    pub(crate) fn negated(&self) -> Self {
        Self(Rc::new(-&*self.0))
    }

    /// Rounds to decimal places. Negative ones lie before the point.
    pub(super) fn round(&self, places: i64, mode: RoundingMode) -> Result<Self> {
        let places = places.clamp(-DIGITS_MAX - 1, DIGITS_MAX + 1);
        Self::new(&self.0.with_scale_round(places, mode), places)
    }

    /// The value for a column of `numeric(precision, scale)`.
    pub(super) fn fit(&self, precision: i16, scale: i16) -> Result<Self> {
        let rounded = self.round(scale.into(), RoundingMode::HalfUp)?;
        if magnitude(&rounded.0) > Some((precision - scale).into()) {
            return Err(SqlState::NumericValueOutOfRange.error(format_args!(
                "{:.40} is too large for numeric({precision}, {scale})",
                rounded.to_string()
            )));
        }
        Ok(rounded)
    }

    /// A divisor must not be zero.
    pub(super) fn apply(&self, operator: Arithmetic, other: &Self) -> Result<Self> {
        let (a, b) = (&*self.0, &*other.0);
        let scale = self.scale().max(other.scale());
        match operator {
            Arithmetic::Add => Self::new(&(a + b), scale),
            Arithmetic::Subtract => Self::new(&(a - b), scale),
            Arithmetic::Multiply => Self::new(&(a * b), self.scale() + other.scale()),
            Arithmetic::Remainder => Self::new(&(a % b), scale),
            Arithmetic::Divide => {
                let scale = self.quotient_scale(other).clamp(scale, DIGITS_MAX);
                let tenths = self.units(scale + 1 + other.scale()) / other.units(other.scale());
                Self::of_tenths(tenths, scale)
            }
        }
    }

    /// `select_div_scale` guesses the size of a quotient from the first groups.
    fn quotient_scale(&self, divisor: &Self) -> i64 {
        let (groups, weight) = self.groups();
        let (divisor_groups, divisor_weight) = divisor.groups();
        let borrows = groups.first() <= divisor_groups.first();
        SIGNIFICANT_DIGITS - 4 * (i64::from(weight - divisor_weight) - i64::from(borrows))
    }

    /// The number must not be negative. The scale is that of `numeric_sqrt`.
    pub(super) fn sqrt(&self) -> Result<Self> {
        let (_, weight) = self.groups();
        let scale = (SIGNIFICANT_DIGITS - 2 * i64::from(weight) - 1).clamp(self.scale(), DIGITS_MAX);
        Self::of_tenths(self.units(2 * (scale + 1)).sqrt(), scale)
    }

    /// Rounds a result that was cut off one digit after its scale.
    fn of_tenths(tenths: BigInt, scale: i64) -> Result<Self> {
        Self(Rc::new(BigDecimal::new(tenths, scale + 1))).round(scale, RoundingMode::HalfUp)
    }
}
