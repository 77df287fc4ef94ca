//! The page of histories: a chapter for each file.

use std::collections::BTreeSet;
use std::path::Path;

use testbed::checker::Verdict;
use testbed::checker::formats::{Kind, Record, Recording};
use testbed::timeline::{Blame, Timeline, failure_headline};
use testbed::view::page::{Chapter, Packed, Tone};

use super::{CheckResult, FileReport, HistoryVerdict};
use crate::args::CheckArgs;
use crate::text::{called_without, count, counted};

/// The chapter for a checked history.
pub(super) fn of_history(
    file: &Path,
    recording: &Recording,
    report: &FileReport,
    args: &CheckArgs,
) -> Packed {
    let FileReport { judgement, vacuity, notes, .. } = report;
    let mut chapter = Chapter::new(file.display().to_string(), Tone::Good, "Ok");
    let (mut blame, exhausted) = match judgement {
        HistoryVerdict::Object(it) => {
            let operations = count(it.judged.operations as u64);
            chapter.facts = vec![
                ("Model", it.model.name.to_owned()),
                ("Promise", it.promise.clone()),
                ("Operations", operations),
            ];
            chapter.facts.extend(it.judged.line.map(|line| ("Invoked in line", line.to_string())));
            match (&it.judged.verdict, &it.violation) {
                (Verdict::Violation(found), Some(violation)) => {
                    let explanation = violation.account().for_people();
                    chapter.reason = explanation.message;
                    chapter.evidence = explanation.evidence;
                    (Some(violation.blame_of(found)), None)
                }
                (Verdict::Unknown(exhausted), _) => (None, Some(*exhausted)),
                _ => (None, None),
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
            chapter.reason = anomaly.map(ToString::to_string).unwrap_or_default();
            (
                anomaly.map(|anomaly| {
                    Blame::of_transactions(level, anomaly, it.decision.clauses(anomaly), |number| {
                        invocation_index(recording, &it.judged.lines, number)
                    })
                }),
                it.exhausted,
            )
        }
    };
    if let Some(vacuity) = vacuity {
        chapter.tone = Tone::Open;
        chapter.verdict = format!("Unknown: {vacuity}");
        chapter.facts.retain(|(name, _)| *name != "Holds");
    } else if let Some(exhausted) = exhausted {
        chapter.tone = Tone::Open;
        chapter.verdict = format!("Unknown: {exhausted}");
    } else if let Some(blame) = &blame {
        chapter.tone = Tone::Bad;
        chapter.verdict = failure_headline(&blame.law);
    }
    chapter.facts.extend(notes.iter().map(|note| ("Note", note.clone())));
    let others = args.files.iter().filter(|other| *other != file).map(|other| other.as_os_str());
    chapter.reproduce = called_without(&others.collect());
    let related = blame.as_mut().and_then(|blame| keep_related(recording.records(), blame));
    let records = related.as_deref().unwrap_or(recording.records());
    let others = invocations(recording.records()).count() - invocations(records).count();
    chapter
        .facts
        .extend((others > 0).then(|| ("Not drawn", counted(others as u64, "operation") + " on other keys")));
    chapter.pack(Some(Timeline::of_history(records, blame)), args.files.len())
}

fn invocations(records: &[Record]) -> impl Iterator<Item = &Record> {
    records.iter().filter(|record| record.kind == Kind::Invoke)
}

/// Drops the operations on keys that the failure does not involve, and renumbers those that it names. Returns `None`
/// if one of those has no key, because it may then touch any.
fn keep_related(records: &[Record], blame: &mut Blame) -> Option<Vec<Record>> {
    let all = Vec::from_iter(invocations(records));
    let key = |index: usize| Some(&all[index].key).filter(|key| !key.is_null()).map(ToString::to_string);
    let keys: BTreeSet<String> =
        blame.operations().chain(blame.order.clone()).map(key).collect::<Option<_>>()?;
    let kept =
        Vec::from_iter((0..all.len()).filter(|index| key(*index).is_none_or(|key| keys.contains(&key))));
    let culprits = blame.culprits.iter_mut().map(|(index, _)| index);
    for index in culprits.chain(&mut blame.witnesses).chain(&mut blame.order) {
        *index = kept.partition_point(|other| other < index);
    }
    let (mut index, mut open) = (0, BTreeSet::new());
    let is_kept = |record: &&Record| {
        if record.kind != Kind::Invoke {
            return open.remove(&record.process);
        }
        let is_kept = kept.binary_search(&index).is_ok();
        open.extend(is_kept.then_some(record.process));
        index += 1;
        is_kept
    };
    Some(records.iter().filter(is_kept).cloned().collect())
}

/// The index of a transaction among all invocations. `lines` gives each transaction's line, which several may share.
fn invocation_index(recording: &Recording, lines: &[usize], number: u32) -> usize {
    let line = lines[number as usize];
    let earlier = lines[..number as usize].iter().filter(|other| **other == line).count();
    let found =
        invocations(recording.records()).enumerate().filter(|(_, record)| record.line == line).nth(earlier);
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
