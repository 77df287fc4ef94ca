//! Clients whose operations are a name and a JSON value, as in a history file. Any model of `seedbed check` judges them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::ops::Deref;
use std::rc::Rc;

use checker::Budget;
use checker::formats::{self, FormatError, Kind, Record, Recording};
use checker::isolation::{IsolationLevel, Question};
use checker::models::{AnyModel, Model, TransactionModel};
use contract::{ClientId, Outcome, Time};
use program::Node;
use program::time::sleep;
use serde_json::Value;
use timeline::{Blame, Recorder};

use super::client::SKIPPED;
use super::{Failure, Testbed};
use crate::arrivals::arrivals_of_client;
use crate::judge::{HistoryCheck, violation_finding};
use crate::observe;
use crate::records::SharedRecords;
use crate::report::{Finding, Verdict};

/// How much of a value a report shows.
const SHOWN_CHARACTERS_MAX: usize = 200;

/// The history of all such clients. The run's records only count its operations.
pub(crate) struct NamedHistory {
    records: SharedRecords,
    recorder: RefCell<formats::Recorder>,
    events: Cell<usize>,
    /// The start of each client's open operation, and whether it has a value.
    open: RefCell<BTreeMap<ClientId, (Time, bool)>>,
}

fn shown(value: &Value) -> String {
    let text = value.to_string();
    text.char_indices()
        .nth(SHOWN_CHARACTERS_MAX)
        .map_or(text.clone(), |(end, _)| format!("{}…", &text[..end]))
}

impl NamedHistory {
    pub(crate) fn new(records: &SharedRecords) -> Self {
        let (recorder, events, open) = Default::default();
        Self { records: Rc::clone(records), recorder, events, open }
    }

    fn add(&self, now: Time, client: ClientId, kind: Kind, f: &str, [key, value]: [Value; 2]) {
        let recorder = &mut *self.recorder.borrow_mut();
        self.events.update(|events| events + 1);
        // The clocks of clients may disagree. The order of the events decides.
        let (line, time) = (self.events.get(), now.max(recorder.now()));
        let record = Record { line, time, process: client.0.into(), kind, f: f.to_owned(), key, value };
        recorder.add(record, None).expect("a client has one operation at a time");
    }

    /// Records an invocation. `arguments` are its key and its value. An earlier operation that is still open was given up.
    pub(crate) fn invoke(
        &self,
        now: Time,
        (client, arrival): (ClientId, u64),
        f: &str,
        arguments: [Value; 2],
    ) {
        self.complete(now, client, Outcome::Unknown);
        self.open.borrow_mut().insert(client, (now, !arguments[1].is_null()));
        self.records.borrow_mut().count_invocation(now, client, arrival);
        self.records.borrow().recorder().with(|timeline| {
            let given = Vec::from_iter(arguments.iter().filter(|it| !it.is_null()).map(shown));
            timeline.invoke(now, client, Rc::new(format!("{f}({})", given.join(", "))))
        });
        self.add(now, client, Kind::Invoke, f, arguments);
    }

    /// Records the end of a client's open operation, if it has one.
    pub(crate) fn complete(&self, now: Time, client: ClientId, outcome: Outcome<Value>) {
        let Some((since, has_value)) = self.open.borrow_mut().remove(&client) else { return };
        self.records.borrow_mut().count_outcome(now, client, since, &outcome);
        observe::complete(&self.records.borrow().recorder(), now, client, &outcome, |answer| {
            // Null is a read's answer, but only ends a write.
            Rc::new(if has_value && answer.is_null() { "done".to_owned() } else { shown(answer) })
        });
        let (kind, value) = match outcome {
            Outcome::Ok(value) => (Kind::Ok, value),
            Outcome::Fail => (Kind::Fail, Value::Null),
            Outcome::Unknown => (Kind::Info, Value::Null),
        };
        self.add(now, client, kind, "", [Value::Null, value]);
    }

    /// Ends the history.
    pub(crate) fn take(&self, model: AnyModel) -> Recording {
        let mut recording = self.recorder.take().finish();
        recording.model = Some(model.name().to_owned());
        recording
    }
}

/// Judges the history of a run. Transactions must keep each of `levels`, or else their model's own.
pub(crate) fn judge_recording(
    recording: &Recording,
    (model, levels): (AnyModel, &[IsolationLevel]),
    budget: Budget,
    recorder: &Recorder,
) -> Verdict {
    let judged = match model {
        AnyModel::Object(model) => judge_object(recording, model, budget, recorder),
        AnyModel::Transactions(model) => {
            let own = [model.level.into()];
            let levels = if levels.is_empty() { &own } else { levels };
            let mut verdicts =
                levels.iter().map(|level| judge_level(recording, model, *level, budget, recorder));
            verdicts.find(|verdict| !matches!(verdict, Ok(Verdict::Ok))).unwrap_or(Ok(Verdict::Ok))
        }
    };
    judged.unwrap_or_else(|error| Verdict::Inconclusive {
        what: format!("the history does not fit the model {}: {error}", model.name()),
    })
}

fn judge_object(
    recording: &Recording,
    model: &Model,
    budget: Budget,
    recorder: &Recorder,
) -> Result<Verdict, FormatError> {
    Ok(match model.judge(recording, budget)?.verdict {
        checker::Verdict::Violation(violation) => Verdict::Violation(violation_finding(&violation, recorder)),
        checker::Verdict::Unknown(exhausted) => Verdict::Inconclusive { what: exhausted.to_string() },
        checker::Verdict::Ok => model
            .missing_evidence(recording)
            .map_or(Verdict::Ok, |gap| Verdict::Inconclusive { what: gap.to_owned() }),
    })
}

fn judge_level(
    recording: &Recording,
    model: &TransactionModel,
    level: IsolationLevel,
    budget: Budget,
    recorder: &Recorder,
) -> Result<Verdict, FormatError> {
    let mut question = Question::within(budget);
    question.level = Some(level);
    let decided = model.answer(recording, question)?;
    let Some(anomaly) = decided.decision.violation(level) else {
        let exhausted = decided.decision.exhausted.filter(|_| decided.decision.satisfies(level).is_none());
        return Ok(
            exhausted.map_or(Verdict::Ok, |exhausted| Verdict::Inconclusive { what: exhausted.to_string() })
        );
    };
    // Lines count the events from 1.
    let split = |number: u32| recording.records().split_at(decided.judged.lines[number as usize] - 1);
    let index = |number| split(number).0.iter().filter(|record| record.kind == Kind::Invoke).count();
    recorder.with(|timeline| timeline.blame(Blame::of_anomaly(level.name(), anomaly, index)));
    let line = |number: &u32| {
        let later = split(*number).1;
        let Record { process, time, value, .. } = &later[0];
        let end = later[1..].iter().find(|record| record.process == *process);
        let (ending, actions) = match end {
            Some(end) if end.kind == Kind::Ok => (format!("committed at {}", end.time), &end.value),
            Some(end) if end.kind == Kind::Fail => (format!("aborted at {}", end.time), value),
            _ => ("never returned".to_owned(), value),
        };
        format!("T{number} of c{process}, began at {time}, {ending}: {}", shown(actions))
    };
    let (kind, sentences) = (anomaly.kind, anomaly.sentence.split("; ").map(str::to_owned));
    Ok(Verdict::Violation(Finding {
        check: level.to_string(),
        message: format!("{kind} among {} transactions, which {level} forbids", anomaly.transactions.len()),
        evidence: sentences.chain(anomaly.transactions.iter().map(line)).collect(),
        signature: format!("isolation/{kind}"),
    }))
}

/// A client of [`Testbed::clients_of_model`]. It dereferences to its machine.
pub struct NamedClient {
    node: Node,
    history: Rc<NamedHistory>,
    /// The operations to invoke. `None` means all.
    only: Option<BTreeSet<u64>>,
    arrived: u64,
}

impl NamedClient {
    /// Runs `request`, and records it as the operation `f` with the argument `value`. Its answer is null if it has no
    /// result. The outcome is unknown if the request never ends, or if the caller cancels it.
    ///
    /// # Errors
    /// The error of `request`.
    pub async fn call(
        &mut self,
        f: &str,
        value: impl Into<Value>,
        request: impl Future<Output = Result<Value, Failure>>,
    ) -> Result<Value, Failure> {
        let (me, arrival) = (ClientId(self.node.number()), self.arrived);
        self.arrived += 1;
        if self.only.as_ref().is_some_and(|only| !only.contains(&arrival)) {
            sleep(SKIPPED).await;
            return Err(Failure::no_effect("this run does without it"));
        }
        self.history.invoke(self.node.clock(), (me, arrival), f, [Value::Null, value.into()]);
        let ended = request.await;
        self.history.complete(self.node.clock(), me, Failure::outcome(ended.clone()));
        ended
    }
}

impl Deref for NamedClient {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl Testbed {
    /// Sets the program of each client, and the model that checks their operations. `seedbed list models` shows the
    /// models and their operations.
    ///
    /// # Panics
    /// If no model has this name.
    pub fn clients_of_model<F: Future<Output = ()> + 'static>(
        &mut self,
        model: &str,
        program: impl Fn(NamedClient) -> F + 'static,
    ) {
        let model = AnyModel::named(model)
            .unwrap_or_else(|| panic!("there is no model `{model}`; `seedbed list models` shows them"));
        self.clients = Some(Box::new(move |spec, records| {
            let (history, only) = (Rc::new(NamedHistory::new(records)), spec.only.clone());
            let judged = Rc::clone(&history);
            let client = move |node: Node| -> super::BoxedFuture<()> {
                let only = only.as_ref().map(|only| arrivals_of_client(only, ClientId(node.number())));
                Box::pin(program(NamedClient { node, history: Rc::clone(&history), only, arrived: 0 }))
            };
            let judge = move |budget, recorder: &Recorder, _: &mut crate::limit::Ask<'_>| {
                Ok(judge_recording(&judged.take(model), (model, &[]), budget, recorder))
            };
            (Box::new(client), HistoryCheck::Model(Box::new(judge), Budget { steps: spec.checks.steps }))
        }));
    }
}
