//! Turns an action into operator requests.

use std::collections::BTreeSet;

use contract::{Control, Membership, NodeId};

use super::strike::nodes;
use crate::spec::plan::{Action, Kind, Setting, Targets, Word};

/// Returns an action's requests with their recipients, given the cluster's `leader` and `membership`.
pub(super) fn requests(action: &Action, leader: NodeId, membership: &Membership) -> Vec<(NodeId, Control)> {
    let Targets::Nodes(targets) = &action.aim else { unreachable!("an operator request must target nodes") };
    let named = nodes(targets);
    if named.is_empty() {
        return Vec::new();
    }
    match action.kind {
        Kind::Campaign => named.into_iter().map(|node| (node, Control::Campaign)).collect(),
        Kind::Compact => named.into_iter().map(|node| (node, Control::Compact)).collect(),
        Kind::Transfer => vec![(leader, Control::Transfer { to: named[0] })],
        Kind::Reconfigure => {
            let to = changed(membership, &named, action.setting(Setting::Change));
            let serves = to.voters.iter().any(|node| !to.is_witness(*node));
            serves.then_some((leader, Control::Reconfigure { to })).into_iter().collect()
        }
        other => unreachable!("{other} is not an operator request"),
    }
}

/// Returns the membership with the roles of some nodes changed.
fn changed(from: &Membership, nodes: &[NodeId], change: Word) -> Membership {
    let mut to = Membership { outgoing: BTreeSet::new(), ..from.clone() };
    for set in [&mut to.voters, &mut to.learners, &mut to.witnesses] {
        set.retain(|node| !nodes.contains(node));
    }
    match change {
        Word::Remove => {}
        Word::Learn => to.learners.extend(nodes),
        Word::Witness => {
            to.voters.extend(nodes);
            to.witnesses.extend(nodes);
        }
        Word::Set => {
            to.voters = nodes.iter().copied().collect();
            to.witnesses.clear();
        }
        _ => to.voters.extend(nodes),
    }
    to
}
