//! The planted bugs of placement. Each function leaves it unchanged unless its bug is planted.

use contract::{Bug, Bugs, NodeId};

/// [`Bug::RemovedBeforeAdded`]: the group has two voters during a move, and the loss of either stops it.
pub(super) fn removes_first(bugs: Bugs, leaving: Option<NodeId>) -> bool {
    leaving.is_some() && bugs.has(Bug::RemovedBeforeAdded)
}

/// [`Bug::ReplicaIdReused`]: peers take the new, empty replica for the old one.
pub(super) fn next_generation(bugs: Bugs, last: u8) -> u8 {
    last + u8::from(!bugs.has(Bug::ReplicaIdReused))
}

/// [`Bug::NewLearnerRemoved`]: every learner counts as left over, so each move starts again and again.
pub(super) fn removes_new_learner(bugs: Bugs) -> bool {
    bugs.has(Bug::NewLearnerRemoved)
}
