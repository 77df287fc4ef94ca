//! Mappings of files, and shared memory. Anonymous mappings never stop a guest.

use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::arguments::{Fd, Flags};
use super::file_io::on_volume;
use super::{Call, Reply};
use crate::abi::Span;
use crate::descriptor::Object;
use crate::files::{Content, OpenFile};
use crate::process::SharedMapping;

/// The descriptor -1.
const NO_FILE: u64 = u64::MAX;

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
        let Object::File(OpenFile { content, .. }) = &description.object else {
            return Err(Errno::ENODEV.into());
        };
        let stores = flags.has(libc::MAP_SHARED) && protection.has(libc::PROT_WRITE);
        let access = description.flags.get() & libc::O_ACCMODE;
        if access == libc::O_WRONLY || stores && access != libc::O_RDWR {
            return Err(Errno::EACCES.into());
        }
        let arguments = [range.address, range.len, protection.register(), flags.register(), NO_FILE, offset];
        let start = match content {
            Content::Host(file) => self.tracee.map(file, false, arguments)?,
            Content::Volume(file) => self.tracee.map(&*file.mirror(stores).await?, stores, arguments)?,
            Content::Zero => self.map_anonymous(range, protection, flags)?,
            _ => return Err(Errno::ENODEV.into()),
        };
        let mappings = &mut self.thread.process.state.borrow_mut().mappings;
        // `munmap` does not stop a guest, so a mapping is forgotten only when another takes its place.
        mappings.retain(|old| !(start <= old.bytes.start && old.bytes.end <= start + range.len));
        if stores {
            mappings.push(SharedMapping {
                bytes: start..start + range.len,
                description: Rc::clone(&description),
            });
        }
        Ok(start)
    }

    fn map_anonymous(&self, range: Span, protection: Flags, flags: Flags) -> Reply {
        let flags = Flags(flags.0 | libc::MAP_ANONYMOUS);
        let arguments = [range.address, range.len, protection.register(), flags.register(), NO_FILE, 0];
        Ok(self.tracee.call(Sysno::mmap, arguments)?)
    }

    /// Syncs each whole file that is mapped in the range. Linux may write more than was asked for, too.
    pub(super) async fn msync(&self, range: Span, flags: Flags) -> Reply {
        if !flags.has(libc::MS_SYNC) {
            return Ok(0);
        }
        for mapping in &self.shared_mappings(range) {
            if let Some(file) = on_volume(&mapping.description) {
                file.sync().await?;
            }
        }
        Ok(0)
    }

    /// The shared, writable mappings that overlap a range.
    pub(super) fn shared_mappings(&self, range: Span) -> Vec<SharedMapping> {
        let end = range.address.saturating_add(range.len);
        let overlaps = |it: &&SharedMapping| it.bytes.start < end && range.address < it.bytes.end;
        self.thread.process.state.borrow().mappings.iter().filter(overlaps).cloned().collect()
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
