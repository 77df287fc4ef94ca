//! The page of histories: a chapter for each file.

use std::path::Path;

use testbed::checker::Verdict;
use testbed::checker::formats::{Kind, Recording};
use testbed::timeline::{Blame, Timeline};
use testbed::view::page::{Chapter, Packed, Tone};

use super::{CheckResult, FileReport, HistoryVerdict};
use crate::args::CheckArgs;
use crate::text::{called_without, count};

/// The chapter for a checked history.
pub(super) fn of_history(
    file: &Path,
    recording: &Recording,
    report: &FileReport,
    args: &CheckArgs,
) -> Packed {
    let FileReport { judgement, vacuity, notes, .. } = report;
    let mut chapter = Chapter::new(file.display().to_string(), Tone::Good, "Ok");
    let (blame, exhausted) = match judgement {
        HistoryVerdict::Object(it) => {
            let operations = count(it.judged.operations as u64);
            chapter.facts = vec![
                ("Model", it.model.name.to_owned()),
                ("Promise", it.promise.clone()),
                ("Operations", operations),
            ];
            chapter.facts.extend(it.judged.line.map(|line| ("Invoked in line", line.to_string())));
            match &it.judged.verdict {
                Verdict::Ok => (None, None),
                Verdict::Unknown(exhausted) => (None, Some(*exhausted)),
                Verdict::Violation(violation) => {
                    chapter.evidence.clone_from(&violation.window);
                    (Some(Blame::of_violation(violation)), None)
                }
            }
        }
        HistoryVerdict::Transactions(it) => {
            let level = it.level.name();
            chapter.facts = vec![
                ("Model", it.model.name.to_owned()),
                ("Promise", level.to_owned()),
                ("Holds", it.strongest()),
            ];
            let anomaly = it.violation();
            (
                anomaly.map(|anomaly| {
                    Blame::of_anomaly(level, anomaly, |number| {
                        invocation_index(recording, &it.judged.lines, number)
                    })
                }),
                it.exhausted,
            )
        }
    };
    if let Some(vacuity) = vacuity {
        (chapter.tone, chapter.verdict) = (Tone::Open, format!("Unknown: {vacuity}"));
        chapter.facts.retain(|(name, _)| *name != "Holds");
    } else if let Some(exhausted) = exhausted {
        (chapter.tone, chapter.verdict) = (Tone::Open, format!("Unknown: {exhausted}"));
    } else if let Some(Blame { law, message, .. }) = &blame {
        (chapter.tone, chapter.verdict, chapter.reason) =
            (Tone::Bad, format!("Violation of {law}"), message.clone());
    }
    chapter.facts.extend(notes.iter().map(|note| ("Note", note.clone())));
    let others = args.files.iter().filter(|other| *other != file).map(|other| other.as_os_str());
    chapter.reproduce = called_without(&others.collect());
    chapter.pack(Some(Timeline::of_history(recording.records(), blame)), args.files.len())
}

/// The index of a transaction among all invocations. `lines` gives each transaction's line, which several may share.
fn invocation_index(recording: &Recording, lines: &[usize], number: u32) -> usize {
    let line = lines[number as usize];
    let earlier = lines[..number as usize].iter().filter(|other| **other == line).count();
    let invocations = recording.records().iter().filter(|record| record.kind == Kind::Invoke);
    let found = invocations.enumerate().filter(|(_, record)| record.line == line).nth(earlier);
    found.expect("the history should have an invocation at the line recorded for the transaction").0
}

/// The chapter for any file, checked or not.
pub(super) fn of_file(file: &Path, checked: Option<&CheckResult>) -> Packed {
    let (verdict, reason) = match checked {
        Some(Ok(found)) => {
            return found
                .chapter
                .clone()
                .expect("every checked file should have a section in the requested HTML report");
        }
        Some(Err(bad)) => (
            "Unreadable",
            bad.error.line().map_or(String::new(), |line| format!("line {line}: ")) + &bad.message(),
        ),
        None => ("Unknown: out of memory", String::new()),
    };
    let mut chapter = Chapter::new(file.display().to_string(), Tone::Open, verdict);
    chapter.reason = reason;
    chapter.pack(None, 1)
}
