//! Decides which levels hold when the version order is unknown.
//!
//! Known dependencies prove some anomalies. A level that they do not refute holds if an order is found
//! ([`search`](mod@super::search)). If none exists, the report names a minimal set of transactions without an order.

use super::anomaly::{Anomaly, AnomalyKind, Order, Report};
use super::compat::Level;
use super::history::TransactionSpan;
use super::level::IsolationLevel;
use super::reason;
use super::search::{OrderConstraints, OrderSearchResult, TransactionsToOrder, search};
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
const LEVELS: [(IsolationLevel, OrderConstraints); 5] = [
    (IsolationLevel::SnapshotIsolation, OrderConstraints { is_serial: false, order: Order::Data }),
    (
        IsolationLevel::StrongSessionSnapshotIsolation,
        OrderConstraints { is_serial: false, order: Order::Process },
    ),
    (IsolationLevel::StrongSnapshotIsolation, OrderConstraints { is_serial: false, order: Order::RealTime }),
    (IsolationLevel::Serializable, OrderConstraints { is_serial: true, order: Order::Data }),
    (IsolationLevel::StrictSerializable, OrderConstraints { is_serial: true, order: Order::RealTime }),
];

/// The isolation levels that only a search for a transaction order can decide.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LevelsToSearch {
    /// All that they do not forbid.
    All,
    /// Only the snapshot levels.
    Snapshots,
}

impl OrderConstraints {
    /// Whether an order that keeps this promise keeps the other.
    fn includes(self, other: Self) -> bool {
        (self.is_serial || !other.is_serial) && self.order >= other.order
    }
}

/// Decides the levels that a report leaves open.
pub(super) fn decide(
    mut report: Report,
    problem: &TransactionsToOrder,
    spans: &[TransactionSpan],
    open: LevelsToSearch,
    wrote: &str,
    budget: Budget,
) -> Decision {
    // Try the strictest isolation level first: it usually holds, and then all others hold too. Otherwise check the
    // levels from weakest to strictest.
    let strictest = LEVELS[4];
    let order = [strictest]
        .into_iter()
        .chain(LEVELS)
        .filter(|(_, promise)| open == LevelsToSearch::All || !promise.is_serial);
    let mut holding: Vec<OrderConstraints> = Vec::new();
    let mut known: Vec<(OrderConstraints, OrderSearchResult)> = Vec::new();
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
            OrderSearchResult::Order => holding.push(promise),
            // The first attempt, at the strictest level, found no order. Report nothing yet: the loop continues from
            // the weakest level, and reaches the strictest again at the end.
            _ if is_first => {}
            OrderSearchResult::Unknown { placed: linearized } => {
                undecided.push(level);
                let (what, steps, operations) = (Resource::Steps, budget.steps / 8, problem.accesses.len());
                exhausted = Some(Exhausted { what, steps, linearized, operations });
            }
            OrderSearchResult::NoOrder { furthest } => {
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
    problem: &TransactionsToOrder,
    spans: &[TransactionSpan],
    promise: OrderConstraints,
    furthest: usize,
    steps: &mut u64,
) -> TransactionsToOrder {
    let mut is_broken = |part: &TransactionsToOrder| {
        matches!(search(part, spans, promise, steps), OrderSearchResult::NoOrder { .. })
    };
    // The transactions that cause the violation usually lie just before the index where the search got stuck. Try
    // windows of doubling size that end at that index.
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
fn anomaly(
    core: &TransactionsToOrder,
    spans: &[TransactionSpan],
    promise: OrderConstraints,
    wrote: &str,
) -> Anomaly {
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
