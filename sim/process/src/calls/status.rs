//! Calls that describe a file, or its file system.

use std::rc::Rc;

use bytemuck::{Pod, Zeroable};
use nix::errno::Errno;
use nix::libc;

use super::arguments::{Flags, Mode, PathAt};
use super::io::DIRECT_ALIGNMENT;
use super::{Call, Reply};
use crate::abi::{PAGE_BYTES, Ptr, SECOND, Timespec};
use crate::arch::layouts::Stat;
use crate::clock::start_nanos;
use crate::files::{Entry, Metadata, device};
use crate::procfs::CGROUP_FOLDER;

const LOOKUP_FLAGS: i32 = libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH | libc::AT_NO_AUTOMOUNT;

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

/// `struct statx` of `include/uapi/linux/stat.h`. Its times have the layout of a `Timespec`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct ExtendedStat {
    mask: u32,
    block_bytes: u32,
    attributes: u64,
    links: u32,
    user: u32,
    group: u32,
    mode: u32,
    inode: u64,
    size: u64,
    blocks: u64,
    known_attributes: u64,
    accessed: Timespec,
    born: Timespec,
    changed: Timespec,
    modified: Timespec,
    /// The major number, and the minor one.
    represented_device: [u32; 2],
    device: [u32; 2],
    mount: u64,
    /// For the memory of `O_DIRECT`, and for its offsets.
    alignments: [u32; 2],
    unused: [u64; 12],
}
const _: () = assert!(size_of::<ExtendedStat>() == 256);

/// A file's time may lie before 1970.
fn timespec(nanos: i64) -> Timespec {
    Timespec {
        seconds: nanos.div_euclid(SECOND as i64) as u64,
        nanos: nanos.rem_euclid(SECOND as i64) as u64,
    }
}

impl From<Metadata> for Stat {
    fn from(metadata: Metadata) -> Self {
        let attributes = &metadata.attributes;
        Self {
            device: metadata.device,
            inode: metadata.inode,
            links: metadata.links as _,
            mode: metadata.mode(),
            user: attributes.user,
            group: attributes.group,
            represented_device: metadata.represented_device,
            size: metadata.size,
            block_bytes: PAGE_BYTES as _,
            blocks: metadata.allocated / 512,
            accessed: timespec(attributes.accessed),
            modified: timespec(attributes.modified),
            changed: timespec(attributes.changed),
            ..Self::zeroed()
        }
    }
}

impl Call<'_> {
    /// Pipes, sockets and the kernel's files keep no owner and no times. They belong to the caller, and date from the start.
    pub(super) fn status_of(&self, mut metadata: Metadata) -> Stat {
        if matches!(metadata.device, device::KERNEL | device::ANONYMOUS) {
            let credentials = self.caller().credentials();
            metadata.attributes.user = credentials.user.effective;
            metadata.attributes.group = credentials.group.effective;
            let start = start_nanos(&self.kernel.node) as i64;
            metadata.attributes.accessed = start;
            metadata.attributes.modified = start;
            metadata.attributes.changed = start;
        }
        metadata.into()
    }

    pub(super) fn stat(&self, path: PathAt, status: Ptr<Stat>, flags: Flags) -> Reply {
        let entry = self.resolve(path, flags.allow_only(LOOKUP_FLAGS)?)?;
        self.put_required(status, self.status_of(entry.metadata()))
    }

    pub(super) fn statx(
        &self,
        path: PathAt,
        flags: Flags,
        wanted: Flags,
        status: Ptr<ExtendedStat>,
    ) -> Reply {
        let entry = self.resolve(path, flags.allow_only(LOOKUP_FLAGS | libc::AT_STATX_SYNC_TYPE)?)?;
        let stat = self.status_of(entry.metadata());
        let is_aligned = entry.inode.format == libc::S_IFREG && wanted.has(libc::STATX_DIOALIGN as i32);
        let numbers = |device| [libc::major(device), libc::minor(device)];
        let extended = ExtendedStat {
            mask: libc::STATX_BASIC_STATS | if is_aligned { libc::STATX_DIOALIGN } else { 0 },
            block_bytes: stat.block_bytes as _,
            links: stat.links as _,
            user: stat.user,
            group: stat.group,
            mode: stat.mode,
            inode: stat.inode,
            size: stat.size,
            blocks: stat.blocks,
            accessed: stat.accessed,
            changed: stat.changed,
            modified: stat.modified,
            represented_device: numbers(stat.represented_device),
            device: numbers(stat.device),
            alignments: [if is_aligned { DIRECT_ALIGNMENT as u32 } else { 0 }; 2],
            ..ExtendedStat::zeroed()
        };
        self.put_required(status, extended)
    }

    /// The disk claims 64 GiB, and a volume in memory half of that memory. Each is half full, unless a fault leaves the
    /// disk less space.
    pub(super) fn statfs(&self, entry: &Rc<Entry>, status: Ptr<StatFs>) -> Reply {
        self.kernel.settle_space();
        let (magic, bytes) = match &entry.inode.volume {
            Some(_) if entry.inode.is_on_disk() => (libc::EXT4_SUPER_MAGIC, 64 << 30),
            Some(_) => (libc::TMPFS_MAGIC, self.kernel.memory_bytes.get() / 2),
            None if entry.path().starts_with(CGROUP_FOLDER) => (libc::CGROUP2_SUPER_MAGIC, 0),
            None => (libc::PROC_SUPER_MAGIC, 0),
        };
        let space_left = entry.inode.volume.as_ref().and_then(|volume| volume.space_left());
        let free_blocks = space_left.unwrap_or(u64::MAX).min(bytes / 2) / PAGE_BYTES;
        let facts = StatFs {
            magic: magic as u64,
            block_bytes: PAGE_BYTES,
            blocks: bytes / PAGE_BYTES,
            free_blocks,
            available_blocks: free_blocks,
            inodes: 1 << 20,
            free_inodes: 1 << 19,
            name_bytes_max: 255,
            fragment_bytes: PAGE_BYTES,
            // With `ST_VALID`, the C library takes the flags from here, and not from `/proc/mounts`.
            flags: libc::ST_NOATIME | 0x20,
            ..StatFs::zeroed()
        };
        self.put_required(status, facts)
    }

    pub(super) fn access(&self, path: PathAt, wanted: Mode, flags: Flags) -> Reply {
        if wanted.0 > 7 {
            return Err(Errno::EINVAL.into());
        }
        let entry = self.resolve(path, flags.allow_only(LOOKUP_FLAGS | libc::AT_EACCESS)?)?;
        entry.require(&self.caller().credentials(), wanted.0 as i32)?;
        Ok(0)
    }
}
