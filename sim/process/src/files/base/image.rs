//! The base of a container: its image, with the origins of its volumes at their paths.
//!
//! Seedbed supplies `/proc`, `/sys`, `/dev`, `/run/antithesis`, and `hosts`, `hostname`, `resolv.conf` and `mtab` in
//! `/etc`. It puts its own `libvoidstar.so` in `/usr/lib`, and in place of each file of that name. That library accepts
//! the records of Antithesis's SDKs and supplies random numbers, but ignores coverage. Only containers have it.
//!
//! As on overlayfs, a write to an image's file is not visible through its other hard links.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use bundle::{EntryKind, Status};
use nix::errno::Errno;
use nix::libc;
use sim::{Attributes, FileKind};

use super::{Base, BaseFile, Listing, MACHINE_FILES, OwnFile, Source, format_of_entry};
use crate::abi::SECOND;
use crate::container::{Container, Origin};
use crate::files::{SDK_FILE, attributes_of_user, host_errno};
use crate::observer::Observation;
use crate::trace::voidstar_library;

/// Antithesis's SDKs load their library by this path (`internal/voidstar_handler.go` of the Go SDK).
const VOIDSTAR_PATH: &str = "/usr/lib/libvoidstar.so";
const VOIDSTAR: OwnFile = OwnFile::Library(voidstar_library);

/// The content of a path, and of all below it that has no graft of its own.
enum Graft {
    Origin(Origin),
    Own(OwnFile),
}

pub(crate) struct ImageBase {
    /// By paths without links. The image itself is that of `/`.
    grafts: BTreeMap<PathBuf, Graft>,
    working_folder: PathBuf,
}

impl ImageBase {
    pub(crate) fn new(Container { image, working_folder, .. }: &Container) -> Self {
        let mut this = Self { grafts: BTreeMap::new(), working_folder: image.resolve_partly(working_folder) };
        this.add_origin("/".as_ref(), Origin::new(image, "/".as_ref()));
        for (path, own) in MACHINE_FILES.iter().chain(&[(VOIDSTAR_PATH, VOIDSTAR)]) {
            let (folder, name) = path.rsplit_once('/').expect("the path of an own file is absolute");
            this.grafts.insert(image.resolve_partly(folder.as_ref()).join(name), Graft::Own(*own));
        }
        // Processes of several users append to it.
        this.grafts.insert(image.resolve_partly(SDK_FILE.as_ref()), Graft::Own(OwnFile::Empty(0o666)));
        this
    }

    pub(crate) fn add_origin(&mut self, path: &Path, origin: Origin) {
        self.grafts.insert(path.to_owned(), Graft::Origin(origin));
    }

    /// It has the mode of a new tmpfs(5).
    pub(crate) fn add_empty_folder(&mut self, path: &Path) {
        self.grafts.insert(path.to_owned(), Graft::Own(OwnFile::Folder(0o1777)));
    }

    /// The nearest graft above a path, and the rest of the path.
    fn graft_of<'a>(&self, path: &'a Path) -> (&Graft, &'a Path) {
        let of_top = |top| Some((self.grafts.get(top)?, path.strip_prefix(top).ok()?));
        path.ancestors().find_map(of_top).expect("the root has a graft")
    }

    /// These exist even if the image lacks them, because a container's runtime makes them.
    fn required_paths(&self) -> impl Iterator<Item = &Path> {
        self.grafts.keys().chain([&self.working_folder]).flat_map(|path| path.ancestors())
    }

    pub(super) fn find(&self, base: &Base, path: &Path) -> nix::Result<BaseFile> {
        let (graft, rest) = self.graft_of(path);
        let found = match graft {
            Graft::Origin(origin) => origin.find(base, rest, path),
            Graft::Own(own) if rest.as_os_str().is_empty() => return base.make_up(path, *own),
            Graft::Own(_) => Err(Errno::ENOENT),
        };
        match found {
            // An image's own copy of the library would drop all assertions.
            Ok(_) if path.file_name() == Path::new(VOIDSTAR_PATH).file_name() => base.make_up(path, VOIDSTAR),
            Err(Errno::ENOENT) if self.required_paths().any(|required| required == path) => {
                base.make_up(path, OwnFile::Folder(0o755))
            }
            found => found,
        }
    }

    pub(super) fn list(&self, base: &Base, folder: &Path) -> nix::Result<Listing> {
        let mut entries = Listing::new();
        if let (Graft::Origin(origin), rest) = self.graft_of(folder)
            && let Ok(file) = origin.find(base, rest, folder)
        {
            if let Source::Host(real) = &file.source {
                (base.observer)(Observation::HostPath(real));
            }
            let listed = origin.host.list(&origin.below(rest)).map_err(host_errno)?;
            entries.extend(listed.into_iter().map(|(name, kind)| (name, format_of_entry(kind))));
        }
        base.correct_listing(&mut entries, folder, self.required_paths());
        Ok(entries)
    }
}

impl Origin {
    fn below(&self, rest: &Path) -> PathBuf {
        self.path.components().chain(rest.components()).collect()
    }

    /// The file at a relative path, which guests see as `shown`.
    fn find(&self, base: &Base, rest: &Path, shown: &Path) -> nix::Result<BaseFile> {
        let real = self.below(rest);
        let status = self.host.status(&real).map_err(host_errno)?;
        let source = if status.owner.is_some() {
            let (links, first_name) = status.hard_links().unwrap_or((1, &real));
            Source::Image { image: self.host.clone(), first_name: first_name.to_owned(), links }
        } else {
            Source::Host(real)
        };
        Ok(BaseFile {
            path: shown.to_owned(),
            attributes: attributes_of(&status, base.fixed_time()),
            size: status.size,
            is_read_only: false,
            source,
        })
    }
}

fn attributes_of(status: &Status, fixed_time: i64) -> Attributes {
    let kind = match (status.target(), status.kind) {
        (Some(target), _) => FileKind::Link(target.into()),
        (None, EntryKind::Folder) => FileKind::Folder,
        (None, EntryKind::Fifo) => FileKind::Fifo,
        (None, _) => FileKind::Regular,
    };
    let Some((user, group)) = status.owner else {
        // Another copy of a project has other owners and times. The usual umasks, 022 and 002, differ in one bit.
        let mask = if status.mode & libc::S_IWOTH == 0 { 0o1755 } else { 0o1777 };
        return attributes_of_user(kind, status.mode & mask, fixed_time);
    };
    let mut attributes = Attributes::new(kind, status.mode, status.modified.saturating_mul(SECOND as i64));
    attributes.user = user;
    attributes.group = group;
    attributes
}
