//! Our vDSO: a tiny shared library whose functions read the simulated clocks without a stop.
//!
//! It has only what the parsers of glibc, musl and Go need: one loaded segment, symbols and a hash table. The layout is
//! that of elf(5). The symbols have no versions, and then match every version. Go still expects a table of versions.

use nix::libc;

use super::library::{Function, Library, segment};
use super::page::{PAGE_ADDRESS, VDSO_AT};
use crate::arch::stubs::{CALL, RESTORER_AT, VDSO_CODE, VDSO_CODE_BYTES, VDSO_FUNCTIONS};

pub(super) const BYTES: u64 = 4096;
const DYNAMIC_AT: u64 = 0x100;
const HASH_AT: u64 = 0x180;
const VERSIONS_AT: u64 = 0x1c0;
const SYMBOLS_AT: u64 = 0x200;
const NAMES_AT: u64 = 0x300;
const CODE_AT: u64 = 0x400;
/// The address of `clock_gettime`, which is the first function.
pub(crate) const VDSO_CODE_ADDRESS: u64 = PAGE_ADDRESS + VDSO_AT + CODE_AT;

pub(super) fn image() -> Vec<u8> {
    let len = VDSO_CODE_BYTES / VDSO_FUNCTIONS.len();
    let functions: Vec<_> =
        (0..).zip(VDSO_FUNCTIONS).map(|(index, name)| Function { name, offset: index * len, len }).collect();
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

/// The address of an instruction that makes a call.
pub(super) fn call_address() -> u64 {
    let within_code = VDSO_CODE.windows(CALL.len()).position(|bytes| bytes == CALL);
    VDSO_CODE_ADDRESS + within_code.expect("the vDSO falls back to real calls") as u64
}

/// The code to which a signal's handler returns, unless its action names other code.
pub(crate) fn restorer_address() -> Option<u64> {
    RESTORER_AT.map(|within_code| VDSO_CODE_ADDRESS + within_code as u64)
}
