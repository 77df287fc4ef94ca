//! One replica's log as its journal records tell it, with the write that each entry depends on.

use std::collections::{BTreeMap, VecDeque};

use contract::{
    Acknowledgement, Effect, Epoch, Index, JournalRecord, LogShape, Mark, Membership, NodeId, Payload,
    Replica, Token, View,
};

use crate::watch::monitor::{Breach, fingerprint};

/// The token of the records that a restart has found. All others are higher.
const RECOVERED: Token = Token(0);

/// Names an entry across replicas: by its term in a chain, and by its value in a slot, which many ballots may accept.
pub(super) type EntryId = (Index, u64);

#[derive(Clone, Copy)]
pub(super) struct WrittenEntry {
    pub(super) mark: Mark,
    pub(super) id: EntryId,
    token: Token,
}

struct PendingWrite {
    token: Token,
    entries: Vec<EntryId>,
    /// The replica's epoch, if the write holds hard state.
    epoch: Epoch,
}

pub(super) struct Ledger<R: Replica> {
    pub(super) shape: LogShape,
    /// In the order of their indices. Slots may leave gaps.
    entries: VecDeque<WrittenEntry>,
    /// The last index that the service has received, in entries or in a snapshot.
    served: Index,
    /// The start of a chain that lies beyond the service's state, as on a witness, and the write that it depends on.
    bare_start: Option<(Mark, Token)>,
    /// The entries that hold a membership.
    pub(super) memberships: BTreeMap<Index, Membership>,
    /// The latest hard state, and its first write. A compaction writes the same state again.
    hard_state: Option<(R::Record, Token)>,
    pending: VecDeque<PendingWrite>,
    durable: Token,
    durable_epoch: Epoch,
    /// The replica's epoch at its latest write of any kind, or at its start.
    written_epoch: Epoch,
    /// The latest snapshot that was to be installed. It may replace the log without a record.
    installed: Option<Mark>,
}

impl<R: Replica> Ledger<R> {
    pub(super) fn new(shape: LogShape) -> Self {
        Self {
            shape,
            entries: VecDeque::new(),
            served: Index::default(),
            bare_start: None,
            memberships: BTreeMap::new(),
            hard_state: None,
            pending: VecDeque::new(),
            durable: RECOVERED,
            durable_epoch: Epoch::ZERO,
            written_epoch: Epoch::ZERO,
            installed: None,
        }
    }

    pub(super) fn get(&self, index: Index) -> Option<&WrittenEntry> {
        self.position(index).ok().map(|position| &self.entries[position])
    }

    /// The position of an entry, or else that at which it belongs.
    fn position(&self, index: Index) -> Result<usize, usize> {
        let last = self.entries.back().filter(|last| last.mark.index >= index).ok_or(self.entries.len())?;
        // Most logs have no gaps, so the distance from the last entry gives the position.
        let guess = (self.entries.len() - 1).saturating_sub((last.mark.index.0 - index.0) as usize);
        if self.entries[guess].mark.index == index {
            return Ok(guess);
        }
        self.entries.binary_search_by_key(&index, |entry| entry.mark.index)
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = EntryId> {
        self.entries.iter().map(|entry| entry.id)
    }

    /// Begins again from the recovered records, which must include all that was durable.
    pub(super) fn restart(
        &mut self,
        node: NodeId,
        view: &View,
        records: &[R::Record],
        applied: Mark,
    ) -> Result<(), Breach> {
        let before = std::mem::replace(self, Self::new(self.shape));
        self.served = applied.index;
        records.iter().for_each(|record| _ = self.write(record, RECOVERED));
        self.truncate(view.last.index);
        (self.durable_epoch, self.written_epoch) = (before.durable_epoch, view.epoch);
        if view.epoch < before.durable_epoch {
            let message =
                format!("{node} restarted in {}, although {} was durable", view.epoch, before.durable_epoch);
            return Err(Breach::new([node], message));
        }
        let last = before.entries.iter().rfind(|entry| entry.token <= before.durable);
        let is_kept = |old: &&WrittenEntry| {
            old.mark.index <= view.commit
                || before.installed == Some(applied)
                || self.get(old.mark.index).is_some_and(|entry| entry.id == old.id)
        };
        match last.filter(|old| !is_kept(old)) {
            Some(old) => {
                let message = format!("{node} restarted without the entry {}, which was durable", old.mark);
                Err(Breach::new([node], message))
            }
            None => Ok(()),
        }
    }

    /// Follows the writes of one event, and checks its messages.
    pub(super) fn stepped(&mut self, node: NodeId, view: &View, effects: &[Effect<R>]) -> Result<(), Breach> {
        if effects.iter().any(|effect| matches!(effect, Effect::Persist { .. } | Effect::Install { .. })) {
            self.written_epoch = view.epoch;
        }
        let mut checked = Ok(());
        for effect in effects {
            match effect {
                Effect::Persist { token, records } => {
                    let entries = records.iter().filter_map(|record| self.write(record, *token)).collect();
                    let has_state = records.iter().any(JournalRecord::is_hard_state);
                    let epoch = if has_state { view.epoch } else { Epoch::ZERO };
                    self.pending.push_back(PendingWrite { token: *token, entries, epoch });
                }
                Effect::Install { snapshot, .. } => {
                    (self.installed, self.served) = (Some(*snapshot), snapshot.index)
                }
                Effect::Commit(entries) => {
                    self.served = entries.last().map_or(self.served, |entry| entry.mark.index)
                }
                Effect::Send { to, message, after } => {
                    if let Some(what) =
                        R::acknowledgement(message).and_then(|it| self.volatile(it, *after, view.epoch))
                    {
                        let message = format!("{node} sent `{message}` to {to} before {what} was durable");
                        checked = Err(Breach::new([node, *to], message));
                    }
                }
                _ => {}
            }
        }
        self.truncate(view.last.index);
        checked
    }

    /// Describes the acknowledged state if it is not durable once the write `after` is.
    fn volatile(
        &self,
        acknowledgement: Acknowledgement,
        after: Option<Token>,
        epoch: Epoch,
    ) -> Option<String> {
        let durable = after.map_or(self.durable, |after| after.max(self.durable));
        if let Acknowledgement::Entry(index) = acknowledgement {
            if let Some((start, _)) =
                self.bare_start.filter(|(start, token)| start.index == index && *token > durable)
            {
                return Some(format!("its log start {start}"));
            }
            let entry = self.get(index).filter(|entry| entry.token > durable)?;
            return Some(format!("its entry {}", entry.mark));
        }
        if epoch > self.written_epoch {
            return Some(format!("its epoch {epoch}"));
        }
        let (record, _) = self.hard_state.as_ref().filter(|(_, token)| *token > durable)?;
        Some(format!("its record `{}`", R::describe(record)))
    }

    /// Returns the entries of a write that has become durable. Any other token is that of an installation.
    pub(super) fn durable(&mut self, token: Token) -> Vec<EntryId> {
        let Some(write) = self.pending.pop_front_if(|write| write.token == token) else { return Vec::new() };
        (self.durable, self.durable_epoch) = (token, self.durable_epoch.max(write.epoch));
        write.entries
    }

    fn write(&mut self, record: &R::Record, token: Token) -> Option<EntryId> {
        if record.is_hard_state() && self.hard_state.as_ref().is_none_or(|(latest, _)| latest != record) {
            self.hard_state = Some((record.clone(), token));
        }
        if let Some(start) = record.log_start() {
            let is_new = self.bare_start.is_none_or(|(earlier, _)| earlier != start);
            if self.shape == LogShape::Chain && start.index > self.served && is_new {
                // A restart finds the entry in its own record too, unless the replica has skipped it.
                let written = self.get(start.index).filter(|entry| entry.mark == start);
                self.bare_start = Some((start, written.map_or(token, |entry| entry.token)));
            }
            while self.entries.pop_front_if(|entry| entry.mark.index <= start.index).is_some() {}
            self.memberships = self.memberships.split_off(&start.index.next());
        }
        let entry = record.entry()?;
        let (mark, index) = (entry.mark, entry.mark.index);
        let id = if self.shape == LogShape::Chain {
            self.truncate(index);
            (index, mark.epoch.0)
        } else {
            (index, fingerprint(&entry.payload))
        };
        let written = WrittenEntry { mark, id, token };
        match self.position(index) {
            Ok(position) => self.entries[position] = written,
            Err(position) => self.entries.insert(position, written),
        }
        match &entry.payload {
            Payload::Membership(membership) => self.memberships.insert(index, membership.clone()),
            Payload::Noop | Payload::Command(_) => self.memberships.remove(&index),
        };
        Some(id)
    }

    fn truncate(&mut self, last: Index) {
        while let Some(entry) = self.entries.pop_back_if(|entry| entry.mark.index > last) {
            self.memberships.remove(&entry.mark.index);
        }
    }
}
