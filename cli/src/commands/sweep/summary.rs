//! A sweep as text: totals first, findings last. Without `--verbose` it fits one screen, unless it has many findings.

use std::slice;
use std::time::Duration;

use testbed::scenario::Scenario;
use testbed::sweep::{Caveat, Conclusion, End, ScenarioTotals, Sweep, Tally};

use super::{SweepReport, finding, notes};
use crate::basis;
use crate::properties;
use crate::term::{OutputStream, Style, Terminal};
use crate::text::{count, counted, one_line, percent, short, span, table};
use crate::triage::text::FindingsText;
use crate::triage::{Lead, Triage};
use crate::wrap::wrapped;

const SCREEN_LINES: usize = 24;
/// These leave room on the screen for the totals and the ending.
const NOTES_MAX: usize = 3;
const NOTES_WITHOUT_FINDINGS_MAX: usize = 8;
const KNOWN_FINDINGS_MAX: usize = 2;
/// Missing shards can split the seeds that are done into thousands of ranges.
const RANGES_MAX: usize = 4;

pub(super) fn text(
    report: &SweepReport<'_>,
    triage: &Triage<'_>,
    verbose: bool,
    out: OutputStream,
    term: &Terminal,
) -> String {
    let sweep = &report.sweep;
    let summary = SummaryFormatter { sweep, triage, verbose, out, term };
    let total = sweep.total();
    let head =
        summary.folded(&summary.totals(&total, &pace(report))) + &summary.basis() + &summary.properties();
    let notes = summary.folded(&(summary.notes() + &summary.known_findings()));
    let ending = summary.ending(report);
    let tail = match sweep.end {
        // After Ctrl-C, the user most needs the command that resumes the sweep, so print that command at the end.
        End::Interrupted => notes + &summary.findings() + &ending,
        _ => notes + &ending + &summary.findings(),
    };
    let whole = format!("{head}{}{}{tail}", summary.situations(&total), summary.folded(&summary.scenarios()));
    if verbose || whole.lines().count() <= SCREEN_LINES {
        return whole;
    }
    let reached = total.counts.values().filter(|count| count.runs > 0).count() as u64;
    format!("{head}  {} reached; --verbose lists them\n{tail}", counted(reached, "situation"))
}

struct SummaryFormatter<'a> {
    sweep: &'a Sweep<'a>,
    triage: &'a Triage<'a>,
    verbose: bool,
    out: OutputStream,
    term: &'a Terminal,
}

impl SummaryFormatter<'_> {
    fn paint(&self, style: Style, text: &str) -> String {
        self.term.paint(self.out, style, one_line(text)).to_string()
    }

    fn folded(&self, text: &str) -> String {
        self.term.folder(self.out).text(text, 2)
    }

    fn ending(&self, report: &SweepReport<'_>) -> String {
        let progress = progress(report);
        match report.go_on.as_ref().filter(|_| report.sweep.seeds_left().is_some()) {
            Some(command) => {
                let command = self.term.folder(self.out).command("  ", command);
                self.folded(&format!("{progress}; go on with\n{command}"))
            }
            None => self.folded(&format!("{progress}\n")),
        }
    }

    fn totals(&self, total: &Tally, pace: &str) -> String {
        let style = match self.sweep.conclusion() {
            Conclusion::Holds => Style::Green,
            Conclusion::NotDeterministic => Style::Red,
            Conclusion::Violation => Style::Red,
            _ if total.violations() > 0 => Style::Red,
            _ => Style::Yellow,
        };
        let verdicts = verdicts(self.sweep, &self.sweep.scenarios);
        let (title, runs) = (self.paint(Style::Bold, &title(self.sweep)), counted(self.sweep.runs(), "run"));
        let mut text = format!("{title}: {runs} in {pace}\n  {}\n", self.paint(style, &verdicts));
        text.extend(
            total.digest.map(|digest| format!("  digest {digest}, {} simulated\n", simulated(total))),
        );
        if self.sweep.known > 0 {
            text += &format!("  skipped {}; --fresh repeats them\n", counted(self.sweep.known, "known run"));
        }
        text
    }

    /// Findings need the room, and so would the lines of several scenarios.
    fn basis(&self) -> String {
        match &self.sweep.scenarios[..] {
            [totals] if self.verbose || totals.findings().next().is_none() => basis::text(&totals.basis, 2),
            _ => String::new(),
        }
    }

    fn properties(&self) -> String {
        let mut text = String::new();
        for totals in self.sweep.scenarios.iter().filter(|totals| !totals.properties.is_empty()) {
            if self.sweep.scenarios.len() > 1 {
                text += &format!("  properties{}\n", one_line(&self.of_scenario(totals.scenario)));
            }
            text += &properties::sum_table(&totals.properties, self.verbose);
        }
        text
    }

    fn situations(&self, tally: &Tally) -> String {
        let mut lines = vec![["situation", "in runs", "total"].map(str::to_owned).to_vec()];
        let lists_unreached = self.verbose && !has_only_commands(self.sweep);
        let shown = tally.counts.iter().filter(|(_, times)| lists_unreached || times.runs > 0);
        lines.extend(
            shown.map(|(name, times)| {
                vec![one_line(name), percent(times.runs, tally.runs), count(times.total)]
            }),
        );
        if lines.len() > 1 { table(2, &lines) } else { String::new() }
    }

    fn scenarios(&self) -> String {
        let mut text = String::new();
        for totals in self.sweep.scenarios.iter().filter(|_| self.verbose && self.sweep.scenarios.len() > 1) {
            text += &format!(
                "{}\n  {}\n",
                self.paint(Style::Bold, &totals.scenario.name()),
                verdicts(self.sweep, slice::from_ref(totals))
            );
            text.extend(totals.tally.digest.map(|digest| format!("  digest {digest}\n")));
            text += &basis::text(&totals.basis, 2);
            text += &self.situations(&totals.tally);
        }
        text
    }

    fn notes(&self) -> String {
        let notes = notes::all(self.sweep);
        let lines = notes.iter().map(|note| {
            let label = self.paint(Style::Yellow, note.label);
            let reason = note.reason.iter().map(|reason| wrapped("    ", &one_line(reason)) + "\n");
            format!("  {label}{}\n{}", one_line(&note.detail(self.sweep)), String::from_iter(reason))
        });
        let most =
            if self.sweep.findings().next().is_some() { NOTES_MAX } else { NOTES_WITHOUT_FINDINGS_MAX };
        let mut text = self.first(lines.collect(), most, "more note");
        text.extend(self.sweep.difference().map(ToString::to_string));
        text
    }

    fn known_findings(&self) -> String {
        let label = self.paint(Style::Yellow, "known");
        let mut items = Vec::new();
        for totals in &self.sweep.scenarios {
            let of = self.of_scenario(totals.scenario);
            for known in totals.known_findings.iter().filter(|known| self.verbose || known.runs > 0) {
                let what = one_line(&format!("{}{of}: {}", known.finding.name, finding::known_seeds(known)));
                let reason = wrapped("    ", &one_line(&known.finding.reason));
                items.push(format!("  {label} {what}\n{reason}\n"));
            }
        }
        self.first(items, KNOWN_FINDINGS_MAX, "more known finding")
    }

    /// Names a scenario, if the sweep has several.
    fn of_scenario(&self, scenario: &Scenario) -> String {
        if self.sweep.scenarios.len() > 1 { format!(" of {}", scenario.name()) } else { String::new() }
    }

    fn findings(&self) -> String {
        let Self { triage, verbose, out, term, .. } = *self;
        let frequency = &|lead: &Lead<'_>| format!(": {}", counted(lead.failures, "seed"));
        let mut text = FindingsText { triage, verbose, frequency, out, term }.text();
        // Print each replay that could not be saved, even if it overflows the screen. No other copy exists.
        let unsaved = self.sweep.findings().filter(|finding| finding.details.replays.saved.is_empty());
        for lost in unsaved.filter_map(|finding| finding.details.replays.lost.as_ref()) {
            let replay = serde_json::to_string(&lost.replay).expect("a replay should serialise to JSON");
            text += &format!("save the next line as a file for `seedbed replay`:\n{replay}\n");
        }
        text
    }

    /// Up to `most` items, and a line that counts the others.
    fn first(&self, items: Vec<String>, most: usize, others: &str) -> String {
        if self.verbose || items.len() <= most {
            return items.concat();
        }
        format!(
            "{}  … and {}; --verbose lists all\n",
            items[..most].concat(),
            counted((items.len() - most) as u64, others)
        )
    }
}

/// Most situations are those of the built-in servers, and no command can reach them.
pub(super) fn has_only_commands(sweep: &Sweep<'_>) -> bool {
    sweep.scenarios.iter().all(|totals| totals.scenario.commands().is_some())
}

pub(super) fn title(sweep: &Sweep<'_>) -> String {
    match &sweep.scenarios[..] {
        [totals] => totals.scenario.name(),
        all => counted(all.len() as u64, "scenario"),
    }
}

/// Counts the verdicts of some scenarios, and everything else in them that changes the exit code.
pub(super) fn verdicts(sweep: &Sweep<'_>, scenarios: &[ScenarioTotals<'_>]) -> String {
    let (mut tally, mut unfinished, mut unstable, mut missed) = (Tally::default(), 0, 0, 0);
    let is_missed =
        |caveat: &&Caveat| matches!(caveat, Caveat::SituationNotReached { is_required: true, .. });
    for totals in scenarios {
        tally.merge(totals.verdicts());
        unfinished += totals.unfinished.len() as u64;
        unstable += totals.unstable.len() as u64;
        missed += sweep.caveats_of(totals).iter().filter(is_missed).count() as u64;
    }
    let mut text = format!(
        "{} ok, {}, {} inconclusive",
        count(tally.ok),
        counted(tally.violations(), "violation"),
        count(tally.inconclusive)
    );
    let known: u64 = scenarios.iter().map(ScenarioTotals::runs_with_known_findings).sum();
    if known > 0 {
        text += &format!(", {} with a known finding", count(known));
    }
    if unfinished > 0 {
        text += &format!(", {} not finished", count(unfinished));
    }
    let bad: u64 = scenarios.iter().flat_map(|totals| &totals.bad_input).map(|bad| bad.runs).sum();
    if bad > 0 {
        text += &format!("; bad input in {}", counted(bad, "run"));
    }
    if unstable > 0 {
        text += &format!("; {} not deterministic", count(unstable));
    }
    let shifts = scenarios.iter().flat_map(ScenarioTotals::shifts).count() as u64;
    if shifts > 0 {
        text += &format!("; {}", counted(shifts, "unusual measure"));
    }
    if missed > 0 {
        text += &format!("; {} not reached", counted(missed, "required situation"));
    }
    let mut caveats = scenarios.iter().flat_map(|totals| sweep.caveats_of(totals));
    if caveats.any(|caveat| matches!(caveat, Caveat::Doubt(_))) {
        text += "; the passes prove nothing";
    }
    let missed_properties = scenarios.iter().flat_map(|totals| totals.properties.missed()).count() as u64;
    if missed_properties > 0 {
        text += &format!("; {} missed", counted(missed_properties, "property"));
    }
    text
}

pub(super) fn simulated(tally: &Tally) -> String {
    span(Duration::from_secs_f64(tally.simulated_ns as f64 / 1e9))
}

/// The elapsed time, and the rate of the runs that were not known.
pub(super) fn pace(SweepReport { sweep, took, .. }: &SweepReport<'_>) -> String {
    match sweep.runs() - sweep.known {
        0 => span(*took),
        new => format!("{}, {} per second", span(*took), short(new as f64 / took.as_secs_f64().max(1e-3))),
    }
}

/// The seeds that are done, and why others are not.
pub(super) fn progress(SweepReport { sweep, .. }: &SweepReport<'_>) -> String {
    let mut done = sweep.seeds_done().map_or("none".to_owned(), |seeds| seeds.to_string());
    if let Some((end, _)) = done.match_indices(',').nth(RANGES_MAX - 1) {
        done.replace_range(end.., ",…");
    }
    let why = match sweep.end {
        _ if sweep.seeds_left().is_none() => return format!("seeds {done} are done"),
        End::Done => "some runs did not finish",
        End::Time => "the time is up",
        End::Failures => "--max-failures is reached",
        End::Interrupted => "interrupted",
        End::Missing => "shards are missing",
        _ => "stopped by an error",
    };
    format!("{why}; seeds done: {done}")
}
