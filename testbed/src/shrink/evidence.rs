//! The search for runs of commands. One of those costs as much as a thousand built-in runs, so none is drawn blindly.
//!
//! The search finds the moment by which the harm is done, and keeps what lies just before it. Each change shifts the
//! timing of real programs, so a candidate with a large gain gets several timings. A small gain gets one try.

use std::time::Duration;

use contract::Time;

use super::Size;
use super::cut::ending;
use super::fault_reductions::{as_struck, briefest, shortened};
use super::miniature::miniatures;
use super::moves::SLACK;
use super::reductions::{plainest, reductions};
use super::search::{FailingRun, ShrinkSearch};
use super::timing::last_strike;
use crate::plan::Trigger;
use crate::spec::{RunSpec, ScheduleEntry};

const MINIATURES_MAX: usize = 160;

impl ShrinkSearch<'_, '_> {
    pub(super) fn follow_evidence(&mut self) {
        self.expect_less();
        let concrete = as_struck(&self.best, |fired| Trigger::At(fired.at));
        self.fix_faults(concrete.clone());
        self.cut_later_faults();
        self.keep_keys();
        self.move_end_forward();
        self.cut_faults();
        self.avoid_stalls();
        self.cut_stalls();
        self.cut_end();
        self.draw_miniatures(MINIATURES_MAX / 4);
        self.cut_faults_by_moving(&concrete.schedule);
        self.cut_end();
        self.shorten_faults();
        self.move_faults_forward();
        self.replace_late_faults(&concrete.schedule);
        self.cut_operations();
        self.draw_miniatures(MINIATURES_MAX);
        self.polish();
    }

    /// Gives each fault the time and the targets with which it struck.
    fn fix_faults(&mut self, concrete: RunSpec) {
        // A fault that waits for a call hits it in any timing, and tells the reader more than its time.
        if self.best.spec.schedule.iter().any(|entry| matches!(entry, ScheduleEntry::BeforeCall { .. })) {
            return self.cut_aftermath();
        }
        let short = self.best.without_aftermath(&concrete);
        if self.first(short.into_iter().chain([concrete])).is_none() {
            self.cut_aftermath();
        }
    }

    pub(super) fn cut_aftermath(&mut self) {
        self.first(self.best.without_aftermath(&self.best.spec));
    }

    /// Bisects for the last fault that the failure needs. A shorter run repeats all events up to its end.
    fn cut_later_faults(&mut self) {
        if !self.best.may_fail_sooner() {
            return;
        }
        let mut starts =
            Vec::from_iter(self.best.spec.schedule.iter().filter_map(ScheduleEntry::time).skip(1));
        starts.dedup();
        let mut open = &starts[..];
        while !open.is_empty() {
            // A short run is cheap, and a fault that does harm once tends to do it early too.
            let middle = open.len() / 3;
            let fails = self.accept(ending(&self.best.spec, open[middle]));
            open = if fails { &open[..middle] } else { &open[middle + 1..] };
        }
        self.cut_end();
    }

    /// Ends the load soon after the last fault has begun.
    pub(super) fn cut_end(&mut self) {
        self.cut_aftermath();
        if !self.best.may_fail_sooner() {
            return;
        }
        let spec = self.best.spec.clone();
        let from = last_strike(&spec).unwrap_or(Time::ZERO);
        let ends = [1, 100, 400, 800, 1_600, 3_200].map(|millis| from + Duration::from_millis(millis));
        self.first(ends.into_iter().filter(|end| *end < spec.until).map(|end| ending(&spec, end)));
    }

    /// Shortens the faults and the load together. A fault may show its harm only once it ends, as a pause does.
    /// A shorter fault alone would leave time for more operations, and so would not count as progress.
    fn shorten_faults(&mut self) {
        let spec = self.best.spec.clone();
        let Some(from) = last_strike(&spec) else { return };
        let mut candidates = Vec::new();
        for length in [100, 200, 400, 800, 1_600].map(Duration::from_millis) {
            let short = shortened(&spec, length);
            let end = from + length + SLACK;
            if short != spec && end < spec.until {
                candidates.push(ending(&short, end));
            }
        }
        if self.first(candidates).is_some() {
            self.cut_aftermath();
        }
    }

    pub(super) fn cut_faults(&mut self) {
        // The last fault is the one after which the run first fails.
        let mut last = self.best.spec.clone();
        last.schedule = last.schedule.pop().into_iter().collect();
        if self.best.spec.schedule.len() > 1 {
            self.accept(last);
        }
        self.reduce(self.best.spec.schedule.clone(), |spec, schedule| spec.schedule = schedule);
        self.cut_aftermath();
    }

    fn cut_operations(&mut self) {
        let mut few = self.best.spec.clone();
        let witnesses =
            Vec::from_iter(self.best.invoked.iter().copied().filter(|it| self.best.witnesses.contains(it)));
        if (1..self.best.invoked.len()).contains(&witnesses.len()) {
            few.only = Some(witnesses);
            self.first_in_any_timing(vec![few]);
        }
        self.reduce(self.best.invoked.clone(), |spec, only| spec.only = Some(only));
    }

    /// Draws miniatures until many in a row fail to help. A larger run is worth more of them, up to `most`.
    fn draw_miniatures(&mut self, most: usize) {
        loop {
            let Size { faults, operations, clients, .. } = self.best.size();
            let tries = most.min(4 * (10 * faults + operations + usize::from(clients)).saturating_sub(11));
            if self.first(miniatures(&self.best, (self.runs * MINIATURES_MAX as u64..).take(tries))).is_none()
            {
                return;
            }
        }
    }

    /// Tries the likely reductions together, and then each other once.
    fn polish(&mut self) {
        self.accept(briefest(&self.best.spec));
        self.accept(plainest(&self.best.spec));
        let mut tried = 0;
        loop {
            let best = &self.best.spec;
            let mut open = reductions(&self.best, false);
            // The earlier steps have tried all ways to drop a fault or an operation.
            open.retain(|it| {
                it.schedule.len() == best.schedule.len() && it.only == best.only && it.until <= best.until
            });
            let Some(index) = self.first(open.into_iter().skip(tried)) else { break };
            tried += index;
        }
        self.cut_aftermath();
        // A plainer world may need fewer operations.
        self.reduce(self.best.invoked.clone(), |spec, only| spec.only = Some(only));
    }
}

impl FailingRun {
    /// Ends a spec where this run's violation showed, if that is within its load.
    fn without_aftermath(&self, spec: &RunSpec) -> Option<RunSpec> {
        // A violation that ends the run itself gets slack for free.
        let slack = if self.shown_at == self.end { SLACK } else { Duration::from_nanos(1) };
        (self.shown_at + slack < spec.until).then(|| ending(spec, self.shown_at + slack))
    }

    /// Whether the final checks of a shorter run could fail. Those of clients read all keys back.
    fn may_fail_sooner(&self) -> bool {
        self.shown_at >= self.spec.until || self.spec.world.clients > 0
    }
}
