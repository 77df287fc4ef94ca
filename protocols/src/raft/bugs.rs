//! Raft's planted bugs. Skip this file, and every `bugs::` call, to read the correct protocol.
//!
//! Unless its bug is planted, each function here returns `false`, returns its `correct` argument, or does nothing.

use std::time::Duration;

use contract::{Bug, Bugs, Effects, Index, Mark, NodeId, Token};

use super::message::Message;
use super::progress::ReplicationMode;
use super::record::Record;
use super::{Raft, RoleState};
use crate::quorum::quorum_value;

// Elections.

/// [`Bug::PreVoteTimesOutToVote`]: a pre-candidate that times out starts a real election. A partitioned replica then
/// raises its term, and deposes the leader when it returns.
pub(super) fn skips_pre_vote(raft: &Raft) -> bool {
    matches!(raft.role, RoleState::PreCandidate { .. }) && raft.cluster.bugs.has(Bug::PreVoteTimesOutToVote)
}

/// [`Bug::VoteNotDurable`]: a vote is sent before it is durable. After a power loss, the voter can vote for a second
/// candidate in the same term.
pub(super) fn vote_waits_for(raft: &Raft, correct: Option<Token>) -> Option<Token> {
    if raft.cluster.bugs.has(Bug::VoteNotDurable) { None } else { correct }
}

/// [`Bug::StaleVoteCounts`]: a candidate counts a vote from an earlier term. The voter may have voted for another
/// candidate in the current term.
pub(super) fn count_stale_vote(raft: &mut Raft, from: NodeId, stale: &Message, fx: &mut Effects<Raft>) {
    if matches!(stale, Message::Vote { granted: true, .. }) && raft.cluster.bugs.has(Bug::StaleVoteCounts) {
        raft.count_vote(from, fx);
    }
}

/// [`Bug::ElectionTooPatient`]: a replica waits 16 times the configured election timeout.
#[inline]
pub(super) fn election_timeout(raft: &Raft, correct: (Duration, Duration)) -> (Duration, Duration) {
    if !raft.cluster.bugs.has(Bug::ElectionTooPatient) {
        return correct;
    }
    let (min, max) = raft.cluster.options.election_timeout;
    (16 * min, 16 * max)
}

/// [`Bug::LeaderNotHeard`]: only a leader's first message resets the follower's election timer, and the follower never
/// becomes loyal. So followers depose a healthy leader.
#[inline]
pub(super) fn follows_without_loyalty(raft: &mut Raft, leader: NodeId, fx: &mut Effects<Raft>) -> bool {
    if !raft.cluster.bugs.has(Bug::LeaderNotHeard) {
        return false;
    }
    if raft.leader() != Some(leader) {
        raft.role = RoleState::Follower { leader: Some(leader), loyal: false };
        raft.arm_election_timer(fx);
    }
    true
}

/// [`Bug::QuorumCheckWithoutSelf`]: the leader leaves itself out of its quorum check. It steps down although it still
/// has a bare majority.
pub(super) fn has_active_quorum(raft: &Raft, correct: bool) -> bool {
    if !raft.cluster.bugs.has(Bug::QuorumCheckWithoutSelf) {
        return correct;
    }
    raft.log.membership().is_quorum(|voter| voter != raft.cluster.me && raft.leading().peer(voter).active)
}

/// [`Bug::HeirNotTold`]: the leader never sends `TimeoutNow`, so its successor does not start an election.
pub(super) fn withholds_timeout_now(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::HeirNotTold)
}

/// [`Bug::TransferNeverAborted`]: the leader refuses proposals until its successor takes over, which may be never.
pub(super) fn never_aborts_transfer(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::TransferNeverAborted)
}

// Replication, on the leader.

/// [`Bug::OldAckCounts`]: an acknowledgement of an earlier term counts, although it describes another leader's log.
pub(super) fn count_old_ack(raft: &mut Raft, from: NodeId, stale: &Message, fx: &mut Effects<Raft>) {
    if let Message::AppendAck { matched, .. } = *stale
        && matched <= raft.log.last().index
        && raft.cluster.bugs.has(Bug::OldAckCounts)
    {
        raft.on_ack(from, matched, 0, None, fx);
    }
}

/// [`Bug::OwnWriteCounted`]: the leader counts its whole log, not the durable part.
#[inline]
pub(super) fn own_match_index(raft: &Raft, correct: Index) -> Index {
    if raft.cluster.bugs.has(Bug::OwnWriteCounted) { raft.log.last().index } else { correct }
}

/// [`Bug::UncommittedBytesLeak`]: a commit forgets each entry's header, so the count of uncommitted bytes only grows.
#[inline]
pub(super) fn committed_bytes(bugs: Bugs, correct: u64, entries: u64) -> u64 {
    if bugs.has(Bug::UncommittedBytesLeak) { correct - 16 * entries } else { correct }
}

/// [`Bug::EverythingSentTwice`]: the leader sends an extra copy of each append and heartbeat.
#[inline]
pub(super) fn send_duplicate(bugs: Bugs, to: NodeId, append: &Message, fx: &mut Effects<Raft>) {
    if bugs.has(Bug::EverythingSentTwice) {
        fx.send(to, append.clone(), None);
    }
}

/// [`Bug::SlowFollowersForgotten`]: the leader sends entries to only as many of its `peers` as a quorum needs. The
/// other followers never catch up.
#[inline]
pub(super) fn skips_follower(bugs: Bugs, slot: usize, peers: usize) -> bool {
    bugs.has(Bug::SlowFollowersForgotten) && slot >= peers.div_ceil(2)
}

/// [`Bug::MatchedGoesBack`]: the match index follows the latest acknowledgement, not the highest. A reordered
/// acknowledgement lowers it.
#[inline]
pub(super) fn matched_index(bugs: Bugs, correct: Index, acked: Index) -> Index {
    if bugs.has(Bug::MatchedGoesBack) { acked } else { correct }
}

/// [`Bug::QuorumOfUnsorted`]: the leader takes the middle match index without sorting first. Only a minority may hold
/// that index.
#[inline]
pub(super) fn quorum_index(raft: &Raft, correct: Index, matched: impl Fn(NodeId) -> Index) -> Index {
    if !raft.cluster.bugs.has(Bug::QuorumOfUnsorted) {
        return correct;
    }
    let unsorted: Vec<Index> = raft.log.membership().voters.iter().map(|voter| matched(*voter)).collect();
    unsorted[unsorted.len() / 2]
}

/// [`Bug::OldTermCommitted`]: the leader commits an entry of an earlier term by counting replicas. A later leader can
/// still overwrite that entry (Fig. 8).
#[inline]
pub(super) fn commits_old_terms(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::OldTermCommitted)
}

// Replication, on a follower.

/// [`Bug::StaleAppendTruncates`]: the follower truncates its log after every append, even without a conflict. A delayed
/// append then removes acknowledged entries.
#[inline]
pub(super) fn truncate_after_append(raft: &mut Raft, last: Index, fx: &mut Effects<Raft>) {
    if raft.cluster.bugs.has(Bug::StaleAppendTruncates) && last < raft.log.last().index {
        let kept = raft.log.between(raft.log.start().index.max(Index(last.0.saturating_sub(1))), last);
        raft.log.truncate(last, Bugs::NONE);
        // Persist the truncation by writing the last kept entry again. On replay, an entry record discards all entries
        // after it.
        raft.write(kept.into_iter().map(Record::Entry).collect(), fx);
    }
}

/// [`Bug::AckBeyondAppend`]: the follower acknowledges its whole log. The entries after the append may differ from the
/// leader's.
#[inline]
pub(super) fn acked_index(raft: &Raft, correct: Index) -> Index {
    if raft.cluster.bugs.has(Bug::AckBeyondAppend) { raft.log.last().index } else { correct }
}

/// [`Bug::AckBeforeDurable`]: the follower acknowledges entries before they are durable. A power loss can then remove a
/// committed entry.
#[inline]
pub(super) fn ack_waits_for(raft: &Raft, correct: Option<Token>) -> Option<Token> {
    if raft.cluster.bugs.has(Bug::AckBeforeDurable) { None } else { correct }
}

/// [`Bug::HeartbeatAckedEarly`]: the answer to an append without entries waits for no write.
#[inline]
pub(super) fn answers_at_once(raft: &Raft, is_heartbeat: bool) -> bool {
    is_heartbeat && raft.cluster.bugs.has(Bug::HeartbeatAckedEarly)
}

/// [`Bug::CompactedAppendRepeated`]: an entry before the log's start counts as missing.
#[inline]
pub(super) fn lacks_compacted(raft: &Raft, index: Index) -> bool {
    index < raft.log.start().index && raft.cluster.bugs.has(Bug::CompactedAppendRepeated)
}

/// [`Bug::TruncatedMembershipStays`]: a truncation does not restore the previous membership.
pub(super) fn keeps_truncated_membership(bugs: Bugs) -> bool {
    bugs.has(Bug::TruncatedMembershipStays)
}

/// [`Bug::OverwrittenStaysDurable`]: the first entry that replaces a durable one counts as durable at once.
pub(super) fn durable_after_truncation(bugs: Bugs, correct: Index, before: Index) -> Index {
    if bugs.has(Bug::OverwrittenStaysDurable) { before.min(correct.next()) } else { correct }
}

// Snapshots.

/// [`Bug::OldSnapshotInstalled`]: the follower receives a snapshot even if its service is already past it.
pub(super) fn installs_old_snapshot(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::OldSnapshotInstalled)
}

/// [`Bug::SnapshotOffsetKept`]: the leader ignores a request for an earlier chunk.
pub(super) fn ignores_lower_offset(bugs: Bugs) -> bool {
    bugs.has(Bug::SnapshotOffsetKept)
}

/// [`Bug::PurgeLosesVote`]: the term and vote are not written again before a purge.
pub(super) fn drop_hard_state(raft: &Raft, records: &mut Vec<Record>) {
    if raft.cluster.bugs.has(Bug::PurgeLosesVote) {
        records.retain(|record| !matches!(record, Record::State { .. }));
    }
}

/// [`Bug::SnapshotBoundaryMissed`]: a follower that needs exactly the last compacted entry gets an empty append instead
/// of a snapshot. It rejects the append, and never catches up.
pub(super) fn sends_empty_append(raft: &mut Raft, slot: usize, fx: &mut Effects<Raft>) -> bool {
    let (term, prev, commit) = (raft.term, raft.log.start(), raft.commit);
    if !raft.cluster.bugs.has(Bug::SnapshotBoundaryMissed) || raft.leading().peers[slot].next != prev.index {
        return false;
    }
    let leading = raft.leading_mut();
    let (peer, round) = (&mut leading.peers[slot], leading.reads.round);
    peer.sent(prev.index, 0);
    fx.send(peer.peer, Message::Append { term, prev, entries: Vec::new(), commit, round }, None);
    true
}

/// [`Bug::PurgedLogNoSnapshot`]: a follower's log can match only at compacted entries, but the leader sends no
/// snapshot. It probes at the start of its own log for ever.
pub(super) fn probes_instead_of_snapshot(
    raft: &mut Raft,
    from: NodeId,
    match_point: Option<Index>,
    round: u64,
    fx: &mut Effects<Raft>,
) -> bool {
    if match_point.is_some() || !raft.cluster.bugs.has(Bug::PurgedLogNoSnapshot) {
        return false;
    }
    let first = raft.log.start().index.next();
    if let Some((slot, leading)) = raft.heard_from(from, round) {
        let peer = &mut leading.peers[slot];
        (peer.next, peer.mode) = (first, ReplicationMode::Probe { waiting: true });
        raft.confirm_rounds(fx);
        raft.continue_replication(from, fx);
    }
    true
}

/// [`Bug::InstallRacesApply`]: the follower appends, commits and applies entries while it installs a snapshot. The
/// installation then overwrites the effects of those entries.
#[inline]
pub(super) fn installing(raft: &Raft, correct: bool) -> bool {
    !raft.cluster.bugs.has(Bug::InstallRacesApply) && correct
}

/// [`Bug::InstallRacesApply`]: the follower keeps an incoming snapshot although it has applied past it.
#[inline]
pub(super) fn keeps_outdated_snapshot(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::InstallRacesApply)
}

/// [`Bug::SnapshotLowersTerm`]: the follower takes the term of the snapshot's last entry, and forgets its vote. That
/// term may be lower than the current one.
pub(super) fn adopt_snapshot_term(raft: &mut Raft, snapshot: Mark) {
    if raft.cluster.bugs.has(Bug::SnapshotLowersTerm) {
        (raft.term, raft.vote) = (snapshot.epoch, None);
    }
}

/// [`Bug::LogNeverCompacted`]: the log grows without bound.
pub(super) fn never_compacts(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::LogNeverCompacted)
}

// Reads.

/// [`Bug::ReadWithoutQuorum`]: the leader serves a read with neither a lease nor a quorum's confirmation. A deposed
/// leader then returns stale data.
#[inline]
pub(super) fn reads_without_quorum(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::ReadWithoutQuorum)
}

/// [`Bug::ReadBeforeOwnCommit`]: a new leader serves reads before an entry of its term commits. Its commit index may
/// still be lower than its predecessor's.
#[inline]
pub(super) fn reads_before_own_commit(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::ReadBeforeOwnCommit)
}

/// [`Bug::ReadQuorumTooSmall`]: the leader counts the slowest voter as having answered. So one voter less than a quorum
/// confirms a read.
#[inline]
pub(super) fn echoed_round(raft: &Raft, correct: u64) -> u64 {
    if !raft.cluster.bugs.has(Bug::ReadQuorumTooSmall) {
        return correct;
    }
    let (leading, me) = (raft.leading(), raft.cluster.me);
    let echo = |voter| if voter == me { leading.reads.round } else { leading.peer(voter).round };
    let membership = raft.log.membership();
    let slowest = membership.voters.iter().copied().min_by_key(|voter| echo(*voter));
    quorum_value(membership, |voter| if Some(voter) == slowest { leading.reads.round } else { echo(voter) })
}

/// [`Bug::LearnerConfirmsRead`]: any majority's number of answers confirms a round, even those of learners.
#[inline]
pub(super) fn echoed_by_members(raft: &Raft, correct: u64) -> u64 {
    if !raft.cluster.bugs.has(Bug::LearnerConfirmsRead) {
        return correct;
    }
    let leading = raft.leading();
    let mut rounds = Vec::from_iter(leading.peers.iter().map(|peer| peer.round).chain([leading.reads.round]));
    rounds.sort_by(|one, other| other.cmp(one));
    rounds[raft.log.membership().voters.len() / 2]
}

/// [`Bug::OldEchoConfirmsRead`]: any answer counts as an echo of the latest round.
#[inline]
pub(super) fn round_of_answer(bugs: Bugs, correct: u64, latest: u64) -> u64 {
    if bugs.has(Bug::OldEchoConfirmsRead) { latest } else { correct }
}

/// [`Bug::LeaseOutlivesTransfer`]: the leader serves reads by its lease while its successor is elected.
pub(super) fn keeps_lease_in_transfer(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::LeaseOutlivesTransfer)
}

/// [`Bug::LeaseIgnoresDrift`]: the lease lasts the whole minimum election timeout. On a slow clock, it outlasts the
/// followers' loyalty.
pub(super) fn lease_duration(raft: &Raft, correct: Duration) -> Duration {
    if raft.cluster.bugs.has(Bug::LeaseIgnoresDrift) {
        raft.cluster.options.election_timeout.0
    } else {
        correct
    }
}

// Membership changes.

/// [`Bug::ChangeBeforeOwnCommit`]: a leader changes the membership before an entry of its term commits. Two leaders can
/// then each change one voter, and their quorums need not overlap.
pub(super) fn changes_before_own_commit(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::ChangeBeforeOwnCommit)
}

/// [`Bug::AutoLeaveLost`]: a leader stays in a joint membership that an earlier leader entered.
pub(super) fn keeps_inherited_joint(raft: &Raft) -> bool {
    raft.leading().change.is_none() && raft.cluster.bugs.has(Bug::AutoLeaveLost)
}

/// [`Bug::JointNeverLeft`]: no leader ever leaves a joint membership.
pub(super) fn never_leaves_joint(raft: &Raft) -> bool {
    raft.cluster.bugs.has(Bug::JointNeverLeft)
}
