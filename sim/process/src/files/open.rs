//! Opens files, and reads and writes them wherever they are stored.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::OsStr;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::rc::Rc;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc;
use sim::{FileKind, SyncScope};

use super::{Caller, Entry, FolderLine, LockOwner, SDK_FILE, Storage, StoredFile, WHOLE_FILE, host_errno};
use crate::changes::Changes;
use crate::kernel::Kernel;
use crate::procfs::{Device, KernelFile};
use crate::random::RandomStreams;

/// A file, folder or device that a guest has opened.
pub(crate) struct OpenFile {
    pub(crate) entry: Rc<Entry>,
    pub(crate) position: Cell<u64>,
    pub(crate) content: Content,
    /// With its node, it identifies this opening as the owner of locks.
    pub(crate) number: u64,
    pub(crate) node: u16,
    pub(crate) is_sdk_file: bool,
    may_write: bool,
    changes: Changes,
}

pub(crate) enum Content {
    /// The handle appears once the file lies on a volume. Another opening may copy it up at any time.
    Regular(OnceCell<StoredFile>),
    /// The text of a file of the kernel, as it was at the latest read from its start.
    Text(RefCell<Option<Vec<u8>>>),
    /// The entries as they were at the latest read from its start.
    Folder(RefCell<Vec<FolderLine>>),
    Device(Device),
    /// `O_PATH`.
    PathOnly,
}

/// Where a write begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum WritePosition {
    /// At the file's position, which then follows the written bytes.
    Current,
    At(u64),
}

impl Caller<'_> {
    /// Finds or creates the entry that `open` means, and checks the rights. See `do_open` in `fs/namei.c`.
    pub(crate) fn entry_to_open(
        self,
        start: &Rc<Entry>,
        path: &OsStr,
        flags: i32,
        mode: u32,
    ) -> nix::Result<Opening> {
        let has = |flag| flags & flag == flag;
        let changes_it = flags & (libc::O_ACCMODE | libc::O_TRUNC) != 0;
        let opening = if has(libc::O_TMPFILE) {
            if has(libc::O_CREAT) || flags & libc::O_ACCMODE == libc::O_RDONLY {
                return Err(Errno::EINVAL);
            }
            let entry = self.create_unnamed(&self.resolve(start, path, true)?, mode)?;
            entry.inode.may_gain_name.set(!has(libc::O_EXCL));
            Opening { entry, is_new: true }
        } else if has(libc::O_CREAT | libc::O_DIRECTORY) {
            return Err(Errno::EINVAL);
        } else if has(libc::O_CREAT) {
            self.find_or_create(start, path, flags, mode)?
        } else {
            Opening { entry: self.resolve(start, path, !has(libc::O_NOFOLLOW))?, is_new: false }
        };
        let inode = &opening.entry.inode;
        match inode.format {
            _ if opening.is_new => {}
            _ if has(libc::O_DIRECTORY) && !inode.is_folder() => return Err(Errno::ENOTDIR),
            _ if has(libc::O_PATH) => {}
            libc::S_IFLNK => return Err(Errno::ELOOP),
            libc::S_IFDIR if changes_it || has(libc::O_CREAT) => return Err(Errno::EISDIR),
            _ => {
                let reading = if flags & libc::O_ACCMODE == libc::O_WRONLY { 0 } else { libc::R_OK };
                opening
                    .entry
                    .require(&self.credentials(), reading | if changes_it { libc::W_OK } else { 0 })?;
            }
        }
        Ok(opening)
    }

    fn find_or_create(self, start: &Rc<Entry>, path: &OsStr, flags: i32, mode: u32) -> nix::Result<Opening> {
        let mut walk = self.walk();
        let mut at = walk.locate(start, path)?;
        loop {
            if at.ends_with_slash && !at.is_dot() {
                return Err(Errno::EISDIR);
            }
            let Some(entry) = self.lookup_last(&at)? else {
                return Ok(Opening { entry: self.create(&at, FileKind::Regular, mode)?, is_new: true });
            };
            match entry.inode.attributes().kind {
                _ if flags & libc::O_EXCL != 0 => return Err(Errno::EEXIST),
                _ if flags & libc::O_NOFOLLOW != 0 => return Ok(Opening { entry, is_new: false }),
                // The end of a link is created if it is missing.
                FileKind::Link(target) => {
                    walk.count_link()?;
                    at = walk.locate(&at.folder, target.as_os_str())?;
                }
                _ => return Ok(Opening { entry: walk.follow(entry)?, is_new: false }),
            }
        }
    }

    /// Opens an entry that is no pipe.
    pub(crate) async fn open(&self, opening: Opening, flags: i32) -> nix::Result<OpenFile> {
        let truncates = flags & libc::O_TRUNC != 0 && !opening.is_new;
        let file = self.open_at_once(opening, flags)?;
        if truncates && file.is_regular() {
            file.resize(self.kernel, 0).await?;
        }
        Ok(file)
    }

    /// Like [`Caller::open`], but leaves the truncation of `O_TRUNC` to the caller.
    pub(crate) fn open_at_once(&self, Opening { entry, .. }: Opening, flags: i32) -> nix::Result<OpenFile> {
        let truncates = flags & libc::O_TRUNC != 0;
        let may_write = flags & libc::O_ACCMODE != libc::O_RDONLY;
        let content = match (entry.inode.format, entry.inode.storage()) {
            _ if flags & libc::O_PATH != 0 => Content::PathOnly,
            (libc::S_IFDIR, _) => Content::Folder(RefCell::default()),
            (_, Storage::Kernel(KernelFile::Device(Device::Terminal))) => return Err(Errno::ENXIO),
            (_, Storage::Kernel(KernelFile::Device(device))) => Content::Device(device),
            (libc::S_IFREG, Storage::Kernel(_)) => Content::Text(RefCell::default()),
            (libc::S_IFREG, Storage::Base(file)) => {
                if may_write || truncates {
                    entry.copy_up_with(self.base(), !truncates)?;
                } else {
                    // The host may refuse what the mode allows.
                    self.base().open(&file)?;
                    self.base().note_use(&file);
                }
                Content::Regular(OnceCell::new())
            }
            (libc::S_IFREG, _) => Content::Regular(OnceCell::new()),
            _ => return Err(Errno::ENXIO),
        };
        let file = OpenFile::new(self.kernel, entry, content, may_write);
        if !matches!(file.content, Content::PathOnly) {
            file.entry.notify(libc::IN_OPEN);
        }
        // The handle must exist before any later sync fails, or it would not learn of that.
        file.stored();
        Ok(file)
    }
}

/// An entry that a caller may open.
pub(crate) struct Opening {
    pub(crate) entry: Rc<Entry>,
    pub(crate) is_new: bool,
}

impl OpenFile {
    pub(crate) fn new(kernel: &Kernel, entry: Rc<Entry>, content: Content, may_write: bool) -> Self {
        Self {
            is_sdk_file: may_write && entry.path() == Path::new(SDK_FILE),
            entry,
            position: Cell::new(0),
            content,
            number: kernel.next_inode(),
            node: kernel.node.number(),
            may_write,
            changes: kernel.changes.clone(),
        }
    }

    pub(crate) fn is_regular(&self) -> bool {
        matches!(self.content, Content::Regular(_))
    }

    pub(crate) fn size(&self) -> u64 {
        self.entry.inode.size()
    }

    /// Its handle, if it is a file on a volume.
    pub(crate) fn stored(&self) -> Option<&StoredFile> {
        let Content::Regular(handle) = &self.content else { return None };
        handle.get().or_else(|| {
            let Storage::Stored(file) = self.entry.inode.storage() else { return None };
            Some(
                handle.get_or_init(|| {
                    StoredFile::new(&self.entry.inode, file.reopen(&self.entry.stored_path()))
                }),
            )
        })
    }

    /// The real file behind one that lies on no volume.
    pub(crate) fn real(&self, kernel: &Kernel) -> nix::Result<Rc<File>> {
        match self.entry.inode.storage() {
            Storage::Base(file) if self.is_regular() => kernel.files.base.open(&file).map(Rc::new),
            Storage::Anonymous(file) => Ok(file),
            _ => Err(Errno::ENODEV),
        }
    }

    /// The first bytes of a regular file, without time or faults.
    pub(crate) fn head(&self, kernel: &Kernel, len: usize) -> nix::Result<Vec<u8>> {
        self.stored().map_or_else(|| self.read_real(kernel, 0, len), |file| Ok(file.peek(len)))
    }

    fn read_real(&self, kernel: &Kernel, offset: u64, len: usize) -> nix::Result<Vec<u8>> {
        let mut bytes = vec![0; len.min(self.size().saturating_sub(offset) as usize)];
        if !bytes.is_empty() {
            let read = self.real(kernel)?.read_at(&mut bytes, offset).map_err(host_errno)?;
            bytes.truncate(read);
        }
        Ok(bytes)
    }

    pub(crate) async fn read(
        &self,
        kernel: &Kernel,
        random: &RandomStreams,
        offset: u64,
        len: usize,
    ) -> nix::Result<Vec<u8>> {
        if (offset as i64) < 0 {
            return Err(Errno::EINVAL);
        }
        let bytes = match &self.content {
            Content::Regular(_) => match self.stored() {
                Some(file) => file.read(offset, len).await?,
                None => self.read_real(kernel, offset, len)?,
            },
            Content::Text(text) => {
                let mut text = text.borrow_mut();
                if let Storage::Kernel(file) = self.entry.inode.storage()
                    && (offset == 0 || text.is_none())
                {
                    *text = Some(file.text(kernel)?);
                }
                text.iter().flatten().skip(offset as usize).take(len).copied().collect()
            }
            Content::Device(device) => device.read(random, len),
            Content::Folder(_) => return Err(Errno::EISDIR),
            Content::PathOnly => return Err(Errno::EBADF),
        };
        if !bytes.is_empty() {
            self.entry.notify(libc::IN_ACCESS);
        }
        Ok(bytes)
    }

    /// Writes no byte beyond `size_max`. With `appends`, it writes at the end. Returns the written range.
    pub(crate) async fn write(
        &self,
        kernel: &Kernel,
        position: WritePosition,
        appends: bool,
        mut bytes: Vec<u8>,
        size_max: u64,
    ) -> nix::Result<Range<u64>> {
        match self.entry.inode.storage() {
            Storage::Kernel(file) => return file.write(&bytes).map(|()| 0..bytes.len() as u64),
            _ if bytes.is_empty() => return Ok(0..0),
            _ => {}
        }
        let _guard = self.entry.inode.writing.lock().await;
        let offset = match position {
            // On Linux, `O_APPEND` wins over the offset of `pwrite`.
            _ if appends => self.size(),
            WritePosition::Current => self.position.get(),
            WritePosition::At(offset) => offset,
        };
        if offset >= size_max {
            return Err(Errno::EFBIG);
        }
        bytes.truncate((size_max - offset) as usize);
        let written = match self.stored() {
            Some(file) => file.write(offset, bytes).await?,
            None => offset..offset + self.real(kernel)?.write_at(&bytes, offset).map_err(host_errno)? as u64,
        };
        if position == WritePosition::Current {
            self.position.set(written.end);
        }
        self.note_new_content(kernel);
        Ok(written)
    }

    fn note_new_content(&self, kernel: &Kernel) {
        self.entry.inode.stamp(kernel.wall(), true);
        self.entry.notify(libc::IN_MODIFY);
    }

    pub(crate) async fn resize(&self, kernel: &Kernel, len: u64) -> nix::Result<()> {
        let _guard = self.entry.inode.writing.lock().await;
        match self.stored() {
            Some(file) => file.resize(len).await?,
            None => self.real(kernel)?.set_len(len).map_err(host_errno)?,
        }
        self.note_new_content(kernel);
        Ok(())
    }

    /// fallocate(2), with a mode that may keep the size, punch a hole or zero the range.
    pub(crate) async fn allocate(&self, kernel: &Kernel, mode: i32, bytes: Range<u64>) -> nix::Result<()> {
        let _guard = self.entry.inode.writing.lock().await;
        let Some(file) = self.stored() else {
            let mode = FallocateFlags::from_bits_retain(mode);
            return fallocate(
                &*self.real(kernel)?,
                mode,
                bytes.start as i64,
                (bytes.end - bytes.start) as i64,
            );
        };
        if mode & (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_ZERO_RANGE) != 0 {
            file.punch_hole(bytes.clone()).await?;
        }
        if mode & libc::FALLOC_FL_PUNCH_HOLE == 0 {
            file.reserve(bytes, mode & libc::FALLOC_FL_KEEP_SIZE != 0).await?;
        }
        self.note_new_content(kernel);
        Ok(())
    }

    /// `SEEK_DATA` or `SEEK_HOLE`.
    pub(crate) fn seek_extent(&self, offset: u64, wants_data: bool) -> nix::Result<u64> {
        let found = match self.stored() {
            _ if offset >= self.size() => None,
            Some(file) => file.seek(offset, wants_data),
            // A file system may treat a whole file as data.
            None => Some(if wants_data { offset } else { self.size() }),
        };
        found.ok_or(Errno::ENXIO)
    }

    pub(crate) async fn sync(&self, kernel: &Kernel, scope: SyncScope) -> nix::Result<()> {
        match (self.stored(), &self.entry.inode.volume, self.entry.inode.storage()) {
            (Some(file), ..) => kernel.sync_range(file, WHOLE_FILE, scope).await,
            (None, Some(volume), Storage::Stored(_)) => volume.sync_folder(&self.entry.stored_path()).await,
            (None, _, Storage::Kernel(_)) => Err(Errno::EINVAL),
            _ => Ok(()),
        }
    }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        for owner in
            [LockOwner::Description(self.node, self.number), LockOwner::Flock(self.node, self.number)]
        {
            if self.entry.inode.locks.borrow_mut().unlock(owner, WHOLE_FILE) {
                self.changes.announce();
            }
        }
        if !matches!(self.content, Content::PathOnly) {
            self.entry.notify(if self.may_write { libc::IN_CLOSE_WRITE } else { libc::IN_CLOSE_NOWRITE });
        }
    }
}
