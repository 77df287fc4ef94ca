//! Reads that may be stale, but not for longer than a bound.
//!
//! A read invoked at `t` that may be stale by Δ can take effect at any moment from `t − Δ`. The promise thus holds if
//! and only if the history is linearizable once every read is invoked Δ earlier (Golab, Li & Shah, "Analyzing
//! consistency properties for fun and profit", 2011). Operations that may write keep their times. Reads lose their
//! client's order, so a client may miss its own write.

use std::time::Duration;

use contract::{History, Time};

use super::Consistency;
use crate::division::outlines;
use crate::explain::format_time;
use crate::judge::{Budget, Verdict, judge_parts};
use crate::parts::{Interval, Malformed, NEVER, Operation};
use crate::spec::Spec;

pub(super) fn judge<S: Spec>(
    history: &History<S::Op, S::Ret>,
    initial: &S,
    bound: Duration,
    budget: Budget,
) -> Result<Verdict, Malformed> {
    let events = history.events().len();
    if events >= NEVER as usize / 2 {
        return Err(Malformed::TooLong { events });
    }
    let times: Vec<Time> = history.events().iter().map(|event| event.time).collect();
    let outlines = outlines(history, initial)?.into_iter();
    let outlines = outlines.map(|outline| {
        outline.with_intervals(|operation| reads_begin_earlier::<S>(operation, &times, bound))
    });
    let mut verdict = judge_parts(outlines.collect(), initial, budget);
    if let Verdict::Violation(violation) = &mut verdict {
        violation.check = Consistency::STALE_BOUNDED.to_owned();
        let allowed = format_time(Time::ZERO + bound);
        violation.reason.sentence += &format!("; a read may be stale for {allowed} at most");
    }
    Ok(verdict)
}

/// An operation's interval if reads are invoked earlier. Event indices are doubled, so that a moved invocation falls
/// just before an event instead of on it.
fn reads_begin_earlier<S: Spec>(
    operation: &Operation<'_, S::Op, S::Ret>,
    times: &[Time],
    bound: Duration,
) -> Interval {
    let mut call = operation.call;
    if S::is_read(operation.op, None) && !bound.is_zero() {
        let from = Time(operation.invoked.0.saturating_sub((Time::ZERO + bound).0));
        call = call.min(times.partition_point(|time| *time < from) as u32);
    }
    let end = if operation.end == NEVER { NEVER } else { 2 * operation.end + 1 };
    Interval { call: 2 * call, end }
}
