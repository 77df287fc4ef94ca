//! Election safety (Raft §5.2): at most one leader in a term.

use std::collections::BTreeMap;

use contract::{Effect, Epoch, NodeId, Replica, Role, View};

use super::{Breach, Monitor};

#[derive(Default)]
pub(super) struct OneLeaderMonitor {
    leaders: BTreeMap<Epoch, NodeId>,
}

impl<R: Replica> Monitor<R, Breach> for OneLeaderMonitor {
    fn stepped(
        &mut self,
        node: NodeId,
        before: &View,
        after: &View,
        _effects: &[Effect<R>],
    ) -> Result<(), Breach> {
        if after.role != Role::Leader || (before.role == Role::Leader && before.epoch == after.epoch) {
            return Ok(());
        }
        match *self.leaders.entry(after.epoch).or_insert(node) {
            other if other == node => Ok(()),
            other => {
                let message = format!("{node} became leader of {}, which {other} already led", after.epoch);
                Err(Breach::new([node, other], message))
            }
        }
    }
}
