//! A recorded history, before a model interprets it.

use std::collections::BTreeSet;

use contract::kv::{Op, Ret};
use contract::{ClientId, EventKind, History, OpId, Outcome, Time};
use serde_json::Value;

use super::{FormatError, line_error};
use crate::collections::sorted_map::SortedMap;
use crate::judge::{Budget, Verdict};
use crate::models::reader::RecordParser;
use crate::models::{AnyModel, Model, Recorded, kv_recorded};
use crate::spec::Spec;
use crate::weak::{Consistency, judge_weak};

/// The invocation or outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It was invoked.
    Invoke,
    /// It took effect and was answered.
    Ok,
    /// It certainly took no effect.
    Fail,
    /// Its outcome is unknown.
    Info,
}

/// One event.
#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    /// The line number, counted from 1.
    pub line: usize,
    /// The time. A format without times counts one millisecond per line.
    pub time: Time,
    /// The process.
    pub process: u64,
    /// What happened.
    pub kind: Kind,
    /// The operation's name.
    pub f: String,
    /// The object's or the pair's key; null if there is none.
    pub key: Value,
    /// The argument of an invocation, the answer of a [`Kind::Ok`], or else null. The answer to a cas is whether it
    /// swapped.
    pub value: Value,
}

impl Record {
    /// Fills in the fields that this invocation's return omits.
    fn completes(&self, returned: &mut Self) -> Result<(), FormatError> {
        if returned.f.is_empty() {
            returned.f.clone_from(&self.f);
        }
        if returned.key.is_null() {
            returned.key.clone_from(&self.key);
        }
        if (&returned.f, &returned.key) != (&self.f, &self.key) {
            let awaited = format!("the return of the {} of line {}", self.f, self.line);
            return Err(line_error(returned.line, format!("{awaited}, found another operation or key")));
        }
        Ok(())
    }
}

/// A recorded history whose operations begin and end in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Recording {
    /// The model's name, if the history gives it.
    pub model: Option<String>,
    /// The initial state, or null for the model's default.
    pub initial: Value,
    records: Vec<Record>,
    skipped: Option<Skipped>,
    has_nemesis: bool,
    notes: Vec<&'static str>,
}

/// Lines or events that were skipped because they are not client operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Skipped {
    /// How many.
    pub count: usize,
    /// The line of the first one, counted from 1.
    pub first: usize,
}

/// A history with its source lines.
#[derive(Clone, Debug, PartialEq)]
pub struct Located<O, R> {
    /// The history.
    pub history: History<O, R>,
    /// Per operation, the line in which it was invoked.
    pub lines: Vec<usize>,
}

/// A verdict, with the size of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judged {
    /// The verdict.
    pub verdict: Verdict,
    /// How many operations were invoked.
    pub operations: usize,
    /// How many of them were answered.
    pub answered: usize,
    /// The line that invokes a violation's failing operation.
    pub line: Option<usize>,
}

impl Recording {
    /// The history of a key-value store that was empty at the start.
    pub fn of_kv(history: &History<Op, Ret>) -> Self {
        let mut records = Vec::with_capacity(history.events().len());
        let mut asked: Vec<Option<&Op>> = vec![None; history.operations()];
        for (line, event) in (2..).zip(history.events()) {
            if let EventKind::Invoke(op) = &event.kind {
                asked[event.op.0 as usize] = Some(op);
            }
            let op = asked[event.op.0 as usize].expect("a history has no return without an invocation");
            let (key, invoked) = kv_recorded::asked(op);
            let (kind, value) = match &event.kind {
                EventKind::Invoke(_) => (Kind::Invoke, invoked),
                EventKind::Return(Outcome::Ok(ret)) => (Kind::Ok, kv_recorded::answered(ret)),
                EventKind::Return(Outcome::Fail) => (Kind::Fail, Value::Null),
                EventKind::Return(Outcome::Unknown) => (Kind::Info, Value::Null),
            };
            let (time, process) = (event.time, u64::from(event.client.0));
            records.push(Record { line, time, process, kind, f: op.name().to_owned(), key, value });
        }
        Self { model: Some("kv".to_owned()), records, ..Self::default() }
    }

    /// Its events, in order.
    pub fn records(&self) -> &[Record] {
        &self.records
    }

    pub(super) fn records_mut(&mut self) -> &mut [Record] {
        &mut self.records
    }

    /// The skipped content of the file, such as nemesis events.
    pub fn skipped(&self) -> Option<Skipped> {
        self.skipped
    }

    /// Whether it has any client or nemesis event.
    pub fn has_events(&self) -> bool {
        self.has_nemesis || !self.records.is_empty()
    }

    /// Notes on how the file was interpreted, to show with the verdict.
    pub fn notes(&self) -> &[&'static str] {
        &self.notes
    }

    /// Whether some operation has a key.
    pub fn has_keys(&self) -> bool {
        self.records.iter().any(|record| !record.key.is_null())
    }

    /// The model called `name`, or by default the one that the history names.
    ///
    /// # Errors
    /// [`FormatError::NoModel`], [`FormatError::UnknownModel`] and [`FormatError::OfTransactions`].
    pub fn model(&self, name: Option<&str>) -> Result<&'static Model, FormatError> {
        match self.any_model(name)? {
            AnyModel::Object(model) => Ok(model),
            AnyModel::Transactions(model) => Err(FormatError::OfTransactions(model.name)),
        }
    }

    /// Like `model`, but also accepts transaction models.
    ///
    /// # Errors
    /// [`FormatError::NoModel`] and [`FormatError::UnknownModel`].
    pub fn any_model(&self, name: Option<&str>) -> Result<AnyModel, FormatError> {
        let name = name.or(self.model.as_deref()).ok_or(FormatError::NoModel)?;
        AnyModel::named(name).ok_or_else(|| FormatError::UnknownModel(name.to_owned()))
    }

    /// The history of a model's operations.
    ///
    /// # Errors
    /// [`FormatError::Line`] names the first record that is not an operation or answer of the model.
    pub fn history<S: Recorded>(&self) -> Result<Located<S::Op, S::Ret>, FormatError> {
        self.history_by(&RecordParser::<S>::of_model())
    }

    pub(crate) fn history_by<S: Spec>(
        &self,
        reader: &RecordParser<S>,
    ) -> Result<Located<S::Op, S::Ret>, FormatError> {
        let mut history = History::default();
        let mut lines = Vec::new();
        let mut clients = ClientNumbering::of(&self.records);
        // Per process, its open operation and that invocation's index in the history.
        let mut open: SortedMap<u64, Option<(OpId, usize)>> = SortedMap::default();
        for record in &self.records {
            let Record { line, time, process, f, key, value, .. } = record;
            let unlike = |what| FormatError::Line { line: *line, what };
            let client = clients.number(*process).ok_or(FormatError::TooManyProcesses { line: *line })?;
            if record.kind == Kind::Invoke {
                let op = (reader.op)(f, key, value).map_err(unlike)?;
                let index = history.events().len();
                *open.get_or_default(*process) = Some((history.invoke(*time, client, op), index));
                lines.push(*line);
                continue;
            }
            let open = open.get_or_default(*process).take();
            let (op, index) = open.expect("a recording has no return without an invocation");
            let outcome = match record.kind {
                Kind::Fail => Outcome::Fail,
                Kind::Info => Outcome::Unknown,
                Kind::Ok | Kind::Invoke => {
                    let EventKind::Invoke(asked) = &history.events()[index].kind else {
                        unreachable!("an open operation's index must point to its invocation")
                    };
                    Outcome::Ok((reader.ret)(asked, value).map_err(unlike)?)
                }
            };
            history.complete(*time, client, op, outcome);
        }
        Ok(Located { history, lines })
    }

    /// Judges whether the history keeps a promise under a model.
    ///
    /// # Errors
    /// [`FormatError`] if a record is not an operation or answer of the model, or if the promise does not apply to it.
    pub fn judge_as<S: Recorded>(&self, promise: Consistency, budget: Budget) -> Result<Judged, FormatError> {
        self.judge_by(&RecordParser::<S>::of_model(), promise, budget)
    }

    pub(crate) fn judge_by<S: Spec>(
        &self,
        reader: &RecordParser<S>,
        promise: Consistency,
        budget: Budget,
    ) -> Result<Judged, FormatError> {
        let Located { history, lines } = self.history_by(reader)?;
        let verdict = judge_weak(&history, &self.start_by(reader)?, promise, budget)?;
        let line = match &verdict {
            Verdict::Violation(violation) => lines.get(violation.failing.0 as usize).copied(),
            Verdict::Ok | Verdict::Unknown(_) => None,
        };
        let answered = self.records.iter().filter(|record| record.kind == Kind::Ok).count();
        Ok(Judged { verdict, operations: lines.len(), answered, line })
    }

    /// The state at the start.
    ///
    /// # Errors
    /// [`FormatError::Line`], for line 1, if it is not a state of the model.
    pub fn start<S: Recorded>(&self) -> Result<S, FormatError> {
        self.start_by(&RecordParser::<S>::of_model())
    }

    pub(crate) fn start_by<S: Spec>(&self, reader: &RecordParser<S>) -> Result<S, FormatError> {
        (reader.initial)(&self.initial).map_err(|what| FormatError::Line { line: 1, what })
    }
}

/// Builds a recording and checks that operations begin and end in order.
#[derive(Debug, Default)]
pub struct Recorder {
    recording: Recording,
    /// Per process, its latest event.
    last: SortedMap<u64, Option<LastProcessEvent>>,
    ids: BTreeSet<u64>,
}

#[derive(Clone, Copy, Debug)]
enum LastProcessEvent {
    /// `index` is the position of the invocation among the records.
    Invoked {
        line: usize,
        id: Option<u64>,
        index: usize,
    },
    Returned {
        line: usize,
    },
}

impl Recorder {
    /// Starts a recording with a model and an initial state.
    pub fn new(model: Option<String>, initial: Value) -> Self {
        let recording = Recording { model, initial, ..Recording::default() };
        Self { recording, ..Self::default() }
    }

    /// Adds an event; `id` numbers its operation in formats that number them. A return without a name or
    /// key is given that of its invocation.
    ///
    /// # Errors
    /// [`FormatError`] if it cannot follow those before it.
    pub fn add(&mut self, mut record: Record, id: Option<u64>) -> Result<(), FormatError> {
        let (line, process) = (record.line, record.process);
        if self.recording.records.last().is_some_and(|last| record.time < last.time) {
            return Err(FormatError::Backwards { line });
        }
        let last = self.last.get_or_default(process);
        if record.kind == Kind::Invoke {
            if let Some(LastProcessEvent::Invoked { line: open, .. }) = *last {
                return Err(FormatError::StillOpen { line, process, open });
            }
            if let Some(id) = id.filter(|id| !self.ids.insert(*id)) {
                return Err(FormatError::InvokedTwice { line, id });
            }
            let index = self.recording.records.len();
            *last = Some(LastProcessEvent::Invoked { line, id, index });
        } else {
            match *last {
                None => return Err(FormatError::NotInvoked { line, process }),
                Some(LastProcessEvent::Returned { line: first }) => {
                    return Err(FormatError::ReturnsTwice { line, process, first });
                }
                Some(LastProcessEvent::Invoked { id: Some(open), .. }) if id.is_some_and(|id| id != open) => {
                    let id = id.expect("the match guard checked that `id` is Some");
                    return Err(FormatError::OtherOperation { line, process, id, open });
                }
                Some(LastProcessEvent::Invoked { index, .. }) => {
                    self.recording.records[index].completes(&mut record)?;
                }
            }
            *last = Some(LastProcessEvent::Returned { line });
        }
        self.recording.records.push(record);
        Ok(())
    }

    /// Counts a line or an event that is not a client operation.
    pub fn skip(&mut self, line: usize) {
        let skipped = self.recording.skipped.get_or_insert(Skipped { count: 0, first: line });
        skipped.count += 1;
    }

    /// Counts a nemesis event.
    pub(super) fn skip_nemesis(&mut self, line: usize) {
        self.skip(line);
        self.recording.has_nemesis = true;
    }

    pub(super) fn note(&mut self, note: &'static str) {
        self.recording.notes.push(note);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.recording.records.is_empty()
    }

    /// The time of the last event.
    pub fn now(&self) -> Time {
        self.recording.records.last().map_or(Time::ZERO, |record| record.time)
    }

    /// Returns the recording. Operations that did not return stay open.
    pub fn finish(mut self) -> Recording {
        if self.is_empty() && self.recording.has_nemesis {
            self.note("no client did anything: all events are nemesis events");
        }
        self.recording
    }
}

/// The time of a line in a format that has no times.
pub(super) fn time_of_line(line: usize) -> Time {
    Time(line as u64 * 1_000_000)
}

/// Maps processes to clients. They keep their numbers if all are small enough, and are otherwise numbered in order of
/// appearance.
struct ClientNumbering {
    numbers: Option<SortedMap<u64, Option<u16>>>,
    /// How many have numbers.
    count: usize,
}

impl ClientNumbering {
    fn of(records: &[Record]) -> Self {
        let is_small = records.iter().all(|record| record.process <= u64::from(u16::MAX));
        Self { numbers: (!is_small).then(SortedMap::default), count: 0 }
    }

    fn number(&mut self, process: u64) -> Option<ClientId> {
        let Some(numbers) = &mut self.numbers else { return u16::try_from(process).ok().map(ClientId) };
        let number = numbers.get_or_default(process);
        if number.is_none() {
            *number = Some(u16::try_from(self.count).ok()?);
            self.count += 1;
        }
        number.map(ClientId)
    }
}
