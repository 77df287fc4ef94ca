//! Measures and limits the memory of the process, where the system reports it.

use std::fs;
use std::panic::resume_unwind;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

/// The memory use of the process, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MemoryUsage {
    /// Current use.
    pub(crate) now: u64,
    /// Peak use.
    pub(crate) peak: u64,
}

/// The polling interval for a memory limit. Work can allocate tens of megabytes in this time.
const TICK: Duration = Duration::from_millis(10);

/// The share of free memory that the process may use. The rest prevents swapping.
const SHARE_PERCENT: u64 = 90;

impl MemoryUsage {
    /// Reads the current figures; `None` if the system does not report them.
    pub(crate) fn read() -> Option<Self> {
        if cfg!(target_os = "linux") { Self::read_status() } else { Self::sample() }
    }

    /// The peak is only the largest of these samples.
    fn sample() -> Option<Self> {
        static PEAK: AtomicU64 = AtomicU64::new(0);
        let process = sysinfo::get_current_pid().ok()?;
        let mut system = System::new();
        let memory = ProcessRefreshKind::nothing().with_memory();
        system.refresh_processes_specifics(ProcessesToUpdate::Some(&[process]), false, memory);
        let now = system.process(process)?.memory();
        Some(Self { now, peak: PEAK.fetch_max(now, Ordering::Relaxed).max(now) })
    }

    /// The fields are those of proc_pid_status(5).
    fn read_status() -> Option<Self> {
        let status = fs::read_to_string("/proc/self/status").ok()?;
        let kibibytes = |name: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(name))?;
            line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()
        };
        Some(Self { now: kibibytes("VmRSS:")? << 10, peak: kibibytes("VmHWM:")? << 10 })
    }
}

/// Returns the bytes that a thread holds, if the program has a counting allocator.
static HELD: OnceLock<fn() -> u64> = OnceLock::new();

/// Enables memory limits per run. `held` returns the bytes that the calling thread holds, as `seedbed_allocator::held`
/// does. Call this before [`main`](crate::main).
///
/// # Panics
/// If it was called before.
pub fn count_memory(held: fn() -> u64) {
    assert!(HELD.set(held).is_ok(), "count_memory was called twice");
}

/// How many bytes the thread of the current run holds; `None` if this program does not count them.
pub(crate) fn held() -> Option<u64> {
    HELD.get().map(|held| testbed::programs::on_run_thread(*held))
}

/// The memory that the machine or container can spare. Unbounded if the system does not report it.
pub(crate) fn to_spare() -> u64 {
    free() / 100 * SHARE_PERCENT
}

/// Free memory, in bytes.
fn free() -> u64 {
    let mut system = System::new();
    system.refresh_memory();
    // The library gives zeros if it cannot ask the system.
    if system.total_memory() == 0 {
        return u64::MAX;
    }
    let free = system.available_memory();
    system.cgroup_limits().map_or(free, |limits| free.min(limits.free_memory))
}

/// The limit per job once the process exceeds its share of memory, or `None` until then.
pub(crate) fn share(jobs: u64) -> Option<u64> {
    share_of(MemoryUsage::read()?.now, free(), jobs)
}

fn share_of(taken: u64, free: u64, jobs: u64) -> Option<u64> {
    let room = taken.saturating_add(free) / 100 * SHARE_PERCENT;
    (taken > room).then_some(room / jobs)
}

/// Runs `work` and passes each result to `done`. Returns false if the process exceeds `bytes`. The abandoned work then
/// continues until the process exits.
pub(crate) fn within<T: Send + 'static>(
    bytes: u64,
    work: impl FnOnce(mpsc::Sender<T>) + Send + 'static,
    mut done: impl FnMut(T),
) -> bool {
    let (sender, results) = mpsc::channel();
    #[expect(clippy::disallowed_methods, reason = "this crate owns the threads")]
    let worker = thread::spawn(move || work(sender));
    loop {
        match results.recv_timeout(TICK) {
            Ok(result) => done(result),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {}
        }
        if MemoryUsage::read().is_some_and(|memory| memory.now > bytes) {
            // The memory limit is exceeded. Deliver the results that are already in the channel, then give up.
            results.try_iter().for_each(done);
            return false;
        }
    }
    worker.join().unwrap_or_else(|panic| resume_unwind(panic));
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_get_a_memory_limit_only_when_free_memory_is_low() {
        assert_eq!(share_of(8_000, 2_000, 1_000), None);
        assert_eq!(share_of(9_500, 500, 10), Some(900));
        assert_eq!(share_of(9_500, u64::MAX, 10), None, "no limit should apply when free memory is unknown");
    }
}
