//! The monitor `placement`: a group never has fewer voters than at its start, and a deleted replica never returns.
//!
//! Either breach does harm only after further faults. The monitor does not wait for those.

use std::collections::BTreeSet;

use contract::placement::Assignment;
use contract::{Entry, GroupId, NodeId, Payload};

use super::monitor::Breach;

pub(crate) const NAME: &str = "placement";

pub(crate) struct PlacementMonitor {
    group: GroupId,
    voters: usize,
    deleted: BTreeSet<NodeId>,
    /// Whether any replica has applied a command.
    pub(crate) has_served: bool,
}

impl PlacementMonitor {
    pub(crate) fn new(first: &Assignment) -> Self {
        Self {
            group: first.group,
            voters: first.founders.voters.len(),
            deleted: BTreeSet::new(),
            has_served: false,
        }
    }

    pub(crate) fn assigned(&self, replica: NodeId) -> Result<(), Breach> {
        match self.deleted.contains(&replica) {
            true => {
                let message = format!(
                    "replica {replica} of {} starts again, without the state that was deleted",
                    self.group
                );
                Err(Breach::new([replica], message))
            }
            false => Ok(()),
        }
    }

    pub(crate) fn applied(&mut self, entry: &Entry) -> Result<(), Breach> {
        self.has_served |= entry.command().is_some();
        match &entry.payload {
            Payload::Membership(members) if members.voters.len() < self.voters => {
                let message =
                    format!("{} began with {} voters, and now has only {members}", self.group, self.voters);
                Err(Breach::new(members.all(), message))
            }
            _ => Ok(()),
        }
    }

    pub(crate) fn deleted(&mut self, replica: NodeId) {
        self.deleted.insert(replica);
    }

    pub(crate) fn deletions(&self) -> usize {
        self.deleted.len()
    }
}
