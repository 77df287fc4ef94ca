//! The one resolver of paths. It follows links and `..` within the tree, as path_resolution(7) says.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use sim::FileKind;

use super::base::Base;
use super::{Entry, Inode, ListedEntry, Storage};
use crate::credentials::{Credentials, ROOT_ID};
use crate::descriptor::Description;
use crate::gap::{Feature, Gap};
use crate::kernel::Kernel;
use crate::observer::Observation;
use crate::process::{INIT, UMASK};
use crate::procfs::{self, KernelFile};
use crate::thread::Thread;

/// From `include/linux/namei.h`.
const MAXSYMLINKS: u32 = 40;
/// From `include/uapi/linux/limits.h`.
const NAME_MAX: usize = 255;

/// The one who uses the tree.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub(crate) kernel: &'a Rc<Kernel>,
    /// `None` for the supervisor, which is the machine's user, or root in a container.
    pub(crate) thread: Option<&'a Thread>,
}

/// A path whose last name is not looked up yet.
pub(crate) struct Location {
    pub(crate) folder: Rc<Entry>,
    pub(crate) name: OsString,
    pub(super) ends_with_slash: bool,
}

impl Location {
    pub(super) fn is_dot(&self) -> bool {
        self.name == "." || self.name == ".."
    }
}

/// One resolution.
pub(super) struct Walk<'a> {
    caller: Caller<'a>,
    followed_links: u32,
}

impl Walk<'_> {
    pub(super) fn locate(&mut self, start: &Rc<Entry>, path: &OsStr) -> nix::Result<Location> {
        let path = path.as_bytes();
        let mut folder = match path.first() {
            None => return Err(Errno::ENOENT),
            Some(b'/') => self.caller.root(),
            Some(_) => Rc::clone(start),
        };
        let mut names =
            path.split(|byte| *byte == b'/').filter(|name| !name.is_empty()).map(OsStr::from_bytes);
        let name = names.next_back().unwrap_or(".".as_ref()).to_owned();
        for name in names {
            folder = self.follow(self.caller.lookup(&folder, name)?)?;
        }
        self.caller.require_search(&folder)?;
        Ok(Location { folder, name, ends_with_slash: path.ends_with(b"/") })
    }

    fn resolve(&mut self, start: &Rc<Entry>, path: &OsStr, follows_last: bool) -> nix::Result<Rc<Entry>> {
        let Location { folder, name, ends_with_slash } = self.locate(start, path)?;
        let mut entry = self.caller.lookup(&folder, &name)?;
        if follows_last || ends_with_slash {
            entry = self.follow(entry)?;
        }
        if ends_with_slash && !entry.inode.is_folder() { Err(Errno::ENOTDIR) } else { Ok(entry) }
    }

    pub(super) fn count_link(&mut self) -> nix::Result<()> {
        self.followed_links += 1;
        if self.followed_links > MAXSYMLINKS { Err(Errno::ELOOP) } else { Ok(()) }
    }

    /// The end of a link. Any other entry is its own end.
    pub(super) fn follow(&mut self, entry: Rc<Entry>) -> nix::Result<Rc<Entry>> {
        if entry.inode.format != libc::S_IFLNK {
            return Ok(entry);
        }
        self.count_link()?;
        // These links of `/proc` lead to the thing itself, even if it has no path (symlink(7), "Magic links").
        match entry.inode.storage() {
            Storage::Kernel(KernelFile::EntryLink(target)) => Ok(target),
            Storage::Kernel(KernelFile::DescriptorLink(description)) => {
                Ok(Entry::of_description(&description))
            }
            _ => self.resolve(&entry.parent(), entry.link_target()?.as_os_str(), true),
        }
    }
}

impl Entry {
    /// The entry of an open file, or a stand-in for an object outside the tree.
    pub(crate) fn of_description(description: &Rc<Description>) -> Rc<Self> {
        description.entry().cloned().unwrap_or_else(|| {
            let label = description.label();
            let inode = Inode::of_kernel(&label, KernelFile::Object(Rc::clone(description)));
            Rc::new(Self::new(None, label.as_os_str(), inode))
        })
    }

    pub(crate) fn link_target(&self) -> nix::Result<PathBuf> {
        match (self.inode.storage(), self.inode.attributes().kind) {
            (_, FileKind::Link(target)) => Ok(target.to_path_buf()),
            (Storage::Kernel(KernelFile::Link(target)), _) => Ok(target),
            (Storage::Kernel(KernelFile::EntryLink(target)), _) => Ok(target.shown_path()),
            (Storage::Kernel(KernelFile::DescriptorLink(description)), _) => Ok(description.label()),
            _ => Err(Errno::EINVAL),
        }
    }
}

impl<'a> Caller<'a> {
    pub(super) fn base(&self) -> &'a Base {
        &self.kernel.files.base
    }

    pub(crate) fn process_id(&self) -> i32 {
        self.thread.map_or(INIT, |thread| thread.process.id)
    }

    pub(crate) fn credentials(&self) -> Credentials {
        match (self.thread, &self.kernel.container) {
            (Some(thread), _) => thread.process.state.borrow().credentials.clone(),
            (None, Some(_)) => Credentials::in_container(ROOT_ID, ROOT_ID, Rc::default()),
            (None, None) if self.kernel.files.base.runs_as_root() => Credentials::of_root(),
            (None, None) => Credentials::of_user(),
        }
    }

    pub(super) fn umask(&self) -> u32 {
        self.thread.map_or(UMASK, |thread| thread.process.state.borrow().umask)
    }

    /// The folder at which its absolute paths begin.
    pub(crate) fn root(&self) -> Rc<Entry> {
        let own = self.thread.and_then(|thread| thread.process.state.borrow().root.clone());
        own.unwrap_or_else(|| self.kernel.files.root())
    }

    pub(crate) fn working_folder(&self) -> Rc<Entry> {
        match self.thread {
            Some(thread) => Rc::clone(&thread.process.state.borrow().directory),
            None => {
                let root = self.kernel.files.root();
                // The start of a command reports a missing folder.
                self.resolve(&root, self.kernel.working_folder.borrow().as_os_str(), true).unwrap_or(root)
            }
        }
    }

    pub(super) fn walk(self) -> Walk<'a> {
        Walk { caller: self, followed_links: 0 }
    }

    /// Resolves all names of a path but the last. A relative path begins at `start`.
    pub(crate) fn locate(self, start: &Rc<Entry>, path: &OsStr) -> nix::Result<Location> {
        self.walk().locate(start, path)
    }

    pub(crate) fn resolve(
        self,
        start: &Rc<Entry>,
        path: &OsStr,
        follows_last: bool,
    ) -> nix::Result<Rc<Entry>> {
        self.walk().resolve(start, path, follows_last)
    }

    pub(crate) fn require_search(&self, folder: &Entry) -> nix::Result<()> {
        if !folder.inode.is_folder() {
            return Err(Errno::ENOTDIR);
        }
        folder.inode.require(&self.credentials(), libc::X_OK)
    }

    pub(super) fn lookup(&self, folder: &Rc<Entry>, name: &OsStr) -> nix::Result<Rc<Entry>> {
        self.require_search(folder)?;
        match name.as_bytes() {
            b"." => Ok(Rc::clone(folder)),
            b".." if Rc::ptr_eq(folder, &self.root()) => Ok(Rc::clone(folder)),
            b".." => Ok(folder.parent()),
            long if long.len() > NAME_MAX => Err(Errno::ENAMETOOLONG),
            _ => match &folder.inode.volume {
                Some(volume) => {
                    volume.observe(Observation::LooksUp(name));
                    folder.child(self.base(), name)
                }
                None => folder.cached(name).map_or_else(|| self.lookup_in_kernel(folder, name), Ok),
            },
        }
    }

    /// `None` if the name is free.
    pub(super) fn lookup_last(&self, at: &Location) -> nix::Result<Option<Rc<Entry>>> {
        match self.lookup(&at.folder, &at.name) {
            Err(Errno::ENOENT) => Ok(None),
            found => found.map(Some),
        }
    }

    fn lookup_in_kernel(&self, folder: &Rc<Entry>, name: &OsStr) -> nix::Result<Rc<Entry>> {
        let path = folder.path().join(name);
        if let Some(file) = procfs::find(self, &path) {
            return Ok(Rc::new(Entry::new(Some(folder), name, Inode::of_kernel(&path, file))));
        }
        if let Some(thread) = self.thread
            && let Some(name) = procfs::gap_name(&path)
        {
            thread.report_gap(&self.kernel.observer, Gap::new(Feature::File(name), Some(Errno::ENOENT)));
        }
        Err(Errno::ENOENT)
    }

    /// The entries of a folder, without `.` and `..`.
    pub(crate) fn list(&self, folder: &Rc<Entry>) -> nix::Result<BTreeMap<OsString, ListedEntry>> {
        if folder.is_removed() {
            return Err(Errno::ENOENT);
        }
        let mut entries = folder.list(self.base())?;
        let path = folder.path();
        if let Some(volume) = &folder.inode.volume {
            volume.observe(Observation::Lists(&path));
        } else {
            for (name, file) in procfs::list(self, &path) {
                let inode = Inode::of_kernel(&path.join(&name), file);
                entries.insert(name.into(), (&*inode).into());
            }
        }
        Ok(entries)
    }
}
