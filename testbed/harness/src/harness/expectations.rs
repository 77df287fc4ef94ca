//! Checks a run's measurements against its expectations.

use std::collections::{BTreeMap, BTreeSet};

use contract::Time;
use timeline::sentence;

use crate::measure::{Expectation, Sample, TimingLog, Window};
use crate::nemesis::{Calendar, Wake};
use crate::report::Violation;
use crate::report::cost;
use crate::spec::RunSpec;

/// The samples at the bounds of the expectations' windows.
#[derive(Default)]
pub(crate) struct MetricSnapshots {
    samples: BTreeMap<Time, Sample>,
}

impl MetricSnapshots {
    /// Schedules a wake-up at each bound, except the start and the end of the run.
    pub(crate) fn schedule(spec: &RunSpec, calendar: &dyn Calendar) {
        let bounds = spec.expectations.iter().flat_map(|expected| [expected.from, expected.until]);
        let within: BTreeSet<Time> = bounds.filter(|at| *at > Time::ZERO && *at < spec.until).collect();
        for at in within {
            calendar.wake_at(at, Wake::Measure);
        }
    }

    pub(crate) fn measure(&mut self, sample: Sample) {
        self.samples.insert(sample.at, sample);
    }

    /// Returns the first unmet expectation of a completed run.
    pub(crate) fn unmet(&self, spec: &RunSpec, log: &TimingLog, end: &Sample) -> Option<Violation> {
        let at = |time: Time| match self.samples.get(&time) {
            _ if time == Time::ZERO => Sample::default(),
            Some(sample) => *sample,
            None => *end,
        };
        let arrivals = &|from, until| spec.arrivals_between(from, until);
        spec.expectations.iter().find_map(|expected| {
            let window = Window { from: &at(expected.from), until: &at(expected.until), log, arrivals };
            let (holds, value) = expected.that.judge_window(&window);
            let Expectation { name, that, from, until } = expected;
            (!holds).then(|| {
                let subject = that.subject();
                let statement = sentence!(
                    "{name}: expected {that} from {from} to {until}, but {subject} was {value}",
                    from,
                    until
                );
                cost::exceeded(expected, value)
                    .map_or_else(|| Violation::stating(&format!("expect/{name}"), statement), Violation::from)
            })
        })
    }
}
