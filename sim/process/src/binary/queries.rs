//! Finds the *queries* in a file: the instructions that describe the processor, such as `CPUID`.

use std::ops::Range;

use object::{Object, ObjectSection, SectionKind};

use super::{Elf, Function};
use crate::arch::{CodeUnit, decoding};

pub(crate) struct Query {
    /// Its position in the file.
    pub(crate) offset: u64,
    /// With this in its place, a guest gets the answer of the fixed machine.
    pub(crate) replacement: CodeUnit,
}

pub(super) fn find(elf: &Elf<'_>, functions: &[Function]) -> Vec<Query> {
    let mut queries = Vec::new();
    for section in elf.sections().filter(|section| section.kind() == SectionKind::Text) {
        let (Ok(bytes), Some((section_offset, _))) = (section.data(), section.file_range()) else { continue };
        let position = |address: u64| bytes.len().min(address.saturating_sub(section.address()) as usize);
        let stretch = |at: usize| {
            let addresses = stretch_around(functions, section.address().saturating_add(at as u64));
            position(addresses.start)..position(addresses.end)
        };
        for (at, replacement) in decoding::queries(bytes, stretch) {
            queries.push(Query { offset: section_offset + at as u64, replacement });
        }
    }
    queries
}

/// The function with an address, or else the gap between two functions. Hand-written code is often in no table.
fn stretch_around(functions: &[Function], address: u64) -> Range<u64> {
    let (earlier, later) = functions.split_at(functions.partition_point(|it| it.addresses.start <= address));
    match earlier.last() {
        Some(function) if function.addresses.contains(&address) => function.addresses.clone(),
        last => {
            last.map_or(0, |it| it.addresses.end)..later.first().map_or(u64::MAX, |it| it.addresses.start)
        }
    }
}
