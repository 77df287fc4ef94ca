//! Loads scenario files by path and built-in scenarios by name. A file takes precedence over a built-in scenario.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use testbed::bundle::Moment;
use testbed::checker::formats::text;
use testbed::scenario::{ReadyDependency, Scenario, ScenarioError, nearest, with_part};
use testbed::twice::describe_changes;

use crate::file_kind::FileKind;
use crate::guests;
use crate::problem::{Problem, warn};
use crate::text::one_line;

/// The repository's `scenarios` folder as sorted pairs of name, such as `raft/swarm`, and text.
pub(crate) static BUILT_IN: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/scenarios.rs"));
/// The parts that those include, by their paths.
static PARTS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/parts.rs"));

/// Reads one row of a scenario. Pass `None` for a scenario that has no rows.
pub(crate) fn load_row(scenario: &Path, set: &[String], row: Option<&str>) -> Result<Scenario, Problem> {
    let scenario = parse_row(scenario, set, row)?;
    examine(&scenario).map(|()| scenario)
}

/// Like [`load_row`], but does not check that this machine can run the scenario's commands.
pub(crate) fn parse_row(
    scenario: &Path,
    set: &[String],
    row: Option<&str>,
) -> Result<Scenario, ScenarioError> {
    Scenario::parse_row(&scenario.display().to_string(), &read(scenario)?, set, row)
}

/// Reads every row of a scenario.
pub(crate) fn load_all(scenario: &Path, set: &[String]) -> Result<Vec<Scenario>, Problem> {
    let all = Scenario::parse_all(&scenario.display().to_string(), &read(scenario)?, set)?;
    all.iter().try_for_each(examine).map(|()| all)
}

/// Prints a scenario's warnings, and refuses it if this machine cannot run its commands.
pub(crate) fn examine(scenario: &Scenario) -> Result<(), Problem> {
    for (what, help) in scenario.warnings() {
        warn(&format!("{}: {what}", scenario.name()), help);
    }
    guests::require_of(scenario)
}

/// Warns if the runs of a sweep have not all seen the same files.
pub(crate) fn warn_of_changed_files(scenarios: &[Scenario]) {
    let hosts = scenarios.iter().filter_map(Scenario::commands).map(|commands| &commands.host);
    let paths = BTreeSet::from_iter(hosts.flat_map(|host| host.changes_since(Moment::default())));
    if let Some(change) = describe_changes(&Vec::from_iter(paths)) {
        let help = "earlier runs saw another version: sweep again, and leave it unchanged";
        warn(&one_line(&format!("{change} during the sweep")), help);
    }
}

/// The text of a scenario file or, if no such file exists, of the built-in scenario with that name.
pub(crate) fn read(scenario: &Path) -> Result<String, ScenarioError> {
    let error = match text::read(scenario) {
        Ok(text) => {
            // As TOML, each line of such a file would be an error.
            let Some(kind) = FileKind::of(&text).filter(|kind| *kind != FileKind::Scenario) else {
                return Ok(text);
            };
            let cause = kind.instead_of(FileKind::Scenario);
            return Err(ScenarioError::Unreadable { path: scenario.display().to_string(), cause });
        }
        Err(error) => error,
    };
    let name = scenario.display().to_string();
    // A file, even an unreadable one, takes precedence over the built-in scenario of the same name. A folder of that
    // name does not.
    let built_in = BUILT_IN.iter().find(|(known, _)| *known == name && !scenario.is_file());
    if let Some((_, text)) = built_in {
        return with_part(&name, text, &built_in_part);
    }
    if let Some(ready) = ReadyDependency::ALL.iter().find(|it| name.strip_prefix("use/") == Some(it.name)) {
        return Ok(ready.text.to_owned());
    }
    let is_name = !scenario.exists() && scenario.extension().is_none();
    let cause = if is_name { "no such file or built-in scenario".to_owned() } else { error.to_string() };
    Err(ScenarioError::Unreadable { path: name, cause })
}

fn built_in_part(path: &Path) -> io::Result<String> {
    let (_, text) =
        PARTS.iter().find(|(known, _)| Path::new(known) == path).ok_or(io::ErrorKind::NotFound)?;
    Ok((*text).to_owned())
}

/// Like [`read`], but a file's text also has the part that it includes. A built-in text always has.
pub(crate) fn read_whole(scenario: &Path) -> Result<String, ScenarioError> {
    with_part(&scenario.display().to_string(), &read(scenario)?, &|path| text::read(path))
}

/// One line about a built-in scenario: its key `about`.
pub(crate) fn about(text: &str) -> &str {
    let line = text.lines().find_map(|line| line.strip_prefix("about = \""));
    line.and_then(|line| line.strip_suffix('"')).unwrap_or_default()
}

/// Suggests built-in scenarios: those whose names contain the word, otherwise the closest spelling. A scenario's path
/// in the repository also matches.
pub(crate) fn suggestions(scenario: &Path) -> Vec<&'static str> {
    let path = scenario.with_extension("").display().to_string().replace('\\', "/");
    let name = path.strip_prefix("scenarios/").unwrap_or(&path).trim_matches('/');
    let names = || BUILT_IN.iter().map(|(known, _)| *known);
    if names().any(|known| known == name) {
        return names().filter(|known| *known == name).collect();
    }
    let with_word: Vec<_> = names().filter(|known| known.split('/').any(|word| word == name)).collect();
    if with_word.is_empty() { nearest(name, names()).into_iter().collect() } else { with_word }
}

pub(crate) fn is_built_in(name: &Path) -> bool {
    BUILT_IN.iter().any(|(known, _)| name.as_os_str() == *known)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use testbed::sweep::saved::scenario_files;

    use super::*;

    #[test]
    fn every_scenario_file_is_embedded_in_the_binary_with_a_description() {
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        // `scenarios` is a real folder in a published crate, and a symlink in a checkout. If the checkout does not
        // support symlinks, fall back to the repository's `../scenarios`.
        let root = ["scenarios", "../scenarios"].map(|folder| here.join(folder));
        let root =
            root.into_iter().find(|folder| folder.is_dir()).expect("the scenarios folder should exist");
        let mut found = Vec::new();
        for path in scenario_files(&root, "").expect("the scenarios folder should be readable") {
            let name = path.strip_prefix(&root).expect("the path should be inside the scenarios folder");
            let name = name.with_extension("").display().to_string().replace('\\', "/");
            found.push((name, fs::read_to_string(path).expect("the scenario file should be readable")));
        }
        found.sort();
        let built_in: Vec<_> = BUILT_IN.iter().map(|(name, text)| ((*name).into(), (*text).into())).collect();
        assert_eq!(built_in, found);
        assert!(found.len() > 70, "expected over 70 scenarios, found {}", found.len());
        let can_load = |name: &str| testbed::commands::UNAVAILABLE.is_none() || !name.starts_with("real/");
        for (name, text) in found.iter().filter(|(name, _)| can_load(name)) {
            let scenarios = Scenario::parse_all(name, &read(name.as_ref()).expect(name), &[]).expect(name);
            assert_eq!(scenarios[0].about(), Some(about(text)), "{name}");
            assert_eq!(Vec::from_iter(scenarios.iter().flat_map(Scenario::warnings)), [], "{name}");
        }
    }

    #[test]
    fn unknown_name_suggests_built_in_scenarios() {
        let suggestions = |name: &str| suggestions(Path::new(name));
        assert_eq!(suggestions("quikstart"), ["quickstart"]);
        assert_eq!(suggestions("scenarios/raft/swarm.toml"), ["raft/swarm"]);
        assert_eq!(suggestions("kv"), ["course/kv", "kv/one-partition", "kv/torn-pages"]);
        assert!(suggestions("swarm").contains(&"zab/swarm"));
        assert_eq!(suggestions("elephant"), [""; 0]);
    }
}
