//! `read` and `write`, for every kind of descriptor.

use std::os::unix::fs::FileExt;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;
use sim::SyncScope;
use sim::fault::FileCall;

use super::arguments::{Array, Fd, Flags, Slot};
use super::{Call, Exception, Patience, Reply};
use crate::abi::Span;
use crate::descriptor::{Counter, Object};
use crate::files::{Content, OpenFile, host_errno};
use crate::observer::Observation;
use crate::signal::Signal;
use crate::thread::CALL_NANOS;

/// The most bytes that one call moves. A longer one is short, as it is on Linux above 2 GiB.
const TRANSFER_BYTES_MAX: u64 = 64 << 20;
/// `IOV_MAX`.
const VECTORS_MAX: u64 = 1024;

/// `struct signalfd_siginfo` of `include/uapi/linux/signalfd.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct SignalFdRecord {
    number: i32,
    errno: i32,
    code: i32,
    sender: i32,
    user: u32,
    descriptor: i32,
    timer: u32,
    band: u32,
    overruns: u32,
    trap: u32,
    status: i32,
    rest: [u8; 84],
}
const _: () = assert!(size_of::<SignalFdRecord>() == size_of::<libc::signalfd_siginfo>());

pub(super) fn total_len(vectors: &[Span]) -> usize {
    vectors.iter().fold(0_u64, |sum, vector| sum.saturating_add(vector.len)).min(TRANSFER_BYTES_MAX) as usize
}

impl Call<'_> {
    /// Reads an array of `struct iovec`.
    pub(super) fn vectors(&self, array: Array<Span>) -> nix::Result<Vec<Span>> {
        if array.count > VECTORS_MAX {
            return Err(Errno::EINVAL);
        }
        self.tracee.load_all(array.first, array.count as usize)
    }

    pub(super) fn gather(&self, vectors: &[Span]) -> nix::Result<Vec<u8>> {
        self.kernel.busy.borrow_mut().note_transfer();
        let mut bytes = Vec::new();
        let total = total_len(vectors);
        for Span { address, len } in vectors {
            bytes.append(&mut self.tracee.read(*address, (*len as usize).min(total - bytes.len()))?);
        }
        Ok(bytes)
    }

    /// Spreads bytes over the buffers, and returns their number.
    pub(super) fn scatter(&self, vectors: &[Span], bytes: &[u8]) -> Reply {
        self.kernel.busy.borrow_mut().note_transfer();
        let mut rest = bytes;
        for Span { address, len } in vectors {
            let part = rest.split_off(..rest.len().min(*len as usize)).unwrap_or_default();
            if !part.is_empty() {
                self.write_memory(*address, part)?;
            }
        }
        Ok(bytes.len() as u64)
    }

    pub(super) async fn read(&self, descriptor: Fd, vectors: &[Span], offset: Option<u64>) -> Reply {
        let description = self.description(descriptor)?;
        let len = total_len(vectors);
        let patience = Patience::of(!description.has(libc::O_NONBLOCK));
        let bytes = match &description.object {
            _ if description.flags.get() & libc::O_ACCMODE == libc::O_WRONLY => {
                return Err(Errno::EBADF.into());
            }
            Object::File(file) => {
                let bytes = self.read_file(file, offset.unwrap_or(file.position.get()), len).await?;
                file.position
                    .update(|position| position + if offset.is_none() { bytes.len() as u64 } else { 0 });
                bytes
            }
            _ if offset.is_some() => return Err(Errno::ESPIPE.into()),
            Object::Reader(pipe) => self.blocking(patience, || pipe.read(len, false)).await?,
            Object::Socket(_) => {
                return self.receive_from(descriptor, vectors, Flags::NONE, Slot::NULL).await;
            }
            Object::Event { counter, is_semaphore } if len >= 8 => {
                self.blocking(patience, || take(counter, *is_semaphore)).await?
            }
            Object::Timer(timer) if len >= 8 => {
                self.blocking(patience, || take(&timer.expirations, false)).await?
            }
            Object::Signals(set) if len >= size_of::<SignalFdRecord>() => signal_record(
                self.blocking(patience, || self.thread.take_signal(set.get()).ok_or(Errno::EAGAIN)).await?,
            ),
            _ => return Err(Errno::EINVAL.into()),
        };
        self.scatter(vectors, &bytes)
    }

    async fn read_file(&self, file: &OpenFile, offset: u64, len: usize) -> nix::Result<Vec<u8>> {
        Ok(match &file.content {
            _ if (offset as i64) < 0 => return Err(Errno::EINVAL),
            Content::Volume(file) => file.read(offset, len).await?,
            Content::Host(file) => {
                let mut bytes = vec![0; len];
                let read = file.read_at(&mut bytes, offset).map_err(host_errno)?;
                bytes.truncate(read);
                bytes
            }
            Content::Text(text) => text.iter().skip(offset as usize).take(len).copied().collect(),
            Content::Directory(_) => return Err(Errno::EISDIR),
            Content::Null => Vec::new(),
            Content::Zero => vec![0; len],
            Content::Random => {
                let mut bytes = vec![0; len];
                self.kernel.fill_random(&mut bytes);
                bytes
            }
        })
    }

    pub(super) async fn write(&self, descriptor: Fd, vectors: &[Span], offset: Option<u64>) -> Reply {
        self.write_as(descriptor, vectors, offset, Flags::NONE).await
    }

    /// `pwritev2`. Each of its flags stands for one of `open`, and the offset -1 for the file's position (readv(2)).
    pub(super) async fn write_with_flags(
        &self,
        descriptor: Fd,
        vectors: &[Span],
        offset: u64,
        flags: Flags,
    ) -> Reply {
        if flags.has(!(libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_APPEND | libc::RWF_HIPRI)) {
            return Err(Exception::Unsupported(Some("rare flags")));
        }
        let flag = |own, of_open| if flags.has(own) { of_open } else { 0 };
        let added = flag(libc::RWF_DSYNC, libc::O_DSYNC)
            | flag(libc::RWF_SYNC, libc::O_SYNC)
            | flag(libc::RWF_APPEND, libc::O_APPEND);
        self.write_as(descriptor, vectors, (offset != u64::MAX).then_some(offset), Flags(added)).await
    }

    /// Writes as if the file were opened with further flags.
    async fn write_as(&self, descriptor: Fd, vectors: &[Span], offset: Option<u64>, added: Flags) -> Reply {
        let description = self.description(descriptor)?;
        match &description.object {
            _ if description.flags.get() & libc::O_ACCMODE == libc::O_RDONLY => Err(Errno::EBADF.into()),
            Object::File(file) => {
                let flags = Flags(description.flags.get() | added.0);
                self.write_file(flags, file, self.gather(vectors)?, offset).await
            }
            _ if offset.is_some() => Err(Errno::ESPIPE.into()),
            Object::Writer(pipe) => {
                let bytes = self.gather(vectors)?;
                let patience = Patience::of(!description.has(libc::O_NONBLOCK));
                self.write_stream(&bytes, patience, true, &|rest| pipe.write(rest)).await
            }
            Object::Socket(_) => self.send_to(descriptor, vectors, Flags::NONE, Span::NULL).await,
            Object::Event { counter, .. } => {
                counter.add(u64::from_le_bytes(*self.gather(vectors)?.first_chunk().ok_or(Errno::EINVAL)?));
                self.kernel.changes.announce();
                Ok(8)
            }
            _ => Err(Errno::EINVAL.into()),
        }
    }

    async fn write_file(&self, flags: Flags, file: &OpenFile, bytes: Vec<u8>, offset: Option<u64>) -> Reply {
        let len = bytes.len() as u64;
        let Content::Volume(on_volume) = &file.content else { return Ok(len) };
        if len == 0 {
            return Ok(0);
        }
        if file.is_sdk_file() {
            (self.kernel.observer)(Observation::SdkOutput { process: self.thread.process.id, bytes: &bytes });
        }
        // On Linux, `O_APPEND` wins over the offset of `pwrite`.
        let choose =
            |size| if flags.has(libc::O_APPEND) { size } else { offset.unwrap_or(file.position.get()) };
        self.kernel.settle_space();
        let written = on_volume.write(choose, bytes, self.kernel.wall()).await?;
        self.kernel.count_work(len);
        if offset.is_none() {
            file.position.set(written.end);
        }
        if flags.has(libc::O_DSYNC) {
            // A fault that waits for a sync strikes between the two halves of the call.
            self.announce_path(FileCall::Sync, &file.path);
            self.kernel.delay(CALL_NANOS).await;
            // Only the written range is synced (`generic_write_sync` in `include/linux/fs.h`).
            let scope =
                if flags.has(libc::O_SYNC & !libc::O_DSYNC) { SyncScope::All } else { SyncScope::Data };
            self.sync_range(on_volume, written.clone(), scope).await?;
        }
        Ok(written.end - written.start)
    }

    /// Writes to a pipe or a connection. A blocking write ends only with its last byte, an error or a signal.
    pub(super) async fn write_stream(
        &self,
        bytes: &[u8],
        patience: Patience,
        raises_sigpipe: bool,
        write: &dyn Fn(&[u8]) -> nix::Result<usize>,
    ) -> Reply {
        let mut written = 0;
        loop {
            match self.blocking(patience, || write(&bytes[written..])).await {
                Ok(len) if written + len < bytes.len() && patience != Patience::None => written += len,
                Ok(len) => return Ok((written + len) as u64),
                Err(_) if written > 0 => return Ok(written as u64),
                Err(exception) => {
                    if raises_sigpipe && matches!(exception, Exception::Error(Errno::EPIPE)) {
                        self.thread.signals.add(Signal::new(
                            libc::SIGPIPE,
                            libc::SI_USER,
                            self.thread.process.id,
                        ));
                    }
                    return Err(exception);
                }
            }
        }
    }
}

fn take(counter: &Counter, only_one: bool) -> nix::Result<Vec<u8>> {
    let taken = if only_one { counter.value.get().min(1) } else { counter.value.get() };
    counter.value.update(|value| value - taken);
    if taken == 0 { Err(Errno::EAGAIN) } else { Ok(taken.to_le_bytes().to_vec()) }
}

fn signal_record(Signal { number, code, sender, status }: Signal) -> Vec<u8> {
    bytes_of(&SignalFdRecord { number, code, sender, status, ..SignalFdRecord::zeroed() }).to_vec()
}
