//! A log in memory. You need not change this file.

use serde::{Deserialize, Serialize};

use crate::net::Request;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The term, or epoch, of the leader that created it.
    pub term: u64,
    /// `None` in an entry that changes nothing.
    pub request: Option<Request>,
}

/// The first entry has the index 1.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Log {
    /// The index and the term of the last entry that a snapshot has replaced. Both are 0 without a snapshot.
    pub start: (u64, u64),
    /// The entries after `start`.
    pub entries: Vec<Entry>,
}

impl Log {
    pub fn last_index(&self) -> u64 {
        self.start.0 + self.entries.len() as u64
    }

    pub fn last_term(&self) -> u64 {
        self.entries.last().map_or(self.start.1, |entry| entry.term)
    }

    pub fn get(&self, index: u64) -> Option<&Entry> {
        self.entries.get(index.checked_sub(self.start.0 + 1)? as usize)
    }

    /// `None` before the start and after the end.
    pub fn term_at(&self, index: u64) -> Option<u64> {
        if index == self.start.0 { Some(self.start.1) } else { self.get(index).map(|entry| entry.term) }
    }

    /// The entries after an index, which lies between the start and the end.
    pub fn after(&self, index: u64) -> &[Entry] {
        &self.entries[(index - self.start.0) as usize..]
    }

    /// Removes the entries after an index, which is not before the start.
    pub fn truncate(&mut self, index: u64) {
        self.entries.truncate((index - self.start.0) as usize);
    }

    /// Starts the log after a snapshot's last entry. Later entries stay only if the log holds that entry.
    pub fn start_after(&mut self, index: u64, term: u64) {
        assert!(index >= self.start.0, "the start of a log must not move back");
        self.entries =
            if self.term_at(index) == Some(term) { self.after(index).to_vec() } else { Vec::new() };
        self.start = (index, term);
    }
}
