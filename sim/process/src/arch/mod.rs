//! All that belongs to one kind of processor. Each folder has the same modules, with the same items:
//!
//! | Module | Has |
//! |---|---|
//! | [`breakpoints`] | breakpoints, debug registers and single steps |
//! | [`decoding`] | the facts of instructions |
//! | [`layouts`] | the numbers of calls, and the structs, flags and addresses that differ |
//! | [`machine`] | the one processor that guests see, and the means to hide the host's |
//! | [`registers`] | a thread's registers, and their part in a call |
//! | [`stubs`] | the code of ours that guests run |
//! | [`traps`] | a saving at each stop, if the processor allows one |
//!
//! `bash .ci/full aarch64-calls` runs this crate's tests on an emulated aarch64 machine.

#[cfg(target_arch = "aarch64")]
mod aarch64;
mod guest_code;
#[cfg(target_arch = "x86_64")]
mod x86_64;

use std::sync::LazyLock;

/// The name of a call on any processor. x86-64 has each call of aarch64, and some older ones.
/// Only [`layouts::call_of`] and [`layouts::number_of`] know the numbers.
pub(crate) use syscalls::x86_64::Sysno;

#[cfg(target_arch = "aarch64")]
pub(crate) use self::aarch64::*;
#[cfg(target_arch = "x86_64")]
pub(crate) use self::x86_64::*;

/// The smallest piece of code that can be replaced. It has the length of a breakpoint.
pub(crate) type CodeUnit = [u8; breakpoints::BREAKPOINT.len()];

/// The facts of an instruction that decide whether a thread may stall before it.
pub(crate) struct Instruction {
    pub(crate) address: u64,
    /// That of a direct call or jump.
    pub(crate) target: Option<u64>,
    /// The target of a call or an unconditional jump, or the slot that holds the target.
    pub(crate) callee: Option<u64>,
    /// Whether it is a call or a conditional jump. The code after any other jump runs only as a target, or is padding.
    pub(crate) may_branch: bool,
    pub(crate) is_atomic: bool,
    /// An access through the stack pointer counts as neither a load nor a store.
    pub(crate) is_load: bool,
    pub(crate) is_store: bool,
}

/// A linker's stub, which jumps to the address in a slot of the global offset table.
pub(crate) struct LinkerStub {
    pub(crate) address: u64,
    pub(crate) slot: u64,
}

/// A field of the host's first processor in proc_cpuinfo(5).
fn cpu_fact(name: &str) -> &'static str {
    static FACTS: LazyLock<String> =
        LazyLock::new(|| std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default());
    let fact = FACTS.lines().filter_map(|line| line.split_once(':')).find(|(key, _)| key.trim() == name);
    fact.map_or("", |(_, value)| value.trim())
}
