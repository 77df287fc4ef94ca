//! Results for histories of single operations.

use std::fmt::Write;
use std::path::Path;

use serde_json::{Value, json};
use testbed::checker::formats::{FormatError, Judged, Recording};
use testbed::checker::models::eventual_set::{self, EVENTUAL, JudgedSets};
use testbed::checker::models::{AnyModel, Model};
use testbed::checker::{Budget, Consistency, Verdict};
use testbed::report::{Explanation, Violation};

use super::source::option_error;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{count, counted};

/// A history checked against a consistency model.
pub(super) struct ConsistencyResult {
    pub(super) model: &'static Model,
    /// The name of the consistency model.
    pub(super) promise: String,
    pub(super) judged: Judged,
    /// The violation of that verdict, with its words for people.
    pub(super) violation: Option<Violation>,
    /// Why the final reads show nothing. Only eventual consistency needs them.
    pub(super) missing_evidence: Option<&'static str>,
}

impl ConsistencyResult {
    pub(super) fn of(
        recording: &Recording,
        model: &'static Model,
        promise: Consistency,
        budget: Budget,
    ) -> Result<Self, FormatError> {
        let judged = model.judge_weak(recording, promise, budget)?;
        let violation =
            violation_of(&judged, recording, |other| model.judge_weak(other, promise, budget).ok());
        let promise = if model.is_rule() { model.name.to_owned() } else { promise.to_string() };
        Ok(Self { model, promise, judged, violation, missing_evidence: model.missing_evidence(recording) })
    }

    /// Checks eventual consistency, which is defined for sets alone.
    pub(super) fn of_eventual(
        file: &Path,
        recording: &Recording,
        model: AnyModel,
    ) -> Result<Self, FormatError> {
        let model = match model {
            AnyModel::Object(model) if is_set(model) => model,
            other => {
                let name = other.name();
                let why = format!("{EVENTUAL} is implemented only for set and set-full, not for `{name}`");
                return Err(option_error(file, "--consistency", &why));
            }
        };
        let JudgedSets { judged, has_stable_elements, .. } = eventual_set::judge(recording)?;
        let missing_evidence = (!has_stable_elements).then_some(eventual_set::NO_STABLE_ELEMENT);
        let violation =
            violation_of(&judged, recording, |other| Some(eventual_set::judge(other).ok()?.judged));
        Ok(Self { model, promise: EVENTUAL.to_owned(), judged, violation, missing_evidence })
    }

    /// The result as text.
    pub(super) fn render(&self, file: &Path, out: OutputStream, term: &Terminal) -> String {
        let Self { model, promise, judged, .. } = self;
        let (style, verdict) = match &judged.verdict {
            Verdict::Ok => (Style::Green, "ok".to_owned()),
            Verdict::Violation(_) => (Style::Red, "violation".to_owned()),
            Verdict::Unknown(exhausted) => (Style::Yellow, format!("unknown: {exhausted}")),
        };
        let mut text = format!("{}: {}", file.display(), term.paint(out, style, verdict));
        let (operations, answered) =
            (counted(judged.operations as u64, "operation"), count(judged.answered as u64));
        let is_default = promise == Consistency::default().name() || model.is_rule();
        let promise = if is_default { String::new() } else { format!("{promise}, ") };
        let _ = writeln!(text, " ({}, {promise}{operations}, {answered} answered)", model.name);
        if let Some(violation) = &self.violation {
            text += &evidence(file, judged.line, violation);
        }
        text
    }

    /// The result as JSON.
    pub(super) fn document(&self, file: &Path) -> Value {
        let Self { model, promise, judged, .. } = self;
        json!({
            "file": file,
            "model": model.name,
            "consistency": promise,
            "verdict": judged.verdict,
            "signature": match &judged.verdict {
                Verdict::Violation(violation) => Some(violation.signature()),
                Verdict::Ok | Verdict::Unknown(_) => None,
            },
            "line": judged.line,
            "operations": judged.operations,
            "answered": judged.answered,
        })
    }
}

pub(super) fn is_set(model: &Model) -> bool {
    matches!(model.name, "set" | "set-full")
}

fn violation_of(
    judged: &Judged,
    recording: &Recording,
    judge: impl FnOnce(&Recording) -> Option<Judged>,
) -> Option<Violation> {
    let Verdict::Violation(found) = &judged.verdict else { return None };
    Some(Violation::of_recording(found, recording, |other| Some(judge(other)?.verdict)))
}

fn evidence(file: &Path, line: Option<usize>, violation: &Violation) -> String {
    let Explanation { message, evidence, .. } = violation.account().for_people();
    let mut text = format!("  {message}\n");
    if let Some(line) = line {
        let _ = writeln!(text, "  invoked in  {}:{line}", file.display());
    }
    let _ = writeln!(text, "  signature   {}\n  window", violation.signature);
    for line in &evidence {
        let _ = writeln!(text, "    {line}");
    }
    text
}
