//! The properties of a user's assertions and commands, as text and as JSON.

use serde_json::{Value, json};
use testbed::report::{Properties, PropertyRuns, PropertyStatus};

use crate::text::{count, counted, one_line, table};
use crate::wrap::wrapped;

/// The rows without `--verbose`. The failed and the missed properties come first.
const ROWS_MAX: usize = 12;

/// The table of many runs.
pub(crate) fn sum_table(properties: &Properties, verbose: bool) -> String {
    let cells = |runs: PropertyRuns| vec![runs.status().to_string(), count(runs.deciding_runs())];
    let head = (vec!["result".to_owned(), "runs".to_owned()], "property");
    rows(properties, verbose, Some(head), cells)
}

/// The table of one run.
pub(crate) fn run_table(properties: &Properties, verbose: bool) -> String {
    // The word "never" needs a whole sweep.
    let cells = |runs: PropertyRuns| match runs.status() {
        PropertyStatus::NeverReached => vec!["not reached".to_owned()],
        PropertyStatus::NeverTrue => vec!["not true".to_owned()],
        status => vec![status.to_string()],
    };
    let heading = if properties.is_empty() { "" } else { "properties\n" };
    heading.to_owned() + &rows(properties, verbose, None, cells)
}

/// A name can have any length, so it comes last and is wrapped.
fn rows(
    properties: &Properties,
    verbose: bool,
    head: Option<(Vec<String>, &str)>,
    cells: impl Fn(PropertyRuns) -> Vec<String>,
) -> String {
    if properties.is_empty() {
        return String::new();
    }
    let shown = if verbose { properties.len() } else { ROWS_MAX.min(properties.len()) };
    let rows = properties.by_status().into_iter().take(shown).map(|(name, runs)| (cells(runs), name));
    let (cells, names): (Vec<_>, Vec<_>) = head.into_iter().chain(rows).unzip();
    let figures = table(2, &cells);
    let width = figures.lines().map(|line| line.chars().count()).max().unwrap_or(0);
    let line =
        |(figures, name): (&str, &str)| wrapped(&format!("{figures:<width$}  "), &one_line(name)) + "\n";
    let mut text = String::from_iter(figures.lines().zip(names).map(line));
    if shown < properties.len() {
        text += &format!(
            "  … and {}; --verbose lists all\n",
            counted((properties.len() - shown) as u64, "more property")
        );
    }
    text
}

/// Why a missed property leaves a sweep or a hunt inconclusive.
pub(crate) fn miss(name: &str, status: PropertyStatus) -> String {
    format!("the property \"{name}\" was {status}")
}

pub(crate) fn document(properties: &Properties) -> Value {
    let row = |(name, runs): (&str, PropertyRuns)| {
        let PropertyRuns { kind, reached, satisfied, failed, .. } = runs;
        json!({
            "name": name, "kind": kind, "status": runs.status(),
            "reached": reached, "satisfied": satisfied, "failed": failed,
        })
    };
    properties.by_status().into_iter().map(row).collect()
}
