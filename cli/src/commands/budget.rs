//! `seedbed budget`: learns what operations cost under faults, and prints `check.cost` and `check.usual`.

use std::path::PathBuf;
use std::sync::{Mutex, OnceLock};

use clap::{Args, ValueHint};
use serde_json::{Map, json};
use testbed::cost::COSTS;
use testbed::report::FindingKind;
use testbed::scenario::{Scenario, Seeds};
use testbed::shrink::Workers;
use testbed::{RunContext, RunResult, Seed, Verdict, usual};

use super::reproduce;
use super::sweep::progress::{ProgressReporter, RunCounts};
use crate::args::JOBS_MAX;
use crate::changes::ScenarioChanges;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::scenarios;
use crate::stopwatch::Stopwatch;
use crate::term::Terminal;
use crate::text::{count, counted, one_line, short, table};
use crate::thread_pool::ThreadPool;

/// A budget is this many times the highest cost seen. Costs under faults have a long tail.
const MARGIN: f64 = 3.0;
const SEEDS_MAX: u64 = 1_000_000;

#[derive(Debug, Args)]
pub(crate) struct BudgetArgs {
    /// The scenario: a file, or a name from `seedbed list scenarios`
    #[arg(value_hint = ValueHint::FilePath)]
    scenario: PathBuf,
    /// Select one row of the scenario
    #[arg(long, value_name = "NAME")]
    row: Option<String>,
    /// The seeds to learn from
    #[arg(long, value_name = "A..B", default_value = "0..1000")]
    seeds: Seeds,
    /// Parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    jobs: Option<u16>,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(args: &BudgetArgs, term: &Terminal) -> Result<Exit, Problem> {
    if args.seeds.len() > SEEDS_MAX {
        return Err(Problem::refused(
            format!("at most {} seeds can be used", count(SEEDS_MAX)),
            "try --seeds 0..1000",
        ));
    }
    let scenario = scenarios::load_row(&args.scenario, &[], args.row.as_deref())?;
    let runs: Vec<_> = (0..args.seeds.len()).map(|_| OnceLock::new()).collect();
    let (progress, watch) =
        (Mutex::new(ProgressReporter::start(Some(args.seeds.len()), None, None, term)), Stopwatch::start());
    ThreadPool::of(args.jobs).until(runs.len(), &|index| {
        progress
            .lock()
            .expect("a worker panicked while holding the progress lock")
            .tick(watch.elapsed(), || RunCounts { runs: index as u64, violations: 0 });
        runs[index].get_or_init(|| costs(&scenario, args.seeds.get(index as u64))).is_err()
    });
    drop(progress);
    let (mut runs, values): (Vec<_>, Vec<_>) =
        runs.into_iter().map_while(OnceLock::into_inner).collect::<Result<_, _>>()?;
    let claims = usual::learn(&values);
    let mut table_lines = vec![["per operation", "median", "p99", "highest"].map(str::to_owned).to_vec()];
    let (mut budgets, mut document) = (Vec::new(), Map::new());
    for (index, cost) in COSTS.iter().enumerate() {
        runs.sort_by(|one, other| one[index].total_cmp(&other[index]));
        let [median, p99, highest] =
            [50, 99, 100].map(|rank| runs[(runs.len() * rank).div_ceil(100) - 1][index]);
        let budget = (MARGIN * highest).ceil() as u64;
        table_lines.push(vec![cost.name.to_owned(), short(median), short(p99), short(highest)]);
        budgets.push(format!("{} = {budget}", cost.name));
        document.insert(
            cost.name.to_owned(),
            json!({ "median": median, "p99": p99, "highest": highest, "budget": budget }),
        );
    }
    document.insert("usual".to_owned(), json!(claims));
    if args.json {
        term.json(&document.into());
    }
    let (name, runs, budgets) =
        (one_line(&scenario.name()), counted(args.seeds.len(), "run"), budgets.join(", "));
    let text = format!(
        "{name}: {runs}\n{}add this line under [check]:\ncost = {{ {budgets} }}\n",
        table(2, &table_lines)
    );
    let claims =
        String::from_iter(claims.iter().map(|claim| format!("\"{}\" = {}\n", claim.that, claim.share)));
    term.write(Terminal::people(args.json), &format!("{text}and add this table:\n[check.usual]\n{claims}"));
    Ok(Exit::Holds)
}

/// The costs of one run, and its values for the usual claims.
fn costs(scenario: &Scenario, seed: Seed) -> Result<([f64; COSTS.len()], Vec<f64>), Problem> {
    let RunResult { report, measurements, .. } =
        testbed::run_spec(&scenario.spec(seed, None)?, RunContext::default());
    match &report.verdict {
        Verdict::Ok => {}
        // This command computes a new cost budget. So accept a run whose only violation is exceeding the old budget.
        Verdict::Violation(finding) if finding.kind() == FindingKind::Cost => {}
        other => {
            let help = format!(
                "budgets are learnt from runs that pass; see {}",
                reproduce(scenario.source(), &ScenarioChanges::default(), seed)
            );
            return Err(Problem::refused(format!("seed {seed}: {other}"), help));
        }
    }
    Ok((COSTS.map(|cost| cost.of(&report)), usual::values(&measurements)))
}
