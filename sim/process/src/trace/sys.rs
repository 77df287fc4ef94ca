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

use super::page::{BUDGET_AT, MONOTONIC_AT, PAGE_ADDRESS, READ_NANOS_MAX, STEP_AT, WALL_OFFSET_AT};
use super::start::STACK_BYTES;
use crate::abi::SignalRecord;

const _: () = assert!(size_of::<SignalRecord>() == size_of::<libc::siginfo_t>());

/// How far a thread runs, unless a signal or an event stops it sooner.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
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

/// Sets the registers up to `orig_rax`. The kernel checks each register, and those of segments slowly.
pub(super) fn set_general_registers(thread: Pid, mut registers: libc::user_regs_struct) -> nix::Result<()> {
    let iov_len = std::mem::offset_of!(libc::user_regs_struct, rip);
    let mut part = libc::iovec { iov_base: (&raw mut registers).cast(), iov_len };
    // SAFETY: the kernel reads `iov_len` bytes of `registers`, which has more, and writes only `part` (ptrace(2)).
    Errno::result(unsafe {
        libc::ptrace(libc::PTRACE_SETREGSET as _, thread.as_raw(), libc::NT_PRSTATUS as usize, &raw mut part)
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

pub(super) fn send_signal(process: Pid, thread: Pid, signal: c_int) -> nix::Result<()> {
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

/// The size of the vDSO's code. Its three functions begin at thirds of it.
pub(super) const VDSO_CODE_BYTES: usize = 480;

// The code is data to us: only guests run it. Each function takes one read from the budget, and makes the real call once
// that is spent. So a loop on the clock yields. Clocks 0 and 5 are wall clocks. Clocks 2 and 3 count CPU time, and
// need the real call like those above 7.
std::arch::global_asm!(
    ".pushsection .rodata.seedbed_vdso_code, \"a\"",
    ".globl seedbed_vdso_code",
    ".hidden seedbed_vdso_code",
    "seedbed_vdso_code:",
    // clock_gettime(clock, timespec)
    "mov eax, 228", "cmp edi, 7", "ja 8f", "lea ecx, [rdi - 2]", "cmp ecx, 1", "jbe 8f",
    "movabs r8, {page}", "sub qword ptr [r8 + {budget}], 1", "js 8f",
    "call 6f", "cmp edi, 5", "je 2f", "test edi, edi", "jnz 3f",
    "2: add rax, [r8 + {wall}]",
    "3: call 7f", "mov [rsi], rax", "mov [rsi + 8], rdx", "xor eax, eax", "ret",
    // Advances the monotonic clock, and returns it. The step grows as in `SharedPage::tick`.
    "6: mov rcx, [r8 + {step}]", "mov rax, [r8 + {monotonic}]", "add rax, rcx", "mov [r8 + {monotonic}], rax",
    "mov edx, ecx", "shr edx, 3", "add ecx, edx", "mov edx, {step_max}", "cmp ecx, edx", "cmova ecx, edx",
    "mov [r8 + {step}], rcx", "ret",
    // Splits nanoseconds into seconds and the rest.
    "7: xor edx, edx", "mov ecx, 1000000000", "div rcx", "ret",
    "8: syscall", "ret",
    // gettimeofday(timeval, zone)
    ".org seedbed_vdso_code + {third}",
    "mov eax, 96", "test rdi, rdi", "jz 8b", "test rsi, rsi", "jnz 8b",
    "movabs r8, {page}", "sub qword ptr [r8 + {budget}], 1", "js 8b",
    "call 6b", "add rax, [r8 + {wall}]", "call 7b", "mov [rdi], rax",
    "mov eax, edx", "xor edx, edx", "mov ecx, 1000", "div ecx", "mov [rdi + 8], rax", "xor eax, eax", "ret",
    // time(seconds)
    ".org seedbed_vdso_code + 2 * {third}",
    "mov eax, 201", "movabs r8, {page}", "sub qword ptr [r8 + {budget}], 1", "js 8b",
    "call 6b", "add rax, [r8 + {wall}]", "call 7b", "test rdi, rdi", "jz 4f", "mov [rdi], rax",
    "4: ret",
    ".org seedbed_vdso_code + 3 * {third}",
    ".popsection",
    page = const PAGE_ADDRESS,
    monotonic = const MONOTONIC_AT,
    wall = const WALL_OFFSET_AT,
    budget = const BUDGET_AT,
    step = const STEP_AT,
    step_max = const READ_NANOS_MAX,
    third = const VDSO_CODE_BYTES / 3,
);

// SAFETY: the assembly above defines this symbol in read-only memory, and its last `.org` pads it to this size.
unsafe extern "C" {
    #[link_name = "seedbed_vdso_code"]
    pub(super) safe static VDSO_CODE: [u8; VDSO_CODE_BYTES];
}

/// The size of the code of `libvoidstar.so`. Its three routines begin at thirds of it.
pub(super) const VOIDSTAR_CODE_BYTES: usize = 288;

// Only guests run this code too. It expects the path of the records' file right after its end. It changes no register
// that a function must preserve (System V ABI for AMD64, §3.2.1).
std::arch::global_asm!(
    ".pushsection .rodata.seedbed_voidstar_code, \"a\"",
    ".globl seedbed_voidstar_code",
    ".hidden seedbed_voidstar_code",
    "seedbed_voidstar_code:",
    // fuzz_json_data(record, len). The stack gets a newline, its `iovec`, and that of the record.
    "push 10", "mov rax, rsp", "push 1", "push rax", "push rsi", "push rdi",
    // The file is opened each time, because a program may close descriptors that it does not know.
    "lea rdi, [rip + 3f]", "mov esi, {flags}", "mov edx, {mode}", "mov eax, {open}", "syscall",
    "test eax, eax", "js 2f",
    // One write keeps the lines of several threads apart.
    "mov edi, eax", "mov rsi, rsp", "mov edx, 2", "mov eax, {writev}", "syscall",
    "mov eax, {close}", "syscall",
    "2: add rsp, 40", "ret",
    // fuzz_get_random(). Signals do not interrupt so short a read (getrandom(2)).
    ".org seedbed_voidstar_code + {third}",
    "push 0", "mov rdi, rsp", "mov esi, 8", "xor edx, edx", "mov eax, {getrandom}", "syscall", "pop rax", "ret",
    // All other functions.
    ".org seedbed_voidstar_code + 2 * {third}",
    "xor eax, eax", "ret",
    ".org seedbed_voidstar_code + 3 * {third}",
    "3:",
    ".popsection",
    flags = const libc::O_WRONLY | libc::O_APPEND | libc::O_CREAT | libc::O_CLOEXEC,
    mode = const 0o666,
    open = const libc::SYS_open,
    writev = const libc::SYS_writev,
    close = const libc::SYS_close,
    getrandom = const libc::SYS_getrandom,
    third = const VOIDSTAR_CODE_BYTES / 3,
);

// SAFETY: the assembly above defines this symbol in read-only memory, and its last `.org` pads it to this size.
unsafe extern "C" {
    #[link_name = "seedbed_voidstar_code"]
    pub(super) safe static VOIDSTAR_CODE: [u8; VOIDSTAR_CODE_BYTES];
}
