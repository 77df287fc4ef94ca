//! When a client's operations arrive: a Poisson process that follows the run's branches, or else in fixed rounds.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{ClientId, Seed, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use crate::spec::plan::Branch;
use crate::spec::{RunSpec, SqlSpec};

/// The arrival times of one client's operations.
pub struct Arrivals {
    me: ClientId,
    draws: ChaCha8Rng,
    /// In seconds, at the full rate.
    mean_gap: f64,
    pace: f64,
    /// Whether each gap is the mean, so that all clients of the workload act in step.
    has_rounds: bool,
    latest: Time,
    /// The preloading writes still to come. They all arrive at the start.
    preloads: u64,
    /// The end of the preload, after which the other operations begin.
    start: Time,
    /// The branches to come, the next one last.
    branches_left: Vec<Branch>,
}

fn draws(seed: Seed, me: ClientId) -> ChaCha8Rng {
    Keys::new(seed).stream(Purpose::new("arrivals"), u64::from(me.0))
}

/// The mean time between the arrivals at one client of a workload, in seconds.
pub(crate) fn mean_gap(spec: &RunSpec, workload: usize) -> f64 {
    spec.clients_of(workload) as f64 / spec.workloads[workload].rate
}

impl Arrivals {
    /// The arrivals of a client, at its share of its workload's rate.
    pub fn new(spec: &RunSpec, me: ClientId) -> Self {
        let workload = spec.workload_of(me);
        let (mut branches_left, quiet): (Vec<_>, Vec<_>) =
            spec.branches().partition(|it| it.at < spec.quiet_from);
        // The liveness check starts when the faults end, and needs the full request rate. If an earlier branch lowered
        // the rate, add a branch that restores it at that time.
        let slowed = branches_left.last().filter(|last| last.pace < 1.0);
        branches_left.extend(slowed.map(|last| Branch {
            at: spec.quiet_from,
            seed: Seed(!last.seed.0),
            pace: 1.0,
        }));
        branches_left.extend(quiet.into_iter().map(|branch| Branch { pace: 1.0, ..branch }));
        branches_left.reverse();
        Self {
            me,
            draws: draws(spec.seed, me),
            mean_gap: mean_gap(spec, workload),
            has_rounds: spec.workloads[workload].kind == SqlSpec::HERMITAGE,
            pace: 1.0,
            latest: spec.load_start,
            preloads: spec.preloads_of(me),
            start: spec.load_start + spec.preload(),
            branches_left,
        }
    }

    /// The time of each arrival.
    pub fn times(mut self) -> impl Iterator<Item = Time> {
        std::iter::repeat_with(move || {
            self.next_gap();
            self.latest
        })
    }

    /// The time from the previous arrival to the next.
    pub fn next_gap(&mut self) -> Duration {
        if self.preloads > 0 {
            self.preloads -= 1;
            return Duration::ZERO;
        }
        if self.has_rounds {
            let gap = Duration::from_secs_f64(self.mean_gap);
            self.latest = self.latest + gap;
            return gap;
        }
        let mut from = self.latest.max(self.start);
        loop {
            let at = from + exponential_delay(self.mean_gap / self.pace, &mut self.draws);
            // A `Branch` changes the seed and the rate at a given time. If a branch comes before the arrival just
            // drawn, draw the arrival again, starting at the branch. This adds no bias: Poisson arrivals are
            // memoryless.
            let Some(branch) = self.branches_left.pop_if(|branch| branch.at < at) else {
                return at.since(std::mem::replace(&mut self.latest, at));
            };
            (from, self.pace, self.draws) = (from.max(branch.at), branch.pace, draws(branch.seed, self.me));
        }
    }
}

impl RunSpec {
    /// The arrivals of all clients after a moment, numbered as in [`RunSpec::only`].
    pub fn arrivals_after(&self, from: Time) -> Vec<(ClientId, u64)> {
        let later_arrivals = |me| {
            let times = Arrivals::new(self, me).times();
            let later = times.take_while(|at| *at < self.until).zip(0..).filter(move |(at, _)| *at > from);
            later.map(move |(_, number)| (me, number))
        };
        (1..=self.world.clients).map(ClientId).flat_map(later_arrivals).collect()
    }

    /// How many operations of the run arrive from one moment up to another.
    pub(crate) fn arrivals_between(&self, from: Time, until: Time) -> u64 {
        self.arrival_times(from, until).count() as u64
    }

    /// The times of those arrivals, client by client.
    pub(crate) fn arrival_times(&self, from: Time, until: Time) -> impl Iterator<Item = Time> {
        let of_client = move |me| {
            let only = self.only.as_ref().map(|only| arrivals_of_client(only, me));
            let first = if self.starts_loaded() { self.preloads_of(me) } else { 0 };
            let is_invoked = move |number: &u64| {
                *number >= first && only.as_ref().is_none_or(|only| only.contains(number))
            };
            let earlier = Arrivals::new(self, me).times().take_while(move |at| *at < until);
            earlier.zip(0..).filter(move |(at, number)| *at >= from && is_invoked(number)).map(|(at, _)| at)
        };
        (1..=self.world.clients).map(ClientId).flat_map(of_client)
    }
}

/// Selects one client's arrivals.
pub fn arrivals_of_client(only: &[(ClientId, u64)], me: ClientId) -> BTreeSet<u64> {
    only.iter().filter(|(client, _)| *client == me).map(|(_, arrival)| *arrival).collect()
}

/// Draws an exponentially distributed delay with a mean of `mean` seconds.
pub fn exponential_delay(mean: f64, draws: &mut ChaCha8Rng) -> Duration {
    let uniform: f64 = draws.random();
    Duration::from_secs_f64(-libm::log(1.0 - uniform) * mean)
}
