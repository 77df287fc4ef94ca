//! The calls of Linux AIO. Polls through it are not supported.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;
use sim::SyncScope;
use sim::fault::FileCall;

use super::arguments::{Array, Fd, Flags};
use super::io::{flags_of_transfer, require_alignment, sync_scope};
use super::{Call, Exception, Reply, never_restart};
use crate::abi::{PAGE_BYTES, Ptr, Span};
use crate::aio::{AioContext, AioEvent, AioRequest, AioWork};
use crate::arch::Sysno;
use crate::descriptor::Object;

/// The default of `fs.aio-max-nr`.
const EVENTS_MAX: u32 = 65_536;

// From `include/uapi/linux/aio_abi.h`.
const IOCB_CMD_PREAD: u16 = 0;
const IOCB_CMD_PWRITE: u16 = 1;
const IOCB_CMD_FSYNC: u16 = 2;
const IOCB_CMD_FDSYNC: u16 = 3;
const IOCB_CMD_PREADV: u16 = 7;
const IOCB_CMD_PWRITEV: u16 = 8;
const IOCB_FLAG_RESFD: u32 = 1;

/// `struct iocb` of that header.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct ControlBlock {
    data: u64,
    key: u32,
    transfer_flags: i32,
    operation: u16,
    priority: i16,
    descriptor: i32,
    buffer: Span,
    offset: u64,
    reserved: u64,
    flags: u32,
    counter: i32,
}

impl Call<'_> {
    fn aio_context(&self, id: u64) -> nix::Result<Rc<AioContext>> {
        self.thread.process.aio_contexts.borrow().get(&id).cloned().ok_or(Errno::EINVAL)
    }

    pub(super) fn set_up_aio(&self, events: u32, id: Ptr<u64>) -> Reply {
        if events == 0 || self.tracee.load(id)? != 0 {
            return Err(Errno::EINVAL.into());
        }
        if events > EVENTS_MAX {
            return Err(Errno::EAGAIN.into());
        }
        // The id is the address of a ring. libaio looks there, finds no magic number, and makes the call instead.
        let range = Span { address: 0, len: PAGE_BYTES };
        let address = self.map_anonymous(range, Flags(libc::PROT_READ), Flags(libc::MAP_PRIVATE))?;
        // Linux gives at least twice the room, and fills its pages (`ioctx_alloc`).
        let capacity = (2 * events as usize).max(PAGE_BYTES as usize / size_of::<AioEvent>());
        let context = AioContext { capacity, running: Cell::new(0), events: RefCell::default() };
        self.thread.process.aio_contexts.borrow_mut().insert(address, Rc::new(context));
        self.put(id, address)
    }

    pub(super) async fn destroy_aio(&self, id: u64) -> Reply {
        let context = self.thread.process.aio_contexts.borrow_mut().remove(&id).ok_or(Errno::EINVAL)?;
        self.kernel.changes.announce();
        self.kernel.changes.until(|| (context.running.get() == 0).then_some(())).await;
        Ok(self.tracee.call(Sysno::munmap, [id, PAGE_BYTES, 0, 0, 0, 0])?)
    }

    pub(super) async fn submit_aio(&self, id: u64, count: u64, blocks: Ptr<Ptr<ControlBlock>>) -> Reply {
        let context = self.aio_context(id)?;
        if (count as i64) < 0 {
            return Err(Errno::EINVAL.into());
        }
        for index in 0..count {
            let has_room = context.running.get() + context.events.borrow().len() < context.capacity;
            let block = self.tracee.load(blocks.field(8 * index as usize));
            let request = match block.and_then(|block| if has_room { Ok(block) } else { Err(Errno::EAGAIN) })
            {
                Ok(block) => self.aio_request(block),
                Err(errno) => Err(errno.into()),
            };
            match request {
                Ok(request) => {
                    // A fault that waits for the request strikes before it.
                    self.kernel.scheduler.split_call(self.kernel, self.thread).await;
                    context.submit(self.kernel, &self.thread.process, request);
                }
                Err(_) if index > 0 => return Ok(index),
                Err(exception) => return Err(exception),
            }
        }
        Ok(count)
    }

    /// Checks and announces a request.
    fn aio_request(&self, address: Ptr<ControlBlock>) -> Result<AioRequest, Exception> {
        let block = self.tracee.load(address)?;
        let target = self.description(Fd(block.descriptor))?;
        let file = target.file().ok_or(Errno::EINVAL)?;
        let counter =
            (block.flags & IOCB_FLAG_RESFD != 0).then(|| self.description(Fd(block.counter))).transpose()?;
        if counter.as_ref().is_some_and(|it| !matches!(it.object, Object::Event { .. }))
            || (block.offset as i64) < 0
        {
            return Err(Errno::EINVAL.into());
        }
        let buffers = match block.operation {
            IOCB_CMD_PREADV | IOCB_CMD_PWRITEV => {
                self.vectors(Array { first: Ptr::new(block.buffer.address), count: block.buffer.len })?
            }
            _ => vec![block.buffer],
        };
        let flags = Flags(target.flags.get() | flags_of_transfer(Flags(block.transfer_flags))?.0);
        let offset = block.offset;
        require_alignment(&target, offset, &buffers)?;
        let work = match block.operation {
            IOCB_CMD_PREAD | IOCB_CMD_PREADV if target.may_read() => AioWork::Read { offset, buffers },
            IOCB_CMD_PWRITE | IOCB_CMD_PWRITEV if target.may_write() => {
                self.announce_entry(FileCall::Write, &file.entry);
                let bytes = self.gather(&buffers)?;
                AioWork::Write { offset, bytes, appends: flags.has(libc::O_APPEND), sync: sync_scope(flags) }
            }
            IOCB_CMD_PREAD | IOCB_CMD_PREADV | IOCB_CMD_PWRITE | IOCB_CMD_PWRITEV => {
                return Err(Errno::EBADF.into());
            }
            IOCB_CMD_FSYNC => AioWork::Sync(SyncScope::All),
            IOCB_CMD_FDSYNC => AioWork::Sync(SyncScope::Data),
            _ => return Err(Errno::EINVAL.into()),
        };
        if matches!(work, AioWork::Sync(_) | AioWork::Write { sync: Some(_), .. }) {
            self.announce_entry(FileCall::Sync, &file.entry);
        }
        let event = AioEvent { data: block.data, request: address.address, ..AioEvent::zeroed() };
        Ok(AioRequest { target, work, event, counter })
    }

    pub(super) async fn take_aio_events(
        &self,
        id: u64,
        counts: [u64; 2],
        room: Ptr<AioEvent>,
        deadline: Option<u64>,
    ) -> Reply {
        let [least, most] = counts.map(|count| usize::try_from(count as i64).map_err(|_| Errno::EINVAL));
        let least = least?;
        let most = most.ok().filter(|most| *most >= least).ok_or(Errno::EINVAL)?;
        // Another thread may destroy the context, which ends the wait.
        let is_over = || !self.aio_context(id).is_ok_and(|context| context.events.borrow().len() < least);
        self.wait(deadline, || is_over().then_some(())).await.map_err(never_restart)?;
        let context = self.aio_context(id)?;
        let mut events = context.events.borrow_mut();
        let count = most.min(events.len());
        self.put_all(room, &Vec::from_iter(events.drain(..count))).map(|_| count as u64)
    }
}
