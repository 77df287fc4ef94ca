//! Describes a reaction in a sentence.

use contract::Index;
use timeline::{Holding, Timeline, What};

use super::reaction::Reaction;
use crate::messages::SentMessages;
use crate::words::{listed, phrase, quoted};

/// How many distinct messages of a reaction are quoted. The others are counted.
const MESSAGES_MAX: usize = 2;
/// How many writes and flushes before a crash are listed.
const REQUESTS_MAX: usize = 6;

pub(super) fn of<'a>(timeline: &'a Timeline, messages: &SentMessages<'_>, reaction: &Reaction<'a>) -> String {
    let mut subject = reaction.who.map_or(String::new(), |who| format!("{who} "));
    let mut clauses = Vec::new();
    let mut is_call = false;
    for (index, what) in reaction.events.clone().zip(reaction.event_kinds(timeline)) {
        match what {
            // For an invocation or a return, describe only the operation. Its request or response message would say the
            // same thing again.
            What::Invoke(operation) | What::Return(operation) => {
                subject = format!("c{} ", timeline.operations[*operation].process);
                clauses = vec![phrase(timeline, messages, index)];
                is_call = true;
            }
            What::Write(_) => clauses.push(phrase(timeline, messages, index)),
            What::Send { .. } | What::Holds(_) | What::Hurry(_) => {}
            _ if index == reaction.events.start => clauses.push(phrase(timeline, messages, index)),
            _ => {}
        }
    }
    clauses.extend(changes(timeline, reaction));
    if !is_call {
        clauses.extend(sends(timeline, messages, reaction));
    }
    if clauses.is_empty() {
        clauses.push(phrase(timeline, messages, reaction.events.start));
    }
    let group = reaction
        .after
        .filter(|_| timeline.groups() > 1)
        .map_or(String::new(), |after| format!("In {}, ", after.group));
    format!("{group}{subject}{}.{}", listed(&clauses), last_writes(timeline, reaction).unwrap_or_default())
}

/// Lists the last disk requests before a suspect crash. Their order reveals a missing flush.
fn last_writes<'a>(timeline: &'a Timeline, reaction: &Reaction<'a>) -> Option<String> {
    if !reaction.is_suspect || !matches!(reaction.cause(timeline), What::Down(_)) {
        return None;
    }
    let earlier =
        timeline.events.range(..reaction.events.start).rev().filter(|event| event.who == reaction.who);
    let requests = earlier.filter_map(|event| match &event.what {
        What::Disk { writes: true, path, .. } => Some(format!("write /{path}")),
        What::Flush { path, .. } => Some(format!("flush /{path}")),
        _ => None,
    });
    let mut last: Vec<String> = requests.take(REQUESTS_MAX).collect();
    last.reverse();
    last.dedup();
    (!last.is_empty()).then(|| format!(" Its last disk requests were: {}.", last.join(", ")))
}

fn changes<'a>(timeline: &'a Timeline, reaction: &Reaction<'a>) -> Vec<String> {
    let Some(after) = reaction.after else { return Vec::new() };
    if reaction.event_kinds(timeline).any(|what| matches!(what, What::Recover)) {
        return vec![format!("is {after}")];
    }
    let mut changes =
        Vec::from_iter(reaction.new_standing().map(|now| format!("becomes {} in {}", now.role, now.epoch)));
    let Some(before) = reaction.before else { return changes };
    let dropped = before.first_dropped_by(after);
    changes.extend(dropped.map(|first| format!("drops {}", entries(before, first, before.last))));
    let first_new = dropped.unwrap_or(before.last.next());
    if first_new <= after.last {
        changes.push(format!("appends {}", entries(after, first_new, after.last)));
    }
    if after.commit() > before.commit() {
        changes.push(format!("commits up to {}", after.name(after.commit())));
    }
    changes
}

pub(super) fn entries(of: &Holding, first: Index, last: Index) -> String {
    match first == last {
        true => format!("entry {}", of.name(first)),
        false => format!("entries {} to {}", of.name(first), of.name(last)),
    }
}

fn sends<'a>(timeline: &'a Timeline, messages: &SentMessages<'_>, reaction: &Reaction<'a>) -> Vec<String> {
    let mut alike: Vec<(String, Vec<String>)> = Vec::new();
    for what in reaction.event_kinds(timeline) {
        let What::Send { id, to, text } = what else { continue };
        let lost =
            messages.get(*id).filter(|message| message.received.is_none()).and_then(|message| message.lost);
        let (text, to) = (timeline.message(text), lost.map_or(to.to_string(), |why| format!("{to} ({why})")));
        match alike.iter_mut().find(|(known, _)| *known == text) {
            Some((_, receivers)) => receivers.push(to),
            None => alike.push((text, vec![to])),
        }
    }
    // List messages to clients first, because they matter more than messages to peers.
    alike.sort_by_key(|(_, receivers)| !receivers[0].starts_with('c'));
    let more: usize = alike.iter().skip(MESSAGES_MAX).map(|(_, receivers)| receivers.len()).sum();
    let quotes = alike
        .iter()
        .take(MESSAGES_MAX)
        .map(|(text, to)| format!("sends {} to {}", quoted(text), to.join(", ")));
    quotes.chain((more > 0).then(|| format!("{more} more"))).collect()
}
