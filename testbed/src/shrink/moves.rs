//! The steps of the search for runs of commands that try faults at other moments.

use std::time::Duration;

use contract::Time;

use super::cut::ending;
use super::fault_reductions::{lengthened, without};
use super::search::ShrinkSearch;
use super::stalls::{draws_stalls, without_drawn_stalls};
use super::timing::{excerpt, first_strike, last_strike, spread, starting_at};
use crate::plan::Draw;
use crate::spec::{RunSpec, ScheduleEntry};

/// The lengths of the last part of a run that may hold all causes.
const ENDS: [Duration; 3] = [Duration::from_millis(300), Duration::from_millis(800), Duration::from_secs(2)];
/// Moved faults begin within this time after the system first serves.
const LEAD: Duration = Duration::from_millis(400);
/// A moved failure may take this much longer to show.
pub(super) const SLACK: Duration = Duration::from_millis(200);
/// A smaller gain of time is not worth several runs.
const GRAIN: Duration = Duration::from_millis(100);
/// The tries for an earlier failure, and for one fault fewer.
const EARLY_TRIES: u32 = 9;
const FAULT_TRIES: u32 = 48;

impl ShrinkSearch<'_, '_> {
    /// Tries the last part of the run at its beginning.
    pub(super) fn move_end_forward(&mut self) {
        let spec = self.best.spec.clone();
        // Most stalls are harmless, so a part of them proves nothing.
        if spec.only.is_some() || spec.faults().all(|fault| draws_stalls(&spec, fault)) {
            return;
        }
        let mut candidates = Vec::new();
        for (number, length) in (0..EARLY_TRIES).zip(ENDS.into_iter().cycle()) {
            let from = Time::ZERO + spec.until.since(Time::ZERO + length);
            let moved = self.moved(&spec, from.min(last_strike(&spec).unwrap_or(from)), number);
            candidates.extend((moved.until < spec.until).then_some(moved));
        }
        if self.first(candidates).is_some() {
            self.cut_aftermath();
        }
    }

    /// Tries earlier times for the faults that are left, until that stops to succeed.
    pub(super) fn move_faults_forward(&mut self) {
        while let Some(first) = first_strike(&self.best.spec).filter(|_| self.best.spec.only.is_none()) {
            let spec = self.best.spec.clone();
            let room = first.since(self.best.serves_from);
            // Each operation before the first fault is one more to read.
            let tries = if self.best.size().operations > 0 { 2 * EARLY_TRIES } else { EARLY_TRIES };
            let starts = (0..tries).map(|number| room.min(2 * LEAD).mul_f64(spread(number)));
            let candidates = Vec::from_iter(
                starts.map(|start| self.salted(starting_at(&spec, self.best.serves_from + start))),
            );
            if room < GRAIN || self.first(candidates).is_none() {
                return;
            }
            self.cut_aftermath();
        }
    }

    /// A fault that does harm by chance, such as a loss, rarely does so at another moment. Another fault may.
    pub(super) fn replace_late_faults(&mut self, struck: &[ScheduleEntry]) {
        let is_late = first_strike(&self.best.spec).is_some_and(|at| at > self.best.serves_from + LEAD);
        // A test's own operations cannot be left out. Only an earlier failure has fewer.
        let has_own_history = self.best.spec.world.clients == 0 && self.best.size().operations > 0;
        if is_late && has_own_history && self.first_moved(&self.single_faults(struck), FAULT_TRIES) {
            self.cut_end();
            self.move_faults_forward();
        }
    }

    /// The part of a spec from a time on, in the timing with this number.
    fn moved(&mut self, spec: &RunSpec, from: Time, number: u32) -> RunSpec {
        let start = self.best.serves_from + LEAD.mul_f64(spread(number));
        let part = excerpt(spec, from, start);
        let mut moved = ending(&part, part.until + SLACK);
        moved.quiet_from = moved.until;
        moved.only = None;
        self.salted(moved)
    }

    /// Stalls beside other faults mostly just add a delay. Narrowing their places would then take many runs in vain.
    pub(super) fn avoid_stalls(&mut self) {
        let others = without_drawn_stalls(&self.best.spec);
        if (1..self.best.spec.schedule.len()).contains(&others.schedule.len())
            && self.first_moved(&[others], 2 * EARLY_TRIES)
        {
            self.cut_faults();
        }
    }

    /// A fault may be left only because it gives another the right timing.
    pub(super) fn cut_faults_by_moving(&mut self, struck: &[ScheduleEntry]) {
        while self.best.spec.schedule.len() > 1 {
            let spec = &self.best.spec;
            let fewer = Vec::from_iter((0..spec.schedule.len()).map(|index| without(spec, index)));
            if !self.first_moved(&fewer, FAULT_TRIES / 2)
                && !self.first_moved(&self.single_faults(struck), FAULT_TRIES)
            {
                return;
            }
            self.cut_faults();
        }
    }

    /// A spec for each fault of the original run. Another one may do alone what the remaining ones do together.
    fn single_faults(&self, struck: &[ScheduleEntry]) -> Vec<RunSpec> {
        let alone = |entry: &ScheduleEntry| {
            let mut spec = self.best.spec.clone();
            let fault = entry.fault().filter(|fault| !fault.action.kind.stalls_threads())?;
            let lasts = fault.action.lasts.as_ref().map_or(Duration::ZERO, Draw::max);
            spec.schedule = vec![entry.clone()];
            let end = entry.time()? + lasts.min(2 * LEAD) + LEAD;
            // A miniature may have fewer nodes.
            let has_targets = fault
                .action
                .aim
                .targets()
                .iter()
                .all(|it| it.node().is_none_or(|node| node.0 <= spec.world.nodes));
            has_targets.then(|| ending(&spec, end))
        };
        struck.iter().filter_map(alone).collect()
    }

    /// Tries specs in turn, each time at another early moment.
    fn first_moved(&mut self, specs: &[RunSpec], tries: u32) -> bool {
        // Two faults may only add up to one long delay.
        let variants = specs.iter().cloned().chain(specs.iter().map(|spec| lengthened(spec, LEAD)));
        let moved =
            (0..tries).zip(variants.cycle()).map(|(number, spec)| self.moved(&spec, Time::ZERO, number));
        let candidates = Vec::from_iter(moved);
        self.first(candidates).is_some()
    }
}
