//! The polynomial path for registers whose contents have one writer each.
//!
//! After Gibbons & Korach ("Testing shared memories", 1997). Suppose that the write each read observed is known. A
//! write and its reads are then adjacent in every order, with no other change between them. So is a chain of a write,
//! the successive swaps of its value, and the reads of each. Such a group is a *block*, and its operations must follow
//! the chain's order.
//!
//! Between blocks, only the first return `f` and the last invocation `s` matter. A block must precede another if its
//! `f` is before the other's `s`. These constraints have a cycle only if two blocks must precede each other. Without a
//! cycle, sorting by `min(f, s)` gives an order.
//!
//! An unobserved write or append is a block of its own, which the next block overwrites. An operation of unknown
//! outcome happened if its effect was observed, and need not have otherwise. Refused swaps are ignored at first. If the
//! rest has no order, neither has the whole. Otherwise they are inserted where they fit, and the result is verified by
//! replay.
//!
//! Equal contents from several writers are distinguished first, as far as the intervals allow
//! ([`version_numbering`](crate::register::version_numbering)). A refutation ignores the reads that remain
//! ambiguous, and so holds for the whole too.

use crate::collections::sorting;
use crate::parts::{Interval, NEVER};
use crate::register::reads_from::{INITIAL, InternedOp, RegisterEffects, ValueProducer, reads_from};
use crate::register::version_numbering::VersionNumbering;

/// A logical time. Events are counted from 1, and the initial content is written at 0.
type LogicalTime = u32;

const NONE: u32 = u32::MAX;

/// The result for a part.
pub(crate) enum RegisterVerdict<'r, 'a> {
    /// There is an order.
    Linearizable,
    /// A candidate order, still to be verified against the object.
    Proposed(Vec<u32>),
    /// There is none.
    Refuted(RegisterRefutation),
    /// No order agrees with the guesses.
    Misguessed(RegisterChecker<'r, 'a>),
    /// There may be one, but the blocks do not show it.
    Unsure,
}

/// The evidence that a part has no order.
pub(crate) struct RegisterRefutation {
    /// An answered operation that cannot be ordered with all that returned before it. It is the first such, unless
    /// guesses were dropped.
    pub(crate) failing: usize,
    /// An order of the earlier operations. Some may be missing if guesses were dropped.
    pub(crate) placed: Vec<u32>,
}

/// A part prepared for building blocks. A *node* is a content that one operation produced.
pub(crate) struct RegisterChecker<'r, 'a> {
    intervals: &'r [Interval],
    answered: usize,
    claims: RegisterEffects<'r, 'a>,
    nodes: Vec<ValueProducer>,
    /// The node of each swap and observed write. Empty if there are no swaps or appends, because a write's node is then
    /// its content.
    made: Vec<u32>,
    numbering: VersionNumbering,
}

/// What the blocks say about the answered operations up to some return.
enum PrefixVerdict {
    /// They have an order.
    Ordered(OrderedBlocks),
    /// They have no order. The prefix up to this moment probably has none either.
    Refuted(LogicalTime),
}

/// Blocks in order.
struct OrderedBlocks {
    order: Vec<BlockStart>,
    /// Per node the one that was made from it.
    next: Vec<u32>,
}

/// The start of a block.
#[derive(Clone, Copy)]
enum BlockStart {
    Node(u32),
    /// An operation that nobody observed.
    Alone(u32),
}

/// A write and the operations that must directly follow it in every order, with their time bounds.
#[derive(Clone, Copy)]
struct OperationBlock {
    root: BlockStart,
    first_return: LogicalTime,
    last_call: LogicalTime,
    /// The moment by which the last invoked operation certainly took effect.
    until: LogicalTime,
}

/// The time bounds of a node's reads.
#[derive(Clone, Copy)]
struct ReadTimeBounds {
    first_return: LogicalTime,
    last_call: LogicalTime,
    /// The return of the one that was called last.
    until: LogicalTime,
    /// When the node is first certain to be in the order.
    evidence: LogicalTime,
    is_kept: bool,
}

const NO_READS: ReadTimeBounds =
    ReadTimeBounds { first_return: NEVER, last_call: 0, until: 0, evidence: NEVER, is_kept: false };

impl<'r, 'a> RegisterChecker<'r, 'a> {
    /// The first `answered` operations were answered. `None` if it is not certain what the reads observed.
    pub(crate) fn new(
        intervals: &'r [Interval],
        answered: usize,
        mut claims: RegisterEffects<'r, 'a>,
    ) -> Option<Self> {
        let numbering = VersionNumbering::distinguished(intervals, answered, &mut claims)?;
        Self::of(intervals, answered, claims, numbering)
    }

    fn of(
        intervals: &'r [Interval],
        answered: usize,
        mut claims: RegisterEffects<'r, 'a>,
        numbering: VersionNumbering,
    ) -> Option<Self> {
        let nobody = ValueProducer { operation: None, before: None };
        let writers = reads_from(&mut claims)?;
        let mut nodes: Vec<ValueProducer> = writers.iter().map(|writer| writer.unwrap_or(nobody)).collect();
        let mut made = Vec::new();
        if claims.has_swaps || claims.has_appends {
            made.resize(intervals.len(), NONE);
            for (value, writer) in (0..).zip(writers) {
                if let Some(ValueProducer { operation: Some(operation), .. }) = writer {
                    made[operation as usize] = value;
                }
            }
            for (at, operation) in claims.operations.iter().enumerate() {
                if let (InternedOp::Swap { old, .. }, NONE) = (operation, made[at]) {
                    made[at] = nodes.len() as u32;
                    nodes.push(ValueProducer { operation: Some(at as u32), before: Some(*old) });
                }
            }
        }
        Some(Self { intervals, answered, claims, nodes, made, numbering })
    }

    /// Judges the part.
    pub(crate) fn decide(self) -> RegisterVerdict<'r, 'a> {
        match self.blocks(self.answered) {
            PrefixVerdict::Ordered(blocks) if self.is_any_refused() => {
                let order = self.linearization(self.answered, &blocks);
                self.with_refused(&order).map_or(RegisterVerdict::Unsure, RegisterVerdict::Proposed)
            }
            PrefixVerdict::Ordered(_) => RegisterVerdict::Linearizable,
            PrefixVerdict::Refuted(_) if self.numbering.has_guesses() => RegisterVerdict::Misguessed(self),
            PrefixVerdict::Refuted(until) => RegisterVerdict::Refuted(self.refuted(until)),
        }
    }

    /// Tries to refute the part without the guesses.
    pub(crate) fn refute_without_guesses(self) -> Option<RegisterRefutation> {
        let Self { intervals, answered, mut claims, mut numbering, .. } = self;
        numbering.drop_guesses(&mut claims);
        let this = Self::of(intervals, answered, claims, numbering)?;
        match this.blocks(answered) {
            PrefixVerdict::Ordered(_) => None,
            PrefixVerdict::Refuted(until) => Some(this.refuted(until)),
        }
    }

    /// Locates the failing operation, which is probably before `until`.
    fn refuted(&self, until: LogicalTime) -> RegisterRefutation {
        let (failing, blocks) = self.last_ordered(until);
        RegisterRefutation { failing, placed: self.linearization(failing, &blocks) }
    }

    /// The length and blocks of the longest prefix of answered operations that has an order. The whole has none, and
    /// `until` is a guess at where it fails.
    fn last_ordered(&self, until: LogicalTime) -> (usize, OrderedBlocks) {
        let count = |until: LogicalTime| self.intervals[..self.answered].partition_point(|o| o.end < until);
        let (mut low, mut high, mut guess) = (0, self.answered, count(until));
        let mut ordered = OrderedBlocks { order: Vec::new(), next: vec![NONE; self.nodes.len()] };
        // This is a binary search, but `guess` is nearly always close to the answer. The first three probes therefore
        // use `guess` or the upper end instead of the midpoint.
        for is_guess in [true, true, true, false].into_iter().chain(std::iter::repeat(false)) {
            if high - low <= 1 {
                break;
            }
            let at = if is_guess && low < guess && guess < high {
                guess
            } else if is_guess {
                high - 1
            } else {
                low.midpoint(high)
            };
            match self.blocks(at) {
                PrefixVerdict::Ordered(blocks) => (low, ordered) = (at, blocks),
                PrefixVerdict::Refuted(until) => (high, guess) = (at, count(until)),
            }
        }
        (low, ordered)
    }

    /// The node of a swap, and of a write if it was observed.
    fn made(&self, at: usize) -> Option<u32> {
        match self.claims.operations[at] {
            InternedOp::Write(value) if self.made.is_empty() => {
                self.claims.usage[value as usize].is_observed.then_some(value)
            }
            _ => Some(self.made[at]).filter(|node| *node != NONE),
        }
    }

    fn is_any_refused(&self) -> bool {
        self.claims.operations.iter().any(|operation| matches!(operation, InternedOp::Refused(_)))
    }

    /// The blocks of the operations that were invoked before the `answered`th return. Those that
    /// returned later count as unanswered.
    fn blocks(&self, answered: usize) -> PrefixVerdict {
        let mut reads = vec![NO_READS; self.nodes.len()];
        let mut blocks = Vec::with_capacity(answered);
        for (at, operation) in self.intervals[..answered].iter().enumerate() {
            let (call, end) = (operation.call + 1, operation.end + 1);
            let node = match self.claims.operations[at] {
                InternedOp::Read(value) => {
                    let reads = &mut reads[value as usize];
                    reads.first_return = reads.first_return.min(end);
                    if call > reads.last_call {
                        (reads.last_call, reads.until) = (call, end);
                    }
                    value
                }
                InternedOp::Write(_) | InternedOp::Swap { .. } => match self.made(at) {
                    Some(node) => node,
                    None => {
                        blocks.push(alone(at, call, end));
                        continue;
                    }
                },
                InternedOp::Append(_) | InternedOp::Refused(_) => continue,
            };
            let reads = &mut reads[node as usize];
            reads.evidence = reads.evidence.min(end);
            reads.is_kept = true;
        }
        // If a swap took effect, the value that it replaced must have been written earlier. Follow each chain of swaps
        // backwards, and mark the replaced values as needed (`is_kept`).
        for node in 0..if self.made.is_empty() { 0 } else { self.nodes.len() } {
            let mut node = node;
            while let (true, Some(before)) = (reads[node].is_kept, self.nodes[node].before) {
                let evidence = reads[node].evidence;
                node = before as usize;
                let reads = &mut reads[node];
                reads.evidence = reads.evidence.min(evidence);
                if std::mem::replace(&mut reads.is_kept, true) {
                    break;
                }
            }
        }
        match self.chains(answered, &reads, &mut blocks) {
            Ok(next) => in_order(&blocks, next),
            Err(until) => PrefixVerdict::Refuted(until),
        }
    }

    /// Adds the blocks with several operations, and the unobserved appends. Returns each node's successor, or as an
    /// error the moment at which ordering fails.
    fn chains(
        &self,
        answered: usize,
        reads: &[ReadTimeBounds],
        blocks: &mut Vec<OperationBlock>,
    ) -> Result<Vec<u32>, LogicalTime> {
        let limit = match answered {
            0 => 0,
            _ if answered == self.answered => NEVER,
            _ => self.intervals[answered - 1].end + 1,
        };
        let mut next = vec![NONE; self.nodes.len()];
        let mut is_used = vec![false; if self.claims.has_appends { self.intervals.len() } else { 0 }];
        let mut kept = 0;
        for (node, writer) in self.nodes.iter().enumerate() {
            let evidence = reads[node].evidence;
            if !reads[node].is_kept {
                continue;
            }
            kept += 1;
            match writer.operation {
                Some(maker) if self.intervals[maker as usize].call + 1 > limit => return Err(evidence),
                // An append takes effect only once, so it cannot have produced two different values.
                Some(maker)
                    if self.claims.has_appends && std::mem::replace(&mut is_used[maker as usize], true) =>
                {
                    return Err(NEVER);
                }
                None if node != INITIAL as usize => return Err(evidence),
                _ => {}
            }
            if let Some(before) = writer.before {
                let other = std::mem::replace(&mut next[before as usize], node as u32);
                if other != NONE {
                    return Err(evidence.max(reads[other as usize].evidence));
                }
            }
        }
        for (node, writer) in self.nodes.iter().enumerate() {
            if reads[node].is_kept && writer.before.is_none() {
                blocks.push(self.chain(node as u32, answered, reads, &next, &mut kept)?);
            }
        }
        if kept > 0 {
            // Every chain of swaps must start at a plain write. Some observed values are on no such chain, so the swaps
            // that produce them form a cycle.
            return Err(NEVER);
        }
        if self.claims.has_appends {
            for (at, operation) in self.intervals[..answered].iter().enumerate() {
                if !is_used[at] && matches!(self.claims.operations[at], InternedOp::Append(_)) {
                    blocks.push(alone(at, operation.call + 1, operation.end + 1));
                }
            }
        }
        Ok(next)
    }

    /// The zone of one chain, whose operations must be in its order.
    fn chain(
        &self,
        root: u32,
        answered: usize,
        reads: &[ReadTimeBounds],
        next: &[u32],
        left: &mut usize,
    ) -> Result<OperationBlock, LogicalTime> {
        let mut block =
            OperationBlock { root: BlockStart::Node(root), first_return: NEVER, last_call: 0, until: 0 };
        let mut node = root;
        while node != NONE {
            *left -= 1;
            let seen = &reads[node as usize];
            let (call, end) = match self.nodes[node as usize].operation {
                None => (0, 0),
                Some(maker) if (maker as usize) < answered => {
                    let maker = &self.intervals[maker as usize];
                    (maker.call + 1, maker.end + 1)
                }
                Some(maker) => (self.intervals[maker as usize].call + 1, NEVER),
            };
            block.add(call, end, if end == NEVER { seen.evidence } else { end })?;
            if seen.first_return < block.last_call {
                return Err(seen.first_return.max(block.until));
            }
            block.first_return = block.first_return.min(seen.first_return);
            if seen.last_call > block.last_call {
                (block.last_call, block.until) = (seen.last_call, seen.until);
            }
            node = next[node as usize];
        }
        Ok(block)
    }

    /// The operations in the order of their blocks.
    fn linearization(&self, answered: usize, blocks: &OrderedBlocks) -> Vec<u32> {
        let mut starts = vec![0_u32; self.nodes.len() + 1];
        let read = |at: usize| match self.claims.operations[at] {
            InternedOp::Read(value) => Some(value as usize),
            _ => None,
        };
        for value in (0..answered).filter_map(read) {
            starts[value + 1] += 1;
        }
        for node in 0..self.nodes.len() {
            starts[node + 1] += starts[node];
        }
        let mut fill = starts.clone();
        let mut readers = vec![0_u32; starts[self.nodes.len()] as usize];
        for at in 0..answered {
            if let Some(value) = read(at) {
                readers[fill[value] as usize] = at as u32;
                fill[value] += 1;
            }
        }
        let mut order = Vec::with_capacity(answered);
        for root in &blocks.order {
            let mut node = match *root {
                BlockStart::Node(node) => node,
                BlockStart::Alone(operation) => {
                    order.push(operation);
                    continue;
                }
            };
            while node != NONE {
                order.extend(self.nodes[node as usize].operation);
                let (from, to) = (starts[node as usize], starts[node as usize + 1]);
                order.extend_from_slice(&readers[from as usize..to as usize]);
                node = blocks.next[node as usize];
            }
        }
        order
    }

    /// Inserts the refused swaps into an order of all other operations. `None` if they do not fit.
    fn with_refused(&self, order: &[u32]) -> Option<Vec<u32>> {
        let known = &self.intervals[..self.answered];
        // `contents[i]` is the register's value before position `i` of the order. After an append that nobody observed,
        // assume that the value equals no value in the history. The caller replays the final order, which catches a
        // wrong assumption.
        let mut contents = vec![INITIAL];
        let mut position_of = vec![NONE; self.intervals.len()];
        for (position, at) in order.iter().enumerate() {
            position_of[*at as usize] = position as u32;
            contents.push(match self.claims.operations[*at as usize] {
                InternedOp::Write(value) | InternedOp::Swap { new: value, .. } => value,
                InternedOp::Append(_) => self.made[*at as usize],
                InternedOp::Read(_) | InternedOp::Refused(_) => contents[position],
            });
        }
        // Take the `n` operations that returned first. `behind[n]` is the first position in `order` after all of them.
        let mut behind = vec![0];
        let mut inserted: Vec<(u32, u32)> = Vec::new();
        for (at, operation) in known.iter().enumerate() {
            let mut position = behind[at];
            if let InternedOp::Refused(old) = self.claims.operations[at] {
                let returned = sorting::partition_point_near(known, at, |o| o.end < operation.call);
                let mut own = behind[returned];
                while contents
                    .get(own as usize)
                    .is_some_and(|content| self.numbering.have_equal_content(*content, old))
                {
                    own += 1;
                }
                if own as usize >= contents.len() {
                    return None;
                }
                inserted.push((own, at as u32));
                position = position.max(own);
            } else {
                position = position.max(position_of[at] + 1);
            }
            behind.push(position);
        }
        inserted.sort_unstable();
        let mut inserted = inserted.into_iter().peekable();
        let mut whole = Vec::with_capacity(self.intervals.len());
        for position in 0..=order.len() {
            while let Some((_, at)) = inserted.next_if(|(own, _)| *own as usize == position) {
                whole.push(at);
            }
            whole.extend(order.get(position));
        }
        Some(whole)
    }
}

impl OperationBlock {
    /// Adds an operation at the end of the block.
    fn add(&mut self, call: LogicalTime, end: LogicalTime, until: LogicalTime) -> Result<(), LogicalTime> {
        if end < self.last_call {
            return Err(end.max(self.until));
        }
        self.first_return = self.first_return.min(end);
        if call > self.last_call {
            (self.last_call, self.until) = (call, until);
        }
        Ok(())
    }
}

fn alone(at: usize, call: LogicalTime, end: LogicalTime) -> OperationBlock {
    OperationBlock { root: BlockStart::Alone(at as u32), first_return: end, last_call: call, until: end }
}

/// Orders the blocks, unless two must precede each other.
fn in_order(blocks: &[OperationBlock], next: Vec<u32>) -> PrefixVerdict {
    let moments: Vec<LogicalTime> =
        blocks.iter().map(|block| block.first_return.min(block.last_call)).collect();
    let sorted = sorting::sorted(&moments);
    let (mut last_call, mut until) = (0, 0);
    let mut order = Vec::with_capacity(blocks.len());
    for position in sorted {
        let block = &blocks[position as usize];
        if block.first_return < last_call {
            return PrefixVerdict::Refuted(until.max(block.until));
        }
        if block.last_call > last_call {
            (last_call, until) = (block.last_call, block.until);
        }
        order.push(block.root);
    }
    PrefixVerdict::Ordered(OrderedBlocks { order, next })
}
