//! Log matching (Raft §5.3): if two logs hold an entry of the same index and term, they hold the same
//! command there and are identical up to it.
//!
//! The check is inductive. For each (index, term) ever written, the command and the previous entry's term must be the
//! same in every log. The monitor reads them from the records that replicas persist.

use contract::{Effect, Entry, Epoch, JournalRecord, NodeId, Replica, View};
use smallvec::SmallVec;

use super::by_index::LogIndexMap;
use super::log::{LogAppendError, LogTerms};
use super::{Breach, Monitor, fingerprint};

/// One entry that some log holds or held.
#[derive(Clone, Copy)]
struct EntrySummary {
    epoch: Epoch,
    hash: u64,
    /// The term of the entry before it, where it is known.
    before: Option<Epoch>,
    first: NodeId,
}

pub(super) struct LogMatchingMonitor {
    /// Per index, the few entries that were ever written there.
    known: LogIndexMap<SmallVec<[EntrySummary; 1]>>,
    logs: Vec<LogTerms>,
}

impl LogMatchingMonitor {
    pub(super) fn new(nodes: usize) -> Self {
        Self { known: LogIndexMap::new(nodes), logs: vec![LogTerms::empty(); nodes] }
    }

    fn write(&mut self, node: NodeId, record: &impl JournalRecord) -> Result<(), Breach> {
        let log = &mut self.logs[node.slot()];
        if let Some(mark) = record.log_start() {
            log.start_after(mark);
            self.known.set_start(node, log.start());
        }
        let Some(entry) = record.entry() else { return Ok(()) };
        match self.logs[node.slot()].write(entry) {
            Ok(before) => self.compare(node, entry, before),
            Err(LogAppendError::BelowStart) => {
                let message = format!("{node} wrote entry {} below the start of its log", entry.mark);
                Err(Breach::new([node], message))
            }
            Err(LogAppendError::AfterGap) => {
                let message = format!("{node} wrote entry {} but holds none before it", entry.mark);
                Err(Breach::new([node], message))
            }
        }
    }

    #[inline]
    fn compare(&mut self, node: NodeId, entry: &Entry, before: Option<Epoch>) -> Result<(), Breach> {
        // Once all nodes have compacted an index, the monitor forgets it. Skip such an index: its entry was already
        // checked when it was first written.
        let Some(known) = self.known.at(entry.mark.index) else { return Ok(()) };
        let mine =
            EntrySummary { epoch: entry.mark.epoch, hash: fingerprint(&entry.payload), before, first: node };
        let Some(other) = known.iter().find(|known| known.epoch == mine.epoch) else {
            known.push(mine);
            return Ok(());
        };
        if other.hash != mine.hash {
            let message = format!("{node} and {} hold different commands at {}", other.first, entry.mark);
            return Err(Breach::new([node, other.first], message));
        }
        match (mine.before, other.before) {
            (Some(mine), Some(others)) if mine != others => {
                let message = format!(
                    "{node} and {} hold the same entry {} after entries of {mine} and {others}",
                    other.first, entry.mark
                );
                Err(Breach::new([node, other.first], message))
            }
            _ => Ok(()),
        }
    }
}

impl<R: Replica> Monitor<R, Breach> for LogMatchingMonitor {
    fn started(&mut self, node: NodeId, _view: &View, records: &[R::Record]) -> Result<(), Breach> {
        let log = LogTerms::before(records);
        self.known.set_start(node, log.start());
        self.logs[node.slot()] = log;
        records.iter().try_for_each(|record| self.write(node, record))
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
                for record in records {
                    self.write(node, record)?;
                }
            }
        }
        Ok(())
    }
}
