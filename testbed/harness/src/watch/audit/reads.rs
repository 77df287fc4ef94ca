//! Leases, and the confirmation of reads.
//!
//! A peer confirms a read by a round trip that begins after the read has arrived.

use std::collections::BTreeMap;

use contract::{Effect, Epoch, Index, Membership, NodeId, Replica, RequestId, Role, View};

use super::round_trips::RoundTrips;
use crate::watch::monitor::Breach;

/// Counts the messages and reads that the group's replicas have received.
type Tick = u64;

#[derive(Clone, Default)]
struct NodeState {
    /// When each open read arrived.
    reads: BTreeMap<RequestId, Tick>,
    /// Its membership after its previous event.
    membership: Membership,
    /// Whether it handles a message or a read. Otherwise it may have woken from a pause, with more timers overdue.
    has_input: bool,
}

pub(super) struct ReadAudit {
    now: Tick,
    round_trips: RoundTrips<Tick>,
    nodes: Vec<NodeState>,
    /// The highest commit index that any replica has had.
    commit: Index,
    /// The highest epoch in which a leader has raised that index, and that leader.
    led: Option<(Epoch, NodeId)>,
}

impl ReadAudit {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            now: 0,
            round_trips: RoundTrips::new(nodes),
            nodes: vec![NodeState::default(); nodes],
            commit: Index::ZERO,
            led: None,
        }
    }

    pub(super) fn started(&mut self, node: NodeId) {
        self.nodes[node.slot()].reads.clear();
    }

    fn input(&mut self, node: NodeId) {
        self.now += 1;
        self.nodes[node.slot()].has_input = true;
    }

    pub(super) fn receives(&mut self, node: NodeId, from: NodeId) {
        self.input(node);
        self.round_trips.receives(self.now, node, from);
    }

    pub(super) fn arrives(&mut self, node: NodeId, request: RequestId) {
        self.input(node);
        self.nodes[node.slot()].reads.insert(request, self.now);
    }

    /// Whether the node's current event is a message or a read. Only then does its lease count.
    pub(super) fn take_input(&mut self, node: NodeId) -> bool {
        std::mem::take(&mut self.nodes[node.slot()].has_input)
    }

    pub(super) fn check_lease(&mut self, node: NodeId, holds_lease: bool, view: &View) -> Result<(), Breach> {
        // An election alone does no harm. In Multi-Paxos, an outdated membership can elect a leader that decides nothing.
        if view.role == Role::Leader && view.commit > self.commit {
            self.led = self.led.max(Some((view.epoch, node)));
        }
        self.commit = self.commit.max(view.commit);
        match self.led {
            Some((epoch, leader)) if epoch > view.epoch && holds_lease => {
                let message = format!(
                    "{node} holds a lease in {}, although {leader} has committed in {epoch}",
                    view.epoch
                );
                Err(Breach::new([node, leader], message))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn check_reads<R: Replica>(
        &mut self,
        node: NodeId,
        replica: &R,
        view: &View,
        effects: &[Effect<R>],
    ) -> Result<(), Breach> {
        let NodeState { reads, membership: before, .. } = &mut self.nodes[node.slot()];
        let membership = replica.membership();
        let mut checked = Ok(());
        for effect in effects {
            let (Effect::ReadAt { request, .. } | Effect::Reject { request, .. }) = effect else { continue };
            let Some(arrived) = reads.remove(request) else { continue };
            let confirms = |voter: NodeId| {
                voter == node || self.round_trips.echo(node, voter).is_some_and(|at| at > arrived)
            };
            // A follower that serves reads has asked its leader. The event may have changed the membership.
            let is_unconfirmed = matches!(effect, Effect::ReadAt { .. })
                && view.role == Role::Leader
                && !replica.holds_lease()
                && !membership.is_quorum(confirms)
                && !before.is_quorum(confirms);
            if is_unconfirmed {
                let heard = Membership::of(membership.all().filter(|member| confirms(*member)));
                let message = format!(
                    "{node} served a read in {} that only {heard} had confirmed, of the members {membership}",
                    view.epoch
                );
                checked = Err(Breach::new(membership.all().chain([node]), message));
            }
        }
        // The comparison is slow, and a follower that needs a quorum cannot lead after its next event.
        if view.role != Role::Follower && before != membership {
            before.clone_from(membership);
        }
        checked
    }
}
