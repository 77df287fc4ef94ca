//! Paxos's planted bugs. Skip this file, and every `bugs::` call, to read the correct protocol.
//!
//! Unless its bug is planted, each function here returns `false` or its `correct` argument.

use contract::{Bug, Bugs, Cluster};

use super::{Ballot, Options, Proposal};

/// [`Bug::PromiseForgotten`]: the acceptor does not persist its promises to other nodes. After a restart, it accepts
/// values in lower ballots. It still persists acceptances and its own ballots, so no ballot is reused.
#[inline]
pub(super) fn forgets_promise(
    cluster: &Cluster<Options>,
    ballot: Ballot,
    proposal: Option<&Proposal>,
) -> bool {
    cluster.bugs.has(Bug::PromiseForgotten) && proposal.is_none() && ballot.node != cluster.me
}

/// [`Bug::BallotReused`]: the proposer ignores its own acceptor's durable promise when it picks a ballot. After a
/// restart it counts from zero, and can propose a second value in an old ballot.
pub(super) fn ballot_to_exceed(bugs: Bugs, correct: Ballot) -> Ballot {
    if bugs.has(Bug::BallotReused) { Ballot::default() } else { correct }
}

/// [`Bug::BallotReused`]: the proposer uses its ballot even if its own acceptor refuses it.
pub(super) fn ignores_own_refusal(bugs: Bugs) -> bool {
    bugs.has(Bug::BallotReused)
}

/// [`Bug::AnyAcceptedAdopted`]: the proposer adopts the first reported proposal. A higher ballot may have decided
/// another value.
pub(super) fn adopted_proposal<'a>(
    bugs: Bugs,
    correct: Option<&'a Proposal>,
    mut reported: impl Iterator<Item = &'a Proposal>,
) -> Option<&'a Proposal> {
    if bugs.has(Bug::AnyAcceptedAdopted) { reported.next() } else { correct }
}
