//! The order in which a folder lists its names.
//!
//! ext4 sorts names by a hash, whose key `mkfs` draws for each file system. A position in a folder is such a hash
//! (`ext4_dx_readdir` and `hash2pos` in `fs/ext4/dir.c`). So a position stays valid in another opening, and no name
//! moves when others come or go. tmpfs and overlayfs do not sort by name either, so all volumes and the base follow ext4.
//!
//! *Not modelled:* `.` and `..` always come first here. On ext4 they do so only in a large folder.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::rc::Rc;

use contract::{Address, ClientId, Seed};
use sim::rng::{Keys, Purpose, philox};

use super::inode::number_of_path;
use super::{Caller, Entry, ListedEntry};

const PURPOSE: Purpose = Purpose::new("folder-order");

/// The orders of all folders in one run. They outlive the crashes of machines.
#[derive(Clone)]
pub struct FolderOrders {
    keys: Rc<Cell<Keys>>,
    /// The folders whose order a guest has seen. That matters to a run that takes over another one's set-up.
    seen: Rc<RefCell<FolderKeys>>,
}

/// The key of each folder's hash.
#[derive(Clone, Default)]
pub(crate) struct FolderKeys(BTreeMap<FolderId, u64>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FolderId {
    /// `None` on a shared volume.
    machine: Option<Address>,
    device: u64,
    inode: u64,
}

/// One name of an open folder.
pub(crate) struct FolderLine {
    /// It grows from line to line. A read begins with the first line at or after the folder's position.
    pub(crate) position: u64,
    pub(crate) name: OsString,
    pub(crate) entry: ListedEntry,
}

impl FolderOrders {
    /// The orders that a seed draws.
    pub fn new(seed: Seed) -> Self {
        Self { keys: Rc::new(Cell::new(Keys::new(seed))), seen: Rc::default() }
    }

    /// Draws the orders of all folders that no guest has listed so far from another seed.
    pub fn redraw(&self, seed: Seed) {
        self.keys.set(Keys::new(seed));
    }

    pub(crate) fn seen(&self) -> FolderKeys {
        self.seen.borrow().clone()
    }

    /// Keeps the orders that the guests of another world have seen. Their files may depend on those.
    pub(crate) fn adopt(&self, earlier: &FolderKeys) {
        self.seen.borrow_mut().0.extend(&earlier.0);
    }

    fn key_of(&self, folder: FolderId) -> u64 {
        let entity = match folder.machine {
            None => 0,
            Some(Address::Node(node)) => 1 << 16 | u64::from(node.0),
            Some(Address::Client(client)) => 2 << 16 | u64::from(client.0),
        };
        self.seen.borrow().0.get(&folder).copied().unwrap_or_else(|| self.keys.get().key(PURPOSE, entity))
    }

    /// Gives the lines of a folder the hashes of their names as positions, and sorts them.
    fn arrange(&self, folder: FolderId, lines: &mut [FolderLine]) {
        let key = self.key_of(folder);
        // Many set-ups only check that their folder is empty. That must not fix its order for all seeds.
        if lines.len() > 1 {
            self.seen.borrow_mut().0.insert(folder, key);
        }
        for line in lines.iter_mut() {
            let [high, low, ..] = philox(key, 0, number_of_path(line.name.as_ref()));
            // An offset has a sign, and each position needs a successor.
            line.position = (u64::from(high) << 32 | u64::from(low)) >> 2;
        }
        lines.sort_by_key(|line| line.position);
    }
}

impl Caller<'_> {
    /// The lines of a folder as `getdents` gives them, with `.` and `..`.
    pub(crate) fn lines_of(&self, folder: &Rc<Entry>) -> nix::Result<Vec<FolderLine>> {
        let dots = [(".", &folder.inode), ("..", &folder.parent().inode)]
            .map(|(name, inode)| (name.into(), (&**inode).into()));
        let names = dots.into_iter().chain(self.list(folder)?);
        let mut lines = Vec::from_iter(names.map(|(name, entry)| FolderLine { position: 0, name, entry }));
        if let (Some(orders), Some(volume)) = (self.kernel.files.orders.get(), &folder.inode.volume) {
            let node = &self.kernel.node;
            let own = node.id().map_or(ClientId(node.number()).into(), Address::Node);
            let machine = (!volume.is_shared).then_some(own);
            let id = FolderId { machine, device: volume.device, inode: folder.inode.number };
            orders.arrange(id, &mut lines[2..]);
        }
        // This numbers the lines that have no hash, and parts those with equal ones.
        let mut next = 0;
        for line in &mut lines {
            line.position = line.position.max(next);
            next = line.position + 1;
        }
        Ok(lines)
    }
}
