//! When a client's operations arrive: a Poisson process that follows the plan's branches.

use std::time::Duration;

use contract::{ClientId, Seed, Time};
use rand_chacha::ChaCha8Rng;
use sim::rng::{Keys, Purpose};

use crate::plan::{Branch, Plan};
use crate::session::gap;

pub(crate) struct Arrivals {
    me: ClientId,
    draws: ChaCha8Rng,
    /// In seconds, at the full rate.
    mean_gap: f64,
    pace: f64,
    latest: Time,
    /// The branches to come, the next one last.
    ahead: Vec<Branch>,
}

fn draws(seed: Seed, me: ClientId) -> ChaCha8Rng {
    Keys::new(seed).stream(Purpose::new("arrivals"), u64::from(me.0))
}

impl Arrivals {
    pub(crate) fn new(plan: &Plan, me: ClientId) -> Self {
        let workload = me.slot() % plan.workloads.len();
        let mean_gap = plan.clients_of(workload) as f64 / plan.workloads[workload].rate;
        let (mut ahead, quiet): (Vec<_>, Vec<_>) = plan.branches().partition(|it| it.at < plan.quiet_from);
        // Liveness is judged at the full rate.
        let slowed = ahead.last().filter(|last| last.pace < 1.0);
        ahead.extend(slowed.map(|last| Branch { at: plan.quiet_from, seed: Seed(!last.seed.0), pace: 1.0 }));
        ahead.extend(quiet.into_iter().map(|branch| Branch { pace: 1.0, ..branch }));
        ahead.reverse();
        Self { me, draws: draws(plan.seed, me), mean_gap, pace: 1.0, latest: Time::ZERO, ahead }
    }

    /// The time from the previous arrival to the next.
    pub(crate) fn gap(&mut self) -> Duration {
        let mut from = self.latest;
        loop {
            let at = from + gap(self.mean_gap / self.pace, &mut self.draws);
            // The process has no memory, so a wait that crosses a branch can start again there.
            let Some(branch) = self.ahead.pop_if(|branch| branch.at < at) else {
                return at.since(std::mem::replace(&mut self.latest, at));
            };
            (from, self.pace, self.draws) = (from.max(branch.at), branch.pace, draws(branch.seed, self.me));
        }
    }
}

impl Plan {
    /// The arrivals of all clients after a moment, numbered as in [`Plan::only`].
    pub fn arrivals_after(&self, from: Time) -> Vec<(ClientId, u64)> {
        let of_client = |me| {
            let mut arrivals = Arrivals::new(self, me);
            let times = std::iter::successors(Some(Time::ZERO), move |at| Some(*at + arrivals.gap())).skip(1);
            let later = times.take_while(|at| *at < self.until).zip(0..).filter(move |(at, _)| *at > from);
            later.map(move |(_, number)| (me, number))
        };
        (1..=self.world.clients).map(ClientId).flat_map(of_client).collect()
    }
}
