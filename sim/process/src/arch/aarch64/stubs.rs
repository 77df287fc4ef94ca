//! The code of ours that guests run: a call, the vDSO, `libvoidstar.so` and the probe.
//!
//! It changes no register that a function must preserve (*Procedure Call Standard for the Arm 64-bit Architecture*, §6.1).

#![expect(unsafe_code, reason = "each block has its proof")]

use nix::libc;

use crate::abi::SECOND;
use crate::arch::guest_code::guest_code;
use crate::trace::VDSO_CODE_ADDRESS;
use crate::trace::page::{BUDGET_AT, MONOTONIC_AT, PAGE_ADDRESS, READ_NANOS_MAX, STEP_AT, WALL_OFFSET_AT};

/// The instruction `svc #0`.
pub(crate) const CALL: [u8; 4] = 0xd400_0001_u32.to_le_bytes();

/// In the order of the code.
pub(crate) const VDSO_FUNCTIONS: [&str; 3] =
    ["__kernel_clock_gettime", "__kernel_gettimeofday", "__kernel_rt_sigreturn"];
/// The position in the vDSO's code to which a signal's handler returns.
pub(crate) const RESTORER_AT: Option<usize> = Some(VDSO_CODE_BYTES / 3 * 2);

/// The size of the vDSO's code. Its three functions begin at thirds of it.
pub(crate) const VDSO_CODE_BYTES: usize = 480;

// Each function takes one read from the budget, and makes the real call once that is spent. So a loop on the clock
// yields. Clocks 0 and 5 are wall clocks. Clocks 2 and 3 count CPU time, and need the real call like those above 7.
guest_code! {
    static VDSO_CODE: [u8; VDSO_CODE_BYTES] = "seedbed_vdso_code";
    // clock_gettime(clock, timespec)
    "mov x8, #{clock_gettime}", "cmp w0, #7", "b.hi 8f", "sub w2, w0, #2", "cmp w2, #1", "b.ls 8f",
    "mov w10, w0", "mov x11, x1", "mov x12, #1",
    // Here w10 has the clock, x11 the address of the result, and x12 the nanoseconds in a unit of its fraction.
    "5: mov x9, #{page}", "ldr x2, [x9, #{budget}]", "subs x2, x2, #1", "str x2, [x9, #{budget}]", "b.mi 8f",
    // The monotonic clock advances. The step grows as in `SharedPage::tick`.
    "ldr x3, [x9, #{step}]", "ldr x2, [x9, #{monotonic}]", "add x2, x2, x3", "str x2, [x9, #{monotonic}]",
    "add x3, x3, x3, lsr #3", "mov x4, #{step_max}", "cmp x3, x4", "csel x3, x4, x3, hi", "str x3, [x9, #{step}]",
    "cbz w10, 2f", "cmp w10, #5", "b.ne 3f",
    "2: ldr x3, [x9, #{wall}]", "add x2, x2, x3",
    "3: mov x4, #({second} & 0xffff)", "movk x4, #({second} >> 16), lsl #16",
    "udiv x3, x2, x4", "msub x2, x3, x4, x2", "udiv x2, x2, x12", "stp x3, x2, [x11]", "mov x0, #0", "ret",
    "8: svc #0", "ret",
    // gettimeofday(timeval, zone)
    ".org seedbed_vdso_code + {third}",
    "mov x8, #{gettimeofday}", "cbz x0, 8b", "cbnz x1, 8b", "mov w10, #0", "mov x11, x0", "mov x12, #1000", "b 5b",
    // rt_sigreturn(). Unwinders recognise exactly these instructions (`arch/arm64/kernel/vdso/sigreturn.S`).
    ".org seedbed_vdso_code + 2 * {third}",
    "mov x8, #{rt_sigreturn}", "svc #0",
    clock_gettime = const libc::SYS_clock_gettime,
    gettimeofday = const libc::SYS_gettimeofday,
    rt_sigreturn = const libc::SYS_rt_sigreturn,
    page = const PAGE_ADDRESS,
    monotonic = const MONOTONIC_AT,
    wall = const WALL_OFFSET_AT,
    budget = const BUDGET_AT,
    step = const STEP_AT,
    step_max = const READ_NANOS_MAX,
    second = const SECOND,
    third = const VDSO_CODE_BYTES / 3,
}

/// The size of the code of `libvoidstar.so`. Its three routines begin at thirds of it.
pub(crate) const VOIDSTAR_CODE_BYTES: usize = 384;

// It expects the path of the records' file right after its end.
guest_code! {
    static VOIDSTAR_CODE: [u8; VOIDSTAR_CODE_BYTES] = "seedbed_voidstar_code";
    // fuzz_json_data(record, len). The stack gets the record's `iovec`, that of a newline, and the newline.
    "stp x0, x1, [sp, #-48]!", "add x2, sp, #32", "mov x3, #1", "stp x2, x3, [sp, #16]", "mov x3, #10", "str x3, [x2]",
    // The file is opened each time, because a program may close descriptors that it does not know.
    "mov x0, #{working_folder}", "adr x1, 3f", "mov x2, #({flags} & 0xffff)", "movk x2, #({flags} >> 16), lsl #16",
    "mov x3, #{mode}", "mov x8, #{openat}", "svc #0", "tbnz x0, #63, 2f",
    // One write keeps the lines of several threads apart.
    "mov x9, x0", "mov x1, sp", "mov x2, #2", "mov x8, #{writev}", "svc #0",
    "mov x0, x9", "mov x8, #{close}", "svc #0",
    "2: add sp, sp, #48", "ret",
    // fuzz_get_random(). Signals do not interrupt so short a read (getrandom(2)).
    ".org seedbed_voidstar_code + {third}",
    "str xzr, [sp, #-16]!", "mov x0, sp", "mov x1, #8", "mov x2, #0", "mov x8, #{getrandom}", "svc #0",
    "ldr x0, [sp], #16", "ret",
    // All other functions.
    ".org seedbed_voidstar_code + 2 * {third}",
    "mov x0, #0", "ret",
    ".org seedbed_voidstar_code + 3 * {third}",
    "3:",
    working_folder = const libc::AT_FDCWD,
    flags = const libc::O_WRONLY | libc::O_APPEND | libc::O_CREAT | libc::O_CLOEXEC,
    mode = const 0o666,
    openat = const libc::SYS_openat,
    writev = const libc::SYS_writev,
    close = const libc::SYS_close,
    getrandom = const libc::SYS_getrandom,
    third = const VOIDSTAR_CODE_BYTES / 3,
}

/// The size of the code of the [probe](crate::probe).
pub(crate) const PROBE_CODE_BYTES: usize = 192;

// It stores each fact in a new page, and then writes those bytes.
guest_code! {
    static PROBE_CODE: [u8; PROBE_CODE_BYTES] = "seedbed_probe_code";
    // The addresses of a mapping, the stack and the heap.
    "mov x0, #0", "mov x1, #4096", "mov x2, #{rights}", "mov x3, #{flags}", "mov x5, #0", "mov x8, #{mmap}", "svc #0",
    "mov x19, x0", "mov x1, sp", "stp x0, x1, [x19]", "mov x0, #0", "mov x8, #{brk}", "svc #0", "str x0, [x19, #16]",
    // The clock of the vDSO, and the counter.
    "mov x0, #1", "add x1, x19, #24", "mov x2, #({vdso} & 0xffff)", "movk x2, #({vdso} >> 16 & 0xffff), lsl #16",
    "movk x2, #({vdso} >> 32), lsl #32", "blr x2", "mrs x0, cntvct_el0", "mrs x1, cntfrq_el0", "stp x0, x1, [x19, #40]",
    // The replaced reads of system registers, and an address that `paciasp` must leave unsigned.
    "mrs x0, midr_el1", "mrs x1, ctr_el0", "stp x0, x1, [x19, #56]", "mrs x0, dczid_el0", "hint #25", "stp x0, x30, [x19, #72]",
    // An exclusive sequence, which must succeed in single steps too.
    "2: ldxr x0, [x19]", "add x0, x0, #1", "stxr w1, x0, [x19]", "cbnz w1, 2b",
    "mov x0, #1", "mov x1, x19", "mov x2, #88", "mov x8, #{write}", "svc #0",
    rights = const libc::PROT_READ | libc::PROT_WRITE,
    flags = const libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
    mmap = const libc::SYS_mmap,
    brk = const libc::SYS_brk,
    write = const libc::SYS_write,
    vdso = const VDSO_CODE_ADDRESS,
}

/// The hash of the probe's output, in QEMU.
pub(crate) const PROBE_DIGEST: u64 = 0xf8d7_2e1f_7952_9828;
