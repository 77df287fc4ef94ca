//! The journal records of a small protocol.

use std::fmt::{self, Debug, Display};

use contract::{Entry, JournalRecord, Mark};
use serde::{Deserialize, Serialize};

/// A record of the journal.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record<S> {
    /// The protocol's persistent state apart from the log.
    State(S),
    /// An entry. It replaces whatever the log held from its index on.
    Entry(Entry),
    /// The log now begins after a mark.
    Start {
        /// The mark.
        mark: Mark,
        /// Whether the entries after the mark are dropped too.
        clears: bool,
    },
}

impl<S> JournalRecord for Record<S> {
    fn entry(&self) -> Option<&Entry> {
        if let Self::Entry(entry) = self { Some(entry) } else { None }
    }

    fn log_start(&self) -> Option<Mark> {
        if let Self::Start { mark, .. } = self { Some(*mark) } else { None }
    }

    fn clears_log(&self) -> bool {
        matches!(self, Self::Start { clears: true, .. })
    }

    fn is_hard_state(&self) -> bool {
        matches!(self, Self::State(_))
    }
}

impl<S: Debug> Display for Record<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::State(state) => write!(f, "state {state:?}"),
            Self::Entry(entry) => write!(f, "entry {}", entry.mark),
            Self::Start { mark, clears: false } => write!(f, "compacted {mark}"),
            Self::Start { mark, clears: true } => write!(f, "reset {mark}"),
        }
    }
}
