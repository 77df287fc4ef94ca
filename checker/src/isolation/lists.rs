//! Transactions over lists: a write appends one element, a read returns the whole list.
//!
//! Each element is appended once per key, so a read lists all earlier versions in order (Elle, section 4). The longest
//! read of a key gives its version order. Unread elements follow in an unknown order.

use super::anomaly::{AnomalyKind, Report};
use super::decide::{Decision, Evidence, LevelsToSearch, Question, decide as decide_orders};
use super::fan::FanOut;
use super::findings::AnomalyCollector;
use super::graph::{Dependency, EdgeList};
use super::history::{self, Malformed, Outcome, Transaction};
use super::level::IsolationLevel;
use super::search::ReadWriteSet;
use super::visibility::Observation;
use crate::judge::Budget;

/// What a transaction does to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Adds an element at the end.
    Append {
        /// The list.
        key: u64,
        /// The element.
        value: u64,
    },
    /// Returns the list.
    Read {
        /// The list.
        key: u64,
        /// What was returned.
        values: Vec<u64>,
    },
}

/// Finds the anomalies of all levels, with the default budget.
///
/// Undecided levels are not reported. Use [`decide`] to get them.
///
/// # Errors
/// [`Malformed`] if an element is appended twice, or times cannot be right.
pub fn judge(transactions: &[Transaction<Action>]) -> Result<Report, Malformed> {
    Ok(decide(transactions, Budget::default())?.report)
}

/// Decides which levels hold.
///
/// # Errors
/// [`Malformed`] if an element is appended twice, or times cannot be right.
pub fn decide(transactions: &[Transaction<Action>], budget: Budget) -> Result<Decision, Malformed> {
    answer(transactions, Question::within(budget))
}

/// Like [`decide`], for a question. Lists always start empty.
pub(crate) fn answer(
    transactions: &[Transaction<Action>],
    question: Question,
) -> Result<Decision, Malformed> {
    history::check(transactions)?;
    let mut lists = ListAnalysis::new(transactions)?;
    lists.check_internal_reads();
    lists.order_versions();
    lists.check_reads();
    let edges = lists.dependencies();
    let findings = lists.findings.take(edges, WROTE);
    let report = Report::of(&findings);
    // The reads determine the order of the appends that they show. The order of unread appends matters only for
    // snapshot isolation, which holds anyway if there is no anomaly. So search only if there are both anomalies and
    // unread appends.
    let needs_search = !report.anomalies.is_empty() && lists.has_open_order();
    // This level implies all levels of visibility, so they need no check.
    if !needs_search && report.satisfies(IsolationLevel::StrongSessionSnapshotIsolation) {
        return Ok(Decision { report, findings, ..Decision::default() });
    }
    let evidence = Evidence {
        problem: &lists.findings.problem(lists.accesses()),
        spans: lists.findings.spans(),
        observations: &|| lists.observations(),
        wrote: WROTE,
    };
    let open = if needs_search { LevelsToSearch::Snapshots } else { LevelsToSearch::None };
    Ok(decide_orders(findings, &evidence, open, question))
}

/// The verb for a write.
const WROTE: &str = "appended";

/// An appended element, with its writer.
#[derive(Clone, Copy, Debug)]
struct AppendedElement {
    key: u64,
    value: u64,
    writer: u32,
    /// Whether the same transaction appended to the list again.
    is_replaced: bool,
    /// Whether it had appended to it before.
    is_next: bool,
    /// Its position in the version order, if it was read.
    position: Option<u32>,
}

/// The result of a read, without the trailing appends of its own transaction.
struct ExternalRead<'h> {
    key: u64,
    reader: u32,
    values: &'h [u64],
    /// Whether this is the transaction's first view of the key. Some levels let later reads show more.
    is_first: bool,
    /// Whether it shows only some of another transaction's appends, which is not a version (G1b).
    is_half: bool,
}

/// The key, transaction and result of a read.
type ListRead<'h> = (u64, u32, &'h [u64]);

/// A transaction's own view of one list.
struct ListSeenByTransaction<'h> {
    key: u64,
    /// What it read last.
    read: Option<&'h [u64]>,
    /// What it appended since.
    own: Vec<u64>,
    /// What it had appended before that.
    own_before: Vec<u64>,
}

/// The order of versions of one list.
struct VersionOrder<'h> {
    key: u64,
    values: &'h [u64],
}

struct ListAnalysis<'h> {
    transactions: &'h [Transaction<Action>],
    findings: AnomalyCollector,
    /// By key and value.
    elements: Vec<AppendedElement>,
    seen: Vec<ExternalRead<'h>>,
    /// By key.
    versions: Vec<VersionOrder<'h>>,
}

impl<'h> ListAnalysis<'h> {
    fn new(transactions: &'h [Transaction<Action>]) -> Result<Self, Malformed> {
        let mut elements = Vec::new();
        for (writer, transaction) in (0..).zip(transactions) {
            let first = elements.len();
            for action in &transaction.actions {
                let Action::Append { key, value } = *action else { continue };
                let own: &mut [AppendedElement] = &mut elements[first..];
                let mut is_next = false;
                for other in own.iter_mut().filter(|other| other.key == key) {
                    (other.is_replaced, is_next) = (true, true);
                }
                elements.push(AppendedElement {
                    key,
                    value,
                    writer,
                    is_replaced: false,
                    is_next,
                    position: None,
                });
            }
        }
        elements.sort_by_key(|element| (element.key, element.value));
        history::written_once(elements.iter().map(|element| (element.key, element.value, element.writer)))?;
        let findings = AnomalyCollector::new(transactions);
        Ok(Self { transactions, findings, elements, seen: Vec::new(), versions: Vec::new() })
    }

    fn element(&self, key: u64, value: u64) -> Option<usize> {
        self.elements.binary_search_by_key(&(key, value), |element| (element.key, element.value)).ok()
    }

    /// Checks each transaction's reads against its own earlier reads and appends.
    fn check_internal_reads(&mut self) {
        for (reader, transaction) in (0..).zip(self.transactions) {
            if transaction.outcome != Outcome::Committed {
                continue;
            }
            let mut known: Vec<ListSeenByTransaction<'h>> = Vec::new();
            for (position, action) in transaction.actions.iter().enumerate() {
                let (Action::Append { key, .. } | Action::Read { key, .. }) = *action;
                let at = known.iter().position(|other| other.key == key).unwrap_or_else(|| {
                    known.push(ListSeenByTransaction {
                        key,
                        read: None,
                        own: Vec::new(),
                        own_before: Vec::new(),
                    });
                    known.len() - 1
                });
                let ListSeenByTransaction { read, own, own_before, .. } = &mut known[at];
                match action {
                    Action::Append { value, .. } => {
                        let shows = |action: &Action| matches!(action, Action::Read { key: other, values } if *other == key && values.contains(value));
                        if read.is_some() && transaction.actions[..position].iter().any(shows) {
                            let sentence =
                                format!("T{reader} read {value} of {key}, and appended it only afterwards");
                            self.findings.found(AnomalyKind::GarbageRead, vec![reader], sentence);
                        }
                        own.push(*value);
                    }
                    Action::Read { values, .. } => {
                        let has_own = values.ends_with(own);
                        let is_same = read.is_none_or(|read| {
                            values.len() == read.len() + own.len() && values.starts_with(read)
                        });
                        let is_first = read.is_none() && has_own;
                        if !has_own || !is_same {
                            let mut sentence = format!("T{reader} read {values:?} of {key}");
                            if let Some(read) = read {
                                sentence += &format!(", and {read:?} before");
                            }
                            if !own.is_empty() {
                                sentence += &format!(", having appended {own:?}");
                            }
                            self.findings.found(AnomalyKind::Internal, vec![reader], sentence);
                        }
                        own_before.append(own);
                        if is_first || !has_own || !is_same {
                            let of_others = values.iter().rposition(|value| !own_before.contains(value));
                            let values = &values[..of_others.map_or(0, |last| last + 1)];
                            self.seen.push(ExternalRead { key, reader, values, is_first, is_half: false });
                        }
                        *read = Some(&values[..]);
                    }
                }
            }
        }
    }

    /// Takes the longest read of each list as its version order. Every other read must be a prefix of it.
    fn order_versions(&mut self) {
        let mut reads: Vec<ListRead<'h>> = Vec::new();
        for (reader, transaction) in (0..).zip(self.transactions) {
            if transaction.outcome == Outcome::Committed {
                reads.extend(transaction.actions.iter().filter_map(|action| match action {
                    Action::Read { key, values } => Some((*key, reader, &values[..])),
                    Action::Append { .. } => None,
                }));
            }
        }
        reads.sort_by_key(|(key, ..)| *key);
        // If every read of a key is a prefix of the longest read, keep only the longest. Otherwise keep all reads of
        // the key.
        let (mut kept, mut dirty) = (Vec::new(), Vec::new());
        for of_key in reads.chunk_by_mut(|a, b| a.0 == b.0) {
            let longest = *of_key
                .iter()
                .max_by_key(|(.., values)| values.len())
                .expect("chunk_by yields no empty chunk");
            let is_plain = of_key.iter().all(|(.., other)| longest.2.starts_with(other));
            if is_plain && self.first_aborted(longest.0, longest.2).is_none() {
                kept.push(vec![longest]);
                continue;
            }
            // An append by an aborted transaction is rolled back later, so other reads will not show it. Cut each read
            // off at its first aborted element before comparing the reads.
            for (key, reader, values) in of_key.iter_mut() {
                if let Some(aborted) = self.first_aborted(*key, values) {
                    dirty.push((*key, *reader, *values, aborted));
                    *values = &values[..aborted];
                }
            }
            kept.push(of_key.to_vec());
        }
        for (key, reader, values, aborted) in dirty {
            self.report_dirty_read(key, reader, values, aborted);
        }
        for of_key in kept {
            let (key, reader, values) = self.longest(&of_key);
            self.versions.push(VersionOrder { key, values });
            self.record_positions(key, reader, values);
        }
    }

    /// Returns the longest read of a key, and reports reads that contradict it.
    fn longest(&mut self, of_key: &[ListRead<'h>]) -> ListRead<'h> {
        let lasting = |(key, _, values): &ListRead<'h>| self.certain(*key, values);
        let length = |read: &&ListRead<'h>| (lasting(read).len(), read.2.len());
        let longest = *of_key.iter().max_by_key(length).expect("a key's group of reads cannot be empty");
        // Compare only elements of committed transactions. Any other element may disappear in a rollback.
        let order = lasting(&longest);
        let contradicts = |other: &&ListRead<'h>| !order.starts_with(&lasting(other));
        let (kind, pair) = match of_key.iter().find(contradicts) {
            Some(other) => (AnomalyKind::IncompatibleOrder, Some((longest, *other))),
            None => {
                let all = of_key
                    .iter()
                    .max_by_key(|(.., values)| values.len())
                    .expect("a key's group of reads cannot be empty");
                let other = of_key.iter().find(|(.., other)| !all.2.starts_with(other));
                (AnomalyKind::G1a, other.map(|other| (*all, *other)))
            }
        };
        if let Some(((key, reader, values), (_, other, shorter))) = pair {
            let sentence = format!("T{reader} read {values:?} of {key}, T{other} read {shorter:?}");
            self.findings.found(kind, vec![reader, other], sentence);
        }
        longest
    }

    /// The elements that remain even if every transaction of unknown outcome aborted.
    fn certain(&self, key: u64, values: &[u64]) -> Vec<u64> {
        let is_certain = |value: &u64| {
            self.element(key, *value).is_none_or(|at| self.findings.is_certain(self.elements[at].writer))
        };
        values.iter().copied().filter(is_certain).collect()
    }

    /// The index of the first element appended by an aborted transaction.
    fn first_aborted(&self, key: u64, values: &[u64]) -> Option<usize> {
        let is_aborted = |value: &u64| {
            let writer = self.element(key, *value).map(|at| self.elements[at].writer);
            writer.is_some_and(|writer| self.transactions[writer as usize].outcome == Outcome::Aborted)
        };
        values.iter().position(is_aborted)
    }

    /// Reports a read whose first aborted element is at index `from`.
    fn report_dirty_read(&mut self, key: u64, reader: u32, values: &[u64], from: usize) {
        let element = |value: &u64| self.element(key, *value).map(|at| self.elements[at]);
        let Some(AppendedElement { value, writer: aborted, .. }) = element(&values[from]) else { return };
        let survives = |element: &AppendedElement| self.findings.is_certain(element.writer);
        let behind = values[from..].iter().filter_map(element).find(survives);
        let sentence =
            format!("T{reader} read of {key} that T{aborted}, which aborted, had appended {value}");
        self.findings.found(AnomalyKind::G1a, vec![aborted, reader], sentence);
        if let Some(AppendedElement { value, writer, .. }) = behind {
            let sentence =
                format!("T{writer} appended {value} to {key} behind what T{aborted}, which aborted, had");
            self.findings.found(AnomalyKind::DirtyUpdate, vec![aborted, writer], sentence);
        }
    }

    fn record_positions(&mut self, key: u64, reader: u32, values: &[u64]) {
        for (position, value) in (0..).zip(values) {
            let Some(at) = self.element(key, *value) else {
                let sentence = format!("T{reader} read {value} of {key}, which nobody appended");
                self.findings.found(AnomalyKind::GarbageRead, vec![reader], sentence);
                continue;
            };
            let AppendedElement { writer, is_next, .. } = self.elements[at];
            self.findings.was_read(writer);
            if is_next {
                let of_key =
                    self.transactions[writer as usize].actions.iter().filter_map(|action| match action {
                        Action::Append { key: other, value } if *other == key => Some(*value),
                        _ => None,
                    });
                let before = of_key
                    .take_while(|other| other != value)
                    .last()
                    .expect("the writer should have appended to this key earlier, since `is_next` is set");
                if self.element(key, before).is_none_or(|before| self.elements[before].position.is_none()) {
                    let sentence = format!(
                        "T{reader} read {value} of {key} without {before}, which T{writer} had appended before"
                    );
                    // The read shows the writer's later append without its earlier one. If the writer may have aborted,
                    // the read may have seen a partial rollback. In that case, report only a dirty read (G1a).
                    let is_certain = self.findings.is_certain(writer);
                    let kind = if is_certain { AnomalyKind::IncompatibleOrder } else { AnomalyKind::G1a };
                    self.findings.found(kind, vec![writer, reader], sentence);
                }
            }
            if self.elements[at].position.replace(position).is_some() {
                let sentence = format!("T{reader} read {value} of {key} twice in one list");
                self.findings.found(AnomalyKind::DuplicateElements, vec![reader], sentence);
            }
        }
    }

    /// Reports intermediate reads and lost updates.
    fn check_reads(&mut self) {
        let mut replaced: Vec<(u64, usize, u32)> = Vec::new();
        for at in 0..self.seen.len() {
            let ExternalRead { key, reader, values, .. } = self.seen[at];
            let writer = |value: u64| self.element(key, value).map(|at| self.elements[at]);
            let last = values.last().and_then(|value| writer(*value));
            let half = last.filter(|last| last.is_replaced && last.writer != reader);
            self.seen[at].is_half = half.is_some();
            let appends =
                |action: &Action| matches!(action, Action::Append { key: other, .. } if *other == key);
            if self.seen[at].is_first && self.transactions[reader as usize].actions.iter().any(appends) {
                replaced.push((key, values.len(), reader));
            }
            if let Some(AppendedElement { value, writer, .. }) = half {
                let sentence = format!(
                    "T{reader} read {key} when T{writer} had appended {value} to it, and it appended more later"
                );
                self.findings.found(AnomalyKind::G1b, vec![writer, reader], sentence);
            }
        }
        let describe = |key, length| format!("{length} elements of {key}, and both appended to them");
        self.findings.report_lost_updates(replaced, describe);
    }

    /// The data dependencies.
    fn dependencies(&self) -> EdgeList {
        let mut edges = EdgeList { all: Vec::new(), nodes: self.transactions.len() as u32 };
        let element = |key, value| self.element(key, value).map(|at| self.elements[at]);
        // Per key, the transactions that appended an element that no read returned. Indexed like `self.versions`.
        let mut unread: Vec<FanOut> = Vec::new();
        for VersionOrder { key, values } in &self.versions {
            let writers = values.iter().filter_map(|value| element(*key, *value));
            // `last` is the previous element of the list. `lasting` is the latest element whose writer is known to have
            // committed.
            let (mut last, mut lasting): (Option<AppendedElement>, Option<AppendedElement>) = (None, None);
            for next in writers {
                let why = Dependency::Ww { key: *key, value: next.value };
                let is_certain = self.findings.is_certain(next.writer);
                let far = lasting
                    .filter(|lasting| is_certain && last.is_some_and(|last| last.value != lasting.value));
                for before in last.into_iter().chain(far) {
                    edges.all.extend(self.findings.edge(before.writer, next.writer, why));
                }
                last = Some(next);
                if is_certain {
                    lasting = Some(next);
                }
            }
            let of_key = self.of_key(*key).iter().filter(|element| element.position.is_none());
            let fan = self.findings.committed(of_key.map(|element| (element.writer, element.value)));
            let fan = FanOut::new(fan, &mut edges);
            for last in last.into_iter().chain(lasting).filter(|last| self.findings.is_committed(last.writer))
            {
                fan.lead(last.writer, |value| Dependency::Ww { key: *key, value }, &mut edges);
            }
            unread.push(fan);
        }
        for ExternalRead { key, reader, values, is_first, is_half } in &self.seen {
            let Ok(at) = self.versions.binary_search_by_key(key, |versions| versions.key) else { continue };
            let order = &self.versions[at];
            if *is_half || !order.values.starts_with(values) {
                continue;
            }
            if let Some(last) = values.last().and_then(|value| element(*key, *value)) {
                let why = Dependency::Wr { key: *key, value: last.value };
                edges.all.extend(self.findings.edge(last.writer, *reader, why));
            }
            match order.values.get(values.len()) {
                _ if !is_first => {}
                Some(next) => {
                    if let Some(next) = element(*key, *next) {
                        let why = Dependency::Rw { key: *key, value: next.value };
                        edges.all.extend(self.findings.edge(*reader, next.writer, why));
                    }
                }
                None => unread[at].lead(*reader, |value| Dependency::Rw { key: *key, value }, &mut edges),
            }
        }
        edges
    }

    /// The elements of a key.
    fn of_key(&self, key: u64) -> &[AppendedElement] {
        let from = self.elements.partition_point(|element| element.key < key);
        let count = self.elements[from..].partition_point(|element| element.key == key);
        &self.elements[from..from + count]
    }

    /// Whether two transactions appended to a key and no read shows their order.
    fn has_open_order(&self) -> bool {
        self.elements.chunk_by(|a, b| a.key == b.key).any(|of_key| {
            let unread = of_key.iter().filter(|element| element.position.is_none());
            let mut writers =
                unread.map(|element| element.writer).filter(|writer| self.findings.is_committed(*writer));
            let first = writers.next();
            writers.any(|writer| Some(writer) != first)
        })
    }

    /// What each read shows of other transactions.
    fn observations(&self) -> Vec<Observation> {
        let mut observations = Vec::new();
        for (reader, transaction) in (0..).zip(self.transactions) {
            for action in transaction.actions.iter().filter(|_| transaction.outcome == Outcome::Committed) {
                let Action::Read { key, values } = action else { continue };
                let mut newest = Observation { reader, key: *key, write: None, is_newest: true };
                for at in values.iter().filter_map(|value| self.element(*key, *value)) {
                    let AppendedElement { writer, value, .. } = self.elements[at];
                    if writer != reader {
                        observations.extend(newest.write.map(|_| Observation { is_newest: false, ..newest }));
                        newest.write = Some((writer, value));
                    }
                }
                observations.push(newest);
            }
        }
        observations
    }

    /// Each transaction's external reads and final writes.
    fn accesses(&self) -> Vec<ReadWriteSet> {
        let mut accesses = vec![ReadWriteSet::default(); self.transactions.len()];
        for ExternalRead { key, reader, values, .. } in self.seen.iter().filter(|seen| seen.is_first) {
            accesses[*reader as usize].reads.push((*key, values.last().copied()));
        }
        for AppendedElement { key, value, writer, position, .. } in
            self.elements.iter().filter(|element| !element.is_replaced)
        {
            accesses[*writer as usize].writes.push((*key, *value, *position));
        }
        accesses
    }
}
