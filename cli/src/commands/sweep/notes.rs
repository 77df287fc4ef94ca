//! The caveats of a sweep in words, which all outputs share.

use testbed::scenario::Scenario;
use testbed::sweep::{Caveat, Conclusion, ScenarioTotals, Sweep};

use super::ONLY_KNOWN_FINDINGS;
use crate::basis;
use crate::exit::Exit;
use crate::properties;
use crate::show::bug_not_reached;
use crate::text::counted;

pub(super) struct SweepCaveat<'a> {
    /// `None` if the note is about the whole sweep.
    pub(super) scenario: Option<&'a Scenario>,
    pub(super) label: &'static str,
    pub(super) text: String,
    /// Why the first of its runs is inconclusive.
    pub(super) reason: Option<String>,
    /// [`Exit::Holds`] makes the note a warning.
    pub(super) exit: Exit,
}

impl SweepCaveat<'_> {
    /// The text that follows the label. It names the scenario if the sweep has several.
    pub(super) fn detail(&self, sweep: &Sweep<'_>) -> String {
        let scenario = self.scenario.filter(|_| sweep.scenarios.len() > 1);
        let location = scenario.map_or(String::new(), |scenario| format!(" in {}", scenario.name()));
        format!("{location}: {}", self.text)
    }
}

/// All notes: bad input first, and then the highest exit code.
pub(super) fn all<'a>(sweep: &Sweep<'a>) -> Vec<SweepCaveat<'a>> {
    let mut notes = of_sweep(sweep);
    notes.extend(sweep.scenarios.iter().flat_map(|totals| of_scenario(sweep, totals)));
    notes.sort_by_key(|note| std::cmp::Reverse((note.exit == Exit::BadInput, note.exit as u8)));
    notes
}

pub(super) fn of_sweep<'a>(sweep: &Sweep<'a>) -> Vec<SweepCaveat<'a>> {
    let of_caveat = |caveat: &Caveat| match caveat {
        Caveat::SeedsMissing if sweep.seeds_left().is_none() => {
            SweepCaveat { text: "interrupted at its end".to_owned(), ..note(None, caveat) }
        }
        _ => note(None, caveat),
    };
    sweep.caveats().iter().map(of_caveat).collect()
}

pub(super) fn of_scenario<'a>(sweep: &Sweep<'a>, totals: &ScenarioTotals<'a>) -> Vec<SweepCaveat<'a>> {
    sweep.caveats_of(totals).iter().map(|caveat| note(Some(totals), caveat)).collect()
}

fn note<'a>(totals: Option<&ScenarioTotals<'a>>, caveat: &Caveat) -> SweepCaveat<'a> {
    let scenario = totals.map(|totals| totals.scenario);
    let (label, text) = match caveat {
        Caveat::SeedsMissing => ("incomplete", "some seeds have not run".to_owned()),
        Caveat::InvalidScenario => ("incomplete", "a scenario is invalid for one of the seeds".to_owned()),
        Caveat::BadInput(bad) => (
            "bad input",
            format!("{}, the first with seed {}: {}", counted(bad.runs, "run"), bad.first, bad.why),
        ),
        Caveat::NoRun => ("inconclusive", "no seed has run".to_owned()),
        Caveat::BugNotReached(bug) => ("inconclusive", bug_not_reached(*bug)),
        Caveat::NoOperationAnswered => ("inconclusive", "no operation was answered in any seed".to_owned()),
        Caveat::OnlyKnownFindings => ("inconclusive", ONLY_KNOWN_FINDINGS.to_owned()),
        Caveat::UnsupportedCalls(calls) => {
            ("unsupported", format!("{}: each failed with ENOSYS", calls.join(", ")))
        }
        Caveat::PropertyMissed { name, status } => ("inconclusive", properties::miss(name, *status)),
        Caveat::Warning(warning) => {
            let names = scenario.and_then(Scenario::commands).map(|it| it.node_names()).unwrap_or_default();
            ("warning", warning.sentence().for_people(&names))
        }
        Caveat::Gap { warning, runs } => {
            let of_scenario = totals.expect("only a scenario has passing runs");
            ("warning", basis::gap(warning, *runs, &of_scenario.basis))
        }
        Caveat::BroadKnownFinding { name, example } => (
            "warning",
            format!("the known finding `{name}` is so broad that it may hide others; it accepted: {example}"),
        ),
        Caveat::Doubt(doubt) => ("inconclusive", doubt.to_string()),
        Caveat::Shifted(shift) => ("unusual", shift.to_string()),
        Caveat::ShardConflict(shard) => {
            ("not deterministic", format!("shard {shard} ran twice with different digests"))
        }
        Caveat::Unstable(seed) => ("not deterministic", format!("two runs with seed {seed} differ")),
        Caveat::Unfinished { runs, first, why } => {
            ("not finished", format!("{}, the first with seed {first}: {why}", counted(*runs, "run")))
        }
        Caveat::Inconclusive { runs, seeds } => {
            let more = if *runs > seeds.len() as u64 { ", …" } else { "" };
            let seeds: Vec<_> = seeds.iter().map(ToString::to_string).collect();
            // The usual cause is a mistake in the scenario, which a single run shows best.
            let hint = if scenario.is_some_and(|it| it.commands().is_some()) {
                "; `run --seed` says why"
            } else {
                ""
            };
            ("inconclusive", format!("seeds {}{more}{hint}", seeds.join(", ")))
        }
        Caveat::SituationNotReached { sometimes, .. } if sometimes.share > 0.0 => {
            let percent = (sometimes.share * 100.0) as f32;
            ("not reached", format!("{} in {percent} % of the seeds", sometimes.situation))
        }
        Caveat::SituationNotReached { sometimes, .. } => ("not reached", sometimes.situation.clone()),
        other => ("note", format!("{other:?}")),
    };
    let reason = match (caveat, totals.and_then(|totals| totals.first_undecided.as_ref())) {
        (Caveat::Inconclusive { .. }, Some((seed, why))) => Some(format!("seed {seed}: {why}")),
        _ => None,
    };
    SweepCaveat { scenario, label, text, reason, exit: caveat.conclusion().into() }
}

impl From<Conclusion> for Exit {
    fn from(conclusion: Conclusion) -> Self {
        match conclusion {
            Conclusion::Holds => Self::Holds,
            Conclusion::Violation => Self::Violation,
            Conclusion::NotDeterministic => Self::Diverged,
            Conclusion::Incomplete => Self::Interrupted,
            Conclusion::InvalidScenario | Conclusion::BadInput => Self::BadInput,
            _ => Self::Inconclusive,
        }
    }
}
