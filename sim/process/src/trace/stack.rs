//! The stack with which an image starts (System V ABI for AMD64, figure 3.9).
//!
//! ```text
//! count of arguments | their addresses | 0 | addresses of variables | 0 | auxiliary vector | its data | texts
//! ```
//!
//! The real kernel has written one for the stub. Its texts stay. Its auxiliary vector describes the host, and its length
//! varies, so all below the texts is written again.

use std::os::unix::ffi::OsStrExt;

use bytemuck::{Pod, Zeroable, cast_slice};
use nix::errno::Errno;
use nix::libc;

use super::Tracee;
use super::elf::SegmentHeader;
use super::image::{Image, Placement};
use super::page::{PAGE_ADDRESS, VDSO_AT};
use crate::abi::{PAGE_BYTES, Ptr};
use crate::arch::machine;

const USER_HZ: u64 = 100;

/// An entry of the auxiliary vector, as `create_elf_tables` in `fs/binfmt_elf.c` writes it.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct AuxiliaryValue {
    kind: u64,
    value: u64,
}

impl Tracee {
    /// Takes the stub's stack pointer, and returns that of the image.
    pub(super) fn write_stack(&self, old: u64, image: &Image<'_>, placement: &Placement) -> nix::Result<u64> {
        let words = self.words_before_vector(old)?;
        let path_at = self.address_of_path(old + size_of_val(&words[..]) as u64)?;
        let mut path = image.path.as_bytes().to_vec();
        path.resize(image.path_bytes(), 0);
        self.write(path_at, &path)?;

        let texts_at = words[1..].iter().copied().find(|address| *address != 0).unwrap_or(path_at);
        let data = [&image.random, std::env::consts::ARCH.as_bytes(), b"\0"].concat();
        let data_at = texts_at - data.len() as u64;
        let vector =
            auxiliary_vector(image, placement, path_at, data_at, data_at + image.random.len() as u64);
        let table: Vec<u8> = [cast_slice(&words), cast_slice(&vector)].concat();
        // The ABI aligns the stack pointer to 16 bytes.
        let new = (data_at - table.len() as u64) & !15;
        self.write(old, &vec![0; (texts_at - old) as usize])?;
        self.write(data_at, &data)?;
        self.write(new, &table)?;
        self.auxiliary_values.replace(vector);
        Ok(new)
    }

    fn words_before_vector(&self, stack: u64) -> nix::Result<Vec<u64>> {
        let first = Ptr::<u64>::new(stack);
        // The count, the arguments, their zero, and the first word of the variables.
        let mut words = self.load_all(first, self.load(first)? as usize + 3)?;
        while words.last() != Some(&0) {
            words.push(self.load(first.field(8 * words.len()))?);
        }
        Ok(words)
    }

    fn address_of_path(&self, mut entry: u64) -> nix::Result<u64> {
        loop {
            match self.load(Ptr::new(entry))? {
                AuxiliaryValue { kind: libc::AT_EXECFN, value } => return Ok(value),
                AuxiliaryValue { kind: libc::AT_NULL, .. } => return Err(Errno::ENOEXEC),
                _ => entry += size_of::<AuxiliaryValue>() as u64,
            }
        }
    }
}

/// The entries of Linux 6.1, in its order.
fn auxiliary_vector(
    image: &Image<'_>,
    placement: &Placement,
    path: u64,
    random: u64,
    platform: u64,
) -> Vec<AuxiliaryValue> {
    let Image { user, group, .. } = image;
    let entries = [
        (libc::AT_SYSINFO_EHDR, PAGE_ADDRESS + VDSO_AT),
        (libc::AT_MINSIGSTKSZ, machine::SIGNAL_FRAME_BYTES_MAX),
        (libc::AT_HWCAP, machine::capabilities()),
        (libc::AT_PAGESZ, PAGE_BYTES),
        (libc::AT_CLKTCK, USER_HZ),
        (libc::AT_PHDR, placement.segment_headers),
        (libc::AT_PHENT, size_of::<SegmentHeader>() as u64),
        (libc::AT_PHNUM, placement.segment_count),
        (libc::AT_BASE, placement.loader_bias),
        (libc::AT_FLAGS, 0),
        (libc::AT_ENTRY, placement.program_entry),
        (libc::AT_UID, user.real.into()),
        (libc::AT_EUID, user.effective.into()),
        (libc::AT_GID, group.real.into()),
        (libc::AT_EGID, group.effective.into()),
        (libc::AT_SECURE, (user.real != user.effective || group.real != group.effective).into()),
        (libc::AT_RANDOM, random),
        (libc::AT_HWCAP2, 0),
        (libc::AT_EXECFN, path),
        (libc::AT_PLATFORM, platform),
        (libc::AT_NULL, 0),
    ];
    entries.map(|(kind, value)| AuxiliaryValue { kind, value }).into()
}
