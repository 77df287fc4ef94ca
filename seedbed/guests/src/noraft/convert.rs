//! Conversions between the types of `noraft` and those of `contract`.
//!
//! The crate's log holds terms, configurations and placeholders for commands. Only the entry that begins a term maps to
//! [`Payload::Noop`], so either log can be derived from the other.

use contract::{Entry, Epoch, Index, Mark, Membership, NodeId, Payload, Role};
use noraft::{ClusterConfig, LogEntries, LogEntry, LogIndex, LogPosition, Term};

pub(super) fn id(node: NodeId) -> noraft::NodeId {
    noraft::NodeId::new(node.0.into())
}

pub(super) fn node(id: noraft::NodeId) -> NodeId {
    NodeId::new(u16::try_from(id.get()).expect("noraft returned a node id that the adapter never gave it"))
}

pub(super) fn epoch(term: Term) -> Epoch {
    Epoch(term.get())
}

pub(super) fn index(index: LogIndex) -> Index {
    Index(index.get())
}

pub(super) fn mark(position: LogPosition) -> Mark {
    Mark { epoch: epoch(position.term), index: index(position.index) }
}

pub(super) fn position(mark: Mark) -> LogPosition {
    LogPosition { term: Term::new(mark.epoch.0), index: LogIndex::new(mark.index.0) }
}

pub(super) fn role(role: noraft::Role) -> Role {
    match role {
        noraft::Role::Follower => Role::Follower,
        noraft::Role::Candidate => Role::Candidate,
        noraft::Role::Leader => Role::Leader,
    }
}

/// Converts voters and learners. The adapter never changes the membership, so there is no joint configuration.
pub(super) fn config(membership: &Membership) -> ClusterConfig {
    let mut config = ClusterConfig::new();
    config.voters.extend(membership.voters.iter().copied().map(id));
    config.non_voters.extend(membership.learners.iter().copied().map(id));
    config
}

/// Converts the entries after `prev` to the crate's form, without their commands.
pub(super) fn shape(prev: Mark, entries: &[Entry]) -> LogEntries {
    let shapes = entries.iter().map(|entry| match entry.payload {
        Payload::Noop => LogEntry::Term(Term::new(entry.mark.epoch.0)),
        Payload::Command(_) => LogEntry::Command,
        Payload::Membership(_) => {
            unreachable!("the log holds a membership entry, but the adapter never proposes one")
        }
    });
    LogEntries::from_iter(position(prev), shapes)
}
