//! Multi-Paxos's planted bugs. Skip this file, and every `bugs::` call, to read the correct protocol.
//!
//! Unless its bug is planted, each function here returns `false`, returns its `correct` argument, or does nothing.

use contract::{Bug, Effect, Effects, Entry, Epoch, Index, Mark, Payload, Token};

use super::{Half, MultiPaxos, Timer};

/// [`Bug::PromiseForgotten`]: the acceptor does not persist its promise. After a restart, it accepts values in lower
/// ballots.
pub(super) fn forgets_promises(paxos: &MultiPaxos) -> bool {
    paxos.cluster.bugs.has(Bug::PromiseForgotten)
}

/// [`Bug::AcceptBelowPromise`]: the acceptor compares a proposal only with the slot's accepted ballot. A superseded
/// leader can then decide a value that the new leader's Phase 1 did not see.
pub(super) fn accepts_below_promise(paxos: &MultiPaxos) -> bool {
    paxos.cluster.bugs.has(Bug::AcceptBelowPromise)
}

/// [`Bug::BallotReused`]: the proposer sends prepares before its ballot is durable. After a crash, it can use the same
/// ballot for other values.
pub(super) fn prepare_waits_for(paxos: &MultiPaxos, correct: Option<Token>) -> Option<Token> {
    if paxos.cluster.bugs.has(Bug::BallotReused) { None } else { correct }
}

/// [`Bug::BallotReused`]: the early prepares can complete Phase 1 before the ballot is durable. The proposer then
/// treats the ballot as durable.
pub(super) fn ballot_is_durable(paxos: &MultiPaxos, correct: bool) -> bool {
    paxos.cluster.bugs.has(Bug::BallotReused) || correct
}

/// Whether a value reported with the second ballot replaces a value adopted with the first.
type AdoptionRule = fn(Epoch, Epoch) -> bool;

/// [`Bug::AnyAcceptedAdopted`]: the proposer keeps the first value reported for a slot. A higher ballot may have
/// decided another value.
pub(super) fn adoption_rule(paxos: &MultiPaxos, correct: AdoptionRule) -> AdoptionRule {
    if paxos.cluster.bugs.has(Bug::AnyAcceptedAdopted) { |_, _| false } else { correct }
}

/// [`Bug::PhaseOneUnfinished`]: the proposer counts an acceptor after the first part of its report. A later part may
/// hold a decided value.
#[inline]
pub(super) fn counts_partial_reports(paxos: &MultiPaxos) -> bool {
    paxos.cluster.bugs.has(Bug::PhaseOneUnfinished)
}

/// [`Bug::PhaseQuorumsDisjoint`]: a Phase 2 quorum is one acceptor too small, so a Phase 1 quorum can miss it.
#[inline]
pub(super) fn phase_2_quorum(paxos: &MultiPaxos, correct: usize) -> usize {
    if paxos.cluster.bugs.has(Bug::PhaseQuorumsDisjoint) { (correct - 1).max(1) } else { correct }
}

/// [`Bug::HoleSkipped`]: the learner decides a no-op in an empty slot that the leader has `committed`. The other
/// replicas apply the real value there.
#[inline]
pub(super) fn fills_hole_with_noop(paxos: &mut MultiPaxos, index: Index, committed: bool) -> bool {
    if !committed || paxos.slots.get(index).is_some() || !paxos.cluster.bugs.has(Bug::HoleSkipped) {
        return false;
    }
    let mark = Mark { epoch: paxos.promised, index };
    paxos.slots.learn(Entry { mark, payload: Payload::Noop })
}

/// [`Bug::ReadWithoutQuorum`]: the leader serves every read locally, even without a lease. A superseded leader then
/// returns stale data.
#[inline]
pub(super) fn reads_locally(paxos: &MultiPaxos, correct: bool) -> bool {
    paxos.cluster.bugs.has(Bug::ReadWithoutQuorum) || correct
}

/// [`Bug::LeaseFromAnswer`]: the leader restarts the lease timer when the quorum answers. The followers started their
/// timers earlier, so the lease outlasts their trust.
pub(super) fn restart_lease_timer(paxos: &MultiPaxos, half: Half, fx: &mut Effects<MultiPaxos>) {
    if paxos.cluster.bugs.has(Bug::LeaseFromAnswer) {
        let within = paxos.cluster.options.lease();
        fx.push(Effect::SetTimer { timer: Timer::Lease(half), within: within..=within });
    }
}
