//! A trial that repeats a run up to a point, strikes there, and looks whether the damage lasts.
//!
//! ```text
//! the parent's faults → the strike → the aftermath: failovers and probes, which are power losses → final checks
//! ```

use std::sync::Arc;
use std::time::Duration;

use contract::{NodeId, Time};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use run::coverage::{NodeStep, Occurrence, Point};

use super::blow::{Blow, BlowPlanner, length};
use super::corpus::ParentRun;
use crate::plan::{AwaitedCall, Draw, Kind, is_of_swarm};
use crate::planning::branch::{FiredScheduleEntry, due, past};
use crate::planning::fit::spread;
use crate::spec::{RunSpec, ScheduleEntry};

/// The time from the end of a strike to the probe.
const SETTLING: Duration = Duration::from_secs(1);
/// The time from the last fault to the end of the load. The steps of the recovery fall into it.
const RECOVERY: Duration = Duration::from_millis(500);
/// The share of strikes at messages after which no fault follows.
const QUIET_AFTERMATHS: f64 = 0.3;
/// An outage lasts at least this long, so that peers notice it.
const OUTAGE: Duration = Duration::from_secs(2);
/// The time from a step to a late power loss.
const DELAY: Duration = Duration::from_millis(500);

/// The choices of a hunt for one trial.
#[derive(Clone)]
pub(super) struct Strike {
    pub(super) point: Point,
    pub(super) parent: Arc<ParentRun>,
    /// Some occurrences of the point in the parent's run.
    pub(super) sample: Vec<Occurrence>,
    pub(super) blow: Blow,
}

/// The part of a strike's spec that its trial needs to know.
#[derive(Clone)]
pub(super) struct StruckMoment {
    /// The name of the fault.
    pub(super) name: String,
    pub(super) at: Time,
    /// Whether the load ends before its usual time.
    pub(super) is_cut: bool,
}

impl BlowPlanner {
    /// The run of a strike. If it `may_end_early`, its load ends soon after the last fault.
    pub(super) fn strike(
        mut self,
        strike: &Strike,
        may_end_early: bool,
        rng: &mut ChaCha8Rng,
    ) -> (RunSpec, StruckMoment) {
        let occurrence = self.occurrence(strike);
        let mut past = past(&strike.parent.strikes, occurrence.at);
        past.retain(|earlier| earlier.entry.fault().is_some_and(is_of_swarm));
        let is_crowded = in_force(&past, occurrence.at) >= self.swarm.at_once.max() as usize;
        // The faults in force end at once if the strike would be one too many.
        let past_end = if is_crowded { Time(occurrence.at.0 - 1) } else { Time::FAR };
        for FiredScheduleEntry { at, mut entry } in past {
            let lasts = entry.fault_mut().and_then(|fault| fault.action.lasts.as_mut());
            lasts.into_iter().for_each(|lasts| *lasts = Draw::Fixed(lasts.max().min(past_end.since(at))));
            self.add(entry);
        }
        let (name, end) = self.add_blow(strike, &occurrence, rng);
        let end = self.add_aftermath(strike, &occurrence, end, rng);
        let is_cut = may_end_early && end + RECOVERY < self.spec.quiet_from;
        if is_cut {
            self.end_faults(end + RECOVERY);
        }
        self.spec.sort_schedule();
        (self.spec, StruckMoment { name, at: occurrence.at, is_cut })
    }

    /// It takes an early occurrence, which is cheap. But it leaves the system time to get some data.
    fn occurrence(&self, strike: &Strike) -> Occurrence {
        let mut open = strike.sample.clone();
        open.retain(|it| self.blows(&strike.point, it).contains(&strike.blow));
        let sample = if open.is_empty() { &strike.sample } else { &open };
        let warm = Time(self.spec.quiet_from.0 / 8);
        // The very first occurrence may have no older data to harm.
        let early = sample.iter().skip(1).find(|it| it.at >= warm);
        // A brief burst has its middle among the last of the sample.
        *early.unwrap_or(&sample[sample.len() * 3 / 4])
    }

    /// Returns the fault's name and its end.
    fn add_blow(&mut self, strike: &Strike, occurrence: &Occurrence, rng: &mut ChaCha8Rng) -> (String, Time) {
        let Occurrence { at, node, previous, .. } = *occurrence;
        let Strike { blow, point: Point { step, .. }, .. } = strike;
        // A node that has forgotten its last message does most harm if it is back at once.
        let awaits_failover =
            self.has_peers(node) && *blow == Blow::Kill && matches!(step, NodeStep::Message(..));
        let is_brief = matches!(blow.kind(), Kind::Kill | Kind::Crash) && !awaits_failover;
        let lasts = if is_brief { Duration::ZERO } else { OUTAGE.max(self.longest() / 2) };
        let action = self.blow(*blow, step, occurrence, lasts, rng);
        let before = Time(at.0.saturating_sub(1));
        // At equal times, faults come last. So one at a message's time follows that message.
        let (due, call) = match (blow, step) {
            (Blow::LatePowerLoss, _) => (at + DELAY, None),
            // The wait begins early, so that it still meets the call when shrinking has shifted that.
            (_, NodeStep::File(call, _)) => {
                (Time(previous.0.midpoint(before.0)), Some(AwaitedCall::Next(*call)))
            }
            (Blow::PowerLoss | Blow::Error(_), _) => (at, None),
            _ => (before, None),
        };
        let end = due.max(at) + length(&action);
        (self.add_fault(action, due, call), end)
    }

    /// Adds the faults that bring a strike's damage to light. Returns their end.
    fn add_aftermath(
        &mut self,
        strike: &Strike,
        struck: &Occurrence,
        mut end: Time,
        rng: &mut ChaCha8Rng,
    ) -> Time {
        // A restart would hide a node that hangs, and a wrong state that only its memory has.
        if matches!(strike.point.step, NodeStep::Message(..)) && rng.random_bool(QUIET_AFTERMATHS) {
            return end + spread(SETTLING, self.longest().max(SETTLING), rng);
        }
        // A late strike has paid for a long prefix, so it gets more chances.
        let enough = (struck.at + struck.at.since(Time::ZERO)).min(self.spec.quiet_from);
        let mut settling = SETTLING;
        loop {
            // Damage on a follower's disk, or in a deposed leader's place, shows only under another leader.
            end = match self.has_peers(struck.node) && rng.random() {
                true => self.add_failover(struck.node, end + settling / 4, rng),
                false => self.add_probe(struck.node, strike.blow.probe(rng), end + settling, rng),
            };
            if end + SETTLING >= enough {
                return end;
            }
            settling = spread(SETTLING / 2, 2 * SETTLING, rng);
        }
    }

    /// Returns the end.
    fn add_failover(&mut self, node: NodeId, at: Time, rng: &mut ChaCha8Rng) -> Time {
        let Some(action) = self.failover(node, Kind::Crash, OUTAGE, rng) else { return at };
        let end = at + length(&action);
        self.add_fault(action, at, None);
        end
    }

    /// Returns the end.
    fn add_probe(&mut self, node: NodeId, stop: Kind, at: Time, rng: &mut ChaCha8Rng) -> Time {
        let Some(action) = self.probe(node, stop, rng) else { return at };
        let lasts = length(&action);
        let latest = Time::ZERO + self.spec.quiet_from.since(Time::ZERO + lasts);
        let struck = self.spec.schedule.last().and_then(ScheduleEntry::time);
        if struck < Some(at.min(latest)) {
            self.add_fault(action, at.min(latest), None);
        }
        at + lasts
    }

    fn end_faults(&mut self, end: Time) {
        let spec = &mut self.spec;
        spec.until = end + spec.until.since(spec.quiet_from);
        spec.quiet_from = end;
        // They assume the whole run.
        spec.expectations.clear();
        spec.schedule.retain(|entry| entry.time().is_none_or(|at| at < end));
        for point in spec.faults_mut().filter(|fault| fault.action.kind == Kind::Chance) {
            let left = end.since(due(point));
            point.action.lasts = point.action.lasts.as_ref().map(|lasts| Draw::Fixed(lasts.max().min(left)));
        }
    }
}

fn in_force(past: &[FiredScheduleEntry], now: Time) -> usize {
    let end =
        |strike: &FiredScheduleEntry| Some(strike.at + strike.entry.fault()?.action.lasts.as_ref()?.max());
    past.iter().filter(|strike| end(strike) > Some(now)).count()
}
