//! Gives the supervisor's thread the same traps as its guests, which makes their stops cheaper.
//!
//! Guests trap `RDTSC` and `CPUID`. Linux writes a control register for each trap in which two tasks differ, whenever it
//! switches between them (`__switch_to_xtra` in `arch/x86/kernel/process.c`). In a virtual machine, each such write is an
//! exit to the hypervisor. Those exits can cost several times as much as the rest of a stop.
//!
//! The supervisor seldom needs either instruction. If it meets one, a handler of SIGSEGV lifts the traps, and the
//! instruction runs again. The next stop sets them anew.

#![expect(unsafe_code, reason = "each block has its proof")]

use std::cell::Cell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{LazyLock, OnceLock};

use nix::libc::{self, c_int, c_void, siginfo_t};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, raise, sigaction};

use super::machine::can_hide_rdrand;

/// From `asm/prctl.h`. The argument 0 sets the trap, and 1 lifts it (arch_prctl(2)).
pub(super) const ARCH_SET_CPUID: u64 = 0x1012;

/// The action that SIGSEGV had before. Rust's own reports an overflow of the stack.
static EARLIER_ACTION: OnceLock<SigAction> = OnceLock::new();

thread_local! {
    static ARE_WANTED: Cell<bool> = const { Cell::new(false) };
    static ARE_SET: AtomicBool = const { AtomicBool::new(false) };
}

/// This thread has the traps until the value is dropped. It must start no process other than a guest meanwhile, because
/// the trap of `RDTSC` outlasts `execve`.
pub(crate) struct GuestTraps(());

impl GuestTraps {
    /// `None` if a trap would not come to our handler, which only costs speed.
    pub(crate) fn new() -> Option<Self> {
        static IS_INSTALLED: LazyLock<bool> = LazyLock::new(|| !is_debugged() && install_handler().is_ok());
        let is_blocked = SigSet::thread_get_mask().map_or(true, |mask| mask.contains(Signal::SIGSEGV));
        if is_blocked || !*IS_INSTALLED || !has_our_handler() {
            return None;
        }
        ARE_WANTED.set(true);
        Some(Self(()))
    }
}

impl Drop for GuestTraps {
    fn drop(&mut self) {
        ARE_WANTED.set(false);
        lift();
    }
}

/// Call it before a guest runs.
#[inline]
pub(crate) fn renew() {
    if !ARE_WANTED.get() || ARE_SET.with(|are_set| are_set.swap(true, Ordering::SeqCst)) {
        return;
    }
    let traps_cpuid = can_hide_rdrand();
    // The handler looks only for the first trap, so the second must not come alone.
    // SAFETY: all arguments are numbers. `GuestTraps::new` has seen that the handler gets the faults.
    unsafe {
        if libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV as usize) == 0 && traps_cpuid {
            libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, 0_usize);
        }
    }
}

/// Returns whether the traps were set. It asks the kernel, because a new thread inherits them.
fn lift() -> bool {
    let mut mode: c_int = 0;
    // SAFETY: the kernel writes one int, and `mode` is one.
    unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) };
    if mode != libc::PR_TSC_SIGSEGV {
        return false;
    }
    // SAFETY: all arguments are numbers.
    unsafe {
        libc::syscall(libc::SYS_arch_prctl, ARCH_SET_CPUID, 1_usize);
        libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_ENABLE as usize);
    }
    ARE_SET.with(|are_set| are_set.store(false, Ordering::SeqCst));
    true
}

/// A debugger would show each trap as a crash (proc_pid_status(5)).
fn is_debugged() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    !status.lines().any(|line| line == "TracerPid:\t0")
}

fn install_handler() -> nix::Result<()> {
    // An overflow leaves no room on the thread's own stack.
    let action = SigAction::new(SigHandler::SigAction(on_fault), SaFlags::SA_ONSTACK, SigSet::empty());
    // SAFETY: the handler makes only system calls and atomic accesses, and calls the earlier handler.
    let earlier = unsafe { sigaction(Signal::SIGSEGV, &action) }?;
    EARLIER_ACTION.get_or_init(|| earlier);
    Ok(())
}

/// The program around this library may have replaced it.
fn has_our_handler() -> bool {
    // SAFETY: zeros are a valid `sigaction`. Without a new action, the call only writes the current one there.
    let current = unsafe {
        let mut current: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGSEGV, std::ptr::null(), &raw mut current);
        current
    };
    current.sa_sigaction == on_fault as *const () as usize
}

/// Another fault with the same code comes again without the traps, and then goes to the earlier action.
#[inline(never)]
extern "C" fn on_fault(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes a valid record to a handler with `SA_SIGINFO`.
    let is_protection_fault = unsafe { (*info).si_code } == libc::SI_KERNEL;
    // `lift` fails a call if the processor cannot trap `CPUID`.
    let errno = nix::errno::Errno::last_raw();
    if is_protection_fault && lift() {
        nix::errno::Errno::set_raw(errno);
        return;
    }
    match EARLIER_ACTION.get().map(SigAction::handler) {
        Some(SigHandler::SigAction(earlier)) => earlier(signal, info, context),
        Some(SigHandler::Handler(earlier)) => earlier(signal),
        _ => {
            // SAFETY: the default action runs no code of ours.
            unsafe { libc::signal(libc::SIGSEGV, libc::SIG_DFL) };
            let _ = raise(Signal::SIGSEGV);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::arch::x86_64::__cpuid;
    use std::process::Command;

    use super::*;

    #[test]
    fn trapped_instructions_still_work_and_later_processes_have_no_trap() {
        let vendor = __cpuid(0).ebx;
        let traps = GuestTraps::new().expect("a test should get the traps");
        renew();
        assert!(lift(), "the traps should be set");
        renew();
        // SAFETY: the instruction only reads the counter.
        assert_ne!(unsafe { std::arch::x86_64::_rdtsc() }, 0);
        assert!(!lift(), "the handler should have lifted the traps");
        renew();
        assert_eq!(__cpuid(0).ebx, vendor);
        renew();
        drop(traps);
        renew();
        // The dynamic loader reads the counter.
        assert!(Command::new("true").status().is_ok_and(|status| status.success()));
    }
}
