//! Moves the faults of a spec in time.

use std::time::Duration;

use contract::Time;

use crate::plan::Draw;
use crate::spec::{RunSpec, ScheduleEntry};

pub(super) fn first_strike(spec: &RunSpec) -> Option<Time> {
    spec.schedule.iter().filter_map(ScheduleEntry::time).min()
}

pub(super) fn last_strike(spec: &RunSpec) -> Option<Time> {
    spec.schedule.iter().filter_map(ScheduleEntry::time).max()
}

/// A number from 0 to 1. The multiples of the golden ratio cover that range evenly, however few are used.
pub(super) fn spread(number: u32) -> f64 {
    (f64::from(number + 1) * 0.382).fract()
}

/// The part of a spec after `from`, with its first fault at `start`. A fault that is in force at `from` keeps its end.
pub(super) fn excerpt(spec: &RunSpec, from: Time, start: Time) -> RunSpec {
    let mut part = spec.clone();
    part.schedule.retain_mut(|entry| {
        let Some(at) = entry.time().filter(|at| *at < from) else { return true };
        let Some(lasts) = entry.fault_mut().and_then(|fault| fault.action.lasts.as_mut()) else {
            return false;
        };
        let rest = lasts.max().saturating_sub(from.since(at));
        *lasts = Draw::Fixed(rest);
        !rest.is_zero()
    });
    let from = first_strike(&part).map_or(from, |first| first.max(from));
    retimed(part, |time| start + time.since(from))
}

/// The whole spec, with its first fault at `start`.
pub(super) fn starting_at(spec: &RunSpec, start: Time) -> RunSpec {
    excerpt(spec, Time::ZERO, start)
}

pub(super) fn sooner(spec: &RunSpec, by: Duration) -> RunSpec {
    retimed(spec.clone(), |time| Time::ZERO + time.since(Time::ZERO + by))
}

/// Moves all timed faults and the end.
fn retimed(mut spec: RunSpec, new_time: impl Fn(Time) -> Time) -> RunSpec {
    let of_faults = spec.schedule.iter_mut().filter_map(ScheduleEntry::time_mut);
    for time in of_faults.chain([&mut spec.until, &mut spec.quiet_from]) {
        *time = new_time(*time);
    }
    spec.sort_schedule();
    spec
}
