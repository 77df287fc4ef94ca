//! Writes shared libraries that only export functions. They have no imports, relocations or sections: see elf(5).

use bytemuck::{Pod, Zeroable, bytes_of, cast_slice};
use nix::libc;

use super::elf::{self, Segment};

// From `include/uapi/linux/elf.h`.
const DT_HASH: u64 = 4;
const DT_STRTAB: u64 = 5;
const DT_SYMTAB: u64 = 6;
const DT_STRSZ: u64 = 10;
const DT_SYMENT: u64 = 11;
const DT_SONAME: u64 = 14;
const DT_VERDEF: u64 = 0x6fff_fffc;

const SYMBOL_BYTES: u64 = size_of::<Symbol>() as u64;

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

/// The start of `Elf64_Verdef` of glibc's `elf.h`. Its other fields are zero.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct VersionDefinition {
    revision: u16,
    flags: u16,
}

pub(super) struct Function {
    pub(super) name: &'static str,
    /// Bytes from the start of the code.
    pub(super) offset: usize,
    pub(super) len: usize,
}

/// The parts of a library, in the order of the file. Each offset is also the part's address.
pub(super) struct Library<'a> {
    pub(super) segments: &'a [Segment],
    pub(super) dynamic_at: u64,
    pub(super) hash_at: u64,
    pub(super) versions_at: Option<u64>,
    pub(super) symbols_at: u64,
    pub(super) functions: &'a [Function],
    pub(super) names_at: u64,
    pub(super) soname: Option<&'a str>,
    pub(super) code_at: u64,
    pub(super) code: &'a [u8],
    pub(super) len: u64,
}

impl Library<'_> {
    pub(super) fn bytes(&self) -> Vec<u8> {
        // The first name and the first symbol are reserved.
        let mut names = vec![0];
        let mut symbols = vec![Symbol::zeroed()];
        for function in self.functions {
            // A global function, in any section but the undefined one.
            symbols.push(Symbol {
                name_at: names.len() as u32,
                binding_and_kind: 0x12,
                visibility: 0,
                section: 1,
                address: self.code_at + function.offset as u64,
                size: function.len as u64,
            });
            names.extend(function.name.bytes().chain([0]));
        }
        let mut dynamic = vec![
            DynamicEntry { tag: DT_HASH, value: self.hash_at },
            DynamicEntry { tag: DT_STRTAB, value: self.names_at },
            DynamicEntry { tag: DT_SYMTAB, value: self.symbols_at },
            DynamicEntry { tag: DT_STRSZ, value: self.code_at - self.names_at },
            DynamicEntry { tag: DT_SYMENT, value: SYMBOL_BYTES },
        ];
        dynamic.extend(self.versions_at.map(|value| DynamicEntry { tag: DT_VERDEF, value }));
        if let Some(soname) = self.soname {
            dynamic.push(DynamicEntry { tag: DT_SONAME, value: names.len() as u64 });
            names.extend(soname.bytes().chain([0]));
        }
        dynamic.push(DynamicEntry::zeroed());

        let mut file = elf::headers(libc::ET_DYN, 0, self.segments);
        put(&mut file, self.dynamic_at, cast_slice(&dynamic));
        put(&mut file, self.hash_at, cast_slice(&hash_table(symbols.len() as u32)));
        if let Some(versions_at) = self.versions_at {
            // The only version is the base one, which names the file.
            put(&mut file, versions_at, bytes_of(&VersionDefinition { revision: 1, flags: 1 }));
        }
        put(&mut file, self.symbols_at, cast_slice(&symbols));
        put(&mut file, self.names_at, &names);
        put(&mut file, self.code_at, self.code);
        put(&mut file, self.len, &[]);
        file
    }
}

/// A segment whose address is its offset in the file.
pub(super) fn segment(kind: u32, flags: u32, offset: u64, len: u64, align: u64) -> Segment {
    Segment { kind, flags, offset, address: offset, len, align }
}

/// The table of `DT_HASH`, as `tools/testing/selftests/vDSO/parse_vdso.c` reads it.
fn hash_table(symbol_count: u32) -> Vec<u32> {
    // One bucket needs no hashing. Its chain leads from symbol 1 to the last.
    let buckets = [1];
    let chains = [0].into_iter().chain(2..symbol_count).chain([0]);
    [buckets.len() as u32, symbol_count].into_iter().chain(buckets).chain(chains).collect()
}

/// Appends bytes from an offset on.
fn put(file: &mut Vec<u8>, offset: u64, bytes: &[u8]) {
    assert!(file.len() as u64 <= offset, "the parts of a library must not overlap");
    file.resize(offset as usize, 0);
    file.extend(bytes);
}
