//! Finds a file's functions in its tables for unwinding, its symbols, and Go's own table.

use std::collections::BTreeMap;
use std::ops::Range;

use gimli::{BaseAddresses, CieOrFde, EhFrame, LittleEndian, UnwindSection};
use object::{Object, ObjectSection, ObjectSymbol, SymbolKind};

use super::Elf;
use super::go::GoTable;

pub(crate) struct Function {
    pub(crate) addresses: Range<u64>,
    /// The name as the file has it.
    pub(super) symbol: Option<Box<str>>,
    /// Whether it belongs to Go's runtime or standard library, or Go's compiler has generated it.
    pub(crate) is_of_runtime: bool,
}

impl Function {
    /// The name as its source has it.
    pub(crate) fn name(&self) -> Option<String> {
        Some(addr2line::demangle_auto(self.symbol.as_deref()?.into(), None).into_owned())
    }
}

pub(super) fn find(elf: &Elf<'_>) -> Vec<Function> {
    // A later source knows more about a function, so it replaces an earlier one.
    let mut by_start = BTreeMap::new();
    let of_go = GoTable::of(elf).map(|table| table.functions()).unwrap_or_default();
    for function in unwound(elf).into_iter().flatten().chain(named(elf)).chain(of_go) {
        by_start.insert(function.addresses.start, function);
    }
    // The other sections with code hold only the linker's stubs.
    let Some(text) = elf.section_by_name(".text") else { return Vec::new() };
    let mut free = text.address()..text.address().saturating_add(text.size());
    let mut functions = Vec::new();
    for function in by_start.into_values() {
        let Range { start, end } = function.addresses;
        if free.start <= start && start < end && end <= free.end {
            free.start = end;
            functions.push(function);
        }
    }
    functions
}

/// The ranges of `.eh_frame`. Stripping keeps them (System V ABI for AMD64, §3.7).
fn unwound(elf: &Elf<'_>) -> Option<Vec<Function>> {
    let section = elf.section_by_name(".eh_frame")?;
    let frames = EhFrame::new(section.data().ok()?, LittleEndian);
    let bases = BaseAddresses::default().set_eh_frame(section.address());
    let mut entries = frames.entries(&bases);
    let mut functions = Vec::new();
    while let Ok(Some(entry)) = entries.next() {
        let CieOrFde::Fde(partial) = entry else { continue };
        let Ok(frame) = partial.parse(EhFrame::cie_from_offset) else { continue };
        // glibc lets this frame begin a byte before its code (`libc_sigaction.c`).
        if !frame.is_signal_trampoline() {
            let addresses = frame.initial_address()..frame.end_address();
            functions.push(Function { addresses, symbol: None, is_of_runtime: false });
        }
    }
    Some(functions)
}

fn named(elf: &Elf<'_>) -> Vec<Function> {
    let mut functions = Vec::new();
    for symbol in elf.dynamic_symbols().chain(elf.symbols()) {
        if symbol.kind() == SymbolKind::Text && symbol.is_definition() && symbol.size() > 0 {
            let addresses = symbol.address()..symbol.address().saturating_add(symbol.size());
            functions.push(Function {
                addresses,
                symbol: symbol.name().ok().map(Box::from),
                is_of_runtime: false,
            });
        }
    }
    functions
}
