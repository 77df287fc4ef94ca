//! How much a reaction matters, and which ones a short story keeps.

use std::cmp::Reverse;

use contract::{Role, Time};
use timeline::{Holding, Timeline, What};

use super::draft::Draft;
use super::reaction::Reaction;

/// How many steps a story without a known cause has, if that much happened.
const STEPS_MIN: usize = 10;
pub(super) const STEPS_MAX: usize = 30;
/// How many faults and elections accompany the steps that led to a failure.
const CONTEXT_MAX: usize = 12;
/// How many earlier faults with a lasting effect, such as a clock's jump, are context too.
const LASTING_MAX: usize = 3;

/// The importance of a reaction, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Importance {
    /// Nothing visible changes.
    Idle,
    /// A log grows, or a follower commits.
    Replication,
    /// A leader commits, or an operation begins or ends.
    Progress,
    /// A vote, or a change of role or term.
    Election,
    /// A fault ends, a node comes back, or a log loses entries.
    Change,
    /// A fault strikes.
    Fault,
    /// A node becomes leader.
    Leader,
    /// It is a fault or an election during the steps that led to the failure.
    Context,
    /// It led to the failure.
    Related,
    /// The failure cannot be understood without it.
    Evidence,
    /// The failure becomes visible.
    Failure,
}

/// Ranks each reaction by its own changes.
pub(super) fn by_changes<'a>(timeline: &'a Timeline, reactions: &mut [Reaction<'a>]) {
    for reaction in reactions {
        let of_events = reaction.event_kinds(timeline).map(of_event).max();
        let of_change = reaction.after.map(|after| of_change(reaction, after));
        reaction.rank = of_events.max(of_change).unwrap_or(Importance::Idle);
    }
}

fn of_event(what: &What) -> Importance {
    match what {
        What::Fault(_) | What::Down(_) => Importance::Fault,
        What::Heal(_) | What::Up => Importance::Change,
        What::Write(_) | What::Prompt(_) => Importance::Election,
        What::Invoke(_) | What::Return(_) => Importance::Progress,
        _ => Importance::Idle,
    }
}

fn of_change(reaction: &Reaction<'_>, after: &Holding) -> Importance {
    let before = reaction.before.unwrap_or(after);
    if reaction.new_leader().is_some() {
        Importance::Leader
    } else if before.first_dropped_by(after).is_some() {
        Importance::Change
    } else if reaction.new_standing().is_some() {
        Importance::Election
    } else if after.role == Role::Leader && after.commit() > before.commit() {
        Importance::Progress
    } else {
        Importance::Replication
    }
}

/// Raises the faults and elections that overlap the steps that led to the failure.
pub(super) fn add_context(draft: &mut Draft<'_>) {
    let told = draft.steps.iter().chain(&draft.extra).filter(|it| it.rank >= Importance::Related);
    if let Some(from) = told.map(|reaction| reaction.at).min() {
        add_context_since(draft, from);
    }
}

/// Raises the latest faults and elections that last beyond a time.
pub(super) fn add_context_since(draft: &mut Draft<'_>, from: Time) {
    let timeline = draft.timeline;
    let (mut left, mut lasting, mut has_leader) = (CONTEXT_MAX, LASTING_MAX, false);
    for reaction in draft.steps.iter_mut().rev() {
        let band =
            |is_down| timeline.bands.iter().find(|band| (band.from, band.is_down) == (reaction.at, is_down));
        let overlaps = |until: Option<Time>| until.is_none_or(|until| until >= from);
        let is_context = match reaction.cause {
            Some(What::Fault(_)) => match band(false) {
                Some(band) => overlaps(band.until),
                None => reaction.at >= from || lasting.checked_sub(1).inspect(|it| lasting = *it).is_some(),
            },
            Some(What::Down(_)) => band(true).is_some_and(|band| overlaps(band.until)),
            Some(What::Heal(_)) => reaction.at >= from,
            // A replica's recovery says more than the start of its process.
            Some(What::Up) if timeline.groups() != 1 || reaction.is_recovery() => reaction.at >= from,
            _ if timeline.groups() != 1 => false,
            _ if reaction.is_recovery() => reaction.at >= from,
            // Of the earlier elections, only the last one matters.
            _ => {
                reaction.new_leader().is_some()
                    && (reaction.at > from || !std::mem::replace(&mut has_leader, true))
            }
        };
        if is_context && reaction.rank < Importance::Context && left > 0 {
            left -= 1;
            reaction.raise(Importance::Context);
        }
    }
}

/// Keeps the highest-ranked reactions. If some are known to have led to the failure, it keeps only those and their
/// context.
pub(super) fn choose(timeline: &Timeline, reactions: &mut Vec<Reaction<'_>>) {
    sort_by_rank(reactions);
    let count = |least| reactions.partition_point(|reaction| reaction.rank >= least);
    let keep = if timeline.counts_steps {
        // In a script or a counterexample, every step was chosen deliberately.
        STEPS_MAX
    } else if reactions.iter().any(|reaction| reaction.rank == Importance::Evidence) {
        count(Importance::Context)
    } else {
        count(Importance::Change).max(STEPS_MIN)
    };
    reactions.truncate(keep.min(STEPS_MAX));
}

/// Sorts the highest rank first. Among equal ranks, later reactions come first.
pub(super) fn sort_by_rank(reactions: &mut [Reaction<'_>]) {
    // A fault explains more than one further hop of a message does, so context and related steps compete by time.
    let rank = |rank| if rank == Importance::Context { Importance::Related } else { rank };
    reactions.sort_by_key(|reaction| Reverse((rank(reaction.rank), reaction.events.end)));
}
