//! A file apart from its names (inode(7)).

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::rc::{Rc, Weak};

use futures::lock::Mutex;
use nix::errno::Errno;
use nix::libc;
use sim::{Attributes, FileKind, SimFile};

use super::attributes_of_user;
use super::base::BaseFile;
use super::locks::LockTable;
use super::volume::{Volume, device};
use crate::abi::PAGE_BYTES;
use crate::credentials::{Capability, Credentials};
use crate::inotify::Watches;
use crate::pipe::Fifo;
use crate::procfs::KernelFile;
use crate::socket::UnixSocket;

/// Where the attributes and the content of an inode are.
#[derive(Clone)]
pub(crate) enum Storage {
    Base(Rc<BaseFile>),
    Stored(SimFile),
    /// A real file in memory. Runtimes give such a file a size of terabytes, which the simulated disk could not hold.
    Anonymous(Rc<File>),
    Kernel(KernelFile),
}

pub(crate) struct Inode {
    pub(crate) number: u64,
    /// Its bits of `S_IFMT`.
    pub(crate) format: u32,
    /// Where it lies, or will lie once it is copied up.
    pub(crate) volume: Option<Rc<Volume>>,
    pub(super) storage: RefCell<Storage>,
    /// Makes a write atomic with the choice of its offset, as `i_rwsem` does.
    pub(super) writing: Mutex<()>,
    /// Whether it comes from `O_TMPFILE`, and may still be linked.
    pub(super) may_gain_name: Cell<bool>,
    pub(crate) locks: RefCell<LockTable>,
    pub(crate) watches: Watches,
    pub(crate) fifo: Fifo,
    /// The socket that is bound to it.
    pub(crate) socket: RefCell<Weak<UnixSocket>>,
}

/// The fields of `struct stat`.
pub(crate) struct Metadata {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) format: u32,
    pub(crate) links: u32,
    /// `st_rdev`.
    pub(crate) represented_device: u64,
    pub(crate) size: u64,
    /// The bytes that it takes on its device.
    pub(crate) allocated: u64,
    pub(crate) attributes: Attributes,
}

impl Metadata {
    /// The metadata of a pipe, a socket or another object outside the tree.
    pub(crate) fn anonymous(format: u32, mode: u32, inode: u64) -> Self {
        Self {
            device: device::ANONYMOUS,
            inode,
            format,
            links: 1,
            represented_device: 0,
            size: 0,
            allocated: 0,
            attributes: fixed_attributes(mode),
        }
    }

    /// `st_mode`.
    pub(crate) fn mode(&self) -> u32 {
        self.format | self.attributes.mode
    }
}

/// `stat` replaces their owner and their times.
fn fixed_attributes(mode: u32) -> Attributes {
    attributes_of_user(FileKind::Regular, mode, 0)
}

pub(super) fn format_of(kind: &FileKind) -> u32 {
    match kind {
        FileKind::Folder => libc::S_IFDIR,
        FileKind::Link(_) => libc::S_IFLNK,
        FileKind::Fifo => libc::S_IFIFO,
        FileKind::Socket => libc::S_IFSOCK,
        _ => libc::S_IFREG,
    }
}

/// The number of an inode that has none of its own. The host's would differ between machines.
pub(super) fn number_of_path(path: &Path) -> u64 {
    // This is FNV-1a. The high bit of the result keeps it apart from the numbers of volumes.
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    let hash = path.as_os_str().as_bytes().iter().fold(0xcbf2_9ce4_8422_2325, step);
    (hash ^ hash >> 48) & ((1 << 48) - 1) | 1 << 48
}

impl Inode {
    fn new(number: u64, format: u32, volume: Option<&Rc<Volume>>, storage: Storage) -> Rc<Self> {
        Rc::new(Self {
            number,
            format,
            volume: volume.cloned(),
            storage: RefCell::new(storage),
            writing: Mutex::new(()),
            may_gain_name: Cell::new(false),
            locks: RefCell::default(),
            watches: Watches::default(),
            fifo: Fifo::default(),
            socket: RefCell::default(),
        })
    }

    pub(super) fn of_base(volume: &Rc<Volume>, file: BaseFile) -> Rc<Self> {
        let format = format_of(&file.attributes.kind);
        Self::new(number_of_path(file.first_name()), format, Some(volume), Storage::Base(Rc::new(file)))
    }

    pub(super) fn of_volume(volume: &Rc<Volume>, file: SimFile) -> Rc<Self> {
        let attributes = file.attributes().expect("only guests make the files of their disk");
        let number = attributes.underlay.as_deref().map_or(file.id(), number_of_path);
        Self::new(number, format_of(&attributes.kind), Some(volume), Storage::Stored(file))
    }

    pub(super) fn of_kernel(path: &Path, file: KernelFile) -> Rc<Self> {
        Self::new(number_of_path(path), file.format(), None, Storage::Kernel(file))
    }

    pub(crate) fn anonymous(number: u64, file: Rc<File>) -> Rc<Self> {
        Self::new(number, libc::S_IFREG, None, Storage::Anonymous(file))
    }

    pub(crate) fn storage(&self) -> Storage {
        self.storage.borrow().clone()
    }

    pub(crate) fn is_folder(&self) -> bool {
        self.format == libc::S_IFDIR
    }

    /// Whether it is a regular file that somebody may execute.
    pub(crate) fn is_program(&self) -> bool {
        self.format == libc::S_IFREG && self.attributes().mode & 0o111 != 0
    }

    /// Whether its changes go to the node's disk.
    pub(crate) fn is_on_disk(&self) -> bool {
        self.volume.as_ref().is_some_and(|volume| volume.is_disk())
    }

    pub(crate) fn attributes(&self) -> Attributes {
        match &*self.storage.borrow() {
            Storage::Base(file) => file.attributes.clone(),
            Storage::Stored(file) => file.attributes().expect("only guests make the files of their disk"),
            Storage::Anonymous(_) => fixed_attributes(0o777),
            Storage::Kernel(file) => fixed_attributes(file.mode()),
        }
    }

    pub(crate) fn size(&self) -> u64 {
        match (&*self.storage.borrow(), self.attributes().kind) {
            (_, FileKind::Link(target)) => target.as_os_str().len() as u64,
            (_, FileKind::Folder) => PAGE_BYTES,
            (Storage::Base(file), _) => file.size,
            (Storage::Stored(file), _) => file.size(),
            (Storage::Anonymous(file), _) => file.metadata().map_or(0, |real| real.size()),
            (Storage::Kernel(_), _) => 0,
        }
    }

    /// The metadata, but for the count of links.
    pub(super) fn metadata(&self) -> Metadata {
        let size = self.size();
        let mut metadata = Metadata {
            device: self.volume.as_ref().map_or(device::KERNEL, |volume| volume.device),
            size,
            // A short link lies in its inode.
            allocated: if self.format == libc::S_IFLNK { 0 } else { size },
            attributes: self.attributes(),
            ..Metadata::anonymous(self.format, 0, self.number)
        };
        match self.storage() {
            Storage::Stored(file) if self.format == libc::S_IFREG => {
                metadata.allocated = file.allocated_bytes()
            }
            Storage::Kernel(KernelFile::Object(description)) => return description.metadata(),
            Storage::Kernel(KernelFile::Device(device)) => metadata.represented_device = device.number(),
            _ => {}
        }
        metadata.allocated = metadata.allocated.next_multiple_of(PAGE_BYTES);
        metadata
    }

    /// Fails unless the credentials allow each of `R_OK`, `W_OK` and `X_OK` that is wanted (path_resolution(7)).
    pub(crate) fn require(&self, credentials: &Credentials, wanted: i32) -> nix::Result<()> {
        if wanted & libc::W_OK != 0 && matches!(&*self.storage.borrow(), Storage::Base(it) if it.is_read_only)
        {
            return Err(Errno::EROFS);
        }
        let Attributes { mode, user, group, .. } = self.attributes();
        // Root needs no right but that to execute. Only the files of volumes keep an owner.
        let allowed = if credentials.has(Capability::DacOverride) && self.volume.is_some() {
            if self.is_folder() || self.is_program() { 0o7 } else { 0o6 }
        } else if user == credentials.user.effective || self.volume.is_none() {
            mode >> 6
        } else if credentials.is_in_group(group) {
            mode >> 3
        } else {
            mode
        };
        if wanted as u32 & !allowed & 7 == 0 { Ok(()) } else { Err(Errno::EACCES) }
    }

    /// Sets `ctime`, and also `mtime` if the content has changed.
    pub(super) fn stamp(&self, now: u64, has_new_content: bool) {
        let Storage::Stored(file) = &*self.storage.borrow() else { return };
        let mut attributes = self.attributes();
        attributes.changed = now as i64;
        if has_new_content {
            attributes.modified = now as i64;
        }
        file.stamp(attributes);
    }
}

impl Drop for Inode {
    fn drop(&mut self) {
        if let (Some(volume), Storage::Stored(file)) = (&self.volume, self.storage.get_mut()) {
            volume.unregister(file.id());
        }
    }
}
