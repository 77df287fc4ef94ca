//! Calls that send, block, handle and await signals.

use std::cell::Cell;

use nix::errno::Errno;
use nix::libc;

use super::arguments::{Fd, Flags, Pid, Selector, SignalNumber};
use super::descriptors::CREATION_FLAGS;
use super::{Call, Exception, Reply, never_restart};
use crate::abi::{Ptr, SignalRecord};
use crate::arch::Sysno;
use crate::clock::Deadline;
use crate::descriptor::Object;
use crate::process::INIT;
use crate::signal::{Disposition, SIGRTMAX, Signal, SignalAction, SignalSet, bit};

/// The size of the kernel's set of signals.
const SET_BYTES: u64 = size_of::<SignalSet>() as u64;

impl Call<'_> {
    pub(super) fn set_action(
        &self,
        SignalNumber(signal): SignalNumber,
        new: Ptr<SignalAction>,
        old: Ptr<SignalAction>,
    ) -> Reply {
        let process = &self.thread.process;
        if !(1..=SIGRTMAX).contains(&signal) {
            return Err(Errno::EINVAL.into());
        }
        let before = process.action(signal);
        if !new.is_null() {
            let action = self.tracee.load(new)?;
            self.thread.set_real_action(signal, action)?;
            process.state.borrow_mut().actions.insert(signal, action);
            // POSIX drops a pending signal that becomes ignored, even if it is blocked.
            if action.disposition(signal) == Disposition::Ignore {
                self.kernel.discard_signals(process, bit(signal));
            }
        }
        self.put(old, before)
    }

    /// The real kernel keeps the mask. A pending signal must see the new one before the thread resumes.
    pub(super) fn set_mask(&self, how: i32, new: Ptr<SignalSet>, old: Ptr<SignalSet>, len: u64) -> Reply {
        match self.thread.pending_signals() {
            0 => self.run_natively(),
            _ => Ok(self
                .tracee
                .call(Sysno::rt_sigprocmask, [how as u64, new.address, old.address, len, 0, 0])?),
        }
    }

    /// The end of a handler restores the mask, which may let the next signal through.
    pub(super) fn return_from_handler(&self) -> Reply {
        if self.thread.pending_signals() == 0 {
            return self.run_natively();
        }
        self.tracee.complete()?;
        Err(Exception::Native)
    }

    pub(super) fn pending_signals(&self, set: Ptr<SignalSet>) -> Reply {
        self.put(set, self.thread.pending_signals() & self.tracee.blocked_signals())
    }

    /// Sets the mask for this call alone, unless its address is null.
    pub(super) fn masked(&self, mask: Ptr<SignalSet>) -> nix::Result<&Self> {
        if !mask.is_null() {
            self.mask.set(Some((self.tracee.load(mask)?, mask)));
        }
        Ok(self)
    }

    /// `pselect6` passes the address of the mask's address.
    pub(super) fn masked_indirectly(&self, mask: Ptr<Ptr<SignalSet>>) -> nix::Result<&Self> {
        self.masked(if mask.is_null() { Ptr::NULL } else { self.tracee.load(mask)? })
    }

    /// Delivers the signal that only the mask of this call let through.
    pub(super) fn deliver_under_mask(&self, was_interrupted: bool) -> nix::Result<()> {
        if !was_interrupted {
            return Ok(());
        }
        let Some((mask, pointer)) = self.mask.get() else { return Ok(()) };
        if let Err(exit) = self.thread.deliver_signal(self.kernel, Some(mask)) {
            self.kernel.end_process(&self.thread.process, exit);
            return Err(Errno::ESRCH);
        }
        if self.tracee.sent_signal().is_some() {
            // The signal is pending, so this returns at once. The kernel restores the thread's own mask after the handler.
            let _ = self.tracee.call(Sysno::rt_sigsuspend, [pointer.address, SET_BYTES, 0, 0, 0, 0]);
        }
        Ok(())
    }

    /// Whether the handler of the signal that interrupted this call has `SA_RESTART`.
    pub(super) fn handler_restarts(&self) -> bool {
        self.thread
            .due_signal(self.kernel, None)
            .is_none_or(|signal| self.thread.process.action(signal).has(libc::SA_RESTART))
    }

    pub(super) async fn pause(&self) -> Reply {
        self.wait_alone(None, |_| None::<()>).await.map(|_| 0).map_err(never_restart)
    }

    pub(super) async fn wait_for_signal(
        &self,
        set: Ptr<SignalSet>,
        record: Ptr<SignalRecord>,
        deadline: Option<u64>,
    ) -> Reply {
        let mut set = self.tracee.load(set)?;
        if self.thread.process.id == INIT {
            // Linux drops a signal that it neither blocks nor handles (`sig_ignored` in `kernel/signal.c`).
            let unblocked = set & !self.tracee.blocked_signals();
            for number in (1..=SIGRTMAX).filter(|number| unblocked & bit(*number) != 0) {
                if self.thread.process.action(number).is_default() {
                    set &= !bit(number);
                }
            }
        }
        let signal = self
            .wait_alone(deadline.map(Deadline::Monotonic), |_| self.thread.take_signal(set))
            .await
            .map_err(never_restart)?;
        let signal = signal.ok_or(Errno::EAGAIN)?;
        self.put(record, signal.record()).map(|_| signal.number as u64)
    }

    pub(super) fn signalfd(&self, descriptor: Fd, set: Ptr<SignalSet>, flags: Flags) -> Reply {
        let set = self.tracee.load(set)?;
        if descriptor == Fd(-1) {
            return self.install(
                Object::Signals(Cell::new(set)),
                flags.allow_only(CREATION_FLAGS)?.0 | libc::O_RDWR,
            );
        }
        let Object::Signals(old) = &self.description(descriptor)?.object else {
            return Err(Errno::EINVAL.into());
        };
        old.set(set);
        Ok(descriptor.0 as u64)
    }

    /// The signal of `kill` or `tgkill`.
    pub(super) fn plain_signal(&self, number: SignalNumber, code: i32) -> Signal {
        Signal {
            user: self.caller().credentials().user.real,
            ..Signal::new(number.0, code, self.thread.process.id)
        }
    }

    /// The signal of sigqueue(3). A guest may not pose as the kernel or as `kill`, unless it signals itself.
    pub(super) fn queued_signal(
        &self,
        receiver: Pid,
        number: SignalNumber,
        record: Ptr<SignalRecord>,
    ) -> nix::Result<Signal> {
        let SignalRecord { code, sender, user, value, .. } = self.tracee.load(record)?;
        if (code >= 0 || code == libc::SI_TKILL) && receiver.0 != self.thread.id {
            return Err(Errno::EPERM);
        }
        Ok(Signal { number: number.0, code, sender, user, value })
    }

    /// The ids are those of this machine's guests, so no other process can be hit.
    pub(super) fn kill(&self, selector: Selector, signal: Signal) -> Reply {
        let mut receivers = self.kernel.all_processes();
        match selector.0 {
            INIT if self.kernel.process(INIT).is_none() => {
                let child = self.kernel.child_of_init.get().ok_or(Errno::EPERM)?;
                // Docker's init passes on each signal that it can catch.
                if matches!(signal.number, libc::SIGKILL | libc::SIGSTOP) {
                    return Ok(0);
                }
                receivers.retain(|process| process.id == child);
            }
            id @ 1.. => receivers = vec![self.named_process(Pid(id))?],
            -1 => receivers.retain(|process| process.id != INIT && self.selects(selector, process)),
            _ => receivers.retain(|process| self.selects(selector, process)),
        }
        if receivers.is_empty() {
            return Err(Errno::ESRCH.into());
        }
        if is_real(signal)? {
            for process in &receivers {
                self.kernel.signal(process, signal);
            }
        }
        Ok(0)
    }

    pub(super) fn kill_thread(&self, process: Option<Pid>, id: Pid, signal: Signal) -> Reply {
        if id.0 <= 0 || process.is_some_and(|process| process.0 <= 0) {
            return Err(Errno::EINVAL.into());
        }
        let thread =
            self.kernel.thread(id.0).filter(|it| process.is_none_or(|process| process.0 == it.process.id));
        let thread = thread.ok_or(Errno::ESRCH)?;
        if is_real(signal)? {
            self.kernel.signal_thread(&thread, signal);
        }
        Ok(0)
    }

    pub(super) fn kill_by_descriptor(
        &self,
        descriptor: Fd,
        number: SignalNumber,
        record: Ptr<SignalRecord>,
    ) -> Reply {
        let id = self.process_of(descriptor)?.id;
        let signal = if record.is_null() {
            self.plain_signal(number, libc::SI_USER)
        } else {
            self.queued_signal(Pid(id), number, record)?
        };
        self.kill(Selector(id), signal)
    }
}

/// Signal 0 only tests that the receiver exists.
fn is_real(signal: Signal) -> nix::Result<bool> {
    if (0..=SIGRTMAX).contains(&signal.number) { Ok(signal.number != 0) } else { Err(Errno::EINVAL) }
}
