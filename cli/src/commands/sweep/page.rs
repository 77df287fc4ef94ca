//! The page of a sweep: its summary, then a run of each finding.

use testbed::show;
use testbed::sweep::SweepFinding;
use testbed::timeline::Keep;
use testbed::view::page::{Chapter, Mark, Packed, Plot, Tone};

use super::summary::{pace, progress, simulated, title, verdicts};
use super::{SweepReport, finding, notes};
use crate::basis;
use crate::exit::Exit;
use crate::interrupt;
use crate::text::{as_called, count, counted};

/// This many findings are shown with a run. They share the page's size limit.
const RUNS_MAX: usize = 10;

pub(super) fn chapters(report: &SweepReport<'_>) -> Vec<Packed> {
    let sweep = &report.sweep;
    let chapters = 1 + sweep.findings().take(RUNS_MAX).count();
    let runs = sweep.findings().take(RUNS_MAX).filter_map(|found| {
        let spec = found.spec();
        let command = finding::command(&found);
        interrupt::wait_for(move || {
            let (run, timeline) = show::record(&spec, Keep::default(), None);
            show::result_chapter(&spec, &run, command).pack(Some(timeline), chapters)
        })
    });
    [summary(report).pack(None, chapters)].into_iter().chain(runs).collect()
}

fn summary(report: &SweepReport<'_>) -> Chapter {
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
    let found = sweep.findings().map(|SweepFinding { scenario, signature, group, details, .. }| {
        [
            signature.to_owned(),
            count(group.seeds),
            format!("{}, seed {}", scenario.name(), group.first),
            details.summary.message.clone(),
        ]
    });
    chapter.table("Findings", ["Signature", "Seeds", "First run", "Reason"], found);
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
        let rows = basis::rows(&totals.basis).into_iter().map(|(label, words)| [label.to_owned(), words]);
        chapter.table(&format!("The passes{of}"), ["Subject", "Facts"], rows);
        show::add_properties(&mut chapter, &format!("Properties{of}"), &totals.properties);
    }
    let share = |runs: u64| 100.0 * runs as f64 / all.runs as f64;
    let marks = all.counts.iter().map(|(name, n)| Mark {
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
