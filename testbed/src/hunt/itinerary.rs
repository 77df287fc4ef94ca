//! Deals the aims of a hunt to its tours. An *aim* is a step with one blow.
//!
//! A step has further aims for the contexts that only faults lead to. An example is a write of the log just after a
//! change of the term. It would otherwise drown among the log's other writes.
//!
//! A tour that may strike anywhere spends most of its time in recovery. Each restart also resets the program's timers and
//! buffers, so it never comes to a compaction, say. A tour with few aims waits for those. It also keeps one kind of fault
//! from healing the damage of another. This is swarm testing (Groce and others, ISSTA 2012).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rand::Rng;
use rand::seq::IndexedRandom;
use run::coverage::{NodeStep, NodeTask, Point};
use serde::{Deserialize, Serialize};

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
/// An error gets this many times as many tours if the program goes on after it. An exit is much like a kill, whereas
/// handlers of errors cause most grave failures (Yuan and others, OSDI 2014).
const HANDLED_FACTOR: f64 = 10.0;
/// That holds for its first turns only. A program that survives all errors would otherwise get few other faults.
const HANDLED_TURNS: f64 = 5.0;
/// The share of the tours of a cluster with files that are [pursuits](super::pursuit).
const PURSUITS: f64 = 0.3;
/// This bounds the memory.
const FAILOVERS_MAX: usize = 256;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Aim {
    family: Family,
    blow: Blow,
    /// Whether it is for the contexts that a run reaches without any fault.
    is_usual: bool,
}

/// The steps that runs have reached without any fault, each with the call before it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct UsualSteps(Arc<BTreeSet<(Family, Option<NodeStep>)>>);

impl UsualSteps {
    fn aim(&self, point: &Point, blow: Blow) -> Aim {
        let context = (family_of(point), point.after.clone());
        Aim { is_usual: self.0.contains(&context), family: context.0, blow }
    }
}

/// The most occurrences of each point in a run.
type PointCounts = Arc<BTreeMap<Point, u64>>;

/// The keys of a map in JSON must be texts.
mod as_pairs {
    use serde::{Deserialize, Deserializer, Serializer};

    use super::{Arc, Point, PointCounts};

    pub(super) fn serialize<S: Serializer>(counts: &PointCounts, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(counts.iter())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PointCounts, D::Error> {
        Vec::<(Point, u64)>::deserialize(deserializer).map(|pairs| Arc::new(pairs.into_iter().collect()))
    }
}

/// The aims of one tour. A tour without any strikes everywhere.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Itinerary {
    aims: BTreeSet<Aim>,
    usual: UsualSteps,
    #[serde(with = "as_pairs")]
    counts: PointCounts,
    /// Whether one of its steps has shown only after a fault.
    pub(super) needs_faults: bool,
    /// Whether it strikes only the nodes that return from its faults. It then has no aims.
    pub(super) is_pursuit: bool,
    /// A time that the cluster has taken to replace its leader.
    pub(super) failover: Option<Duration>,
}

impl Itinerary {
    /// The highest chance of a strike at one occurrence. `None` if the tour leaves this aim alone.
    pub(super) fn chance_max(&self, point: &Point, blow: Blow) -> Option<f64> {
        if self.aims.is_empty() && !self.is_pursuit {
            return Some(CHANCE_MAX);
        }
        if !self.aims.contains(&self.usual.aim(point, blow)) {
            return None;
        }
        // The occurrences may come in one burst, whose middle must have its chance too.
        let count = self.counts.get(point).copied().unwrap_or(1);
        let rivals = (self.aims.len() as f64 / RARE_FACTOR as f64).max(1.0);
        Some(CHANCE_MAX.min(1.5 / (count as f64 * rivals).sqrt()))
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
}

impl AimRecord {
    fn rarity(&self, aim: &Aim) -> Rarity {
        match aim.is_usual {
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
    usual: UsualSteps,
    counts: PointCounts,
    /// The calls of each service after whose errors it has gone on.
    handled: BTreeSet<(String, NodeStep)>,
    failovers: Vec<Duration>,
}

impl AimBook {
    /// Takes a point that a run has come to `count` times.
    pub(super) fn learn(&mut self, point: &Point, blows: &[(Blow, f64)], count: u64, is_usual: bool) {
        if let (NodeTask::DiskError, Some(failed)) = (point.task, &point.after) {
            self.handled.insert((point.service.clone(), failed.clone()));
        }
        if is_usual {
            Arc::make_mut(&mut self.usual.0).insert((family_of(point), point.after.clone()));
        }
        let most = Arc::make_mut(&mut self.counts).entry(point.clone()).or_default();
        *most = count.max(*most);
        for &(blow, promise) in blows {
            let aim = self.usual.aim(point, blow);
            // It may have come of this context alone, which only seemed to need faults. Any other context renews it.
            if aim.is_usual && !self.records.contains_key(&aim) {
                self.records.remove(&Aim { is_usual: false, ..aim.clone() });
            }
            let record = self.records.entry(aim).or_default();
            record.promise = record.promise.max(promise);
            record.count = record.count.max(count);
        }
    }

    /// Takes the strikes of one trial.
    pub(super) fn note_struck(&mut self, strikes: &[(Point, Blow)]) {
        for aim in BTreeSet::from_iter(strikes.iter().map(|(point, blow)| self.usual.aim(point, *blow))) {
            self.records.entry(aim).and_modify(|record| record.turns += 1.0);
        }
    }

    pub(super) fn note_failovers(&mut self, times: &[Duration]) {
        self.failovers.extend(times.iter().take(FAILOVERS_MAX.saturating_sub(self.failovers.len())));
    }

    fn is_of_cluster_with_files(&self) -> bool {
        // Only a message to a peer has this blow.
        self.records.keys().any(|aim| aim.blow == Blow::Isolation)
            && self.records.keys().any(|aim| matches!(aim.family.2, NodeStep::File(..)))
    }

    /// The aims that lag most behind their shares.
    pub(super) fn deal(&mut self, rng: &mut impl Rng) -> Itinerary {
        let failover = self.failovers.choose(rng).copied();
        let mut itinerary = Itinerary {
            failover,
            usual: self.usual.clone(),
            counts: self.counts.clone(),
            ..Itinerary::default()
        };
        if self.is_of_cluster_with_files() && rng.random_bool(PURSUITS) {
            return Itinerary { is_pursuit: true, needs_faults: true, ..itinerary };
        }
        let mut queue = Vec::new();
        for (aim, record) in &mut self.records {
            let (service, task, step) = aim.family.clone();
            // A program is likeliest to handle the errors of its main path, so those are tried first.
            let is_untried = record.rarity(aim) == Rarity::Frequent && record.turns < 1.0;
            let is_handled =
                matches!(aim.blow, Blow::Error(_)) && (is_untried || self.handled.contains(&(service, step)));
            let turns = record.turns + rng.random::<f64>();
            let cheap_turns = if is_handled { turns.min(HANDLED_TURNS) } else { 0.0 };
            let progress = (turns - cheap_turns + cheap_turns / HANDLED_FACTOR) / record.weight(task);
            queue.push((progress, aim, record));
        }
        queue.sort_by(|one, other| one.0.total_cmp(&other.0));
        let Some((_, first, record)) = queue.first() else { return itinerary };
        let kind = first.blow.kind();
        let rarity = record.rarity(first);
        if rng.random_bool(ONE_KIND) {
            queue.retain(|(_, aim, _)| aim.blow.kind() == kind);
        }
        if rng.random_bool(ONE_RARITY) {
            queue.retain(|(_, aim, record)| record.rarity(aim) == rarity);
        }
        let size = *SIZES.choose(rng).expect("the list of sizes is not empty");
        queue.truncate(if rarity == Rarity::Frequent { size } else { size * RARE_FACTOR });
        for (_, aim, record) in queue {
            record.turns += DEAL;
            itinerary.aims.insert(aim.clone());
            itinerary.needs_faults |= !aim.is_usual;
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

    fn after(point: &Point, task: NodeTask, earlier: &Point) -> Point {
        let mut point = point.clone();
        point.task = task;
        point.after = Some(earlier.step.clone());
        point
    }

    /// How many of 12 tours may strike each point.
    fn tours<const N: usize>(book: &mut AimBook, points: [&Point; N], blow: Blow) -> [usize; N] {
        let rng = &mut ChaCha8Rng::seed_from_u64(0);
        let itineraries = Vec::from_iter((0..12).map(|_| book.deal(rng)));
        points.map(|point| itineraries.iter().filter(|it| it.chance_max(point, blow).is_some()).count())
    }

    #[test]
    fn context_that_needs_faults_has_tours_of_its_own() {
        let usual = write_of("log");
        let rare = after(&usual, NodeTask::Work, &write_of("term"));
        let mut book = AimBook::default();
        book.learn(&usual, &[(Blow::Kill, 1.0)], 300, true);
        book.learn(&rare, &[(Blow::Kill, 1.0)], 1, false);
        let rng = &mut ChaCha8Rng::seed_from_u64(0);
        let is_for_rare = |itinerary: Itinerary| {
            itinerary.needs_faults
                && itinerary.chance_max(&rare, Blow::Kill) > Some(0.5)
                && itinerary.chance_max(&usual, Blow::Kill).is_none()
        };
        assert!((0..10).map(|_| book.deal(rng)).any(is_for_rare));
    }

    #[test]
    fn rare_request_has_a_higher_chance_than_a_frequent_one_of_its_step() {
        let frequent = write_of("log");
        let mut rare = frequent.clone();
        rare.request = "append".to_owned();
        let mut book = AimBook::default();
        book.learn(&frequent, &[(Blow::Kill, 1.0)], 900, true);
        book.learn(&rare, &[(Blow::Kill, 1.0)], 9, true);
        let itinerary = book.deal(&mut ChaCha8Rng::seed_from_u64(0));
        assert_eq!(
            [&frequent, &rare].map(|point| itinerary.chance_max(point, Blow::Kill)),
            [Some(0.05), Some(0.5)]
        );
    }

    #[test]
    fn error_that_the_program_survives_gets_more_tours() {
        let blow = Blow::Error(crate::plan::Kind::IoError);
        let points = Vec::from_iter((0..40).map(|number| write_of(&format!("file-{number}"))));
        let mut book = AimBook::default();
        for point in &points {
            book.learn(point, &[(blow, 1.0)], 300, true);
        }
        book.note_struck(&Vec::from_iter(points.iter().map(|point| (point.clone(), blow))));
        book.learn(&after(&write_of("repair"), NodeTask::DiskError, &points[0]), &[], 1, false);
        let [handled, fatal] = tours(&mut book, [&points[0], &points[1]], blow);
        assert!(handled > 2 * fatal + 2, "{handled} against {fatal}");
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
        let is_dealt = |point: &Point| itinerary.chance_max(point, Blow::Kill).is_some();
        assert!(left.iter().any(is_dealt));
        assert!(!struck.iter().any(is_dealt));
    }
}
