//! The trials that hold a thread at one live place after another, and then kill its node.
//!
//! Such a kill finds a node in a state that lasts only microseconds otherwise. An example is an index that one thread has
//! advanced and another saves, before the entry is applied (etcd's issue 13766). Some kills come just after the thread's release, when a client has its answer.

use std::collections::BTreeSet;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;
use sim::code::CodePlace;

use crate::plan::{Kind, Measure, is_of_swarm, swarm_name};
use crate::planning::CORES_FOR_STALLS;
use crate::planning::fit::spread;
use crate::planning::node_fault::NodeFault;
use crate::scenario::fault::SwarmSpec;
use crate::spec::{Exposure, RunSpec, StallPlaces};

/// A trial tries this many places, one after another.
const PLACES_PER_TRIAL: u32 = 4;
/// A trial may go through its places several times, if each hold and its recovery still get this long.
const PERIOD_MIN: Duration = Duration::from_millis(500);
/// A slow system needs its whole period to recover, so some trials make only one pass.
const PASSES: [u32; 3] = [1, 4, 4];
/// The share of the holds that end before their kill.
const RELEASES: f64 = 0.6;
/// The time from such an end until the kill. The next periodic save would heal the damage.
const KILL_DELAYS: (Duration, Duration) = (Duration::from_millis(4), Duration::from_millis(128));
const DOWNTIME: Duration = Duration::from_millis(100);

/// The lock operations that trials have reached, in the order of their turns.
#[derive(Default)]
pub(super) struct LivePlaces {
    queue: Vec<CodePlace>,
    known: BTreeSet<CodePlace>,
    /// The index of the place with which the current round begins.
    turn: usize,
}

/// Whether a swarm allows both a stall and a kill.
pub(super) fn are_allowed(swarm: &SwarmSpec) -> bool {
    let is_allowed = swarm.kinds.contains(&Kind::StallKill) || has_stalls_and_kills(swarm);
    is_allowed && swarm.on.max().0 > 0.0
}

fn has_stalls_and_kills(swarm: &SwarmSpec) -> bool {
    swarm.kinds.contains(&Kind::ThreadStall) && swarm.kinds.contains(&Kind::Kill)
}

impl LivePlaces {
    /// Ends a round that had this many such trials, and has reached these places.
    pub(super) fn learn(&mut self, trials: usize, reached: impl IntoIterator<Item = CodePlace>) {
        self.turn = self.index(trials, 0).unwrap_or(0);
        self.queue.extend(reached.into_iter().filter(|place| self.known.insert(place.clone())));
    }

    fn index(&self, trial: usize, part: u32) -> Option<usize> {
        (self.turn + trial * PLACES_PER_TRIAL as usize + (part % PLACES_PER_TRIAL) as usize)
            .checked_rem(self.queue.len())
    }

    /// Replaces a spec's swarm. `turn` counts such trials in the round.
    pub(super) fn trial(
        &self,
        mut spec: RunSpec,
        swarm: &SwarmSpec,
        turn: usize,
        may_stall: impl Fn(&NodeId) -> bool,
        rng: &mut ChaCha8Rng,
    ) -> RunSpec {
        spec.schedule.retain(|entry| !entry.fault().is_some_and(is_of_swarm));
        spec.settings.guest_cores.get_or_insert(CORES_FOR_STALLS);
        let mut nodes = Exposure::of(&spec).candidates(&swarm_name(Kind::StallKill), Kind::StallKill);
        nodes.retain(may_stall);
        let whole = spec.quiet_from.since(Time::ZERO);
        let room = whole.div_duration_f64(PERIOD_MIN * PLACES_PER_TRIAL) as u32;
        let passes = *PASSES.choose(rng).expect("the list of passes is not empty");
        let parts = PLACES_PER_TRIAL * passes.min(room).max(1);
        let period = whole / (parts + 1);
        for part in 0..parts {
            let Some(&node) = nodes.choose(rng) else { break };
            // Until a place is known, the fault looks for one itself, and so reveals others.
            let places = self.index(turn, part).map(|index| StallPlaces::Held(self.queue[index].clone()));
            let hold =
                Duration::from_secs_f64(Kind::StallKill.usual()[&Measure::By].draw(rng)).min(period / 2);
            let start = Time::ZERO + period * (part + 1);
            let downtime = DOWNTIME.min(period / 4);
            let number = part as usize + 1;
            if places.is_some() && has_stalls_and_kills(swarm) && rng.random_bool(RELEASES) {
                let delay = spread(KILL_DELAYS.0, KILL_DELAYS.1, rng).min(period / 4);
                let stall = NodeFault::new(Kind::ThreadStall, node, start, hold);
                NodeFault { places, ..stall }.add_to(&mut spec, "place", number);
                NodeFault::new(Kind::Kill, node, start + hold + delay, downtime)
                    .add_to(&mut spec, "kill", number);
            } else {
                let kill = NodeFault::new(Kind::StallKill, node, start, downtime);
                NodeFault { places, by: Some(hold), ..kill }.add_to(&mut spec, "place", number);
            }
        }
        spec.renumber_schedule();
        spec
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_place_gets_its_turn_before_any_gets_a_second() {
        let places =
            |addresses: std::ops::Range<u64>| addresses.map(|address| CodePlace::new("server", address));
        let round = |live: &LivePlaces| {
            let turns = (0..2)
                .flat_map(|trial| (0..PLACES_PER_TRIAL).filter_map(move |part| live.index(trial, part)));
            Vec::from_iter(turns.map(|index| live.queue[index].address))
        };
        let mut live = LivePlaces::default();
        assert_eq!(round(&live), [0; 0]);
        live.learn(2, places(0..10));
        assert_eq!(round(&live), [0, 1, 2, 3, 4, 5, 6, 7]);
        live.learn(2, places(5..13));
        assert_eq!(round(&live), [8, 9, 10, 11, 12, 0, 1, 2]);
    }
}
