//! The volumes of a machine, and their places in its tree.
//!
//! Unlike on Linux, a program cannot rename a folder that contains a mount point. If one machine renames a shared
//! folder, other machines that have it open or mounted see it as deleted.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use nix::errno::Errno;
use sim::{Attributes, FileKind, ROOT_LAYER};

use super::base::{Base, ImageBase};
use super::entry::MountFlags;
use super::volume::stored_child;
use super::{DATA, Entry, Inode, MEMORY_FOLDERS, SDK_FOLDER, Storage, Volume, device};
use crate::container::{Container, Mount, MountSource};

/// The base shows the origins of shared volumes here, alike on each machine. `/proc` hides the folder from guests.
const SHARED_ORIGINS: &str = "/proc/volumes";

pub(crate) struct MountPoint {
    pub(crate) path: PathBuf,
    pub(super) volume: Rc<Volume>,
    /// The path in the base that lies under the top.
    underlay: PathBuf,
    /// The path of the top on the volume.
    top: String,
    /// The generation of a kept volume that it has opened.
    generation: Cell<u64>,
    /// The folder below the top that is mounted.
    within: PathBuf,
    pub(crate) is_read_only: bool,
}

impl MountPoint {
    fn new(path: &Path, volume: Rc<Volume>) -> Self {
        Self {
            path: path.to_owned(),
            volume,
            underlay: path.to_owned(),
            top: String::new(),
            generation: Cell::new(0),
            within: PathBuf::new(),
            is_read_only: false,
        }
    }

    fn in_memory(path: &Path, index: usize) -> Self {
        Self::new(path, Rc::new(Volume::in_memory(device::MEMORY + index as u64)))
    }

    pub(super) fn all_of_host(disk: &Rc<Volume>) -> Vec<Self> {
        let in_memory =
            MEMORY_FOLDERS.iter().enumerate().map(|(index, path)| Self::in_memory(path.as_ref(), index));
        in_memory.chain([Self::new(DATA.as_ref(), Rc::clone(disk))]).collect()
    }

    /// Also adds the origins to the base. An outer mount comes before those within it.
    pub(super) fn all_of_container(
        container: &Container,
        disk: &Rc<Volume>,
        base: &mut ImageBase,
    ) -> Vec<Self> {
        let usual = ["/dev/shm", SDK_FOLDER].map(|path| Mount::new(MountSource::Memory, path.into(), false));
        let mut mounts = [&usual[..], &container.mounts].concat();
        for mount in mounts.iter_mut().filter(|mount| !mount.target.starts_with("/dev")) {
            mount.target = container.image.resolve_partly(&mount.target);
        }
        mounts.sort_by(|one, other| one.target.cmp(&other.target));
        let mut points = Vec::new();
        for (index, Mount { source, target, is_read_only }) in mounts.into_iter().enumerate() {
            let point = match source {
                MountSource::Disk(origin) => {
                    base.add_origin(&target, origin);
                    // Faults and reports then name its files by the guests' paths.
                    Self {
                        underlay: "/".into(),
                        top: ROOT_LAYER.to_owned(),
                        within: target.clone(),
                        ..Self::new(&target, Rc::clone(disk))
                    }
                }
                MountSource::Memory => {
                    base.add_empty_folder(&target);
                    Self::in_memory(&target, index)
                }
                MountSource::Shared { volume, within } => {
                    let underlay = Path::new(SHARED_ORIGINS).join(volume.volume.device.to_string());
                    base.add_origin(&underlay, volume.origin);
                    base.add_empty_folder(&target);
                    let top = volume.volume.keeper().map(|keeper| keeper.top.clone()).unwrap_or_default();
                    Self { underlay, top, within, ..Self::new(&target, volume.volume) }
                }
            };
            points.push(Self { is_read_only, ..point });
        }
        points
    }

    /// Whether a fault has taken the top of its kept volume since it was opened.
    pub(super) fn is_lost(&self) -> bool {
        let Some(keeper) = self.volume.keeper() else { return false };
        keeper.generation.get() != self.generation.get() || !self.volume.fs.is_directory(&self.top)
    }

    /// The inode that it shows, and its path on the volume. This makes copies, so it must precede the tree's entries.
    pub(super) fn open(&self, base: &Base) -> nix::Result<(Rc<Inode>, String)> {
        let underlay = base.find(&self.underlay)?;
        self.volume.renew();
        self.generation.set(self.volume.keeper().map_or(0, |keeper| keeper.generation.get()));
        let top = Entry::root(self.volume.top(underlay, &self.top), &self.top);
        let opened = descend(&top, &self.within, base).and_then(|shown| {
            // A later copy could not reach the folders above it. A private file is copied only if it changes.
            let is_needed = shown.inode.is_folder() || self.volume.is_shared;
            if is_needed { shown.copy_up(base) } else { shown.parent().copy_up(base) }?;
            Ok((Rc::clone(&shown.inode), shown.stored_path()))
        });
        top.forget_descendants();
        opened
    }

    /// Fails if a file has taken the place of a folder on its way.
    pub(super) fn attach(
        &self,
        root: &Rc<Entry>,
        base: &Base,
        (inode, stored): (Rc<Inode>, String),
    ) -> nix::Result<()> {
        let (above, name) = self.path.parent().zip(self.path.file_name()).ok_or(Errno::EINVAL)?;
        let flags = MountFlags { is_read_only: self.is_read_only.into(), device: Some(self.device()) };
        let folder = descend(root, above, base)?;
        if let Some(covered) = folder.cached(name) {
            covered.discard();
        }
        folder.mount(name, inode, &stored, flags);
        Ok(())
    }

    /// Whether a disk holds its files.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.volume.device == device::DISK || self.volume.keeper().is_some()
    }

    /// A server's data lies on a partition of its own. MinIO refuses a folder of the root's.
    pub(crate) fn device(&self) -> u64 {
        if self.volume.device == device::DISK { device::DATA } else { self.volume.device }
    }
}

/// Follows a path without links. Missing folders are made for root, as Docker makes them.
fn descend(start: &Rc<Entry>, path: &Path, base: &Base) -> nix::Result<Rc<Entry>> {
    let mut reached = Rc::clone(start);
    for name in path.iter().filter(|name| *name != "/") {
        if !reached.inode.is_folder() {
            return Err(Errno::ENOTDIR);
        }
        if let (Err(Errno::ENOENT), Some(volume)) = (reached.child(base, name), &reached.inode.volume) {
            // A read-only mount refuses even a copy that exists already.
            if !matches!(reached.inode.storage(), Storage::Stored(_)) {
                reached.copy_up(base)?;
            }
            let attributes = Attributes::new(FileKind::Folder, 0o755, base.fixed_time());
            volume.fs.make(&stored_child(&reached.stored_path(), name), attributes, &[]);
        }
        reached = reached.child(base, name)?;
    }
    Ok(reached)
}
