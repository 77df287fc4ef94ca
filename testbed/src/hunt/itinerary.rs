//! Deals the aims of a hunt to its tours. An *aim* is a step with one blow.
//!
//! A tour that may strike anywhere spends most of its time in recovery. Each restart also resets the program's timers and
//! buffers, so it never comes to a compaction, say. A tour with few aims waits for those. It also keeps one kind of fault
//! from healing the damage of another. This is swarm testing (Groce and others, ISSTA 2012).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::Rng;
use rand::seq::IndexedRandom;
use run::coverage::{NodeTask, Point};

use super::blow::Blow;
use super::sites::{Family, family_of};

/// The numbers of aims that a tour may have.
const SIZES: [usize; 4] = [1, 2, 3, 5];
/// A run has few chances for the rarer steps, so it gets this many times as many of those.
const RARE_FACTOR: usize = 4;
/// The share of tours whose aims all have one kind of fault.
const ONE_KIND: f64 = 0.5;
/// The share of tours whose steps all have one [`Rarity`].
const ONE_RARITY: f64 = 0.8;
/// A deal counts as this many strikes. So an aim that no tour has reached comes again, but does not hold up the others.
const DEAL: f64 = 0.25;
/// A run comes to a frequent point at least this often.
const FREQUENT: u64 = 30;
/// With a higher chance, the later steps of a burst would hardly be struck.
const CHANCE_MAX: f64 = 0.6;
/// This bounds the memory.
const FAILOVERS_MAX: usize = 256;

pub(super) type Aim = (Family, Blow);

/// The aims of one tour. A tour without any strikes everywhere.
#[derive(Clone, Default)]
pub(super) struct Itinerary {
    /// Each has the highest chance of a strike at one occurrence.
    aims: BTreeMap<Aim, f64>,
    /// Whether one of its steps has shown only after a fault.
    pub(super) needs_faults: bool,
    /// A time that the cluster has taken to replace its leader.
    pub(super) failover: Option<Duration>,
}

impl Itinerary {
    /// `None` if the tour leaves this aim alone.
    pub(super) fn chance_max(&self, aim: &Aim) -> Option<f64> {
        if self.aims.is_empty() { Some(CHANCE_MAX) } else { self.aims.get(aim).copied() }
    }
}

/// What a tour must do to meet a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rarity {
    Frequent,
    /// It must wait.
    Rare,
    /// It must add faults.
    AfterFaults,
}

#[derive(Default)]
struct AimRecord {
    /// See [`Blow::of`].
    promise: f64,
    /// The number of trials that have struck it, and a part for each deal.
    turns: f64,
    /// The most occurrences of one of its points in a run.
    count: u64,
    /// Whether a run comes to its step without any fault.
    is_usual: bool,
}

impl AimRecord {
    fn rarity(&self) -> Rarity {
        match self.is_usual {
            true if self.count >= FREQUENT => Rarity::Frequent,
            true => Rarity::Rare,
            false => Rarity::AfterFaults,
        }
    }

    /// Its share of the tours, relative to that of the other aims.
    fn weight(&self, task: NodeTask) -> f64 {
        let of_task = match task {
            NodeTask::Leading => 2.0,
            NodeTask::Work => 1.0,
            // Each start has many steps, and they hardly depend on the data.
            _ => 0.3,
        };
        self.promise * of_task
    }
}

#[derive(Default)]
pub(super) struct AimBook {
    records: BTreeMap<Aim, AimRecord>,
    failovers: Vec<Duration>,
}

impl AimBook {
    /// Takes a point that a run has come to `count` times.
    pub(super) fn learn(&mut self, point: &Point, blows: &[(Blow, f64)], count: u64, is_usual: bool) {
        for &(blow, promise) in blows {
            let record = self.records.entry((family_of(point), blow)).or_default();
            record.promise = record.promise.max(promise);
            record.count = record.count.max(count);
            record.is_usual |= is_usual;
        }
    }

    /// Takes the strikes of one trial.
    pub(super) fn note_struck(&mut self, strikes: &[(Point, Blow)]) {
        for aim in BTreeSet::from_iter(strikes.iter().map(|(point, blow)| (family_of(point), *blow))) {
            self.records.entry(aim).and_modify(|record| record.turns += 1.0);
        }
    }

    pub(super) fn note_failovers(&mut self, times: &[Duration]) {
        self.failovers.extend(times.iter().take(FAILOVERS_MAX.saturating_sub(self.failovers.len())));
    }

    /// The aims that lag most behind their shares.
    pub(super) fn deal(&mut self, rng: &mut impl Rng) -> Itinerary {
        let mut queue = Vec::new();
        for (aim @ ((_, task, _), _), record) in &mut self.records {
            let progress = (record.turns + rng.random::<f64>()) / record.weight(*task);
            queue.push((progress, aim, record));
        }
        queue.sort_by(|one, other| one.0.total_cmp(&other.0));
        let mut itinerary =
            Itinerary { failover: self.failovers.choose(rng).copied(), ..Itinerary::default() };
        let Some((_, (_, first_blow), first)) = queue.first() else { return itinerary };
        let kind = first_blow.kind();
        let rarity = first.rarity();
        if rng.random_bool(ONE_KIND) {
            queue.retain(|(_, (_, blow), _)| blow.kind() == kind);
        }
        if rng.random_bool(ONE_RARITY) {
            queue.retain(|(_, _, record)| record.rarity() == rarity);
        }
        let size = *SIZES.choose(rng).expect("the list of sizes is not empty");
        queue.truncate(if rarity == Rarity::Frequent { size } else { size * RARE_FACTOR });
        let rivals = (queue.len() as f64 / RARE_FACTOR as f64).max(1.0);
        for (_, aim, record) in queue {
            record.turns += DEAL;
            // The occurrences may come in one burst, whose middle must have its chance too.
            let chance = CHANCE_MAX.min(1.5 / (record.count as f64 * rivals).sqrt());
            itinerary.aims.insert(aim.clone(), chance);
            itinerary.needs_faults |= !record.is_usual;
        }
        itinerary
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;
    use serde_json::json;

    use super::*;

    fn write_of(file: &str) -> Point {
        let point =
            json!({ "service": "", "task": "Work", "step": { "File": ["write", file] }, "request": "" });
        serde_json::from_value(point).expect("the point should parse")
    }

    #[test]
    fn aims_that_were_never_struck_are_dealt_before_the_others() {
        let points = Vec::from_iter((0..40).map(|number| write_of(&format!("file-{number}"))));
        let mut book = AimBook::default();
        for point in &points {
            book.learn(point, &[(Blow::Kill, 1.0)], 1, true);
        }
        let (struck, left) = points.split_at(20);
        let strikes = Vec::from_iter(struck.iter().map(|point| (point.clone(), Blow::Kill)));
        book.note_struck(&strikes);
        let itinerary = book.deal(&mut ChaCha8Rng::seed_from_u64(0));
        let is_dealt = |point: &Point| itinerary.chance_max(&(family_of(point), Blow::Kill)).is_some();
        assert!(left.iter().any(is_dealt));
        assert!(!struck.iter().any(is_dealt));
    }
}
