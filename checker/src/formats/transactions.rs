//! Transaction histories in the style of Jepsen and Elle, stored as [`edn`](super::edn) or [`jsonl`](super::jsonl).
//!
//! ```text
//! {:type :invoke, :process 0, :time 120, :f :txn, :value [[:append 3 1] [:r 4 nil]]}
//! {:type :ok, :process 0, :time 380, :f :txn, :value [[:append 3 1] [:r 4 [1 2]]]}
//!
//! {"client":0,"type":"invoke","f":"txn","value":[["append",3,1],["r",4,null]],"time":120}
//! {"client":0,"type":"ok","f":"txn","value":[["append",3,1],["r",4,[1,2]]],"time":380}
//! ```
//!
//! Each operation is a `txn` whose value lists its actions. An action has a name, a key and a value. The return repeats
//! the actions with the values read. Registers use `w` instead of `append`, and read one value or nothing. A read
//! without a result may omit its value. Keys and values may be anything but null and lists. Integers take the least
//! memory.
//!
//! - `ok` means committed and `fail` means aborted. A transaction that ends in `info` or never returns may take effect
//!   at any time after its invocation. Jepsen then continues with a new process, but that is not required.
//! - The order of events decides. Of two events with equal times, the second counts as a nanosecond later.
//! - Transactions are numbered in the order of their invocations.

use std::collections::BTreeSet;

use contract::Time;
use serde_json::{Value, json};

use super::initial::InitialValues;
use super::names::NameInterner;
use super::{FormatError, Kind, Record, Recorder, Recording, line_error};
use crate::collections::sorted_map::SortedMap;
use crate::explain::short;
use crate::isolation::{Decision, IsolationLevel, Level, Malformed, Outcome, Question, Report, Transaction};
use crate::judge::{Budget, Exhausted};
use crate::models::transactions::{READ, RecordedAction, number};

/// The name of an operation that is a transaction.
pub(super) const TXN: &str = "txn";

/// Transactions with their source lines.
#[derive(Clone, Debug, PartialEq)]
pub struct LocatedTransactions<A> {
    /// In the order of their invocations.
    pub transactions: Vec<Transaction<A>>,
    /// The line of each invocation.
    pub lines: Vec<usize>,
}

/// A report, with the lines and counts of the transactions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JudgedTransactions {
    /// The anomalies found.
    pub report: Report,
    /// Per transaction, the line in which it was invoked.
    pub lines: Vec<usize>,
    /// How many transactions were reported as committed.
    pub committed: usize,
    /// How many transactions were reported as aborted.
    pub aborted: usize,
}

/// A report, with the levels that were not decided.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DecidedTransactions {
    /// The report.
    pub judged: JudgedTransactions,
    /// The levels that were neither proved nor refuted.
    pub undecided: Vec<Level>,
    /// The progress of an unfinished search, if there was one.
    pub exhausted: Option<Exhausted>,
    /// The verdicts on all levels, including those that [`Level`] cannot name.
    pub decision: Decision,
}

impl Recording {
    /// Parses the transactions of a model. Keys and values other than non-negative integers are numbered from 2^63.
    ///
    /// # Errors
    /// [`FormatError::Line`] names the first record that is not a transaction of the model or does not match its
    /// invocation.
    pub fn transactions<A: RecordedAction>(&self) -> Result<LocatedTransactions<A>, FormatError> {
        self.transactions_by(&mut NameInterner::default())
    }

    fn transactions_by<A: RecordedAction>(
        &self,
        names: &mut NameInterner,
    ) -> Result<LocatedTransactions<A>, FormatError> {
        let start = InitialValues::of(self);
        let mut actions = |record: &Record| actions::<A>(record, names, &start);
        let mut located = LocatedTransactions { transactions: Vec::new(), lines: Vec::new() };
        // Per process, the index of its open transaction.
        let mut open: SortedMap<u64, Option<usize>> = SortedMap::default();
        let mut now = 0;
        for (index, record) in self.records().iter().enumerate() {
            let Record { line, process, kind, .. } = record;
            now = if index == 0 { record.time.0 } else { record.time.0.max(now + 1) };
            if record.f != TXN || !record.key.is_null() {
                let key = if record.key.is_null() { "" } else { " with a key" };
                return Err(line_error(
                    *line,
                    format!("a {TXN} of several actions, found {}{key}", record.f),
                ));
            }
            if *kind == Kind::Invoke {
                let Ok(process_number) = u32::try_from(*process) else {
                    return Err(line_error(*line, format!("a process below 2^32, found {process}")));
                };
                let actions = actions(record)?;
                *open.get_or_default(*process) = Some(located.transactions.len());
                located.lines.push(*line);
                located.transactions.push(Transaction {
                    process: process_number,
                    invoked: now,
                    returned: None,
                    outcome: Outcome::Unknown,
                    actions,
                });
                continue;
            }
            let open = open.get_or_default(*process).take();
            let number = open.expect("a recording has no return without an invocation");
            let transaction = &mut located.transactions[number];
            match kind {
                Kind::Ok => {
                    let answer = actions(record)?;
                    if !answer.iter().map(asked).eq(transaction.actions.iter().map(asked)) {
                        let invoked = located.lines[number];
                        let what = format!("the actions of line {invoked} with what they read, found others");
                        return Err(line_error(*line, what));
                    }
                    (transaction.outcome, transaction.actions) = (Outcome::Committed, answer);
                    transaction.returned = Some(now);
                }
                Kind::Fail => {
                    (transaction.outcome, transaction.returned) = (Outcome::Aborted, Some(now));
                }
                Kind::Info | Kind::Invoke => {}
            }
        }
        Ok(located)
    }

    /// Records a history of transactions. A transaction of unknown outcome never returns, but its process may continue.
    /// One with an unknown end time returns at the end of the history. Only committed transactions record the values
    /// they read.
    ///
    /// # Errors
    /// [`FormatError::StillOpen`] if a process begins a transaction before another has returned, and
    /// [`FormatError::NotInvoked`] if one returns before it begins; lines are those of [`jsonl`](super::jsonl).
    pub fn of_transactions<A: RecordedAction>(transactions: &[Transaction<A>]) -> Result<Self, FormatError> {
        let times = transactions.iter().flat_map(|t| [Some(t.invoked), t.returned]).flatten();
        let end = times.max().unwrap_or(0);
        let mut events: Vec<(u64, Kind, usize)> = Vec::new();
        for (number, transaction) in transactions.iter().enumerate() {
            let kind = match transaction.outcome {
                Outcome::Committed => Some(Kind::Ok),
                Outcome::Aborted => Some(Kind::Fail),
                Outcome::Unknown => None,
            };
            events.push((transaction.invoked, Kind::Invoke, number));
            events.extend(kind.map(|kind| (transaction.returned.unwrap_or(end), kind, number)));
        }
        // Among events with the same time, put invocations before returns, so that their transactions count as
        // concurrent. Exception: if a process returns and invokes again at the same time, its return stays before that
        // invocation.
        events.sort_by_key(|(time, kind, number)| (*time, *number, *kind != Kind::Invoke));
        let mut is_late = vec![true; events.len()];
        let mut last: SortedMap<u32, Option<(u64, usize)>> = SortedMap::default();
        for (index, (time, kind, number)) in events.iter().enumerate() {
            let before = last.get_or_default(transactions[*number].process).replace((*time, index));
            if *kind == Kind::Invoke {
                is_late[index] = false;
                before.filter(|(at, _)| at == time).inspect(|(_, before)| is_late[*before] = false);
            }
        }
        let mut events: Vec<_> = events.into_iter().zip(is_late).collect();
        events.sort_by_key(|((time, ..), is_late)| (*time, *is_late));
        let mut recorder = Recorder::new(Some(A::MODEL.to_owned()), Value::Null);
        // Processes whose last transaction has an unknown outcome.
        let mut unknown: BTreeSet<u64> = BTreeSet::new();
        let mut line = 1;
        for ((time, kind, number), _) in events {
            let transaction = &transactions[number];
            let process = u64::from(transaction.process);
            let mut add = |kind, value| {
                line += 1;
                let (time, f) = (Time(time), TXN.to_owned());
                recorder.add(Record { line, time, process, kind, f, key: Value::Null, value }, None)
            };
            match kind {
                Kind::Invoke => {
                    if unknown.remove(&process) {
                        add(Kind::Info, Value::Null)?;
                    }
                    if transaction.outcome == Outcome::Unknown {
                        unknown.insert(process);
                    }
                    add(kind, shown(transaction.actions.iter().map(asked)))?;
                }
                Kind::Ok => add(kind, shown(transaction.actions.iter().map(A::show)))?,
                Kind::Fail | Kind::Info => add(kind, Value::Null)?,
            }
        }
        Ok(recorder.finish())
    }

    /// Finds the anomalies of all isolation levels, with the default budget.
    ///
    /// # Errors
    /// [`FormatError`] if a record is not a transaction of the model, or if a value is written twice.
    pub fn judge_transactions<A: RecordedAction>(&self) -> Result<JudgedTransactions, FormatError> {
        Ok(self.decide_transactions::<A>(Budget::default())?.judged)
    }

    /// Decides which isolation levels hold.
    ///
    /// # Errors
    /// [`FormatError`] if a record is not a transaction of the model, or if a value is written twice.
    pub fn decide_transactions<A: RecordedAction>(
        &self,
        budget: Budget,
    ) -> Result<DecidedTransactions, FormatError> {
        self.answer_on_transactions::<A>(Question::within(budget))
    }

    pub(crate) fn answer_on_transactions<A: RecordedAction>(
        &self,
        question: Question,
    ) -> Result<DecidedTransactions, FormatError> {
        let mut names = NameInterner::default();
        let LocatedTransactions { transactions, lines } = self.transactions_by::<A>(&mut names)?;
        let mut decision = A::answer(&transactions, question).map_err(|malformed| match malformed {
            Malformed::WrittenTwice { key, value, first, second } => {
                let (line, first) = (lines[second as usize], lines[first as usize]);
                let sentence = format!("{value} to {key}");
                if names.with_names(&sentence) == sentence {
                    return FormatError::WrittenTwice { line, key, value, first };
                }
                let write = names.with_names(&sentence);
                line_error(
                    line,
                    format!("a value that nobody else writes, found {write}, which line {first} writes too"),
                )
            }
            other => FormatError::Transactions(other),
        })?;
        if let Some(anomaly) =
            decision.violation(question.level.unwrap_or(IsolationLevel::StrictSerializable))
        {
            let involved = anomaly.transactions.iter().map(|number| lines[*number as usize]);
            InitialValues::of(self).check_reads(self, &involved.collect(), question.level)?;
        }
        for text in decision.texts_mut() {
            *text = names.with_names(text);
        }
        let Decision { report, undecided, exhausted, .. } = decision.clone();
        let ended = |outcome| transactions.iter().filter(|t| t.outcome == outcome).count();
        let (committed, aborted) = (ended(Outcome::Committed), ended(Outcome::Aborted));
        let judged = JudgedTransactions { report, lines, committed, aborted };
        Ok(DecidedTransactions { judged, undecided, exhausted, decision })
    }
}

/// The name of an action, which may be a keyword of Clojure's.
fn name(f: &Value) -> Option<&str> {
    f.as_str().map(|f| f.strip_prefix(':').unwrap_or(f))
}

pub(super) fn is_read(f: &Value) -> bool {
    name(f) == Some(READ)
}

/// Whether a value is a list of reads, writes and appends.
pub(super) fn has_known_actions(value: &Value) -> bool {
    let is_action = |action: &Value| match action.as_array().map(Vec::as_slice) {
        Some([f, _, _]) => matches!(name(f), Some(READ | "w" | "append")),
        Some([f, _]) => is_read(f),
        _ => false,
    };
    value.as_array().is_some_and(|actions| !actions.is_empty() && actions.iter().all(is_action))
}

/// Renames each operation that is invoked with actions to [`TXN`]. Jepsen's `long_fork.clj` calls its transactions
/// `:read` and `:write`.
pub(super) fn name_transactions(records: &mut [Record]) {
    // The processes whose open operation is renamed. A return need not repeat the actions.
    let mut renamed: BTreeSet<u64> = BTreeSet::new();
    for record in records {
        let is_renamed = match record.kind {
            Kind::Invoke => {
                record.f != TXN && has_known_actions(&record.value) && renamed.insert(record.process)
            }
            Kind::Ok | Kind::Fail | Kind::Info => renamed.remove(&record.process),
        };
        if is_renamed {
            TXN.clone_into(&mut record.f);
        }
    }
}

/// Parses the actions of a record.
fn actions<A: RecordedAction>(
    record: &Record,
    names: &mut NameInterner,
    start: &InitialValues<'_>,
) -> Result<Vec<A>, FormatError> {
    let unlike = |what| FormatError::Line { line: record.line, what };
    let instead = |found: &Value| {
        line_error(
            record.line,
            format!("[name key value], an action, in a list of them, found {}", short(found)),
        )
    };
    let list = record.value.as_array().ok_or_else(|| instead(&record.value))?;
    let action = |action: &Value| {
        let (f, key, value) = match action.as_array().map(Vec::as_slice) {
            Some([f, key, value]) => (f, key, value),
            Some([f, key]) if is_read(f) => (f, key, &Value::Null),
            _ => return Err(instead(action)),
        };
        let Some(f) = name(f).filter(|_| !key.is_null() && !key.is_array()) else {
            return Err(instead(action));
        };
        let value = match (f, record.kind) {
            // A read has no result yet when it is invoked.
            (READ, Kind::Invoke) => Value::Null,
            (READ, _) => names.numbered(&start.relative(key, value)),
            _ => names.numbered(value),
        };
        let key = number("a key", &names.numbered(key)).map_err(unlike)?;
        A::parse(f, key, &value).map_err(unlike)
    };
    list.iter().map(action).collect()
}

/// An action without the result of its read.
fn asked<A: RecordedAction>(action: &A) -> (&'static str, u64, Value) {
    let (f, key, value) = action.show();
    (f, key, if f == READ { Value::Null } else { value })
}

fn shown(actions: impl Iterator<Item = (&'static str, u64, Value)>) -> Value {
    actions.map(|(f, key, value)| json!([f, key, value])).collect()
}
