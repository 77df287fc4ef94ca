//! Describes single events, nodes and times.

use std::fmt::Display;
use std::time::Duration;

use contract::{Address, Time};
use timeline::sentence::rounded_time;
use timeline::{Operation, Outcome, Timeline, What};

use crate::messages::SentMessages;

/// How many characters of a message, an operation or an answer a sentence quotes.
const QUOTED_MAX: usize = 100;

/// Describes the event at an index. The text follows the name of its node or client.
pub(crate) fn phrase(timeline: &Timeline, messages: &SentMessages<'_>, index: usize) -> String {
    let names = &timeline.names;
    match &timeline.events[index].what {
        What::Send { to, text, .. } => {
            format!("sends {} to {}", quoted(timeline.message(text)), names.of(*to))
        }
        What::Receive(id) => messages.get(*id).map_or("receives an earlier message".to_owned(), |message| {
            let again = if message.received == Some(index) { "" } else { " again" };
            format!(
                "receives {} from {}{again}",
                quoted(timeline.message(message.text)),
                names.of(message.from)
            )
        }),
        What::Lose(_, why) => format!("a message is {why}"),
        What::Timer => "wakes on a timer".to_owned(),
        What::Prompt(text) | What::Down(text) | What::Log(text) => text.to_string(),
        What::Disk { writes, path, offset, bytes, .. } => {
            format!("{} {bytes} bytes of /{path} at {offset}", if *writes { "writes" } else { "reads" })
        }
        What::Flush { path, .. } => format!("flushes /{path}"),
        What::Write(text) => format!("writes {}", quoted(text)),
        What::Hurry(text) => format!("sends {} before its write is durable", quoted(timeline.message(text))),
        What::Durable => "completes a write".to_owned(),
        What::Recover => "loads its disk".to_owned(),
        What::Holds(holding) => format!("is {holding}"),
        What::DiskDone(_) => "completes a disk request".to_owned(),
        What::Up => "restarts".to_owned(),
        What::Fault(text) => format!("A fault strikes: {text}"),
        What::Heal(text) => format!("A fault ends: {text}"),
        What::Invoke(index) => match transaction(timeline, *index) {
            Some(name) => format!("begins {name}"),
            None => format!("calls {}", quoted(&timeline.operations[*index].text)),
        },
        What::Return(index) => {
            let operation = &timeline.operations[*index];
            match transaction(timeline, *index) {
                Some(name) => format!("ends {name} with {}", quoted(answer(operation))),
                None => format!("gets {} for {}", quoted(answer(operation)), quoted(&operation.text)),
            }
        }
    }
}

/// The name by which the failure calls an operation, if it is a transaction.
pub(crate) fn transaction(timeline: &Timeline, index: usize) -> Option<&str> {
    let (_, name) = timeline.blame.as_ref()?.culprits.iter().find(|(culprit, _)| *culprit == index)?;
    (!name.is_empty()).then_some(name)
}

/// Quotes the content of a message, an operation or a record.
pub(crate) fn quoted(content: impl Display) -> String {
    format!("`{}`", elided(format!("{content:#}"), QUOTED_MAX))
}

/// An operation's answer for people, or its outcome if it has none.
pub(crate) fn answer(operation: &Operation) -> String {
    match (operation.returned, &operation.answer) {
        (Some((_, Outcome::Answered)), Some(answer)) => format!("{answer:#}"),
        _ => operation.result(),
    }
}

/// Elides the middle of a text that has more than `most` characters.
pub(crate) fn elided(text: String, most: usize) -> String {
    if text.len() <= most || text.chars().count() <= most {
        return text;
    }
    let end = text.chars().skip(text.chars().count() - most / 2);
    text.chars().take(most / 2).chain(['…']).chain(end).collect()
}

/// `a`, `a and b`, `a, b and c`.
pub(crate) fn listed(items: &[String]) -> String {
    match items {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => items.concat(),
    }
}

/// `n1 and n2`, or `no node`.
pub(crate) fn names(nodes: &[Address]) -> String {
    if nodes.is_empty() {
        "no node".to_owned()
    } else {
        listed(&Vec::from_iter(nodes.iter().map(Address::to_string)))
    }
}

/// A time of a timeline: `10.368 s`, or `tick 7` in a script.
pub(crate) fn seconds(timeline: &Timeline, at: Time) -> String {
    if timeline.counts_steps { format!("tick {}", at.0) } else { rounded_time(at) }
}

pub(crate) fn duration(duration: Duration) -> String {
    format!("{} ms", duration.as_millis())
}
