//! ZAB's planted bugs. Each function leaves the protocol unchanged unless its bug is planted. An argument named
//! `correct` is the value that the correct protocol uses.

use contract::{Bug, Effects, Entry, Mark, NodeId, Token};

use super::learner::Learner;
use super::message::{Message, Summary};
use super::{LearnerPhase, RoleState, Zab};

/// [`Bug::ElectionIgnoresEpoch`]: the longer history counts as more recent. A long uncommitted tail from an old epoch
/// then beats the commits of a later one.
#[inline]
pub(super) fn is_ahead(zab: &Zab, correct: bool, one: Summary, other: Summary) -> bool {
    if zab.cluster.bugs.has(Bug::ElectionIgnoresEpoch) { one.last.index > other.last.index } else { correct }
}

/// [`Bug::ElectionByDeliveredState`]: a server that abandons its role forgets the entries above its commit index. It
/// may have acknowledged them, so it can then vote for a leader that lacks a commit.
pub(super) fn forget_undelivered(zab: &mut Zab) {
    if zab.cluster.bugs.has(Bug::ElectionByDeliveredState) && zab.commit < zab.log.last().index {
        zab.log.truncate(zab.commit);
        zab.update_membership();
    }
}

/// [`Bug::LowerEpochAccepted`]: no epoch counts as stale, so a learner breaks its promise to a later leader.
#[inline]
pub(super) fn is_stale_epoch(zab: &Zab, correct: bool) -> bool {
    !zab.cluster.bugs.has(Bug::LowerEpochAccepted) && correct
}

/// [`Bug::EpochBeforeHistory`]: a learner writes `currentEpoch` as soon as synchronisation starts. After a crash, it
/// can win an election with a history that lacks commits.
pub(super) fn write_epoch_before_history(zab: &mut Zab, fx: &mut Effects<Zab>) {
    if zab.cluster.bugs.has(Bug::EpochBeforeHistory) && zab.current < zab.accepted {
        zab.current = zab.accepted;
        zab.save_epochs(fx);
    }
}

/// [`Bug::NewLeaderAckedEarly`]: the ack of NEWLEADER waits for no write. A power loss can then erase a history that
/// the leader has committed.
#[inline]
pub(super) fn ack_leader_after(zab: &Zab, correct: Option<Token>) -> Option<Token> {
    if zab.cluster.bugs.has(Bug::NewLeaderAckedEarly) { None } else { correct }
}

/// [`Bug::ProposalsToSyncedOnly`]: a proposal skips the followers that have not yet acknowledged NEWLEADER, which
/// leaves gaps in their histories. Returns the test for a skipped follower.
#[inline]
pub(super) fn skipped_learners(zab: &Zab) -> impl Fn(&Learner) -> bool + use<> {
    let is_planted = zab.cluster.bugs.has(Bug::ProposalsToSyncedOnly);
    move |learner| is_planted && !learner.is_synced()
}

/// [`Bug::SyncWithoutQuorum`]: the leader confirms a read alone. A deposed leader then returns stale data.
#[inline]
pub(super) fn is_read_confirmed(zab: &Zab, correct: bool) -> bool {
    zab.cluster.bugs.has(Bug::SyncWithoutQuorum) || correct
}

/// The entries that [`Bug::DiffNotLogged`] keeps out of the log until UPTODATE.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct UnloggedDiff(Vec<Entry>);

/// [`Bug::DiffNotLogged`]: entries that arrive before UPTODATE stay in memory. The learner still acknowledges
/// NEWLEADER, so it loses committed entries if the leader fails then.
#[inline]
pub(super) fn entries_to_log(zab: &mut Zab, correct: Vec<Entry>) -> Vec<Entry> {
    if zab.cluster.bugs.has(Bug::DiffNotLogged) && zab.following_mut().phase < LearnerPhase::Broadcast {
        zab.following_mut().unlogged.0.extend(correct);
        return Vec::new();
    }
    correct
}

/// [`Bug::DiffNotLogged`]: the received history includes the entries kept in memory.
#[inline]
pub(super) fn history_end(zab: &Zab, correct: Mark) -> Mark {
    let RoleState::Following(following) = &zab.role else { return correct };
    following.unlogged.0.last().map_or(correct, |entry| entry.mark)
}

/// [`Bug::DiffNotLogged`]: at UPTODATE, the learner logs and acknowledges the entries kept in memory.
pub(super) fn log_deferred_diff(zab: &mut Zab, leader: NodeId, fx: &mut Effects<Zab>) {
    let UnloggedDiff(entries) = std::mem::take(&mut zab.following_mut().unlogged);
    if let Some(index) = entries.last().map(|entry| entry.mark.index) {
        let token = zab.store(entries, fx);
        fx.send(leader, Message::Ack { index }, Some(token));
    }
}
