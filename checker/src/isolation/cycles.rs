//! Finds dependency cycles.
//!
//! A cycle lies in one strongly connected component, which Tarjan's algorithm ("Depth-first search and linear graph
//! algorithms", 1972) finds in linear time. An acyclic history costs no more than that.
//!
//! The shortest cycle of a component is the most useful. A breadth-first search through every dependency would find it
//! in quadratic time. The searches therefore deepen iteratively: to depth two, then four, and so on until a cycle
//! appears. The cost grows with the cycle's length rather than the component's size. If a large, dense component
//! exhausts the work limit, the result is the shortest cycle through a sample of the dependencies.
//!
//! A [`CycleQuery`] defines which dependencies may follow each other. To detect adjacent anti-dependencies (`rw`), each
//! transaction counts as two *vertices*, one of them for arriving by an `rw`. The search finds cycles among vertices.

use super::graph::{DependencyGraph, DependencyKinds, Edge};

const NONE: u32 = u32::MAX;
/// The average visits allowed per dependency when searching a component for its shortest cycle.
const VISITS_PER_EDGE: u64 = 16;
/// Extra visits shared by all components: enough for an exact answer in small ones.
const VISITS_SPARE: u64 = 1 << 22;
/// Once the visits are spent, how many dependencies of a component are tried for a cycle of any length.
const PIVOTS_MAX: usize = 256;
/// How many are tried if a cycle is already found, to get a shorter one.
const SHORT_PIVOTS: usize = 16;

/// The kind of cycle to search for.
#[derive(Clone, Copy, Debug)]
pub(super) struct CycleQuery {
    /// The dependencies that it may contain.
    pub(super) kinds: DependencyKinds,
    /// It must contain one of these.
    pub(super) through: DependencyKinds,
    /// The constraint on its `rw` dependencies.
    pub(super) reads: RwConstraint,
}

/// A constraint on the `rw` dependencies of a cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RwConstraint {
    /// No constraint.
    Free,
    /// No two of them follow each other.
    Apart,
    /// There is exactly one.
    Single,
}

impl CycleQuery {
    /// The vertex that an edge leads to, if the query allows the edge from `vertex`.
    fn step(&self, vertex: u32, edge: &Edge) -> Option<u32> {
        if edge.why.kind() == DependencyKinds::ON {
            // This edge leaves an auxiliary node (see `FanOut`), so it is the rest of the previous dependency and not a
            // new one. Keep the vertex's low bit, which tracks anti-dependencies (`rw`) on the path.
            return Some(2 * edge.to + vertex % 2);
        }
        if !self.kinds.has(edge.why.kind()) {
            return None;
        }
        let is_rw = DependencyKinds::READS.has(edge.why.kind());
        match self.reads {
            RwConstraint::Free => Some(2 * edge.to),
            RwConstraint::Apart | RwConstraint::Single if is_rw && vertex % 2 == 1 => None,
            RwConstraint::Apart => Some(2 * edge.to + u32::from(is_rw)),
            // Once the path has taken an anti-dependency (`rw`), the vertex's low bit stays set, which rules out a
            // second one.
            RwConstraint::Single => Some(2 * edge.to + u32::from(is_rw || vertex % 2 == 1)),
        }
    }
}

/// The shortest cycle of each cyclic component among `members`, within the work limit.
pub(super) fn shortest_cycles(graph: &DependencyGraph, query: CycleQuery, members: &[u32]) -> Vec<Vec<Edge>> {
    // `Single` allows one anti-dependency (`rw`): a path starts at even vertices, and stays on odd vertices after its
    // `rw` edge. The path never returns to its first vertex, so it forms no strongly connected component. Compute the
    // components under the looser constraint `Apart` instead.
    let loose = match query.reads {
        RwConstraint::Single => CycleQuery { reads: RwConstraint::Apart, ..query },
        RwConstraint::Free | RwConstraint::Apart => query,
    };
    let components = components(graph, loose, Some(members));
    let mut component_of = vec![NONE; if components.is_empty() { 0 } else { 2 * graph.nodes() }];
    for (number, component) in (0..).zip(&components) {
        component.iter().for_each(|vertex| component_of[*vertex as usize] = number);
    }
    let reached = vec![BfsVisit::default(); component_of.len()];
    let mut search = CycleSearch { graph, query, reached, round: 0, visits: 0 };
    let mut spare = VISITS_SPARE;
    let mut found = Vec::new();
    for (number, component) in (0..).zip(&components) {
        let is_in = |vertex: u32| component_of[vertex as usize] == number;
        let pivots = pivots(graph, query, loose, component, is_in);
        let edges: usize = component.iter().map(|vertex| graph.from(vertex / 2).len()).sum();
        let own = VISITS_PER_EDGE * edges as u64;
        let before = search.visits;
        let is_open = |vertex| is_in(vertex) || (query.reads == RwConstraint::Single && is_in(vertex ^ 1));
        found.extend(search.shortest(&pivots, own + spare, is_open));
        spare -= (search.visits - before).saturating_sub(own).min(spare);
    }
    found
}

/// An edge from which the search for a cycle starts (a *pivot*), and the vertex that it leads to.
type CycleStartEdge = (Edge, u32);

/// The dependencies of a component that a cycle may pass through.
fn pivots(
    graph: &DependencyGraph,
    query: CycleQuery,
    loose: CycleQuery,
    component: &[u32],
    is_in: impl Fn(u32) -> bool,
) -> Vec<CycleStartEdge> {
    let mut pivots = Vec::new();
    for vertex in component {
        for edge in graph.from(vertex / 2).iter().filter(|edge| query.through.has(edge.why.kind())) {
            let after = loose.step(*vertex, edge).filter(|after| is_in(*after));
            pivots.extend(after.map(|after| (*edge, after)));
        }
    }
    // Each transaction has two vertices in the search graph, so the loop above may have added the same edge twice.
    pivots.sort_unstable();
    pivots.dedup();
    pivots
}

#[derive(Clone, Copy, Default)]
struct BfsVisit {
    round: u32,
    /// The previous vertex, and the index of the edge taken from it.
    before: (u32, u32),
}

/// The result of a search.
enum CycleSearchResult {
    Found(Vec<Edge>),
    /// No cycle passes through the dependency.
    Nowhere,
    /// No cycle is within the length limit.
    Longer,
}

struct CycleSearch<'g> {
    graph: &'g DependencyGraph,
    query: CycleQuery,
    reached: Vec<BfsVisit>,
    round: u32,
    /// How many dependencies were examined.
    visits: u64,
}

impl CycleSearch<'_> {
    /// The shortest cycle through a pivot, or just a short one if `visits` runs out.
    fn shortest(
        &mut self,
        pivots: &[CycleStartEdge],
        visits: u64,
        is_open: impl Fn(u32) -> bool,
    ) -> Option<Vec<Edge>> {
        let end = self.visits + visits;
        let mut most = 2;
        while self.visits < end {
            let mut shortest: Option<Vec<Edge>> = None;
            let mut is_all = true;
            for pivot in pivots {
                let most = shortest.as_ref().map_or(most, |shortest| shortest.len() - 1);
                if most < 2 || self.visits >= end {
                    break;
                }
                match self.cycle(pivot, most, &is_open) {
                    CycleSearchResult::Found(cycle) => shortest = Some(cycle),
                    CycleSearchResult::Nowhere => {}
                    CycleSearchResult::Longer => is_all = false,
                }
            }
            if shortest.is_some() || (is_all && self.visits < end) {
                return shortest;
            }
            most *= 2;
        }
        // The work limit was reached before any cycle was found. Search for a cycle of any length, starting from only a
        // sample of the candidate edges (`pivots`).
        let mut shortest: Option<Vec<Edge>> = None;
        let spread = pivots.iter().step_by(pivots.len().div_ceil(PIVOTS_MAX).max(1));
        for (tried, pivot) in spread.enumerate() {
            if shortest.is_some() && tried >= SHORT_PIVOTS {
                break;
            }
            let most = shortest.as_ref().map_or(usize::MAX, |shortest| shortest.len() - 1);
            if let CycleSearchResult::Found(cycle) = self.cycle(pivot, most, &is_open) {
                shortest = Some(cycle);
            }
        }
        shortest
    }

    /// A shortest cycle that starts with the pivot and has at most `most` dependencies.
    fn cycle(
        &mut self,
        (pivot, after): &CycleStartEdge,
        most: usize,
        is_open: impl Fn(u32) -> bool,
    ) -> CycleSearchResult {
        self.round += 1;
        let pivot_is_rw = DependencyKinds::READS.has(pivot.why.kind());
        let mut open = vec![*after];
        self.reached[*after as usize] = BfsVisit { round: self.round, before: (NONE, 0) };
        // Breadth-first search. `length` is the number of edges on the paths being extended, counting the start edge
        // `pivot`.
        let (mut next, mut length, mut length_ends) = (0, 1, 1);
        while next < open.len() {
            if next == length_ends {
                (length, length_ends) = (length + 1, open.len());
            }
            if length == most {
                return CycleSearchResult::Longer;
            }
            let vertex = open[next];
            next += 1;
            let edges = self.graph.from(vertex / 2);
            self.visits += edges.len() as u64;
            for (number, edge) in (0..).zip(edges) {
                let Some(to) = self.query.step(vertex, edge) else { continue };
                let closes = edge.to == pivot.from
                    && match self.query.reads {
                        RwConstraint::Free => true,
                        // The cycle's last edge is adjacent to its first edge, `pivot`, so they must not both be
                        // anti-dependencies (`rw`). `to` is odd if the last edge is an anti-dependency.
                        RwConstraint::Apart => !(pivot_is_rw && to % 2 == 1),
                        RwConstraint::Single => !(pivot_is_rw && DependencyKinds::READS.has(edge.why.kind())),
                    };
                if closes {
                    return CycleSearchResult::Found(self.way(pivot, vertex, *edge));
                }
                if is_open(to) && self.reached[to as usize].round != self.round {
                    self.reached[to as usize] = BfsVisit { round: self.round, before: (vertex, number) };
                    open.push(to);
                }
            }
        }
        CycleSearchResult::Nowhere
    }

    fn way(&self, pivot: &Edge, mut vertex: u32, last: Edge) -> Vec<Edge> {
        let mut way = vec![last];
        while let BfsVisit { before: (before, number), .. } = self.reached[vertex as usize]
            && before != NONE
        {
            way.push(self.graph.from(before / 2)[number as usize]);
            vertex = before;
        }
        way.push(*pivot);
        way.reverse();
        way
    }
}

/// The transactions that are on a cycle, sorted.
pub(super) fn members(graph: &DependencyGraph, query: CycleQuery) -> Vec<u32> {
    let vertices = components(graph, query, None).into_iter().flatten();
    let mut members: Vec<u32> = vertices.map(|vertex| vertex / 2).collect();
    members.sort_unstable();
    members.dedup();
    members
}

/// The strongly connected components that have more than one vertex, each sorted.
fn components(graph: &DependencyGraph, query: CycleQuery, members: Option<&[u32]>) -> Vec<Vec<u32>> {
    let vertices = 2 * graph.nodes();
    let mut tarjan = TarjanSearch {
        graph,
        query,
        number: vec![NONE; vertices],
        low: vec![0; vertices],
        is_open: vec![false; vertices],
        is_member: members.map(|members| {
            let mut is_member = vec![false; graph.nodes()];
            members.iter().for_each(|transaction| is_member[*transaction as usize] = true);
            is_member
        }),
        open: Vec::new(),
        next: 0,
        found: Vec::new(),
    };
    match members {
        Some(members) => members.iter().for_each(|transaction| tarjan.visit(2 * transaction)),
        None => (0..graph.nodes() as u32).for_each(|transaction| tarjan.visit(2 * transaction)),
    }
    tarjan.found
}

struct TarjanSearch<'g> {
    graph: &'g DependencyGraph,
    query: CycleQuery,
    number: Vec<u32>,
    low: Vec<u32>,
    is_open: Vec<bool>,
    is_member: Option<Vec<bool>>,
    open: Vec<u32>,
    next: u32,
    found: Vec<Vec<u32>>,
}

impl TarjanSearch<'_> {
    /// Iterative, because a path may include every vertex.
    fn visit(&mut self, root: u32) {
        if self.number[root as usize] != NONE {
            return;
        }
        let mut calls = vec![(root, 0)];
        self.enter(root);
        while let Some((vertex, edge)) = calls.last_mut() {
            let vertex = *vertex;
            let Some(next) = self.graph.from(vertex / 2).get(*edge) else {
                calls.pop();
                if let Some((before, _)) = calls.last() {
                    self.low[*before as usize] = self.low[*before as usize].min(self.low[vertex as usize]);
                }
                if self.low[vertex as usize] == self.number[vertex as usize] {
                    self.close(vertex);
                }
                continue;
            };
            *edge += 1;
            if self.is_member.as_ref().is_some_and(|is_member| !is_member[next.to as usize]) {
                continue;
            }
            let Some(to) = self.query.step(vertex, next) else { continue };
            if self.number[to as usize] == NONE {
                self.enter(to);
                calls.push((to, 0));
            } else if self.is_open[to as usize] {
                self.low[vertex as usize] = self.low[vertex as usize].min(self.number[to as usize]);
            }
        }
    }

    fn enter(&mut self, vertex: u32) {
        (self.number[vertex as usize], self.low[vertex as usize]) = (self.next, self.next);
        self.next += 1;
        self.is_open[vertex as usize] = true;
        self.open.push(vertex);
    }

    fn close(&mut self, vertex: u32) {
        let at = self
            .open
            .iter()
            .rposition(|open| *open == vertex)
            .expect("a component's root must be on Tarjan's stack");
        let mut component = self.open.split_off(at);
        component.iter().for_each(|vertex| self.is_open[*vertex as usize] = false);
        if component.len() > 1 {
            component.sort_unstable();
            self.found.push(component);
        }
    }
}
