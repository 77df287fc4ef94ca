//! `seedbed run`: one scenario, one seed.

use std::iter;
use std::rc::Rc;

use serde_json::json;
use testbed::batch::{InTurn, Runner};
use testbed::cause::try_without_faults;
use testbed::checker::formats::{edn, jsonl};
use testbed::report::{Ending, Finding, Violation};
use testbed::scenario::KnownFinding;
use testbed::show::result_chapter;
use testbed::view::page::{Chapter, Tone};
use testbed::{RunContext, RunResult, RunSpec, Seed};

use super::{command_of_seed, reject_unreachable_bug, reproduce};
use crate::args::RunArgs;
use crate::cause::CauseText;
use crate::exit::Exit;
use crate::guests;
use crate::limits::Limits;
use crate::lines::LineWriter;
use crate::problem::Problem;
use crate::progress_line::ProgressLine;
use crate::properties;
use crate::scenarios;
use crate::show;
use crate::stopwatch::Stopwatch;
use crate::term::{Style, Terminal};
use crate::text::one_line;
use crate::wrap::wrapped;

/// Runs the scenario and prints its report.
pub(crate) fn run(args: &RunArgs, term: &Terminal) -> Result<Exit, Problem> {
    let scenario =
        scenarios::load_row(&args.scenario, &args.changes.overrides(), args.changes.row.as_deref())?;
    reject_unreachable_bug(args.changes.bug, iter::once(&scenario))?;
    let spec = scenario.spec(Seed(args.seed), args.changes.bug)?;
    let limits = Limits::new(args.limits, 1)?;
    // Open outputs before the run, to report a bad path early.
    let mut views = args.view.prepare(&args.scenario, 1, term)?;
    let history = match args.history.as_deref() {
        Some(path) => Some((spec.recorded().map_err(Problem::NotRecorded)?, LineWriter::create(path)?)),
        None => None,
    };

    let watch = Stopwatch::start();
    let again = reproduce(scenario.source(), &args.changes, spec.seed);
    let activities = Rc::default();
    let ran = LineWriter::tracing(args.trace.as_deref(), |trace| {
        let mut context = RunContext::tracing(trace);
        context.keep_history = history.is_some();
        context.activities = Some(Rc::clone(&activities));
        let (run, timeline) = args.view.run(&spec, context, &mut limits.watch(), term)?;
        run.finished().map(|run| (run, timeline))
    })?;
    let (run, timeline) = match ran {
        Ok(run) => run,
        Err(why) => {
            if args.json {
                let plan = released_plan(&spec);
                let document = json!({ "not_finished": why.to_string(), "plan": plan, "reproduce": &again });
                term.json(&document);
            }
            let out = Terminal::people(args.json);
            let activities = Vec::from_iter(activities.borrow().iter().map(ToString::to_string));
            let lines = String::from_iter(activities.iter().map(|line| format!("  {}\n", one_line(line))));
            term.write_summary(
                out,
                &format!("{}: {why}\n{lines}", term.paint(out, Style::Yellow, "not finished")),
            );
            // Overwrite any earlier HTML report, so that the user does not mistake it for this run's report.
            let mut unfinished = Chapter::new(&spec.scenario, Tone::Open, format!("Not finished: {why}"));
            unfinished.evidence = activities;
            args.view.page.write(term, || vec![unfinished.pack(None, 1)])?;
            return Ok(Exit::Inconclusive);
        }
    };
    let took = watch.elapsed();

    if let Some((recorded, lines)) = history {
        let recording = run.recording(recorded);
        let is_edn = lines.path.extension().is_some_and(|extension| extension == "edn");
        let text = if is_edn { edn::write(&recording) } else { jsonl::write(&recording) };
        text.lines().for_each(|line| lines.write(line));
        lines.finish()?;
    }
    let report = &run.report;
    let known = KnownFinding::of_run(scenario.known_findings(), &run);
    let further = further_violations(&spec, &run.ending, limits);
    if args.json {
        let mut document = json!({ "report": &report, "plan": released_plan(&spec), "reproduce": &again });
        document["known_finding"] = json!(known.map(|finding| &finding.name));
        if let Some(violation) = run.ending.violation() {
            document["full_signature"] = json!(violation.signature);
        }
        if let Ending::BadInput(why) = &run.ending {
            document["bad_input"] = json!(why);
        }
        document["measures"] = json!(run.measurements.all());
        document["answers"] = json!(run.answers);
        document["warnings"] = json!(run.warnings);
        if let Some(guests) = &run.guests {
            document["basis"] = json!(run.basis);
            let findings = further.iter().map(|violation| Finding::from(violation.clone()));
            document["further_findings"] = json!(Vec::from_iter(findings));
            document["unsupported_calls"] = json!(guests.unsupported_calls);
            document["gaps"] = json!(guests.gaps);
            document["busy_loops"] = json!(guests.busy_loops);
            document["properties"] = properties::document(&guests.properties);
        }
        term.json(&document);
    }
    let out = Terminal::people(args.json);
    let mut text = show::report(&spec, &run, took, args.verbose, out, term);
    text += &guests::unsupported_note(run.guests.as_ref());
    if let Some(KnownFinding { name, reason, .. }) = known {
        text += &(wrapped("known       ", &one_line(&format!("{name}: {reason}"))) + "\n");
    }
    for violation in &further {
        text += &format!(
            "{:<11} {}\n",
            "later",
            show::verdict(&Ending::Violation(violation.clone()).into(), out, term)
        );
        text += &show::violation(violation);
    }
    let cause = cause(&spec, &run, limits, term);
    let shrink = command_of_seed("shrink", scenario.source(), &args.changes, spec.seed);
    text.extend(cause.as_ref().map(|cause| cause.labelled(0, Some(&shrink), out, term)));
    if run.ending != Ending::Passed {
        text += &show::reproduce_line(&again, out, term);
    }
    term.write_summary(out, &text);
    if let Some(timeline) = timeline {
        let mut chapter = result_chapter(&spec, &run, again);
        if let Some(CauseText { lines, is_open }) = cause {
            chapter.cause = lines;
            chapter.cause.extend(is_open.then(|| format!("find it with: {shrink}")));
        }
        views.add(&chapter, timeline)?;
    }
    views.finish()?;
    Problem::check_input(format_args!("seed {}", spec.seed), &run.ending)?;
    Ok(Exit::of(&run.ending))
}

/// What one more run says about a failure of Linux programs. The steps of a built-in system explain its failures.
fn cause(spec: &RunSpec, run: &RunResult, limits: Limits, term: &Terminal) -> Option<CauseText> {
    let violation = run.ending.violation()?;
    run.guests.as_ref()?;
    let strikes = Vec::from_iter(run.strikes());
    if strikes.is_empty() {
        return Some(CauseText::before_faults());
    }
    let line = ProgressLine::new(term);
    line.begin("trying the run without faults");
    let runner = Runner::new(&InTurn).with_limits(move || limits.watch());
    let without_faults = try_without_faults(runner.limits(), spec, &violation.signature);
    let only = if let [only] = strikes[..] { Some(only.name.as_str()) } else { None };
    Some(CauseText::of_experiment(without_faults, only))
}

/// The violations that follow if the run goes on after each failed assertion.
fn further_violations(spec: &RunSpec, ending: &Ending, limits: Limits) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut beyond = ending.violation().and_then(|first| first.spec_beyond(spec));
    while let Some(spec) = beyond {
        let run = testbed::run_spec_within(&spec, RunContext::default(), &mut limits.watch());
        let Ok(Ending::Violation(violation)) = run.map(|run| run.ending) else { break };
        beyond = violation.spec_beyond(&spec);
        violations.push(violation);
    }
    violations
}

/// The JSON field `plan` keeps the layout of version 0.2.0.
#[expect(deprecated, reason = "the field is released")]
fn released_plan(spec: &RunSpec) -> testbed::plan::Plan {
    let mut spec = spec.clone();
    // That layout needs an engine's name, although a Linux program brings its own storage.
    if spec.system.commands.is_some() {
        spec.engine.name = "none".to_owned();
    }
    spec.into()
}
