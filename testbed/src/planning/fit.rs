//! Fits a swarm to Linux programs, whose timeouts and speed are unknown.
//!
//! A plain swarm is a storm of short faults. Most failure detectors and retry budgets outlast those, and a slow system
//! answers nothing between them. So half of the seeds keep only a part of the storm, and many get long outages.

use std::ops::Range;
use std::time::Duration;

use contract::{Seed, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::schedule::{FaultPlanner, thinned, usual};
use crate::plan::{Action, Draw, Drawable, Kind, PlannedFault, Target, Targets, Trigger, swarm_name};
use crate::scenario::fault::{SwarmFit, SwarmSpec};
use crate::spec::ScheduleEntry;

/// A seed keeps at least about this many of its storm's faults.
const FAULTS_MIN: f64 = 2.0;
/// The share of seeds that keep the whole storm. It finds shallow bugs soonest.
const STORMS: f64 = 0.5;
/// Every run with this much time for faults has outages. Fewer of the shorter runs do, because they displace the storm.
const OUTAGE_ROOM: Duration = Duration::from_secs(20);
/// The share of seeds whose storm waits for the first outage. A slow system can then get going.
const CALM_STARTS: f64 = 0.75;
/// The kinds of a long outage. Failure detectors are made for silence, whereas a dead process refuses connections.
const OUTAGES: [Kind; 8] = {
    use Kind::{Crash, Kill, Partition, Pause};
    [Partition, Partition, Partition, Partition, Partition, Pause, Kill, Crash]
};
/// The share of long partitions that cut every link, unless the leader is known. Those reach it, or any dependency.
const BLACKOUTS: f64 = 2.0 / 3.0;
/// A long outage lasts at least this long. The storm has the shorter ones.
const OUTAGE_MIN: Duration = Duration::from_secs(3);
/// The outages take their draws from this position on, far beyond those of the storm.
const OUTAGE_DRAWS: u64 = 1 << 32;
/// The shortest of the long runs.
const LONG_RUN: Duration = Duration::from_secs(30);

/// The least length of a seed's run. One seed in eight is long. Each doubling is half as frequent, and so costs as much.
pub(crate) fn least_time(swarm: &SwarmSpec, seed: Seed) -> Duration {
    match seed.0.trailing_ones().checked_sub(3) {
        Some(doublings @ 0..=3) if swarm.fit == SwarmFit::Runs => LONG_RUN * (1 << doublings),
        _ => Duration::ZERO,
    }
}

/// The length of the longest fault that a swarm may draw before a time.
pub(crate) fn longest(swarm: &SwarmSpec, quiet_from: Time) -> Duration {
    let fitted = if swarm.fit == SwarmFit::None { Duration::ZERO } else { quiet_from.since(Time::ZERO) / 2 };
    fitted.max(swarm.lasts.max())
}

/// A duration between two bounds. Each doubling is about equally likely.
pub(crate) fn spread(min: Duration, max: Duration, rng: &mut ChaCha8Rng) -> Duration {
    let doublings = (max.as_nanos() / min.as_nanos().max(1)).clamp(2, 1 << 16).ilog2();
    let most = max / (1 << rng.random_range(0..doublings));
    Duration::between(if most / 4 < min { min } else { most / 2 }, most, rng)
}

impl FaultPlanner<'_> {
    /// Reshapes a seed's storm.
    pub(super) fn fit(&self, swarm: &SwarmSpec, at_once: u32, storm: &mut Vec<ScheduleEntry>) {
        let rng = &mut self.choices.stream("swarm.fit", 0);
        let is_whole = rng.random_bool(STORMS);
        let halvings = ((storm.len() as f64 / FAULTS_MIN).max(2.0) as u64).ilog2();
        let share = if is_whole { 1.0 } else { 1.0 / f64::from(1 << rng.random_range(1..=halvings)) };
        let outages = self.outages(swarm, rng);
        let start = match outages.first() {
            Some((_, span)) if rng.random_bool(CALM_STARTS) => span.end,
            _ => Time::ZERO,
        };
        // A fault that is due at once may be the only one that a brief command meets.
        storm.retain(|entry| {
            entry.time().is_none_or(|at| at >= start && (at == Time::ZERO || rng.random_bool(share)))
        });
        for (outage, span) in outages {
            let calm = span.end..span.end + span.end.since(span.start);
            storm.retain(|entry| is_whole || entry.time().is_none_or(|at| !calm.contains(&at)));
            make_room(storm, &span, at_once);
            storm.push(outage.into());
        }
    }

    fn outages(&self, swarm: &SwarmSpec, rng: &mut ChaCha8Rng) -> Vec<(PlannedFault, Range<Time>)> {
        let mut kinds = OUTAGES.to_vec();
        kinds.retain(|kind| swarm.kinds.contains(kind) && !self.candidates(*kind).is_empty());
        let longest = longest(swarm, self.quiet_from);
        let mut outages = Vec::new();
        let has_room =
            Duration::between(Duration::ZERO, OUTAGE_ROOM, rng) <= self.quiet_from.since(Time::ZERO);
        // Only another node could lose patience.
        if self.nodes == 1 || longest < OUTAGE_MIN || !has_room {
            return outages;
        }
        let mut at = Time::ZERO + Duration::between(Duration::ZERO, longest / 2, rng);
        for number in 1.. {
            // The load goes on after the last outage, for at least a quarter of its length.
            let lasts = spread(OUTAGE_MIN.max(longest / 8), longest, rng).max(OUTAGE_MIN);
            let lasts = lasts.min(self.quiet_from.since(at) * 4 / 5);
            if lasts < OUTAGE_MIN {
                break;
            }
            let Some(&kind) = kinds.choose(rng) else { break };
            let action = Action { aim: self.aim(kind, rng), ..usual(kind, &Draw::Fixed(lasts), false, rng) };
            let name = swarm_name(kind);
            let outage =
                self.timed(&name, &action, format!("{name}#long{number}"), at, OUTAGE_DRAWS + number);
            outages.extend(outage.map(|outage| (outage, at..at + lasts)));
            at = at + 2 * lasts;
        }
        outages
    }

    fn aim(&self, kind: Kind, rng: &mut ChaCha8Rng) -> Targets {
        let one = if self.knows_leader() && rng.random() { Target::Leader } else { Target::Random };
        match kind {
            Kind::Partition if !self.knows_leader() && rng.random_bool(BLACKOUTS) => Targets::Groups(
                self.candidates(kind).into_iter().map(|node| vec![Target::Node(node)]).collect(),
            ),
            Kind::Partition => Targets::Groups(vec![vec![one], vec![Target::Rest]]),
            _ => Targets::Nodes(vec![one]),
        }
    }
}

/// Drops the faults that would exceed `at_once` during an outage.
fn make_room(storm: &mut Vec<ScheduleEntry>, outage: &Range<Time>, at_once: u32) {
    let overlaps = |entry: &mut ScheduleEntry| match entry {
        ScheduleEntry::Fault(PlannedFault { trigger: Trigger::At(at), action, .. }) => {
            action.lasts.as_ref().is_some_and(|lasts| *at < outage.end && *at + lasts.max() > outage.start)
        }
        _ => false,
    };
    let during = Vec::from_iter(storm.extract_if(.., overlaps).filter_map(|entry| entry.fault().cloned()));
    storm.extend(thinned(during, vec![outage.end], at_once).into_iter().map(ScheduleEntry::from));
}
