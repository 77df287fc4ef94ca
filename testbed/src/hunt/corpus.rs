//! The states that a hunt has reached, each with the cheapest known way to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use contract::Seed;
use rand::Rng;
use run::coverage::{Nearness, Visit};
use serde::{Deserialize, Serialize};

use crate::planning::branch::FiredScheduleEntry;

/// A state that this many trials have reached or left is common. Only a hazard is counted further.
const COMMON: u32 = 64;
/// After so many trials from one trunk, any other run to the same state replaces it. It may be a dead end.
const TRIED: u32 = 8;
/// The maximum number of states, which bounds memory. Hazards are still added beyond it.
const STATES_MAX: usize = 1 << 16;
/// The events of a typical trial after its branch.
const FUTURE: u64 = 2000;

/// The share of branches that start at a hazard. Among thousands of other states, the few hazards would get none.
const HAZARDS: f64 = 0.85;
/// How many other hazards an alarming one outweighs.
const ALARMING: f64 = 16.0;

/// A run from which others branch.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ParentRun {
    pub(super) seed: Seed,
    /// Its faults and branches, as they struck.
    pub(super) strikes: Vec<FiredScheduleEntry>,
    /// The tactics of its last burst.
    pub(super) tactics: Vec<u32>,
}

struct CorpusEntry {
    trunk: Arc<ParentRun>,
    visit: Visit,
    trials: u32,
    /// The trials that have branched from this trunk.
    tried: u32,
}

/// Pairs of a cumulative weight and a state, for weighted sampling.
type CumulativeWeights = Vec<(f64, u64)>;

#[derive(Default)]
pub(super) struct StateCorpus {
    states: BTreeMap<u64, CorpusEntry>,
    hazards: CumulativeWeights,
    others: CumulativeWeights,
}

impl StateCorpus {
    pub(super) fn len(&self) -> usize {
        self.states.len()
    }

    pub(super) fn is_rare(&self, state: u64) -> bool {
        self.states
            .get(&state)
            .is_none_or(|known| known.visit.nearness != Nearness::Unknown || known.trials < COMMON)
    }

    /// Whether a visit is the first to its state, or better than the known one.
    pub(super) fn gains(&self, visit: &Visit) -> bool {
        self.states
            .get(&visit.state)
            .map_or(self.len() < STATES_MAX || visit.nearness != Nearness::Unknown, |known| {
                visit.events < known.visit.events || known.tried >= TRIED
            })
    }

    pub(super) fn add(&mut self, trunk: ParentRun, visits: &[Visit]) {
        let trunk = Arc::new(trunk);
        for visit in visits {
            if self.gains(visit) {
                let trials = self.states.get(&visit.state).map_or(0, |known| known.trials);
                self.states.insert(
                    visit.state,
                    CorpusEntry { trunk: Arc::clone(&trunk), visit: *visit, trials, tried: 0 },
                );
            }
        }
    }

    /// A trial has branched from this state.
    pub(super) fn tried(&mut self, state: u64) {
        self.states.entry(state).and_modify(|known| known.tried += 1);
        self.count(&[state]);
    }

    pub(super) fn count(&mut self, states: &[u64]) {
        for state in states {
            self.states.entry(*state).and_modify(|known| known.trials = known.trials.saturating_add(1));
        }
    }

    /// A state gets a share of the processor time that is inverse to the number of its trials, and to the cost of one.
    pub(super) fn weigh(&mut self) {
        (self.hazards, self.others) = Default::default();
        for CorpusEntry { visit, trials, .. } in self.states.values() {
            let (weights, worth) = match visit.nearness {
                Nearness::Unknown => (&mut self.others, 1.0),
                Nearness::Hazardous => (&mut self.hazards, 1.0),
                Nearness::Alarming => (&mut self.hazards, ALARMING),
            };
            let cost = (visit.events + FUTURE) as f64;
            let weight = worth / (f64::from(*trials).max(1.0) * cost * cost);
            weights.push((weights.last().map_or(0.0, |(sum, _)| *sum) + weight, visit.state));
        }
    }

    pub(super) fn pick(&self, rng: &mut impl Rng) -> Option<(&ParentRun, &Visit)> {
        let is_hazard = rng.random_bool(HAZARDS) && !self.hazards.is_empty();
        let weights = if is_hazard { &self.hazards } else { &self.others };
        let drawn = rng.random::<f64>() * weights.last()?.0;
        let state = &self.states[&weights[weights.partition_point(|(sum, _)| *sum < drawn)].1];
        Some((&state.trunk, &state.visit))
    }
}
