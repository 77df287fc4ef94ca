//! The points that a hunt has found, and the order in which it strikes them.
//!
//! A *site* is a point with the simplest run that leads to it. It gets each of its blows once.
//!
//! Rare points go first, because random faults are least likely to hit them. The steps take turns, so one with many
//! contexts does not hold up the others.
//!
//! Steps that first show after a fault become points too, so a hunt reaches recovery and error paths.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use run::coverage::{NodeStep, NodeTask, Occurrence, Occurrences, Point};
use sim::fault::FileCall;
use sim::rng::philox;

use super::blow::{Blow, BlowPlanner};
use super::census::MessageCensus;
use super::corpus::ParentRun;
use super::itinerary::AimBook;
use super::strike::Strike;

/// A point that a run reaches this often is as frequent as any.
const FREQUENT: u64 = 16;
/// The handicap for the faults that lead to a site is at most this.
const DEPTH_HANDICAP_MAX: usize = 3;
const COLD_HANDICAP: u32 = 3;
/// The handicap for each earlier strike of the same step with the same blow.
const TURN_HANDICAP: u32 = 3;
/// This bounds the memory.
const SITES_MAX: usize = 4096;

/// A service's step in one task. Its points differ in their contexts.
pub(super) type Family = (String, NodeTask, NodeStep);

pub(super) fn family_of(point: &Point) -> Family {
    (point.service.clone(), point.task, point.step.clone())
}

/// A run that comes to a point.
struct Route {
    parent: Arc<ParentRun>,
    /// Whether all its occurrences are so early that the system has hardly any data.
    is_cold: bool,
    /// The number of faults before its first occurrence.
    depth: usize,
    count: u64,
    sample: Vec<Occurrence>,
}

struct Site {
    point: Point,
    /// The index of the [`Family`] with which it takes turns.
    family: usize,
    route: Route,
    /// Its blows, the likeliest first. A blow that has been dealt is `None`.
    blows: Vec<Option<Blow>>,
    is_struck: bool,
}

/// The place of one blow at one site. The lowest comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    /// Each unit stands for about half the chance to find what other trials would miss.
    handicap: u32,
    /// It scatters equals, because neighbours in a burst of calls tend to have the same outcome.
    lot: u32,
    site: usize,
    /// The blow's position among those of the site.
    rank: usize,
}

#[derive(Default)]
pub(super) struct SiteBook {
    /// The key of its draws.
    key: u64,
    sites: Vec<Site>,
    indexes: BTreeMap<Point, usize>,
    families: BTreeMap<Family, usize>,
    /// The number of strikes by the family and the blow.
    turns: BTreeMap<(usize, Blow), u32>,
    pub(super) aims: AimBook,
}

impl SiteBook {
    pub(super) fn new(key: u64) -> Self {
        Self { key, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.sites.is_empty()
    }

    /// Whether a site still awaits a blow.
    pub(super) fn has_work(&self) -> bool {
        self.sites.iter().any(|site| site.blows.iter().any(Option::is_some))
    }

    /// Each point, and whether a fault has struck it.
    pub(super) fn points(&self) -> impl Iterator<Item = (&Point, bool)> {
        self.sites.iter().map(|site| (&site.point, site.is_struck))
    }

    /// Whether a service has made a call on its disk.
    pub(super) fn has_files_of(&self, service: &str) -> bool {
        self.points().any(|(point, _)| point.service == service && matches!(point.step, NodeStep::File(..)))
    }

    /// Takes the strikes of one trial.
    pub(super) fn note_struck(&mut self, strikes: &[(Point, Blow)]) {
        self.aims.note_struck(strikes);
        for index in strikes.iter().filter_map(|(point, _)| self.indexes.get(point)) {
            self.sites[*index].is_struck = true;
        }
    }

    /// Takes the points of a run that has passed.
    pub(super) fn learn(
        &mut self,
        parent: ParentRun,
        points: Vec<(Point, Occurrences)>,
        planner: &BlowPlanner,
    ) {
        let parent = Arc::new(parent);
        let census = MessageCensus::of(&points);
        for (point, Occurrences { count, sample, .. }) in points {
            let Some(first) = &sample.first().copied() else { continue };
            let blows = planner.blows(&point, first);
            let route = Route {
                parent: Arc::clone(&parent),
                is_cold: sample.iter().all(|it| it.at < planner.cold_until()),
                depth: parent.strikes.partition_point(|strike| strike.at < first.at),
                count: census.expected_count(&point).unwrap_or(count),
                sample,
            };
            // A step of the start-up, or a kind of message that is an id, does not come again.
            if !route.is_cold && census.step_of(&point) == point.step {
                self.aims.learn(&point, &planner.promises(&point, first), count, route.depth == 0);
            }
            if let Some(index) = self.indexes.get(&point) {
                let known = &mut self.sites[*index].route;
                if (route.is_cold, route.depth) < (known.is_cold, known.depth) {
                    *known = route;
                }
            } else if !blows.is_empty() && self.sites.len() < SITES_MAX {
                let next = self.families.len();
                let family = (point.service.clone(), point.task, census.step_of(&point));
                let family = *self.families.entry(family).or_insert(next);
                let blows = blows.into_iter().map(Some).collect();
                self.indexes.insert(point.clone(), self.sites.len());
                self.sites.push(Site { point, family, route, blows, is_struck: false });
            }
        }
    }

    /// The next strikes, as far as there are any.
    pub(super) fn deal(&mut self, count: usize) -> Vec<Strike> {
        let mut queue = BinaryHeap::new();
        for (index, site) in self.sites.iter().enumerate() {
            queue.extend((0..site.blows.len()).filter_map(|rank| self.priority(index, rank)).map(Reverse));
        }
        std::iter::from_fn(|| self.take(&mut queue)).take(count).collect()
    }

    /// `None` if the blow has been dealt.
    fn priority(&self, site: usize, rank: usize) -> Option<Priority> {
        let Site { point, family, route, blows, .. } = &self.sites[site];
        let turns = self.turns.get(&(*family, blows[rank]?)).copied().unwrap_or(0);
        let frequency = route.count.min(FREQUENT).ilog2();
        // An interrupted addition leaves the old data whole. Any other step may give those up.
        let only_adds = matches!(point.step, NodeStep::File(FileCall::Create | FileCall::Write, _));
        let depth = route.depth.min(DEPTH_HANDICAP_MAX) as u32;
        let of_site = frequency + u32::from(only_adds) + depth + u32::from(route.is_cold) * COLD_HANDICAP;
        let handicap = of_site + rank as u32 + TURN_HANDICAP * turns;
        Some(Priority { handicap, lot: philox(self.key, site as u64, 0)[0], site, rank })
    }

    fn take(&mut self, queue: &mut BinaryHeap<Reverse<Priority>>) -> Option<Strike> {
        loop {
            let Reverse(queued) = queue.pop()?;
            let current = self.priority(queued.site, queued.rank)?;
            // An earlier strike of this round may have used its family's turn.
            if queued != current {
                queue.push(Reverse(current));
                continue;
            }
            let Site { point, family, route, blows, .. } = &mut self.sites[queued.site];
            let blow = blows[queued.rank].take()?;
            *self.turns.entry((*family, blow)).or_default() += 1;
            let parent = Arc::clone(&route.parent);
            return Some(Strike { point: point.clone(), parent, sample: route.sample.clone(), blow });
        }
    }
}
