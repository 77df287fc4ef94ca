//! The page of an exploration: the size of its graph, and its counterexample.

use testbed::explore::{Exploration, Trace};
use testbed::show::planted;
use testbed::view::page::{Chapter, Packed, Tone};

use super::ExplorationResult;
use super::summary::invariant_status;
use crate::commands::retrace;
use crate::text::{as_called, count, span};

pub(super) fn chapter(exploration: &Exploration, explored: &ExplorationResult) -> Packed {
    let ExplorationResult { outcome, saved, took, .. } = explored;
    let (mut chapter, timeline) = match outcome.found.as_ref().zip(saved.as_ref()) {
        Some((found, file)) => {
            let (chapter, timeline) =
                retrace::chapter_and_timeline(file, &Trace::new(exploration.clone(), found))
                    .expect("replaying the counterexample that was just found should succeed");
            (chapter, Some(timeline))
        }
        None => {
            let mut chapter = match outcome.complete {
                true => Chapter::new("", Tone::Good, "All laws hold within the bounds"),
                false => Chapter::new("", Tone::Open, "Incomplete: no law is broken so far"),
            };
            chapter.reproduce = as_called();
            chapter.facts.extend(planted(exploration.bugs.0));
            (chapter, None)
        }
    };
    chapter.title = format!("Exploration of {}", exploration.protocol);
    let size = outcome.progress;
    let graph = [
        ("States", count(size.unique)),
        ("Transitions", count(size.states)),
        ("Depth", count(size.depth)),
        ("Took", span(*took)),
    ];
    chapter.facts.splice(0..0, graph);
    let laws = outcome.laws.iter().map(|law| [law, invariant_status(outcome, law).1].map(str::to_owned));
    chapter.table("Laws", ["Law", "Verdict"], laws);
    let situations = outcome
        .reached
        .iter()
        .map(|name| [name, "yes"])
        .chain(outcome.missed.iter().map(|name| [name, "no"]));
    chapter.table("Situations", ["Situation", "Reached"], situations.map(|line| line.map(str::to_owned)));
    chapter.pack(timeline, 1)
}
