//! The memory of a running statement: buffers, bags and tables of groups. Their keys are encoded as in an index.

use std::collections::BTreeMap;

use super::buffer::Buffer;
use super::program::Slot;
use crate::error::{Result, SqlState};
use crate::store::keys;
use crate::value::{Accumulator, AggregateFunction, Value};

/// What an entry takes beyond its key and values: two pointers with their allocations, and spare capacity.
const ENTRY_BYTES: usize = 128;

/// One slot is only ever one of the three.
#[derive(Default)]
struct Contents {
    buffer: Buffer,
    counts: BTreeMap<Vec<u8>, u64>,
    groups: BTreeMap<Vec<u8>, Group>,
    bytes: usize,
}

pub(super) struct Group {
    pub(super) key: Vec<Value>,
    pub(super) accumulators: Vec<Accumulator>,
}

pub(super) struct Scratch {
    slots: Vec<Contents>,
    bytes: usize,
    bytes_max: usize,
    /// The key for the next call. It is kept to save an allocation for each row.
    pub(super) key: Vec<u8>,
}

pub(super) fn footprint<'a>(row: impl IntoIterator<Item = &'a Value>) -> usize {
    ENTRY_BYTES + row.into_iter().map(Value::footprint).sum::<usize>()
}

impl Scratch {
    pub(super) fn new(slots: usize, bytes_max: usize) -> Self {
        Self {
            slots: (0..slots).map(|_| Contents::default()).collect(),
            bytes: 0,
            bytes_max,
            key: Vec::new(),
        }
    }

    /// Counts memory until the statement ends.
    pub(super) fn charge(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes > self.bytes_max {
            let limit = self.bytes_max >> 10;
            return Err(SqlState::OutOfMemory.error(format_args!(
                "the statement needs more than {limit} KiB of memory; read fewer rows"
            )));
        }
        Ok(())
    }

    fn charge_to(&mut self, slot: Slot, bytes: usize) -> Result<()> {
        self.slots[slot.0].bytes += bytes;
        self.charge(bytes)
    }

    pub(super) fn set_key<'a>(&mut self, values: impl IntoIterator<Item = &'a Value>) {
        self.key.clear();
        values.into_iter().for_each(|value| keys::push(&mut self.key, value));
    }

    pub(super) fn clear(&mut self, slot: Slot) {
        self.bytes -= std::mem::take(&mut self.slots[slot.0]).bytes;
    }

    pub(super) fn save<'a>(
        &mut self,
        buffer: Slot,
        row: impl ExactSizeIterator<Item = &'a Value> + Clone,
    ) -> Result<()> {
        self.charge_to(buffer, self.key.len() + footprint(row.clone()))?;
        self.slots[buffer.0].buffer.save(&self.key, row);
        Ok(())
    }

    /// Without values, it selects all rows.
    pub(super) fn seek<'a>(&mut self, buffer: Slot, mut values: impl Iterator<Item = &'a Value> + Clone) {
        self.set_key(values.clone());
        let buffer = &mut self.slots[buffer.0].buffer;
        if self.key.is_empty() {
            return buffer.select_all();
        }
        buffer.select((!values.any(Value::is_null)).then_some(&self.key));
    }

    pub(super) fn restore(&mut self, buffer: Slot) -> Option<&[Value]> {
        self.slots[buffer.0].buffer.next()
    }

    /// Returns whether the key was there.
    pub(super) fn tally(&mut self, bag: Slot) -> Result<bool> {
        if let Some(count) = self.slots[bag.0].counts.get_mut(&self.key) {
            *count += 1;
            return Ok(true);
        }
        self.slots[bag.0].counts.insert(self.key.clone(), 1);
        self.charge_to(bag, ENTRY_BYTES + self.key.len()).map(|()| false)
    }

    /// Returns whether the key was there.
    pub(super) fn take(&mut self, bag: Slot) -> bool {
        self.slots[bag.0]
            .counts
            .get_mut(&self.key)
            .filter(|count| **count > 0)
            .map(|count| *count -= 1)
            .is_some()
    }

    /// `value IN bag`. A `NULL` on either side might be the match, unless the bag is empty.
    pub(super) fn member(&mut self, bag: Slot, value: &Value) -> Option<bool> {
        let is_empty = self.slots[bag.0].counts.is_empty();
        let mut has = |value| {
            self.set_key([value]);
            self.slots[bag.0].counts.contains_key(&self.key)
        };
        match value {
            _ if is_empty => Some(false),
            Value::Null => None,
            _ if has(value) => Some(true),
            _ => (!has(&Value::Null)).then_some(false),
        }
    }

    pub(super) fn accumulate<'a>(
        &mut self,
        table: Slot,
        key: impl Iterator<Item = &'a Value> + Clone,
        arguments: impl ExactSizeIterator<Item = (AggregateFunction, &'a Value)>,
    ) -> Result<()> {
        self.set_key(key.clone());
        let (groups, mut growth) = (&mut self.slots[table.0].groups, 0);
        let group = match groups.get_mut(&self.key) {
            Some(group) => group,
            None => {
                let group = Group {
                    key: key.cloned().collect(),
                    accumulators: vec![Accumulator::default(); arguments.len()],
                };
                growth = self.key.len() + footprint(&group.key) + size_of_val(&group.accumulators[..]);
                groups.entry(self.key.clone()).or_insert(group)
            }
        };
        for (accumulator, (function, value)) in group.accumulators.iter_mut().zip(arguments) {
            growth += accumulator.add(function, value)?;
        }
        self.charge_to(table, growth)
    }

    pub(super) fn next_group(&mut self, table: Slot) -> Option<Group> {
        self.slots[table.0].groups.pop_first().map(|(_, group)| group)
    }
}
