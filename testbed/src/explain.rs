//! When did a failure become inevitable?
//!
//! The failing run is branched at many moments, each time into several futures. The share of futures that fail
//! is the chance of failure at that moment. Two thirds of the moments are evenly spaced. The others narrow down
//! the steepest rises.
//!
//! A future usually stops one simulated second after the time of the original failure. It runs to the end if the failed
//! check is judged only there. It also does so if the run goes on after its load, as with services or a test.

use std::time::Duration;

use contract::{Seed, Time};
use run::RunSpec;
use serde::Serialize;
use sim::rng::{Keys, Purpose};
use timeline::Keep;
use view::story::{self, Step};

use crate::batch::{EndingReading, RunLimits, Runner, Workers};
use crate::plan::{Branch, Draw, Kind};
use crate::planning::branch::strikes;
use crate::registry::is_program;
use crate::report::{FindingKind, Fired, Violation};
use crate::scenario::Scenario;
use crate::show::record;
use crate::shrink::DoesNotFail;

#[expect(deprecated, reason = "a released path")]
pub use crate::compat::explain;

/// How much later than the original a future may fail. With no limit, futures would run into the same bug anew.
const GRACE: Duration = Duration::from_secs(1);
/// The minimum rise in the chance of failure that counts as a jump.
const JUMP_MIN: f64 = 0.19;
/// A jump is the shortest span that has this share of the steepest rise.
const JUMP_SHARE: f64 = 0.6;
const JUMPS_MAX: usize = 3;
const STEPS_MAX: usize = 3;

/// The number of moments and futures to sample.
#[derive(Clone, Copy, Debug)]
pub struct Resolution {
    /// The number of moments, at least 3.
    pub moments: u32,
    /// The futures of each moment, at least 1.
    pub futures: u32,
}

/// The chance of failure at a moment.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Chance {
    /// The moment. Faults of this very time have not struck yet.
    pub at: Time,
    /// The share of its futures that fail, 0 to 1.
    pub share: f64,
}

/// How a failure came about.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Explanation {
    /// When the failure shows.
    pub failure: Time,
    /// In order of time.
    pub curve: Vec<Chance>,
    /// The steep rises, in order of time. A failure often needs several things, and each raises its chance.
    pub jumps: Vec<Jump>,
}

/// A steep rise of the chance.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Jump {
    /// Its start.
    pub before: Chance,
    /// Its end.
    pub after: Chance,
    /// What happened in between, or else just afterwards.
    pub steps: Vec<Step>,
}

impl Explanation {
    /// The chance at `points` evenly spaced times, from the start to the last moment.
    pub fn evenly(&self, points: u64) -> impl Iterator<Item = Chance> {
        let end = self.curve.last().map_or(Time::ZERO, |last| last.at);
        // The curve begins only after a run's start-up.
        let latest = |at| {
            let chance = self.curve.iter().rfind(|chance| chance.at <= at).or(self.curve.first())?;
            Some(Chance { at, ..*chance })
        };
        evenly(end, points).filter_map(latest)
    }
}

fn evenly(end: Time, points: u64) -> impl Iterator<Item = Time> {
    (0..points).map(move |point| {
        Time((u128::from(end.0) * u128::from(point) / u128::from(points.max(2) - 1)) as u64)
    })
}

/// Explains a failing run of a scenario. `progress` is called after each moment.
///
/// # Errors
/// If the run does not fail.
pub fn explain_spec(
    scenario: &Scenario,
    spec: &RunSpec,
    resolution: Resolution,
    workers: &dyn Workers,
    progress: impl FnMut(),
) -> Result<Explanation, DoesNotFail> {
    explain_on(&Runner::new(workers), scenario, spec, resolution, progress)
}

/// Like [`explain_spec`], within the limits of `runner` and from its snapshots.
///
/// # Errors
/// If the run does not fail.
pub fn explain_on(
    runner: &Runner<'_>,
    scenario: &Scenario,
    spec: &RunSpec,
    resolution: Resolution,
    mut progress: impl FnMut(),
) -> Result<Explanation, DoesNotFail> {
    // A timeline knows the time of a monitor's violation only if it follows the events. It need not keep them.
    let (original, timeline) = record(spec, Keep { events: 1, ..Keep::default() }, None);
    let Some(violation) = original.ending.violation() else {
        return Err(DoesNotFail { verdict: original.report.verdict });
    };
    // Futures are planned in the time of the spec, and the explanation is told in that of the run.
    let mut fired = original.fired_in_spec_time();
    let failed_at = timeline.blame.map_or(original.report.simulated, |blame| blame.at);
    let failure = original.spec_time(failed_at);
    let mut base = spec.clone();
    // Some checks (liveness, locks, costs, expectations) fail only at the end of a run, so reruns must be full length.
    // For any other check, a rerun can stop soon after the time of the original failure.
    let is_judged_at_end = matches!(
        violation.kind,
        FindingKind::Liveness | FindingKind::StuckLock | FindingKind::Cost | FindingKind::Expectation
    );
    if !is_judged_at_end {
        base.read_back.at_end &= failure >= base.until;
        // Final reads follow the end of the load, so that end must stay.
        let until = if base.has_overtime() { base.until } else { failure + GRACE };
        (base.until, base.checks.liveness, base.expectations) = (until, None, Vec::new());
        // A shrunk run stops at its failure, while some faults are still active. The reruns last `GRACE` longer, so
        // extend those faults by `GRACE` too.
        if spec.quiet_from == spec.until {
            base.quiet_from = base.until;
            for fired in &mut fired {
                let action = fired.action.as_mut().filter(|action| action.kind != Kind::Swizzle);
                if let Some(Draw::Fixed(lasts)) = action.and_then(|action| action.lasts.as_mut())
                    && fired.at + *lasts >= spec.until
                {
                    *lasts += GRACE;
                }
            }
        }
    }
    let futures = FailureProbabilityEstimator {
        scenario,
        base,
        fired: &fired,
        violation,
        is_judged_at_end,
        count: resolution.futures,
    };
    let mut measure = |at| {
        let chance = futures.chance(at, runner);
        progress();
        chance
    };
    let mut curve: Vec<Chance> =
        evenly(Time(failure.0 + 1), u64::from(resolution.moments) * 2 / 3).map(&mut measure).collect();
    let faults = strikes(&fired, spec.branches()).into_iter().filter(|strike| strike.entry.fault().is_some());
    let edges: Vec<Time> = faults.flat_map(|strike| [strike.at, Time(strike.at.0 + 1)]).collect();
    while curve.len() < resolution.moments as usize
        && let Some((index, at)) = next_moment(&curve, &edges)
    {
        curve.insert(index, measure(at));
    }
    for chance in &mut curve {
        chance.at = original.load_start + chance.at.since(Time::ZERO);
    }
    let describe_jump = |[before, after]: [Chance; 2]| {
        let keep = Keep { until: after.at + GRACE, ..Keep::default() };
        let (_, timeline) = record(spec, keep, None);
        // Sometimes no event is recorded between `before` and `after`, for example while a write is pending. Move the
        // end of the time window later until the window contains an event.
        let ends = [0, 1, 4, 16, 64, 256].map(|more| after.at + Duration::from_millis(more));
        let mut steps = ends.into_iter().map(|end| story::tell_within(&timeline, before.at..=end, STEPS_MAX));
        Jump { before, after, steps: steps.find(|steps| !steps.is_empty()).unwrap_or_default() }
    };
    Ok(Explanation {
        failure: failed_at,
        jumps: jumps(&curve).into_iter().map(describe_jump).collect(),
        curve,
    })
}

struct FailureProbabilityEstimator<'a> {
    scenario: &'a Scenario,
    base: RunSpec,
    /// The faults and the violation of the original run.
    fired: &'a [Fired],
    violation: &'a Violation,
    is_judged_at_end: bool,
    count: u32,
}

impl FailureProbabilityEstimator<'_> {
    fn chance(&self, at: Time, runner: &Runner<'_>) -> Chance {
        let futures =
            runner.collect(0..self.count, |number, limits| self.fails(at, *number, limits), |_| false);
        let failed = futures.into_iter().filter(|fails| *fails).count();
        Chance { at, share: failed as f64 / f64::from(self.count) }
    }

    /// Runs one future of the moment `at`.
    fn fails(&self, at: Time, number: u32, limits: &RunLimits<'_>) -> bool {
        let pace = self.base.branches().rfind(|branch| branch.at <= at).map_or(1.0, |branch| branch.pace);
        // Use the same seeds for every branch time `at`. A difference between two estimates then comes from the
        // events between their branch times, not from the choice of seeds.
        let seed = Seed(Keys::new(self.base.seed).key(Purpose::new("future"), u64::from(number)));
        let mut spec = self.scenario.branch_spec(&self.base, self.fired, Branch { at, seed, pace });
        // A shrunk run executes only the client operations listed in `spec.only`. Add the operations that arrive
        // after `at` to that list. Skip this step for a user's program, which may number its operations differently.
        if let Some(only) = &spec.only
            && !is_program(&spec.system.name)
        {
            spec.only = Some([only.as_slice(), &spec.arrivals_after(at)].concat());
        }
        let ending = limits.read(&spec, &EndingReading);
        let Some(violation) = ending.violation() else { return false };
        // Before the end, any violation counts, because a different check may detect the same damage first.
        !self.is_judged_at_end || violation.signature == self.violation.signature
    }
}

/// Splits the steepest rise: at a fault if it has any, or else in the middle. Returns the index in the curve too.
fn next_moment(curve: &[Chance], edges: &[Time]) -> Option<(usize, Time)> {
    let split = |index: usize| {
        let (before, after) = (curve[index - 1], curve[index]);
        let within: Vec<_> = edges.iter().filter(|edge| before.at < **edge && **edge < after.at).collect();
        // Do not bisect an interval of 2 ms or less. A shorter interval would often contain no event to show the user.
        let middle = (after.at.since(before.at) > Duration::from_millis(2))
            .then(|| Time(before.at.0.midpoint(after.at.0)));
        Some((after.share - before.share, index, within.get(within.len() / 2).map(|edge| **edge).or(middle)?))
    };
    (1..curve.len()).filter_map(split).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, index, at)| (index, at))
}

/// Finds the steepest rise, narrows it to the shortest span that holds most of it, and goes on outside that span.
fn jumps(curve: &[Chance]) -> Vec<[Chance; 2]> {
    let widest = curve.last().map_or(0, |last| last.at.0 / 20);
    let width = |[before, after]: &[Chance; 2]| after.at.0 - before.at.0;
    // Measure each rise in failure probability from the highest earlier value, so that the recovery from a dip does not
    // count as a rise.
    let peak = |until: Time| curve.iter().filter(|it| it.at <= until).map(|it| it.share).fold(0.0, f64::max);
    let rise = |[before, after]: &[Chance; 2]| after.share - peak(before.at);
    let spans =
        (1..curve.len()).flat_map(|end| (0..end).map(move |start| (end - start, [curve[start], curve[end]])));
    let spans = spans.filter(|(steps, span)| (*steps == 1 || width(span) <= widest) && rise(span) > JUMP_MIN);
    let (mut spans, mut jumps) = (Vec::from_iter(spans.map(|(_, span)| span)), Vec::new());
    while let Some(steepest) = spans.iter().map(rise).reduce(f64::max).filter(|_| jumps.len() < JUMPS_MAX) {
        let steep = spans.iter().copied().filter(|span| rise(span) >= JUMP_SHARE * steepest);
        let [before, after] =
            steep.min_by_key(width).expect("the filter keeps at least the interval with the steepest rise");
        spans.retain(|[start, end]| end.at <= before.at || after.at <= start.at);
        jumps.push([before, after]);
    }
    jumps.sort_by_key(|[before, _]| before.at);
    jumps
}
