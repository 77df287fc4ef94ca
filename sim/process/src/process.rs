//! The state that the threads of a guest process share.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;

use nix::sys::signal::Signal;

use crate::abi::Limit;
use crate::descriptor::DescriptorTable;
use crate::files::DATA;
use crate::mappings::StoreTraps;
use crate::signal::{PendingSignals, SignalAction};

/// The parent of a command's first process, and of orphans.
pub(crate) const INIT: i32 = 1;

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Exit {
    /// It exited with this status.
    Status(u8),
    /// This signal ended it.
    Signal(i32),
}

impl Exit {
    /// The status or the signal's name, such as `1` or `SIGABRT`.
    pub fn code(self) -> String {
        match self {
            Self::Status(status) => status.to_string(),
            Self::Signal(number) => {
                Signal::try_from(number).map_or_else(|_| format!("SIG{number}"), |signal| signal.to_string())
            }
        }
    }

    /// The status that `wait4` reports.
    pub(crate) fn wait_status(self) -> i32 {
        match self {
            Self::Status(status) => i32::from(status) << 8,
            Self::Signal(signal) => signal,
        }
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(status) => write!(f, "exited with status {status}"),
            Self::Signal(_) => write!(f, "was ended by {}", self.code()),
        }
    }
}

/// The part of a process that `fork` copies.
#[derive(Clone)]
pub(crate) struct Inheritance {
    pub(crate) descriptors: DescriptorTable,
    pub(crate) directory: String,
    pub(crate) group: i32,
    pub(crate) umask: u64,
    /// A missing signal has the default action.
    pub(crate) actions: BTreeMap<i32, SignalAction>,
    /// The limits that the guest has changed. They are reported, but not enforced.
    pub(crate) limits: BTreeMap<u32, Limit>,
}

impl Inheritance {
    pub(crate) fn new(descriptors: DescriptorTable, group: i32) -> Self {
        let (actions, limits) = Default::default();
        Self { descriptors, directory: DATA.to_owned(), group, umask: 0o022, actions, limits }
    }
}

pub(crate) struct Process {
    pub(crate) id: i32,
    pub(crate) parent: Cell<i32>,
    pub(crate) state: RefCell<Inheritance>,
    pub(crate) traps: RefCell<StoreTraps>,
    pub(crate) signals: PendingSignals,
    /// The next SIGALRM on the monotonic clock, and its period.
    pub(crate) alarm: Cell<Option<(u64, u64)>>,
    /// Whether it has run `exec`. That resumes the parent of a `vfork`.
    pub(crate) has_new_image: Cell<bool>,
    pub(crate) exit: Cell<Option<Exit>>,
}

impl Process {
    pub(crate) fn new(id: i32, parent: i32, state: Inheritance) -> Self {
        let (signals, alarm, has_new_image, exit) = Default::default();
        Self {
            id,
            parent: Cell::new(parent),
            state: RefCell::new(state),
            traps: RefCell::default(),
            signals,
            alarm,
            has_new_image,
            exit,
        }
    }

    pub(crate) fn fork(&self, id: i32) -> Self {
        Self { traps: self.traps.clone(), ..Self::new(id, self.id, self.state.borrow().clone()) }
    }

    pub(crate) fn action(&self, signal: i32) -> SignalAction {
        self.state.borrow().actions.get(&signal).copied().unwrap_or_default()
    }
}
