//! Cuts: remove the parts that the failure does not need, largest first. Random draws stay unchanged.

use std::num::NonZeroU32;
use std::time::Duration;

use contract::Time;

use super::fault_reductions::as_struck;
use super::search::ShrinkSearch;
use crate::plan::Trigger;
use crate::report::{Ending, FindingKind, Violation};
use crate::spec::{RunSpec, ScheduleEntry};

/// The resolution of the search for the earliest end.
const TIME_GRAIN: Duration = Duration::from_millis(20);
/// A list of commands' faults or operations is cut into more pieces only while that removes a quarter of it.
const PIECES_MAX: usize = 12;

impl ShrinkSearch<'_, '_> {
    pub(super) fn cut(&mut self) {
        self.expect_less();
        let concrete = as_struck(&self.best, |fired| Trigger::At(fired.at));
        self.accept(concrete);
        self.keep_keys();
        self.cut_time();
        let schedule = self.best.spec.schedule.clone();
        self.reduce(schedule, |spec, schedule| spec.schedule = schedule);
        self.cut_stalls();
        self.cut_time();
        if !self.needs_whole_run() {
            self.keep_keys();
            let invoked = self.best.invoked.clone();
            self.reduce(invoked, |spec, only| spec.only = Some(only));
            self.cut_time();
        }
    }

    /// Drops all other expectations, and the demand for progress. A smaller run could miss them even without the bug.
    pub(super) fn expect_less(&mut self) {
        // This changes no event, and judges only runs without a violation.
        self.best.spec.all_nodes_serve = false;
        if !self.needs_whole_run()
            && let Some(liveness) = &mut self.best.spec.checks.liveness
        {
            // This change needs no rerun. Only the final liveness check reads `liveness.operations`, and the failure
            // being shrunk comes from another check.
            liveness.operations = 0;
        }
        let mut spec = self.best.spec.clone();
        // A cost budget is an expectation that is named after its signature.
        let failed = timeline::expectation_of(&self.violation.check).unwrap_or(&self.violation.signature);
        spec.expectations.retain(|expected| expected.name == failed);
        if spec != self.best.spec {
            self.accept(spec);
        }
    }

    /// Stops the retirement of keys. With it, each dropped write moves the later ones to other keys.
    pub(super) fn keep_keys(&mut self) {
        let mut spec = self.best.spec.clone();
        // Without any limit, the keys would get other names.
        for limit in spec.key_accesses.iter_mut().filter_map(|access| access.writes_per_key.as_mut()) {
            *limit = NonZeroU32::MAX;
        }
        if spec != self.best.spec {
            self.accept(spec);
        }
    }

    /// Ends the run as early as possible while it still fails.
    fn cut_time(&mut self) {
        if self.needs_whole_run() {
            return;
        }
        let end = self.best.end + Duration::from_nanos(1);
        if end < self.best.spec.until {
            let sooner = ending(&self.best.spec, end);
            self.accept(sooner);
        }
        let mut too_short = Time::ZERO;
        while !self.stopped && self.best.spec.until.since(too_short) > TIME_GRAIN {
            let middle = Time(too_short.0.midpoint(self.best.spec.until.0));
            let sooner = ending(&self.best.spec, middle);
            if !self.accept(sooner) {
                too_short = middle;
            }
        }
    }

    /// Delta debugging: leaves out all of a list, then halves, and so on down to single elements.
    pub(super) fn reduce<T: Clone>(&mut self, mut list: Vec<T>, put: impl Fn(&mut RunSpec, Vec<T>)) {
        let mut chunk = list.len();
        while chunk > 0 && !self.stopped {
            let before = list.len();
            let mut from = 0;
            while from < list.len() {
                let starts: Vec<usize> = (from..list.len()).step_by(chunk).collect();
                let (spec, whole) = (self.best.spec.clone(), list.clone());
                let shorter = starts.iter().map(|start| {
                    let (mut spec, mut rest) = (spec.clone(), whole.clone());
                    rest.drain(*start..(start + chunk).min(whole.len()));
                    put(&mut spec, rest);
                    spec
                });
                let Some(index) = self.first(shorter) else { break };
                from = starts[index];
                list.drain(from..(from + chunk).min(list.len()));
            }
            // Finer pieces would double the runs, for ever smaller gains.
            if self.has_commands() && before / chunk >= PIECES_MAX && list.len() > before * 3 / 4 {
                return;
            }
            chunk /= 2;
        }
    }
}

/// Truncates a spec at `end`.
pub(super) fn ending(spec: &RunSpec, end: Time) -> RunSpec {
    let mut spec = spec.clone();
    (spec.until, spec.quiet_from) = (end, spec.quiet_from.min(end));
    spec.checks.liveness = None;
    spec.schedule.retain(|entry| entry.time().is_none_or(|time| time < end));
    spec
}

/// Whether a user's test may fail only because its load was cut short, as one does that demands some finished work.
/// It then fails alike without faults, if the load ends where those began.
pub(crate) fn lacks_work(
    spec: &RunSpec,
    violation: &Violation,
    run: impl FnOnce(&RunSpec) -> Option<Ending>,
) -> bool {
    let Some(first_fault) = spec.schedule.iter().filter_map(ScheduleEntry::time).min() else { return false };
    if violation.kind != FindingKind::Test {
        return false;
    }
    let mut calm = ending(spec, first_fault.max(Time(1)));
    calm.schedule.clear();
    matches!(run(&calm), Some(Ending::Violation(other)) if other.signature == violation.signature)
}
