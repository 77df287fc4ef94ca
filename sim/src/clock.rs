//! Clocks that run ahead, drift, jump and stand still.
//!
//! A clock is a linear function of simulated time: a reading at some moment, and a rate. All arithmetic is on integers,
//! so an hour's drift is exact to the nanosecond.

use std::time::Duration;

use contract::Time;

use crate::latency::nanos;

const BILLION: i128 = 1_000_000_000;

/// One endpoint's clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// The simulated time at which the clock read `reading`.
    at: Time,
    reading: u64,
    /// How much faster than simulated time it goes, in parts per billion.
    drift_ppb: i64,
    /// The sum of all jumps; positive is forward.
    jumped: i64,
}

impl Clock {
    pub(crate) fn new(ahead: u64, drift_ppb: i64) -> Self {
        Self { at: Time::ZERO, reading: ahead, drift_ppb, jumped: 0 }
    }

    #[inline]
    pub(crate) fn read(&self, now: Time) -> Time {
        let since = now.0 - self.at.0;
        if self.drift_ppb == 0 {
            return Time(self.reading + since);
        }
        let drifted = i128::from(since) * i128::from(self.drift_ppb) / BILLION;
        Time(self.reading + since.saturating_add_signed(drifted as i64))
    }

    /// The reading without jumps, like Linux's `CLOCK_MONOTONIC`.
    pub(crate) fn read_steady(&self, now: Time) -> Time {
        Time(self.read(now).0.wrapping_sub_signed(self.jumped))
    }

    /// Converts a duration on this clock to simulated time.
    #[inline]
    pub(crate) fn wait(&self, duration: Duration) -> Duration {
        if self.drift_ppb == 0 {
            return duration;
        }
        let rate = BILLION + i128::from(self.drift_ppb);
        Duration::from_nanos((i128::from(nanos(duration)) * BILLION / rate) as u64)
    }

    /// Like `wait`, but never too short on this clock. Rounding twice loses less than two nanoseconds.
    #[inline]
    pub(crate) fn wait_at_least(&self, duration: Duration) -> Duration {
        if self.drift_ppb == 0 || duration.is_zero() {
            duration
        } else {
            self.wait(duration + Duration::from_nanos(2))
        }
    }

    /// Sets the clock forward, or back: at most to its zero.
    pub(crate) fn jump(&mut self, now: Time, by_ns: i64) {
        let before = self.read(now).0;
        let reading = before.saturating_add_signed(by_ns);
        let jumped = self.jumped + reading.wrapping_sub(before).cast_signed();
        *self = Self { at: now, reading, jumped, ..*self };
    }

    pub(crate) fn drift_ppb(&self) -> i64 {
        self.drift_ppb
    }

    /// Changes the rate from now on.
    pub(crate) fn set_drift(&mut self, now: Time, drift_ppb: i64) {
        assert!(
            i128::from(drift_ppb).abs() < BILLION,
            "clock drift must be below 100 %, but is {drift_ppb} ppb"
        );
        *self = Self { at: now, reading: self.read(now).0, drift_ppb, ..*self };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wait_never_ends_early_on_a_drifting_clock() {
        for drift_ppb in [-500_000, -333, -1, 0, 1, 333, 500_000] {
            let clock = Clock::new(17, drift_ppb);
            for begun in (0..3000).map(Time) {
                for nanos in [1, 2, 1999, 2000, 2001, 1_000_000_000] {
                    let woken = begun + clock.wait_at_least(Duration::from_nanos(nanos));
                    let waited = clock.read(woken).0 - clock.read(begun).0;
                    assert!(
                        waited >= nanos,
                        "waited only {waited} of {nanos} ns at a drift of {drift_ppb} ppb"
                    );
                }
            }
        }
    }

    #[test]
    fn monotonic_reading_ignores_clock_jumps() {
        let mut clock = Clock::new(5, 0);
        clock.jump(Time(10), 1000);
        clock.jump(Time(20), -5000);
        assert_eq!((clock.read(Time(30)), clock.read_steady(Time(30))), (Time(10), Time(35)));
    }
}
