//! The trophies of the catalogue: their table in the manual, and their searches in benchmarks.

use std::io;
use std::path::{Path, PathBuf};

use shelf::{ListedTrophy, Origin};
use testbed::scenario::{KnownFinding, Scenario};

use super::{explained, scenario_file, search};

/// All that a sweep for one bug needs. An older Seedbed has no `shelf find`.
pub(crate) struct Installed {
    pub(crate) arguments: Vec<String>,
    pub(crate) programs: PathBuf,
    pub(crate) finding: KnownFinding,
}

pub(super) fn all(root: &Path) -> io::Result<Vec<ListedTrophy>> {
    super::catalogue(root)?.trophies().map_err(explained)
}

/// Installs the version that has the bug with this name.
pub(crate) fn install(root: &Path, name: &str) -> io::Result<Installed> {
    let listed = all(root)?.into_iter().find(|it| it.trophy.name == name);
    let listed = listed.ok_or_else(|| io::Error::other(format!("no trophy is called {name}")))?;
    let mut overrides = listed.overrides();
    // A sweep neither stops at a known finding, nor saves its replay.
    overrides.push("known=[]".to_owned());
    Ok(Installed {
        arguments: search::arguments(listed.scenario(), listed.trophy.row.as_deref(), &overrides),
        programs: super::install(&super::catalogue(root)?, &listed.affected().to_string())?.programs(),
        finding: finding(root, &listed)?,
    })
}

/// The entry that tells a trophy's failures from others.
pub(super) fn finding(root: &Path, listed: &ListedTrophy) -> io::Result<KnownFinding> {
    let file = scenario_file(root, listed.scenario());
    let mut rows = Scenario::load_all(&file, &listed.overrides_with_entry()).map_err(io::Error::other)?;
    rows.retain(|row| listed.trophy.row.is_none() || row.source().row == listed.trophy.row);
    let name = &listed.trophy.name;
    let finding = rows.iter().flat_map(Scenario::known_findings).find(|it| it.name == *name);
    finding
        .cloned()
        .ok_or_else(|| io::Error::other(format!("{} has no known finding `{name}`", file.display())))
}

pub(super) fn is_untuned(listed: &ListedTrophy) -> bool {
    !listed.is_tuned() && !listed.trophy.has_detector
}

pub(super) fn is_new(listed: &ListedTrophy) -> bool {
    matches!(listed.trophy.origin, Origin::New | Origin::PerhapsNew)
}

/// The table of `docs/results/trophies.md`, with the new bugs first.
pub(crate) fn table(root: &Path) -> io::Result<String> {
    let mut all = all(root)?;
    all.sort_by_key(|listed| (!is_new(listed), listed.trophy.name.clone()));
    let untuned = all.iter().filter(|listed| is_untuned(listed)).count();
    let mut text =
        format!("Of these {} trophies, {untuned} need neither tuning nor a detector.\n\n", all.len());
    text += "| Trophy | Version | What breaks | Needs | CPU seconds |\n|---|---|---|---|---|\n";
    text.extend(all.iter().map(row));
    Ok(text)
}

fn row(listed: &ListedTrophy) -> String {
    let trophy = &listed.trophy;
    let link = trophy.report.clone().unwrap_or_else(|| format!("findings/{}.md", trophy.name));
    let origin = match trophy.origin {
        Origin::New => ", new",
        Origin::PerhapsNew => ", perhaps new",
        Origin::Search => " †",
        _ => "",
    };
    let mut versions = listed.number_of(&listed.affected()).to_owned();
    if let Some(fixed) = listed.fixed() {
        versions += &format!(" ({})", listed.number_of(&fixed));
    }
    let needs = match (listed.is_tuned(), trophy.has_detector) {
        (false, false) => "neither",
        (true, false) => "tuning",
        (false, true) => "detector",
        (true, true) => "both",
    };
    let seconds = trophy.seconds.map_or("–".to_owned(), |seconds| seconds.to_string());
    format!(
        "| [`{}`]({link}){origin} | {versions} | {} | {needs} | {seconds} |\n",
        trophy.name, trophy.breaks
    )
}
