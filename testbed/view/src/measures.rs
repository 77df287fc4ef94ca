//! Operation counts and latencies per interval.

use std::collections::BTreeMap;
use std::time::Duration;

use contract::Time;
use timeline::{Outcome, Timeline};

/// The shortest interval: reports count a wait as an outage from this length on.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// A longer run has longer intervals.
const INTERVALS_MAX: u32 = 1000;

/// The measurements of one interval.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Interval {
    /// Operations that began.
    pub invoked: u64,
    /// The latencies of those that were answered, shortest first.
    pub latencies: Vec<Duration>,
    /// Those that ended without an effect.
    pub failed: u64,
    /// Those that were given up.
    pub unknown: u64,
    /// Operations in flight at the start of the interval.
    pub waiting: u64,
    /// Faults active at any time in the interval.
    pub faults: u64,
}

impl Interval {
    /// Whether some client got a definite outcome, or none was waiting.
    pub fn is_available(&self) -> bool {
        self.waiting == 0 || self.failed > 0 || !self.latencies.is_empty()
    }

    /// A latency percentile, by the nearest-rank method.
    pub fn percentile(&self, percent: usize) -> Option<Duration> {
        self.latencies.get((self.latencies.len() * percent).div_ceil(100).checked_sub(1)?).copied()
    }
}

/// The interval length for a run that ends at `end`: 100 ms times a power of ten.
pub fn interval(end: Time) -> Duration {
    let mut interval = INTERVAL_MIN;
    while interval * INTERVALS_MAX < end.since(Time::ZERO) {
        interval *= 10;
    }
    interval
}

/// The intervals of a whole run, from time 0 on.
pub fn over_time(timeline: &Timeline, interval: Duration) -> Vec<Interval> {
    let nanoseconds = interval.as_nanos() as u64;
    let count = timeline.end.0.div_ceil(nanoseconds).max(1) as usize;
    let index = |at: Time| ((at.0 / nanoseconds) as usize).min(count - 1);
    let mut all = vec![Interval::default(); count];
    for operation in &timeline.operations {
        all[index(operation.invoked)].invoked += 1;
        match operation.returned {
            Some((at, Outcome::Answered)) => all[index(at)].latencies.push(at.since(operation.invoked)),
            Some((at, Outcome::Failed)) => all[index(at)].failed += 1,
            Some((at, Outcome::Unknown)) => all[index(at)].unknown += 1,
            None => {}
        }
    }
    for band in &timeline.bands {
        let last = Time(band.until.unwrap_or(timeline.end).0.saturating_sub(1)).max(band.from);
        all[index(band.from)..=index(last)].iter_mut().for_each(|interval| interval.faults += 1);
    }
    let mut waiting = 0;
    for interval in &mut all {
        interval.latencies.sort_unstable();
        interval.waiting = waiting;
        waiting =
            waiting + interval.invoked - interval.latencies.len() as u64 - interval.failed - interval.unknown;
    }
    all
}

/// An operation that stands for `weight` others: its end and its latency in nanoseconds, its outcome, and the weight.
pub(crate) type Representative = (u64, u64, i8, f32);

/// Divides the run into `parts`, and picks at most `most` operations of each outcome in each part. They are evenly
/// spaced by latency, and include the slowest.
pub(crate) fn representatives(timeline: &Timeline, parts: u64, most: usize) -> Vec<Representative> {
    let mut groups: BTreeMap<(u64, i8), Vec<(u64, u64)>> = BTreeMap::new();
    for operation in &timeline.operations {
        let Some((Time(at), outcome)) = operation.returned else { continue };
        let group = groups.entry((at / (timeline.end.0 / parts + 1), outcome as i8)).or_default();
        group.push((at.saturating_sub(operation.invoked.0), at));
    }
    let mut picked = Vec::new();
    for ((_, outcome), mut group) in groups {
        group.sort();
        let count = group.len().min(most);
        picked.extend((1..=count).map(|rank| {
            let (took, at) = group[rank * group.len() / count - 1];
            (at, took, outcome, group.len() as f32 / count as f32)
        }));
    }
    picked
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use contract::ClientId;

    use super::*;

    #[test]
    fn interval_is_an_outage_if_clients_wait_and_get_no_answer() {
        let ms = |ms: u64| Time(ms * 1_000_000);
        let mut timeline = Timeline::default();
        timeline.invoke(ms(50), ClientId(1), Rc::new("get"));
        let band = timeline.strike(ms(100), Vec::new(), "loss".to_owned());
        timeline.heal(ms(200), band);
        timeline.complete(ms(250), ClientId(1), Outcome::Answered, None);
        timeline.end = ms(400);
        let all = over_time(&timeline, interval(timeline.end));
        let seen: Vec<_> = all.iter().map(|interval| (interval.is_available(), interval.faults)).collect();
        assert_eq!(seen, [(true, 0), (false, 1), (true, 0), (true, 0)]);
        assert_eq!((all[1].percentile(50), all[2].percentile(50)), (None, Some(Duration::from_millis(200))));
    }
}
