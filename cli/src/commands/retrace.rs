//! Replays the counterexample of an exploration.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use testbed::explore::{Ending, Explored, Trace};
use testbed::registry;
use testbed::show::planted;
use testbed::timeline::{Timeline, failure_headline};
use testbed::view::page::{Chapter, Tone};

use super::replay::saved_by;
use super::replay_line;
use super::steps::numbered;
use crate::args::{ExpectedResult, ReplayArgs};
use crate::exit::Exit;
use crate::problem::Problem;
use crate::term::{OutputStream, Style, Terminal};
use crate::views::VisualizationWriter;

/// Replays a counterexample and reports whether it violates the same invariant.
pub(super) fn replay(
    args: &ReplayArgs,
    (file, trace): (&Path, &Trace),
    views: &mut VisualizationWriter<'_>,
    out: OutputStream,
    term: &Terminal,
) -> Result<(Exit, Value), Problem> {
    let explorer = load_explorer(file, trace)?;
    let followed = explorer.follow(&trace.actions);
    let whole = followed.steps.len() == trace.actions.len();
    let same = whole && matches!(&followed.ending, Ending::Broken { law, .. } if *law == trace.law);
    let steps = numbered(&*explorer, &trace.actions);
    if let Some(path) = &args.trace {
        let lines = (1..).zip(&followed.steps).map(|(number, step)| format!("{number:>4}  {step}\n"));
        fs::write(path, String::from_iter(lines)).map_err(|error| Problem::Write(path.clone(), error))?;
    }
    let mut text = format!("{}\n", term.paint(out, Style::Bold, file.display()));
    let bug = trace.exploration.bugs.0.map_or(String::new(), |bug| format!(", with {bug} planted"));
    text += &format!("exploration {}{bug}\n", trace.exploration.protocol);
    text += &format!("{}{steps}", saved_by(&trace.seedbed));
    let now = match &followed.ending {
        Ending::Broken { law, message } => format!("{law}: {message}"),
        Ending::Holds => "all laws hold".to_owned(),
        Ending::Impossible { possible } => {
            let action = trace.actions.get(followed.steps.len()).map_or("", String::as_str);
            format!(
                "`{action}` is not possible there; the possible actions are\n    {}",
                possible.join("\n    ")
            )
        }
    };
    let exit = if args.expect == ExpectedResult::Pass {
        let broken = matches!(followed.ending, Ending::Broken { .. });
        // With `--expect pass`, only a violated invariant is a failure. A fix may make a step of the counterexample
        // impossible, and that counts as a pass.
        let style = if broken { Style::Red } else { Style::Green };
        text += &format!("now         {}\n", term.paint(out, style, &now));
        text += &format!("when saved  {}: {}\n", trace.law, trace.message);
        if broken { Exit::Violation } else { Exit::Holds }
    } else if same {
        text += &format!("reproduced  {}\n", term.paint(out, Style::Red, &now));
        Exit::Violation
    } else {
        let diverged = term.paint(out, Style::Red, "diverged");
        text += &format!("{diverged}\n  saved {}: {}\n  now   {now}\n", trace.law, trace.message);
        if args.refresh {
            text += "refresh     only runs can be refreshed; `seedbed explore` finds a new counterexample\n";
        }
        Exit::Diverged
    };
    term.write_summary(out, &(text + "\n"));
    if args.view.is_wanted() {
        let (chapter, timeline) = chapter_and_timeline(file, trace)?;
        views.add(&chapter, timeline)?;
    }
    let saved = json!({ "law": trace.law, "message": trace.message, "seedbed": trace.seedbed });
    Ok((exit, json!({ "file": file, "reproduced": same, "followed": followed, "saved": saved })))
}

fn load_explorer(file: &Path, trace: &Trace) -> Result<Box<dyn Explored>, Problem> {
    registry::explore(&trace.exploration)
        .map_err(|error| Problem::Exploration(format!("{}: {error}", file.display())))
}

/// The chapter and timeline of a counterexample.
pub(super) fn chapter_and_timeline(file: &Path, trace: &Trace) -> Result<(Chapter, Timeline), Problem> {
    let explorer = load_explorer(file, trace)?;
    let followed = explorer.follow(&trace.actions);
    let (tone, verdict, reason) = match followed.ending {
        Ending::Broken { law, message } => (Tone::Bad, failure_headline(&law), message),
        Ending::Holds => (Tone::Good, "All laws hold".to_owned(), String::new()),
        Ending::Impossible { .. } => (
            Tone::Open,
            "Diverged".to_owned(),
            format!("`{}` is not possible next", trace.actions[followed.steps.len()]),
        ),
    };
    let mut chapter = Chapter::new(file.display().to_string(), tone, verdict);
    (chapter.reason, chapter.reproduce) = (reason, replay_line(file, false));
    chapter.facts.extend(planted(trace.exploration.bugs.0));
    Ok((chapter, explorer.timeline(&trace.actions)))
}
