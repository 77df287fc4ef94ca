//! Group commit. If there is no leader, the first waiting caller to be polled becomes leader. It yields once so that
//! others can join, then writes and flushes for all of them.
//!
//! The yield matters on a file system whose futures are always ready: without it a leader would
//! finish its flush before anybody else runs, and no group would ever form.

use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

use contract::{Bug, Bugs, File, Fs, FsError, OpenMode};

use super::{Journal, JournalError, JournalState, SegmentId};
use crate::log::{HEADER_BYTES, LogWriteBuffer, RECORD_HEADER_BYTES};
use crate::turn::yield_once;

/// Records of one call that wait for their group.
pub(super) struct AppendRequest {
    stream: u32,
    payloads: Vec<Vec<u8>>,
}

/// Where a caller finds the outcome of its group.
#[derive(Default)]
pub(super) struct AppendCompletion {
    outcome: Cell<Option<Result<SegmentId, JournalError>>>,
}

/// The segment that appends go to.
pub(super) struct ActiveSegment<F: Fs> {
    pub(super) id: SegmentId,
    file: F::File,
    capacity: u64,
    tail: LogWriteBuffer,
    /// How much of it a flush has covered.
    flushed: u64,
}

impl<F: Fs> ActiveSegment<F> {
    /// Creates a segment so that its header, size and name are durable.
    pub(super) async fn create(
        fs: &F,
        dir: &str,
        id: SegmentId,
        capacity: u64,
        previous_end: u32,
        bugs: Bugs,
    ) -> Result<Self, FsError> {
        assert!(id > SegmentId(0), "segment numbers start at 1");
        assert!(capacity >= HEADER_BYTES as u64, "a segment must be large enough for its header");
        let file = fs.open(&id.path(dir), OpenMode::Truncate).await?;
        file.allocate(capacity).await?;
        let mut tail = LogWriteBuffer::new(id.identity(), previous_end);
        let (offset, header) = tail.take();
        assert_eq!(offset, 0, "a log must begin with its header");
        let (written, header) = file.write_at(offset, header).await;
        written?;
        file.sync_data().await?;
        if !bugs.has(Bug::SegmentNameNotSynced) {
            fs.sync_dir(dir).await?;
        }
        tail.recycle(header);
        let flushed = tail.position();
        tail.set_durable(flushed);
        Ok(Self { id, file, capacity, tail, flushed })
    }
}

/// Handles a leader whose future is dropped. Before its group is closed, another caller takes over. After that, the
/// commit is in flight and the journal stops.
struct GroupCommitGuard<'a, F: Fs> {
    journal: &'a Journal<F>,
    slots: Vec<Rc<AppendCompletion>>,
    ended: bool,
}

impl<F: Fs> Drop for GroupCommitGuard<'_, F> {
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        if self.slots.is_empty() {
            self.journal.0.state.borrow_mut().release_lead();
        } else {
            self.journal.end(&mut self.slots, Err(JournalError::Abandoned));
        }
    }
}

impl<F: Fs> Journal<F> {
    /// Queues the records, which fixes their order.
    pub(super) fn enqueue(&self, stream: u32, payloads: Vec<Vec<u8>>) -> Rc<AppendCompletion> {
        let slot = Rc::new(AppendCompletion::default());
        let mut state = self.0.state.borrow_mut();
        if let Some(cause) = &state.stopped {
            slot.outcome.set(Some(Err(cause.clone())));
        } else {
            state.requests.push(AppendRequest { stream, payloads });
            state.slots.push(Rc::clone(&slot));
        }
        slot
    }

    /// Waits for the outcome, and leads a commit if no other caller does.
    pub(super) async fn committed(&self, slot: Rc<AppendCompletion>) -> Result<SegmentId, JournalError> {
        loop {
            if let Some(outcome) = slot.outcome.take() {
                return outcome;
            }
            if std::mem::replace(&mut self.0.state.borrow_mut().has_leader, true) {
                self.wait_for_leader().await;
            } else {
                self.lead().await;
            }
        }
    }

    /// Ready when the commit that is in progress has ended.
    async fn wait_for_leader(&self) {
        let mut registered = false;
        poll_fn(|cx| {
            if std::mem::replace(&mut registered, true) {
                return Poll::Ready(());
            }
            self.0.state.borrow_mut().waiting.push(cx.waker().clone());
            Poll::Pending
        })
        .await;
    }

    async fn lead(&self) {
        let mut lead = GroupCommitGuard { journal: self, slots: Vec::new(), ended: false };
        yield_once().await;
        let mut requests = {
            let mut state = self.0.state.borrow_mut();
            assert!(state.has_leader, "`has_leader` must be set while a task leads a group commit");
            assert!(
                !state.slots.is_empty(),
                "the task that leads a group commit must have its own append in the queue"
            );
            std::mem::swap(&mut lead.slots, &mut state.slots);
            std::mem::take(&mut state.requests)
        };
        assert_eq!(requests.len(), lead.slots.len(), "every append request must have one outcome slot");
        let mut outcome = self.commit(&mut requests).await;
        if self.0.options.bugs.has(Bug::WriteErrorIgnored) && outcome.is_err() {
            outcome = Ok(self.active_segment());
        }
        if outcome.is_ok() {
            let mut stats = self.0.stats.get();
            stats.appends += requests.len() as u64;
            stats.records += requests.iter().map(|r| r.payloads.len() as u64).sum::<u64>();
            stats.largest_group = stats.largest_group.max(requests.len() as u64);
            self.0.stats.set(stats);
        }
        lead.ended = true;
        let mut slots = std::mem::take(&mut lead.slots);
        self.end(&mut slots, outcome);
        requests.clear();
        self.0.state.borrow_mut().recycle(requests, slots);
    }

    /// Reports the outcome to the group's callers, and stops the journal on failure.
    fn end(&self, slots: &mut Vec<Rc<AppendCompletion>>, outcome: Result<SegmentId, JournalError>) {
        let mut state = self.0.state.borrow_mut();
        assert!(state.stopped.is_none(), "a stopped journal must not commit");
        if let Err(error) = &outcome {
            state.stopped = Some(match error {
                JournalError::Fs(cause) => JournalError::Stopped { cause: cause.clone() },
                other => other.clone(),
            });
            // The journal has stopped, so also fail the appends that are queued for the next commit.
            state.requests.clear();
            slots.append(&mut state.slots);
        }
        for slot in slots.drain(..) {
            let before = slot.outcome.replace(Some(outcome.clone()));
            assert!(before.is_none(), "an append was completed twice");
        }
        state.release_lead();
    }

    /// Writes a group into one segment and makes it durable.
    async fn commit(&self, requests: &mut [AppendRequest]) -> Result<SegmentId, JournalError> {
        // With this planted bug, a commit is acknowledged before it is flushed. The flush happens at the start of the
        // next commit.
        let flushes_late = self.0.options.bugs.has(Bug::AckBeforeFsync);
        if flushes_late {
            self.flush().await?;
        }
        let payloads = requests.iter().flat_map(|request| &request.payloads);
        let size: u64 = payloads.map(|payload| (RECORD_HEADER_BYTES + payload.len()) as u64).sum();
        let fits = {
            let active = &self.0.state.borrow().active;
            active.tail.position() + size <= active.capacity
        };
        if !fits {
            self.begin_segment(self.0.options.segment_bytes, size).await?;
        }
        let (id, file, (offset, buffer)) = {
            let active = &mut self.0.state.borrow_mut().active;
            for request in requests {
                for payload in &request.payloads {
                    active.tail.push(request.stream, |buffer| buffer.extend_from_slice(payload));
                }
            }
            assert!(active.tail.position() <= active.capacity, "a commit group must fit into its segment");
            (active.id, active.file.clone(), active.tail.take())
        };
        let bytes = buffer.len() as u64;
        assert_eq!(bytes, size, "the encoded commit group's size must equal the size computed beforehand");
        let (written, buffer) = file.write_at(offset, buffer).await;
        written?;
        {
            let active = &mut self.0.state.borrow_mut().active;
            assert_eq!(
                active.tail.position(),
                offset + bytes,
                "records were added to the segment while a commit was writing to it"
            );
            active.tail.recycle(buffer);
        }
        self.count(|stats| stats.bytes += bytes);
        if !flushes_late {
            self.flush().await?;
        }
        Ok(id)
    }

    /// Makes what was written to the active segment durable.
    async fn flush(&self) -> Result<(), JournalError> {
        let (file, position, flushed) = {
            let active = &self.0.state.borrow().active;
            assert_eq!(active.tail.buffered(), 0, "buffered records must be written before the flush");
            (active.file.clone(), active.tail.position(), active.flushed)
        };
        assert!(flushed <= position, "the flushed offset must not exceed the written offset");
        if position == flushed {
            return Ok(());
        }
        let mut synced = file.sync_data().await;
        if self.0.options.bugs.has(Bug::SyncRetriedAfterFailure) && synced.is_err() {
            synced = file.sync_data().await;
        }
        synced?;
        let state = &mut *self.0.state.borrow_mut();
        state.active.tail.set_durable(position);
        state.active.flushed = position;
        state.position = state.active.id.position(position);
        self.count(|stats| stats.flushes += 1);
        Ok(())
    }

    /// Ends the journal for a clean stop, after the commit in progress. Damage in its last records is then corruption,
    /// and not a torn tail. Later appends never complete, because nothing would confirm them.
    ///
    /// # Errors
    /// If the journal has stopped, or the file system fails.
    pub async fn seal(&self) -> Result<(), JournalError> {
        // Take the lead, and never release it.
        while std::mem::replace(&mut self.0.state.borrow_mut().has_leader, true) {
            self.wait_for_leader().await;
        }
        if let Some(cause) = self.0.state.borrow().stopped.clone() {
            return Err(cause);
        }
        self.flush().await?;
        self.begin_segment(0, 0).await
    }

    /// Ends the active segment, whose records are all durable, and begins the next one.
    async fn begin_segment(&self, segment_bytes: u64, group_bytes: u64) -> Result<(), JournalError> {
        let (id, end) = {
            let active = &self.0.state.borrow().active;
            assert_eq!(
                active.flushed,
                active.tail.position(),
                "a segment must be fully flushed before it is sealed"
            );
            (active.id.next(), active.tail.position())
        };
        let end = u32::try_from(end).expect("a segment must be smaller than 4 GiB");
        let capacity = segment_bytes.max(HEADER_BYTES as u64 + group_bytes);
        let active =
            ActiveSegment::create(&self.0.fs, &self.0.dir, id, capacity, end, self.0.options.bugs).await?;
        assert!(
            active.tail.position() + group_bytes <= capacity,
            "a new segment must have room for the commit group"
        );
        self.0.state.borrow_mut().active = active;
        self.count(|stats| {
            stats.segments += 1;
            stats.bytes += HEADER_BYTES as u64;
        });
        Ok(())
    }

    fn count(&self, change: impl FnOnce(&mut super::JournalStats)) {
        let mut stats = self.0.stats.get();
        change(&mut stats);
        self.0.stats.set(stats);
    }
}

impl<F: Fs> JournalState<F> {
    fn release_lead(&mut self) {
        assert!(self.has_leader, "release_lead called while no commit is in progress");
        self.has_leader = false;
        for waker in self.waiting.drain(..) {
            waker.wake();
        }
    }

    /// Keeps the emptied vectors of a group for the next one, unless one is forming already.
    fn recycle(&mut self, requests: Vec<AppendRequest>, slots: Vec<Rc<AppendCompletion>>) {
        if self.requests.is_empty() && self.requests.capacity() < requests.capacity() {
            self.requests = requests;
        }
        if self.slots.is_empty() && self.slots.capacity() < slots.capacity() {
            self.slots = slots;
        }
    }
}
