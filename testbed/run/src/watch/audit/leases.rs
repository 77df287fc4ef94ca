//! The basis of a lease, judged for as long as it is held.
//!
//! A follower supports no other leader for its shortest time to suspect one. So a quorum must have heard the leader within
//! that time, and have answered since. The audit reads no message, so any message counts.

use std::time::Duration;

use contract::{Membership, NodeId, Time, View};

use super::votes::VoteAudit;
use crate::watch::monitor::Breach;

#[derive(Clone)]
struct NodeContacts {
    /// When it last heard from each peer.
    heard: Vec<Option<Time>>,
    /// When each peer had last heard from it, as of that peer's latest message.
    echoed: Vec<Option<Time>>,
    /// The latest membership under which it has led.
    members: Membership,
    /// Its earlier ones, each with the time of its end. A lease may outlast the membership that gave it.
    former: Vec<(Membership, Time)>,
}

pub(super) struct LeaseAudit {
    suspicion: Duration,
    nodes: Vec<NodeContacts>,
}

impl LeaseAudit {
    pub(super) fn new(suspicion: Duration, nodes: usize) -> Self {
        let contacts = NodeContacts {
            heard: vec![None; nodes],
            echoed: vec![None; nodes],
            members: Membership::default(),
            former: Vec::new(),
        };
        Self { suspicion, nodes: vec![contacts; nodes] }
    }

    pub(super) fn receives(&mut self, now: Time, node: NodeId, from: NodeId) {
        let echoed = self.nodes[from.slot()].heard[node.slot()];
        let contacts = &mut self.nodes[node.slot()];
        contacts.heard[from.slot()] = Some(now);
        contacts.echoed[from.slot()] = echoed;
    }

    pub(super) fn leads(&mut self, now: Time, node: NodeId, members: &Membership) {
        let contacts = &mut self.nodes[node.slot()];
        if contacts.members != *members {
            contacts.former.retain(|(_, ended)| now.since(*ended) <= self.suspicion);
            contacts.former.push((std::mem::replace(&mut contacts.members, members.clone()), now));
        }
    }

    /// Checks a node that holds a lease, and has no overdue timer.
    pub(super) fn check(
        &self,
        now: Time,
        node: NodeId,
        view: &View,
        members: &Membership,
        votes: &VoteAudit,
    ) -> Result<(), Breach> {
        if let Some((epoch, candidate)) = votes.successor(view.epoch, members) {
            let message = format!(
                "{node} holds a lease in {}, although a quorum has voted for {candidate} in {epoch}",
                view.epoch
            );
            return Err(Breach::new([node, candidate], message));
        }
        let is_recent = |at: Time| now.since(at) <= self.suspicion;
        let NodeContacts { echoed, former, .. } = &self.nodes[node.slot()];
        let backs = |voter: NodeId| {
            voter == node || echoed.get(voter.slot()).is_some_and(|at| at.is_some_and(is_recent))
        };
        if members.is_quorum(backs)
            || former.iter().any(|(members, ended)| is_recent(*ended) && members.is_quorum(backs))
        {
            return Ok(());
        }
        let backers = Membership::of(members.all().filter(|member| backs(*member)));
        let message = format!(
            "{node} holds a lease in {}, although only {backers} of the members {members} have heard it in the last {:?}",
            view.epoch, self.suspicion
        );
        Err(Breach::new([node], message))
    }
}
