//! Decides which levels hold when the version order is unknown.
//!
//! Known dependencies prove some anomalies. A level that they do not refute holds if an order is found
//! ([`search`](mod@super::search)). If none exists, the report names a minimal set of transactions without an order.

use super::anomaly::{Anomaly, AnomalyKind, Order, Report};
use super::compat::Level;
use super::history::Span;
use super::level::IsolationLevel;
use super::reason;
use super::search::{OrderProblem, OrderRules, SearchResult, search};
use crate::judge::{Budget, Exhausted, Resource};

/// The anomalies found, and the levels left undecided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decision {
    /// The proven anomalies.
    pub report: Report,
    /// The levels that were neither proved nor refuted within the budget.
    pub undecided: Vec<Level>,
    /// The progress of an unfinished search, if there was one.
    pub exhausted: Option<Exhausted>,
    /// The undecided levels that `undecided` cannot name.
    pub(crate) undecided_beyond: Vec<IsolationLevel>,
}

impl Decision {
    /// Whether a level holds; `None` if that was not decided.
    #[must_use]
    pub fn satisfies(&self, level: IsolationLevel) -> Option<bool> {
        let is_undecided = lists_level(&self.undecided, level) || self.undecided_beyond.contains(&level);
        (!is_undecided).then(|| self.report.satisfies(level))
    }
}

fn lists_level(levels: &[Level], level: IsolationLevel) -> bool {
    levels.iter().any(|listed| level == (*listed).into())
}

/// The levels that depend on the version order, weakest first.
const LEVELS: [(IsolationLevel, OrderRules); 5] = [
    (IsolationLevel::SnapshotIsolation, OrderRules { is_serial: false, order: Order::Data }),
    (IsolationLevel::StrongSessionSnapshotIsolation, OrderRules { is_serial: false, order: Order::Process }),
    (IsolationLevel::StrongSnapshotIsolation, OrderRules { is_serial: false, order: Order::RealTime }),
    (IsolationLevel::Serializable, OrderRules { is_serial: true, order: Order::Data }),
    (IsolationLevel::StrictSerializable, OrderRules { is_serial: true, order: Order::RealTime }),
];

/// The levels that the known dependencies leave open.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OpenLevels {
    /// All that they do not forbid.
    All,
    /// Only the snapshot levels.
    Snapshots,
}

impl OrderRules {
    /// Whether an order that keeps this promise keeps the other.
    fn includes(self, other: Self) -> bool {
        (self.is_serial || !other.is_serial) && self.order >= other.order
    }
}

/// Decides the levels that a report leaves open.
pub(super) fn decide(
    mut report: Report,
    problem: &OrderProblem,
    spans: &[Span],
    open: OpenLevels,
    wrote: &str,
    budget: Budget,
) -> Decision {
    // Try the strictest level first: it usually holds and implies the rest. Then go up from the weakest.
    let strictest = LEVELS[4];
    let order = [strictest]
        .into_iter()
        .chain(LEVELS)
        .filter(|(_, promise)| open == OpenLevels::All || !promise.is_serial);
    let mut holding: Vec<OrderRules> = Vec::new();
    let mut known: Vec<(OrderRules, SearchResult)> = Vec::new();
    let (mut undecided, mut exhausted) = (Vec::new(), None);
    for (index, (level, promise)) in order.enumerate() {
        if !report.satisfies(level) || holding.iter().any(|other| other.includes(promise)) {
            continue;
        }
        let is_first = index == 0 && level == strictest.0;
        let answer = known.iter().find(|(other, _)| *other == promise).map(|(_, answer)| *answer);
        let mut steps = budget.steps / 8;
        let answer = answer.unwrap_or_else(|| search(problem, spans, promise, &mut steps));
        known.push((promise, answer));
        match answer {
            SearchResult::Order => holding.push(promise),
            // Report no failure of the first probe: a weaker level may fail too, and the strictest level comes again
            // last.
            _ if is_first => {}
            SearchResult::Unknown { placed: linearized } => {
                undecided.push(level);
                let (what, steps, operations) = (Resource::Steps, budget.steps / 8, problem.accesses.len());
                exhausted = Some(Exhausted { what, steps, linearized, operations });
            }
            SearchResult::NoOrder { furthest } => {
                let mut steps = budget.steps / 8;
                let core = core(problem, spans, promise, furthest, &mut steps);
                report.anomalies.push(anomaly(&core, spans, promise, wrote));
            }
        }
    }
    report.sort();
    // Without predicate reads, repeatable read equals serializability.
    if undecided.contains(&IsolationLevel::Serializable) {
        undecided.push(IsolationLevel::RepeatableRead);
    }
    undecided.retain(|level| report.satisfies(*level));
    let exhausted = exhausted.filter(|_| !undecided.is_empty());
    let named = Level::among(&undecided);
    undecided.retain(|level| !lists_level(&named, *level));
    Decision { report, undecided: named, exhausted, undecided_beyond: undecided }
}

/// Minimises a history that has no order, as far as `steps` allows.
fn core(
    problem: &OrderProblem,
    spans: &[Span],
    promise: OrderRules,
    furthest: usize,
    steps: &mut u64,
) -> OrderProblem {
    let mut is_broken =
        |part: &OrderProblem| matches!(search(part, spans, promise, steps), SearchResult::NoOrder { .. });
    // The culprits are usually close together, just before the point where the search got stuck.
    let end = furthest + 1;
    let windows = (3..).map(|size| end.saturating_sub(1 << size)).take_while(|from| *from > 0);
    let mut windows = windows.map(|from| problem.part(|index| (from..end).contains(&index)));
    let mut core = windows.find(&mut is_broken).unwrap_or_else(|| problem.clone());
    let mut size = core.accesses.len().div_ceil(2);
    // Building a subset costs time outside the step budget, so limit the number of subsets too.
    let mut parts_left = PARTS_MAX.min(MADE_MAX / core.accesses.len().max(1));
    while size > 0 && parts_left > 0 {
        let mut at = 0;
        while at < core.accesses.len() && parts_left > 0 {
            parts_left -= 1;
            let without = core.part(|index| !(at..at + size).contains(&index));
            if is_broken(&without) {
                core = without;
            } else {
                at += size;
            }
        }
        size = if size == 1 { 0 } else { size.div_ceil(2) };
    }
    core
}

/// How many parts of a history are tried to find a smallest one.
const PARTS_MAX: usize = 1 << 12;
/// How many transactions these may have together.
const MADE_MAX: usize = 1 << 21;

/// Describes the anomaly in a part of a history that has no order.
fn anomaly(core: &OrderProblem, spans: &[Span], promise: OrderRules, wrote: &str) -> Anomaly {
    let kind = if promise.is_serial { AnomalyKind::G2Item } else { AnomalyKind::GSingle };
    let (transactions, sentence) = reason::of(core, spans, promise, wrote).unwrap_or_else(|| {
        let transactions: Vec<u32> = core.accesses.iter().map(|accesses| accesses.number).collect();
        let names: Vec<String> = transactions.iter().take(8).map(|number| format!("T{number}")).collect();
        let more = transactions.len().checked_sub(8).filter(|more| *more > 0);
        let more = more.map_or(String::new(), |more| format!(" and {more} more"));
        let sentence = format!("no order of {}{more} explains what they read", names.join(", "));
        (transactions, sentence)
    });
    Anomaly { kind, order: promise.order, transactions, sentence }
}
