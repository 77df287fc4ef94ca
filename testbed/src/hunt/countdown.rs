//! Chooses one of a node's next steps, without knowing them beforehand.
//!
//! Only different steps count. So a rare step is as likely as a frequent one, once it comes.

use std::collections::BTreeSet;

use rand::Rng;
use run::coverage::Point;

/// A catch-up or a leader's work has about this many different steps. Replacing one file takes six.
const STEPS_MAX: usize = 14;
/// The next stretch may have this many more steps than any before.
const MARGIN: usize = 2;

#[derive(Clone)]
pub(super) struct Countdown {
    /// The number of different steps that pass before the chosen one.
    spared: usize,
    seen: BTreeSet<Point>,
}

impl Countdown {
    pub(super) fn new(spared: usize) -> Self {
        Self { spared, seen: BTreeSet::new() }
    }

    /// Whether this is the chosen step.
    pub(super) fn meets(&mut self, point: &Point) -> bool {
        self.seen.insert(point.clone()) && self.seen.len() == self.spared + 1
    }

    pub(super) fn has_met(&self) -> bool {
        self.seen.len() > self.spared
    }
}

/// Draws countdowns that fit a system. Most would otherwise be in vain where it has few steps.
#[derive(Clone, Default)]
pub(super) struct CountdownRange {
    /// The most steps that a countdown has seen without meeting its own.
    longest_miss: Option<usize>,
}

impl CountdownRange {
    pub(super) fn draw(&self, rng: &mut impl Rng) -> Countdown {
        let steps = self.longest_miss.map_or(STEPS_MAX, |steps| STEPS_MAX.min(steps + MARGIN));
        Countdown::new(rng.random_range(0..steps))
    }

    /// Takes a countdown that has ended.
    pub(super) fn learn(&mut self, countdown: &Countdown) {
        if !countdown.has_met() {
            self.longest_miss = self.longest_miss.max(Some(countdown.seen.len()));
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_miss_narrows_the_range() {
        let point = json!({ "service": "", "task": "Work", "step": "DiskRead", "request": "" });
        let point: Point = serde_json::from_value(point).expect("the point should parse");
        let rng = &mut ChaCha8Rng::seed_from_u64(0);
        let range = &mut CountdownRange::default();
        for (spared, is_met, most) in [(0, true, STEPS_MAX - 1), (5, false, MARGIN)] {
            let mut countdown = Countdown::new(spared);
            assert_eq!(countdown.meets(&point), is_met);
            range.learn(&countdown);
            assert_eq!((0..200).map(|_| range.draw(rng).spared).max(), Some(most));
        }
    }
}
