//! `cargo xtask shelf --sweep`: sweeps each row of a system's scenarios, and counts their known findings.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use super::search::{self, Failure, Search};
use super::{Shelf, scenario_file};
use crate::cores::on_all_cores;

/// One row of a scenario, with its share of the system's time.
struct Part<'a> {
    scenario: &'a str,
    row: Option<String>,
    overrides: &'a [String],
    bin: &'a Path,
    budget: Duration,
}

/// Returns whether every failure has an explanation. `installed` has each system's name and the folder of its programs.
pub(super) fn run(
    root: &Path,
    shelf: &Shelf,
    installed: &[(&str, PathBuf)],
    budget: Duration,
) -> io::Result<bool> {
    let mut parts = Vec::new();
    for (name, bin) in installed {
        let (system, mut own) = (shelf.system(name)?, Vec::new());
        for scenario in system.scenarios(name) {
            own.extend(rows(root, scenario)?.into_iter().map(|row| (scenario, row)));
        }
        let budget = budget / own.len() as u32;
        parts.extend(own.into_iter().map(|(scenario, row)| Part {
            scenario,
            row,
            overrides: system.overrides(scenario),
            bin,
            budget,
        }));
    }
    let seedbed = crate::release::build(root)?;
    Ok(on_all_cores(&parts, |part| part.sweep(root, &seedbed))?.into_iter().all(|has_passed| has_passed))
}

/// `None` stands for a scenario without rows.
pub(super) fn rows(root: &Path, scenario: &str) -> io::Result<Vec<Option<String>>> {
    let text = fs::read_to_string(scenario_file(root, scenario))?;
    let table: toml::Table = text.parse().map_err(io::Error::other)?;
    let name = |row: &toml::Value| row.get("name")?.as_str().map(str::to_owned);
    Ok(table
        .get("row")
        .and_then(toml::Value::as_array)
        .map_or(vec![None], |rows| rows.iter().map(name).collect()))
}

impl Part<'_> {
    fn sweep(&self, root: &Path, seedbed: &Path) -> io::Result<bool> {
        let arguments = search::arguments(self.scenario, self.row.as_deref(), self.overrides);
        let title = arguments.join(" ");
        let mut search = Search::new(root, seedbed, self.bin, arguments, self.scenario);
        let mut failures = Vec::new();
        while search.cpu < self.budget {
            failures.extend(search.next(self.budget)?);
        }
        let unjudged = search.runs - search.passed - search.failed - search.known.values().sum::<u64>();
        let mut text =
            format!("{title}: {search}\n  passed: {}, without a verdict: {unjudged}", search.passed);
        for (name, runs) in &search.known {
            text += &format!("\n  {name}: {runs}");
        }
        for Failure { replay, run } in &failures {
            text += &format!("\n  UNEXPLAINED {}: {}", run.verdict, replay.display());
        }
        println!("{text}");
        Ok(failures.is_empty() && unjudged < search.runs)
    }
}
