//! One-to-many dependencies in a linear number of edges.
//!
//! Every reader of a key's last known version precedes every writer whose version nobody read. One edge per pair would
//! be quadratic, so the paths go through *gates*: nodes that are not transactions. Each member has two gates. One leads
//! to it and all later members, the other to it and all earlier ones. A member can thus reach all members but itself.

use super::graph::{Dependency, Edge, EdgeList};

/// Up to this many members get direct edges, which are easier to follow.
const FEW: usize = 4;

/// The targets of a one-to-many dependency. Large groups are reached through auxiliary nodes, to save edges.
pub(super) struct FanOut {
    /// The transactions, sorted by number, each with the value it wrote.
    members: Vec<(u32, u64)>,
    /// The first of its gates, if it has any.
    gates: Option<u32>,
}

impl FanOut {
    /// Builds a fan to these writers, each given with the value it wrote.
    pub(super) fn new(mut members: Vec<(u32, u64)>, edges: &mut EdgeList) -> Self {
        members.sort_unstable();
        members.dedup_by_key(|(writer, _)| *writer);
        if members.len() <= FEW {
            return Self { members, gates: None };
        }
        let (first, count) = (edges.nodes, members.len() as u32);
        edges.nodes += 2 * count;
        for (at, (writer, value)) in (0..).zip(&members) {
            let (onwards, back) = (first + at, first + count + at);
            for from in [onwards, back] {
                edges.all.push(Edge { from, to: *writer, why: Dependency::On { value: *value } });
            }
            let next = (at + 1 < count).then_some((onwards, onwards + 1));
            let before = (at > 0).then(|| (back, back - 1));
            let on = next.into_iter().chain(before);
            edges.all.extend(on.map(|(from, to)| Edge { from, to, why: Dependency::On { value: 0 } }));
        }
        Self { members, gates: Some(first) }
    }

    /// Orders `from` before all other members. `why` builds the dependency from a member's value.
    pub(super) fn lead(&self, from: u32, why: impl Fn(u64) -> Dependency, edges: &mut EdgeList) {
        let Some(first) = self.gates else {
            let others = self.members.iter().filter(|(writer, _)| *writer != from);
            edges.all.extend(others.map(|(to, value)| Edge { from, to: *to, why: why(*value) }));
            return;
        };
        let count = self.members.len() as u32;
        let mut to_gate = |to| edges.all.push(Edge { from, to, why: why(0) });
        match self.members.binary_search_by_key(&from, |(writer, _)| *writer) {
            Err(_) => to_gate(first),
            Ok(at) => {
                let at = at as u32;
                if at + 1 < count {
                    to_gate(first + at + 1);
                }
                if at > 0 {
                    to_gate(first + count + at - 1);
                }
            }
        }
    }
}
