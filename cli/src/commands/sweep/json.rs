//! A sweep as JSON: one document, or a stream of events that ends with that document.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde_json::{Value, json};
use testbed::sweep::{Caveat, KnownRuns, ScenarioTotals, Sweep, Tally};

use super::args::JsonFormat;
use super::{SweepReport, coverage};
use crate::exit::Exit;
use crate::properties;
use crate::term::Terminal;
use crate::triage::{self, Triage};

/// Prints an event, if events are wanted.
pub(super) fn event(form: Option<JsonFormat>, term: &Terminal, name: &str, mut fields: Value) {
    if form == Some(JsonFormat::Lines) {
        fields["event"] = name.into();
        term.json_line(&fields);
    }
}

pub(super) fn end(report: &SweepReport<'_>, triage: &Triage<'_>, form: Option<JsonFormat>, term: &Terminal) {
    let Some(wanted) = form else { return };
    let mut document = document(report);
    triage::json::add(triage, &mut document);
    match wanted {
        JsonFormat::Document => term.json(&document),
        JsonFormat::Lines => event(form, term, "end", document),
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
    // These released maps have the short signatures as their keys. The lowest seed comes last, so that it wins.
    let mut findings = Vec::from_iter(totals.findings());
    findings.sort_by_key(|finding| Reverse(finding.group.first));
    let details = findings.iter().map(|finding| (&finding.details.short_signature, finding.details));
    let evidence = details.clone().map(|(signature, details)| (signature, &details.evidence));
    let lost =
        details.clone().filter_map(|(signature, details)| Some((signature, details.replays.lost.as_ref()?)));
    let mut saved: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for (signature, details) in details {
        saved.entry(signature).or_default().extend(&details.replays.saved);
    }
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
        "tally": with_short_signatures(totals),
        "known_findings": Vec::from_iter(known),
        "bad_input": totals.bad_input,
        "not_finished": Vec::from_iter(unfinished),
        "not_reached": totals.tally.missed(&totals.scenario.sometimes()),
        "unusual": Vec::from_iter(totals.shifts()),
        "warnings": Vec::from_iter(warnings),
        "basis": totals.basis,
        "properties": properties::document(&totals.properties),
        "evidence": BTreeMap::from_iter(evidence),
        "replays": saved,
        "not_saved": BTreeMap::from_iter(lost),
    })
}

fn with_short_signatures(totals: &ScenarioTotals<'_>) -> Tally {
    let mut tally = totals.verdicts();
    for (signature, group) in std::mem::take(&mut tally.findings) {
        let findings = BTreeMap::from([(totals.details[&signature].short_signature.clone(), group)]);
        tally.merge(Tally { findings, ..Tally::default() });
    }
    tally
}
