//! `seedbed play`: a replay, a counterexample or a script, step by step.

mod print;
mod scripted;

use std::path::Path;
use std::{fs, iter};

use serde_json::json;
use testbed::bundle::Bundle;
use testbed::checker::formats::text;
use testbed::planting::spared_by;
use testbed::replay::ReplayFile;
use testbed::report::Finding;
use testbed::scenario::nearest;
use testbed::timeline::Timeline;
use testbed::view::page::{Chapter, Tone};
use testbed::view::picture::storyboard;
use testbed::view::story::{self, Length};
use testbed::{Bugs, Verdict};

use super::replay::chapter;
use super::{reject_unreachable_bug, retrace};
use crate::args::PlayArgs;
use crate::exit::Exit;
use crate::file_kind::FileKind;
use crate::lessons::SCRIPTS;
use crate::problem::Problem;
use crate::term::Terminal;
use crate::text::as_called;
use crate::views;

/// One subject of a file.
struct Story {
    chapter: Chapter,
    timeline: Timeline,
    /// The violation in the exact words of `--json`.
    finding: Option<Finding>,
}

impl Story {
    /// The story of a script or a counterexample.
    fn of_steps((chapter, timeline): (Chapter, Timeline)) -> Self {
        let finding = timeline.blame.as_ref().map(|it| Finding::of_monitor(&it.law, it.message.clone()));
        Self { chapter, timeline, finding }
    }
}

/// Prints the file's story. A script has one story per subject.
pub(crate) fn run(args: &PlayArgs, term: &Terminal) -> Result<Exit, Problem> {
    let text = if Bundle::is_one(&args.file) { None } else { Some(read(&args.file)?) };
    let played = match text.filter(|text| !text.trim_start().starts_with('{')) {
        Some(script) => scripted::play(args, &script)?.into_iter().map(Story::of_steps).collect(),
        None => vec![play_replay(args, term)?],
    };
    let mut views = args.view.prepare(&args.file, played.len(), term)?;
    if let Some(path) = &args.picture {
        draw(path, &played)?;
    }
    let (stories, violations) =
        (played.len(), played.iter().filter(|it| it.chapter.tone == Tone::Bad).count());
    let (mut exit, mut documents) = (Exit::Holds, Vec::new());
    for Story { mut chapter, timeline, finding } in played {
        chapter.reproduce = as_called();
        let steps = story::tell(&timeline, if args.all { Length::Whole } else { Length::Short });
        print::story(&chapter, &steps, timeline.counts_steps, Terminal::people(args.json), term);
        if args.json {
            let (verdict, reason) = match finding {
                Some(finding) => (Verdict::Violation(finding.clone()).to_string(), finding.message),
                None => (chapter.verdict.clone(), chapter.reason.clone()),
            };
            documents.push(json!({ "verdict": verdict, "reason": reason, "steps": steps }));
        }
        exit = match (chapter.tone, exit) {
            (Tone::Bad, _) => Exit::Violation,
            (Tone::Open, Exit::Holds) if timeline.counts_steps => Exit::Diverged,
            (Tone::Open, Exit::Holds) => Exit::Inconclusive,
            _ => exit,
        };
        views.add(&chapter, timeline)?;
    }
    // The last story's verdict must not pass for that of the whole script.
    if (1..stories).contains(&violations) {
        term.write(
            Terminal::people(args.json),
            &format!("\nStories with a violation: {violations} of {stories}\n"),
        );
    }
    if args.json {
        term.json(&json!({ "file": args.file, "stories": documents }));
    }
    views.finish()?;
    Ok(exit)
}

/// The text of a file or, if there is no such file, of the built-in script with that name.
fn read(file: &Path) -> Result<String, Problem> {
    if let Some((_, script)) = SCRIPTS.iter().find(|(name, _)| file == Path::new(name) && !file.is_file()) {
        return Ok((*script).to_owned());
    }
    text::read(file).map_err(|error| match Problem::of_wrong_kind(file, FileKind::Replay) {
        Some(problem) => problem,
        None if !file.exists() && file.extension().is_none() => {
            let name = format!("learn/{}", file.file_name().unwrap_or_default().display());
            let help = match nearest(&name, SCRIPTS.map(|(known, _)| known)) {
                Some(known) => format!("did you mean `{known}`? `seedbed list scripts` shows all"),
                None => "`seedbed list scripts` shows the built-in scripts".to_owned(),
            };
            Problem::refused(format!("{}: no such file or built-in script", file.display()), help)
        }
        None => Problem::Read(file.to_owned(), error),
    })
}

fn draw(path: &Path, played: &[Story]) -> Result<(), Problem> {
    let picture =
        storyboard(&Vec::from_iter(played.iter().map(|story| &story.timeline))).ok_or_else(|| {
            Problem::refused(
                "--picture draws the steps of a script",
                "mark them with `step`, or use --report",
            )
        })?;
    views::prepare(path)?;
    fs::write(path, picture).map_err(|error| Problem::Write(path.to_owned(), error))
}

fn play_replay(args: &PlayArgs, term: &Terminal) -> Result<Story, Problem> {
    if args.protocol.is_some() {
        let what = format!("{}: a replay names its own protocol", args.file.display());
        return Err(Problem::Refused { what, help: "leave out --protocol".to_owned() });
    }
    match args.commands.load(&args.file)? {
        ReplayFile::Run(mut replay) => {
            if args.bug.is_some() {
                reject_unreachable_bug(args.bug, iter::once(&replay.scenario.parse()?))?;
                replay.spec.bugs = Bugs(args.bug);
            }
            let (run, timeline) = args.view.record(&replay.spec, term);
            let finding = run.ending.violation().cloned().map(Finding::from);
            Ok(Story { chapter: chapter(&args.file, &replay, &run), timeline, finding })
        }
        ReplayFile::Exploration(mut trace) => {
            if let Some(why) = args.bug.and_then(|bug| spared_by(&trace.exploration, bug)) {
                return Err(Problem::UnreachableBug {
                    what: "this counterexample cannot reach it".to_owned(),
                    why,
                });
            }
            trace.exploration.bugs = Bugs(args.bug.or(trace.exploration.bugs.0));
            retrace::chapter_and_timeline(&args.file, &trace).map(Story::of_steps)
        }
        _ => unreachable!("`ReplayFile::load` returned an unsupported kind of replay"),
    }
}
