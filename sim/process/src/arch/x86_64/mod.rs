//! x86-64. "Intel's manual" is the *Intel 64 and IA-32 Architectures Software Developer's Manual*.

pub(crate) mod breakpoints;
mod cpuid;
pub(crate) mod decoding;
pub(crate) mod layouts;
pub(crate) mod machine;
pub(crate) mod registers;
pub(crate) mod stubs;
pub(crate) mod traps;
