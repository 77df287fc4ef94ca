//! Our vDSO: a tiny shared library whose functions read the simulated clocks without a stop.
//!
//! It has only what the parsers of glibc, musl and Go need: one loaded segment, symbols and a hash table. The layout is
//! that of elf(5). The symbols have no versions, and then match every version. Go still expects a table of versions.

use nix::libc;

use super::library::{Function, Library, segment};
use super::sys::{VDSO_CODE, VDSO_CODE_BYTES};

/// In the order of the code.
const FUNCTIONS: [&str; 3] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];

pub(super) const BYTES: u64 = 4096;
const DYNAMIC_AT: u64 = 0x100;
const HASH_AT: u64 = 0x180;
const VERSIONS_AT: u64 = 0x1c0;
const SYMBOLS_AT: u64 = 0x200;
const NAMES_AT: u64 = 0x300;
const CODE_AT: u64 = 0x400;

pub(super) fn image() -> Vec<u8> {
    let len = VDSO_CODE_BYTES / FUNCTIONS.len();
    let functions: Vec<_> =
        (0..).zip(FUNCTIONS).map(|(index, name)| Function { name, offset: index * len, len }).collect();
    let library = Library {
        segments: &[
            segment(libc::PT_LOAD, libc::PF_R | libc::PF_X, 0, BYTES, BYTES),
            segment(libc::PT_DYNAMIC, libc::PF_R, DYNAMIC_AT, HASH_AT - DYNAMIC_AT, 8),
        ],
        dynamic_at: DYNAMIC_AT,
        hash_at: HASH_AT,
        versions_at: Some(VERSIONS_AT),
        symbols_at: SYMBOLS_AT,
        functions: &functions,
        names_at: NAMES_AT,
        soname: None,
        code_at: CODE_AT,
        code: &VDSO_CODE,
        len: BYTES,
    };
    library.bytes()
}

/// The position of a `syscall` instruction in the image.
pub(super) fn syscall_at() -> u64 {
    let within_code = VDSO_CODE.windows(2).position(|bytes| bytes == [0x0f, 0x05]);
    CODE_AT + within_code.expect("the vDSO falls back to real calls") as u64
}
