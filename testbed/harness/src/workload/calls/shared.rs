//! The keys and values that all clients share.

use std::collections::BTreeMap;

use rand::Rng;

/// The keys that are in use.
pub struct SharedKeys {
    /// The keys in use, each with the number of its writes.
    active: Vec<(u64, u32)>,
    keys: u64,
    writes_per_key: u32,
    values: u64,
    /// The value of each key that a client saw last. A compare-and-set expects it.
    pub(super) latest: BTreeMap<u64, u64>,
    /// The highest acknowledged offset of each log.
    pub(super) log_ends: BTreeMap<String, i64>,
}

impl SharedKeys {
    /// Keeps this many keys in use. Each retires after so many writes.
    pub fn new(keys: u32, writes_per_key: u32) -> Self {
        let keys = keys.max(1).into();
        Self {
            active: (0..keys).map(|key| (key, 0)).collect(),
            keys,
            writes_per_key,
            values: 0,
            latest: BTreeMap::new(),
            log_ends: BTreeMap::new(),
        }
    }

    /// 0, 1, 2 and so on.
    pub(super) fn new_value(&mut self) -> u64 {
        self.values += 1;
        self.values - 1
    }

    /// As in Elle, each key in use is twice as popular as the next.
    fn slot(&self, rng: &mut impl Rng) -> usize {
        rng.random::<u64>().trailing_zeros() as usize % self.active.len()
    }

    pub(super) fn key(&self, rng: &mut impl Rng) -> u64 {
        self.active[self.slot(rng)].0
    }

    /// A key, and a value that is new for it. A key that has had all its writes gives way to a new one first.
    pub(super) fn write(&mut self, rng: &mut impl Rng) -> (u64, u32) {
        let slot = self.slot(rng);
        if self.active[slot].1 >= self.writes_per_key {
            self.active[slot] = (self.keys, 0);
            self.keys += 1;
        }
        self.active[slot].1 += 1;
        self.active[slot]
    }
}
