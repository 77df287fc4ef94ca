//! The facts of instructions. The patterns are those of Arm's manual, "A64 Instruction Set Encoding".

use std::collections::BTreeSet;
use std::ops::Range;

use super::machine::{emulated_read, replacement_of};
use super::registers::Registers;
use crate::abi::{Ptr, Span};
use crate::arch::{CodeUnit, Instruction, LinkerStub};
use crate::trace::Tracee;

const WORD_BYTES: u64 = 4;
/// No instruction of the fixed machine stores more than four vectors.
const STORE_BYTES_MAX: u64 = 64;
const STACK_POINTER: u32 = 31;
/// `bti c`, the landing pad of a call.
const LANDING_PAD: u32 = 0xd503_245f;

/// One instruction.
#[derive(Clone, Copy)]
pub(super) struct Word(pub(super) u32);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Branch {
    Call,
    Jump,
    ConditionalJump,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Load,
    Store,
    ExclusiveLoad,
    ExclusiveStore,
    /// It loads and stores in one step.
    Atomic,
}

impl Word {
    fn is(self, mask: u32, pattern: u32) -> bool {
        self.0 & mask == pattern
    }

    fn bit(self, position: u32) -> bool {
        self.field(position, 1) == 1
    }

    fn field(self, lowest: u32, bits: u32) -> u32 {
        self.0 >> lowest & ((1 << bits) - 1)
    }

    fn signed_field(self, lowest: u32, bits: u32) -> i64 {
        i64::from((self.0 << (32 - lowest - bits)) as i32 >> (32 - bits))
    }

    /// The address that a field of words leads to.
    fn relative(self, address: u64, lowest: u32, bits: u32) -> u64 {
        address.wrapping_add_signed(4 * self.signed_field(lowest, bits))
    }

    /// Its kind of branch, and the target of a direct one.
    fn branch(self, address: u64) -> Option<(Branch, Option<u64>)> {
        let target = |lowest, bits| Some(self.relative(address, lowest, bits));
        Some(match self.0 >> 24 {
            0x14..=0x17 => (Branch::Jump, target(0, 26)),
            0x94..=0x97 => (Branch::Call, target(0, 26)),
            // `b.cond`, `cbz` and `cbnz`
            0x54 | 0x34 | 0x35 | 0xb4 | 0xb5 => (Branch::ConditionalJump, target(5, 19)),
            // `tbz` and `tbnz`
            0x36 | 0x37 | 0xb6 | 0xb7 => (Branch::ConditionalJump, target(5, 14)),
            // `blr`, `br` and `ret`
            0xd6 | 0xd7 => (if self.field(21, 3) == 1 { Branch::Call } else { Branch::Jump }, None),
            _ => return None,
        })
    }

    /// The constant that it loads from among the code.
    fn literal(self, address: u64) -> Option<Range<u64>> {
        let start = self.relative(address, 5, 19);
        let len = if self.bit(26) { 4 << self.field(30, 2) } else { 4 << self.field(30, 1) };
        self.is(0x3b00_0000, 0x1800_0000).then_some(start..start.wrapping_add(len))
    }

    fn is_exclusive_or_ordered(self) -> bool {
        self.is(0x3f00_0000, 0x0800_0000)
    }

    fn is_pair(self) -> bool {
        self.is(0x3a00_0000, 0x2800_0000)
    }

    fn is_single(self) -> bool {
        self.is(0x3a00_0000, 0x3800_0000)
    }

    fn is_of_vectors(self) -> bool {
        self.is(0xbe00_0000, 0x0c00_0000)
    }

    fn base(self) -> u32 {
        self.field(5, 5)
    }

    /// Its access through a base register.
    fn access(self) -> Option<Access> {
        let plain = |loads| if loads { Access::Load } else { Access::Store };
        Some(if self.is_exclusive_or_ordered() {
            match (self.bit(23), self.bit(21)) {
                // `ldar` and `stlr`
                (true, false) => plain(self.bit(22)),
                // `cas`, and `casp`
                (true, true) => Access::Atomic,
                (false, true) if !self.bit(31) => Access::Atomic,
                _ if self.bit(22) => Access::ExclusiveLoad,
                _ => Access::ExclusiveStore,
            }
        } else if self.is(0x3f20_0c00, 0x3820_0000) {
            // `ldapr` has the pattern of `ldadd` and `swp`.
            if self.field(12, 4) == 0b1100 { Access::Load } else { Access::Atomic }
        } else if self.is_single() {
            // Bit 23 belongs to the size of a vector. Otherwise it marks a load that extends the sign.
            plain(self.bit(22) || self.bit(23) && !self.bit(26))
        } else if self.is_pair() || self.is_of_vectors() {
            plain(self.bit(22))
        } else {
            return None;
        })
    }

    /// The distance of an [access](Self::access) from its base register. Post-indexing adds only afterwards.
    fn offset(self, registers: &Registers) -> i64 {
        if self.is_pair() {
            let is_post_indexed = self.field(23, 2) == 0b01;
            let scale = 2 + if self.bit(26) { self.field(30, 2) } else { self.field(31, 1) };
            return if is_post_indexed { 0 } else { self.signed_field(15, 7) << scale };
        }
        if !self.is_single() {
            return 0;
        }
        let scale = if self.bit(26) && self.bit(23) { 4 } else { self.field(30, 2) };
        match (self.bit(24), self.bit(21), self.field(10, 2)) {
            (true, ..) => i64::from(self.field(10, 12)) << scale,
            (false, false, 0b01) => 0,
            (false, false, _) => self.signed_field(12, 9),
            (false, true, 0b10) => self.index(registers) << if self.bit(12) { scale } else { 0 },
            (false, true, _) => 0,
        }
    }

    /// The extended value of its index register.
    fn index(self, registers: &Registers) -> i64 {
        let value = registers.operand(self.field(16, 5));
        match self.field(13, 3) {
            0b010 => (value as u32).into(),
            0b110 => (value as i32).into(),
            _ => value as i64,
        }
    }

    /// Whether it may store in a way that [`access`](Self::access) does not know, as SVE and `dc zva` do.
    fn is_unknown_store(self) -> bool {
        let is_of_loads_and_stores = self.is(0x0a00_0000, 0x0800_0000);
        is_of_loads_and_stores && self.access().is_none() && self.literal(0).is_none()
            || self.is(0x1e00_0000, 0x0400_0000)
            || self.is(0xffff_ffe0, 0xd50b_7420)
    }
}

fn words(code: &[u8], address: u64) -> impl Iterator<Item = (u64, Word)> + Clone {
    let addresses = (address..).step_by(WORD_BYTES as usize);
    addresses.zip(code.as_chunks().0.iter().map(|bytes| Word(u32::from_le_bytes(*bytes))))
}

/// The instructions from an exclusive load to its store. Any trap between the two makes the store fail.
pub(super) struct ExclusiveSequence {
    /// The address after the store.
    pub(super) end: u64,
    /// The register that is 0 if the store has succeeded.
    pub(super) status: u32,
    /// The addresses at which a thread leaves it, in order.
    pub(super) exits: Vec<u64>,
}

impl ExclusiveSequence {
    /// The architecture guarantees progress only up to this length (Arm's manual, "Load-Exclusive and Store-Exclusive").
    pub(super) const BYTES_MAX: usize = 128;

    /// The sequence with which some code begins.
    pub(super) fn at(code: &[u8], start: u64) -> Option<Self> {
        let mut rest = words(&code[..code.len().min(Self::BYTES_MAX)], start);
        rest.next().filter(|(_, first)| first.access() == Some(Access::ExclusiveLoad))?;
        let mut exits = BTreeSet::new();
        for (address, word) in rest {
            if word.access() == Some(Access::ExclusiveStore) {
                let end = address + WORD_BYTES;
                exits.retain(|exit| !(start..end).contains(exit));
                exits.insert(end);
                return Some(Self { end, status: word.field(16, 5), exits: exits.into_iter().collect() });
            }
            match word.branch(address) {
                Some((Branch::ConditionalJump, target)) => exits.extend(target),
                Some(_) => return None,
                None => {}
            }
        }
        None
    }
}

/// The instructions of a function that may get a breakpoint. Constants and the inside of exclusive sequences may not.
pub(crate) fn instructions(code: &[u8], start: u64) -> Vec<Instruction> {
    let mut excluded = BTreeSet::new();
    for (address, word) in words(code, start) {
        let rest = &code[(address - start) as usize..];
        let inside = ExclusiveSequence::at(rest, address).map(|sequence| address + WORD_BYTES..sequence.end);
        excluded.extend(inside.or(word.literal(address)).unwrap_or_default().step_by(WORD_BYTES as usize));
    }
    let facts = |(address, word): (u64, Word)| {
        let (branch, target) = word.branch(address).unzip();
        let target = target.flatten();
        let shared_access = word.access().filter(|_| word.base() != STACK_POINTER);
        Instruction {
            address,
            target,
            callee: target.filter(|_| branch != Some(Branch::ConditionalJump)),
            may_branch: matches!(branch, Some(Branch::Call | Branch::ConditionalJump)),
            is_atomic: matches!(word.access(), Some(Access::Atomic | Access::ExclusiveLoad)),
            is_load: shared_access == Some(Access::Load),
            is_store: shared_access == Some(Access::Store),
        }
    };
    words(code, start).filter(|(address, _)| !excluded.contains(address)).map(facts).collect()
}

/// A stub begins with `adrp x16, PAGE` and `ldr x17, [x16, OFFSET]` (System V ABI for AArch64, "Procedure Linkage Table").
pub(crate) fn linker_stubs(code: &[u8], start: u64) -> Vec<LinkerStub> {
    let mut stubs = Vec::new();
    let mut previous = Word(0);
    for ((address, first), (_, second)) in words(code, start).zip(words(code, start).skip(1)) {
        if first.is(0x9f00_001f, 0x9000_0010) && second.is(0xffc0_03ff, 0xf940_0211) {
            let pages = first.signed_field(5, 19) << 2 | i64::from(first.field(29, 2));
            let page = (address & !0xfff).wrapping_add_signed(pages << 12);
            let slot = page.wrapping_add(8 * u64::from(second.field(10, 12)));
            stubs.push(LinkerStub {
                address: if previous.0 == LANDING_PAD { address - WORD_BYTES } else { address },
                slot,
            });
        }
        previous = first;
    }
    stubs
}

/// The position of each read of a system register that describes the host, with its replacement. Such a word has too
/// many fixed bits to occur in data, so the stretch around it does not matter.
pub(crate) fn queries(
    code: &[u8],
    _stretch_around: impl Fn(usize) -> Range<usize>,
) -> Vec<(usize, CodeUnit)> {
    words(code, 0).filter_map(|(at, word)| Some((at as usize, replacement_of(word)?.to_le_bytes()))).collect()
}

/// The memory that a thread's next step may overwrite. `None` if the step has an effect that memory does not show.
pub(crate) fn stores_of_step(tracee: &Tracee, registers: &Registers) -> Option<Vec<Span>> {
    let word = Word(tracee.load(Ptr::new(registers.address())).ok()?);
    // Reading the counter advances the simulated clock.
    if emulated_read(word).is_some() || word.is_unknown_store() {
        return None;
    }
    // The step of an exclusive load includes the store to its address.
    let store = word.access().filter(|access| *access != Access::Load).map(|_| Span {
        address: registers.base(word.base()).wrapping_add_signed(word.offset(registers)),
        len: STORE_BYTES_MAX,
    });
    Some(Vec::from_iter(store))
}
