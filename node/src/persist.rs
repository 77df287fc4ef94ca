//! The journal task. It writes a replica's records, batches many writes into one flush, and reports them durable.

use std::collections::VecDeque;

use contract::{Engine, Env, Index, JournalRecord, Replica, Service};
use host::Write;
use storage::journal::{Journal, SegmentId};

use crate::bugs;
use crate::group::{Group, PacketOf};

/// A purge of more segments gets a task of its own.
const INLINE_PURGE_MAX: u64 = 4;

/// Which of a group's log indices each segment of the journal holds, oldest first.
#[derive(Default)]
pub(crate) struct SegmentIndex {
    highest: VecDeque<(SegmentId, Index)>,
}

impl SegmentIndex {
    pub(crate) fn note(&mut self, segment: SegmentId, record: &impl JournalRecord) {
        self.note_index(segment, index_of(record));
    }

    #[inline]
    fn note_index(&mut self, segment: SegmentId, index: Index) {
        match self.highest.back_mut() {
            Some((last, highest)) if *last == segment => *highest = index.max(*highest),
            _ => self.highest.push_back((segment, index)),
        }
    }

    /// Drops the oldest segments that hold no entry at or above `below`. If it dropped any, returns the first remaining
    /// one.
    fn purge(&mut self, below: Index) -> Option<SegmentId> {
        let outlived = host::outlived(self.highest.iter().map(|(_, highest)| *highest), below);
        self.highest.drain(..outlived);
        (outlived > 0).then(|| self.highest[0].0)
    }
}

fn index_of(record: &impl JournalRecord) -> Index {
    record.entry().map_or(Index::ZERO, |entry| entry.mark.index)
}

fn encode<R: Replica>(record: &R::Record) -> Vec<u8> {
    // Most records fit in 256 bytes, so one allocation is usually enough.
    postcard::to_extend(record, Vec::with_capacity(256)).expect("encoding to a Vec cannot fail")
}

impl<R, S, E, V> Group<R, S, E, V>
where
    R: Replica,
    S: Service,
    E: Engine,
    V: Env<PacketOf<R, S>>,
{
    pub(crate) async fn persist_loop(&self, journal: Journal<E::Fs>, mut segments: SegmentIndex) {
        let stream = self.inner.seat.stream();
        let (mut tokens, mut indices) = (Vec::new(), Vec::new());
        while let Some(first) = self.inner.writes.pop().await {
            let mut payloads = Vec::with_capacity(4);
            let mut purge = None;
            let mut next = Some(first);
            // Group commit: all writes queued during the previous flush share the next one.
            while let Some(write) = next {
                match write {
                    Write::Records { token, records } => {
                        payloads.extend(records.iter().map(encode::<R>));
                        indices.extend(records.iter().map(index_of));
                        tokens.push(token);
                    }
                    Write::Purge { .. } if bugs::never_purges(self.inner.setup.cluster.bugs) => {}
                    Write::Purge { below } => purge = Some(below),
                }
                next = self.inner.writes.try_pop();
            }
            if !payloads.is_empty() {
                self.inner.journal.writes(stream, journal.active_segment());
                let segment = match journal.append(stream, payloads).await {
                    Ok(segment) => segment,
                    Err(error) => {
                        for token in tokens {
                            self.with_host(|host, driver| host.failed(token, driver));
                        }
                        return self.fail(error.into());
                    }
                };
                indices.drain(..).for_each(|index| segments.note_index(segment, index));
            }
            for token in tokens.drain(..) {
                self.durable(token);
            }
            // The records appended above replace those in the old journal segments. Purge the old segments only now
            // that the new records are durable.
            if let Some(keep) = purge.and_then(|below| segments.purge(below)) {
                let keep = self.inner.journal.needs_from(stream, keep);
                // Each removal takes several flushes. Behind a long purge, acknowledgements would be so late that the
                // leader steps down.
                if journal.oldest_segment().is_none_or(|oldest| keep.0 > oldest.0 + INLINE_PURGE_MAX) {
                    let (group, journal) = (self.clone(), journal.clone());
                    self.spawn(async move {
                        journal.purge(keep).await.unwrap_or_else(|error| group.fail(error.into()))
                    });
                } else if let Err(error) = journal.purge(keep).await {
                    return self.fail(error.into());
                }
            }
        }
    }
}
