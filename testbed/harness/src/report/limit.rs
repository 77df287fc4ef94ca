//! Limits on the wall-clock time and the real memory of a run.
//!
//! Limits are outside the simulation. A run that stays within them has exactly the same events as without them.

use std::fmt;
use std::time::Duration;

use contract::{Address, Time};
use serde::{Deserialize, Deserializer, Serialize};

/// A limit that a run has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Exceeded {
    /// The run took more than this wall-clock time.
    Time(Duration),
    /// The run and its commands used more than this CPU time.
    CpuTime(Duration),
    /// The run holds more than this many bytes of memory.
    Memory(u64),
    /// The commands of a machine use more than `most` of a resource.
    Guest {
        /// The node or client.
        machine: Address,
        /// The resource.
        resource: GuestResource,
        /// The limit, as a count or in bytes.
        most: u64,
    },
    /// A thread of a command computes for seconds without a system call.
    Spin {
        /// The node or client.
        machine: Address,
        /// The thread's id in the guest.
        thread: i32,
        /// The address of its current instruction.
        address: u64,
    },
    /// A process of this machine died outside the simulation.
    ProcessLost(Address),
    /// The host did not start a command.
    NotStarted {
        /// The node or client.
        machine: Address,
        /// The number of the host's error. `None` if the program is missing.
        error: Option<i32>,
    },
    /// A thread of a command computes for seconds while simulated time hardly passes.
    Busy {
        /// The node or client.
        machine: Address,
        /// The thread's id in the guest.
        thread: i32,
    },
    /// Like [`Spin`](Self::Spin), in a known function.
    Loop {
        /// The node or client.
        machine: Address,
        /// The thread's id in the guest.
        thread: i32,
        /// The function and its file, for people.
        #[serde(deserialize_with = "lasting_site")]
        site: Site,
    },
    /// The caller no longer wants the result, as after Ctrl-C.
    Cancelled,
}

/// Serde would borrow a plain `&str` from its input.
type Site = &'static str;

fn lasting_site<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Site, D::Error> {
    String::deserialize(deserializer).map(|site| super::lasting(&site))
}

/// A resource of which the commands of one machine get a limited amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum GuestResource {
    /// Threads and processes.
    Threads,
    /// Resident memory.
    Memory,
    /// The sizes of files.
    Files,
    /// Standard output and standard error.
    Output,
}

/// A run that was aborted before its verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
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

impl Unfinished {
    /// A run whose simulation was still going on.
    pub fn during(limit: Exceeded, simulated: Time) -> Self {
        Self { limit, simulated, is_over: false }
    }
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
            Self::Cancelled => f.write_str("the run was cancelled"),
            Self::CpuTime(time) => write!(f, "the run took more than {time:?} of CPU time"),
            Self::Memory(bytes) => write!(f, "the run took more than {} of memory", size(*bytes)),
            Self::Guest { machine, resource, most } => match resource {
                GuestResource::Threads => write!(f, "{machine} has more than {most} threads and processes"),
                GuestResource::Memory => write!(f, "{machine} holds more than {} of memory", size(*most)),
                GuestResource::Files => write!(f, "{machine} has more than {} of files", size(*most)),
                GuestResource::Output => write!(f, "{machine} has printed more than {}", size(*most)),
            },
            Self::Spin { machine, thread, address } => {
                write!(f, "thread {thread} of {machine} spins at {address:#x}, without a system call")
            }
            Self::Loop { machine, thread, site } => {
                write!(f, "thread {thread} of {machine} spins in {site}, without a system call")
            }
            Self::Busy { machine, thread } => write!(
                f,
                "thread {thread} of {machine} spins: it computes for seconds while simulated time hardly passes"
            ),
            Self::ProcessLost(machine) => {
                write!(f, "a process of {machine} was killed from outside the simulation")
            }
            Self::NotStarted { machine, error: None } => write!(f, "a program of {machine} is missing"),
            Self::NotStarted { machine, error: Some(number) } => {
                let error = std::io::Error::from_raw_os_error(*number);
                write!(
                    f,
                    "a command of {machine} did not start: {error}; `seedbed doctor` checks this machine"
                )
            }
        }
    }
}

/// A number of bytes in the largest unit that divides it.
fn size(bytes: u64) -> String {
    let whole = if bytes == 0 { 0 } else { (bytes.trailing_zeros() / 10).min(3) };
    format!("{} {}", bytes >> (10 * whole), ["bytes", "KiB", "MiB", "GiB"][whole as usize])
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
