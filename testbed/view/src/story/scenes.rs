//! Tells a script in the steps that its author has marked. The captions are the author's, and all else is recorded.

use std::collections::BTreeSet;
use std::ops::Range;

use contract::Address;
use timeline::{Outcome, Timeline, What};

use super::Step;
use crate::messages::{Message, SentMessages};
use crate::words::{listed, quoted};

/// A step has at most this many lines of results, beside the answers to clients.
const LINES_MAX: usize = 12;

/// One line of a step's results.
enum ResultLine {
    /// The same message, from one sender or to one receiver.
    Message {
        from: BTreeSet<Address>,
        to: BTreeSet<Address>,
        text: String,
        first_arrival: usize,
    },
    /// Consecutive operations of a client, with the same result.
    Answer {
        client: Address,
        result: String,
        operations: Vec<String>,
    },
    Text(String),
}

/// The range of events of each scene.
pub(crate) fn events_of_scenes(timeline: &Timeline) -> Vec<Range<usize>> {
    let starts = timeline.scenes.iter().map(|it| timeline.events.partition_point(|event| event.at < it.from));
    let ends = starts.clone().skip(1).chain([timeline.events.len()]);
    starts.zip(ends).map(|(start, end)| start..end).collect()
}

/// `whole` has a step for each reaction up to the failure. Their hints and their violation go to their scenes.
pub(super) fn tell(timeline: &Timeline, whole: &[Step]) -> Vec<Step> {
    let (messages, failure) = (SentMessages::of(timeline), timeline.events_to_failure());
    let scenes = timeline.scenes.iter().zip(events_of_scenes(timeline)).enumerate();
    // A failure during the commands before the first scene is told with that scene.
    let told =
        scenes.filter(|(index, (_, events))| !events.is_empty() && (*index == 0 || events.start < failure));
    let steps = told.map(|(_, (scene, events))| {
        let within = || whole.iter().filter(|step| events.contains(&step.event) && step.suspect);
        Step {
            at: timeline.events[events.end - 1].at,
            event: events.end - 1,
            sentence: scene.caption.clone(),
            results: results(timeline, &messages, events.clone()),
            holds: scene.figure.lines(),
            bends: within().flat_map(|step| step.bends.iter().cloned()).collect(),
            suspect: within().next().is_some(),
            breaks: None,
        }
    });
    let mut steps = Vec::from_iter(steps);
    if let (Some(last), Some(failing)) = (steps.last_mut(), whole.last()) {
        last.breaks.clone_from(&failing.breaks);
    }
    steps
}

/// The messages, the answers, the refusals and the crashes.
fn results(timeline: &Timeline, messages: &SentMessages<'_>, events: Range<usize>) -> Vec<String> {
    let (mut lines, mut called, mut omitted, mut lost) = (Vec::new(), Vec::new(), 0, 0);
    let end = timeline.events[events.end - 1].at;
    for (index, event) in events.clone().zip(timeline.events.range(events)) {
        match (&event.what, event.who) {
            (What::Receive(id), _) => {
                let Some(message) = messages.get(*id) else { continue };
                omitted +=
                    usize::from(!add_message(&mut lines, message, timeline.message(message.text), index));
            }
            (What::Return(operation), Some(client)) => {
                let operation = &timeline.operations[*operation];
                let result = match operation.returned {
                    Some((_, Outcome::Answered)) => format!("`{}`", operation.result()),
                    _ => "no answer".to_owned(),
                };
                add_answer(&mut lines, client, result, quoted(&operation.text));
            }
            (What::Invoke(operation), _) => called.push(&timeline.operations[*operation]),
            (What::Down(text) | What::Log(text), Some(node)) => {
                lines.push(ResultLine::Text(format!("{node} {text}")))
            }
            (What::Lose(..), _) => lost += 1,
            _ => {}
        }
    }
    let open = called.into_iter().filter(|operation| operation.returned.is_none_or(|(at, _)| at > end));
    lines.extend(
        open.map(|it| ResultLine::Text(format!("{} still waits for {}", it.client, quoted(&it.text)))),
    );
    let names = |all: BTreeSet<Address>| Vec::from_iter(all.iter().map(Address::to_string)).join(", ");
    let texts = lines.into_iter().map(|line| match line {
        ResultLine::Message { from, to, text, .. } => format!("{} → {}: {text}", names(from), names(to)),
        ResultLine::Answer { client, result, operations } => {
            format!("{client} gets {result} for {}", listed(&operations))
        }
        ResultLine::Text(text) => text,
    });
    let counts = [("Further messages, which `play --all` tells", omitted), ("Messages lost", lost)];
    let counts = counts.into_iter().filter(|(_, count)| *count > 0);
    texts.chain(counts.map(|(label, count)| format!("{label}: {count}"))).collect()
}

/// Adds the message that arrives at the event `arrival`. Returns whether it has found a place.
fn add_message(lines: &mut Vec<ResultLine>, message: &Message<'_>, new: String, arrival: usize) -> bool {
    let (sender, receiver) = (message.from, message.to);
    let only = |address: Address| BTreeSet::from([address]);
    for line in lines.iter_mut() {
        // A message joins a line only if it was already under way, so no effect stands before its cause.
        if let ResultLine::Message { from, to, text, first_arrival } = line
            && *text == new
            && message.sent < *first_arrival
            && (*from == only(sender) && to.insert(receiver) || *to == only(receiver) && from.insert(sender))
        {
            return true;
        }
    }
    let line =
        ResultLine::Message { from: only(sender), to: only(receiver), text: new, first_arrival: arrival };
    let has_room = lines.len() < LINES_MAX;
    lines.extend(has_room.then_some(line));
    has_room
}

fn add_answer(lines: &mut Vec<ResultLine>, client: Address, result: String, operation: String) {
    match lines.last_mut() {
        Some(ResultLine::Answer { client: same, result: last, operations })
            if (*same, &*last) == (client, &result) =>
        {
            operations.push(operation);
        }
        _ => lines.push(ResultLine::Answer { client, result, operations: vec![operation] }),
    }
}
