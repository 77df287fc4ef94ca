//! Calls that take a path.

use std::os::unix::ffi::OsStrExt;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Fd, Flags, Mode, PathAt};
use super::{Call, Exception, Reply};
use crate::abi::{Ptr, Span, TimeStruct as _, Timespec};
use crate::descriptor::Object;
use crate::files::{Content, Metadata, OpenFile, Place, Volume, normalize};
use crate::gap::Feature;

const BLOCK_BYTES: u64 = 4096;

/// `struct stat` of `arch/x86/include/uapi/asm/stat.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Stat {
    device: u64,
    inode: u64,
    links: u64,
    mode: u32,
    user: u32,
    group: u32,
    padding: u32,
    represented_device: u64,
    size: u64,
    block_bytes: u64,
    /// In units of 512 bytes.
    blocks: u64,
    accessed: Timespec,
    modified: Timespec,
    changed: Timespec,
    unused: [u64; 3],
}
const _: () = assert!(size_of::<Stat>() == size_of::<libc::stat>());

/// `struct statfs` of `include/uapi/asm-generic/statfs.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct StatFs {
    magic: u64,
    block_bytes: u64,
    blocks: u64,
    free_blocks: u64,
    available_blocks: u64,
    inodes: u64,
    free_inodes: u64,
    id: [i32; 2],
    name_bytes_max: u64,
    fragment_bytes: u64,
    flags: u64,
    unused: [u64; 4],
}
const _: () = assert!(size_of::<StatFs>() == size_of::<libc::statfs>());

impl Call<'_> {
    /// Reads a string with its final zero. It must be UTF-8.
    fn text(&self, Ptr { address, .. }: Ptr<u8>) -> nix::Result<String> {
        let mut bytes = self.tracee.read_some(address, libc::PATH_MAX as usize);
        let end = bytes.iter().position(|byte| *byte == 0);
        bytes.truncate(end.ok_or(if bytes.len() == libc::PATH_MAX as usize {
            Errno::ENAMETOOLONG
        } else {
            Errno::EFAULT
        })?);
        let text = String::from_utf8(bytes).map_err(|_| Errno::EILSEQ)?;
        self.texts.borrow_mut().push((address, text.clone()));
        Ok(text)
    }

    /// The path of the folder behind a descriptor.
    pub(super) fn directory(&self, descriptor: Fd) -> Result<String, Exception> {
        if descriptor == Fd::CWD {
            return Ok(self.thread.process.state.borrow().directory.clone());
        }
        match &self.description(descriptor)?.object {
            Object::File(OpenFile { path, content: Content::Directory(_), .. }) => Ok(path.clone()),
            _ => Err(Errno::ENOTDIR.into()),
        }
    }

    pub(super) fn absolute(&self, directory: Fd, path: String) -> Result<String, Exception> {
        let path = match path.chars().next() {
            None => return Err(Errno::ENOENT.into()),
            Some('/') => path,
            Some(_) => format!("{}/{path}", self.directory(directory)?),
        };
        if path.len() >= libc::PATH_MAX as usize {
            return Err(Errno::ENAMETOOLONG.into());
        }
        Ok(path)
    }

    pub(super) fn path(&self, path: PathAt) -> Result<String, Exception> {
        self.absolute(path.folder, self.text(path.text)?)
    }

    pub(super) async fn open(&self, path: PathAt, Flags(flags): Flags) -> Reply {
        let path = self.path(path)?;
        if let Some(standard) =
            ["/dev/stdin", "/dev/stdout", "/dev/stderr"].iter().position(|name| *name == path)
        {
            return self.duplicate(Fd(standard as i32), 0, flags & libc::O_CLOEXEC != 0);
        }
        if flags & libc::O_TMPFILE == libc::O_TMPFILE {
            return Err(Exception::Lacks(Feature::UnnamedFile, Errno::EOPNOTSUPP));
        }
        self.install(Object::File(self.kernel.files.open(path, flags, self.thread).await?), flags)
    }

    pub(super) async fn stat(&self, path: PathAt, status: Ptr<Stat>, flags: Flags) -> Reply {
        let text = self.text(path.text)?;
        if text.is_empty() && flags.has(libc::AT_EMPTY_PATH) {
            return self.fstat(path.folder, status).await;
        }
        let path = self.absolute(path.folder, text)?;
        let follows_link = !flags.has(libc::AT_SYMLINK_NOFOLLOW);
        self.put_stat(status, self.kernel.files.metadata(&path, follows_link, self.thread).await?)
    }

    pub(super) async fn fstat(&self, descriptor: Fd, status: Ptr<Stat>) -> Reply {
        let metadata = match &self.description(descriptor)?.object {
            Object::File(file) => self.kernel.files.metadata_of(file, self.thread).await?,
            Object::Writer(pipe) if pipe.is_terminal() => {
                Metadata::made_up(libc::S_IFCHR | 0o620, "terminal")
            }
            Object::Reader(_) | Object::Writer(_) => {
                Metadata::made_up(libc::S_IFIFO | 0o600, &descriptor.0.to_string())
            }
            Object::Socket(_) => Metadata::made_up(libc::S_IFSOCK | 0o777, &descriptor.0.to_string()),
            _ => Metadata::made_up(0o600, ""),
        };
        self.put_stat(status, metadata)
    }

    fn put_stat(&self, status: Ptr<Stat>, metadata: Metadata) -> Reply {
        let Metadata { device, inode, mode, owner, size, allocated, modified } = metadata;
        let modified = Timespec::from_nanos(modified);
        let stat = Stat {
            device,
            inode,
            links: 1,
            mode,
            user: owner as u32,
            group: owner as u32,
            size,
            block_bytes: BLOCK_BYTES,
            blocks: allocated.div_ceil(512),
            accessed: modified,
            modified,
            changed: modified,
            ..Stat::zeroed()
        };
        self.put(status, stat)
    }

    pub(super) fn statfs(&self, path: PathAt, status: Ptr<StatFs>) -> Reply {
        self.put_statfs(status, self.kernel.files.is_on_disk(&self.path(path)?))
    }

    /// Every path claims to lie on an ext4 of 64 GiB. It is half full, unless a fault leaves the node's disk less space.
    pub(super) fn put_statfs(&self, status: Ptr<StatFs>, is_on_disk: bool) -> Reply {
        const BLOCKS: u64 = 1 << 24;
        self.kernel.settle_space();
        let space_left = self.kernel.files.disk().space_left().filter(|_| is_on_disk);
        let free_blocks = (space_left.unwrap_or(u64::MAX) / BLOCK_BYTES).min(BLOCKS / 2);
        let ext4 = StatFs {
            magic: libc::EXT4_SUPER_MAGIC as u64,
            block_bytes: BLOCK_BYTES,
            blocks: BLOCKS,
            free_blocks,
            available_blocks: free_blocks,
            inodes: 1 << 20,
            free_inodes: 1 << 19,
            name_bytes_max: 255,
            fragment_bytes: BLOCK_BYTES,
            ..StatFs::zeroed()
        };
        self.put(status, ext4)
    }

    pub(super) async fn access(&self, path: PathAt, wanted: Mode) -> Reply {
        let path = self.path(path)?;
        let wanted = wanted.0 & 7;
        let metadata = self.kernel.files.metadata(&path, true, self.thread).await?;
        match self.kernel.files.place(&path) {
            Place::Host(_) if wanted & libc::W_OK as u32 != 0 => Err(Errno::EROFS.into()),
            _ if metadata.mode >> 6 & wanted != wanted => Err(Errno::EACCES.into()),
            _ => Ok(0),
        }
    }

    pub(super) async fn read_link(&self, path: PathAt, buffer: Span) -> Reply {
        let target = self.kernel.files.read_link(&self.path(path)?, self.thread).await?;
        let target = target.as_os_str().as_bytes();
        self.scatter(&[buffer], &target[..target.len().min(buffer.len as usize)])
    }

    pub(super) async fn make_directory(&self, path: PathAt) -> Reply {
        let path = self.path(path)?;
        let files = &self.kernel.files;
        // `mkdir -p` passes through folders of the host, and expects this error there.
        if files.metadata(&path, false, self.thread).await.is_ok() {
            return Err(Errno::EEXIST.into());
        }
        let (volume, within) = files.writable(&path)?;
        Ok(volume.make_directory(&within).await.map(|()| 0)?)
    }

    pub(super) async fn remove(&self, path: PathAt, flags: Flags) -> Reply {
        let path = self.path(path)?;
        let (volume, within) = self.kernel.files.writable(&path)?;
        Ok(volume.remove(&within, flags.has(libc::AT_REMOVEDIR)).await.map(|()| 0)?)
    }

    /// The one volume of two paths, and both within it.
    fn on_one_volume<'a>(&'a self, paths: &'a [String; 2]) -> nix::Result<(&'a Volume, [String; 2])> {
        let (volume, from) = self.kernel.files.writable(&paths[0])?;
        let (other, to) = self.kernel.files.writable(&paths[1])?;
        if std::ptr::eq(volume, other) { Ok((volume, [from, to])) } else { Err(Errno::EXDEV) }
    }

    pub(super) async fn rename(&self, from: PathAt, to: PathAt, flags: Flags) -> Reply {
        if flags.has(!libc::RENAME_NOREPLACE as i32) {
            return Err(Exception::Unsupported(Some("exchange of names")));
        }
        let paths = [self.path(from)?, self.path(to)?];
        let (volume, [from, to]) = self.on_one_volume(&paths)?;
        Ok(volume.rename(&from, &to, flags == Flags::NONE).await.map(|()| 0)?)
    }

    pub(super) async fn link(&self, from: PathAt, to: PathAt) -> Reply {
        let paths = [self.path(from)?, self.path(to)?];
        let (volume, [from, to]) = self.on_one_volume(&paths)?;
        Ok(volume.link(&from, &to).await.map(|()| 0)?)
    }

    pub(super) async fn truncate(&self, path: PathAt, len: u64) -> Reply {
        let file = self.kernel.files.open(self.path(path)?, libc::O_WRONLY, self.thread).await?;
        let Content::Volume(file) = file.content else { return Err(Errno::EINVAL.into()) };
        Ok(file.resize(len).await.map(|()| 0)?)
    }

    /// Fails unless the file exists and lies on a volume.
    pub(super) async fn check_writable(&self, path: PathAt) -> Reply {
        // `futimens` passes a descriptor without a path.
        if path.text.is_null() {
            return self.description(path.folder).map(|_| 0);
        }
        let path = self.path(path)?;
        self.kernel.files.metadata(&path, true, self.thread).await?;
        Ok(self.kernel.files.writable(&path).map(|_| 0)?)
    }

    pub(super) fn current_directory(&self, buffer: Span) -> Reply {
        let path = self.directory(Fd::CWD)? + "\0";
        if path.len() as u64 > buffer.len {
            Err(Errno::ERANGE.into())
        } else {
            self.scatter(&[buffer], path.as_bytes())
        }
    }

    pub(super) async fn change_directory(&self, path: String) -> Reply {
        if !self.kernel.files.metadata(&path, true, self.thread).await?.is_directory() {
            return Err(Errno::ENOTDIR.into());
        }
        self.thread.process.state.borrow_mut().directory = normalize(&path);
        Ok(0)
    }
}
