//! The solver's candidate: an order of all moments that respects every arrow so far.
//!
//! A new arrow moves only nodes between its two ends (Pearce and Kelly, "A dynamic topological sort algorithm for
//! directed acyclic graphs", 2006). Removing an arrow moves nothing, so backtracking keeps the progress made elsewhere.
//!
//! The schedule is a witness once no two runs of a key overlap in it. It is enough to compare each run with its two
//! neighbours, and to compare again only when one of its nodes moves.

use super::digraph::{Digraph, Direction, NONE};
use super::polygraph::{Polygraph, Run};

/// A topological order of a polygraph, with the order of each key's runs in it.
pub(super) struct Schedule {
    /// Per node, its position.
    positions: Vec<u32>,
    /// How many arrows are known. The later ones are choices.
    known: u32,
    /// Each key's runs in their present order, at the indices that they have in `Polygraph::runs`. `NONE` separates
    /// the keys.
    sequence: Vec<u32>,
    /// Per run, its index in `sequence`.
    slots: Vec<u32>,
    /// The runs to compare with their neighbours. Two neighbours are in order unless one of them is here.
    pending: Vec<u32>,
    is_pending: Vec<bool>,
    /// An arrow from each node to every run that it bounds.
    bounds: Digraph,
    /// Per node, the arrow by which the current search reached it.
    via: Vec<u32>,
    /// How many arrows and runs were examined.
    pub(super) visits: u64,
}

impl Schedule {
    pub(super) fn new(polygraph: &Polygraph, order: &[u32]) -> Self {
        let (nodes, runs) = (order.len(), polygraph.runs.len());
        let mut positions = vec![0; nodes];
        (0..).zip(order).for_each(|(position, node)| positions[*node as usize] = position);
        let mut this = Self {
            positions,
            known: polygraph.graph.arrows.len() as u32,
            sequence: vec![NONE; runs],
            slots: vec![NONE; runs],
            pending: Vec::new(),
            is_pending: vec![true; runs],
            bounds: Digraph::new(nodes.max(runs)),
            via: vec![NONE; nodes],
            visits: 0,
        };
        let mut all: Vec<u64> = Vec::new();
        for of_key in &polygraph.choices {
            let first = all.len();
            for run in of_key.clone() {
                let Run { begin, commit, last, exit, .. } = polygraph.runs[run as usize];
                all.push(u64::from(this.positions[commit as usize]) << 32 | u64::from(run));
                let mut previous = NONE;
                for node in [begin, commit, last, exit] {
                    if std::mem::replace(&mut previous, node) != node {
                        this.bounds.add(node, run, NONE);
                    }
                }
            }
            all[first..].sort_unstable();
            for (slot, run) in of_key.clone().zip(&all[first..]) {
                this.sequence[slot as usize] = *run as u32;
                this.slots[*run as u32 as usize] = slot;
            }
        }
        // Work from early to late, so that the decisions behind a conflict are recent ones.
        all.sort_unstable();
        this.pending = all.iter().rev().map(|run| *run as u32).collect();
        this
    }

    /// Two runs of a key that overlap, in the order that is nearer to the schedule. `None` if there are none.
    pub(super) fn next_overlap(&mut self, runs: &[Run]) -> Option<[u32; 2]> {
        'pending: while let Some(run) = self.pending.last().copied() {
            self.visits += 2;
            let slot = self.slots[run as usize] as usize;
            for left in [slot - 1, slot] {
                let (a, b) = (self.sequence[left], self.sequence.get(left + 1).copied().unwrap_or(NONE));
                if a == NONE || b == NONE {
                    continue;
                }
                let forward = self.overlap(&runs[a as usize], &runs[b as usize]);
                if forward < 0 {
                    continue;
                }
                let backward = self.overlap(&runs[b as usize], &runs[a as usize]);
                if backward >= 0 {
                    return Some(if forward <= backward { [a, b] } else { [b, a] });
                }
                // The two have changed places in the schedule.
                self.sequence.swap(left, left + 1);
                self.slots.swap(a as usize, b as usize);
                let other = if a == run { b } else { a };
                if !std::mem::replace(&mut self.is_pending[other as usize], true) {
                    self.pending.push(other);
                }
                continue 'pending;
            }
            self.pending.pop();
            self.is_pending[run as usize] = false;
        }
        None
    }

    /// How far `first` reaches into `second`. It is negative if `first` comes wholly before.
    fn overlap(&self, first: &Run, second: &Run) -> i64 {
        let at = |node: u32| i64::from(self.positions[node as usize]);
        (at(first.last) - at(second.begin)).max(at(first.exit) - at(second.commit))
    }

    /// Moves nodes so that `from` comes before `to`.
    ///
    /// # Errors
    /// The arrows of a path from `to` to `from`.
    pub(super) fn put_before(&mut self, graph: &Digraph, from: u32, to: u32) -> Result<(), Vec<u32>> {
        if self.positions[from as usize] < self.positions[to as usize] {
            return Ok(());
        }
        let later = self.reach(graph, to, from, Direction::Forward)?;
        let mut moved = self.reach(graph, from, to, Direction::Backward)?;
        moved.extend(later);
        let mut places = moved.clone();
        places.sort_unstable();
        for (old, new) in moved.into_iter().zip(places).filter(|(old, new)| old != new) {
            self.positions[old as u32 as usize] = (new >> 32) as u32;
            for (_, run) in self.bounds.neighbours(old as u32, Direction::Forward) {
                if !std::mem::replace(&mut self.is_pending[run as usize], true) {
                    self.pending.push(run);
                }
            }
        }
        Ok(())
    }

    /// The nodes that `start` reaches without passing the position of `end`. Each is a word of position and node, and
    /// they are sorted.
    ///
    /// # Errors
    /// The path to `end`. Only a forward search may find one.
    fn reach(
        &mut self,
        graph: &Digraph,
        start: u32,
        end: u32,
        direction: Direction,
    ) -> Result<Vec<u64>, Vec<u32>> {
        let ends = [start, end].map(|node| self.positions[node as usize]);
        let between = ends[0].min(ends[1])..=ends[0].max(ends[1]);
        let entry = |node: u32| u64::from(self.positions[node as usize]) << 32 | u64::from(node);
        let (mut reached, mut done) = (vec![entry(start)], 0);
        // Chosen arrows are followed last. A cycle with fewer choices gives a shorter clause.
        let (mut chosen, mut followed): (Vec<(u32, u32)>, usize) = (Vec::new(), 0);
        while self.via[end as usize] == NONE {
            if let Some(node) = reached.get(done).map(|entry| *entry as u32) {
                done += 1;
                for (arrow, next) in graph.neighbours(node, direction) {
                    self.visits += 1;
                    if !between.contains(&self.positions[next as usize]) || self.via[next as usize] != NONE {
                        continue;
                    }
                    if arrow < self.known {
                        self.via[next as usize] = arrow;
                        reached.push(entry(next));
                    } else {
                        chosen.push((arrow, next));
                    }
                }
            } else if let Some((arrow, next)) = chosen.get(followed).copied() {
                followed += 1;
                if self.via[next as usize] == NONE {
                    self.via[next as usize] = arrow;
                    reached.push(entry(next));
                }
            } else {
                break;
            }
        }
        let path = (self.via[end as usize] != NONE).then(|| graph.retrace(start, end, &self.via));
        reached.iter().for_each(|entry| self.via[*entry as u32 as usize] = NONE);
        if let Some(path) = path {
            return Err(path);
        }
        reached.sort_unstable();
        Ok(reached)
    }
}
