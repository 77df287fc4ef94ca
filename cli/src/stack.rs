//! The system's limits on the size of the stack.

use std::panic::resume_unwind;
use std::{fs, thread};

/// Seedbed overflows a smaller stack while it reads its arguments.
const OWN_KIB: u64 = 512;
/// Linux's default. Supervised programs get it, if the hard limit allows.
const USUAL_KIB: u64 = 8192;

pub(crate) const REMEDY: &str = "start Seedbed from a shell with `ulimit -s 8192`";

/// Why Seedbed itself cannot run, if the soft limit is too low.
pub(crate) fn own_shortage() -> Option<String> {
    let kib = limit_kib(0).filter(|kib| *kib < OWN_KIB)?;
    Some(format!("the stack limit is {kib} KiB, but Seedbed needs {OWN_KIB}"))
}

/// Why a supervised program may crash, if the hard limit is too low.
pub(crate) fn shortage_of_programs() -> Option<String> {
    let kib = limit_kib(1).filter(|kib| *kib < USUAL_KIB)?;
    Some(format!("the hard stack limit is {kib} KiB, but programs expect {USUAL_KIB}"))
}

/// Does `work` on a stack of Linux's usual size. The main thread has only 1 MiB on Windows (MSVC's option `/STACK`).
pub(crate) fn on_large_stack<T: Send + 'static>(work: fn() -> T) -> T {
    let builder = thread::Builder::new().stack_size((USUAL_KIB << 10) as usize);
    let worker = builder.spawn(work).expect("the system should grant a thread");
    worker.join().unwrap_or_else(|panic| resume_unwind(panic))
}

/// The columns of proc_pid_limits(5) are the soft and the hard limit. `None` if there is no limit, or no `/proc`.
fn limit_kib(column: usize) -> Option<u64> {
    let limits = fs::read_to_string("/proc/self/limits").ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix("Max stack size"))?;
    Some(line.split_whitespace().nth(column)?.parse::<u64>().ok()? >> 10)
}
