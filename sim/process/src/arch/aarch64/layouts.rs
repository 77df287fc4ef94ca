//! The parts of Linux's interface that differ between processors.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use bytemuck::{Pod, Zeroable};
use nix::libc;
use seccompiler::TargetArch;
use syscalls::Sysno as NativeCall;

use crate::abi::Timespec;
use crate::arch::Sysno;

pub(crate) const ELF_MACHINE: u16 = libc::EM_AARCH64;
pub(crate) const FILTER_TARGET: TargetArch = TargetArch::aarch64;

/// The end of a process's addresses (`DEFAULT_MAP_WINDOW`).
pub(crate) const ADDRESS_END: u64 = 1 << 48;
/// The address of a position-independent program without randomisation (`ELF_ET_DYN_BASE`).
pub(crate) const PROGRAM_BASE: u64 = 0xaaaa_aaaa_a000;

/// The flags of `mmap` that restrict the address.
pub(crate) const MAP_PLACED: i32 = libc::MAP_FIXED | libc::MAP_FIXED_NOREPLACE;
/// The kernel sets it on each file of a program of 64 bits. The C library's is 0.
pub(crate) const O_LARGEFILE: i32 = 0o400_000;

/// The gap after the events of `struct epoll_event`.
pub(crate) type EpollPadding = [u32; 1];
/// The gap after each time of `struct semid64_ds`.
pub(crate) type SemaphorePadding = [u64; 0];
/// The lines that each region of proc_pid_smaps(5) has only on this processor. Redis exits without this one, because
/// it suspects a bug of old kernels (`checkLinuxMadvFreeForkBug` in its `syscheck.c`).
pub(crate) const FURTHER_MAP_DETAILS: &str = "Shared_Dirty: 4 kB\n";

/// `struct stat` of `include/uapi/asm-generic/stat.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Stat {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) mode: u32,
    pub(crate) links: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) represented_device: u64,
    pub(crate) padding: u64,
    pub(crate) size: u64,
    pub(crate) block_bytes: u32,
    pub(crate) more_padding: u32,
    /// In units of 512 bytes.
    pub(crate) blocks: u64,
    pub(crate) accessed: Timespec,
    pub(crate) modified: Timespec,
    pub(crate) changed: Timespec,
    pub(crate) unused: u64,
}
const _: () = assert!(size_of::<Stat>() == size_of::<libc::stat>());

/// The name in the table of each call, by its number.
static CALLS: LazyLock<BTreeMap<u64, Sysno>> = LazyLock::new(|| {
    let name = |call: NativeCall| match call {
        NativeCall::fstatat => Some(Sysno::newfstatat),
        _ => call.name().parse().ok(),
    };
    NativeCall::iter().filter_map(|call| Some((call.id() as u64, name(call)?))).collect()
});

pub(crate) fn call_of(number: u64) -> Option<Sysno> {
    CALLS.get(&number).copied()
}

/// `None` if this processor lacks the call.
pub(crate) fn number_of(call: Sysno) -> Option<u64> {
    CALLS.iter().find_map(|(number, known)| (*known == call).then_some(*number))
}
