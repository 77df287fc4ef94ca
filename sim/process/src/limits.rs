//! The limits of a machine. They protect the host, so they are outside the simulation: no call fails at them.

use std::time::Duration;

/// The threads of all processes together.
pub(crate) const THREADS_MAX: usize = 1024;
/// The resident memory of all processes together, unless the machine has [another size](crate::Linux::set_size).
pub(crate) const MEMORY_BYTES: u64 = 4 << 30;
/// The content of all files together. Holes count little.
pub(crate) const FILE_BYTES_MAX: u64 = 4 << 30;
/// The CPU time that a thread may use between two calls.
pub(crate) const SPIN_MAX: Duration = Duration::from_secs(5);

/// The limit that a machine has passed. All its processes are then killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Excess {
    /// A thread has computed for five seconds without a system call. It may wait for another thread, which cannot run.
    Spin {
        /// The thread's id in the guest.
        thread: i32,
        /// The address of its current instruction.
        address: u64,
    },
    /// The machine has more than this many threads.
    Threads(u64),
    /// Its processes hold more than this many bytes.
    Memory(u64),
    /// Its files have more than this many bytes.
    Files(u64),
    /// A real process died unexpectedly, for example because the host ran out of memory.
    ProcessLost,
    /// The machine has computed for ten seconds, while simulated time has hardly passed.
    Busy {
        /// The id of the thread that computed last.
        thread: i32,
    },
}
