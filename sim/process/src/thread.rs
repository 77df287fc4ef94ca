//! A guest thread, and the task that drives it.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;

use nix::libc;

use crate::arch::Sysno;
use crate::calls;
use crate::gap::Gap;
use crate::kernel::Kernel;
use crate::observer::{Observation, Observer};
use crate::process::{Exit, Process};
use crate::random::RandomStreams;
use crate::scheduler::{Request, Task};
use crate::signal::{Disposition, PendingSignals, Signal, SignalAction, SignalSet, bit};
use crate::trace::{FIRST_READ_NANOS, Tracee};

/// The room for a thread's name, with its final zero.
pub(crate) const TASK_COMM_LEN: usize = 16;

/// The settings of sched(7). Guests read them back, but the seed decides which thread runs.
#[derive(Clone, Default)]
pub(crate) struct Scheduling {
    pub(crate) nice: i32,
    pub(crate) policy: i32,
    /// That of a real-time policy, or 0.
    pub(crate) priority: i32,
    /// The class and the level of ioprio_set(2).
    pub(crate) io_priority: u16,
    /// The allowed cores in order, unless all are.
    pub(crate) cores: Option<Vec<u32>>,
}

pub(crate) struct Thread {
    pub(crate) id: i32,
    pub(crate) process: Rc<Process>,
    /// After an `exec` by a later thread, a new first thread takes it over.
    pub(crate) tracee: Rc<Tracee>,
    pub(crate) name: Rc<RefCell<Vec<u8>>>,
    pub(crate) random: RandomStreams,
    pub(crate) task: Task,
    pub(crate) scheduling: RefCell<Scheduling>,
    /// See [`Process::cpu_nanos`].
    pub(crate) cpu_nanos: Rc<Cell<u64>>,
    /// The time that its next read of a clock takes.
    pub(crate) read_nanos: Cell<u64>,
    /// The address of the head of its robust futexes, or 0.
    pub(crate) robust_list: Cell<u64>,
    pub(crate) signals: PendingSignals,
    /// The address of the word that is cleared and woken when the thread ends, or 0.
    pub(crate) clear_at_exit: Cell<u64>,
    /// The probe that has failed in its latest call.
    pub(crate) failed_probe: Cell<Option<Gap>>,
    /// The number and the arguments of the call that it is in.
    pub(crate) call: Cell<Option<(u64, [u64; 6])>>,
}

impl Thread {
    /// Registers a stopped thread, and spawns its task.
    pub(crate) fn start(
        kernel: &Rc<Kernel>,
        id: i32,
        process: Rc<Process>,
        tracee: Rc<Tracee>,
        random: RandomStreams,
    ) -> Rc<Self> {
        let thread = Rc::new(Self {
            id,
            name: if id == process.id { Rc::clone(&process.name) } else { Rc::default() },
            process,
            tracee,
            random,
            task: Task::new(id),
            scheduling: RefCell::default(),
            cpu_nanos: Rc::default(),
            read_nanos: Cell::new(FIRST_READ_NANOS),
            robust_list: Cell::new(0),
            signals: PendingSignals::default(),
            clear_at_exit: Cell::new(0),
            failed_probe: Cell::new(None),
            call: Cell::new(None),
        });
        let namesake = kernel.threads.borrow_mut().insert(id, Rc::clone(&thread));
        assert!(namesake.is_none(), "no two live threads have the id {id}");
        kernel.processes.borrow_mut().insert(thread.process.id, Rc::clone(&thread.process));
        let kernel = Rc::clone(kernel);
        let this = Rc::clone(&thread);
        drop(program::spawn(async move {
            let work = pin!(this.run(&kernel));
            if let Some(exit) = this.task.drive(work).await {
                kernel.end_process(&this.process, exit);
            }
        }));
        thread
    }

    /// Returns how the process must end, or `None` once only this thread has ended.
    async fn run(self: &Rc<Self>, kernel: &Rc<Kernel>) -> Option<Exit> {
        let scheduler = &kernel.scheduler;
        scheduler.admit(kernel, self).await;
        // The signal of a fault whose handler runs next, or 0.
        let mut fault = 0;
        while !self.task.has_ended() {
            // A thread resumes with one signal at most.
            if fault == 0
                && self.tracee.sent_signal().is_none()
                && let Err(exit) = self.deliver_signal(kernel, None)
            {
                return Some(exit);
            }
            if self.process.is_stopped.get() {
                scheduler.wait_until_continued(self).await;
                continue;
            }
            let Some(request) = scheduler.run(kernel, self, std::mem::take(&mut fault)).await else {
                continue;
            };
            match request {
                Request::Call { number, arguments } => {
                    self.call.set(Some((number, arguments)));
                    calls::answer(kernel, self, number, arguments).await;
                    self.call.set(None);
                    scheduler.end_call(self);
                    kernel.count_work(0);
                }
                Request::Fault(signal) => {
                    // We protect the pages of mapped files to notice stores. The guest must not see those faults.
                    if signal == libc::SIGSEGV && kernel.mappings.admit_store(self) == Ok(true) {
                        continue;
                    }
                    // A fault is fatal unless a handler can run at once.
                    if !self.can_handle(signal) {
                        self.report_crash(kernel);
                        return Some(Exit::Signal(signal));
                    }
                    self.reset_one_time_handler(signal);
                    fault = signal;
                }
            }
        }
        None
    }

    pub(crate) fn charge(&self, nanos: u64) {
        self.cpu_nanos.update(|sum| sum + nanos);
        self.process.cpu_nanos.update(|sum| sum + nanos);
    }

    pub(crate) fn set_name(&self, name: &[u8]) {
        self.name.replace(name[..name.len().min(TASK_COMM_LEN - 1)].to_vec());
    }

    pub(crate) fn report_gap(&self, observer: &Observer, gap: Gap) {
        observer(Observation::Gap(&gap));
        if gap.is_probe && gap.error.is_some() {
            self.failed_probe.set(Some(gap));
        }
    }

    fn report_crash(&self, kernel: &Kernel) {
        if let Ok(address) = self.tracee.instruction_address()
            && let Some(site) = kernel.first_site_in_function(self, &[address])
            // A container's first process ignores its own SIGABRT, so `abort` faults on purpose. The cause came earlier.
            && site.function() != "abort"
        {
            (kernel.observer)(Observation::Crashes(&site));
        }
    }

    fn can_handle(&self, signal: i32) -> bool {
        self.process.action(signal).disposition(signal) == Disposition::Handle
            && self.tracee.blocked_signals() & bit(signal) == 0
            // Linux drops the handler if the stack has no room for it (`force_sigsegv` in `kernel/signal.c`).
            && self.tracee.caught_signals().is_none_or(|caught| caught & bit(signal) != 0)
    }

    /// Gives the real kernel the action of a signal, so that it can run the handler.
    pub(crate) fn set_real_action(&self, signal: i32, action: SignalAction) -> nix::Result<()> {
        let address = self.tracee.stage(bytemuck::bytes_of(&action.with_restorer()));
        let arguments = [signal as u64, address, 0, size_of::<SignalSet>() as u64, 0, 0];
        self.tracee.call(Sysno::rt_sigaction, arguments).map(drop)
    }

    fn reset_one_time_handler(&self, signal: i32) {
        if self.process.action(signal).has(libc::SA_RESETHAND) {
            self.process.state.borrow_mut().actions.remove(&signal);
        }
    }

    /// The signals that are pending for this thread or its process.
    pub(crate) fn pending_signals(&self) -> u64 {
        self.signals.mask() | self.process.signals.mask()
    }

    /// Takes the lowest pending signal of a set.
    pub(crate) fn take_signal(&self, set: u64) -> Option<Signal> {
        // The thread's own signals come first (`dequeue_signal` in Linux's `kernel/signal.c`).
        self.signals.take(set).or_else(|| self.process.signals.take(set))
    }

    /// The signal that this thread must act on next. `mask` replaces the thread's own. Ignored signals are dropped, and
    /// those that stop the process do so.
    pub(crate) fn due_signal(&self, kernel: &Kernel, mask: Option<u64>) -> Option<i32> {
        while self.pending_signals() != 0 && !self.process.is_stopped.get() {
            let open = self.pending_signals() & !mask.unwrap_or_else(|| self.tracee.blocked_signals());
            if open == 0 {
                return None;
            }
            let number = open.trailing_zeros() as i32 + 1;
            match self.process.disposition(number) {
                Disposition::Handle | Disposition::Terminate => return Some(number),
                Disposition::Stop => kernel.stop_process(&self.process, number),
                Disposition::Ignore => {}
            }
            self.take_signal(bit(number));
        }
        None
    }

    /// Makes the handler of the due signal run when the thread resumes. Fails if the signal ends the process.
    pub(crate) fn deliver_signal(&self, kernel: &Kernel, mask: Option<u64>) -> Result<(), Exit> {
        let Some(signal) = self.due_signal(kernel, mask).and_then(|number| self.take_signal(bit(number)))
        else {
            return Ok(());
        };
        let action = self.process.action(signal.number);
        if action.disposition(signal.number) == Disposition::Terminate {
            return Err(Exit::Signal(signal.number));
        }
        self.reset_one_time_handler(signal.number);
        // This fails only if the process has died, which the next resumption reports.
        let _ = self.tracee.send_signal(signal.number, signal.record());
        Ok(())
    }
}
