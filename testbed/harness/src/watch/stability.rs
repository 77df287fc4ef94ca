//! Stability: a leader that reaches a quorum stays, and a node that hears no quorum starts no terms (Raft dissertation
//! §6.2 and §9.6).
//!
//! Unlike other invariants, this one depends on the network. One election proves nothing: a node may return with a
//! higher term, or a late message may arrive. So the monitor counts, and starts again whenever the faults change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use contract::{Epoch, NodeId, Role, Time, View};
use sim::fault::Fault;

use crate::nemesis::Nemesis;
use crate::spec::plan::{Kind, Length};
use crate::watch::monitor::Breach;

/// The monitor's name.
pub const NAME: &str = "stability";
/// The name that extends the monitor to links which lose some messages.
pub const UNDER_LOSS: &str = "stability-under-loss";

/// A leader must outlast the loss of this share of messages, in parts per million.
const LOSS_PPM_MAX: u32 = 150_000;

/// How many depositions or futile elections under unchanged faults make a finding.
const TIMES: u32 = 4;
/// Leaders that fall within this time count as one. A healed link may deliver several old elections at once.
const AT_ONCE: Duration = Duration::from_millis(100);

/// Which nodes can reach a quorum under the active faults.
#[derive(Default, PartialEq, Eq)]
pub struct Connectivity {
    /// The faults and requests so far.
    fired: usize,
    /// Nodes that could lead undisturbed.
    connected: BTreeSet<NodeId>,
    /// Nodes that hear no quorum.
    isolated: BTreeSet<NodeId>,
}

impl Connectivity {
    /// Computes the connectivity under the active faults. `reaches` returns whether two nodes are up, and the link from
    /// the first to the second works.
    pub fn under_faults(nemesis: &Nemesis, nodes: u16, reaches: impl Fn(NodeId, NodeId) -> bool) -> Self {
        Self::tolerating(0, nemesis, nodes, reaches)
    }

    /// The same, but a node also counts as connected while links lose a few messages.
    pub fn under_loss(nemesis: &Nemesis, nodes: u16, reaches: impl Fn(NodeId, NodeId) -> bool) -> Self {
        Self::tolerating(LOSS_PPM_MAX, nemesis, nodes, reaches)
    }

    fn tolerating(
        loss_ppm: u32,
        nemesis: &Nemesis,
        nodes: u16,
        reaches: impl Fn(NodeId, NodeId) -> bool,
    ) -> Self {
        // Other faults than partitions, restarts and a small loss may rightly cause any number of elections.
        let harm = |(kind, fault): (Kind, &Fault)| match fault {
            Fault::Loss(loss) => Some(loss.ppm.max(1)),
            _ => (kind == Kind::Partition || kind.info().length == Length::Restart).then_some(0),
        };
        let is_clean = nemesis.in_force().map(harm).sum::<Option<u32>>().is_some_and(|ppm| ppm <= loss_ppm);
        let (nodes, memberships) = ((1..=nodes).map(NodeId), nemesis.memberships());
        let is_connected = |node: &NodeId| {
            let talks = |other| reaches(*node, other) && reaches(other, *node);
            // In a partial partition, a node that is cut off from the leader can still depose it by contacting the
            // leader's followers. Not every protocol prevents that (Ng, Haridi and Carbone, *Omni-Paxos*, Table 1).
            let intrudes = |from| !talks(from) && nodes.clone().any(|to| talks(to) && reaches(from, to));
            !nodes.clone().any(intrudes)
                && memberships
                    .iter()
                    .all(|it| it.votes(*node) && !it.is_witness(*node) && it.is_quorum(talks))
        };
        let is_isolated =
            |node: &NodeId| !memberships.iter().any(|it| it.is_quorum(|other| reaches(other, *node)));
        Self {
            fired: nemesis.fired().len(),
            connected: nodes.clone().filter(|node| is_clean && is_connected(node)).collect(),
            isolated: nodes.filter(is_isolated).collect(),
        }
    }
}

#[derive(Default)]
pub(crate) struct StabilityMonitor {
    connectivity: Connectivity,
    /// The highest epoch so far. A node that joins it has not started it.
    epoch: Epoch,
    deposed: u32,
    last_deposed: Time,
    terms_started: BTreeMap<NodeId, u32>,
}

impl StabilityMonitor {
    pub(crate) fn set_connectivity(&mut self, connectivity: Connectivity) {
        if connectivity != self.connectivity {
            *self = Self { connectivity, epoch: self.epoch, ..Self::default() };
        }
    }

    pub(crate) fn stepped(
        &mut self,
        now: Time,
        node: NodeId,
        before: &View,
        after: &View,
    ) -> Result<(), Breach> {
        if before.role == Role::Leader
            && after.role != Role::Leader
            && self.connectivity.connected.contains(&node)
            && now.since(self.last_deposed) > AT_ONCE
        {
            (self.deposed, self.last_deposed) = (self.deposed + 1, now);
            if self.deposed == TIMES {
                let message = format!(
                    "{node} stopped leading {} although it reaches a quorum; that happened {TIMES} times with no new fault",
                    before.epoch
                );
                return Err(Breach::new([node], message));
            }
        }
        let is_new = after.epoch > self.epoch;
        self.epoch = self.epoch.max(after.epoch);
        // A leader may appoint any follower as its successor, which then stands at once (dissertation §3.10). A node
        // that stands unasked has given up on its leader before.
        let is_appointed = before.role == Role::Follower && before.leader.is_some();
        if is_new && !is_appointed && self.connectivity.isolated.contains(&node) {
            let terms_started = self.terms_started.entry(node).or_default();
            *terms_started += 1;
            if *terms_started == TIMES {
                let message = format!(
                    "{node} started {TIMES} terms, up to {}, although it hears no quorum",
                    after.epoch
                );
                return Err(Breach::new([node], message));
            }
        }
        Ok(())
    }
}
