//! The basis of a lease, judged for as long as it is held.
//!
//! A follower supports no other leader for its shortest time to suspect one. So a quorum must have heard the leader within
//! that time, and have answered since.

use std::time::Duration;

use contract::{Membership, NodeId, Time, View};

use super::round_trips::RoundTrips;
use super::votes::VoteAudit;
use crate::watch::monitor::Breach;

/// The memberships under which a node has led.
#[derive(Clone, Default)]
struct Memberships {
    latest: Membership,
    /// Each has the time of its end. A lease may outlast the membership that gave it.
    former: Vec<(Membership, Time)>,
}

pub(super) struct LeaseAudit {
    suspicion: Duration,
    round_trips: RoundTrips<Time>,
    nodes: Vec<Memberships>,
}

impl LeaseAudit {
    pub(super) fn new(suspicion: Duration, nodes: usize) -> Self {
        Self { suspicion, round_trips: RoundTrips::new(nodes), nodes: vec![Memberships::default(); nodes] }
    }

    pub(super) fn receives(&mut self, now: Time, node: NodeId, from: NodeId) {
        self.round_trips.receives(now, node, from);
    }

    pub(super) fn leads(&mut self, now: Time, node: NodeId, members: &Membership) {
        let Memberships { latest, former } = &mut self.nodes[node.slot()];
        if latest != members {
            former.retain(|(_, ended)| now.since(*ended) <= self.suspicion);
            let replaced = std::mem::replace(latest, members.clone());
            former.push((replaced, now));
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
        let former = &self.nodes[node.slot()].former;
        let backs =
            |voter: NodeId| voter == node || self.round_trips.echo(node, voter).is_some_and(is_recent);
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
