//! The memory of a running statement: buffers, bags and tables of groups. Their keys are encoded as in an index.

use std::collections::BTreeMap;

use super::program::Slot;
use crate::error::{Result, SqlState};
use crate::store::keys;
use crate::value::{Accumulator, AggregateFunction, Value};

/// What an entry takes beyond its key and values: two pointers with their allocations, and spare capacity.
const ENTRY_BYTES: usize = 128;

/// A key with a copy of its first bytes. Most comparisons end there, and so miss no cache.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key<B = Box<[u8]>>([u64; 2], B);

impl<B: AsRef<[u8]>> Key<B> {
    fn new(bytes: B) -> Self {
        let mut head = [0; 16];
        head.iter_mut().zip(bytes.as_ref()).for_each(|(copy, byte)| *copy = *byte);
        let head = u128::from_be_bytes(head);
        Self([(head >> 64) as u64, head as u64], bytes)
    }
}

/// One slot is only ever one of the three.
#[derive(Default)]
struct Contents {
    rows: Vec<(Key, Box<[Value]>)>,
    is_sorted: bool,
    selected: std::ops::Range<usize>,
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

pub(super) fn footprint(row: &[Value]) -> usize {
    ENTRY_BYTES + row.iter().map(Value::footprint).sum::<usize>()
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

    pub(super) fn save(&mut self, buffer: Slot, row: Vec<Value>) -> Result<()> {
        self.charge_to(buffer, self.key.len() + footprint(&row))?;
        self.slots[buffer.0].rows.push((Key::new(self.key[..].into()), row.into()));
        Ok(())
    }

    pub(super) fn seek(&mut self, buffer: Slot, may_match: bool) {
        let Contents { rows, is_sorted, selected, .. } = &mut self.slots[buffer.0];
        if !std::mem::replace(is_sorted, true) {
            rows.sort_by(|(a, _), (b, _)| a.cmp(b));
        }
        let sought = Key::new(&self.key[..]);
        let start = rows.partition_point(|(key, _)| Key(key.0, &*key.1) < sought);
        // Few rows match as a rule, so the search for their end begins with short steps.
        let (rest, matches) =
            (&rows[start..], |(key, _): &(Key, _)| may_match && key.1.starts_with(sought.1));
        let mut bound = 1;
        while rest.get(bound - 1).is_some_and(matches) {
            bound *= 2;
        }
        *selected = start..start + rest[..rest.len().min(bound - 1)].partition_point(matches);
    }

    pub(super) fn restore(&mut self, buffer: Slot) -> Option<&[Value]> {
        let Contents { rows, selected, .. } = &mut self.slots[buffer.0];
        selected.next().map(|at| &*rows[at].1)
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
            growth += accumulator.add(function, value);
        }
        self.charge_to(table, growth)
    }

    pub(super) fn next_group(&mut self, table: Slot) -> Option<Group> {
        self.slots[table.0].groups.pop_first().map(|(_, group)| group)
    }
}
