//! One file for each command, and the functions that several commands share.

pub(crate) mod budget;
pub(crate) mod check;
pub(crate) mod compare;
pub(crate) mod completions;
pub(crate) mod convert;
pub(crate) mod doctor;
pub(crate) mod explain;
pub(crate) mod explore;
pub(crate) mod grade;
pub(crate) mod hunt;
#[cfg(feature = "images")]
pub(crate) mod images;
pub(crate) mod list;
pub(crate) mod maelstrom;
pub(crate) mod man;
pub(crate) mod nearby;
pub(crate) mod new;
pub(crate) mod pack;
pub(crate) mod play;
pub(crate) mod real;
mod refresh;
pub(crate) mod replay;
mod retrace;
pub(crate) mod run;
pub(crate) mod schema;
pub(crate) mod shards;
pub(crate) mod shelf;
mod shell;
pub(crate) mod shrink;
#[cfg(feature = "sql")]
pub(crate) mod sql;
mod steps;
mod stop_early;
pub(crate) mod storage;
pub(crate) mod sweep;
pub(crate) mod test;

use std::path::Path;

use testbed::RunSpec;
use testbed::replay::SavedRun;
use testbed::scenario::{Scenario, Source};
use testbed::{Bug, Seed};

use crate::changes::ScenarioChanges;
use crate::problem::Problem;
use crate::text::{command_line, myself};
use crate::version::VERSION;

/// The command that runs one seed again.
pub(crate) fn reproduce(scenario: &Source, changes: &ScenarioChanges, seed: Seed) -> String {
    command_of_seed("run", scenario, changes, seed)
}

/// The command line of `command` for one seed of a scenario.
pub(crate) fn command_of_seed(
    command: &str,
    scenario: &Source,
    changes: &ScenarioChanges,
    seed: Seed,
) -> String {
    let mut words = vec![myself(), command.to_owned(), scenario.file.clone()];
    words.extend(scenario.row.iter().flat_map(|row| ["--row".to_owned(), row.clone()]));
    words.extend(["--seed".to_owned(), seed.to_string()]);
    words.extend(changed(changes));
    command_line(&words)
}

/// The command that runs a replay.
pub(crate) fn replay_line(file: &Path, has_commands: bool) -> String {
    command_of_replay("replay", file, has_commands)
}

/// The command line of `command` for a replay.
pub(crate) fn command_of_replay(command: &str, file: &Path, has_commands: bool) -> String {
    let mut words = vec![myself(), command.to_owned(), file.display().to_string()];
    words.extend(has_commands.then(|| "--allow-commands".to_owned()));
    command_line(&words)
}

/// Runs a spec again to record its replay.
pub(crate) fn record(scenario: Source, spec: RunSpec) -> SavedRun {
    let mut replay = SavedRun::record(scenario, spec);
    VERSION.clone_into(&mut replay.seedbed);
    replay
}

/// Rejects a planted bug that no run can reach. Such runs would pass and prove nothing.
pub(crate) fn reject_unreachable_bug<'a>(
    bug: Option<Bug>,
    mut scenarios: impl Iterator<Item = &'a Scenario>,
) -> Result<(), Problem> {
    let Some(bug) = bug else { return Ok(()) };
    let mut spared = None;
    if scenarios.all(|scenario| {
        spared = scenario.spared(bug).map(|why| (scenario.name(), why));
        spared.is_some()
    }) && let Some((scenario, why)) = spared
    {
        return Err(Problem::UnreachableBug { what: format!("{scenario} cannot reach it"), why });
    }
    Ok(())
}

/// The arguments that change a scenario, as they were given.
pub(crate) fn changed(changes: &ScenarioChanges) -> Vec<String> {
    let set = changes.set.iter().flat_map(|set| ["--set".to_owned(), set.clone()]);
    let bug = changes.bug.iter().flat_map(|bug| ["--bug".to_owned(), bug.to_string()]);
    let images = changes.images.iter().flat_map(|path| ["--images".to_owned(), path.display().to_string()]);
    set.chain(images).chain(bug).collect()
}
