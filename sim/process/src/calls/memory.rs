//! Mappings. Small anonymous ones never stop a guest.

use std::ops::Range;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use sim::SyncScope;

use super::arguments::{Fd, Flags};
use super::{Call, Reply};
use crate::abi::{PAGE_BYTES, Ptr, Span};
use crate::arch::Sysno;
use crate::descriptor::Object;
use crate::files::Content;
use crate::mappings::MappedFile;
use crate::observer::Observation;
use crate::procfs::Device;
use crate::ring::Ring;
use crate::trace::LARGE_BYTES;

/// The descriptor -1.
pub(super) const NO_FILE: u64 = u64::MAX;

/// A range of a file that is mapped as shared.
pub(super) struct SharedRange {
    pub(super) mapped: Rc<MappedFile>,
    bytes: Range<u64>,
}

/// The things that lie in a range of memory.
pub(super) struct MemoryContent {
    pub(super) shared: Vec<SharedRange>,
    unmapped_bytes: u64,
}

impl Call<'_> {
    pub(super) async fn mmap(
        &self,
        range: Span,
        protection: Flags,
        flags: Flags,
        descriptor: Fd,
        offset: u64,
    ) -> Reply {
        if flags.has(libc::MAP_FIXED) {
            self.release_code(range);
        }
        if flags.has(libc::MAP_ANONYMOUS) {
            return self.map_anonymous(range, protection, flags);
        }
        let address = self.map_object(range, protection, flags, descriptor, offset).await?;
        if protection.has(libc::PROT_EXEC) {
            self.kernel.replace_queries(self.tracee, address..address + range.len);
        }
        Ok(address)
    }

    async fn map_object(
        &self,
        range: Span,
        protection: Flags,
        flags: Flags,
        descriptor: Fd,
        offset: u64,
    ) -> Reply {
        let description = self.description(descriptor)?;
        if let Object::Ring(ring) = &description.object {
            let offset = Ring::mapped_offset(offset)?;
            let arguments =
                [range.address, range.len, protection.register(), flags.register(), NO_FILE, offset];
            return Ok(self.tracee.map(&ring.memory, true, arguments)?);
        }
        let file = description.file().ok_or(Errno::ENODEV)?;
        // The descriptor decides whether `mprotect` may allow stores later.
        let is_shared = flags.has(libc::MAP_SHARED) && description.may_write();
        let stores = flags.has(libc::MAP_SHARED) && protection.has(libc::PROT_WRITE);
        if !description.may_read() || stores && !is_shared {
            return Err(Errno::EACCES.into());
        }
        // The disk is no persistent memory (mmap(2)).
        if flags.has(libc::MAP_SYNC) {
            return Err(Errno::EOPNOTSUPP.into());
        }
        if stores {
            (self.kernel.observer)(Observation::SharesMemory);
        }
        if matches!(file.content, Content::Device(Device::Zero)) {
            return self.map_anonymous(range, protection, flags);
        }
        let arguments = [range.address, range.len, protection.register(), flags.register(), NO_FILE, offset];
        let Some(stored) = file.stored() else {
            self.note_protection(protection);
            return Ok(self.tracee.map(&*file.real(self.kernel)?, is_shared, arguments)?);
        };
        stored.load().await?;
        self.note_protection(protection);
        self.kernel.limit_mirrors();
        let mapped = MappedFile::new(&file.entry, stored, is_shared)?;
        let mirror = Rc::clone(&mapped.mirror);
        self.kernel.add_mapping(mapped);
        Ok(self
            .kernel
            .mappings
            .remap(self.thread, || self.tracee.map(&mirror.memory, is_shared, arguments))?)
    }

    pub(super) fn munmap(&self, range: Span) -> Reply {
        self.release_code(range);
        self.run_natively()
    }

    /// Breakpoints must not be planted into memory that has stopped being code.
    fn release_code(&self, range: Span) {
        let addresses = range.address..range.address.saturating_add(range.len);
        self.thread.process.space().borrow_mut().release(self.tracee, addresses);
    }

    fn note_protection(&self, protection: Flags) {
        if protection.has(libc::PROT_EXEC) {
            self.thread.process.space().borrow_mut().note_new_code();
        }
    }

    pub(super) fn mprotect(&self, range: Span, protection: Flags) -> Reply {
        self.release_code(range);
        self.note_protection(protection);
        if self.kernel.mappings.is_empty() {
            return self.run_natively();
        }
        let arguments = [range.address, range.len, protection.register(), 0, 0, 0];
        Ok(self.kernel.mappings.remap(self.thread, || self.tracee.call(Sysno::mprotect, arguments))?)
    }

    pub(super) fn mremap(&self, range: Span, new_len: u64, flags: Flags, new_start: Ptr<u8>) -> Reply {
        self.release_code(range);
        if flags.has(libc::MREMAP_FIXED) {
            self.release_code(Span { address: new_start.address, len: new_len });
        }
        if self.kernel.mappings.is_empty() && new_len < LARGE_BYTES {
            return self.run_natively();
        }
        let arguments = [range.address, range.len, new_len, flags.register(), new_start.address, 0];
        Ok(self.kernel.mappings.remap(self.thread, || self.tracee.mremap(arguments))?)
    }

    pub(super) fn map_anonymous(&self, range: Span, protection: Flags, flags: Flags) -> Reply {
        let flags = Flags(flags.0 | libc::MAP_ANONYMOUS);
        let arguments = [range.address, range.len, protection.register(), flags.register(), NO_FILE, 0];
        Ok(self.tracee.mmap(arguments)?)
    }

    /// The checks and their order are those of `mm/msync.c`.
    pub(super) async fn msync(&self, range: Span, flags: Flags) -> Reply {
        let has_unknown_flag = flags.has(!(libc::MS_SYNC | libc::MS_ASYNC | libc::MS_INVALIDATE));
        if has_unknown_flag || flags.has(libc::MS_SYNC) && flags.has(libc::MS_ASYNC) {
            return Err(Errno::EINVAL.into());
        }
        let content = self.memory_content(range)?;
        if flags.has(libc::MS_SYNC) {
            for SharedRange { mapped, bytes } in content.shared {
                self.kernel.sync_range(&mapped.file, bytes, SyncScope::Data).await?;
            }
        }
        if content.unmapped_bytes == 0 { Ok(0) } else { Err(Errno::ENOMEM.into()) }
    }

    /// Fails unless the range starts at a page. It ends with the page of its last byte.
    pub(super) fn memory_content(&self, range: Span) -> nix::Result<MemoryContent> {
        if !range.address.is_multiple_of(PAGE_BYTES) {
            return Err(Errno::EINVAL);
        }
        let end = range
            .address
            .saturating_add(range.len)
            .checked_next_multiple_of(PAGE_BYTES)
            .ok_or(Errno::ENOMEM)?;
        let mut content = MemoryContent { shared: Vec::new(), unmapped_bytes: end - range.address };
        for region in self.tracee.regions() {
            let overlap = region.addresses.start.max(range.address)..region.addresses.end.min(end);
            if overlap.is_empty() {
                continue;
            }
            content.unmapped_bytes -= overlap.end - overlap.start;
            let Some(mapped) = self.kernel.mappings.shared_by(&region) else { continue };
            let bytes = region.offset_of(overlap.start)..region.offset_of(overlap.end);
            match content.shared.last_mut() {
                // Our traps split a mapping into regions, which must not multiply its syncs.
                Some(last) if Rc::ptr_eq(&last.mapped, &mapped) && last.bytes.end == bytes.start => {
                    last.bytes.end = bytes.end
                }
                _ => content.shared.push(SharedRange { mapped, bytes }),
            }
        }
        Ok(content)
    }
}
