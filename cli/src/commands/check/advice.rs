//! Hints that accompany a verdict or an error.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use testbed::checker::Verdict;
use testbed::checker::formats::{FormatError, Kind, Recording};
use testbed::checker::models::AnyModel;
use testbed::checker::rules::{Flaw, overlooked_by_maelstrom};

use super::HistoryVerdict;
use super::object::is_set;
use crate::text::quoted;

/// The maximum number of operation names in a hint.
const NAMES_MAX: usize = 8;

/// Suggests models for a history that names none, or that has operations unknown to its model.
pub(super) fn model_hint(
    recording: &Recording,
    model: Option<AnyModel>,
    error: &FormatError,
) -> Option<String> {
    let model = model.or_else(|| recording.any_model(None).ok());
    let all = || AnyModel::all().map(AnyModel::name).collect::<Vec<_>>().join(", ");
    match error {
        FormatError::NoModel => {
            let names = operations(recording);
            let fitting = matching_models(recording, &names);
            let names = names.join(", ");
            Some(if fitting.is_empty() {
                format!("give one with --model; none of {} supports all of {names}", all())
            } else {
                format!("give one with --model: {}; all models: {}", fitting.join(" or "), all())
            })
        }
        FormatError::Line { line, .. } => {
            let record = recording.records().iter().find(|record| record.line == *line)?;
            if has_operation(model?, &record.f) {
                return None;
            }
            let fitting = matching_models(recording, &operations(recording));
            Some(if fitting.is_empty() {
                format!("no --model has all operations of this history; the models are {}", all())
            } else {
                format!("give --model {}", fitting.join(" or "))
            })
        }
        _ => None,
    }
}

/// The names of a history's operations.
fn operations(recording: &Recording) -> Vec<&str> {
    let mut names: Vec<&str> = Vec::new();
    for record in recording.records() {
        if names.len() < NAMES_MAX && !names.contains(&record.f.as_str()) {
            names.push(&record.f);
        }
    }
    names
}

/// The models that support all the named operations.
fn matching_models(recording: &Recording, names: &[&str]) -> Vec<&'static str> {
    let actions = recording.records().iter().flat_map(|record| record.value.as_array()).flatten();
    let action = actions.filter_map(|action| action.get(0)?.as_str()).find(|name| *name != "r");
    let fits = |model: &AnyModel| {
        let has_actions = match model {
            AnyModel::Object(_) => true,
            AnyModel::Transactions(_) => model.action().is_some_and(|own| action.is_none_or(|it| it == own)),
        };
        has_actions && names.iter().all(|name| has_operation(*model, name))
    };
    AnyModel::all().filter(fits).map(AnyModel::name).collect()
}

/// Whether a model supports an operation.
fn has_operation(model: AnyModel, name: &str) -> bool {
    // The key-value model uses the names `get` and `put` for Jepsen's `read` and `write`.
    let name = match name {
        "read" if model.name() == "kv" => "get",
        "write" if model.name() == "kv" => "put",
        name => name,
    };
    model.operations().contains(&name)
}

/// Suggests `--initial` if a register held exactly one value that was never written.
pub(super) fn initial_hint(recording: &Recording, model: AnyModel) -> Option<String> {
    if !recording.initial.is_null() || !matches!(model.name(), "register" | "cas-register") {
        return None;
    }
    let (mut written, mut found) = (BTreeSet::new(), BTreeSet::new());
    // For each process with a compare-and-set in flight, the old value that the operation expects.
    let mut expected = BTreeMap::new();
    let json = |value: Option<&Value>| value.filter(|value| !value.is_null()).map(Value::to_string);
    for record in recording.records() {
        let value = &record.value;
        match (record.kind, record.f.as_str()) {
            (Kind::Invoke, "write") => written.extend(json(Some(value))),
            (Kind::Invoke, "cas") => {
                written.extend(json(value.get(1)));
                expected.insert(record.process, value.get(0));
            }
            (Kind::Ok, "read") => found.extend(json(Some(value))),
            (Kind::Ok, "cas") if *value == Value::Bool(true) => {
                found.extend(json(expected.remove(&record.process).flatten()));
            }
            _ => {}
        }
    }
    let mut unexplained = found.difference(&written);
    match (unexplained.next(), unexplained.next()) {
        (Some(value), None) => {
            let word = quoted(value);
            Some(format!("{value} was never written: if it is the initial value, give --initial {word}"))
        }
        _ => None,
    }
}

/// Suggests eventual consistency if a read of a set is stale. Jepsen's `set-full` allows that by default.
pub(super) fn eventual_hint(judgement: &HistoryVerdict) -> Option<String> {
    let HistoryVerdict::Object(result) = judgement else { return None };
    let Verdict::Violation(violation) = &result.judged.verdict else { return None };
    (is_set(result.model) && violation.reason.kind == "stale")
        .then(|| "to allow stale reads, give --consistency eventual".to_owned())
}

/// Says so if Maelstrom's checker is blind to the violation of a rule. Only Maelstrom's histories have those models.
pub(super) fn maelstrom_hint(recording: &Recording, judgement: &HistoryVerdict) -> Option<String> {
    let HistoryVerdict::Object(result) = judgement else { return None };
    let Verdict::Violation(violation) = &result.judged.verdict else { return None };
    let model = result.model.is_rule().then_some(AnyModel::Object(result.model))?;
    overlooked_by_maelstrom(model, recording, &Flaw::Object(violation.reason.clone())).map(str::to_owned)
}
