//! Makes the standard library's clocks and randomness follow the seed, and notices calls that leave the simulation.
//!
//! [`intercept_std!`](crate::intercept_std) defines a few functions of the C library in the binary itself. A binary
//! without that macro has none of them. Each passes its call on, unless the thread is [simulating](on_new_thread).
//!
//! The standard library and `rand` seed their generators once for each thread. So each run needs a new thread.

#[cfg_attr(
    not(all(
        target_os = "linux",
        target_env = "gnu",
        target_arch = "x86_64",
        not(target_feature = "crt-static")
    )),
    path = "unavailable.rs"
)]
#[doc(hidden)]
pub mod hooks;
#[cfg_attr(
    not(all(
        target_os = "linux",
        target_env = "gnu",
        target_arch = "x86_64",
        not(target_feature = "crt-static")
    )),
    expect(dead_code, reason = "only the hooks ask")
)]
pub(crate) mod thread;

use std::backtrace::Backtrace;
use std::path::PathBuf;
use std::rc::Rc;

use contract::{Address, Seed};
use sim::rng::{Keys, Purpose};

pub use self::hooks::is_linked;
use crate::machine::Shared;

/// The stack of a main thread on Linux.
const STACK_BYTES: usize = 8 << 20;

/// A program's call that reaches the real machine.
#[derive(Debug)]
#[non_exhaustive]
pub struct Leak {
    /// What the call uses.
    pub kind: LeakKind,
    /// The stack at the call.
    pub backtrace: Backtrace,
}

/// The part of the real machine that a call uses.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeakKind {
    /// A file or folder.
    File(PathBuf),
    /// A socket, or the resolver.
    Socket,
    /// A new thread.
    Thread,
    /// A sleep of the thread.
    Sleep,
}

/// Receives each leak with its machine. Returns whether the call may go on. If not, it fails with `EPERM`.
pub type LeakListener = Rc<dyn Fn(Address, Leak) -> bool>;

impl Shared {
    /// Sets the listener for leaks.
    pub fn on_leak(&self, listener: Option<LeakListener>) {
        self.leaks.set(listener);
    }
}

/// Does `run` on a new thread, whose calls are intercepted. The caller waits for it.
///
/// # Panics
/// If `run` does, or the system grants no thread.
pub fn on_new_thread<T: Send>(seed: Seed, run: impl FnOnce() -> T + Send) -> T {
    on_new_thread_while(seed, run, || {})
}

/// Like [`on_new_thread`]. The caller does `meanwhile` before it waits.
///
/// # Panics
/// If either closure does, or the system grants no thread.
pub fn on_new_thread_while<T: Send>(
    seed: Seed,
    run: impl FnOnce() -> T + Send,
    meanwhile: impl FnOnce(),
) -> T {
    let simulated = move || {
        let _guard = is_linked().then(|| thread::simulate_keeping_requests(random_key(seed)));
        run()
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .stack_size(STACK_BYTES)
            .spawn_scoped(scope, simulated)
            .expect("the system should grant a thread for each run");
        meanwhile();
        let result = thread.join();
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Does `run` with this thread's calls intercepted. Generators that the thread has seeded before keep their state.
pub fn on_this_thread<T>(seed: Seed, run: impl FnOnce() -> T) -> T {
    let _guard = is_linked().then(|| thread::simulate(random_key(seed)));
    run()
}

fn random_key(seed: Seed) -> u64 {
    Keys::new(seed).key(Purpose::new("std"), 0)
}
