//! Signals that are pending, and what a process does with each (signal(7)).
//!
//! They stay pending here, and reach the real kernel only at the moment when a handler must run. Equal signals merge,
//! even real-time ones. No signal stops a process.

use std::cell::RefCell;
use std::collections::BTreeMap;

use bytemuck::{Pod, Zeroable};
use nix::libc;

use crate::abi::SignalRecord;
use crate::process::Exit;
use crate::trace::USER_ID;

pub(crate) const SIGNAL_MAX: i32 = 64;

/// `sigset_t` of `arch/x86/include/asm/signal.h`. See [`bit`].
pub(crate) type SignalSet = u64;

/// A signal with the details that its handler sees.
#[derive(Clone, Copy)]
pub(crate) struct Signal {
    pub(crate) number: i32,
    /// The `si_code`.
    pub(crate) code: i32,
    pub(crate) sender: i32,
    /// The exit status, in a SIGCHLD.
    pub(crate) status: i32,
}

impl Signal {
    pub(crate) fn new(number: i32, code: i32, sender: i32) -> Self {
        Self { number, code, sender, status: 0 }
    }

    /// The SIGCHLD about a child's end.
    pub(crate) fn of_child(child: i32, exit: Exit) -> Self {
        let (code, status) = match exit {
            Exit::Status(status) => (libc::CLD_EXITED, status.into()),
            _ => (libc::CLD_KILLED, exit.wait_status()),
        };
        Self { number: libc::SIGCHLD, code, sender: child, status }
    }

    pub(crate) fn record(self) -> SignalRecord {
        let Self { number, code, sender, status } = self;
        SignalRecord { number, code, sender, user: USER_ID as u32, status, ..SignalRecord::zeroed() }
    }
}

/// The bit of a signal in a mask.
pub(crate) fn bit(number: i32) -> u64 {
    1 << (number - 1)
}

#[derive(Default)]
pub(crate) struct PendingSignals(RefCell<BTreeMap<i32, Signal>>);

impl PendingSignals {
    pub(crate) fn add(&self, signal: Signal) {
        self.0.borrow_mut().entry(signal.number).or_insert(signal);
    }

    pub(crate) fn mask(&self) -> u64 {
        self.0.borrow().keys().fold(0, |mask, number| mask | bit(*number))
    }

    pub(crate) fn take(&self, number: i32) -> Option<Signal> {
        self.0.borrow_mut().remove(&number)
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
    Handle,
}

impl SignalAction {
    pub(crate) fn disposition(self, number: i32) -> Disposition {
        match (self.handler, number) {
            (libc::SIG_IGN, _) => Disposition::Ignore,
            (libc::SIG_DFL, libc::SIGCHLD..=libc::SIGURG | libc::SIGWINCH) => Disposition::Ignore,
            (libc::SIG_DFL, _) => Disposition::Terminate,
            _ => Disposition::Handle,
        }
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
