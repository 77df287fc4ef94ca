//! Results for histories of transactions.
//!
//! After the requested level, the other common levels are tried. Over registers, a level stronger than `causal` needs a
//! search for a valid order of the writes. If `--steps` runs out, there is no verdict (exit code 3).
//!
//! With `--infer-initial`, reading two different unwritten values from one key is still a violation.
//!
//! If a write has its key's initial value, a later read may have seen either. If a violation depends on such a read,
//! the history is rejected as ambiguous (exit code 2).

use std::fmt::Write;
use std::io;
use std::path::Path;

use serde_json::{Value, json};
use testbed::checker::formats::{DecidedTransactions, FormatError, JudgedTransactions, Recording};
use testbed::checker::isolation::{Anomaly, AnomalyKind, Decision, IsolationLevel, Level, Question};
use testbed::checker::models::{AnyModel, TransactionModel};
use testbed::checker::{Budget, Exhausted};

use crate::args::{CheckArgs, Guarantee};
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{count, counted};

/// The maximum number of anomalies printed under one heading. `--json` has all of them.
const ANOMALIES_MAX: usize = 10;

/// A history checked against an isolation level.
pub(super) struct IsolationResult {
    pub(super) model: &'static TransactionModel,
    pub(super) level: IsolationLevel,
    pub(super) judged: JudgedTransactions,
    pub(super) decision: Decision,
    infers_initial: bool,
    /// The progress of the search, if the level is undecided.
    pub(super) exhausted: Option<Exhausted>,
}

/// The verdict on a history.
pub(super) enum IsolationVerdict {
    Ok,
    Violation,
    Unknown,
}

/// Refuses the options for transactions that do not fit a model.
pub(super) fn check_options(file: &Path, model: AnyModel, args: &CheckArgs) -> Result<(), FormatError> {
    let name = model.name();
    let message = match (model, args.consistency) {
        (AnyModel::Object(_), Some(Guarantee::Level(level))) => match Level::named(level.name()) {
            Some(level) => return Err(FormatError::NoPromise(level, name)),
            None => format!(
                "--consistency {}: it is implemented only for transactions, not for `{name}`",
                level.name()
            ),
        },
        _ if args.infer_initial && !has_registers(name) => {
            format!("--infer-initial: it needs transactions over registers, not `{name}`")
        }
        _ => return Ok(()),
    };
    let source = io::Error::new(io::ErrorKind::InvalidInput, message);
    Err(FormatError::Io { path: file.to_owned(), source })
}

fn has_registers(model: &str) -> bool {
    matches!(model, "rw-register" | "long-fork")
}

impl IsolationResult {
    pub(super) fn of(
        recording: &Recording,
        model: &'static TransactionModel,
        level: IsolationLevel,
        infers_initial: bool,
        budget: Budget,
    ) -> Result<Self, FormatError> {
        let mut question = Question::within(budget);
        (question.level, question.infers_initial) = (Some(level), infers_initial);
        let DecidedTransactions { judged, decision, .. } = model.answer(recording, question)?;
        let exhausted = decision.exhausted.filter(|_| decision.satisfies(level).is_none());
        Ok(Self { model, level, judged, decision, infers_initial, exhausted })
    }

    pub(super) fn verdict(&self) -> IsolationVerdict {
        match self.decision.satisfies(self.level) {
            None => IsolationVerdict::Unknown,
            Some(true) => IsolationVerdict::Ok,
            Some(false) => IsolationVerdict::Violation,
        }
    }

    /// The most severe anomaly that the level forbids.
    pub(super) fn violation(&self) -> Option<&Anomaly> {
        self.decision.violation(self.level)
    }

    /// Points to the options for initial values, if a register held a value without a source.
    pub(super) fn initial_hint(&self) -> Option<String> {
        let is_garbage = self.violation()?.kind == AnomalyKind::GarbageRead;
        (is_garbage && has_registers(self.model.name) && !self.infers_initial)
            .then(|| "if keys start with values, give --initial or --infer-initial".to_owned())
    }

    /// The result as text.
    pub(super) fn render(&self, file: &Path, out: OutputStream, term: &Terminal) -> String {
        let Self { model, level, judged, exhausted, .. } = self;
        let undecided = self.undecided();
        let (style, verdict) = match exhausted {
            Some(exhausted) => (Style::Yellow, format!("unknown: {exhausted}")),
            None if self.violation().is_none() => (Style::Green, "ok".to_owned()),
            None => (Style::Red, "violation".to_owned()),
        };
        let mut text = format!("{}: {}", file.display(), term.paint(out, style, verdict));
        let transactions = counted(judged.lines.len() as u64, "transaction");
        let (committed, aborted) = (count(judged.committed as u64), count(judged.aborted as u64));
        let _ = writeln!(
            text,
            " ({}, {}, {transactions}, {committed} committed, {aborted} aborted)",
            model.name,
            level.name()
        );
        if judged.report.anomalies.is_empty() && undecided.is_empty() {
            return text;
        }
        let _ = writeln!(text, "  holds       {}", self.strongest());
        if !undecided.is_empty() {
            let _ = writeln!(text, "  undecided   {}", undecided.join(", "));
        }
        let (forbidden, allowed): (Vec<&Anomaly>, Vec<&Anomaly>) =
            self.shortest_first().into_iter().partition(|a| self.forbids(a));
        if let Some(anomaly) = self.violation() {
            let _ = writeln!(text, "  signature   {}", signature(anomaly));
        }
        text += &self.render_anomalies("forbidden", &forbidden);
        text += &self.render_anomalies("allowed", &allowed);
        text
    }

    /// Anomalies under a heading, each with the lines of its transactions.
    fn render_anomalies(&self, heading: &str, anomalies: &[&Anomaly]) -> String {
        let mut text = String::new();
        if !anomalies.is_empty() {
            let _ = writeln!(text, "  {heading}");
        }
        for anomaly in anomalies.iter().take(ANOMALIES_MAX) {
            let lines = anomaly.transactions.iter().map(|t| format!("T{t} {}", self.line(*t)));
            let lines = lines.collect::<Vec<_>>().join(", ");
            let _ = writeln!(text, "    {anomaly}\n      invoked in lines: {lines}");
        }
        if let Some(more) = anomalies.len().checked_sub(ANOMALIES_MAX).filter(|more| *more > 0) {
            let _ = writeln!(text, "    … and {} more; --json has all of them", count(more as u64));
        }
        text
    }

    /// The result as JSON. `operations` counts transactions, and `answered` counts the committed ones.
    pub(super) fn document(&self, file: &Path) -> Value {
        let Self { model, level, judged, exhausted, .. } = self;
        let first = self.violation();
        let anomaly = |anomaly: &Anomaly| {
            let lines = anomaly.transactions.iter().map(|t| self.line(*t));
            let mut document = json!(anomaly);
            document["lines"] = lines.collect();
            document["forbidden"] = json!(self.forbids(anomaly));
            document
        };
        let verdict = |first: Option<&Anomaly>| match (exhausted, first) {
            (Some(exhausted), _) => json!({ "Unknown": exhausted }),
            (None, Some(first)) => json!({ "Violation": anomaly(first) }),
            (None, None) => json!("Ok"),
        };
        json!({
            "file": file,
            "model": model.name,
            "consistency": level.name(),
            "verdict": verdict(first),
            "signature": first.map(signature),
            "line": first.map(|first| self.line(first.transactions[0])),
            "operations": judged.lines.len(),
            "answered": judged.committed,
            "aborted": judged.aborted,
            "holds": self.holding(),
            "undecided": self.undecided(),
            "anomalies": self.shortest_first().into_iter().map(anomaly).collect::<Vec<_>>(),
        })
    }

    /// The anomalies, ordered by number of transactions and then by severity.
    fn shortest_first(&self) -> Vec<&Anomaly> {
        let mut anomalies: Vec<&Anomaly> = self.judged.report.anomalies.iter().collect();
        anomalies
            .extend(self.violation().filter(|violation| !self.judged.report.anomalies.contains(violation)));
        anomalies.sort_by_key(|anomaly| anomaly.transactions.len());
        anomalies
    }

    fn forbids(&self, anomaly: &Anomaly) -> bool {
        self.level.forbids(anomaly.kind, anomaly.order) || self.violation() == Some(anomaly)
    }

    /// The levels with this verdict. Only the eight common ones and the requested one are shown.
    fn levels_with(&self, verdict: Option<bool>) -> Vec<IsolationLevel> {
        let is_shown = |level: &IsolationLevel| *level == self.level || Level::named(level.name()).is_some();
        let shown = IsolationLevel::ALL.iter().copied().filter(is_shown);
        shown.filter(|level| self.decision.satisfies(*level) == verdict).collect()
    }

    fn undecided(&self) -> Vec<&'static str> {
        self.levels_with(None).into_iter().map(IsolationLevel::name).collect()
    }

    /// The levels that hold, except those implied by a stronger one.
    fn holding(&self) -> Vec<&'static str> {
        let holding = self.levels_with(Some(true));
        let is_included =
            |level: &IsolationLevel| holding.iter().any(|other| other != level && other.includes(*level));
        holding.iter().filter(|level| !is_included(level)).map(|level| level.name()).collect()
    }

    pub(super) fn strongest(&self) -> String {
        let names = self.holding();
        if names.is_empty() { "no level".to_owned() } else { names.join(", ") }
    }

    /// The line of the file that holds a transaction's invocation.
    fn line(&self, transaction: u32) -> usize {
        self.judged.lines[transaction as usize]
    }
}

/// The signature, in the same form as for simulated transactions.
fn signature(anomaly: &Anomaly) -> String {
    format!("isolation/{}", anomaly.kind)
}
