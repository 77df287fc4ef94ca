//! Tests the weaker consistency models against brute force on small histories, and checks that each model implies the
//! weaker ones.

use std::time::Duration;

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, History, OpId, Outcome, Time};
use seedbed_checker::formats::{FormatError, Kind, Record, Recorder, Recording};
use seedbed_checker::generate::Draw;
use seedbed_checker::models::Model;
use seedbed_checker::models::kv::Kv;
use seedbed_checker::{Budget, Consistency, Verdict, Violation, judge_kv, judge_weak};
use serde_json::{Value, json};
use stateright::semantics::SequentialSpec;

use crate::weak_oracles::{is_sequential, is_stale_bounded, keeps};

const SESSIONS: [Consistency; 4] = [
    Consistency::MonotonicReads,
    Consistency::MonotonicWrites,
    Consistency::ReadYourWrites,
    Consistency::WritesFollowReads,
];

/// A small key-value history whose reads sometimes return an old value. Every write has a unique value.
fn loose(seed: u64, has_scans: bool) -> History<Op, Ret> {
    loose_with(seed, has_scans, false)
}

/// Like `loose`. With `has_few`, values repeat, and there are appends and deletes.
fn loose_with(seed: u64, has_scans: bool, has_few: bool) -> History<Op, Ret> {
    let mut draw = Draw(seed ^ 0x3ea7);
    let (clients, keys) = (2 + draw.below(2), 1 + draw.below(4) / 3);
    let (operations, unknown, loose) = (5 + draw.below(6), draw.below(2) * 100, draw.below(5) * 220);
    let mut store = Kv::default();
    let mut past: Vec<Vec<Option<Bytes>>> = vec![vec![None]; keys as usize];
    let mut open: Vec<Option<(OpId, Op, Option<Ret>)>> = vec![None; clients as usize];
    let mut history = History::default();
    let (mut now, mut written) = (Time::ZERO, 0);
    while history.operations() < operations as usize || open.iter().any(Option::is_some) {
        now.0 += u64::from(draw.below(3));
        let slot = draw.below(clients) as usize;
        let client = ClientId(slot as u16 + 1);
        let at = draw.below(keys) as usize;
        let key = Bytes::from(format!("k{at}").as_str());
        match open[slot].take() {
            None if history.operations() < operations as usize => {
                written += 1;
                let value = match has_few {
                    true => Bytes::from(["a", "b"][written % 2]),
                    false => Bytes::from(format!("v{written}").as_str()),
                };
                let op = match draw.below(12) {
                    9 if has_few => Op::Append { key, value },
                    8 if has_few => Op::Delete { key },
                    0..5 => Op::Get { key },
                    5..10 => Op::Put { key, value },
                    10 if has_scans => Op::Scan { from: "k".into(), to: "l".into() },
                    _ => {
                        let expected = past[at][draw.below(past[at].len() as u32) as usize].clone();
                        Op::Cas { key, expected, value }
                    }
                };
                open[slot] = Some((history.invoke(now, client, op.clone()), op, None));
            }
            None => {}
            Some((id, op, None)) if draw.below(1000) < unknown => {
                if draw.below(2) == 0 {
                    store.invoke(&op);
                }
                history.complete(now, client, id, Outcome::Unknown);
            }
            Some((id, op, None)) => {
                let mut ret = store.invoke(&op);
                if let (
                    Op::Put { key, .. } | Op::Append { key, .. } | Op::Cas { key, .. },
                    Ret::Done | Ret::Swapped(true),
                ) = (&op, &ret)
                {
                    let at = usize::from(key[1] - b'0');
                    past[at].push(store.get(key).cloned());
                }
                let other = |key: &Bytes, draw: &mut Draw| {
                    let past = &past[usize::from(key[1] - b'0')];
                    past[draw.below(past.len() as u32) as usize].clone()
                };
                match (&op, &mut ret) {
                    (Op::Get { key }, Ret::Value(value)) => {
                        let wrong = other(key, &mut draw);
                        if draw.below(1000) < loose {
                            *value = wrong;
                        }
                    }
                    (Op::Scan { .. }, Ret::Pairs(pairs)) => {
                        for pair in pairs {
                            let wrong = other(&pair.0, &mut draw);
                            if let (true, Some(wrong)) = (draw.below(1000) < loose, wrong) {
                                pair.1 = wrong;
                            }
                        }
                    }
                    _ => {}
                }
                open[slot] = Some((id, op, Some(ret)));
            }
            Some((id, _, Some(ret))) => history.complete(now, client, id, Outcome::Ok(ret)),
        }
    }
    history
}

fn verdict(history: &History<Op, Ret>, consistency: Consistency) -> bool {
    match judge_weak(history, &Kv::default(), consistency, Budget::default())
        .expect("the history should be well formed")
    {
        Verdict::Ok => true,
        Verdict::Violation(violation) => {
            assert_eq!(violation.check, consistency.name());
            false
        }
        Verdict::Unknown(exhausted) => panic!("the {consistency} check gave up: {exhausted}"),
    }
}

#[test]
fn sequential_consistency_agrees_with_brute_force() {
    let mut found = [0, 0];
    for seed in 0..12_000 {
        let history = loose(seed, true);
        let expected = is_sequential(&history);
        assert_eq!(
            verdict(&history, Consistency::Sequential),
            expected,
            "seed {seed}: wrong verdict for {:#?}",
            history.events()
        );
        found[usize::from(expected)] += 1;
    }
    assert!(found.iter().all(|count| *count > 2_000), "too few invalid or valid histories: {found:?}");
}

/// Repeated values make the reads-from relation ambiguous, so only the search can decide.
#[test]
fn sequential_consistency_check_handles_values_written_more_than_once() {
    let mut found = [0, 0];
    for seed in 0..12_000 {
        let history = loose_with(seed, true, true);
        let expected = is_sequential(&history);
        assert_eq!(
            verdict(&history, Consistency::Sequential),
            expected,
            "seed {seed}: wrong verdict for {:#?}",
            history.events()
        );
        found[usize::from(expected)] += 1;
    }
    assert!(found.iter().all(|count| *count > 1_000), "too few invalid or valid histories: {found:?}");
}

#[test]
fn session_guarantees_agree_with_brute_force() {
    let mut broken = [0; 4];
    for seed in 0..12_000 {
        let history = loose(seed, true);
        for (guarantee, broken) in SESSIONS.into_iter().zip(&mut broken) {
            let expected = keeps(&history, guarantee);
            let judged = verdict(&history, guarantee);
            assert_eq!(judged, expected, "seed {seed}, {guarantee}: {:#?}", history.events());
            *broken += u32::from(!expected);
        }
    }
    assert!(broken.iter().all(|count| *count > 100), "too few violations per guarantee: {broken:?}");
}

#[test]
fn bounded_staleness_agrees_with_brute_force() {
    let mut found = [0, 0];
    for seed in 0..12_000 {
        let history = loose(seed, false);
        let bound = Duration::from_nanos(seed % 7);
        let expected = is_stale_bounded(&history, bound);
        let judged = verdict(&history, Consistency::StaleBounded(bound));
        assert_eq!(judged, expected, "seed {seed}, {bound:?}: {:#?}", history.events());
        found[usize::from(expected)] += 1;
    }
    assert!(found.iter().all(|count| *count > 2_000), "too few invalid or valid histories: {found:?}");
}

#[test]
fn stronger_consistency_implies_weaker_consistency() {
    let mut only = [0; 3];
    for seed in 0..20_000 {
        let history = loose(seed ^ 0xabcd, true);
        let is_linearizable = judge_kv(&history, Budget::default()) == Ok(Verdict::Ok);
        let is_sequential = verdict(&history, Consistency::Sequential);
        let stale = |ns| verdict(&history, Consistency::StaleBounded(Duration::from_nanos(ns)));
        let sessions = SESSIONS.map(|guarantee| verdict(&history, guarantee));
        assert!(
            !is_linearizable || is_sequential,
            "seed {seed}: a consistency model holds, but one that it implies fails: {:#?}",
            history.events()
        );
        assert_eq!(
            is_linearizable,
            stale(0),
            "seed {seed}: a consistency model holds, but one that it implies fails: {:#?}",
            history.events()
        );
        assert!(
            stale(2) || !stale(0),
            "seed {seed}: a consistency model holds, but one that it implies fails: {:#?}",
            history.events()
        );
        assert!(
            stale(5) || !stale(2),
            "seed {seed}: a consistency model holds, but one that it implies fails: {:#?}",
            history.events()
        );
        assert!(
            !is_sequential || sessions == [true; 4],
            "seed {seed}: a consistency model holds, but one that it implies fails: {:#?}",
            history.events()
        );
        assert!(
            !sessions[0] || sessions[1],
            "seed {seed}: a consistency model holds, but one that it implies fails: {:#?}",
            history.events()
        );
        only[0] += u32::from(is_sequential && !is_linearizable);
        only[1] += u32::from(stale(5) && !is_linearizable);
        only[2] += u32::from(sessions == [true; 4] && !is_sequential);
    }
    assert!(
        only.iter().all(|count| *count > 50),
        "too few histories satisfy a weaker consistency model but not a stronger one: {only:?}"
    );
}

/// A history without concurrency. Each operation is a client, a name, and the value written or read.
fn serial_history(steps: &[(u16, &str, &str)]) -> History<Op, Ret> {
    let mut history = History::default();
    for (at, (client, what, value)) in (1..).zip(steps) {
        let (begin, end) = (Time(at * 1_000_000_000), Time(at * 1_000_000_000 + 500_000_000));
        let key = Bytes::from("k");
        let some = (!value.is_empty()).then(|| Bytes::from(*value));
        let (op, ret) = match *what {
            "put" => (Op::Put { key, value: Bytes::from(*value) }, Ret::Done),
            "get" => (Op::Get { key }, Ret::Value(some)),
            "append" => (Op::Append { key, value: Bytes::from(*value) }, Ret::Done),
            // The code below records this cas with an unknown outcome, so `Ret::Swapped(true)` is only a placeholder.
            "cas from" => (Op::Cas { key, expected: some, value: "z".into() }, Ret::Swapped(true)),
            _ => unreachable!("unknown test operation {what}"),
        };
        let id = history.invoke(begin, ClientId(*client), op);
        let outcome = if *what == "cas from" { Outcome::Unknown } else { Outcome::Ok(ret) };
        history.complete(end, ClientId(*client), id, outcome);
    }
    history
}

fn violation(history: &History<Op, Ret>, consistency: Consistency) -> Violation {
    match judge_weak(history, &Kv::default(), consistency, Budget::default())
        .expect("the history should be well formed")
    {
        Verdict::Violation(violation) => violation,
        other => panic!("expected a violation of {consistency}, got {other}"),
    }
}

#[test]
fn session_guarantee_violation_names_both_operations_and_the_cause() {
    let went_back = serial_history(&[(1, "put", "a"), (1, "put", "b"), (2, "get", "b"), (2, "get", "a")]);
    let found = violation(&went_back, Consistency::MonotonicReads);
    assert_eq!(
        found.to_string(),
        "get(k) by c2 returned \"a\" at 4.500s, but get(k) by c2 had returned \"b\" at 3.500s, which is newer: \
         c1 invoked put(k, \"a\") before put(k, \"b\")"
    );
    assert_eq!((found.failing, found.reason.named[0]), (OpId(3), OpId(2)));
    assert_eq!(found.signature(), "monotonic-reads/get/went-back");
    assert_eq!(violation(&went_back, Consistency::MonotonicWrites).failing, OpId(3));

    let missed = serial_history(&[(1, "put", "a"), (1, "get", "")]);
    assert_eq!(
        violation(&missed, Consistency::ReadYourWrites).to_string(),
        "get(k) by c1 returned nothing at 2.500s, but put(k, \"a\") by c1 had returned at 1.500s, which is newer: \
         nothing is older than what was there at the start"
    );
    let overtaken = serial_history(&[
        (1, "put", "a"),
        (2, "get", "a"),
        (2, "put", "b"),
        (3, "get", "b"),
        (3, "get", "a"),
    ]);
    assert_eq!(
        violation(&overtaken, Consistency::WritesFollowReads).to_string(),
        "get(k) by c3 returned \"a\" at 5.500s, but get(k) by c3 had returned \"b\" at 4.500s, which is newer: \
         c2 had seen them in that order by 3.500s"
    );
    assert_eq!(
        violation(&went_back, Consistency::Sequential).to_string(),
        "get(k) by c2 returned \"a\" at 4.500s, but put(k, \"b\") by c1 comes between put(k, \"a\") by c1 and it \
         in every order that keeps each client's own"
    );
    let bound = Consistency::StaleBounded(Duration::from_millis(800));
    assert_eq!(
        violation(
            &serial_history(&[(1, "put", "a"), (1, "put", "b"), (2, "get", "b"), (2, "get", "a")]),
            bound
        )
        .to_string(),
        "get(k) by c2 returned \"a\" at 4.500s, but put(k, \"b\") had returned at 2.500s and nothing wrote \"a\" \
         after it; a read may be stale for 0.800s at most"
    );
}

#[test]
fn verdict_is_unknown_when_a_read_has_several_possible_writers() {
    let twice = serial_history(&[
        (1, "put", "a"),
        (2, "put", "a"),
        (1, "get", "a"),
        (1, "put", "b"),
        (1, "get", "b"),
    ]);
    let verdict = judge_weak(&twice, &Kv::default(), Consistency::MonotonicReads, Budget::default());
    assert_eq!(
        verdict.expect("the history should be well formed").to_string(),
        "unknown: 1 of 2 reads returned what more than one operation may have written"
    );
    let wrong =
        serial_history(&[(1, "put", "a"), (2, "put", "a"), (1, "get", "a"), (1, "put", "b"), (1, "get", "")]);
    assert_eq!(violation(&wrong, Consistency::ReadYourWrites).failing, OpId(4));
    let nowhere = serial_history(&[(1, "get", "a")]);
    assert_eq!(violation(&nowhere, Consistency::WritesFollowReads).reason.kind, "never-written");
}

/// A queue history without concurrency. Each operation is a client, a name, an argument and an answer.
fn queue(steps: &[(u64, &str, Value, Value)]) -> Recording {
    let mut recorder = Recorder::new(Some("queue".to_owned()), Value::Null);
    for (at, (process, f, asked, answer)) in (1..).zip(steps) {
        for (kind, value) in [(Kind::Invoke, asked), (Kind::Ok, answer)] {
            let record = Record {
                line: at,
                time: Time(at as u64 * 1_000_000),
                process: *process,
                kind,
                f: (*f).to_owned(),
                key: Value::Null,
                value: value.clone(),
            };
            recorder.add(record, None).expect("the test's events should be in order");
        }
    }
    recorder.finish()
}

fn judge_queue(history: &Recording, promise: Consistency) -> Result<Verdict, FormatError> {
    let model = Model::named("queue").expect("queue is a built-in model");
    model.judge_weak(history, promise, Budget::default()).map(|judged| judged.verdict)
}

#[test]
fn session_guarantees_reject_the_queue_model() {
    let history = queue(&[(1, "dequeue", Value::Null, Value::Null)]);
    let judged = judge_queue(&history, Consistency::MonotonicReads);
    assert!(matches!(judged, Err(FormatError::NoRegister(Consistency::MonotonicReads))), "{judged:?}");
}

/// An appended value appears once, and at the same position in every read.
#[test]
fn duplicated_or_reordered_appends_violate_even_weak_consistency() {
    let twice = serial_history(&[(1, "append", "a"), (2, "get", "aa")]);
    let by_turns = serial_history(&[(1, "append", "a"), (2, "append", "b"), (3, "get", "abab")]);
    let both_ways =
        serial_history(&[(1, "append", "a"), (2, "append", "b"), (3, "get", "ab"), (4, "get", "ba")]);
    for promise in SESSIONS.into_iter().chain([Consistency::Sequential]) {
        assert_eq!(violation(&twice, promise).reason.kind, "never-written", "{promise}");
        assert_eq!(violation(&by_turns, promise).failing, OpId(2), "{promise}");
        assert_eq!(violation(&both_ways, promise).failing, OpId(3), "{promise}");
    }
}

/// A cas of unknown outcome may not have found its expected value, so that value says nothing about the order of
/// appends.
#[test]
fn unanswered_cas_does_not_constrain_append_order() {
    let steps =
        [(2, "append", "a"), (3, "put", "x"), (1, "get", "a"), (1, "get", "x"), (4, "cas from", "xa")];
    for promise in SESSIONS.into_iter().chain([Consistency::Sequential]) {
        assert!(verdict(&serial_history(&steps), promise), "{promise}");
    }
}

/// The order of the keys must not affect which violation is reported.
#[test]
fn earliest_violation_is_reported_across_keys() {
    for (early, late) in [("a", "b"), ("b", "a")] {
        let mut history = History::default();
        let mut done = |client: u16, op: Op, ret: Ret| {
            let now = Time(history.operations() as u64);
            let id = history.invoke(now, ClientId(client), op);
            history.complete(now, ClientId(client), id, Outcome::Ok(ret));
        };
        let steps =
            [("put", late), ("get", late), ("put", early), ("get", early), ("lost", early), ("lost", late)];
        for (what, key) in steps {
            let key = Bytes::from(key);
            match what {
                "put" => done(1, Op::Put { key, value: "v".into() }, Ret::Done),
                "get" => done(2, Op::Get { key }, Ret::Value(Some("v".into()))),
                _ => done(2, Op::Get { key }, Ret::Value(None)),
            }
        }
        let found = violation(&history, Consistency::MonotonicReads);
        assert_eq!((found.keys, found.failing), (vec![early.to_owned()], OpId(4)));
    }
}

/// If only the search refutes a history, the sentence says where the longest order ends.
#[test]
fn sequential_consistency_violation_names_the_operation_that_cannot_be_ordered() {
    let stuck_at =
        |steps: &[(u64, &str, Value, Value)]| match judge_queue(&queue(steps), Consistency::Sequential) {
            Ok(Verdict::Violation(violation)) => {
                (violation.failing, violation.reason.named, violation.reason.sentence)
            }
            other => panic!("expected a violation, got {other:?}"),
        };
    let enqueue = |client: u64, value: i64| (client, "enqueue", json!(value), Value::Null);
    let dequeue = |client: u64, value: i64| (client, "dequeue", Value::Null, json!(value));
    let nobody = [enqueue(1, 1), dequeue(2, 2)];
    let sentence = "no order of the 2 operations that keeps each client's own explains every answer: the longest ends \
                    before dequeue by c2 returned 2 at 0.002s, after enqueue(1) by c1 returned done at 0.001s";
    assert_eq!(stuck_at(&nobody), (OpId(1), vec![OpId(0)], sentence.to_owned()));
    let twice = [enqueue(1, 1), enqueue(1, 2), dequeue(2, 1), dequeue(2, 1), enqueue(3, 3)];
    let sentence = "no order of the 5 operations that keeps each client's own explains every answer: the longest ends \
                    before dequeue by c2 returned 1 at 0.004s, after enqueue(3) by c3 returned done at 0.005s";
    assert_eq!(stuck_at(&twice), (OpId(3), vec![OpId(4)], sentence.to_owned()));
}

/// Three clients read from lagging replicas. The history is sequentially consistent but not linearizable, and the
/// search needs no backtracking.
#[test]
fn sequential_consistency_of_lagging_replicas_is_verified_in_few_steps() {
    let mut draw = Draw(7);
    let mut history = History::default();
    let mut past: Vec<Option<Bytes>> = vec![None];
    // Per client, the index of the latest write that its replica has applied.
    let mut applied = [0; 4];
    for number in 0..4_000_u64 {
        let slot = draw.below(4) as usize;
        let client = ClientId(slot as u16 + 1);
        let key = Bytes::from("k");
        let (op, ret) = if slot == 0 {
            let value = Bytes::from(format!("v{number}").as_str());
            past.push(Some(value.clone()));
            (Op::Put { key, value }, Ret::Done)
        } else {
            let behind = past.len() - 1 - applied[slot];
            applied[slot] += draw.below(behind as u32 / 3 + 1) as usize;
            (Op::Get { key }, Ret::Value(past[applied[slot]].clone()))
        };
        let id = history.invoke(Time(10 * number), client, op);
        history.complete(Time(10 * number + 5), client, id, Outcome::Ok(ret));
    }
    assert!(matches!(judge_kv(&history, Budget::default()), Ok(Verdict::Violation(_))));
    let budget = Budget { steps: 400_000 };
    assert_eq!(judge_weak(&history, &Kv::default(), Consistency::Sequential, budget), Ok(Verdict::Ok));
    SESSIONS.into_iter().for_each(|guarantee| assert!(verdict(&history, guarantee)));
}
