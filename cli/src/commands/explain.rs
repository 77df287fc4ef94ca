//! `seedbed explain`: the chance of a replay's failure over time, and the moment at which it jumps.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use serde_json::json;
use testbed::RunContext;
use testbed::batch::Runner;
use testbed::explain::{Chance, Explanation, Jump, Resolution, explain_on};
use testbed::replay::SavedRun;
use testbed::show;
use testbed::timeline::Keep;
use testbed::view::page::{Chapter, Packed, Plot, Series, Tone};

use super::replay_line;
use crate::args::JOBS_MAX;
use crate::exit::Exit;
use crate::guests::{ReplayInputs, warn_of_misses};
use crate::problem::Problem;
use crate::progress_line::ProgressLine;
use crate::snapshots;
use crate::term::{Style, Terminal};
use crate::text::{as_called, counted, one_line};
use crate::thread_pool::ThreadPool;
use crate::views::HtmlReportArgs;
use crate::wrap::{width, wrapped};

/// The height of the curve in a terminal, in lines.
const CURVE_HEIGHT: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct ExplainArgs {
    /// The replay of a failure
    #[arg(value_hint = ValueHint::FilePath)]
    replay: PathBuf,
    /// How many moments to branch at
    #[arg(long, value_name = "N", default_value_t = 60, value_parser = clap::value_parser!(u32).range(3..=1000))]
    moments: u32,
    /// How many futures each moment gets
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    futures: u32,
    /// Parallel runs [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=JOBS_MAX))]
    jobs: Option<u16>,
    #[command(flatten)]
    commands: ReplayInputs,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    page: HtmlReportArgs,
}

pub(crate) fn run(args: &ExplainArgs, term: &Terminal) -> Result<Exit, Problem> {
    let replay = args.commands.load_run(&args.replay)?;
    let (scenario, out) = (replay.scenario.parse()?, Terminal::people(args.json));
    args.page.prepare()?;
    let now = testbed::run_spec(&replay.spec, RunContext::default());
    Problem::check_input(args.replay.display(), &now.ending)?;
    if !replay.fails_alike(&now.report) {
        term.write(
            out,
            &format!(
                "the replay no longer has its verdict; see why with\n  {}\n",
                replay_line(&args.replay, replay.spec.system.commands.is_some())
            ),
        );
        return Ok(Exit::Diverged);
    }
    drop(now);
    let mut line = ProgressLine::new(term);
    line.begin("trying other futures");
    let mut measured = 0;
    let progress = || {
        measured += 1;
        line.show(format!("{measured} of {} moments", args.moments));
    };
    let resolution = Resolution { moments: args.moments, futures: args.futures };
    let pool = ThreadPool::of(args.jobs);
    let runner = Runner::new(&pool).with_snapshots(snapshots::shared());
    let explanation = explain_on(&runner, &scenario, &replay.spec, resolution, progress);
    drop(line);
    warn_of_misses(&replay.spec);
    let explanation = explanation.map_err(|passes| {
        Problem::refused(
            format!("{}: {passes}", args.replay.display()),
            "name a replay that a sweep or a hunt saved",
        )
    })?;
    if args.json {
        term.json(&json!({ "verdict": replay.verdict, "futures": args.futures, "explanation": explanation }));
    }
    let title = format!("{} at {}", one_line(&replay.verdict.headline()), seconds(explanation.failure.0));
    let mut lines = vec![
        term.paint(out, Style::Red, title).to_string(),
        format!("Chance of failure, {}:", method(args, &explanation)),
    ];
    lines.extend(curve(&explanation));
    lines.extend(no_jump_note(&explanation).map(|text| wrapped("", &text)));
    for jump in &explanation.jumps {
        lines.push(term.paint(out, Style::Bold, wrapped("", &sentence(jump))).to_string());
        let steps = jump.steps.iter();
        lines.extend(
            steps.map(|step| wrapped(&format!("  {} ", seconds(step.at.0)), &one_line(&step.sentence))),
        );
    }
    term.write(out, &(lines.join("\n") + "\n"));
    args.page.write(term, || chapters(args, &replay, &explanation))?;
    Ok(Exit::Violation)
}

fn seconds(nanos: u64) -> String {
    format!("{:.4} s", nanos as f64 / 1e9)
}

fn percent(chance: Chance) -> String {
    format!("{:.0} %", 100.0 * chance.share)
}

fn method(args: &ExplainArgs, explanation: &Explanation) -> String {
    format!(
        "from {} at {}",
        counted(args.futures.into(), "future"),
        counted(explanation.curve.len() as u64, "moment")
    )
}

fn no_jump_note(explanation: &Explanation) -> Option<String> {
    let first = percent(explanation.curve[0]);
    explanation
        .jumps
        .is_empty()
        .then(|| format!("No single moment decides it. The chance is {first} at the start."))
}

fn sentence(&Jump { before, after, .. }: &Jump) -> String {
    let when = match (seconds(before.at.0), seconds(after.at.0)) {
        (from, to) if from == to => format!("at {from}"),
        (from, to) => format!("between {from} and {to}"),
    };
    format!("The chance goes from {} to {} {when}.", percent(before), percent(after))
}

fn curve(explanation: &Explanation) -> Vec<String> {
    const BLOCKS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let columns = width().min(60) - 7;
    let draw_line = |line: usize| {
        let eighths = |chance: Chance| (chance.share * (8 * CURVE_HEIGHT) as f64).round() as usize;
        let blocks: String = explanation
            .evenly(columns as u64)
            .map(|it| BLOCKS[eighths(it).saturating_sub(8 * line).min(8)])
            .collect();
        format!("{:>5} │{}", if line + 1 == CURVE_HEIGHT { "100 %" } else { "" }, blocks.trim_end())
    };
    let axis = [
        format!("  0 % └{}", "─".repeat(columns)),
        format!("       0 s{:>1$}", seconds(explanation.failure.0), columns - 3),
    ];
    (0..CURVE_HEIGHT).rev().map(draw_line).chain(axis).collect()
}

/// Two chapters: the curve of the chance of failure, and the failing run.
fn chapters(args: &ExplainArgs, replay: &SavedRun, explanation: &Explanation) -> Vec<Packed> {
    let mut chapter = Chapter::new("When it became inevitable", Tone::Bad, replay.verdict.headline());
    (chapter.reason, chapter.reproduce) = (
        Vec::from_iter(explanation.jumps.iter().map(sentence).chain(no_jump_note(explanation))).join(" "),
        as_called(),
    );
    chapter.facts.extend(show::planted(replay.spec.bugs.0));
    let (points, values) =
        explanation.evenly(201).map(|it| (format!("{:.3}", it.at.0 as f64 / 1e9), 100.0 * it.share)).unzip();
    let series = vec![Series { name: "futures that fail".to_owned(), colour: 0, values }];
    let (title, across) = ("chance of failure, %".to_owned(), "time of the branch, s".to_owned());
    let plot = Plot::Lines { title, across, points, logarithmic: false, series };
    chapter.plots("Chance of failure", &format!("Estimated {}.", method(args, explanation)), vec![plot]);
    let steps = explanation
        .jumps
        .iter()
        .flat_map(|jump| &jump.steps)
        .map(|step| [seconds(step.at.0), step.sentence.clone(), step.holds.join("; ")]);
    chapter.table("At the jumps", ["Time", "What happened", "Nodes afterwards"], steps);
    let (run, timeline) = show::record(&replay.spec, Keep::default(), None);
    let run = show::result_chapter(
        &replay.spec,
        &run,
        replay_line(&args.replay, replay.spec.system.commands.is_some()),
    );
    vec![chapter.pack(None, 2), run.pack(Some(timeline), 2)]
}
