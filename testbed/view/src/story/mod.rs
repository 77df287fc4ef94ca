//! Summarises a timeline in a few steps.
//!
//! Events are grouped into *reactions*: a stimulus and all that a node does in response (`reaction.rs`). A *draft*
//! links them by cause (`draft.rs`). Each module below then picks the reactions that led to the failure, and marks
//! those that break a rule. Faults and elections of that period are added as context (`rank.rs`). The picked reactions
//! become sentences (`sentence.rs`).
//!
//! | Module | Follows |
//! |---|---|
//! | `operations` | the operations that the failure names, or the key that a Paxos instance decides |
//! | `transactions` | timestamps, reads, locks, commits and rollbacks |
//! | `leaders` | terms and votes |
//! | `log` | the entry or slot on which replicas disagree |
//! | `recovery` | state that a crash erased |
//! | `snapshots` | a snapshot, from its creation to its installation |
//! | `files` | writes, flushes and renames before a crash, and reads after it |
//! | `guests` | the failing value in the messages, files and output of unmodified programs |
//! | `stall` | what a cluster repeats instead of making progress |
//!
//! A script may mark its own steps instead (`scenes.rs`).
//!
//! A story explains and never judges: verdicts come from monitors and checkers. It does not know the planted bug.

mod draft;
mod files;
mod guests;
mod leaders;
mod log;
mod operations;
mod rank;
mod reaction;
mod recovery;
mod scenes;
mod sentence;
mod snapshots;
mod stall;
mod statements;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use contract::{Address, GroupId, LogShape, NodeId, Time};
use serde::Serialize;
use timeline::{Blame, FindingKind, Holding, Timeline, What};

use self::draft::Draft;
use self::rank::Importance;
use self::reaction::{Reaction, Suspicion};
pub(crate) use self::scenes::events_of_scenes;

/// How much of a timeline a story covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// The steps that matter most, thirty at most, or those that a script has marked.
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
    /// In a step that a script has marked: the messages that arrive, the answers and the crashes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub results: Vec<String>,
    /// Each node's state afterwards.
    pub holds: Vec<String>,
    /// Why this step is suspicious.
    pub bends: Vec<String>,
    /// Whether this step is a likely cause: it concerns the failure, and [`Step::bends`] says which rule it breaks.
    pub suspect: bool,
    /// The violation detected at this step, if any.
    pub breaks: Option<String>,
}

/// The story of a timeline, up to its failure.
pub fn tell(timeline: &Timeline, length: Length) -> Vec<Step> {
    if length == Length::Short && !timeline.scenes.is_empty() {
        return scenes::tell(timeline, &tell(timeline, Length::Whole));
    }
    tell_chosen(timeline, |reactions| {
        if length == Length::Short {
            rank::choose(timeline, reactions);
        }
    })
}

/// The steps that matter most within a span of time, `most` of them at most.
pub fn tell_within(timeline: &Timeline, span: RangeInclusive<Time>, most: usize) -> Vec<Step> {
    let steps = tell_chosen(timeline, |reactions| {
        reactions.retain(|reaction| span.contains(&reaction.at));
        rank::sort_by_rank(reactions);
        reactions.truncate(most);
    });
    steps.into_iter().map(|step| Step { breaks: None, ..step }).collect()
}

fn tell_chosen(timeline: &Timeline, choose: impl FnOnce(&mut Vec<Reaction<'_>>)) -> Vec<Step> {
    let mut draft = Draft::of(timeline);
    rank::by_changes(timeline, &mut draft.steps);
    if let Some(blame) = timeline.blame.as_ref().filter(|_| !draft.steps.is_empty()) {
        explain(&mut draft, blame);
    }
    let strongest = if draft.has_suspect() { Suspicion::Strong } else { Suspicion::Weak };
    // Sentences look up other steps in the draft, so choose among copies.
    let mut reactions = Vec::from_iter(draft.steps.iter().chain(&draft.extra).cloned());
    choose(&mut reactions);
    reactions.sort_by_key(|it| (it.rank == Importance::Failure, it.at, it.events.end, it.events.start));
    let mut cluster = ClusterState::before(timeline);
    let step = |reaction: Reaction<'_>| Step {
        at: reaction.at,
        event: reaction.events.end.saturating_sub(1),
        sentence: sentence::of(&draft, &reaction),
        results: Vec::new(),
        holds: cluster.after(timeline, &reaction),
        bends: reaction.bends,
        suspect: reaction.suspicion == strongest,
        breaks: None,
    };
    let mut steps: Vec<Step> = reactions.into_iter().map(step).collect();
    if let (Some(blame), Some(last)) = (&timeline.blame, steps.last_mut()) {
        last.breaks = Some(format!("{}: {}", blame.law, blame.statement().for_people(&timeline.names)));
    }
    steps
}

/// Picks the steps that led to the failure.
fn explain(draft: &mut Draft<'_>, blame: &Blame) {
    let mut named = Vec::from_iter(blame.operations());
    let has_replicas = draft.timeline.groups() > 0;
    // These checks judge the whole run at its end, so the last event has nothing to do with the failure.
    if matches!(blame.kind(), FindingKind::Liveness | FindingKind::Expectation) {
        named = operations::of_shared_lock(draft);
        match named.is_empty() {
            true => stall::tell(draft),
            false => operations::tell(draft, &named),
        }
        let end =
            Reaction::told(blame.at, draft.timeline.events_to_failure() - 1, "The run ends.".to_owned());
        add_context(draft, blame);
        return draft.extra.push(Reaction { rank: Importance::Failure, ..end });
    }
    let is_seen_by_client = matches!(draft.steps[draft.failing()].who, Some(Address::Client(_)));
    if !(is_seen_by_client && (statements::tell(draft, &named) || transactions::tell(draft))) {
        if draft.timeline.guests.is_some() {
            // Many witnesses would leave no room for messages.
            named = guests::ends(named, 2, 3);
        }
        operations::tell(draft, &named);
    }
    if !is_seen_by_client {
        draft.tell(draft.failing(), 1);
    }
    if draft.has_log(LogShape::None) {
        operations::tell_key(draft);
    }
    if has_replicas {
        leaders::check(draft);
        recovery::check(draft);
        log::tell(draft);
        for step in
            draft.all().filter(|step| draft.steps[*step].rank >= Importance::Related).collect::<Vec<_>>()
        {
            leaders::check_leading(draft, step);
        }
        snapshots::tell(draft);
        if !draft.has_suspect() && !draft.has_log(LogShape::None) {
            tell_last_message(draft);
        }
    }
    files::tell(draft);
    draft.steps.last_mut().into_iter().for_each(|last| last.rank = Importance::Failure);
    add_context(draft, blame);
}

fn add_context(draft: &mut Draft<'_>, blame: &Blame) {
    match &draft.timeline.guests {
        Some(record) => guests::tell(draft, record, blame),
        None => rank::add_context(draft),
    }
}

/// Tells what is odd about the message that raised the failure, and what its sender had sent before.
fn tell_last_message(draft: &mut Draft<'_>) {
    /// How many earlier messages are told.
    const EARLIER: usize = 3;
    let failing = draft.failing();
    let link = |step: usize| draft.received(step).map(|message| (message.from, message.to));
    let Some(own @ (Address::Node(_), who @ Address::Node(_))) = link(failing) else { return };
    // Any other hint says more than these do.
    if draft.steps.iter().any(|reaction| reaction.suspicion > Suspicion::None) {
        return;
    }
    let earlier = Vec::from_iter((0..failing).rev().filter(|step| link(*step) == Some(own)).take(EARLIER));
    draft.steps[failing].raise(Importance::Evidence);
    if let Some((sender, term)) = leaders::older_term(draft, failing) {
        let why = format!(
            "{sender} sent this message in {term}. {who} is in a later term, but does not reject it."
        );
        return draft.steps[failing].hint(Suspicion::Weak, why);
    }
    earlier.into_iter().for_each(|step| draft.tell(step, 0));
    [Some(failing), draft.parent(failing)]
        .into_iter()
        .flatten()
        .for_each(|step| draft.check_overtaking(step));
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
        for event in timeline.events.range(self.events..self.events.max(reaction.events.end)) {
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
        self.events = self.events.max(reaction.events.end);
        let group =
            reaction.after.map(|holding| holding.group).or((timeline.groups() == 1).then_some(GroupId(0)));
        let holds = |node: Address| match self.down.contains(&node) {
            true => Some(format!("{} down", timeline.names.of(node))),
            false => Some(format!("{} {}", timeline.names.of(node), self.holdings.get(&(node, group?))?)),
        };
        (1..=timeline.nodes).filter_map(|node| holds(NodeId(node).into())).collect()
    }
}
