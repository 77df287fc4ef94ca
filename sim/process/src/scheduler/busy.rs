//! Recognises an endless loop that makes a system call now and then, as one that allocates does in Go.
//!
//! Computing takes no simulated time, so such a loop would stretch a run over days. Like each [limit](crate::limits), this
//! one depends on the host, and affects a run only by ending it.

use std::cell::Cell;
use std::time::Duration;

/// The CPU time that a machine may use within one window of simulated time.
const COMPUTING_MAX: Duration = Duration::from_secs(10);
/// The window for any work. It holds a few thousand calls, and even a starting JVM computes far less between those.
const SHORT_WINDOW_NANOS: u64 = 5_000_000;
/// The window for work that reads and writes nothing.
const SILENT_WINDOW_NANOS: u64 = 1_000_000_000;

thread_local! {
    static COMPUTED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The CPU time that the guests of this thread have used so far. Each process counts in whole periods of its watchdog.
pub fn guest_cpu_time() -> Duration {
    COMPUTED.get()
}

#[derive(Default)]
pub(super) struct BusyMeter {
    short: Window,
    silent: Window,
}

#[derive(Default)]
struct Window {
    end: u64,
    computed: Duration,
}

impl Window {
    fn add(&mut self, computed: Duration, now: u64, nanos: u64) {
        if now >= self.end {
            *self = Self { end: now + nanos, computed: Duration::ZERO };
        }
        self.computed += computed;
    }
}

impl BusyMeter {
    /// Counts CPU time at a moment of the machine's clock.
    pub(super) fn add(&mut self, computed: Duration, now: u64) {
        COMPUTED.set(COMPUTED.get() + computed);
        self.short.add(computed, now, SHORT_WINDOW_NANOS);
        self.silent.add(computed, now, SILENT_WINDOW_NANOS);
    }

    /// A guest reads or writes.
    pub(super) fn note_transfer(&mut self) {
        self.silent = Window::default();
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.short.computed.max(self.silent.computed) > COMPUTING_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computes for a minute, with this many simulated microseconds after each second.
    fn is_stopped(step_micros: u64, transfers: bool) -> bool {
        let mut meter = BusyMeter::default();
        (0..60).any(|second| {
            if transfers {
                meter.note_transfer();
            }
            meter.add(Duration::from_secs(1), second * step_micros * 1_000);
            meter.is_exceeded()
        })
    }

    #[test]
    fn machine_may_compute_while_time_passes_or_data_moves() {
        assert!(is_stopped(100, true));
        assert!(is_stopped(10_000, false));
        assert!(!is_stopped(10_000, true));
        assert!(!is_stopped(200_000, false));
    }
}
