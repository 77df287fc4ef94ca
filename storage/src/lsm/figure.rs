//! The memtables and levels as a figure. It reads only memory, and marks no block as used.

use contract::figure::{Block, Cell, Figure, Row};
use contract::{Family, Fs};

use super::Lsm;
use super::memtable::Memtable;
use super::table::{BlockCursor, Table};
use crate::batch;
use crate::figure::{KEYS_MAX, range, text};

const IN_MEMORY: u64 = 2;
const ON_DISK: u64 = 0;

impl<F: Fs> Lsm<F> {
    /// A read searches the rows from the top, and the first two from the left.
    pub(super) fn levels_figure(&self) -> Figure {
        let state = self.0.state.borrow();
        let memtables = [&state.active].into_iter().chain(state.full.iter().rev());
        let memory = Row::new("memtables", memtables, |each| of_memtable(&each.memtable));
        let levels = state.version.levels().iter().enumerate();
        let levels = levels.filter(|(level, tables)| *level == 0 || !tables.is_empty());
        let rows = levels.map(|(level, tables)| match level {
            0 => Row::new("level 0", tables.iter().rev(), |table| of_table(table)),
            _ => Row::new(format!("level {level}"), tables, |table| of_table(table)),
        });
        [memory].into_iter().chain(rows).collect()
    }
}

/// A key without the prefix of its family.
fn outer(key: &[u8]) -> &[u8] {
    key.first().map_or(key, |family| batch::outer(Family(*family), key))
}

fn pair(key: &[u8], value: Option<&[u8]>, colour: u64) -> Cell {
    let key = text(outer(key));
    match value {
        Some(value) => Cell::new(format!("{key}={}", text(value)), colour),
        None => Cell::new(format!("{key} deleted"), colour).solid(false),
    }
}

fn of_memtable(memtable: &Memtable) -> Block {
    let (mut count, mut first, mut last) = (0, Vec::new(), Vec::new());
    memtable.for_each(|key, _| {
        if count == 0 {
            key.clone_into(&mut first);
        }
        key.clone_into(&mut last);
        count += 1;
    });
    if count > KEYS_MAX {
        return Block::new("", vec![range(outer(&first), outer(&last), count as u64, IN_MEMORY)]);
    }
    let mut cells = Vec::new();
    memtable.for_each(|key, value| cells.push(pair(key, value, IN_MEMORY)));
    Block::new("", cells)
}

fn of_table<F: Fs>(table: &Table<F>) -> Block {
    let summary = || match table.last_key() {
        Some(last) => range(outer(&table.meta.smallest), outer(last), table.entries(), ON_DISK),
        None => Cell::new("deleted ranges", ON_DISK).solid(false),
    };
    Block::new("", cached_pairs(table).unwrap_or_else(|| vec![summary()]))
}

/// The pairs of a table, if they are few and its only block is in the cache.
fn cached_pairs<F: Fs>(table: &Table<F>) -> Option<Vec<Cell>> {
    let is_small = table.blocks() == 1 && table.entries() <= KEYS_MAX as u64;
    let block = is_small.then(|| table.cached_block(0))??;
    let (mut cursor, mut cells) = (BlockCursor::default(), Vec::new());
    cursor.first(&block).ok()?;
    while !cursor.at_end() {
        cells.push(pair(cursor.key(), cursor.value(&block), ON_DISK));
        cursor.advance(&block).ok()?;
    }
    Some(cells)
}
