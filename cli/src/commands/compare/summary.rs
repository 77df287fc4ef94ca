//! The text of a comparison.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use testbed::compare::{Conclusion, Estimate, FaultCost};
use testbed::metrics::METRICS;

use super::Comparison;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{counted, short, span};
use crate::wrap::{LineFolder, fitted_table, hanging, wrapped};

/// The parts are separated by empty lines.
pub(super) fn text(comparison: &Comparison<'_>, out: OutputStream, term: &Terminal) -> String {
    let Comparison { experiment, variants, took, .. } = comparison;
    let conclusion = comparison.conclusion();
    let folder = term.folder(out);
    let seeds = counted(variants.outcomes[0].len() as u64, "seed");
    let mut parts = vec![format!(
        "{}: {}, {seeds} each, in {}\n",
        term.paint(out, Style::Bold, comparison.name()),
        counted(variants.names.len() as u64, "variant"),
        span(*took),
    )];
    parts.push(warnings(comparison, &conclusion, out, term));
    parts.push(settings(comparison));
    parts.push(means(comparison));
    parts.push(fault_costs(comparison));
    parts.push(String::from_iter(conclusion.leaders.iter().map(|line| hanging("", line, 2) + "\n")));
    // In a matrix, the first variant is no natural base.
    if experiment.chosen.is_empty() && !experiment.is_matrix() {
        parts.extend(differences(comparison, folder));
    }
    if variants.names.len() > 1 && !variants.outcomes[0].is_empty() {
        let notes = conclusion.notes.iter().map(|note| hanging("", &note.to_string(), 2) + "\n");
        parts.push(format!(
            "{}\n{}",
            term.paint(out, Style::Bold, claims(&conclusion)),
            String::from_iter(notes)
        ));
    }
    if comparison.interrupted {
        parts.push(format!("interrupted after {seeds}; resume with the remaining seeds\n"));
    }
    parts.retain(|part| !part.is_empty());
    parts.join("\n")
}

/// Each variant without a rank has the command that repeats its first flawed run.
fn warnings(
    comparison: &Comparison<'_>,
    conclusion: &Conclusion,
    out: OutputStream,
    term: &Terminal,
) -> String {
    let variants = &comparison.variants;
    let mut first_flaws =
        (0..variants.names.len()).filter_map(|it| Some((it, variants.flawed(it).first()?.seed)));
    let mut text = String::new();
    // The warnings begin with those about ranks, in the order of the variants.
    for warning in &conclusion.warnings {
        let flaw = first_flaws.next();
        let style = if flaw.is_some() { Style::Red } else { Style::Yellow };
        let _ = writeln!(text, "{}", term.paint(out, style, wrapped("", warning)));
        if let Some((variant, seed)) = flaw {
            text += &term.folder(out).command("  reproduce: ", &comparison.run_line(variant, seed));
        }
    }
    text
}

fn settings(comparison: &Comparison<'_>) -> String {
    let mut text = comparison.memory_note().map_or(String::new(), |note| wrapped("", &note) + "\n");
    let added = &comparison.experiment.added;
    if !added.is_empty() {
        text += &(hanging("", &format!("To be fair, each variant has {}.", added.join(", ")), 2) + "\n");
    }
    let settings = comparison.differing_settings();
    if !settings.is_empty() {
        text += match comparison.experiment.is_matrix() {
            true => "These settings differ, too, while the other keys have their first values:\n",
            false => "These settings differ, too:\n",
        };
    }
    text.extend(settings.iter().map(|setting| hanging("  ", &setting.to_string(), 2) + "\n"));
    text
}

fn claims(conclusion: &Conclusion) -> String {
    let mut lines = Vec::from_iter(conclusion.claims.iter().map(|claim| hanging("", claim, 2)));
    for group in &conclusion.groups {
        lines.push(wrapped("", &group.heading()));
        lines.extend(group.claims.iter().map(|claim| hanging("  ", claim, 2)));
    }
    lines.join("\n")
}

/// The table of the metrics.
fn means(comparison: &Comparison<'_>) -> String {
    let variants = &comparison.variants;
    let metrics = comparison.metrics();
    let ranked = comparison.variants.ranked();
    if ranked.is_empty() || metrics.is_empty() {
        return String::new();
    }
    let row = |metric: &usize| {
        let values = ranked.iter().map(|variant| variants.estimate(*metric, *variant));
        (METRICS[*metric].label(), values.collect())
    };
    let mut text =
        wrapped("", "Each value is a mean after the warm-up ± half its 95 % confidence interval.") + "\n";
    text += &estimates(comparison, metrics.iter().map(row).collect());
    for metric in metrics {
        let is_missing = ranked.iter().any(|variant| !variants.estimate(metric, *variant).mean.is_finite());
        if let Some(need) = METRICS[metric].needs().filter(|_| is_missing) {
            text +=
                &(hanging("  ", &format!("The metric `{}` needs {need}.", METRICS[metric].name), 2) + "\n");
        }
    }
    let mut by_reason = BTreeMap::<_, Vec<_>>::new();
    for metric in comparison.metrics() {
        if let Some(why) = variants.why_no_winner(metric) {
            by_reason.entry(why).or_default().push(METRICS[metric].name);
        }
    }
    for (why, names) in by_reason {
        text += &(hanging("  ", &format!("There is no winner in {}, because {why}.", names.join(", ")), 2)
            + "\n");
    }
    text
}

/// The table of the listed faults.
fn fault_costs(comparison: &Comparison<'_>) -> String {
    let variants = &comparison.variants;
    let costs = Vec::from_iter(variants.ranked().into_iter().map(|variant| variants.fault_costs(variant)));
    let mut rows = Vec::new();
    for fault in BTreeSet::from_iter(costs.iter().flatten().map(|cost| &cost.fault)) {
        let row = |label: &str, part: fn(&FaultCost) -> Estimate| {
            let found = costs.iter().map(|costs| costs.iter().find(|cost| cost.fault == *fault));
            (format!("{label} {fault}"), found.map(|cost| cost.map_or(Estimate::of([]), part)).collect())
        };
        rows.push(row("outage after", |cost| cost.outage_ms));
        rows.push(row("recovery from", |cost| cost.recovery_ms));
    }
    if rows.is_empty() {
        return String::new();
    }
    format!("After each strike of a fault, in ms:\n{}", estimates(comparison, rows))
}

/// A table with a value for each label and ranked variant. The longer of the two lists runs down it.
fn estimates(comparison: &Comparison<'_>, rows: Vec<(String, Vec<Estimate>)>) -> String {
    let variants = &comparison.variants;
    let names = variants.ranked().into_iter().map(|variant| variants.names[variant].clone());
    let mut lines = vec![Vec::from_iter([String::new()].into_iter().chain(names))];
    for (label, values) in rows {
        lines.push([label].into_iter().chain(values.into_iter().map(mean_text)).collect());
    }
    if lines[0].len() > lines.len() {
        let column = |at: usize| lines.iter().map(|line| line[at].clone()).collect();
        lines = (0..lines[0].len()).map(column).collect();
    }
    fitted_table(&lines)
}

/// The clear differences from the first ranked variant, and for each other a seed that shows one.
fn differences(comparison: &Comparison<'_>, folder: LineFolder) -> Vec<String> {
    let variants = &comparison.variants;
    let metrics = comparison.clear_metrics();
    let ranked = comparison.variants.ranked();
    let Some((&base, others)) = ranked.split_first().filter(|_| !metrics.is_empty()) else {
        return Vec::new();
    };
    let base_name = &variants.names[base];
    let head =
        [String::new()].into_iter().chain(others.iter().map(|it| variants.names[*it].clone())).collect();
    let line = |metric: &usize| {
        let value = |variant: &usize| match variants.differ(*metric, *variant, base) {
            true => difference_text(variants.difference(*metric, *variant, base).paired),
            false => "-".to_owned(),
        };
        [METRICS[*metric].label()].into_iter().chain(others.iter().map(value)).collect()
    };
    let table = fitted_table(&Vec::from_iter([head].into_iter().chain(metrics.iter().map(line))));
    let example = |&variant: &usize| {
        let metric = *metrics.iter().find(|metric| variants.differ(**metric, variant, base))?;
        let (seed, by) = variants.difference(metric, variant, base).furthest?;
        let name = &variants.names[variant];
        let label = METRICS[metric].label();
        let by = difference_text(Estimate::of([by]));
        let heading =
            wrapped("", &format!("seed {seed} separates {name} from {base_name} most ({label}: {by}):"));
        let commands = [variant, base].map(|it| folder.command("  ", &comparison.run_line(it, seed)));
        Some(format!("{heading}\n{}", commands.concat()))
    };
    let first = format!("Clear differences from {base_name}, paired by seed:\n{table}");
    [first].into_iter().chain(others.iter().filter_map(example)).collect()
}

/// A mean, with its interval if there are enough seeds for one.
pub(super) fn mean_text(Estimate { mean, half_width }: Estimate) -> String {
    let text = |number: f64| if mean < 1.0 { format!("{number:.3}") } else { short(number) };
    match (mean.is_finite(), half_width.is_finite()) {
        (false, _) => "-".to_owned(),
        (true, false) => text(mean),
        (true, true) => format!("{} ± {}", text(mean), text(half_width)),
    }
}

/// A difference with its sign and its interval.
pub(super) fn difference_text(paired: Estimate) -> String {
    let sign = if paired.mean < 0.0 { "−" } else { "+" };
    format!("{sign}{}", mean_text(Estimate { mean: paired.mean.abs(), ..paired }))
}
