//! Searches for an order of transactions that explains their reads.
//!
//! Where the version order is unknown, a level holds if *some* order of begins and commits gives each transaction the
//! values it read. The search places one transaction after another, like the search for a linearization. It rests on
//! three observations:
//!
//! - A version must not be replaced while it has pending readers, so only the newest version of a key has any. The
//!   future thus depends on *which* transactions are placed, not on their order (Biswas and Enea, "On the complexity of
//!   checking transactional consistency", OOPSLA 2019). Sets that led to dead ends are cached.
//! - Some moves are *safe*, because they block no other: a read-only transaction, one whose versions nobody reads, and
//!   the commit of one that has begun. If a safe move is possible, no alternative is tried.
//! - Invocation order is a good heuristic. It rarely leads to a dead end if the database keeps its level.
//!
//! Under snapshot isolation a transaction takes two moves: it begins and reads, and later it commits. No other
//! transaction may write its written keys in between.

use super::anomaly::Order;
use super::history::TransactionSpan;
use crate::collections::hash_table::IndexTable;

/// The transactions to order: those that took effect, with their external reads and final writes.
#[derive(Clone, Default)]
pub(super) struct TransactionsToOrder {
    pub(super) accesses: Vec<ReadWriteSet>,
}

/// A transaction's external reads and final writes.
#[derive(Clone, Default)]
pub(super) struct ReadWriteSet {
    /// Its number in the history.
    pub(super) number: u32,
    /// Keys and versions. `None` is the initial version.
    pub(super) reads: Vec<(u64, Option<u64>)>,
    /// Keys and versions, with the position in the key's version order if known. Versions without a position come last.
    pub(super) writes: Vec<(u64, u64, Option<u32>)>,
}

impl TransactionsToOrder {
    /// A subset of the transactions, by index. Reads of writes outside the subset are dropped.
    pub(super) fn part(&self, is_in: impl Fn(usize) -> bool) -> Self {
        let accesses = self.accesses.iter().enumerate().filter(|(position, _)| is_in(*position));
        let mut accesses: Vec<ReadWriteSet> = accesses.map(|(_, accesses)| accesses.clone()).collect();
        let written =
            accesses.iter().flat_map(|accesses| accesses.writes.iter().map(|(key, value, _)| (*key, *value)));
        let mut written: Vec<(u64, u64)> = written.collect();
        written.sort_unstable();
        let is_there = |(key, value): &(u64, Option<u64>)| {
            value.is_none_or(|value| written.binary_search(&(*key, value)).is_ok())
        };
        accesses.iter_mut().for_each(|accesses| accesses.reads.retain(is_there));
        Self { accesses }
    }
}

/// The constraints on an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OrderConstraints {
    /// Whether each transaction reads and writes at one moment, or may read an earlier one.
    pub(super) is_serial: bool,
    /// The order to respect besides data dependencies.
    pub(super) order: Order,
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderSearchResult {
    /// There is such an order.
    Order,
    /// There is no order. The dead ends lie among the transactions up to `furthest`.
    NoOrder {
        /// The index of the last transaction examined at the deepest point.
        furthest: usize,
    },
    /// The steps did not suffice.
    Unknown {
        /// The length of the longest order found.
        placed: usize,
    },
}

const NONE: u32 = u32::MAX;
/// How far past a possible transaction to look for a safe one.
const AHEAD: usize = 64;

/// Looks for an order of the transactions, which come in the order of their invocations.
pub(super) fn search(
    problem: &TransactionsToOrder,
    spans: &[TransactionSpan],
    promise: OrderConstraints,
    steps: &mut u64,
) -> OrderSearchResult {
    // Building the search state takes time too, so charge the budget one step per transaction.
    *steps = steps.saturating_sub(problem.accesses.len() as u64);
    if *steps == 0 && !problem.accesses.is_empty() {
        return OrderSearchResult::Unknown { placed: 0 };
    }
    let mut search = OrderSearch::new(problem, spans, promise);
    let answer = search.run(steps);
    assert!(
        answer != OrderSearchResult::Order || search.left == 0,
        "a successful search must have ordered every transaction"
    );
    answer
}

/// One list per transaction, stored contiguously.
struct PerTransactionLists<T> {
    starts: Vec<u32>,
    all: Vec<T>,
}

impl<T> PerTransactionLists<T> {
    fn of(&self, list: u32) -> std::ops::Range<usize> {
        self.starts[list as usize] as usize..self.starts[list as usize + 1] as usize
    }
}

struct WrittenVersion {
    key: u32,
    version: u32,
    /// Its position among the problem's ordered writes of the key. `NONE` if it follows them all.
    position: u32,
}

/// One extension of the order being built: a transaction begins, commits, or does both.
#[derive(Clone, Copy)]
struct SearchMove {
    transaction: u32,
    begins: bool,
    commits: bool,
    /// Whether nothing else needs to be tried.
    is_safe: bool,
}

struct OrderSearch<'s> {
    spans: Vec<&'s TransactionSpan>,
    promise: OrderConstraints,
    /// Per transaction the keys and versions that it read.
    reads: PerTransactionLists<(u32, u32)>,
    writes: PerTransactionLists<WrittenVersion>,
    /// Per transaction the one of its process that had returned before it, or none.
    before: Vec<u32>,
    /// The transactions that returned, by return time.
    returns: Vec<u32>,
    return_index: Vec<u32>,
    /// Those that have not begun, in a ring: the last entry is its head.
    next: Vec<u32>,
    previous: Vec<u32>,
    has_committed: Vec<bool>,
    /// Begun, and not committed.
    open: Vec<u32>,
    /// The first of `returns` that has not committed.
    first_return: usize,
    left: usize,
    /// Per key its newest version.
    newest: Vec<u32>,
    is_locked: Vec<bool>,
    /// Per key, the committed and total numbers of writes with a known position.
    placed: Vec<(u32, u32)>,
    writers_left: Vec<u32>,
    /// Per version how many have yet to read it.
    readers_left: Vec<u32>,
    /// The versions that commits replaced, for undoing them.
    replaced: Vec<u32>,
    sum: u128,
    visited: VisitedStates,
    furthest: (usize, usize),
}

impl<'s> OrderSearch<'s> {
    fn new(problem: &TransactionsToOrder, spans: &'s [TransactionSpan], promise: OrderConstraints) -> Self {
        let count = problem.accesses.len();
        let spans: Vec<&TransactionSpan> =
            problem.accesses.iter().map(|accesses| &spans[accesses.number as usize]).collect();
        assert!(spans.is_sorted_by_key(|span| span.invoked), "transactions must be sorted by invocation");
        let names = KeyAndVersionIds::new(problem);
        let (reads, writes) = (names.reads(problem), names.writes(problem));
        let mut readers_left = vec![0; names.versions()];
        reads.all.iter().for_each(|(_, version)| readers_left[*version as usize] += 1);
        let (mut writers_left, mut placed) = (vec![0; names.keys.len()], vec![(0, 0); names.keys.len()]);
        for write in &writes.all {
            writers_left[write.key as usize] += 1;
            placed[write.key as usize].1 += u32::from(write.position != NONE);
        }
        let mut returns: Vec<u32> =
            (0..count as u32).filter(|t| spans[*t as usize].returned.is_some()).collect();
        returns.sort_by_key(|t| spans[*t as usize].returned);
        let mut return_index = vec![NONE; count];
        (0..).zip(&returns).for_each(|(position, t)| return_index[*t as usize] = position);
        let head = count as u32;
        Self {
            before: if promise.order == Order::Process { in_processes(&spans) } else { vec![NONE; count] },
            spans,
            promise,
            newest: (0..names.keys.len() as u32).collect(),
            is_locked: vec![false; names.keys.len()],
            reads,
            writes,
            returns,
            return_index,
            next: (1..=head).chain([0]).collect(),
            previous: [head].into_iter().chain(0..head).collect(),
            has_committed: vec![false; count],
            open: Vec::new(),
            first_return: 0,
            left: count,
            placed,
            writers_left,
            readers_left,
            replaced: Vec::new(),
            sum: 0,
            visited: VisitedStates::default(),
            furthest: (0, 0),
        }
    }

    fn run(&mut self, steps: &mut u64) -> OrderSearchResult {
        let mut way: Vec<SearchMove> = Vec::new();
        let head = self.spans.len() as u32;
        // The first transaction not yet tried as the next one in the order.
        let mut from = self.next[head as usize];
        let mut is_new = true;
        while self.left > 0 {
            if *steps == 0 {
                let placed = self.spans.len() - self.left;
                return OrderSearchResult::Unknown { placed: placed.max(self.furthest.0) };
            }
            if let Some(next) = self.choose(from, is_new, steps) {
                self.make(next);
                // Skip a state that the search has already tried without success. Two states are equal if the same
                // transactions have begun and committed.
                if !next.is_safe && !self.visited.add(self.sum) {
                    self.undo(next);
                    (from, is_new) = (self.next[next.transaction as usize], false);
                    continue;
                }
                way.push(next);
                (from, is_new) = (self.next[head as usize], true);
                continue;
            }
            // Dead end: backtrack to the last move that had alternatives. A move marked `is_safe` blocks no other move,
            // so its alternatives are not worth trying.
            loop {
                let Some(last) = way.pop() else {
                    return OrderSearchResult::NoOrder { furthest: self.furthest.1 };
                };
                self.undo(last);
                *steps = steps.saturating_sub(1);
                if !last.is_safe {
                    (from, is_new) = (self.next[last.transaction as usize], false);
                    break;
                }
            }
        }
        OrderSearchResult::Order
    }

    /// The next move, starting at transaction `from`. Prefers a nearby safe move.
    fn choose(&mut self, from: u32, is_new: bool, steps: &mut u64) -> Option<SearchMove> {
        if is_new && let Some(open) = self.open.iter().position(|t| self.may_commit(*t, false)) {
            let transaction = self.open[open];
            return Some(SearchMove { transaction, begins: false, commits: true, is_safe: true });
        }
        let head = self.spans.len() as u32;
        let (mut at, mut possible, mut ahead) = (from, None, 0);
        while at != head && ahead < AHEAD {
            *steps = steps.saturating_sub(1);
            if !self.is_due(at) {
                break;
            }
            if let Some(next) = self.try_to_begin(at) {
                if next.is_safe {
                    return Some(next);
                }
                possible.get_or_insert(next);
            }
            ahead += usize::from(possible.is_some());
            at = self.next[at as usize];
        }
        if possible.is_none() {
            let placed = self.spans.len() - self.left;
            let last = if at == head { self.spans.len() - 1 } else { at as usize };
            if placed >= self.furthest.0 {
                self.furthest = (placed, last);
            }
        }
        possible
    }

    /// Whether all real-time predecessors of a transaction have committed. If false, it is false for all later
    /// transactions too.
    fn is_due(&self, transaction: u32) -> bool {
        let first = self.returns.get(self.first_return).and_then(|t| self.spans[*t as usize].returned);
        self.promise.order != Order::RealTime
            || first.is_none_or(|returned| returned >= self.spans[transaction as usize].invoked)
    }

    fn try_to_begin(&self, transaction: u32) -> Option<SearchMove> {
        let before = self.before[transaction as usize];
        if before != NONE && !self.has_committed[before as usize] {
            return None;
        }
        let reads = &self.reads.all[self.reads.of(transaction)];
        let writes = &self.writes.all[self.writes.of(transaction)];
        let is_free = |write: &WrittenVersion| {
            let (there, all) = self.placed[write.key as usize];
            !self.is_locked[write.key as usize]
                && there == if write.position == NONE { all } else { write.position }
        };
        if reads.iter().any(|(key, version)| self.newest[*key as usize] != *version)
            || !writes.iter().all(is_free)
        {
            return None;
        }
        let commits = self.may_commit(transaction, true);
        if !commits && self.promise.is_serial {
            return None;
        }
        let is_harmless = |write: &WrittenVersion| {
            self.writers_left[write.key as usize] == 1
                || (commits && self.readers_left[write.version as usize] == 0)
        };
        let is_safe = writes.iter().all(is_harmless);
        Some(SearchMove { transaction, begins: true, commits, is_safe })
    }

    /// Whether the versions that a transaction replaces have no other pending readers. If it `begins` now, its own
    /// reads still count as pending.
    fn may_commit(&self, transaction: u32, begins: bool) -> bool {
        let reads = &self.reads.all[self.reads.of(transaction)];
        self.writes.all[self.writes.of(transaction)].iter().all(|write| {
            let newest = self.newest[write.key as usize];
            let own = begins && reads.contains(&(write.key, newest));
            self.readers_left[newest as usize] == u32::from(own)
        })
    }

    fn make(&mut self, next: SearchMove) {
        let t = next.transaction as usize;
        if next.begins {
            let (previous, after) = (self.previous[t], self.next[t]);
            (self.next[previous as usize], self.previous[after as usize]) = (after, previous);
            for read in self.reads.of(next.transaction) {
                self.readers_left[self.reads.all[read].1 as usize] -= 1;
            }
            self.sum = self.sum.wrapping_add(mark(next.transaction, 0));
            if !next.commits {
                self.open.push(next.transaction);
                self.lock(next.transaction, true);
            }
        }
        if next.commits {
            if !next.begins {
                self.open.retain(|open| *open != next.transaction);
                self.lock(next.transaction, false);
            }
            for write in self.writes.of(next.transaction) {
                let WrittenVersion { key, version, position } = self.writes.all[write];
                self.replaced.push(std::mem::replace(&mut self.newest[key as usize], version));
                self.writers_left[key as usize] -= 1;
                self.placed[key as usize].0 += u32::from(position != NONE);
            }
            self.has_committed[t] = true;
            self.left -= 1;
            self.sum = self.sum.wrapping_add(mark(next.transaction, 1));
            let is_there = |t: &u32| self.has_committed[*t as usize];
            while self.returns.get(self.first_return).is_some_and(is_there) {
                self.first_return += 1;
            }
        }
    }

    fn undo(&mut self, last: SearchMove) {
        let t = last.transaction as usize;
        if last.commits {
            for write in self.writes.of(last.transaction).rev() {
                let WrittenVersion { key, position, .. } = self.writes.all[write];
                self.newest[key as usize] = self
                    .replaced
                    .pop()
                    .expect("the undo stack should hold the version that this write replaced");
                self.writers_left[key as usize] += 1;
                self.placed[key as usize].0 -= u32::from(position != NONE);
            }
            self.has_committed[t] = false;
            self.left += 1;
            self.sum = self.sum.wrapping_sub(mark(last.transaction, 1));
            if self.return_index[t] != NONE {
                self.first_return = self.first_return.min(self.return_index[t] as usize);
            }
            if !last.begins {
                self.open.push(last.transaction);
                self.lock(last.transaction, true);
            }
        }
        if last.begins {
            if !last.commits {
                self.open.retain(|open| *open != last.transaction);
                self.lock(last.transaction, false);
            }
            for read in self.reads.of(last.transaction) {
                self.readers_left[self.reads.all[read].1 as usize] += 1;
            }
            self.sum = self.sum.wrapping_sub(mark(last.transaction, 0));
            // Put the transaction back into the linked list of transactions that have not begun. Its own links are
            // still valid, because removals are undone in reverse order.
            let (previous, after) = (self.previous[t], self.next[t]);
            (self.next[previous as usize], self.previous[after as usize]) =
                (last.transaction, last.transaction);
        }
    }

    fn lock(&mut self, transaction: u32, is_locked: bool) {
        for write in self.writes.of(transaction) {
            self.is_locked[self.writes.all[write].key as usize] = is_locked;
        }
    }
}

/// Per transaction the last of its process that had returned when it was invoked.
fn in_processes(spans: &[&TransactionSpan]) -> Vec<u32> {
    let mut order: Vec<u32> = (0..spans.len() as u32).collect();
    order.sort_by_key(|t| spans[*t as usize].process);
    let mut before = vec![NONE; spans.len()];
    for process in order.chunk_by(|a, b| spans[*a as usize].process == spans[*b as usize].process) {
        let mut last = NONE;
        for (at, t) in process.iter().enumerate() {
            let has_returned = |other: &&u32| {
                spans[**other as usize].returned.is_some_and(|returned| returned < spans[*t as usize].invoked)
            };
            if let Some(returned) =
                at.checked_sub(1).and_then(|before| process.get(before)).filter(has_returned)
            {
                last = *returned;
            }
            before[*t as usize] = last;
        }
    }
    before
}

/// Dense numbers for keys and versions. The initial versions come first, one per key.
struct KeyAndVersionIds {
    keys: Vec<u64>,
    versions: Vec<(u64, u64)>,
}

impl KeyAndVersionIds {
    fn new(problem: &TransactionsToOrder) -> Self {
        let accesses = || problem.accesses.iter();
        let read = accesses().flat_map(|accesses| accesses.reads.iter().map(|(key, _)| *key));
        let written = accesses().flat_map(|accesses| accesses.writes.iter().map(|(key, ..)| *key));
        let mut keys: Vec<u64> = read.chain(written).collect();
        keys.sort_unstable();
        keys.dedup();
        let written =
            accesses().flat_map(|accesses| accesses.writes.iter().map(|(key, version, _)| (*key, *version)));
        let mut versions: Vec<(u64, u64)> = written.collect();
        versions.sort_unstable();
        Self { keys, versions }
    }

    fn versions(&self) -> usize {
        self.keys.len() + self.versions.len()
    }

    fn key(&self, key: u64) -> u32 {
        self.keys.binary_search(&key).expect("every read or written key has an id") as u32
    }

    fn version(&self, key: u64, version: Option<u64>) -> u32 {
        match version {
            None => self.key(key),
            Some(version) => {
                let at = self
                    .versions
                    .binary_search(&(key, version))
                    .expect("every version read must be written by one of the transactions being ordered");
                (self.keys.len() + at) as u32
            }
        }
    }

    fn reads(&self, problem: &TransactionsToOrder) -> PerTransactionLists<(u32, u32)> {
        flat_lists(problem, |accesses| {
            accesses
                .reads
                .iter()
                .map(|(key, version)| (self.key(*key), self.version(*key, *version)))
                .collect()
        })
    }

    fn writes(&self, problem: &TransactionsToOrder) -> PerTransactionLists<WrittenVersion> {
        // The positions in a key's version order must be consecutive. `problem` may omit some of the history's
        // transactions, which leaves gaps, so renumber the positions.
        let mut placed: Vec<(u64, u32)> = Vec::new();
        for accesses in &problem.accesses {
            placed.extend(accesses.writes.iter().filter_map(|(key, _, position)| Some((*key, (*position)?))));
        }
        placed.sort_unstable();
        let count = |key: u64, position: u32| {
            let first = placed.partition_point(|(other, _)| *other < key);
            (placed.partition_point(|other| *other < (key, position)) - first) as u32
        };
        flat_lists(problem, |accesses| {
            let write = |(key, version, position): &(u64, u64, Option<u32>)| WrittenVersion {
                key: self.key(*key),
                version: self.version(*key, Some(*version)),
                position: position.map_or(NONE, |position| count(*key, position)),
            };
            accesses.writes.iter().map(write).collect()
        })
    }
}

fn flat_lists<T>(
    problem: &TransactionsToOrder,
    list: impl Fn(&ReadWriteSet) -> Vec<T>,
) -> PerTransactionLists<T> {
    let mut flat_lists = PerTransactionLists { starts: vec![0], all: Vec::new() };
    for accesses in &problem.accesses {
        flat_lists.all.extend(list(accesses));
        flat_lists.starts.push(flat_lists.all.len() as u32);
    }
    flat_lists
}

/// A move's term in the sum that hashes a set of moves. Even among 2^32 sets, the probability of a collision is 2^-64.
fn mark(transaction: u32, commits: u64) -> u128 {
    let half = |salt: u64| {
        // SplitMix64's finalizer, by Sebastiano Vigna.
        let mut x = (u64::from(transaction) * 2 + commits + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ salt;
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    };
    u128::from(half(0x5851_f42d_4c95_7f2d)) << 64 | u128::from(half(0x1405_7b7e_f767_814f))
}

/// The hashes of the search states already visited. A state is the set of moves made.
#[derive(Default)]
struct VisitedStates {
    table: Option<IndexTable>,
    sums: Vec<u128>,
}

impl VisitedStates {
    /// Adds a set and returns whether it is new.
    fn add(&mut self, sum: u128) -> bool {
        let table = self.table.get_or_insert_with(IndexTable::new);
        if table.find(sum as u64, |at| self.sums[at as usize] == sum).is_some() {
            return false;
        }
        table.add(sum as u64, self.sums.len() as u32, |at| self.sums[at as usize] as u64);
        self.sums.push(sum);
        true
    }
}
