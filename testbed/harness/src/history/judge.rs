//! Checks the clients' history of operations or transactions, either after the run or on the fly.
//!
//! On the fly, events are discarded once checked, so a run of any length takes bounded memory. The first operation that
//! cannot be linearized ends the run.

use std::cell::RefCell;
use std::fmt::{Debug, Display};
use std::rc::Rc;

use checker::isolation::{Anomaly, AnomalyKind, Decision, Level, Transaction, lists, registers};
use checker::models::Kv;
use checker::stream::Stream;
use checker::weak::{WeakError, judge_weak};
use checker::{Budget, Consistency, Malformed, Options, Spec, judge_kv_while, judge_while};
use contract::kv::{Op, Ret};
use contract::{History, OpId, Time};
use timeline::{Blame, Recorder, Sentence, sentence};

use crate::history::contested::{KeyAction, contested_keys};
use crate::history::records::{Records, TransactionHistory};
use crate::report::limit::{Ask, Exceeded};
use crate::report::{Ending, Violation};
use crate::spec::RunSpec;

/// Checks the history of one run.
pub enum HistoryCheck {
    /// Checks operations during the run.
    Streaming(StreamingCheck),
    /// Checks operations after the run.
    Whole(Budget),
    /// Checks operations against a weaker model than linearizability after the run.
    Weak(Consistency, Budget),
    /// Checks transactions against an isolation level after the run.
    Transactions(Level),
    /// Checks operations against a program's own model after the run.
    Model(HistoryCheckFn, Budget),
}

/// Checks a history by a model that only the closure knows.
pub type HistoryCheckFn = Box<dyn FnOnce(Budget, &mut Records, &mut Ask<'_>) -> Result<Ending, Exceeded>>;

/// Creates the check for a history of operations on an object whose first state is `initial`.
pub fn model_check<S: Spec + 'static>(
    history: Rc<RefCell<History<S::Op, S::Ret>>>,
    initial: S,
    consistency: Consistency,
) -> HistoryCheckFn {
    Box::new(move |budget, records, exceeded| {
        let recorder = &records.recorder();
        if consistency != Consistency::Linearizable {
            return Ok(weak_verdict(judge_weak(&history.borrow(), &initial, consistency, budget), recorder));
        }
        let options = Options { budget, witness: Some(&[]) };
        let judged =
            cancellable(exceeded, |goes_on| judge_while(&history.borrow(), &initial, &options, goes_on))?;
        Ok(verdict(judged, recorder, Violation::of_checker))
    })
}

impl HistoryCheck {
    /// Creates the check that a spec names. `keep`: whether the history is wanted afterwards.
    pub fn new(spec: &RunSpec, keep: bool) -> Self {
        let budget = Budget { steps: spec.checks.steps };
        if spec.transactions.is_some() {
            let name = spec.checks.history.as_str();
            let level = Level::named(name);
            Self::Transactions(level.unwrap_or_else(|| panic!("unknown isolation level {name}")))
        } else if spec.consistency() != Consistency::Linearizable {
            Self::Weak(spec.consistency(), budget)
        } else if spec.checks.stop_at_first {
            Self::Streaming(StreamingCheck::new(spec, budget, keep))
        } else {
            Self::Whole(budget)
        }
    }

    /// Whether the check uses the order in which operations took effect.
    pub(crate) fn uses_order(&self) -> bool {
        matches!(self, Self::Whole(_))
    }

    /// Consumes the newly recorded events. Returns a finding if they show a violation.
    #[inline]
    pub(crate) fn check_new_events(&mut self, records: &mut Records) -> Option<Violation> {
        if records.violation.is_some() {
            return records.violation.take();
        }
        match self {
            Self::Streaming(judge) => judge.check_new_events(records),
            Self::Whole(_) | Self::Weak(..) | Self::Model(..) | Self::Transactions(_) => None,
        }
    }

    /// Returns the verdict on a finished run. `ended` is the verdict that stopped it early, if any. `order` is a guess
    /// at the linearization.
    pub(crate) fn finish(
        mut self,
        ended: Option<Ending>,
        records: &mut Records,
        order: &[OpId],
        exceeded: &mut Ask<'_>,
    ) -> Result<Ending, Exceeded> {
        let ended = ended.or_else(|| self.check_new_events(records).map(Ending::Violation));
        if let Self::Streaming(judge) = &mut self
            && let Some(kept) = judge.kept.take()
        {
            records.history.put_back(kept);
        }
        match (ended, self) {
            (Some(verdict), _) => Ok(verdict),
            (None, Self::Streaming(judge)) => {
                Ok(verdict(judge.stream.finish(), &records.recorder(), Violation::of_checker))
            }
            (None, Self::Whole(budget)) => {
                let options = Options { budget, witness: Some(order) };
                let history = &records.history;
                let judged = cancellable(exceeded, |goes_on| judge_kv_while(history, &options, goes_on))?;
                if let checker::Verdict::Violation(found) = &judged {
                    let last = history.events().iter().rfind(|event| event.op == found.failing);
                    records.violated_at = last.map(|event| event.time);
                }
                Ok(verdict(judged, &records.recorder(), |found| Violation::of_key_value(found, history)))
            }
            (None, Self::Weak(consistency, budget)) => {
                let judged = judge_weak(&records.history, &Kv::default(), consistency, budget);
                Ok(weak_verdict(judged, &records.recorder()))
            }
            (None, Self::Model(judge, budget)) => judge(budget, records, exceeded),
            (None, Self::Transactions(level)) => Ok(transactions(records, level)),
        }
    }
}

/// Runs a cancellable linearizability check until it ends or the run exceeds a limit.
fn cancellable(
    exceeded: &mut Ask<'_>,
    check: impl FnOnce(&mut dyn FnMut() -> bool) -> Result<Option<checker::Verdict>, Malformed>,
) -> Result<checker::Verdict, Exceeded> {
    let mut limit = None;
    let judged = check(&mut || {
        limit = exceeded();
        limit.is_none()
    });
    let judged = judged.expect("the recorded history should be well-formed");
    judged.ok_or_else(|| limit.expect("the checker stopped early, but no limit was exceeded"))
}

/// The ending for the checker's verdict. `explain` words a violation.
fn verdict(
    verdict: checker::Verdict,
    recorder: &Recorder,
    explain: impl FnOnce(&checker::Violation) -> Violation,
) -> Ending {
    match verdict {
        checker::Verdict::Ok => Ending::Passed,
        checker::Verdict::Violation(found) => Ending::Violation(marked(explain(&found), &found, recorder)),
        checker::Verdict::Unknown(exhausted) => Ending::Undecided(exhausted.to_string()),
    }
}

fn weak_verdict(judged: Result<checker::Verdict, WeakError>, recorder: &Recorder) -> Ending {
    match judged {
        Ok(judged) => verdict(judged, recorder, Violation::of_checker),
        Err(error) => Ending::Undecided(error.to_string()),
    }
}

/// Marks a violation in the timeline, and returns it.
pub(super) fn marked(violation: Violation, found: &checker::Violation, recorder: &Recorder) -> Violation {
    recorder.with(|timeline| timeline.blame(violation.blame_of(found)));
    violation
}

/// Checks operations during the run.
pub struct StreamingCheck {
    stream: Stream<Kv>,
    /// The checked events, if the history is wanted afterwards.
    kept: Option<Vec<contract::Event<Op, Ret>>>,
}

impl StreamingCheck {
    fn new(spec: &RunSpec, budget: Budget, keep: bool) -> Self {
        let scans = spec.workloads.iter().any(|workload| workload.mix.scan > 0.0);
        // A scan reads several keys at once, so keys cannot be checked separately.
        let stream =
            if scans { Stream::whole(Kv::default(), budget) } else { Stream::by_key(Kv::default(), budget) };
        Self { stream, kept: keep.then(Vec::new) }
    }

    fn check_new_events(&mut self, records: &mut Records) -> Option<Violation> {
        if records.history.events().is_empty() {
            return None;
        }
        let events = records.history.take_events();
        let mut found = None;
        for event in &events {
            let judged = self.stream.event(event).expect("the recorded history should be well-formed");
            found = found.or(judged.map(|it| marked(Violation::of_checker(&it), &it, &records.recorder())));
            if found.is_some() {
                break;
            }
        }
        if let Some(kept) = &mut self.kept {
            kept.extend(events);
        }
        found
    }
}

/// Checks that the transactions satisfy an isolation level, and that no lock is held for ever.
fn transactions(records: &mut Records, level: Level) -> Ending {
    if records.audit_finished == Some(false) {
        let message = "a read of all keys, begun when all faults had long ended, never did";
        return Ending::Violation(Violation::new("locks", message.to_owned()));
    }
    let TransactionHistory { lists: over_lists, registers: over_registers } = &records.transactions;
    let budget = Budget::default();
    let lists = lists::decide(over_lists, budget).expect("the recorded transactions should be well-formed");
    let registers =
        registers::decide(over_registers, budget).expect("the recorded transactions should be well-formed");
    let anomalies = lists.report.anomalies.iter().chain(&registers.report.anomalies);
    let skews = anomalies.filter(|anomaly| anomaly.kind == AnomalyKind::G2Item);
    records.counts.write_skews = skews.count() as u64;
    let undecided = [&lists, &registers].into_iter().find(|decision| decision.undecided.contains(&level));
    let recorder = records.recorder();
    let violation = isolation_finding(&lists, level, over_lists, &recorder)
        .or_else(|| isolation_finding(&registers, level, over_registers, &recorder));
    match (violation, undecided.and_then(|decision| decision.exhausted)) {
        (Some(violation), _) => Ending::Violation(violation),
        (None, Some(exhausted)) => Ending::Undecided(exhausted.to_string()),
        (None, None) => Ending::Passed,
    }
}

fn isolation_finding<A: Debug + KeyAction>(
    decision: &Decision,
    level: Level,
    transactions: &[Transaction<A>],
    recorder: &Recorder,
) -> Option<Violation> {
    let anomaly = decision.report.first_against(level)?;
    let clauses = decision.clauses(anomaly);
    recorder.with(|timeline| {
        let index = |number: u32| {
            let Transaction { process, invoked, .. } = transactions[number as usize];
            let index = timeline
                .operations
                .iter()
                .rposition(|it| (it.process, it.invoked.0) == (process.into(), invoked));
            index.expect("the timeline should hold every transaction")
        };
        let blame = Blame::of_transactions(level.name(), anomaly, clauses, index);
        timeline.blame(blame);
    });
    let mut violation =
        anomaly_finding(anomaly, clauses, level, |number| line(number, &transactions[number as usize]));
    let involved = anomaly.transactions.iter().map(|number| &transactions[*number as usize]);
    violation.subjects.contested = Some(contested_keys(involved));
    Some(violation)
}

/// The evidence is the anomaly's `clauses`, followed by a `line` for each of its transactions.
pub(crate) fn anomaly_finding(
    anomaly: &Anomaly,
    clauses: &[String],
    level: impl Display,
    line: impl Fn(u32) -> Sentence,
) -> Violation {
    let sentences = clauses.iter().map(Sentence::from);
    let (kind, among) = (anomaly.kind, anomaly.transactions.len());
    let message = format!("{kind} among {among} transactions, which {level} forbids");
    let mut violation = Violation::new(&level.to_string(), message);
    violation.signature = format!("isolation/{kind}");
    violation.with_facts(sentences.chain(anomaly.transactions.iter().copied().map(line)))
}

/// A transaction in one line.
fn line<A: Debug>(number: u32, transaction: &Transaction<A>) -> Sentence {
    let Transaction { process, invoked, returned, outcome, actions } = transaction;
    let ended = returned.map_or("never returned".into(), |at| sentence!("returned at {at}", at = Time(at)));
    sentence!(
        "T{number} of c{process}, began at {at}, {ended}, {outcome:?}: {actions:?}",
        at = Time(*invoked),
        ended
    )
}

#[cfg(test)]
mod tests {
    use checker::isolation::Outcome;
    use contract::ClientId;

    use super::*;
    use crate::history::records::TransactionActions;

    #[test]
    fn reading_a_write_of_an_unfinished_transaction_is_not_a_violation() {
        let append = || TransactionActions::Lists(vec![lists::Action::Append { key: 1, value: 7 }]);
        let read = TransactionActions::Lists(vec![lists::Action::Read { key: 1, values: vec![7] }]);
        let mut records = Records::new(Time::ZERO);
        records.begin_transaction(Time(10), ClientId(1), 0, append());
        records.begin_transaction(Time(20), ClientId(2), 0, TransactionActions::Lists(Vec::new()));
        records.end_transaction(Time(30), ClientId(2), Outcome::Committed, read);
        let Ending::Violation(finding) = transactions(&mut records, Level::StrongSnapshotIsolation) else {
            panic!("reading a value that no recorded transaction appended should be a violation");
        };
        assert_eq!(finding.signature, "isolation/garbage read");
        records.close();
        assert_eq!(transactions(&mut records, Level::StrongSnapshotIsolation), Ending::Passed);
        let lists = &records.transactions.lists;
        let clients: Vec<_> = lists.iter().map(|transaction| transaction.process).collect();
        assert_eq!(clients, [1, 2], "transactions should be sorted by start time");
    }
}
