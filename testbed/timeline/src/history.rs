//! Converts an imported history to a timeline that has only clients.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use checker::formats::{Kind, Record};
use contract::ClientId;

use crate::{Blame, Outcome, Text, Timeline};

/// A longer history is cut to this many operations around the failure, plus those that the failure names.
const OPERATIONS_MAX: usize = 100_000;
/// Up to this many processes get a lane each. Jepsen begins a new process after each unknown outcome.
const OWN_LANES_MAX: usize = 12;

impl Timeline {
    /// Builds the timeline of a history. The blame identifies operations by their indices among all invocations.
    pub fn of_history(records: &[Record], blame: Option<Blame>) -> Self {
        let (kept, indices) = near_failure(records, blame.as_ref());
        let mut timeline = Self { left_out: records.len() - kept.len(), ..Self::default() };
        let mut with_value = BTreeSet::new();
        for (record, client) in kept.iter().zip(lanes(&kept)) {
            let Record { time, f, key, value, .. } = record;
            let outcome = match record.kind {
                Kind::Invoke => {
                    let arguments: Vec<_> =
                        [key, value].iter().filter(|it| !it.is_null()).map(ToString::to_string).collect();
                    timeline.invoke(*time, client, Rc::new(format!("{f}({})", arguments.join(", "))));
                    timeline.operations.last_mut().expect("invoke() just added an operation").process =
                        record.process;
                    with_value.extend((!value.is_null()).then_some(client));
                    continue;
                }
                Kind::Ok => Outcome::Answered,
                Kind::Fail => Outcome::Failed,
                Kind::Info => Outcome::Unknown,
            };
            // Show a null result for a read, where null is a real answer. Omit it for an operation with an argument,
            // such as a write, where null only means "done".
            let has_answer = !with_value.remove(&client) || !value.is_null();
            timeline.complete(*time, client, outcome, has_answer.then(|| Rc::new(value.to_string()) as Text));
        }
        let renumber = |index: &mut usize| indices.binary_search(index).map(|new| *index = new).is_ok();
        if let Some(mut blame) = blame {
            blame.culprits.retain_mut(|(index, _)| renumber(index));
            blame.witnesses.retain_mut(renumber);
            blame.order.retain_mut(renumber);
            timeline.blame(blame);
        }
        timeline
    }
}

/// Returns the events to keep, and the original indices of their operations.
fn near_failure<'a>(records: &'a [Record], blame: Option<&Blame>) -> (Vec<&'a Record>, Vec<usize>) {
    let named: BTreeSet<usize> = blame.iter().flat_map(|blame| blame.operations()).collect();
    let all = records.iter().filter(|record| record.kind == Kind::Invoke).count();
    let end = named.last().map_or(all, |last| last + OPERATIONS_MAX / 10).max(OPERATIONS_MAX).min(all);
    let window = end.saturating_sub(OPERATIONS_MAX)..end;
    let (mut kept, mut indices, mut open, mut index) = (Vec::new(), Vec::new(), BTreeSet::new(), 0);
    for record in records {
        if record.kind != Kind::Invoke {
            kept.extend(open.remove(&record.process).then_some(record));
            continue;
        }
        if window.contains(&index) || named.contains(&index) {
            open.insert(record.process);
            kept.push(record);
            indices.push(index);
        }
        index += 1;
    }
    (kept, indices)
}

/// Returns the lane of each event. With many processes, the lanes of finished ones are reused.
fn lanes(records: &[&Record]) -> Vec<ClientId> {
    let last: BTreeMap<u64, usize> =
        records.iter().enumerate().map(|(index, record)| (record.process, index)).collect();
    let mut lanes: BTreeMap<u64, u16> = BTreeMap::new();
    if last.len() <= OWN_LANES_MAX {
        lanes.extend(last.keys().copied().zip(1..));
    }
    let (mut free, mut used) = (BTreeSet::new(), 0_u16);
    let lane = |(index, record): (usize, &&Record)| {
        let lane = *lanes.entry(record.process).or_insert_with(|| {
            free.pop_first().unwrap_or_else(|| {
                used = used.saturating_add(1);
                used
            })
        });
        if last[&record.process] == index && record.kind != Kind::Invoke {
            free.insert(lane);
        }
        ClientId(lane)
    };
    records.iter().enumerate().map(lane).collect()
}

#[cfg(test)]
mod tests {
    use contract::Time;

    use super::*;

    #[test]
    fn truncating_a_long_history_keeps_the_operations_named_in_the_failure() {
        let event = |line: usize| Record {
            line,
            time: Time(line as u64),
            process: line as u64 / 2000,
            kind: if line.is_multiple_of(2) { Kind::Invoke } else { Kind::Ok },
            f: "read".to_owned(),
            key: (line / 2).into(),
            value: ().into(),
        };
        let records: Vec<Record> = (0..400_000).map(event).collect();
        let blame =
            Blame { culprits: vec![(150_000, String::new())], witnesses: vec![3], ..Blame::default() };
        let timeline = Timeline::of_history(&records, Some(blame));
        let blame = timeline.blame.expect("the timeline should keep its failure report");
        let named: Vec<_> =
            blame.operations().map(|index| timeline.operations[index].text.to_string()).collect();
        assert_eq!(named, ["read(150000)", "read(3)"]);
        assert_eq!((timeline.operations.len(), blame.at), (OPERATIONS_MAX + 1, Time(300_001)));
        assert!(
            timeline.operations.iter().all(|operation| operation.client == ClientId(1)),
            "processes that never overlap in time should get the same client id"
        );
    }
}
