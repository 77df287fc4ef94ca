//! The outages of a comparison's variants: in all, after each fault, and over time.

use std::time::Duration;

use contract::Time;
use serde::Serialize;

use super::facts::{RunFacts, Strike};
use super::variants::index;
use super::wording::grouped;
use super::{Estimate, Variants};

/// The cost of one occurrence of a listed fault, in milliseconds.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct FaultCost {
    /// The fault's name in the scenario.
    pub fault: String,
    /// The sum of the outages until the next fault.
    pub outage_ms: Estimate,
    /// The time until operations take their usual time again, or until the next fault.
    pub recovery_ms: Estimate,
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

fn fault_costs(runs: &[RunFacts]) -> Vec<FaultCost> {
    let cost = |fault: &String| {
        // Strikes of one run are not independent, so each run gives one value.
        let estimate = |of: fn(&RunFacts, &Strike) -> Duration| {
            Estimate::of(runs.iter().map(|run| {
                let strikes = run.strikes.iter().filter(|strike| strike.fault == *fault);
                Estimate::of(strikes.map(|strike| millis(of(run, strike)))).mean
            }))
        };
        FaultCost {
            fault: fault.clone(),
            outage_ms: estimate(RunFacts::outage_after),
            recovery_ms: estimate(RunFacts::recovery_from),
        }
    };
    let strikes = runs.iter().flat_map(|run| &run.strikes);
    grouped(strikes.map(|strike| (&strike.fault, ()))).into_iter().map(|(fault, _)| cost(fault)).collect()
}

impl Variants {
    /// Adds the facts of each run, and measures the outages of all variants with one threshold for each seed. With its own
    /// higher threshold, a slower variant would have fewer outages.
    ///
    /// # Panics
    /// If there is not one for each outcome.
    #[must_use]
    pub fn with_facts(mut self, mut facts: Vec<Vec<RunFacts>>) -> Self {
        assert!(
            facts.iter().map(Vec::len).eq(self.outcomes.iter().map(Vec::len)),
            "each outcome needs facts"
        );
        let ranked = self.ranked();
        for seed in 0..facts[0].len() {
            let highest = ranked.iter().map(|variant| facts[*variant][seed].outage_threshold).max();
            for variant in &ranked {
                let run = &mut facts[*variant][seed];
                run.outage_threshold = highest.unwrap_or_default();
                let lengths = Vec::from_iter(run.outages(run.window).map(|(start, end)| end.since(start)));
                let figures = &mut self.outcomes[*variant][seed].figures;
                figures[index("total outage")] = millis(lengths.iter().sum());
                figures[index("longest outage")] = millis(lengths.into_iter().max().unwrap_or_default());
            }
        }
        self.facts = facts;
        self
    }

    /// The cost of each listed fault that struck after the warm-up, in the order of their first strikes.
    pub fn fault_costs(&self, variant: usize) -> Vec<FaultCost> {
        fault_costs(&self.facts[variant])
    }

    /// Like [`Self::fault_costs`], in the variant's run of this index alone.
    pub fn fault_costs_of_run(&self, variant: usize, run: usize) -> Vec<FaultCost> {
        fault_costs(&self.facts[variant][run..=run])
    }

    /// The percentage of a variant's runs that have no outage at a time of the load. NaN if none is measured then.
    pub fn availability(&self, variant: usize, at: Time) -> f64 {
        let measured = self.facts[variant].iter().filter(|run| (run.window.0..run.window.1).contains(&at));
        let is_down = |run: &RunFacts| run.outages(run.window).any(|(start, end)| (start..end).contains(&at));
        Estimate::of(measured.map(|run| if is_down(run) { 0.0 } else { 100.0 })).mean
    }
}
