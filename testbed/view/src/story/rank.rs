//! How much a reaction matters.

use std::collections::BTreeSet;

use contract::{Address, Epoch, Index, Role};
use timeline::{Holding, Timeline, What};

use super::reaction::Reaction;
use crate::messages::SentMessages;
use crate::words::transaction;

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
    /// It has to do with a node, a term or an entry that the failure names.
    Related,
    /// The failure cannot be understood without it.
    Evidence,
    /// The failure becomes visible.
    Failure,
}

/// The things that a failure's message names. Terms and entries are written as in traces: `e2`, `7@e2`, `index 7`.
#[derive(Default)]
struct NamesInFailureMessage {
    operations: BTreeSet<usize>,
    nodes: Vec<Address>,
    epochs: Vec<String>,
    indices: Vec<Index>,
}

impl NamesInFailureMessage {
    fn of(timeline: &Timeline) -> Self {
        let Some(blame) = &timeline.blame else { return Self::default() };
        let mut named = Self { operations: blame.operations().collect(), ..Self::default() };
        // Do not parse the message of a failure that names operations. Such a message quotes keys and values, which
        // could be mistaken for node names or terms.
        if !named.operations.is_empty() {
            return named;
        }
        named.nodes = timeline.nodes_in(&blame.message).into_iter().map(Address::from).collect();
        let mut before = "";
        for word in blame.message.split([' ', ',', ':', ';']) {
            let index = word
                .split_once('@')
                .map(|(index, _)| index)
                .or(["index", "slot"].contains(&before).then_some(word));
            named.indices.extend(index.and_then(|index| index.parse().ok()).map(Index));
            if word.strip_prefix('e').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit())) {
                named.epochs.push(word.to_owned());
            }
            before = word;
        }
        named
    }

    fn has_epoch(&self, epoch: Epoch) -> bool {
        self.epochs.iter().any(|named| *named == epoch.to_string())
    }
}

pub(super) fn all<'a>(timeline: &'a Timeline, messages: &SentMessages<'_>, reactions: &mut [Reaction<'a>]) {
    let named = NamesInFailureMessage::of(timeline);
    // The clients that are currently running one of the transactions named in the failure.
    let mut within = BTreeSet::new();
    for at in 0..reactions.len() {
        let reaction = &mut reactions[at];
        let of_events = reaction.event_kinds(timeline).map(|what| of_event(what, &named)).max();
        reaction.rank = of_events
            .max(reaction.after.map(|after| of_change(reaction, after, &named)))
            .unwrap_or(Importance::Idle);
        for what in reaction.event_kinds(timeline) {
            match what {
                What::Invoke(at) if transaction(timeline, *at).is_some() => {
                    within.insert(reaction.who);
                }
                What::Return(_) => drop(within.remove(&reaction.who)),
                What::Receive(_) if within.contains(&reaction.who) => reaction.raise(Importance::Change),
                _ => {}
            }
        }
        // If receiving a message (an answer or a vote) is evidence for the failure, then sending it is evidence too.
        if let (Importance::Evidence, What::Receive(id)) = (reaction.rank, reaction.cause(timeline))
            && let Some(message) = messages.get(*id)
        {
            reactions[reactions.partition_point(|reaction| reaction.events.end <= message.sent)]
                .raise(Importance::Evidence);
        }
    }
    for node in named.nodes {
        let is_its_crash = |reaction: &&mut Reaction<'a>| {
            reaction.who == Some(node) && matches!(reaction.cause(timeline), What::Down(_))
        };
        reactions
            .iter_mut()
            .rfind(is_its_crash)
            .into_iter()
            .for_each(|reaction| reaction.raise(Importance::Related));
    }
    if let (Some(_), Some(last)) = (&timeline.blame, reactions.last_mut()) {
        last.rank = Importance::Failure;
    }
}

fn of_event(what: &What, named: &NamesInFailureMessage) -> Importance {
    match what {
        What::Invoke(at) | What::Return(at) if named.operations.contains(at) => Importance::Evidence,
        What::Fault(_) | What::Down(_) => Importance::Fault,
        What::Heal(_) | What::Up => Importance::Change,
        What::Write(_) | What::Prompt(_) => Importance::Election,
        What::Invoke(_) | What::Return(_) => Importance::Progress,
        _ => Importance::Idle,
    }
}

fn of_change(reaction: &Reaction<'_>, after: &Holding, named: &NamesInFailureMessage) -> Importance {
    let before = reaction.before.unwrap_or(after);
    let commits = after.role == Role::Leader && after.commit() > before.commit();
    let is_named_term = reaction.new_standing().is_some() && named.has_epoch(after.epoch);
    let commits_named =
        commits && named.indices.iter().any(|index| before.commit() < *index && *index <= after.commit());
    if commits_named || is_named_term && after.role == Role::Leader {
        Importance::Evidence
    } else if is_named_term || named.indices.iter().any(|index| before.entry(*index) != after.entry(*index)) {
        Importance::Related
    } else if reaction.new_leader().is_some() {
        Importance::Leader
    } else if before.first_dropped_by(after).is_some() {
        Importance::Change
    } else if reaction.new_standing().is_some() {
        Importance::Election
    } else if commits {
        Importance::Progress
    } else {
        Importance::Replication
    }
}
