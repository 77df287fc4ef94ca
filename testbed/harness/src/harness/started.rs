//! A run between its start-up and its load. A snapshot holds one, and each of its branches gives it another load.

use std::fmt::Display;
use std::hash::Hash;
use std::rc::Rc;

use contract::{Time, WireSize};

use super::context::RunResult;
use super::expectations::MetricSnapshots;
use super::system::System;
use super::{EarlyStopReason, Harness, STOPPED, liveness};
use crate::nemesis::{Nemesis, SystemFeeds};
use crate::observe;
use crate::report::Ending;
use crate::report::limit::{Ask, Unfinished};
use crate::report::panics::{self, Caught};
use crate::spec::RunSpec;

/// A run whose start-up has ended. A run without a start-up has not yet had any event.
pub struct StartedRun<S: System> {
    harness: Harness<S::Message>,
    system: S,
    nemesis: Nemesis,
    /// The reason or the panic that has already ended the run.
    early_end: Result<Option<EarlyStopReason>, Caught>,
}

impl<M: Clone + Display + Hash + WireSize + 'static> Harness<M> {
    /// The first half of [`run_system`](Self::run_system).
    pub fn start_up<S: System<Message = M>>(self, mut system: S, exceeded: &mut Ask<'_>) -> StartedRun<S> {
        let mut nemesis = self.nemesis(&system);
        let early_end = panics::catch(|| {
            if !self.spec.has_start_up() {
                return None;
            }
            let _watched = (!system.profile().has_own_watchdog).then(|| self.start_watchdog());
            self.await_start_up(&mut system, &mut nemesis, exceeded)
        });
        StartedRun { harness: self, system, nemesis, early_end }
    }

    fn nemesis(&self, system: &impl System) -> Nemesis {
        let profile = system.profile();
        let records = Rc::clone(&self.records);
        let coverage = self.coverage.clone();
        let feeds = SystemFeeds {
            alarms: Rc::clone(&self.alarms),
            traps: Rc::clone(&self.traps),
            steps: Rc::clone(&self.steps),
            lock_holders: Box::new(move || records.borrow().lock_holders.clients()),
            aimed_faults: Box::new(move |id| coverage.aimed_fault(id)),
        };
        let recorder = self.recorder.clone();
        Nemesis::of_spec(&self.spec, profile.failures, profile.clock_drift_bound, feeds, recorder, system)
    }
}

impl<M: Clone + Display + Hash + WireSize + 'static, S: System<Message = M>> StartedRun<S> {
    /// Whether a load can begin.
    pub fn is_ready(&self) -> bool {
        matches!(self.early_end, Ok(None))
    }

    /// Ends the run without a result.
    pub fn abandon(mut self) {
        self.system.close();
    }

    /// The system under test.
    pub fn system_mut(&mut self) -> &mut S {
        &mut self.system
    }

    /// The second half of [`Harness::run_system`]. `spec` may differ from the harness's only in
    /// [its load](RunSpec::without_load), and only if the run has a start-up.
    ///
    /// # Errors
    /// If a limit was reached.
    pub fn finish(self, spec: Rc<RunSpec>, exceeded: &mut Ask<'_>) -> Result<RunResult, Unfinished> {
        let Self { mut harness, mut system, mut nemesis, early_end } = self;
        if spec.has_start_up() {
            nemesis.adopt(&spec);
            harness.spec = Rc::new(spec.starting_at(harness.world.now()));
        }
        let mut expectations = MetricSnapshots::default();
        let mut last_verdict = None;
        let load = || {
            let _watched = (!system.profile().has_own_watchdog).then(|| harness.start_watchdog());
            harness.begin_load(&mut system, &mut nemesis);
            let end = harness.simulate(&mut system, &mut nemesis, &mut expectations, exceeded);
            if end.is_none() {
                last_verdict = system.recovery().and_then(|recovery| recovery.last_ending());
            }
            end
        };
        let end = if matches!(early_end, Ok(None)) { panics::catch(load) } else { early_end };
        let ending = harness.ending(&mut system, end)?;
        harness.finish(system, nemesis, &expectations, (ending, last_verdict), exceeded)
    }
}

impl<M: Clone + Display + Hash + WireSize + 'static> Harness<M> {
    /// The ending of a run that has stopped. `None` leaves it to the check of the history.
    fn ending<S: System<Message = M>>(
        &self,
        system: &mut S,
        end: Result<Option<EarlyStopReason>, Caught>,
    ) -> Result<Option<Ending>, Unfinished> {
        self.coverage.set_clock(None);
        self.reached.set(Time::FAR);
        let last_line = match &end {
            Ok(None) => Some("The run ends"),
            // The timeline's last event already shows why the run ended early.
            Ok(Some(_)) => None,
            Err(_) => Some("An assertion fails"),
        };
        observe::end(&self.recorder, self.world.now(), last_line);
        let end = end.unwrap_or_else(|panic| Some(system.violation_of_panic(&panic).into()));
        // The world goes on during a shell, so the history is no longer that of the run.
        let had_shell = system.phases().is_some_and(|phases| phases.run_shell());
        let end = if had_shell { Some(EarlyStopReason::undecided(STOPPED)) } else { end };
        Ok(match end {
            Some(EarlyStopReason::Limit(limit)) => {
                system.close();
                return Err(Unfinished::during(limit, self.world.now()));
            }
            Some(EarlyStopReason::Ending(ending)) => Some(ending),
            Some(EarlyStopReason::Recovered) => None,
            None if liveness::is_progress_owed(system) => {
                liveness::violation(&self.spec, &self.world, &self.records.borrow(), system)
                    .map(Ending::Violation)
            }
            None => {
                // This system does not guarantee liveness, so do not require the final read of all keys to finish.
                self.records.borrow_mut().audit_finished = None;
                None
            }
        })
    }
}
