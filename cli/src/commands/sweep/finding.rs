//! A finding as lines of text, which all outputs share.

use testbed::sweep::{KnownRuns, SweepFinding};
use testbed::view::wording::plain;

use crate::args::ScenarioChanges;
use crate::commands::{replay_line, reproduce};
use crate::text::{counted, one_line};

/// The command that runs the finding's lowest seed.
pub(super) fn command(finding: &SweepFinding<'_>) -> String {
    let source = finding.scenario.source();
    let changes = ScenarioChanges { set: source.set.clone(), bug: finding.work.bug, row: None };
    reproduce(source, &changes, finding.group.first)
}

/// The finding's message and evidence, and the commands that repeat it.
pub(super) fn lines(finding: &SweepFinding<'_>) -> Vec<String> {
    lines_with(finding, &finding.details.evidence)
}

/// The same lines without the evidence.
pub(super) fn brief_lines(finding: &SweepFinding<'_>) -> Vec<String> {
    lines_with(finding, &[])
}

/// How many seeds have a known finding, and the first of them.
pub(super) fn known_seeds(known: &KnownRuns<'_>) -> String {
    let first = known.first.map_or(String::new(), |seed| format!(", first seed {seed}"));
    counted(known.runs, "seed") + &first
}

fn lines_with(finding: &SweepFinding<'_>, evidence: &[String]) -> Vec<String> {
    let replays = &finding.details.replays;
    let replay = replays
        .first()
        .map(|path| format!("replay:    {}", replay_line(path, finding.scenario.commands().is_some())));
    let lost = || replays.lost.as_ref().map(|lost| format!("not saved: {}", lost.error));
    let evidence = evidence.iter().map(|line| format!("\n  {}", one_line(line)));
    let text = plain(&(one_line(&finding.group.message) + &String::from_iter(evidence)));
    let mut lines = Vec::from_iter(text.split('\n').map(str::to_owned));
    lines.extend(replay.or_else(lost));
    lines.push(format!("reproduce: {}", command(finding)));
    lines
}
