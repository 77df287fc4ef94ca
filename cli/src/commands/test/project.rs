//! Finds the scenarios and the saved failures of a project.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use testbed::checker::formats::text;
use testbed::replay::{ReplayFile, SavedRun};
use testbed::scenario::{PART_ENDING, Scenario};

use crate::problem::Problem;
use crate::term::Terminal;
use crate::text::myself;
use crate::triage;

/// In the order in which Compose prefers them (the Compose Specification, "The Compose file").
const COMPOSE_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];
/// Other tools have TOML files with a `name` too, but without any of these keys.
const SCENARIO_KEYS: [&str; 5] = ["service", "compose", "cluster", "workload", "test"];
/// The folder of committed replays.
const REGRESSIONS: &str = "regressions";

/// The scenarios of the working folder. A scenario comes before a Compose file, because it may extend that.
pub(super) fn scenario_files() -> Result<Vec<PathBuf>, Problem> {
    let mut files = files_in(Path::new(""), "toml");
    files.retain(|path| is_scenario(path));
    if !files.is_empty() {
        return Ok(files);
    }
    let other = COMPOSE_FILES.into_iter().chain(["scenarios"]).map(PathBuf::from).find(|path| path.exists());
    let help = || format!("name one, or write one with `{} new --application`", myself());
    other
        .map(|path| vec![path])
        .ok_or_else(|| Problem::refused("this folder has no scenario and no Compose file", help()))
}

/// A scenario with a mistake must count, so that its error shows.
fn is_scenario(path: &Path) -> bool {
    if path == Path::new("scenario.toml") {
        return true;
    }
    let Ok(text) = text::read(path) else { return false };
    let (root, _) = toml::de::DeTable::parse_recoverable(&text);
    let has = |key: &str| root.get_ref().contains_key(key);
    has("name") && SCENARIO_KEYS.into_iter().any(has) && !path.to_string_lossy().ends_with(PART_ENDING)
}

/// The open findings of the last call, and the committed replays in the working folder or beside a scenario.
pub(super) fn saved_failures(scenarios: &[Scenario], out: &Path, term: &Terminal) -> Vec<SavedRun> {
    let beside = scenarios.iter().map(|it| Path::new(&it.source().file).with_file_name(REGRESSIONS));
    let folders = beside.chain([REGRESSIONS.into(), out.join(triage::FINDINGS)]);
    let folders = BTreeSet::from_iter(folders.filter_map(|folder| folder.canonicalize().ok()));
    let mut saved = Vec::new();
    for path in folders.iter().flat_map(|folder| files_in(folder, "json")) {
        match ReplayFile::inspect(&path) {
            Ok(ReplayFile::Run(run)) => saved.push(*run),
            Ok(_) => {}
            Err(error) => triage::note(&format!("not tried: {error}"), term),
        }
    }
    saved
}

fn files_in(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(Path::new(".").join(folder)).into_iter().flatten().flatten();
    let mut files = Vec::from_iter(entries.map(|entry| folder.join(entry.file_name())));
    files.retain(|path| path.extension().is_some_and(|it| it == extension));
    files.sort();
    files
}
