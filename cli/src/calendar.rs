//! The host's date.

use time::OffsetDateTime;

#[expect(clippy::disallowed_types, reason = "a scenario keeps each date that it gets, so its runs repeat")]
pub(crate) fn now() -> OffsetDateTime {
    OffsetDateTime::UNIX_EPOCH + std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// A value for `clock.start`. At its midnight in UTC, each certificate that exists now has begun to be valid.
pub(crate) fn tomorrow() -> String {
    let (year, month, day) = (now() + time::Duration::DAY).to_calendar_date();
    format!("{year}-{:02}-{day:02}", u8::from(month))
}
