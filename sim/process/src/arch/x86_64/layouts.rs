//! The parts of Linux's interface that differ between processors.

use bytemuck::{Pod, Zeroable};
use nix::libc;
use seccompiler::TargetArch;

use crate::abi::Timespec;
use crate::arch::Sysno;

pub(crate) const ELF_MACHINE: u16 = libc::EM_X86_64;
pub(crate) const FILTER_TARGET: TargetArch = TargetArch::x86_64;

/// The end of a process's addresses (`DEFAULT_MAP_WINDOW`), rounded up.
pub(crate) const ADDRESS_END: u64 = 1 << 47;
/// The address of a position-independent program without randomisation (`ELF_ET_DYN_BASE`).
pub(crate) const PROGRAM_BASE: u64 = 0x5555_5555_4000;

/// The flags of `mmap` that restrict the address.
pub(crate) const MAP_PLACED: i32 = libc::MAP_FIXED | libc::MAP_FIXED_NOREPLACE | libc::MAP_32BIT;
/// The kernel sets it on each file of a program of 64 bits. The C library's is 0.
pub(crate) const O_LARGEFILE: i32 = 0o100_000;

/// The gap after the events of `struct epoll_event`, which is packed here.
pub(crate) type EpollPadding = [u32; 0];
/// The gap after each time of `struct semid64_ds` (`arch/x86/include/uapi/asm/sembuf.h`).
pub(crate) type SemaphorePadding = [u64; 1];
/// The lines that each region of proc_pid_smaps(5) has only on this processor.
pub(crate) const FURTHER_MAP_DETAILS: &str = "";

/// `struct stat` of `arch/x86/include/uapi/asm/stat.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct Stat {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) links: u64,
    pub(crate) mode: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
    pub(crate) padding: u32,
    pub(crate) represented_device: u64,
    pub(crate) size: u64,
    pub(crate) block_bytes: u64,
    /// In units of 512 bytes.
    pub(crate) blocks: u64,
    pub(crate) accessed: Timespec,
    pub(crate) modified: Timespec,
    pub(crate) changed: Timespec,
    pub(crate) unused: [u64; 3],
}
const _: () = assert!(size_of::<Stat>() == size_of::<libc::stat>());

pub(crate) fn call_of(number: u64) -> Option<Sysno> {
    Sysno::new(number as usize)
}

/// `None` if this processor lacks the call.
pub(crate) fn number_of(call: Sysno) -> Option<u64> {
    Some(call.id() as u64)
}
