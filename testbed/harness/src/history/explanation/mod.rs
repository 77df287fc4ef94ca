//! Turns the checker's violations into those of a run.
//!
//! The checker writes finished sentences. Those are the exact text of a violation, and are never edited. The text for
//! people is made from the operations instead:
//!
//! - `key_value.rs` words the violations of linearizability in a key-value history.
//! - A recording of any other model is judged once more with rounded times.
//!
//! People see the exact text if neither applies, as with a program's own model.

mod key_value;

use std::collections::BTreeSet;

use checker::formats::{self, Kind, Record, Recording};
use checker::models::Kv;
use contract::kv::{Op, Ret};
use contract::{History, OpId, Time};
use timeline::{Blame, Sentence};

use crate::report::{OperationWindow, Violation};

/// A longer recording is not judged twice.
const RECORDS_MAX: usize = 1 << 18;
/// The units to which times are rounded: milliseconds, or else microseconds.
const UNITS_NS: [u64; 2] = [1_000_000, 1_000];

/// The checker's sentence and its window, for people.
struct Restatement {
    statement: Sentence,
    window: Vec<Sentence>,
}

impl Violation {
    /// A violation in the checker's own words.
    pub(super) fn of_checker(found: &checker::Violation) -> Self {
        Self::restating(found, None)
    }

    /// A violation of a key-value history.
    pub(super) fn of_key_value(found: &checker::Violation, history: &History<Op, Ret>) -> Self {
        Self::restating(found, key_value::restate(found, history))
    }

    /// The violation that the checker has found in a recording. `judge` repeats that check on another recording.
    pub fn of_recording(
        found: &checker::Violation,
        recording: &Recording,
        judge: impl FnOnce(&Recording) -> Option<checker::Verdict>,
    ) -> Self {
        let of_key_value = match recording.model.as_deref() {
            Some("kv") => {
                recording.history::<Kv>().ok().and_then(|it| key_value::restate(found, &it.history))
            }
            _ => None,
        };
        Self::restating(found, of_key_value.or_else(|| judge_rounded(found, recording, judge)))
    }

    fn restating(found: &checker::Violation, restatement: Option<Restatement>) -> Self {
        let mut violation = match restatement {
            Some(Restatement { statement, window }) => {
                let window = OperationWindow { exact: found.window.clone(), operations: window };
                Self::stating(&found.check, Sentence::restated(found, statement)).with_facts([window])
            }
            None => Self::stating(&found.check, found.to_string()).with_facts(found.window.clone()),
        };
        violation.signature = found.signature();
        violation.subjects.operations = involved(found);
        violation
    }

    /// Its mark in a timeline, with the operations that the checker names.
    pub fn blame_of(&self, found: &checker::Violation) -> Blame {
        Blame::of_violation(found).stating(self.account().statement)
    }
}

fn involved(found: &checker::Violation) -> BTreeSet<OpId> {
    found.core.iter().chain(&found.reason.named).copied().chain([found.failing]).collect()
}

/// The invocations and the returns of some operations.
pub(super) fn events_of<'a>(recording: &'a Recording, operations: &BTreeSet<OpId>) -> Vec<&'a Record> {
    let mut invoked = (0..).map(OpId);
    let mut waiting = BTreeSet::new();
    let mut events = Vec::new();
    for record in recording.records() {
        let is_of_them = match record.kind {
            Kind::Invoke => invoked.next().is_some_and(|op| operations.contains(&op)),
            _ => waiting.remove(&record.process),
        };
        if is_of_them {
            events.push(record);
        }
        if is_of_them && record.kind == Kind::Invoke {
            waiting.insert(record.process);
        }
    }
    events
}

/// The checker omits the zeros at the end of a time, so it words a recording with rounded times briefly.
fn judge_rounded(
    found: &checker::Violation,
    recording: &Recording,
    judge: impl FnOnce(&Recording) -> Option<checker::Verdict>,
) -> Option<Restatement> {
    let round = |time: Time, unit: u64| Time(time.0.saturating_add(unit / 2) / unit * unit);
    let times = BTreeSet::from_iter(events_of(recording, &involved(found)).iter().map(|event| event.time));
    let tells_apart =
        |unit: &u64| BTreeSet::from_iter(times.iter().map(|time| round(*time, *unit))).len() == times.len();
    let unit = UNITS_NS.into_iter().find(tells_apart)?;
    let records = recording.records();
    if records.len() > RECORDS_MAX || records.iter().all(|record| record.time.0.is_multiple_of(unit)) {
        return None;
    }
    let mut rounded = formats::Recorder::new(recording.model.clone(), recording.initial.clone());
    for record in records {
        rounded.add(Record { time: round(record.time, unit), ..record.clone() }, None).ok()?;
    }
    let checker::Verdict::Violation(again) = judge(&rounded.finish())? else { return None };
    // The order of events is the same, but a bound on staleness depends on their times.
    if (again.failing, again.signature()) != (found.failing, found.signature()) {
        return None;
    }
    let statement = again.to_string().into();
    Some(Restatement { statement, window: again.window.into_iter().map(Sentence::from).collect() })
}

#[cfg(test)]
mod tests {
    use checker::{Budget, Consistency};
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn people_read_the_violation_of_any_model_with_rounded_times() {
        let mut recorder = formats::Recorder::new(Some("set".to_owned()), Value::Null);
        let events = [
            (Kind::Invoke, "add", json!(7)),
            (Kind::Ok, "add", Value::Null),
            (Kind::Invoke, "read", Value::Null),
            (Kind::Ok, "read", json!([])),
        ];
        for (line, (kind, f, value)) in (1..).zip(events) {
            let time = Time(line as u64 * 1_234_567_890);
            let record = Record { line, time, process: 1, kind, f: f.to_owned(), key: Value::Null, value };
            recorder.add(record, None).expect("the events should be in order");
        }
        let recording = recorder.finish();
        let model = recording.model(None).expect("the checker should know sets");
        let judge = |it: &Recording| model.judge_weak(it, Consistency::default(), Budget::default()).ok();
        let Some(checker::Verdict::Violation(found)) = judge(&recording).map(|it| it.verdict) else {
            panic!("a lost element should be a violation");
        };
        let violation = Violation::of_recording(&found, &recording, |it| Some(judge(it)?.verdict));
        assert_eq!((&violation.message, &violation.evidence), (&found.reason.sentence, &found.window));
        let shown = violation.account().for_people();
        assert!(shown.message.contains(" at 4.938s, but"), "{}", shown.message);
        assert!(shown.evidence[0].starts_with("  1.235s to 2.469s "), "{:?}", shown.evidence);
    }
}
