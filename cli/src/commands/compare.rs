//! `seedbed compare`: the same faults and the same clients against every variant of a scenario.

mod export;
mod page;
mod summary;
mod variants;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use testbed::batch::RunLimits;
use testbed::compare::{Cell, Conclusion, Outcome, OverTime, RunFacts, Setting, Variants, engine_memory};
use testbed::metrics::METRICS;
use testbed::report::Ending;
use testbed::show::Curves;
use testbed::{RunContext, RunSpec, Seed};

use self::variants::Experiment;
pub(crate) use self::variants::{axis, bounded};
use super::{reject_unreachable_bug, reproduce};
use crate::args::CompareArgs;
use crate::changes::ScenarioChanges;
use crate::exit::Exit;
use crate::problem::Problem;
use crate::progress_line::ProgressLine;
use crate::scenarios;
use crate::stopwatch::Stopwatch;
use crate::term::{OutputStream, Terminal};
use crate::text::{bytes, count};
use crate::thread_pool::ThreadPool;
use crate::views;
use crate::{float_bits, interrupt};

/// The results of all variants, each in the same seed order.
struct Comparison<'a> {
    args: &'a CompareArgs,
    experiment: Experiment,
    variants: Variants,
    /// The released figures of each variant, which include the warm-up.
    whole_runs: Vec<Vec<Outcome>>,
    /// The service times of each variant. They are empty unless a report was requested.
    curves: Vec<Curves>,
    /// The first seed of each variant.
    over_time: Vec<OverTime>,
    /// The length of their intervals.
    interval: Duration,
    /// The first run with bad input.
    bad_input: Option<Problem>,
    interrupted: bool,
    took: Duration,
}

impl Comparison<'_> {
    /// The scenario's name, without that of a compared row.
    fn name(&self) -> String {
        let scenario = &self.experiment.cells[0].scenario;
        let (name, row) =
            (scenario.name(), scenario.source().row.as_ref().filter(|_| self.experiment.axes.is_empty()));
        name[..name.len() - row.map_or(0, |row| row.len() + 1)].to_owned()
    }

    /// The indices of the metrics to show.
    fn metrics(&self) -> Vec<usize> {
        // A B-tree counts each page on the way to a key, and an LSM tree only blocks of data.
        let is_comparable = |metric: &usize| {
            !(self.experiment.varies_engine() && METRICS[*metric].name == "engine cache hits")
        };
        match &self.experiment.chosen[..] {
            [] => {
                (0..METRICS.len()).filter(|metric| self.variants.has(*metric)).filter(is_comparable).collect()
            }
            chosen => chosen.to_vec(),
        }
    }

    /// Those in which some ranked variant differs clearly from the first.
    fn clear_metrics(&self) -> Vec<usize> {
        let ranked = self.variants.ranked();
        let differs = |metric: &usize| ranked.iter().any(|it| self.variants.differ(*metric, *it, ranked[0]));
        self.metrics().into_iter().filter(differs).collect()
    }

    fn conclusion(&self) -> Conclusion {
        self.claims().with_notes(&self.variants, &self.experiment.specs, &self.experiment.chosen)
    }

    /// The conclusion without its leaders and its notes.
    fn claims(&self) -> Conclusion {
        match self.experiment.is_matrix() {
            true => self.variants.conclude_matrix(&self.metrics(), &self.experiment.axes),
            false => self.variants.conclude(&self.metrics(), self.experiment.varies_load()),
        }
    }

    fn exit(&self) -> Exit {
        let count = self.variants.names.len();
        if self.interrupted {
            Exit::Interrupted
        } else if (0..count).any(|variant| self.variants.has_violation(variant)) {
            Exit::Violation
        } else if self.variants.ranked().len() < count {
            Exit::Inconclusive
        } else {
            Exit::Holds
        }
    }

    fn differing_settings(&self) -> Vec<Setting> {
        Setting::differing(&self.experiment.specs, &self.variants.names, &self.experiment.axes)
    }

    /// A sentence about the memory of compared engines.
    fn memory_note(&self) -> Option<String> {
        if !self.experiment.varies_engine() {
            return None;
        }
        // Another axis may vary the memory, so an engine can have several sizes.
        let sizes = self.experiment.specs.iter().map(|spec| (&spec.engine.name, engine_memory(spec)));
        let mut by_engine = BTreeMap::<_, BTreeSet<_>>::new();
        for (engine, size) in sizes {
            by_engine.entry(engine).or_default().insert(size);
        }
        let text = |sizes: &BTreeSet<Option<usize>>| {
            let size = |size: &Option<usize>| size.map_or("no limit".to_owned(), |size| bytes(size as u64));
            Vec::from_iter(sizes.iter().map(size)).join(" or ")
        };
        let first = by_engine.values().next()?;
        if by_engine.values().all(|sizes| sizes == first) {
            return Some(format!("Each engine has {} of memory.", text(first)));
        }
        let each =
            Vec::from_iter(by_engine.iter().map(|(engine, sizes)| format!("{engine} has {}", text(sizes))));
        let has_limits = by_engine.values().flatten().all(Option::is_some);
        let remedy = if has_limits { " Give only `engine.memory` to make it equal." } else { "" };
        Some(format!("The engines' memory differs: {}.{remedy}", each.join(", ")))
    }

    /// The command line that reproduces one seed of a variant.
    fn run_line(&self, variant: usize, seed: Seed) -> String {
        let (cell, changes) = (&self.experiment.cells[variant], &self.args.changes);
        let set = [self.experiment.set.as_slice(), &cell.set].concat();
        reproduce(
            cell.scenario.source(),
            &ScenarioChanges { set, images: Vec::new(), ..changes.clone() },
            seed,
        )
    }
}

/// Runs every variant with every seed and reports the differences.
pub(crate) fn run(args: &CompareArgs, term: &Terminal) -> Result<Exit, Problem> {
    let experiment = Experiment::of(args)?;
    experiment.cells.iter().try_for_each(|cell| scenarios::examine(&cell.scenario))?;
    reject_unreachable_bug(args.changes.bug, experiment.cells.iter().map(|cell| &cell.scenario))?;
    args.csv.as_deref().map_or(Ok(()), views::prepare)?;
    args.page.prepare()?;
    let comparison = compare(args, experiment, term)?;
    if args.json {
        term.json(&export::document(&comparison));
    }
    let units = args.csv.as_deref().map(|path| interrupt::defer(|| export::write_csv(path, &comparison)));
    let units = units.transpose()?.flatten();
    let out = Terminal::people(args.json);
    term.write(out, &summary::text(&comparison, out, term));
    if let Some(units) = units {
        term.write(OutputStream::Stderr, &format!("units       {}\n", units.display()));
    }
    args.page.write(term, || vec![page::chapter(&comparison).pack(None, 1)])?;
    let exit = comparison.exit();
    comparison.bad_input.map_or(Ok(exit), Err)
}

fn compare<'a>(
    args: &'a CompareArgs,
    experiment: Experiment,
    term: &Terminal,
) -> Result<Comparison<'a>, Problem> {
    let Experiment { cells, seeds, .. } = &experiment;
    let watch = Stopwatch::start();
    let total = usize::try_from(seeds.len()).unwrap_or(usize::MAX).saturating_mul(cells.len());
    let interval =
        OverTime::interval(experiment.specs.iter().map(|spec| spec.until).max().unwrap_or_default());
    let mut curves = vec![Curves::new(interval); cells.len()];
    let pool = ThreadPool::of(args.jobs);
    let mut line = ProgressLine::new(term);
    let mut ended = 0;
    let runner = interrupt::runner(&pool).with_progress(move || {
        ended += 1;
        line.show(format!("{} of {} runs", count(ended), count(total as u64)));
    });
    // Every variant runs a seed before the next seed starts, so that an interrupted comparison has results for all.
    let tasks = seeds.iter().flat_map(|seed| (0..cells.len()).map(move |cell| (seed, cell)));
    let mut runs = Vec::new();
    let end = runner.in_order(
        tasks,
        |&(seed, cell), limits| {
            let spec = cells[cell].scenario.spec(seed, args.changes.bug);
            let interval = (seed == seeds.get(0)).then_some(interval);
            spec.map(|spec| run_cell(&spec, args.page.is_wanted(), interval, limits))
        },
        Option::is_none,
        |run| {
            let Some(mut run) = run else { return };
            // The service times of all runs would take much memory, so add them at once.
            let latencies = std::mem::take(&mut run.latencies_us).into_iter().map(Duration::from_micros);
            curves[runs.len() % cells.len()].add_latencies(latencies);
            runs.push(run);
        },
    )?;
    drop(runner);
    // The variants are compared seed by seed. So drop a seed that did not run in every variant.
    runs.truncate(runs.len() - runs.len() % cells.len());
    let (mut measured, mut whole_runs) = (vec![Vec::new(); cells.len()], vec![Vec::new(); cells.len()]);
    let mut facts = vec![Vec::new(); cells.len()];
    let over_time = runs.iter_mut().take(cells.len()).filter_map(|run| run.over_time.take()).collect();
    let mut bad_input = None;
    for (cell, run) in (0..cells.len()).cycle().zip(runs) {
        if bad_input.is_none() {
            let name = format!("seed {} of {}", run.whole.seed, cells[cell].name());
            bad_input = Problem::check_input(name, &run.ending).err();
        }
        measured[cell].push(run.measured);
        whole_runs[cell].push(run.whole);
        facts[cell].push(run.facts);
    }
    let mut variants = Variants::new(cells.iter().map(Cell::name).collect(), measured);
    variants.needs_answers = cells.iter().any(|cell| cell.scenario.has_clients());
    Ok(Comparison {
        args,
        experiment,
        variants: variants.with_facts(facts),
        whole_runs,
        curves,
        over_time,
        interval,
        bad_input,
        interrupted: end.is_interrupted,
        took: watch.elapsed(),
    })
}

/// The facts that a comparison reads of one run.
#[derive(Serialize, Deserialize)]
struct CellRun {
    ending: Ending,
    /// The outcome after the warm-up.
    #[serde(with = "ExactOutcome")]
    measured: Outcome,
    #[serde(with = "ExactOutcome")]
    whole: Outcome,
    facts: RunFacts,
    /// The service times after the warm-up.
    latencies_us: Vec<u64>,
    over_time: Option<OverTime>,
}

/// The released JSON of an outcome has `null` for both NaN and infinity.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Outcome")]
struct ExactOutcome {
    seed: Seed,
    #[serde(with = "float_bits")]
    figures: Vec<f64>,
    wrong: Option<String>,
}

/// With an `interval`, the result has the run over time. Returns `None` if the run is cancelled.
fn run_cell(
    spec: &RunSpec,
    keeps_latencies: bool,
    interval: Option<Duration>,
    limits: &RunLimits<'_>,
) -> Option<CellRun> {
    let run = limits.run(spec, RunContext::default()).ok()?;
    let mut latencies_us = Vec::new();
    if keeps_latencies {
        latencies_us
            .extend(run.measurements.operations().filter_map(|it| Some(it.service?.as_micros() as u64)));
    }
    Some(CellRun {
        measured: Outcome::measured(&run),
        whole: Outcome::of(&run.report),
        facts: RunFacts::of(&run),
        latencies_us,
        over_time: interval.map(|interval| OverTime::of(&run, interval)),
        ending: run.ending,
    })
}
