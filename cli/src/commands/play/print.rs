//! A story in a terminal.

use testbed::view::page::{Chapter, Tone};
use testbed::view::story::Step;

use crate::term::{OutputStream, Style, Terminal};
use crate::wrap::hanging;

/// The indentation of the state after a step.
const STATE: &str = "       ";

pub(super) fn story(
    chapter: &Chapter,
    steps: &[Step],
    counts_steps: bool,
    out: OutputStream,
    term: &Terminal,
) {
    let mut text = String::new();
    let mut say = |label: &str, style: Option<Style>, words: &str| {
        // A continued line of the state must not look like that of another node.
        let lines = hanging(label, words, if label == STATE { 4 } else { 0 });
        text += &style.map_or_else(|| lines.clone(), |style| term.paint(out, style, &lines).to_string());
        text.push('\n');
    };
    say("", Some(Style::Bold), &chapter.title);
    chapter.facts.iter().for_each(|(name, value)| say("", Some(Style::Dim), &format!("{name}: {value}")));
    let mut held: &[String] = &[];
    for (number, step) in (1..).zip(steps) {
        let at = if counts_steps { String::new() } else { format!("{:.3} s ", step.at.0 as f64 / 1e9) };
        say("", None, "");
        say(&format!("{number:>3}  "), None, &format!("{at}{}", step.sentence));
        step.results.iter().for_each(|result| say("     · ", None, result));
        if step.holds != held || step.breaks.is_some() {
            held = &step.holds;
            held.iter().for_each(|holds| say(STATE, Some(Style::Dim), holds));
        }
        step.bends.iter().for_each(|hint| say("     suspicious  ", Some(Style::Yellow), hint));
        step.breaks.iter().for_each(|breaks| say("     violation  ", Some(Style::Red), breaks));
    }
    say("", None, "");
    let style = match chapter.tone {
        Tone::Good => Style::Green,
        Tone::Bad => Style::Red,
        Tone::Open => Style::Yellow,
    };
    say("", Some(style), &chapter.verdict);
    if !chapter.reason.is_empty() && steps.last().is_none_or(|last| last.breaks.is_none()) {
        say("  ", None, &chapter.reason);
    }
    chapter.evidence.iter().for_each(|line| say("  ", None, line));
    chapter.cause.iter().for_each(|line| say("cause  ", None, line));
    term.write(out, &text);
}
