//! The overview on the page of a sweep, without its findings.

use testbed::show;
use testbed::view::page::{Chapter, Mark, Plot, Tone};

use super::summary::{has_only_commands, pace, progress, simulated, title, verdicts};
use super::{SweepReport, finding, notes};
use crate::exit::Exit;
use crate::text::{as_called, count, counted};
use crate::triage::page::add_passes;

pub(super) fn overview(report: &SweepReport<'_>) -> Chapter {
    let sweep = &report.sweep;
    let all = sweep.total();
    let (tone, verdict) = match (Exit::from(sweep.conclusion()), sweep.findings().count() as u64) {
        (Exit::Diverged, _) => (Tone::Bad, "Not deterministic".to_owned()),
        (Exit::Holds, _) => (Tone::Good, "Ok".to_owned()),
        (_, 0) => (Tone::Open, "Inconclusive".to_owned()),
        _ => (Tone::Bad, format!("{} of {} failed", count(sweep.violations()), counted(sweep.runs(), "run"))),
    };
    let mut chapter = Chapter::new(format!("Sweep of {}", title(sweep)), tone, verdict);
    chapter.reason = progress(report);
    chapter.reason.extend(report.go_on.as_ref().map(|command| format!("; go on with {command}")));
    chapter.reproduce = as_called();
    for note in notes::all(sweep) {
        chapter.evidence.push(note.label.to_owned() + &note.detail(sweep));
        chapter.evidence.extend(note.reason);
    }
    chapter.evidence.extend(sweep.difference().map(ToString::to_string));
    chapter.facts = vec![
        ("Runs", count(sweep.runs())),
        ("Verdicts", verdicts(sweep, &sweep.scenarios)),
        ("Simulated", simulated(&all)),
        ("Took", pace(report)),
    ];
    chapter.facts.extend(show::planted(sweep.work.bug));
    let known = sweep.scenarios.iter().flat_map(|totals| {
        totals.known_findings.iter().map(|it| {
            [
                it.finding.name.clone(),
                totals.scenario.name(),
                finding::known_seeds(it),
                it.finding.reason.clone(),
            ]
        })
    });
    chapter.table("Known findings", ["Name", "Scenario", "Seeds", "Reason"], known);
    for totals in &sweep.scenarios {
        let of =
            if sweep.scenarios.len() > 1 { format!(" of {}", totals.scenario.name()) } else { String::new() };
        add_passes(&mut chapter, &of, &totals.basis, &totals.properties);
    }
    let share = |runs: u64| 100.0 * runs as f64 / all.runs as f64;
    let shown = all.counts.iter().filter(|(_, n)| n.runs > 0 || !has_only_commands(sweep));
    let marks = shown.map(|(name, n)| Mark {
        name: (*name).to_owned(),
        colour: 0,
        value: share(n.runs),
        error: f64::NAN,
    });
    let mut marks: Vec<Mark> = marks.collect();
    marks.sort_by(|one, other| other.value.total_cmp(&one.value));
    let plot = Plot::Marks { title: "runs that reached it, %".to_owned(), marks };
    chapter.plots(
        "Situations reached",
        "A sweep says nothing about a situation that no run reached.",
        vec![plot],
    );
    let scenarios = sweep.scenarios.iter().map(|totals| {
        let (scenario, tally) = (totals.scenario, &totals.verdicts());
        let missed: Vec<String> =
            tally.missed(&scenario.sometimes()).iter().map(|some| some.situation.clone()).collect();
        let open = tally.inconclusive + totals.unfinished.len() as u64;
        [
            scenario.name().to_owned(),
            count(tally.ok),
            count(tally.violations()),
            count(open),
            simulated(tally),
            missed.join(", "),
        ]
    });
    chapter.table(
        "Scenarios",
        ["Scenario", "Ok", "Violations", "No verdict", "Simulated", "Asked for, not reached"],
        scenarios,
    );
    chapter
}
