//! Decodes functions, to find the instructions before which a thread may stall.

use std::collections::BTreeSet;

use object::{Object, ObjectSection, ObjectSymbol, ObjectSymbolTable, RelocationTarget};

use super::{Elf, Function};
use crate::arch::{Instruction, decoding};

/// The beginnings of the names of functions that synchronise threads, in C, C++ and Go.
const LOCK_FUNCTIONS: &[&str] = &[
    "pthread_mutex_",
    "pthread_rwlock_",
    "pthread_spin_",
    "pthread_cond_",
    "sem_",
    "mtx_",
    "cnd_",
    "_ZNSt18condition_variable",
    // GCC makes each atomic operation such a call (`-moutline-atomics`).
    "__aarch64_",
    "sync.(*",
    "runtime.chansend",
    "runtime.chanrecv",
    "runtime.closechan",
    "runtime.select",
    "runtime.newproc",
];

/// Both lists are in order, and have no address in common.
#[derive(Default)]
pub(crate) struct Places {
    /// Atomic instructions, and the calls of [`LOCK_FUNCTIONS`].
    pub(crate) locks: Vec<u64>,
    /// The starts of basic blocks. A call ends a block here. So does a store that follows a load, because another
    /// thread's store between the two may be lost.
    pub(crate) blocks: Vec<u64>,
}

impl Places {
    pub(crate) fn contains(&self, address: u64) -> bool {
        self.locks.binary_search(&address).or_else(|_| self.blocks.binary_search(&address)).is_ok()
    }
}

pub(super) fn find(elf: &Elf<'_>, functions: &[Function]) -> Places {
    let callees = lock_callees(elf, functions);
    let mut places = Places::default();
    let Some(text) = Code::of(elf, ".text") else { return places };
    for function in functions.iter().filter(|function| !function.is_of_runtime) {
        let instructions = text.instructions(function);
        let targets = BTreeSet::from_iter(instructions.iter().filter_map(|instruction| instruction.target));
        let mut follows_branch = true;
        let mut has_loaded = false;
        for instruction in &instructions {
            let address = instruction.address;
            let is_split = has_loaded && instruction.is_store;
            let begins_block = follows_branch || is_split || targets.contains(&address);
            if instruction.is_atomic || instruction.callee.is_some_and(|it| callees.contains(&it)) {
                places.locks.push(address);
            } else if begins_block {
                places.blocks.push(address);
            }
            has_loaded = instruction.is_load || has_loaded && !begins_block;
            follows_branch = instruction.may_branch;
        }
    }
    places
}

pub(super) fn has_instruction(elf: &Elf<'_>, function: &Function, address: u64) -> bool {
    let instructions = Code::of(elf, ".text").map(|text| text.instructions(function));
    instructions.iter().flatten().any(|instruction| instruction.address == address)
}

/// The content of a section.
struct Code<'a> {
    address: u64,
    bytes: &'a [u8],
}

impl<'a> Code<'a> {
    fn of(elf: &Elf<'a>, name: &str) -> Option<Self> {
        let section = elf.section_by_name(name)?;
        Some(Self { address: section.address(), bytes: section.data().ok()? })
    }

    /// Empty if a part of the function is no instruction. Hand-written code may have data in its midst.
    fn instructions(&self, function: &Function) -> Vec<Instruction> {
        let start = (function.addresses.start - self.address) as usize;
        let end = (function.addresses.end - self.address) as usize;
        let bytes = self.bytes.get(start..end).unwrap_or_default();
        decoding::instructions(bytes, function.addresses.start)
    }
}

/// The addresses through which code calls [`LOCK_FUNCTIONS`]: their starts, their slots in the global offset table,
/// and the linker's stubs that jump through those slots.
fn lock_callees(elf: &Elf<'_>, functions: &[Function]) -> BTreeSet<u64> {
    let is_lock = |name: &str| LOCK_FUNCTIONS.iter().any(|prefix| name.starts_with(prefix));
    let own = functions.iter().filter(|function| function.symbol.as_deref().is_some_and(is_lock));
    let mut callees = BTreeSet::from_iter(own.map(|function| function.addresses.start));
    let symbols = elf.dynamic_symbol_table();
    for (slot, relocation) in elf.dynamic_relocations().into_iter().flatten() {
        let RelocationTarget::Symbol(index) = relocation.target() else { continue };
        let symbol = symbols.as_ref().and_then(|symbols| symbols.symbol_by_index(index).ok());
        if symbol.is_some_and(|symbol| symbol.name().is_ok_and(is_lock)) {
            callees.insert(slot);
        }
    }
    for code in [".plt", ".plt.sec", ".plt.got"].into_iter().filter_map(|name| Code::of(elf, name)) {
        for stub in decoding::linker_stubs(code.bytes, code.address) {
            if callees.contains(&stub.slot) {
                callees.insert(stub.address);
            }
        }
    }
    callees
}
