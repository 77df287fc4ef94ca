//! `seedbed replay`: reruns saved runs and compares their verdicts and digests.
//!
//! A replay that reproduces counts by its verdict, so a reproduced violation is a violation. A replay that diverges is
//! rerun, to distinguish nondeterminism from a change in Seedbed or in the code under test. With `--expect pass`, only
//! the new verdict counts, and that of [nearby runs](super::nearby).

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::mpsc;

use serde_json::{Value, json};
use testbed::replay::{ReplayFile, SavedRun};
use testbed::report::Fired;
use testbed::timeline::sentence::rounded_time;
use testbed::trail::{Recorder, Trail};
use testbed::twice::HostWatch;
use testbed::view::page::Chapter;
use testbed::{Digest, Report, RunContext, RunResult};

use super::nearby::NearbyCheck;
use super::{command_of_replay, refresh, replay_line, reproduce, retrace, stop_early};
use crate::args::{ExpectedResult, ReplayArgs};
use crate::cause::CauseText;
use crate::changes::ScenarioChanges;
use crate::exit::Exit;
use crate::guests;
use crate::lines::{LineWriter, trace_line};
use crate::problem::Problem;
use crate::scenarios;
use crate::show;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::one_line;
use crate::version::VERSION;
use crate::views::VisualizationWriter;
use crate::wrap::LineFolder;

/// Runs all replays, even if one diverges.
pub(crate) fn run(args: &ReplayArgs, term: &Terminal) -> Result<Exit, Problem> {
    if args.nearby.effort().is_some() && !args.refresh && args.expect != ExpectedResult::Pass {
        return Err(Problem::refused(
            "a plain replay tries no nearby runs",
            "add --expect pass or --refresh",
        ));
    }
    if args.trace.is_some() && args.files.len() > 1 {
        term.write(OutputStream::Stderr, "note        --trace keeps only the last replay's events\n");
    }
    // Load all files first, so that a bad one is reported at once.
    let replays = args.files.iter().map(|file| args.commands.load(file)).collect::<Result<Vec<_>, _>>()?;
    if args.until.is_some() || args.keep.is_some() || args.shell.is_some() {
        let [ReplayFile::Run(replay)] = &replays[..] else {
            return Err(Problem::refused(
                "--until, --keep and --shell take the replay of one run",
                "give one such file",
            ));
        };
        return stop_early::run(args, (&args.files[0], replay), term);
    }
    let mut views = args.view.prepare(&args.files[0], replays.len(), term)?;
    let mut worst = Exit::Holds;
    let mut documents = Vec::new();
    let out = Terminal::people(args.json);
    for (file, saved) in args.files.iter().zip(&replays) {
        let (exit, document) = match saved {
            ReplayFile::Run(replay) => replay_run(args, (file, replay), &mut views, out, term)?,
            ReplayFile::Exploration(trace) => retrace::replay(args, (file, trace), &mut views, out, term)?,
            _ => unreachable!("`ReplayFile::load` returned an unsupported kind of replay"),
        };
        documents.push(document);
        worst = std::cmp::max_by_key(worst, exit, gravity);
    }
    if args.json {
        term.json(&json!({ "replays": documents }));
    }
    views.finish()?;
    Ok(worst)
}

/// The gravest result of all files gives the exit code.
fn gravity(exit: &Exit) -> u8 {
    match exit {
        Exit::Holds => 0,
        Exit::Inconclusive => 1,
        Exit::Violation => 2,
        Exit::BadInput => 4,
        // Such as a replay that differs from its recording.
        _ => 3,
    }
}

fn replay_run(
    args: &ReplayArgs,
    (file, replay): (&Path, &SavedRun),
    views: &mut VisualizationWriter<'_>,
    out: OutputStream,
    term: &Terminal,
) -> Result<(Exit, Value), Problem> {
    let refreshed = if args.refresh { refresh::run(&args.nearby, file, replay, term)? } else { None };
    let replay = refreshed.as_ref().and_then(|outcome| outcome.replay.as_ref()).unwrap_or(replay);
    let watch = HostWatch::start(&replay.spec);
    let (run, timeline) = LineWriter::tracing(args.trace.as_deref(), |trace| {
        let mut context = RunContext::tracing(trace);
        context.earlier_digest = Some(replay.digest);
        args.view.run(&replay.spec, context, &mut || None, term).expect("a run without limits should finish")
    })?;
    let report = &run.report;
    let same = replay.is_reproduced_by(report);
    let mut text = format!("{}\n", term.paint(out, Style::Bold, file.display()));
    text += &format!("scenario    {}, seed {}\n", report.scenario, report.seed);
    text += &notes(replay, term.folder(out));
    let differences = guests::fingerprint_notes(replay, run.guests.as_ref(), !same);
    text.extend(differences.iter().map(|difference| format!("differs     {difference}\n")));
    let mut nearby = None;
    let mut exit = if args.expect == ExpectedResult::Pass {
        text += &format!("now         {}\n", show::verdict(&report.verdict, out, term));
        text += &show::evidence(&run.ending);
        text += &format!("when saved  {}\n", show::verdict(&replay.verdict, out, term));
        nearby = NearbyCheck::run(&args.nearby, (file, replay), &run, term);
        text += &match &nearby {
            Some(nearby) => nearby.text(out, term),
            None => format!("verdict     {}\n", show::verdict(&report.verdict, out, term)),
        };
        nearby.as_ref().map_or(Exit::of(&run.ending), NearbyCheck::exit)
    } else if same {
        text += &format!("reproduced  {}\n", show::verdict(&report.verdict, out, term));
        text += &show::evidence(&run.ending);
        // The evidence of a user's own test does not say what happened before.
        if replay.spec.has_start_up() {
            text += &show::faults(&replay.spec, &run.faults);
        }
        text += &format!("digest      {}\n", report.digest);
        if is_unshrunk(&run) {
            text +=
                &CauseText::untried().labelled(0, Some(&command_of_replay("shrink", file, true)), out, term);
        }
        Exit::of(&run.ending)
    } else {
        text += &format!("{}\n", term.paint(out, Style::Red, "diverged"));
        text += &divergence(replay, report, out, term);
        // Another binary explains a divergence better than a trace does.
        if !args.refresh && differences.is_empty() {
            text += &locate_divergence(replay, report.digest, &watch, args.against.as_deref())?;
        }
        Exit::Diverged
    };
    text.extend(refreshed.as_ref().map(|outcome| outcome.text.as_str()));
    term.write_summary(out, &(text + "\n"));
    guests::warn_of_misses(&replay.spec);
    let of_nearby = nearby.as_ref().and_then(NearbyCheck::bad_input);
    let of_nearby = of_nearby.or(refreshed.as_ref().and_then(|outcome| outcome.bad_input.as_deref()));
    let problem = Problem::check_input(file.display(), &run.ending).err().or_else(|| {
        of_nearby.map(|why| Problem::bad_input(format_args!("a nearby run of {}", file.display()), why))
    });
    // The other files still run.
    if let Some(problem) = problem {
        problem.show(term);
        exit = Exit::BadInput;
    }
    if let Some(timeline) = timeline {
        views.add(&chapter(file, replay, &run), timeline)?;
    }
    let saved = json!({
        "verdict": replay.verdict,
        "digest": replay.digest,
        "seedbed": replay.seedbed,
        "file": replay.scenario.file,
        "row": replay.scenario.row,
        "set": replay.scenario.set,
        "bug": replay.spec.bugs,
    });
    let mut document = json!({ "file": file, "reproduced": same, "report": report, "saved": saved });
    if let Some(violation) = run.ending.violation() {
        document["full_signature"] = json!(violation.signature);
    }
    if replay.fingerprints.is_some() {
        document["differences"] = differences.into();
    }
    if let Some(nearby) = nearby {
        document["nearby"] = nearby.json();
    }
    if let Some(outcome) = refreshed {
        document["refresh"] = outcome.json;
    }
    Ok((exit, document))
}

/// Whether a failure of Linux programs has so many faults that a reader cannot tell which of them matter.
fn is_unshrunk(run: &RunResult) -> bool {
    const FAULTS_MAX: usize = 4;
    run.guests.is_some() && run.ending.violation().is_some() && run.strikes().count() > FAULTS_MAX
}

/// The chapter for a replay whose rerun produced `report`.
pub(super) fn chapter(file: &Path, replay: &SavedRun, run: &RunResult) -> Chapter {
    let mut chapter = testbed::show::result_chapter(
        &replay.spec,
        run,
        replay_line(file, replay.spec.system.commands.is_some()),
    );
    chapter.title = file.display().to_string();
    if is_unshrunk(run) {
        chapter.cause = vec![format!("unknown; find it with: {}", command_of_replay("shrink", file, true))];
    }
    if run.report.digest != replay.digest {
        chapter
            .facts
            .push(("Differs from the saved run", format!("when saved: {}", replay.verdict.headline())));
    }
    chapter
}

/// The origin of the replay, and changes since it was saved.
fn notes(replay: &SavedRun, folder: LineFolder) -> String {
    let source = &replay.scenario;
    let changes = ScenarioChanges {
        set: source.set.clone(),
        bug: replay.spec.bugs.0,
        row: source.row.clone(),
        images: Vec::new(),
    };
    let test = replay.spec.system.commands.as_ref().and_then(|commands| commands.test.as_ref());
    // A test of a suite may have no scenario file, and no seed gives its stalls.
    let mut text = match test.filter(|test| test.limits_run) {
        Some(_) => "made from   a test of a suite\n".to_owned(),
        None => folder.command("made from   ", &reproduce(source, &changes, replay.spec.seed)),
    };
    text.extend(
        replay
            .spec
            .branches()
            .map(|it| format!("branch      at {} with seed {}\n", rounded_time(it.at), it.seed)),
    );
    text += &saved_by(&replay.seedbed);
    if let Some(names) = variable_names(replay) {
        text += &format!("variables   {names}, as they are set now\n");
    }
    if replay.is_bundle() || source.is_imported() {
        return text;
    }
    match scenarios::read_whole(Path::new(&source.file)) {
        Ok(now) if !now.lines().eq(source.text.lines()) => {
            text += &format!("note        {} has changed since; running the saved plan\n", source.file);
        }
        _ => {}
    }
    text
}

fn variable_names(replay: &SavedRun) -> Option<String> {
    let variables = replay.spec.system.commands.as_ref()?.variables.values();
    let names = BTreeSet::from_iter(variables.map(|variable| variable.name.as_str()));
    (!names.is_empty()).then(|| one_line(&Vec::from_iter(names).join(", ")))
}

/// The Seedbed version that saved the replay, and the current one if it differs.
pub(super) fn saved_by(seedbed: &str) -> String {
    let now = if seedbed == VERSION { String::new() } else { format!("; this is {VERSION}") };
    format!("saved by    Seedbed {seedbed}{now}\n")
}

fn divergence(replay: &SavedRun, report: &Report, out: OutputStream, term: &Terminal) -> String {
    let mut text = String::new();
    let mut add_line = |what: &str, saved: String, now: String| {
        let mark = if saved == now { "same   " } else { "changed" };
        text += &format!("  {mark} {what:<8} saved {saved}\n{:19}now   {now}\n", "");
    };
    add_line("verdict", show::verdict(&replay.verdict, out, term), show::verdict(&report.verdict, out, term));
    add_line("digest", replay.digest.to_string(), report.digest.to_string());
    if let Some((saved, now)) = first_difference(&replay.fired, &report.fired) {
        add_line("faults", saved, now);
    }
    text
}

/// The first fault that differs from the saved run.
fn first_difference(saved: &[Fired], now: &[Fired]) -> Option<(String, String)> {
    let describe = |fired: Option<&Fired>| fired.map_or("nothing more".to_owned(), ToString::to_string);
    let index = (0..saved.len().max(now.len())).find(|index| saved.get(*index) != now.get(*index))?;
    Some((describe(saved.get(index)), describe(now.get(index))))
}

/// The number of matching events shown before the first difference.
const CONTEXT_EVENTS: usize = 10;

/// Reports where the run diverged from the saved one. The position is exact if this binary is nondeterministic or the
/// saved trace is available. Otherwise it is as precise as the replay's trail allows.
fn locate_divergence(
    replay: &SavedRun,
    digest: Digest,
    watch: &HostWatch,
    against: Option<&Path>,
) -> Result<String, Problem> {
    let (now, trail, again) = run_traced(replay);
    let (later, _, later_digest) = run_traced(replay);
    if again != digest || later_digest != digest || now != later {
        if let Some(change) = watch.change() {
            return Ok(format!("differs     {change} during the replay\n"));
        }
        let sides = render_first_difference(&now, &later, ("one run", "another"));
        return Ok(format!("not deterministic: two runs of this binary differ\n{sides}"));
    }
    // A replay has no hash of a variable's value, because that would confirm a guess.
    let cause = if variable_names(replay).is_some() { "a variable or the code" } else { "the code" };
    let mut text = format!(
        "this binary gives the same digest each time: {cause} has changed since the replay was saved\n\
         `seedbed replay FILE --refresh` searches for a new run with the same finding\n"
    );
    if let Some(path) = against {
        let saved = fs::read_to_string(path).map_err(|error| Problem::Read(path.to_owned(), error))?;
        let saved: Vec<String> = saved.lines().map(|line| trace_line(line).into_owned()).collect();
        return Ok(text + &render_first_difference(&saved, &now, ("saved", "now")));
    }
    match replay.trail.parting(&trail) {
        Some(parting) => {
            text += &format!(
                "the first event that differs is after event {} and not after event {}; now\n",
                parting.same, parting.differs_by
            );
            let from = (parting.same as usize).saturating_sub(CONTEXT_EVENTS);
            // For a long run, the replay file identifies only a range of events that contains the first difference.
            // That range can be large, so print only its start.
            let to = (parting.differs_by as usize).min(parting.same as usize + CONTEXT_EVENTS).min(now.len());
            for (number, line) in (from + 1..).zip(&now[from.min(to)..to]) {
                let mark = if number as u64 <= parting.same { ' ' } else { '?' };
                text += &format!("  {mark} {number}: {line}\n");
            }
        }
        None => text += "the replay has no record of its events\n",
    }
    text += "to see both sides, write a trace with the Seedbed that saved it, `seedbed replay FILE --trace T`, \
             and give it to this one: `seedbed replay FILE --against T`\n";
    Ok(text)
}

/// The first event that differs, with those before it.
fn render_first_difference(one: &[String], other: &[String], names: (&str, &str)) -> String {
    let longer = one.len().max(other.len());
    let Some(index) = (0..longer).find(|index| one.get(*index) != other.get(*index)) else {
        return "  no event differs in its text, but the digests do\n".to_owned();
    };
    let mut text = String::new();
    let from = index.saturating_sub(CONTEXT_EVENTS);
    for (number, line) in (from + 1..).zip(&one[from..index]) {
        text += &format!("  both {number}: {line}\n");
    }
    for (name, lines) in [(names.0, one), (names.1, other)] {
        let line = lines.get(index).map_or("the end of the run", String::as_str);
        text += &format!("  {name} {}: {line}\n", index + 1);
    }
    text
}

fn run_traced(replay: &SavedRun) -> (Vec<String>, Trail, Digest) {
    let (sender, lines) = mpsc::channel();
    let recorder = Recorder::default();
    let mut record = recorder.sink();
    let trace = Box::new(move |line: &str| {
        record(line);
        sender
            .send(trace_line(line).into_owned())
            .expect("the trace channel should stay open until the run ends");
    });
    let report = testbed::run_spec(&replay.spec, RunContext::tracing(Some(trace))).report;
    (lines.try_iter().collect(), recorder.trail(), report.digest)
}
