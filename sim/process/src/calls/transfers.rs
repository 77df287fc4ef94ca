//! Calls that move bytes between two descriptors: `sendfile`, `copy_file_range`, `splice`, `tee` and `vmsplice`.

use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::arguments::{Fd, Flags};
use super::{Call, Exception, Patience, Reply};
use crate::abi::{Ptr, Span};
use crate::descriptor::{Description, Object};
use crate::files::OpenFile;
use crate::pipe::Pipe;

/// A file is moved in parts of this size.
const PART_BYTES: u64 = 1 << 20;

/// One of the two descriptors of a transfer.
struct Side {
    descriptor: Fd,
    description: Rc<Description>,
    /// The guest's variable for the offset in a file. Without one, the file's position moves.
    offset: Ptr<u64>,
}

impl Side {
    fn pipe(&self) -> Option<&Pipe> {
        if let Object::Pipe { end, .. } = &self.description.object { Some(&end.pipe) } else { None }
    }

    fn regular_file(&self) -> nix::Result<&OpenFile> {
        match self.description.file() {
            Some(file) if file.is_regular() => Ok(file),
            Some(file) if file.entry.inode.is_folder() => Err(Errno::EISDIR),
            _ => Err(Errno::EINVAL),
        }
    }
}

impl Call<'_> {
    fn sides(&self, from: (Fd, Ptr<u64>), to: (Fd, Ptr<u64>)) -> Result<[Side; 2], Exception> {
        let side = |(descriptor, offset): (Fd, Ptr<u64>), is_allowed: fn(&Description) -> bool| {
            let description = self.description(descriptor)?;
            match description.file() {
                _ if !is_allowed(&description) => Err(Exception::from(Errno::EBADF)),
                None if !offset.is_null() => Err(Errno::ESPIPE.into()),
                _ => Ok(Side { descriptor, description, offset }),
            }
        };
        Ok([side(from, Description::may_read)?, side(to, Description::may_write)?])
    }

    fn offset_in(&self, side: &Side, file: &OpenFile) -> nix::Result<u64> {
        let offset =
            if side.offset.is_null() { file.position.get() } else { self.tracee.load(side.offset)? };
        if (offset as i64) < 0 { Err(Errno::EINVAL) } else { Ok(offset) }
    }

    /// Writes as `write` would.
    async fn deliver(&self, to: &Side, bytes: Vec<u8>, patience: Patience) -> Reply {
        self.kernel.scheduler.note_transfer();
        match &to.description.object {
            Object::File(file) => {
                let offset = if to.offset.is_null() { None } else { Some(self.offset_in(to, file)?) };
                let len = self.write_file(Flags(to.description.flags.get()), file, bytes, offset).await?;
                self.put(to.offset, offset.unwrap_or(0) + len).map(|_| len)
            }
            Object::Pipe { end, .. } => {
                let len = bytes.len().min(self.room_in(&end.pipe, patience).await?);
                end.pipe.push(&bytes[..len]);
                Ok(len as u64)
            }
            Object::Socket(_) => self.send_bytes(to.descriptor, &bytes, Flags::NONE).await,
            _ => Err(Errno::EINVAL.into()),
        }
    }

    async fn room_in(&self, pipe: &Pipe, patience: Patience) -> Result<usize, Exception> {
        // This waits as a write does, and raises its SIGPIPE.
        let has_room = |_: &[u8]| match pipe.room() {
            _ if pipe.is_broken() => Err(Errno::EPIPE),
            0 => Err(Errno::EAGAIN),
            _ => Ok(0),
        };
        self.write_stream(&[], patience, true, &has_room).await?;
        Ok(pipe.room().max(1))
    }

    /// Moves the bytes of a file until it ends, or a write is short.
    async fn move_file(&self, from: &Side, to: &Side, len: u64, patience: Patience) -> Reply {
        let file =
            from.description.file().filter(|file| !file.entry.inode.is_folder()).ok_or(Errno::EINVAL)?;
        let start = self.offset_in(from, file)?;
        let mut moved = 0;
        while moved < len {
            let part = file
                .read(self.kernel, &self.thread.random, start + moved, (len - moved).min(PART_BYTES) as usize)
                .await?;
            if part.is_empty() {
                break;
            }
            let written = match self.deliver(to, part, patience).await {
                Err(_) if moved > 0 => break,
                written => written?,
            };
            moved += written;
            // A device has no end.
            if written < PART_BYTES || !file.is_regular() {
                break;
            }
        }
        if from.offset.is_null() {
            file.position.set(start + moved);
        }
        self.put(from.offset, start + moved).map(|_| moved)
    }

    pub(super) async fn send_file(&self, to: Fd, from: Fd, offset: Ptr<u64>, len: u64) -> Reply {
        let [from, to] = self.sides((from, offset), (to, Ptr::NULL))?;
        if to.description.has(libc::O_APPEND) || (len as i64) < 0 {
            return Err(Errno::EINVAL.into());
        }
        self.move_file(&from, &to, len, Patience::of(self.blocks_on(&to.description))).await
    }

    pub(super) async fn copy_range(
        &self,
        from: (Fd, Ptr<u64>),
        to: (Fd, Ptr<u64>),
        len: u64,
        flags: Flags,
    ) -> Reply {
        flags.allow_only(0)?;
        let [from, to] = self.sides(from, to)?;
        let source = from.regular_file()?;
        let target = to.regular_file()?;
        if to.description.has(libc::O_APPEND) {
            return Err(Errno::EBADF.into());
        }
        let start = self.offset_in(&from, source)?;
        let len = len.min(source.size().saturating_sub(start));
        let overlaps = start.abs_diff(self.offset_in(&to, target)?) < len;
        if overlaps && Rc::ptr_eq(&source.entry.inode, &target.entry.inode) {
            return Err(Errno::EINVAL.into());
        }
        self.move_file(&from, &to, len, Patience::Endless).await
    }

    /// With `keeps`, it is `tee`.
    pub(super) async fn splice(
        &self,
        from: (Fd, Ptr<u64>),
        to: (Fd, Ptr<u64>),
        len: u64,
        flags: Flags,
        keeps: bool,
    ) -> Reply {
        let [from, to] = self.sides(from, to)?;
        let waits = |side: &Side| side.pipe().is_none() || !side.description.has(libc::O_NONBLOCK);
        let patience = Patience::of(!flags.has(libc::SPLICE_F_NONBLOCK as i32) && waits(&from) && waits(&to));
        match (from.pipe(), to.pipe()) {
            _ if len == 0 => Ok(0),
            (Some(one), Some(other)) if std::ptr::eq(one, other) => Err(Errno::EINVAL.into()),
            (Some(pipe), other) if (other.is_some() || !keeps) && !to.description.has(libc::O_APPEND) => {
                let bytes = self.blocking(patience, || pipe.read(len as usize, true)).await?;
                let moved = if bytes.is_empty() { 0 } else { self.deliver(&to, bytes, patience).await? };
                // This fails only if another reader has taken the bytes meanwhile.
                let _ = pipe.read(moved as usize, keeps);
                Ok(moved)
            }
            (None, Some(pipe)) if !keeps => {
                let len = len.min(self.room_in(pipe, patience).await? as u64);
                if !matches!(from.description.object, Object::Socket(_)) {
                    return self.move_file(&from, &to, len, patience).await;
                }
                let bytes = self.receive_bytes(from.descriptor, len as usize, Flags::NONE).await?;
                pipe.push(&bytes);
                Ok(bytes.len() as u64)
            }
            _ => Err(Errno::EINVAL.into()),
        }
    }

    /// `vmsplice`. It copies, which a program cannot tell unless it changes its pages too early.
    pub(super) async fn splice_memory(&self, descriptor: Fd, buffers: &[Span], flags: Flags) -> Reply {
        let description = self.description(descriptor)?;
        let side = Side { descriptor, description, offset: Ptr::NULL };
        let pipe = side.pipe().ok_or(Errno::EBADF)?;
        let patience = Patience::of(!flags.has(libc::SPLICE_F_NONBLOCK as i32));
        if side.description.may_write() {
            return self.deliver(&side, self.gather(buffers)?, patience).await;
        }
        self.scatter(buffers, &self.blocking(patience, || pipe.read(Span::total_len(buffers), false)).await?)
    }
}
