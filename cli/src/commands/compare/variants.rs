//! The variants that a comparison runs: those of the flags, of the scenario's `[compare]`, or its rows.

use std::path::{Path, PathBuf};

use testbed::RunSpec;
use testbed::compare::{Axis, Cell, fair_settings};
use testbed::metrics::Metric;
use testbed::scenario::{Scenario, Seeds};

use crate::args::CompareArgs;
use crate::problem::Problem;
use crate::scenarios;
use crate::values::{duration, size};

/// The folder of the built-in comparisons among the built-in scenarios.
const FOLDER: &str = "comparisons";

/// The runs and the metrics of a comparison.
pub(super) struct Experiment {
    /// Empty if the rows are compared.
    pub(super) axes: Vec<Axis>,
    pub(super) cells: Vec<Cell>,
    /// Each cell's run of the first seed.
    pub(super) specs: Vec<RunSpec>,
    /// The overrides of all cells.
    pub(super) set: Vec<String>,
    /// Those of them that the comparison has added, to be fair.
    pub(super) added: Vec<String>,
    pub(super) seeds: Seeds,
    /// The metrics that the scenario asks for, by their indices.
    pub(super) chosen: Vec<usize>,
}

impl Experiment {
    pub(super) fn of(args: &CompareArgs) -> Result<Self, Problem> {
        let given = Self::with_overrides(args, args.changes.overrides())?;
        let added = fair_settings(&given.cells, &given.specs);
        if added.is_empty() {
            return Ok(given);
        }
        let fair = Self::with_overrides(args, [given.set, added.clone()].concat())?;
        Ok(Self { added, ..fair })
    }

    fn with_overrides(args: &CompareArgs, set: Vec<String>) -> Result<Self, Problem> {
        let (axes, cells) = cells(args, &set)?;
        let plan = cells[0].scenario.comparison();
        let seeds = args.seeds.clone().unwrap_or_else(|| Seeds::range(0, plan.seeds.into()));
        let specs = cells.iter().map(|cell| cell.scenario.spec(seeds.get(0), args.changes.bug));
        let specs = specs.collect::<Result<_, _>>()?;
        let chosen = plan.metrics.into_iter().filter_map(Metric::index).collect();
        Ok(Self { axes, cells, specs, set, added: Vec::new(), seeds, chosen })
    }

    pub(super) fn varies_engine(&self) -> bool {
        self.specs.iter().any(|spec| spec.engine.name != self.specs[0].engine.name)
    }

    /// Whether more than one axis has several values.
    pub(super) fn is_matrix(&self) -> bool {
        self.axes.iter().filter(|axis| axis.values.len() > 1).count() > 1
    }

    /// The values of the only axis with their unit, if they are all numbers, durations or sizes.
    pub(super) fn numbers(&self) -> Option<(Vec<f64>, &'static str)> {
        let [Axis { values, .. }] = &self.axes[..] else { return None };
        let in_unit = |unit, parse: fn(&str) -> Option<f64>| {
            let numbers = values.iter().map(|value| parse(value).filter(|number| number.is_finite()));
            Some((numbers.collect::<Option<Vec<_>>>().filter(|all| all.len() > 1)?, unit))
        };
        in_unit("", |text| text.replace('_', "").parse().ok())
            .or_else(|| in_unit("ms", |text| Some(duration(text).ok()?.as_secs_f64() * 1e3)))
            .or_else(|| in_unit("KiB", |text| Some(size(text).ok()? as f64 / 1024.0)))
    }

    /// Whether the variants are rising rates of one workload.
    pub(super) fn varies_load(&self) -> bool {
        self.numbers().is_some_and(|(rates, _)| rates.is_sorted()) && self.axes[0].is_load()
    }
}

/// The axes and their cells, or no axes and the rows.
fn cells(args: &CompareArgs, set: &[String]) -> Result<(Vec<Axis>, Vec<Cell>), Problem> {
    let path = resolve(&args.scenario);
    let load =
        |cell: &[String]| scenarios::parse_row(&path, &[set, cell].concat(), args.changes.row.as_deref());
    let mut axes = args.vary.clone();
    if axes.is_empty() {
        let rows = match &args.changes.row {
            Some(_) => vec![load(&[])?],
            None => Scenario::parse_all(&path.display().to_string(), &scenarios::read(&path)?, set)?,
        };
        match rows[0].comparison().vary {
            Some((path, values)) => axes.push(Axis { path, values }),
            None if rows.len() > 1 => {
                let cells = rows.into_iter().map(|scenario| Cell { set: Vec::new(), scenario });
                return Ok((axes, cells.collect()));
            }
            None => return Err(nothing_to_vary(&rows[0])),
        }
    }
    let cells = Cell::matrix(&axes, load)?;
    Ok((axes, cells))
}

/// A built-in comparison needs no folder before its name.
fn resolve(given: &Path) -> PathBuf {
    let built_in = PathBuf::from(format!("{FOLDER}/{}", given.display()));
    if !given.is_file() && scenarios::is_built_in(&built_in) { built_in } else { given.to_owned() }
}

fn nothing_to_vary(scenario: &Scenario) -> Problem {
    let names =
        scenarios::BUILT_IN.iter().filter_map(|(name, _)| name.strip_prefix(FOLDER)?.strip_prefix('/'));
    let help = format!(
        "add --vary cluster.protocol=raft,zab, or name a built-in comparison: {}",
        Vec::from_iter(names).join(", ")
    );
    Problem::refused(format!("{} has nothing to compare", scenario.name()), help)
}

/// Splits at the commas outside TOML's brackets and strings.
fn split(values: &str) -> Result<Vec<String>, String> {
    let (mut depth, mut quote, mut is_escaped) = (0, None, false);
    let is_separator = |c| {
        match (quote, c) {
            _ if is_escaped => is_escaped = false,
            (Some('"'), '\\') => is_escaped = true,
            (Some(open), _) if c == open => quote = None,
            (None, '"' | '\'') => quote = Some(c),
            (None, '{' | '[') => depth += 1,
            (None, '}' | ']') => depth -= 1,
            (None, ',') => return depth == 0,
            _ => {}
        }
        false
    };
    let values = values.split(is_separator).map(|value| value.trim().to_owned()).collect();
    if depth != 0 || quote.is_some() {
        return Err("a bracket or quote is unmatched; put the whole argument in single quotes".to_owned());
    }
    Ok(values)
}

/// Parses an axis such as `cluster.protocol=raft,zab`.
pub(crate) fn axis(text: &str) -> Result<Axis, String> {
    let Some((path, values)) = text.split_once('=') else {
        return Err("write it as cluster.protocol=raft,zab".to_owned());
    };
    let values = split(values)?;
    if values.iter().any(String::is_empty) {
        return Err(format!("a value of {path} is empty: separate values by single commas"));
    }
    Ok(Axis { path: path.trim().to_owned(), values })
}

/// Parses a finite set of seeds.
pub(crate) fn bounded(text: &str) -> Result<Seeds, String> {
    let seeds: Seeds = text.parse().map_err(|error: testbed::scenario::SeedsError| error.to_string())?;
    if seeds.is_open() { Err("the seed range needs an end, as in 0..100".to_owned()) } else { Ok(seeds) }
}
