//! Describes a reaction in a sentence.

use std::time::Duration;

use contract::{Address, Index, LogShape, Mark};
use timeline::{Content, Detail, Holding, What};

use super::draft::Draft;
use super::reaction::Reaction;
use crate::words::{duration, listed, phrase, quoted};

/// How many distinct messages of a reaction are quoted. The others are counted.
const MESSAGES_MAX: usize = 2;
/// A message is late if it travels for longer than this.
const LATE: Duration = Duration::from_millis(50);

pub(super) fn of<'a>(draft: &Draft<'a>, reaction: &Reaction<'a>) -> String {
    let sentence = reaction.text.clone().unwrap_or_else(|| of_events(draft, reaction));
    reaction.remarks.iter().fold(sentence, |text, remark| format!("{text} {remark}"))
}

fn of_events<'a>(draft: &Draft<'a>, reaction: &Reaction<'a>) -> String {
    let (timeline, messages) = (draft.timeline, &draft.messages);
    let mut subject = reaction.who.map_or(String::new(), |who| format!("{} ", timeline.names.of(who)));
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
            _ if index != reaction.events.start || reaction.cause.is_none() => {}
            What::Receive(id) if !timeline.counts_steps => {
                let took = messages.get(*id).map(|it| reaction.at.since(timeline.events[it.sent].at));
                let late = took
                    .filter(|took| *took > LATE)
                    .map(|took| format!(" (sent {} earlier)", duration(took)));
                clauses.push(phrase(timeline, messages, index) + &late.unwrap_or_default());
            }
            What::Durable => {
                clauses.push(completion(draft, index).unwrap_or_else(|| phrase(timeline, messages, index)))
            }
            _ => clauses.push(phrase(timeline, messages, index)),
        }
    }
    clauses.extend(changes(draft, reaction));
    clauses.extend(reaction.details().filter_map(of_detail));
    if !is_call {
        clauses.extend(sends(draft, reaction));
    }
    if clauses.is_empty() {
        clauses.push(
            reaction
                .cause
                .map_or("goes on".to_owned(), |_| phrase(timeline, messages, reaction.events.start)),
        );
    }
    let group = reaction
        .group()
        .filter(|_| timeline.groups() > 1)
        .map_or(String::new(), |group| format!("In {group}, "));
    format!("{group}{subject}{}.", listed(&clauses))
}

/// Says which write the event with this index completes.
fn completion(draft: &Draft<'_>, event: usize) -> Option<String> {
    let write = &draft.steps[*draft.began.get(&draft.step_of(event)?)?];
    let record = write.event_kinds(draft.timeline).find_map(|what| match what {
        What::Write(record) => Some(quoted(record)),
        _ => None,
    });
    let stored = || {
        let stored = Vec::from_iter(stored(write));
        Some(marks("entry", "entries", stored.first()?.0, stored.last()?.0))
    };
    Some(format!("completes the write of {}", stored().or(record)?))
}

/// The entries that a reaction writes.
pub(super) fn stored<'a>(reaction: &Reaction<'a>) -> impl Iterator<Item = (Mark, &'a Content)> {
    reaction
        .details()
        .filter_map(|it| if let Detail::Stores(mark, content) = it { Some((*mark, content)) } else { None })
}

fn of_detail(detail: &Detail) -> Option<String> {
    Some(match detail {
        Detail::Started(applied) if applied.index > Index::ZERO => format!("has applied up to {applied}"),
        Detail::Compacts(mark) => format!("compacts its log up to {mark}"),
        Detail::TakesSnapshot(to) => format!("takes a snapshot for {to}"),
        Detail::Installs(mark) => format!("starts to install the snapshot up to {mark}"),
        Detail::Installed(mark, applied) => {
            format!("replaces its state, applied up to {applied}, with the snapshot up to {mark}")
        }
        Detail::Refuses(what) => format!("refuses to {what}"),
        _ => return None,
    })
}

fn changes<'a>(draft: &Draft<'a>, reaction: &Reaction<'a>) -> Vec<String> {
    if let Some(after) = reaction.after.filter(|_| reaction.is_recovery()) {
        return vec![format!("is {after}")];
    }
    let mut changes =
        Vec::from_iter(reaction.new_standing().map(|now| format!("becomes {} in {}", now.role, now.epoch)));
    let asked = match reaction.cause {
        Some(What::Receive(id)) => {
            draft.messages.get(*id).and_then(|message| message.request()?.command.as_ref())
        }
        _ => None,
    };
    // Name the content of the entry that the failure is about, of a membership, or of an only entry. A request
    // that the sentence quotes needs no repetition.
    let content = |entries: &[(Mark, &Content)]| {
        let is_told = |(mark, content): &&(Mark, &Content)| {
            Some(mark.index) == draft.focus || matches!(content, Content::Membership(_))
        };
        match (entries, entries.iter().find(is_told)) {
            ([(_, Content::Noop)], None) => String::new(),
            ([(_, Content::Command(command))], _)
                if Some(&command.data) == asked || draft.commands.is_empty() =>
            {
                String::new()
            }
            ([(_, content)], _) => format!(" ({})", draft.content(content)),
            (_, Some((mark, content))) => format!(" ({mark} is {})", draft.content(content)),
            _ => String::new(),
        }
    };
    let stored = Vec::from_iter(stored(reaction));
    let is_slots = draft.has_log(LogShape::Slots);
    if let (true, Some(first), Some(last)) = (is_slots, stored.first(), stored.last()) {
        let verb =
            if reaction.details().any(|it| matches!(it, Detail::Accepts(_))) { "accepts" } else { "learns" };
        changes.push(format!("{verb} {}{}", marks("slot", "slots", first.0, last.0), content(&stored)));
    }
    let Some((before, after)) = reaction.before.zip(reaction.after) else { return changes };
    let is_installed = reaction.details().any(|it| matches!(it, Detail::Installed(..)));
    if !is_slots {
        let dropped = before.first_dropped_by(after);
        changes.extend(dropped.map(|first| format!("drops {}", entries(before, first, before.last))));
        let first_new = dropped.unwrap_or(before.last.next());
        if first_new <= after.last && !is_installed {
            changes.push(format!("appends {}{}", entries(after, first_new, after.last), content(&stored)));
        }
    }
    if after.commit() > before.commit() {
        let committed = reaction.details().filter_map(|detail| match detail {
            Detail::Commits(mark, content) => Some((*mark, content)),
            _ => None,
        });
        changes.push(format!(
            "commits up to {}{}",
            after.name(after.commit()),
            content(&Vec::from_iter(committed))
        ));
    }
    changes
}

fn marks(one: &str, many: &str, first: Mark, last: Mark) -> String {
    if first == last { format!("{one} {first}") } else { format!("{many} {first} to {last}") }
}

pub(super) fn entries(of: &Holding, first: Index, last: Index) -> String {
    match first == last {
        true => format!("entry {}", of.name(first)),
        false => format!("entries {} to {}", of.name(first), of.name(last)),
    }
}

fn sends<'a>(draft: &Draft<'a>, reaction: &Reaction<'a>) -> Vec<String> {
    let mut alike: Vec<(String, Address, Vec<String>)> = Vec::new();
    for what in reaction.event_kinds(draft.timeline) {
        let What::Send { id, to, text } = what else { continue };
        let lost =
            draft.messages.get(*id).filter(|it| it.received.is_none()).and_then(|message| message.lost);
        let text = draft.timeline.message(text);
        let receiver = draft.timeline.names.of(*to) + &lost.map_or(String::new(), |why| format!(" ({why})"));
        match alike.iter_mut().find(|(known, ..)| *known == text) {
            Some((.., receivers)) => receivers.push(receiver),
            None => alike.push((text, *to, vec![receiver])),
        }
    }
    // List messages to clients first, because they matter more than messages to peers.
    alike.sort_by_key(|(_, first, _)| matches!(first, Address::Node(_)));
    let more: usize = alike.iter().skip(MESSAGES_MAX).map(|(.., receivers)| receivers.len()).sum();
    let quotes = alike
        .iter()
        .take(MESSAGES_MAX)
        .map(|(text, _, to)| format!("sends {} to {}", quoted(text), to.join(", ")));
    quotes.chain((more > 0).then(|| format!("{more} more"))).collect()
}
