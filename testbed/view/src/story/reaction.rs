//! Events grouped by their cause.

use std::collections::BTreeMap;
use std::ops::Range;

use contract::{Address, GroupId, Role, Time};
use timeline::{Detail, FileChange, Holding, Note, Timeline, What};

use super::rank::Importance;

/// What one node or client does at one moment, for one cause.
#[derive(Clone)]
pub(super) struct Reaction<'a> {
    pub(super) at: Time,
    pub(super) who: Option<Address>,
    /// The indices of its events in the timeline. A reaction may have only notes.
    pub(super) events: Range<usize>,
    /// Its first event.
    pub(super) cause: Option<&'a What>,
    /// Whether its replica starts from the disk.
    pub(super) recovers: bool,
    pub(super) notes: Vec<&'a Note>,
    /// The replica's state before and after, if it changed.
    pub(super) before: Option<&'a Holding>,
    pub(super) after: Option<&'a Holding>,
    pub(super) rank: Importance,
    /// A sentence that replaces the description of its events.
    pub(super) text: Option<String>,
    /// Sentences that follow the description.
    pub(super) remarks: Vec<String>,
    pub(super) bends: Vec<String>,
    pub(super) suspicion: Suspicion,
}

/// How likely a reaction caused the failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Suspicion {
    None,
    /// It concerns the failure and is risky, but correct systems do it too.
    Weak,
    /// It concerns the failure and breaks a rule.
    Strong,
}

impl<'a> Reaction<'a> {
    /// A reaction without events, before the event with the index `next`.
    pub(super) fn new(at: Time, who: Option<Address>, next: usize) -> Self {
        Self {
            at,
            who,
            events: next..next,
            cause: None,
            recovers: false,
            notes: Vec::new(),
            before: None,
            after: None,
            rank: Importance::Idle,
            text: None,
            remarks: Vec::new(),
            bends: Vec::new(),
            suspicion: Suspicion::None,
        }
    }

    /// A step that the story words itself, after the event with this index.
    pub(super) fn told(at: Time, event: usize, text: String) -> Self {
        Self { text: Some(text), rank: Importance::Related, ..Self::new(at, None, event + 1) }
    }

    pub(super) fn event_kinds(&self, timeline: &'a Timeline) -> impl Iterator<Item = &'a What> + use<'a> {
        timeline.events.range(self.events.clone()).map(|event| &event.what)
    }

    pub(super) fn details(&self) -> impl DoubleEndedIterator<Item = &'a Detail> + use<'a, '_> {
        self.notes.iter().map(|note| &note.detail)
    }

    pub(super) fn group(&self) -> Option<GroupId> {
        self.after.map(|after| after.group).or(self
            .notes
            .first()
            .filter(|_| !self.is_trouble())
            .map(|note| note.group))
    }

    /// Whether it is an error or a loss of the disk.
    pub(super) fn is_trouble(&self) -> bool {
        matches!(self.details().next(), Some(Detail::File(..)))
    }

    pub(super) fn is_crash(&self) -> bool {
        matches!(self.cause, Some(What::Down(_)))
    }

    pub(super) fn is_recovery(&self) -> bool {
        self.recovers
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
    pub(super) fn suspect(&mut self, why: String) {
        self.hint(Suspicion::Strong, why);
    }

    pub(super) fn hint(&mut self, suspicion: Suspicion, why: String) {
        if !self.bends.contains(&why) {
            self.bends.push(why);
        }
        self.suspicion = self.suspicion.max(suspicion);
        self.raise(Importance::Evidence);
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
    let until = timeline.blame.as_ref().map_or(Time::FAR, |blame| blame.at);
    let mut notes = timeline.notes().filter(|(_, note)| note.at <= until && is_of_replica(note)).peekable();
    let end = timeline.events_to_failure();
    for (index, event) in timeline.events.iter().enumerate().take(end) {
        let open = reactions.last().filter(|it| (it.who, it.at) == (event.who, event.at) && !it.is_trouble());
        if let Some(goes_on) = continues(&event.what, open) {
            if !goes_on {
                reactions
                    .push(Reaction { cause: Some(&event.what), ..Reaction::new(event.at, event.who, index) });
            }
            let reaction = reactions.last_mut().expect("an event belongs to a reaction");
            reaction.events.end = index + 1;
            reaction.recovers |= matches!(event.what, What::Recover);
            if let (Some(who), What::Holds(now)) = (event.who, &event.what) {
                let before = holdings.insert((who, now.group), now);
                if reaction.after.replace(now).is_none() {
                    reaction.before = before;
                }
            }
        }
        while let Some((_, note)) = notes.next_if(|(after, _)| *after <= index) {
            let is_its = |reaction: &&mut Reaction<'_>| {
                (reaction.who, reaction.at) == (Some(note.who), note.at)
                    && !reaction.is_trouble()
                    && reaction.group().is_none_or(|group| group == note.group)
            };
            match reactions.last_mut().filter(is_its) {
                Some(reaction) => reaction.notes.push(note),
                None => reactions.push(Reaction {
                    notes: vec![note],
                    ..Reaction::new(note.at, Some(note.who), index + 1)
                }),
            }
        }
    }
    reactions.retain(|reaction| match reaction.cause {
        Some(What::Recover) => reaction.before.is_some(),
        Some(What::Timer) => {
            reaction.events.len() > 1 || !reaction.notes.is_empty() || reaction.events.end == end
        }
        _ => true,
    });
    reactions
}

/// Most notes on files and messages belong to no reaction: `files.rs` and `messages.rs` read them.
fn is_of_replica(note: &Note) -> bool {
    match note.detail {
        Detail::File(change, _) => matches!(change, FileChange::Error | FileChange::SilentLoss),
        Detail::Asks(_) | Detail::Answers(..) | Detail::Concerns(_) => false,
        Detail::Statement(_) | Detail::StatementResult(_) | Detail::Engine(_) => false,
        _ => true,
    }
}

/// Whether an event is part of the `open` reaction. `None` if it is part of no reaction.
fn continues(what: &What, open: Option<&Reaction<'_>>) -> Option<bool> {
    Some(match what {
        What::Disk { .. } | What::Flush { .. } | What::DiskDone(_) | What::Log(_) | What::Lose(..) => {
            return None;
        }
        What::Send { .. } | What::Write(_) | What::Hurry(_) | What::Return(_) | What::Durable => {
            open.is_some()
        }
        What::Holds(now) => {
            open.is_some_and(|reaction| reaction.group().is_none_or(|group| group == now.group))
        }
        What::Recover => open.is_some_and(|it| matches!(it.cause, Some(What::Up)) && it.after.is_none()),
        _ => false,
    })
}
