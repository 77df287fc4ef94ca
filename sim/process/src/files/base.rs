//! The read-only layer of the tree. It is the files of a [`Host`], with the machine's own configuration in `/etc`.
//!
//! The tree asks only [`Base::find`], [`Base::list`] and [`Base::open`], with the paths that guests see. It follows links
//! and `..` itself. The host is this machine or a bundle, and nothing here can tell which.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use bundle::{EntryKind, Host};
use nix::errno::Errno;
use nix::libc;
use nix::sys::memfd::{MFdFlags, memfd_create};
use program::Node;
use sim::{Attributes, FileKind};

use super::project::{Project, ProjectPath};
use super::{DATA, SDK_FOLDER, attributes_of_user, host_errno};
use crate::abi::{PAGE_BYTES, SECOND};
use crate::clock::EPOCH_NANOS;
use crate::credentials::USER_ID;
use crate::hosts::HostNames;
use crate::observer::{Observation, Observer};

/// The host's entries of these folders show only if they are [revealed](Base::reveal).
const PRIVATE_FOLDERS: [&str; 3] = [DATA, "/tmp", "/dev/shm"];
/// These describe the host, so nothing of them shows.
const COVERED_FOLDERS: [&str; 4] = ["/proc", "/sys", "/dev", "/run"];
/// The packages of a system declare here which folders `/run` has after a boot (tmpfiles.d(5)).
const BOOT_RULES: &str = "/usr/lib/tmpfiles.d";

/// A file that takes the place of the host's.
enum OwnFile {
    /// An empty one, with its mode.
    Folder(u32),
    Text(fn(&Base) -> String),
    Link(&'static str),
    Missing,
}

const OWN_FILES: &[(&str, OwnFile)] = &[
    (DATA, OwnFile::Folder(0o700)),
    ("/tmp", OwnFile::Folder(0o1777)),
    ("/dev/shm", OwnFile::Folder(0o1777)),
    ("/run", OwnFile::Folder(0o755)),
    (SDK_FOLDER, OwnFile::Folder(0o755)),
    ("/var/run", OwnFile::Link("/run")),
    ("/etc/mtab", OwnFile::Link("/proc/self/mounts")),
    ("/etc/localtime", OwnFile::Missing),
    // Perl's `getpwuid` reads the first if it can. The host's passwords would then go into a bundle.
    ("/etc/shadow", OwnFile::Missing),
    ("/etc/gshadow", OwnFile::Missing),
    (
        "/etc/passwd",
        OwnFile::Text(|_| accounts(|name, id, home| format!("{name}:x:{id}:{id}::{home}:/bin/sh\n"))),
    ),
    (
        "/etc/group",
        OwnFile::Text(|_| accounts(|name, id, _| format!("{name}:x:{id}:\n")) + "nogroup:x:65534:\n"),
    ),
    ("/etc/hosts", OwnFile::Text(|base| base.host_names.table(&base.node))),
    ("/etc/hostname", OwnFile::Text(|base| base.host_names.of(&base.node) + "\n")),
    // Without this, glibc returns only the first address of a name (host.conf(5)).
    ("/etc/host.conf", OwnFile::Text(|_| "multi on\n".to_owned())),
    ("/etc/resolv.conf", OwnFile::Text(|_| "nameserver 127.0.0.1\n".to_owned())),
    ("/etc/nsswitch.conf", OwnFile::Text(|_| "passwd: files\ngroup: files\nhosts: files\n".to_owned())),
    ("/etc/machine-id", OwnFile::Text(|base| format!("{:032x}\n", base.node.number()))),
];

/// The machine's user, and those of Debian's `base-passwd` that configurations name.
fn accounts(line: fn(&str, u32, &str) -> String) -> String {
    let all = [
        ("root", 0, "/root"),
        ("daemon", 1, "/usr/sbin"),
        ("www-data", 33, "/var/www"),
        ("guest", USER_ID, DATA),
        ("nobody", 65_534, "/nonexistent"),
    ];
    all.into_iter().map(|(name, id, home)| line(name, id, home)).collect()
}

/// A file, folder or link of the base.
pub(crate) struct BaseFile {
    /// As guests see it, until they rename it.
    pub(super) path: PathBuf,
    pub(super) attributes: Attributes,
    pub(super) size: u64,
    /// Whether it must not be copied up.
    pub(super) is_read_only: bool,
    source: Source,
}

enum Source {
    Host(PathBuf),
    Text(String),
}

pub(crate) struct Base {
    pub(crate) host_names: HostNames,
    pub(crate) project: OnceCell<Project>,
    node: Node,
    observer: Observer,
    revealed: RefCell<BTreeSet<PathBuf>>,
    /// The guests' paths of the files that were opened under another path than the host's.
    aliases: RefCell<BTreeMap<PathBuf, PathBuf>>,
    /// The host's path of each opened file, by the real file that holds its content.
    origins: RefCell<BTreeMap<PathBuf, PathBuf>>,
    boot_folders: OnceCell<BTreeSet<PathBuf>>,
}

impl Base {
    pub(super) fn new(node: &Node, observer: &Observer) -> Self {
        Self {
            host_names: HostNames::default(),
            project: OnceCell::new(),
            node: node.clone(),
            observer: Rc::clone(observer),
            revealed: RefCell::default(),
            aliases: RefCell::default(),
            origins: RefCell::default(),
            boot_folders: OnceCell::new(),
        }
    }

    pub(crate) fn host(&self) -> Host {
        self.project.get().map(|project| project.host.clone()).unwrap_or_default()
    }

    /// Reveals the whole entry of a private folder in which a path lies. A program needs the libraries beside it.
    pub(crate) fn reveal(&self, path: &Path) {
        let is_private = |folder: &Path| PRIVATE_FOLDERS.iter().any(|private| folder == Path::new(private));
        for path in self.host().resolve(path).ok().as_deref().into_iter().chain([path]) {
            let entry = path.ancestors().find(|entry| entry.parent().is_some_and(is_private));
            self.revealed.borrow_mut().extend(entry.map(Path::to_owned));
        }
    }

    /// The path that a guest may see in place of one of the host.
    pub(crate) fn disguise(&self, real: &Path) -> PathBuf {
        let in_project = || self.project.get()?.disguise(real);
        self.aliases.borrow().get(real).cloned().or_else(in_project).unwrap_or_else(|| real.to_owned())
    }

    /// The path that a guest may see in place of a name in its real memory map.
    pub(crate) fn mapped_path(&self, name: &Path) -> PathBuf {
        self.disguise(self.origins.borrow().get(name).map_or(name, PathBuf::as_path))
    }

    fn in_project<'a>(&'a self, path: &'a Path) -> Option<(&'a Project, ProjectPath<'a>)> {
        self.project.get().zip(ProjectPath::parse(path))
    }

    /// The host's path for one of a guest, if that file shows.
    fn on_host(&self, path: &Path) -> Option<PathBuf> {
        let real = match self.in_project(path) {
            Some((project, within)) if within.levels_up == 0 || within.is_ancestor() => {
                return Some(project.locate(&within));
            }
            // A path that leaves the project shows no more of the host than its real path would.
            Some((project, within)) => project.locate(&within),
            None => path.to_owned(),
        };
        let is_hidden = PRIVATE_FOLDERS.iter().chain(&COVERED_FOLDERS).any(|folder| real.starts_with(folder));
        let is_revealed = || self.revealed.borrow().iter().any(|entry| real.starts_with(entry));
        (!is_hidden || is_revealed()).then_some(real)
    }

    pub(super) fn find(&self, path: &Path) -> nix::Result<BaseFile> {
        let made_up = |kind, mode, text: String| {
            let attributes = attributes_of_user(kind, mode, EPOCH_NANOS as i64);
            let size = text.len() as u64;
            Ok(BaseFile {
                path: path.to_owned(),
                attributes,
                size,
                is_read_only: false,
                source: Source::Text(text),
            })
        };
        let own = OWN_FILES.iter().find(|(own, _)| path.as_os_str() == *own).map(|(_, file)| file);
        let mut file = match own {
            Some(OwnFile::Folder(mode)) => made_up(FileKind::Folder, *mode, String::new()),
            Some(OwnFile::Text(text)) => made_up(FileKind::Regular, 0o644, text(self)),
            Some(OwnFile::Link(target)) => {
                made_up(FileKind::Link(Path::new(target).into()), 0o777, String::new())
            }
            Some(OwnFile::Missing) => Err(Errno::ENOENT),
            None => match self.on_host(path) {
                Some(real) => self.of_host(path, real),
                None if path.starts_with("/run") && self.boot_folders().contains(path) => {
                    made_up(FileKind::Folder, 0o755, String::new())
                }
                None => Err(Errno::ENOENT),
            },
        }?;
        if file.attributes.kind == FileKind::Folder {
            file.attributes.underlay = Some(path.into());
        }
        Ok(file)
    }

    /// The machine's user owns each file, as a server owns the folders that its package has made.
    fn of_host(&self, path: &Path, real: PathBuf) -> nix::Result<BaseFile> {
        let in_project = self.in_project(path).map(|(_, within)| within);
        let status = match self.host().status(&real) {
            // The folder of a built-in scenario does not exist.
            Err(_) if in_project.as_ref().is_some_and(ProjectPath::is_ancestor) => {
                self.host().status("/".as_ref())
            }
            found => found,
        };
        let status = status.map_err(host_errno)?;
        let is_folder = status.kind == EntryKind::Folder;
        let kind = match status.target() {
            Some(target) => FileKind::Link(self.disguise(target).into()),
            None if is_folder => FileKind::Folder,
            None => FileKind::Regular,
        };
        // A copy of a project has other times, and the modes of another umask. But Python compares a file's time
        // with its cache, and would compile an installed library at each start.
        let is_copy = in_project.is_some() && !path.to_string_lossy().contains("/lib/python");
        let mode = match (is_copy, status.mode & libc::S_IXUSR) {
            (true, 0) => 0o644,
            (true, _) => 0o755,
            (false, _) => status.mode & 0o1777,
        };
        let has_fixed_time = is_copy || is_folder;
        let time =
            if has_fixed_time { EPOCH_NANOS as i64 } else { status.modified.saturating_mul(SECOND as i64) };
        Ok(BaseFile {
            path: path.to_owned(),
            attributes: attributes_of_user(kind, mode, time),
            size: if is_folder { PAGE_BYTES } else { status.size },
            is_read_only: in_project.is_some(),
            source: Source::Host(real),
        })
    }

    /// The entries of a folder, each with its bits of `S_IFMT`.
    pub(super) fn list(&self, folder: &Path) -> nix::Result<BTreeMap<OsString, u32>> {
        let mut entries = BTreeMap::new();
        if let Some(real) = self.on_host(folder).filter(|real| self.host().status(real).is_ok()) {
            (self.observer)(Observation::HostPath(&real));
            for (name, kind) in self.host().list(&real).map_err(host_errno)? {
                let format = match kind {
                    EntryKind::Folder => libc::S_IFDIR,
                    EntryKind::Link => libc::S_IFLNK,
                    _ => libc::S_IFREG,
                };
                if self.on_host(&folder.join(&name)).is_some() {
                    entries.insert(name, format);
                }
            }
        }
        let own = OWN_FILES.iter().map(|(path, _)| Path::new(path));
        let declared = folder.starts_with("/run").then(|| self.boot_folders()).into_iter().flatten();
        for path in own.chain(declared.map(PathBuf::as_path)).filter(|path| path.parent() == Some(folder)) {
            let name = path.file_name().expect("a path with a parent has a name").to_owned();
            match self.find(path) {
                Ok(file) => entries.insert(name, super::inode::format_of(&file.attributes.kind)),
                Err(_) => entries.remove(&name),
            };
        }
        Ok(entries)
    }

    fn boot_folders(&self) -> &BTreeSet<PathBuf> {
        self.boot_folders.get_or_init(|| {
            let mut folders = BTreeSet::new();
            let host = self.host();
            let rules = Path::new(BOOT_RULES);
            let read = |name| io::read_to_string(host.open(&host.resolve(&rules.join(name))?)?);
            for (name, _) in host.resolve(rules).and_then(|folder| host.list(&folder)).unwrap_or_default() {
                for line in read(name).unwrap_or_default().lines() {
                    let mut fields = line.split_whitespace();
                    let (Some("d" | "D"), Some(path)) = (fields.next(), fields.next()) else { continue };
                    let path = Path::new(path.strip_prefix("/var").unwrap_or(path));
                    folders.extend(path.ancestors().filter(|it| it.starts_with("/run")).map(Path::to_owned));
                }
            }
            folders
        })
    }

    /// Notes that the run depends on a file.
    pub(super) fn note_use(&self, file: &BaseFile) {
        let Source::Host(real) = &file.source else { return };
        (self.observer)(Observation::HostPath(real));
        if let Ok(content) = self.host().content_path(real) {
            self.origins.borrow_mut().insert(content, real.clone());
        }
        if *real != file.path {
            self.aliases.borrow_mut().insert(real.clone(), file.path.clone());
        }
    }

    /// A real file with the content. Callers close it at once, so that the host's limit on descriptors does not show.
    pub(super) fn open(&self, file: &BaseFile) -> nix::Result<File> {
        match &file.source {
            Source::Host(real) => self.host().open(real).map_err(host_errno),
            Source::Text(text) => {
                let real = File::from(memfd_create("text", MFdFlags::MFD_CLOEXEC)?);
                real.write_all_at(text.as_bytes(), 0).map_err(host_errno)?;
                Ok(real)
            }
        }
    }
}
