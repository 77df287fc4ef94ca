//! Vector clocks, which answer in constant time whether one transaction precedes a node of a graph.
//!
//! Transactions are laid on *chains*, in which each precedes the next. A process is such a chain if its order counts.
//! A node's clock holds, per chain, the rank of the last moment that precedes the node or is the node. The number of
//! chains is limited, so that memory stays linear. A transaction may thus be on no chain, and nothing is known of it.

use super::digraph::{Digraph, Direction, NONE};

/// The limit on the entries of all clocks together: 64 MiB.
const ENTRIES_MAX: usize = 1 << 24;

/// The clocks of all nodes of an acyclic graph.
pub(super) struct VectorClocks {
    width: usize,
    entries: Vec<u32>,
    /// Per transaction, its chain and the rank of its first moment there. Ranks start at 1.
    places: Vec<(u32, u32)>,
}

/// A writer on a chain: its key, its chain and rank in one word, and the caller's number for it.
pub(super) type ChainedWriter = (u64, u64, u32);

impl VectorClocks {
    /// Computes the clocks along a topological `order`. The first nodes are the transactions' moments, `moments` for
    /// each. `processes` holds small numbers. Only wanted transactions are laid on chains.
    pub(super) fn new(
        graph: &Digraph,
        order: &[u32],
        moments: u32,
        processes: &[u32],
        is_wanted: &[bool],
    ) -> Self {
        let process_count = processes.iter().max().map_or(0, |last| *last as usize + 1);
        let affordable = (ENTRIES_MAX / graph.nodes().max(1)).max(8);
        let width = process_count.clamp(32, 128).min(affordable).min(processes.len());
        let mut entries = vec![0; width * graph.nodes()];
        let mut places = vec![(NONE, 0); processes.len()];
        let mut chain_of_process = vec![NONE; process_count];
        // Per chain, the rank of its last moment.
        let mut ends: Vec<u32> = Vec::new();
        let mut clock: Vec<u32> = Vec::new();
        for node in order {
            clock.fill(0);
            for (_, before) in graph.neighbours(*node, Direction::Backward) {
                let earlier = &entries[before as usize * width..][..clock.len()];
                clock.iter_mut().zip(earlier).for_each(|(own, earlier)| *own = (*own).max(*earlier));
            }
            let (transaction, moment) = ((node / moments) as usize, node % moments);
            if moment == 0 && is_wanted.get(transaction) == Some(&true) {
                let own = &mut chain_of_process[processes[transaction] as usize];
                let follows = |chain: &usize| *chain < ends.len() && clock[*chain] == ends[*chain];
                let unused = (ends.len() < width).then_some(ends.len());
                // A process gets a chain of its own if possible. Sharing one would break it for the other process.
                let preferred = if *own == NONE { unused } else { Some(*own as usize).filter(follows) };
                if let Some(chain) = preferred.or_else(|| (0..ends.len()).find(follows)).or(unused) {
                    if chain == ends.len() {
                        ends.push(0);
                        clock.push(0);
                    }
                    *own = chain as u32;
                    places[transaction] = (chain as u32, ends[chain] + 1);
                    ends[chain] += moments;
                }
            }
            if let Some((chain, rank)) = places.get(transaction).filter(|(chain, _)| *chain != NONE) {
                clock[*chain as usize] = rank + moment;
            }
            entries[*node as usize * width..][..clock.len()].copy_from_slice(&clock);
        }
        Self { width, entries, places }
    }

    /// The rank of the last moment on a chain that precedes a node, or zero.
    pub(super) fn rank_before(&self, node: u32, chain: u32) -> u32 {
        self.entries[node as usize * self.width + chain as usize]
    }

    /// Whether a transaction's first moment is known to precede a node, or is that node.
    pub(super) fn precedes(&self, transaction: u32, node: u32) -> bool {
        let (chain, rank) = self.places[transaction as usize];
        chain != NONE && rank <= self.rank_before(node, chain)
    }

    /// A transaction as a writer of `key`, if it is on a chain.
    pub(super) fn writer(&self, key: u64, transaction: u32, number: u32) -> Option<ChainedWriter> {
        let (chain, rank) = self.places[transaction as usize];
        (chain != NONE).then_some((key, u64::from(chain) << 32 | u64::from(rank), number))
    }
}

/// Splits the sorted writers of one key by chain.
pub(super) fn by_chain(writers: &[ChainedWriter]) -> Vec<(u32, &[ChainedWriter])> {
    writers.chunk_by(|a, b| a.1 >> 32 == b.1 >> 32).map(|chain| ((chain[0].1 >> 32) as u32, chain)).collect()
}

/// The number of the last writer on a chain up to `rank`, other than `except`.
pub(super) fn last_writer(chain: &[ChainedWriter], rank: u32, except: u32) -> Option<u32> {
    let count = chain.partition_point(|(_, place, _)| *place as u32 <= rank);
    chain[..count].iter().rev().map(|(.., number)| *number).find(|number| *number != except)
}
