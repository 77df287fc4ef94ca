//! Writes `docs/reference/system-calls.md` from the [table](super::table).

use std::{env, fs};

use sim::fault::FileCall;

use super::row::{Mark, Row, Status};
use super::table::{self, SECTIONS};
use crate::arch::Sysno;

const UPDATE: &str = "UPDATE_GOLDENFILES=1 cargo test -p seedbed-process --lib";

#[test]
fn page_of_system_calls_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/system-calls.md");
    if env::var_os("UPDATE_GOLDENFILES").is_some_and(|value| value == "1") {
        fs::write(path, page()).expect("the page should be writable");
    }
    let saved = fs::read_to_string(path).expect("the page should be readable");
    assert!(saved == page(), "docs/reference/system-calls.md is out of date; run `{UPDATE}`");
}

fn page() -> String {
    let emulated = grouped(|title, row| (row.status == Status::Emulated).then(|| title.to_owned()));
    let native = list(|row| match row.status {
        Status::Native | Status::Watched => Some(None),
        _ => row.marks.iter().find_map(|mark| match *mark {
            Mark::NativeIf { flag, .. } => Some(Some(flag)),
            _ => None,
        }),
    });
    let accepted = grouped(|_, row| match row.status {
        Status::Accepted { reason } => Some(reason.to_owned()),
        _ => None,
    });
    let refused = grouped(|_, row| match row.status {
        Status::Refused { errno, reason } => Some(format!("`{errno:?}` | {reason}")),
        _ => None,
    });
    let effects = String::from_iter(FileCall::ALL.iter().filter_map(|effect| effect_line(*effect)));
    format!(
        "\
# System calls

This page is generated from `sim/process/src/calls/table.rs`.

These are the calls that an [unmodified program](../guides/binaries.md) can make. Any other call fails with `ENOSYS`, and the run's summary names it.

## Emulated

Seedbed answers these from the simulated machine. A test compares each with the real kernel. [The simulated Linux](linux.md) lists their limits.

| Subject | Calls |
|---|---|
{emulated}
## Native

The real kernel runs these. They take no simulated time, and no trace shows them. As an exception, an `mmap` of 2 MiB or more is emulated.

{native}

## Accepted without effect

These succeed and change nothing. A call with a bad file descriptor still fails.

| Reason | Calls |
|---|---|
{accepted}
## Refused

These always fail. The summary lists them as [not offered](linux.md#gaps).

| Error | Reason | Calls |
|---|---|---|
{refused}
## Effects on the disk

A fault can [wait for a call](faults.md#before-a-system-call) on the node's disk. The sync of a folder counts as `sync-folder`.
A write with `O_SYNC`, `O_DSYNC`, `RWF_SYNC` or `RWF_DSYNC` counts as a `write` followed by a `sync`, also through `io_submit`.

| `before` | Waits for |
|---|---|
{effects}"
    )
}

/// Each call with the title of its section and its row.
fn calls() -> impl Iterator<Item = (&'static str, Sysno, &'static Row)> {
    SECTIONS.iter().flat_map(|section| {
        section.calls.iter().filter_map(|&number| Some((section.title, number, table::row(number)?)))
    })
}

/// The lines of a table. Calls with the same label share a line.
fn grouped(label: impl Fn(&str, &Row) -> Option<String>) -> String {
    let mut lines: Vec<(String, String)> = Vec::new();
    for (title, number, row) in calls() {
        let Some(label) = label(title, row) else { continue };
        match lines.iter_mut().find(|(known, _)| *known == label) {
            Some((_, names)) => *names += &format!(", `{number}`"),
            None => lines.push((label, format!("`{number}`"))),
        }
    }
    lines.iter().map(|(label, names)| format!("| {label} | {names} |\n")).collect()
}

/// The flag that a call needs to belong in a list, if any.
type NeededFlag = Option<&'static str>;

fn list(select: impl Fn(&Row) -> Option<NeededFlag>) -> String {
    let names = calls().filter_map(|(_, number, row)| match select(row)? {
        Some(flag) => Some(format!("`{number}` with `{flag}`")),
        None => Some(format!("`{number}`")),
    });
    Vec::from_iter(names).join(", ")
}

fn effect_line(wanted: FileCall) -> Option<String> {
    let calls = list(|row| {
        row.marks.iter().find_map(|mark| match *mark {
            Mark::Disk { effect, flag } if effect == wanted => Some(flag),
            _ => None,
        })
    });
    (!calls.is_empty()).then(|| format!("| `{}` | {calls} |\n", wanted.name()))
}
