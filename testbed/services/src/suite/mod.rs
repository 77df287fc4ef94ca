//! The user's own test: commands on a machine of their own, or in the [templates] of the services.
//!
//! | Phase | Commands |
//! |---|---|
//! | start-up, once the services are healthy | `first` |
//! | load | `run`, or the drivers of a [folder]; `progress` joins them for the check of redundancy |
//! | recovery, once the services are healthy again | `finally` |
//!
//! `step.rs` runs one command and judges its exit. `commands.rs` records which have finished.
//! `history.rs` records the operations that commands print.
//!
//! A `run` may be endless. When `budget.time` is up, its fate depends on the other checks:
//!
//! | Other check | `run` |
//! |---|---|
//! | a history, clients or `finally` | is killed at once |
//! | only assertions that can fail | gets `budget.time` once more, and is then killed |
//! | none | gets `test.timeout`; if it still runs, the result is inconclusive |
//!
//! Without a history or clients, every 16th seed waits up to `test.timeout` before that kill. If `run` ends there, the
//! sweep warns that it is too slow.

mod commands;
pub(crate) mod folder;
mod history;
mod step;
mod templates;

use std::cell::{Cell, OnceCell};
use std::rc::Rc;
use std::time::Duration;

use contract::Time;
use futures::FutureExt;
use futures::future::{Either, LocalBoxFuture, join, join_all, select};
use program::Node;
use program::time::{sleep, timeout};
use rand::Rng;

use self::commands::CommandLog;
use self::folder::{Folder, Role};
use self::history::PrintedHistory;
use self::step::Step;
use crate::nodes::deployment::Deployment;
use crate::nodes::lifecycle::Phase;
use crate::nodes::machine::{GuestMachine, Visibility};
use crate::nodes::{node, probe};
use harness::history::records::SharedRecords;
use harness::report::{BasisFact, Ending};
use harness::spec::{RunSpec, TestSpec};

/// The share of runs in which the drivers may finish, if a folder has commands for both kinds of ends.
const PATIENT_ENDS: f64 = 0.75;

/// One seed in so many waits for a `run` that would else be killed. That tells a slow check from an endless load.
const PATIENT_SEEDS: u64 = 16;
/// The first such seed. A single run has the seed 0, and should stay short.
const FIRST_PATIENT_SEED: u64 = 3;
/// The most events that the wait for a possibly endless `run` may take.
const WAIT_EVENTS_MAX: u64 = 500_000;
const WAIT_STEP: Duration = Duration::from_millis(100);

/// How far the test has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Progress {
    Waiting,
    /// Its first commands have run.
    Prepared,
    /// The commands of the load have ended by themselves, and nothing else needs the load.
    Exhausted,
    Done,
}

/// The test of one run. It outlives the crashes of its machine.
pub(crate) struct Suite {
    deployment: Rc<Deployment>,
    spec: TestSpec,
    folder: OnceCell<Folder>,
    history: Option<PrintedHistory>,
    records: SharedRecords,
    has_clients: bool,
    /// It is unknown during the start-up.
    load: OnceCell<LoadPlan>,
    /// Whether a fault has ended a `run`, which must therefore [resume](TestSpec::resumes_run).
    is_interrupted: Cell<bool>,
    /// Whether the commands of the load have begun, and have not all ended.
    is_running: Cell<bool>,
    pub(crate) progress: Cell<Progress>,
    pub(crate) commands: CommandLog,
}

/// What a test needs to know of its run's load.
struct LoadPlan {
    /// Clients and a quiet tail need the whole budget.
    may_end_early: bool,
    length: Duration,
    is_patient_seed: bool,
    /// See [`RunSpec::events`].
    events_max: u64,
}

/// The wait for the commands that outlast the load.
#[derive(Clone, Copy)]
enum Patience {
    /// They are killed at once.
    None,
    /// They may be endless. They get at most this time.
    Brief(Duration),
    /// They must end within `test.timeout`.
    Whole,
}

/// The test during one boot of its machine.
struct Session<'a> {
    suite: &'a Rc<Suite>,
    machine: GuestMachine,
}

impl Suite {
    pub(crate) fn new(
        deployment: &Rc<Deployment>,
        run: &RunSpec,
        spec: &TestSpec,
        records: &SharedRecords,
    ) -> Self {
        Self {
            deployment: Rc::clone(deployment),
            spec: spec.clone(),
            folder: OnceCell::new(),
            history: spec.history.as_ref().map(|_| PrintedHistory::new(records)),
            records: Rc::clone(records),
            has_clients: run.world.clients > 0,
            load: OnceCell::new(),
            is_interrupted: Cell::new(false),
            is_running: Cell::new(false),
            progress: Cell::new(Progress::Waiting),
            commands: CommandLog::default(),
        }
    }

    pub(crate) fn plan_load(&self, run: &RunSpec) {
        self.load.get_or_init(|| LoadPlan {
            may_end_early: !self.has_clients && run.checks.liveness.is_none() && run.expectations.is_empty(),
            length: run.until.since(Time::ZERO),
            is_patient_seed: run.seed.0 % PATIENT_SEEDS == FIRST_PATIENT_SEED,
            events_max: run.events,
        });
    }

    fn load(&self) -> &LoadPlan {
        self.load.get().expect("a test reads the plan of the load only after the start-up")
    }

    /// The program of the test's machine.
    pub(crate) async fn run(self: Rc<Self>) -> Result<(), String> {
        let deployment = &self.deployment;
        let session = Session { suite: &self, machine: node::boot_bare(deployment, self.spec.node).await? };
        if deployment.lifecycle.phase() == Phase::StartUp {
            deployment.lifecycle.until(|| deployment.lifecycle.are_services_settled()).await;
            session.prepare().await?;
            self.reach(Progress::Prepared);
            deployment.lifecycle.until(|| deployment.lifecycle.phase() != Phase::StartUp).await;
        }
        // The commands are still running only if their machine went down.
        if self.is_running.replace(true) {
            self.is_interrupted.set(self.spec.resumes_run);
        }
        let (is_complete, ()) = join(session.load(), session.show_progress()).await;
        self.is_running.set(false);
        deployment
            .lifecycle
            .until(|| {
                deployment.lifecycle.phase() == Phase::Recovery && deployment.lifecycle.are_services_settled()
            })
            .await;
        session.conclude(is_complete).await;
        self.reach(Progress::Done);
        Ok(())
    }

    fn has_folder(&self) -> bool {
        self.spec.folder.is_some() || self.deployment.expander.commands.has_templates()
    }

    /// It is read when the services are first healthy.
    fn folder(&self) -> &Folder {
        self.folder.get_or_init(|| {
            Folder::of_run(&self.deployment, &self.spec).unwrap_or_else(|error| {
                self.deployment.control.end(Ending::BadInput(error.to_string()));
                Folder::default()
            })
        })
    }

    fn reach(&self, progress: Progress) {
        self.progress.set(progress);
        self.deployment.lifecycle.announce();
    }

    fn steps<'a>(&'a self, key: &'static str, texts: &'a [String]) -> impl Iterator<Item = Step> {
        texts.iter().map(move |text| {
            Step::of_key(key, text, self.deployment.expander.command(text, self.spec.node), self.spec.node)
        })
    }

    fn is_loading(&self) -> bool {
        self.deployment.lifecycle.phase() == Phase::Load
    }

    /// A process takes almost no simulated time to start, so a loop without pauses would never end.
    async fn pause(&self) {
        sleep(self.spec.pause.mul_f64(Node::current().rng().random_range(0.5..1.5))).await;
    }

    fn patience(&self) -> Patience {
        if self.has_folder() {
            let has = |role| self.folder().steps(role).next().is_some();
            let is_patient = !has(Role::Eventually)
                || has(Role::Finally) && Node::current().rng().random_bool(PATIENT_ENDS);
            return if is_patient { Patience::Whole } else { Patience::None };
        }
        if self.history.is_some() || self.has_clients {
            return Patience::None;
        }
        let assertions = &self.deployment.assertions;
        let has_finally = !self.spec.finally.is_empty();
        if !self.spec.awaits_run {
            return if has_finally || assertions.are_evaluated() { Patience::None } else { Patience::Whole };
        }
        if !has_finally && !assertions.have_checked() {
            // Their exits are the only verdict.
            return Patience::Whole;
        }
        // A final check may count on the end of a command that a fault has made start again.
        match (self.load().is_patient_seed, has_finally && !self.is_interrupted.get()) {
            (true, _) => Patience::Brief(self.spec.timeout),
            (false, true) => Patience::None,
            (false, false) => Patience::Brief(self.load().length.min(self.spec.timeout)),
        }
    }

    /// Waits for this time, unless the run gets too busy. The wait must not use up its budget of events.
    async fn wait_briefly(&self, time: Duration) {
        let control = &self.deployment.control;
        let end = control.now() + time;
        let events_max = (control.events() + WAIT_EVENTS_MAX).min(self.load().events_max / 2);
        while control.now() < end && control.events() < events_max {
            sleep(WAIT_STEP).await;
        }
    }

    /// Whether the test has more than its first commands.
    fn has_later_commands(&self) -> bool {
        self.has_folder() || !self.spec.run.is_empty() || !self.spec.finally.is_empty()
    }
}

impl Session<'_> {
    async fn prepare(&self) -> Result<(), String> {
        let suite = self.suite;
        suite.folder().declare(&suite.deployment);
        for step in
            suite.steps("first", &suite.spec.first).chain(suite.folder().draw(&[Role::First]).cloned())
        {
            self.run_in_time(&step).await;
        }
        // A command that cannot succeed must not be blamed on a missing replica.
        for step in suite.steps("progress", suite.spec.progress.as_slice()) {
            self.run_in_time(&step).await;
            suite.records.borrow_mut().note_progress(suite.deployment.control.now());
        }
        // Before any fault, these only prepare the later checks.
        if suite.has_later_commands() {
            suite.commands.forget_successes();
        }
        self.machine.linux.sync_disk().await.map_err(|error| format!("its disk failed: {error}"))
    }

    /// Returns whether all commands of the load have ended by themselves.
    async fn load(&self) -> bool {
        let deployment = &self.suite.deployment;
        let workers = self.workers();
        let is_idle = workers.is_empty();
        let recovery = deployment.lifecycle.until(|| !self.suite.is_loading()).boxed_local();
        let mut unfinished = match select(join_all(workers), recovery).await {
            Either::Left(_) => {
                if self.suite.load().may_end_early && !is_idle {
                    self.suite.reach(Progress::Exhausted);
                }
                return true;
            }
            Either::Right(((), unfinished)) => unfinished,
        };
        let patience = self.suite.patience();
        let is_complete = match patience {
            Patience::None => false,
            Patience::Brief(time) => {
                let wait = self.suite.wait_briefly(time).boxed_local();
                matches!(select(&mut unfinished, wait).await, Either::Left(_))
            }
            Patience::Whole => timeout(self.suite.spec.timeout, &mut unfinished).await.is_ok(),
        };
        if !is_complete {
            self.note_unfinished(patience);
        }
        is_complete
    }

    /// Repeats `progress` while the check of redundancy needs it.
    async fn show_progress(&self) {
        let Suite { deployment, spec, records, .. } = &**self.suite;
        let Some(text) = spec.progress.as_ref().filter(|_| records.borrow().is_load_extended) else { return };
        let command = deployment.expander.command(text, spec.node);
        let lifecycle = &deployment.lifecycle;
        lifecycle.until(|| lifecycle.is_checking_redundancy.get() || !self.suite.is_loading()).await;
        while self.suite.is_loading() {
            let start = deployment.control.now();
            match self.machine.complete(&command, probe::PATIENCE, Visibility::Hidden).await {
                Ok(()) => records.borrow_mut().note_progress(start),
                Err(why) => records.borrow_mut().last_failure = Some(format!("`test.progress` {why}")),
            }
            self.suite.pause().await;
        }
    }

    /// Records the commands that are about to be killed.
    fn note_unfinished(&self, patience: Patience) {
        let Suite { spec, commands, .. } = &**self.suite;
        let is_hung = matches!(patience, Patience::Whole);
        // All commands of `run` are one check. One that repeats is meant to be stopped in the middle.
        let may_be_cut = self.suite.has_folder() || spec.repeats && !is_hung;
        if !may_be_cut {
            commands.forget_successes();
        }
        for name in commands.running() {
            if is_hung {
                commands.note(BasisFact::Hung(name), None);
            } else if !self.suite.has_folder() && !commands.has_finished(&name) {
                commands.note(BasisFact::Stopped(name), None);
            }
        }
    }

    /// The tasks of the load. Dropping one kills its process.
    fn workers(&self) -> Vec<LocalBoxFuture<'_, ()>> {
        let suite = self.suite;
        if suite.has_folder() {
            return vec![self.drive().boxed_local()];
        }
        let copies = |step: Step| (1..=suite.spec.copies).map(move |copy| step.as_copy(copy));
        let steps = suite.steps("run", &suite.spec.run).flat_map(copies);
        steps.zip(1..).map(|(step, worker)| self.repeat(step, worker).boxed_local()).collect()
    }

    async fn repeat(&self, step: Step, worker: usize) {
        if self.suite.spec.limits_run {
            return self.run_in_time(&step).await;
        }
        while self.suite.is_loading() || self.suite.is_interrupted.get() {
            let is_judged = self.run_here(&step, worker).await;
            if !is_judged && self.suite.spec.resumes_run {
                self.suite.is_interrupted.set(true);
            } else if !self.suite.spec.repeats {
                return;
            }
            self.suite.pause().await;
        }
    }

    async fn conclude(&self, is_complete: bool) {
        let suite = self.suite;
        let mut steps = Vec::from_iter(suite.folder().steps(Role::Eventually).cloned());
        if is_complete {
            steps.extend(suite.folder().steps(Role::Finally).cloned());
        }
        for step in steps.into_iter().chain(suite.steps("finally", &suite.spec.finally)) {
            self.run_in_time(&step).await;
        }
    }
}
