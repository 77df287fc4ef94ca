//! The tables `[[trophy]]` of a system's file.

use serde::Deserialize;

use crate::catalogue::Catalogue;
use crate::error::ShelfError;
use crate::release::Release;
use crate::system::System;

/// A bug by the rules of `docs/results/shelf.md`, and the search that finds it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct Trophy {
    /// Its name in `docs/results/trophies.md`.
    pub name: String,
    /// What breaks, as a phrase.
    #[serde(default)]
    pub breaks: String,
    /// The URL of its report. Without one, it has a page in `docs/results/findings/`.
    pub report: Option<String>,
    /// Its relation to the published reports.
    #[serde(default)]
    pub origin: Origin,
    /// The scenario below `real/`, if it differs from the system's name.
    pub scenario: Option<String>,
    /// The row that a search takes. By default it takes all.
    pub row: Option<String>,
    /// The overrides that choose a program or its mode, or switch a detector on. They are no tuning.
    #[serde(default)]
    pub mode: Vec<String>,
    /// The overrides that tune the workload or the faults. They choose no fault's moment.
    #[serde(default)]
    pub set: Vec<String>,
    /// Whether its scenario or its row was made for it. That is tuning too.
    #[serde(default, rename = "own-scenario")]
    pub has_own_scenario: bool,
    /// Whether only a driver's check for this very bug fails its runs.
    #[serde(default, rename = "detector")]
    pub has_detector: bool,
    /// The version that has it. By default the shelf's.
    pub affected: Option<String>,
    /// A version that lacks it.
    pub fixed: Option<String>,
    /// The CPU seconds of one search.
    pub seconds: Option<u32>,
    /// Its failures, in the keys of `[[known]]`. By default the scenario's entry with its name. A scenario must not list
    /// a bug that the shelf's version has fixed, or a relapse would pass.
    pub known: Option<toml::Table>,
}

/// The relation of a trophy to the published reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Origin {
    /// Its report was read before it was found.
    #[default]
    Report,
    /// The scenario that found it was written without its report.
    Search,
    /// No report is known.
    New,
    /// A report may describe it.
    PerhapsNew,
}

/// A trophy with its system.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ListedTrophy {
    /// Its entry.
    pub trophy: Trophy,
    system_name: String,
    system: System,
}

impl Catalogue {
    /// The trophies of all systems.
    ///
    /// # Errors
    /// If a system's file is wrong.
    pub fn trophies(&self) -> Result<Vec<ListedTrophy>, ShelfError> {
        let mut listed = Vec::new();
        for name in self.names() {
            let system = self.system(name)?;
            for trophy in system.trophies.iter().cloned() {
                listed.push(ListedTrophy { trophy, system_name: name.to_owned(), system: system.clone() });
            }
        }
        Ok(listed)
    }
}

impl ListedTrophy {
    /// Whether its search is fitted to it.
    pub fn is_tuned(&self) -> bool {
        self.trophy.has_own_scenario || !self.trophy.set.is_empty()
    }

    /// Its scenario below `real/`.
    pub fn scenario(&self) -> &str {
        self.trophy.scenario.as_deref().unwrap_or(&self.system_name)
    }

    /// The release that has it.
    pub fn affected(&self) -> Release {
        self.release(self.trophy.affected.as_ref().unwrap_or(&self.system.package.version))
    }

    /// A release that lacks it.
    pub fn fixed(&self) -> Option<Release> {
        self.trophy.fixed.as_ref().map(|version| self.release(version))
    }

    fn release(&self, version: &str) -> Release {
        Release { system: self.system_name.clone(), version: Some(version.to_owned()) }
    }

    /// The version of a release, as a number even for Debian's.
    pub fn number_of<'a>(&'a self, release: &'a Release) -> &'a str {
        let version = release.version().unwrap_or(&self.system.package.version);
        self.system.numbers.get(version).map_or(version, String::as_str)
    }

    /// The overrides of its search, but for the release.
    pub fn overrides(&self) -> Vec<String> {
        let of_system = self.system.set.get(self.scenario()).into_iter().flatten();
        of_system.chain(&self.trophy.mode).chain(&self.trophy.set).cloned().collect()
    }

    /// The overrides with which its scenario has a known finding of its name.
    pub fn overrides_with_entry(&self) -> Vec<String> {
        let mut overrides = self.overrides();
        if let Some(mut entry) = self.trophy.known.clone() {
            entry.insert("name".to_owned(), self.trophy.name.as_str().into());
            entry.insert("reason".to_owned(), "A bug of an older version.".into());
            overrides.push(format!("known=[{}]", toml::Value::Table(entry)));
        }
        overrides
    }
}
