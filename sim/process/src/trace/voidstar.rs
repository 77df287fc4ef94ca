//! Our `libvoidstar.so`, which the SDKs of Antithesis load to send records and to draw random numbers.
//!
//! It makes raw system calls, so one file serves every libc. The symbols are those of `internal/voidstar_handler.go` in
//! the SDK for Go, and of the instrumentation header in that for C++.

use nix::libc;

use super::library::{Function, Library, segment};
use crate::arch::stubs::{VOIDSTAR_CODE, VOIDSTAR_CODE_BYTES};
use crate::files::SDK_FILE;

/// In the order of the code.
#[derive(Clone, Copy)]
enum Routine {
    AppendRecord,
    DrawRandom,
    ReturnZero,
}

const FUNCTIONS: [(&str, Routine); 8] = [
    ("fuzz_json_data", Routine::AppendRecord),
    ("fuzz_get_random", Routine::DrawRandom),
    // Records are not buffered.
    ("fuzz_flush", Routine::ReturnZero),
    // No edge is counted, so all modules can have the offset 0.
    ("init_coverage_module", Routine::ReturnZero),
    // `false` tells the edge not to call again.
    ("notify_coverage", Routine::ReturnZero),
    // The guards stay 0, which marks them as disabled (Clang's manual, "SanitizerCoverage").
    ("__sanitizer_cov_trace_pc_guard_init", Routine::ReturnZero),
    ("__sanitizer_cov_trace_pc_guard", Routine::ReturnZero),
    ("__sanitizer_cov_trace_pc_guard_internal", Routine::ReturnZero),
];

const PAGE_BYTES: u64 = 4096;
const DYNAMIC_AT: u64 = 0x140;
const HASH_AT: u64 = 0x1c0;
const SYMBOLS_AT: u64 = 0x200;
const NAMES_AT: u64 = 0x300;
const CODE_AT: u64 = PAGE_BYTES;

/// The bytes of the library. It appends each record to [`SDK_FILE`], as one line.
pub(crate) fn voidstar_library() -> Vec<u8> {
    let len = VOIDSTAR_CODE_BYTES / 3;
    let writable = libc::PF_R | libc::PF_W;
    let library = Library {
        segments: &[
            // Older versions of glibc relocate the dynamic entries in place, even if they are read-only.
            segment(libc::PT_LOAD, writable, 0, CODE_AT, PAGE_BYTES),
            segment(libc::PT_LOAD, libc::PF_R | libc::PF_X, CODE_AT, PAGE_BYTES, PAGE_BYTES),
            segment(libc::PT_DYNAMIC, writable, DYNAMIC_AT, HASH_AT - DYNAMIC_AT, 8),
            // The default is an executable stack, which `dlopen` refuses since glibc 2.41 (see its NEWS).
            segment(libc::PT_GNU_STACK, writable, 0, 0, 16),
        ],
        dynamic_at: DYNAMIC_AT,
        hash_at: HASH_AT,
        versions_at: None,
        symbols_at: SYMBOLS_AT,
        functions: &FUNCTIONS.map(|(name, routine)| Function { name, offset: routine as usize * len, len }),
        names_at: NAMES_AT,
        soname: Some("libvoidstar.so"),
        code_at: CODE_AT,
        code: &[&VOIDSTAR_CODE[..], SDK_FILE.as_bytes(), b"\0"].concat(),
        len: CODE_AT + PAGE_BYTES,
    };
    library.bytes()
}
