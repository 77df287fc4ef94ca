//! The lines that programs print about the failing value, before a suspicious step, and around a fault.

use std::collections::BTreeMap;

use contract::Time;
use timeline::{Timeline, What};

use super::subject::Subject;
use super::transfer::LATE;
use super::{Offer, Relevance, ends};
use crate::story::reaction::Reaction;

/// The latest faults whose lines are told. A shrunk run seldom has more.
const FAULTS_MAX: usize = 3;
/// The lines that are told after the start of a fault, and again after its end.
const LINES_MAX: usize = 3;

/// `suspects` are the times of suspicious steps. The line before a retry often gives its reason.
pub(super) fn offers(timeline: &Timeline, subject: &Subject, suspects: &[Time]) -> Vec<Offer> {
    let events = timeline.events.iter().take(timeline.events_to_failure()).enumerate();
    let lines = Vec::from_iter(events.filter_map(|(index, event)| match (&event.what, event.who) {
        (What::Log(text), Some(who)) => Some((event.at, index, who, text)),
        _ => None,
    }));
    let first_from = |time: Time| lines.partition_point(|(at, ..)| *at < time);
    let bands = timeline.bands.iter().rev().filter(|band| band.from <= subject.until).take(FAULTS_MAX);
    let edges = bands.flat_map(|band| [Some(band.from), band.until]).flatten();
    let around_faults = edges.map(first_from).flat_map(|start| (start..lines.len()).take(LINES_MAX));
    let coincident = if subject.values.is_empty() { Relevance::Near } else { Relevance::Background };
    let mut chosen = BTreeMap::from_iter(around_faults.map(|line| (line, coincident)));
    let line_before =
        |at: &Time| first_from(*at).checked_sub(1).filter(|line| at.since(lines[*line].0) <= LATE);
    chosen.extend(suspects.iter().filter_map(line_before).map(|line| (line, Relevance::Near)));
    let with_value = (0..lines.len()).filter(|line| subject.has_value(&lines[*line].3.to_string()));
    chosen.extend(ends(with_value, 3, 1).into_iter().map(|line| (line, Relevance::Value)));
    let offer = |(line, relevance): (usize, Relevance)| {
        let (at, event, who, text) = lines[line];
        let sentence = format!("{} prints {}.", timeline.names.of(who), subject.quote(&text.to_string()));
        (relevance, Reaction::told(at, event, sentence))
    };
    chosen.into_iter().map(offer).collect()
}
