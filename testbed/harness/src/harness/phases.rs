//! The start-up of a run, and the start and the early end of its load.
//!
//! ```text
//! start-up: services get ready, or clients preload → load: clients, tests and faults → overtime: final checks
//! ```
//!
//! Not every run has a start-up. Its length is not known before, so the spec's times are moved when the load starts.

use std::fmt::Display;
use std::hash::Hash;
use std::rc::Rc;

use contract::{Time, WireSize};
use sim::Event;
use timeline::{Sentence, sentence};

use super::expectations::MetricSnapshots;
use super::system::System;
use super::{EarlyStopReason, Harness, STOPPED};
use crate::history::progress::OperationProgress;
use crate::nemesis::{Nemesis, Wake};
use crate::observe;
use crate::report::Violation;
use crate::report::limit::{self, Ask};
use crate::spec::RunSpec;

impl<M: Clone + Display + Hash + WireSize + 'static> Harness<M> {
    /// Starts the load, and also a system that has no start-up.
    pub(super) fn begin_load<S: System<Message = M>>(&self, system: &mut S, nemesis: &mut Nemesis) {
        if !self.spec.has_start_up() {
            self.plan_load(system, nemesis);
            system.start();
            return;
        }
        if self.spec.start_up_seed.is_some() {
            system.reseed(self.spec.world.seed);
        }
        observe::announce(&self.recorder, self.world.now(), "The load begins");
        self.plan_load(system, nemesis);
        system.begin_load(&self.spec);
    }

    /// Starts the system, and runs until it is ready for the load.
    pub(super) fn await_start_up<S: System<Message = M>>(
        &self,
        system: &mut S,
        nemesis: &mut Nemesis,
        exceeded: &mut Ask<'_>,
    ) -> Option<EarlyStopReason> {
        // The quiet tail has no time yet, and answers of the start-up must not count for it.
        self.records.borrow_mut().quiet_from = Time::FAR;
        system.start();
        let has_slow_events = system.profile().has_slow_events;
        let is_preloading = || self.spec.starts_loaded() && self.records.borrow().outages.in_flight() > 0;
        for events in 1..=self.spec.events {
            match system.next_event(&self.world, self.stop_at) {
                Some(Event::Control(number)) => nemesis.wake(Wake::decode(number), system),
                Some(event) => system.deliver(event),
                None if self.stop_at < Time::FAR => return Some(EarlyStopReason::undecided(STOPPED)),
                // Only a replay that was edited can have such a cycle.
                None => return Some(EarlyStopReason::undecided("the services wait for each other")),
            }
            self.activity.note_event(self.world.now());
            if let Some(ending) = system.ending() {
                return Some(EarlyStopReason::Ending(ending));
            }
            if let Some(violation) = self.unexplained_stop(nemesis) {
                return Some(violation.into());
            }
            if (has_slow_events || limit::is_due(events))
                && let Some(limit) = exceeded()
            {
                return Some(EarlyStopReason::Limit(limit));
            }
            if system.phases().is_none_or(|phases| phases.is_ready_for_load()) && !is_preloading() {
                return None;
            }
        }
        let goal = if self.spec.starts_loaded() { "the preload did" } else { "the services were ready" };
        let what = format!("the budget of {} events ended before {goal}", self.spec.events);
        Some(EarlyStopReason::undecided(what))
    }

    fn plan_load(&self, system: &impl System, nemesis: &mut Nemesis) {
        let RunSpec { load_start, quiet_from, recovery, .. } = *self.spec;
        let records = &mut *self.records.borrow_mut();
        records.quiet_from = quiet_from;
        records.progress =
            recovery.within.map(|within| OperationProgress::new(quiet_from, quiet_from + within));
        nemesis.begin(&self.spec, system.calendar());
        MetricSnapshots::schedule(&self.spec, system.calendar());
        // A search plans further runs from the visits, so they take the time of the spec.
        let world = self.world.clone();
        let clock = move || (Time::ZERO + world.now().since(load_start), world.stats().events);
        self.coverage.set_clock(Some(Box::new(clock)));
    }

    /// Heals the faults now, because the system's own load has ended.
    pub(super) fn end_load_early(&mut self, system: &mut impl System, nemesis: &mut Nemesis) {
        let now = self.world.now();
        self.spec = Rc::new(RunSpec { until: now, quiet_from: now, ..RunSpec::clone(&self.spec) });
        self.records.borrow_mut().quiet_from = now;
        nemesis.end_early(system);
        system.on_faults_changed(nemesis);
    }

    /// Lets the final reads begin, because the system has recovered.
    pub(super) fn end_tail_early(&mut self, now: Time) {
        self.spec = Rc::new(RunSpec { until: now, ..RunSpec::clone(&self.spec) });
        self.records.borrow_mut().early_load_end = Some(now);
    }

    /// The violation of a node that has stopped without a fault to explain it.
    #[inline]
    pub(super) fn unexplained_stop(&self, nemesis: &Nemesis) -> Option<Violation> {
        let (node, stop) = nemesis.unexplained()?;
        observe::prompt(&self.recorder, self.world.now(), *node, || "stops by itself".to_owned());
        let statement =
            sentence!("{node} stopped by itself: {why}", node = node, why = Sentence::quote(&stop.why));
        Some(Violation::stating("node-stopped", statement).with_nodes([*node]))
    }
}
