//! An eventually consistent set: [`eventual_set`], and each final read must have every known element.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::exchange::Exchange;
use crate::explain::short;
use crate::formats::{FormatError, Recording};
use crate::judge::Verdict;
use crate::models::eventual_set::{self, EVENTUAL};

fn items<'r>(read: &Exchange<'r>) -> &'r [Value] {
    read.answer().and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

fn answered_reads<'a, 'r>(all: &'a [Exchange<'r>]) -> impl DoubleEndedIterator<Item = &'a Exchange<'r>> {
    all.iter().filter(|it| it.call.f == "read" && it.answer().is_some())
}

/// The observations of one element.
#[derive(Default)]
struct Element<'a, 'r> {
    /// The operation that returned first, among its add and the reads that have it.
    known: Option<&'a Exchange<'r>>,
    /// The positions of the answered reads that have it, in order.
    reads: Vec<usize>,
}

/// The elements that adds name, by their text.
fn elements<'a, 'r>(all: &'a [Exchange<'r>]) -> BTreeMap<String, Element<'a, 'r>> {
    let mut elements: BTreeMap<String, Element<'_, '_>> = BTreeMap::new();
    let learn = |element: &mut Element<'a, 'r>, source: &'a Exchange<'r>| {
        if source.answer().is_some() && element.known.is_none_or(|known| source.returned < known.returned) {
            element.known = Some(source);
        }
    };
    for add in all.iter().filter(|it| it.call.f != "read") {
        learn(elements.entry(add.call.value.to_string()).or_default(), add);
    }
    for (position, read) in answered_reads(all).enumerate() {
        for item in items(read) {
            let Some(element) = elements.get_mut(&item.to_string()) else { continue };
            learn(element, read);
            element.reads.extend((element.reads.last() != Some(&position)).then_some(position));
        }
    }
    elements
}

pub(super) fn judge(recording: &Recording, all: &[Exchange<'_>]) -> Result<Verdict, FormatError> {
    // No add can name a list or an object, so `eventual_set` would take such an element for an unreadable record.
    let is_odd = |item: &&Value| !item.is_string() && !item.is_i64();
    if let Some((read, item)) =
        answered_reads(all).find_map(|read| Some((read, items(read).iter().find(is_odd)?)))
    {
        return Ok(read.breaks(
            (EVENTUAL, "never-added"),
            &format!("returned {}, which nobody added", short(item)),
            &[],
        ));
    }
    let verdict = eventual_set::judge(recording)?.judged.verdict;
    if verdict != Verdict::Ok || recording.has_keys() {
        return Ok(verdict);
    }
    let elements = elements(all);
    for read in Exchange::final_reads(all) {
        let present = BTreeSet::from_iter(items(&read).iter().map(Value::to_string));
        for (text, element) in elements.iter().filter(|(text, _)| !present.contains(*text)) {
            if let Some(known) = element.known.filter(|known| known.returned < read.invoked) {
                let claim =
                    format!("is final and lacks {}, which is known since {}", short(text), known.named());
                return Ok(read.breaks((EVENTUAL, "lost"), &claim, &[known]));
            }
        }
    }
    Ok(Verdict::Ok)
}

pub(super) fn gap(all: &[Exchange<'_>]) -> Option<&'static str> {
    let is_empty = answered_reads(all).next_back().is_none_or(|last| items(last).is_empty());
    is_empty.then_some(eventual_set::NO_STABLE_ELEMENT)
}

/// The fates of a set's elements, as `set-full` in Jepsen's `checker.clj` counts them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SetStatistics {
    /// The elements that adds name.
    pub attempts: usize,
    /// The known elements that the last read lacks.
    pub lost: usize,
    /// For each element of the last read, the time from becoming known to the start of the last read that lacked it.
    /// They are sorted.
    pub stable_latencies: Vec<Duration>,
}

impl SetStatistics {
    /// Counts a history of adds and reads on one set.
    pub fn of(recording: &Recording) -> Self {
        let all = Exchange::all(recording);
        let (elements, reads) = (elements(&all), Vec::from_iter(answered_reads(&all)));
        let mut statistics = Self { attempts: elements.len(), ..Self::default() };
        for Element { known, reads: having } in elements.values() {
            let Some((known, end)) = known.and_then(|known| Some((known, known.end?))) else { continue };
            let in_a_row =
                having.iter().rev().zip((0..reads.len()).rev()).take_while(|(a, b)| *a == b).count();
            let last_absent = reads[..reads.len() - in_a_row].last();
            if in_a_row > 0 {
                statistics
                    .stable_latencies
                    .push(last_absent.map_or(Duration::ZERO, |it| it.call.time.since(end.time)));
            } else {
                statistics.lost += usize::from(last_absent.is_some_and(|read| known.returned < read.invoked));
            }
        }
        statistics.stable_latencies.sort();
        statistics
    }

    /// The stable latency at a quantile from 0 to 1. `None` without a stable element.
    pub fn stable_latency(&self, quantile: f64) -> Option<Duration> {
        let count = self.stable_latencies.len();
        Some(self.stable_latencies[((count as f64 * quantile) as usize).min(count.checked_sub(1)?)])
    }
}
