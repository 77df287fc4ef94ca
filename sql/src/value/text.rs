//! Functions on text. Positions count characters from 1.

use super::Value;
use crate::error::{Result, SqlState};
use crate::limits::TEXT_BYTES_MAX;

/// Refuses a result before it is made.
pub(super) fn check_length(bytes: usize) -> Result<()> {
    if bytes > TEXT_BYTES_MAX {
        return Err(
            SqlState::ProgramLimitExceeded.error(format_args!("the text exceeds {TEXT_BYTES_MAX} bytes"))
        );
    }
    Ok(())
}

pub(super) fn substring(text: &str, from: i64, count: Option<i64>) -> Result<Value> {
    if count.is_some_and(|count| count < 0) {
        return Err(SqlState::SubstringError.error("the length of a substring cannot be negative"));
    }
    // Positions before the first character count towards the length.
    let index = |position: i64| usize::try_from(position.max(1) - 1).unwrap_or(usize::MAX);
    let end = count.map_or(usize::MAX, |count| index(from.saturating_add(count)));
    Ok(String::from_iter(text.chars().take(end).skip(index(from))).as_str().into())
}

pub(super) fn replace(text: &str, old: &str, new: &str) -> Result<Value> {
    if old.is_empty() {
        return Ok(text.into());
    }
    let count = text.matches(old).count();
    check_length((text.len() - count * old.len()).saturating_add(count.saturating_mul(new.len())))?;
    Ok(text.replace(old, new).as_str().into())
}

/// Lowers each character by itself. So `_` still matches it, and its neighbours have no effect.
pub(super) fn folded(text: &str) -> String {
    text.chars().filter_map(|c| c.to_lowercase().next()).collect()
}

/// `%` matches any text, and `_` any character. A backslash makes the next character plain.
pub(super) fn like(text: &str, pattern: &str) -> Result<bool> {
    let (mut text, mut pattern) = (text.chars(), pattern.chars());
    // Only the last `%` needs another try: it can absorb all that an earlier one could.
    let mut retry = None;
    loop {
        let matches = match pattern.next() {
            Some('%') => {
                retry = Some((text.clone(), pattern.clone()));
                true
            }
            Some('_') => text.next().is_some(),
            Some('\\') => match pattern.next() {
                Some(plain) => text.next() == Some(plain),
                // PostgreSQL stops at the end of the text, before it sees the mistake (`like_match.c`).
                None if text.as_str().is_empty() => return Ok(false),
                None => {
                    return Err(SqlState::InvalidEscapeSequence.error("the pattern ends with a backslash"));
                }
            },
            Some(plain) => text.next() == Some(plain),
            None if text.as_str().is_empty() => return Ok(true),
            None => false,
        };
        if !matches {
            let Some((rest, after)) = &mut retry else { return Ok(false) };
            if rest.next().is_none() {
                return Ok(false);
            }
            (text, pattern) = (rest.clone(), after.clone());
        }
    }
}
