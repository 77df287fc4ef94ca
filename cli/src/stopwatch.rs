//! Seedbed's only wall clock. It measures speed and enforces time limits.

#![expect(clippy::disallowed_types, reason = "this clock times Seedbed itself, and no simulation reads it")]

use std::time::{Duration, Instant};

/// Measures from its start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts now.
    pub(crate) fn start() -> Self {
        Self(Instant::now())
    }

    /// How long since the start.
    pub(crate) fn elapsed(self) -> Duration {
        self.0.elapsed()
    }
}
