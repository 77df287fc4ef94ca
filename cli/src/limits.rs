//! Time and memory limits for one run.

use std::process::ExitCode;
use std::time::Duration;

use cpu_time::ThreadTime;
use testbed::Exceeded;
use testbed::commands::guest_cpu_time;
use testbed::snapshots::Snapshots;

use crate::args::LimitArgs;
use crate::memory;
use crate::problem::Problem;
use crate::snapshots;
use crate::stopwatch::Stopwatch;

/// The minimum interval between memory measurements. Their cost grows with memory use, so they are also limited to `1 /
/// MEASURE_SHARE` of the run's time.
const MEASURE_EVERY: Duration = Duration::from_millis(1);
const MEASURE_SHARE: u32 = 100;

/// A run that holds less is not stopped when the machine runs low on memory.
const SMALL_BYTES: u64 = 16 << 20;

/// The limits for one run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    time: Option<Duration>,
    /// In bytes. If `None`, a run is stopped only when memory is low and the run exceeds its share.
    memory: Option<u64>,
    /// The number of parallel runs.
    jobs: u64,
}

impl Limits {
    /// The limits for each of `jobs` parallel runs.
    ///
    /// # Errors
    /// If memory is to be limited and this program does not count it: see [`count_memory`](crate::count_memory).
    pub(crate) fn new(args: LimitArgs, jobs: usize) -> Result<Self, Problem> {
        if args.memory.is_some() && memory::held().is_none() {
            return Err(Problem::MemoryNotCounted);
        }
        Ok(Self { time: args.timeout, memory: args.memory, jobs: jobs as u64 })
    }

    /// The snapshots that runs may use. The memory of a branch is not counted, so a limit on it excludes them.
    pub(crate) fn snapshots(self) -> Option<&'static Snapshots> {
        snapshots::shared().filter(|_| self.memory.is_none())
    }

    /// The callback for [`testbed::run_spec_within`]. The run must start now, from this thread.
    pub(crate) fn watch(self) -> impl FnMut() -> Option<Exceeded> {
        let (begun, before) = (Stopwatch::start(), memory::held().unwrap_or_default());
        let mut next = Duration::ZERO;
        move || {
            let took = begun.elapsed();
            if let Some(most) = self.time.filter(|most| took > *most) {
                return Some(Exceeded::Time(most));
            }
            if took < next {
                return None;
            }
            let holds = memory::held()?.saturating_sub(before);
            let share = || (holds > SMALL_BYTES).then(|| memory::share(self.jobs)).flatten();
            let most = self.memory.or_else(share);
            next = begun.elapsed() + MEASURE_EVERY.max((begun.elapsed() - took) * MEASURE_SHARE);
            most.filter(|most| holds > *most).map(Exceeded::Memory)
        }
    }
}

/// A callback for [`testbed::run_spec_within`] that does not depend on the machine's load. The run must start now, on
/// this thread.
pub(crate) fn cpu_watch(most: Duration) -> impl FnMut() -> Option<Exceeded> {
    let begun = ThreadTime::now();
    let of_guests = guest_cpu_time();
    move || (begun.elapsed() + (guest_cpu_time() - of_guests) > most).then_some(Exceeded::CpuTime(most))
}

/// Carries out the one run for which a sweep has started this process.
pub(crate) fn serve_isolated_run() -> ExitCode {
    #[cfg(unix)]
    crate::interrupt::exit_with_parent();
    let served =
        testbed::sweep::isolated::serve(|time, memory| Box::new(Limits { time, memory, jobs: 1 }.watch()));
    served.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use testbed::scenario::Scenario;
    use testbed::{RunContext, Seed};

    use super::*;

    #[test]
    fn exceeding_the_memory_limit_aborts_the_run_without_a_leak() {
        let limits = || Limits::new(LimitArgs { timeout: None, memory: Some(1 << 20) }, 1);
        assert!(
            matches!(limits(), Err(Problem::MemoryNotCounted)),
            "a memory limit should be refused while memory counting is not set up"
        );
        crate::count_memory(allocator::held);
        let text = "name = \"small\"\n[[workload]]\nkind = \"kv\"\n";
        let spec = Scenario::parse("small.toml", text, &[])
            .expect("the test scenario should parse")
            .spec(Seed(7), None);
        let spec = spec.expect("building a run from the test scenario should succeed");
        let run = || {
            let mut watch =
                limits().expect("a memory limit should be accepted once memory counting is set up").watch();
            testbed::run_spec_within(&spec, RunContext::default(), &mut watch)
                .err()
                .expect("the run should exceed 1 MiB")
        };
        // The first run allocates statics that are never freed, so measure the second run.
        assert_eq!(run().limit, Exceeded::Memory(1 << 20));
        let before = allocator::held();
        run();
        assert!(allocator::held() <= before, "the aborted run leaked memory");
    }
}
