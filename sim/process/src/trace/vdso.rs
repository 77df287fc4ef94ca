//! Our vDSO: a tiny shared library whose functions read the simulated clocks without a stop.
//!
//! It has only what the parsers of glibc, musl and Go need: one loaded segment, symbols and a hash table. The layout is
//! that of elf(5). The symbols have no versions, and then match every version. Go still expects a table of versions.

use bytemuck::{Pod, Zeroable, bytes_of};
use nix::libc;

use super::elf::{self, Segment};
use super::sys::{VDSO_CODE, VDSO_CODE_BYTES};

/// In the order of the code.
const FUNCTIONS: [&str; 3] = ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time"];

pub(super) const BYTES: u64 = 4096;
const DYNAMIC_AT: u64 = 0x100;
const HASH_AT: u64 = 0x180;
const VERSIONS_AT: u64 = 0x1c0;
const SYMBOLS_AT: u64 = 0x200;
const NAMES_AT: u64 = 0x300;
const CODE_AT: u64 = 0x400;
const SYMBOL_BYTES: u64 = size_of::<Symbol>() as u64;

// From `include/uapi/linux/elf.h`.
const DT_HASH: u64 = 4;
const DT_STRTAB: u64 = 5;
const DT_SYMTAB: u64 = 6;
const DT_STRSZ: u64 = 10;
const DT_SYMENT: u64 = 11;
const DT_VERDEF: u64 = 0x6fff_fffc;

/// `Elf64_Dyn` of `include/uapi/linux/elf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct DynamicEntry {
    tag: u64,
    value: u64,
}

/// `Elf64_Sym` of `include/uapi/linux/elf.h`.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Symbol {
    name_at: u32,
    binding_and_kind: u8,
    visibility: u8,
    section: u16,
    address: u64,
    size: u64,
}
const _: () = assert!(size_of::<Symbol>() == size_of::<libc::Elf64_Sym>());

/// The table of `DT_HASH`, as `tools/testing/selftests/vDSO/parse_vdso.c` reads it.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct HashTable {
    bucket_count: u32,
    symbol_count: u32,
    buckets: [u32; 1],
    chains: [u32; 4],
}

/// The start of `Elf64_Verdef` of glibc's `elf.h`. Its other fields are zero.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct VersionDefinition {
    revision: u16,
    flags: u16,
}

/// Appends bytes from an offset on.
fn put(image: &mut Vec<u8>, offset: u64, bytes: &[u8]) {
    assert!(image.len() as u64 <= offset, "the parts of the vDSO must not overlap");
    image.resize(offset as usize, 0);
    image.extend(bytes);
}

pub(super) fn image() -> Vec<u8> {
    let segment =
        |kind, flags, offset, len, align| Segment { kind, flags, offset, address: offset, len, align };
    let segments = [
        segment(libc::PT_LOAD, libc::PF_R | libc::PF_X, 0, BYTES, BYTES),
        segment(libc::PT_DYNAMIC, libc::PF_R, DYNAMIC_AT, HASH_AT - DYNAMIC_AT, 8),
    ];
    let mut image = elf::headers(libc::ET_DYN, 0, &segments);
    let dynamic = [
        DynamicEntry { tag: DT_HASH, value: HASH_AT },
        DynamicEntry { tag: DT_STRTAB, value: NAMES_AT },
        DynamicEntry { tag: DT_SYMTAB, value: SYMBOLS_AT },
        DynamicEntry { tag: DT_STRSZ, value: CODE_AT - NAMES_AT },
        DynamicEntry { tag: DT_SYMENT, value: SYMBOL_BYTES },
        DynamicEntry { tag: DT_VERDEF, value: VERSIONS_AT },
    ];
    put(&mut image, DYNAMIC_AT, bytes_of(&dynamic));
    // One bucket, whose chain visits the symbols 1, 2 and 3.
    let table = HashTable { bucket_count: 1, symbol_count: 4, buckets: [1], chains: [0, 2, 3, 0] };
    put(&mut image, HASH_AT, bytes_of(&table));
    // The only version is the base one, which names the file.
    put(&mut image, VERSIONS_AT, bytes_of(&VersionDefinition { revision: 1, flags: 1 }));
    let mut names = vec![0];
    let size = (VDSO_CODE_BYTES / FUNCTIONS.len()) as u64;
    for (index, name) in (0..).zip(FUNCTIONS) {
        // A global function, in any section but the undefined one.
        let symbol = Symbol {
            name_at: names.len() as u32,
            binding_and_kind: 0x12,
            visibility: 0,
            section: 1,
            address: CODE_AT + index * size,
            size,
        };
        put(&mut image, SYMBOLS_AT + (index + 1) * SYMBOL_BYTES, bytes_of(&symbol));
        names.extend(name.bytes().chain([0]));
    }
    put(&mut image, NAMES_AT, &names);
    put(&mut image, CODE_AT, &VDSO_CODE);
    put(&mut image, BYTES, &[]);
    image
}

/// The position of a `syscall` instruction in the image.
pub(super) fn syscall_at() -> u64 {
    let within_code = VDSO_CODE.windows(2).position(|bytes| bytes == [0x0f, 0x05]);
    CODE_AT + within_code.expect("the vDSO falls back to real calls") as u64
}
