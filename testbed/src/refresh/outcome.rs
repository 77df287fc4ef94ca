//! Compares a run with the saved one, and counts the runs that lack its finding.

use std::collections::BTreeMap;

use contract::Bugs;
use run::{RunContext, RunResult, RunSpec};
use serde::{Deserialize, Serialize};

use crate::batch::RunLimits;
use crate::replay::SavedRun;
use crate::report::{Ending, Fired, Report, Violation};
use crate::scenario::KnownFinding;
use crate::shrink::passes_without_its_bug;

/// The facts that the search reads of a nearby run.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NearbyRun {
    pub(super) outcome: Outcome,
    pub(super) events: u64,
}

/// What a nearby run says about the saved finding.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Outcome {
    Found(Box<Found>),
    Missed(Miss),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Found {
    pub(super) ending: Ending,
    pub(super) report: Report,
}

/// One of [`Misses`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Miss {
    Passed,
    Idle,
    Inconclusive,
    BadInput(String),
    Known,
    Other { signature: String, is_late: bool },
}

/// The numbers of runs without the saved finding. Only those that `passed` speak for a fix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Misses {
    /// All checks held.
    pub passed: u64,
    /// All checks held, but no fault had an effect, unlike in the saved run.
    pub idle: u64,
    /// They reached no verdict.
    pub inconclusive: u64,
    /// The [bad input](Ending::BadInput) of the first inconclusive run that has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad_input: Option<String>,
    /// They ended with a known finding.
    pub known: u64,
    /// They ended with another finding, by its short signature.
    pub other: BTreeMap<String, u64>,
    /// Those among the others that lasted about as long as the saved run. Their findings have not hidden the saved one.
    #[serde(skip)]
    pub(crate) late: u64,
}

impl Misses {
    pub(super) fn add(&mut self, miss: Miss) {
        match miss {
            Miss::Passed => self.passed += 1,
            Miss::Idle => self.idle += 1,
            Miss::Inconclusive => self.inconclusive += 1,
            Miss::BadInput(why) => {
                self.inconclusive += 1;
                self.bad_input.get_or_insert(why);
            }
            Miss::Known => self.known += 1,
            Miss::Other { signature, is_late } => {
                *self.other.entry(signature).or_default() += 1;
                self.late += u64::from(is_late);
            }
        }
    }
}

impl NearbyRun {
    /// Runs a spec, and compares it with the saved run.
    pub(super) fn of(
        saved: &SavedRun,
        known: &[KnownFinding],
        spec: &RunSpec,
        limits: &RunLimits<'_>,
    ) -> Self {
        let Ok(result) = limits.run(spec, RunContext::default()) else {
            // An aborted run does not count its events, so it costs its whole budget.
            return Self { outcome: Outcome::Missed(Miss::Inconclusive), events: spec.events };
        };
        let events = result.report.world.events;
        if has_saved_verdict(saved, known, spec, &result, limits) {
            let found = Found { ending: result.ending, report: result.report };
            return Self { outcome: Outcome::Found(Box::new(found)), events };
        }
        let miss = match &result.ending {
            Ending::Passed if is_idle(saved, &result) => Miss::Idle,
            Ending::Passed => Miss::Passed,
            Ending::Violation(_) if KnownFinding::of_run(known, &result).is_some() => Miss::Known,
            Ending::Violation(violation) => Miss::Other {
                signature: violation.short_signature().to_owned(),
                // The length of a start-up varies a little.
                is_late: saved.simulated.is_some_and(|end| result.report.simulated.0 >= end.0 / 10 * 9),
            },
            Ending::BadInput(why) => Miss::BadInput(why.clone()),
            _ => Miss::Inconclusive,
        };
        Self { outcome: Outcome::Missed(miss), events }
    }
}

/// The test may now end before its faults, or no thread may come to a place for stalls.
fn is_idle(saved: &SavedRun, result: &RunResult) -> bool {
    let has_stalled = result.guests.as_ref().is_some_and(|guests| !guests.stalls.is_empty());
    let has_effect =
        |fired: &Fired| fired.action.as_ref().is_some_and(|it| has_stalled || !it.kind.stalls_threads());
    saved.fired.iter().any(|fired| fired.action.is_some()) && !result.report.fired.iter().any(has_effect)
}

/// Whether a run has the saved verdict for the saved reason. With a planted bug, it must pass without that bug.
pub(super) fn has_saved_verdict(
    saved: &SavedRun,
    known: &[KnownFinding],
    spec: &RunSpec,
    result: &RunResult,
    limits: &RunLimits<'_>,
) -> bool {
    // A known finding may have the signature of another one.
    if KnownFinding::of_run(known, result) != known.iter().find(|finding| saved.shows(finding)) {
        return false;
    }
    let report = &result.report;
    let signature = result.ending.violation().map(|violation| &violation.signature);
    let has_error = saved.full_signature.is_none() || saved.full_signature.as_ref() == signature;
    let is_alike = has_error && saved.fails_alike(report) || is_same_assertion(saved, &result.ending);
    is_alike && (spec.bugs == Bugs::NONE || passes_without_its_bug(spec, limits))
}

/// An assertion that has moved keeps its words, and one that was reworded keeps its place.
fn is_same_assertion(saved: &SavedRun, now: &Ending) -> bool {
    let Some(now) = now.violation().and_then(Violation::assertion) else { return false };
    saved.assertion_words() == Some(now.words.as_str()) || saved.assertion_place() == Some(now.place.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::tests::{assert_crosses_a_pipe, failing_scenario, failing_spec};
    use crate::batch::{InTurn, Runner};

    #[test]
    fn nearby_run_crosses_a_pipe() {
        let saved = SavedRun::record(failing_scenario().source().clone(), failing_spec());
        let run = NearbyRun::of(&saved, &[], &saved.spec, Runner::new(&InTurn).limits());
        assert!(matches!(run.outcome, Outcome::Found(_)), "{run:?}");
        assert_crosses_a_pipe(&run);
    }
}
