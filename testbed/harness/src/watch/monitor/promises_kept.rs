//! Two invariants of Paxos (Paxos Made Simple, §2.2): an acceptor accepts no ballot below its promise, and a ballot
//! proposes one value per slot.
//!
//! The monitor checks both on the records that acceptors persist. After a restart only the promises in the journal are
//! binding, because a promise is not sent until it is durable.

use std::collections::BTreeMap;

use contract::{Effect, Epoch, Index, JournalRecord, NodeId, Replica, View};

use super::{Breach, Monitor, fingerprint};

pub(super) struct PromisesKeptMonitor {
    promised: Vec<Epoch>,
    /// Each ballot's value in each slot, and the node that accepted it first.
    values: BTreeMap<(Index, Epoch), (u64, NodeId)>,
    /// Where each node's log begins. Slots below all of these are discarded, to bound the memory of long runs.
    starts: Vec<Index>,
}

impl PromisesKeptMonitor {
    pub(super) fn new(nodes: usize) -> Self {
        Self { promised: vec![Epoch::ZERO; nodes], values: BTreeMap::new(), starts: vec![Index::ZERO; nodes] }
    }

    fn wrote(&mut self, node: NodeId, record: &impl JournalRecord) -> Result<(), Breach> {
        if let Some(start) = record.log_start() {
            self.starts[node.slot()] = start.index;
            self.discard_purged_slots();
        }
        let promised = &mut self.promised[node.slot()];
        if let Some(ballot) = record.promised() {
            if ballot < *promised {
                let message = format!("{node} took its promise of {promised} back for {ballot}");
                return Err(Breach::new([node], message));
            }
            *promised = ballot;
        }
        let (Some(mark), Some(entry)) = (record.accepted(), record.entry()) else { return Ok(()) };
        if mark.epoch < *promised {
            let message = format!("{node} accepted {mark}, below its promise of {promised}");
            return Err(Breach::new([node], message));
        }
        *promised = mark.epoch;
        let hash = fingerprint(&entry.payload);
        match *self.values.entry((mark.index, mark.epoch)).or_insert((hash, node)) {
            (other, _) if other == hash => Ok(()),
            (_, first) => {
                let message = format!("{node} and {first} accepted different values at {mark}");
                Err(Breach::new([node, first], message))
            }
        }
    }

    fn discard_purged_slots(&mut self) {
        let lowest = self.starts.iter().min().copied().unwrap_or(Index::ZERO);
        while self.values.first_key_value().is_some_and(|((index, _), _)| *index <= lowest) {
            self.values.pop_first();
        }
    }
}

impl<R: Replica> Monitor<R, Breach> for PromisesKeptMonitor {
    fn started(&mut self, node: NodeId, _view: &View, records: &[R::Record]) -> Result<(), Breach> {
        self.promised[node.slot()] = Epoch::ZERO;
        records.iter().try_for_each(|record| self.wrote(node, record))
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
                records.iter().try_for_each(|record| self.wrote(node, record))?;
            }
        }
        Ok(())
    }
}
