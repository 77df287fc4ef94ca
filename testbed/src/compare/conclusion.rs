//! The conclusion of a comparison: which variants are best in which metric, or which load is too much.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{Difference, Estimate, Outcome};
use crate::metrics::{METRICS, Metric};

/// A smaller share of the larger mean is no difference to speak of, however many seeds confirm it.
const MARGIN: f64 = 0.1;
/// A cluster keeps up with a load if it drops less, in percent. Operations in flight at the end count as dropped.
const DROPPED_MAX: f64 = 2.0;
/// The most metrics that the sentence names.
const NAMED_MAX: usize = 4;

/// The [measured](Outcome::measured) outcomes of some variants, each with the same seeds in the same order.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Variants {
    /// The name of each.
    pub names: Vec<String>,
    /// The outcomes of each.
    pub outcomes: Vec<Vec<Outcome>>,
}

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Conclusion {
    /// One sentence, with figures.
    pub sentence: String,
    /// For each metric with a clear difference: the variants ahead of all that the best one beats clearly.
    pub best: BTreeMap<&'static str, Vec<String>>,
    /// If the variants are rising loads: the first with which the cluster does not keep up.
    pub overload: Option<String>,
}

impl Variants {
    /// Pairs the names with their outcomes.
    ///
    /// # Panics
    /// If their numbers differ, or there are none.
    pub fn new(names: Vec<String>, outcomes: Vec<Vec<Outcome>>) -> Self {
        assert!(!names.is_empty() && names.len() == outcomes.len(), "each variant needs a name and outcomes");
        Self { names, outcomes }
    }

    /// A variant's value of the metric at an index of [`METRICS`].
    pub fn estimate(&self, metric: usize, variant: usize) -> Estimate {
        Estimate::of(self.outcomes[variant].iter().map(|outcome| outcome.figures[metric]))
    }

    /// A variant's value minus another's.
    pub fn difference(&self, metric: usize, variant: usize, other: usize) -> Difference {
        Difference::of(metric, &self.outcomes[variant], &self.outcomes[other])
    }

    /// Whether the whole confidence interval of two variants' difference lies beyond a tenth of the larger mean.
    pub fn differ(&self, metric: usize, variant: usize, other: usize) -> bool {
        let paired = self.difference(metric, variant, other).paired;
        let larger = self.estimate(metric, variant).mean.max(self.estimate(metric, other).mean);
        paired.mean.abs() - paired.half_width > MARGIN * larger
    }

    /// Whether some variant has a value other than 0.
    pub fn has(&self, metric: usize) -> bool {
        (0..self.names.len()).any(|variant| self.estimate(metric, variant).mean > 0.0)
    }

    /// The best variants in a metric, and the others. `None` if no two differ.
    fn ranking(&self, metric: usize) -> Option<(Vec<usize>, Vec<usize>)> {
        let sign = if METRICS[metric].is_gain { -1.0 } else { 1.0 };
        let cost = |variant: &usize| sign * self.estimate(metric, *variant).mean;
        let known = (0..self.names.len()).filter(|variant| cost(variant).is_finite());
        let best = known.clone().min_by(|one, other| cost(one).total_cmp(&cost(other)))?;
        let clearly_worse = known.clone().filter(|variant| self.differ(metric, *variant, best));
        // Noise can hide a variant's difference. It is still not best if its mean is as bad as a beaten one's.
        let limit = clearly_worse.map(|variant| cost(&variant)).fold(f64::INFINITY, f64::min);
        let (leading, beaten): (Vec<_>, Vec<_>) = known.partition(|variant| cost(variant) < limit);
        (!beaten.is_empty()).then_some((leading, beaten))
    }

    /// The mean of one variant, or the range of the means of several.
    fn span(&self, metric: usize, variants: &[usize]) -> String {
        let means = variants.iter().map(|variant| self.estimate(metric, *variant).mean);
        let [low, high] = [f64::min, f64::max].map(|pick| figure(means.clone().fold(f64::NAN, pick)));
        if low == high { low } else { format!("{low} to {high}") }
    }

    /// Concludes from the metrics at these indices. `are_loads` says that the variants are rising rates of operations.
    pub fn conclude(&self, metrics: &[usize], are_loads: bool) -> Conclusion {
        let rankings =
            Vec::from_iter(metrics.iter().filter_map(|metric| Some((*metric, self.ranking(*metric)?))));
        let names = |variants: &[usize]| Vec::from_iter(variants.iter().map(|it| self.names[*it].clone()));
        if are_loads {
            let (overload, sentence) = self.saturation();
            return Conclusion { sentence, best: BTreeMap::new(), overload };
        }
        let best =
            rankings.iter().map(|(metric, (leading, _))| (METRICS[*metric].name, names(leading))).collect();
        let mut groups: Vec<(&[usize], Vec<String>)> = Vec::new();
        for (metric, (leading, beaten)) in rankings.iter().take(NAMED_MAX) {
            let Metric { name, unit, .. } = METRICS[*metric];
            let against = format!("{} {unit}", self.span(*metric, beaten));
            let claim = format!("{name} ({} against {})", self.span(*metric, leading), against.trim_end());
            match groups.iter_mut().find(|(known, _)| known == leading) {
                Some((_, claims)) => claims.push(claim),
                None => groups.push((leading, vec![claim])),
            }
        }
        let clause = |(leading, claims): &(&[usize], Vec<String>)| {
            let verb = if leading.len() == 1 { "is" } else { "are" };
            format!("{} {verb} best in {}", listed(&names(leading)), listed(claims))
        };
        let sentence = match (groups.is_empty(), self.outcomes[0].len()) {
            (false, _) => Vec::from_iter(groups.iter().map(clause)).join("; ") + ".",
            (true, 0 | 1) => "One seed cannot tell a difference from noise.".to_owned(),
            (true, _) => self.small_difference(metrics),
        };
        Conclusion { sentence, best, overload: None }
    }

    /// Names the first metric with a difference that is certain, although it may be below the margin.
    fn small_difference(&self, metrics: &[usize]) -> String {
        let certain = |(metric, variant): (usize, usize)| {
            let paired = self.difference(metric, variant, 0).paired;
            let percent = 100.0 * paired.mean / self.estimate(metric, 0).mean;
            (paired.is_significant() && percent.abs() >= 1.0).then(|| {
                let (name, base) = (&self.names[variant], &self.names[0]);
                let way = if percent < 0.0 { "below" } else { "above" };
                format!(
                    ", but the {} of {name} is {:.0} % {way} that of {base}",
                    METRICS[metric].name,
                    percent.abs()
                )
            })
        };
        let mut pairs =
            metrics.iter().flat_map(|metric| (1..self.names.len()).map(|variant| (*metric, variant)));
        format!("No variant is clearly better by a tenth{}.", pairs.find_map(certain).unwrap_or_default())
    }

    fn saturation(&self) -> (Option<String>, String) {
        let mean = |name: &str, variant| {
            self.estimate(Metric::index(name).expect("the metric should be in the table"), variant).mean
        };
        let Some(first) = (0..self.names.len()).find(|variant| mean("dropped", *variant) >= DROPPED_MAX)
        else {
            return (None, "The cluster keeps up with every rate.".to_owned());
        };
        let (rate, p99) = (&self.names[first], |variant| figure(mean("response p99", variant)));
        let completed = figure(mean("throughput", first));
        let sentence = match first.checked_sub(1) {
            None => format!("Already a rate of {rate} is too much: the cluster completes {completed} op/s."),
            Some(last) => format!(
                "The cluster keeps up with a rate of {}, but at {rate} it completes {completed} op/s, and the p99 of the \
                 response time goes from {} to {} ms.",
                self.names[last],
                p99(last),
                p99(first)
            ),
        };
        (Some(rate.clone()), sentence)
    }
}

/// At least three significant digits, in groups of three.
fn figure(number: f64) -> String {
    let decimals = [100.0, 10.0, 1.0].iter().filter(|least| number < **least).count();
    let mut text = format!("{number:.decimals$}");
    if number >= 999.5 {
        (1..text.len()).rev().skip(2).step_by(3).for_each(|at| text.insert(at, ' '));
    }
    text
}

/// `a`, `a and b`, `a, b and c`.
fn listed(items: &[String]) -> String {
    match items {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => items.concat(),
    }
}

#[cfg(test)]
mod tests {
    use contract::Seed;

    use super::*;

    /// Each variant has the given values in every metric.
    fn variants(values: &[(&str, [f64; 3])]) -> Variants {
        let outcome =
            |(seed, value)| Outcome { seed: Seed(seed), figures: vec![value; METRICS.len()], wrong: None };
        let outcomes = values.iter().map(|(_, values)| (0..).zip(*values).map(outcome).collect());
        Variants::new(values.iter().map(|(name, _)| (*name).to_owned()).collect(), outcomes.collect())
    }

    #[test]
    fn conclusion_names_only_differences_that_are_certain_and_large() {
        let sentence = |values| variants(values).conclude(&[0, 1], false).sentence;
        assert_eq!(
            sentence(&[("a", [10.0, 11.0, 12.0]), ("b", [20.0, 21.0, 22.0]), ("c", [10.5, 11.5, 12.5])]),
            "b is best in throughput (21.0 against 11.0 to 11.5 op/s); a and c are best in response p50 (11.0 to 11.5 against 21.0 ms)."
        );
        let (noisy, small) =
            ([("a", [1.0, 9.0, 5.0]), ("b", [20.0, 2.0, 9.0])], [("a", [50.0; 3]), ("b", [51.0; 3])]);
        assert_eq!(sentence(&noisy), "No variant is clearly better by a tenth.");
        assert_eq!(
            sentence(&small),
            "No variant is clearly better by a tenth, but the throughput of b is 2 % above that of a."
        );
        assert_eq!([1.5, 999.0, 1234.0, 1_234_567.0].map(figure), ["1.50", "999", "1 234", "1 234 567"]);
    }

    #[test]
    fn noisy_variant_behind_a_beaten_one_is_not_best() {
        let all = variants(&[("fast", [1.0; 3]), ("slow", [5.0; 3]), ("noisy", [2.0, 9.0, 250.0])]);
        assert_eq!(all.conclude(&[1], false).best["response p50"], ["fast"]);
    }

    #[test]
    fn overload_is_the_first_rate_that_drops_operations() {
        let loads = variants(&[("10", [0.0; 3]), ("20", [1.0; 3]), ("40", [30.0; 3]), ("80", [60.0; 3])]);
        assert_eq!(loads.conclude(&[], true).overload.as_deref(), Some("40"));
        assert_eq!(variants(&[("10", [0.0; 3])]).conclude(&[], true).overload, None);
    }
}
