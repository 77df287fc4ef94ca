//! Coverage: the abstract states that a run reaches, and when it first reaches each.
//!
//! A state is a hash. It stands for a combination of replicas' states (`replicas.rs`), for a near miss
//! (`hazards.rs`), or for a situation and the magnitude of its count. Collecting states does not change the events of a run.
//!
//! A run of Linux programs also has points (`points.rs`). A search may aim faults at those during the run (`steps.rs`).

mod hazards;
mod points;
mod replicas;
mod steps;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use contract::{NodeId, Time};
use serde::{Deserialize, Serialize};

use self::points::PointLog;
pub use self::points::{Channel, NodeStep, NodeTask, Occurrence, Occurrences, Point, SentMessage};
pub(crate) use self::replicas::GroupCoverage;
use self::steps::GuideLog;
pub use self::steps::StepGuide;
#[expect(deprecated, reason = "a released path")]
pub use crate::compat::collect;
use crate::hash;
use crate::history::records::Records;
use crate::measure::{MEASURES, SAMPLE_MEASURES, Sample};
use crate::spec::RunSpec;

/// The first visit of a run to a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visit {
    /// The state's hash.
    pub state: u64,
    /// When.
    pub at: Time,
    /// The events until then, a measure of the cost to get there again.
    pub events: u64,
    /// The node whose event led to the state, if there is one.
    pub node: Option<NodeId>,
    /// How near the state is to a failure.
    pub nearness: Nearness,
}

/// How near a state is to a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Nearness {
    /// Nothing is known about that.
    Unknown,
    /// A hazard of a replica group, or two at once.
    Hazardous,
    /// The same with a hazard that correct protocols avoid.
    Alarming,
}

/// What a search wants from a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Interest {
    /// Only visits in this time count.
    pub within: Range<Time>,
    /// From this time on, the run ends as soon as its cluster answers again.
    pub enough: Time,
}

/// A cluster that has answered so many operations since the faults ended has recovered.
const ANSWERS: u64 = 5;

impl Interest {
    pub(crate) fn is_over(&self, now: Time, spec: &RunSpec, records: &Records) -> bool {
        let answers = || spec.checks.liveness.map_or(0, |liveness| liveness.operations.min(ANSWERS));
        // A run with overtime is judged by its final reads.
        now >= self.enough
            && records.answered_in_quiet >= answers()
            && records.audit_finished != Some(false)
            && !spec.has_overtime()
    }
}

struct CoverageCollector {
    interest: Interest,
    /// Returns the time and the number of events. It holds the world, so it is set only while the run goes on.
    clock: Option<Clock>,
    visits: BTreeMap<u64, Visit>,
    points: PointLog,
    guide: Option<GuideLog>,
}

type Clock = Box<dyn Fn() -> (Time, u64)>;

/// A handle on the visits of one run. Clones share them. The default collects nothing.
#[derive(Clone, Default)]
pub struct Coverage(Option<Rc<RefCell<CoverageCollector>>>);

impl Coverage {
    /// Collects the visits that a search wants.
    pub fn new(interest: Interest) -> Self {
        Self(Some(Rc::new(RefCell::new(CoverageCollector {
            interest,
            clock: None,
            visits: BTreeMap::new(),
            points: PointLog::default(),
            guide: None,
        }))))
    }

    /// Whether visits are collected.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Exchanges all that two handles have collected, and what they are to collect. Both must be on, or both off.
    pub fn swap(&self, other: &Self) {
        assert_eq!(self.is_on(), other.is_on(), "a run cannot turn its coverage on or off");
        if let Some((own, other)) = self.0.as_ref().zip(other.0.as_ref()) {
            own.swap(other);
        }
    }

    /// Takes the visits, in the order of their states.
    pub fn take(&self) -> Vec<Visit> {
        let visits = self.0.as_ref().map(|collector| std::mem::take(&mut collector.borrow_mut().visits));
        visits.unwrap_or_default().into_values().collect()
    }

    /// Adds the visits that another collector has taken.
    pub fn add(&self, visits: Vec<Visit>) {
        let Some(collector) = &self.0 else { return };
        for visit in visits {
            collector.borrow_mut().visits.entry(visit.state).or_insert(visit);
        }
    }

    /// The part of the run that it collects. `None` if it is off.
    pub fn interest(&self) -> Option<Interest> {
        Some(self.0.as_ref()?.borrow().interest.clone())
    }

    pub(crate) fn set_clock(&self, clock: Option<Clock>) {
        if let Some(collector) = &self.0 {
            let collector = &mut *collector.borrow_mut();
            // A run that meets a busy loop starts again.
            if clock.is_some() {
                collector.points = PointLog::default();
                collector.guide.iter_mut().for_each(GuideLog::reset);
            }
            collector.clock = clock;
        }
    }

    fn visit(&self, state: u64, node: Option<NodeId>) {
        self.visit_near(state, node, Nearness::Unknown);
    }

    fn visit_near(&self, state: u64, node: Option<NodeId>, nearness: Nearness) {
        if let Some(collector) = &self.0
            && let CoverageCollector { interest, clock: Some(clock), visits, .. } =
                &mut *collector.borrow_mut()
            && let (at, events) = clock()
            && interest.within.contains(&at)
        {
            visits.entry(state).or_insert(Visit { state, at, events, node, nearness });
        }
    }

    /// Records how often a situation has occurred. 1, 2 and 4 or more times are different states.
    pub fn count(&self, situation: &str, times: u64, node: Option<NodeId>) {
        if let Some(magnitude) = times.min(4).checked_ilog2() {
            self.visit(hash::mix_bytes(hash::of([magnitude.into()]), situation.as_bytes()), node);
        }
    }

    /// Records counters of a sample as situations. Adding a counter here changes the course of every hunt.
    pub(crate) fn count_measures(&self, sample: &Sample) {
        for counter in SAMPLE_MEASURES[..MEASURES.len()].iter().filter(|measure| !measure.is_gauge) {
            self.count(counter.name, (counter.of)(sample), None);
        }
        self.count("engine-flushes", sample.storage.engine_flushes, None);
        self.count("engine-compactions", sample.storage.engine_compactions, None);
    }
}
