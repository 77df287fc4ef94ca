//! Swizzling, as FoundationDB does it: the links of some nodes are clogged one node after the other,
//! and freed in another order.

use std::fmt;
use std::time::Duration;

use contract::NodeId;
use serde::{Deserialize, Serialize};

use super::parameters::Parameters;
use super::{Injected, UndoAction};
use crate::config::Links;
use crate::kernel::KernelState;
use crate::latency::nanos;
use crate::network::PartitionId;
use crate::network::blocks::Blocking;
use crate::queue::QueuedEventKind;
use crate::rng::{Purpose, philox};
use crate::slab::SlabTicket;
use crate::world::World;

/// Clogs nodes one by one in the first half of its duration, and frees them in the second. Both orders and all times
/// are drawn.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Swizzle {
    /// The nodes to clog.
    pub nodes: Vec<NodeId>,
    /// How long it takes in all.
    pub over: Duration,
}

/// A scheduled clog or release of one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClogOrRelease {
    swizzle: u64,
    node: NodeId,
    clogs: bool,
}

/// The nodes that an active swizzle has clogged.
#[derive(Debug, Default)]
pub(crate) struct CloggedNodes(Vec<(NodeId, PartitionId)>);

impl Swizzle {
    pub(super) fn planned(nodes: Vec<NodeId>, with: &dyn Parameters) -> Self {
        Self { nodes, over: with.lasts() }
    }

    pub(super) fn apply<M>(&self, world: &World<M>) -> Injected {
        let state = &mut *world.kernel().state.borrow_mut();
        let (injected, swizzle) = state.faults.begin(UndoAction::Swizzle);
        state.faults.swizzles.insert(swizzle, CloggedNodes::default());
        let key = state.faults.keys.key(Purpose::SWIZZLE, swizzle);
        let half = (nanos(self.over) / 2).max(1);
        for node in &self.nodes {
            let draw = philox(key, 0, u64::from(node.0));
            for (clogs, word) in [(true, draw[0]), (false, draw[1])] {
                let within = (u64::from(word) * half) >> 32;
                let at = state.now.0 + within + if clogs { 0 } else { half };
                let ticket: SlabTicket =
                    state.swizzle_actions.insert(ClogOrRelease { swizzle, node: *node, clogs });
                state.queue.push(contract::Time(at), draw[3], QueuedEventKind::Swizzle, ticket);
            }
        }
        injected
    }
}

impl fmt::Display for Swizzle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("swizzle")?;
        self.nodes.iter().try_for_each(|node| write!(f, " {node}"))?;
        write!(f, " over {:?}", self.over)
    }
}

impl KernelState {
    /// Carries out a scheduled action, unless its swizzle has ended.
    pub(crate) fn swizzle_action_pops(&mut self, ticket: SlabTicket) {
        let Some(ClogOrRelease { swizzle, node, clogs }) = self.swizzle_actions.remove(ticket) else {
            return;
        };
        if !self.faults.swizzles.contains_key(&swizzle) {
            return;
        }
        self.fault_event(u64::from(clogs) + 1, || format!("{} {node}", if clogs { "clog" } else { "free" }));
        if clogs {
            let id = self.block(vec![Links::at(node)], Blocking::Hold);
            self.faults.swizzles.entry(swizzle).or_default().0.push((node, id));
        } else {
            let clogged = &mut self.faults.swizzles.entry(swizzle).or_default().0;
            if let Some(at) = clogged.iter().position(|(other, _)| *other == node) {
                let (_, id) = clogged.remove(at);
                self.unblock(id);
            }
        }
    }

    /// Ends a swizzle and frees the nodes that it still clogs.
    pub(super) fn end_swizzle(&mut self, swizzle: u64) {
        for (_, id) in self.faults.swizzles.remove(&swizzle).unwrap_or_default().0 {
            self.unblock(id);
        }
    }
}
