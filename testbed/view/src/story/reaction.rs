//! Events grouped by their cause.

use std::collections::BTreeMap;
use std::ops::Range;

use contract::{Address, Role};
use timeline::{Holding, Timeline, What};

use super::rank::Importance;

/// What one node or client does at one moment, for one cause.
pub(super) struct Reaction<'a> {
    pub(super) who: Option<Address>,
    /// The indices of its events in the timeline.
    pub(super) events: Range<usize>,
    /// The replica's state before and after, if it changed.
    pub(super) before: Option<&'a Holding>,
    pub(super) after: Option<&'a Holding>,
    pub(super) rank: Importance,
    pub(super) bends: Vec<String>,
    /// Whether it is a likely cause of the failure.
    pub(super) is_suspect: bool,
}

impl<'a> Reaction<'a> {
    pub(super) fn event_kinds(&self, timeline: &'a Timeline) -> impl Iterator<Item = &'a What> + use<'a> {
        timeline.events.range(self.events.clone()).map(|event| &event.what)
    }

    pub(super) fn cause(&self, timeline: &'a Timeline) -> &'a What {
        &timeline.events[self.events.start].what
    }

    /// The replica's new state, if its role or term changed.
    pub(super) fn new_standing(&self) -> Option<&'a Holding> {
        self.after.filter(|after| {
            self.before.is_none_or(|before| (before.role, before.epoch) != (after.role, after.epoch))
        })
    }

    pub(super) fn new_leader(&self) -> Option<&'a Holding> {
        self.new_standing().filter(|after| after.role == Role::Leader)
    }

    /// Marks it as a likely cause of the failure.
    pub(super) fn suspect(&mut self) {
        self.is_suspect = true;
        self.raise(Importance::Related);
    }

    pub(super) fn raise(&mut self, rank: Importance) {
        self.rank = self.rank.max(rank);
    }
}

/// Returns the reactions up to the failure, without the first start of each replica.
pub(super) fn all(timeline: &Timeline) -> Vec<Reaction<'_>> {
    let mut holdings: BTreeMap<_, &Holding> =
        timeline.before.iter().map(|(who, holding)| (*who, holding)).collect();
    let mut reactions: Vec<Reaction<'_>> = Vec::new();
    for (index, event) in timeline.events.iter().enumerate().take(timeline.events_to_failure()) {
        let open = reactions.last().filter(|reaction| {
            reaction.who == event.who && timeline.events[reaction.events.start].at == event.at
        });
        let goes_on = match &event.what {
            What::Disk { .. } | What::Flush { .. } | What::DiskDone(_) | What::Log(_) | What::Lose(..) => {
                continue;
            }
            What::Send { .. } | What::Write(_) | What::Hurry(_) | What::Return(_) | What::Durable => {
                open.is_some()
            }
            What::Holds(now) => {
                open.is_some_and(|reaction| reaction.after.is_none_or(|held| held.group == now.group))
            }
            What::Recover => open.is_some_and(|reaction| matches!(reaction.cause(timeline), What::Up)),
            _ => false,
        };
        if !goes_on {
            let (rank, bends) = (Importance::Idle, Vec::new());
            reactions.push(Reaction {
                who: event.who,
                events: index..index,
                before: None,
                after: None,
                rank,
                bends,
                is_suspect: false,
            });
        }
        let reaction =
            reactions.last_mut().expect("the list of reactions should be non-empty once an event is added");
        reaction.events.end = index + 1;
        if let (Some(who), What::Holds(now)) = (event.who, &event.what) {
            let before = holdings.insert((who, now.group), now);
            if reaction.after.replace(now).is_none() {
                reaction.before = before;
            }
        }
    }
    reactions.retain(|reaction| match reaction.cause(timeline) {
        What::Recover => reaction.before.is_some(),
        What::Timer => reaction.events.len() > 1 || reaction.events.end == timeline.events_to_failure(),
        _ => true,
    });
    reactions
}
