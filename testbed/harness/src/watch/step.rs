//! The effect of an entry, as the first replica applies it.

use contract::{Batch, Change, GroupId, Index, Membership, NodeId};

use crate::hash;

/// Follows the steps of a group.
pub type StepListener = Box<dyn Fn(&Step<'_>)>;

/// An entry that is durable on a quorum, and takes effect for the first time.
#[non_exhaustive]
pub struct Step<'a> {
    /// The node that applies it.
    pub node: NodeId,
    /// Its group.
    pub group: GroupId,
    /// Its index in the log.
    pub index: Index,
    /// Its effect.
    pub effect: StepEffect<'a>,
}

/// The effect of an entry.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum StepEffect<'a> {
    /// The changes to the service's state.
    Changes(&'a Batch),
    /// The group's new members.
    Members(&'a Membership),
}

impl Step<'_> {
    /// A hash that similar steps share.
    ///
    /// A change counts by its kind, its family and the first byte of its key. A membership counts by its numbers of
    /// voters and learners.
    pub(crate) fn shape(&self) -> u64 {
        let of_change = |change: &Change| {
            let (kind, family, key) = match change {
                Change::Put { family, key, .. } => (0, family, key),
                Change::Delete { family, key } => (1, family, key),
                Change::DeleteRange { family, from, .. } => (2, family, from),
            };
            1 << (hash::of([kind, family.0.into(), key.first().copied().unwrap_or(0).into()]) % 64)
        };
        match self.effect {
            StepEffect::Changes(batch) => {
                batch.changes.iter().map(of_change).fold(0, |all, bit: u64| all | bit)
            }
            StepEffect::Members(members) => {
                hash::of([members.voters.len() as u64, members.learners.len() as u64])
            }
        }
    }
}
