//! Compares this tree with another commit. Both get the same work at about the same time, so their ratio holds even when the
//! machine's speed drifts.

pub(crate) mod bugs;
pub(crate) mod build;
#[cfg(target_os = "linux")]
pub(crate) mod failures;
pub(crate) mod growth;
pub(crate) mod runs;
#[cfg(target_os = "linux")]
pub(crate) mod searches;

use std::process::{Command, Stdio};
use std::{io, thread};

use wait4::Wait4;

/// The resources that a program and its children used.
#[derive(Clone, Copy)]
struct ResourceUsage {
    /// Processor time, in milliseconds.
    cpu: f64,
    /// The most memory that one process held, in MiB.
    memory: f64,
}

fn geometric_mean(figures: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = figures.len() as f64;
    libm::exp(figures.map(libm::log).sum::<f64>() / count)
}

/// Runs a command that must succeed, and discards its output.
fn measure(command: &mut Command) -> io::Result<ResourceUsage> {
    let ended = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?.wait4()?;
    if !ended.status.success() {
        return Err(io::Error::other(format!("{command:?}: {}", ended.status)));
    }
    let cpu = (ended.rusage.utime + ended.rusage.stime).as_secs_f64() * 1e3;
    Ok(ResourceUsage { cpu, memory: ended.rusage.maxrss as f64 / f64::from(1 << 20) })
}

/// Runs two commands at once. On Linux they share one core, so both meet each change of its speed.
fn measure_together([mut first, mut second]: [Command; 2]) -> io::Result<[ResourceUsage; 2]> {
    let both = || {
        // New threads and children inherit this thread's core (sched_setaffinity(2)).
        #[cfg(target_os = "linux")]
        {
            use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
            let mut core = CpuSet::new();
            core.set(sched_getcpu()?)?;
            sched_setaffinity(nix::unistd::Pid::from_raw(0), &core)?;
        }
        let (first, second) = side_by_side(|| measure(&mut first), || measure(&mut second));
        Ok([first?, second?])
    };
    // A thread of its own leaves the caller's cores unchanged.
    side_by_side(both, || ()).0
}

/// Calls `first` on a new thread, and `second` on this one.
fn side_by_side<A: Send, B>(first: impl FnOnce() -> A + Send, second: impl FnOnce() -> B) -> (A, B) {
    thread::scope(|scope| {
        let (first, second) = (scope.spawn(first), second());
        (first.join().expect("a measurement should not panic"), second)
    })
}

/// Like [`measure`], but the time includes children that the command leaves behind. Older commits leave their guests, and
/// wait4(2) counts only the children that were waited for. This process must have no other child.
#[cfg(target_os = "linux")]
fn measure_with_orphans(command: &mut Command) -> io::Result<ResourceUsage> {
    use rustix::process::{WaitOptions, getpid, set_child_subreaper, wait};
    // The fields `cutime` and `cstime` of proc_pid_stat(5), in ticks of 10 ms.
    let of_children = || {
        let stat = std::fs::read_to_string("/proc/self/stat")?;
        let after_name = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        io::Result::Ok(10.0 * after_name.skip(13).take(2).flat_map(str::parse::<f64>).sum::<f64>())
    };
    set_child_subreaper(Some(getpid()))?;
    let (usage, before) = (measure(command)?, of_children()?);
    while wait(WaitOptions::empty()).is_ok() {}
    Ok(ResourceUsage { cpu: usage.cpu + of_children()? - before, ..usage })
}

#[cfg(not(target_os = "linux"))]
use measure as measure_with_orphans;
