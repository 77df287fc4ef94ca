//! Which seeds a sweep runs.

use std::fmt;
use std::iter;
use std::ops::Range;
use std::str::FromStr;

use contract::Seed;
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// A list of seeds: `0..10000`, the open range `5..`, one number, or several of these separated by commas. `10000@text`
/// gives ten thousand pseudo-random seeds derived from the text, such as a commit hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seeds {
    /// Non-empty ranges. Only the last may be open, which an end of `u64::MAX` marks.
    ranges: Vec<Range<u64>>,
    /// The text that pseudo-random seeds are derived from.
    salt: Option<String>,
}

/// An invalid list of seeds.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` names no seeds: {why}")]
pub struct SeedsError {
    /// The text.
    pub text: String,
    /// Why, and what to write instead.
    pub why: String,
}

impl Seeds {
    /// The seeds `from..to`.
    ///
    /// # Panics
    /// If there are none.
    pub fn range(from: u64, to: u64) -> Self {
        assert!(from < to, "a range of seeds must not be empty");
        let ranges = iter::once(from..to).collect();
        Self { ranges, salt: None }
    }

    /// The number of seeds.
    #[expect(clippy::len_without_is_empty, reason = "there is always one")]
    pub fn len(&self) -> u64 {
        self.ranges.iter().map(|range| range.end - range.start).fold(0, u64::saturating_add)
    }

    /// The seed at `index`, counted from 0.
    ///
    /// # Panics
    /// If the index is not below [`Seeds::len`].
    pub fn get(&self, index: u64) -> Seed {
        let number = self.number(index);
        match &self.salt {
            None => Seed(number),
            Some(salt) => {
                let mut key = [0_u8; 32];
                // The salt can be longer than the 32-byte key. Wrap around and mix, so that every byte of the salt
                // affects the key.
                for (index, byte) in salt.bytes().enumerate() {
                    key[index % 32] = byte ^ key[index % 32].rotate_left(3);
                }
                let mut stream = ChaCha8Rng::from_seed(key);
                stream.set_stream(number);
                // Keep 53 bits, so that JSON readers that use doubles read the seed exactly.
                Seed(stream.next_u64() >> 11)
            }
        }
    }

    /// The number at an index. Without a [salt](Seeds::salt), it is the seed itself.
    ///
    /// # Panics
    /// If the index is not below [`Seeds::len`].
    pub fn number(&self, index: u64) -> u64 {
        assert!(index < self.len(), "index {index} is out of range for {} seeds", self.len());
        self.numbers(index..index + 1).next().expect("every index below `len()` maps to a seed").start
    }

    /// The indices at which a number occurs. There are several if ranges overlap.
    pub fn places(&self, number: u64) -> impl Iterator<Item = u64> + '_ {
        let mut end = 0_u64;
        self.ranges.iter().filter_map(move |range| {
            let start = end;
            end = end.saturating_add(range.end - range.start);
            range.contains(&number).then(|| start.saturating_add(number - range.start))
        })
    }

    /// The text after the `@`.
    pub fn salt(&self) -> Option<&str> {
        self.salt.as_deref()
    }

    /// Whether the list has no end.
    pub fn is_open(&self) -> bool {
        self.ranges.last().is_some_and(|range| range.end == u64::MAX)
    }

    /// All seeds, in order.
    pub fn iter(&self) -> impl Iterator<Item = Seed> + '_ {
        (0..self.len()).map(|index| self.get(index))
    }

    /// The seeds before `index`, or `None` if there are none.
    pub fn first(&self, index: u64) -> Option<Self> {
        self.at(iter::once(0..index))
    }

    /// The seeds from `index` on, for resuming. `None` if there are none.
    pub fn rest(&self, index: u64) -> Option<Self> {
        self.at(iter::once(index..u64::MAX))
    }

    /// The seeds in the given ascending index ranges, or `None` if there are none.
    pub fn at(&self, places: impl Iterator<Item = Range<u64>>) -> Option<Self> {
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for numbers in places.flat_map(|places| self.numbers(places)) {
            match ranges.last_mut() {
                Some(last) if last.end == numbers.start => last.end = numbers.end,
                _ => ranges.push(numbers),
            }
        }
        (!ranges.is_empty()).then(|| Self { ranges, salt: self.salt.clone() })
    }

    /// The numbers in a range of indices.
    fn numbers(&self, places: Range<u64>) -> impl Iterator<Item = Range<u64>> + '_ {
        let mut before = 0_u64;
        self.ranges.iter().filter_map(move |range| {
            let length = range.end - range.start;
            let from = places.start.saturating_sub(before).min(length);
            let to = places.end.saturating_sub(before).min(length);
            before = before.saturating_add(length);
            (from < to).then(|| range.start + from..range.start + to)
        })
    }
}

impl FromStr for Seeds {
    type Err = SeedsError;

    fn from_str(text: &str) -> Result<Self, SeedsError> {
        let refuse = |why: String| SeedsError { text: text.to_owned(), why };
        let (numbers, salt) = match text.split_once('@') {
            Some((_, "")) => return Err(refuse("give a text after the `@`, such as a commit's hash".into())),
            Some((numbers, salt)) => (numbers, Some(salt.to_owned())),
            None => (text, None),
        };
        let ranges = match (numbers.split(',').count(), &salt) {
            // `5` alone means seed 5, but `5@salt` means five seeds, like `0..5@salt`.
            (1, Some(_)) if !numbers.contains("..") => iter::once(range(&format!("0..{numbers}"))).collect(),
            (_, Some(_)) if numbers.split(',').any(|part| !part.contains("..")) => {
                Err("in a list with `@`, write a single number as a range: 5..6".to_owned())
            }
            _ => numbers.split(',').map(range).collect::<Result<Vec<_>, _>>(),
        };
        let ranges = ranges.map_err(refuse)?;
        let (_, before) = ranges.split_last().expect("splitting a string yields at least one part");
        if let Some(open) = before.iter().find(|range| range.end == u64::MAX) {
            return Err(refuse(format!("{}.. has no end, so it must be the last", open.start)));
        }
        Ok(Self { ranges, salt })
    }
}

/// One number, or a range of them.
fn range(text: &str) -> Result<Range<u64>, String> {
    let number = |part: &str| {
        let digits = part.trim().replace('_', "");
        digits.parse::<u64>().map_err(|_| format!("`{}` is not a whole number", part.trim()))
    };
    let (from, to) = match text.split_once("..") {
        Some((from, to)) if to.trim().is_empty() => (number(from)?, u64::MAX),
        Some((from, to)) => (number(from)?, number(to.trim_start_matches('='))?),
        None => {
            let only = number(text)?;
            (only, only.checked_add(1).ok_or("the largest 64-bit seed cannot be run")?)
        }
    };
    if text.contains("..=") {
        return Err(format!("a range ends before its second number: write {from}..{}", to.saturating_add(1)));
    }
    if from > to {
        return Err(format!("it ends before it begins; did you mean {to}..{from}?"));
    }
    if from == to {
        return Err(format!("it is empty; for the seed {from} alone write {from}"));
    }
    Ok(from..to)
}

impl fmt::Display for Seeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, range) in self.ranges.iter().enumerate() {
            if index > 0 {
                f.write_str(",")?;
            }
            write!(f, "{}..", range.start)?;
            if range.end != u64::MAX {
                range.end.fmt(f)?;
            }
        }
        self.salt.as_ref().map_or(Ok(()), |salt| write!(f, "@{salt}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_parse_from_a_range_a_number_or_a_count_with_a_salt() {
        let seeds = |text: &str| text.parse::<Seeds>().expect(text);
        assert_eq!(seeds("3..6").iter().map(|seed| seed.0).collect::<Vec<_>>(), [3, 4, 5]);
        assert_eq!(seeds("7").iter().map(|seed| seed.0).collect::<Vec<_>>(), [7]);
        assert_eq!(seeds("0..10_000").len(), 10_000);
        let hashed = seeds("10000@c5d6c77");
        assert_eq!(hashed.len(), 10_000);
        assert_eq!(hashed.iter().collect::<Vec<_>>(), seeds("10000@c5d6c77").iter().collect::<Vec<_>>());
        assert_ne!(hashed.get(0), seeds("10000@c5d6c78").get(0));
        assert!(hashed.iter().all(|seed| seed.0 < 1 << 53));
        assert_eq!(hashed.iter().collect::<std::collections::BTreeSet<_>>().len(), 10_000);
    }

    #[test]
    fn seed_ranges_round_trip_through_text_and_resume_at_an_offset() {
        for text in ["0..10000", "5", "10000@abc", "5..", "5..@abc"] {
            let seeds: Seeds = text.parse().expect(text);
            assert_eq!(seeds.to_string().parse(), Ok(seeds.clone()), "{text}");
            assert_eq!(seeds.rest(seeds.len()), None);
        }
        let rest = "100@abc"
            .parse::<Seeds>()
            .expect("the seed list should parse")
            .rest(40)
            .expect("60 seeds should remain");
        assert_eq!(rest.to_string(), "40..100@abc");
        assert_eq!(rest.get(0), "100@abc".parse::<Seeds>().expect("the seed list should parse").get(40));
    }

    #[test]
    fn seeds_selected_by_index_keep_their_order() {
        let numbers = |seeds: &Seeds| seeds.iter().map(|seed| seed.0).collect::<Vec<_>>();
        let seeds: Seeds = "4,7..9,100..103".parse().expect("the seed list should parse");
        assert_eq!(numbers(&seeds), [4, 7, 8, 100, 101, 102]);
        let left = seeds
            .at([1..2, 4..5, 5..u64::MAX].into_iter())
            .expect("the index ranges should select at least one seed");
        assert_eq!((left.to_string().as_str(), numbers(&left)), ("7..8,101..103", vec![7, 101, 102]));
        let open: Seeds = "5..@a,b".parse().expect("a salt with commas should parse");
        let left = open
            .at([3..4, 10..u64::MAX].into_iter())
            .expect("selecting from an unbounded seed range should yield seeds");
        assert_eq!(left.to_string(), "8..9,15..@a,b");
        assert_eq!(left.to_string().parse(), Ok(left.clone()));
        assert_eq!([left.get(0), left.get(2)], [open.get(3), open.get(11)]);
    }

    #[test]
    fn parse_errors_suggest_a_correction() {
        let error_of = |text: &str| text.parse::<Seeds>().expect_err(text).to_string();
        assert_eq!(
            error_of("10..5"),
            "`10..5` names no seeds: it ends before it begins; did you mean 5..10?"
        );
        assert_eq!(error_of("5..5"), "`5..5` names no seeds: it is empty; for the seed 5 alone write 5");
        assert_eq!(
            error_of("0..=9"),
            "`0..=9` names no seeds: a range ends before its second number: write 0..10"
        );
        assert_eq!(error_of("all"), "`all` names no seeds: `all` is not a whole number");
        assert_eq!(error_of("5..,7"), "`5..,7` names no seeds: 5.. has no end, so it must be the last");
        assert!(
            error_of("5,7..9@abc").ends_with("in a list with `@`, write a single number as a range: 5..6")
        );
        assert_eq!(error_of("9@"), "`9@` names no seeds: give a text after the `@`, such as a commit's hash");
    }
}
