//! Stability: a leader that reaches a quorum stays, and a node that hears no quorum starts no terms (Raft dissertation
//! §6.2 and §9.6).
//!
//! Unlike other laws, this one depends on the network. One election proves nothing: a node may return with a higher
//! term, or a late message may arrive. So the monitor counts, and starts again whenever the faults change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{Epoch, NodeId, Role, Time, View};

use crate::monitor::Broken;
use crate::nemesis::Nemesis;
use crate::plan::{Kind, Length};

/// The monitor's name.
pub const NAME: &str = "stability";

/// How often it must happen under unchanged faults to be a finding.
const TIMES: u32 = 4;
/// Leaders that fall within this time count as one. A healed link may deliver several old elections at once.
const AT_ONCE: Duration = Duration::from_millis(100);

/// What the faults in force mean for elections.
#[derive(Default, PartialEq, Eq)]
pub struct Phase {
    /// The faults and requests so far.
    fired: usize,
    /// Nodes that could lead undisturbed.
    connected: BTreeSet<NodeId>,
    /// Nodes that hear no quorum.
    deaf: BTreeSet<NodeId>,
}

impl Phase {
    /// `reaches` tells whether two nodes are up, and the link from the first to the second is whole.
    pub fn of(nemesis: &Nemesis, nodes: u16, reaches: impl Fn(NodeId, NodeId) -> bool) -> Self {
        // Lost or slow messages, disks and processors justify any number of elections.
        let is_clean =
            nemesis.in_force().all(|kind| kind == Kind::Partition || kind.info().length == Length::Restart);
        let (nodes, memberships) = ((1..=nodes).map(NodeId), nemesis.memberships());
        let is_connected = |node: &NodeId| {
            let talks = |other| reaches(*node, other) && reaches(other, *node);
            // In a partial partition, a node that does not hear the leader can depose it through a third one. Not every
            // protocol prevents that (Ng, Haridi and Carbone, *Omni-Paxos*, Table 1).
            let intrudes = |from| !talks(from) && nodes.clone().any(|to| talks(to) && reaches(from, to));
            !nodes.clone().any(intrudes)
                && memberships
                    .iter()
                    .all(|it| it.votes(*node) && !it.is_witness(*node) && it.is_quorum(talks))
        };
        let is_deaf =
            |node: &NodeId| !memberships.iter().any(|it| it.is_quorum(|other| reaches(other, *node)));
        Self {
            fired: nemesis.fired().len(),
            connected: nodes.clone().filter(|node| is_clean && is_connected(node)).collect(),
            deaf: nodes.filter(is_deaf).collect(),
        }
    }
}

#[derive(Default)]
pub(crate) struct Stability {
    phase: Phase,
    /// The highest epoch so far. A node that joins it has not started it.
    epoch: Epoch,
    deposed: u32,
    last_deposed: Time,
    stood: BTreeMap<NodeId, u32>,
}

impl Stability {
    pub(crate) fn enter(&mut self, phase: Phase) {
        if phase != self.phase {
            *self = Self { phase, epoch: self.epoch, ..Self::default() };
        }
    }

    pub(crate) fn stepped(
        &mut self,
        now: Time,
        node: NodeId,
        before: &View,
        after: &View,
    ) -> Result<(), Broken> {
        if before.role == Role::Leader
            && after.role != Role::Leader
            && self.phase.connected.contains(&node)
            && now.since(self.last_deposed) > AT_ONCE
        {
            (self.deposed, self.last_deposed) = (self.deposed + 1, now);
            if self.deposed == TIMES {
                return Err(format!(
                    "{node} stopped leading {} although it reaches a quorum; that happened {TIMES} times with no new fault",
                    before.epoch
                ));
            }
        }
        let is_new = after.epoch > self.epoch;
        self.epoch = self.epoch.max(after.epoch);
        if is_new && self.phase.deaf.contains(&node) {
            let stood = self.stood.entry(node).or_default();
            *stood += 1;
            if *stood == TIMES {
                return Err(format!(
                    "{node} started {TIMES} terms, up to {}, although it hears no quorum",
                    after.epoch
                ));
            }
        }
        Ok(())
    }
}
