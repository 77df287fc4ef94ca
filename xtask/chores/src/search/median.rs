//! The median time to a first finding, from searches of which some gave up.

use std::f64::consts::LN_2;

/// The chance that the truth lies beyond one end of an interval.
const TAIL: f64 = 0.025;

/// A median and its 95 % confidence interval.
pub(super) struct Median {
    pub(super) value: f64,
    /// Whether the searches show only that the median is above `value`.
    pub(super) is_bound: bool,
    pub(super) low: f64,
    /// `None` if there is no upper end.
    pub(super) high: Option<f64>,
}

impl Median {
    /// From order statistics, which assume no distribution. Each search says whether it found something, and what it
    /// took. `planned` searches count; the missing ones as if they had given up.
    pub(super) fn ranked(searches: impl Iterator<Item = (bool, f64)>, planned: usize) -> Self {
        let (found, gave_up): (Vec<_>, Vec<_>) = searches.partition(|(found, _)| *found);
        let mut took: Vec<f64> = found.into_iter().map(|(_, took)| took).collect();
        took.sort_by(f64::total_cmp);
        let limit = gave_up.into_iter().map(|(_, took)| took).fold(f64::INFINITY, f64::min);
        let (at, outside) = (|index: usize| took.get(index).copied(), rank(planned) - 1);
        let low = at(outside).unwrap_or(limit);
        Self {
            value: at(planned / 2).unwrap_or(limit.max(low)),
            is_bound: at(planned / 2).is_none(),
            low,
            high: at(planned - 1 - outside),
        }
    }

    /// Whether so many searches gave up that the whole interval of [`Median::ranked`] lies beyond their limit.
    pub(super) fn is_beyond_limit(gave_up: usize, planned: usize) -> bool {
        gave_up + rank(planned) > planned
    }

    /// For searches without memory, such as sweeps: each seed fails independently. Their findings are a Poisson process,
    /// so a search that gave up counts with all its time. The interval is Garwood's (Biometrika 28, 1936). Without any
    /// finding, the median is what one finding would have made it.
    pub(super) fn pooled(searches: impl Iterator<Item = (bool, f64)>) -> Self {
        let (found, total) =
            searches.fold((0, 0.0), |(count, total), (found, took)| (count + u32::from(found), total + took));
        let median = |findings: f64| LN_2 * total / findings;
        Self {
            value: median(found.max(1).into()),
            is_bound: found == 0,
            low: median(mean_with(found, TAIL)),
            high: found.checked_sub(1).map(|fewer| median(mean_with(fewer, 1.0 - TAIL))),
        }
    }

    pub(super) fn shown(&self, digits: usize) -> String {
        format!("{}{:.digits$}", if self.is_bound { ">" } else { "" }, self.value)
    }

    pub(super) fn with_interval(&self, digits: usize) -> String {
        let high = self.high.map_or("∞".to_owned(), |high| format!("{high:.digits$}"));
        format!("{} ({:.digits$} to {high})", self.shown(digits), self.low)
    }
}

/// The largest k such that fewer than k of n fair coins show heads with a chance of at most [`TAIL`].
fn rank(n: usize) -> usize {
    let (mut exactly, mut at_most) = ((0..n).fold(1.0, |chance, _| chance / 2.0), 0.0);
    let is_rare = |heads: &usize| {
        at_most += exactly;
        exactly *= (n - heads) as f64 / (heads + 1) as f64;
        at_most <= TAIL
    };
    (0..n).take_while(is_rare).count()
}

/// The mean of the Poisson distribution that yields at most `count` with this chance.
#[expect(clippy::disallowed_methods, reason = "no run depends on it")]
fn mean_with(count: u32, chance: f64) -> f64 {
    let at_most = |mean: f64| {
        let logs = (1..=count).scan(-mean, |log, k| {
            *log += (mean / f64::from(k)).ln();
            Some(*log)
        });
        logs.chain([-mean]).map(f64::exp).sum::<f64>()
    };
    let halve = |(low, high): (f64, f64), _| {
        let middle = f64::midpoint(low, high);
        if at_most(middle) > chance { (middle, high) } else { (low, middle) }
    };
    (0..50).fold((0.0, 10.0 + 2.0 * f64::from(count)), halve).0
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ranks in tables of the sign test.
    #[test]
    fn confidence_interval_of_the_median_matches_sign_test_tables() {
        assert_eq!([5, 6, 10, 20, 40, 100].map(rank), [0, 1, 2, 6, 14, 40]);
    }

    /// Tables give the means 4.795 to 18.39 for a count of 10, and up to 3.689 for none.
    #[test]
    fn confidence_interval_of_the_discovery_rate_matches_poisson_tables() {
        let pooled = |found| Median::pooled((0..40).map(|number| (number < found, 25.0 / LN_2)));
        assert_eq!(pooled(10).with_interval(1), "100.0 (54.4 to 208.5)");
        assert_eq!(pooled(0).with_interval(0), ">1000 (271 to ∞)");
    }

    #[test]
    fn median_treats_searches_that_gave_up_as_the_slowest() {
        let ranked =
            |found| Median::ranked((1..=40).map(|n| (n <= found, f64::from(n))), 40).with_interval(0);
        assert_eq!(
            [40, 26, 20, 13].map(ranked),
            ["21 (14 to 27)", "21 (14 to ∞)", ">21 (14 to ∞)", ">14 (14 to ∞)"]
        );
        assert!(Median::is_beyond_limit(27, 40) && !Median::is_beyond_limit(26, 40));
    }
}
