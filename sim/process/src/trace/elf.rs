//! The parts of elf(5) that programs, the vDSO and core files need.

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::libc;

use crate::arch::layouts::ELF_MACHINE;

/// `Elf64_Ehdr` of `include/uapi/linux/elf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct FileHeader {
    pub(super) identity: [u8; 16],
    pub(super) kind: u16,
    pub(super) machine: u16,
    version: u32,
    pub(super) entry: u64,
    pub(super) segments_at: u64,
    sections_at: u64,
    flags: u32,
    header_bytes: u16,
    pub(super) segment_header_bytes: u16,
    pub(super) segments: u16,
    section_header_bytes: u16,
    sections: u16,
    names_section: u16,
}
const _: () = assert!(size_of::<FileHeader>() == size_of::<libc::Elf64_Ehdr>());

/// `Elf64_Phdr` of `include/uapi/linux/elf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub(super) struct SegmentHeader {
    pub(super) kind: u32,
    pub(super) flags: u32,
    pub(super) offset: u64,
    pub(super) address: u64,
    physical_address: u64,
    pub(super) file_bytes: u64,
    pub(super) memory_bytes: u64,
    pub(super) align: u64,
}
const _: () = assert!(size_of::<SegmentHeader>() == size_of::<libc::Elf64_Phdr>());

/// A segment that has the same size in the file and in memory.
pub(super) struct Segment {
    pub(super) kind: u32,
    /// `PF_R`, `PF_W` and `PF_X`.
    pub(super) flags: u32,
    pub(super) offset: u64,
    pub(super) address: u64,
    pub(super) len: u64,
    pub(super) align: u64,
}

/// The size of the [`headers`] for this many segments.
pub(super) fn headers_len(segments: usize) -> u64 {
    (size_of::<FileHeader>() + segments * size_of::<SegmentHeader>()) as u64
}

/// The start of a file without sections: its header, and then those of its segments.
pub(super) fn headers(file_kind: u16, entry: u64, segments: &[Segment]) -> Vec<u8> {
    let header = FileHeader {
        identity: *b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0",
        kind: file_kind,
        machine: ELF_MACHINE,
        version: libc::EV_CURRENT,
        entry,
        segments_at: size_of::<FileHeader>() as u64,
        header_bytes: size_of::<FileHeader>() as u16,
        segment_header_bytes: size_of::<SegmentHeader>() as u16,
        segments: segments.len() as u16,
        ..FileHeader::zeroed()
    };
    let mut bytes = bytes_of(&header).to_vec();
    for &Segment { kind, flags, offset, address, len, align } in segments {
        let header = SegmentHeader {
            kind,
            flags,
            offset,
            address,
            physical_address: 0,
            file_bytes: len,
            memory_bytes: len,
            align,
        };
        bytes.extend(bytes_of(&header));
    }
    bytes
}
