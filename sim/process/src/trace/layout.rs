//! Keeps a guest's addresses equal on all hosts. Programs hash and sort by addresses.
//!
//! Every Linux puts a small mapping into the highest gap. But it may align a large one for huge pages, depending on its
//! version and on the file system (`thp_get_unmapped_area` in `mm/huge_memory.c`). So the supervisor places those.

use nix::errno::Errno;
use nix::libc;

use super::Tracee;
use crate::abi::PAGE_BYTES;
use crate::arch::Sysno;
use crate::arch::layouts::{ADDRESS_END, MAP_PLACED};

/// A mapping of at least this length covers a huge page, once it is rounded up to pages.
pub(crate) const LARGE_BYTES: u64 = (2 << 20) - PAGE_BYTES + 1;
/// Large mappings lie below this address. That leaves 64 GiB above to the stack and the small ones.
const LARGE_TOP: u64 = ADDRESS_END - (64 << 30);
/// The usual `vm.mmap_min_addr`.
const ADDRESS_MIN: u64 = 64 << 10;

impl Tracee {
    /// Runs `mmap`.
    pub(crate) fn mmap(&self, arguments: [u64; 6]) -> nix::Result<u64> {
        let [hint, len, rights, flags, descriptor, offset] = arguments;
        // Only some hosts have reserved huge pages, so the machine has none.
        if flags & libc::MAP_HUGETLB as u64 != 0 {
            return Err(Errno::ENOMEM);
        }
        if len < LARGE_BYTES || flags & MAP_PLACED as u64 != 0 {
            return self.call(Sysno::mmap, arguments);
        }
        let address = self.find_room(hint, len)?;
        self.call(Sysno::mmap, [address, len, rights, flags | libc::MAP_FIXED as u64, descriptor, offset])
    }

    /// Runs `mremap`.
    pub(crate) fn mremap(&self, arguments: [u64; 6]) -> nix::Result<u64> {
        let [address, old_len, len, flags, ..] = arguments;
        if len < LARGE_BYTES || flags != libc::MREMAP_MAYMOVE as u64 {
            return self.call(Sysno::mremap, arguments);
        }
        // Linux moves a mapping only if it cannot grow in place.
        self.call(Sysno::mremap, [address, old_len, len, 0, 0, 0]).or_else(|_| {
            let flags = flags | libc::MREMAP_FIXED as u64;
            self.call(Sysno::mremap, [address, old_len, len, flags, self.find_room(0, len)?, 0])
        })
    }

    /// The hint if it is free, or else the highest free address. No other thread runs, so it stays free.
    fn find_room(&self, hint: u64, len: u64) -> nix::Result<u64> {
        let len = len.checked_next_multiple_of(PAGE_BYTES).ok_or(Errno::ENOMEM)?;
        let hint = hint - hint % PAGE_BYTES;
        let mut highest = None;
        let mut gap_start = ADDRESS_MIN;
        // The stack lies above all gaps.
        for region in self.regions() {
            if let Some(last) =
                region.addresses.start.min(LARGE_TOP).checked_sub(len).filter(|it| *it >= gap_start)
            {
                if (gap_start..=last).contains(&hint) {
                    return Ok(hint);
                }
                highest = Some(last);
            }
            gap_start = gap_start.max(region.addresses.end);
        }
        highest.ok_or(Errno::ENOMEM)
    }

    /// Removes the real vDSO and its data. Their size varies with the kernel, and would shift all later mappings.
    pub(super) fn unmap_real_vdso(&self) {
        for region in self.regions().iter().filter(|it| it.name == "[vdso]" || it.name.starts_with("[vvar")) {
            let len = region.addresses.end - region.addresses.start;
            // A kernel with `CONFIG_MSEAL_SYSTEM_MAPPINGS` refuses. Its guests still run, at other addresses.
            let _ = self.call(Sysno::munmap, [region.addresses.start, len, 0, 0, 0, 0]);
        }
    }
}
