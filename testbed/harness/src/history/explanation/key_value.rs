//! Words a violation of linearizability for people, from the kind of its reason and the operations that it names.

use std::collections::BTreeSet;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, EventKind, History, OpId, Outcome, Time};
use timeline::{Sentence, sentence};

use super::{Restatement, involved};

/// How many operations a window shows.
const WINDOW_MAX: usize = 12;
/// How many pairs of a scan are shown.
const PAIRS_MAX: usize = 4;

/// An operation with its outcome.
struct Call<'a> {
    id: OpId,
    client: ClientId,
    op: &'a Op,
    invoked: Time,
    /// When it took effect or failed for certain, with its answer if it took effect.
    end: Option<(Time, Option<&'a Ret>)>,
}

/// `None` if the violation is of another promise, or its operations do not suffice.
pub(super) fn restate(found: &checker::Violation, history: &History<Op, Ret>) -> Option<Restatement> {
    if found.check != checker::Consistency::Linearizable.name() {
        return None;
    }
    let calls = calls(history);
    let call = |id: &OpId| calls.get(usize::try_from(id.0).ok()?);
    let reader = call(&found.failing)?;
    let statement = statement(found, reader, found.reason.named.first().and_then(call))?;
    let shown = window(found, &calls, reader);
    let more = shown.len().saturating_sub(WINDOW_MAX);
    let first = BTreeSet::from_iter(shown.iter().take(WINDOW_MAX));
    let mut window = Vec::from_iter(first.into_iter().filter_map(call).map(|it| it.line(it.id == reader.id)));
    if more > 0 {
        window.push(sentence!("  and {more} more that it takes"));
    }
    Some(Restatement { statement, window })
}

/// The operations in the order of their ids, which is that of their invocations.
fn calls(history: &History<Op, Ret>) -> Vec<Call<'_>> {
    let mut calls: Vec<Call<'_>> = Vec::new();
    for event in history.events() {
        let answer = match &event.kind {
            EventKind::Invoke(op) => {
                calls.push(Call { id: event.op, client: event.client, op, invoked: event.time, end: None });
                continue;
            }
            EventKind::Return(Outcome::Unknown) => continue,
            EventKind::Return(Outcome::Fail) => None,
            EventKind::Return(Outcome::Ok(ret)) => Some(ret),
        };
        calls[event.op.0 as usize].end = Some((event.time, answer));
    }
    calls
}

fn statement(found: &checker::Violation, reader: &Call<'_>, named: Option<&Call<'_>>) -> Option<Sentence> {
    let kind = found.reason.kind.as_str();
    let (at, ret) = reader.answer()?;
    let read = sentence!("{by} returned {ret} at {at}", by = reader.by_client(), ret = brief(ret), at);
    if kind == "no-order" && named.is_none() {
        let keys = match &found.keys[..] {
            [key] => key.clone(),
            keys => format!("{} keys", keys.len()),
        };
        return Some(sentence!("no order of the operations on {keys} explains that {read}", read));
    }
    // A scan sees many keys. The named operation tells which one is wrong.
    let key = key_of(reader.op).or_else(|| key_of(named?.op))?;
    let value = reader.seen(key)?;
    let wrote = match value {
        Some(value) => sentence!("wrote \"{value}\"", value = Sentence::value(value)),
        None => sentence!("deleted {key}"),
    };
    let because = match (kind, named) {
        ("never-written", None) => sentence!("nothing ever {wrote}", wrote),
        ("refused", None) => sentence!("nothing had changed {key} since the start"),
        ("from-the-future", Some(it)) => {
            sentence!("{by} was invoked only at {at}", by = it.by_client(), at = it.invoked)
        }
        ("failed-write", Some(it)) => {
            let (at, _) = it.end?;
            sentence!(
                "{by} failed at {at}, and nothing that took effect {wrote}",
                by = it.by_client(),
                at,
                wrote
            )
        }
        ("no-order", Some(it)) => {
            sentence!("{by} was invoked once, and that is there twice", by = it.by_client())
        }
        ("stale" | "missing", Some(it)) => it.and_nothing(wrote)?,
        ("lost-append", Some(it)) => it.and_nothing(sentence!("overwrote {key}"))?,
        ("refused", Some(it)) => it.and_nothing(sentence!("changed {key}"))?,
        _ => return None,
    };
    let read = match (reader.op, value) {
        (Op::Scan { .. }, Some(value)) => {
            sentence!(
                "{by} returned {key}=\"{value}\" at {at}",
                by = reader.by_client(),
                value = Sentence::value(value),
                at
            )
        }
        (Op::Scan { .. }, None) => sentence!("{by} returned no {key} at {at}", by = reader.by_client(), at),
        _ => read,
    };
    Some(sentence!("{read}, but {because}", read, because))
}

/// The operations to show, the most important first: those that the checker names, and the writes that those have seen.
fn window(found: &checker::Violation, calls: &[Call<'_>], reader: &Call<'_>) -> Vec<OpId> {
    let mut shown = vec![reader.id];
    let mut add = |id: OpId| {
        if !shown.contains(&id) {
            shown.push(id);
        }
    };
    found.reason.named.iter().chain(&found.core).copied().for_each(&mut add);
    let is_on_its_keys = |key: &&Bytes| found.keys.contains(&key.to_string());
    let returned = reader.end.map_or(Time::FAR, |(at, _)| at);
    let earlier = calls.iter().rev().filter(|call| call.invoked <= returned);
    let earlier = Vec::from_iter(earlier.filter(|call| key_of(call.op).filter(is_on_its_keys).is_some()));
    for observer in involved(found).iter().map(|id| &calls[id.0 as usize]) {
        let Some(key) = key_of(observer.op) else { continue };
        let Some(Some(seen)) = observer.seen(key) else { continue };
        if let Some(write) = earlier.iter().find(|call| key_of(call.op) == Some(key) && call.leaves(seen)) {
            add(write.id);
        }
    }
    // Without a minimal core, any recent operation may matter.
    if found.core.is_empty() {
        earlier.iter().take(WINDOW_MAX).for_each(|call| add(call.id));
        shown.truncate(WINDOW_MAX);
    }
    shown
}

fn key_of(op: &Op) -> Option<&Bytes> {
    match op {
        Op::Get { key }
        | Op::Put { key, .. }
        | Op::Append { key, .. }
        | Op::Delete { key }
        | Op::Cas { key, .. }
        | Op::Decide { key, .. } => Some(key),
        Op::Scan { .. } => None,
    }
}

/// An answer, with only the first pairs of a scan.
fn brief(ret: &Ret) -> Sentence {
    match ret {
        Ret::Pairs(pairs) if pairs.len() > PAIRS_MAX => {
            let more = pairs.len() - PAIRS_MAX;
            sentence!("{first} and {more} more", first = Ret::Pairs(pairs[..PAIRS_MAX].to_vec()))
        }
        _ => ret.into(),
    }
}

impl<'a> Call<'a> {
    fn answer(&self) -> Option<(Time, &'a Ret)> {
        let (at, ret) = self.end?;
        Some((at, ret?))
    }

    /// The value that it has found in a key, or has compared it with. The inner `None` is a missing key.
    fn seen(&self, key: &Bytes) -> Option<Option<&'a Bytes>> {
        match (self.op, self.answer()?.1) {
            (Op::Cas { expected, .. }, _) => Some(expected.as_ref()),
            (_, Ret::Value(value)) => Some(value.as_ref()),
            (_, Ret::Pairs(pairs)) => Some(pairs.iter().find(|(it, _)| it == key).map(|(_, value)| value)),
            (_, Ret::Done | Ret::Swapped(_)) => None,
        }
    }

    /// Whether it may be the last write that has formed a value.
    fn leaves(&self, seen: &Bytes) -> bool {
        match self.op {
            Op::Put { value, .. } | Op::Cas { value, .. } | Op::Decide { value, .. } => value == seen,
            Op::Append { value, .. } => seen.ends_with(value),
            Op::Get { .. } | Op::Delete { .. } | Op::Scan { .. } => false,
        }
    }

    fn by_client(&self) -> Sentence {
        sentence!("{op} by {client}", op = self.op, client = self.client)
    }

    /// Says that it had returned, and what did not happen after that.
    fn and_nothing(&self, change: Sentence) -> Option<Sentence> {
        let (at, ret) = self.answer()?;
        let returned = match self.op.is_read() || *ret == Ret::Swapped(false) {
            true => sentence!("{by} had returned {ret}", by = self.by_client(), ret = brief(ret)),
            false => sentence!("{op} had returned", op = self.op),
        };
        Some(sentence!("{returned} at {at} and nothing {change} after it", returned, at, change))
    }

    fn line(&self, is_failing: bool) -> Sentence {
        let Self { id, client, op, invoked, .. } = *self;
        let mark = if is_failing { '>' } else { ' ' };
        let (end, ret): (Sentence, Sentence) = match self.end {
            Some((at, Some(ret))) => (at.into(), brief(ret)),
            Some((at, None)) => (at.into(), "failed".into()),
            None => ("never".into(), "unknown".into()),
        };
        sentence!("{mark} {invoked} to {end} {client} {id} {op}: {ret}", invoked, end, op, ret)
    }
}

#[cfg(test)]
mod tests {
    use checker::{Budget, Verdict};

    use super::*;
    use crate::report::Violation;

    fn put(value: &str) -> (Op, Outcome<Ret>) {
        (Op::Put { key: "k".into(), value: value.into() }, Outcome::Ok(Ret::Done))
    }

    fn append(value: &str) -> (Op, Outcome<Ret>) {
        (Op::Append { key: "k".into(), value: value.into() }, Outcome::Ok(Ret::Done))
    }

    fn get(value: Option<&str>) -> (Op, Outcome<Ret>) {
        (Op::Get { key: "k".into() }, Outcome::Ok(Ret::Value(value.map(Bytes::from))))
    }

    /// The operations run one after the other.
    fn judged(operations: Vec<(Op, Outcome<Ret>)>) -> (checker::Violation, History<Op, Ret>) {
        let mut history = History::default();
        for (second, (op, outcome)) in (0..).zip(operations) {
            let id = history.invoke(Time(second * 1_000_000_000 + 123_456_789), ClientId(1), op);
            history.complete(Time(second * 1_000_000_000 + 234_567_891), ClientId(1), id, outcome);
        }
        let Ok(Verdict::Violation(found)) = checker::judge_kv(&history, Budget::default()) else {
            panic!("the history should not be linearizable");
        };
        (found, history)
    }

    #[test]
    fn each_kind_of_reason_says_what_the_checker_says() {
        let swap = Op::Cas { key: "k".into(), expected: Some("a".into()), value: "b".into() };
        let scan = (Op::Scan { from: "a".into(), to: "z".into() }, Outcome::Ok(Ret::Pairs(Vec::new())));
        let cases = [
            ("stale", vec![put("a"), put("b"), get(Some("a"))]),
            ("missing", vec![put("a"), get(None)]),
            ("missing", vec![put("a"), scan]),
            ("never-written", vec![get(Some("a"))]),
            ("from-the-future", vec![get(Some("a")), put("a")]),
            ("failed-write", vec![(put("a").0, Outcome::Fail), get(Some("a"))]),
            ("lost-append", vec![append("a"), append("b"), get(Some("b"))]),
            ("no-order", vec![append("a"), get(Some("aa"))]),
            ("refused", vec![put("a"), (swap, Outcome::Ok(Ret::Swapped(false)))]),
        ];
        for (kind, operations) in cases {
            let (found, history) = judged(operations);
            assert_eq!(found.reason.kind, kind);
            let Restatement { statement, window } = restate(&found, &history).expect("each kind has words");
            assert_eq!(statement.to_string(), found.reason.sentence);
            assert_eq!(Vec::from_iter(window.iter().map(Sentence::to_string)), found.window, "{kind}");
        }
    }

    #[test]
    fn people_read_rounded_times_and_values_without_padding() {
        let (found, history) = judged(vec![put("c1.1 ..."), get(None)]);
        let shown = Violation::of_key_value(&found, &history).account().for_people();
        assert_eq!(
            shown.message,
            r#"get(k) by c1 returned nothing at 1.235 s, but put(k, "c1.1") had returned at 0.235 s and nothing deleted k after it"#
        );
        assert_eq!(shown.evidence[0], r#"  0.123 s to 0.235 s c1 op0 put(k, "c1.1"): done"#);
    }
}
