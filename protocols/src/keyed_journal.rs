//! A journal in which a record replaces the earlier ones of its key, for protocols without a log.
//!
//! When the journal has grown to twice its live records, they are rewritten in one write. The host's journal purges
//! whole segments, oldest first, according to the log entries in them, and always keeps the newest. These records hold
//! no entry, so a purge removes every segment except the one with the rewritten records.

use contract::{Effect, Effects, Index, Replica, Token};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct KeyedJournal {
    /// The number of records in the journal.
    holds: usize,
    /// The record count that triggers a rewrite.
    limit: usize,
    /// The latest write that is not durable.
    writing: Option<Token>,
}

impl KeyedJournal {
    /// A journal with `holds` records. It may grow to `limit` before the first rewrite.
    pub(crate) fn recovered(holds: usize, limit: usize) -> Self {
        assert!(limit > 0, "the record count that triggers a journal rewrite must be at least 1");
        Self { holds, limit, writing: None }
    }

    /// Writes a record. `all` returns that record and the latest record of every other key.
    pub(crate) fn write<R: Replica>(
        &mut self,
        record: R::Record,
        all: impl FnOnce() -> Vec<R::Record>,
        fx: &mut Effects<R>,
    ) {
        if self.holds < self.limit {
            self.holds += 1;
            self.writing = Some(fx.persist(vec![record]));
            return;
        }
        let all = all();
        self.holds = all.len();
        // Let the journal grow to at least twice its rewritten size before the next rewrite. This keeps the amortised
        // cost per write constant.
        self.limit = self.limit.max(2 * all.len());
        self.writing = Some(fx.persist(all));
        fx.push(Effect::Purge { below: Index(1) });
    }

    /// The latest write in flight, or `None` if every write is durable.
    pub(crate) fn writing(&self) -> Option<Token> {
        self.writing
    }

    /// Notes that the writes up to `token` are durable.
    pub(crate) fn on_durable(&mut self, token: Token) {
        self.writing = self.writing.filter(|writing| *writing > token);
    }
}
