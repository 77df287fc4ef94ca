//! Judges a recording by a model of `seedbed check`.

use std::collections::BTreeSet;

use checker::formats::{FormatError, Kind, Record, Recording};
use checker::isolation::{IsolationLevel, Question};
use checker::models::{AnyModel, Model, TransactionModel};
use checker::rules::Flaw;
use checker::{Budget, Consistency};
use contract::{OpId, Time};
use timeline::{Blame, Recorder, Sentence, sentence};

use crate::history::explanation::events_of;
use crate::history::judge::{HistoryCheckFn, anomaly_finding, marked};
use crate::report::{Ending, Violation};
use crate::spec::RunSpec;
use crate::text::shown;

/// A verdict, with the checker's own account of a violation.
type Judgement = (Ending, Option<Flaw>);

/// Judges the history of a run. An object must keep `consistency`. Transactions must keep each of `levels`, or else their
/// model's own.
pub fn judge_recording(
    recording: &Recording,
    (model, consistency, levels): (AnyModel, Consistency, &[IsolationLevel]),
    budget: Budget,
    recorder: &Recorder,
) -> Judgement {
    let judged = match model {
        AnyModel::Object(model) => judge_object(recording, (model, consistency), budget, recorder),
        AnyModel::Transactions(model) => {
            let own = [model.level.into()];
            let levels = if levels.is_empty() { &own } else { levels };
            let mut verdicts =
                levels.iter().map(|level| judge_level(recording, model, *level, budget, recorder));
            verdicts
                .find(|verdict| !matches!(verdict, Ok((Ending::Passed, _))))
                .unwrap_or(Ok((Ending::Passed, None)))
        }
    };
    judged.unwrap_or_else(|error| {
        inconclusive(format!("the history does not fit the model {}: {error}", model.name()))
    })
}

/// The check of a run's calls, by a model and the spec's `check.history`.
pub fn call_check(spec: &RunSpec, model: AnyModel) -> HistoryCheckFn {
    let consistency = spec.consistency();
    let level = IsolationLevel::named(&spec.checks.history);
    Box::new(move |budget, records, _| {
        let recording = records.finish_calls(model);
        let (ending, _) =
            judge_recording(&recording, (model, consistency, level.as_slice()), budget, &records.recorder());
        records.violated_at =
            ending.violation().and_then(|it| last_return(&recording, &it.subjects.operations));
        let doubt = match records.has_final_answer {
            _ if ending != Ending::Passed => return Ok(ending),
            _ if recording.records().is_empty() && records.started_clients == 0 => {
                "the test printed no event of a history"
            }
            _ if records.answered == 0 && !recording.records().is_empty() => "no operation was answered",
            Some(false) => "the final read was not answered",
            _ => return Ok(ending),
        };
        let cause = records.last_failure.as_ref().map_or(String::new(), |reason| format!(": {reason}"));
        Ok(Ending::Undecided(format!("{doubt}{cause}")))
    })
}

fn last_return(recording: &Recording, operations: &BTreeSet<OpId>) -> Option<Time> {
    let events = events_of(recording, operations);
    events.iter().filter(|event| event.kind != Kind::Invoke).map(|event| event.time).max()
}

fn inconclusive(what: impl ToString) -> Judgement {
    (Ending::Undecided(what.to_string()), None)
}

fn judge_object(
    recording: &Recording,
    (model, consistency): (&Model, Consistency),
    budget: Budget,
    recorder: &Recorder,
) -> Result<Judgement, FormatError> {
    Ok(match model.judge_weak(recording, consistency, budget)?.verdict {
        checker::Verdict::Violation(found) => {
            let judge = |other: &Recording| Some(model.judge_weak(other, consistency, budget).ok()?.verdict);
            let violation = marked(Violation::of_recording(&found, recording, judge), &found, recorder);
            (Ending::Violation(violation), Some(Flaw::Object(found.reason)))
        }
        checker::Verdict::Unknown(exhausted) => inconclusive(exhausted),
        checker::Verdict::Ok => {
            model.missing_evidence(recording).map_or((Ending::Passed, None), inconclusive)
        }
    })
}

fn judge_level(
    recording: &Recording,
    model: &TransactionModel,
    level: IsolationLevel,
    budget: Budget,
    recorder: &Recorder,
) -> Result<Judgement, FormatError> {
    let mut question = Question::within(budget);
    question.level = Some(level);
    let decided = model.answer(recording, question)?;
    let Some(anomaly) = decided.decision.violation(level) else {
        return Ok(match (decided.decision.satisfies(level), decided.decision.exhausted) {
            (None, Some(exhausted)) => inconclusive(exhausted),
            _ => (Ending::Passed, None),
        });
    };
    // Lines count the events from 1.
    let split = |number: u32| recording.records().split_at(decided.judged.lines[number as usize] - 1);
    let index = |number| split(number).0.iter().filter(|record| record.kind == Kind::Invoke).count();
    let clauses = decided.decision.clauses(anomaly);
    recorder.with(|timeline| timeline.blame(Blame::of_transactions(level.name(), anomaly, clauses, index)));
    let line = |number: u32| {
        let later = split(number).1;
        let Record { process, time, value, .. } = &later[0];
        let end = later[1..].iter().find(|record| record.process == *process);
        let (ending, actions) = match end {
            Some(end) if end.kind == Kind::Ok => (sentence!("committed at {at}", at = end.time), &end.value),
            Some(end) if end.kind == Kind::Fail => (sentence!("aborted at {at}", at = end.time), value),
            _ => (Sentence::from("never returned"), value),
        };
        let actions = shown(&actions.to_string());
        sentence!("T{number} of c{process}, began at {time}, {ending}: {actions}", time, ending)
    };
    Ok((Ending::Violation(anomaly_finding(anomaly, clauses, level, line)), Some(Flaw::Anomaly(anomaly.kind))))
}
