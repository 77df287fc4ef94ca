//! Finds what a node forgot in a crash, and why it should have remembered.

use std::collections::BTreeSet;

use contract::{Address, LogShape, Role};
use timeline::{Detail, Holding, What};

use super::draft::Draft;
use super::rank::Importance;
use super::reaction::Reaction;
use super::sentence::entries;
use crate::words::quoted;

pub(super) fn check(draft: &mut Draft<'_>) {
    let durable: BTreeSet<usize> = draft.began.values().copied().collect();
    for step in draft.all() {
        let reaction = &draft.steps[step];
        // A replica in the `Recovering` role keeps its log only in memory, so its losses are expected.
        if let Some(((who, before), now)) = reaction.who.zip(reaction.before).zip(reaction.after)
            && reaction.is_recovery()
            && now.role != Role::Recovering
        {
            check_restart(draft, &durable, (who, step), before, now);
        }
    }
}

fn check_restart(
    draft: &mut Draft<'_>,
    durable: &BTreeSet<usize>,
    (who, restart): (Address, usize),
    before: &Holding,
    now: &Holding,
) {
    let timeline = draft.timeline;
    let reported = draft.steps[restart].details().find_map(|detail| match detail {
        Detail::Lost(sentence) => Some(format!("{sentence}.")),
        _ => None,
    });
    let is_its = |it: &Reaction<'_>| it.who == Some(who) && it.group() == Some(now.group);
    let since =
        draft.last_of(who, 0..restart, &|it| is_its(it) && it.is_recovery()).map_or(0, |step| step + 1);
    let life = Vec::from_iter((since..restart).filter(|step| is_its(&draft.steps[*step])));
    let mut lost = None;

    // A message must wait for the write that it depends on.
    let hurried = life.iter().rev().filter(|step| !durable.contains(step)).find_map(|&step| {
        let reaction = &draft.steps[step];
        let message = draft.sent(step).find(|message| matches!(message.to, Address::Node(_)))?;
        let persists = reaction.details().any(|detail| matches!(detail, Detail::Persists(_)));
        let then = draft.state(who, now.group, step).filter(|then| then.role != Role::Leader)?;
        let what = if persists && now.last < then.last && before.entry(then.last) == then.entry(then.last) {
            entries(then, now.last.next(), then.last)
        } else if now.epoch < then.epoch && reaction.before.is_some_and(|it| it.epoch < then.epoch) {
            // A protocol without a log has no term to keep.
            (!draft.has_log(LogShape::None))
                .then(|| format!("term {} and any vote or promise in it", then.epoch))?
        } else {
            let mut events = reaction.event_kinds(timeline).filter(|_| reported.is_some());
            events
                .find_map(|what| if let What::Write(record) = what { Some(quoted(record)) } else { None })?
        };
        let how = if persists {
            "before its write is durable, and a crash takes that write"
        } else {
            "but writes nothing"
        };
        Some((step, format!("{who} sends {} {how}.", quoted(timeline.message(message.text))), what))
    });
    if let Some((step, why, what)) = hurried {
        draft.steps[step].suspect(why);
        lost = Some(format!("{who} has forgotten {what}."));
    }

    if now.last < before.written() {
        let first = now.last.next();
        let stores = |step: &&usize| {
            draft.steps[**step]
                .details()
                .any(|it| matches!(it, Detail::Stores(mark, _) if mark.index == first))
        };
        let write = life.iter().rfind(stores).copied();
        let done =
            draft.began.iter().find(|(_, began)| Some(**began) == write).map(|(done, began)| (*began, *done));
        let how = if done.is_some() { "which it had reported as durable" } else { "which it had held" };
        lost = Some(format!("{who} has forgotten {}, {how}.", entries(before, first, before.written())));
        if let Some((write, done)) = done {
            // On an instant disk, the write, its flush and its completion are one step.
            let completion = draft.steps[done]
                .events
                .clone()
                .rfind(|it| matches!(timeline.events[*it].what, What::Durable));
            let between = draft.steps[write].events.start..completion.unwrap_or(draft.steps[done].events.end);
            let events = timeline.events.range(between).filter(|event| event.who == Some(who));
            let mut events =
                events.skip_while(|event| !matches!(event.what, What::Disk { writes: true, .. }));
            if !timeline.counts_steps && !events.any(|event| matches!(event.what, What::Flush { .. })) {
                let why =
                    format!("{who} treats entry {} as durable, but has not flushed it.", before.name(first));
                draft.steps[done].suspect(why);
            }
        }
    }
    if let Some(lost) = lost.or(reported) {
        draft.steps[restart].suspect(lost);
        let crash = draft.last_of(who, since..restart, &Reaction::is_crash);
        crash.into_iter().for_each(|crash| draft.steps[crash].raise(Importance::Evidence));
    }
}
