//! Histories that keep their promise only because they show nothing. Their verdict is unknown.

use std::fmt;
use std::path::Path;

use serde_json::{Value, json};
use testbed::checker::formats::{Kind, Recording};

use super::HistoryVerdict;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{count, counted};

/// Why a history shows nothing, and its size.
pub(super) struct Vacuity {
    missing: Evidence,
    model: &'static str,
    operations: u64,
    answered: u64,
}

#[derive(Clone, Copy)]
enum Evidence {
    Answers,
    /// The text says what the final reads lack.
    StableElements(&'static str),
}

impl Vacuity {
    /// `None` if the history shows something. A violation always does.
    pub(super) fn of(recording: &Recording, judgement: &HistoryVerdict) -> Option<Self> {
        let events = |kind| recording.records().iter().filter(|record| record.kind == kind).count() as u64;
        let (model, missing_evidence) = match judgement {
            HistoryVerdict::Object(result) => (result.model.name, result.missing_evidence),
            HistoryVerdict::Transactions(result) => (result.model.name, None),
        };
        let answered = events(Kind::Ok);
        let missing = match answered {
            _ if judgement.is_violation() => return None,
            0 => Evidence::Answers,
            _ => Evidence::StableElements(missing_evidence?),
        };
        Some(Self { missing, model, operations: events(Kind::Invoke), answered })
    }

    /// The result as text.
    pub(super) fn render(&self, file: &Path, out: OutputStream, term: &Terminal) -> String {
        let verdict = term.paint(out, Style::Yellow, format!("unknown: {self}"));
        let (operations, answered) = (counted(self.operations, "operation"), count(self.answered));
        format!("{}: {verdict} ({}, {operations}, {answered} answered)\n", file.display(), self.model)
    }

    /// Replaces the verdict in a result's JSON. It has the fields of every unknown verdict.
    pub(super) fn amend(&self, document: &mut Value) {
        let what = match self.missing {
            Evidence::Answers => "answers",
            Evidence::StableElements(_) => "stable-elements",
        };
        let unknown = json!({ "what": what, "steps": 0, "linearized": 0, "operations": self.answered });
        document["verdict"] = json!({ "Unknown": unknown });
        if let Some(levels) = document.get_mut("holds") {
            *levels = json!([]);
        }
    }
}

impl fmt::Display for Vacuity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.missing {
            Evidence::Answers => "no operation was answered",
            Evidence::StableElements(text) => text,
        })
    }
}
