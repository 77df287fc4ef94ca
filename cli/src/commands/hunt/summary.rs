//! The result of a hunt, as text and as JSON.

use std::time::Duration;

use serde_json::{Value, json};
use testbed::Digest;
use testbed::hunt::Hunt;
use testbed::report::{Explanation, Finding, RunWarning, Violation};
use testbed::sweep::{self, End};

use super::points::PointTally;
use super::{BadTrial, HuntArgs, HuntFinding, HuntResults, TestOptions};
use crate::basis;
use crate::commands::sweep::ONLY_KNOWN_FINDINGS;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::properties;
use crate::show::bug_not_reached;
use crate::term::{Style, Terminal};
use crate::text::{count, counted, one_line, span};
use crate::triage::text::FindingsText;
use crate::triage::{self, Lead, Triage};
use crate::wrap::wrapped;

/// How many lines of evidence a finding shows.
const EVIDENCE_MAX: usize = 20;

pub(super) fn show(
    args: &HuntArgs,
    hunts: &[Hunt<'_>],
    (results, triage): (&HuntResults, &Triage<'_>),
    (end, took): (End, Duration),
    test: Option<&TestOptions>,
    term: &Terminal,
) -> Exit {
    let states: u64 = hunts.iter().map(|hunt| hunt.states() as u64).sum();
    let digest = Digest(hunts.iter().fold(0, |sum, hunt| hunt.digest().0.wrapping_add(sum)));
    let unmet = args.changes.bug.filter(|_| !results.met_bug);
    if args.json {
        let mut document = json!({
            "seed": args.seed, "bug": args.changes.bug, "runs": results.runs, "states": states, "digest": digest,
            "end": end, "seconds": took.as_secs_f64(), "findings": Vec::from_iter(results.found.iter().map(document)),
            "unusual": Vec::from_iter(results.shifts.iter().map(|(_, shift)| shift)),
            "inconclusive": results.inconclusive.as_ref().map_or(0, |(runs, _)| *runs),
            "bad_input": results.bad_input,
            "known_findings": Vec::from_iter(hunts.iter().flat_map(known_documents)),
            "properties": Vec::from_iter(hunts.iter().filter_map(properties_document)),
            "basis": Vec::from_iter(hunts.iter().filter_map(basis_document)),
            "points": Vec::from_iter(hunts.iter().filter_map(points_document)),
            "deterministic": results.difference.is_none(), "failure_without_faults": results.calm_failure,
        });
        triage::json::add(triage, &mut document);
        term.json(&document);
    }
    let out = Terminal::people(args.json);
    let findings = triage.findings.len() + results.shifts.len();
    let style = if findings == 0 { Style::Green } else { Style::Red };
    let mut lines = vec![
        format!(
            "{}: {} in {}",
            term.paint(out, Style::Bold, one_line(&title(hunts))),
            counted(results.runs, "run"),
            span(took)
        ),
        format!(
            "  {}, {} reached",
            term.paint(out, style, counted(findings as u64, "finding")),
            counted(states, "state")
        ),
        format!("  digest {digest}"),
    ];
    let open = results
        .inconclusive
        .iter()
        .map(|(runs, why)| format!("{} inconclusive; the first: {why}", count(*runs)));
    lines.extend(open.chain(unmet.map(bug_not_reached)).map(|note| wrapped("  ", &one_line(&note))));
    lines.extend(results.difference.iter().map(ToString::to_string));
    let of = |scenario: &str| if hunts.len() > 1 { format!(" of {scenario}") } else { String::new() };
    for hunt in hunts {
        let of = of(&hunt.scenario().name());
        let services = hunt.scenario().commands().into_iter().flat_map(|commands| &commands.services);
        let dependencies = Vec::from_iter(services.filter(|it| it.is_dependency).map(|it| it.name.as_str()));
        if !dependencies.is_empty() {
            lines.push(wrapped(
                "  trusted     ",
                &format!("the dependencies{of}: {}", dependencies.join(", ")),
            ));
        }
        lines.extend(properties::sum_table(hunt.properties(), false).lines().map(str::to_owned));
        if let Some((name, status)) = hunt.properties().missed().next().filter(|_| findings == 0) {
            lines.push(wrapped("  inconclusive: ", &one_line(&(properties::miss(name, status) + &of))));
        }
        if findings == 0 {
            lines.extend(basis::text(hunt.basis(), 2).lines().map(str::to_owned));
            if let Some(points) = PointTally::of(hunt) {
                lines.push(wrapped("  points      ", &(points.text() + &of)));
                lines.extend(points.names(args.verbose).iter().map(|name| wrapped("    left: ", name)));
            }
        }
        lines.extend(
            gaps(hunt, findings == 0).iter().map(|(label, text)| wrapped(&format!("  {label}{of}: "), text)),
        );
        for (finding, runs) in hunt.known_findings().filter(|(_, runs)| *runs > 0) {
            let what = one_line(&format!("{}{of}: {}", finding.name, counted(runs, "run")));
            lines.push(format!("  {} {what}", term.paint(out, Style::Yellow, "known")));
            lines.push(wrapped("    ", &one_line(&finding.reason)));
            let message = results.known_messages.get(&(hunt.scenario().name(), finding.name.clone()));
            lines.extend(message.map(|message| wrapped("    the first: ", message)));
        }
        if findings == 0 && hunt.has_only_known_findings() {
            lines.push(wrapped("    ", &format!("inconclusive: {ONLY_KNOWN_FINDINGS}")));
        }
    }
    for (scenario, shift) in &results.shifts {
        let what = one_line(&format!("unusual measure{}", of(scenario)));
        lines.push(format!("  {} {what}", term.paint(out, Style::Red, "finding")));
        lines.push(wrapped("    ", &shift.to_string()));
    }
    let frequency = &|lead: &Lead<'_>| {
        let is_its = |it: &&HuntFinding| {
            it.violation.signature == lead.signature && it.scenario == lead.scenario.name()
        };
        format!(" in run {}", count(results.found.iter().find(is_its).map_or(0, |finding| finding.run)))
    };
    let text = FindingsText { triage, verbose: args.verbose, frequency, out, term }.text();
    lines.extend(text.lines().map(str::to_owned));
    for lost in results.found.iter().filter_map(|finding| finding.kept.lost.as_ref()) {
        lines.push(format!("save the next line as a file for `seedbed replay`:\n{}", json!(lost.replay)));
    }
    if let Some(why) = &results.calm_failure {
        lines.push(wrapped(
            "",
            &format!("nothing was searched, because the run without faults does not pass: {why}"),
        ));
    } else if let Some(test) = test {
        if end == End::Done && !results.has_searched {
            let warning = "no run was left to search for new failures; raise --runs";
            lines.push(wrapped("  warning: ", warning));
        }
        lines
            .push(term.folder(out).command("repeat: ", &test.repetition(results.runs)).trim_end().to_owned());
    } else if matches!(end, End::Time | End::Interrupted) {
        let why = if end == End::Time { "the time is up" } else { "interrupted" };
        let how = if args.share { "the same command goes on" } else { "another --seed searches elsewhere" };
        lines.push(format!("{why}; {how}"));
    }
    term.write(out, &(lines.join("\n") + "\n"));
    if let Some(BadTrial { scenario, run, why }) = &results.bad_input {
        Problem::bad_input(format_args!("run {} of {scenario}", count(*run)), why).show(term);
        return Exit::BadInput;
    }
    match end {
        End::Interrupted => Exit::Interrupted,
        _ if results.difference.is_some() => Exit::Diverged,
        _ if findings > 0 || test.is_some() && triage.has_continuing_absentee() => Exit::Violation,
        _ if results.inconclusive.is_some() || unmet.is_some() || results.runs == 0 => Exit::Inconclusive,
        _ if hunts.iter().any(|hunt| hunt.basis().doubt().is_some()) => Exit::Inconclusive,
        _ if hunts.iter().any(Hunt::has_only_known_findings) => Exit::Inconclusive,
        _ if hunts.iter().any(|hunt| hunt.properties().missed().next().is_some()) => Exit::Inconclusive,
        _ => Exit::Holds,
    }
}

/// The labels and the texts of the gaps in a hunt's passing runs. Only one without findings can be inconclusive.
pub(super) fn gaps(hunt: &Hunt<'_>, may_doubt: bool) -> Vec<(&'static str, String)> {
    let basis = hunt.basis();
    let doubt = basis.doubt().filter(|_| may_doubt);
    let mut gaps = basis.gaps();
    gaps.retain(|(gap, _)| doubt.as_ref().is_none_or(|doubt| doubt.warning() != *gap));
    // A search may end at its first run with faults, so that only the run without any has passed.
    gaps.retain(|(gap, _)| may_doubt || *gap != RunWarning::RunWithoutFaults);
    let warnings = gaps.iter().map(|(gap, runs)| ("warning", one_line(&basis::gap(gap, *runs, basis))));
    let thin = if may_doubt { PointTally::of(hunt).and_then(|points| points.warning()) } else { None };
    let warnings = warnings.chain(thin.map(|warning| ("warning", warning)));
    doubt.iter().map(|doubt| ("inconclusive", doubt.to_string())).chain(warnings).collect()
}

fn points_document(hunt: &Hunt<'_>) -> Option<Value> {
    Some(PointTally::of(hunt)?.document(&hunt.scenario().name()))
}

fn basis_document(hunt: &Hunt<'_>) -> Option<Value> {
    let basis = Some(hunt.basis()).filter(|basis| basis.runs() > 0)?;
    let warnings = Vec::from_iter(basis.gaps().into_iter().map(|(gap, _)| gap));
    Some(json!({ "scenario": hunt.scenario().name(), "basis": basis, "warnings": warnings }))
}

/// The message of a violation, and the first lines of its evidence.
pub(super) fn explanation(violation: &Violation) -> Explanation {
    // A sweep shows all output of a stopped command, and so does a hunt.
    let lines_max = sweep::summary(violation).evidence.len().max(EVIDENCE_MAX);
    let mut explanation = violation.account().summary(lines_max);
    let more = violation.account().for_people().evidence.len() - explanation.evidence.len();
    if more > 0 {
        explanation
            .evidence
            .push(format!("… and {} more; --json has all of them", counted(more as u64, "line")));
    }
    explanation
}

pub(super) fn title(hunts: &[Hunt<'_>]) -> String {
    if let [hunt] = hunts { hunt.scenario().name() } else { counted(hunts.len() as u64, "scenario") }
}

fn properties_document(hunt: &Hunt<'_>) -> Option<Value> {
    let all = Some(hunt.properties()).filter(|all| !all.is_empty())?;
    Some(json!({ "scenario": hunt.scenario().name(), "properties": properties::document(all) }))
}

fn known_documents(hunt: &Hunt<'_>) -> Vec<Value> {
    let scenario = hunt.scenario().name();
    hunt.known_findings()
        .map(|(it, runs)| json!({ "scenario": scenario, "name": it.name, "reason": it.reason, "runs": runs }))
        .collect()
}

fn document(HuntFinding { scenario, violation, run, spec, kept, .. }: &HuntFinding) -> Value {
    json!({
        "scenario": scenario, "finding": Finding::from(violation.clone()), "run": run, "seed": spec.seed,
        "branches": spec.branches().count(), "full_signature": violation.signature,
        "replay": kept.first().map(|path| path.to_string_lossy()), "not_saved": kept.lost,
    })
}
