//! The story of unmodified programs. Nothing is known of their state, so it follows the text of the failing value.
//!
//! `subject.rs` finds that value. The other modules offer steps, and the most relevant ones fill the story.
//!
//! The search covers only the latest 32 MiB of file writes, at most 64 KiB of each write, and at most 2 000 characters
//! of each request. A fault counts as a likely cause only if the failure involves data that it has affected.

mod datagrams;
mod output;
mod requests;
mod subject;
mod transfer;
mod writes;

use std::cmp::Reverse;
use std::time::Duration;

use contract::Time;
use timeline::{Blame, Clue, Detail, GuestRecord, Timeline, What};

use self::subject::Subject;
use super::draft::Draft;
use super::rank::{self, Importance, STEPS_MAX};
use super::reaction::{Reaction, Suspicion};

/// How many of the latest exits, stalls and errors of disks are told.
const PROMPTS_MAX: usize = 4;
/// How many faults are told as the circumstances of a suspicious step.
const FAULTS_MAX: usize = 2;
/// A node may hold a value for this long before it passes it on.
const HOLDING_MAX: Duration = Duration::from_secs(2);
/// This many steps about faults and files stay, however many offers there are.
const CONTEXT_MIN: usize = 9;
/// Background fills a story only up to this many steps.
const STEPS_WITH_BACKGROUND: usize = 22;

/// How much a step has to do with the failure, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relevance {
    /// It happens at about the same time as a fault or the failure.
    Background,
    /// It is about the same key, or belongs to a failing operation.
    Near,
    /// It holds the failing value.
    Value,
}

/// A step that the story may tell.
type Offer = (Relevance, Reaction<'static>);

/// Adds the clues and the context to the steps that are chosen already, and fills the room that is left.
pub(super) fn tell(draft: &mut Draft<'_>, guests: &GuestRecord, blame: &Blame) {
    let timeline = draft.timeline;
    let transfers = transfer::all(draft, guests);
    let subject = Subject::of(timeline, blame, &transfers);
    // The steps of SQL clients are their statements already.
    let has_statements = timeline.notes().any(|(_, note)| matches!(note.detail, Detail::Statement(_)));
    let mut offers =
        if has_statements { Vec::new() } else { requests::offers(timeline, &subject, &transfers) };
    offers.extend(datagrams::offers(timeline, &subject, &transfers));
    offers.extend(writes::offers(timeline, guests, &subject));
    let suspects = Vec::from_iter(
        offers.iter().filter(|(_, step)| step.suspicion > Suspicion::None).map(|(_, step)| step.at),
    );
    offers.extend(output::offers(timeline, &subject, &suspects));

    for clue in guests.clues.iter().filter(|clue| (timeline.span().0..=blame.at).contains(&clue.at)) {
        tell_clue(draft, clue);
    }
    let prompts = draft.steps.iter_mut().rev().filter(|step| matches!(step.cause, Some(What::Prompt(_))));
    for prompt in prompts.take(PROMPTS_MAX) {
        prompt.raise(Importance::Related);
    }
    if timeline.groups() > 0 {
        // The steps of replicas need their elections.
        rank::add_context_since(draft, Time::ZERO);
    }
    let values =
        offers.iter().filter(|(relevance, _)| *relevance == Relevance::Value).map(|(_, step)| step.at);
    for at in downs_after(timeline, &Vec::from_iter(values)) {
        tell_fault(draft, at);
    }
    for at in &guests.notable_faults {
        tell_fault(draft, *at);
    }
    if let Some(first) = suspects.iter().min() {
        tell_faults_at(draft, *first);
    }
    fill(draft, offers);
}

/// When nodes first go down soon after the failing value has moved. They may have held it.
fn downs_after(timeline: &Timeline, moves: &[Time]) -> Vec<Time> {
    let follows_move = |down: &Time| moves.iter().any(|at| at <= down && down.since(*at) <= HOLDING_MAX);
    let downs = timeline.bands.iter().filter(|band| band.is_down).map(|band| band.from);
    downs.filter(follows_move).take(FAULTS_MAX).collect()
}

/// Tells the faults that begin at a time, and their ends.
fn tell_fault(draft: &mut Draft<'_>, at: Time) {
    let bands = draft.timeline.bands.iter().filter(|band| band.from == at);
    let ends = Vec::from_iter(bands.filter_map(|band| band.until));
    for step in &mut draft.steps {
        match step.cause {
            Some(What::Fault(_) | What::Down(_)) if step.at == at => step.raise(Importance::Evidence),
            Some(What::Heal(_) | What::Up) if ends.contains(&step.at) => step.raise(Importance::Context),
            _ => {}
        }
    }
}

/// Tells the latest faults that are in force at a time. A run that is not shrunk has many later ones.
fn tell_faults_at(draft: &mut Draft<'_>, at: Time) {
    let bands = draft.timeline.bands.iter().rev();
    for band in bands.filter(|band| (band.from..=band.until.unwrap_or(at)).contains(&at)).take(FAULTS_MAX) {
        tell_fault(draft, band.from);
    }
}

fn fill(draft: &mut Draft<'_>, mut offers: Vec<Offer>) {
    let count = |least| draft.steps.iter().chain(&draft.extra).filter(|it| it.rank >= least).count();
    let mut told = count(Importance::Context);
    // Offers may displace the earliest context, but not the steps of replicas.
    let context = if draft.timeline.groups() == 0 { told - count(Importance::Evidence) } else { 0 };
    offers.sort_by_key(|(relevance, step)| Reverse((step.suspicion, *relevance, step.at)));
    for (relevance, mut step) in offers {
        let room = match relevance {
            Relevance::Background => STEPS_WITH_BACKGROUND,
            Relevance::Near | Relevance::Value => STEPS_MAX + context.saturating_sub(CONTEXT_MIN),
        };
        if told < room {
            step.raise(Importance::Evidence);
            draft.extra.push(step);
            told += 1;
        }
    }
}

fn tell_clue(draft: &mut Draft<'_>, clue: &Clue) {
    let suspicion = if clue.is_direct { Suspicion::Strong } else { Suspicion::Weak };
    let is_it = |step: &Reaction<'_>| {
        step.at == clue.at && matches!(step.cause, Some(What::Down(_) | What::Prompt(_)))
    };
    match draft.last_of(clue.node.into(), draft.all(), &is_it) {
        Some(step) => draft.steps[step].hint(suspicion, clue.text.clone()),
        None => {
            let text = clue.text.clone();
            let mut step =
                step_at(draft.timeline, clue.at, format!("{}.", text.lines().next().unwrap_or_default()));
            step.hint(suspicion, text);
            draft.extra.push(step);
        }
    }
}

/// A step that has no event of its own.
fn step_at(timeline: &Timeline, at: Time, text: String) -> Reaction<'static> {
    Reaction::told(at, timeline.events.partition_point(|event| event.at <= at).saturating_sub(1), text)
}

/// The first and the last of some items: how a value came, and what became of it.
pub(super) fn ends<T>(items: impl IntoIterator<Item = T>, first: usize, last: usize) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    if items.len() > first + last {
        items.drain(first..items.len() - last);
    }
    items
}
