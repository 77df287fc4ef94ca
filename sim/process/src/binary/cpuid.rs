//! Finds the instruction `CPUID` in a file. Its two bytes also occur within other instructions, and in data.

use std::collections::BTreeSet;
use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, Mnemonic};
use object::{Object, ObjectSection, SectionKind};

use super::{Elf, Function};

const ENCODING: [u8; 2] = [0x0f, 0xa2];

/// The positions in the file.
pub(super) fn find(elf: &Elf<'_>, functions: &[Function]) -> Vec<u64> {
    let mut offsets = Vec::new();
    for section in elf.sections().filter(|section| section.kind() == SectionKind::Text) {
        let (Ok(bytes), Some((section_offset, _))) = (section.data(), section.file_range()) else { continue };
        let position = |address: u64| address.saturating_sub(section.address()).min(bytes.len() as u64);
        let mut stretches = BTreeSet::new();
        for at in memchr::memmem::find_iter(bytes, &ENCODING) {
            let stretch = stretch_around(functions, section.address().saturating_add(at as u64));
            stretches.insert((position(stretch.start), position(stretch.end)));
        }
        for (start, end) in stretches {
            offsets.extend(decode(&bytes[start as usize..end as usize], section_offset + start));
        }
    }
    offsets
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

/// Decoding stops at the first bytes that are no instruction. Those are data, which a breakpoint would damage.
fn decode(code: &[u8], offset: u64) -> impl Iterator<Item = u64> {
    Decoder::with_ip(64, code, offset, DecoderOptions::NONE)
        .into_iter()
        .take_while(|instruction| !instruction.is_invalid())
        .filter(|instruction| {
            instruction.mnemonic() == Mnemonic::Cpuid && instruction.len() == ENCODING.len()
        })
        .map(|instruction| instruction.ip())
}
