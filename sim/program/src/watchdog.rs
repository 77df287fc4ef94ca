//! Ends the process if the tasks of a run keep its simulated time from advancing.
//!
//! Nothing can interrupt a poll, so the run itself cannot report that. One thread watches all runs. It never affects one.

#![expect(clippy::disallowed_methods, reason = "the watchdog is outside every run")]

use std::io::Write as _;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, Weak};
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

const CLIENT_BIT: u32 = 1 << 16;

/// Where a world's programs are.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    time: AtomicU64,
    /// A machine's number, or 0 before the first poll.
    machine: AtomicU32,
}

impl Activity {
    /// The world's time at the latest poll, and that task's machine.
    fn latest(&self) -> Option<(Time, Address)> {
        let code = Some(self.machine.load(Relaxed)).filter(|code| *code != 0)?;
        let number = code as u16;
        let machine = if code & CLIENT_BIT == 0 { NodeId(number).into() } else { ClientId(number).into() };
        Some((Time(self.time.load(Relaxed)), machine))
    }
}

impl Machine {
    /// Records that a task of this machine is about to be polled.
    #[inline]
    pub(crate) fn note_activity(&self) {
        let Activity { time, machine } = &*self.0.shared.activity;
        time.store(self.0.env.world_time().0, Relaxed);
        let code = match self.0.address {
            Address::Node(node) => u32::from(node.0),
            Address::Client(client) => u32::from(client.0) | CLIENT_BIT,
        };
        machine.store(code, Relaxed);
    }
}

/// A run is watched while this value lives.
#[derive(Debug)]
pub struct WatchedRun {
    scenario: String,
    seed: Seed,
    activity: Arc<Activity>,
}

struct Observation {
    run: Weak<WatchedRun>,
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
        static START: Once = Once::new();
        START.call_once(|| drop(std::thread::spawn(keep_watch)));
        let run = Arc::new(WatchedRun {
            scenario: scenario.to_owned(),
            seed,
            activity: Arc::clone(&self.activity),
        });
        observations().push(Observation { run: Arc::downgrade(&run), time: None, ticks: 0 });
        run
    }
}

fn keep_watch() {
    let seconds = std::env::var(PATIENCE).ok().and_then(|text| text.parse().ok()).unwrap_or(PATIENCE_SECONDS);
    loop {
        std::thread::sleep(Duration::from_millis(1000 / TICKS_PER_SECOND));
        observations().retain_mut(|observation| {
            let Some(run) = observation.run.upgrade() else { return false };
            let Some((time, machine)) = run.activity.latest() else { return true };
            observation.ticks = if observation.time.replace(time) == Some(time) { observation.ticks + 1 } else { 0 };
            if observation.ticks > seconds.saturating_mul(TICKS_PER_SECOND) {
                let WatchedRun { scenario, seed, .. } = &*run;
                let message = format!(
                    "\nnot finished: {scenario}, seed {seed}: a task of {machine} spins or blocks at {time}\n  \
                     Simulated time has stood still for {seconds} s. Each loop must await a timer, a socket\n  \
                     or a channel. If the task only computes for long, raise {PATIENCE}.\n"
                );
                // The test harness would keep the text of `eprintln!` to itself.
                let _ = std::io::stderr().write_all(message.as_bytes());
                std::process::exit(NOT_FINISHED);
            }
            true
        });
    }
}
