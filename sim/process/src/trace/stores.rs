//! The memory that a thread overwrites while it is stepped. No other thread runs meanwhile, so nothing else can change.

use std::collections::BTreeMap;

use super::Tracee;
use crate::abi::Span;
use crate::arch::decoding;
use crate::arch::registers::Registers;

#[derive(Default)]
pub(super) struct StoreLog {
    /// The value of each byte before its first store.
    former: BTreeMap<u64, u8>,
    /// An instruction had an effect that the log cannot check.
    is_incomplete: bool,
}

impl StoreLog {
    /// Call this before each step.
    pub(super) fn note_next_step(&mut self, tracee: &Tracee, registers: &Registers) {
        let stores = decoding::stores_of_step(tracee, registers);
        self.is_incomplete |= stores.is_none();
        for Span { address, len } in stores.unwrap_or_default() {
            for (byte, address) in tracee.read_some(address, len as usize).into_iter().zip(address..) {
                self.former.entry(address).or_insert(byte);
            }
        }
    }

    /// Whether all memory is as it was before the first step.
    pub(super) fn is_restored(&self, tracee: &Tracee) -> bool {
        let former = Vec::from_iter(&self.former);
        let mut ranges = former.chunk_by(|one, next| one.0 + 1 == *next.0);
        let is_unchanged = |range: &[(&u64, &u8)]| {
            tracee.read_some(*range[0].0, range.len()).iter().eq(range.iter().map(|(_, byte)| *byte))
        };
        !self.is_incomplete && ranges.all(is_unchanged)
    }
}
