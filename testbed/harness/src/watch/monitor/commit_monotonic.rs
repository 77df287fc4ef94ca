//! A commit index never goes back while its node is up.

use contract::{Effect, NodeId, Replica, View};

use super::{Breach, Monitor};

pub(super) struct CommitMonotonicMonitor;

impl<R: Replica> Monitor<R, Breach> for CommitMonotonicMonitor {
    fn stepped(
        &mut self,
        node: NodeId,
        before: &View,
        after: &View,
        _effects: &[Effect<R>],
    ) -> Result<(), Breach> {
        if after.commit < before.commit {
            let message =
                format!("the commit index of {node} went back from {} to {}", before.commit, after.commit);
            return Err(Breach::new([node], message));
        }
        if after.epoch < before.epoch {
            let message = format!("the term of {node} went back from {} to {}", before.epoch, after.epoch);
            return Err(Breach::new([node], message));
        }
        Ok(())
    }
}
