//! Decides the levels that cycles of known dependencies leave open.
//!
//! The weaker ones have polynomial checks ([`visibility`]). A stronger one holds if an order is found
//! ([`search`](mod@super::search)). If none exists, the report names a minimal set of transactions without an order.

use super::anomaly::{Anomaly, AnomalyKind, Finding, Report};
use super::compat::Level;
use super::history::TransactionSpan;
use super::level::IsolationLevel;
use super::reason;
use super::search::{OrderConstraints, OrderSearchResult, TransactionsToOrder, search, search_among};
use super::visibility::{self, Observation, VisibilityResult};
use crate::judge::{Budget, Exhausted, Resource};

/// What to decide about a history, and with how much effort.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Question {
    /// The limit for all levels together.
    pub budget: Budget,
    /// The level that matters most. Once it is decided, the others get only a few steps.
    pub level: Option<IsolationLevel>,
    /// Whether a register may start with a value that was read but never written, if it has only one such value.
    pub infers_initial: bool,
}

impl Question {
    /// Asks about all levels, for a store that starts empty.
    #[must_use]
    pub fn within(budget: Budget) -> Self {
        Self { budget, ..Self::default() }
    }
}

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
    /// Violations of levels that [`Level`] cannot name, where no kind of anomaly in `report` shows them.
    pub(crate) violations_beyond: Vec<(IsolationLevel, Anomaly)>,
    /// All those anomalies, with their clauses.
    pub(crate) findings: Vec<Finding>,
}

impl Decision {
    /// The decision of a judge that only lists anomalies. Their kinds cannot prove the levels of visibility.
    pub(crate) fn of_report(report: Report) -> Self {
        let is_implied = |level| SEARCHED.iter().any(|it| it.includes(level) && report.satisfies(*it));
        let open = VISIBILITY.into_iter().filter(|level| report.satisfies(*level) && !is_implied(*level));
        Self { undecided_beyond: open.collect(), report, ..Self::default() }
    }

    /// Whether a level holds; `None` if that was not decided.
    #[must_use]
    pub fn satisfies(&self, level: IsolationLevel) -> Option<bool> {
        let is_undecided = lists_level(&self.undecided, level) || self.undecided_beyond.contains(&level);
        (!is_undecided).then(|| self.violation(level).is_none())
    }

    /// The most severe anomaly that refutes a level. For a level that [`Level`] cannot name, it may be one that
    /// `report` does not list.
    #[must_use]
    pub fn violation(&self, level: IsolationLevel) -> Option<&Anomaly> {
        self.report.first_forbidden_by(level).or_else(|| {
            self.violations_beyond
                .iter()
                .find(|(other, _)| level.includes(*other))
                .map(|(_, anomaly)| anomaly)
        })
    }

    /// The clauses of the sentence of one of its anomalies. A cycle has one for each step.
    #[must_use]
    pub fn clauses<'a>(&'a self, anomaly: &'a Anomaly) -> &'a [String] {
        match self.findings.iter().find(|finding| finding.anomaly == *anomaly) {
            Some(finding) => &finding.clauses,
            // A user's own judge gives only whole sentences.
            None => std::slice::from_ref(&anomaly.sentence),
        }
    }

    /// The sentences and the clauses of all anomalies.
    pub(crate) fn texts_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let beyond = self.violations_beyond.iter_mut().map(|(_, anomaly)| anomaly);
        let sentences = self.report.anomalies.iter_mut().chain(beyond).map(|anomaly| &mut anomaly.sentence);
        let of_findings = self.findings.iter_mut();
        sentences.chain(of_findings.flat_map(|it| it.clauses.iter_mut().chain([&mut it.anomaly.sentence])))
    }
}

fn lists_level(levels: &[Level], level: IsolationLevel) -> bool {
    levels.iter().any(|listed| level == (*listed).into())
}

/// The levels that need an order, in the order of their searches. The strongest go first: they leave the fewest
/// choices, and imply the others.
const SEARCHED: [IsolationLevel; 6] = [
    IsolationLevel::StrictSerializable,
    IsolationLevel::StrongSnapshotIsolation,
    IsolationLevel::StrongSessionSerializable,
    IsolationLevel::StrongSessionSnapshotIsolation,
    IsolationLevel::Serializable,
    IsolationLevel::SnapshotIsolation,
];

/// The levels with polynomial checks, in the order of those checks.
const VISIBILITY: [IsolationLevel; 4] = [
    IsolationLevel::ReadAtomic,
    IsolationLevel::MonotonicAtomicView,
    IsolationLevel::Causal,
    IsolationLevel::CausalCerone,
];

/// Per round, the fraction of the remaining steps that each open level gets. A hard level must not starve an easy one.
const SHARES: [u64; 3] = [8, 3, 1];

/// The steps left for other levels once the question is answered. They suffice for small histories.
const SPARE_STEPS: u64 = 1 << 17;

/// The isolation levels that only a search for a transaction order can decide.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LevelsToSearch {
    /// All that the anomalies do not refute.
    All,
    /// Only the snapshot levels.
    Snapshots,
    /// None: the version order is known.
    None,
}

/// A history, as the checks of levels need it.
pub(super) struct Evidence<'a> {
    pub(super) problem: &'a TransactionsToOrder,
    pub(super) spans: &'a [TransactionSpan],
    /// Lists what the committed transactions saw. Most histories never need it.
    pub(super) observations: &'a dyn Fn() -> Vec<Observation>,
    /// The verb for a write.
    pub(super) wrote: &'a str,
}

/// The proof that a level does not hold.
struct Refutation {
    level: IsolationLevel,
    /// The indices of the transactions involved.
    core: Vec<u32>,
    /// The explanation, if the check gave one.
    finding: Option<Finding>,
}

/// What is known of the levels so far.
struct LevelResults {
    report: Report,
    findings: Vec<Finding>,
    holding: Vec<IsolationLevel>,
    refuted: Vec<Refutation>,
    /// The most transactions that an unfinished search ordered.
    placed: usize,
}

fn constraints(level: IsolationLevel) -> OrderConstraints {
    OrderConstraints { is_serial: level >= IsolationLevel::RepeatableRead, order: level.order() }
}

/// Decides the levels that some anomalies leave open.
pub(super) fn decide(
    findings: Vec<Finding>,
    evidence: &Evidence<'_>,
    open: LevelsToSearch,
    Question { budget, level: wanted, .. }: Question,
) -> Decision {
    let report = Report::of(&findings);
    let needs_no_search = |level: &IsolationLevel| match open {
        LevelsToSearch::All => false,
        LevelsToSearch::Snapshots => constraints(*level).is_serial,
        LevelsToSearch::None => true,
    };
    let holding = SEARCHED.into_iter().filter(needs_no_search).filter(|it| report.satisfies(*it)).collect();
    let mut results = LevelResults { report, findings, holding, refuted: Vec::new(), placed: 0 };
    // The strongest open level usually holds, and then it saves the polynomial checks. Those come next.
    let first = SEARCHED.into_iter().find(|level| results.is_open(*level));
    let others = SEARCHED.into_iter().filter(|level| Some(*level) != first);
    let levels: Vec<IsolationLevel> = first.into_iter().chain(VISIBILITY).chain(others).collect();
    let wanted =
        wanted.map(|it| if it == IsolationLevel::RepeatableRead { IsolationLevel::Serializable } else { it });
    let mut left = budget.steps;
    for share in SHARES {
        // The last round gives all remaining steps to its first open level.
        let favoured = wanted.filter(|wanted| share == 1 && levels.contains(wanted));
        for level in favoured.iter().chain(&levels) {
            if wanted.is_some_and(|wanted| !levels.contains(&wanted) || !results.is_open(wanted)) {
                left = left.min(SPARE_STEPS);
            }
            if results.is_open(*level) {
                // A search starts anew in each round, so the only open level gets all steps at once.
                let is_alone = levels.iter().all(|other| other == level || !results.is_open(*other));
                let share = if is_alone { 1 } else { share };
                let mut steps = left / share;
                left -= steps;
                results.check(*level, evidence, &mut steps);
                left += steps;
            }
        }
    }
    results.into_decision(evidence, budget)
}

impl LevelResults {
    fn is_open(&self, level: IsolationLevel) -> bool {
        self.report.satisfies(level)
            && !self.holding.iter().any(|other| other.includes(level))
            && self.refutation(level).is_none()
    }

    fn refutation(&self, level: IsolationLevel) -> Option<&Refutation> {
        self.refuted.iter().rfind(|refutation| level.includes(refutation.level))
    }

    fn check(&mut self, level: IsolationLevel, evidence: &Evidence<'_>, steps: &mut u64) {
        let Evidence { problem, spans, observations, wrote } = *evidence;
        if VISIBILITY.contains(&level) {
            match visibility::check(level, problem, spans, observations(), wrote, steps) {
                VisibilityResult::Holds => self.holding.push(level),
                VisibilityResult::Violation(finding) => {
                    let mut is_in = vec![false; spans.len()];
                    finding.anomaly.transactions.iter().for_each(|number| is_in[*number as usize] = true);
                    let core = (0..).zip(&problem.accesses).filter(|(_, set)| is_in[set.number as usize]);
                    let core = core.map(|(index, _)| index).collect();
                    self.refuted.push(Refutation { level, core, finding: Some(finding) });
                }
                VisibilityResult::Unknown => {}
            }
            return;
        }
        // The few transactions that refute another level often refute this one too.
        let promise = constraints(level);
        let mut known = self.refuted.iter().map(|it| search_among(problem, &it.core, spans, promise, steps));
        let known = known.find(|result| matches!(result, OrderSearchResult::NoOrder { .. }));
        match known.unwrap_or_else(|| search(problem, spans, promise, steps)) {
            OrderSearchResult::Order => self.holding.push(level),
            OrderSearchResult::NoOrder { core } => {
                self.refuted.push(Refutation { level, core, finding: None })
            }
            OrderSearchResult::Unknown { placed } => self.placed = self.placed.max(placed),
        }
    }

    fn into_decision(mut self, evidence: &Evidence<'_>, budget: Budget) -> Decision {
        let checked = SEARCHED.into_iter().chain(VISIBILITY);
        let mut undecided: Vec<IsolationLevel> = checked.filter(|level| self.is_open(*level)).collect();
        // Without predicate reads, repeatable read equals serializability.
        if undecided.contains(&IsolationLevel::Serializable) {
            undecided.push(IsolationLevel::RepeatableRead);
        }
        let mut violations_beyond = Vec::new();
        // Weak levels go first, because their anomalies refute the stronger ones too.
        for level in IsolationLevel::ALL.iter().copied() {
            let Some(refutation) = self.refutation(level).filter(|_| self.report.satisfies(level)) else {
                continue;
            };
            let is_searched = SEARCHED.contains(&level);
            let finding = match is_searched {
                true => Some(explain(refutation, evidence, constraints(level), budget)),
                false => refutation.finding.clone(),
            };
            let Some(finding) = finding else { continue };
            if is_searched && lists_level(&Level::ALL, level) {
                self.report.anomalies.push(finding.anomaly.clone());
            } else {
                violations_beyond.push((level, finding.anomaly.clone()));
            }
            self.findings.push(finding);
        }
        self.report.sort();
        let exhausted = (!undecided.is_empty()).then_some(Exhausted {
            what: Resource::Steps,
            steps: budget.steps,
            linearized: self.placed,
            operations: evidence.problem.accesses.len(),
        });
        let named = Level::among(&undecided);
        undecided.retain(|level| !lists_level(&named, *level));
        let Self { report, findings, .. } = self;
        Decision {
            report,
            undecided: named,
            exhausted,
            undecided_beyond: undecided,
            violations_beyond,
            findings,
        }
    }
}

/// The most steps that go into making a core smaller. They are not part of the budget, which is for verdicts.
const SHRINK_STEPS_MAX: u64 = 1 << 18;

/// Drops transactions from a set that has no order, as long as the rest has none.
fn shrink(
    mut core: Vec<u32>,
    evidence: &Evidence<'_>,
    promise: OrderConstraints,
    mut steps: u64,
) -> Vec<u32> {
    let mut size = core.len().div_ceil(2);
    while size > 0 {
        let mut at = 0;
        while at < core.len() && steps > 0 {
            let without = [&core[..at], &core[core.len().min(at + size)..]].concat();
            match search_among(evidence.problem, &without, evidence.spans, promise, &mut steps) {
                OrderSearchResult::NoOrder { core: smaller } => {
                    at = smaller.partition_point(|index| *index < core[at]);
                    core = smaller;
                }
                OrderSearchResult::Order | OrderSearchResult::Unknown { .. } => at += size,
            }
        }
        size = if size == 1 { 0 } else { size.div_ceil(2) };
    }
    core
}

/// Describes the anomaly in a part of a history that has no order.
fn explain(
    refutation: &Refutation,
    evidence: &Evidence<'_>,
    promise: OrderConstraints,
    budget: Budget,
) -> Finding {
    let core = shrink(refutation.core.clone(), evidence, promise, budget.steps.min(SHRINK_STEPS_MAX));
    let accesses = core.iter().map(|index| evidence.problem.accesses[*index as usize].clone()).collect();
    let core = TransactionsToOrder { accesses };
    let kind = if promise.is_serial { AnomalyKind::G2Item } else { AnomalyKind::GSingle };
    let reason = reason::of(&core, evidence.spans, promise, evidence.wrote)
        .or_else(|| refutation.finding.clone().map(|it| (it.anomaly.transactions, it.clauses)));
    let (transactions, clauses) = reason.unwrap_or_else(|| {
        let transactions: Vec<u32> = core.accesses.iter().map(|accesses| accesses.number).collect();
        let names: Vec<String> = transactions.iter().take(8).map(|number| format!("T{number}")).collect();
        let more = transactions.len().checked_sub(8).filter(|more| *more > 0);
        let more = more.map_or(String::new(), |more| format!(" and {more} more"));
        let sentence = format!("no order of {}{more} explains what they read", names.join(", "));
        (transactions, vec![sentence])
    });
    Finding::new(kind, promise.order, transactions, clauses)
}
