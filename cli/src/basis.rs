//! The facts on which a pass rests, in words.

use testbed::report::{Basis, BasisFact, Depth, RunWarning};

use crate::text::{count, counted, one_line, span};
use crate::wrap::wrapped;

/// The most names in one list. A folder may hold hundreds of commands.
const NAMES_MAX: usize = 6;

/// The lines of a summary. Empty if the runs have no basis.
pub(crate) fn text(basis: &Basis, indent: usize) -> String {
    let line = |(label, words): (&str, String)| {
        wrapped(&format!("{:indent$}{label:<11} ", ""), &one_line(&words)) + "\n"
    };
    rows(basis).into_iter().map(line).collect()
}

/// Each label with its words.
pub(crate) fn rows(basis: &Basis) -> Vec<(&'static str, String)> {
    if basis.runs() == 0 {
        return Vec::new();
    }
    let checked = list(basis, check).unwrap_or_else(|| "only that no process failed".to_owned());
    let unchecked = list(basis, stopped_command);
    let unchecked = unchecked.map(|names| format!("the exit of {names}, which still ran at the end"));
    let mut rows = vec![
        ("checked", Some(checked)),
        ("not checked", unchecked),
        ("at the end", list(basis, service)),
        ("faults hit", Some(faults(basis))),
    ];
    // The summary of one run lists its faults and its operations.
    if basis.runs() > 1 {
        rows.push(("outages", outages(basis.depth())));
        rows.push(("answered", answers(basis.depth())));
    }
    rows.into_iter().filter_map(|(label, words)| Some((label, words?))).collect()
}

/// A warning, with the number of its runs unless all have it.
pub(crate) fn gap(warning: &RunWarning, runs: u64, basis: &Basis) -> String {
    let share = if runs < basis.runs() { format!("in {}, ", share(runs, basis)) } else { String::new() };
    format!("{share}{warning}")
}

fn share(runs: u64, basis: &Basis) -> String {
    format!("{} of {}", count(runs), counted(basis.runs(), "passing run"))
}

/// Joins the words of some facts. A fact that holds in only some runs gets their number.
fn list(basis: &Basis, words: impl Fn(&BasisFact) -> Option<String>) -> Option<String> {
    let item = |(fact, runs)| {
        let some = if runs < basis.runs() { format!(" ({})", counted(runs, "run")) } else { String::new() };
        Some(words(fact)? + &some)
    };
    let mut items = Vec::from_iter(basis.facts().filter_map(item));
    if items.len() > NAMES_MAX {
        let others = items.split_off(NAMES_MAX - 1);
        items.push(format!("and {} more", others.len()));
    }
    (!items.is_empty()).then(|| items.join(", "))
}

fn check(fact: &BasisFact) -> Option<String> {
    match fact {
        BasisFact::Finished(name) => Some(format!("`{name}`")),
        BasisFact::History => Some("the history".to_owned()),
        BasisFact::Assertions => Some("assertions".to_owned()),
        BasisFact::Output => Some("the output".to_owned()),
        BasisFact::Redundancy => Some("redundancy".to_owned()),
        BasisFact::Agreement(name) => Some(format!("the states of {name}")),
        _ => None,
    }
}

fn stopped_command(fact: &BasisFact) -> Option<String> {
    if let BasisFact::Stopped(name) = fact { Some(format!("`{name}`")) } else { None }
}

fn service(fact: &BasisFact) -> Option<String> {
    match fact {
        BasisFact::Answered(name) => Some(format!("{name} answered")),
        BasisFact::Up(name) => Some(format!("{name} was up")),
        BasisFact::Completed(name) => Some(format!("{name} had exited")),
        _ => None,
    }
}

fn faults(basis: &Basis) -> String {
    match basis.runs_with(&BasisFact::FaultReached) {
        0 if basis.runs_with(&BasisFact::FaultStruck) == 0 => "nothing, because none fired".to_owned(),
        0 => "nothing that was in use".to_owned(),
        _ if basis.runs() == 1 => "the system".to_owned(),
        runs => format!("the system, in {}", share(runs, basis)),
    }
}

fn outages(Depth { outages, outage_time, longest_outage, .. }: Depth) -> Option<String> {
    (outages > 0).then(|| {
        let mean = outage_time.div_f64(outages as f64);
        format!("{}, of {} on average and up to {}", count(outages), span(mean), span(longest_outage))
    })
}

fn answers(Depth { operations, answered, .. }: Depth) -> Option<String> {
    let percent = (100 * answered).checked_div(operations)?;
    Some(format!("{percent} % of {}", counted(operations, "operation")))
}
