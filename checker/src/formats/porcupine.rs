//! Exports a history for porcupine's viewer. There is no reader, because porcupine has no input format.
//!
//! The document is the one that porcupine's `Visualize` embeds in its page (`visualization.go`). To view it, substitute
//! it for the data in such a page. `Annotations` is empty. `Partitions` has one entry per part of the history:
//!
//! | Field | Meaning |
//! |---|---|
//! | `History` | the operations |
//! | `PartialLinearizations` | the longest order found: each step's `Index` in `History` and resulting `StateDescription` |
//! | `Largest` | per operation, the largest order that contains it |
//!
//! Each operation in `History` has:
//!
//! | Field | Meaning |
//! |---|---|
//! | `ClientId` | the lane: one per client, and a new one when a client continues after an unknown outcome |
//! | `Start`, `End` | the position in the picture: the rank of the time among all times, multiplied by 100 |
//! | `OriginalStart`, `OriginalEnd` | the times in nanoseconds, as strings |
//! | `Description` | the operation and its answer |
//! | `Metadata` | the client |
//!
//! An operation that never returned fills its lane to the end of the history. Positions are scaled ranks because
//! JavaScript's numbers are inexact beyond 2^53, and the viewer moves touching boxes by up to 16.

use std::collections::BTreeMap;
use std::fmt::Display;

use contract::{ClientId, EventKind, History, Outcome, Time};
use serde_json::{Map, Value, json};

use super::{FormatError, Recording};
use crate::division::outlines;
use crate::judge::Budget;
use crate::linearizability::Search;
use crate::models::Recorded;
use crate::models::reader::RecordParser;
use crate::parts::{DisplayOperation, Operation, Part};
use crate::spec::Spec;

/// Builds the document for a history under a model. Searches each part for its longest order within the budget.
///
/// # Errors
/// [`FormatError`] if a record is not an operation or answer of the model.
pub fn export<S: Recorded>(recording: &Recording, budget: Budget) -> Result<Value, FormatError> {
    export_by(recording, &RecordParser::<S>::of_model(), budget)
}

pub(crate) fn export_by<S: Spec + Display>(
    recording: &Recording,
    reader: &RecordParser<S>,
    budget: Budget,
) -> Result<Value, FormatError> {
    let history = recording.history_by(reader)?.history;
    let start = recording.start_by(reader)?;
    let end = history.events().last().map_or(Time::ZERO, |event| event.time);
    let outlines = outlines(&history, &start)?;
    let mut times: Vec<Time> = history.events().iter().map(|event| event.time).collect();
    times.dedup();
    let layout = TimelineLayout { end, times, lanes: lanes(&history) };
    let partitions: Vec<Value> =
        outlines.iter().map(|outline| partition(outline.part(), &start, &layout, budget)).collect();
    Ok(json!({ "Partitions": partitions, "Annotations": [] }))
}

/// The layout of the picture.
struct TimelineLayout {
    /// The time of the last event.
    end: Time,
    /// The times of all events, in order.
    times: Vec<Time>,
    /// The lane of each operation.
    lanes: Vec<usize>,
}

impl TimelineLayout {
    fn coordinate(&self, time: Time) -> usize {
        100 * self.times.partition_point(|before| *before < time)
    }
}

/// The lane of each operation.
fn lanes<O, R>(history: &History<O, R>) -> Vec<usize> {
    // Per client, how many of its operations have ended with an unknown outcome so far.
    let mut unknown: BTreeMap<ClientId, usize> = BTreeMap::new();
    let mut lives = Vec::with_capacity(history.operations());
    for event in history.events() {
        let unknown = unknown.entry(event.client).or_default();
        match event.kind {
            EventKind::Invoke(_) => lives.push((event.client, *unknown)),
            EventKind::Return(Outcome::Unknown) => *unknown += 1,
            EventKind::Return(_) => {}
        }
    }
    let mut all = lives.clone();
    all.sort();
    all.dedup();
    lives.iter().map(|life| all.partition_point(|before| before < life)).collect()
}

fn partition<S: Spec + Display>(
    part: &Part<'_, S>,
    start: &S,
    layout: &TimelineLayout,
    budget: Budget,
) -> Value {
    let mut search = Search::new(part, start);
    search.run(budget.steps);
    let mut state = start.clone();
    let mut order = Vec::new();
    for index in search.longest() {
        let operation = &part.operations[index];
        state = state
            .step(operation.op, operation.ret)
            .expect("replaying the order that the search found cannot fail");
        order.push((index, state.to_string()));
    }
    let operations: Vec<DisplayOperation<'_>> = part.operations.iter().map(Operation::shown).collect();
    partition_json(&operations, &order, layout)
}

/// One entry of `Partitions`. `order` holds the index of each placed operation, and the state after it.
fn partition_json(
    operations: &[DisplayOperation<'_>],
    order: &[(usize, String)],
    layout: &TimelineLayout,
) -> Value {
    let entry = |operation: &DisplayOperation<'_>| {
        let answer = operation.ret.map_or_else(|| "unknown".to_owned(), ToString::to_string);
        let returned = operation.returned.min(layout.end);
        json!({
            "ClientId": layout.lanes[operation.id.0 as usize],
            "Start": layout.coordinate(operation.invoked),
            "OriginalStart": operation.invoked.0.to_string(),
            "End": layout.coordinate(returned),
            "OriginalEnd": returned.0.to_string(),
            "Description": format!("{} -> {answer}", operation.op),
            "Metadata": operation.client.to_string(),
        })
    };
    let history: Vec<Value> = operations.iter().map(entry).collect();
    let mut largest = Map::new();
    largest.extend(order.iter().map(|(index, _)| (index.to_string(), json!(0))));
    let step =
        |(index, state): &(usize, String)| json!({ "Index": index, "StateDescription": escaped(state) });
    let order: Vec<Value> = order.iter().map(step).collect();
    // Porcupine's viewer cannot handle an empty linearization, so pass no linearization in that case.
    let orders = if order.is_empty() { json!([]) } else { json!([order]) };
    json!({ "History": history, "PartialLinearizations": orders, "Largest": largest })
}

/// The viewer puts states into its page as HTML.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
