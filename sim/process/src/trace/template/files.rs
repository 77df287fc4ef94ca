//! The files in memory that a template shares with its guests: clocks, mirrors and anonymous memory.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::fd::RawFd;
use std::os::unix::fs::{FileExt, MetadataExt};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::unistd::{Whence, lseek};

use super::{TemplateError, sys};
use crate::abi::PAGE_BYTES;
use crate::trace::maps::alias_inode;
use crate::trace::{Region, Tracee};

const PART_BYTES: u64 = 1 << 20;
/// Reading a region allots its untouched pages, so a larger one is refused.
const ADOPTED_BYTES_MAX: u64 = 2 << 30;
/// The name of shared anonymous memory in a memory map (`shmem_zero_setup` in `mm/shmem.c`).
const ANONYMOUS: &str = "/dev/zero (deleted)";

struct MemoryFile {
    file: File,
    /// As a memory map shows it.
    name: String,
    /// The supervisor's other descriptors of it. An *adopted* file has none: only mappings lead to its original.
    descriptors: Vec<RawFd>,
    /// The start and the end of each part of an adopted file that has been read.
    adopted_parts: BTreeSet<(u64, u64)>,
}

pub(super) struct MemoryFiles {
    by_inode: BTreeMap<u64, MemoryFile>,
    /// The supervisor's own mappings of them.
    own_regions: Vec<Region>,
}

/// Whether a region shows a file in memory. The inodes of all those belong to one file system.
pub(super) fn is_in_memory(region: &Region) -> bool {
    region.is_of_supervisor() || region.name == ANONYMOUS
}

impl MemoryFiles {
    pub(super) fn of_supervisor() -> Result<Self, TemplateError> {
        let mut by_inode = BTreeMap::new();
        // The loop opens further descriptors, so it needs the whole list first.
        let links = Vec::from_iter(fs::read_dir("/proc/self/fd")?.flatten().filter_map(|entry| {
            let name = fs::read_link(entry.path()).ok()?.into_os_string().into_string().ok()?;
            let descriptor: RawFd = entry.file_name().to_str()?.parse().ok()?;
            name.starts_with("/memfd:").then(|| (entry.path(), name, descriptor))
        }));
        for (path, name, descriptor) in links {
            let file = File::open(path)?;
            let inode = file.metadata()?.ino();
            by_inode.entry(inode).or_insert_with(|| MemoryFile::new(file, name)).descriptors.push(descriptor);
        }
        let maps = fs::read("/proc/self/maps")?;
        let maps = String::from_utf8_lossy(&maps);
        let own_regions = Vec::from_iter(maps.lines().filter_map(Region::parse).filter(Region::is_shared));
        let this = Self { by_inode, own_regions };
        match this.own_regions.iter().find(|region| !this.covers(region)) {
            Some(region) => Err(TemplateError::Mapping(region.name.clone())),
            None => Ok(this),
        }
    }

    /// Whether a branch gets a copy of a region's file.
    pub(super) fn covers(&self, region: &Region) -> bool {
        is_in_memory(region) && self.by_inode.contains_key(&region.inode)
    }

    /// Whether it has only the shared parts of a region's file.
    pub(super) fn is_adopted(&self, region: &Region) -> bool {
        self.covers(region) && self.by_inode[&region.inode].descriptors.is_empty()
    }

    /// Reads the shared memory of a guest for which the supervisor has no descriptor.
    pub(super) fn adopt_shared_memory(&mut self, guest: &Tracee) -> Result<(), TemplateError> {
        for region in guest.regions().iter().filter(|region| region.is_shared() && is_in_memory(region)) {
            let known = match self.by_inode.entry(region.inode) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(free) => free.insert(MemoryFile::new(new_file()?, region.name.clone())),
            };
            let part = (region.offset, region.offset_of(region.addresses.end));
            if known.descriptors.is_empty() && known.adopted_parts.insert(part) {
                known.read_from(guest, region)?;
            }
        }
        Ok(())
    }

    pub(super) fn bytes(&self) -> u64 {
        // A block has 512 bytes (stat(2)).
        self.by_inode.values().filter_map(|it| it.file.metadata().ok()).map(|it| it.blocks() * 512).sum()
    }

    /// Makes all descriptors and mappings of this process lead to new copies.
    pub(super) fn replace_by_copies(&self) -> io::Result<FileCopies> {
        let mut copies = BTreeMap::new();
        for (inode, original) in &self.by_inode {
            let file = original.copy()?;
            alias_inode(file.metadata()?.ino(), *inode, &original.name);
            for descriptor in &original.descriptors {
                sys::redirect(*descriptor, &file)?;
            }
            let seals = SealFlag::from_bits_retain(fcntl(&original.file, FcntlArg::F_GET_SEALS)?);
            copies.insert(*inode, (file, seals));
        }
        let copies = FileCopies(copies);
        for region in &self.own_regions {
            sys::map_over(region, copies.of(region))?;
        }
        Ok(copies)
    }
}

impl MemoryFile {
    fn new(file: File, name: String) -> Self {
        Self { file, name, descriptors: Vec::new(), adopted_parts: BTreeSet::new() }
    }

    fn read_from(&self, guest: &Tracee, region: &Region) -> Result<(), TemplateError> {
        if region.addresses.end - region.addresses.start > ADOPTED_BYTES_MAX {
            return Err(TemplateError::Mapping(region.name.clone()));
        }
        // Unlike `process_vm_readv`, this file ignores the rights of a region (proc_pid_mem(5)).
        let memory = File::open(guest.proc_entry("mem"))?;
        let mut part = vec![0; PART_BYTES as usize];
        let mut end = region.offset;
        for address in region.addresses.clone().step_by(part.len()) {
            let wanted = PART_BYTES.min(region.addresses.end - address) as usize;
            // A mapping may reach beyond the end of its file.
            let Ok(len) = memory.read_at(&mut part[..wanted], address) else { break };
            for page in part[..len].chunks(PAGE_BYTES as usize) {
                if page != [0; PAGE_BYTES as usize] {
                    self.file.write_all_at(page, end)?;
                }
                end += page.len() as u64;
            }
        }
        Ok(self.file.set_len(end.max(self.file.metadata()?.len()))?)
    }

    /// The copy has the same holes.
    fn copy(&self) -> io::Result<File> {
        let copy = new_file()?;
        copy.set_len(self.file.metadata()?.len())?;
        let mut next = 0;
        loop {
            let start = match lseek(&self.file, next as i64, Whence::SeekData) {
                // Only a hole is left.
                Err(Errno::ENXIO) => return Ok(copy),
                start => start? as u64,
            };
            next = lseek(&self.file, start as i64, Whence::SeekHole)? as u64;
            let mut part = vec![0; PART_BYTES.min(next - start) as usize];
            for offset in (start..next).step_by(part.len()) {
                let part = &mut part[..PART_BYTES.min(next - offset) as usize];
                self.file.read_exact_at(part, offset)?;
                copy.write_all_at(part, offset)?;
            }
        }
    }
}

fn new_file() -> nix::Result<File> {
    memfd_create("branch", MFdFlags::MFD_CLOEXEC | MFdFlags::MFD_ALLOW_SEALING).map(File::from)
}

/// The files of one branch with the seals that they lack so far, by the inodes of their originals.
pub(super) struct FileCopies(BTreeMap<u64, (File, SealFlag)>);

impl FileCopies {
    pub(super) fn of(&self, region: &Region) -> &File {
        &self.0[&region.inode].0
    }

    /// Call it last, because a seal may forbid new mappings (fcntl(2)).
    pub(super) fn seal(self) -> nix::Result<()> {
        self.0.values().try_for_each(|(file, seals)| fcntl(file, FcntlArg::F_ADD_SEALS(*seals)).map(drop))
    }
}
