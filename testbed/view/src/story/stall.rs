//! A run that fails at its end, because something never happened. The story shows what the cluster does instead.

use std::collections::BTreeMap;

use contract::{Address, GroupId, Role};
use timeline::{Content, Detail};

use super::draft::Draft;
use super::rank::Importance;
use super::reaction::Suspicion;
use super::sentence::stored;
use super::snapshots::last_compaction;
use crate::words::seconds;

/// How many of the last messages between nodes are searched for repetitions.
const TAIL: usize = 400;
/// A message repeats if it arrives this often.
const REPEATS_MIN: usize = 5;
/// How many repeating messages are told.
const LOOPS_MAX: usize = 6;

pub(super) fn tell(draft: &mut Draft<'_>) {
    for group in (0..draft.timeline.groups() as u32).map(GroupId) {
        let elected = |step: &usize| draft.steps[*step].new_leader().is_some_and(|now| now.group == group);
        let Some(won) = draft.all().rfind(elected) else { continue };
        draft.steps[won].raise(Importance::Evidence);
        if let Some(leader) = draft.steps[won].who.filter(|_| group == GroupId(0)) {
            check_laggards(draft, leader, group);
            check_membership(draft, leader, won);
        }
    }
    let refusal =
        draft.all().rfind(|step| draft.steps[*step].details().any(|it| matches!(it, Detail::Refuses(_))));
    let first = draft.all().rfind(|step| draft.steps[*step].new_leader().is_some());
    refusal.filter(|_| refusal > first).into_iter().for_each(|step| draft.tell(step, 0));
    tell_loops(draft);
}

/// Tells the last arrival of each message that the nodes exchange again and again.
fn tell_loops(draft: &mut Draft<'_>) {
    let mut alike: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    let arrivals = draft.all().rev().filter_map(|step| Some((step, draft.received(step)?)));
    let of_peers =
        arrivals.filter(|(_, it)| matches!((it.from, it.to), (Address::Node(_), Address::Node(_))));
    for (step, message) in of_peers.take(TAIL) {
        alike.entry((message.from, message.to, draft.timeline.message(message.text))).or_default().push(step);
    }
    let mut loops = Vec::from_iter(alike.into_values().filter(|steps| steps.len() >= REPEATS_MIN));
    if draft.has_suspect() {
        let suspects = draft.all().filter(|step| draft.steps[*step].suspicion == Suspicion::Strong);
        let told = Vec::from_iter(suspects.flat_map(|step| [Some(step), draft.parent(step)]).flatten());
        loops.retain(|steps| told.contains(&steps[0]));
    }
    loops.sort_by_key(|steps| steps[0]);
    for steps in loops.iter().rev().take(LOOPS_MAX) {
        let since = seconds(draft.timeline, draft.steps[steps[steps.len() - 1]].at);
        draft.steps[steps[0]]
            .remarks
            .push(format!("The same message has arrived {} times since {since}.", steps.len()));
        draft.tell(steps[0], 0);
    }
}

/// Marks a leader that sends no snapshot to a follower that its log cannot help.
fn check_laggards(draft: &mut Draft<'_>, leader: Address, group: GroupId) {
    let end = draft.steps.len();
    let Some((compacted, start)) = last_compaction(draft, leader, end) else { return };
    for node in draft.nodes().filter(|node| *node != leader) {
        let Some(state) = draft.state(node, group, end).filter(|state| state.role != Role::Recovering) else {
            continue;
        };
        let from_it =
            |step: &usize| draft.received(*step).is_some_and(|it| (it.from, it.to) == (node, leader));
        let Some(heard) = draft.all().rfind(from_it).filter(|heard| *heard > compacted) else { continue };
        let is_for_it =
            |detail: &Detail| matches!(detail, Detail::TakesSnapshot(to) if Address::from(*to) == node);
        let is_served = draft.last_of(leader, compacted..end, &|it| it.details().any(is_for_it)).is_some();
        if !is_served
            && (state.last < start.index || state.entry(start.index).is_some_and(|own| own != start))
        {
            draft.steps[heard].suspect(format!(
                "{leader}'s log starts after {start}, which {node} lacks: its log ends at {}. Only a snapshot can \
                 help, but {leader} sends none.",
                state.name(state.last)
            ));
            draft.tell(compacted, 0);
        }
    }
}

/// Marks a leader that stays in a joint membership.
fn check_membership(draft: &mut Draft<'_>, leader: Address, won: usize) {
    let last = draft.memberships.iter().rfind(|(step, _)| draft.steps[*step].who == Some(leader));
    let Some(&(known, joint)) = last.filter(|(_, membership)| membership.is_joint()) else { return };
    let proposes = |step: usize| {
        draft.steps[step].after.is_some_and(|it| it.role == Role::Leader)
            && stored(&draft.steps[step]).any(|(_, it)| matches!(it, Content::Membership(_)))
    };
    let proposed = draft
        .memberships
        .iter()
        .rfind(|(step, it)| *it == joint && proposes(*step))
        .map_or(known, |(step, _)| *step);
    let by = draft.steps[proposed].who.unwrap_or(leader);
    let step = &mut draft.steps[won.max(known)];
    step.suspect(format!(
        "{leader} leads in the joint membership that {by} proposed, and never proposes to leave it."
    ));
    [proposed, known].into_iter().for_each(|step| draft.tell(step, 0));
}
