//! Dates and timestamps of the years 1 to 9999: their range, their text and their parts. The time zone is always UTC.

use std::fmt;

use time::OffsetDateTime;

use super::{Numeric, Type, Value};
use crate::error::{Error, Result, unsupported};

pub(super) const SECOND_MICROS: i64 = 1_000_000;
pub(crate) const DAY_MICROS: i64 = 86_400 * SECOND_MICROS;
/// PostgreSQL counts from the year 2000.
pub(crate) const MICROS_TO_2000: i64 = 10_957 * DAY_MICROS;

pub(super) fn distant_year() -> Error {
    unsupported("a year outside 1 to 9999")
}

fn moment(micros: i64) -> Result<OffsetDateTime> {
    let moment = OffsetDateTime::from_unix_timestamp(micros.div_euclid(SECOND_MICROS));
    moment.ok().filter(|moment| moment.year() > 0).ok_or_else(distant_year)
}

impl Value {
    /// The microseconds from 1970 to a timestamp, or to the start of a date.
    pub(crate) fn micros(&self) -> Option<i64> {
        match *self {
            Self::Date(days) => Some(days.saturating_mul(DAY_MICROS)),
            Self::Timestamp(micros) | Self::Timestamptz(micros) => Some(micros),
            _ => None,
        }
    }

    /// The inverse of [`Value::micros`].
    pub(crate) fn of_micros(micros: i64, of: Type) -> Result<Self> {
        moment(micros)?;
        Ok(match of {
            Type::Date => Self::Date(micros.div_euclid(DAY_MICROS)),
            Type::Timestamp => Self::Timestamp(micros),
            Type::Timestamptz => Self::Timestamptz(micros),
            _ => panic!("the type {of} holds no time"),
        })
    }
}

/// Keeps some digits of the seconds. A half goes away from the year 2000, as in `AdjustTimestampForTypmod`.
pub(super) fn round(micros: i64, digits: u8) -> i64 {
    let unit = SECOND_MICROS / 10_i64.pow(digits.into());
    let since_2000 = micros - MICROS_TO_2000;
    MICROS_TO_2000 + (since_2000 + since_2000.signum() * unit / 2) / unit * unit
}

pub(super) fn write(micros: i64, of: Type, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    // Only a caller can make such a value, and a statement refuses it as a parameter.
    let Ok(moment) = moment(micros) else { return f.write_str("out of range") };
    let (year, month, day) = moment.to_calendar_date();
    write!(f, "{year:04}-{:02}-{day:02}", month as u8)?;
    if of == Type::Date {
        return Ok(());
    }
    let (hour, minute, second) = moment.to_hms();
    let fraction = format!(".{:06}", micros.rem_euclid(SECOND_MICROS));
    let fraction = fraction.trim_end_matches('0').trim_end_matches('.');
    let zone = if of == Type::Timestamptz { "+00" } else { "" };
    write!(f, " {hour:02}:{minute:02}:{second:02}{fraction}{zone}")
}

/// A field of `extract` (PostgreSQL's manual, §9.9.1).
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum DatePart {
    Century,
    Decade,
    Year,
    IsoYear,
    Quarter,
    Month,
    Week,
    Day,
    DayOfWeek,
    IsoDayOfWeek,
    DayOfYear,
    Hour,
    Minute,
    Second,
    Epoch,
}

impl DatePart {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "century" => Self::Century,
            "decade" => Self::Decade,
            "year" | "years" => Self::Year,
            "isoyear" => Self::IsoYear,
            "quarter" => Self::Quarter,
            "month" | "months" => Self::Month,
            "week" | "weeks" => Self::Week,
            "day" | "days" => Self::Day,
            "dow" => Self::DayOfWeek,
            "isodow" => Self::IsoDayOfWeek,
            "doy" => Self::DayOfYear,
            "hour" | "hours" => Self::Hour,
            "minute" | "minutes" => Self::Minute,
            "second" | "seconds" => Self::Second,
            "epoch" => Self::Epoch,
            _ => return None,
        })
    }

    pub(super) fn of(self, value: &Value) -> Result<Numeric> {
        let micros = value.micros().expect("the binder must give extract a date or a timestamp");
        let moment = moment(micros)?;
        let is_date = matches!(value, Value::Date(_));
        let whole: i64 = match self {
            Self::Century => ((moment.year() + 99) / 100).into(),
            Self::Decade => (moment.year() / 10).into(),
            Self::Year => moment.year().into(),
            Self::IsoYear => moment.to_iso_week_date().0.into(),
            Self::Quarter => (moment.month() as u8).div_ceil(3).into(),
            Self::Month => (moment.month() as u8).into(),
            Self::Week => moment.iso_week().into(),
            Self::Day => moment.day().into(),
            Self::DayOfWeek => moment.weekday().number_days_from_sunday().into(),
            Self::IsoDayOfWeek => moment.weekday().number_from_monday().into(),
            Self::DayOfYear => moment.ordinal().into(),
            Self::Hour | Self::Minute | Self::Second if is_date => {
                return Err(unsupported("the time of a date"));
            }
            Self::Hour => moment.hour().into(),
            Self::Minute => moment.minute().into(),
            Self::Second => return Ok(Numeric::of_units(micros.rem_euclid(60 * SECOND_MICROS), 6)),
            Self::Epoch if is_date => moment.unix_timestamp(),
            Self::Epoch => return Ok(Numeric::of_units(micros, 6)),
        };
        Ok(Numeric::of_units(whole, 0))
    }
}
