//! A sweep's findings, in the forms that its outputs share.

use testbed::sweep::{FindingDetails, KnownRuns, ScenarioTotals, Sweep, SweepFinding};

use crate::changes::ScenarioChanges;
use crate::commands::{replay_line, reproduce};
use crate::text::{counted, one_line};
use crate::triage::Lead;

/// A report tries this many more seeds of a finding without faults.
const FURTHER_SEEDS: usize = 3;

/// The command that runs the finding's lowest seed.
pub(super) fn command(finding: &SweepFinding<'_>) -> String {
    let source = finding.scenario.source();
    let changes =
        ScenarioChanges { set: source.set.clone(), bug: finding.work.bug, ..ScenarioChanges::default() };
    reproduce(source, &changes, finding.group.first)
}

/// The findings that count towards `--max-failures`.
pub(super) fn count(sweep: &Sweep<'_>) -> usize {
    let findings = sweep.findings();
    testbed::variants::count(
        findings.map(|it| (std::ptr::from_ref(it.scenario), it.details.violation.as_ref())),
    )
}

/// The findings of a sweep, before their experiments.
pub(super) fn leads<'a>(sweep: &'a Sweep<'a>) -> Vec<Lead<'a>> {
    let lead = |totals: &'a ScenarioTotals<'a>, finding: SweepFinding<'a>| {
        let details = finding.details;
        Lead {
            scenario: totals.scenario,
            signature: finding.signature.to_owned(),
            short_signature: details.short_signature.clone(),
            violation: details.violation.clone(),
            summary: details.summary.clone(),
            spec: finding.spec(),
            simpler_spec: None,
            further_specs: finding.further_specs().take(FURTHER_SEEDS).collect(),
            failures: finding.group.seeds,
            runs: totals.tally.runs,
            seeds: details.seeds.iter().copied().collect(),
            likelier: totals.likelier_kinds(details),
            replay: details.replays.first().cloned(),
            save_error: details.replays.lost.as_ref().map(|lost| lost.error.clone()),
            command: Some(command(&finding)),
        }
    };
    sweep.scenarios.iter().flat_map(|totals| totals.findings().map(move |it| lead(totals, it))).collect()
}

/// The finding's message and evidence, and the commands that repeat it.
pub(super) fn lines(finding: &SweepFinding<'_>) -> Vec<String> {
    let FindingDetails { summary, replays, .. } = finding.details;
    let mut lines = vec![one_line(&summary.message)];
    lines.extend(summary.evidence.iter().map(|line| format!("  {}", one_line(line))));
    match (replays.first(), &replays.lost) {
        (Some(path), _) => {
            lines.push(format!("replay:    {}", replay_line(path, finding.scenario.commands().is_some())))
        }
        (None, Some(lost)) => lines.push(format!("not saved: {}", lost.error)),
        (None, None) => {}
    }
    lines.push(format!("reproduce: {}", command(finding)));
    lines
}

/// How many seeds have a known finding, and the first of them.
pub(super) fn known_seeds(known: &KnownRuns<'_>) -> String {
    let first = known.first.map_or(String::new(), |seed| format!(", first seed {seed}"));
    counted(known.runs, "seed") + &first
}
