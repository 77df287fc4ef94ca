//! The code of ours that guests run: a call, the vDSO, `libvoidstar.so` and the probe.

#![expect(unsafe_code, reason = "each block has its proof")]

use nix::libc;

use crate::arch::guest_code::guest_code;
use crate::trace::VDSO_CODE_ADDRESS;
use crate::trace::page::{BUDGET_AT, MONOTONIC_AT, PAGE_ADDRESS, READ_NANOS_MAX, STEP_AT, WALL_OFFSET_AT};

/// The instruction `syscall`.
pub(crate) const CALL: [u8; 2] = [0x0f, 0x05];

/// In the order of the code.
pub(crate) const VDSO_FUNCTIONS: [&str; 3] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];
/// The vDSO has no code to which a signal's handler returns. Programs bring their own.
pub(crate) const RESTORER_AT: Option<usize> = None;

/// The size of the vDSO's code. Its three functions begin at thirds of it.
pub(crate) const VDSO_CODE_BYTES: usize = 480;

// Each function takes one read from the budget, and makes the real call once that is spent. So a loop on the clock
// yields. Clocks 0 and 5 are wall clocks. Clocks 2 and 3 count CPU time, and need the real call like those above 7.
guest_code! {
    static VDSO_CODE: [u8; VDSO_CODE_BYTES] = "seedbed_vdso_code";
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
    page = const PAGE_ADDRESS,
    monotonic = const MONOTONIC_AT,
    wall = const WALL_OFFSET_AT,
    budget = const BUDGET_AT,
    step = const STEP_AT,
    step_max = const READ_NANOS_MAX,
    third = const VDSO_CODE_BYTES / 3,
}

/// The size of the code of `libvoidstar.so`. Its three routines begin at thirds of it.
pub(crate) const VOIDSTAR_CODE_BYTES: usize = 288;

// It expects the path of the records' file right after its end. It changes no register that a function must
// preserve (System V ABI for AMD64, §3.2.1).
guest_code! {
    static VOIDSTAR_CODE: [u8; VOIDSTAR_CODE_BYTES] = "seedbed_voidstar_code";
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
    flags = const libc::O_WRONLY | libc::O_APPEND | libc::O_CREAT | libc::O_CLOEXEC,
    mode = const 0o666,
    open = const libc::SYS_open,
    writev = const libc::SYS_writev,
    close = const libc::SYS_close,
    getrandom = const libc::SYS_getrandom,
    third = const VOIDSTAR_CODE_BYTES / 3,
}

/// The size of the code of the [probe](crate::probe).
pub(crate) const PROBE_CODE_BYTES: usize = 128;

// It stores each fact in a new page, and then writes those bytes.
guest_code! {
    static PROBE_CODE: [u8; PROBE_CODE_BYTES] = "seedbed_probe_code";
    // The addresses of a mapping, the stack and the heap.
    "xor edi, edi", "mov esi, 4096", "mov edx, {rights}", "mov r10d, {flags}", "xor r9d, r9d", "mov eax, {mmap}", "syscall",
    "mov rbp, rax", "mov [rbp], rax", "mov [rbp + 8], rsp", "mov eax, {brk}", "syscall", "mov [rbp + 16], rax",
    // The clock of the vDSO, and the counter.
    "mov edi, 1", "lea rsi, [rbp + 24]", "movabs rax, {vdso}", "call rax", "rdtsc", "mov [rbp + 40], rax",
    // The start of the processor's name.
    "mov eax, 0x80000002", "cpuid", "mov [rbp + 48], rax",
    "mov edi, 1", "mov rsi, rbp", "mov edx, 56", "mov eax, {write}", "syscall",
    ".org seedbed_probe_code + {len}, 0xcc",
    rights = const libc::PROT_READ | libc::PROT_WRITE,
    flags = const libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
    mmap = const libc::SYS_mmap,
    brk = const libc::SYS_brk,
    write = const libc::SYS_write,
    vdso = const VDSO_CODE_ADDRESS,
}

/// The hash of the probe's output, on an AMD EPYC.
pub(crate) const PROBE_DIGEST: u64 = 0x7660_a775_a72e_d7fd;
