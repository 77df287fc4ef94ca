//! What a node did to its files before a crash, what the crash took, and what recovery read.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use contract::{Address, Index, Time};
use timeline::{Detail, FileChange, What};

use super::draft::Draft;
use super::rank::Importance;
use super::reaction::{Reaction, Suspicion};
use super::snapshots::last_compaction;
use crate::words::{listed, seconds};

/// How many accesses make one step.
const ACCESSES_PER_STEP: usize = 6;
/// A longer pause between accesses begins a new step.
const PAUSE: Duration = Duration::from_millis(20);
/// How many steps tell of the service's files before a crash.
const SERVICE_STEPS: usize = 3;
/// How many of the disk's errors are told.
const TROUBLES_MAX: usize = 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Read,
    Write,
    /// A write below the end of an earlier one.
    Overwrite,
    Flush,
    Change(FileChange),
}

/// A node's use of a file or folder.
#[derive(Clone, Copy)]
struct Access<'a> {
    event: usize,
    at: Time,
    kind: Kind,
    path: &'a str,
}

/// Tells the files of the nodes whose crash or disk bears on the failure.
pub(super) fn tell(draft: &mut Draft<'_>) {
    let (accused, end, is_single) = (draft.accused(), draft.steps.len(), draft.timeline.nodes == 1);
    // Scripts and counterexamples have no files.
    if draft.timeline.counts_steps {
        return;
    }
    let is_of_peer = draft
        .received(draft.failing())
        .is_some_and(|it| matches!((it.from, it.to), (Address::Node(_), Address::Node(_))));
    let is_unexplained = !draft.has_suspect() && draft.focus.is_none() && !is_of_peer;
    for who in draft.nodes() {
        let forgot = draft.last_of(who, 0..end, &|it| it.is_recovery() && it.suspicion == Suspicion::Strong);
        let crash = draft.last_of(who, 0..forgot.unwrap_or(end), &Reaction::is_crash);
        let later = |is: &dyn Fn(usize) -> bool| {
            (crash?..end).find(|it| draft.steps[*it].who == Some(who) && is(*it))
        };
        // A program has no replica. Its recovery ends with its first message.
        let recovered = later(&|it| draft.steps[it].is_recovery() || draft.sent(it).next().is_some());
        let has_restarted = later(&|it| matches!(draft.steps[it].cause, Some(What::Up))).is_some();
        let fails_to_start = accused.contains(&who) && has_restarted && recovered.is_none();
        if forgot.is_none() && !fails_to_start && !(is_unexplained && (is_single || accused.contains(&who))) {
            continue;
        }
        let accesses = accesses(draft, who);
        let is_of_journal = |it: &Access<'_>| Some(folder(it.path)) == draft.timeline.layout.journal;
        // An operation that ended well after the crash shows that the damage came later.
        let witnesses = draft.timeline.blame.iter().flat_map(|blame| &blame.witnesses);
        let seen = witnesses.map(|it| draft.timeline.operations[*it].invoked).max();
        if let Some(crash) = crash.filter(|it| forgot.is_some() || seen < Some(draft.steps[*it].at)) {
            let stops_in_journal = fails_to_start && accesses.last().is_some_and(is_of_journal);
            tell_crash(
                draft,
                who,
                &accesses,
                crash..recovered.unwrap_or(end - 1),
                forgot.is_none() && !stops_in_journal,
            );
        } else if is_single {
            // Only the files that came and went can explain a wrong value.
            let from = seen.unwrap_or(Time::FAR);
            let changes = accesses
                .iter()
                .filter(|it| !is_of_journal(it) && it.at >= from && matches!(it.kind, Kind::Change(_)));
            let changes = Vec::from_iter(changes.copied());
            narrate(draft, &draft.timeline.names.of(who), &changes, SERVICE_STEPS);
        }
    }
}

fn accesses<'a>(draft: &Draft<'a>, who: Address) -> Vec<Access<'a>> {
    let (timeline, mut ends) = (draft.timeline, BTreeMap::new());
    let mut notes = timeline.notes().filter(|(_, note)| note.who == who).peekable();
    let mut all = Vec::new();
    for (event, it) in timeline.events.iter().enumerate().take(timeline.events_to_failure()) {
        let access = match &it.what {
            _ if it.who != Some(who) => None,
            What::Disk { writes: false, path, .. } => Some((Kind::Read, path)),
            What::Disk { path, offset, bytes, .. } => {
                let end: &mut u64 = ends.entry(path.as_str()).or_default();
                let kind = if offset + u64::from(*bytes) <= *end { Kind::Overwrite } else { Kind::Write };
                *end = (*end).max(offset + u64::from(*bytes));
                Some((kind, path))
            }
            What::Flush { path, .. } => Some((Kind::Flush, path)),
            _ => None,
        };
        all.extend(access.map(|(kind, path)| Access { event, at: it.at, kind, path }));
        while let Some((_, note)) = notes.next_if(|(after, _)| *after <= event) {
            if let Detail::File(change, path) = &note.detail {
                match change {
                    FileChange::Resized(length) => drop(ends.insert(path.as_str(), *length)),
                    FileChange::Created | FileChange::Removed => drop(ends.remove(path.as_str())),
                    _ => {}
                }
                all.push(Access { event, at: note.at, kind: Kind::Change(*change), path });
            }
        }
    }
    all
}

/// The top folder of a path.
fn folder(path: &str) -> &str {
    path.split('/').next().unwrap_or_default()
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(parent, _)| parent)
}

/// Tells the steps `down`, from a crash to the end of the recovery. It follows the service's files or the journal's.
fn tell_crash(draft: &mut Draft<'_>, who: Address, all: &[Access<'_>], down: Range<usize>, of_service: bool) {
    let (crash, journal) = (down.start, draft.timeline.layout.journal);
    let (crashed, recovered) = (draft.steps[crash].events.start, draft.steps[down.end].events.end);
    // Beside the folders lie the server's own files. They matter only if something happens to them.
    let folders = BTreeSet::from_iter(
        all.iter().filter(|it| it.path.contains('/') || is_harm(it)).map(|it| folder(it.path)),
    );
    let matters = |it: &&Access<'_>| {
        let is_followed = (Some(folder(it.path)) == journal) != of_service;
        it.event < recovered
            && is_followed
            && (journal.is_none() || it.path.is_empty() || folders.contains(folder(it.path)))
    };
    let (mut before, after): (Vec<Access<'_>>, Vec<_>) =
        all.iter().filter(matters).partition(|it| it.event < crashed);
    before.retain(|it| it.kind != Kind::Read);
    draft.steps[crash].raise(Importance::Evidence);
    let at = draft.steps[crash].at;
    let stop =
        draft.last_of(who, 0..crash, &|it| matches!(it.cause, Some(What::Prompt(_))) && !it.is_trouble());
    stop.filter(|stop| draft.steps[*stop].at == at).into_iter().for_each(|stop| draft.tell(stop, 0));

    // These checks guess from the habits of our engines. A Linux program's losses come as clues, from its flow of data.
    let guesses = draft.timeline.guests.is_none();
    if of_service && guesses {
        let is_fatal = !draft.steps[down.end].is_recovery() && draft.timeline.groups() > 0;
        check_order(draft, who, (&before, &after), crash, is_fatal);
        check_compaction(draft, who, &before, crash);
    }
    if of_service {
        // The files that a first start creates say nothing.
        let started =
            draft.timeline.notes().find(|(_, it)| it.who == who && matches!(it.detail, Detail::Started(_)));
        // Seedbed itself flushes a new machine's folders. The program must not seem to have done that.
        let set_up = before.iter().take_while(|it| draft.timeline.guests.is_some() && it.kind == Kind::Flush);
        let first = before.partition_point(|it| started.is_some_and(|(event, _)| it.event < event));
        narrate(draft, &draft.timeline.names.of(who), &before[first.max(set_up.count())..], SERVICE_STEPS);
    }
    for lost in after.iter().filter(|it| it.kind == Kind::Change(FileChange::Damaged)) {
        let remark = match before.iter().rfind(|it| it.path == lost.path) {
            Some(last) if last.kind == Kind::Flush => {
                format!("Its last flush of /{} had not taken effect.", lost.path)
            }
            _ => format!("It had not flushed /{} since its last write.", lost.path),
        };
        draft.steps[crash].remarks.push(remark);
    }
    if guesses {
        check_errors(draft, who, &before);
        check_recovery(draft, who, &before, &after);
    }
    let is_told = |it: &&Access<'_>| {
        matches!(it.kind, Kind::Read | Kind::Change(FileChange::Removed | FileChange::Resized(_)))
    };
    let mut told = Vec::from_iter(after.iter().filter(is_told).copied());
    let mut seen = BTreeSet::new();
    told.retain(|it| seen.insert(phrase(it)));
    // A journal is always read. That is worth a step only if the recovery ends there.
    if of_service || !draft.steps[down.end].is_recovery() {
        narrate(draft, &format!("At recovery, {}", draft.timeline.names.of(who)), &told, 2);
    }
}

fn is_harm(access: &Access<'_>) -> bool {
    matches!(access.kind, Kind::Change(FileChange::Error | FileChange::SilentLoss | FileChange::Damaged))
}

/// Marks the last errors of the disk after which the node reported a write as durable.
fn check_errors(draft: &mut Draft<'_>, who: Address, before: &[Access<'_>]) {
    let errors = before.iter().enumerate().rev().filter(|(_, it)| it.kind == Kind::Change(FileChange::Error));
    let ignored = errors.filter_map(|(index, error)| {
        let step = draft.step_of(error.event)?;
        let mut later = (step + 1..draft.steps.len()).filter(|it| draft.steps[*it].who == Some(who));
        let done = later.find(|it| draft.steps[*it].is_crash() || draft.began.contains_key(it))?;
        let (until, is_crash) = (draft.steps[done].events.end, draft.steps[done].is_crash());
        // The disk shows the failed request itself just after the error.
        let requests =
            before[index + 1..].iter().take_while(|it| it.event < until).filter(|it| !is_harm(it)).skip(1);
        (!is_crash).then(|| (step, error.path, Vec::from_iter(requests.take(ACCESSES_PER_STEP).map(phrase))))
    });
    for (step, path, requests) in Vec::from_iter(ignored.take(TROUBLES_MAX)) {
        let next =
            if requests.is_empty() { "makes no further request".to_owned() } else { listed(&requests) };
        draft.steps[step]
            .suspect(format!("After this error on /{path}, {who} {next}, and reports the write as durable."));
    }
}

/// Marks a recovery that goes on although a file is unreadable, missing, or damaged before its end.
fn check_recovery(draft: &mut Draft<'_>, who: Address, before: &[Access<'_>], after: &[Access<'_>]) {
    let troubles = after
        .iter()
        .rev()
        .filter(|it| matches!(it.kind, Kind::Change(FileChange::Error | FileChange::SilentLoss)));
    for trouble in troubles.take(1) {
        let how = if trouble.kind == Kind::Change(FileChange::Error) {
            "after this incomplete read of"
        } else {
            "without"
        };
        if let Some(step) = draft.step_of(trouble.event) {
            draft.steps[step].suspect(format!("{who}'s recovery goes on {how} /{}.", trouble.path));
        }
    }
    let losses = before.iter().enumerate().filter(|(_, it)| it.kind == Kind::Change(FileChange::SilentLoss));
    for (index, loss) in losses.rev().take(TROUBLES_MAX) {
        let Some(step) = draft.step_of(loss.event) else { continue };
        draft.tell(step, 0);
        let writes = before[index..]
            .iter()
            .filter(|it| it.path == loss.path && matches!(it.kind, Kind::Write | Kind::Overwrite));
        let goes_on = draft.last_of(who, step..draft.steps.len(), &|it| {
            it.is_recovery() && it.suspicion == Suspicion::Strong
        });
        if writes.count() > 1
            && goes_on.is_some()
            && !after.iter().any(|it| is_harm(it) && it.path == loss.path)
        {
            draft.steps[step].suspect(format!(
                "Later writes follow, so this damage lies inside /{} and is no torn tail. {who}'s recovery reports no error.",
                loss.path
            ));
        }
    }
}

/// Marks a compaction of entries whose effects the service had not flushed.
fn check_compaction(draft: &mut Draft<'_>, who: Address, before: &[Access<'_>], crash: usize) {
    let Some((step, start)) = last_compaction(draft, who, crash) else { return };
    let (event, group) = (draft.steps[step].events.end, draft.steps[step].group().unwrap_or_default());
    let flushed =
        before.iter().rfind(|it| it.kind == Kind::Flush && it.event < event).map_or(0, |it| it.event);
    let flushed = draft.steps.partition_point(|it| it.events.end <= flushed);
    let commit =
        draft.state(who, group, flushed.saturating_sub(1)).map_or(Index::ZERO, |state| state.commit());
    let is_installed =
        |it: &Reaction<'_>| it.details().any(|it| matches!(it, Detail::Installed(mark, _) if *mark >= start));
    if commit < start.index && draft.last_of(who, 0..step + 1, &is_installed).is_none() {
        draft.steps[step].suspect(format!(
            "{who} drops its log up to {start}, but its service's files were last flushed at commit index {commit}."
        ));
    }
}

/// Marks the changes that a power loss can put out of order, because no flush lay between them. Engines often leave a
/// log unflushed for a while, so most such changes count only if the recovery fails (`is_fatal`).
fn check_order(
    draft: &mut Draft<'_>,
    who: Address,
    (before, after): (&[Access<'_>], &[Access<'_>]),
    crash: usize,
    is_fatal: bool,
) {
    let lost = |change| after.iter().filter(move |it| it.kind == Kind::Change(change));
    let at = |access: &Access<'_>| seconds(draft.timeline, access.at);
    let mut hints = Vec::new();
    for damaged in lost(FileChange::Damaged) {
        let is_write =
            |it: &Access<'_>| it.path == damaged.path && matches!(it.kind, Kind::Write | Kind::Overwrite);
        let is_flush = |it: &&Access<'_>| it.path == damaged.path && it.kind == Kind::Flush;
        let destroys = |it: &&Access<'_>| {
            it.path != damaged.path
                && matches!(
                    it.kind,
                    Kind::Overwrite | Kind::Change(FileChange::Removed | FileChange::Renamed)
                )
        };
        let Some(written) = before.iter().rposition(is_write) else { continue };
        let later = before[written..].iter().take_while(|it| !is_flush(it)).find(destroys);
        let earlier = before[..written].iter().rev().take_while(|it| !is_flush(it)).find(destroys);
        hints.extend(later.or(earlier.filter(|_| is_fatal)).map(|it| {
            let (at, change, path) = (at(it), phrase(it), damaged.path);
            format!("At {at}, {who} {change} before its last writes to /{path} are durable. The crash damages /{path}.")
        }));
    }
    if lost(FileChange::NamesLost).next().is_some() {
        let unflushed = before.iter().enumerate().rev().find(|(index, it)| {
            it.kind == Kind::Change(FileChange::Renamed)
                && !before[*index..]
                    .iter()
                    .any(|later| later.kind == Kind::Flush && later.path == parent(it.path))
        });
        hints.extend(unflushed.map(|(_, it)| {
            format!("At {}, {who} {}, and does not flush its folder before the crash.", at(it), phrase(it))
        }));
    }
    hints.into_iter().for_each(|hint| draft.steps[crash].suspect(hint));
}

fn phrase(Access { kind, path, .. }: &Access<'_>) -> String {
    match kind {
        Kind::Read => format!("reads /{path}"),
        Kind::Write => format!("writes /{path}"),
        Kind::Overwrite => format!("overwrites part of /{path}"),
        Kind::Flush => format!("flushes /{path}"),
        Kind::Change(FileChange::Created) => format!("creates /{path}"),
        Kind::Change(FileChange::Removed) => format!("deletes /{path}"),
        Kind::Change(FileChange::Renamed) => format!("renames a file to /{path}"),
        Kind::Change(FileChange::Resized(bytes)) => format!("sets the length of /{path} to {bytes} bytes"),
        Kind::Change(_) => String::new(),
    }
}

/// Adds up to `most` steps for the last of these accesses. Repeated accesses count once.
fn narrate(draft: &mut Draft<'_>, subject: &str, accesses: &[Access<'_>], most: usize) {
    let mut steps: Vec<Vec<Access<'_>>> = Vec::new();
    let mut later: Option<Access<'_>> = None;
    for access in accesses.iter().rev().filter(|it| !phrase(it).is_empty()) {
        let next = later.replace(*access);
        if next.is_some_and(|next| (next.kind, next.path) == (access.kind, access.path)) {
            continue;
        }
        let is_close = next.is_some_and(|next| next.at.since(access.at) <= PAUSE);
        let is_full = steps.len() == most;
        match steps.last_mut().filter(|step| is_close && step.len() < ACCESSES_PER_STEP) {
            Some(step) => step.push(*access),
            None if is_full => break,
            None => steps.push(vec![*access]),
        }
    }
    for step in steps.iter().rev() {
        let phrases = Vec::from_iter(step.iter().rev().map(phrase));
        draft.extra.push(Reaction::told(
            step[0].at,
            step[0].event,
            format!("{subject} {}.", listed(&phrases)),
        ));
    }
}
