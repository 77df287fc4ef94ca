//! A trial that returns to a rare state, and goes on from there with another seed and a burst of faults.
//!
//! A burst needs a swarm. Without one, a branch draws only the scenario's listed faults again.

use std::time::Duration;

use contract::{Seed, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use run::RunSpec;
use run::coverage::Visit;

use super::Hunt;
use super::burst::{self, FaultBurstPlanner};
use super::corpus::ParentRun;
use super::draw::TrialRun;
use crate::plan::{Branch, Draw, nano};
use crate::planning::branch::{due, graft, past};
use crate::planning::fit::spread;
use crate::scenario::ScenarioError;

/// How many operations arrive in a branch before its faults end, unless the scenario has fewer.
const OPERATIONS: [f64; 10] = [6.0, 6.0, 8.0, 8.0, 12.0, 12.0, 20.0, 20.0, 50.0, 200.0];
/// How long a healed cluster runs at least. Damage often shows only when nodes meet again.
pub(super) const HEALING: Duration = Duration::from_millis(100);
/// The share of branches that start afresh, with new tactics in a new world.
const AFRESH: f64 = 0.15;
const AFRESH_IF_LONG: f64 = 0.6;
/// The share of the others that take their tactics to a new world.
const ELSEWHERE: f64 = 0.15;
/// The share of short branches that have one long partition in place of a burst.
const SIEGES: f64 = 0.05;
/// The share of long branches in which a node restarts on a troubled disk, in place of a burst.
const RELAPSES: f64 = 0.3;
/// The share of the other long branches in which nodes also go down as their engines flush.
const INTERRUPTED_FLUSHES: f64 = 0.5;

impl Hunt<'_> {
    /// `fresh` is the parent of a branch that starts in a new world.
    pub(super) fn draw_branch(
        &self,
        fresh: &ParentRun,
        is_long: bool,
        rng: &mut ChaCha8Rng,
    ) -> Result<TrialRun, ScenarioError> {
        // The corpus favours cheap runs, and so small clusters and few writes. A long branch needs other worlds too.
        let afresh = if is_long { AFRESH_IF_LONG } else { AFRESH };
        let picked = self.corpus.pick(rng).filter(|_| !rng.random_bool(afresh));
        let tactics = burst::tactics(picked.map_or(&[], |(trunk, _)| &trunk.tactics), rng);
        let (trunk, visit) = match picked {
            Some((trunk, visit)) if !rng.random_bool(ELSEWHERE) => (trunk, Some(visit)),
            // Start from a new seed, which draws a new cluster configuration. The new run still uses the fault patterns
            // in `tactics`.
            _ => (fresh, None),
        };
        let spec = self.branch((trunk, visit), is_long, &tactics, rng)?;
        Ok(TrialRun { origin: visit.map(|visit| visit.state), tactics, ..spec.into() })
    }

    fn branch(
        &self,
        (trunk, visit): (&ParentRun, Option<&Visit>),
        is_long: bool,
        tactics: &[u32],
        rng: &mut ChaCha8Rng,
    ) -> Result<RunSpec, ScenarioError> {
        let mut spec = self.scenario.spec(trunk.seed, self.bug)?;
        // `visit.at` is when the parent run reached the chosen state. Randomly add 1 ns, so that the branch point falls
        // either before or after any fault that fires at that instant.
        let at = visit.map_or(Time::ZERO, |visit| Time(visit.at.0 + rng.random_range(0..2)));
        let whole = spec.quiet_from.since(Time::ZERO);
        let tail = spec.until.since(spec.quiet_from);
        let swarm = self.scenario.swarm.as_ref();
        let siege = swarm.filter(|_| !is_long && rng.random_bool(SIEGES));
        let is_relapse = swarm.is_some() && is_long && rng.random_bool(RELAPSES);
        // Choose how long to inject faults. A run from a new seed needs a long time to reach a rare state. A run that
        // branches at a rare state is already there, so a short time is enough.
        let length = match (siege, visit) {
            (Some(swarm), _) => swarm.lasts.max(),
            (None, _) if is_long => spread(whole / 4, whole, rng),
            (None, Some(_)) => spread(whole / 16, whole / 3, rng),
            (None, None) => spread(whole / 8, whole, rng),
        };
        spec.quiet_from = spec.quiet_from.min(at + length);
        spec.until = spec.until.min(spec.quiet_from + tail.max(3 * HEALING));
        // The scenario's expectations assume a full-length run. This run is shorter, so do not check them.
        spec.expectations.clear();
        let mut past = past(&trunk.strikes, at);
        let mut branch = Branch { at, seed: Seed(rng.random::<u32>().into()), pace: 1.0 };
        let mut future = self.scenario.future(&spec, &past, branch, None);
        if let Some(swarm) = swarm {
            let burst =
                FaultBurstPlanner { swarm, spec: &spec, at, node: visit.and_then(|visit| visit.node) };
            let mut faults = match siege {
                Some(_) => burst.siege(&mut past, rng),
                None if is_relapse => burst.relapse(&mut past, rng),
                None => burst.draw(tactics, &mut past, rng),
            };
            if is_long && !is_relapse && rng.random_bool(INTERRUPTED_FLUSHES) {
                faults.extend(burst.interrupted_flushes(rng));
            }
            future.extend(faults.into_iter().map(Into::into));
        }
        // A lower rate of requests makes a short branch cheap.
        if !is_long {
            let rate: f64 = spec.workloads.iter().map(|workload| workload.rate).sum();
            let operations = OPERATIONS.choose(rng).expect("OPERATIONS is not empty");
            branch.pace =
                nano((operations / (rate * spec.quiet_from.since(at).as_secs_f64())).clamp(1e-6, 1.0));
        }
        // No fault may be active after `quiet_from`. The fault injector ends its own faults at that time. It does not
        // end the faults that a user's program injects by calling `chance`, so cap their durations here.
        let quiet_from = spec.quiet_from;
        for point in spec.faults_mut() {
            let left = quiet_from.since(due(point));
            point.action.lasts = point.action.lasts.as_ref().map(|lasts| Draw::Fixed(lasts.max().min(left)));
        }
        Ok(graft(spec, past, branch, future))
    }
}
