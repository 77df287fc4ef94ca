//! Divides a history into parts that are judged independently.
//!
//! Linearizability is local (Herlihy & Wing, theorem 1): a history is linearizable if and only if
//! its restriction to each object is. Keys are such objects as long as no operation touches several
//! of them; those that one operation touches together (a scan) are joined into one part.
//!
//! A long history does not fit into the CPU caches, so it is traversed only once. That pass records each operation's
//! effect on a register as numbers, which is all that `zones` needs. A part's operations are collected on demand.

use std::cell::OnceCell;
use std::hash::{Hash, Hasher};

use contract::{Event, History, OpId};

use crate::collections::hash_table::{IndexTable, WordHasher};
use crate::collections::sorting;
use crate::parts::{Interval, Malformed, NEVER, Operation, Part, walk};
use crate::register::reads_from::RegisterHistory;
use crate::spec::{Keys, Spec};

/// A compact summary of a part.
pub(crate) struct HistoryPartSummary<'h, S: Spec> {
    events: &'h [Event<S::Op, S::Ret>],
    /// The keys that it touches, in order.
    keys: Vec<S::Key>,
    /// Per operation, in the order of [`Part::operations`].
    pub(crate) intervals: Vec<Interval>,
    /// The effects of the operations, if they all act on one register.
    pub(crate) register: Option<RegisterHistory<'h>>,
    part: OnceCell<Part<'h, S>>,
}

impl<'h, S: Spec> HistoryPartSummary<'h, S> {
    /// How many operations were answered: they come first.
    pub(crate) fn answered(&self) -> usize {
        self.intervals.partition_point(|interval| interval.end != NEVER)
    }

    /// The part itself.
    pub(crate) fn part(&self) -> &Part<'h, S> {
        self.part.get_or_init(|| {
            let operations = self.intervals.iter().map(|interval| Operation::between(self.events, *interval));
            Part::new(self.keys.clone(), operations.collect(), self.answered()).with_history(self.events)
        })
    }

    /// A part with only the operations at `indices`, which must be sorted.
    pub(crate) fn some(&self, indices: &[u32]) -> Part<'h, S> {
        let operations: Vec<_> = indices.iter().map(|index| self.operation(*index)).collect();
        let answered = operations.partition_point(Operation::is_answered);
        Part::new(self.keys.clone(), operations, answered).with_history(self.events)
    }

    /// The operation at an index. Once the part is built it is authoritative, because a changed interval no longer
    /// points to the operation's events.
    fn operation(&self, index: u32) -> Operation<'h, S::Op, S::Ret> {
        match self.part.get() {
            Some(part) => part.operations[index as usize],
            None => Operation::between(self.events, self.intervals[index as usize]),
        }
    }

    /// The id of the operation at an index.
    pub(crate) fn id(&self, index: u32) -> OpId {
        self.operation(index).id
    }

    fn into_part(self) -> Part<'h, S> {
        self.part();
        self.part.into_inner().expect("calling part() should have filled the `part` cache")
    }

    /// Gives each operation another interval; their order must stay the same.
    pub(crate) fn with_intervals(
        mut self,
        other: impl Fn(&Operation<'h, S::Op, S::Ret>) -> Interval,
    ) -> Self {
        self.part();
        let part = self.part.get_mut().expect("calling part() should have filled the `part` cache");
        for (operation, interval) in part.operations.iter_mut().zip(&mut self.intervals) {
            *interval = other(operation);
            (operation.call, operation.end) = (interval.call, interval.end);
        }
        self
    }
}

/// Validates a history and divides it, smallest part first. `initial` is the object at the start.
///
/// # Errors
/// [`Malformed`] if no clients can have produced the history.
pub fn split<'h, S: Spec>(
    history: &'h History<S::Op, S::Ret>,
    initial: &'h S,
) -> Result<Vec<Part<'h, S>>, Malformed> {
    Ok(outlines(history, initial)?.into_iter().map(HistoryPartSummary::into_part).collect())
}

/// [`split`], with all parts in outline.
pub(crate) fn outlines<'h, S: Spec>(
    history: &'h History<S::Op, S::Ret>,
    initial: &'h S,
) -> Result<Vec<HistoryPartSummary<'h, S>>, Malformed> {
    let mut columns = OperationsByKey::new(initial);
    walk(history, |interval| {
        let operation = Operation::between(history.events(), interval);
        // Skip reads that never got an answer. They constrain nothing, and a multi-key read would needlessly force its
        // keys to be checked together.
        if operation.is_answered() || !S::is_read(operation.op, None) {
            columns.add(&operation);
        }
    })?;
    let outlines = joined(columns.all, &columns.several, history.events());
    let lengths: Vec<u32> = outlines.iter().map(|outline| outline.intervals.len() as u32).collect();
    Ok(sorting::permuted(outlines, &sorting::sorted(&lengths)))
}

/// The operations that touch only one given key.
struct SingleKeyOperations<'h, S: Spec> {
    key: &'h S::Key,
    hash: u64,
    intervals: Vec<Interval>,
    register: Option<RegisterHistory<'h>>,
}

struct OperationsByKey<'h, S: Spec> {
    table: IndexTable,
    all: Vec<SingleKeyOperations<'h, S>>,
    /// The operations that touch several keys.
    several: Vec<(Keys<&'h S::Key>, Interval)>,
    initial: &'h S,
}

impl<'h, S: Spec> OperationsByKey<'h, S> {
    fn new(initial: &'h S) -> Self {
        Self { table: IndexTable::new(), all: Vec::new(), several: Vec::new(), initial }
    }

    fn add(&mut self, operation: &Operation<'h, S::Op, S::Ret>) {
        let key = match S::keys(operation.op) {
            Keys::One(key) => key,
            keys => {
                self.several.push((keys, operation.interval()));
                return;
            }
        };
        let column = self.of(key);
        column.intervals.push(operation.interval());
        if let Some(register) = &mut column.register {
            match S::register_op(operation.op, operation.ret) {
                Some(op) => register.add(op),
                None => column.register = None,
            }
        }
    }

    fn of(&mut self, key: &'h S::Key) -> &mut SingleKeyOperations<'h, S> {
        let mut hasher = WordHasher::default();
        key.hash(&mut hasher);
        let hash = hasher.finish();
        let is_it = |column: &SingleKeyOperations<'h, S>| column.hash == hash && column.key == key;
        let known = self.table.find(hash, |number| is_it(&self.all[number as usize]));
        let number = known.unwrap_or_else(|| {
            let number = u32::try_from(self.all.len()).expect("a history has fewer than 2^32 keys");
            self.table.add(hash, number, |number| self.all[number as usize].hash);
            let register = self.initial.register(key).map(RegisterHistory::new);
            self.all.push(SingleKeyOperations { key, hash, intervals: Vec::new(), register });
            number
        });
        &mut self.all[number as usize]
    }
}

/// Joins the columns that operations on several keys touch together.
fn joined<'h, S: Spec>(
    columns: Vec<SingleKeyOperations<'h, S>>,
    several: &[(Keys<&'h S::Key>, Interval)],
    events: &'h [Event<S::Op, S::Ret>],
) -> Vec<HistoryPartSummary<'h, S>> {
    let mut keys: Vec<&S::Key> = columns.iter().map(|column| column.key).collect();
    keys.sort_unstable();
    let mut order = vec![0; keys.len()];
    for (at, column) in (0..).zip(&columns) {
        order[keys.binary_search(&column.key).expect("every key should be in the sorted key list")] = at;
    }
    let columns = sorting::permuted(columns, &order);
    let mut groups = UnionFind::new(columns.len());
    let mut touched = Vec::with_capacity(several.len());
    // A multi-key operation covers a range of keys. `reach[i]` is the end of the longest range that starts at key `i`.
    // One pass over `reach` then merges all overlapping ranges.
    let mut reach: Vec<usize> = (1..=columns.len()).collect();
    for (keys_of_one, _) in several {
        let range = keys_of_one.indices(&keys);
        touched.push(range.clone().next());
        if let Some(reach) = reach.get_mut(range.start) {
            *reach = range.end.max(*reach);
        }
    }
    let mut end = 0;
    for (column, reach) in reach.into_iter().enumerate() {
        if column < end {
            groups.join(column - 1, column);
        }
        end = end.max(reach);
    }

    let outline = |keys, intervals, register| HistoryPartSummary {
        events,
        keys,
        intervals,
        register,
        part: OnceCell::new(),
    };
    let mut outlines: Vec<HistoryPartSummary<'h, S>> = Vec::new();
    let mut outline_of: Vec<Option<usize>> = vec![None; columns.len()];
    for (at, SingleKeyOperations { key, intervals, register, .. }) in columns.into_iter().enumerate() {
        match outline_of[groups.root(at)] {
            Some(first) => {
                let first: &mut HistoryPartSummary<'h, S> = &mut outlines[first];
                first.keys.push(key.clone());
                first.intervals.extend(intervals);
                first.register = None;
            }
            None => {
                outline_of[groups.root(at)] = Some(outlines.len());
                outlines.push(outline(vec![key.clone()], intervals, register));
            }
        }
    }
    for ((_, interval), column) in several.iter().zip(touched) {
        match column {
            Some(column) => {
                let at = outline_of[groups.root(column)]
                    .expect("every key should belong to a partition of the history");
                outlines[at].intervals.push(*interval);
                outlines[at].register = None;
            }
            None => outlines.push(outline(Vec::new(), vec![*interval], None)),
        }
    }
    for outline in outlines.iter_mut().filter(|outline| outline.register.is_none()) {
        sort(&mut outline.intervals);
    }
    outlines
}

/// Puts intervals in the order of [`Part::operations`].
fn sort(intervals: &mut [Interval]) {
    intervals.sort_by_key(|interval| (interval.end, interval.call));
}

/// Disjoint sets of numbers (union-find with path halving). The least member represents its set.
struct UnionFind(Vec<usize>);

impl UnionFind {
    fn new(members: usize) -> Self {
        Self((0..members).collect())
    }

    fn root(&mut self, mut member: usize) -> usize {
        while self.0[member] != member {
            self.0[member] = self.0[self.0[member]];
            member = self.0[member];
        }
        member
    }

    fn join(&mut self, a: usize, b: usize) {
        let (a, b) = (self.root(a), self.root(b));
        self.0[a.max(b)] = a.min(b);
    }
}
