//! The inputs of a [`Tour`] as plain data, so that the branch of a snapshot can make the same tour.

use contract::{NodeId, Time};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use run::RunSpec;
use serde::{Deserialize, Serialize};

use super::blow::BlowPlanner;
use super::itinerary::Itinerary;
use super::tour::Tour;
use crate::plan::{is_of_swarm, origin};
use crate::scenario::fault::SwarmSpec;
use crate::spec::ScheduleEntry;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct TourPlan {
    pub(super) swarm: SwarmSpec,
    /// The run of its seed, with the swarm's faults.
    pub(super) spec: RunSpec,
    pub(super) stateless: Vec<NodeId>,
    pub(super) itinerary: Itinerary,
    /// No fault begins before this time.
    pub(super) from: Time,
    pub(super) draws: StreamPosition,
}

impl TourPlan {
    pub(super) fn tour(&self) -> Tour {
        let mut planner = BlowPlanner::new(&self.swarm, self.spec.clone(), self.stateless.clone());
        // The commands are work of the system. Without them, no tour would meet a compaction or a change of members.
        for entry in self.spec.schedule.iter().filter(|entry| self.is_command_of_operator(entry)) {
            planner.add(entry.clone());
        }
        planner.spec.sort_schedule();
        Tour::new(planner, self.itinerary.clone(), self.from, self.draws.stream())
    }

    /// Whether the swarm runs a command of the operator with this entry, after the head start.
    fn is_command_of_operator(&self, entry: &ScheduleEntry) -> bool {
        let Some(fault) = entry.fault().filter(|fault| is_of_swarm(fault)) else { return false };
        let details = self.spec.fault_details.get(origin(&fault.name));
        details.is_some_and(|details| details.operator.is_some()) && entry.time() >= Some(self.from)
    }
}

/// The state of a random stream.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StreamPosition {
    key: [u8; 32],
    stream: u64,
    word: u64,
}

impl StreamPosition {
    pub(super) fn of(rng: &ChaCha8Rng) -> Self {
        let word = rng.get_word_pos().try_into().expect("a trial makes only a few draws before its tour");
        Self { key: rng.get_seed(), stream: rng.get_stream(), word }
    }

    fn stream(&self) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::from_seed(self.key);
        rng.set_stream(self.stream);
        rng.set_word_pos(self.word.into());
        rng
    }
}
