//! The date at which a run starts. It is a date of TOML (RFC 3339), with or without quotes.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use toml::de::DeValue;
use toml::value::{Date, Datetime, Offset};

use super::decode::{Decode, TomlValue, mismatch};
use super::diagnostic::ProblemList;

/// A machine boots before the start, which must be after 1970. The seconds must fit into 32 bits.
const YEARS: RangeInclusive<u16> = 1971..=2100;
const FORMS: &str = "write it as 2027-01-05, or as 2027-01-05T14:30:00Z";

/// A time without a zone is in UTC, because the host's zone must not affect a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartDate {
    pub(crate) unix_seconds: u32,
}

impl Decode for StartDate {
    fn decode(node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Self> {
        let given: Datetime = match node.get_ref() {
            DeValue::Datetime(given) => *given,
            DeValue::String(text) if ["now", "today", "tomorrow"].contains(&text.trim()) => {
                let message = format!("`{text}` would give another run on another day");
                return problems.add_with_help(node.span(), message, FORMS);
            }
            DeValue::String(text) => match text.trim().parse() {
                Ok(given) => given,
                Err(_) => return problems.add_with_help(node.span(), format!("`{text}` is no date"), FORMS),
            },
            _ => return mismatch(node, "a date such as 2027-01-05", problems),
        };
        let Some(date) = given.date else {
            return problems.add_with_help(node.span(), "this time has no date", FORMS);
        };
        if !YEARS.contains(&date.year) {
            let (first, last) = YEARS.into_inner();
            return problems.add(node.span(), format!("a run starts in a year from {first} to {last}"));
        }
        let mut minutes = days_since_1970(date) * 24 * 60;
        if let Some(time) = given.time {
            minutes += i64::from(time.hour) * 60 + i64::from(time.minute);
        }
        if let Some(Offset::Custom { minutes: ahead }) = given.offset {
            minutes -= i64::from(ahead);
        }
        let seconds = minutes * 60 + given.time.and_then(|time| time.second).map_or(0, i64::from);
        Some(Self { unix_seconds: seconds.try_into().expect("each allowed year fits into 32 bits") })
    }
}

fn days_since_1970(date: Date) -> i64 {
    const DAYS_BEFORE_MONTH: [i64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
    let leap_days_through = |year: i64| year / 4 - year / 100 + year / 400;
    let year = i64::from(date.year);
    let leap_days = leap_days_through(if date.month > 2 { year } else { year - 1 }) - leap_days_through(1969);
    (year - 1970) * 365 + leap_days + DAYS_BEFORE_MONTH[usize::from(date.month) - 1] + i64::from(date.day) - 1
}

impl JsonSchema for StartDate {
    fn schema_name() -> Cow<'static, str> {
        "Date".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "pattern": "^[0-9]{4}-[0-9]{2}-[0-9]{2}"})
    }
}
