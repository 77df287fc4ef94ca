//! The overview on the page of a hunt, without its findings.

use std::time::Duration;

use testbed::hunt::Hunt;
use testbed::scenario::KnownFinding;
use testbed::show;
use testbed::view::page::{Chapter, Tone};

use super::points::PointTally;
use super::summary::{gaps, title};
use super::{HuntArgs, HuntResults};
use crate::exit::Exit;
use crate::text::{as_called, count, counted, span};
use crate::triage::page::add_passes;

pub(super) fn overview(
    args: &HuntArgs,
    hunts: &[Hunt<'_>],
    results: &HuntResults,
    exit: Exit,
    took: Duration,
) -> Chapter {
    let failures: u64 = results.found.iter().map(|finding| finding.failures).sum();
    let (tone, verdict) = match exit {
        Exit::Diverged => (Tone::Bad, "Not deterministic".to_owned()),
        Exit::Holds => (Tone::Good, "Ok".to_owned()),
        _ if failures > 0 => {
            (Tone::Bad, format!("{} of {} failed", count(failures), counted(results.runs, "run")))
        }
        Exit::Violation if results.shifts.is_empty() => {
            (Tone::Bad, "An earlier finding continues".to_owned())
        }
        Exit::Violation => (Tone::Bad, "An unusual measure".to_owned()),
        _ => (Tone::Open, "Inconclusive".to_owned()),
    };
    let mut chapter = Chapter::new(format!("Hunt in {}", title(hunts)), tone, verdict);
    chapter.reproduce = as_called();
    let states: usize = hunts.iter().map(Hunt::states).sum();
    chapter.facts =
        vec![("Runs", count(results.runs)), ("States reached", count(states as u64)), ("Took", span(took))];
    chapter.facts.extend(show::planted(args.changes.bug));
    let open = results.inconclusive.as_ref();
    chapter
        .evidence
        .extend(open.map(|(runs, why)| format!("{} inconclusive; the first: {why}", count(*runs))));
    chapter.evidence.extend(results.shifts.iter().map(|(_, shift)| shift.to_string()));
    chapter.evidence.extend(results.difference.iter().map(ToString::to_string));
    let known = hunts.iter().flat_map(|hunt| {
        let row = |(finding, runs): (&KnownFinding, u64)| {
            [finding.name.clone(), hunt.scenario().name(), count(runs), finding.reason.clone()]
        };
        hunt.known_findings().filter(|(_, runs)| *runs > 0).map(row)
    });
    chapter.table("Known findings", ["Name", "Scenario", "Runs", "Reason"], known);
    for hunt in hunts {
        let of = if hunts.len() > 1 { format!(" of {}", hunt.scenario().name()) } else { String::new() };
        let gaps = gaps(hunt, failures == 0);
        chapter.evidence.extend(gaps.iter().map(|(label, text)| format!("{label}{of}: {text}")));
        add_passes(&mut chapter, &of, hunt.basis(), hunt.properties());
        if let Some(points) = PointTally::of(hunt) {
            let title = format!("Points{of}: {}", points.text());
            chapter.table(&title, ["Not struck"], points.left.into_iter().map(|name| [name]));
        }
    }
    chapter
}
