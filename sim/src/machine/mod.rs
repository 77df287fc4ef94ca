//! One machine for all endpoints. Their threads compete for its [`cores`], and their flushes for its [`disk`].
//!
//! Each node is a thread with an event loop. All clients together are one more. Such a thread takes *turns*:
//!
//! 1. It handles all events that wait at its [gate](crate::gate). The tasks that they make ready run afterwards.
//! 2. The time that this has cost passes.
//! 3. It sends one *packet* to each endpoint for which it has messages, and hands its flushes to its *helper*.
//!
//! So batches grow with the load. A helper is a thread too. It runs before a flush reaches the disk, and after it.
//! After each turn, a thread yields its core if another waits for it.

mod cores;
mod disk;

use std::collections::{BTreeMap, VecDeque};
use std::mem::take;
use std::task::Waker;

use contract::Time;

use self::cores::CoreScheduler;
use self::disk::SharedDisk;
use crate::config::Machine;
use crate::gate::HeldEvent;
use crate::kernel::KernelState;
use crate::latency::nanos;
use crate::queue::QueuedEventKind;
use crate::rng::Keys;
use crate::slab::SlabTicket;
use crate::world::World;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ThreadPhase {
    #[default]
    Asleep,
    /// It waits for a core.
    Ready,
    /// It has just got a core.
    Switched,
    BetweenTurns,
    /// The number of events left in this turn.
    Handling(usize),
    /// The tasks run, and then the turn is paid for.
    Closing,
}

#[derive(Debug, Default)]
struct Thread {
    phase: ThreadPhase,
    /// The nanoseconds of work whose time has not passed yet.
    pending_cpu_ns: u64,
    outbox: Vec<OutgoingMessage>,
    /// The flush jobs that a node has not handed over yet, or that a helper has not run yet.
    jobs: VecDeque<FlushJob>,
    /// The job of a helper's last turn.
    done: Option<FlushJob>,
}

/// A third of a helper's work for a flush, with the task that flushes.
///
/// `fdatasync` waits twice: for its data, then for the device's cache (`ext4_sync_file` in Linux). Both waits are drawn
/// as one here, but the thread still needs a core three times.
#[derive(Debug)]
enum FlushJob {
    Begin(Waker),
    Continue(Waker),
    End(Waker),
}

/// A message that waits for the end of its sender's turn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutgoingMessage {
    /// The sending and the receiving endpoint.
    pub(crate) link: (u32, u32),
    pub(crate) latency: u64,
    pub(crate) topic: QueuedEventKind,
    pub(crate) ticket: SlabTicket,
}

#[derive(Debug)]
pub(crate) struct SharedMachine {
    costs: Machine,
    cores: CoreScheduler,
    disk: SharedDisk,
    nodes: u32,
    /// The nodes, the clients, then each node's helper. The first two kinds are numbered like their gates.
    threads: Vec<Thread>,
    /// How many threads are amid the events of a turn.
    handling: usize,
    /// When the latest packet on each link arrives. No packet overtakes it, as on a TCP connection.
    arrivals: BTreeMap<(u32, u32), u64>,
}

impl SharedMachine {
    fn thread_of(&self, endpoint: u32) -> u32 {
        endpoint.min(self.nodes)
    }

    fn helper_of(&self, node: u32) -> u32 {
        self.nodes + 1 + node
    }

    /// The node whose helper this thread is.
    fn helped_by(&self, thread: u32) -> Option<u32> {
        thread.checked_sub(self.nodes + 1)
    }

    /// Whether tasks must wait for further events of this moment.
    pub(crate) fn is_amid_turn(&self) -> bool {
        self.handling > 0
    }

    pub(crate) fn reseed(&mut self, keys: &Keys) {
        self.cores.reseed(keys);
    }
}

impl<M> World<M> {
    /// Puts all nodes and clients on one machine, as [`WorldSettings::machine`](crate::WorldSettings::machine) does.
    ///
    /// # Panics
    /// If the machine is not [valid](Machine::is_valid), the world already has one, or the run has begun.
    pub fn share(&self, machine: Machine) {
        let state = &mut *self.kernel().state.borrow_mut();
        let is_new = state.now == Time::ZERO && state.queue.first().is_none() && state.machine.is_none();
        assert!(is_new, "a shared machine can be set only once, before the run begins");
        state.install_machine(machine);
    }
}

impl KernelState {
    pub(crate) fn install_machine(&mut self, machine: Machine) {
        assert!(machine.is_valid(), "invalid machine: {machine:?}");
        let (nodes, threads) = (self.disks.len() as u32, 2 * self.disks.len() + 1);
        self.gates.shut_all();
        self.machine = Some(Box::new(SharedMachine {
            costs: machine,
            cores: CoreScheduler::new(&machine, threads, &self.faults.keys),
            disk: SharedDisk::default(),
            nodes,
            threads: (0..threads).map(|_| Thread::default()).collect(),
            handling: 0,
            arrivals: BTreeMap::new(),
        }));
    }
}

/// All of these require a machine.
impl KernelState {
    fn shared(&mut self) -> &mut SharedMachine {
        self.machine.as_mut().expect("this method requires that the nodes share a simulated machine")
    }

    fn thread(&mut self, thread: u32) -> &mut Thread {
        &mut self.shared().threads[thread as usize]
    }

    /// Adds to the work of an endpoint's thread.
    #[cold]
    pub(crate) fn spend(&mut self, endpoint: u32, cost: impl FnOnce(&Machine) -> u64) {
        let (thread, cost) = (self.shared().thread_of(endpoint), cost(&self.shared().costs));
        self.thread(thread).pending_cpu_ns = self.thread(thread).pending_cpu_ns.saturating_add(cost);
    }

    /// Sends a message at the end of its sender's turn.
    #[cold]
    pub(crate) fn depart(&mut self, departure: OutgoingMessage) {
        let thread = self.shared().thread_of(departure.link.0);
        self.thread(thread).outbox.push(departure);
        self.wake_thread(thread);
    }

    /// Wakes a task once the node's helper has begun its flush.
    #[cold]
    pub(crate) fn hand_over(&mut self, node: u32, task: Waker) {
        self.thread(node).jobs.push_back(FlushJob::Begin(task));
        self.wake_thread(node);
    }

    /// The disk has finished a flush. Its task learns of that through the node's helper.
    pub(crate) fn flushed(&mut self, node: u32, task: Waker) {
        let helper = self.shared().helper_of(node);
        self.thread(helper).jobs.push_back(FlushJob::Continue(task));
        self.wake_thread(helper);
    }

    /// Wakes an endpoint's thread if events wait at its gate.
    pub(crate) fn wake_endpoint(&mut self, endpoint: u32) {
        let thread = self.shared().thread_of(endpoint);
        self.wake_thread(thread);
    }

    fn has_work(&mut self, thread: u32) -> bool {
        let own = self.thread(thread);
        !own.outbox.is_empty() || !own.jobs.is_empty() || self.gates.admissible(thread) > 0
    }

    fn wake_thread(&mut self, thread: u32) {
        if self.thread(thread).phase == ThreadPhase::Asleep && self.has_work(thread) {
            self.thread(thread).phase = ThreadPhase::Ready;
            let now = self.now.0;
            if let Some(from) = self.shared().cores.enter(thread, now) {
                self.switch_to(thread, from);
            }
        }
    }

    fn switch_to(&mut self, thread: u32, from: u64) {
        let shared = self.shared();
        let runs = from.saturating_add(shared.cores.time_for(from, nanos(shared.costs.per_switch)));
        self.proceed(thread, ThreadPhase::Switched, runs);
    }

    fn proceed(&mut self, thread: u32, phase: ThreadPhase, at: u64) {
        self.thread(thread).phase = phase;
        self.queue.push(Time(at), 0, QueuedEventKind::Gate, SlabTicket { slot: thread, generation: 0 });
    }

    /// Moves a thread that has a core to its next phase. Returns the event that it handles, if any.
    pub(crate) fn advance_thread(&mut self, thread: u32) -> Option<HeldEvent> {
        let now = self.now.0;
        match self.thread(thread).phase {
            ThreadPhase::Switched => self.begin_turn(thread),
            ThreadPhase::BetweenTurns => {
                let begun = self.pass_jobs_on(thread);
                self.begin_turn(thread);
                return begun.map(HeldEvent::Wake);
            }
            ThreadPhase::Handling(0) => {
                self.shared().handling -= 1;
                self.proceed(thread, ThreadPhase::Closing, now);
            }
            ThreadPhase::Handling(left) => {
                self.proceed(thread, ThreadPhase::Handling(left - 1), now);
                return self.gates.admit(thread);
            }
            ThreadPhase::Closing => {
                let sent = self.close_turn(thread);
                self.proceed(thread, ThreadPhase::BetweenTurns, sent);
            }
            ThreadPhase::Asleep | ThreadPhase::Ready => {
                unreachable!("only a thread that has a core is scheduled to run")
            }
        }
        None
    }

    /// Moves flushes from a node to its helper, or back. Returns the task that may now go to the disk.
    fn pass_jobs_on(&mut self, thread: u32) -> Option<Waker> {
        if let Some(node) = self.shared().helped_by(thread) {
            match self.thread(thread).done.take()? {
                FlushJob::Begin(task) if self.endpoints[node as usize].paused.is_none() => return Some(task),
                FlushJob::Continue(task) => self.thread(thread).jobs.push_back(FlushJob::End(task)),
                FlushJob::Begin(task) | FlushJob::End(task) => self.hold(node, HeldEvent::Wake(task)),
            }
        } else if !self.thread(thread).jobs.is_empty() {
            let (jobs, helper) = (take(&mut self.thread(thread).jobs), self.shared().helper_of(thread));
            self.thread(helper).jobs.extend(jobs);
            self.wake_thread(helper);
        }
        None
    }

    /// Begins a turn, or gives up the core.
    fn begin_turn(&mut self, thread: u32) {
        let (now, has_work, events) = (self.now.0, self.has_work(thread), self.gates.admissible(thread));
        let shared = self.shared();
        let (is_helper, own) = (shared.helped_by(thread).is_some(), &mut shared.threads[thread as usize]);
        let is_first = own.phase == ThreadPhase::Switched;
        if has_work && (is_first || !shared.cores.is_contested(thread)) {
            if is_helper {
                own.done = own.jobs.pop_front();
                own.pending_cpu_ns += nanos(shared.costs.per_flush) / 3;
            }
            shared.handling += 1;
            return self.proceed(thread, ThreadPhase::Handling(events), now);
        }
        own.phase = if has_work { ThreadPhase::Ready } else { ThreadPhase::Asleep };
        if let Some(next) = shared.cores.leave(thread, has_work, now) {
            self.switch_to(next, now);
        }
    }

    /// Pays for the turn and sends its packets. Returns when the last has left.
    fn close_turn(&mut self, thread: u32) -> u64 {
        let (now, shared) = (
            self.now.0,
            self.machine.as_mut().expect("this method requires that the nodes share a simulated machine"),
        );
        let own = &mut shared.threads[thread as usize];
        let mut time = now.saturating_add(shared.cores.time_for(now, take(&mut own.pending_cpu_ns)));
        let per_packet = shared.cores.time_for(now, nanos(shared.costs.per_packet));
        // All messages for one link travel as one packet. Give the packet the latency of its last message, because that
        // latency includes the time to transmit the earlier ones.
        let mut latencies = BTreeMap::new();
        latencies.extend(own.outbox.iter().map(|message| (message.link, message.latency)));
        for OutgoingMessage { link, topic, ticket, .. } in own.outbox.drain(..) {
            let arrival = shared.arrivals.entry(link).or_default();
            if let Some(latency) = latencies.remove(&link) {
                time = time.saturating_add(per_packet);
                *arrival = time.saturating_add(latency).max(*arrival);
            }
            self.queue.push(Time(*arrival), 0, topic, ticket);
        }
        time
    }
}
