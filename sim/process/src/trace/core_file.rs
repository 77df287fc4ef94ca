//! Writes the memory and the registers of a stopped process as a core file, which `gdb` reads.
//!
//! The layout is that of elf(5). The notes are those that Linux writes in `fs/binfmt_elf.c`.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::libc;

use super::Tracee;
use super::elf::{self, Segment};
use crate::abi::{PAGE_BYTES, Timeval};
use crate::arch::registers::{RegisterWords, Registers};

/// Memory is copied in parts of this size. A part of zeros becomes a hole.
const PART_BYTES: u64 = 64 << 10;

/// `Elf64_Nhdr` of `include/uapi/linux/elf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct NoteHeader {
    name_bytes: u32,
    content_bytes: u32,
    kind: i32,
}

/// `struct elf_prstatus` of `include/linux/elfcore.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct ThreadStatus {
    signal_record: [i32; 3],
    signal: i16,
    padding: u16,
    pending_signals: u64,
    blocked_signals: u64,
    id: i32,
    parent: i32,
    group: i32,
    session: i32,
    cpu_times: [Timeval; 4],
    registers: RegisterWords,
    has_float_registers: u32,
    end_padding: u32,
}

/// `content` must be a multiple of four bytes.
fn note(kind: i32, content: &[u8]) -> Vec<u8> {
    let header = NoteHeader { name_bytes: 5, content_bytes: content.len() as u32, kind };
    [bytes_of(&header), b"CORE\0\0\0\0", content].concat()
}

/// A [`ThreadStatus`] with a thread's id and registers.
fn status(id: i32, registers: Registers) -> Vec<u8> {
    bytes_of(&ThreadStatus { id, registers: registers.words(), ..ThreadStatus::zeroed() }).to_vec()
}

/// `threads` are those of one process, each with the id that the guest sees.
pub(crate) fn write(file: &File, threads: &[(i32, &Tracee)]) -> io::Result<()> {
    let Some((_, first)) = threads.first() else { return Ok(()) };
    let mut mappings = first.regions();
    mappings.retain(|region| region.allows(libc::PROT_READ));
    let statuses = threads.iter().map(|(id, it)| note(libc::NT_PRSTATUS, &status(*id, it.registers.get())));
    // The auxiliary values tell `gdb` where the program lies. From there it finds the libraries.
    let auxiliary = note(libc::NT_AUXV, bytemuck::cast_slice(&first.auxiliary_values.borrow()));
    let notes = Vec::from_iter(statuses.chain([auxiliary]).flatten());

    let offset = elf::headers_len(1 + mappings.len());
    let len = notes.len() as u64;
    let mut segments = vec![Segment { kind: libc::PT_NOTE, flags: 0, offset, address: 0, len, align: 4 }];
    let mut offset = (offset + len).next_multiple_of(PAGE_BYTES);
    for region in mappings {
        let flag = |access, flag| if region.allows(access) { flag } else { 0 };
        let flags = libc::PF_R | flag(libc::PROT_WRITE, libc::PF_W) | flag(libc::PROT_EXEC, libc::PF_X);
        let addresses = region.addresses;
        let address = addresses.start;
        let len = copy(first, addresses, file, offset)?;
        segments.push(Segment { kind: libc::PT_LOAD, flags, offset, address, len, align: PAGE_BYTES });
        offset += len;
    }
    file.write_all_at(&[elf::headers(libc::ET_CORE, 0, &segments), notes].concat(), 0)?;
    file.set_len(offset)
}

/// Returns how many bytes could be read. A mapping may reach far beyond the end of its file.
fn copy(tracee: &Tracee, addresses: Range<u64>, file: &File, at: u64) -> io::Result<u64> {
    let mut len = 0;
    loop {
        let address = addresses.start + len;
        let part = tracee.read_some(address, PART_BYTES.min(addresses.end - address) as usize);
        if part.is_empty() {
            return Ok(len);
        }
        if part.iter().any(|byte| *byte != 0) {
            file.write_all_at(&part, at + len)?;
        }
        len += part.len() as u64;
    }
}
