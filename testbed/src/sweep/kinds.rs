//! The kinds of faults that make a finding likelier. A swarm leaves out each kind at random, which is an experiment.
//!
//! A sweep's page names the kinds with which a finding is at least twice as common. That needs five failures.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::plan::Kind;

/// Chance gives one of thirty kinds this many standard errors in about one sweep of a hundred.
const SCORE_MIN: f64 = 3.4;
/// With fewer failures, the normal approximation does not hold.
const FAILURES_MIN: u64 = 5;
/// A swarm draws few kinds or many, so any kind goes a little with the one that matters. Long sweeps would show that.
const RATIO_MIN: f64 = 2.0;

/// Some runs, and how many of them had each kind in their plan.
#[derive(Debug, Default)]
pub(super) struct KindCounts {
    runs: u64,
    with: BTreeMap<Kind, u64>,
}

/// How common a finding is with a kind of fault, and without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct KindEffect {
    /// The kind.
    pub kind: Kind,
    /// The runs with it.
    pub runs_with: u64,
    /// Those of them that have the finding.
    pub failures_with: u64,
    /// The runs without it.
    pub runs_without: u64,
    /// Those of them that have the finding.
    pub failures_without: u64,
}

impl KindCounts {
    pub(super) fn add(&mut self, kinds: &BTreeSet<Kind>) {
        self.runs += 1;
        for kind in kinds {
            *self.with.entry(*kind).or_default() += 1;
        }
    }

    /// These are the failures among `all` runs.
    pub(super) fn effects_among(&self, all: &Self) -> Vec<KindEffect> {
        let effect = |(kind, failures): (&Kind, &u64)| KindEffect {
            kind: *kind,
            runs_with: all.with[kind],
            failures_with: *failures,
            runs_without: all.runs - all.with[kind],
            failures_without: self.runs - failures,
        };
        let mut effects = Vec::from_iter(self.with.iter().map(effect));
        effects.retain(KindEffect::is_clear);
        effects.sort_by(|one, other| other.score().total_cmp(&one.score()));
        effects
    }
}

impl KindEffect {
    fn is_clear(&self) -> bool {
        let rate = |failures: u64, runs: u64| failures as f64 / runs as f64;
        let ratio = rate(self.failures_with, self.runs_with) / rate(self.failures_without, self.runs_without);
        self.failures_with >= FAILURES_MIN && self.score() >= SCORE_MIN && ratio >= RATIO_MIN
    }

    /// The z-test for two proportions. It is NaN if all runs have the kind, or all fail.
    fn score(&self) -> f64 {
        let [with, without] = [self.runs_with, self.runs_without].map(|runs| runs as f64);
        let pooled = (self.failures_with + self.failures_without) as f64 / (with + without);
        let error = (pooled * (1.0 - pooled) * (1.0 / with + 1.0 / without)).sqrt();
        (self.failures_with as f64 / with - self.failures_without as f64 / without) / error
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_kind_that_a_failure_needs_is_likelier() {
        let mut all = KindCounts::default();
        let mut failures = KindCounts::default();
        for run in 0..120 {
            let drawn = [(Kind::Crash, run % 2 == 0), (Kind::Loss, run % 3 == 0), (Kind::Pause, true)];
            let kinds = drawn.into_iter().filter(|(_, is_drawn)| *is_drawn).map(|(kind, _)| kind).collect();
            all.add(&kinds);
            if run % 4 == 0 {
                failures.add(&kinds);
            }
        }
        let crash = KindEffect {
            kind: Kind::Crash,
            runs_with: 60,
            failures_with: 30,
            runs_without: 60,
            failures_without: 0,
        };
        assert_eq!(failures.effects_among(&all), [crash]);
        let runs = 100_000;
        let slight = KindEffect {
            runs_with: runs,
            failures_with: 700,
            runs_without: runs,
            failures_without: 400,
            ..crash
        };
        assert!(slight.score() > SCORE_MIN && !slight.is_clear());
    }
}
