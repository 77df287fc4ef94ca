//! Compares the distributions of measures over many runs with the usual ones.
//!
//! Faults make single runs differ tenfold, so a budget for one run misses a cost that has doubled. A *usual claim*
//! holds in a known share of the runs, best about half of them. If a change shifts the distribution, the claim holds in
//! clearly fewer. Wald's sequential test decides that, and stays valid whenever it is asked (*Sequential Tests of
//! Statistical Hypotheses*, 1945).

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::measure::Claim;
use crate::report::measurements::Measurements;

/// By this factor the odds of a claim may fall without an alarm, since its share is an estimate.
const TOLERATED: f64 = 1.3;
/// The test looks for odds that have fallen by this factor.
const SOUGHT: f64 = 4.0;
/// The logarithm of the likelihood ratio that proves a shift. A false alarm has a chance below one in a million.
const PROOF: f64 = 14.0;
/// From this logarithm on, a shift is worth further runs.
const SUSPICION: f64 = 3.0;
/// Nearer to 1, the estimate of a share says little about its odds.
const SHARE_MAX: f64 = 0.95;
/// A rarer claim is not learnt, because a sweep would need thousands of runs to miss it.
const SHARE_MIN: f64 = 0.1;

/// The measures whose growth is bad.
const COSTS: &[&str] = &[
    "peer-messages / invoked",
    "peer-bytes / invoked",
    "disk-flushes / invoked",
    "disk-bytes",
    "disk-files",
    "log-entries",
    "elections",
    "transfers",
    "snapshots-installed",
    "unavailable-ms",
    "catch-up-ms",
    "latency-p50-ms",
    "requests / invoked",
    "aborted / invoked",
    "conflicts / invoked",
    "locks-resolved / invoked",
    "locks-resolved / locks-met",
    "aborted / locks-met",
    "misdirected / invoked",
    "leaders-apart",
];
/// The measures whose decline is bad. Fewer write skews show a system that locks too eagerly.
const WORK: &[&str] = &[
    "answered / offered",
    "transfers",
    "reconfigurations",
    "regions-moved",
    "regions-split",
    "collections",
    "write-skews",
];

/// A claim, and the share of a scenario's runs in which it holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UsualClaim {
    /// The claim.
    pub that: Claim,
    /// From 0 to 1.
    pub share: f64,
}

impl UsualClaim {
    /// A claim that holds in a share of the runs.
    pub fn new(that: Claim, share: f64) -> Self {
        Self { that, share }
    }

    /// The logarithm of the likelihood ratio for a shift, if the claim held in some of the runs.
    fn evidence(&self, held: u64, runs: u64) -> f64 {
        let share = self.share.min(SHARE_MAX);
        let lowered = |factor: f64| share / (share + factor * (1.0 - share));
        let (usual, shifted) = (lowered(TOLERATED), lowered(SOUGHT));
        held as f64 * libm::log(shifted / usual)
            + (runs - held) as f64 * libm::log((1.0 - shifted) / (1.0 - usual))
    }
}

/// Which of the claims hold in a run.
pub fn judge(claims: &[UsualClaim], measurements: &Measurements) -> Vec<bool> {
    claims.iter().map(|claim| measurements.judge(&claim.that).0).collect()
}

fn subjects() -> impl Iterator<Item = (&'static str, &'static str)> {
    COSTS.iter().map(|cost| (*cost, "<=")).chain(WORK.iter().map(|work| (*work, ">=")))
}

fn claim((subject, sign): (&str, &str), bound: f64) -> Claim {
    format!("{subject} {sign} {bound}").parse().expect("the tables should name only known measures")
}

/// The values of one run that [`learn`] needs.
pub fn values(measurements: &Measurements) -> Vec<f64> {
    subjects().map(|subject| measurements.judge(&claim(subject, 0.0)).1).collect()
}

/// A claim about the median of each measure that the runs have, from the [`values`] of each run.
pub fn learn(runs: &[Vec<f64>]) -> Vec<UsualClaim> {
    let of_subject = |(index, subject): (usize, (&str, &str))| {
        let mut values = Vec::from_iter(runs.iter().map(|run| run[index]).filter(|value| value.is_finite()));
        values.sort_by(f64::total_cmp);
        let least = *values.iter().find(|value| **value > 0.0)?;
        let is_cost = index < COSTS.len();
        // Work that fewer than half of the runs do is still missed if none does it.
        let median = values[values.len() / 2].max(if is_cost { 0.0 } else { least });
        let bound: f64 = format!("{median:.2e}").parse().expect("a formatted number should parse");
        let held = values.iter().filter(|value| if is_cost { **value <= bound } else { **value >= bound });
        let share = (100 * held.count() / runs.len()) as f64 / 100.0;
        (share >= SHARE_MIN).then(|| UsualClaim::new(claim(subject, bound), share))
    };
    subjects().enumerate().filter_map(of_subject).collect()
}

/// How often each usual claim has held. The order of the runs does not matter.
#[derive(Clone, Debug, Default)]
pub struct UsualTally {
    runs: u64,
    held: Vec<u64>,
}

impl UsualTally {
    /// Adds the result of [`judge`]. An empty one does not count.
    pub fn add(&mut self, holds: &[bool]) {
        self.runs += u64::from(!holds.is_empty());
        self.held.resize(self.held.len().max(holds.len()), 0);
        self.held.iter_mut().zip(holds).for_each(|(held, holds)| *held += u64::from(*holds));
    }

    /// Whether a claim has held in so few runs that further runs may prove a shift.
    pub fn is_suspicious(&self, claims: &[UsualClaim]) -> bool {
        let mut evidence =
            claims.iter().zip(&self.held).map(|(claim, held)| claim.evidence(*held, self.runs));
        evidence.any(|evidence| (SUSPICION..PROOF).contains(&evidence))
    }

    /// The claims that have held in clearly fewer runs than usual.
    pub fn shifts<'a>(&'a self, claims: &'a [UsualClaim]) -> impl Iterator<Item = Shift> + 'a {
        let all = claims.iter().zip(&self.held);
        let proven = all.filter(|(claim, held)| claim.evidence(**held, self.runs) >= PROOF);
        proven.map(|(claim, held)| Shift { usual: claim.clone(), held: *held, runs: self.runs })
    }
}

/// A usual claim that has become rare.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Shift {
    /// The claim and its usual share.
    pub usual: UsualClaim,
    /// The runs in which it held.
    pub held: u64,
    /// All runs.
    pub runs: u64,
}

impl Shift {
    /// Whether it stays proven if the claim holds in so many further runs.
    pub fn survives(&self, runs: u64) -> bool {
        self.usual.evidence(self.held + runs, self.runs + runs) >= PROOF
    }
}

impl fmt::Display for Shift {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { usual: UsualClaim { that, share }, held, runs } = self;
        write!(f, "{that} held in {held} of {runs} runs, and usually holds in {:.0} %", 100.0 * share)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The runs until an alarm, if a claim with a usual share of a half holds in every `period`th run.
    fn runs_until_alarm(period: u64) -> Option<u64> {
        let (claims, mut tally) =
            ([UsualClaim::new(claim(("elections", "<="), 2.0), 0.5)], UsualTally::default());
        (1..=10_000).find(|run| {
            tally.add(&[run % period == 0]);
            tally.shifts(&claims).next().is_some()
        })
    }

    #[test]
    fn only_a_claim_that_has_become_rare_raises_an_alarm() {
        assert_eq!([1, 2].map(runs_until_alarm), [None, None]);
        assert!(runs_until_alarm(5).is_some_and(|runs| (50..150).contains(&runs)));
        assert!(runs_until_alarm(u64::MAX).is_some_and(|runs| runs < 50));
    }

    #[test]
    fn suspicion_precedes_the_alarm_and_ends_with_it() {
        let (claims, mut tally) =
            ([UsualClaim::new(claim(("elections", "<="), 2.0), 0.5)], UsualTally::default());
        let mut states = Vec::from_iter((0..50).map(|_| {
            tally.add(&[false]);
            (tally.is_suspicious(&claims), tally.shifts(&claims).count())
        }));
        states.dedup();
        assert_eq!(states, [(false, 0), (true, 0), (false, 1)]);
    }

    #[test]
    fn costs_are_bounded_from_above_and_rare_work_from_below() {
        let run = |number: u32| {
            let value = |(subject, _)| match subject {
                "elections" => f64::from(number),
                "regions-moved" if number < 20 => 3.0,
                _ => 0.0,
            };
            Vec::from_iter(subjects().map(value))
        };
        let claims = learn(&Vec::from_iter((0..100).map(run)));
        let claims = Vec::from_iter(claims.iter().map(|claim| (claim.that.to_string(), claim.share)));
        assert_eq!(claims, [("elections <= 50".to_owned(), 0.51), ("regions-moved >= 3".to_owned(), 0.2)]);
    }
}
