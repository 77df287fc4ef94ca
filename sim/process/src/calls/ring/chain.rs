//! Performs requests. A *chain* is a request with those that are linked to it, and runs as one task.

use std::collections::VecDeque;
use std::pin::pin;
use std::rc::{Rc, Weak};

use futures::future::{Either, select};
use nix::errno::Errno;
use nix::libc;
use sim::fault::FileCall;

use super::operation::{
    Expiry, IORING_OP_LINK_TIMEOUT, IORING_OP_TIMEOUT, IOSQE_FIXED_FILE, IOSQE_IO_DRAIN, IOSQE_IO_HARDLINK,
    IOSQE_IO_LINK, Operation, Transfer,
};
use crate::abi::Span;
use crate::calls::arguments::Fd;
use crate::calls::{Call, Exception, Origin, RING_TARGET, Reply, table, to_register};
use crate::clock::Deadline;
use crate::descriptor::Description;
use crate::kernel::Kernel;
use crate::ring::{Pending, Ring};
use crate::thread::Thread;

/// The time from the announcement of a request to its work. A fault that waits for the request strikes meanwhile.
const ISSUE_NANOS: u64 = 300;

struct Request {
    number: u64,
    pending: Rc<Pending>,
    operation: Operation,
}

struct Chain {
    kernel: Rc<Kernel>,
    thread: Rc<Thread>,
    /// The end of the ring cancels its requests, so they must not keep it.
    ring: Weak<Ring>,
}

impl Call<'_> {
    /// Starts up to `count` submissions, and returns how many it has taken.
    pub(super) async fn submit(&self, ring: &Rc<Ring>, count: u32) -> u32 {
        let mut chain = Vec::new();
        let mut taken = 0;
        while taken < count
            && ring.unsubmitted() > 0
            && let Some(submission) = ring.take()
        {
            taken += 1;
            let operation = self.operation(ring, &submission).map_err(|it| self.error_of_request(it));
            chain.push((ring.begin(submission), operation));
            let is_last = submission.flags & (IOSQE_IO_LINK | IOSQE_IO_HARDLINK) == 0;
            if is_last && !self.start(ring, std::mem::take(&mut chain)).await && !ring.submits_all {
                break;
            }
        }
        // The end of the call also ends a chain.
        if !chain.is_empty() {
            self.start(ring, chain).await;
        }
        taken
    }

    /// Returns whether each request is valid. Otherwise none runs.
    async fn start(&self, ring: &Rc<Ring>, operations: Vec<(u64, nix::Result<Operation>)>) -> bool {
        if operations.iter().any(|(_, operation)| operation.is_err()) {
            for (number, operation) in operations {
                complete(ring, number, operation.and(Err(Errno::ECANCELED)));
            }
            return false;
        }
        let request = |(number, operation): (u64, nix::Result<Operation>)| {
            Some(Request {
                number,
                pending: Rc::clone(&ring.pending.borrow()[&number]),
                operation: operation.ok()?,
            })
        };
        let requests = operations.into_iter().filter_map(request).collect();
        let chain = Chain {
            kernel: Rc::clone(self.kernel),
            thread: Rc::clone(self.thread),
            ring: Rc::downgrade(ring),
        };
        drop(program::spawn(async move { chain.run(requests).await }));
        // The first request must read its arguments before the guest goes on.
        self.kernel.sleep_until(self.kernel.now() + 2 * ISSUE_NANOS).await;
        true
    }

    fn error_of_request(&self, exception: Exception) -> Errno {
        match exception {
            Exception::Error(errno) => errno,
            Exception::Lacks(feature, errno) => {
                let _ = self.lacks(feature, errno);
                errno
            }
            _ => unreachable!("a request makes only emulated calls, and no signal interrupts it"),
        }
    }
}

fn complete(ring: &Ring, number: u64, result: nix::Result<u64>) {
    if ring.pending.borrow()[&number].submission.operation == IORING_OP_TIMEOUT {
        ring.timeouts.update(|count| count + 1);
    }
    ring.complete(number, to_register(result) as i32);
}

impl Chain {
    async fn run(&self, mut requests: VecDeque<Request>) {
        let mut is_broken = false;
        while let Some(request) = requests.pop_front() {
            let limit =
                requests.pop_front_if(|next| next.pending.submission.operation == IORING_OP_LINK_TIMEOUT);
            let outcome = if is_broken {
                Either::Left(Err(Errno::ECANCELED))
            } else {
                self.race(&request, limit.as_ref()).await
            };
            let (result, of_limit) = match outcome {
                Either::Left(result) => (result, Errno::ECANCELED),
                Either::Right(()) => (Err(Errno::ECANCELED), Errno::ETIME),
            };
            is_broken |=
                request.has_failed(result) && request.pending.submission.flags & IOSQE_IO_HARDLINK == 0;
            self.complete(&request, result);
            if let Some(limit) = &limit {
                self.complete(limit, Err(of_limit));
            }
        }
    }

    fn complete(&self, request: &Request, result: nix::Result<u64>) {
        let Some(ring) = self.ring.upgrade() else { return };
        let operation = request.pending.submission.operation;
        let register = to_register(result);
        self.kernel.note_result(result);
        self.kernel.node.note(&[self.thread.id as u64, request.number, register], || {
            format!("[pid {}] io_uring operation {operation} = {}", self.thread.id, register as i64)
        });
        complete(&ring, request.number, result);
    }

    /// The result of a request, unless its linked timeout expires first.
    async fn race(&self, request: &Request, limit: Option<&Request>) -> Either<nix::Result<u64>, ()> {
        let pending = &request.pending;
        let cancellation = self.kernel.changes.until(|| {
            let is_cancelled = pending.is_cancelled.get() || self.thread.task.has_ended();
            (is_cancelled && !pending.changes_file.get()).then_some(())
        });
        let expiry = async {
            let has_expired = match limit {
                Some(limit) => self.perform(limit).await == Err(Errno::ETIME),
                None => false,
            };
            if !has_expired || pending.changes_file.get() {
                std::future::pending::<()>().await;
            }
        };
        let work = pin!(self.perform(request));
        match select(select(pin!(cancellation), work), pin!(expiry)).await {
            Either::Left((Either::Left(_), _)) => Either::Left(Err(Errno::ECANCELED)),
            Either::Left((Either::Right((result, _)), _)) => Either::Left(result),
            Either::Right(_) => Either::Right(()),
        }
    }

    /// Whether an earlier request must end first, because one of the two drains the ring.
    fn must_wait(&self, request: &Request) -> bool {
        let Some(ring) = self.ring.upgrade() else { return false };
        let drains = |pending: &Pending| pending.submission.flags & IOSQE_IO_DRAIN != 0;
        let pending = ring.pending.borrow();
        pending.range(..request.number).any(|(_, earlier)| drains(earlier) || drains(&request.pending))
    }

    async fn perform(&self, request: &Request) -> nix::Result<u64> {
        if request.pending.submission.operation != IORING_OP_LINK_TIMEOUT {
            self.kernel.changes.until(|| (!self.must_wait(request)).then_some(())).await;
        }
        let mut call = Call::new(&self.kernel, &self.thread, Origin::Ring(None));
        let target = request.operation.has_target().then(|| self.target(&call, request)).transpose()?;
        call.origin = Origin::Ring(target.clone());
        match &request.operation {
            Operation::Write(_) => call.announce(FileCall::Write, RING_TARGET),
            Operation::Call(number, arguments) => table::announce(&call, *number, arguments),
            _ => {}
        }
        self.kernel.sleep_until(self.kernel.now() + ISSUE_NANOS).await;
        let is_file = target.as_ref().is_some_and(|target| target.file().is_some());
        // A read must stay cancellable, because its buffer goes with the process.
        request.pending.changes_file.set(is_file && !matches!(request.operation, Operation::Read(_)));
        // Linux ignores the offset of a stream.
        let place = |transfer: &Transfer| if is_file { transfer.offset } else { None };
        let reply = match &request.operation {
            Operation::Nothing => Ok(0),
            Operation::Read(it) => call.read_as(RING_TARGET, &it.buffers, place(it), it.flags).await,
            Operation::Write(it) => call.write_as(RING_TARGET, &it.buffers, place(it), it.flags).await,
            Operation::Poll(events) => self.poll(&call, *events).await,
            Operation::Timeout { expiry, completions } => self.time_out(&call, *expiry, *completions).await,
            Operation::Cancel { tag, only } => self.cancel(request, *tag, *only),
            Operation::Call(number, arguments) => table::dispatch(&call, *number, arguments).await,
        };
        reply.map_err(|exception| call.error_of_request(exception))
    }

    fn target(&self, call: &Call<'_>, request: &Request) -> nix::Result<Rc<Description>> {
        let submission = &request.pending.submission;
        let fixed = || self.ring.upgrade()?.files.borrow().get(submission.descriptor as usize)?.clone();
        match submission.flags & IOSQE_FIXED_FILE {
            0 => call.description(Fd(submission.descriptor)).ok(),
            _ => fixed(),
        }
        .ok_or(Errno::EBADF)
    }

    async fn poll(&self, call: &Call<'_>, events: i16) -> Reply {
        let target = call.description(RING_TARGET)?;
        let reported = events | libc::POLLERR | libc::POLLHUP | libc::POLLRDHUP;
        let found = || Some(target.readiness(&self.thread) & reported).filter(|found| *found != 0);
        Ok(self.kernel.changes.until(found).await as u64)
    }

    async fn time_out(&self, call: &Call<'_>, expiry: Expiry, completions: u64) -> Reply {
        let deadline = match expiry {
            Expiry::After(nanos) => Deadline::Monotonic(self.kernel.now().saturating_add(nanos)),
            Expiry::At(deadline) => deadline,
        };
        let others = || self.ring.upgrade().map_or(0, |ring| ring.completed.get() - ring.timeouts.get());
        let before = others();
        let has_enough = |waker: &_| {
            self.kernel.changes.subscribe(waker);
            (completions > 0 && others().saturating_sub(before) >= completions).then_some(0)
        };
        Ok(call.wait_alone(Some(deadline), has_enough).await?.ok_or(Errno::ETIME)?)
    }

    fn cancel(&self, own: &Request, tag: u64, only: Option<u8>) -> Reply {
        let ring = self.ring.upgrade().ok_or(Errno::ENOENT)?;
        let pending = ring.pending.borrow();
        let is_meant = |other: &&Rc<Pending>| {
            let has_operation = only.is_none_or(|operation| operation == other.submission.operation);
            other.submission.tag == tag && has_operation && !other.is_cancelled.get()
        };
        let meant =
            pending.range(..own.number).map(|(_, other)| other).find(is_meant).ok_or(Errno::ENOENT)?;
        if meant.changes_file.get() {
            return Err(Errno::EALREADY.into());
        }
        meant.is_cancelled.set(true);
        self.kernel.changes.announce();
        Ok(0)
    }
}

impl Request {
    /// A short transfer breaks a chain too (io_uring_enter(2)).
    fn has_failed(&self, result: nix::Result<u64>) -> bool {
        match &self.operation {
            Operation::Read(it) | Operation::Write(it) => result != Ok(Span::total_len(&it.buffers) as u64),
            _ => result.is_err(),
        }
    }
}
