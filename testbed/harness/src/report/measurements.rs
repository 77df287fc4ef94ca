//! The measures of a finished run after its warm-up.

use std::collections::BTreeMap;
use std::rc::Rc;

use contract::Time;

use crate::measure::{self, Claim, Sample, TimingLog, Window};
use crate::spec::RunSpec;

/// The part of a run after its [warm-up](RunSpec::warm_up). A value is computed only when it is asked for.
pub struct Measurements {
    pub(crate) spec: Rc<RunSpec>,
    pub(crate) log: TimingLog,
    pub(crate) from: Sample,
    pub(crate) until: Sample,
}

impl Measurements {
    /// The time at which measuring began: the first event after the warm-up, or the end of a run that had none.
    pub fn start(&self) -> Time {
        self.from.at
    }

    /// The spec of the run.
    pub fn spec(&self) -> &RunSpec {
        &self.spec
    }

    /// Whether any node has been a leader, even during the warm-up.
    pub fn had_leader(&self) -> bool {
        self.until.seen.elections > 0
    }

    /// Whether clients were still preloading keys when measuring began.
    pub fn includes_preload(&self) -> bool {
        (self.from.ended as u64) < self.spec.preloaded_keys()
    }

    /// The value of a [measure](measure::described), or `None` for an unknown name.
    pub fn value(&self, name: &str) -> Option<f64> {
        self.in_window(|window| window.value(name))
    }

    /// Whether a claim holds, and the measured value.
    pub(crate) fn judge(&self, claim: &Claim) -> (bool, f64) {
        self.in_window(|window| claim.judge_window(window))
    }

    fn in_window<T>(&self, read: impl FnOnce(&Window<'_>) -> T) -> T {
        let arrivals = &|from, until| self.spec.arrivals_between(from, until);
        read(&Window { from: &self.from, until: &self.until, log: &self.log, arrivals })
    }

    /// The values of all measures, by their names.
    pub fn all(&self) -> BTreeMap<&'static str, f64> {
        measure::described().filter_map(|(name, _)| Some((name, self.value(name)?))).collect()
    }
}
