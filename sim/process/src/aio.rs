//! The requests of Linux AIO (io_submit(2)). Each is a task on the same simulated disk as any other call.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use sim::SyncScope;

use crate::abi::Span;
use crate::descriptor::{Description, Object};
use crate::files::{OpenFile, WritePosition};
use crate::kernel::Kernel;
use crate::process::Process;

/// `struct io_event` of `include/uapi/linux/aio_abi.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct AioEvent {
    pub(crate) data: u64,
    /// The address of its request.
    pub(crate) request: u64,
    /// An error is its negated number.
    pub(crate) result: i64,
    pub(crate) second_result: i64,
}

pub(crate) struct AioContext {
    pub(crate) capacity: usize,
    pub(crate) running: Cell<usize>,
    pub(crate) events: RefCell<VecDeque<AioEvent>>,
}

pub(crate) enum AioWork {
    Read { offset: u64, buffers: Vec<Span> },
    Write { offset: u64, bytes: Vec<u8>, appends: bool, sync: Option<SyncScope> },
    Sync(SyncScope),
}

pub(crate) struct AioRequest {
    /// An open file.
    pub(crate) target: Rc<Description>,
    pub(crate) work: AioWork,
    /// Its event, but for the result.
    pub(crate) event: AioEvent,
    /// The `eventfd` that counts its end.
    pub(crate) counter: Option<Rc<Description>>,
}

impl AioContext {
    pub(crate) fn submit(self: &Rc<Self>, kernel: &Rc<Kernel>, process: &Rc<Process>, request: AioRequest) {
        self.running.update(|count| count + 1);
        let context = Rc::downgrade(self);
        let kernel = Rc::clone(kernel);
        let process = Rc::clone(process);
        drop(program::spawn(async move {
            let AioRequest { target, work, event, counter } = request;
            let file = target.file().expect("a request is checked when it is submitted");
            let result = perform(&kernel, &process, &context, file, work).await;
            kernel.note_result(result);
            let Some(context) = context.upgrade() else { return };
            let result = result.map_or_else(|errno| -(errno as i64), |len| len as i64);
            context.running.update(|count| count - 1);
            context.events.borrow_mut().push_back(AioEvent { result, ..event });
            if let Some(Object::Event { counter, .. }) = counter.as_ref().map(|counter| &counter.object) {
                counter.add(1);
            }
            kernel.changes.announce();
        }));
    }
}

async fn perform(
    kernel: &Kernel,
    process: &Process,
    context: &Weak<AioContext>,
    file: &OpenFile,
    work: AioWork,
) -> nix::Result<u64> {
    match work {
        AioWork::Read { offset, buffers } => {
            let bytes = file.read(kernel, &kernel.random, offset, Span::total_len(&buffers)).await?;
            // A context ends with the memory of its process.
            if context.strong_count() == 0 {
                return Err(Errno::EFAULT);
            }
            let thread = kernel.thread(process.id).ok_or(Errno::EFAULT)?;
            Span::spread(&buffers, &bytes, |address, part| thread.tracee.write(address, part))
        }
        AioWork::Write { offset, bytes, appends, sync } => {
            let size_max = process.limits().file_bytes();
            let written = file.write(kernel, WritePosition::At(offset), appends, bytes, size_max).await?;
            if let Some((stored, scope)) = file.stored().zip(sync) {
                kernel.sync_range(stored, written.clone(), scope).await?;
            }
            Ok(written.end - written.start)
        }
        AioWork::Sync(scope) => file.sync(kernel, scope).await.map(|()| 0),
    }
}
