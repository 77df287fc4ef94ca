//! Disk requests in flight: their completion, and rescheduling under faults.

use std::fmt::Write as _;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use contract::{NodeId, Time};

use super::device::{CompletionTime, DiskSpeedChange};
use super::faults::{DiskFault, DiskFaultId, DiskFaults};
use super::{DiskOperation, DiskRequest, WriteFate};
use crate::digest::DigestEventKind;
use crate::gate::HeldEvent;
use crate::kernel::{Kernel, KernelState};
use crate::queue::QueuedEventKind;
use crate::slab::SlabTicket;
use crate::tap::Sight;

impl KernelState {
    /// Queues a request at a device.
    pub(crate) fn request(&mut self, node: u32, work: DiskOperation, due: CompletionTime) -> SlabTicket {
        self.requests_made += 1;
        let number = self.requests_made;
        // Use a placeholder for the completion time: a hard disk knows that time only once it starts serving the
        // request.
        let unknown = Time::ZERO;
        let request =
            DiskRequest { node, number, work, due: unknown, done: false, abandoned: false, waker: None };
        let ticket = self.requests.insert(request);
        let due = match due {
            CompletionTime::At(done, tie) => Some((done, tie)),
            CompletionTime::Arm(job) => self.disks[node as usize].device.queue_for_arm(self.now, job, ticket),
        };
        if let Some((done, tie)) = due {
            self.request_is_due(done, tie, ticket);
        }
        ticket
    }

    /// Sets a request's completion time, replacing any earlier one.
    fn request_is_due(&mut self, at: Time, tie: u32, ticket: SlabTicket) {
        if let Some(request) = self.requests.get_mut(ticket) {
            request.due = at;
            self.queue.push(at, tie, QueuedEventKind::Disk, ticket);
        }
    }

    /// Completes a request. Returns the waker of the task that awaits it.
    pub(crate) fn disk_pops(&mut self, ticket: SlabTicket) -> Option<Waker> {
        let request =
            self.requests.get_mut(ticket).filter(|request| request.due == self.now && !request.done)?;
        let disk = &mut self.disks[request.node as usize];
        if disk.is_stalled() {
            disk.stalled.push(ticket);
            return None;
        }
        request.done = true;
        let (node, number, waker) = (request.node, request.number, request.waker.take());
        let is_flush = matches!(request.work, DiskOperation::Flush { .. } | DiskOperation::SyncDir { .. });
        disk.catch_up(self.now);
        disk.complete(&request.work);
        if request.abandoned {
            self.requests.remove(ticket);
        }
        if let Some((next, done, tie)) = disk.device.finished(self.now, ticket) {
            self.request_is_due(done, tie, next);
        }
        self.stats.events += 1;
        self.digest.event(DigestEventKind::DiskDone, [self.now.0, self.code(node), number]);
        self.trace(|state, line| write!(line, "done {} disk request {number}", state.address(node)));
        self.show(|state| Sight::DiskDone(state.address(node)));
        if self.gates.any() && self.gates.is_shut(node, self.now) {
            match waker {
                Some(waker) if is_flush && self.machine.is_some() => self.flushed(node, waker),
                Some(waker) => self.hold(node, HeldEvent::Wake(waker)),
                None => {}
            }
            return None;
        }
        waker
    }

    /// Voids the writes of a killed process that still wait for the disk, so that none lands among its successor's.
    ///
    /// On Linux, a process ends only after its call has returned. A fatal signal makes a buffered write return early
    /// (`generic_perform_write` in `mm/filemap.c`).
    pub(crate) fn cancel_writes(&mut self, node: u32) {
        for (_, request) in self.requests.iter_mut().filter(|(_, request)| request.node == node) {
            if let DiskOperation::Write { fate, .. } = &mut request.work {
                *fate = WriteFate::Fails;
            }
        }
    }

    /// Starts a disk fault.
    pub(crate) fn begin_disk_fault(&mut self, node: NodeId, disk_fault: DiskFault) -> DiskFaultId {
        self.change_disk_faults(node, |faults| faults.begin(disk_fault))
    }

    /// Ends a disk fault. Stalled requests complete now, unless another fault stalls them.
    pub(crate) fn end_disk_fault(&mut self, node: NodeId, id: DiskFaultId) {
        self.change_disk_faults(node, |faults| faults.end(id));
        let disk = &mut self.disks[node.slot()];
        if !disk.is_stalled() {
            for ticket in std::mem::take(&mut disk.stalled) {
                self.request_is_due(self.now, 0, ticket);
            }
        }
    }

    /// Changes a disk's faults, and reschedules the requests in flight if its speed changes.
    fn change_disk_faults<T>(&mut self, node: NodeId, change: impl FnOnce(&mut DiskFaults) -> T) -> T {
        let (now, index) = (self.now, self.index(node.into()));
        let disk = &mut self.disks[node.slot()];
        // All that happened until now falls under the old faults.
        disk.catch_up(now);
        disk.release_closed_files();
        let before = disk.slow_permille();
        let changed = change(&mut disk.faults);
        let speed = DiskSpeedChange { now, from: before, to: disk.slow_permille() };
        if speed.from == speed.to {
            return changed;
        }
        disk.device.change_speed(speed);
        let in_flight =
            |(_, request): &(SlabTicket, &mut DiskRequest)| request.node == index && request.due > now;
        let moved: Vec<(SlabTicket, Time, u64)> = self
            .requests
            .iter_mut()
            .filter(in_flight)
            .map(|(ticket, request)| (ticket, speed.of(request.due), request.number))
            .collect();
        for (ticket, due, number) in moved {
            self.request_is_due(due, 0, ticket);
            self.trace(|_, line| write!(line, "disk {node} request {number}, now until {due}"));
        }
        changed
    }
}

/// Waits for a disk request. Dropping it abandons the request.
pub(crate) struct DiskRequestFuture {
    pub(crate) kernel: Rc<Kernel>,
    pub(crate) ticket: SlabTicket,
}

impl Future for DiskRequestFuture {
    type Output = DiskOperation;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<DiskOperation> {
        let state = &mut *self.kernel.state.borrow_mut();
        // If the request is missing or abandoned, its node has crashed since issuing it. The future then stays pending.
        let Some(request) = state.requests.get_mut(self.ticket).filter(|request| !request.abandoned) else {
            return Poll::Pending;
        };
        if !request.done {
            request.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        let request = state
            .requests
            .remove(self.ticket)
            .expect("a completed request stays stored until its future removes it");
        Poll::Ready(request.work)
    }
}

impl Drop for DiskRequestFuture {
    fn drop(&mut self) {
        let mut state = self.kernel.state.borrow_mut();
        if let Some(request) = state.requests.get_mut(self.ticket) {
            request.abandoned = true;
            // Release the borrow before dropping the waker, because its destructor may access the kernel state.
            let waker = request.waker.take();
            let finished = if request.done { state.requests.remove(self.ticket) } else { None };
            drop(state);
            drop((waker, finished));
        }
    }
}
