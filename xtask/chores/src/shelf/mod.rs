//! `cargo xtask shelf` sweeps the real systems.
//!
//! It installs from `scenarios/real/` into the user's shelf, as `seedbed shelf install` does.

mod search;
mod survey;
pub(crate) mod trophies;

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use shelf::{Catalogue, Installation, Installer, Progress, Recipe, Shelf, ShelfError};

pub(crate) use self::search::{Failure, Search, prefer_programs};

const FOLDER: &str = "scenarios/real";

#[derive(clap::Args)]
pub(crate) struct ShelfArgs {
    /// The systems, each with an optional version as in redb@4.1.0; all by default.
    systems: Vec<String>,
    /// Then sweep each system with fresh seeds for this many CPU seconds. Exits with 1 on a failure that is not known.
    #[arg(long, value_name = "SECONDS")]
    sweep: Option<u64>,
}

fn explained(error: ShelfError) -> io::Error {
    io::Error::other(format!("{error}\n  help: {}", error.remedy()))
}

pub(crate) fn catalogue(root: &Path) -> io::Result<Catalogue> {
    Catalogue::read(&root.join(FOLDER)).map_err(explained)
}

fn recipe(catalogue: &Catalogue, release: &str) -> io::Result<Recipe> {
    release.parse().and_then(|release| catalogue.recipe(&release)).map_err(explained)
}

/// Installs `NAME` or `NAME@VERSION`.
pub(crate) fn install(catalogue: &Catalogue, release: &str) -> io::Result<Installation> {
    let shelf = Shelf::of_user().map_err(explained)?;
    let report = |step: Progress<'_>| eprintln!("{step}");
    let installer = Installer::open(&shelf, &report, &|| false).map_err(explained)?;
    installer.install(&recipe(catalogue, release)?).map_err(explained)
}

/// The file of a scenario below `real/`.
fn scenario_file(root: &Path, name: &str) -> PathBuf {
    root.join(FOLDER).join(format!("{name}.toml"))
}

pub(crate) fn run(root: &Path, options: &ShelfArgs) -> io::Result<bool> {
    let catalogue = catalogue(root)?;
    let mut releases = Vec::from_iter(options.systems.iter().map(String::as_str));
    if releases.is_empty() {
        releases = catalogue.names();
    }
    // A wrong name must not show only after minutes of installing.
    releases.iter().try_for_each(|release| recipe(&catalogue, release).map(drop))?;
    let installed = releases.iter().map(|it| install(&catalogue, it)).collect::<io::Result<Vec<_>>>()?;
    let Some(seconds) = options.sweep else { return Ok(true) };
    survey::run(root, &catalogue, &installed, Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use testbed::scenario::Scenario;
    use testbed::sweep::saved::scenario_files;

    use super::*;

    /// Each scenario's name, after that of its system.
    fn listed(catalogue: &Catalogue) -> Vec<(&str, String)> {
        let scenarios =
            |name| catalogue.system(name).expect(name).scenarios.into_iter().map(move |it| (name, it));
        catalogue.names().into_iter().flat_map(scenarios).collect()
    }

    #[test]
    fn catalogue_and_scenarios_agree() {
        let root = crate::root();
        let catalogue = catalogue(root).expect("the catalogue should be readable");
        for listed in catalogue.trophies().expect("the catalogue should parse") {
            trophies::finding(root, &listed).expect(&listed.trophy.name);
            for release in listed.fixed().into_iter().chain([listed.affected()]) {
                catalogue.recipe(&release).expect(&listed.trophy.name);
                let number = listed.number_of(&release);
                assert!(number.contains('.'), "{release} needs its version in the key `numbers`");
            }
        }
        let mut files = Vec::from_iter(listed(&catalogue).iter().map(|(_, name)| scenario_file(root, name)));
        files.sort();
        assert_eq!(files, scenario_files(&root.join(FOLDER), "").expect("the folder should be readable"));
        for (system, name) in listed(&catalogue) {
            recipe(&catalogue, system).expect(system);
            let rows = Scenario::load_all(&scenario_file(root, &name), &[]).expect(&name);
            let shelf = rows[0].commands().and_then(|commands| commands.shelf.as_ref());
            let named = shelf.and_then(|shelf| shelf.release.split('@').next());
            assert_eq!(named, Some(system), "`cluster.shelf` of real/{name}");
        }
    }

    #[test]
    fn manual_has_each_scenario_trophy_and_known_finding() {
        let root = crate::root();
        let catalogue = catalogue(root).expect("the catalogue should be readable");
        let [manual, table] = ["docs/results/shelf.md", "docs/results/trophies.md"]
            .map(|path| fs::read_to_string(root.join(path)).expect(path));
        for (_, name) in listed(&catalogue) {
            assert!(manual.contains(&format!("`real/{name}`")), "the manual lacks real/{name}");
            let rows = Scenario::load_all(&scenario_file(root, &name), &[]).expect(&name);
            for known in rows.iter().flat_map(Scenario::known_findings) {
                let quoted = format!("`{}`", known.name);
                assert!(manual.contains(&quoted) || table.contains(&quoted), "the manual lacks {quoted}");
            }
        }
        let generated = trophies::table(root).expect("the catalogue should parse");
        assert!(table.contains(&generated), "the table is outdated: run `cargo xtask manual --write`");
    }

    #[test]
    fn readme_counts_the_trophies_without_tuning_or_detector() {
        let root = crate::root();
        let readme = fs::read_to_string(root.join("README.md")).expect("the README should be readable");
        let mut untuned = trophies::all(root).expect("the catalogue should parse");
        untuned.retain(trophies::is_untuned);
        let new = untuned.iter().filter(|listed| trophies::is_new(listed)).count();
        for figure in
            [format!("[{} published bugs]", untuned.len() - new), format!(" {new} apparently unreported")]
        {
            assert!(readme.contains(&figure), "the README lacks `{figure}`");
        }
    }
}
