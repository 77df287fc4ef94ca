//! `seedbed shrink`: finds the smallest spec that still fails in the same way.

mod search;

use std::iter;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use testbed::bundle::Bundle;
use testbed::cause::Diagnosis;
use testbed::scenario::{KnownFinding, Scenario, Source};
use testbed::show::result_chapter;
use testbed::shrink::{DoesNotFail, ShrunkRun, Size};
use testbed::{RunContext, RunSpec, Seed};

use super::{pack, reject_unreachable_bug, replay_line};
use crate::args::ShrinkArgs;
use crate::cause::CauseText;
use crate::exit::Exit;
use crate::file_kind::FileKind;
use crate::guests::{self, ReplayInputs};
use crate::interrupt;
use crate::problem::Problem;
use crate::scenarios;
use crate::show;
use crate::stopwatch::Stopwatch;
use crate::term::{OutputStream, Terminal};
use crate::text::{as_called, counted, span};

/// Shrinks a failing spec and saves the result as a replay.
pub(crate) fn run(args: &ShrinkArgs, term: &Terminal) -> Result<Exit, Problem> {
    let (source, spec) = load(args)?;
    let mut views = args.view.prepare(&args.target, 1, term)?;
    let show_run = |spec: &RunSpec, cause: CauseText, again: String| {
        if args.view.is_wanted() {
            let (run, timeline) = args.view.record(spec, term);
            let mut chapter = result_chapter(spec, &run, again);
            chapter.cause = cause.lines;
            views.add(&chapter, timeline)?;
        }
        views.finish()
    };
    let watch = Stopwatch::start();
    let result = search::run(args, &source, &spec, term);
    guests::warn_of_misses(&spec);
    let out = Terminal::people(args.json);
    let (shrunk, replay) = match result {
        None => {
            term.write(out, "interrupted before the first result; nothing is saved\n");
            return Ok(Exit::Interrupted);
        }
        Some(Ok(result)) => result,
        Some(Err(ending)) => {
            let passes = DoesNotFail { verdict: ending.clone().into() };
            term.write(out, &format!("nothing to shrink: {passes}\n"));
            show_run(&spec, CauseText::default(), as_called())?;
            Problem::check_input(format_args!("seed {}", spec.seed), &ending)?;
            return Ok(Exit::of(&ending));
        }
    };
    let path = args.out.clone().unwrap_or_else(|| default_output_path(&args.target, &shrunk.spec));
    interrupt::defer(|| replay.save(&path))?;
    if args.json {
        let document = json!({
            "replay": path, "before": shrunk.before, "after": shrunk.after, "runs": shrunk.runs,
            "cut_short": shrunk.cut_short, "report": shrunk.report,
        });
        term.json(&document);
    }
    let took = watch.elapsed();
    let diagnosis = search::confirm(args, &source, &shrunk, term);
    term.write_summary(out, &text(&shrunk, diagnosis.as_ref(), &path, took, out, term));
    // A report needs another run.
    if interrupt::is_requested() {
        return Ok(Exit::Interrupted);
    }
    let cause = diagnosis.as_ref().map(CauseText::of_diagnosis).unwrap_or_default();
    show_run(&shrunk.spec, cause, replay_line(&path, shrunk.spec.system.commands.is_some()))?;
    Ok(Exit::Violation)
}

fn load(args: &ShrinkArgs) -> Result<(Source, RunSpec), Problem> {
    if is_replay(&args.target) {
        let inputs = ReplayInputs { permission: args.commands.clone(), images: args.changes.images.clone() };
        let replay = inputs.load_run(&args.target)?;
        return Ok((replay.scenario, replay.spec));
    }
    if args.commands.folder.is_some() {
        return Err(Problem::refused("a scenario runs the files of its own folder", "leave out --folder"));
    }
    let scenario = scenarios::load_row(&args.target, &args.changes.overrides(), args.changes.row.as_deref())?;
    reject_unreachable_bug(args.changes.bug, iter::once(&scenario))?;
    let spec = scenario.spec(Seed(args.seed), args.changes.bug)?;
    Ok((scenario.source().clone(), beyond_known_assertions(&scenario, spec)))
}

/// The run with the seed's first new finding. A sweep reports that one, even if a known assertion fails sooner.
fn beyond_known_assertions(scenario: &Scenario, first: RunSpec) -> RunSpec {
    let known = scenario.known_findings();
    let mut next = known.iter().any(KnownFinding::may_be_assertion).then(|| first.clone());
    while let Some(spec) = next {
        let run = testbed::run_spec(&spec, RunContext::default());
        let Some(violation) = run.ending.violation() else { break };
        if KnownFinding::of_run(known, &run).is_none() {
            return spec;
        }
        next = violation.spec_beyond(&spec);
    }
    first
}

fn is_replay(target: &Path) -> bool {
    target.extension().is_some_and(|extension| extension == "json")
        || FileKind::of_file(target) == Some(FileKind::Replay)
}

/// The default output path: beside the original replay, or in `runs` for a scenario.
fn default_output_path(target: &Path, spec: &RunSpec) -> PathBuf {
    let name = target.file_stem().map_or("shrunk".into(), |stem| stem.to_string_lossy().into_owned());
    if is_replay(target) {
        let extension = if Bundle::is_one(target) { pack::EXTENSION } else { "json" };
        return target.with_file_name(format!("{name}-small.{extension}"));
    }
    PathBuf::from("runs").join(format!("{name}-{}-small.json", spec.seed))
}

fn size(size: &Size) -> String {
    let mut parts = vec![counted(size.faults as u64, "fault")];
    // A user's own test has no clients.
    if size.clients > 0 {
        parts.push(counted(size.operations as u64, "operation"));
        parts.push(counted(size.clients.into(), "client"));
    }
    parts.push(counted(size.nodes.into(), "node"));
    parts.push(span(Duration::from_nanos(size.time.0)));
    parts.join(", ")
}

fn text(
    shrunk: &ShrunkRun,
    diagnosis: Option<&Diagnosis>,
    path: &Path,
    took: Duration,
    out: OutputStream,
    term: &Terminal,
) -> String {
    let mut text = format!("before      {}\n", size(&shrunk.before));
    text += &format!("after       {}\n", size(&shrunk.after));
    text += &format!("effort      {} in {}\n", counted(shrunk.runs, "run"), span(took));
    if shrunk.cut_short {
        text += "            stopped before reaching a minimum; shrink the result to continue\n";
    }
    text += &format!("verdict     {}\n", show::verdict(&shrunk.report.verdict, out, term));
    text += &show::violation(&shrunk.violation);
    text += &show::faults(&shrunk.spec, &shrunk.faults);
    text.extend(diagnosis.map(|diagnosis| CauseText::after_list(diagnosis).labelled(0, None, out, term)));
    let again = replay_line(path, shrunk.spec.system.commands.is_some());
    text + &show::reproduce_line(&again, out, term)
}
