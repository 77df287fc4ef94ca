//! A graph of "must come before" that grows, and shrinks again in reverse order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// No node, arrow or other index.
pub(super) const NONE: u32 = u32::MAX;

/// One node must come before another.
#[derive(Clone, Copy)]
pub(super) struct Arrow {
    pub(super) from: u32,
    pub(super) to: u32,
    /// Why it exists. The graph's owner defines the meaning.
    pub(super) cause: u32,
    /// The previous arrow out of `from`, and the previous one into `to`.
    earlier: [u32; 2],
}

/// Whether a walk follows arrows or goes against them.
#[derive(Clone, Copy)]
pub(super) enum Direction {
    Forward,
    Backward,
}

/// A directed graph. Arrows are numbered in the order in which they were added.
pub(super) struct Digraph {
    pub(super) arrows: Vec<Arrow>,
    /// Per node, the newest arrow out of it and the newest into it.
    newest: Vec<[u32; 2]>,
}

impl Digraph {
    pub(super) fn new(nodes: usize) -> Self {
        Self { arrows: Vec::new(), newest: vec![[NONE; 2]; nodes] }
    }

    pub(super) fn nodes(&self) -> usize {
        self.newest.len()
    }

    pub(super) fn add_node(&mut self) -> u32 {
        self.newest.push([NONE; 2]);
        self.newest.len() as u32 - 1
    }

    pub(super) fn add(&mut self, from: u32, to: u32, cause: u32) {
        let number = self.arrows.len() as u32;
        let out = std::mem::replace(&mut self.newest[from as usize][0], number);
        let into = std::mem::replace(&mut self.newest[to as usize][1], number);
        self.arrows.push(Arrow { from, to, cause, earlier: [out, into] });
    }

    /// Keeps the oldest `count` arrows.
    pub(super) fn truncate(&mut self, count: usize) {
        for Arrow { from, to, earlier, .. } in self.arrows.drain(count..).rev() {
            self.newest[from as usize][0] = earlier[0];
            self.newest[to as usize][1] = earlier[1];
        }
    }

    /// The arrows at a node, newest first, each with the node at its other end.
    pub(super) fn neighbours(&self, node: u32, direction: Direction) -> impl Iterator<Item = (u32, u32)> {
        let mut next = self.newest[node as usize][direction as usize];
        std::iter::from_fn(move || {
            let arrow = self.arrows.get(next as usize)?;
            let number = std::mem::replace(&mut next, arrow.earlier[direction as usize]);
            Some((number, [arrow.to, arrow.from][direction as usize]))
        })
    }

    fn in_degrees(&self) -> Vec<u32> {
        let mut degrees = vec![0; self.nodes()];
        self.arrows.iter().for_each(|arrow| degrees[arrow.to as usize] += 1);
        degrees
    }

    /// A topological order, by Kahn's algorithm. Of the possible next nodes, it takes the one with the lowest hint. A
    /// missing hint is zero.
    ///
    /// # Errors
    /// The arrows of a cycle, in order.
    pub(super) fn sorted(&self, hints: &[u64]) -> Result<Vec<u32>, Vec<u32>> {
        let mut waiting = self.in_degrees();
        let entry = |node: u32| Reverse((hints.get(node as usize).copied().unwrap_or(0), node));
        let mut ready = BinaryHeap::new();
        for node in (0..self.nodes() as u32).filter(|node| waiting[*node as usize] == 0) {
            ready.push(entry(node));
        }
        let mut order = Vec::with_capacity(self.nodes());
        while let Some(Reverse((_, node))) = ready.pop() {
            order.push(node);
            for (_, next) in self.neighbours(node, Direction::Forward) {
                waiting[next as usize] -= 1;
                if waiting[next as usize] == 0 {
                    ready.push(entry(next));
                }
            }
        }
        match waiting.iter().position(|count| *count > 0) {
            None => Ok(order),
            Some(node) => Err(self.cycle_before(node as u32, &waiting)),
        }
    }

    /// A short cycle among the nodes that still wait for a predecessor.
    fn cycle_before(&self, mut node: u32, waiting: &[u32]) -> Vec<u32> {
        let mut step_of = vec![NONE; self.nodes()];
        let mut walk = Vec::new();
        while step_of[node as usize] == NONE {
            step_of[node as usize] = walk.len() as u32;
            let (arrow, before) = self
                .neighbours(node, Direction::Backward)
                .find(|(_, before)| waiting[*before as usize] > 0)
                .expect("a node that waits must have a predecessor that waits");
            walk.push(arrow);
            node = before;
        }
        // The walk may have taken detours. Its newest arrow is the likeliest culprit, so close that one directly.
        let newest = *walk[step_of[node as usize] as usize..].iter().max().expect("a cycle has an arrow");
        let Arrow { from, to, .. } = self.arrows[newest as usize];
        let mut cycle = self.path(to, from, newest);
        cycle.push(newest);
        cycle
    }

    /// The arrows of a shortest path, among those numbered below `limit`. Such a path must exist.
    pub(super) fn path(&self, from: u32, to: u32, limit: u32) -> Vec<u32> {
        let mut via = vec![NONE; self.nodes()];
        let (mut reached, mut done) = (vec![from], 0);
        while from != to && via[to as usize] == NONE {
            let node = *reached.get(done).expect("a path must exist between the two nodes");
            done += 1;
            for (arrow, next) in self.neighbours(node, Direction::Forward) {
                if arrow < limit && via[next as usize] == NONE {
                    via[next as usize] = arrow;
                    reached.push(next);
                }
            }
        }
        self.retrace(from, to, &via)
    }

    /// The path that a search took. `via` holds the arrow by which it reached each node.
    pub(super) fn retrace(&self, from: u32, mut to: u32, via: &[u32]) -> Vec<u32> {
        let mut path = Vec::new();
        while to != from {
            path.push(via[to as usize]);
            to = self.arrows[via[to as usize] as usize].from;
        }
        path.reverse();
        path
    }

    /// Per node, the length of the longest path to it. A cycle is cut at an arbitrary node.
    pub(super) fn depths(&self) -> Vec<u64> {
        let mut waiting = self.in_degrees();
        let mut depths = vec![0; self.nodes()];
        let mut ready: Vec<u32> = (0..self.nodes() as u32).filter(|n| waiting[*n as usize] == 0).collect();
        let mut cut = 0;
        loop {
            while let Some(node) = ready.pop() {
                for (_, next) in self.neighbours(node, Direction::Forward) {
                    let next = next as usize;
                    if waiting[next] > 0 {
                        depths[next] = depths[next].max(depths[node as usize] + 1);
                        waiting[next] -= 1;
                        ready.extend((waiting[next] == 0).then_some(next as u32));
                    }
                }
            }
            let Some(skipped) = waiting[cut..].iter().position(|count| *count > 0) else { return depths };
            cut += skipped;
            waiting[cut] = 0;
            ready.push(cut as u32);
        }
    }
}
