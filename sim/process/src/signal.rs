//! Signals that are pending, and what a process does with each (signal(7)).
//!
//! They stay pending here, and reach the real kernel only at the moment when a handler must run.

use std::cell::{Cell, RefCell};

use bytemuck::{Pod, Zeroable};
use nix::libc;

use crate::abi::SignalRecord;
use crate::credentials::USER_ID;
use crate::process::{ChildEvent, Exit};
use crate::trace::restorer_address;

pub(crate) const SIGRTMAX: i32 = 64;
/// From here on, equal signals queue up instead of merging. The C library's is higher.
const SIGRTMIN: i32 = 32;
/// The signals that stop a process by default.
pub(crate) const STOP_SIGNALS: SignalSet =
    bit(libc::SIGSTOP) | bit(libc::SIGTSTP) | bit(libc::SIGTTIN) | bit(libc::SIGTTOU);

/// `sigset_t` of `include/uapi/asm-generic/signal.h`. See [`bit`].
pub(crate) type SignalSet = u64;

/// A signal with the details that its handler sees. The fields are those of a [`SignalRecord`].
#[derive(Clone, Copy)]
pub(crate) struct Signal {
    pub(crate) number: i32,
    /// The `si_code`.
    pub(crate) code: i32,
    pub(crate) sender: i32,
    pub(crate) user: u32,
    pub(crate) value: u64,
}

impl Signal {
    pub(crate) fn new(number: i32, code: i32, sender: i32) -> Self {
        Self { number, code, sender, user: USER_ID, value: 0 }
    }

    /// A signal that no process has sent.
    pub(crate) fn of_kernel(number: i32) -> Self {
        Self { user: 0, ..Self::new(number, libc::SI_KERNEL, 0) }
    }

    /// The SIGCHLD about a child.
    pub(crate) fn of_child(child: i32, event: ChildEvent) -> Self {
        let (code, status) = match event {
            ChildEvent::Ended(Exit::Status(status)) => (libc::CLD_EXITED, status.into()),
            ChildEvent::Ended(Exit::Signal(number)) => (libc::CLD_KILLED, number),
            ChildEvent::Stopped(number) => (libc::CLD_STOPPED, number),
            ChildEvent::Continued => (libc::CLD_CONTINUED, libc::SIGCONT),
        };
        Self { value: status as u64, ..Self::new(libc::SIGCHLD, code, child) }
    }

    pub(crate) fn record(self) -> SignalRecord {
        let Self { number, code, sender, user, value } = self;
        SignalRecord { number, code, sender, user, value, ..SignalRecord::zeroed() }
    }
}

/// The bit of a signal in a mask.
pub(crate) const fn bit(number: i32) -> SignalSet {
    1 << (number - 1)
}

#[derive(Default)]
pub(crate) struct PendingSignals {
    /// The oldest first.
    queue: RefCell<Vec<Signal>>,
    /// How many have been sent.
    pub(crate) arrivals: Cell<u64>,
}

impl PendingSignals {
    pub(crate) fn add(&self, signal: Signal) {
        self.arrivals.update(|count| count + 1);
        if signal.number >= SIGRTMIN || self.mask() & bit(signal.number) == 0 {
            self.queue.borrow_mut().push(signal);
        }
    }

    /// Adds expirations to the pending signal of a timer. Returns its overruns, or `None` if it is not pending.
    pub(crate) fn add_overruns(&self, timer: i32, count: u32) -> Option<u32> {
        let mut queue = self.queue.borrow_mut();
        let signal =
            queue.iter_mut().find(|signal| signal.code == libc::SI_TIMER && signal.sender == timer)?;
        signal.user = signal.user.saturating_add(count).min(i32::MAX as u32);
        Some(signal.user)
    }

    pub(crate) fn mask(&self) -> SignalSet {
        self.queue.borrow().iter().fold(0, |mask, signal| mask | bit(signal.number))
    }

    /// Takes the lowest signal of a set.
    pub(crate) fn take(&self, set: SignalSet) -> Option<Signal> {
        let number = (self.mask() & set).trailing_zeros() as i32 + 1;
        let mut queue = self.queue.borrow_mut();
        let index = queue.iter().position(|signal| signal.number == number)?;
        Some(queue.remove(index))
    }

    pub(crate) fn discard(&self, set: SignalSet) {
        self.queue.borrow_mut().retain(|signal| bit(signal.number) & set == 0);
    }
}

/// `struct sigaction` of `include/linux/signal_types.h`. That of libc has another order.
#[derive(Clone, Copy, Default, Pod, Zeroable)]
#[repr(C)]
pub(crate) struct SignalAction {
    handler: usize,
    flags: u64,
    restorer: usize,
    mask: SignalSet,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    Ignore,
    Terminate,
    Stop,
    Handle,
}

impl SignalAction {
    /// The action for the real kernel. Its default restorer lay in the real vDSO, which is gone.
    pub(crate) fn with_restorer(self) -> Self {
        /// From `include/uapi/asm/signal.h` of both processors.
        const SA_RESTORER: u64 = 0x0400_0000;
        if self.flags & SA_RESTORER != 0 {
            return self;
        }
        let Some(restorer) = restorer_address() else { return self };
        Self { flags: self.flags | SA_RESTORER, restorer: restorer as usize, ..self }
    }

    pub(crate) fn disposition(self, number: i32) -> Disposition {
        match (self.handler, number) {
            (libc::SIG_IGN, _) => Disposition::Ignore,
            (libc::SIG_DFL, _) if bit(number) & STOP_SIGNALS != 0 => Disposition::Stop,
            (libc::SIG_DFL, libc::SIGCHLD | libc::SIGCONT | libc::SIGURG | libc::SIGWINCH) => {
                Disposition::Ignore
            }
            (libc::SIG_DFL, _) => Disposition::Terminate,
            _ => Disposition::Handle,
        }
    }

    /// Whether it is `SIG_IGN`, which for SIGCHLD differs from the default.
    pub(crate) fn is_ignoring(self) -> bool {
        self.handler == libc::SIG_IGN
    }

    pub(crate) fn is_default(self) -> bool {
        self.handler == libc::SIG_DFL
    }

    /// The signals that are blocked while it handles this one.
    pub(crate) fn blocked_signals(self, number: i32) -> SignalSet {
        if self.has(libc::SA_NODEFER) { self.mask } else { self.mask | bit(number) }
    }

    pub(crate) fn has(self, flag: i32) -> bool {
        self.flags & u64::from(flag as u32) != 0
    }

    /// The action that a new image inherits.
    pub(crate) fn after_exec(self) -> Self {
        let handler = if self.handler == libc::SIG_IGN { libc::SIG_IGN } else { libc::SIG_DFL };
        Self { handler, ..Self::default() }
    }
}
