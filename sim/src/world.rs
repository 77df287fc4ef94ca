//! The world: one queue, one clock, one seed.

use std::cell::{Cell, RefCell};
use std::fmt::{self, Display, Write as _};
use std::rc::Rc;

use contract::{Address, NodeId, StreamId, Time, TimerId};

use crate::config::{Groups, Links, WorldConfig, WorldSettings};
use crate::crash_states::{CrashStates, Image};
use crate::datagram::Datagram;
use crate::digest::{Digest, DigestEventKind, content_hash};
use crate::env::SimEnv;
use crate::fs::SimFs;
use crate::gate::HeldEvent;
use crate::kernel::Kernel;
use crate::network::PartitionId;
use crate::network::blocks::{self, Blocking};
use crate::queue::QueuedEventKind;
use crate::slab::Slab;
use crate::stats::{CrashReport, DiskActivity, WorldStats};
use crate::stream::Segment;
use crate::tap::MessageCache;

/// An event that the caller of [`World::next`] must dispatch.
// The explicit `repr` stops the compiler from storing the enum tag inside the message. Moving the message is then a
// single copy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[repr(u64)]
pub enum Event<M> {
    /// A message arrived.
    Message {
        /// The receiver.
        to: Address,
        /// The sender.
        from: Address,
        /// The content.
        message: M,
    },
    /// A timer fired; it is no longer armed.
    Timer {
        /// The timer's owner.
        at: Address,
        /// The timer.
        timer: TimerId,
    },
    /// A stream is broken. Unanswered messages may or may not have arrived, and no more will. The next message opens a
    /// new connection.
    Disconnect {
        /// The endpoint that is notified.
        at: Address,
        /// The other endpoint.
        peer: Address,
        /// The stream that broke.
        stream: StreamId,
    },
    /// Something the caller scheduled is due.
    Control(u64),
    /// A node is about to carry out its `n`-th disk operation: see [`World::break_at_disk_op`].
    DiskOp {
        /// The node that owns the disk.
        node: NodeId,
        /// Which operation, counted from 1.
        n: u64,
    },
}

pub(crate) type FlushCallback = Box<dyn Fn(NodeId, &str) -> Option<u64>>;

/// The part of a world that depends on the message type.
pub(crate) struct WorldInner<M> {
    pub(crate) kernel: Rc<Kernel>,
    pub(crate) datagrams: RefCell<Slab<Datagram<M>>>,
    pub(crate) segments: RefCell<Slab<Segment<M>>>,
    /// Formats a message for the trace; set with the trace.
    pub(crate) format: Cell<fn(&M, &mut String) -> fmt::Result>,
    /// Set with the tap.
    pub(crate) message_cache: RefCell<Option<MessageCache<M>>>,
}

/// Drops all tasks with the last [`World`], to break the reference cycle between them.
struct TaskDropGuard(Rc<Kernel>);

impl Drop for TaskDropGuard {
    fn drop(&mut self) {
        drop(self.0.tasks.end(None));
    }
}

/// A simulated world. A clone is another handle on the same one.
///
/// Dropping the last handle drops all tasks. A task that holds a handle therefore leaks its world. Tasks hold a
/// [`SimEnv`] and a [`SimFs`] instead.
pub struct World<M> {
    pub(crate) inner: Rc<WorldInner<M>>,
    drop_guard: Rc<TaskDropGuard>,
}

impl<M> Clone for World<M> {
    fn clone(&self) -> Self {
        Self { inner: Rc::clone(&self.inner), drop_guard: Rc::clone(&self.drop_guard) }
    }
}

impl<M> fmt::Debug for World<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("World").field("now", &self.now()).field("digest", &self.digest()).finish()
    }
}

impl<M> World<M> {
    /// A world in which every endpoint is up and nothing has happened yet.
    pub fn new(config: &WorldConfig) -> Self {
        Self::with_settings(config, &WorldSettings::default())
    }

    /// Like [`World::new`], with optional settings.
    ///
    /// # Panics
    /// If the settings have a machine that is not [valid](crate::config::Machine::is_valid).
    pub fn with_settings(config: &WorldConfig, settings: &WorldSettings) -> Self {
        let kernel = Rc::new(Kernel::new(config, settings));
        let drop_guard = Rc::new(TaskDropGuard(Rc::clone(&kernel)));
        let inner = WorldInner {
            kernel,
            datagrams: RefCell::default(),
            segments: RefCell::default(),
            format: Cell::new(|_, _| Ok(())),
            message_cache: RefCell::new(None),
        };
        Self { inner: Rc::new(inner), drop_guard }
    }

    /// Simulated time.
    pub fn now(&self) -> Time {
        self.kernel().state.borrow().now
    }

    /// The endpoint whose task ran last, or whose event [`World::next`] returned last. `None` after an
    /// [`Event::Control`].
    pub fn acting(&self) -> Option<Address> {
        let state = self.kernel().state.borrow();
        state.acting.map(|endpoint| state.address(endpoint))
    }

    /// The environment of an endpoint's current incarnation. If the node is down, the handle does nothing, even after a
    /// restart.
    ///
    /// # Panics
    /// If there is no such endpoint.
    pub fn env(&self, at: impl Into<Address>) -> SimEnv<M> {
        let owner = self.kernel().state.borrow().incarnation(at.into());
        SimEnv::new(Rc::clone(&self.inner), owner)
    }

    /// The file system of the present incarnation of a node.
    ///
    /// # Panics
    /// If there is no such node.
    pub fn fs(&self, node: NodeId) -> SimFs {
        let owner = self.kernel().state.borrow().incarnation(node.into());
        SimFs::new(Rc::clone(self.kernel()), owner)
    }

    /// Advances to the next event that the caller must dispatch. Ready tasks run first. Wake-ups and disk completions
    /// are handled on the way. If no event is due by `until`, returns `None` and advances the clock to `until`. With
    /// [`Time::FAR`], the clock stays at the last event.
    #[inline]
    pub fn next(&self, until: Time) -> Option<Event<M>> {
        let kernel = self.kernel();
        loop {
            if !kernel.tasks.is_idle() && !kernel.is_amid_turn() || kernel.holding.get() {
                kernel.run_tasks();
                if kernel.holding.get()
                    && let Some((node, n)) = kernel.break_reached()
                {
                    return Some(Event::DiskOp { node, n });
                }
            }
            let mut state = kernel.state.borrow_mut();
            let Some((time, topic, ticket)) = state.queue.pop(until) else {
                if until != Time::FAR {
                    state.now = state.now.max(until);
                }
                return None;
            };
            assert!(time >= state.now, "time ran backward from {} to {time}", state.now);
            state.now = time;
            // A busy or paused endpoint holds its events in a queue called its gate. `is_admitted` is true if this
            // event must not be held: it has just left the gate, or all gates and links are open.
            let mut is_admitted = true;
            let (mut topic, mut ticket) = (topic, ticket);
            if topic == QueuedEventKind::Gate {
                match state.gate_pops(ticket.slot) {
                    Some(HeldEvent::Event(held, held_ticket)) => (topic, ticket) = (held, held_ticket),
                    Some(HeldEvent::Wake(waker)) => {
                        drop(state);
                        waker.wake();
                        continue;
                    }
                    None => continue,
                }
            } else if state.is_obstructed() {
                is_admitted = false;
                if state.holds_back(topic, ticket) {
                    continue;
                }
            }
            let waker = match topic {
                QueuedEventKind::Message => {
                    drop(state);
                    match self.inner.deliver(ticket, is_admitted) {
                        Some(event) => return Some(event),
                        None => continue,
                    }
                }
                QueuedEventKind::Stream => {
                    drop(state);
                    match self.inner.segment_pops(ticket, is_admitted) {
                        Some(event) => return Some(event),
                        None => continue,
                    }
                }
                QueuedEventKind::Swizzle => {
                    state.swizzle_action_pops(ticket);
                    continue;
                }
                QueuedEventKind::Gate => unreachable!(
                    "a `Gate` event should have been replaced above by the event that it releases"
                ),
                QueuedEventKind::Timer => match state.timer_pops(ticket) {
                    Some((at, timer)) => return Some(Event::Timer { at, timer }),
                    None => continue,
                },
                QueuedEventKind::Control => match state.control_pops(ticket) {
                    Some(what) => return Some(Event::Control(what)),
                    None => continue,
                },
                QueuedEventKind::Sleep => state.sleep_ends(ticket),
                QueuedEventKind::Disk => state.disk_pops(ticket),
            };
            drop(state);
            if let Some(waker) = waker {
                waker.wake();
            }
        }
    }

    /// When [`World::next`] next has work. The event may be stale, such as a disarmed timer.
    pub fn next_at(&self) -> Option<Time> {
        let state = self.kernel().state.borrow();
        if self.kernel().tasks.is_idle() { state.queue.first() } else { Some(state.now) }
    }

    /// Advances the clock over idle time, for callers that have their own timers.
    ///
    /// # Panics
    /// If something is due before that, or the time has passed.
    pub fn wait_until(&self, at: Time) {
        let next = self.next_at();
        assert!(
            next.is_none_or(|next| at <= next),
            "cannot advance the clock to {at}: an event is due at {next:?}"
        );
        let state = &mut *self.kernel().state.borrow_mut();
        assert!(at >= state.now, "cannot move the clock back from {} to {at}", state.now);
        state.now = at;
    }

    /// Runs the tasks that are ready, and those that these make ready. Time stands still.
    pub fn run_tasks(&self) {
        self.kernel().run_tasks();
    }

    /// Schedules an [`Event::Control`].
    ///
    /// # Panics
    /// If that time has passed.
    pub fn schedule(&self, at: Time, what: u64) {
        self.kernel().state.borrow_mut().schedule(at, what);
    }

    /// Cuts a node's power. Its tasks, timers and pending disk requests are dropped, and so are messages to it. The
    /// fate of each un-flushed sector and directory change is drawn. Does nothing if the node is down.
    pub fn crash(&self, node: NodeId) -> CrashReport {
        self.end(node, true)
    }

    /// Everything that [`World::crash`] may leave of a node's disk at this moment. Nothing changes.
    pub fn crash_states(&self, node: NodeId) -> CrashStates {
        self.kernel().state.borrow_mut().crash_states(node)
    }

    /// Deprecated name of [`World::crash_states`].
    #[deprecated(note = "it is called `crash_states`")]
    pub fn crash_frontier(&self, node: NodeId) -> CrashStates {
        self.crash_states(node)
    }

    /// The disk image that a crash now would leave. Each `number` draws one of the [crash states](World::crash_states).
    /// The world is unchanged.
    pub fn image_after_crash(&self, node: NodeId, number: u64) -> Image {
        self.kernel().state.borrow_mut().image(node, Some(number))
    }

    /// The disk image that a kill now would leave, including the page cache. The world is unchanged.
    pub fn image_after_kill(&self, node: NodeId) -> Image {
        self.kernel().state.borrow_mut().image(node, None)
    }

    /// Installs an image as a node's disk.
    ///
    /// # Panics
    /// If the node has already used its disk.
    pub fn put_disk(&self, node: NodeId, image: Image) {
        let state = &mut *self.kernel().state.borrow_mut();
        state.disks[node.slot()].put(image);
        for file in state.disks[node.slot()].tree.files() {
            let file = file.borrow();
            state.digest.event(DigestEventKind::Size, [file.id, file.size()]);
        }
    }

    /// Sends all further reads of a node to its device, as with `O_DIRECT`. This models data much larger than the page
    /// cache.
    pub fn read_directly(&self, node: NodeId) {
        self.kernel().state.borrow_mut().disks[node.slot()].reads_directly = true;
    }

    /// Gives a node's disk a battery. A later [crash](World::crash) then loses none of its data.
    pub fn add_battery(&self, node: NodeId) {
        self.kernel().state.borrow_mut().disks[node.slot()].has_battery = true;
    }

    /// Kills a node's process, dropping its tasks and timers. The machine stays up: the page cache survives and disk
    /// requests complete. Does nothing if the node is down.
    pub fn kill(&self, node: NodeId) {
        self.end(node, false);
    }

    fn end(&self, node: NodeId, power_loss: bool) -> CrashReport {
        if !self.is_up(node) {
            return CrashReport::default();
        }
        let report = self.kernel().crash(node, power_loss);
        let endpoint = self.kernel().state.borrow().index(node.into());
        self.inner.streams_crash(endpoint, !power_loss);
        report
    }

    /// Starts a new incarnation of a node. Nothing happens to a node that is up.
    pub fn restart(&self, node: NodeId) {
        self.kernel().state.borrow_mut().restart(node);
    }

    /// Whether a node is up.
    pub fn is_up(&self, node: NodeId) -> bool {
        let state = self.kernel().state.borrow();
        state.endpoints[state.index(node.into()) as usize].is_up()
    }

    /// Whether a node waits for a write or a flush that will fail. The fault that caused this may be over.
    pub fn awaits_disk_error(&self, node: NodeId) -> bool {
        let state = self.kernel().state.borrow();
        let index = state.index(node.into());
        state.requests.iter().any(|request| request.node == index && !request.abandoned && request.fails())
    }

    /// How many bytes the files on a node's disk have, flushed or not.
    pub fn disk_bytes(&self, node: NodeId) -> u64 {
        let state = self.kernel().state.borrow();
        state.disks[node.slot()].tree.files().map(|file| file.borrow().size()).sum()
    }

    /// Cuts the links between nodes of different groups, both ways. Several partitions may overlap.
    pub fn partition(&self, groups: &Groups) -> PartitionId {
        let state = &mut *self.kernel().state.borrow_mut();
        let mut words = vec![state.now.0];
        for group in groups {
            words.push(group.len() as u64);
            words.extend(group.iter().map(|node| state.code(state.index((*node).into()))));
        }
        state.digest.event(DigestEventKind::Partition, []);
        state.digest.words(&words);
        state.trace(|_, line| {
            write!(line, "partition {}", crate::fault::partition::NodeGroupsDisplay(groups))
        });
        state.block(blocks::between(groups), Blocking::Drop)
    }

    /// Blocks all messages over some links. Where blocks overlap, dropping wins over holding.
    pub fn block(&self, links: &[Links], blocking: Blocking) -> PartitionId {
        let state = &mut *self.kernel().state.borrow_mut();
        state.digest.event(DigestEventKind::Partition, [state.now.0, content_hash(links), blocking as u64]);
        state.trace(|_, line| {
            write!(line, "block {}", crate::fault::cut::Cut { links: links.to_vec(), blocking })
        });
        state.block(links.to_vec(), blocking)
    }

    /// Whether a partition or another block drops messages sent over a link now.
    pub fn is_cut(&self, from: impl Into<Address>, to: impl Into<Address>) -> bool {
        let state = self.kernel().state.borrow();
        let (from, to) = (state.index(from.into()), state.index(to.into()));
        state.network.blocks.loses_sent(from as usize, to as usize)
    }

    /// Ends a partition or another block. Messages that no other block holds arrive now.
    ///
    /// # Panics
    /// If it has ended before.
    pub fn heal(&self, partition: PartitionId) {
        let state = &mut *self.kernel().state.borrow_mut();
        state.unblock(partition);
        state.digest.event(DigestEventKind::Heal, [state.now.0]);
        state.trace(|_, line| line.write_str("heal"));
    }

    /// How many bytes are queued on a link with limited bandwidth.
    pub fn queued_bytes(&self, from: impl Into<Address>, to: impl Into<Address>) -> u64 {
        let state = &mut *self.kernel().state.borrow_mut();
        let (from, to) = (state.index(from.into()), state.index(to.into()));
        state.network.queued_bytes(state.now, from as usize, to as usize)
    }

    /// Records a caller's event: its words go into the digest, its text into the trace.
    pub fn note(&self, words: &[u64], text: impl FnOnce() -> String) {
        let state = &mut *self.kernel().state.borrow_mut();
        state.digest.event(DigestEventKind::Note, [state.now.0]);
        state.digest.words(words);
        state.trace_content(|_, line| write!(line, "note {}", text()));
    }

    /// Draws everything from another seed from now on. Timers that are armed with a range of delays get a new deadline
    /// within that range. Messages and disk requests in flight keep their fate.
    pub fn reseed(&self, seed: contract::Seed) {
        self.kernel().state.borrow_mut().reseed(seed.into());
    }

    /// The digest of everything that has happened.
    pub fn digest(&self) -> Digest {
        self.kernel().state.borrow().digest.digest()
    }

    /// Writes one line per event into `sink` from now on. The sink must not use the world.
    pub fn set_trace(&self, sink: Box<dyn FnMut(&str)>)
    where
        M: Display,
    {
        self.inner.format.set(|message, line| write!(line, "{message}"));
        self.kernel().state.borrow_mut().set_sink(sink);
    }

    /// Limits the trace to notes, and to one line for each message. Only those lines run the caller's formatting code.
    pub fn trace_only_content(&self) {
        self.kernel().state.borrow_mut().traces_all = false;
    }

    /// The counters so far.
    pub fn stats(&self) -> WorldStats {
        self.kernel().state.borrow().stats
    }

    /// The further counters of all disks so far.
    pub fn disk_activity(&self) -> DiskActivity {
        let disks = &self.kernel().state.borrow().disks;
        DiskActivity {
            seeks: disks.iter().map(|disk| disk.device.seeks()).sum(),
            page_cache_hits: disks.iter().map(|disk| disk.cache_hits).sum(),
        }
    }

    /// Makes [`World::next`] return [`Event::DiskOp`] just before a node's `n`-th disk operation, so that the caller
    /// can crash the node there. Operations are writes, flushes, allocations, size changes, renames, removals and
    /// directory syncs, counted from 1 since the world's start. The operation continues at the next call, if the node
    /// is still up.
    ///
    /// # Panics
    /// If that operation is over.
    pub fn break_at_disk_op(&self, node: NodeId, n: u64) {
        let state = &mut *self.kernel().state.borrow_mut();
        let disk = &mut state.disks[node.slot()];
        assert!(n > disk.operations, "cannot break at disk operation {n}: {node} has already begun it");
        disk.break_at = Some(n);
    }

    /// Calls `alarm` with the node and the path whenever a flush of a file or folder begins. If it returns a number, an
    /// [`Event::Control`] follows at the same time. The alarm must not use the world.
    pub fn set_flush_alarm(&self, alarm: impl Fn(NodeId, &str) -> Option<u64> + 'static) {
        self.kernel().state.borrow_mut().flush_alarm = Some(Box::new(alarm));
    }

    /// How many disk operations a node has begun.
    pub fn disk_ops(&self, node: NodeId) -> u64 {
        self.kernel().state.borrow().disks[node.slot()].operations
    }

    pub(crate) fn kernel(&self) -> &Rc<Kernel> {
        &self.inner.kernel
    }
}
