//! The regions of a frozen guest that `fork` does not copy.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use nix::libc;

use super::TemplateError;
use super::files::{FileCopies, MemoryFiles};
use crate::abi::PAGE_BYTES;
use crate::arch::Sysno;
use crate::trace::page::{PAGE_ADDRESS, VDSO_AT};
use crate::trace::tracee::path_for_guests;
use crate::trace::{Region, Tracee};

/// The advice that keeps memory from a child: its name in proc_pid_smaps(5), its number, and that of its opposite.
const FORK_ADVICE: [(&str, i32, i32); 2] =
    [("dc", libc::MADV_DONTFORK, libc::MADV_DOFORK), ("wf", libc::MADV_WIPEONFORK, libc::MADV_KEEPONFORK)];

/// The bits of an entry in proc_pid_pagemap(5).
const IS_PRESENT: u64 = 1 << 63;
const IS_SWAPPED: u64 = 1 << 62;
const IS_OF_FILE: u64 = 1 << 61;

/// A region that shows a file in memory. Even a private one shows later changes of that file.
struct FileRegion {
    region: Region,
    /// Whether stores reach the file, now or after `mprotect`.
    may_change_file: bool,
    /// The pages of a private region that the guest has changed, with their addresses.
    own_pages: Vec<(u64, Vec<u8>)>,
}

#[derive(Default)]
pub(super) struct MemoryMap {
    file_regions: Vec<FileRegion>,
    /// The advice that the template has withdrawn.
    advice: Vec<(Range<u64>, i32)>,
}

impl MemoryMap {
    /// Also prepares the guest, so that `fork` copies all its private memory.
    pub(super) fn read(guest: &Tracee, files: &MemoryFiles) -> Result<Self, TemplateError> {
        let mut this = Self::default();
        let text = fs::read(guest.proc_entry("smaps"))?;
        let mut latest = None;
        for line in String::from_utf8_lossy(&text).lines() {
            // The flags are the last line of a region.
            if let Some(flags) = line.strip_prefix("VmFlags:")
                && let Some(region) = latest.take()
            {
                this.add(guest, files, region, &Vec::from_iter(flags.split(' ')))?;
            }
            latest = Region::parse(line).or(latest);
        }
        Ok(this)
    }

    fn add(
        &mut self,
        guest: &Tracee,
        files: &MemoryFiles,
        region: Region,
        flags: &[&str],
    ) -> Result<(), TemplateError> {
        for (_, advice, opposite) in FORK_ADVICE.into_iter().filter(|(name, ..)| flags.contains(name)) {
            advise(guest, &region.addresses, opposite)?;
            self.advice.push((region.addresses.clone(), advice));
        }
        let may_change_file = region.is_shared() && flags.contains(&"mw");
        let is_partly_known = files.is_adopted(&region) && !region.is_shared();
        if is_partly_known || may_change_file && !files.covers(&region) {
            return Err(TemplateError::Mapping(region.name));
        }
        if files.covers(&region) {
            let own_pages = if region.is_shared() { Vec::new() } else { own_pages(guest, &region)? };
            self.file_regions.push(FileRegion { region, may_change_file, own_pages });
        }
        Ok(())
    }

    /// Completes the memory of a guest's copy.
    pub(super) fn restore(&self, guest: &Tracee, files: &FileCopies) -> io::Result<()> {
        for file_region in &self.file_regions {
            file_region.map(guest, files.of(&file_region.region))?;
        }
        for (addresses, advice) in &self.advice {
            advise(guest, addresses, *advice)?;
        }
        Ok(())
    }
}

impl FileRegion {
    fn map(&self, guest: &Tracee, file: &File) -> io::Result<()> {
        let Region { addresses, offset, .. } = &self.region;
        let descriptor = open_privately(guest, file, self.may_change_file)?;
        let sharing = if self.region.is_shared() { libc::MAP_SHARED } else { libc::MAP_PRIVATE };
        let flags = (sharing | libc::MAP_FIXED) as u64;
        let len = addresses.end - addresses.start;
        let protection = self.region.protection() as u64;
        guest.call(Sysno::mmap, [addresses.start, len, protection, flags, descriptor, *offset])?;
        guest.call(Sysno::close, [descriptor, 0, 0, 0, 0, 0])?;
        if self.own_pages.is_empty() {
            return Ok(());
        }
        let memory = OpenOptions::new().write(true).open(guest.proc_entry("mem"))?;
        self.own_pages.iter().try_for_each(|(address, page)| memory.write_all_at(page, *address))
    }
}

/// Opens a file in a guest whose scratch area may still be its template's. The vDSO's header lends room for the path.
fn open_privately(guest: &Tracee, file: &File, is_writable: bool) -> nix::Result<u64> {
    let path = path_for_guests(file) + "\0";
    let room = PAGE_ADDRESS + VDSO_AT;
    let header = guest.read(room, path.len())?;
    guest.write(room, path.as_bytes())?;
    let descriptor = guest.open(room, is_writable)?;
    guest.write(room, &header)?;
    Ok(descriptor)
}

fn advise(guest: &Tracee, addresses: &Range<u64>, advice: i32) -> nix::Result<()> {
    let len = addresses.end - addresses.start;
    guest.call(Sysno::madvise, [addresses.start, len, advice as u64, 0, 0, 0]).map(drop)
}

fn own_pages(guest: &Tracee, region: &Region) -> io::Result<Vec<(u64, Vec<u8>)>> {
    let addresses = region.addresses.clone().step_by(PAGE_BYTES as usize);
    let mut entries = vec![0_u64; addresses.clone().count()];
    let first_entry = region.addresses.start / PAGE_BYTES * size_of::<u64>() as u64;
    let pagemap = File::open(guest.proc_entry("pagemap"))?;
    pagemap.read_exact_at(bytemuck::cast_slice_mut(&mut entries), first_entry)?;
    let memory = File::open(guest.proc_entry("mem"))?;
    let mut pages = Vec::new();
    for (address, entry) in addresses.zip(entries) {
        if entry & (IS_PRESENT | IS_SWAPPED) != 0 && entry & IS_OF_FILE == 0 {
            let mut page = vec![0; PAGE_BYTES as usize];
            memory.read_exact_at(&mut page, address)?;
            pages.push((address, page));
        }
    }
    Ok(pages)
}
