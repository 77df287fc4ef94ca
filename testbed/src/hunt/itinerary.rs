//! Counts a hunt's strikes, and so tells a tour which points it should leave alone.
//!
//! Each restart resets a program's timers. A run with many faults therefore never comes to a periodic compaction, say.
//! A tour that may strike only the least struck points waits for those.

use std::collections::{BTreeMap, BTreeSet};

use rand::Rng;
use rand::seq::IndexedRandom;
use run::coverage::{NodeStep, Point};

use crate::plan::Kind;

/// The share of tours that wait for the least struck points.
const PATIENT: f64 = 0.6;
/// The shares of the other tactics that a tour may use too. One kind of fault often heals the damage of another.
const MIXES: [f64; 3] = [0.0, 0.15, 0.4];

/// A kind of fault at either messages or calls on the disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tactic {
    kind: Kind,
    is_at_messages: bool,
}

impl Tactic {
    pub(super) fn of(kind: Kind, point: &Point) -> Self {
        Self { kind, is_at_messages: matches!(point.step, NodeStep::Message(..)) }
    }

    /// The disk has five tactics. But most bugs of clusters need a partition.
    fn weight(self) -> u32 {
        if self.kind == Kind::Partition { 4 } else { 1 }
    }
}

/// A point without the context of a message, which is noisy.
pub(super) fn plain(point: &Point) -> Point {
    let mut plain = point.clone();
    if matches!(point.step, NodeStep::Message(..)) {
        plain.after = None;
        plain.request.clear();
    }
    plain
}

#[derive(Default)]
struct Count {
    strikes: u32,
    /// Whether a run comes to the point without any fault.
    is_usual: bool,
}

#[derive(Default)]
pub(super) struct StrikeTally(BTreeMap<Tactic, BTreeMap<Point, Count>>);

/// The tactics of a tour, each with the points that it leaves alone. A tour without any uses all.
pub(super) type Itinerary = BTreeMap<Tactic, BTreeSet<Point>>;

impl StrikeTally {
    pub(super) fn add_usual(&mut self, point: &Point, kind: Kind) {
        self.count(point, kind).is_usual = true;
    }

    pub(super) fn add_strike(&mut self, point: &Point, kind: Kind) {
        self.count(point, kind).strikes += 1;
    }

    fn count(&mut self, point: &Point, kind: Kind) -> &mut Count {
        self.0.entry(Tactic::of(kind, point)).or_default().entry(plain(point)).or_default()
    }

    pub(super) fn itinerary(&self, rng: &mut impl Rng) -> Itinerary {
        let tactics = Vec::from_iter(self.0.keys());
        let main = tactics.choose_weighted(rng, |tactic| tactic.weight()).ok().copied();
        let mix = MIXES[rng.random_range(0..MIXES.len())];
        let is_patient = rng.random_bool(PATIENT);
        let chosen = self.0.iter().filter(|(tactic, _)| Some(*tactic) == main || rng.random_bool(mix));
        let spared = |counts: &BTreeMap<Point, Count>| {
            let least = counts.values().filter(|it| it.is_usual).map(|it| it.strikes).min();
            let most = least.filter(|_| is_patient).map_or(u32::MAX, |least| 2 * least + 1);
            counts.iter().filter(|(_, count)| count.strikes > most).map(|(point, _)| point.clone()).collect()
        };
        chosen.map(|(tactic, counts)| (*tactic, spared(counts))).collect()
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
    fn many_tours_spare_a_much_struck_point_and_none_spares_the_least_struck() {
        let [log, table] = ["log", "table"].map(write_of);
        let mut tally = StrikeTally::default();
        tally.add_usual(&table, Kind::Kill);
        tally.add_usual(&log, Kind::Kill);
        tally.add_strike(&table, Kind::Kill);
        (0..20).for_each(|_| tally.add_strike(&log, Kind::Kill));
        let rng = &mut ChaCha8Rng::seed_from_u64(0);
        let spared = Vec::from_iter((0..100).flat_map(|_| tally.itinerary(rng).into_values().flatten()));
        assert!((40..80).contains(&spared.len()), "{}", spared.len());
        assert!(!spared.contains(&table));
    }
}
