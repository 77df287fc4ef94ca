//! A finding as lines of text, which all outputs share.

use testbed::sweep::{KnownRuns, SweepFinding};

use crate::changes::ScenarioChanges;
use crate::commands::{replay_line, reproduce};
use crate::text::{counted, one_line};

/// The command that runs the finding's lowest seed.
pub(super) fn command(finding: &SweepFinding<'_>) -> String {
    let source = finding.scenario.source();
    let changes =
        ScenarioChanges { set: source.set.clone(), bug: finding.work.bug, ..ScenarioChanges::default() };
    reproduce(source, &changes, finding.group.first)
}

/// The finding's message and evidence, and the commands that repeat it.
pub(super) fn lines(finding: &SweepFinding<'_>) -> Vec<String> {
    let mut lines = description(finding, &finding.details.summary.evidence);
    lines.extend(commands(finding).into_iter().map(|(label, command)| format!("{label}{command}")));
    lines
}

/// How many seeds have a known finding, and the first of them.
pub(super) fn known_seeds(known: &KnownRuns<'_>) -> String {
    let first = known.first.map_or(String::new(), |seed| format!(", first seed {seed}"));
    counted(known.runs, "seed") + &first
}

/// The finding's message with some of its evidence, and why it has no replay.
pub(super) fn description(finding: &SweepFinding<'_>, evidence: &[String]) -> Vec<String> {
    let mut lines = vec![one_line(&finding.details.summary.message)];
    lines.extend(evidence.iter().map(|line| format!("  {}", one_line(line))));
    let replays = &finding.details.replays;
    let lost = replays.lost.as_ref().filter(|_| replays.first().is_none());
    lines.extend(lost.map(|lost| format!("not saved: {}", lost.error)));
    lines
}

/// The commands that repeat the finding, each after its label.
pub(super) fn commands(finding: &SweepFinding<'_>) -> Vec<(&'static str, String)> {
    let has_commands = finding.scenario.commands().is_some();
    let replay = finding.details.replays.first().map(|path| ("replay:    ", replay_line(path, has_commands)));
    replay.into_iter().chain([("reproduce: ", command(finding))]).collect()
}
