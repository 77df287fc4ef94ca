//! Gives a run a thread of its own, so that the generators of `HashMap` and `rand` start from its seed.

use contract::Seed;
use program::intercept;

use crate::observe::ThreadLogging;

/// A value that goes to the run's thread or comes back from it.
struct Handover<T>(T);

// SAFETY: only `on_own_thread` uses this type, and only `programs::run` calls that. Its values are not `Send` because of
// `Rc`, `RefCell` and boxed closures. Those forbid use by two threads at once, and that cannot happen: the caller's
// thread only waits from the spawn to the join, and both are synchronisation points. The caller's thread-locals outlive
// the run. The result and the timeline hold plain data, and so nothing of the run's thread. Values that check their
// thread, such as tasks and sockets, are created and dropped within the run.
#[expect(unsafe_code, reason = "see the proof above")]
unsafe impl<T> Send for Handover<T> {}

impl<T> Handover<T> {
    /// A closure that used the field would capture only the field.
    fn take(self) -> T {
        self.0
    }
}

/// Carries out a run with the standard library intercepted, if this binary can do that.
pub(super) fn on_own_thread<T>(seed: Seed, run: impl FnOnce() -> T) -> T {
    if !intercept::is_linked() {
        return run();
    }
    let work = Handover((run, ThreadLogging::take()));
    let result = intercept::on_new_thread(seed, move || {
        let (run, logging) = work.take();
        Handover(logging.during(run))
    });
    result.take()
}
