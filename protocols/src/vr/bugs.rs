//! VR's planted bugs. Each function leaves the protocol unchanged unless its bug is planted. An argument named
//! `correct` is the value that the correct protocol uses.

use contract::{Bug, Epoch, NodeId};

use super::Vr;
use super::recovery::RecoveryAnswer;

/// [`Bug::DeadVotesCounted`]: a message still counts after its sender has restarted, as in the published protocol. A
/// view can then start without an operation that the sender acknowledged after its recovery.
#[inline]
pub(super) fn counts_dead_votes(vr: &Vr) -> bool {
    vr.cluster.bugs.has(Bug::DeadVotesCounted)
}

/// [`Bug::RecoveryFromAnyView`]: a replica recovers from the first answer with a log, without a quorum. That log may be
/// a deposed primary's, and lack operations that the replica acknowledged.
pub(super) fn recovery_source<'a>(
    vr: &Vr,
    correct: Option<(&'a NodeId, &'a RecoveryAnswer)>,
    mut answers: impl Iterator<Item = (&'a NodeId, &'a RecoveryAnswer)>,
) -> Option<(&'a NodeId, &'a RecoveryAnswer)> {
    if vr.cluster.bugs.has(Bug::RecoveryFromAnyView) {
        return answers.find(|(_, answer)| answer.log.is_some());
    }
    correct
}

/// [`Bug::StateTransferTruncates`]: a replica that hears of a later view truncates its log to its commit-number, as
/// §5.2 says. A view change before the answer arrives can then lose entries that the replica acknowledged.
pub(super) fn truncate_before_transfer(vr: &mut Vr, view: Epoch) {
    if view > vr.view && vr.cluster.bugs.has(Bug::StateTransferTruncates) {
        vr.log.truncate(vr.commit);
    }
}

/// [`Bug::RecoveryNonceIgnored`]: an answer counts for the present recovery, whichever it was meant for. Its log may lack
/// operations that the replica acknowledged since.
pub(super) fn nonce_of_answer(vr: &Vr, correct: u64) -> u64 {
    if vr.cluster.bugs.has(Bug::RecoveryNonceIgnored) { vr.starts.of(vr.cluster.me) } else { correct }
}
