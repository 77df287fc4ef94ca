//! A shared volume on the disk of one node, its *keeper*.
//!
//! The keeper's calls take the disk's time, and its power losses take unsynced writes. All other machines are *visitors*.
//! They see the keeper's page cache at once, even while the keeper is down, and their own changes are durable at once.
//!
//! A visitor's write can still meet the errors of the keeper's disk.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::rc::{Rc, Weak};

use contract::NodeId;
use sim::{Attributes, FileKind, SimFs, VOLUME_LAYER};

use super::volume::stored_child;
use crate::observer::{Observation, Observer};

type WeakObserver = Weak<dyn Fn(Observation<'_>)>;

pub(crate) struct Keeper {
    node: NodeId,
    /// The path of the volume on the disk. It ends as the keeper's mount does, so faults and reports name files as guests do.
    pub(super) top: String,
    /// That of the keeper's latest boot.
    observer: RefCell<Option<WeakObserver>>,
    /// How often the top was made. A fault may take it, with the whole disk or as a lost file.
    pub(super) generation: Cell<u64>,
}

impl Keeper {
    /// The keeper mounts the volume with this `number` at `target`.
    pub(crate) fn new(node: NodeId, number: u64, target: &Path) -> Self {
        let names = target.iter().filter(|name| *name != "/");
        let top = names.fold(format!("{VOLUME_LAYER}/{number}"), |folder, name| stored_child(&folder, name));
        Self { node, top, observer: RefCell::default(), generation: Cell::new(0) }
    }

    /// A machine that mounts the volume has booted.
    pub(super) fn on_boot(&self, observer: &Observer) {
        if !self.is_visited() {
            self.observer.replace(Some(Rc::downgrade(observer)));
        }
    }

    /// Whether the caller is a program of another machine.
    pub(super) fn is_visited(&self) -> bool {
        program::who_runs().is_some_and(|caller| caller != self.node.into())
    }

    pub(super) fn observe(&self, observation: Observation<'_>) {
        // A visitor's calls are no steps of the keeper.
        if self.is_visited() {
            return;
        }
        let observer = self.observer.borrow().as_ref().and_then(Weak::upgrade);
        if let Some(observer) = observer {
            observer(observation);
        }
    }

    /// Makes the missing folders above the top, and begins a generation.
    pub(super) fn prepare_top(&self, fs: &SimFs) {
        for (end, _) in self.top.match_indices('/') {
            if !fs.is_directory(&self.top[..end]) {
                fs.make(&self.top[..end], Attributes::new(FileKind::Folder, 0o755, 0), &[]);
            }
        }
        self.generation.update(|count| count + 1);
    }
}
