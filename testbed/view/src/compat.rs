//! Released functions that edit finished text. Nothing in Seedbed calls them, because they cannot tell its own words
//! from a program's.

#![expect(deprecated, reason = "these functions call each other")]

use std::collections::{BTreeMap, BTreeSet};

use timeline::failure_headline;

use crate::page::Chapter;

/// A verdict as a statement: `Violation of linearizable` becomes `Not linearizable`.
#[deprecated(note = "use `Verdict::headline` or `timeline::failure_headline`")]
pub fn headline(verdict: &str) -> String {
    verdict.strip_prefix("Violation of ").map_or_else(|| plain(verdict), failure_headline)
}

/// Rounds the times in a text, and drops the padding of the workloads' values.
///
/// Times get milliseconds, or as many digits as it takes to tell all of them apart. So pass lines that belong together
/// as one text.
#[deprecated(note = "write a `timeline::Sentence`, and use `Sentence::for_people`")]
pub fn plain(text: &str) -> String {
    let lines = Vec::from_iter(text.split('\n').map(|line| without_elided_padding(&rephrased(line))));
    // The odd parts of a line are quoted values.
    let parts = |parity| lines.iter().flat_map(move |line| line.split('"').skip(parity).step_by(2));
    let times: BTreeSet<u128> = parts(0).flat_map(words).filter_map(|(word, _)| nanos(word)).collect();
    let is_enough =
        |digits: &u32| BTreeSet::from_iter(times.iter().map(|it| round(*it, *digits))).len() == times.len();
    let digits = (3..9).find(is_enough).unwrap_or(9);
    // Values that differ only in their padding must still differ.
    let mut padded = BTreeMap::new();
    let is_clear = parts(1)
        .all(|value| *padded.entry(unpadded(value).unwrap_or(value.to_owned())).or_insert(value) == value);
    let part = |(index, part): (usize, &str)| match index % 2 {
        0 => words(part)
            .map(|(word, end)| nanos(word).map_or(word.to_owned(), |it| seconds(it, digits)) + end)
            .collect(),
        _ => unpadded(part).filter(|_| is_clear).unwrap_or(part.to_owned()),
    };
    let line = |line: &String| Vec::from_iter(line.split('"').enumerate().map(part)).join("\"");
    Vec::from_iter(lines.iter().map(line)).join("\n")
}

impl Chapter {
    /// The chapter with its verdict, reason and evidence as a person reads them.
    #[deprecated(note = "fill the chapter from `Account::for_people` and `Verdict::headline`")]
    pub fn reworded(&self) -> Self {
        // The reason and the evidence name the same times, so they need the same precision.
        let lines = Vec::from_iter([&self.reason].into_iter().chain(&self.evidence).map(String::as_str));
        let text = plain(&lines.join("\n"));
        let mut reworded = text.split('\n');
        let mut texts = lines
            .iter()
            .map(|line| Vec::from_iter(reworded.by_ref().take(line.split('\n').count())).join("\n"));
        let reason = texts.next().unwrap_or_default();
        Self { verdict: headline(&self.verdict), reason, evidence: texts.collect(), ..self.clone() }
    }
}

fn rephrased(line: &str) -> String {
    let named = line.split_once(" received input that violates ").and_then(|(node, rest)| {
        let (law, rest) = rest.split_once("; ")?;
        let (from, message) = rest.split_once(" sent it: ")?;
        let message = message.strip_prefix("g0 ").unwrap_or(message);
        Some(format!("{node} received a message from {from} that violates {law}: {message}"))
    });
    named.unwrap_or_else(|| {
        line.replace("page is of a group that never was", "the page belongs to a write that never committed")
    })
}

/// The checker elides the middle of a long value. This drops the padding on both sides of that gap.
fn without_elided_padding(line: &str) -> String {
    let mut pieces = line.split(". … .");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        text.truncate(text.trim_end_matches('.').len());
        text.push('…');
        text += piece.trim_start_matches('.');
    }
    text
}

/// Splits a text into words, each with the character that ends it.
fn words(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_end = |c: char| c.is_whitespace() || ",;:()".contains(c);
    text.split_inclusive(is_end).map(move |word| word.split_at(word.trim_end_matches(is_end).len()))
}

/// Reads a time as Seedbed prints it: seconds with three, six or nine decimals.
fn nanos(word: &str) -> Option<u128> {
    let (whole, fraction) = word.strip_suffix('s')?.split_once('.')?;
    let is_time = [3, 6, 9].contains(&fraction.len()) && is_number(whole) && is_number(fraction);
    is_time.then(|| {
        Some(
            u128::from(whole.parse::<u64>().ok()?) * 1_000_000_000
                + format!("{fraction:0<9}").parse::<u128>().ok()?,
        )
    })?
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// A time in units of its last digit.
fn round(nanos: u128, digits: u32) -> u128 {
    let unit = 10_u128.pow(9 - digits);
    (nanos + unit / 2) / unit
}

fn seconds(nanos: u128, digits: u32) -> String {
    let (rounded, second) = (round(nanos, digits), 10_u128.pow(digits));
    match nanos % 1_000_000_000 {
        0 => format!("{} s", rounded / second),
        _ => format!("{}.{:02$} s", rounded / second, rounded % second, digits as usize),
    }
}

/// The labels of a value such as `c4.31 ..c12.34 .`. `None` if it holds anything else.
fn unpadded(value: &str) -> Option<String> {
    let (labels, padding) = value.rsplit_once(' ')?;
    let labels = Vec::from_iter(labels.split(' ').map(|label| label.trim_start_matches('.')));
    let is_label = |label: &&str| {
        label
            .strip_prefix('c')
            .and_then(|rest| rest.split_once('.'))
            .is_some_and(|(client, number)| is_number(client) && is_number(number))
    };
    (value.starts_with('c') && labels.iter().all(is_label) && padding.bytes().all(|byte| byte == b'.'))
        .then(|| labels.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headline_states_what_failed() {
        assert_eq!(headline("Violation of bank"), "The bank's total changed");
        assert_eq!(headline("Violation of strict serializable"), "Not strictly serializable");
        assert_eq!(headline("Violation of expect/elected"), "Expectation not met: elected");
        assert_eq!(headline("Violation of my-own-check"), "Violation of my-own-check");
    }

    #[test]
    fn times_are_rounded_but_stay_distinct() {
        assert_eq!(
            plain("(at 4.000000000s): until 10.367672483s, 0.086s"),
            "(at 4 s): until 10.368 s, 0.086 s"
        );
        assert_eq!(plain("7.657055234s\n7.656565560s"), "7.6571 s\n7.6566 s");
        assert_eq!(plain("1.000000001s to 1.000000002s"), "1.000000001 s to 1.000000002 s");
        assert_eq!(plain("0.999999999s"), "1.000 s");
    }

    #[test]
    fn values_lose_only_their_padding() {
        assert_eq!(
            plain(r#"get: "c4.31 ..c12.34 .c5.35 ..", "c1.2 ""#),
            r#"get: "c4.31 c12.34 c5.35", "c1.2""#
        );
        for exact in
            [r#""c1.2 ." is not "c1.2 ..""#, r#""c1.2 .x.", "took 1.234567890s", "wait ..", v1.234s"#]
        {
            assert_eq!(plain(exact), exact);
        }
    }

    #[test]
    fn elided_value_loses_its_padding_and_keeps_its_damage() {
        assert_eq!(
            plain(r#"put("k1", "c1.2 .... … ....") and "c1.2 ... … ..\x00\x00""#),
            r#"put("k1", "c1.2 …") and "c1.2 …\x00\x00""#
        );
    }

    #[test]
    fn forbidden_message_is_told_with_its_sender() {
        assert_eq!(
            plain("n1 received input that violates agreement; n3 sent it: g0 trunc to=1@e1"),
            "n1 received a message from n3 that violates agreement: trunc to=1@e1"
        );
    }
}
