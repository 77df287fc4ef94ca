//! A comparison as JSON and as CSV. The released figures cover whole runs. The metrics leave out the warm-up.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};
use testbed::compare::{Difference, Estimate, FIGURES, Outcome};
use testbed::metrics::METRICS;

use super::Comparison;
use crate::problem::Problem;
use crate::text::sanitize;

pub(super) fn document(comparison: &Comparison<'_>) -> Value {
    let cell = |(index, set)| {
        json!({
            "name": comparison.variants.names[index],
            "set": set,
            "figures": numbers(FIGURES.iter().map(|it| (it.name, it.unit)), &comparison.whole_runs, index),
            "metrics": numbers(METRICS.iter().map(|it| (it.name, it.unit)), &comparison.variants.outcomes, index),
            "seeds": comparison.whole_runs[index],
            "leaders": comparison.variants.leader_shares(index),
            "faults": comparison.variants.fault_costs(index),
            "over_time": comparison.over_time.get(index),
        })
    };
    let cells = comparison.experiment.cells.iter().map(|cell| &cell.set).enumerate().map(cell);
    json!({
        "scenario": comparison.args.scenario, "interrupted": comparison.interrupted,
        "cells": Vec::from_iter(cells), "conclusion": comparison.conclusion(),
        "set": comparison.experiment.set, "settings": comparison.differing_settings(),
    })
}

/// A cell's value of each name and unit, and its difference from the first cell's.
fn numbers<'a>(
    names: impl Iterator<Item = (&'a str, &'a str)>,
    outcomes: &[Vec<Outcome>],
    cell: usize,
) -> Map<String, Value> {
    let number = |(index, (name, unit)): (usize, (&str, &str))| {
        let value = Estimate::of(outcomes[cell].iter().map(|outcome| outcome.figures[index]));
        let difference = (cell > 0).then(|| Difference::of(index, &outcomes[cell], &outcomes[0]));
        (name.to_owned(), json!({ "unit": unit, "value": value, "difference": difference }))
    };
    names.enumerate().map(number).collect()
}

/// Writes the table, and its units into a file beside it. Returns the path of that file. A pipe or a device gets none.
pub(super) fn write_csv(path: &Path, comparison: &Comparison<'_>) -> Result<Option<PathBuf>, Problem> {
    write_runs(path, comparison).map_err(|error| Problem::Write(path.to_owned(), error.into()))?;
    // `/dev/stdout` is a link, and may lead to a plain file.
    if !path.symlink_metadata().is_ok_and(|metadata| metadata.is_file()) {
        return Ok(None);
    }
    let units = path.with_extension("units.csv");
    write_units(&units, comparison).map_err(|error| Problem::Write(units.clone(), error.into()))?;
    Ok(Some(units))
}

/// The listed faults that struck in any run.
fn faults(Comparison { variants, .. }: &Comparison<'_>) -> BTreeSet<String> {
    (0..variants.names.len())
        .flat_map(|variant| variants.fault_costs(variant))
        .map(|cost| cost.fault)
        .collect()
}

/// The name of each column, its unit, and the part of a run that it covers. The metrics follow the released columns.
fn columns(comparison: &Comparison<'_>) -> Vec<[String; 3]> {
    let label = |name: &str| [name.to_owned(), String::new(), String::new()];
    let number = |name: &str, unit: &str, part: &str| {
        let unit = match unit {
            "" if name.ends_with("bytes per operation") => "B",
            "" if name.ends_with("amplification") => "ratio",
            "" => "count",
            unit => unit,
        };
        [name.replace([' ', '-'], "_"), unit.to_owned(), part.to_owned()]
    };
    let mut columns = vec![label("cell"), label("seed")];
    columns.extend(FIGURES.map(|it| number(it.name, it.unit, "whole run")));
    columns.push(label("wrong"));
    columns
        .extend(METRICS.iter().map(|it| number(&format!("warm {}", it.name), it.unit, "after the warm-up")));
    for fault in faults(comparison) {
        let name = |cost| format!("warm {cost} {}", sanitize(&fault));
        columns.extend(
            ["outage after", "recovery from"].map(|cost| number(&name(cost), "ms", "after the warm-up")),
        );
    }
    columns
}

fn write_units(path: &Path, comparison: &Comparison<'_>) -> csv::Result<()> {
    let mut file = csv::Writer::from_path(path)?;
    file.write_record(["column", "unit", "covers"])?;
    for column in columns(comparison) {
        file.write_record(column)?;
    }
    Ok(file.flush()?)
}

/// One line per cell and seed.
fn write_runs(path: &Path, comparison: &Comparison<'_>) -> csv::Result<()> {
    let Comparison { variants, whole_runs, .. } = comparison;
    let faults = faults(comparison);
    let mut file = csv::Writer::from_path(path)?;
    file.write_record(columns(comparison).into_iter().map(|[name, ..]| name))?;
    for (variant, name) in variants.names.iter().enumerate() {
        for (run, (measured, whole)) in
            variants.outcomes[variant].iter().zip(&whole_runs[variant]).enumerate()
        {
            let mut record = vec![escape_formula(name), whole.seed.to_string()];
            record.extend(whole.figures.iter().map(f64::to_string));
            record.push(escape_formula(measured.wrong.as_deref().unwrap_or_default()));
            record.extend(measured.figures.iter().map(f64::to_string));
            let costs = variants.fault_costs_of_run(variant, run);
            for fault in &faults {
                let cost = costs.iter().find(|cost| cost.fault == *fault);
                let millis = cost.map_or([f64::NAN; 2], |cost| [cost.outage_ms.mean, cost.recovery_ms.mean]);
                record.extend(millis.iter().map(f64::to_string));
            }
            file.write_record(record)?;
        }
    }
    Ok(file.flush()?)
}

/// An apostrophe keeps a spreadsheet from reading the text as a formula (OWASP, "CSV Injection").
fn escape_formula(text: &str) -> String {
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']);
    format!("{}{}", if is_formula { "'" } else { "" }, sanitize(text))
}
