//! `seedbed play`: a replay, a counterexample or a script, step by step.

mod print;
mod scripted;

use std::path::Path;
use std::{fs, iter};

use serde_json::json;
use testbed::Bugs;
use testbed::bundle::Bundle;
use testbed::checker::formats::text;
use testbed::planting::spared_by;
use testbed::replay::ReplayFile;
use testbed::scenario::nearest;
use testbed::timeline::Timeline;
use testbed::view::page::{Chapter, Tone};
use testbed::view::picture::storyboard;
use testbed::view::story::{self, Length};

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

/// Prints the file's story. A script has one story per subject.
pub(crate) fn run(args: &PlayArgs, term: &Terminal) -> Result<Exit, Problem> {
    let text = if Bundle::is_one(&args.file) { None } else { Some(read(&args.file)?) };
    let played = match text.filter(|text| !text.trim_start().starts_with('{')) {
        Some(script) => scripted::play(args, &script)?,
        None => vec![play_replay(args, term)?],
    };
    let mut views = args.view.prepare(&args.file, played.len(), term)?;
    if let Some(path) = &args.picture {
        draw(path, &played)?;
    }
    let (stories, violations) = (played.len(), played.iter().filter(|(it, _)| it.tone == Tone::Bad).count());
    let (mut exit, mut documents) = (Exit::Holds, Vec::new());
    for (mut chapter, timeline) in played {
        chapter.reproduce = as_called();
        let steps = story::tell(&timeline, if args.all { Length::Whole } else { Length::Short });
        print::story(&chapter.reworded(), &steps, timeline.counts_steps, Terminal::people(args.json), term);
        documents.extend(
            args.json
                .then(|| json!({ "verdict": chapter.verdict, "reason": chapter.reason, "steps": steps })),
        );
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

fn draw(path: &Path, played: &[(Chapter, Timeline)]) -> Result<(), Problem> {
    let picture =
        storyboard(&Vec::from_iter(played.iter().map(|(_, timeline)| timeline))).ok_or_else(|| {
            Problem::refused(
                "--picture draws the steps of a script",
                "mark them with `step`, or use --report",
            )
        })?;
    views::prepare(path)?;
    fs::write(path, picture).map_err(|error| Problem::Write(path.to_owned(), error))
}

fn play_replay(args: &PlayArgs, term: &Terminal) -> Result<(Chapter, Timeline), Problem> {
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
            Ok((chapter(&args.file, &replay, &run), timeline))
        }
        ReplayFile::Exploration(mut trace) => {
            if let Some(why) = args.bug.and_then(|bug| spared_by(&trace.exploration, bug)) {
                return Err(Problem::UnreachableBug {
                    what: "this counterexample cannot reach it".to_owned(),
                    why,
                });
            }
            trace.exploration.bugs = Bugs(args.bug.or(trace.exploration.bugs.0));
            retrace::chapter_and_timeline(&args.file, &trace)
        }
        _ => unreachable!("`ReplayFile::load` returned an unsupported kind of replay"),
    }
}
