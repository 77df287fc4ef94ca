//! The simulated kernel of one machine, from its boot to its crash.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use nix::libc;
use program::Node;
use program::time::{Instant, Sleep, sleep};
use rand::{Rng, RngCore};
use rand_chacha::ChaCha8Rng;

use crate::busy::BusyMeter;
use crate::calls::FutexQueue;
use crate::changes::Changes;
use crate::descriptor::Descriptor;
use crate::files::{FileTree, MappedFiles};
use crate::limits::{Excess, FILE_BYTES_MAX, MEMORY_BYTES};
use crate::mappings::Mappings;
use crate::observer::{Observation, Observer};
use crate::polling::PollingBrake;
use crate::process::{Exit, INIT, Process};
use crate::signal::Signal;
use crate::socket::UnixNames;
use crate::thread::Thread;
use crate::trace::{CorePin, SharedPage, Tracee};

/// The monotonic clock at the start of a run. Some programs take zero for "never".
const UPTIME_NANOS: u64 = 1_000_000_000_000;
/// The wall clock at the start of a run: 14 November 2023.
pub(crate) const EPOCH_NANOS: u64 = 1_700_000_000_000_000_000;

pub(crate) struct Kernel {
    pub(crate) node: Node,
    pub(crate) page: Rc<SharedPage>,
    pub(crate) changes: Changes,
    pub(crate) files: FileTree,
    pub(crate) mappings: Mappings,
    pub(crate) futexes: FutexQueue,
    pub(crate) busy: RefCell<BusyMeter>,
    pub(crate) brake: PollingBrake,
    pub(crate) unix_names: UnixNames,
    /// The sizes of the segments of System V shared memory. An index is an id.
    pub(crate) segments: RefCell<Vec<u64>>,
    /// Live processes, and those that their parent has not waited for.
    pub(crate) processes: RefCell<BTreeMap<i32, Rc<Process>>>,
    pub(crate) threads: RefCell<BTreeMap<i32, Rc<Thread>>>,
    pub(crate) observer: Observer,
    /// The limit that has halted the machine.
    pub(crate) halted_by: Cell<Option<Excess>>,
    /// See [`Kernel::count_work`].
    unchecked_work: Cell<u64>,
    last_id: Cell<i32>,
    /// The latest monotonic time that a guest has read. Reads advance it before the world does.
    latest_reading: Cell<u64>,
    random: RefCell<ChaCha8Rng>,
    _pin: Option<Rc<CorePin>>,
}

impl Kernel {
    pub(crate) fn new(node: Node, observer: Observer, mapped: MappedFiles) -> io::Result<Self> {
        let changes = Changes::default();
        let of_packets = changes.clone();
        node.on_packet(move || of_packets.announce());
        Ok(Self {
            page: Rc::new(SharedPage::new()?),
            changes,
            files: FileTree::new(&node, &observer, mapped),
            mappings: Mappings::default(),
            futexes: FutexQueue::default(),
            busy: RefCell::default(),
            brake: PollingBrake::default(),
            unix_names: UnixNames::default(),
            segments: RefCell::default(),
            processes: RefCell::default(),
            threads: RefCell::default(),
            observer,
            halted_by: Cell::new(None),
            unchecked_work: Cell::new(0),
            last_id: Cell::new(INIT),
            latest_reading: Cell::new(0),
            random: RefCell::new(node.rng()),
            _pin: CorePin::shared(),
            node,
        })
    }

    /// The monotonic clock of guests, in nanoseconds.
    pub(crate) fn now(&self) -> u64 {
        self.latest_reading.get().max(machine_time())
    }

    /// The wall clock of guests, in nanoseconds. It is as far ahead of the machine's as the monotonic one.
    pub(crate) fn wall(&self) -> u64 {
        EPOCH_NANOS + self.node.clock().0 + (self.now() - machine_time())
    }

    /// Runs a guest's code with the shared clocks set, and takes over the time that its reads have used.
    pub(crate) fn with_clocks<T>(&self, run: impl FnOnce() -> T) -> T {
        self.page.set_clocks(self.now(), self.wall());
        let stop = run();
        self.latest_reading.set(self.page.monotonic());
        stop
    }

    /// Sleeps until a time of [`Kernel::now`].
    pub(crate) fn sleep_until(&self, deadline: u64) -> Sleep {
        sleep(Duration::from_nanos(deadline.saturating_sub(machine_time())))
    }

    /// Sleeps for a random number of nanoseconds.
    pub(crate) fn delay(&self, nanos: std::ops::Range<u64>) -> Sleep {
        let nanos = self.random.borrow_mut().random_range(nanos);
        self.sleep_until(self.now() + nanos)
    }

    pub(crate) fn fill_random(&self, bytes: &mut [u8]) {
        self.random.borrow_mut().fill_bytes(bytes);
    }

    pub(crate) fn random_bytes(&self) -> [u8; 16] {
        self.random.borrow_mut().random()
    }

    /// An id for a new thread or process.
    pub(crate) fn next_id(&self) -> i32 {
        self.last_id.set(self.last_id.get() + 1);
        self.last_id.get()
    }

    pub(crate) fn process(&self, id: i32) -> Option<Rc<Process>> {
        self.processes.borrow().get(&id).cloned()
    }

    /// The threads of a process, the first one first.
    pub(crate) fn threads_of(&self, process: &Process) -> Vec<Rc<Thread>> {
        self.threads.borrow().values().filter(|thread| thread.process.id == process.id).cloned().collect()
    }

    /// Sends a signal that any thread of the process may take.
    pub(crate) fn signal(&self, process: &Process, signal: Signal) {
        if signal.number == libc::SIGKILL {
            return self.end_process(process, Exit::Signal(libc::SIGKILL));
        }
        process.signals.add(signal);
        self.threads_of(process).iter().for_each(|thread| thread.wake());
    }

    pub(crate) fn end_process(&self, process: &Process, exit: Exit) {
        if process.exit.get().is_some() {
            return;
        }
        process.exit.set(Some(exit));
        let descriptors = std::mem::take(&mut process.state.borrow_mut().descriptors);
        self.kill(process);
        descriptors.0.into_values().for_each(Descriptor::close);
        self.files.unlock_all(process.id);
        let mut processes = self.processes.borrow_mut();
        processes
            .values()
            .filter(|child| child.parent.get() == process.id)
            .for_each(|child| child.parent.set(INIT));
        // Nobody waits for an orphan.
        processes.retain(|_, other| other.exit.get().is_none() || other.parent.get() != INIT);
        drop(processes);
        if let Some(parent) = self.process(process.parent.get()) {
            self.signal(&parent, Signal::of_child(process.id, exit));
        }
        self.changes.announce();
    }

    /// Reports the files that the real kernel has mapped for a new image: the program and its loader.
    pub(crate) fn observe_image(&self, tracee: &Tracee) {
        for region in tracee.regions() {
            if region.name.starts_with('/') && !region.is_of_supervisor() {
                (self.observer)(Observation::HostPath(region.name.as_ref()));
            }
        }
    }

    /// The limit on memory or on files that the machine has passed.
    pub(crate) fn excess(&self) -> Option<Excess> {
        let threads = self.threads.borrow();
        let first_threads = threads.values().filter(|thread| thread.id == thread.process.id);
        let memory: u64 = first_threads.map(|thread| thread.tracee.resident_bytes()).sum();
        let of_files = (self.files.bytes() > FILE_BYTES_MAX).then_some(Excess::Files(FILE_BYTES_MAX));
        (memory > MEMORY_BYTES).then_some(Excess::Memory(MEMORY_BYTES)).or(of_files)
    }

    /// Counts a call, or the bytes of a write. The limits are checked after 4 096 calls or 64 MiB.
    pub(crate) fn count_work(&self, bytes: u64) {
        self.unchecked_work.update(|work| work + 1 + (bytes >> 14));
        if self.unchecked_work.get() >= 4096 {
            self.unchecked_work.set(0);
            (self.observer)(Observation::Progress);
            self.excess().into_iter().for_each(|excess| self.halt(excess));
        }
    }

    pub(crate) fn halt(&self, excess: Excess) {
        self.halted_by.update(|earlier| earlier.or(Some(excess)));
        self.kill_all();
        self.changes.announce();
    }

    pub(crate) fn kill_all(&self) {
        self.processes.take().values().for_each(|process| self.kill(process));
    }

    /// Ends the real process, and closes its descriptors.
    pub(crate) fn kill(&self, process: &Process) {
        let threads = self.threads_of(process);
        threads.iter().for_each(|thread| thread.tracee.kill_process());
        // The kernel reports the end of the first thread only after that of all others.
        for thread in threads.iter().rev() {
            thread.tracee.reap();
            self.forget(thread);
        }
        process.state.borrow_mut().descriptors.0.clear();
    }

    /// Ends the task of a thread that is gone.
    pub(crate) fn forget(&self, thread: &Thread) {
        self.threads.borrow_mut().remove(&thread.id);
        self.futexes.cancel(thread.id);
        thread.end();
    }
}

fn machine_time() -> u64 {
    UPTIME_NANOS + Instant::now().since_start().as_nanos() as u64
}
