//! Guesses the value that a failure is about, from its operations or from a program's complaint.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use contract::{Address, Time};
use timeline::{Blame, FindingKind, Operation, OperationData, Sentence, Timeline};

use super::transfer::Transfer;

/// How many words of a failure's message are looked up.
const CANDIDATES_MAX: usize = 16;
/// How many characters of a message or a line a step quotes.
const QUOTED_MAX: usize = 140;

#[derive(Default)]
pub(super) struct Subject {
    /// At most two: the value that is missing, and the one in its place.
    pub(super) values: Vec<String>,
    /// Whether the failing result holds its value twice.
    pub(super) is_doubled: bool,
    /// The first argument of the failing operation.
    key: Option<String>,
    /// The clients and the times of the operations that show the failure.
    pub(super) operations: Vec<(Address, RangeInclusive<Time>)>,
    /// The time of the failure.
    pub(super) until: Time,
}

impl Subject {
    pub(super) fn of(timeline: &Timeline, blame: &Blame, transfers: &[Transfer<'_>]) -> Self {
        let named = Vec::from_iter(blame.operations().map(|index| &timeline.operations[index]));
        let span = |it: &Operation| it.invoked..=it.returned.map_or(blame.at, |(at, _)| at);
        let operations = named.iter().map(|it| (it.client.into(), span(it))).collect();
        let mut subject = Self { operations, until: blame.at, ..Self::default() };
        let data = |index: usize| timeline.guests.as_ref()?.operations.get(&index);
        let data = Vec::from_iter(blame.operations().map(data));
        match data.split_first() {
            Some((culprit, witnesses)) => subject.compare(*culprit, witnesses),
            None if matches!(blame.kind(), FindingKind::Liveness | FindingKind::Expectation) => {}
            None => subject.values.extend(named_value(timeline, &blame.statement(), transfers)),
        }
        subject
    }

    fn compare(&mut self, culprit: Option<&OperationData>, witnesses: &[Option<&OperationData>]) {
        let Some(culprit) = culprit else { return };
        self.key = culprit.arguments.iter().flat_map(|it| words(it)).next().map(str::to_owned);
        let values = |data: &[String]| {
            let all = data.iter().flat_map(|it| words(it));
            let values = all.filter(|word| is_distinctive(word) && Some(*word) != self.key.as_deref());
            Vec::from_iter(values.map(str::to_owned))
        };
        let found = values(&culprit.results);
        let mut seen = BTreeSet::new();
        if let Some(doubled) = found.iter().find(|value| !seen.insert(*value)) {
            self.values = vec![doubled.clone()];
            self.is_doubled = true;
            return;
        }
        let of_witnesses = witnesses.iter().flatten().flat_map(|it| [&it.arguments, &it.results]);
        let expected = Vec::from_iter(of_witnesses.flat_map(|data| values(data)));
        let missing = expected.iter().rfind(|value| !seen.contains(value));
        self.values = missing.into_iter().chain(found.last()).cloned().collect();
    }

    pub(super) fn has_value(&self, text: &str) -> bool {
        self.values.iter().any(|value| mentions(text, value).next().is_some())
    }

    pub(super) fn has_key(&self, text: &str) -> bool {
        self.key.iter().any(|key| mentions(text, key).next().is_some())
    }

    /// Whether one of the operations is open at a time.
    pub(super) fn is_open(&self, at: Time) -> bool {
        self.operations.iter().any(|(_, span)| span.contains(&at))
    }

    /// Quotes a text as it is. Of a long one, it keeps the start and the surroundings of the value.
    pub(super) fn quote(&self, text: &str) -> String {
        // A backtick would end the quotation, so such a text gets two on each side, as in Markdown.
        let (open, close) = if text.contains('`') { ("`` ", " ``") } else { ("`", "`") };
        if text.len() <= QUOTED_MAX {
            return format!("{open}{text}{close}");
        }
        let half = QUOTED_MAX / 2;
        let value = self.values.iter().find_map(|value| mentions(text, value).next()).unwrap_or(text.len());
        let second = value.saturating_sub(half / 3).clamp(half, text.len() - half);
        let part = |from: usize| &text[text.floor_char_boundary(from)..text.floor_char_boundary(from + half)];
        let gap = |is_cut: bool| if is_cut { "…" } else { "" };
        format!(
            "{open}{}{}{}{}{close}",
            part(0),
            gap(second > half),
            part(second),
            gap(second + half < text.len())
        )
    }
}

/// The first word of a program's complaint that it has also sent or received.
///
/// The word must look like an id. One with a letter comes first, so `12 charges for order-7` gives `order-7`.
fn named_value(timeline: &Timeline, statement: &Sentence, transfers: &[Transfer<'_>]) -> Option<String> {
    let complaint = statement.quotes().flat_map(words);
    let candidates = complaint.filter(|word| is_distinctive(word) && timeline.names.find(word).is_none());
    let mut candidates = Vec::from_iter(candidates.take(CANDIDATES_MAX));
    // A plain number is more often a count than a name.
    candidates.sort_by_key(|word| !word.contains(char::is_alphabetic));
    let is_sent = |word: &&str| transfers.iter().any(|it| mentions(it.content(), word).next().is_some());
    candidates.into_iter().find(is_sent).map(str::to_owned)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    // The letters after a backslash are an escape, such as `\x00`.
    let words = text.split(|it: char| !it.is_alphanumeric() && !"-_.\\".contains(it));
    words.filter_map(|word| Some(word.split('\\').next()?.trim_matches('.'))).filter(|word| !word.is_empty())
}

/// Whether a word looks like an id, such as `order-7` or `c1.23`.
fn is_distinctive(word: &str) -> bool {
    word.len() > 1 && word.contains(|it: char| it.is_ascii_digit())
}

/// The offsets of a word in a text. Letters may touch it, because a file's records need no separators.
pub(super) fn mentions<'a>(text: &'a str, word: &'a str) -> impl Iterator<Item = usize> {
    let is_digit = |it: char| it.is_ascii_digit();
    let is_number = word.chars().all(is_digit);
    let extends = move |it: char| it.is_ascii_digit() || is_number && (it.is_alphabetic() || it == '.');
    text.match_indices(word).map(|(at, _)| at).filter(move |at| {
        let is_tail = word.starts_with(is_digit) && text[..*at].ends_with(extends);
        !is_tail && !text[at + word.len()..].starts_with(extends)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_is_not_found_within_a_longer_number() {
        assert_eq!(Vec::from_iter(mentions("c1.23 k1c1.2 ", "c1.2")), [8]);
        assert_eq!(Vec::from_iter(mentions("117 0.17 17a [17]", "17")), [14]);
    }

    #[test]
    fn quotation_of_a_long_text_keeps_the_value() {
        let subject = Subject { values: vec!["order-7".to_owned()], ..Subject::default() };
        let quoted = subject.quote(&format!("GET {0} order-7 {0}", "€".repeat(200)));
        assert!(
            quoted.starts_with("`GET €") && quoted.contains(" order-7 ") && quoted.len() < 160,
            "{quoted}"
        );
    }
}
