//! The lines that services print around a fault. Nothing else says what a user's own system does.

use contract::Time;
use timeline::What;

use super::draft::Draft;
use super::rank::Importance;
use super::reaction::Reaction;
use crate::words::quoted;

/// The latest faults whose lines are told. A shrunk run seldom has more.
const FAULTS_MAX: usize = 3;
/// The lines that are told after the start of a fault, and again after its end.
const LINES_MAX: usize = 3;

pub(super) fn tell(draft: &mut Draft<'_>) {
    let timeline = draft.timeline;
    let events = timeline.events.iter().take(timeline.events_to_failure()).enumerate();
    let lines = Vec::from_iter(events.filter_map(|(index, event)| match (&event.what, event.who) {
        (What::Log(text), Some(who)) => Some((event.at, index, who, text)),
        _ => None,
    }));
    let first_from = |time: Time| lines.partition_point(|(at, ..)| *at < time);
    let edges = timeline.bands.iter().rev().take(FAULTS_MAX).flat_map(|band| [Some(band.from), band.until]);
    let starts = Vec::from_iter(edges.flatten().map(first_from));
    let is_told = |line: usize| starts.iter().any(|start| (*start..start + LINES_MAX).contains(&line));
    for (_, (at, index, who, text)) in lines.iter().enumerate().filter(|(line, _)| is_told(*line)) {
        let step = Reaction::told(*at, *index, format!("{who} prints {}.", quoted(text)));
        draft.extra.push(Reaction { rank: Importance::Context, ..step });
    }
}
