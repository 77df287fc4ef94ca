//! aarch64. "Arm's manual" is the *Arm Architecture Reference Manual for A-profile architecture*.
//!
//! This code has run only in QEMU. Real hardware may differ in its instruction cache, and in exclusive stores that fail.

pub(crate) mod breakpoints;
pub(crate) mod decoding;
pub(crate) mod layouts;
pub(crate) mod machine;
pub(crate) mod registers;
pub(crate) mod stubs;
pub(crate) mod traps;
