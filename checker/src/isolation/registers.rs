//! Transactions over registers: a write replaces the value, a read returns it.
//!
//! Each value is written once per key. A read identifies its writer, but not the earlier versions. Two facts are known:
//! the initial version comes first, and a transaction that reads a version and then writes the key installs a later
//! one. Beyond that, a level holds if a search finds a version order that fits.

use super::anomaly::{AnomalyKind, Report};
use super::decide::{Decision, Evidence, LevelsToSearch, Question, decide as decide_orders};
use super::fan::FanOut;
use super::findings::AnomalyCollector;
use super::graph::{Dependency, EdgeList};
use super::history::{self, Malformed, Outcome, Transaction, TransactionSpan};
use super::search::ReadWriteSet;
use super::visibility::Observation;
use crate::judge::Budget;

/// What a transaction does to one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Replaces the value.
    Write {
        /// The register.
        key: u64,
        /// The value.
        value: u64,
    },
    /// Returns the value.
    Read {
        /// The register.
        key: u64,
        /// What was returned; `None` if nothing was ever written.
        value: Option<u64>,
    },
}

/// Finds the anomalies of all levels, with the default budget.
///
/// Undecided levels are not reported. Use [`decide`] to get them.
///
/// # Errors
/// [`Malformed`] if a value is written twice to a key, or times cannot be right.
pub fn judge(transactions: &[Transaction<Action>]) -> Result<Report, Malformed> {
    Ok(decide(transactions, Budget::default())?.report)
}

/// Decides which levels hold.
///
/// # Errors
/// [`Malformed`] if a value is written twice to a key, or times cannot be right.
pub fn decide(transactions: &[Transaction<Action>], budget: Budget) -> Result<Decision, Malformed> {
    answer(transactions, Question::within(budget))
}

/// Like [`decide`], for a question.
pub(crate) fn answer(
    transactions: &[Transaction<Action>],
    question: Question,
) -> Result<Decision, Malformed> {
    history::check(transactions)?;
    let mut registers = RegisterAnalysis::new(transactions)?;
    registers.check_internal_reads();
    if question.infers_initial {
        registers.infer_initial_values();
    }
    registers.check_reads();
    let edges = registers.dependencies();
    let findings = registers.findings.take(edges, WROTE);
    let evidence = Evidence {
        problem: &registers.findings.problem(registers.accesses()),
        spans: registers.findings.spans(),
        observations: &|| registers.observations(),
        wrote: WROTE,
    };
    Ok(decide_orders(findings, &evidence, LevelsToSearch::All, question))
}

/// The verb for a write.
const WROTE: &str = "wrote";

/// A written value, with its writer.
#[derive(Clone, Copy, Debug)]
struct RegisterVersion {
    key: u64,
    value: u64,
    writer: u32,
    /// Whether the same transaction wrote the key again.
    is_replaced: bool,
    /// The value that the writer first read from the key, if it read before writing.
    after: Option<Option<u64>>,
}

/// An external read.
#[derive(Clone, Copy, Debug)]
struct ExternalRead {
    key: u64,
    value: Option<u64>,
    reader: u32,
    /// Whether this is the transaction's first view of the key. Some levels let later reads differ.
    is_first: bool,
    /// Whether the reader wrote the key afterwards.
    replaces: bool,
    /// Whether the value is a real version: not garbage, aborted or intermediate.
    is_version: bool,
}

struct RegisterAnalysis<'h> {
    transactions: &'h [Transaction<Action>],
    findings: AnomalyCollector,
    /// By key and value.
    versions: Vec<RegisterVersion>,
    seen: Vec<ExternalRead>,
}

impl<'h> RegisterAnalysis<'h> {
    fn new(transactions: &'h [Transaction<Action>]) -> Result<Self, Malformed> {
        let mut versions: Vec<RegisterVersion> = Vec::new();
        for (writer, transaction) in (0..).zip(transactions) {
            for of_key in by_key(&transaction.actions).chunk_by(|a, b| a.0 == b.0) {
                let action = |(.., index): &(u64, u64, u32)| transaction.actions[*index as usize];
                // Only committed transactions report their reads. Ignore the reads of all others.
                let after = match action(&of_key[0]) {
                    Action::Read { value, .. } if transaction.outcome == Outcome::Committed => Some(value),
                    _ => None,
                };
                let first = versions.len();
                for action in of_key.iter().map(action) {
                    let Action::Write { key, value } = action else { continue };
                    versions.push(RegisterVersion { key, value, writer, is_replaced: true, after });
                }
                if let Some(last) = versions[first..].last_mut() {
                    last.is_replaced = false;
                }
            }
        }
        versions.sort_by_key(|version| (version.key, version.value));
        history::written_once(versions.iter().map(|version| (version.key, version.value, version.writer)))?;
        let mut findings = AnomalyCollector::new(transactions);
        // Only reads reveal the order of register writes, but the read-uncommitted level allows any read result. A
        // write cycle therefore cannot prove a violation of that level. The call below makes such cycles count as G1c,
        // not G0.
        findings.mark_all_uncertain();
        Ok(Self { transactions, findings, versions, seen: Vec::new() })
    }

    fn version(&self, key: u64, value: u64) -> Option<RegisterVersion> {
        let at = self.versions.binary_search_by_key(&(key, value), |version| (version.key, version.value));
        at.ok().map(|at| self.versions[at])
    }

    /// Checks each transaction's reads against its own earlier reads and writes.
    fn check_internal_reads(&mut self) {
        for (reader, transaction) in (0..).zip(self.transactions) {
            if transaction.outcome != Outcome::Committed {
                continue;
            }
            let (actions, sorted) = (&transaction.actions, by_key(&transaction.actions));
            for (index, action) in (0..).zip(actions) {
                let (Action::Read { key, .. } | Action::Write { key, .. }) = *action;
                let (before, after) =
                    sorted.split_at(sorted.partition_point(|other| *other < (key, 0, index)));
                let of_key =
                    |(other, _, index): &(u64, u64, u32)| (*other == key).then(|| actions[*index as usize]);
                let mut earlier = before.iter().rev().map_while(of_key);
                let value = match *action {
                    Action::Read { value, .. } => value,
                    Action::Write { value, .. } => {
                        if earlier.any(|other| other == Action::Read { key, value: Some(value) }) {
                            let sentence =
                                format!("T{reader} read {value} of {key}, and wrote it only afterwards");
                            self.findings.found(AnomalyKind::GarbageRead, vec![reader], sentence);
                        }
                        continue;
                    }
                };
                let expected = earlier.next().map(|previous| match previous {
                    Action::Read { value, .. } => value,
                    Action::Write { value, .. } => Some(value),
                });
                if expected == Some(value) {
                    continue;
                }
                let is_first = expected.is_none();
                let is_write = |other| matches!(other, Action::Write { .. });
                let replaces = is_first && after.iter().map_while(of_key).any(is_write);
                self.seen.push(ExternalRead { key, value, reader, is_first, replaces, is_version: true });
                if let Some(expected) = expected {
                    let (value, expected) = (value_text(value), value_text(expected));
                    let sentence = format!("T{reader} read {value} of {key}, and had to find {expected}");
                    self.findings.found(AnomalyKind::Internal, vec![reader], sentence);
                }
            }
        }
    }

    /// Infers each key's initial value: the only one that was read but not written.
    fn infer_initial_values(&mut self) {
        let is_there = |seen: &ExternalRead| match seen.value {
            Some(value) => self.version(seen.key, value).is_none(),
            None => true,
        };
        let mut unwritten: Vec<(u64, Option<u64>)> =
            self.seen.iter().filter(|seen| is_there(seen)).map(|seen| (seen.key, seen.value)).collect();
        unwritten.sort();
        unwritten.dedup();
        let of_keys = unwritten.chunk_by(|a, b| a.0 == b.0).filter(|values| values.len() == 1);
        let start: Vec<(u64, Option<u64>)> = of_keys.map(|values| values[0]).collect();
        for seen in &mut self.seen {
            if start.binary_search(&(seen.key, seen.value)).is_ok() {
                seen.value = None;
            }
        }
    }

    /// Reports garbage, aborted and intermediate reads, and lost updates.
    fn check_reads(&mut self) {
        for at in 0..self.seen.len() {
            let ExternalRead { key, value: Some(value), reader, .. } = self.seen[at] else { continue };
            let Some(RegisterVersion { writer, is_replaced, .. }) = self.version(key, value) else {
                self.seen[at].is_version = false;
                let sentence = format!("T{reader} read {value} of {key}, which nobody wrote");
                self.findings.found(AnomalyKind::GarbageRead, vec![reader], sentence);
                continue;
            };
            if self.transactions[writer as usize].outcome == Outcome::Aborted {
                self.seen[at].is_version = false;
                let sentence =
                    format!("T{reader} read of {key} that T{writer}, which aborted, had written {value}");
                self.findings.found(AnomalyKind::G1a, vec![writer, reader], sentence);
                continue;
            }
            self.findings.was_read(writer);
            if is_replaced && writer != reader {
                self.seen[at].is_version = false;
                let sentence = format!(
                    "T{reader} read {key} when T{writer} had written {value} to it, and it wrote again later"
                );
                self.findings.found(AnomalyKind::G1b, vec![writer, reader], sentence);
            }
        }
        let replaced: Vec<(u64, Option<u64>, u32)> = self
            .seen
            .iter()
            .filter(|seen| seen.replaces)
            .map(|seen| (seen.key, seen.value, seen.reader))
            .collect();
        let describe = |key, version| format!("{} of {key}, and both wrote to it", value_text(version));
        self.findings.report_lost_updates(replaced, describe);
    }

    /// The data dependencies.
    fn dependencies(&self) -> EdgeList {
        let mut edges = EdgeList { all: Vec::new(), nodes: self.transactions.len() as u32 };
        // Each entry says that one write overwrote another: (key, old value, overwriting transaction, new value).
        let mut following: Vec<(u64, u64, u32, u64)> = Vec::new();
        // Per key, all transactions that wrote it. A transaction that read the key's initial value must precede all of
        // them.
        let mut writers: Vec<(u64, FanOut)> = Vec::new();
        let mut in_time = WritersInTimeOrder::default();
        for of_key in self.versions.chunk_by(|a, b| a.key == b.key) {
            let last = of_key.iter().filter(|version| !version.is_replaced);
            for RegisterVersion { key, value, writer, after, .. } in last.clone() {
                let Some(before) = after.flatten().and_then(|before| self.version(*key, before)) else {
                    continue;
                };
                following.push((*key, before.value, *writer, *value));
                let why = Dependency::Ww { key: *key, value: *value };
                edges.all.extend(self.findings.edge(before.writer, *writer, why));
            }
            let members = self.findings.committed(last.map(|version| (version.writer, version.value)));
            in_time.add(of_key[0].key, &members, self.findings.spans());
            writers.push((of_key[0].key, FanOut::new(members, &mut edges)));
        }
        following.sort();
        for ExternalRead { key, value, reader, is_first, .. } in
            self.seen.iter().filter(|seen| seen.is_version)
        {
            let rw = |value| Dependency::Rw { key: *key, value };
            let Some(value) = *value else {
                if *is_first && let Ok(at) = writers.binary_search_by_key(key, |(key, _)| *key) {
                    writers[at].1.lead(*reader, rw, &mut edges);
                }
                continue;
            };
            if let Some(version) = self.version(*key, value) {
                let why = Dependency::Wr { key: *key, value };
                edges.all.extend(self.findings.edge(version.writer, *reader, why));
            }
            let from = following.partition_point(|(other, version, ..)| (*other, *version) < (*key, value));
            let next = following[from..]
                .iter()
                .take_while(|(other, version, ..)| (*other, *version) == (*key, value));
            for (.., writer, value) in next.filter(|_| *is_first) {
                edges.all.extend(self.findings.edge(*reader, *writer, rw(*value)));
            }
            if let Some(version) = self.version(*key, value).filter(|_| *is_first) {
                let spans = self.findings.spans();
                in_time.replace(*key, version.writer, spans, |writer, why| {
                    edges.all.extend(self.findings.edge(*reader, writer, why));
                });
            }
        }
        edges
    }

    /// What each read shows of other transactions.
    fn observations(&self) -> Vec<Observation> {
        let mut observations = Vec::new();
        for (reader, transaction) in (0..).zip(self.transactions) {
            for action in transaction.actions.iter().filter(|_| transaction.outcome == Outcome::Committed) {
                let Action::Read { key, value } = *action else { continue };
                // Garbage refutes every level. So a value without a writer is an inferred initial one here.
                let version = value.and_then(|value| self.version(key, value));
                let write = version.map(|version| (version.writer, version.value));
                if write.is_none_or(|(writer, _)| writer != reader) {
                    observations.push(Observation { reader, key, write, is_newest: true });
                }
            }
        }
        observations
    }

    /// Each transaction's external reads and final writes.
    fn accesses(&self) -> Vec<ReadWriteSet> {
        let mut accesses = vec![ReadWriteSet::default(); self.transactions.len()];
        for ExternalRead { key, value, reader, .. } in self.seen.iter().filter(|seen| seen.is_first) {
            accesses[*reader as usize].reads.push((*key, *value));
        }
        for RegisterVersion { key, value, writer, .. } in
            self.versions.iter().filter(|version| !version.is_replaced)
        {
            accesses[*writer as usize].writes.push((*key, *value, None));
        }
        accesses
    }
}

/// The real-time order of each key's writers. A read of an earlier version precedes a later write.
#[derive(Default)]
struct WritersInTimeOrder {
    /// Per key, its writers in the order of their invocations, each with what it wrote.
    real: Vec<(u64, Vec<(u32, u64)>)>,
    /// Each writer's key, process and index in that order, sorted.
    by_process: Vec<(u64, u64, u32)>,
}

impl WritersInTimeOrder {
    fn add(&mut self, key: u64, writers: &[(u32, u64)], spans: &[TransactionSpan]) {
        let mut writers = writers.to_vec();
        writers.sort_by_key(|(writer, _)| spans[*writer as usize].invoked);
        let first = self.by_process.len();
        let process = |writer: u32| u64::from(spans[writer as usize].process);
        self.by_process.extend((0..).zip(&writers).map(|(at, (writer, _))| (key, process(*writer), at)));
        self.by_process[first..].sort_unstable();
        self.real.push((key, writers));
    }

    /// Calls `each` for the next writers of a key after `first` returned. Their own successors are omitted.
    fn replace(
        &self,
        key: u64,
        first: u32,
        spans: &[TransactionSpan],
        mut each: impl FnMut(u32, Dependency),
    ) {
        let Ok(at) = self.real.binary_search_by_key(&key, |(key, _)| *key) else { return };
        let TransactionSpan { returned: Some(returned), process, .. } = spans[first as usize] else { return };
        let writers = &self.real[at].1;
        let from = writers.partition_point(|(other, _)| spans[*other as usize].invoked <= returned);
        let mut first_return = u64::MAX;
        for (writer, value) in &writers[from..] {
            let span = &spans[*writer as usize];
            if span.invoked > first_return {
                break;
            }
            first_return = first_return.min(span.returned.unwrap_or(u64::MAX));
            each(*writer, Dependency::RwInTime { key, value: *value, in_process: false });
        }
        let own = (key, u64::from(process), from as u32);
        let next = self.by_process.get(self.by_process.partition_point(|other| *other < own));
        if let Some((.., at)) = next.filter(|next| (next.0, next.1) == (own.0, own.1)) {
            let (writer, value) = &writers[*at as usize];
            each(*writer, Dependency::RwInTime { key, value: *value, in_process: true });
        }
    }
}

/// The key and index of each action, sorted. A transaction that loads a whole database has too many for a scan.
fn by_key(actions: &[Action]) -> Vec<(u64, u64, u32)> {
    let entry = |(index, action): (u32, &Action)| match action {
        Action::Read { key, .. } | Action::Write { key, .. } => (*key, 0, index),
    };
    let mut sorted: Vec<(u64, u64, u32)> = (0..).zip(actions).map(entry).collect();
    sorted.sort_unstable();
    sorted
}

fn value_text(value: Option<u64>) -> String {
    value.map_or("nothing".to_owned(), |value| value.to_string())
}
