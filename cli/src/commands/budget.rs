//! `seedbed budget`: learns what operations cost under faults, and prints `check.cost` and `check.usual`.
//!
//! Both hold only for the scenario on which they were measured, so `--set` turns them off.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use serde::{Deserialize, Serialize};
use serde_json::{Map, json};
use testbed::batch::{RunLimits, Runner};
use testbed::cost::COSTS;
use testbed::report::{Ending, FindingKind};
use testbed::scenario::Seeds;
use testbed::{RunContext, RunResult, RunSpec, Seed, Verdict, usual};

use super::reproduce;
use super::sweep::progress::{ProgressReporter, RunCounts};
use crate::args::JOBS_MAX;
use crate::changes::ScenarioChanges;
use crate::exit::Exit;
use crate::float_bits;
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
    let pool = ThreadPool::of(args.jobs);
    let watch = Stopwatch::start();
    let mut progress = ProgressReporter::start(Some(args.seeds.len()), None, None, term);
    let mut ended = 0;
    let runner = Runner::new(&pool).with_progress(move || {
        ended += 1;
        progress.tick(watch.elapsed(), || RunCounts { runs: ended, violations: 0 });
    });
    let mut runs = Vec::new();
    let mut values = Vec::new();
    let mut failure = None;
    runner.in_order(
        args.seeds.iter(),
        |seed, limits| scenario.spec(*seed, None).map(|spec| Sample::of(&spec, limits)),
        |sample| matches!(sample, Sample::Failed(..)),
        |sample| match sample {
            Sample::Passed { costs, usual } => {
                runs.push(costs);
                values.push(usual);
            }
            Sample::Failed(seed, ending) => failure = Some((seed, ending)),
        },
    )?;
    drop(runner);
    if let Some((seed, ending)) = failure {
        Problem::check_input(format_args!("seed {seed}"), &ending)?;
        let help = format!(
            "budgets are learnt from runs that pass; see {}",
            reproduce(scenario.source(), &ScenarioChanges::default(), seed)
        );
        return Err(Problem::refused(format!("seed {seed}: {}", Verdict::from(ending)), help));
    }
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

/// The facts that a budget needs of one run.
#[derive(Serialize, Deserialize)]
enum Sample {
    Passed {
        /// In the order of [`COSTS`].
        #[serde(with = "float_bits")]
        costs: Vec<f64>,
        /// Its values for the usual claims.
        #[serde(with = "float_bits")]
        usual: Vec<f64>,
    },
    Failed(Seed, Ending),
}

impl Sample {
    fn of(spec: &RunSpec, limits: &RunLimits<'_>) -> Self {
        let RunResult { ending, report, measurements, .. } = match limits.run(spec, RunContext::default()) {
            Ok(run) => run,
            Err(unfinished) => return Self::Failed(spec.seed, Ending::Limit(unfinished)),
        };
        // This command computes a new cost budget. So accept a run whose only violation is exceeding the old budget.
        if ending != Ending::Passed && ending.violation().is_none_or(|it| it.kind != FindingKind::Cost) {
            return Self::Failed(spec.seed, ending);
        }
        let costs = COSTS.iter().map(|cost| cost.of(&report)).collect();
        Self::Passed { costs, usual: usual::values(&measurements) }
    }
}
