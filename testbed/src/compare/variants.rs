//! The outcomes of a comparison's variants, and which of their differences are clear.

use super::{Difference, Estimate, Outcome, RunFacts};
use crate::metrics::{METRICS, Metric};

/// A smaller share of the larger mean is no difference to speak of, however many seeds confirm it.
const MARGIN: f64 = 0.1;

/// The metrics that a wait for the first leader distorts.
const OF_SERVICE: [&str; 6] =
    ["throughput", "dropped", "response p50", "response p99", "service p50", "service p99"];

/// The [measured](Outcome::measured) outcomes of some variants, each with the same seeds in the same order.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Variants {
    /// The name of each.
    pub names: Vec<String>,
    /// The outcomes of each.
    pub outcomes: Vec<Vec<Outcome>>,
    /// Whether a run must answer operations. A user's own test may have none.
    pub needs_answers: bool,
    /// For each variant, the facts of each run. They are missing unless they were [added](Self::with_facts).
    pub(super) facts: Vec<Vec<RunFacts>>,
}

/// The variants that have a value of one metric, by their indices. The first list is not empty, nor is the last.
pub(super) struct Ranking {
    /// The one with the best mean, and those whose means are close to it and far from the beaten ones.
    /// Two means are close if they differ by at most a tenth of the larger one, or by the metric's `floor`.
    /// Confidence intervals play no part in that.
    pub(super) best: Vec<usize>,
    /// Those with a worse mean, which noise may explain.
    pub(super) unclear: Vec<usize>,
    /// Those that are clearly worse than the best, and all with still worse means.
    pub(super) beaten: Vec<usize>,
}

impl Variants {
    /// Pairs the names with their outcomes.
    ///
    /// # Panics
    /// If their numbers differ, or there are none.
    pub fn new(names: Vec<String>, outcomes: Vec<Vec<Outcome>>) -> Self {
        assert!(!names.is_empty() && names.len() == outcomes.len(), "each variant needs a name and outcomes");
        let facts = vec![Vec::new(); names.len()];
        Self { names, outcomes, needs_answers: true, facts }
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
        let is_clear = paired.mean.abs() - paired.half_width > self.margin(metric, variant, other);
        is_clear && self.why_no_winner(metric).is_none()
    }

    /// The reason why no variant can be best in a metric. `None` if one can.
    pub fn why_no_winner(&self, metric: usize) -> Option<&'static str> {
        // A rare late start only adds noise.
        let is_common = |is_late: fn(&RunFacts) -> bool| {
            let mut of_variants = self.ranked().into_iter().map(|variant| &self.facts[variant]);
            of_variants.any(|runs| 3 * runs.iter().filter(|run| is_late(run)).count() > runs.len())
        };
        let early = if !OF_SERVICE.contains(&METRICS[metric].name) {
            None
        } else if is_common(|run| run.includes_first_election) {
            Some("the first election outlasts `budget.warm-up`")
        } else {
            is_common(|run| run.has_queue_from_start)
                .then_some("a queue from the start-up outlasts `budget.warm-up`")
        };
        METRICS[metric].why_unranked().or(early)
    }

    /// Whether the second variant is the better one before the first fault. The faults' share of the run then decides
    /// between the two, and so does the run's length.
    pub(super) fn is_worse_when_calm(&self, metric: usize, variant: usize, other: usize) -> bool {
        let [own, others] = [variant, other].map(|variant| {
            Estimate::of(self.facts[variant].iter().filter_map(|run| *run.calm.get(metric)?)).mean
        });
        let loss = if METRICS[metric].is_gain { others - own } else { own - others };
        loss > (MARGIN * own.max(others)).max(METRICS[metric].floor)
    }

    /// Whether some ranked variant has a value that matters.
    pub fn has(&self, metric: usize) -> bool {
        self.ranked().iter().any(|variant| self.estimate(metric, *variant).mean > METRICS[metric].floor)
    }

    /// The variants without [flawed](Self::flawed) runs. Only they are compared.
    pub fn ranked(&self) -> Vec<usize> {
        (0..self.names.len()).filter(|variant| self.flawed(*variant).is_empty()).collect()
    }

    /// The runs of a variant that failed, or that answered no operation after the warm-up.
    pub fn flawed(&self, variant: usize) -> Vec<&Outcome> {
        let throughput = index("throughput");
        let has_worked = |outcome: &Outcome| !self.needs_answers || outcome.figures[throughput] > 0.0;
        self.outcomes[variant].iter().filter(|it| it.wrong.is_some() || !has_worked(it)).collect()
    }

    /// Whether a run of a variant has a violation. It knows that only from the runs' [facts](Self::with_facts).
    pub fn has_violation(&self, variant: usize) -> bool {
        self.facts[variant].iter().any(|run| run.is_violation)
    }

    /// A variant's mean of the metric with this name.
    pub(super) fn mean(&self, metric: &str, variant: usize) -> f64 {
        self.estimate(index(metric), variant).mean
    }

    /// Whether two variants' means lie further apart than the margin. Noise may be the cause.
    pub(super) fn lie_apart(&self, metric: usize, variant: usize, other: usize) -> bool {
        let distance = self.estimate(metric, variant).mean - self.estimate(metric, other).mean;
        distance.abs() > self.margin(metric, variant, other)
    }

    fn margin(&self, metric: usize, variant: usize, other: usize) -> f64 {
        let larger = self.estimate(metric, variant).mean.max(self.estimate(metric, other).mean);
        (MARGIN * larger).max(METRICS[metric].floor)
    }

    /// Ranks some variants in a metric. `None` if none of them is clearly worse than the best.
    pub(super) fn ranking(&self, metric: usize, variants: &[usize]) -> Option<Ranking> {
        let sign = if METRICS[metric].is_gain { -1.0 } else { 1.0 };
        let cost = |variant: &usize| sign * self.estimate(metric, *variant).mean;
        let known = variants.iter().copied().filter(|variant| cost(variant).is_finite());
        let first = known.clone().min_by(|one, other| cost(one).total_cmp(&cost(other)))?;
        let clearly_worse = known.clone().filter(|variant| self.differ(metric, *variant, first));
        // Noise can hide a variant's difference. It is still beaten if its mean is as bad as a beaten one's.
        let limit = clearly_worse.map(|variant| cost(&variant)).reduce(f64::min)?;
        let (leading, beaten): (Vec<_>, Vec<_>) = known.partition(|variant| cost(variant) < limit);
        // A variant may be close to the best one and to a beaten one. It has then beaten nobody.
        let has_won = |variant: &usize| {
            let is_ahead = beaten.iter().all(|other| self.lie_apart(metric, *variant, *other));
            *variant == first || (is_ahead && !self.lie_apart(metric, *variant, first))
        };
        let (best, unclear) = leading.iter().copied().partition(has_won);
        // Some seeds may lack the metric. Then the paired difference can be clear although the means are equal.
        (!leading.is_empty()).then_some(Ranking { best, unclear, beaten })
    }
}

pub(super) fn index(metric: &str) -> usize {
    Metric::index(metric).expect("the metric should be in the table")
}
