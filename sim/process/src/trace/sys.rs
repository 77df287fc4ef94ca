//! Calls that `nix` lacks, or offers only for the classic signals.

#![expect(unsafe_code, reason = "each block has its proof")]

use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::ptr::NonNull;
use std::sync::atomic::AtomicU64;

use nix::errno::Errno;
use nix::libc::{self, c_int, c_uint};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::unistd::Pid;

use super::start::STACK_BYTES;
use crate::abi::SignalRecord;

const _: () = assert!(size_of::<SignalRecord>() == size_of::<libc::siginfo_t>());

/// How far a thread runs, unless a signal or an event stops it sooner.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    Event,
    /// The next entry into a system call, or exit from one.
    Call,
    Instruction,
}

/// Resumes a stopped thread, and delivers the signal unless it is 0.
pub(super) fn resume(thread: Pid, until: Until, signal: c_int) -> nix::Result<()> {
    let request: c_uint = match until {
        Until::Event => libc::PTRACE_CONT,
        Until::Call => libc::PTRACE_SYSCALL,
        Until::Instruction => libc::PTRACE_SINGLESTEP,
    };
    // SAFETY: these requests take a number as their data, and touch no memory of ours.
    Errno::result(unsafe { libc::ptrace(request as _, thread.as_raw(), 0_usize, signal as usize) }).map(drop)
}

/// Reads a set of registers, such as `NT_PRSTATUS`. Returns how many bytes of `room` it fills.
pub(crate) fn read_register_set(thread: Pid, set: c_int, room: &mut [u8]) -> nix::Result<usize> {
    let mut part = libc::iovec { iov_base: room.as_mut_ptr().cast(), iov_len: room.len() };
    // SAFETY: the kernel writes at most `iov_len` bytes of `room`, and their number to `part` (ptrace(2)).
    Errno::result(unsafe {
        libc::ptrace(libc::PTRACE_GETREGSET as _, thread.as_raw(), set as usize, &raw mut part)
    })?;
    Ok(part.iov_len)
}

/// Sets the first registers of a set.
pub(crate) fn write_register_set(thread: Pid, set: c_int, bytes: &[u8]) -> nix::Result<()> {
    let mut part = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
    // SAFETY: the kernel reads at most `iov_len` bytes of `bytes`, and writes only `part` (ptrace(2)).
    Errno::result(unsafe {
        libc::ptrace(libc::PTRACE_SETREGSET as _, thread.as_raw(), set as usize, &raw mut part)
    })
    .map(drop)
}

/// Waits until a thread stops or ends, and returns the status.
pub(super) fn wait(thread: Pid) -> nix::Result<c_int> {
    let mut status = 0;
    loop {
        // SAFETY: the kernel writes one int, and `status` is one.
        match Errno::result(unsafe { libc::waitpid(thread.as_raw(), &raw mut status, libc::__WALL) }) {
            Err(Errno::EINTR) => {}
            waited => return waited.map(|_| status),
        }
    }
}

pub(crate) fn send_signal(process: Pid, thread: Pid, signal: c_int) -> nix::Result<()> {
    // SAFETY: all arguments are numbers.
    Errno::result(unsafe { libc::syscall(libc::SYS_tgkill, process.as_raw(), thread.as_raw(), signal) })
        .map(drop)
}

pub(super) fn blocked_signals(thread: Pid) -> nix::Result<u64> {
    /// From `linux/ptrace.h`.
    const PTRACE_GETSIGMASK: c_uint = 0x420a;
    let mut mask = 0_u64;
    // SAFETY: the kernel writes as many bytes as the third argument says, and `mask` has them.
    Errno::result(unsafe {
        libc::ptrace(PTRACE_GETSIGMASK as _, thread.as_raw(), size_of::<u64>(), &raw mut mask)
    })?;
    Ok(mask)
}

pub(super) fn set_blocked_signals(thread: Pid, mask: u64) -> nix::Result<()> {
    /// From `linux/ptrace.h`.
    const PTRACE_SETSIGMASK: c_uint = 0x420b;
    // SAFETY: the kernel reads as many bytes as the third argument says, and `mask` has them.
    Errno::result(unsafe {
        libc::ptrace(PTRACE_SETSIGMASK as _, thread.as_raw(), size_of::<u64>(), &raw const mask)
    })
    .map(drop)
}

/// Replaces the record of the signal at which a thread has stopped.
pub(super) fn set_signal_record(thread: Pid, record: &SignalRecord) -> nix::Result<()> {
    // SAFETY: the kernel reads one `siginfo_t`, which has the size of `record`. It needs no alignment.
    Errno::result(unsafe {
        libc::ptrace(libc::PTRACE_SETSIGINFO, thread.as_raw(), 0_usize, &raw const *record)
    })
    .map(drop)
}

/// The address whose access has raised the SIGSEGV at which a thread has stopped.
pub(super) fn fault_address(thread: Pid) -> nix::Result<u64> {
    let record = nix::sys::ptrace::getsiginfo(thread)?;
    // SAFETY: the kernel has written the whole record, and any bytes are a valid raw pointer. It is never followed.
    Ok(unsafe { record.si_addr() } as u64)
}

/// Each mapped file takes one of the supervisor's descriptors, and the usual soft limit is only 1 024.
pub(crate) fn raise_descriptor_limit() -> nix::Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard)
}

/// The soft limits of a real process, as far as the host's hard ones allow. Those of the user's shell must not show.
const REAL_LIMITS: [(Resource, u64); 7] = [
    (Resource::RLIMIT_STACK, STACK_BYTES),
    (Resource::RLIMIT_CORE, 0),
    (Resource::RLIMIT_AS, libc::RLIM_INFINITY),
    (Resource::RLIMIT_DATA, libc::RLIM_INFINITY),
    (Resource::RLIMIT_CPU, libc::RLIM_INFINITY),
    (Resource::RLIMIT_NPROC, libc::RLIM_INFINITY),
    (Resource::RLIMIT_SIGPENDING, libc::RLIM_INFINITY),
];

/// Makes a command start traced and with fixed addresses. It dies with the thread that starts it.
pub(super) fn start_traced(command: &mut Command) {
    let prepare = || {
        for (resource, wanted) in REAL_LIMITS {
            let (_, hard) = getrlimit(resource)?;
            setrlimit(resource, wanted.min(hard), hard)?;
        }
        // SAFETY: all arguments are numbers.
        let has_failed = unsafe {
            libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL as usize) < 0
                || libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1_usize, 0_usize, 0_usize, 0_usize) < 0
                || libc::personality(libc::ADDR_NO_RANDOMIZE as _) < 0
                || libc::ptrace(libc::PTRACE_TRACEME, 0, 0_usize, 0_usize) < 0
                || libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV as usize) < 0
        };
        if has_failed { Err(io::Error::last_os_error()) } else { Ok(()) }
    };
    // SAFETY: the closure runs between `fork` and `exec`. It only makes system calls, so it neither allocates nor locks.
    unsafe { command.pre_exec(prepare) };
}

/// The first words of a file in memory, mapped into the supervisor. That saves two system calls at each stop.
pub(super) struct MappedWords(NonNull<[AtomicU64; Self::COUNT]>);

impl MappedWords {
    const COUNT: usize = 8;
    const BYTES: NonZeroUsize = NonZeroUsize::new(8 * Self::COUNT).expect("the count is not zero");

    /// The file must be at least that long. Otherwise an access ends the process with SIGBUS.
    pub(super) fn new(file: &File) -> nix::Result<Self> {
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses the address, so the mapping replaces no memory.
        unsafe { mmap(None, Self::BYTES, access, MapFlags::MAP_SHARED, file, 0) }.map(|at| Self(at.cast()))
    }

    /// The word at an offset in bytes.
    pub(super) fn at(&self, offset: u64) -> &AtomicU64 {
        // SAFETY: the mapping is aligned to a page, and lives as long as `self`. Any bytes are valid atomics, and
        // atomics allow guests to change them.
        let words = unsafe { self.0.as_ref() };
        &words[offset as usize / 8]
    }
}

impl Drop for MappedWords {
    fn drop(&mut self) {
        // SAFETY: this is the mapping of `new`, and no reference into it outlives `self`.
        let _ = unsafe { munmap(self.0.cast(), Self::BYTES.get()) };
    }
}
