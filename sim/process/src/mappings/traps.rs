//! Notices a store that changes no byte.
//!
//! A failed sync leaves its pages *stuck*: clean, but unwritten. A program may store the same bytes again, and the next
//! sync then writes them. No comparison can see such a store. So a stuck page is read-only until its next store, as each
//! clean page is on Linux.

use std::collections::BTreeSet;
use std::ops::Range;

use nix::libc;

use super::Mappings;
use crate::abi::PAGE_BYTES;
use crate::arch::Sysno;
use crate::thread::Thread;

/// The pages of a process that it takes for writable, and that are read-only.
#[derive(Clone, Default)]
pub(crate) struct StoreTraps {
    /// Some may have been unmapped since.
    addresses: BTreeSet<u64>,
    /// [`Mappings::stuck_syncs`] when they were set.
    stuck_syncs: u64,
}

/// Why a trap is removed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal {
    Store,
    Remapping,
}

impl Mappings {
    /// Runs a real call that changes a process's memory map. The call must not meet our rights in place of the guest's.
    pub(crate) fn remap<T>(&self, thread: &Thread, call: impl FnOnce() -> nix::Result<T>) -> nix::Result<T> {
        self.remove_traps(thread, 0..u64::MAX, Removal::Remapping)?;
        let result = call();
        self.watch_stores(thread)?;
        result
    }

    /// Sets the traps that syncs have called for since the process's last call.
    pub(crate) fn update_traps(&self, thread: &Thread) -> nix::Result<()> {
        let is_current = thread.process.traps.borrow().stuck_syncs == self.stuck_syncs.get();
        if is_current { Ok(()) } else { self.watch_stores(thread) }
    }

    /// Prepares memory into which a call is about to write.
    pub(crate) fn admit_write(&self, thread: &Thread, addresses: Range<u64>) -> nix::Result<()> {
        self.remove_traps(thread, addresses, Removal::Store).map(drop)
    }

    /// Handles a SIGSEGV if a trap has raised it. Returns whether the thread may repeat its instruction.
    pub(crate) fn admit_store(&self, thread: &Thread) -> nix::Result<bool> {
        if thread.process.traps.borrow().addresses.is_empty() {
            return Ok(false);
        }
        let address = thread.tracee.fault_address()?;
        thread
            .tracee
            .at_fault(|| self.remove_traps(thread, address..address.saturating_add(1), Removal::Store))
    }

    /// Notes the files into which a process can store, and sets a trap on each of their stuck pages.
    fn watch_stores(&self, thread: &Thread) -> nix::Result<()> {
        let mut traps = thread.process.traps.borrow_mut();
        traps.stuck_syncs = self.stuck_syncs.get();
        // Reading the memory map is slow, and most machines share no file.
        if !self.files.borrow().iter().any(|mapped| mapped.is_shared) {
            return Ok(());
        }
        for region in thread.tracee.regions().iter().filter(|region| region.allows(libc::PROT_WRITE)) {
            let Some(mapped) = self.shared_by(region) else { continue };
            mapped.mirror.is_writable.set(true);
            for page in mapped.file.stuck_pages() {
                let Some(address) = region.address_of(page * PAGE_BYTES) else { continue };
                protect(thread, address, region.protection() & !libc::PROT_WRITE)?;
                traps.addresses.insert(address);
            }
        }
        Ok(())
    }

    /// Returns whether the range had a trap.
    fn remove_traps(&self, thread: &Thread, addresses: Range<u64>, reason: Removal) -> nix::Result<bool> {
        let mut traps = thread.process.traps.borrow_mut();
        let first_page = addresses.start - addresses.start % PAGE_BYTES;
        let removed = BTreeSet::from_iter(traps.addresses.range(first_page..addresses.end).copied());
        if removed.is_empty() {
            return Ok(false);
        }
        traps.addresses.retain(|address| !removed.contains(address));
        for region in thread.tracee.regions() {
            let Some(mapped) = self.shared_by(&region) else { continue };
            for &address in removed.range(region.addresses.clone()) {
                protect(thread, address, region.protection() | libc::PROT_WRITE)?;
                if reason == Removal::Store {
                    mapped.mirror.mark_dirty(region.offset_of(address));
                }
            }
        }
        Ok(true)
    }
}

fn protect(thread: &Thread, page: u64, protection: i32) -> nix::Result<()> {
    thread.tracee.call(Sysno::mprotect, [page, PAGE_BYTES, protection as u64, 0, 0, 0]).map(drop)
}
