//! A machine whose files are those of an image.
//!
//! Root has Docker's usual capabilities, so `chown`, `chroot`, `gosu` and `setpriv` work. Any process may signal any
//! other. The process with the id 1 inherits orphans. A stop signals that process alone, and its end kills all others.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bundle::Host;
use contract::NodeId;
use sim::World;

use crate::changes::Changes;
use crate::files::{Keeper, MappedFiles, Volume, device};

/// The root and the user of a machine. Of the host it sees only its mounts.
#[derive(Clone)]
#[non_exhaustive]
pub struct Container {
    /// The files of the image.
    pub image: Host,
    /// The volumes.
    pub mounts: Vec<Mount>,
    /// `USER` or `USER:GROUP`, each a name or a number. Without it, commands run as root.
    pub user: Option<String>,
    /// Further groups of the user.
    pub groups: Vec<String>,
    /// The absolute folder in which commands start.
    pub working_folder: PathBuf,
    /// Whether only its mounts can change.
    pub is_read_only: bool,
    /// Whether an init has the id 1, and passes signals on to the main process.
    pub has_init: bool,
    /// The bytes of memory that its cgroup shows.
    pub memory_limit: Option<u64>,
    /// The cores that its cgroup shows.
    pub cpu_limit: Option<f64>,
}

impl Container {
    /// A container without volumes, whose commands start as root in `/`.
    pub fn new(image: Host) -> Self {
        Self {
            image,
            mounts: Vec::new(),
            user: None,
            groups: Vec::new(),
            working_folder: "/".into(),
            is_read_only: false,
            has_init: false,
            memory_limit: None,
            cpu_limit: None,
        }
    }

    pub(crate) fn shared_changes(&self) -> Option<Changes> {
        self.mounts.iter().find_map(|mount| match &mount.source {
            MountSource::Shared { volume, .. } => Some(volume.changes.clone()),
            _ => None,
        })
    }
}

/// A volume at a path of a container.
#[derive(Clone)]
pub struct Mount {
    pub(crate) source: MountSource,
    pub(crate) target: PathBuf,
    pub(crate) is_read_only: bool,
}

impl Mount {
    /// A mount at an absolute path.
    pub fn new(source: MountSource, target: PathBuf, is_read_only: bool) -> Self {
        Self { source, target, is_read_only }
    }
}

/// The place of a mount's files.
#[derive(Clone)]
#[non_exhaustive]
pub enum MountSource {
    /// The node's disk, over the origin.
    Disk(Origin),
    /// Memory that a restart empties.
    Memory,
    /// A folder that other machines see too.
    Shared {
        /// Its volume.
        volume: SharedVolume,
        /// Its relative path in that volume.
        within: PathBuf,
    },
}

/// The file or folder with which a volume starts. It never changes, and a missing one counts as an empty folder.
#[derive(Clone)]
pub struct Origin {
    pub(crate) host: Host,
    pub(crate) path: PathBuf,
}

impl Origin {
    /// An absolute path of a host or an image.
    pub fn new(host: &Host, path: &Path) -> Self {
        Self { host: host.clone(), path: host.resolve_partly(path) }
    }
}

/// Holds the volumes that the machines of one run share.
#[derive(Default)]
pub struct SharedDisk {
    /// All machines that use it wait here. So a lock, a pipe or a socket on a volume wakes those of other machines.
    changes: Changes,
    volumes: Cell<u64>,
}

impl SharedDisk {
    /// A new volume over a folder. It takes no time, and no fault strikes it.
    pub fn add_volume(&self, origin: Origin) -> SharedVolume {
        self.share(Volume::shared(device::SHARED + self.next_number()), origin)
    }

    /// The same on the disk of a node, whose faults then strike it. That node mounts it at `target`, and boots with `mapped`.
    pub fn add_kept_volume<M>(
        &self,
        origin: Origin,
        world: &World<M>,
        node: NodeId,
        target: &Path,
        mapped: MappedFiles,
    ) -> SharedVolume {
        let number = self.next_number();
        let keeper = Keeper::new(node, number, target);
        self.share(Volume::kept(device::SHARED + number, keeper, world.fs(node), mapped), origin)
    }

    fn next_number(&self) -> u64 {
        self.volumes.update(|count| count + 1);
        self.volumes.get()
    }

    fn share(&self, volume: Volume, origin: Origin) -> SharedVolume {
        SharedVolume { volume: Rc::new(volume), origin, changes: self.changes.clone() }
    }
}

/// A volume of a [`SharedDisk`].
#[derive(Clone)]
pub struct SharedVolume {
    pub(crate) volume: Rc<Volume>,
    pub(crate) origin: Origin,
    changes: Changes,
}
