//! Renders sentences for people: times are rounded, and values lose their padding.

use std::collections::BTreeSet;

use contract::Time;

use super::{Part, Sentence};
use crate::NodeNames;

/// A time has at least milliseconds, and at most nanoseconds.
const DIGITS_MIN: u32 = 3;
const DIGITS_MAX: u32 = 9;
/// The middle of a value is elided if it has more characters.
const VALUE_CHARACTERS_MAX: usize = 100;

/// Renders sentences that people read together, one text each.
///
/// Times get as many digits as it takes to tell all of them apart. Values keep their padding if two differ only in that.
pub fn passage<'a>(sentences: impl IntoIterator<Item = &'a Sentence>, names: &NodeNames) -> Vec<String> {
    let sentences = Vec::from_iter(sentences.into_iter().map(Sentence::plain_parts));
    let mut times = BTreeSet::new();
    let mut values = BTreeSet::new();
    for part in sentences.iter().flatten() {
        match part {
            Part::Time(time) => _ = times.insert(*time),
            Part::Value(value) => _ = values.insert(value),
            _ => {}
        }
    }
    let tells_apart = |digits: &u32| keeps_distinct(&times, |time| round(*time, *digits));
    let digits = (DIGITS_MIN..DIGITS_MAX).find(tells_apart).unwrap_or(DIGITS_MAX);
    let drops_padding = keeps_distinct(&values, |value| value.without_padding());
    let text = |part: &Part| match part {
        Part::Words(text) | Part::Quote(text) => text.clone(),
        Part::Machine(machine) => names.of(*machine),
        Part::Time(time) => seconds(*time, digits),
        Part::Value(value) if drops_padding => elided(value.without_padding().to_string()),
        Part::Value(value) => elided(value.to_string()),
        Part::Restated { .. } => unreachable!("plain parts should hold no restatement"),
    };
    sentences.into_iter().map(|parts| parts.into_iter().map(text).collect()).collect()
}

/// A time that stands alone, such as `10.368 s`.
pub fn rounded_time(time: Time) -> String {
    seconds(time, DIGITS_MIN)
}

fn keeps_distinct<T, Short: Ord>(items: &BTreeSet<T>, shorten: impl Fn(&T) -> Short) -> bool {
    BTreeSet::from_iter(items.iter().map(shorten)).len() == items.len()
}

/// A time in units of its last digit.
fn round(time: Time, digits: u32) -> u128 {
    let unit = 10_u128.pow(DIGITS_MAX - digits);
    (u128::from(time.0) + unit / 2) / unit
}

fn seconds(time: Time, digits: u32) -> String {
    let rounded = round(time, digits);
    let second = 10_u128.pow(digits);
    match time.0 % 1_000_000_000 {
        0 => format!("{} s", rounded / second),
        _ => format!("{}.{:02$} s", rounded / second, rounded % second, digits as usize),
    }
}

/// Elides the middle of a long value, with the padding on both sides of the gap. An escaped value is ASCII.
fn elided(value: String) -> String {
    if value.len() <= VALUE_CHARACTERS_MAX {
        return value;
    }
    let half = VALUE_CHARACTERS_MAX / 2;
    let start = value[..half].trim_end_matches('.');
    let end = value[value.len() - half..].trim_start_matches('.');
    format!("{start}…{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn together<const N: usize>(sentences: [Sentence; N]) -> Vec<String> {
        passage(&sentences, &NodeNames::default())
    }

    fn values<const N: usize>(values: [&str; N]) -> Vec<String> {
        together(values.map(|value| Sentence::value(&value.into())))
    }

    #[test]
    fn times_are_rounded_but_stay_distinct() {
        let times = |nanos: [u64; 2]| together(nanos.map(|it| Time(it).into()));
        assert_eq!(times([4_000_000_000, 10_367_672_483]), ["4 s", "10.368 s"]);
        assert_eq!(times([7_657_055_234, 7_656_565_560]), ["7.6571 s", "7.6566 s"]);
        assert_eq!(times([1_000_000_001, 1_000_000_002]), ["1.000000001 s", "1.000000002 s"]);
        assert_eq!(rounded_time(Time(999_999_999)), "1.000 s");
    }

    #[test]
    fn values_lose_only_their_padding() {
        assert_eq!(values(["c4.31 ..c12.34 .c5.35 ..", "c1.2 "]), ["c4.31 c12.34 c5.35", "c1.2"]);
        assert_eq!(values(["c1.2 .", "c1.2 .."]), ["c1.2 .", "c1.2 .."]);
        assert_eq!(values(["c1.2 .x.", "wait .."]), ["c1.2 .x.", "wait .."]);
    }

    #[test]
    fn long_damaged_value_keeps_its_ends() {
        assert_eq!(values([&format!("c1.2 {}\0\0", ".".repeat(200))]), [r"c1.2 …\x00\x00"]);
    }
}
