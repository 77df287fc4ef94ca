//! Messages between replicas (§2.2). Each concerns one key.

use std::fmt;

use contract::{Bytes, WireSize};

use super::{Ballot, Proposal};

/// A message between two replicas.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// Phase 1a: promise this ballot.
    Prepare {
        /// The key.
        key: Bytes,
        /// The ballot to promise.
        ballot: Ballot,
    },
    /// Phase 1b: a durable promise to reject lower ballots.
    Promise {
        /// The key.
        key: Bytes,
        /// The promised ballot.
        ballot: Ballot,
        /// The last accepted proposal.
        accepted: Option<Proposal>,
    },
    /// Phase 2a: accept this.
    Accept {
        /// The key.
        key: Bytes,
        /// The proposal to accept.
        proposal: Proposal,
    },
    /// Phase 2b: the proposal is durably accepted.
    Accepted {
        /// The key.
        key: Bytes,
        /// The accepted proposal.
        proposal: Proposal,
    },
    /// A higher ballot was promised.
    Refused {
        /// The key.
        key: Bytes,
        /// The refused ballot.
        ballot: Ballot,
        /// The promised ballot.
        promised: Ballot,
    },
}

impl Message {
    fn key(&self) -> &Bytes {
        match self {
            Self::Prepare { key, .. }
            | Self::Promise { key, .. }
            | Self::Accept { key, .. }
            | Self::Accepted { key, .. }
            | Self::Refused { key, .. } => key,
        }
    }
}

impl Message {
    /// Writes the message in the words of the protocol's paper.
    fn in_words(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prepare { key, ballot } => write!(f, "Prepare (phase 1a) for {key}, ballot {ballot}"),
            Self::Promise { key, ballot, accepted } => {
                write!(f, "Promise (phase 1b) for {key}, ballot {ballot}, has accepted ")?;
                match accepted {
                    Some(last) => write!(f, "{last:#}"),
                    None => f.write_str("nothing"),
                }
            }
            Self::Accept { key, proposal } => write!(f, "Accept (phase 2a) for {key}, {proposal:#}"),
            Self::Accepted { key, proposal } => write!(f, "Accepted (phase 2b) for {key}, {proposal:#}"),
            Self::Refused { .. } => write!(f, "{self}"),
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() {
            return self.in_words(f);
        }
        match self {
            Self::Prepare { key, ballot } => write!(f, "prepare {key} {ballot}"),
            Self::Promise { key, ballot, accepted: None } => write!(f, "promise {key} {ballot}"),
            Self::Promise { key, ballot, accepted: Some(last) } => {
                write!(f, "promise {key} {ballot} accepted={last}")
            }
            Self::Accept { key, proposal } => write!(f, "accept {key}={proposal}"),
            Self::Accepted { key, proposal } => write!(f, "accepted {key}={proposal}"),
            Self::Refused { key, ballot, promised } => {
                write!(f, "refused {key} {ballot} promised={promised}")
            }
        }
    }
}

/// Kind and key, and the fields at their full width: a ballot is 10 bytes.
impl WireSize for Message {
    fn wire_size(&self) -> usize {
        let of = |proposal: &Proposal| 11 + proposal.value.len();
        2 + self.key().len()
            + match self {
                Self::Prepare { .. } => 10,
                Self::Promise { accepted, .. } => 11 + accepted.as_ref().map_or(0, of),
                Self::Accept { proposal, .. } | Self::Accepted { proposal, .. } => of(proposal),
                Self::Refused { .. } => 20,
            }
    }
}
