//! A comparison as JSON and as CSV. The released figures cover whole runs. The metrics leave out the warm-up.

use std::path::Path;

use serde_json::{Map, Value, json};
use testbed::compare::{Difference, Estimate, FIGURES, Outcome};
use testbed::metrics::METRICS;

use super::Comparison;
use crate::text::sanitize;

pub(super) fn document(comparison: &Comparison<'_>) -> Value {
    let cell = |(index, set)| {
        json!({
            "name": comparison.variants.names[index],
            "set": set,
            "figures": numbers(FIGURES.iter().map(|it| (it.name, it.unit)), &comparison.whole_runs, index),
            "metrics": numbers(METRICS.iter().map(|it| (it.name, it.unit)), &comparison.variants.outcomes, index),
            "seeds": comparison.whole_runs[index],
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

/// One line per cell and seed. The metrics follow the released columns.
pub(super) fn write_csv(
    path: &Path,
    Comparison { variants, whole_runs, .. }: &Comparison<'_>,
) -> csv::Result<()> {
    let mut file = csv::Writer::from_path(path)?;
    let (figures, metrics) =
        (FIGURES.map(|it| it.name.to_owned()), METRICS.iter().map(|it| format!("warm {}", it.name)));
    let head = ["cell".to_owned(), "seed".to_owned()].into_iter().chain(figures).chain(["wrong".to_owned()]);
    file.write_record(head.chain(metrics).map(|name| name.replace([' ', '-'], "_")))?;
    for ((name, measured), whole) in variants.names.iter().zip(&variants.outcomes).zip(whole_runs) {
        for (measured, whole) in measured.iter().zip(whole) {
            let mut record = vec![escape_formula(name), whole.seed.to_string()];
            record.extend(whole.figures.iter().map(f64::to_string));
            record.push(escape_formula(measured.wrong.as_deref().unwrap_or_default()));
            record.extend(measured.figures.iter().map(f64::to_string));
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
