//! The bugs that the files of `scenarios/real/systems/` list. `docs/results/trophies.md` explains each.

use std::io;
use std::path::Path;

use shelf::{Catalogue, Installation, Trophy};
use testbed::scenario::{KnownFinding, Scenario};

use super::{explained, scenario_file, search};

/// A trophy with its system.
pub(super) struct Bug {
    pub(super) trophy: Trophy,
    system: String,
    scenario: String,
    /// Those of the system, and then those of the trophy.
    overrides: Vec<String>,
}

impl Bug {
    pub(super) fn all(catalogue: &Catalogue) -> io::Result<Vec<Self>> {
        let mut bugs = Vec::new();
        for name in catalogue.names() {
            let system = catalogue.system(name).map_err(explained)?;
            for trophy in system.trophies {
                let scenario = trophy.scenario.clone().unwrap_or_else(|| name.to_owned());
                let mut overrides = system.set.get(&scenario).cloned().unwrap_or_default();
                overrides.extend(trophy.set.clone());
                bugs.push(Self { trophy, system: name.to_owned(), scenario, overrides });
            }
        }
        Ok(bugs)
    }

    /// The release that has it.
    pub(super) fn affected(&self) -> String {
        self.trophy
            .affected
            .as_ref()
            .map_or_else(|| self.system.clone(), |it| format!("{}@{it}", self.system))
    }

    /// A release that lacks it.
    pub(super) fn fixed(&self) -> Option<String> {
        self.trophy.fixed.as_ref().map(|version| format!("{}@{version}", self.system))
    }

    /// The arguments of the sweep that finds it, with these overrides of the disk.
    pub(super) fn arguments(&self, disk: &[&str], installation: Option<&Installation>) -> Vec<String> {
        let mut overrides = self.overrides.clone();
        overrides.extend(disk.iter().copied().map(str::to_owned));
        overrides.extend(installation.map(search::choice_of));
        // A sweep neither stops at a known finding, nor saves its replay.
        overrides.push("known=[]".to_owned());
        search::arguments(&self.scenario, self.trophy.row.as_deref(), &overrides)
    }

    /// The entry that tells its failures from others.
    pub(super) fn finding(&self, root: &Path) -> io::Result<KnownFinding> {
        let Trophy { name, row, known, .. } = &self.trophy;
        let mut overrides = self.overrides.clone();
        if let Some(mut entry) = known.clone() {
            entry.insert("name".to_owned(), name.as_str().into());
            entry.insert("reason".to_owned(), "A bug of an older version.".into());
            overrides.push(format!("known=[{}]", toml::Value::Table(entry)));
        }
        let file = scenario_file(root, &self.scenario);
        let scenario = Scenario::load_row(&file, &overrides, row.as_deref()).map_err(io::Error::other)?;
        let finding = scenario.known_findings().iter().find(|it| it.name == *name);
        let missing = || format!("real/{} has no known finding `{name}`", self.scenario);
        finding.cloned().ok_or_else(|| io::Error::other(missing()))
    }
}
