//! Hazards: the near misses of a replica group.
//!
//! Most failures of consensus need two or three hazards at once, such as a deposed leader that still acts and a
//! follower that forgot its promise. A hazard breaks no invariant. Correct protocols reach most of them, and a few only
//! rarely. There are few hazards, so a search can give each pair of them many trials.

use contract::{Epoch, Mark, Role, View};

use super::Nearness;
use super::replicas::{GroupCoverage, NodeCoverage};

/// How many hazards a correct protocol with stable storage hardly ever reaches. They have the lowest bits.
const ALARMING: usize = 6;

/// How alarming it is when these hazards coincide.
pub(super) fn nearness(hazards: u32) -> Nearness {
    if hazards.trailing_zeros() < ALARMING as u32 { Nearness::Alarming } else { Nearness::Hazardous }
}

/// One bit for each hazard that is present.
pub(super) fn of(group: &GroupCoverage) -> u32 {
    let all = || group.nodes.iter().filter_map(|node| Some((node, node.view.as_ref()?)));
    let up = || all().filter(|(node, _)| !node.is_down);
    let with = |role| up().filter(move |(_, view)| view.role == role);
    // During a membership change, it is unknown which voters form a majority.
    let is_settled = group.nodes.iter().all(|node| node.reconfigured.index <= group.committed.index);
    let is_majority = |counts: &dyn Fn(&View) -> bool| {
        let views = group.voters.iter().filter_map(|voter| group.nodes.get(voter.slot())?.view.as_ref());
        is_settled
            && 2 * views.filter(|view| view.role != Role::Recovering && counts(view)).count()
                > group.voters.len()
    };
    let committed = group.committed;
    let led_epoch = group.nodes.iter().map(|node| node.led_epoch).max().unwrap_or_default();
    let lacks = |view: &View| {
        let forks = view.last.epoch > committed.epoch && group.start_of(view.last.epoch) <= committed.index;
        view.last.index < committed.index || group.is_chain && (view.last.epoch < committed.epoch || forks)
    };
    let could_win = |view: &View| is_majority(&|other| other.last <= view.last);
    let is_rival = |(_, view): &(&NodeCoverage, &View)| view.epoch > group.written;
    let is_reconfiguring = |(node, _): &(&NodeCoverage, &View)| node.reconfigured.index > committed.index;
    let tails = || all().map(|(_, view)| view.last).filter(|last| last.index > committed.index);
    let alarming: [bool; ALARMING] = [
        // Hazards in which a node has forgotten an epoch or a durable write.
        up().any(|(node, view)| view.role != Role::Recovering && view.epoch < node.before.durable_epoch),
        up().any(|(node, view)| view.role != Role::Recovering && view.epoch < node.led_epoch),
        up().any(|(node, _)| node.has_lost),
        is_majority(&|view| view.epoch < led_epoch),
        // Hazards in which a committed entry could be lost.
        group.is_chain && is_majority(&lacks),
        group.is_chain && all().any(|(_, view)| lacks(view) && could_win(view)),
    ];
    let ordinary = [
        // Hazards in which a new leader has not yet committed an entry of its own epoch, but already commits older
        // entries or changes the membership.
        with(Role::Leader).any(|(node, view)| node.committed_old && committed.epoch < view.epoch),
        with(Role::Leader)
            .filter(is_reconfiguring)
            .any(|(node, _)| node.reconfigured.epoch > committed.epoch),
        // Hazards in which there is no leader, leaders or candidates compete, or a leader or candidate is outdated.
        with(Role::Leader).count() == 0,
        with(Role::Leader).count() > 1,
        with(Role::Leader).any(|(_, view)| view.epoch < group.epoch),
        with(Role::Leader).any(|(_, view)| view.epoch < committed.epoch),
        with(Role::Leader).any(|(node, _)| node.passed_over_newer),
        with(Role::Candidate).filter(is_rival).count() > 1,
        with(Role::Candidate).filter(is_rival).any(|(_, view)| view.epoch < group.epoch),
        with(Role::Candidate).any(|(_, view)| lacks(view)),
        // Hazards in which a restart has rolled back a node's state.
        with(Role::Recovering).count() > 0,
        up().any(|(node, view)| view.epoch < node.before.epoch),
        up().any(|(node, view)| view.role != Role::Recovering && view.last < node.before.last && lacks(view)),
        up().any(|(node, view)| {
            node.restart_epoch == Some(view.epoch) && view.leader.is_some() && view.epoch < group.epoch
        }),
        // Hazards in which the nodes' logs diverge.
        all().any(|(_, view)| view.last.index > committed.index && view.last.epoch < committed.epoch),
        distinct(tails().map(|last| last.epoch)) > 1,
        distinct(tails().map(|last| last.epoch)) > 2,
        up().any(|(node, _)| node.installing.is_some()),
        all().any(|it| is_reconfiguring(&it)),
        distinct(all().filter(is_reconfiguring).map(|(node, _)| node.reconfigured.epoch)) > 1,
    ];
    let hazards = alarming.into_iter().chain(ordinary);
    (0..).zip(hazards).fold(0, |all, (bit, is)| all | u32::from(is) << bit)
}

/// How many different epochs there are, counted up to 3.
fn distinct(epochs: impl Iterator<Item = Epoch>) -> usize {
    let mut seen = [None; 3];
    for epoch in epochs {
        if let Some(free) = seen.iter_mut().find(|seen| seen.is_none_or(|seen| seen == epoch)) {
            *free = Some(epoch);
        }
    }
    seen.iter().flatten().count()
}

/// A node's state before its crashes.
#[derive(Clone, Copy, Default)]
pub(super) struct PreCrashState {
    /// Its highest epoch.
    pub(super) epoch: Epoch,
    /// The highest epoch that it had with no promise still being written.
    pub(super) durable_epoch: Epoch,
    /// The end of its log at the latest crash.
    pub(super) last: Mark,
}
