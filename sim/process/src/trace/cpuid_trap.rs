//! Traps `CPUID` in the supervisor too, which makes a stop cheaper.
//!
//! Linux writes a register of the processor at each switch between a thread that traps `CPUID` and one that does not
//! (`__switch_to_xtra` in `arch/x86/kernel/process.c`). In a virtual machine, those writes take a tenth of a run.
//!
//! Any library may execute `CPUID`, and new threads inherit the trap (arch_prctl(2), `ARCH_SET_CPUID`). So a handler of
//! SIGSEGV lifts the trap, and the instruction runs again. `execve` lifts it too.

#![expect(unsafe_code, reason = "each block has its proof")]

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::{mem, ptr};

use nix::libc::{self, siginfo_t};
use syscalls::{Sysno, syscall2};

/// From `asm/prctl.h`. The value 0 stands for the trap.
const ARCH_GET_CPUID: usize = 0x1011;
pub(super) const ARCH_SET_CPUID: usize = 0x1012;

type Handler = extern "C" fn(c_int, *mut siginfo_t, *mut c_void);

/// The action for SIGSEGV that our handler has replaced. Rust's runtime has one that reports a stack overflow.
static FORMER_ACTION: OnceLock<libc::sigaction> = OnceLock::new();

thread_local! {
    static STATE: Cell<TrapState> = const { Cell::new(TrapState::Unwanted) };
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TrapState {
    Unwanted,
    Set,
    /// The thread needed `CPUID`. The trap returns before the next guest resumes.
    Lifted,
}

/// The trap of this thread. It must be dropped on the same thread.
pub(super) struct CpuidTrap(());

impl CpuidTrap {
    /// Returns `None` if the processor has no such trap, or if another handler has replaced ours. That only costs speed.
    pub(super) fn new() -> Option<Self> {
        // Only a processor with the trap accepts its removal. Others need no handler.
        (set_trap(false) && install_handler() && set_trap(true)).then(|| {
            STATE.set(TrapState::Set);
            Self(())
        })
    }
}

impl Drop for CpuidTrap {
    fn drop(&mut self) {
        STATE.set(TrapState::Unwanted);
        set_trap(false);
    }
}

/// Lets this thread execute `CPUID` without a signal, until [`renew`].
pub(super) fn lift() {
    if STATE.get() == TrapState::Set {
        STATE.set(TrapState::Lifted);
        set_trap(false);
    }
}

/// Sets this thread's trap again, if it was lifted.
pub(super) fn renew() {
    if STATE.get() == TrapState::Lifted {
        STATE.set(TrapState::Set);
        set_trap(true);
    }
}

/// Returns whether the processor can trap `CPUID`.
fn set_trap(is_on: bool) -> bool {
    // SAFETY: both arguments are numbers. A trapped instruction only runs again, after `on_segmentation_fault`.
    unsafe { syscall2(Sysno::arch_prctl, ARCH_SET_CPUID, usize::from(!is_on)) }.is_ok()
}

fn has_trap() -> bool {
    // SAFETY: this request ignores its argument, and changes nothing.
    unsafe { syscall2(Sysno::arch_prctl, ARCH_GET_CPUID, 0) == Ok(0) }
}

/// Sets the action for SIGSEGV if one is given, and returns the action from before.
fn swap_action(new: Option<&libc::sigaction>) -> libc::sigaction {
    // SAFETY: zeros are a valid `sigaction`, and both pointers outlive the call. `new` has the default action, the handler
    // below, or the one that it has replaced.
    unsafe {
        let mut old = mem::zeroed();
        libc::sigaction(libc::SIGSEGV, new.map_or(ptr::null(), ptr::from_ref), &raw mut old);
        old
    }
}

/// Installs the handler once for the process, and returns whether it is still there.
fn install_handler() -> bool {
    let handler = on_segmentation_fault as Handler as usize;
    FORMER_ACTION.get_or_init(|| {
        // A thread whose stack has overflowed needs the alternate one.
        let sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        swap_action(Some(&libc::sigaction { sa_sigaction: handler, sa_flags, ..swap_action(None) }))
    });
    swap_action(None).sa_sigaction == handler
}

/// It only makes system calls and uses constant-initialised memory, so it is safe in a signal (signal-safety(7)).
extern "C" fn on_segmentation_fault(signal: c_int, record: *mut siginfo_t, context: *mut c_void) {
    // The instruction runs again after the return. A real fault then comes back here, without the trap.
    if has_trap() {
        // A thread that has inherited the trap has no state.
        set_trap(false);
        return lift();
    }
    match FORMER_ACTION.get() {
        Some(former) if former.sa_flags & libc::SA_SIGINFO != 0 && former.sa_sigaction > libc::SIG_IGN => {
            // SAFETY: with `SA_SIGINFO`, an action other than `SIG_DFL` and `SIG_IGN` is such a function (sigaction(2)).
            let handler = unsafe { mem::transmute::<usize, Handler>(former.sa_sigaction) };
            handler(signal, record, context);
        }
        // Any other action gets the repeated fault from the kernel.
        Some(former) => drop(swap_action(Some(former))),
        // The installation is still under way. The fault repeats until it has ended.
        None => {}
    }
}

#[cfg(test)]
mod tests {
    use std::arch::x86_64::__cpuid;
    use std::hint::black_box;
    use std::process::Command;
    use std::{env, thread};

    use super::*;
    use crate::can_hide_rdrand;

    #[test]
    fn supervisor_and_its_new_threads_can_execute_cpuid() {
        let vendor = || black_box(__cpuid(black_box(0))).ebx;
        let (expected, trap) = (vendor(), CpuidTrap::new());
        assert_eq!([trap.is_some(), has_trap()], [can_hide_rdrand(); 2]);
        thread::scope(|scope| drop(scope.spawn(|| assert_eq!(vendor(), expected))));
        assert_eq!((vendor(), has_trap()), (expected, false));
        renew();
        assert_eq!(has_trap(), trap.is_some());
        drop(trap);
        renew();
        assert!(!has_trap());
    }

    /// The test runs itself in a child, which dies.
    #[test]
    fn stack_overflow_is_still_reported() {
        fn recurse(depth: u64) -> u64 {
            if black_box(true) { black_box(recurse(depth + 1)) + 1 } else { depth }
        }
        if env::var_os("SEEDBED_TEST_OVERFLOW").is_some() {
            let _trap = CpuidTrap::new();
            recurse(0);
        }
        let mut child = Command::new(env::current_exe().expect("the test should have a path"));
        child.arg("stack_overflow_is_still_reported").env("SEEDBED_TEST_OVERFLOW", "1");
        let errors = child.output().expect("the test should start").stderr;
        let errors = String::from_utf8_lossy(&errors);
        assert!(errors.contains("has overflowed its stack"), "{errors}");
    }
}
