//! The simulation's answers to the intercepted calls of one thread.
//!
//! A memory allocator may ask for the time or for random bytes. So those answers allocate nothing, and the state has no
//! destructor to register.

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::time::Duration;

use contract::Time;
use sim::rng::philox;

use super::{Leak, LeakKind};
use crate::helper_thread::on_own_machine;
use crate::machine::Node;
use crate::task::running;

/// Requests for more random bytes than this share a counter.
const LENGTH_MAX: usize = 64;

/// The readings of a machine's clocks.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clocks {
    pub(super) monotonic: Duration,
    pub(super) wall: Duration,
}

impl Clocks {
    pub(crate) fn of(node: &Node) -> Self {
        let env = &node.0.env;
        // Libraries convert between tokio's instants and the standard ones, so the two clocks must agree.
        let monotonic = if node.0.tokio.is_some() { env.world_time() } else { env.steady() };
        Self {
            monotonic: monotonic.since(Time::ZERO),
            wall: node.start_date() + node.clock().since(Time::ZERO),
        }
    }
}

struct ThreadState {
    /// The key of the random bytes. `None` while calls are passed on.
    key: Cell<Option<u64>>,
    /// The requests for random bytes so far, by length. A library that seeds a static draws only in the first run of a
    /// process. With one counter, that would shift the bytes of all other callers.
    requests: [Cell<u32>; LENGTH_MAX + 1],
    fixed_clocks: Cell<Option<Clocks>>,
    /// The next new thread is one that the simulation controls.
    expects_thread: Cell<bool>,
}

thread_local! {
    static STATE: ThreadState = const {
        ThreadState {
            key: Cell::new(None),
            requests: [const { Cell::new(0) }; LENGTH_MAX + 1],
            fixed_clocks: Cell::new(None),
            expects_thread: Cell::new(false),
        }
    };
}

/// Restores the thread's earlier mode.
pub(crate) struct ModeGuard(Option<u64>);

impl Drop for ModeGuard {
    fn drop(&mut self) {
        STATE.with(|state| state.key.set(self.0));
    }
}

/// Answers this thread's calls, until the guard is dropped. Its earlier requests for random bytes have no effect.
pub(crate) fn simulate(key: u64) -> ModeGuard {
    let guard = simulate_keeping_requests(key);
    STATE.with(|state| state.requests.iter().for_each(|count| count.set(0)));
    guard
}

/// Like [`simulate`], but the requests since the thread's start count.
///
/// mimalloc draws as many bytes as `rand` at a thread's first allocation (`_mi_heap_init` in its `heap.c`). Whether a
/// thread's start allocates depends on the number of other threads. Saved replays rely on that draw being counted.
pub(super) fn simulate_keeping_requests(key: u64) -> ModeGuard {
    // The allocator's draw must come before any other.
    drop(std::hint::black_box(Box::new(0_u8)));
    // The first use of the current machine allocates. That must not happen within the allocator's call for the time.
    drop(running());
    ModeGuard(STATE.with(|state| state.key.replace(Some(key))))
}

/// Passes this thread's calls on, until the guard is dropped. `None` if it did so already.
fn suspend() -> Option<ModeGuard> {
    STATE.with(|state| state.key.take()).map(|key| ModeGuard(Some(key)))
}

/// Sets the clocks of a thread that polls no task.
#[cfg(feature = "tokio")]
pub(crate) fn fix_clocks(clocks: Option<Clocks>) {
    STATE.with(|state| state.fixed_clocks.set(clocks));
}

/// Announces a thread that is no leak. Returns a key for its random bytes, if this thread is simulating.
#[cfg(feature = "tokio")]
pub(crate) fn expect_thread() -> Option<u64> {
    STATE.with(|state| state.expects_thread.set(true));
    let mut key = [0; 8];
    fill_random(&mut key).then(|| u64::from_le_bytes(key))
}

/// The clocks of the machine whose code runs. `None` means the real ones.
pub(super) fn clocks() -> Option<Clocks> {
    let _guard = suspend()?;
    let of_machine = || running().filter(|node| !node.0.env.is_world_busy()).map(|node| Clocks::of(&node));
    STATE.with(|state| state.fixed_clocks.get()).or_else(of_machine)
}

/// Returns whether the seed has filled the buffer.
pub(super) fn fill_random(buffer: &mut [u8]) -> bool {
    STATE.with(|state| {
        let class = buffer.len().min(LENGTH_MAX);
        let request = state.requests[class].replace(state.requests[class].get().wrapping_add(1));
        let Some(key) = state.key.get() else { return false };
        let blocks = (0..).flat_map(|block| philox(key, (class as u64) << 32 | u64::from(request), block));
        buffer.iter_mut().zip(blocks.flat_map(u32::to_le_bytes)).for_each(|(to, byte)| *to = byte);
        true
    })
}

/// Reports a call that leaves the simulation, if a program makes it. Returns whether the call may go on.
pub(super) fn permits(kind: impl FnOnce() -> LeakKind) -> bool {
    let Some(_guard) = suspend() else { return true };
    let kind = kind();
    if kind == LeakKind::Thread && STATE.with(|state| state.expects_thread.take()) {
        return true;
    }
    // Unwinding is cheap. The names are looked up only when the leak is shown.
    let leak = Leak { kind, backtrace: Backtrace::force_capture() };
    let report = |node: &Node| {
        let listener = node.0.shared.leaks.get().filter(|_| !node.0.env.is_world_busy());
        // On behalf of a helper thread, this runs on the world's thread. The listener reads files for the backtrace.
        let _guard = suspend();
        listener.is_none_or(|listener| listener(node.0.address, leak))
    };
    on_own_machine(report).unwrap_or(true)
}
