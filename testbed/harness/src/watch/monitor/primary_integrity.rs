//! Primary integrity (Junqueira, Reed and Serafini, *Zab*, DSN 2011, §4), a form of leader completeness (Raft, Fig. 3).
//! Before a leader adds an entry of its own term, it holds every entry *committed* in earlier terms. This does not
//! cover every entry *created* in earlier terms: a later leader may commit an old entry that a deposed leader lacks.
//!
//! The monitor checks both directions. At a leader's first entry it checks the earlier commits. At each commit it
//! checks all leaders of later terms that have written an entry. In a chain, checking the last entry is enough. An
//! entry's commit term is at most the term of any node that reports the commit.

use std::collections::BTreeMap;

use contract::{Effect, Entry, Epoch, JournalRecord, Mark, NodeId, Replica, Role, View};

use super::log::LogTerms;
use super::{Breach, Monitor};

pub(super) struct PrimaryIntegrityMonitor {
    logs: Vec<LogTerms>,
    /// The last entry reported as committed, by the term of the reporting node.
    committed: BTreeMap<Epoch, Mark>,
    /// Per node: its term, if it leads and has written an entry of that term.
    leading: Vec<Option<Epoch>>,
}

impl PrimaryIntegrityMonitor {
    pub(super) fn new(nodes: usize) -> Self {
        Self { logs: vec![LogTerms::empty(); nodes], committed: BTreeMap::new(), leading: vec![None; nodes] }
    }

    fn require_entry(&self, leader: NodeId, epoch: Epoch, mark: Mark) -> Result<(), Breach> {
        if self.logs[leader.slot()].may_hold(mark) {
            return Ok(());
        }
        let message = format!("{leader} leads {epoch} and lacks the entry {mark}, which is committed");
        Err(Breach::new([leader], message))
    }

    fn wrote(
        &mut self,
        node: NodeId,
        record: &impl JournalRecord,
        leads: Option<Epoch>,
    ) -> Result<(), Breach> {
        if let Some(mark) = record.log_start() {
            self.logs[node.slot()].start_after(mark);
        }
        let Some(entry) = record.entry() else { return Ok(()) };
        let first_write_epoch =
            leads.filter(|epoch| *epoch == entry.mark.epoch && self.leading[node.slot()].is_none());
        if let Some(epoch) = first_write_epoch {
            self.leading[node.slot()] = Some(epoch);
            if let Some(mark) = self.committed.range(..epoch).map(|(_, mark)| mark).max() {
                self.require_entry(node, epoch, *mark)?;
            }
        }
        // Ignore the error for an entry at an invalid index: the log-matching monitor reports it.
        let _ = self.logs[node.slot()].write(entry);
        Ok(())
    }

    /// Records entries that a node in the term `within` reported as committed.
    #[inline]
    fn commit(&mut self, within: Epoch, entries: &[Entry]) -> Result<(), Breach> {
        let Some(mark) = entries.iter().map(|entry| entry.mark).max() else { return Ok(()) };
        let known = self.committed.entry(within).or_insert(Mark::ZERO);
        if mark <= *known {
            return Ok(());
        }
        *known = mark;
        let leaders =
            (1..).map(NodeId).zip(&self.leading).filter_map(|(node, epoch)| Some((node, (*epoch)?)));
        let mut later = leaders.filter(|(_, epoch)| *epoch > within);
        later.try_for_each(|(leader, epoch)| self.require_entry(leader, epoch, mark))
    }
}

impl<R: Replica> Monitor<R, Breach> for PrimaryIntegrityMonitor {
    fn started(&mut self, node: NodeId, _view: &View, records: &[R::Record]) -> Result<(), Breach> {
        self.leading[node.slot()] = None;
        self.logs[node.slot()] = LogTerms::before(records);
        records.iter().try_for_each(|record| self.wrote(node, record, None))
    }

    fn stepped(
        &mut self,
        node: NodeId,
        _before: &View,
        after: &View,
        effects: &[Effect<R>],
    ) -> Result<(), Breach> {
        let leads = (after.role == Role::Leader).then_some(after.epoch);
        if self.leading[node.slot()] != leads {
            self.leading[node.slot()] = None;
        }
        for effect in effects {
            match effect {
                Effect::Persist { records, .. } => {
                    records.iter().try_for_each(|record| self.wrote(node, record, leads))?;
                }
                Effect::Commit(entries) => self.commit(after.epoch, entries)?,
                _ => {}
            }
        }
        Ok(())
    }
}
