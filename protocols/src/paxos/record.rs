//! An acceptor's journal records.

use std::fmt;

use contract::{Bytes, JournalRecord};
use serde::{Deserialize, Serialize};

use super::acceptor::Acceptor;
use super::{Ballot, Proposal};

/// An acceptor's whole state for a key. It replaces the key's earlier records.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The key.
    pub key: Bytes,
    /// The acceptor rejects all lower ballots.
    pub promised: Ballot,
    /// The last accepted proposal.
    pub accepted: Option<Proposal>,
}

impl Record {
    pub(super) fn of(key: &Bytes, acceptor: &Acceptor) -> Self {
        Self { key: key.clone(), promised: acceptor.promised, accepted: acceptor.accepted.clone() }
    }
}

impl JournalRecord for Record {}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} promised={}", self.key, self.promised)?;
        self.accepted.as_ref().map_or(Ok(()), |last| write!(f, " accepted={}", contract::same_form(f, last)))
    }
}
