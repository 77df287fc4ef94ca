//! `seedbed sweep`: runs scenarios with many seeds.
//!
//! ```text
//!                                       ┌→ summary, JSON
//! flags, seedbed.toml → Work → Sweep ───┼→ JUnit, annotations
//!                                       └→ page
//! ```
//!
//! The sweep itself is [`testbed::sweep`]. This module adds threads, signals, the wall clock and all outputs.
//!
//! `--timeout` is checked only between simulated events, so it cannot interrupt an endless loop in a protocol or a
//! storage engine. A watchdog aborts the sweep if simulated time stands still. It prints the stuck scenario and seed,
//! but no summary. Saved replays and results are kept.

mod annotations;
pub(crate) mod args;
mod bundles;
pub(super) mod config;
mod coverage;
mod errors;
mod finding;
mod json;
mod junit;
mod notes;
mod page;
pub(super) mod progress;
mod summary;
mod work;
pub(super) mod workers;

use std::path::Path;
use std::time::Duration;

use testbed::sweep::saved::{ReplayFolder, SweepStore};
use testbed::sweep::{End, Sweep};
use testbed::units::format_duration;

use crate::args::LimitArgs;
use crate::exit::Exit;
use crate::interrupt;
use crate::limits::Limits;
use crate::problem::Problem;
use crate::scenarios;
use crate::stopwatch::Stopwatch;
use crate::term::Terminal;
use crate::text::command_line;
use crate::thread_pool::threads;
use crate::triage::{self, Search, job_summary};
use crate::version::VERSION;
use args::{MAX_FAILURES, OutputArgs, SweepArgs, flag, option};
use progress::{ProgressReporter, RunCounts};

/// Why a sweep or a hunt with nothing but known findings is inconclusive.
pub(super) const ONLY_KNOWN_FINDINGS: &str = "no run passed, and known findings may hide others";

/// A sweep that has ended, with the facts that only the command knows.
pub(super) struct SweepReport<'a> {
    pub(super) sweep: Sweep<'a>,
    /// Elapsed time; for a merge, the sum over all shards.
    pub(super) took: Duration,
    /// The command that does the remaining work.
    pub(super) go_on: Option<String>,
}

/// Runs a sweep on this machine.
pub(crate) fn run(mut args: SweepArgs, term: &Terminal) -> Result<Exit, Problem> {
    let work = config::load(&mut args, term);
    let mut work = work.inspect_err(|problem| {
        term.annotate(Terminal::people(args.output.json.is_some()), &annotations::of_problem(problem));
        // The sweep cannot start. Still overwrite the report files, so that CI does not show an earlier sweep's
        // results. Ignore a write error here, because `problem` is the error to report.
        let _ = prepare(&args.output);
    })?;
    if args.work.seeds.is_none() && args.time.is_none() {
        return Err(Problem::refused(
            "the sweep needs --seeds <A..B>|--for <DURATION>",
            "add --seeds 0..1000, or set `seeds` in seedbed.toml",
        ));
    }
    if args.isolate {
        let unknown = |_| Problem::refused("the path of this program is unknown", "leave out --isolate");
        work.isolation = vec![std::env::current_exe().map_err(unknown)?.into()];
    }
    if args.coverage {
        coverage::enable(&mut work)?;
    }
    let mut store = SweepStore::new(ReplayFolder::open(args.out(), VERSION)?);
    prepare(&args.output)?;
    let watch = Stopwatch::start();
    let mut sweep = Sweep::new(&work);
    let mut progress = ProgressReporter::start(work.runs(), args.time, args.output.json, term);
    if args.resume {
        store.resume(&mut sweep, &mut progress)?;
    }
    progress.skip(sweep.known);

    let max_failures = args.max_failures.unwrap_or(MAX_FAILURES);
    let ended = workers::run(&work, sweep.pending(), args.jobs, |done| {
        if let Some((task, record)) = done {
            store.add(&mut sweep, task, &record, &mut progress);
        }
        progress.tick(watch.elapsed(), || RunCounts::of(&sweep));
        let is_late = args.time.is_some_and(|time| watch.elapsed() >= time);
        // The runs that have begun still count, and must not take the proof of a shift away.
        let shifts = sweep.scenarios.iter().flat_map(|totals| totals.shifts());
        let shifts = shifts.filter(|shift| shift.survives(threads(args.jobs) as u64)).count();
        let is_enough = finding::count(&sweep) + shifts >= max_failures as usize;
        Ok(is_enough.then_some(End::Failures).or(is_late.then_some(End::Time)))
    });
    drop(progress);
    sweep.end = match ended {
        Ok(_) if interrupt::is_requested() => End::Interrupted,
        Ok(end) => end,
        Err(_) => End::Refused,
    };
    let took = watch.elapsed();
    let go_on = go_on(&args, &sweep, took);
    let report = SweepReport { sweep, took, go_on };
    scenarios::warn_of_changed_files(&work.scenarios);
    let exit = show(&report, &args.output, (args.out(), args.jobs), term)?;
    if args.pack {
        bundles::write(&report.sweep, Terminal::people(args.output.json.is_some()), term);
    }
    ended.map(|_| if interrupt::is_requested() && exit != Exit::BadInput { Exit::Interrupted } else { exit })
}

/// Checks the output files before the work starts.
pub(super) fn prepare(output: &OutputArgs) -> Result<(), Problem> {
    output.junit.as_deref().map_or(Ok(()), junit::begin)?;
    output.triage.prepare()
}

/// Examines the findings of a sweep that has ended, and writes every output. `replays` is its folder of replays.
pub(super) fn show(
    report: &SweepReport<'_>,
    output: &OutputArgs,
    (replays, jobs): (&Path, Option<u16>),
    term: &Terminal,
) -> Result<Exit, Problem> {
    // The experiments may take minutes, and CI may end the job meanwhile.
    let junit = output.junit.as_deref().map_or(Ok(()), |path| junit::write(report, path));
    let work = report.sweep.work;
    let limits = Limits::new(LimitArgs { timeout: work.timeout, memory: work.memory }, threads(jobs))?;
    let limits = work.isolation.is_empty().then_some(limits);
    let search = Search {
        scenarios: &work.scenarios,
        bug: work.bug,
        out: replays,
        args: &output.triage,
        jobs,
        limits,
        is_awaited: false,
    };
    let triage = search.triage(finding::leads(&report.sweep), term);

    let out = Terminal::people(output.json.is_some());
    json::end(report, &triage, output.json, term);
    term.annotate(out, &annotations::of(&report.sweep));
    term.write(out, &term.folder(out).text(&coverage::text(report.sweep.work, output.verbose), 4));
    term.write(out, &summary::text(report, &triage, output.verbose, out, term));
    let verdicts = summary::verdicts(&report.sweep, &report.sweep.scenarios);
    job_summary::write(&triage, &format!("Sweep of {}: {verdicts}", summary::title(&report.sweep)), term);
    junit?;
    output.triage.page.write(term, || triage::page::chapters(&triage, page::overview(report)))?;
    // The summary has a note for each scenario. A script that sees the exit code 2 looks for an error on stderr.
    let mut scenarios = report.sweep.scenarios.iter();
    if let Some((scenario, bad)) = scenarios.find_map(|it| Some((it.scenario, it.bad_input.as_ref()?))) {
        Problem::bad_input(format_args!("seed {} of {}", bad.first, scenario.name()), &bad.why).show(term);
    }
    Ok(report.sweep.conclusion().into())
}

/// The command that runs the remaining seeds. It gets the rest of `--for` and `--max-failures`, or the full
/// value if nothing is left.
fn go_on(args: &SweepArgs, sweep: &Sweep<'_>, took: Duration) -> Option<String> {
    let rest = sweep.seeds_left()?;
    let time = args.time.map(|time| match time.saturating_sub(took) {
        Duration::ZERO => time,
        left => Duration::from_secs(left.as_secs() + 1).min(time),
    });
    let found = finding::count(sweep) as u32;
    let most = args.max_failures.unwrap_or(MAX_FAILURES);
    let left = if found < most { most - found } else { most };
    // With `--resume`, the next sweep reloads this sweep's results. It skips the finished seeds itself, so pass all
    // seeds. It counts the reloaded findings towards `--max-failures`, so add their number to the limit. Without
    // `--resume`, pass only the remaining seeds.
    let (seeds, most) = if args.resume { (&sweep.work.seeds, found + left) } else { (&rest, left) };
    let mut words = args.work.words(seeds);
    words.extend(option("for", time.map(format_duration)));
    words.extend(option("jobs", args.jobs));
    words.extend(flag("isolate", args.isolate));
    words.extend(flag("pack", args.pack));
    words.extend(flag("coverage", args.coverage));
    words.extend(option(
        "max-failures",
        (most != MAX_FAILURES || args.max_failures.is_some()).then_some(most),
    ));
    words.extend(option("out", [args.out().display()]));
    words.extend(flag("resume", args.resume).into_iter().chain(flag("fresh", args.fresh)));
    words.extend(args.output.words());
    Some(command_line(&words))
}
