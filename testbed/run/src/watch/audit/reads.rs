//! Leases, and the confirmation of reads.
//!
//! The audit does not read messages. It knows that a peer confirms a read only by a round trip: the peer hears from the
//! leader after the read arrived, and then the leader hears from the peer.

use std::collections::BTreeMap;

use contract::{Effect, Epoch, Index, Membership, NodeId, Replica, RequestId, Role, View};

use crate::watch::monitor::Breach;

/// Counts the messages and reads that the group's replicas have received.
type Tick = u64;

#[derive(Clone)]
struct NodeContacts {
    /// When it last heard from each peer.
    heard: Vec<Tick>,
    /// When each peer had last heard from it, as of that peer's latest message.
    echoed: Vec<Tick>,
    /// When each open read arrived.
    reads: BTreeMap<RequestId, Tick>,
    /// Its membership after its previous event.
    membership: Membership,
    /// Whether it handles a message or a read. Otherwise it may have woken from a pause, with more timers overdue.
    has_input: bool,
}

pub(super) struct ReadAudit {
    now: Tick,
    nodes: Vec<NodeContacts>,
    /// The highest commit index that any replica has had.
    commit: Index,
    /// The highest epoch in which a leader has raised that index, and that leader.
    led: Option<(Epoch, NodeId)>,
}

impl ReadAudit {
    pub(super) fn new(nodes: usize) -> Self {
        let (reads, membership, has_input) = Default::default();
        let contacts =
            NodeContacts { heard: vec![0; nodes], echoed: vec![0; nodes], reads, membership, has_input };
        Self { now: 0, nodes: vec![contacts; nodes], commit: Index::ZERO, led: None }
    }

    pub(super) fn started(&mut self, node: NodeId) {
        self.nodes[node.slot()].reads.clear();
    }

    fn input(&mut self, node: NodeId) -> (&mut NodeContacts, Tick) {
        self.now += 1;
        let contacts = &mut self.nodes[node.slot()];
        contacts.has_input = true;
        (contacts, self.now)
    }

    pub(super) fn receives(&mut self, node: NodeId, from: NodeId) {
        let echoed = self.nodes[from.slot()].heard[node.slot()];
        let (contacts, now) = self.input(node);
        (contacts.heard[from.slot()], contacts.echoed[from.slot()]) = (now, echoed);
    }

    pub(super) fn arrives(&mut self, node: NodeId, request: RequestId) {
        let (contacts, now) = self.input(node);
        contacts.reads.insert(request, now);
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
        let NodeContacts { echoed, reads, membership: before, .. } = &mut self.nodes[node.slot()];
        let (membership, mut checked) = (replica.membership(), Ok(()));
        for effect in effects {
            let (Effect::ReadAt { request, .. } | Effect::Reject { request, .. }) = effect else { continue };
            let Some(arrived) = reads.remove(request) else { continue };
            let confirms =
                |voter: NodeId| voter == node || echoed.get(voter.slot()).is_some_and(|at| *at > arrived);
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
