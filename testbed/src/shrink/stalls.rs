//! Cuts the stalls of threads down to those that matter.
//!
//! Leaving out one stall shifts all later ones, so delta debugging on single stalls would lose the failure. But fewer
//! places get more stalls each, which makes a race likelier. So the places are narrowed first. Single stalls at those
//! places then become faults of their own.

use contract::Time;
use sim::code::CodePlace;

use super::search::{FailingRun, ShrinkSearch};
use crate::plan::{Action, Draw, Kind, Measures, PlannedFault, Settings, Target, Targets, Trigger, origin};
use crate::report::ThreadStall;
use crate::spec::{RunSpec, StallPlaces};

/// The most groups of one size that are tried. The latest stalls come first, because the run ends with its failure.
const GROUPS_MAX: usize = 32;
/// Each further size of a group of places is this many times larger.
const GROWTH: usize = 4;
/// More stalls than this would be harder to read than the fault that draws them.
const PINNED_MAX: usize = 16;
/// At most this many successive stalls are joined into one.
const CHAIN_MAX: usize = 4;
/// A race that shows in only a few runs may need several timings.
const TIMINGS: usize = 3;

impl ShrinkSearch<'_> {
    pub(super) fn cut_stalls(&mut self) {
        if self.has_drawn_stalls() {
            // A failure that needs no stall may still need the timing that the stalls gave.
            self.first_in_any_timing(vec![without_drawn_stalls(&self.best.spec)]);
        }
        while self.has_drawn_stalls() && self.narrow_places() {}
        self.pin_stalls();
    }

    fn has_drawn_stalls(&self) -> bool {
        self.best.spec.faults().any(|fault| draws_stalls(&self.best.spec, fault))
    }

    fn first_in_any_timing(&mut self, mut specs: Vec<RunSpec>) -> bool {
        for _ in 0..TIMINGS {
            if self.first(specs.iter().cloned()).is_some() {
                return true;
            }
            specs = specs.into_iter().map(|spec| self.salted(spec)).collect();
        }
        false
    }

    /// Returns whether some of the places suffice.
    fn narrow_places(&mut self) -> bool {
        let mut places = Vec::new();
        for stall in self.best.stalls.iter().rev() {
            if !places.contains(&stall.place) {
                places.push(stall.place.clone());
            }
        }
        let sizes = std::iter::successors(Some(1), |size| Some(size * GROWTH));
        let sizes = sizes.take_while(|size| *size <= places.len().div_ceil(2)).chain([places.len().max(1)]);
        let groups = sizes.flat_map(|size| places.chunks(size).take(GROUPS_MAX));
        self.first_in_any_timing(groups.map(|group| at_places(&self.best.spec, group)).collect())
    }

    /// Returns whether single stalls have replaced the drawn ones.
    pub(super) fn pin_stalls(&mut self) -> bool {
        if !self.has_drawn_stalls() {
            return false;
        }
        let stalls = &self.best.stalls;
        let latest = |count| stalls.windows(count).rev().take(GROUPS_MAX);
        let mut choices = Vec::from_iter(latest(1).map(<[_]>::to_vec));
        choices.extend((2..=CHAIN_MAX).flat_map(latest).filter_map(joined).map(|stall| vec![stall]));
        choices.extend(latest(2).map(<[_]>::to_vec));
        choices.extend((stalls.len() <= PINNED_MAX).then(|| stalls.clone()));
        let specs = Vec::from_iter(choices.iter().map(|kept| pinned(&self.best, kept)));
        self.first(specs).is_some()
    }
}

/// Whether a fault stalls threads again and again.
pub(super) fn draws_stalls(spec: &RunSpec, fault: &PlannedFault) -> bool {
    fault.action.kind == Kind::ThreadStall && !matches!(spec.stall_places(fault), Some(StallPlaces::Held(_)))
}

fn without_drawn_stalls(spec: &RunSpec) -> RunSpec {
    let mut rest = spec.clone();
    rest.schedule.retain(|entry| !entry.fault().is_some_and(|fault| draws_stalls(spec, fault)));
    rest
}

fn at_places(spec: &RunSpec, places: &[CodePlace]) -> RunSpec {
    let mut narrow = spec.clone();
    for fault in spec.faults().filter(|fault| draws_stalls(spec, fault)) {
        narrow.set_stall_places(origin(&fault.name), StallPlaces::Among(places.to_vec()));
    }
    narrow
}

/// One long stall in place of successive ones at one place. Together those may have kept a thread away for long enough.
fn joined(chain: &[ThreadStall]) -> Option<ThreadStall> {
    let mut long = chain.first()?.clone();
    long.until = chain.iter().map(|stall| stall.until).max()?;
    chain.iter().all(|stall| stall.node == long.node && stall.place == long.place).then_some(long)
}

/// Replaces the faults that draw stalls with one for each of these stalls.
fn pinned(best: &FailingRun, stalls: &[ThreadStall]) -> RunSpec {
    let mut spec = best.spec.clone();
    for fault in best.spec.faults().filter(|fault| fault.action.kind == Kind::ThreadStall) {
        spec.fault_details.remove(origin(&fault.name));
    }
    spec.schedule.retain(|entry| entry.fault().is_none_or(|fault| fault.action.kind != Kind::ThreadStall));
    for (number, stall) in (1..).zip(stalls) {
        // No scenario can give a fault a name with a space.
        let name = format!("stall {number}");
        spec.set_stall_places(&name, StallPlaces::Held(stall.place.clone()));
        // A fault strikes after all other events of its instant, and one of those may take the thread past the place.
        let at = Time::ZERO + stall.armed_at.since(Time(1));
        let action = Action {
            kind: Kind::ThreadStall,
            aim: Targets::Nodes(vec![Target::Node(stall.node)]),
            measures: Measures::new(),
            settings: Settings::new(),
            lasts: Some(Draw::Fixed(stall.until.since(at))),
        };
        let trigger = Trigger::At(Time::ZERO + at.since(best.load_start));
        spec.schedule.push(PlannedFault { id: 0, name, trigger, action }.into());
    }
    spec.renumber_schedule();
    spec
}
