//! The interface through which a small protocol acts.

use std::fmt::{self, Debug};
use std::ops::RangeInclusive;
use std::time::Duration;

use contract::{
    Effect, Effects, Entry, Epoch, Index, Log, Mark, NodeId, Payload, Rejection, RequestId, Token,
};

use super::adapter_state::AdapterState;
use super::{Adapted, Message, Protocol, Record, Text, Timer};

/// A protocol's handle for issuing actions and reading its log.
#[derive(Clone)]
pub struct Out<P: Protocol> {
    pub(super) adapter: AdapterState<Text<P::State>>,
    /// Empty between two events.
    pub(super) fx: Effects<Adapted<P>>,
}

impl<P: Protocol> Debug for Out<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.adapter.fmt(f)
    }
}

impl<P: Protocol> Out<P> {
    /// The log, including every entry appended so far.
    pub fn log(&self) -> &Log {
        &self.adapter.log
    }

    /// The highest index that the service has received or is about to receive.
    pub fn committed(&self) -> Index {
        self.adapter.delivered
    }

    /// Saves the persistent state, replacing the previous one. An unchanged state is not written again.
    pub fn save(&mut self, state: P::State) {
        let state = Some(Text(state));
        if self.adapter.state != state {
            self.adapter.state = state;
            self.write(self.adapter.state.clone().map(Record::State).into_iter().collect());
        }
    }

    /// Appends entries, which must follow one that the log holds. An entry that is already present is skipped and
    /// truncates nothing. Any other entry replaces all entries at its index and beyond.
    ///
    /// # Panics
    /// If an entry would replace a committed one or leave a gap.
    pub fn append(&mut self, entries: impl IntoIterator<Item = Entry>) {
        let (mut records, log) = (Vec::new(), &mut self.adapter.log);
        for entry in entries {
            // Skip an entry that is already in the log. If it were journaled again, recovery would treat it as an
            // overwrite and drop all later entries.
            if entry.mark.index <= log.start().index || log.holds(entry.mark) {
                continue;
            }
            assert!(
                entry.mark.index > self.adapter.reported_commit,
                "entry {} would replace a committed entry",
                entry.mark
            );
            log.put(entry.clone());
            records.push(Record::Entry(entry));
        }
        if !records.is_empty() {
            self.write(records);
        }
    }

    /// Appends a new entry and returns its mark.
    pub fn add(&mut self, epoch: Epoch, payload: Payload) -> Mark {
        let mark = Mark { epoch, index: self.log().last().index.next() };
        self.append([Entry { mark, payload }]);
        mark
    }

    /// Commits all entries up to an index. The service applies each once, in order.
    ///
    /// # Panics
    /// If the log does not reach that far.
    pub fn commit(&mut self, upto: Index) {
        assert!(upto <= self.log().last().index, "cannot commit {upto}: it is past the end of the log");
        if upto <= self.adapter.reported_commit {
            return;
        }
        self.adapter.reported_commit = upto;
        match self.adapter.writing {
            // A log write is in flight, and the leader may already have counted its own unflushed copy towards the
            // quorum. Delay the commit until the write is durable.
            Some(token) => self.adapter.committed.push_back((token, upto)),
            None => self.deliver(upto),
        }
    }

    /// Sends a message once all earlier saves and appends are durable.
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        self.send_after(self.adapter.writing, to, message);
    }

    /// Sends a message without waiting for writes. Use it only for messages that promise nothing. For example, a Raft
    /// leader may send entries while it writes them (dissertation §10.2.1).
    pub fn send_at_once(&mut self, to: NodeId, message: P::Message) {
        self.send_after(None, to, message);
    }

    fn send_after(&mut self, after: Option<Token>, to: NodeId, message: P::Message) {
        let size = P::wire_size(&message);
        self.fx.send(to, Message::Said { message: Text(message), size }, after);
    }

    /// Arms a timer to fire within a range of delays, replacing its previous deadline.
    pub fn set_timer(&mut self, timer: P::Timer, within: RangeInclusive<Duration>) {
        self.fx.push(Effect::SetTimer { timer: Timer::Own(timer), within });
    }

    /// Disarms a timer.
    pub fn cancel_timer(&mut self, timer: P::Timer) {
        self.fx.push(Effect::CancelTimer(Timer::Own(timer)));
    }

    /// Closes the stream to a peer, if there is one. The next message opens a new one.
    pub fn disconnect(&mut self, peer: NodeId) {
        self.fx.disconnect(peer);
    }

    /// Serves a read once the service has applied index `at`. The protocol must ensure that `at` covers every
    /// operation that was answered before the read arrived.
    pub fn serve_read(&mut self, request: RequestId, at: Index) {
        self.fx.push(Effect::ReadAt { request, index: at });
    }

    /// Serves a read once the entry at `mark` is committed. Refuses it if that entry is replaced or this node does
    /// not lead.
    pub fn serve_read_behind(&mut self, request: RequestId, mark: Mark) {
        if let Some((_, displaced)) = self.adapter.readers.insert(mark.index, (mark, request)) {
            self.refuse(displaced, Rejection::NotLeader { leader: None });
        }
    }

    /// Refuses a read.
    pub fn refuse(&mut self, request: RequestId, reason: Rejection) {
        self.fx.push(Effect::Reject { request, reason });
    }

    /// Removes and returns the next read that waits for an entry at or below `upto`.
    pub(super) fn next_reader(&mut self, upto: Index) -> Option<(Mark, RequestId)> {
        let first = self.adapter.readers.first_entry().filter(|reader| *reader.key() <= upto)?;
        Some(first.remove())
    }

    pub(super) fn write(&mut self, records: Vec<Record<Text<P::State>>>) {
        self.adapter.writing = Some(self.fx.persist(records));
    }

    /// Passes committed entries to the service.
    pub(super) fn deliver(&mut self, upto: Index) {
        if upto <= self.adapter.delivered {
            return;
        }
        let undelivered = self.adapter.log.entries_behind(self.adapter.delivered);
        let entries = undelivered[..(upto.0 - self.adapter.delivered.0) as usize].to_vec();
        self.adapter.delivered = upto;
        while let Some((mark, request)) = self.next_reader(upto) {
            match self.log().holds(mark) {
                true => self.serve_read(request, mark.index),
                false => self.refuse(request, Rejection::NotLeader { leader: None }),
            }
        }
        self.fx.push(Effect::Commit(entries));
    }

    /// Persists the log's new start and lets the journal purge earlier records. The persistent state is written first,
    /// so that a torn write cannot keep the start without the state.
    pub(super) fn persist_log_start(&mut self, mark: Mark, clears: bool) {
        self.adapter.log.begin_behind(mark);
        let state = self.adapter.state.clone().map(Record::State);
        self.write(state.into_iter().chain([Record::Start { mark, clears }]).collect());
        self.fx.push(Effect::Purge { below: mark.index.next() });
    }
}
