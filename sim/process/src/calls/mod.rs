//! System calls: what all their families share. `table.rs` lists them.

mod aio;
mod arguments;
mod attributes;
mod descriptors;
mod disk;
mod exec;
mod file_io;
mod filter;
mod futex;
mod io;
mod ipc;
mod locks;
mod machine;
#[cfg(test)]
mod manual;
mod memory;
mod messages;
mod paths;
mod poll;
mod processes;
mod ring;
mod row;
mod scheduling;
mod signals;
mod socket_names;
mod socket_options;
mod sockets;
mod status;
mod strace;
mod table;
mod terminal;
mod time;
mod timers;
mod transfers;
mod users;
mod waits;

use std::cell::{Cell, RefCell};
use std::ffi::OsString;
use std::rc::Rc;
use std::task::Waker;

use bytemuck::Pod;
use nix::errno::Errno;
use nix::libc;

use self::arguments::Fd;
pub(crate) use self::filter::FILTER;
pub(crate) use self::poll::PollFd;
use self::row::{Mark, Status};
pub(crate) use self::strace::name as call_name;
use crate::abi::Ptr;
use crate::arch::Sysno;
use crate::arch::layouts::call_of;
use crate::clock::Deadline;
use crate::code::{HOOK_DESCRIPTOR, Runtime};
use crate::credentials::Capability;
use crate::descriptor::{Description, Object};
use crate::files::Caller;
use crate::gap::{Feature, Gap};
use crate::kernel::Kernel;
use crate::observer::Observation;
use crate::pipe::unless_blocked;
use crate::scheduler::Interrupted;
use crate::signal::SignalSet;
use crate::thread::Thread;
use crate::trace::{FIRST_READ_NANOS, Tracee};

/// Why a call has no plain result.
enum Exception {
    Error(Errno),
    /// A signal interrupted it. It is repeated if the handler asks for that.
    Restart,
    /// A signal interrupted it, and it is repeated in any case.
    Repeat,
    /// We do not implement it. If only some arguments are affected, the text describes them.
    Unsupported(Option<&'static str>),
    /// The table refuses it with this error.
    Refused(Errno),
    /// It needs a feature that we lack, and fails as on a Linux without that feature.
    Lacks(Feature, Errno),
    /// The real kernel runs it unchanged when the thread resumes. That saves a stop.
    Native,
}

impl From<Errno> for Exception {
    fn from(errno: Errno) -> Self {
        Self::Error(errno)
    }
}

type Reply = Result<u64, Exception>;

/// How long a call may wait.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Patience {
    None,
    Until(u64),
    Endless,
}

impl Patience {
    fn of(blocks: bool) -> Self {
        if blocks { Self::Endless } else { Self::None }
    }
}

/// The descriptor that stands for the object of a request of an io_uring.
const RING_TARGET: Fd = Fd(i32::MIN);

/// The maker of a call.
enum Origin {
    Thread,
    /// A request of an io_uring, which holds its object. It waits beside its thread, even for an object with `O_NONBLOCK`.
    Ring(Option<Rc<Description>>),
}

/// A call in progress.
struct Call<'a> {
    origin: Origin,
    kernel: &'a Rc<Kernel>,
    thread: &'a Rc<Thread>,
    tracee: &'a Tracee,
    /// The signal mask that holds during this call alone, and its address.
    mask: Cell<Option<(SignalSet, Ptr<SignalSet>)>>,
    /// The strings that it has read, by their addresses. A trace needs them after `execve` has replaced the memory.
    texts: RefCell<Vec<(u64, OsString)>>,
    /// How much longer it takes than other calls.
    further_nanos: Cell<u64>,
}

/// Answers a thread's call, and records it.
pub(crate) async fn answer(kernel: &Rc<Kernel>, thread: &Rc<Thread>, number: u64, arguments: [u64; 6]) {
    let call = Call::new(kernel, thread, Origin::Thread);
    let scheduler = &kernel.scheduler;
    let known = call_of(number);
    let row = known.and_then(table::row);
    if let Some(known) = known
        && row.is_some_and(|row| row.status == Status::Watched)
    {
        return call.answer_unseen(known, &arguments).await;
    }
    if let Some(probe) = thread.failed_probe.take()
        && gives_up(known, &arguments)
    {
        thread.report_gap(&kernel.observer, Gap { is_probe: false, ..probe });
    }
    let marks = row.map_or(&[][..], |row| row.marks);
    if let Some(known) = known {
        table::announce(&call, known, &arguments);
    }
    let is_idle = marks.contains(&Mark::Idle);
    if !marks.contains(&Mark::ReadsClock) {
        thread.read_nanos.set(FIRST_READ_NANOS);
    }
    scheduler.begin_call(kernel, thread, is_idle, call.further_nanos.get()).await;
    let reply = match known {
        Some(known) => scheduler.watch_call(is_idle, table::dispatch(&call, known, &arguments)).await,
        None => Err(Exception::Unsupported(None)),
    };
    if !is_idle && matches!(reply, Err(Exception::Error(Errno::EAGAIN))) {
        scheduler.slow_retry(kernel, thread).await;
    }
    let (result, repeats) = match reply {
        _ if thread.task.has_ended() => (None, false),
        Ok(result) => (Some(Ok(result)), false),
        Err(Exception::Error(Errno::EMFILE)) if call.has_free_descriptor() => {
            (Some(call.lacks(Feature::HostDescriptors, Errno::EMFILE)), false)
        }
        Err(Exception::Error(errno)) => (Some(Err(errno)), false),
        Err(Exception::Repeat) => (None, true),
        Err(Exception::Restart) if call.handler_restarts() => (None, true),
        Err(Exception::Restart) => (Some(Err(Errno::EINTR)), false),
        Err(Exception::Native) => (None, false),
        Err(Exception::Refused(errno)) => (Some(call.lacks(Feature::RefusedCall(number), errno)), false),
        Err(Exception::Lacks(feature, errno)) => (Some(call.lacks(feature, errno)), false),
        Err(Exception::Unsupported(case)) => {
            let gap = Gap::new(Feature::Call(number, case), Some(Errno::ENOSYS));
            (kernel.observer)(Observation::UnsupportedCall(&gap.to_string()));
            thread.report_gap(&kernel.observer, gap);
            (Some(Err(Errno::ENOSYS)), false)
        }
    };
    if let Some(result) = result {
        kernel.note_result(result);
    }
    let register = result.map(to_register);
    let digested = if marks.contains(&Mark::Undigested) { 0 } else { register.unwrap_or(0) };
    kernel.node.note(&[thread.id as u64, number, digested], || call.describe(number, arguments, result));
    if !is_idle && scheduler.holds_thread() && !call.serves_stalls(&arguments) {
        (kernel.observer)(Observation::CallDuringHold(&call.describe(number, arguments, result)));
    }
    // These fail only if the process has died, which the next resumption reports.
    let _ = match register {
        Some(register) => kernel
            .mappings
            .update_traps(thread)
            .and_then(|()| call.deliver_under_mask(result == Some(Err(Errno::EINTR))))
            .and_then(|()| call.tracee.finish(register)),
        None if repeats => call.tracee.repeat(),
        None => Ok(()),
    };
}

fn to_register(result: nix::Result<u64>) -> u64 {
    result.unwrap_or_else(|errno| -(errno as i64) as u64)
}

/// Whether a call prints an error or exits. After a failed probe, that shows a program without a fallback.
fn gives_up(call: Option<Sysno>, [first, ..]: &[u64; 6]) -> bool {
    match call {
        Some(Sysno::write | Sysno::writev) => *first as i32 == libc::STDERR_FILENO,
        Some(Sysno::exit_group) => *first as u8 != 0,
        _ => false,
    }
}

impl<'a> Call<'a> {
    fn new(kernel: &'a Rc<Kernel>, thread: &'a Rc<Thread>, origin: Origin) -> Self {
        Self {
            origin,
            kernel,
            thread,
            tracee: &thread.tracee,
            mask: Cell::new(None),
            texts: RefCell::default(),
            further_nanos: Cell::new(0),
        }
    }

    /// Whether it is a call of Python's hook or of Java's agent. The agent's threads have such names (`transport.c`).
    fn serves_stalls(&self, [first, ..]: &[u64; 6]) -> bool {
        *first == HOOK_DESCRIPTOR as u64 || self.thread.name.borrow().starts_with(b"JDWP ")
    }

    fn is_of_thread(&self) -> bool {
        matches!(self.origin, Origin::Thread)
    }

    /// Whether the call may wait for a description, unless it has flags of its own.
    fn blocks_on(&self, description: &Description) -> bool {
        !(self.is_of_thread() && description.has(libc::O_NONBLOCK))
    }

    /// Answers a [watched](Status::Watched) call.
    async fn answer_unseen(&self, number: Sysno, arguments: &[u64; 6]) {
        let result = match table::dispatch(self, number, arguments).await {
            Ok(result) => Ok(result),
            Err(Exception::Error(errno)) => Err(errno),
            Err(Exception::Native) => return,
            Err(_) => unreachable!("only the real kernel answers a watched call"),
        };
        // This fails only if the process has died, which the next resumption reports.
        let _ = self.tracee.finish(to_register(result));
    }

    /// Leaves the call to the real kernel. Breakpoints depend on the memory map and the signal mask. So a call that
    /// changes those cannot wait until the thread resumes, if the process may have any.
    fn run_natively(&self) -> Reply {
        if self.kernel.may_have_breakpoints(&self.thread.process) {
            self.tracee.complete()?;
        }
        Err(Exception::Native)
    }

    /// Reports a gap, and returns its error.
    fn lacks(&self, feature: Feature, errno: Errno) -> nix::Result<u64> {
        self.thread.report_gap(&self.kernel.observer, Gap::new(feature, Some(errno)));
        Err(errno)
    }

    /// Reports a request that succeeds without its effect.
    fn ignores(&self, feature: Feature) {
        self.thread.report_gap(&self.kernel.observer, Gap::new(feature, None));
    }

    fn runtime(&self) -> Option<Runtime> {
        self.thread.process.space().borrow().runtime
    }

    fn has(&self, capability: Capability) -> bool {
        self.thread.process.state.borrow().credentials.has(capability)
    }

    fn caller(&self) -> Caller<'_> {
        Caller { kernel: self.kernel, thread: Some(self.thread) }
    }

    /// The lowest free descriptor from a number on.
    fn free_descriptor(&self, lowest: i32) -> nix::Result<i32> {
        let state = self.thread.process.state.borrow();
        state.descriptors.free_number(lowest..state.limits.descriptors())
    }

    fn has_free_descriptor(&self) -> bool {
        self.free_descriptor(0).is_ok()
    }

    fn write_memory(&self, address: u64, bytes: &[u8]) -> nix::Result<()> {
        self.kernel.mappings.admit_write(self.thread, address..address.saturating_add(bytes.len() as u64))?;
        self.tracee.write(address, bytes)
    }

    /// Also finds a descriptor of `O_PATH`, which only names its file.
    fn any_description(&self, descriptor: Fd) -> Result<Rc<Description>, Exception> {
        if let Origin::Ring(Some(target)) = &self.origin
            && descriptor == RING_TARGET
        {
            return Ok(Rc::clone(target));
        }
        Ok(Rc::clone(&self.thread.process.state.borrow_mut().descriptors.get(descriptor.0)?.description))
    }

    fn description(&self, descriptor: Fd) -> Result<Rc<Description>, Exception> {
        Ok(Some(self.any_description(descriptor)?).filter(|it| !it.has(libc::O_PATH)).ok_or(Errno::EBADF)?)
    }

    /// Gives a description the lowest free descriptor.
    fn add_descriptor(&self, description: Rc<Description>, closes_on_exec: bool) -> Reply {
        let number = self.free_descriptor(0)?;
        self.thread.process.state.borrow_mut().descriptors.set(number, description, closes_on_exec);
        Ok(number as u64)
    }

    /// Gives an object the lowest free descriptor. `flags` are those of `open`.
    fn install(&self, object: Object, flags: i32) -> Reply {
        self.add_descriptor(Description::new(self.kernel, object, flags), flags & libc::O_CLOEXEC != 0)
    }

    /// Writes a result for which the guest must give room.
    fn put_required<T: Pod>(&self, pointer: Ptr<T>, value: T) -> Reply {
        if pointer.is_null() { Err(Errno::EFAULT.into()) } else { self.put(pointer, value) }
    }

    /// Writes a result, unless the guest passed a null pointer for it.
    fn put<T: Pod>(&self, pointer: Ptr<T>, value: T) -> Reply {
        self.put_all(pointer, &[value])
    }

    fn put_all<T: Pod>(&self, first: Ptr<T>, values: &[T]) -> Reply {
        if !first.is_null() {
            self.write_memory(first.address, bytemuck::cast_slice(values))?;
        }
        Ok(0)
    }

    /// Like [`Call::put`], for a struct whose fields are all zero.
    fn put_zeros<T>(&self, pointer: Ptr<T>) -> Reply {
        self.put_all(Ptr::new(pointer.address), &vec![0_u8; size_of::<T>()])
    }

    /// Waits until `ready` gives a value, or `None` at the deadline. It is tested after each change on the machine.
    ///
    /// # Errors
    /// [`Exception::Restart`] if a signal is due.
    async fn wait<T>(
        &self,
        deadline: Option<u64>,
        mut ready: impl FnMut() -> Option<T>,
    ) -> Result<Option<T>, Exception> {
        self.wait_alone(deadline.map(Deadline::Monotonic), |waker| {
            let value = ready();
            if value.is_none() {
                self.kernel.changes.subscribe(waker);
            }
            value
        })
        .await
    }

    /// Like [`Call::wait`], but only a wake-up of the thread and the waker repeat the test.
    async fn wait_alone<T>(
        &self,
        deadline: Option<Deadline>,
        ready: impl FnMut(&Waker) -> Option<T>,
    ) -> Result<Option<T>, Exception> {
        // A request of an io_uring blocks no thread, and no signal interrupts it.
        if !self.is_of_thread() {
            return Ok(self.kernel.wait_until(deadline, ready).await);
        }
        let mask = self.mask.get().map(|(mask, _)| mask);
        let waited = self.kernel.scheduler.wait(self.kernel, self.thread, mask, deadline, ready).await;
        waited.map_err(|Interrupted| Exception::Restart)
    }

    /// Repeats an operation while it fails with `EAGAIN`, for as long as the call may wait.
    async fn blocking<T>(
        &self,
        patience: Patience,
        mut operation: impl FnMut() -> nix::Result<T>,
    ) -> Result<T, Exception> {
        let done = match patience {
            Patience::None => return Ok(operation()?),
            Patience::Until(deadline) => {
                self.wait(Some(deadline), || unless_blocked(operation())).await.map_err(never_restart)
            }
            Patience::Endless => self.wait(None, || unless_blocked(operation())).await,
        };
        Ok(done?.ok_or(Errno::EAGAIN)??)
    }
}

/// For calls that signal(7) says are never restarted.
fn never_restart(exception: Exception) -> Exception {
    if matches!(exception, Exception::Restart) { Errno::EINTR.into() } else { exception }
}
