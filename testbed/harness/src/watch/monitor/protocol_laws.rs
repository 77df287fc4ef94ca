//! Violations that a replica detects itself: it received a message that no correct replica with a reliable disk would
//! send.

use contract::{Effect, NodeId, Replica, View};

use super::{Breach, Monitor};

pub(super) struct ReportedViolationMonitor;

impl<R: Replica> Monitor<R, Breach> for ReportedViolationMonitor {
    fn stepped(
        &mut self,
        node: NodeId,
        _before: &View,
        after: &View,
        _effects: &[Effect<R>],
    ) -> Result<(), Breach> {
        match after.broken {
            Some(law) => Err(Breach::new([node], format!("{node} received input that violates {law}"))),
            None => Ok(()),
        }
    }
}
