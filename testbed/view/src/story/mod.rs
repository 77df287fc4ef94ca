//! Summarises a timeline in a few steps.
//!
//! Events are grouped into *reactions*: a stimulus and all that a node does in response (`reaction.rs`). Each reaction
//! is ranked by its changes and its relation to the failure (`rank.rs`). It also gets hints on the invariants that it
//! puts at risk (`hints.rs`). The highest-ranked reactions become sentences, in order of time (`sentence.rs`).
//!
//! A story explains and never judges: verdicts come from monitors and checkers.

mod hints;
mod rank;
mod reaction;
mod sentence;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use contract::{Address, GroupId, NodeId, Time};
use serde::Serialize;
use timeline::{Holding, Timeline, What};

use self::rank::Importance;
use self::reaction::Reaction;
use crate::messages::SentMessages;

/// How many steps a short story has, if that much happened.
const STEPS_MIN: usize = 10;
const STEPS_MAX: usize = 30;
/// How many steps of context precede the first one that relates to the failure.
const CONTEXT_STEPS: usize = 3;

/// How much of a timeline a story covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// The ten to thirty steps that matter most.
    Short,
    /// Every step.
    Whole,
}

/// A step of a story.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Step {
    /// When: nanoseconds, or the number of a step of a script.
    pub at: Time,
    /// The index of its last event in the timeline.
    pub event: usize,
    /// What happened.
    pub sentence: String,
    /// Each node's state afterwards.
    pub holds: Vec<String>,
    /// Hints on the invariants that this step puts at risk.
    pub bends: Vec<String>,
    /// Whether this step is a likely cause: it puts an invariant at risk near the failure, or else it is the last
    /// fault.
    pub suspect: bool,
    /// The violation detected at this step, if any.
    pub breaks: Option<String>,
}

/// The story of a timeline, up to its failure.
pub fn tell(timeline: &Timeline, length: Length) -> Vec<Step> {
    tell_chosen(timeline, |reactions| {
        if length == Length::Short {
            choose(timeline, reactions);
        }
    })
}

/// The steps that matter most within a span of time, `most` of them at most.
pub fn tell_within(timeline: &Timeline, span: RangeInclusive<Time>, most: usize) -> Vec<Step> {
    let steps = tell_chosen(timeline, |reactions| {
        reactions.retain(|reaction| span.contains(&timeline.events[reaction.events.start].at));
        sort_by_rank(reactions);
        reactions.truncate(most);
        sort_by_time(reactions);
    });
    steps.into_iter().map(|step| Step { breaks: None, ..step }).collect()
}

fn tell_chosen(timeline: &Timeline, choose: impl FnOnce(&mut Vec<Reaction<'_>>)) -> Vec<Step> {
    let messages = SentMessages::of(timeline);
    let mut reactions = reaction::all(timeline);
    rank::all(timeline, &messages, &mut reactions);
    hints::all(timeline, &mut reactions);
    // If the run failed and nothing is marked as suspect yet, mark the last fault as the most likely cause.
    if timeline.blame.is_some() && !reactions.iter().any(|reaction| reaction.is_suspect) {
        let is_fault =
            |reaction: &&mut Reaction<'_>| matches!(reaction.cause(timeline), What::Down(_) | What::Fault(_));
        reactions.iter_mut().rfind(is_fault).into_iter().for_each(|reaction| reaction.is_suspect = true);
    }
    choose(&mut reactions);
    let mut cluster = ClusterState::before(timeline);
    let step = |reaction: Reaction<'_>| Step {
        at: timeline.events[reaction.events.start].at,
        event: reaction.events.end - 1,
        sentence: sentence::of(timeline, &messages, &reaction),
        holds: cluster.after(timeline, &reaction),
        bends: reaction.bends,
        suspect: reaction.is_suspect && timeline.blame.is_some(),
        breaks: None,
    };
    let mut steps: Vec<Step> = reactions.into_iter().map(step).collect();
    if let (Some(blame), Some(last)) = (&timeline.blame, steps.last_mut()) {
        last.breaks = Some(format!("{}: {}", blame.law, blame.message));
    }
    steps
}

/// Keeps the highest-ranked reactions. Later reactions win ties.
fn choose(timeline: &Timeline, reactions: &mut Vec<Reaction<'_>>) {
    // Everything before the first reaction related to the failure is only background. Of the important reactions in
    // that background, demote all but the last `CONTEXT_STEPS`.
    let first = reactions
        .iter()
        .position(|reaction| (Importance::Related..Importance::Failure).contains(&reaction.rank))
        .unwrap_or(0);
    let earlier = reactions[..first].iter_mut().rev().filter(|reaction| reaction.rank >= Importance::Change);
    earlier.skip(CONTEXT_STEPS).for_each(|reaction| reaction.rank = Importance::Election);
    sort_by_rank(reactions);
    // In a script or a model checker's counterexample (`counts_steps`), every step was chosen deliberately, so all
    // reactions count as important.
    let matter =
        reactions.partition_point(|reaction| reaction.rank >= Importance::Change || timeline.counts_steps);
    reactions.truncate(matter.clamp(STEPS_MIN, STEPS_MAX));
    sort_by_time(reactions);
}

/// Sorts the highest rank first. Among equal ranks, later reactions come first.
fn sort_by_rank(reactions: &mut [Reaction<'_>]) {
    reactions.sort_by_key(|reaction| Reverse((reaction.rank, reaction.events.start)));
}

fn sort_by_time(reactions: &mut [Reaction<'_>]) {
    reactions.sort_by_key(|reaction| reaction.events.start);
}

/// The state of all nodes after a prefix of the events.
struct ClusterState<'a> {
    events: usize,
    holdings: BTreeMap<(Address, GroupId), &'a Holding>,
    down: BTreeSet<Address>,
}

impl<'a> ClusterState<'a> {
    fn before(timeline: &'a Timeline) -> Self {
        let (first, _) = timeline.span();
        let down = timeline.bands.iter().filter(|band| band.is_down && band.from < first);
        let down = down
            .filter(|band| band.until.is_none_or(|until| until >= first))
            .map(|band| band.nodes[0].into());
        let holdings = timeline.before.iter().map(|(who, holding)| (*who, holding)).collect();
        Self { events: 0, holdings, down: down.collect() }
    }

    /// Advances to the end of a reaction. Returns each node's state in the reaction's group.
    fn after(&mut self, timeline: &'a Timeline, reaction: &Reaction<'_>) -> Vec<String> {
        for event in timeline.events.range(self.events..reaction.events.end) {
            let Some(who) = event.who else { continue };
            match &event.what {
                What::Holds(holding) => drop(self.holdings.insert((who, holding.group), holding)),
                What::Down(_) => {
                    self.down.insert(who);
                    self.holdings.retain(|(node, _), _| *node != who);
                }
                What::Up => drop(self.down.remove(&who)),
                _ => {}
            }
        }
        self.events = reaction.events.end;
        let group =
            reaction.after.map(|holding| holding.group).or((timeline.groups() == 1).then_some(GroupId(0)));
        let holds = |node: Address| match self.down.contains(&node) {
            true => Some(format!("{node} down")),
            false => Some(format!("{node} {}", self.holdings.get(&(node, group?))?)),
        };
        (1..=timeline.nodes).filter_map(|node| holds(NodeId(node).into())).collect()
    }
}
