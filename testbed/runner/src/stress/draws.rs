//! The keys, batches and reads of a lane.
//!
//! Each lane draws its own sizes, and leaves out some kinds of work. A range deletion, for example, would hide a bug that
//! needs a deep tree (Groce et al., "Swarm Testing", 2012).

use contract::{Batch, Family, Order};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::engine::AnyOptions;

/// The bytes of keys. The least and the largest byte are the hard cases of separators and bounds.
const ALPHABET: [u8; 4] = [0, 1, b'a', 0xff];
/// About the most bytes of a lane's pairs.
const DATA_BYTES: usize = 300_000;
/// A B-tree sorts a batch of this size.
const MANY_CHANGES: usize = 1000;

fn one_of<T: Copy>(draws: &mut ChaCha8Rng, values: &[T]) -> T {
    *values.choose(draws).expect("there are values")
}

/// Draws the options that have no scenario key. With their defaults, some paths need megabytes of data.
pub(super) fn with_random_options(mut options: AnyOptions, draws: &mut ChaCha8Rng) -> AnyOptions {
    match &mut options {
        AnyOptions::Lsm(lsm) => {
            lsm.l0_tables = one_of(draws, &[1, 2, 4]);
            lsm.fanout = one_of(draws, &[2, 3, 10]);
            lsm.table_bytes = one_of(draws, &[1 << 10, 4 << 10, lsm.table_bytes]);
            lsm.readahead_bytes = one_of(draws, &[512, 4 << 10, lsm.readahead_bytes]);
        }
        AnyOptions::LogStore(log) => log.step_bytes = one_of(draws, &[1 << 10, 8 << 10, log.step_bytes]),
        AnyOptions::BTree(_) => {}
    }
    options
}

/// A read of a lane's family.
pub(super) enum Read {
    Get(Vec<u8>),
    Scan { from: Vec<u8>, to: Option<Vec<u8>>, order: Order, limit: usize },
}

impl Read {
    pub(super) const ALL: Self =
        Self::Scan { from: Vec::new(), to: None, order: Order::Ascending, limit: usize::MAX };
}

/// The work of one step, beside its batch and its reads.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Chore {
    TakeSnapshot,
    DropSnapshot,
    Checkpoint,
    Verify,
}

pub(super) struct BatchDraws {
    pub(super) family: Family,
    draws: ChaCha8Rng,
    /// In ascending order.
    keys: Vec<Vec<u8>>,
    value_bytes_max: usize,
    changes_max: usize,
    /// The shares of changes that delete a range, and that jump to a random key.
    range_deletions: f64,
    jumps: f64,
    /// The shares of batches that are synced, and that have [`MANY_CHANGES`].
    syncs: f64,
    large_batches: f64,
    chores: Vec<Chore>,
    /// The data grows for twice this many batches, and then shrinks for this many.
    tide: usize,
    batches: usize,
    /// The index of the latest key, and the distance to the next.
    cursor: usize,
    stride: usize,
}

/// The key with this number, in bijective numeration. So one key is empty, and most are prefixes of others.
fn key(prefix_bytes: usize, mut number: usize) -> Vec<u8> {
    let mut key = vec![b'p'; prefix_bytes];
    while number > 0 {
        key.push(ALPHABET[(number - 1) % ALPHABET.len()]);
        number = (number - 1) / ALPHABET.len();
    }
    key
}

impl BatchDraws {
    pub(super) fn new(family: Family, mut draws: ChaCha8Rng) -> Self {
        let prefix_bytes = one_of(&mut draws, &[0, 0, 0, 30, 110, 300]);
        let value_bytes_max = one_of(&mut draws, &[10, 10, 100, 100, 600, 3000]);
        let count =
            one_of(&mut draws, &[10, 80, 400, 2000]).min(DATA_BYTES / (prefix_bytes + value_bytes_max / 2));
        // A third of the keys is short, so that a page or a block mixes lengths.
        let mut keys =
            Vec::from_iter((0..count).map(|it| key(if it % 3 == 0 { 0 } else { prefix_bytes }, it)));
        keys.sort();
        let mut chores = vec![Chore::TakeSnapshot, Chore::DropSnapshot, Chore::Checkpoint, Chore::Verify];
        chores.retain(|_| draws.random_bool(0.6));
        Self {
            family,
            value_bytes_max,
            changes_max: one_of(&mut draws, &[1, 4, 12, 24]),
            range_deletions: one_of(&mut draws, &[0.0, 0.01, 0.05, 0.2]),
            jumps: one_of(&mut draws, &[0.0, 0.05, 1.0, 1.0]),
            syncs: one_of(&mut draws, &[0.0, 0.0, 0.1, 0.7]),
            large_batches: if prefix_bytes + value_bytes_max < 50 { 0.004 } else { 0.0 },
            chores,
            tide: one_of(&mut draws, &[10, 50, 10_000]),
            batches: 0,
            cursor: 0,
            stride: one_of(&mut draws, &[1, 1, count - 1]),
            keys,
            draws,
        }
    }

    /// A batch, and whether it is synced.
    pub(super) fn batch(&mut self) -> (Batch, bool) {
        let is_shrinking = self.batches / self.tide % 3 == 2;
        self.batches += 1;
        let changes = match self.draws.random_bool(self.large_batches) {
            true => MANY_CHANGES,
            false => self.draws.random_range(1..=self.changes_max),
        };
        let mut batch = Batch::default();
        for _ in 0..changes {
            self.cursor = match self.draws.random_bool(self.jumps) {
                true => self.any_index(),
                false => (self.cursor + self.stride) % self.keys.len(),
            };
            if self.draws.random_bool(self.range_deletions) {
                let first = self.any_index();
                let (from, to) = self.range(first);
                batch.delete_range(self.family, from, to);
            } else if self.draws.random_bool(if is_shrinking { 0.95 } else { 0.1 }) {
                batch.delete_in(self.family, self.keys[self.cursor].clone());
            } else {
                batch.put_in(self.family, self.keys[self.cursor].clone(), self.value());
            }
        }
        (batch, self.draws.random_bool(self.syncs))
    }

    pub(super) fn read(&mut self) -> Read {
        let first = if self.draws.random_bool(0.2) { self.cursor } else { self.any_index() };
        if self.draws.random_bool(0.7) {
            return Read::Get(self.keys[first].clone());
        }
        let (from, to) = self.range(first);
        let order = one_of(&mut self.draws, &[Order::Ascending, Order::Descending]);
        Read::Scan { from, to, order, limit: one_of(&mut self.draws, &[1, 3, 20, usize::MAX]) }
    }

    pub(super) fn chore(&mut self) -> Option<Chore> {
        let chore = *self.chores.choose(&mut self.draws)?;
        let share = if matches!(chore, Chore::Checkpoint | Chore::Verify) { 0.03 } else { 0.1 };
        self.draws.random_bool(share).then_some(chore)
    }

    fn any_index(&mut self) -> usize {
        self.draws.random_range(0..self.keys.len())
    }

    /// Most ranges are short. One may be empty, or have no end.
    fn range(&mut self, first: usize) -> (Vec<u8>, Option<Vec<u8>>) {
        let widest = one_of(&mut self.draws, &[2, 2, 5, 5, 5, 20, 20, self.keys.len()]);
        let end = first + self.draws.random_range(0..=widest);
        let first = if self.draws.random_bool(0.02) { 0 } else { first };
        (self.keys[first].clone(), self.keys.get(end).cloned())
    }

    /// A value begins with a random label. The rest is zeros, which look like unwritten space, or does not compress.
    fn value(&mut self) -> Vec<u8> {
        let bytes_max = match self.draws.random_range(0..200) {
            0 => 20 * self.value_bytes_max,
            1..10 => 0,
            _ => self.value_bytes_max,
        };
        let label = [(); 4].map(|()| self.draws.random_range(b'A'..=b'Z'));
        let mut value = label.to_vec();
        value.resize(self.draws.random_range(0..=bytes_max), 0);
        if self.draws.random() {
            self.draws.fill(value.get_mut(label.len()..).unwrap_or_default());
        }
        value
    }
}
