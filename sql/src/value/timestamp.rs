//! The text of a timestamp: `2026-01-31 23:59:59.5`, in the years 1 to 9999.

use std::fmt;

use time::{Date, Month, OffsetDateTime};

/// Reads a date with an optional time. A `T` may stand between them.
pub(super) fn parse(text: &str) -> Option<i64> {
    let (date, clock) = text.split_once([' ', 'T']).unwrap_or((text, "0:0"));
    let (clock, fraction) = clock.trim_start().split_once('.').unwrap_or((clock.trim_start(), "0"));
    let [year, month, day] = numbers(date, '-')?[..] else { return None };
    let (hour, minute, second) = match numbers(clock, ':')?[..] {
        [hour, minute] => (hour, minute, 0),
        [hour, minute, second] => (hour, minute, second),
        _ => return None,
    };
    if year == 0 || !is_digits(fraction) {
        return None;
    }
    let micros: i64 = format!("{fraction:0<6.6}").parse().ok()?;
    let small = |number: u16| u8::try_from(number).ok();
    let date =
        Date::from_calendar_date(year.into(), Month::try_from(small(month)?).ok()?, small(day)?).ok()?;
    let moment = date.with_hms(small(hour)?, small(minute)?, small(second)?).ok()?;
    Some(moment.assume_utc().unix_timestamp() * 1_000_000 + micros)
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn numbers(text: &str, separator: char) -> Option<Vec<u16>> {
    text.split(separator).map(|part| part.parse().ok().filter(|_| is_digits(part))).collect()
}

fn moment(micros: i64) -> Option<OffsetDateTime> {
    OffsetDateTime::from_unix_timestamp(micros.div_euclid(1_000_000)).ok().filter(|moment| moment.year() > 0)
}

pub(super) fn is_in_range(micros: i64) -> bool {
    moment(micros).is_some()
}

pub(super) fn write(micros: i64, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    // Only a caller can make such a value, and a statement refuses it as a parameter.
    let Some(moment) = moment(micros) else { return f.write_str("out of range") };
    let ((year, month, day), (hour, minute, second)) = (moment.to_calendar_date(), moment.to_hms());
    write!(f, "{year:04}-{:02}-{day:02} {hour:02}:{minute:02}:{second:02}", month as u8)?;
    f.write_str(format!(".{:06}", micros.rem_euclid(1_000_000)).trim_end_matches('0').trim_end_matches('.'))
}
