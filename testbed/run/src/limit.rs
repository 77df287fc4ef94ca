//! Limits on the wall-clock time and the real memory of a run.
//!
//! Limits are outside the simulation. A run that stays within them has exactly the same events as without them.

use std::fmt;
use std::time::Duration;

use contract::Time;

/// A limit that a run has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Exceeded {
    /// The run took more than this wall-clock time.
    Time(Duration),
    /// The run holds more than this many bytes of memory.
    Memory(u64),
}

/// A run that was aborted before its verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{limit}; simulated time had reached {:?}{}",
    Duration::from_nanos(.simulated.0),
    if *.is_over { ", and the run was being judged" } else { "" }
)]
#[non_exhaustive]
pub struct Unfinished {
    /// Which limit it reached.
    pub limit: Exceeded,
    /// How far simulated time had come.
    pub simulated: Time,
    /// Whether the simulation had finished, and only the checks remained.
    pub is_over: bool,
}

/// Returns the exceeded limit, if any. It is polled during a run, and must not unwind.
pub type Ask<'a> = dyn FnMut() -> Option<Exceeded> + 'a;

/// The number of events between polls. They take a fraction of a millisecond, in which a run with large values can
/// allocate tens of megabytes.
const EVENTS: u64 = 256;

/// Whether a poll is due after this many events.
#[inline]
pub(crate) fn is_due(events: u64) -> bool {
    events.is_multiple_of(EVENTS)
}

impl fmt::Display for Exceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Time(time) => write!(f, "the run took longer than {time:?}"),
            Self::Memory(bytes) => {
                let units = ["bytes", "KiB", "MiB", "GiB"];
                let whole = (bytes.trailing_zeros() / 10).min(3);
                let whole = if *bytes == 0 { 0 } else { whole };
                write!(
                    f,
                    "the run took more than {} {} of memory",
                    bytes >> (10 * whole),
                    units[whole as usize]
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_error_message_includes_the_limit_and_the_simulated_time() {
        let message =
            |limit, is_over| Unfinished { limit, simulated: Time(1_500_000_000), is_over }.to_string();
        assert_eq!(
            message(Exceeded::Time(Duration::from_secs(10)), false),
            "the run took longer than 10s; simulated time had reached 1.5s"
        );
        assert_eq!(
            message(Exceeded::Memory(512 << 20), true),
            "the run took more than 512 MiB of memory; simulated time had reached 1.5s, and the run was being judged"
        );
        assert_eq!(Exceeded::Memory(1_000).to_string(), "the run took more than 1000 bytes of memory");
    }
}
