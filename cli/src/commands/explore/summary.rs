//! The result of an exploration, as text and as JSON.

use std::fmt::Write;

use serde_json::json;
use testbed::explore::{Exploration, Outcome};

use super::{ExplorationResult, StopReason};
use crate::args::ExploreArgs;
use crate::commands::replay_line;
use crate::commands::steps::numbered;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{bytes, count, short, span, table};
use crate::wrap::wrapped;

/// Prints the summary.
pub(super) fn show(
    args: &ExploreArgs,
    exploration: &Exploration,
    explored: &ExplorationResult,
    term: &Terminal,
) {
    if args.json {
        term.json(&document(exploration, explored));
    }
    let out = Terminal::people(args.json);
    let ExplorationResult { outcome, took, memory, .. } = explored;
    let mut text = format!("{}\n", term.paint(out, Style::Bold, &exploration.protocol));
    let unique = outcome.progress.unique;
    let mut table_lines = vec![
        vec!["states".to_owned(), count(unique)],
        vec!["steps".to_owned(), count(outcome.progress.states)],
        vec!["depth".to_owned(), count(outcome.progress.depth)],
        vec!["time".to_owned(), span(*took)],
        vec!["states/s".to_owned(), short(unique as f64 / took.as_secs_f64().max(1e-3))],
    ];
    if let Some(memory) = memory {
        table_lines.push(vec!["memory".to_owned(), bytes(*memory)]);
        table_lines.push(vec!["memory/state".to_owned(), bytes(memory / unique.max(1))]);
    }
    text += &table(2, &table_lines);
    let _ = writeln!(text, "{}", wrapped("  reached: ", &listed(&outcome.reached)));
    let _ = writeln!(text, "{}", wrapped("  not reached: ", &listed(&outcome.missed)));
    for law in &outcome.laws {
        let (style, verdict) = invariant_status(outcome, law);
        let verdict = term.paint(out, style, verdict);
        let _ = writeln!(text, "  {law:<22} {verdict}");
    }
    text += &ending(exploration, explored, out, term);
    term.write(out, &text);
}

/// The status of an invariant, with its style.
pub(super) fn invariant_status(outcome: &Outcome, law: &str) -> (Style, &'static str) {
    match &outcome.found {
        Some(found) if found.law == law => (Style::Red, "violated"),
        Some(_) => (Style::Dim, "not broken before that"),
        None if outcome.complete => (Style::Green, "holds"),
        None => (Style::Yellow, "not broken so far"),
    }
}

fn listed(names: &[&str]) -> String {
    if names.is_empty() { "nothing".to_owned() } else { names.join(", ") }
}

fn ending(
    exploration: &Exploration,
    explored: &ExplorationResult,
    out: OutputStream,
    term: &Terminal,
) -> String {
    let ExplorationResult { outcome, end, depth, saved, .. } = explored;
    if let Some(found) = &outcome.found {
        let law = term.paint(out, Style::Red, &found.law);
        let mut text = wrapped("", &format!("{law}: {}", found.message)) + "\n";
        let explorer =
            testbed::registry::explore(exploration).expect("the search has used the same exploration");
        let actions = Vec::from_iter(found.steps.iter().map(|step| step.action.clone()));
        text += &numbered(&*explorer, &actions);
        if let Some(saved) = saved {
            let again = replay_line(saved, false);
            text += &format!("{} {again}\n", term.paint(out, Style::Bold, "reproduce: "));
        }
        return text;
    }
    if outcome.complete {
        let deep = exploration.bounds.depth.map_or(String::new(), |depth| format!(", {depth} actions deep"));
        return format!("{} within the bounds{deep}\n", term.paint(out, Style::Green, "complete"));
    }
    let why = match end {
        StopReason::Done => "the search ended before it was complete",
        StopReason::Time => "time limit reached",
        StopReason::Memory => "memory limit reached",
        StopReason::Interrupted => "interrupted",
    };
    let deep = depth.map_or(String::new(), |depth| format!("; complete up to {depth} actions deep"));
    format!("{}: {why}{deep}\n", term.paint(out, Style::Yellow, "incomplete"))
}

fn document(exploration: &Exploration, explored: &ExplorationResult) -> serde_json::Value {
    let ExplorationResult { outcome, end, depth, took, memory, saved } = explored;
    let end = match end {
        _ if outcome.found.is_some() => "violation",
        StopReason::Done => "done",
        StopReason::Time => "time",
        StopReason::Memory => "memory",
        StopReason::Interrupted => "interrupted",
    };
    json!({
        "exploration": exploration,
        "outcome": outcome,
        "end": end,
        "complete_to_depth": depth,
        "seconds": took.as_secs_f64(),
        "peak_memory_bytes": memory,
        "saved": saved,
    })
}
