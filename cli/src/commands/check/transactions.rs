//! Results for histories of transactions.

use std::fmt::Write;
use std::path::Path;

use serde_json::{Value, json};
use testbed::checker::formats::{DecidedTransactions, FormatError, JudgedTransactions, Recording};
use testbed::checker::isolation::{Anomaly, Level};
use testbed::checker::models::TransactionModel;
use testbed::checker::{Budget, Exhausted};

use crate::term::{OutputStream, Style, Terminal};
use crate::text::{count, counted};

/// The maximum number of anomalies printed under one heading. `--json` has all of them.
const ANOMALIES_MAX: usize = 10;

/// A history checked against an isolation level.
pub(super) struct IsolationResult {
    pub(super) model: &'static TransactionModel,
    pub(super) level: Level,
    pub(super) judged: JudgedTransactions,
    undecided: Vec<Level>,
    /// The progress of the search, if the level is undecided.
    pub(super) exhausted: Option<Exhausted>,
}

/// The verdict on a history.
pub(super) enum IsolationVerdict {
    Ok,
    Violation,
    Unknown,
}

impl IsolationResult {
    pub(super) fn of(
        recording: &Recording,
        model: &'static TransactionModel,
        level: Level,
        budget: Budget,
    ) -> Result<Self, FormatError> {
        let DecidedTransactions { judged, undecided, exhausted, .. } = model.decide(recording, budget)?;
        let exhausted = exhausted.filter(|_| undecided.contains(&level));
        Ok(Self { model, level, judged, undecided, exhausted })
    }

    pub(super) fn verdict(&self) -> IsolationVerdict {
        match &self.exhausted {
            Some(_) => IsolationVerdict::Unknown,
            None if self.judged.report.holds(self.level) => IsolationVerdict::Ok,
            None => IsolationVerdict::Violation,
        }
    }

    /// The result as text.
    pub(super) fn render(&self, file: &Path, out: OutputStream, term: &Terminal) -> String {
        let Self { model, level, judged, undecided, exhausted } = self;
        let (style, verdict) = match exhausted {
            Some(exhausted) => (Style::Yellow, format!("unknown: {exhausted}")),
            None if judged.report.holds(*level) => (Style::Green, "ok".to_owned()),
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
            let names: Vec<&str> = undecided.iter().copied().map(Level::name).collect();
            let _ = writeln!(text, "  undecided   {}", names.join(", "));
        }
        let (forbidden, allowed): (Vec<&Anomaly>, Vec<&Anomaly>) =
            self.shortest_first().into_iter().partition(|a| level.forbids(a.kind, a.order));
        if let Some(anomaly) = judged.report.first_against(*level) {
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
        let Self { model, level, judged, undecided, exhausted } = self;
        let first = judged.report.first_against(*level);
        let anomaly = |anomaly: &Anomaly| {
            let lines = anomaly.transactions.iter().map(|t| self.line(*t));
            let mut document = json!(anomaly);
            document["lines"] = lines.collect();
            document["forbidden"] = json!(level.forbids(anomaly.kind, anomaly.order));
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
            "holds": self.holding().into_iter().map(Level::name).collect::<Vec<_>>(),
            "undecided": undecided.iter().copied().map(Level::name).collect::<Vec<_>>(),
            "anomalies": self.shortest_first().into_iter().map(anomaly).collect::<Vec<_>>(),
        })
    }

    /// The anomalies, ordered by number of transactions and then by severity.
    fn shortest_first(&self) -> Vec<&Anomaly> {
        let mut anomalies: Vec<&Anomaly> = self.judged.report.anomalies.iter().collect();
        anomalies.sort_by_key(|anomaly| anomaly.transactions.len());
        anomalies
    }

    /// The levels that hold, except those implied by a stronger one.
    fn holding(&self) -> Vec<Level> {
        let holds = |level: &Level| self.judged.report.holds(*level) && !self.undecided.contains(level);
        let holding: Vec<Level> = Level::ALL.into_iter().filter(holds).collect();
        let is_included =
            |level: &Level| holding.iter().any(|other| other != level && other.includes(*level));
        holding.iter().copied().filter(|level| !is_included(level)).collect()
    }

    pub(super) fn strongest(&self) -> String {
        let names: Vec<&str> = self.holding().into_iter().map(Level::name).collect();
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
