//! Calls that open, create, rename and remove names.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::Path;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;
use sim::FileKind;

use super::arguments::{Fd, Flags, Mode, PathAt};
use super::{Call, Exception, Reply};
use crate::abi::{Ptr, Span};
use crate::arch::layouts::O_LARGEFILE;
use crate::credentials::Capability;
use crate::descriptor::Object;
use crate::files::{Entry, Location, Storage};
use crate::procfs::KernelFile;

impl Call<'_> {
    /// Reads a string with its final zero.
    pub(super) fn text(&self, Ptr { address, .. }: Ptr<u8>) -> nix::Result<OsString> {
        // Most texts are short, and the kernel takes longer for each further page.
        const USUAL_BYTES_MAX: usize = 256;
        let mut bytes = self.tracee.read_some(address, USUAL_BYTES_MAX);
        if !bytes.contains(&0) {
            bytes = self.tracee.read_some(address, libc::PATH_MAX as usize);
        }
        let is_cut = bytes.len() == libc::PATH_MAX as usize;
        let end = bytes.iter().position(|byte| *byte == 0);
        bytes.truncate(end.ok_or(if is_cut { Errno::ENAMETOOLONG } else { Errno::EFAULT })?);
        let text = OsString::from_vec(bytes);
        self.texts.borrow_mut().push((address, text.clone()));
        Ok(text)
    }

    /// The entry behind a descriptor, or the working folder.
    pub(super) fn entry_of(&self, descriptor: Fd) -> Result<Rc<Entry>, Exception> {
        if descriptor == Fd::CWD {
            return Ok(self.caller().working_folder());
        }
        Ok(Entry::of_description(&self.any_description(descriptor)?))
    }

    /// Where a path begins, and its text. An absolute path ignores its descriptor.
    fn start_of(&self, path: PathAt) -> Result<(Rc<Entry>, OsString), Exception> {
        let text = self.text(path.text)?;
        let is_absolute = text.as_bytes().starts_with(b"/");
        Ok((self.entry_of(if is_absolute { Fd::CWD } else { path.folder })?, text))
    }

    pub(super) fn locate(&self, path: PathAt) -> Result<Location, Exception> {
        let (start, text) = self.start_of(path)?;
        Ok(self.caller().locate(&start, &text)?)
    }

    /// `flags` may have `AT_SYMLINK_NOFOLLOW` and `AT_EMPTY_PATH`.
    pub(super) fn resolve(&self, path: PathAt, flags: Flags) -> Result<Rc<Entry>, Exception> {
        let (start, text) = self.start_of(path)?;
        if text.is_empty() && flags.has(libc::AT_EMPTY_PATH) {
            return Ok(start);
        }
        Ok(self.caller().resolve(&start, &text, !flags.has(libc::AT_SYMLINK_NOFOLLOW))?)
    }

    /// Like [`Call::resolve`], for a call that has no other flags.
    pub(super) fn resolve_strictly(&self, path: PathAt, flags: Flags) -> Result<Rc<Entry>, Exception> {
        self.resolve(path, flags.allow_only(libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH)?)
    }

    pub(super) async fn open(&self, path: PathAt, flags: Flags, mode: Mode) -> Reply {
        const WITH_PATH: i32 = libc::O_PATH | libc::O_DIRECTORY | libc::O_NOFOLLOW | libc::O_CLOEXEC;
        let is_path = flags.has(libc::O_PATH);
        let flags = if is_path { flags.0 & WITH_PATH } else { flags.0 | O_LARGEFILE };
        let (start, text) = self.start_of(path)?;
        self.free_descriptor(0)?;
        let opening = self.caller().entry_to_open(&start, &text, flags, mode.0)?;
        let object = match opening.entry.inode.storage() {
            _ if is_path => Object::File(self.caller().open(opening, flags).await?),
            Storage::Kernel(KernelFile::Object(description)) => match &description.object {
                Object::Pipe { end, .. } => {
                    Object::Pipe { end: end.pipe.open(flags & libc::O_ACCMODE), entry: None }
                }
                _ => return Err(Errno::ENXIO.into()),
            },
            _ if opening.entry.inode.format == libc::S_IFIFO => self.open_fifo(opening.entry, flags).await?,
            _ => Object::File(self.caller().open(opening, flags).await?),
        };
        self.install(object, flags)
    }

    /// An end waits until the other has been opened (fifo(7)).
    async fn open_fifo(&self, entry: Rc<Entry>, flags: i32) -> Result<Object, Exception> {
        let access = flags & libc::O_ACCMODE;
        let blocks = flags & libc::O_NONBLOCK == 0;
        let pipe = entry.inode.fifo.pipe(entry.inode.number, &self.kernel.changes);
        let (earlier, has_partner) = pipe.partners(access);
        if access == libc::O_WRONLY && !blocks && !has_partner {
            return Err(Errno::ENXIO.into());
        }
        let end = pipe.open(access);
        if access != libc::O_RDWR && blocks && !has_partner {
            self.wait(None, || (pipe.partners(access).0 > earlier).then_some(())).await?;
        }
        Ok(Object::Pipe { end, entry: Some(entry) })
    }

    pub(super) fn create(&self, path: PathAt, kind: FileKind, mode: Mode) -> Reply {
        self.caller().create(&self.locate(path)?, kind, mode.0)?;
        Ok(0)
    }

    pub(super) fn make_node(&self, path: PathAt, mode: Mode) -> Reply {
        let kind = match mode.0 & libc::S_IFMT {
            0 | libc::S_IFREG => FileKind::Regular,
            libc::S_IFIFO => FileKind::Fifo,
            libc::S_IFSOCK => FileKind::Socket,
            libc::S_IFCHR | libc::S_IFBLK | libc::S_IFDIR => return Err(Errno::EPERM.into()),
            _ => return Err(Errno::EINVAL.into()),
        };
        self.create(path, kind, mode)
    }

    pub(super) fn make_link(&self, target: Ptr<u8>, path: PathAt) -> Reply {
        let target = self.text(target)?;
        if target.is_empty() {
            return Err(Errno::ENOENT.into());
        }
        self.create(path, FileKind::Link(Path::new(&target).into()), Mode(0))
    }

    pub(super) fn read_link(&self, path: PathAt, buffer: Span) -> Reply {
        let room = usize::try_from(buffer.len as i32).ok().filter(|room| *room > 0).ok_or(Errno::EINVAL)?;
        let entry = self.resolve(path, Flags(libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH))?;
        let is_path_empty = self.text(path.text)?.is_empty();
        let target =
            entry.link_target().map_err(|errno| if is_path_empty { Errno::ENOENT } else { errno })?;
        let target = target.as_os_str().as_bytes();
        self.scatter(&[buffer], &target[..target.len().min(room)])
    }

    pub(super) fn remove(&self, path: PathAt, flags: Flags) -> Reply {
        let expects_folder = flags.allow_only(libc::AT_REMOVEDIR)?.has(libc::AT_REMOVEDIR);
        self.caller().remove(&self.locate(path)?, expects_folder)?;
        Ok(0)
    }

    pub(super) fn rename(&self, from: PathAt, to: PathAt, flags: Flags) -> Reply {
        let flags = flags.0 as u32;
        if !matches!(flags, 0 | libc::RENAME_NOREPLACE | libc::RENAME_EXCHANGE) {
            return Err(Errno::EINVAL.into());
        }
        self.caller().rename(&self.locate(from)?, &self.locate(to)?, flags)?;
        Ok(0)
    }

    pub(super) fn link(&self, from: PathAt, to: PathAt, flags: Flags) -> Reply {
        let follows =
            flags.allow_only(libc::AT_SYMLINK_FOLLOW | libc::AT_EMPTY_PATH)?.has(libc::AT_SYMLINK_FOLLOW);
        let entry =
            self.resolve(from, Flags(flags.0 | if follows { 0 } else { libc::AT_SYMLINK_NOFOLLOW }))?;
        self.caller().link(&entry, &self.locate(to)?)?;
        Ok(0)
    }

    pub(super) fn current_directory(&self, buffer: Span) -> Reply {
        let folder = self.caller().working_folder();
        let whole = folder.path();
        let shown = match whole.strip_prefix(self.caller().root().path()) {
            Ok(within) => Path::new("/").join(within).components().collect(),
            // getcwd(3) describes this mark for a folder outside the root.
            Err(_) => Path::new("(unreachable)").join(whole.strip_prefix("/").unwrap_or(&whole)),
        };
        let path = [shown.as_os_str().as_bytes(), &[0]].concat();
        match path.len() as u64 {
            _ if folder.is_removed() => Err(Errno::ENOENT.into()),
            len if len > buffer.len => Err(Errno::ERANGE.into()),
            _ => self.scatter(&[buffer], &path),
        }
    }

    pub(super) fn change_directory(&self, folder: Rc<Entry>) -> Reply {
        self.caller().require_search(&folder)?;
        self.thread.process.state.borrow_mut().directory = folder;
        Ok(0)
    }

    /// The links of `/proc` still show the machine's paths.
    pub(super) fn change_root(&self, folder: Rc<Entry>) -> Reply {
        self.caller().require_search(&folder)?;
        self.caller().credentials().require(Capability::SysChroot)?;
        self.thread.process.state.borrow_mut().root = Some(folder);
        Ok(0)
    }

    pub(super) fn add_watch(&self, descriptor: Fd, path: PathAt, Flags(mask): Flags) -> Reply {
        let mask = mask as u32;
        let description = self.description(descriptor)?;
        let (Object::Inotify(inotify), 1..) = (&description.object, mask) else {
            return Err(Errno::EINVAL.into());
        };
        let entry = self.resolve(
            path,
            Flags(if mask & libc::IN_DONT_FOLLOW == 0 { 0 } else { libc::AT_SYMLINK_NOFOLLOW }),
        )?;
        if mask & libc::IN_ONLYDIR != 0 && !entry.inode.is_folder() {
            return Err(Errno::ENOTDIR.into());
        }
        entry.inode.require(&self.caller().credentials(), libc::R_OK)?;
        Ok(inotify.watch(&entry.inode, mask)? as u64)
    }

    pub(super) fn remove_watch(&self, descriptor: Fd, watch: i32) -> Reply {
        let Object::Inotify(inotify) = &self.description(descriptor)?.object else {
            return Err(Errno::EINVAL.into());
        };
        inotify.unwatch(watch)?;
        Ok(0)
    }
}
