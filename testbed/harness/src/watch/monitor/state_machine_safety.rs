//! State-machine safety (Raft §5.4.3): no two nodes apply different entries at one index.

use contract::{Effect, Entry, JournalRecord, LogShape, Mark, NodeId, Replica, View};

use super::by_index::LogIndexMap;
use super::{Breach, Monitor, fingerprint};

pub(super) struct StateMachineSafetyMonitor {
    log: LogShape,
    /// The entry applied at each index, its fingerprint, and the node that applied it first.
    applied: LogIndexMap<Option<(Mark, u64, NodeId)>>,
}

impl StateMachineSafetyMonitor {
    pub(super) fn new(log: LogShape, nodes: usize) -> Self {
        Self { log, applied: LogIndexMap::new(nodes) }
    }

    fn written<'a, R: JournalRecord + 'a>(&mut self, node: NodeId, records: impl Iterator<Item = &'a R>) {
        if let Some(start) = records.filter_map(JournalRecord::log_start).last() {
            self.applied.set_start(node, start.index);
        }
    }
}

impl<R: Replica> Monitor<R, Breach> for StateMachineSafetyMonitor {
    fn started(&mut self, node: NodeId, _view: &View, records: &[R::Record]) -> Result<(), Breach> {
        self.written(node, records.iter());
        Ok(())
    }

    fn stepped(
        &mut self,
        node: NodeId,
        _before: &View,
        _after: &View,
        effects: &[Effect<R>],
    ) -> Result<(), Breach> {
        for effect in effects {
            if let Effect::Persist { records, .. } = effect {
                self.written(node, records.iter());
            }
        }
        Ok(())
    }

    fn applied(&mut self, node: NodeId, entry: &Entry) -> Result<(), Breach> {
        let Some(applied) = self.applied.at(entry.mark.index) else { return Ok(()) };
        let own = fingerprint(&entry.payload);
        let (mark, hash, first) = *applied.get_or_insert((entry.mark, own, node));
        // With Paxos-style slots, a value may be chosen again under a different ballot, so compare only the payloads.
        let same = hash == own && (mark == entry.mark || self.log == LogShape::Slots);
        if same {
            return Ok(());
        }
        let message = format!(
            "{node} applied an entry of {} at index {}, where {first} had applied another one, of {}",
            entry.mark.epoch, entry.mark.index, mark.epoch
        );
        Err(Breach::new([node, first], message))
    }

    fn installed(&mut self, node: NodeId, snapshot: Mark) -> Result<(), Breach> {
        match self.applied.at(snapshot.index) {
            Some(Some((mark, _, first))) if *mark != snapshot && self.log == LogShape::Chain => {
                let message = format!(
                    "{node} installed a snapshot at {snapshot}, where {first} had applied an entry of {}",
                    mark.epoch
                );
                Err(Breach::new([node, *first], message))
            }
            _ => Ok(()),
        }
    }
}
