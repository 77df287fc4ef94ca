//! The keys in use, for workloads whose keys retire. A workload draws a *slot*, and each slot holds one key at a time.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

#[derive(Debug)]
struct LiveKey {
    number: u32,
    writes: u32,
}

#[derive(Debug)]
pub(crate) struct LiveKeys {
    /// A missing slot holds the key with its own number.
    slots: BTreeMap<u32, LiveKey>,
    next_number: u32,
}

impl LiveKeys {
    pub(crate) fn new(slots: u32) -> Self {
        Self { slots: BTreeMap::new(), next_number: slots }
    }

    pub(crate) fn read(&self, slot: u32) -> u32 {
        self.slots.get(&slot).map_or(slot, |key| key.number)
    }

    /// The key for a write. It retires with its last write, so that reads also race with its successor's first one.
    pub(crate) fn write(&mut self, slot: u32, writes_per_key: NonZeroU32) -> u32 {
        let key = self.slots.entry(slot).or_insert(LiveKey { number: slot, writes: 0 });
        let written = key.number;
        key.writes += 1;
        if key.writes >= writes_per_key.get() {
            *key = LiveKey { number: self.next_number, writes: 0 };
            self.next_number += 1;
        }
        written
    }
}
