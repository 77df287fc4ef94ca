//! Ends the process if the code under test keeps a run's simulated time from advancing.
//!
//! Nothing can interrupt a poll, so the run itself cannot report that. One thread watches all runs. It never affects one.

#![expect(clippy::disallowed_methods, reason = "the watchdog is outside every run")]

use std::io::Write as _;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

use contract::{Address, ClientId, NodeId, Seed, Time};

use crate::machine::{Machine, Shared};

/// The environment variable that replaces [`PATIENCE_SECONDS`].
const PATIENCE: &str = "SEEDBED_SPIN_SECONDS";
const PATIENCE_SECONDS: u64 = 20;
/// Seconds are counted in ticks, so that a debugger or a suspended machine uses up only one.
const TICKS_PER_SECOND: u64 = 4;
/// The command line's exit code for a run without a verdict.
const NOT_FINISHED: i32 = 3;

/// The codes of [`Activity::runner`]. Any other is a machine's number.
const IDLE: u32 = 0;
const EVENT: u32 = u32::MAX;
const CLIENT_BIT: u32 = 1 << 16;

/// The progress of a run, as the watchdog sees it.
#[derive(Debug, Default)]
pub struct Activity {
    time: AtomicU64,
    /// Whose code runs.
    runner: AtomicU32,
}

impl Activity {
    /// Records that a system without programs, such as the built-in cluster, is about to handle an event.
    #[inline]
    pub fn note_event(&self, now: Time) {
        self.time.store(now.0, Relaxed);
        self.runner.store(EVENT, Relaxed);
    }

    /// Does work that is not under test, and that may take any time.
    #[inline]
    pub fn unwatched<T>(&self, work: impl FnOnce() -> T) -> T {
        let runner = self.runner.load(Relaxed);
        self.runner.store(IDLE, Relaxed);
        let result = work();
        self.runner.store(runner, Relaxed);
        result
    }

    /// Has the watchdog watch this activity. Its message names the scenario and the seed.
    pub fn watch(self: &Arc<Self>, scenario: &str, seed: Seed) -> WatchedRun {
        static START: Once = Once::new();
        // A process that can start no thread still carries out its runs.
        START.call_once(|| drop(std::thread::Builder::new().spawn(keep_watch)));
        observations().push(Observation {
            scenario: scenario.to_owned(),
            seed,
            activity: Arc::clone(self),
            time: None,
            ticks: 0,
        });
        WatchedRun { activity: Arc::clone(self) }
    }

    /// The world's time at the latest poll or event, and the machine of a polled task. `None` while nothing is watched.
    fn latest(&self) -> Option<(Time, Option<Address>)> {
        let machine = match self.runner.load(Relaxed) {
            IDLE => return None,
            EVENT => None,
            code if code & CLIENT_BIT == 0 => Some(NodeId(code as u16).into()),
            code => Some(ClientId(code as u16).into()),
        };
        Some((Time(self.time.load(Relaxed)), machine))
    }
}

impl Machine {
    /// Records that a task of this machine is about to be polled.
    #[inline]
    pub(crate) fn note_activity(&self) {
        let Activity { time, runner } = &*self.0.shared.activity;
        time.store(self.0.env.world_time().0, Relaxed);
        let code = match self.0.address {
            Address::Node(node) => u32::from(node.0),
            Address::Client(client) => u32::from(client.0) | CLIENT_BIT,
        };
        runner.store(code, Relaxed);
    }
}

/// A run is watched while this value lives.
#[derive(Debug)]
pub struct WatchedRun {
    activity: Arc<Activity>,
}

impl Drop for WatchedRun {
    fn drop(&mut self) {
        observations().retain(|observation| !Arc::ptr_eq(&observation.activity, &self.activity));
    }
}

struct Observation {
    scenario: String,
    seed: Seed,
    activity: Arc<Activity>,
    time: Option<Time>,
    /// For how long the run has been at that time.
    ticks: u64,
}

fn observations() -> MutexGuard<'static, Vec<Observation>> {
    static OBSERVATIONS: Mutex<Vec<Observation>> = Mutex::new(Vec::new());
    OBSERVATIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Shared {
    /// Has the watchdog watch this world's programs. Its message names the scenario and the seed.
    pub fn watch(&self, scenario: &str, seed: Seed) -> Arc<WatchedRun> {
        Arc::new(self.activity.watch(scenario, seed))
    }
}

fn keep_watch() {
    let seconds = std::env::var(PATIENCE).ok().and_then(|text| text.parse().ok()).unwrap_or(PATIENCE_SECONDS);
    loop {
        std::thread::sleep(Duration::from_millis(1000 / TICKS_PER_SECOND));
        for observation in observations().iter_mut() {
            let Some((time, machine)) = observation.activity.latest() else { continue };
            observation.ticks = if observation.time == Some(time) { observation.ticks + 1 } else { 0 };
            observation.time = Some(time);
            if observation.ticks > seconds.saturating_mul(TICKS_PER_SECOND) {
                // The test harness would keep the text of `eprintln!` to itself.
                let _ = std::io::stderr().write_all(message(observation, time, machine, seconds).as_bytes());
                std::process::exit(NOT_FINISHED);
            }
        }
    }
}

fn message(run: &Observation, time: Time, machine: Option<Address>, seconds: u64) -> String {
    let Observation { scenario, seed, .. } = run;
    let (cause, advice) = match machine {
        Some(machine) => (
            format!("a task of {machine} spins or blocks"),
            "Each loop must await a timer, a socket or a channel.",
        ),
        None => ("a protocol or an engine spins".to_owned(), "A debugger shows the loop."),
    };
    format!(
        "\nnot finished: {scenario}, seed {seed}: {cause}\n  \
         Simulated time has stood still at {time} for {seconds} s.\n  \
         {advice}\n  \
         If the code only computes for long, raise {PATIENCE}.\n"
    )
}
