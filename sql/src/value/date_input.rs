//! Reads dates and timestamps in digits, as PostgreSQL does with `DateStyle = MDY` (its manual, §8.5.1 and appendix B.1).

use time::{Date, Month};

use super::calendar::{DAY_MICROS, SECOND_MICROS, distant_year};
use super::{Type, Value};
use crate::error::{Result, SqlState};

const SPECIAL_VALUES: [&str; 6] = ["epoch", "infinity", "now", "today", "tomorrow", "yesterday"];

enum Flaw {
    /// PostgreSQL has many more forms, so it may read the text.
    Form,
    Field,
    Year,
    Zone,
}

/// Reads a date, an optional time and an optional zone. A type ignores the parts that it does not hold.
pub(super) fn parse(text: &str, to: Type) -> Result<Value> {
    let lower = text.to_ascii_lowercase();
    let may_be_date = text.bytes().filter(u8::is_ascii_digit).count() > 2
        || SPECIAL_VALUES.iter().any(|word| lower.contains(word));
    let (state, complaint) = match micros(&lower, to) {
        Ok(micros) => return Value::of_micros(micros, to),
        Err(Flaw::Year) => return Err(distant_year()),
        Err(Flaw::Form) if may_be_date => (SqlState::FeatureNotSupported, "has a form that is not supported"),
        Err(Flaw::Form) => (SqlState::InvalidDatetimeFormat, "is not valid"),
        Err(Flaw::Field) => (SqlState::DatetimeFieldOverflow, "has a field out of range"),
        Err(Flaw::Zone) => (SqlState::InvalidTimeZoneDisplacementValue, "has a zone out of range"),
    };
    let example = if to == Type::Date { "2024-01-31" } else { "2024-01-31 23:59:00+02" };
    Err(state.error(format_args!("the {to} \"{text:.40}\" {complaint}; write it like {example}")))
}

fn micros(text: &str, to: Type) -> Result<i64, Flaw> {
    let (date, rest) = text.split_once([' ', 't']).unwrap_or((text, ""));
    let zone_start = rest.find(|c: char| c == '+' || c == '-' || c.is_alphabetic());
    let (clock, zone) = rest.split_at(zone_start.unwrap_or(rest.len()));
    let clock = clock_micros(clock.trim_ascii())?;
    let zone = zone_micros(zone)?;
    let midnight = date_micros(date)?;
    Ok(match to {
        Type::Date => midnight,
        Type::Timestamp => midnight + clock,
        _ => midnight + clock - zone,
    })
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn number<T: std::str::FromStr>(text: &str) -> Result<T, Flaw> {
    if is_digits(text) { text.parse().map_err(|_| Flaw::Field) } else { Err(Flaw::Form) }
}

fn date_micros(text: &str) -> Result<i64, Flaw> {
    let separator = text.chars().find(|c| "-/.".contains(*c)).unwrap_or('-');
    let [year, month, day] = match Vec::from_iter(text.splitn(4, separator))[..] {
        [all] if all.len() == 8 && is_digits(all) => [&all[..4], &all[4..6], &all[6..]],
        [month, day, year] if month.len() <= 2 => [year, month, day],
        [year, month, day] => [year, month, day],
        _ => return Err(Flaw::Form),
    };
    let year = match number(year)? {
        short @ 0..70 if year.len() <= 2 => 2000 + short,
        short if year.len() <= 2 => 1900 + short,
        0 => return Err(Flaw::Field),
        10_000.. => return Err(Flaw::Year),
        year => year,
    };
    let day = number(day)?;
    let month = Month::try_from(number::<u8>(month)?).map_err(|_| Flaw::Field)?;
    let date = Date::from_calendar_date(year, month, day).map_err(|_| Flaw::Field)?;
    Ok(date.midnight().assume_utc().unix_timestamp() * SECOND_MICROS)
}

fn clock_micros(text: &str) -> Result<i64, Flaw> {
    let [hour, minute, second] = match Vec::from_iter(text.splitn(3, ':'))[..] {
        [""] => return Ok(0),
        [hour, minute] => [hour, minute, "0"],
        [hour, minute, second] => [hour, minute, second],
        _ => return Err(Flaw::Form),
    };
    let (second, fraction) = second.split_once('.').unwrap_or((second, "0"));
    let fields = [number(hour)?, number(minute)?, number(second)?];
    // `ParseFractionalSecond` rounds a double too.
    let fraction: f64 =
        format!("0.{fraction}").parse().ok().filter(|_| is_digits(fraction)).ok_or(Flaw::Form)?;
    let micros = sum_micros(fields) + (fraction * 1e6).round_ties_even() as i64;
    // A leap second and 24:00 are allowed.
    if matches!(fields, [_, 0..60, 0..=60]) && micros <= DAY_MICROS { Ok(micros) } else { Err(Flaw::Field) }
}

fn zone_micros(text: &str) -> Result<i64, Flaw> {
    if ["", "z", "utc", "gmt"].contains(&text) {
        return Ok(0);
    }
    let offset = text.strip_prefix(['+', '-']).ok_or(Flaw::Form)?;
    let [hour, minute, second] = match Vec::from_iter(offset.splitn(3, ':'))[..] {
        [all] if all.len() == 4 && is_digits(all) => [&all[..2], &all[2..], "0"],
        [hour] if hour.len() <= 2 => [hour, "0", "0"],
        [hour, minute] => [hour, minute, "0"],
        [hour, minute, second] => [hour, minute, second],
        _ => return Err(Flaw::Form),
    };
    let sign = if text.starts_with('-') { -1 } else { 1 };
    match [number(hour)?, number(minute)?, number(second)?] {
        fields @ [0..16, 0..60, 0..60] => Ok(sign * sum_micros(fields)),
        _ => Err(Flaw::Zone),
    }
}

/// The fields are hours, minutes and seconds.
fn sum_micros(fields: [u8; 3]) -> i64 {
    fields.into_iter().fold(0, |sum, field| 60 * sum + i64::from(field)) * SECOND_MICROS
}
