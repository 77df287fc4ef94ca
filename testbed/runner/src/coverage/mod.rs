//! Coverage: the abstract states that this thread's run reaches, and when it first reaches each.
//!
//! A state is a hash. It stands for a combination of replicas' states (`replicas.rs`), for a near miss
//! (`hazards.rs`), or for a situation and the magnitude of its count. Collecting states does not change the events of a run.

mod hazards;
mod replicas;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

use contract::{NodeId, Time};
use serde::{Deserialize, Serialize};

pub(crate) use self::replicas::Replicas;
use crate::hash;
use crate::measure::{MEASURES, Moment};
use crate::plan::Plan;
use crate::records::Records;

/// The first visit of a run to a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Visit {
    /// The state's hash.
    pub state: u64,
    /// When.
    pub at: Time,
    /// The events until then, a measure of the cost to get there again.
    pub events: u64,
    /// The node whose step led there, if there is one.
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
#[derive(Clone, Debug)]
pub struct Interest {
    /// Only visits in this time count.
    pub within: Range<Time>,
    /// From this time on, the run ends as soon as its cluster answers again.
    pub enough: Time,
}

/// A cluster that has answered so many operations since the faults ended has recovered.
const ANSWERS: u64 = 5;

impl Interest {
    pub(crate) fn is_over(&self, now: Time, plan: &Plan, records: &Records) -> bool {
        let answers = || plan.checks.liveness.map_or(0, |liveness| liveness.operations.min(ANSWERS));
        now >= self.enough && records.answered_in_quiet >= answers() && records.audited != Some(false)
    }
}

struct Collector {
    interest: Interest,
    /// Returns the time and the number of events. It holds the world, so it is set only while the run goes on.
    clock: Option<Clock>,
    visits: BTreeMap<u64, Visit>,
}

type Clock = Box<dyn Fn() -> (Time, u64)>;

thread_local! {
    static COLLECTOR: RefCell<Option<Collector>> = const { RefCell::new(None) };
}

/// Does `work`, which carries out one plan, and returns that run's visits.
pub fn collect<T>(interest: Interest, work: impl FnOnce() -> T) -> (T, Vec<Visit>) {
    struct Off;
    impl Drop for Off {
        fn drop(&mut self) {
            COLLECTOR.take();
        }
    }
    let _off = Off;
    COLLECTOR.set(Some(Collector { interest, clock: None, visits: BTreeMap::new() }));
    let done = work();
    (done, COLLECTOR.take().expect("collections do not nest").visits.into_values().collect())
}

/// `None` unless states are collected.
pub(crate) fn interest() -> Option<Interest> {
    COLLECTOR.with_borrow(|collector| Some(collector.as_ref()?.interest.clone()))
}

pub(crate) fn set_clock(clock: Option<Clock>) {
    COLLECTOR.with_borrow_mut(|collector| collector.as_mut().map(|collector| collector.clock = clock));
}

fn visit(state: u64, node: Option<NodeId>) {
    visit_near(state, node, Nearness::Unknown);
}

fn visit_near(state: u64, node: Option<NodeId>, nearness: Nearness) {
    COLLECTOR.with_borrow_mut(|collector| {
        if let Some(Collector { interest, clock: Some(clock), visits }) = collector
            && let (at, events) = clock()
            && interest.within.contains(&at)
        {
            visits.entry(state).or_insert(Visit { state, at, events, node, nearness });
        }
    });
}

/// A situation has occurred so many times. 1, 2 and 4 or more times are different states.
pub(crate) fn count(situation: &str, times: u64, node: Option<NodeId>) {
    if let Some(magnitude) = times.min(4).checked_ilog2() {
        visit(hash::mix_bytes(hash::of([magnitude.into()]), situation.as_bytes()), node);
    }
}

/// Takes the counters of a run as situations.
pub(crate) fn measure(moment: &Moment) {
    MEASURES.iter().filter(|it| !it.is_gauge).for_each(|it| count(it.name, (it.of)(moment), None));
    count("engine-flushes", moment.storage.engine_flushes, None);
    count("engine-compactions", moment.storage.engine_compactions, None);
}
