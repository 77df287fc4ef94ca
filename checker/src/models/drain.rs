//! Replaces a queue's drains by dequeues, like `expand-queue-drain-ops` in Jepsen's `checker.clj`.
//!
//! A drain is not atomic. It dequeues each element of its answer in turn, and then finds the queue empty. Jepsen's
//! clients often drain at the same time.
//!
//! - If nothing else happens during a drain, its steps follow each other.
//! - Otherwise their times are unknown. Each step then has a process of its own, and lasts until the drain returns. It
//!   starts once the enqueues of its element and of all earlier ones were invoked. An element that is enqueued more
//!   than once does not constrain the order of the steps.
//! - A drain of unknown outcome may have taken every element that no answer shows.

use std::collections::BTreeMap;

use contract::OpId;
use serde_json::Value;

use super::answer::Answer;
use crate::collections::sorted_map::SortedMap;
use crate::formats::{FormatError, Judged, Kind, Record, Recorder, Recording};
use crate::judge::Verdict;
use crate::weak::Consistency;

const DRAIN: &str = "drain";

/// The order in which a queue returns its elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueueOrder {
    Fifo,
    Any,
}

/// A history with dequeues in place of drains.
pub(super) struct Expansion {
    pub(super) recording: Recording,
    /// Per operation, the number of the original operation.
    origins: Vec<u32>,
}

/// An original operation, as the indices of its records.
#[derive(Clone, Copy)]
struct Span {
    call: usize,
    end: Option<usize>,
}

/// A record of the expansion.
struct PlacedRecord {
    /// The index of the original record that it replaces or follows.
    position: usize,
    origin: u32,
    record: Record,
}

/// The state of an expansion.
struct Expander<'r> {
    records: &'r [Record],
    spans: Vec<Span>,
    /// Per key and element, the number of its enqueue, or [`SEVERAL`].
    enqueues: BTreeMap<String, u64>,
    initial: &'r [Value],
    next_process: u64,
    placed: Vec<PlacedRecord>,
}

/// In place of an enqueue's number: the element has more than one source.
const SEVERAL: u64 = u64::MAX;

impl Expansion {
    /// `None` if the history has no drain.
    pub(super) fn of(
        recording: &Recording,
        order: QueueOrder,
        promise: Consistency,
    ) -> Result<Option<Self>, FormatError> {
        let records = recording.records();
        if records.iter().all(|record| record.f != DRAIN) {
            return Ok(None);
        }
        let mut expander = Expander::new(recording);
        let unseen = expander.unseen();
        for origin in 0..expander.spans.len() as u32 {
            let Span { call, end } = expander.spans[origin as usize];
            match end.map(|end| (end, records[end].kind)) {
                _ if records[call].f != DRAIN => {
                    for position in [call].into_iter().chain(end) {
                        let record = records[position].clone();
                        expander.placed.push(PlacedRecord { position, origin, record });
                    }
                }
                Some((end, Kind::Ok)) => expander.answered_drain(origin, end, order, promise)?,
                Some((_, Kind::Fail)) => {}
                Some(_) | None => {
                    for _ in 0..unseen {
                        let process = expander.new_process();
                        expander.step(origin, call, process, None);
                    }
                }
            }
        }
        expander.placed.sort_by_key(|placed| placed.position);
        let mut recorder = Recorder::new(None, recording.initial.clone());
        let mut origins = Vec::new();
        for PlacedRecord { origin, record, .. } in expander.placed {
            origins.extend((record.kind == Kind::Invoke).then_some(origin));
            recorder.add(record, None)?;
        }
        Ok(Some(Self { recording: recorder.finish(), origins }))
    }

    /// Makes a verdict on the expansion count and name the original operations.
    pub(super) fn in_terms_of(&self, original: &Recording, mut judged: Judged) -> Judged {
        let of_kind = |kind| original.records().iter().filter(move |record| record.kind == kind);
        (judged.operations, judged.answered) = (of_kind(Kind::Invoke).count(), of_kind(Kind::Ok).count());
        if let Verdict::Violation(violation) = &mut judged.verdict {
            let origin = |id: OpId| OpId(self.origins[id.0 as usize]);
            violation.failing = origin(violation.failing);
            for ids in [&mut violation.placed, &mut violation.core, &mut violation.reason.named] {
                let mut is_listed = vec![false; judged.operations];
                ids.retain_mut(|id| {
                    *id = origin(*id);
                    !std::mem::replace(&mut is_listed[id.0 as usize], true)
                });
            }
            let failing = of_kind(Kind::Invoke).nth(violation.failing.0 as usize);
            if let Some(Record { process, .. }) = failing.filter(|record| record.f == DRAIN) {
                violation.reason.sentence +=
                    &format!("; that dequeue is a step of the drain by process {process}");
            }
        }
        judged
    }
}

impl<'r> Expander<'r> {
    fn new(recording: &'r Recording) -> Self {
        let records = recording.records();
        let mut spans: Vec<Span> = Vec::new();
        let mut open: SortedMap<u64, Option<usize>> = SortedMap::default();
        for (index, record) in records.iter().enumerate() {
            let open = open.get_or_default(record.process);
            match open.take() {
                Some(number) => spans[number].end = Some(index),
                None => {
                    *open = Some(spans.len());
                    spans.push(Span { call: index, end: None });
                }
            }
        }
        let initial = recording.initial.as_array().map_or(&[][..], Vec::as_slice);
        let mut enqueues = BTreeMap::new();
        for (number, Span { call, end }) in (0..).zip(&spans) {
            let Record { f, key, value, .. } = &records[*call];
            if f == "enqueue" && end.is_none_or(|end| records[end].kind != Kind::Fail) {
                let number = if initial.contains(value) { SEVERAL } else { number };
                let known = enqueues.entry(format!("{key} {value}")).or_insert(number);
                *known = if *known == number { number } else { SEVERAL };
            }
        }
        let last = records.iter().map(|record| record.process).max().unwrap_or(0);
        Self { records, spans, enqueues, initial, next_process: last.wrapping_add(1), placed: Vec::new() }
    }

    /// At least the number of elements that no answer shows.
    fn unseen(&self) -> usize {
        let (mut came, mut went) = (0, 0);
        for Record { kind, f, key, value, .. } in self.records {
            match (kind, f.as_str()) {
                (Kind::Invoke, "enqueue") => came += 1,
                // Each key's queue has its own initial elements, so these counts do not add up over keys.
                _ if !key.is_null() && !self.initial.is_empty() => {}
                (Kind::Ok, "dequeue") => went += usize::from(!value.is_null()),
                (Kind::Ok, DRAIN) => went += value.as_array().map_or(0, Vec::len),
                _ => {}
            }
        }
        (self.initial.len() + came).saturating_sub(went)
    }

    fn answered_drain(
        &mut self,
        origin: u32,
        end: usize,
        order: QueueOrder,
        promise: Consistency,
    ) -> Result<(), FormatError> {
        let Record { line, process, key, value, .. } = &self.records[end];
        if !value.is_null() {
            Answer::items(value).map_err(|what| FormatError::Line { line: *line, what })?;
        }
        let elements = value.as_array().map_or(&[][..], Vec::as_slice);
        let call = self.spans[origin as usize].call;
        let (starts, is_overtaking) = self.starts(key, elements, call, end);
        // Steps in a row lose no order if nothing overlaps them, or if only each client's own order counts. If an
        // element overtakes another in a FIFO queue, then no times are valid, and steps in a row show why.
        let is_in_a_row = end == call + 1
            || promise == Consistency::Sequential
            || (is_overtaking && order == QueueOrder::Fifo);
        for (answer, start) in elements.iter().chain([&Value::Null]).zip(starts) {
            let (process, start) = if is_in_a_row { (*process, end) } else { (self.new_process(), start) };
            self.step(origin, start, process, None);
            self.step(origin, end, process, Some(answer));
        }
        Ok(())
    }

    /// The earliest position of each step of a drain, and whether an element comes before one that certainly entered
    /// the queue earlier.
    fn starts(&self, key: &Value, elements: &[Value], call: usize, end: usize) -> (Vec<usize>, bool) {
        let (mut starts, mut is_overtaking) = (Vec::new(), false);
        // The latest invocation of an enqueue of the elements so far, and the latest initial element among them.
        let (mut latest, mut latest_initial) = (None, None);
        for element in elements {
            match self.enqueues.get(&format!("{key} {element}")) {
                Some(&SEVERAL) => {}
                Some(number) => {
                    let Span { call, end } = self.spans[*number as usize];
                    let answered = end.filter(|end| self.records[*end].kind == Kind::Ok);
                    is_overtaking |= answered.is_some() && answered < latest;
                    latest = latest.max(Some(call));
                }
                None => {
                    let index = self.initial.iter().position(|initial| initial == element);
                    let last = self.initial.iter().rposition(|initial| initial == element);
                    is_overtaking |= last.is_some() && (latest.is_some() || last < latest_initial);
                    latest_initial = latest_initial.max(index);
                }
            }
            starts.push(latest.unwrap_or(call).clamp(call, end));
        }
        starts.push(starts.last().copied().unwrap_or(call));
        (starts, is_overtaking)
    }

    /// Adds the invocation of a dequeue, or its answer.
    fn step(&mut self, origin: u32, position: usize, process: u64, answer: Option<&Value>) {
        let Record { line, key, .. } = &self.records[self.spans[origin as usize].call];
        let kind = if answer.is_some() { Kind::Ok } else { Kind::Invoke };
        let (time, f, value) = (self.records[position].time, "dequeue".to_owned(), answer.cloned());
        let record = Record {
            line: *line,
            time,
            process,
            kind,
            f,
            key: key.clone(),
            value: value.unwrap_or_default(),
        };
        self.placed.push(PlacedRecord { position, origin, record });
    }

    fn new_process(&mut self) -> u64 {
        let process = self.next_process;
        self.next_process = process.wrapping_add(1);
        process
    }
}
