//! Messages between replicas.

use std::fmt;

use contract::{Entry, Epoch, Index, Mark, SnapshotChunk, WireSize};
use serde::{Deserialize, Serialize};

use super::config::Config;
use crate::words::separated;

/// A message between two replicas.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks whether the sender should stand. It binds neither side.
    Probe {
        /// The sender's promised ballot; echoed.
        ballot: Epoch,
        /// The sender's commit index.
        commit: Index,
    },
    /// The answer to [`Message::Probe`].
    Support {
        /// The probe's ballot.
        ballot: Epoch,
        /// Whether the sender trusts no leader and considers the prober a voter.
        granted: bool,
        /// The sender's promised ballot.
        promised: Epoch,
        /// The sender's commit index.
        commit: Index,
    },
    /// Phase 1a, for all slots from `from` on.
    Prepare {
        /// The ballot to promise.
        ballot: Epoch,
        /// The first slot to report.
        from: Index,
        /// The sender's commit index.
        commit: Index,
        /// Whether the leader asked the sender to stand, which overrides trust in that leader.
        by_leave: bool,
    },
    /// Phase 1b: promises to reject lower ballots, and reports accepted entries, in several parts if needed.
    Promise {
        /// The ballot.
        ballot: Epoch,
        /// The slot with which this part begins.
        from: Index,
        /// The accepted entries from that slot on. Each mark holds the entry's ballot.
        entries: Vec<Entry>,
        /// Whether this is the last part.
        last: bool,
        /// All slots up to here are decided and compacted.
        start: Index,
        /// The sender's commit index. Entries up to here are decided.
        commit: Index,
    },
    /// A higher ballot has been promised. This optimisation stops a proposer that would wait in vain (Paxos Made
    /// Simple, §2.3).
    Nack {
        /// The refused ballot.
        ballot: Epoch,
        /// The promised ballot.
        promised: Epoch,
    },
    /// Phase 2a for any number of slots, in order. With no slots, it is a heartbeat.
    Accept {
        /// The ballot in which the entries are proposed, as their marks say.
        ballot: Epoch,
        /// The proposed entries.
        entries: Vec<Entry>,
        /// The leader knows all slots up to here to be decided.
        commit: Index,
        /// The latest read round, which the answer echoes.
        round: u64,
    },
    /// Phase 2b.
    Accepted {
        /// The ballot.
        ballot: Epoch,
        /// The slots that were accepted.
        slots: Vec<Index>,
        /// The sender's commit index.
        commit: Index,
        /// The round of the message that is answered; 0 if none is.
        round: u64,
    },
    /// A leader asks the receiver to take over.
    Stand {
        /// The leader's ballot.
        ballot: Epoch,
    },
    /// Requests the decided entries from a slot on.
    Learn {
        /// The first slot that the sender does not know to be decided.
        from: Index,
    },
    /// The answer to [`Message::Learn`].
    Decided {
        /// Consecutive decided entries, starting at the requested slot.
        entries: Vec<Entry>,
        /// All slots up to here are decided and compacted into a snapshot.
        start: Index,
        /// The sender's commit index.
        commit: Index,
    },
    /// Asks for a part of a snapshot.
    Pull {
        /// The snapshot, or `None` for a new one.
        snapshot: Option<Mark>,
        /// The first byte that the sender lacks.
        offset: u64,
    },
    /// A part of a snapshot.
    Part {
        /// The part.
        chunk: SnapshotChunk,
        /// The membership as of the snapshot.
        config: Config,
    },
}

impl Message {
    /// Writes the message in the words of the protocol's paper.
    fn in_words(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prepare { ballot, from, .. } => {
                write!(f, "Prepare (phase 1a), ballot {ballot}, from slot {from}")
            }
            Self::Promise { ballot, entries, last, .. } => {
                write!(f, "Promise (phase 1b), ballot {ballot}, has accepted [")?;
                marks(f, entries)?;
                f.write_str(if *last { "]" } else { "], more to follow" })
            }
            Self::Accept { ballot, entries, commit, .. } => {
                write!(f, "Accept (phase 2a), ballot {ballot}, slots [")?;
                separated(f, entries.iter().map(|entry| entry.mark.index))?;
                write!(f, "], commit {commit}")
            }
            Self::Accepted { ballot, slots, .. } => {
                write!(f, "Accepted (phase 2b), ballot {ballot}, slots [")?;
                separated(f, slots.iter())?;
                f.write_str("]")
            }
            _ => write!(f, "{self}"),
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() {
            return self.in_words(f);
        }
        match self {
            Self::Probe { ballot, commit } => write!(f, "probe {ballot} commit={commit}"),
            Self::Support { ballot, granted, promised, commit } => {
                let granted = if *granted { "granted" } else { "refused" };
                write!(f, "support {ballot} {granted} promised={promised} commit={commit}")
            }
            Self::Prepare { ballot, from, commit, by_leave } => {
                let leave = if *by_leave { " by leave" } else { "" };
                write!(f, "prepare {ballot} from={from} commit={commit}{leave}")
            }
            Self::Promise { ballot, from, entries, last, start, commit } => {
                write!(f, "promise {ballot} from={from} [")?;
                marks(f, entries)?;
                let last = if *last { " last" } else { "" };
                write!(f, "]{last} start={start} commit={commit}")
            }
            Self::Nack { ballot, promised } => write!(f, "nack {ballot} promised={promised}"),
            Self::Accept { ballot, entries, commit, round } => {
                write!(f, "accept {ballot} [")?;
                marks(f, entries)?;
                write!(f, "] commit={commit} round={round}")
            }
            Self::Accepted { ballot, slots, commit, round } => {
                write!(f, "accepted {ballot} [")?;
                separated(f, slots.iter())?;
                write!(f, "] commit={commit} round={round}")
            }
            Self::Stand { ballot } => write!(f, "stand {ballot}"),
            Self::Learn { from } => write!(f, "learn from={from}"),
            Self::Decided { entries, start, commit } => {
                f.write_str("decided [")?;
                marks(f, entries)?;
                write!(f, "] start={start} commit={commit}")
            }
            Self::Pull { snapshot: Some(snapshot), offset } => write!(f, "pull {snapshot} offset={offset}"),
            Self::Pull { snapshot: None, .. } => f.write_str("pull a new snapshot"),
            Self::Part { chunk, config } => {
                let last = if chunk.last { " last" } else { "" };
                let (snapshot, offset, length) = (chunk.snapshot, chunk.offset, chunk.data.len());
                write!(f, "part {snapshot} offset={offset} +{length}{last} of {config}")
            }
        }
    }
}

fn marks(f: &mut fmt::Formatter<'_>, entries: &[Entry]) -> fmt::Result {
    separated(f, entries.iter().map(|entry| entry.mark))
}

/// A kind, and the fields at their full width: a ballot, an index or a round is 8 bytes, a mark 16.
impl WireSize for Message {
    fn wire_size(&self) -> usize {
        let entries = |entries: &[Entry]| 2 + entries.iter().map(WireSize::wire_size).sum::<usize>();
        1 + match self {
            Self::Probe { .. } => 16,
            Self::Support { .. } | Self::Prepare { .. } => 25,
            Self::Promise { entries: accepted, .. } => 33 + entries(accepted),
            Self::Nack { .. } => 16,
            Self::Accept { entries: proposed, .. } => 24 + entries(proposed),
            Self::Accepted { slots, .. } => 26 + 8 * slots.len(),
            Self::Stand { .. } | Self::Learn { .. } => 8,
            Self::Decided { entries: decided, .. } => 16 + entries(decided),
            Self::Pull { .. } => 25,
            Self::Part { chunk, config } => chunk.wire_size() + config.wire_size(),
        }
    }
}
