//! The writes of the failing value, their syncs, and what became of their files.

use std::collections::BTreeMap;
use std::ops::Range;

use contract::{Address, Time};
use timeline::{Detail, FileAction, FileChange, FileUse, GuestRecord, Timeline};

use super::subject::{Subject, mentions};
use super::{Offer, Relevance, ends, step_at};
use crate::words::seconds;

pub(super) fn offers(timeline: &Timeline, guests: &GuestRecord, subject: &Subject) -> Vec<Offer> {
    let uses =
        Vec::from_iter(guests.files().filter(|it| (timeline.span().0..=subject.until).contains(&it.at)));
    let mut offers = Vec::new();
    for (value, relevance) in subject.values.iter().zip([Relevance::Value, Relevance::Background]) {
        for (index, bytes, copies) in ends(new_copies(&uses, value), 2, 2) {
            let FileUse { at, node, file, path, .. } = uses[index];
            let path = path.as_ref().or(guests.paths.get(&(*node, *file)));
            let node = timeline.names.of(*node);
            let place = path.map_or("a mapped file".to_owned(), |path| format!("/{path}"));
            let times = if copies > 1 { format!(" {copies} times") } else { String::new() };
            let sync = next_sync(timeline, &uses[index..], bytes, subject.until);
            let length = bytes.end - bytes.start;
            let text = format!(
                "{node} writes `{value}`{times} to {place}, in {length} bytes at offset {}. {sync}",
                bytes.start
            );
            offers.push((relevance, step_at(timeline, *at, text)));
            if let Some((at, name)) = next_rename(&uses[index..]) {
                let text = format!("{node} renames {place} to {name}. It had written `{value}` there.");
                offers.push((relevance, step_at(timeline, at, text)));
            }
            let end = path.and_then(|path| end_of_copy(timeline, uses[index], path, bytes));
            if let Some((at, change)) = end.filter(|(at, _)| *at <= subject.until) {
                let text = format!("{node} {change}. It had written `{value}` there.");
                offers.push((relevance.min(Relevance::Near), step_at(timeline, at, text)));
            }
        }
    }
    offers
}

/// The writes that hold a value more often than any earlier one to their file, by index, with their ranges and that
/// count. A database writes the same page again and again.
fn new_copies<'a>(uses: &[&'a FileUse], value: &str) -> Vec<(usize, &'a Range<u64>, usize)> {
    let mut most = BTreeMap::new();
    let mut found = Vec::new();
    for (index, used) in uses.iter().enumerate() {
        let FileAction::Write(bytes, text) = &used.action else { continue };
        let copies = mentions(text, value).count();
        if copies > most.get(&(used.node, used.file)).copied().unwrap_or(0) {
            most.insert((used.node, used.file), copies);
            found.push((index, bytes, copies));
        }
    }
    found
}

/// A sentence about the sync of the write that `uses` begins with.
fn next_sync(timeline: &Timeline, uses: &[&FileUse], bytes: &Range<u64>, until: Time) -> String {
    let write = uses[0];
    let downs = timeline.bands.iter().filter(|band| band.is_down && band.nodes == [write.node]);
    let down = downs.map(|band| band.from).find(|at| (write.at..=until).contains(at));
    let later = uses.iter().take_while(|it| it.at <= down.unwrap_or(until));
    let mut syncs = later.filter(|it| {
        (it.node, it.file) == (write.node, write.file)
            && matches!(it.action, FileAction::Sync(_) | FileAction::FailedSync)
    });
    let covers = |it: &&&FileUse| matches!(&it.action, FileAction::Sync(synced) if synced.start < bytes.end && bytes.start < synced.end);
    match (syncs.find(covers), down) {
        (Some(sync), _) => {
            let fails = syncs.next().is_some_and(|next| matches!(next.action, FileAction::FailedSync));
            format!(
                "Its sync begins at {}{}.",
                seconds(timeline, sync.at),
                if fails { ", and fails" } else { "" }
            )
        }
        (None, Some(down)) => format!("No sync follows before it goes down at {}.", seconds(timeline, down)),
        (None, None) => "No sync follows.".to_owned(),
    }
}

/// When the file of the write that `uses` begins with gets another name, and that name.
fn next_rename<'a>(uses: &[&'a FileUse]) -> Option<(Time, &'a str)> {
    let mut of_file = uses.iter().filter(|it| (it.node, it.file) == (uses[0].node, uses[0].file));
    of_file
        .find_map(|it| if let FileAction::Rename(name) = &it.action { Some((it.at, &**name)) } else { None })
}

/// When and how the node first destroys a write's file, or that part of it.
fn end_of_copy(
    timeline: &Timeline,
    write: &FileUse,
    path: &str,
    bytes: &Range<u64>,
) -> Option<(Time, String)> {
    for (_, note) in
        timeline.notes().filter(|(_, it)| it.who == Address::from(write.node) && it.at > write.at)
    {
        let Detail::File(change, changed) = &note.detail else { continue };
        let words = match change {
            _ if **changed != path => continue,
            // The file has moved away, and the name now belongs to another.
            FileChange::Created => return None,
            FileChange::Removed => format!("deletes /{path}"),
            FileChange::Renamed => format!("renames another file to /{path}"),
            FileChange::Resized(length) if *length < bytes.end => format!("cuts /{path} to {length} bytes"),
            _ => continue,
        };
        return Some((note.at, words));
    }
    None
}
