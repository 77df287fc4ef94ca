//! The threads of a frozen guest, and their revival in a copy of its process.

use std::rc::Rc;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::errno::Errno;
use nix::libc;
use nix::sched::{sched_getaffinity, sched_setaffinity};
use nix::sys::ptrace;
use nix::unistd::{Pid, getpid};

use super::TemplateError;
use crate::abi::Ptr;
use crate::arch::Sysno;
use crate::arch::layouts;
use crate::arch::registers::{AllRegisters, Registers};
use crate::trace::start::OPTIONS;
use crate::trace::{Stop, Tracee, sys};

/// The flags with which glibc makes a thread, without those for its ids and its registers (`nptl/pthread_create.c`).
const THREAD_FLAGS: i32 = libc::CLONE_VM
    | libc::CLONE_FS
    | libc::CLONE_FILES
    | libc::CLONE_SYSVSEM
    | libc::CLONE_SIGHAND
    | libc::CLONE_THREAD;

/// `stack_t` of sigaltstack(2).
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct SignalStack {
    address: u64,
    flags: i32,
    padding: i32,
    len: u64,
}
const _: () = assert!(size_of::<SignalStack>() == size_of::<libc::stack_t>());

/// All that the real kernel knows of a guest's thread.
struct FrozenThread {
    tracee: Rc<Tracee>,
    /// See [`Tracee::registers`].
    own_registers: Registers,
    real_registers: AllRegisters,
    is_at_entry: bool,
    blocked_signals: u64,
    signal_stack: SignalStack,
}

impl FrozenThread {
    /// The real thread then serves only for injected calls.
    fn new(tracee: Rc<Tracee>) -> Result<Self, TemplateError> {
        if tracee.sent_signal().is_some() {
            return Err(TemplateError::Signal);
        }
        let thread = tracee.thread.get();
        let mut this = Self {
            own_registers: tracee.registers.get(),
            real_registers: AllRegisters::of(&tracee)?,
            is_at_entry: tracee.is_at_entry.get(),
            blocked_signals: sys::blocked_signals(thread)?,
            signal_stack: SignalStack::zeroed(),
            tracee,
        };
        this.tracee.borrow_instruction();
        let answer = this.tracee.page.stage(&[]);
        this.tracee.call(Sysno::sigaltstack, [0, answer, 0, 0, 0, 0])?;
        this.signal_stack = this.tracee.load(Ptr::new(answer))?;
        // This flag only says where the thread runs now.
        this.signal_stack.flags &= !libc::SS_ONSTACK;
        Ok(this)
    }

    /// Lets its tracee stand for another real thread, and waits until that has stopped.
    fn take_over(&self, process: Pid, thread: Pid) -> nix::Result<()> {
        if !libc::WIFSTOPPED(sys::wait(thread)?) {
            return Err(Errno::ESRCH);
        }
        self.tracee.process.set(process);
        self.tracee.thread.set(thread);
        self.tracee.is_at_entry.set(false);
        Ok(())
    }

    fn restore_signal_stack(&self) -> nix::Result<()> {
        let stack = self.tracee.page.stage(bytes_of(&self.signal_stack));
        self.tracee.call(Sysno::sigaltstack, [stack, 0, 0, 0, 0, 0]).map(drop)
    }

    fn restore_registers(&self) -> nix::Result<()> {
        if self.is_at_entry {
            self.stop_at_an_entry()?;
        }
        self.real_registers.write(&self.tracee)?;
        self.tracee.registers.set(self.own_registers);
        self.tracee.set_blocked_signals(self.blocked_signals)
    }

    /// Any call will do. The kernel reads its number again when the thread resumes (seccomp(2)).
    fn stop_at_an_entry(&self) -> nix::Result<()> {
        let number = layouts::number_of(Sysno::getpid).expect("each processor has getpid");
        self.tracee.registers.get().with_call(number, [0; 6]).with_call_repeated().write(self.tracee.id())?;
        loop {
            match self.tracee.run(0)? {
                Stop::Call { .. } => return Ok(()),
                Stop::Watchdog(_) => {}
                Stop::Fault(_) | Stop::Spin(_) => return Err(Errno::EFAULT),
            }
        }
    }
}

pub(super) struct FrozenProcess {
    first: FrozenThread,
    others: Vec<FrozenThread>,
}

impl FrozenProcess {
    /// Takes the threads of one process, the first one first.
    pub(super) fn new(threads: Vec<Rc<Tracee>>) -> Result<Self, TemplateError> {
        let mut threads = threads.into_iter().map(FrozenThread::new);
        let first = threads.next().expect("a live process has a thread")?;
        assert_eq!(first.tracee.thread, first.tracee.process, "the first thread has the id of its process");
        Ok(Self { first, others: threads.collect::<Result<_, _>>()? })
    }

    pub(super) fn first_thread(&self) -> &Tracee {
        &self.first.tracee
    }

    /// Forks it. The copy is stopped and untraced, so that a child of this supervisor can [attach](Self::attach).
    pub(super) fn copy(&self) -> nix::Result<Pid> {
        let original = self.first_thread();
        let flags = (libc::CLONE_PARENT | libc::SIGCHLD) as u64;
        let id = Pid::from_raw(original.call(Sysno::clone, [flags, 0, 0, 0, 0, 0])? as i32);
        let copy = Tracee::adopt(id, id, Rc::clone(&original.page))?;
        // `PTRACE_O_EXITKILL` does not cover the time without a tracer.
        copy.call(Sysno::prctl, [libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64, 0, 0, 0, 0])?;
        // Yama admits only ancestors as tracers, and the process named here with its descendants
        // (`ptracer_exception_found` in `security/yama/yama_lsm.c`). A kernel without Yama refuses the call.
        let _ = copy.call(Sysno::prctl, [libc::PR_SET_PTRACER as u64, getpid().as_raw() as u64, 0, 0, 0, 0]);
        // The copy takes this signal before it runs any instruction.
        sys::send_signal(id, id, libc::SIGSTOP)?;
        ptrace::detach(id, None)?;
        Ok(id)
    }

    /// Lets the first thread stand for that of a copy, ready for injected calls.
    pub(super) fn attach(&self, copy: Pid) -> nix::Result<()> {
        ptrace::attach(copy)?;
        self.first.take_over(copy, copy)?;
        ptrace::setoptions(copy, OPTIONS)?;
        // New threads would join the stop of the process. The next injected call drops this signal, unless it is blocked.
        self.first_thread().set_blocked_signals(0)?;
        sys::send_signal(copy, copy, libc::SIGCONT)?;
        sched_setaffinity(copy, &sched_getaffinity(Pid::from_raw(0))?)
    }

    /// Gives the attached copy all threads, each in the state of the original.
    pub(super) fn revive(&self) -> nix::Result<()> {
        let first = self.first_thread();
        // A child inherits no timer (fork(2)).
        first.start_watchdog()?;
        for other in &self.others {
            let id = first.call(Sysno::clone, [THREAD_FLAGS as u64, 0, 0, 0, 0, 0])?;
            other.take_over(first.process.get(), Pid::from_raw(id as i32))?;
            // Only the first thread inherits that stack (sigaltstack(2)).
            other.restore_signal_stack()?;
            other.restore_registers()?;
        }
        self.first.restore_registers()
    }

    pub(super) fn kill(&self) {
        self.first_thread().kill_process();
        for thread in self.others.iter().chain([&self.first]) {
            thread.tracee.reap();
        }
    }
}
