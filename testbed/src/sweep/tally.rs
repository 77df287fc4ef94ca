//! The sum of many runs: findings by signature, and counts of the situations reached.
//!
//! A tally is a plain sum. Partial tallies give the same total in any order and on any number of threads.

use std::collections::BTreeMap;

use contract::Seed;
use serde::{Deserialize, Serialize};
use sim::Digest;

use crate::plan::Sometimes;
use crate::report::{Report, Verdict};

/// The part of a [`Verdict`] that a tally keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// All checks passed.
    #[default]
    Ok,
    /// A budget ran out.
    Inconclusive,
    /// A check failed.
    Violation {
        /// The kind of failure.
        signature: String,
        /// What went wrong, in one sentence.
        message: String,
    },
}

impl From<&Verdict> for Outcome {
    fn from(verdict: &Verdict) -> Self {
        match verdict {
            Verdict::Ok => Self::Ok,
            Verdict::Inconclusive { .. } => Self::Inconclusive,
            Verdict::Violation(finding) => {
                Self::Violation { signature: finding.signature.clone(), message: finding.message.clone() }
            }
        }
    }
}

/// All failures with one signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Group {
    /// The number of failing seeds.
    pub seeds: u64,
    /// The smallest failing seed.
    pub first: Seed,
    /// The message of that seed's finding.
    pub message: String,
}

/// How often something happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Count {
    /// In how many runs it happened at least once.
    pub runs: u64,
    /// How often it happened in all runs.
    pub total: u64,
}

/// The sum of many runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Tally {
    /// Runs. Those of a sweep include the runs with a known finding, which count under no verdict.
    pub runs: u64,
    /// Runs that passed all checks.
    pub ok: u64,
    /// Runs that ended without a conclusion.
    pub inconclusive: u64,
    /// The seeds of inconclusive runs, at most [`Tally::KEPT_SEEDS`].
    pub inconclusive_seeds: Vec<Seed>,
    /// Runs with a violation, by its signature.
    pub findings: BTreeMap<String, Group>,
    /// The counts of situations, by name.
    pub counts: BTreeMap<&'static str, Count>,
    /// Simulated time of all runs, in nanoseconds.
    pub simulated_ns: u128,
    /// The sum of all runs' digests: the same for the same seeds, in whatever order they ran.
    pub digest: Option<Digest>,
}

impl Tally {
    /// The maximum number of inconclusive seeds listed.
    pub const KEPT_SEEDS: usize = 16;

    /// Adds a run.
    pub fn add(&mut self, report: &Report) {
        self.add_run(
            report.seed,
            report.digest,
            report.simulated.0,
            &(&report.verdict).into(),
            report.counts(),
        );
    }

    /// Adds a run whose report was not kept.
    pub fn add_run(
        &mut self,
        seed: Seed,
        digest: Digest,
        simulated_ns: u64,
        outcome: &Outcome,
        counts: impl Iterator<Item = (&'static str, u64)>,
    ) {
        self.add_without_verdict(digest, simulated_ns, counts);
        self.add_outcome(seed, outcome);
    }

    pub(super) fn add_outcome(&mut self, seed: Seed, outcome: &Outcome) {
        match outcome {
            Outcome::Ok => self.ok += 1,
            Outcome::Inconclusive => self.add_inconclusive(1, &[seed]),
            Outcome::Violation { signature, message } => {
                self.add_group(signature, Group { seeds: 1, first: seed, message: message.clone() });
            }
        }
    }

    pub(super) fn add_without_verdict(
        &mut self,
        digest: Digest,
        simulated_ns: u64,
        counts: impl Iterator<Item = (&'static str, u64)>,
    ) {
        self.runs += 1;
        self.simulated_ns += u128::from(simulated_ns);
        self.add_digest(Some(digest));
        for (name, times) in counts {
            self.add_count(name, Count { runs: u64::from(times > 0), total: times });
        }
    }

    /// Adds another part of the same sweep.
    pub fn merge(&mut self, other: Self) {
        self.runs += other.runs;
        self.ok += other.ok;
        self.simulated_ns += other.simulated_ns;
        self.add_digest(other.digest);
        self.add_inconclusive(other.inconclusive, &other.inconclusive_seeds);
        for (signature, group) in other.findings {
            self.add_group(&signature, group);
        }
        for (name, count) in other.counts {
            self.add_count(name, count);
        }
    }

    /// The violations. In a sweep, a seed has several if it goes on after a failed assertion.
    pub fn violations(&self) -> u64 {
        self.findings.values().map(|group| group.seeds).sum()
    }

    /// Whether some runs did not fail, although no operation was ever answered.
    /// A tally does not know whether any was invoked.
    pub fn is_silent(&self) -> bool {
        self.ok + self.inconclusive > 0
            && self.counts.get("operation-answered").is_none_or(|count| count.total == 0)
    }

    /// The situations that were reached less often than required.
    pub fn missed<'a>(&self, asked: &'a [Sometimes]) -> Vec<&'a Sometimes> {
        let reached = |some: &&Sometimes| {
            let runs = self.counts.get(some.situation.as_str()).map_or(0, |count| count.runs);
            runs > 0 && runs as f64 >= some.share * self.runs as f64
        };
        asked.iter().filter(|some| !reached(some)).collect()
    }

    fn add_digest(&mut self, digest: Option<Digest>) {
        let sum = |digest: Option<Digest>| digest.map_or(0, |digest| digest.0);
        if digest.is_some() {
            self.digest = Some(Digest(sum(self.digest).wrapping_add(sum(digest))));
        }
    }

    pub(super) fn add_inconclusive(&mut self, runs: u64, seeds: &[Seed]) {
        self.inconclusive += runs;
        self.inconclusive_seeds.extend(seeds);
        self.inconclusive_seeds.sort();
        self.inconclusive_seeds.truncate(Self::KEPT_SEEDS);
    }

    fn add_group(&mut self, signature: &str, group: Group) {
        match self.findings.get_mut(signature) {
            None => {
                self.findings.insert(signature.to_owned(), group);
            }
            Some(known) => {
                known.seeds += group.seeds;
                if group.first < known.first {
                    known.first = group.first;
                    known.message = group.message;
                }
            }
        }
    }

    fn add_count(&mut self, name: &'static str, count: Count) {
        let sum = self.counts.entry(name).or_default();
        sum.runs += count.runs;
        sum.total += count.total;
    }
}
