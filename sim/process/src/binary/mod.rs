//! Reads programs and shared libraries: their functions, the places for stalls, and the source of an address.
//!
//! It needs no symbols. An address is always that of the file (`p_vaddr` in elf(5)), wherever a process has mapped it.

mod functions;
mod go;
mod places;
mod queries;
mod source;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use object::read::elf::ElfFile64;
use object::{Endianness, Object, ObjectSegment, ReadCache};

pub(crate) use self::functions::Function;
pub(crate) use self::places::Places;
use self::queries::Query;
pub(crate) use self::source::{Line, Source};
use crate::arch::CodeUnit;

type Elf<'a> = ElfFile64<'a, Endianness, &'a ReadCache<File>>;

/// A file with code. One that is no ELF file for 64 bits has no segments and no functions.
pub(crate) struct Binary {
    file: File,
    segments: Vec<CodeSegment>,
    /// In the order of their addresses. No two overlap.
    pub(crate) functions: Vec<Function>,
    places: OnceLock<Places>,
    queries: OnceLock<Vec<Query>>,
    /// Reading debug information is slow, and each run of a shrinking asks for the same addresses.
    sources: Mutex<BTreeMap<u64, source::Source>>,
}

struct CodeSegment {
    address: u64,
    offsets: Range<u64>,
}

impl Binary {
    pub(crate) fn read(file: File) -> Self {
        let segments = parse(&file, code_segments).unwrap_or_default();
        let functions = parse(&file, functions::find).unwrap_or_default();
        Self {
            file,
            segments,
            functions,
            places: OnceLock::new(),
            queries: OnceLock::new(),
            sources: Mutex::default(),
        }
    }

    /// Reads a file of the host. All runs of this process share the result, until the file changes.
    pub(crate) fn of_host(path: &str) -> io::Result<Arc<Self>> {
        /// The device and the inode, and the seconds and nanoseconds of the last change.
        type Version = (u64, u64, i64, i64);
        static KNOWN: Mutex<BTreeMap<Version, Arc<Binary>>> = Mutex::new(BTreeMap::new());
        let file = File::open(path)?;
        let status = file.metadata()?;
        let version = (status.dev(), status.ino(), status.ctime(), status.ctime_nsec());
        let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(Arc::clone(known.entry(version).or_insert_with(|| Arc::new(Self::read(file)))))
    }

    /// The address of the first byte of a mapping, if the mapping shows code.
    pub(crate) fn address_of(&self, offsets: Range<u64>) -> Option<u64> {
        let overlaps = |it: &&CodeSegment| it.offsets.start < offsets.end && offsets.start < it.offsets.end;
        let segment = self.segments.iter().find(overlaps)?;
        Some(segment.address.wrapping_sub(segment.offsets.start).wrapping_add(offsets.start))
    }

    /// The code within `reach` bytes of the unit at an address, and the index of that address in it.
    pub(crate) fn code_around(&self, address: u64, reach: u64) -> Option<(Vec<u8>, usize)> {
        self.segments.iter().find_map(|CodeSegment { address: first, offsets }| {
            let offset = offsets.start.checked_add(address.checked_sub(*first)?)?;
            if !offsets.contains(&offset) {
                return None;
            }
            let start = offset.saturating_sub(reach).max(offsets.start);
            let end = offset.saturating_add(reach + size_of::<CodeUnit>() as u64).min(offsets.end);
            let mut bytes = vec![0; (end - start) as usize];
            self.file.read_exact_at(&mut bytes, start).ok()?;
            Some((bytes, (offset - start) as usize))
        })
    }

    pub(crate) fn function_at(&self, address: u64) -> Option<&Function> {
        let later = self.functions.partition_point(|function| function.addresses.start <= address);
        self.functions[..later].last().filter(|function| function.addresses.contains(&address))
    }

    pub(crate) fn places(&self) -> &Places {
        let find = |elf: &Elf<'_>| places::find(elf, &self.functions);
        self.places.get_or_init(|| parse(&self.file, find).unwrap_or_default())
    }

    pub(crate) fn queries(&self) -> &[Query] {
        let find = |elf: &Elf<'_>| queries::find(elf, &self.functions);
        self.queries.get_or_init(|| parse(&self.file, find).unwrap_or_default())
    }

    /// Whether an instruction of a known function begins there. A breakpoint at any other byte would damage the code.
    pub(crate) fn has_instruction(&self, address: u64) -> bool {
        let Some(function) = self.function_at(address) else { return false };
        parse(&self.file, |elf| places::has_instruction(elf, function, address)) == Some(true)
    }
}

/// Only the parts that `work` asks for are read, and they are freed afterwards.
fn parse<T>(file: &File, work: impl FnOnce(&Elf<'_>) -> T) -> Option<T> {
    // Parallel runs share the file, so each reader needs a position of its own.
    let reopened = File::open(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?;
    Some(work(&Elf::parse(&ReadCache::new(reopened)).ok()?))
}

fn code_segments(elf: &Elf<'_>) -> Vec<CodeSegment> {
    let mut segments = Vec::new();
    for segment in elf.segments().filter(|segment| segment.permissions().executable()) {
        let (offset, len) = segment.file_range();
        segments
            .push(CodeSegment { address: segment.address(), offsets: offset..offset.saturating_add(len) });
    }
    segments
}
