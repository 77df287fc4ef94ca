//! The safety properties of Fig. 3, as far as one replica can check them.

use std::fmt;

use super::{Raft, RoleState};

/// An invariant that holds while every replica follows the protocol and every disk keeps its durable writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Law {
    /// A term has at most one leader (Fig. 3). Broken if a second replica claims to lead it.
    ElectionSafety,
    /// A leader never loses entries that it appended in its term (Fig. 3). Broken if a follower answers a message that
    /// this leader never sent.
    LeaderAppendOnly,
    /// Every later leader holds all committed entries (Fig. 3). Broken if a leader's entry conflicts with one.
    LeaderCompleteness,
}

impl Law {
    /// The invariant's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::ElectionSafety => "election safety",
            Self::LeaderAppendOnly => "leader append-only",
            Self::LeaderCompleteness => "leader completeness",
        }
    }
}

impl fmt::Display for Law {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Raft {
    /// The first invariant that another replica's message broke, if any.
    pub fn broken_law(&self) -> Option<Law> {
        self.broken
    }

    pub(super) fn report_violation(&mut self, law: Law) {
        self.broken.get_or_insert(law);
    }

    /// Asserts this replica's local invariants after each event.
    pub(super) fn assert_invariants(&self) {
        let (start, last) = (self.log.start(), self.log.last());
        assert!(!self.unsaved, "the term or vote changed without a journal write");
        assert!(self.commit <= last.index, "the commit index is past the end of the log");
        assert!(self.commit >= start.index, "an uncommitted entry was compacted");
        assert!(self.handed <= self.commit, "the service was given an uncommitted entry");
        assert!(self.term >= last.epoch, "the last entry's term exceeds the current term");
        match &self.role {
            RoleState::Follower { .. } | RoleState::PreCandidate { .. } => {}
            RoleState::Candidate { .. } | RoleState::Leader(_) => {
                assert_eq!(
                    self.vote,
                    Some(self.cluster.me),
                    "a candidate or leader must have voted for itself"
                );
            }
        }
        if self.is_leader() {
            assert!(!self.is_installing(), "a leader must not be installing a snapshot");
        }
    }

    /// Asserts that a leader tracks exactly the other members. This visits every member, so only the events that send to
    /// every member call it. One of those, a new entry, is the only way for a leader's membership to change.
    pub(super) fn assert_peers_match_membership(&self) {
        // This check is too slow for release builds. The test profile turns on this crate's debug assertions.
        if cfg!(debug_assertions) {
            assert!(
                self.leading().peers.iter().map(|progress| progress.peer).eq(self.other_members()),
                "the leader's peer list must match the membership"
            );
        }
    }
}
