//! Checks a run's measurements against its plan's expectations.

use std::collections::{BTreeMap, BTreeSet};

use contract::Time;

use crate::cost;
use crate::measure::{Expectation, Sample};
use crate::nemesis::{Ground, Wake};
use crate::plan::Plan;
use crate::report::Finding;

/// The samples at the bounds of the expectations' windows.
#[derive(Default)]
pub(crate) struct Expectations {
    samples: BTreeMap<Time, Sample>,
}

impl Expectations {
    /// Schedules a wake-up at each bound, except the start and the end of the run.
    pub(crate) fn schedule(plan: &Plan, ground: &impl Ground) -> Self {
        let bounds = plan.expectations.iter().flat_map(|expected| [expected.from, expected.until]);
        let within: BTreeSet<Time> = bounds.filter(|at| *at > Time::ZERO && *at < plan.until).collect();
        for at in within {
            ground.wake_at(at, Wake::Measure);
        }
        Self::default()
    }

    pub(crate) fn measure(&mut self, sample: Sample) {
        self.samples.insert(sample.moment.at, sample);
    }

    /// Returns the first unmet expectation of a completed run.
    pub(crate) fn unmet(&self, expected: &[Expectation], end: &Sample) -> Option<Finding> {
        let at = |time: Time| match self.samples.get(&time) {
            _ if time == Time::ZERO => Sample::default(),
            Some(sample) => *sample,
            None => *end,
        };
        expected.iter().find_map(|expected| {
            let (holds, value) = expected.that.judge_samples(&at(expected.from), &at(expected.until));
            let Expectation { name, that, from, until } = expected;
            (!holds).then(|| {
                let message = format!(
                    "{name}: expected {that} from {from} to {until}, but {} was {value}",
                    that.subject()
                );
                cost::exceeded(expected, value)
                    .unwrap_or_else(|| Finding::of_run(&format!("expect/{name}"), message, Vec::new()))
            })
        })
    }
}
