//! A sweep as JSON: one document, or a stream of events that ends with that document.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use testbed::sweep::{Caveat, KnownRuns, ScenarioTotals, Sweep};

use super::args::JsonFormat;
use super::{SweepReport, coverage};
use crate::exit::Exit;
use crate::properties;
use crate::term::Terminal;

/// Prints an event, if events are wanted.
pub(super) fn event(form: Option<JsonFormat>, term: &Terminal, name: &str, mut fields: Value) {
    if form == Some(JsonFormat::Lines) {
        fields["event"] = name.into();
        term.json_line(&fields);
    }
}

pub(super) fn end(report: &SweepReport<'_>, form: Option<JsonFormat>, term: &Terminal) {
    match form {
        Some(JsonFormat::Document) => term.json(&document(report)),
        Some(JsonFormat::Lines) => event(form, term, "end", document(report)),
        None => {}
    }
}

fn document(SweepReport { sweep, took, go_on }: &SweepReport<'_>) -> Value {
    let unstable = sweep.scenarios.iter().flat_map(|totals| {
        totals.unstable.iter().map(|seed| json!({ "file": totals.scenario.source().file, "seed": seed }))
    });
    let mut document = json!({
        "scenarios": Vec::from_iter(sweep.scenarios.iter().map(|totals| scenario(sweep, totals))),
        "digest": sweep.total().digest,
        "bug": sweep.work.bug,
        "set": sweep.work.scenarios.first().map(|scenario| &scenario.source().set),
        "end": sweep.end,
        "exit_code": Exit::from(sweep.conclusion()) as u8,
        "known": sweep.known,
        "seeds_done": sweep.seeds_done().map(|seeds| seeds.to_string()),
        "seeds_left": sweep.seeds_left().map(|seeds| seeds.to_string()),
        "go_on": go_on,
        "seconds": took.as_secs_f64(),
        "not_deterministic": Vec::from_iter(unstable),
        "conflicting_shards": sweep.conflicts,
    });
    if let Some(functions) = &sweep.work.functions {
        document["coverage"] = coverage::document(functions);
    }
    document
}

fn scenario(sweep: &Sweep<'_>, totals: &ScenarioTotals<'_>) -> Value {
    let unfinished = totals
        .unfinished
        .iter()
        .map(|(index, why)| json!({ "seed": sweep.work.seeds.get(*index), "why": why }));
    let saved = totals.details.iter().map(|(signature, details)| (signature, &details.replays.saved));
    let evidence = totals.details.iter().map(|(signature, details)| (signature, &details.evidence));
    let lost = totals
        .details
        .iter()
        .filter_map(|(signature, details)| Some((signature, details.replays.lost.as_ref()?)));
    let known = totals.known_findings.iter().map(|KnownRuns { finding, runs, first, .. }| {
        json!({ "name": finding.name, "reason": finding.reason, "runs": runs, "first": first })
    });
    let warnings = sweep.caveats_of(totals).into_iter().filter_map(|caveat| match caveat {
        Caveat::Warning(warning) | Caveat::Gap { warning, .. } => Some(warning),
        Caveat::Doubt(doubt) => Some(doubt.warning()),
        _ => None,
    });
    json!({
        "file": totals.scenario.source().file,
        "scenario": totals.scenario.name(),
        "tally": totals.verdicts(),
        "known_findings": Vec::from_iter(known),
        "bad_input": totals.bad_input,
        "not_finished": Vec::from_iter(unfinished),
        "not_reached": totals.tally.missed(&totals.scenario.sometimes()),
        "unusual": Vec::from_iter(totals.shifts()),
        "warnings": Vec::from_iter(warnings),
        "basis": totals.basis,
        "properties": properties::document(&totals.properties),
        "evidence": BTreeMap::from_iter(evidence),
        "replays": BTreeMap::from_iter(saved),
        "not_saved": BTreeMap::from_iter(lost),
    })
}
