//! Calls that send, block, handle and await signals.

use std::cell::Cell;

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::arguments::{Fd, Flags, Pid, Selector, SignalNumber};
use super::{Call, Exception, Reply, never_restart};
use crate::abi::{Ptr, SignalRecord};
use crate::descriptor::Object;
use crate::signal::{SIGNAL_MAX, Signal, SignalAction, SignalSet};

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
        if !(1..=SIGNAL_MAX).contains(&signal) {
            return Err(Errno::EINVAL.into());
        }
        let before = process.action(signal);
        if !new.is_null() {
            let action = self.tracee.load(new)?;
            self.tracee.call(Sysno::rt_sigaction, [signal as u64, new.address, 0, SET_BYTES, 0, 0])?;
            process.state.borrow_mut().actions.insert(signal, action);
        }
        self.put(old, before)
    }

    /// The real kernel keeps the mask. A pending signal must see the new one before the thread resumes.
    pub(super) fn set_mask(&self, how: i32, new: Ptr<SignalSet>, old: Ptr<SignalSet>, len: u64) -> Reply {
        match self.thread.pending_signals() {
            0 => Err(Exception::Native),
            _ => Ok(self
                .tracee
                .call(Sysno::rt_sigprocmask, [how as u64, new.address, old.address, len, 0, 0])?),
        }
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
        let Some((mask, pointer)) = self.mask.get().filter(|_| was_interrupted) else { return Ok(()) };
        if let Err(exit) = self.thread.deliver_signal(Some(mask)) {
            self.kernel.end_process(&self.thread.process, exit);
            return Err(Errno::ESRCH);
        }
        // The signal is pending, so this returns at once. The kernel restores the thread's own mask after the handler.
        let _ = self.tracee.call(Sysno::rt_sigsuspend, [pointer.address, SET_BYTES, 0, 0, 0, 0]);
        Ok(())
    }

    /// Whether the handler of the signal that interrupted this call has `SA_RESTART`.
    pub(super) fn handler_restarts(&self) -> bool {
        self.thread
            .due_signal(None)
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
        let set = self.tracee.load(set)?;
        let signal =
            self.wait_alone(deadline, |_| self.thread.take_signal(set)).await.map_err(never_restart)?;
        let signal = signal.ok_or(Errno::EAGAIN)?;
        self.put(record, signal.record()).map(|_| signal.number as u64)
    }

    pub(super) fn signalfd(&self, descriptor: Fd, set: Ptr<SignalSet>, flags: Flags) -> Reply {
        let set = self.tracee.load(set)?;
        if descriptor == Fd(-1) {
            return self.install(Object::Signals(Cell::new(set)), flags.0);
        }
        let Object::Signals(old) = &self.description(descriptor)?.object else {
            return Err(Errno::EINVAL.into());
        };
        old.set(set);
        Ok(descriptor.0 as u64)
    }

    /// `None` for signal 0, which only tests that the receiver exists.
    fn new_signal(&self, number: SignalNumber, code: i32) -> nix::Result<Option<Signal>> {
        match number.0 {
            0 => Ok(None),
            number @ 1..=SIGNAL_MAX => Ok(Some(Signal::new(number, code, self.thread.process.id))),
            _ => Err(Errno::EINVAL),
        }
    }

    /// The ids are those of this machine's guests, so no other process can be hit.
    pub(super) fn kill(&self, selector: Selector, number: SignalNumber) -> Reply {
        let signal = self.new_signal(number, libc::SI_USER)?;
        let mut receivers = Vec::from_iter(self.kernel.processes.borrow().values().cloned());
        receivers.retain(|process| self.selects(selector, process));
        if let Some(signal) = signal {
            receivers.iter().for_each(|process| self.kernel.signal(process, signal));
        }
        if receivers.is_empty() { Err(Errno::ESRCH.into()) } else { Ok(0) }
    }

    pub(super) fn kill_thread(&self, id: Pid, number: SignalNumber) -> Reply {
        let thread = self.kernel.threads.borrow().get(&id.0).cloned().ok_or(Errno::ESRCH)?;
        match self.new_signal(number, libc::SI_TKILL)? {
            Some(signal) if signal.number == libc::SIGKILL => self.kernel.signal(&thread.process, signal),
            Some(signal) => thread.signals.add(signal),
            None => {}
        }
        thread.wake();
        Ok(0)
    }
}
