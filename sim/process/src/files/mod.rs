//! The files that guests see. A path lies on a [volume], is [made up](synthetic), or belongs to the host.
//!
//! *Not modelled on volumes:* symbolic links, owners, modes, counts of links, and running a program that lies there.

mod locks;
mod mirror;
mod project;
mod synthetic;
mod volume;

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use program::Node;

pub(crate) use self::locks::{Lock, LockOwner};
pub use self::mirror::MappedFiles;
pub(crate) use self::mirror::Mirror;
use self::project::ProjectPath;
pub use self::project::{HERE, Project};
pub(crate) use self::volume::{Volume, VolumeFile, WHOLE_FILE};
use crate::gap::{Feature, Gap};
use crate::hosts::HostNames;
use crate::kernel::EPOCH_NANOS;
use crate::observer::{Observation, Observer};
use crate::thread::Thread;
use crate::trace::USER_ID;

/// The folder of the node's disk.
pub const DATA: &str = "/data";
/// A folder in memory, for the output of Antithesis's SDKs.
pub const SDK_FOLDER: &str = "/run/antithesis";
/// Each write to this file is an [observation](Observation::SdkOutput).
pub const SDK_FILE: &str = "/run/antithesis/sdk.jsonl";

pub(crate) struct FileTree {
    /// Each with the folder in which it appears.
    volumes: [(&'static str, Volume); 4],
    pub(crate) host_names: HostNames,
    observer: Observer,
    pub(crate) project: OnceCell<Project>,
    /// Entries of the host's `/tmp` or `/data` that win over the volume there.
    revealed: RefCell<Vec<PathBuf>>,
    /// The host's devices and inodes differ between machines, so guests see numbers in the order of first use.
    host_inodes: RefCell<BTreeMap<(u64, u64), u64>>,
}

/// Where a path leads.
pub(crate) enum Place<'a> {
    /// The path within the volume has no leading slash.
    Volume(&'a Volume, String),
    Synthetic(String),
    /// The path is that of the host.
    Host(PathBuf),
}

/// A file that a guest has opened.
pub(crate) struct OpenFile {
    pub(crate) path: String,
    pub(crate) position: Cell<u64>,
    pub(crate) content: Content,
}

impl OpenFile {
    pub(crate) fn is_sdk_file(&self) -> bool {
        // Every write asks, so the cheap test comes first.
        self.path.ends_with("/sdk.jsonl") && normalize(&self.path) == SDK_FILE
    }
}

pub(crate) enum Content {
    Volume(VolumeFile),
    Host(File),
    Text(Vec<u8>),
    /// The entries as they were at the first read, each with its type for `getdents64`.
    Directory(RefCell<Vec<(String, u8)>>),
    Null,
    Zero,
    Random,
}

/// The fields of `struct stat` that vary.
#[derive(Clone, Copy)]
pub(crate) struct Metadata {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) mode: u32,
    pub(crate) owner: u64,
    pub(crate) size: u64,
    /// The bytes that it takes on its device.
    pub(crate) allocated: u64,
    pub(crate) modified: u64,
}

impl Metadata {
    /// The metadata of something without an inode of its own. Its path gives it a stable number.
    pub(crate) fn made_up(mode: u32, path: &str) -> Self {
        let inode = path.bytes().fold(1_u64, |hash, byte| hash.wrapping_mul(1_000_003) ^ u64::from(byte))
            >> 16
            | 1 << 48;
        let size = if mode & libc::S_IFMT == libc::S_IFDIR { 4096 } else { 0 };
        Self { device: 1, inode, mode, owner: USER_ID, size, allocated: size, modified: EPOCH_NANOS }
    }

    pub(crate) fn is_directory(&self) -> bool {
        self.mode & libc::S_IFMT == libc::S_IFDIR
    }
}

pub(crate) fn host_errno(error: io::Error) -> Errno {
    error.raw_os_error().map_or(Errno::EINVAL, Errno::from_raw)
}

/// Drops `.`, `..` and repeated slashes from an absolute path.
pub(crate) fn normalize(path: &str) -> String {
    let mut names = Vec::new();
    for name in path.split('/').filter(|name| !matches!(*name, "" | ".")) {
        if name == ".." { names.truncate(names.len().saturating_sub(1)) } else { names.push(name) }
    }
    format!("/{}", names.join("/"))
}

impl FileTree {
    pub(crate) fn new(node: &Node, observer: &Observer, mapped: MappedFiles) -> Self {
        let disk = node
            .disk()
            .map_or_else(|| Volume::in_memory(3), |fs| Volume::on_disk(3, fs, Rc::clone(observer), mapped));
        let volumes = [
            (DATA, disk),
            ("/tmp", Volume::in_memory(4)),
            ("/dev/shm", Volume::in_memory(5)),
            (SDK_FOLDER, Volume::in_memory(6)),
        ];
        Self {
            volumes,
            host_names: HostNames::default(),
            observer: Rc::clone(observer),
            project: OnceCell::new(),
            revealed: RefCell::default(),
            host_inodes: RefCell::default(),
        }
    }

    pub(crate) fn disk(&self) -> &Volume {
        &self.volumes[0].1
    }

    pub(crate) fn is_on_disk(&self, path: &str) -> bool {
        matches!(self.place(path), Place::Volume(volume, _) if std::ptr::eq(volume, self.disk()))
    }

    /// See [`Project::host_path`].
    pub(crate) fn host_path(&self, path: &str) -> PathBuf {
        self.project.get().map_or_else(|| path.into(), |project| project.host_path(path))
    }

    /// See [`Project::disguise`].
    pub(crate) fn disguise(&self, real: &Path) -> PathBuf {
        self.project.get().map_or_else(|| real.to_owned(), |project| project.disguise(real))
    }

    /// See [`Project::prepare_exec`].
    pub(crate) fn prepare_exec(&self, path: &str) -> String {
        self.project.get().map_or_else(|| path.to_owned(), |project| project.prepare_exec(path))
    }

    /// The sizes of all files on volumes together.
    pub(crate) fn bytes(&self) -> u64 {
        self.volumes.iter().map(|(_, volume)| volume.bytes()).sum()
    }

    /// Reveals the whole entry of a volume's folder in which a path lies. A program needs the libraries beside it.
    pub(crate) fn reveal(&self, path: &Path) {
        let entry = path
            .ancestors()
            .find(|entry| self.volumes.iter().any(|(folder, _)| entry.parent() == Some(Path::new(folder))));
        let mut revealed = self.revealed.borrow_mut();
        let entry = entry.filter(|entry| !revealed.iter().any(|known| known == entry));
        revealed.extend(entry.map(Path::to_owned));
    }

    /// Resolves an absolute path. One of the host stays as it is, because `..` may follow a symbolic link there.
    pub(crate) fn place(&self, path: &str) -> Place<'_> {
        let real = self.host_path(path);
        if self.project.get().is_some()
            && ProjectPath::parse(path).is_some_and(|it| it.levels_up == 0 || it.is_ancestor())
        {
            return Place::Host(real);
        }
        // A path that leaves the project shows no more of the host than its real path would.
        let normal = normalize(&real.to_string_lossy());
        for (folder, volume) in &self.volumes {
            let Ok(within) = Path::new(&normal).strip_prefix(folder) else { continue };
            return match self.revealed.borrow().iter().any(|entry| Path::new(&normal).starts_with(entry)) {
                true => Place::Host(real),
                false => Place::Volume(volume, within.to_string_lossy().into_owned()),
            };
        }
        if synthetic::covers(&normal) { Place::Synthetic(normal) } else { Place::Host(real) }
    }

    fn open_synthetic(&self, path: &str, thread: &Thread) -> nix::Result<Content> {
        synthetic::open(path, thread, self).inspect_err(|errno| {
            if *errno == Errno::ENOENT && synthetic::is_of_kernel(path) {
                thread.report_gap(&self.observer, Gap::new(Feature::File(path.to_owned()), Some(*errno)));
            }
        })
    }

    pub(crate) async fn open(&self, path: String, flags: i32, thread: &Thread) -> nix::Result<OpenFile> {
        let changes_it = flags & (libc::O_ACCMODE | libc::O_TRUNC) != 0;
        // A guest that writes `/tmp/log` means its own file, even if the host has one of that name.
        if changes_it {
            self.revealed.borrow_mut().retain(|entry| entry != Path::new(&path));
        }
        let content = match self.place(&path) {
            Place::Volume(volume, within) => volume.open(&within, flags).await?,
            Place::Synthetic(name) => match self.open_synthetic(&name, thread)? {
                Content::Text(_) | Content::Host(_) if changes_it => return Err(Errno::EACCES),
                content => content,
            },
            Place::Host(_) if changes_it => return Err(Errno::EROFS),
            Place::Host(path) => match fs::metadata(&path).map_err(host_errno) {
                Ok(metadata) if metadata.is_dir() => Content::Directory(RefCell::default()),
                Ok(metadata) if metadata.is_file() => {
                    (self.observer)(Observation::HostPath(path.as_ref()));
                    Content::Host(File::open(path).map_err(host_errno)?)
                }
                // Opening a device or a named pipe of the host could block, or have an effect.
                Ok(_) => return Err(Errno::EACCES),
                Err(Errno::ENOENT) if flags & libc::O_CREAT != 0 => return Err(Errno::EROFS),
                Err(error) => return Err(error),
            },
        };
        match content {
            Content::Directory(_) if changes_it => Err(Errno::EISDIR),
            Content::Directory(_) => Ok(OpenFile { path, position: Cell::new(0), content }),
            _ if flags & libc::O_DIRECTORY != 0 => Err(Errno::ENOTDIR),
            _ => Ok(OpenFile { path, position: Cell::new(0), content }),
        }
    }

    pub(crate) async fn metadata(
        &self,
        path: &str,
        follows_link: bool,
        thread: &Thread,
    ) -> nix::Result<Metadata> {
        match self.place(path) {
            Place::Host(real) => {
                let metadata = if follows_link { fs::metadata(real) } else { fs::symlink_metadata(real) };
                Ok(self.of_host(&metadata.map_err(host_errno)?, path))
            }
            Place::Volume(volume, within) => volume.metadata(&within).await,
            Place::Synthetic(name) if !follows_link && synthetic::link(&name, thread).is_some() => {
                Ok(Metadata::made_up(libc::S_IFLNK | 0o777, &name))
            }
            Place::Synthetic(name) => self.of_content(&self.open_synthetic(&name, thread)?, &name),
        }
    }

    pub(crate) async fn metadata_of(&self, file: &OpenFile, thread: &Thread) -> nix::Result<Metadata> {
        match file.content {
            Content::Directory(_) => self.metadata(&file.path, true, thread).await,
            _ => self.of_content(&file.content, &file.path),
        }
    }

    fn of_content(&self, content: &Content, path: &str) -> nix::Result<Metadata> {
        Ok(match content {
            Content::Volume(file) => file.metadata(),
            Content::Host(file) => self.of_host(&file.metadata().map_err(host_errno)?, path),
            Content::Text(text) => {
                Metadata { size: text.len() as u64, ..Metadata::made_up(libc::S_IFREG | 0o444, path) }
            }
            Content::Directory(_) => Metadata::made_up(libc::S_IFDIR | 0o555, path),
            Content::Null | Content::Zero | Content::Random => Metadata::made_up(libc::S_IFCHR | 0o666, path),
        })
    }

    fn of_host(&self, real: &fs::Metadata, path: &str) -> Metadata {
        let in_project = ProjectPath::parse(path);
        // Near the root, several of these are one real folder. That must not shift the numbers of later files.
        if in_project.as_ref().is_some_and(ProjectPath::is_ancestor) {
            return Metadata::made_up(libc::S_IFDIR | 0o755, &normalize(path));
        }
        let mut inodes = self.host_inodes.borrow_mut();
        let next = inodes.len() as u64 + 1;
        let inode = *inodes.entry((real.dev(), real.ino())).or_insert(next);
        // A folder's time and size change with unrelated files.
        let (size, modified) = if real.is_dir() {
            (4096, EPOCH_NANOS)
        } else {
            (real.size(), real.mtime().max(0) as u64 * 1_000_000_000)
        };
        let metadata =
            Metadata { device: 2, inode, mode: real.mode(), owner: 0, size, allocated: size, modified };
        // Python compares a file's time with its cache, and would compile an installed library at each start.
        if in_project.is_none() || path.contains("/lib/python") {
            return metadata;
        }
        // A copy of a project has other times, and the modes of another umask.
        let rights = if real.mode() & libc::S_IXUSR == 0 { 0o644 } else { 0o755 };
        Metadata { mode: real.mode() & libc::S_IFMT | rights, modified: EPOCH_NANOS, ..metadata }
    }

    /// The entries of a folder, sorted.
    pub(crate) async fn list(&self, path: &str) -> nix::Result<Vec<(String, u8)>> {
        let mut entries = vec![(".".to_owned(), libc::DT_DIR), ("..".to_owned(), libc::DT_DIR)];
        match self.place(path) {
            Place::Volume(volume, within) => entries.extend(volume.list(&within).await?),
            Place::Synthetic(_) => {}
            Place::Host(path) => {
                (self.observer)(Observation::HostPath(path.as_ref()));
                for entry in fs::read_dir(path).map_err(host_errno)?.flatten() {
                    let kind = match entry.file_type().map_err(host_errno)? {
                        kind if kind.is_dir() => libc::DT_DIR,
                        kind if kind.is_file() => libc::DT_REG,
                        kind if kind.is_symlink() => libc::DT_LNK,
                        _ => libc::DT_UNKNOWN,
                    };
                    entries.extend(entry.file_name().into_string().map(|name| (name, kind)));
                }
            }
        }
        entries.sort();
        Ok(entries)
    }

    /// The target of a symbolic link.
    pub(crate) async fn read_link(&self, path: &str, thread: &Thread) -> nix::Result<PathBuf> {
        match self.place(path) {
            Place::Host(path) => Ok(self.disguise(&fs::read_link(path).map_err(host_errno)?)),
            Place::Synthetic(name) if let Some(target) = synthetic::link(&name, thread) => {
                Ok(self.disguise(&target))
            }
            _ => self.metadata(path, true, thread).await.and(Err(Errno::EINVAL)),
        }
    }

    /// The volume and the path within it, for a change. Everything else is read-only.
    pub(crate) fn writable(&self, path: &str) -> nix::Result<(&Volume, String)> {
        if let Place::Volume(volume, within) = self.place(path) {
            Ok((volume, within))
        } else {
            Err(Errno::EROFS)
        }
    }

    /// Releases the record locks of a process that has ended.
    pub(crate) fn unlock_all(&self, process: i32) {
        self.volumes.iter().for_each(|(_, volume)| volume.unlock_all(LockOwner::Process(process)));
    }
}
