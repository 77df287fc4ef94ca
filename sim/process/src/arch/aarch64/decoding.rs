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
        let shared_access = if word.base() == STACK_POINTER { None } else { word.access() };
        Instruction {
            address,
            target,
            callee: if branch == Some(Branch::ConditionalJump) { None } else { target },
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

/// The GNU assembler has encoded all words.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_has_its_kind_and_offset() {
        let registers = Registers::ZERO.with_operand(3, (-5_i32 as u32).into());
        for (text, word, access, offset) in [
            ("str x1, [x2, #24]", 0xf900_0c41, Access::Store, 24),
            ("strb w1, [x2, #-3]!", 0x381f_dc41, Access::Store, -3),
            ("str x1, [x2], #8", 0xf800_8441, Access::Store, 0),
            ("str q1, [x2, #32]", 0x3d80_0841, Access::Store, 32),
            ("str w1, [x2, w3, sxtw #2]", 0xb823_d841, Access::Store, -20),
            ("stp x1, x4, [x2, #-16]", 0xa93f_1041, Access::Store, -16),
            ("stp q1, q4, [x2, #64]", 0xad02_1041, Access::Store, 64),
            ("stlr w1, [x2]", 0x889f_fc41, Access::Store, 0),
            ("st1 {v0.16b}, [x2]", 0x4c00_7040, Access::Store, 0),
            ("ldrsw x1, [x2, #8]", 0xb980_0841, Access::Load, 8),
            ("ldapr x1, [x2]", 0xf8bf_c041, Access::Load, 0),
            ("ldaddal x1, x4, [x2]", 0xf8e1_0044, Access::Atomic, 0),
            ("casp x0, x1, x4, x5, [x2]", 0x4820_7c44, Access::Atomic, 0),
            ("ldaxr x1, [x2]", 0xc85f_fc41, Access::ExclusiveLoad, 0),
            ("stlxp w6, x0, x1, [x2]", 0xc826_8440, Access::ExclusiveStore, 0),
        ] {
            assert!(Word(word).access() == Some(access), "{text}");
            assert_eq!((Word(word).base(), Word(word).offset(&registers)), (2, offset), "{text}");
        }
    }

    #[test]
    fn constants_and_the_inside_of_an_exclusive_sequence_get_no_breakpoint() {
        // ldaxr, cmp, b.ne to the ldr, stlxr w6, cbnz, ldr of the constant, bl, and the constant.
        let words: [u32; 9] = [
            0xc85f_fc41,
            0xeb03_003f,
            0x5400_0061,
            0xc806_fc44,
            0x35ff_ff86,
            0x5800_0040,
            0x97ff_fffa,
            0x0000_0000,
            0x0000_0000,
        ];
        let code = bytemuck::bytes_of(&words);
        let sequence = ExclusiveSequence::at(code, 0).expect("the code begins with a sequence");
        assert_eq!((sequence.exits, sequence.status), (vec![16, 20], 6));
        let found = instructions(code, 0);
        let facts = Vec::from_iter(found.iter().map(|it| (it.address, it.is_atomic, it.callee)));
        assert_eq!(facts, [(0, true, None), (16, false, None), (20, false, None), (24, false, Some(0))]);
    }

    #[test]
    fn linker_stub_begins_at_its_landing_pad() {
        let words: [u32; 3] = [0xd503_245f, 0xb000_0110, 0xf940_0e11];
        let stubs = linker_stubs(bytemuck::bytes_of(&words), 0x1_0060);
        assert_eq!(Vec::from_iter(stubs.iter().map(|it| (it.address, it.slot))), [(0x1_0060, 0x3_1018)]);
    }
}
