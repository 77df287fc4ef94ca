//! Detects acknowledged writes that a node lost in a crash.
//!
//! Such a loss is not itself a finding, because a scenario may wipe a disk. It is evidence for a later finding, often
//! on another node.

use std::collections::VecDeque;

use contract::{Effect, Index, JournalRecord, LogShape, NodeId, Replica, Time, Token, View};
use timeline::{Sentence, sentence};

/// Tracks the writes that a node must keep, since its start.
pub(crate) struct LostWriteDetector<R: Replica> {
    /// Whether the log is a chain. Only then does an index imply all entries up to it.
    is_chain: bool,
    /// Writes that are not durable yet, oldest first.
    pending: VecDeque<PendingWrite<R>>,
    durable: JournalSummary<R>,
    down_since: Option<Time>,
}

struct PendingWrite<R: Replica> {
    token: Token,
    written: JournalSummary<R>,
    /// The first message that the replica sent after this write without waiting for it.
    early: Option<Box<(NodeId, R::Message)>>,
}

/// The journal content of one or more writes.
struct JournalSummary<R: Replica> {
    /// Their last entry that has not been replaced since.
    upto: Index,
    /// Their last record that must never be forgotten.
    state: Option<Box<R::Record>>,
}

impl<R: Replica> JournalSummary<R> {
    /// Describes the part that a replica lacks after recovering from these records.
    fn missing(&self, view: &View, recovered: &[R::Record]) -> Option<Sentence> {
        let (first, last) = (view.last.index.next(), self.upto);
        let entries = (first <= last).then(|| match first == last {
            true => sentence!("entry {last}"),
            false => sentence!("entries {first} to {last}"),
        });
        let state = self.state.as_deref().filter(|state| !recovered.contains(state));
        entries.or_else(|| {
            let record = R::describe(state?);
            Some(sentence!("the record `{record}`"))
        })
    }
}

impl<R: Replica> LostWriteDetector<R> {
    pub(crate) fn new(log: LogShape) -> Self {
        let durable = JournalSummary { upto: Index::ZERO, state: None };
        Self { is_chain: log == LogShape::Chain, pending: VecDeque::new(), durable, down_since: None }
    }

    /// Records the effects of an event that left the replica with the view `after`.
    pub(crate) fn stepped(&mut self, after: &View, effects: &[Effect<R>]) {
        let earlier = self.pending.len();
        self.truncate(after.last.index);
        for effect in effects {
            if let Effect::Persist { token, records } = effect {
                self.persist(*token, records);
            }
        }
        if let Some(write) = self.pending.get_mut(earlier) {
            write.early =
                Effect::hurried(effects, after.role).map(|(to, message)| Box::new((to, message.clone())));
        }
    }

    fn persist(&mut self, token: Token, records: &[R::Record]) {
        let mut entries = records.iter().filter_map(JournalRecord::entry).map(|entry| entry.mark.index);
        let mut upto = Index::ZERO;
        if self.is_chain
            && let Some(first) = entries.next()
        {
            self.truncate(first.prev());
            upto = entries.next_back().unwrap_or(first);
        }
        let state = records.iter().rfind(|record| record.is_hard_state()).cloned().map(Box::new);
        self.pending.push_back(PendingWrite { token, written: JournalSummary { upto, state }, early: None });
    }

    /// Discards the entries after `last`. The replica truncated them, so no crash can lose them.
    fn truncate(&mut self, last: Index) {
        self.durable.upto = self.durable.upto.min(last);
        let appends = self.pending.iter_mut().rev().map(|write| &mut write.written.upto);
        appends
            .filter(|upto| **upto > Index::ZERO)
            .take_while(|upto| **upto > last)
            .for_each(|upto| *upto = last);
    }

    /// Marks a write as durable. The journal reports writes in order, so any other token belongs to a snapshot
    /// installation.
    pub(crate) fn durable(&mut self, token: Token) {
        if let Some(PendingWrite { written, .. }) = self.pending.pop_front_if(|write| write.token == token) {
            self.durable.upto = self.durable.upto.max(written.upto);
            self.durable.state = written.state.or(self.durable.state.take());
        }
    }

    pub(crate) fn went_down(&mut self, at: Time) {
        self.down_since.get_or_insert(at);
    }

    /// Handles a node's start. Returns a sentence about any write that it lost.
    pub(crate) fn started(&mut self, node: NodeId, view: &View, recovered: &[R::Record]) -> Option<Sentence> {
        let pending = std::mem::take(&mut self.pending);
        let kept = JournalSummary { upto: self.durable.upto.min(view.last.index), state: None };
        let durable = std::mem::replace(&mut self.durable, kept);
        let at = self.down_since.take()?;
        if let Some(what) = durable.missing(view, recovered) {
            let last = recovered.iter().rev().find_map(JournalRecord::entry);
            let is_ignored =
                view.last.index < durable.upto && last.is_some_and(|entry| entry.mark.index >= durable.upto);
            let why = match is_ignored {
                true => "its journal still has that write, but the replica started without it",
                false => "its journal had reported that write as durable",
            };
            return Some(sentence!("{node} lost {what} in the crash at {at}: {why}", node, what, at));
        }
        pending.iter().rev().find_map(|write| {
            let ((to, message), what) = (write.early.as_deref()?, write.written.missing(view, recovered)?);
            Some(sentence!(
                "{node} lost {what} in the crash at {at}: it had sent `{message}` to {to} without waiting for that write",
                node,
                at,
                to,
                what,
                message = Sentence::content(message),
            ))
        })
    }
}
