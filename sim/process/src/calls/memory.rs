//! Mappings of files, and shared memory. Anonymous mappings never stop a guest.

use std::ops::Range;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use sim::SyncScope;
use syscalls::Sysno;

use super::arguments::{Fd, Flags};
use super::{Call, Exception, Reply};
use crate::abi::{PAGE_BYTES, Ptr, Span};
use crate::descriptor::Object;
use crate::files::{Content, OpenFile};
use crate::mappings::MappedFile;

/// The descriptor -1.
const NO_FILE: u64 = u64::MAX;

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
        let description = self.description(descriptor)?;
        let Object::File(OpenFile { content, path, .. }) = &description.object else {
            return Err(Errno::ENODEV.into());
        };
        let stores = flags.has(libc::MAP_SHARED) && protection.has(libc::PROT_WRITE);
        let access = description.flags.get() & libc::O_ACCMODE;
        if access == libc::O_WRONLY || stores && access != libc::O_RDWR {
            return Err(Errno::EACCES.into());
        }
        let arguments = [range.address, range.len, protection.register(), flags.register(), NO_FILE, offset];
        let file = match content {
            Content::Volume(file) => file,
            Content::Host(file) => return Ok(self.tracee.map(file, false, arguments)?),
            Content::Zero => return self.map_anonymous(range, protection, flags),
            _ => return Err(Errno::ENODEV.into()),
        };
        let mirror = file.ensure_mirror().await?;
        // The descriptor decides whether `mprotect` may allow stores later.
        let is_shared = flags.has(libc::MAP_SHARED) && access == libc::O_RDWR;
        let map = || {
            let start = self.tracee.map(&mirror.memory, is_shared, arguments);
            self.kernel.add_mapping(MappedFile {
                path: path.clone(),
                file: file.without_locks(),
                mirror,
                is_shared,
            });
            start
        };
        Ok(self.kernel.mappings.remap(self.thread, map)?)
    }

    pub(super) fn mprotect(&self, range: Span, protection: Flags) -> Reply {
        self.remap(Sysno::mprotect, [range.address, range.len, protection.register(), 0, 0, 0])
    }

    pub(super) fn mremap(&self, range: Span, new_len: u64, flags: Flags, new_start: Ptr<u8>) -> Reply {
        self.remap(Sysno::mremap, [range.address, range.len, new_len, flags.register(), new_start.address, 0])
    }

    fn remap(&self, number: Sysno, arguments: [u64; 6]) -> Reply {
        if self.kernel.mappings.is_empty() {
            return Err(Exception::Native);
        }
        Ok(self.kernel.mappings.remap(self.thread, || self.tracee.call(number, arguments))?)
    }

    fn map_anonymous(&self, range: Span, protection: Flags, flags: Flags) -> Reply {
        let flags = Flags(flags.0 | libc::MAP_ANONYMOUS);
        let arguments = [range.address, range.len, protection.register(), flags.register(), NO_FILE, 0];
        Ok(self.tracee.call(Sysno::mmap, arguments)?)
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
                self.sync_range(&mapped.file, bytes, SyncScope::Data).await?;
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

    /// A segment has no key, so only `fork` shares it. That is enough for PostgreSQL's interlock.
    pub(super) fn create_segment(&self, len: u64, flags: Flags) -> Reply {
        if !flags.has(libc::IPC_CREAT) {
            return Err(Errno::ENOENT.into());
        }
        let mut segments = self.kernel.segments.borrow_mut();
        segments.push(len);
        Ok(segments.len() as u64 - 1)
    }

    pub(super) fn attach_segment(&self, id: u32) -> Reply {
        let len = *self.kernel.segments.borrow().get(id as usize).ok_or(Errno::EINVAL)?;
        let protection = Flags(libc::PROT_READ | libc::PROT_WRITE);
        self.map_anonymous(Span { address: 0, len }, protection, Flags(libc::MAP_SHARED))
    }
}

/// Fails unless a command of `shmctl` removes its segment.
pub(super) fn check_removal(command: i32) -> Reply {
    if command == libc::IPC_RMID { Ok(0) } else { Err(Errno::EINVAL.into()) }
}
