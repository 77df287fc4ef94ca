//! Findings and notes as annotations of GitHub Actions.
//!
//! Syntax and escapes follow `command.js` of the package `@actions/core`.
//!
//! Each finding becomes an annotation in its scenario's file. A program's own `::command::` is printed with a
//! backslash, so that GitHub does not obey it.

use std::path::{MAIN_SEPARATOR, Path};
use std::{env, fs};

use testbed::job_log;
use testbed::scenario::Scenario;
use testbed::sweep::Sweep;

use super::{finding, notes};
use crate::exit::Exit;
use crate::problem::Problem;

pub(super) fn of(sweep: &Sweep<'_>) -> String {
    let findings = sweep
        .findings()
        .map(|it| about("error", Some(it.scenario), it.signature, &finding::lines(&it).join("\n")));
    let notes = notes::all(sweep).into_iter().map(|note| {
        about(
            if note.exit == Exit::Holds { "warning" } else { "error" },
            note.scenario,
            note.label,
            &note.text,
        )
    });
    findings.chain(notes).collect()
}

/// Marks the mistakes in a scenario or in the settings.
pub(super) fn of_problem(problem: &Problem) -> String {
    let Problem::Scenario(error) = problem else { return String::new() };
    error
        .diagnostics()
        .iter()
        .map(|it| annotation("error", Some((&it.source, it.line)), "invalid input", &it.to_string()))
        .collect()
}

fn about(level: &str, scenario: Option<&Scenario>, what: &str, message: &str) -> String {
    let location = scenario.map(|scenario| (scenario.source().file.as_str(), scenario.line(what)));
    let title = scenario.map_or(what.to_owned(), |scenario| format!("{what} in {}", scenario.name()));
    annotation(level, location, &title, message)
}

/// Empty outside GitHub Actions.
fn annotation(level: &str, location: Option<(&str, usize)>, title: &str, message: &str) -> String {
    if !job_log::is_github() {
        return String::new();
    }
    let location = location.and_then(|(file, line)| {
        Some(format!("file={},line={line},", property(&in_repository(file.as_ref())?)))
    });
    format!("::{level} {}title={}::{}\n", location.unwrap_or_default(), property(title), data(message))
}

/// The path from the repository's root, since a step may run in a subfolder. A built-in scenario has none.
fn in_repository(file: &Path) -> Option<String> {
    let full = fs::canonicalize(file).ok().filter(|path| path.is_file())?;
    let root = env::var_os("GITHUB_WORKSPACE").and_then(|root| fs::canonicalize(root).ok());
    let path = root.and_then(|root| full.strip_prefix(root).ok()).unwrap_or(file);
    Some(path.to_string_lossy().replace(MAIN_SEPARATOR, "/"))
}

fn data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}
