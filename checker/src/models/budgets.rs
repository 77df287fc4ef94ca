//! Checks that the budget bounds a judge's work for every model. On hard histories, the test counts each call to the
//! object and each element that the object examines.

use std::cell::Cell;

use serde_json::{Value, json};

use super::{MODELS, StateRepresentation};
use crate::formats::{Kind, Record, Recorder, Recording};
use crate::weak::{Consistency, judge_weak};
use crate::{Budget, Verdict};

thread_local! {
    static WORK: Cell<u64> = const { Cell::new(0) };
}

/// Counts one call to an object, or one examined element.
pub(super) fn count() {
    WORK.set(WORK.get() + 1);
}

/// An operation's name, argument and answer. Without an answer, the outcome is unknown.
type ScriptedOperation = (&'static str, Value, Option<Value>);

/// Records the `at_once` operations concurrently, and the `then` operations one after the other.
fn recording(at_once: Vec<ScriptedOperation>, then: Vec<ScriptedOperation>) -> Recording {
    let mut recorder = Recorder::default();
    let mut line = 0;
    let mut add = |kind, process, f: &str, value| {
        line += 1;
        let time = contract::Time(line as u64);
        let record = Record { line, time, process, kind, f: f.to_owned(), key: Value::Null, value };
        recorder.add(record, None).expect("the test's events should be in order");
    };
    for (process, (f, value, _)) in (0..).zip(&at_once) {
        add(Kind::Invoke, process, f, value.clone());
    }
    for (process, (f, _, answer)) in (0..).zip(at_once) {
        let kind = if answer.is_some() { Kind::Ok } else { Kind::Info };
        add(kind, process, f, answer.unwrap_or_default());
    }
    for (f, value, answer) in then {
        add(Kind::Invoke, 0, f, value);
        add(Kind::Ok, 0, f, answer.expect("each sequential operation needs an answer"));
    }
    recorder.finish()
}

/// A history that needs a long search: `count` concurrent operations, then an answer that few or no orders explain.
fn hard(model: &str, count: i64) -> Recording {
    let (done, no) = (|| Some(Value::Null), || Some(json!(false)));
    // Every third operation has an unknown outcome.
    let ask = |f: &'static str, value: &dyn Fn(i64) -> Value| -> Vec<ScriptedOperation> {
        let answer = |number: i64| if number % 3 == 0 { None } else { Some(Value::Null) };
        (0..count).map(|number| (f, value(number), answer(number))).collect()
    };
    let own = |number: i64| json!(number);
    let few = |number: i64| json!(number % 7);
    match model {
        "register" | "cas-register" => {
            let mut all = ask("write", &few);
            all.extend((0..count).map(|number| ("cas", json!([number % 7, number % 5]), no())));
            recording(all, vec![("cas", json!([3, 4]), no()), ("read", json!(null), Some(json!(6)))])
        }
        "versioned-register" => {
            let value = |number: i64| json!([null, number % 7]);
            let end = json!([2 * count / 3, 7]);
            recording(ask("write", &value), vec![("read", json!(null), Some(end))])
        }
        "consensus" => recording(ask("write", &few), vec![("read", json!(null), Some(json!(8)))]),
        // Powers of two give each subset of the additions a different sum.
        "counter" => {
            let value = |number: i64| json!(1_i64 << (number % 60));
            recording(ask("add", &value), vec![("read", json!(null), Some(json!(-1)))])
        }
        "set" | "set-full" => {
            let mut all = ask("add", &own);
            if model == "set" {
                all.extend(ask("remove", &own));
            }
            recording(all, vec![("read", json!(null), Some(json!([1, 2, 5, count])))])
        }
        "queue" | "unordered-queue" => {
            let mut all = ask("enqueue", &few);
            all.extend((0..count / 5).map(|_| ("dequeue", json!(null), None)));
            let out = [6, 6, 5, 5, 4, 4, 3, 3].map(|item| ("dequeue", json!(null), Some(json!(item))));
            recording(all, out.into_iter().chain([("dequeue", json!(null), done())]).collect())
        }
        "lock" => {
            let name = |number: i64| json!(number % 7);
            let mut all = ask("acquire", &name);
            all.extend(ask("release", &name));
            recording(all, vec![("release", json!(9), Some(json!(true)))])
        }
        "log" => {
            let items: Vec<i64> =
                (0..count).filter(|number| number % 3 != 0).map(|number| number % 7).rev().collect();
            recording(ask("append", &few), vec![("read", json!(null), Some(json!(items)))])
        }
        "bank" | "strict-bank" => {
            let value = |number: i64| json!({"from": 0, "to": 1, "amount": 1_i64 << (number % 60)});
            recording(
                ask("transfer", &value),
                vec![("read", json!(null), Some(json!({"0": 5, "1": 1, "2": 0})))],
            )
        }
        other => panic!("no expensive-to-check test history is defined for the model {other}"),
    }
}

/// The allowed work: a share per step, plus a few passes over the history.
fn allowed(operations: u64, steps: u64) -> u64 {
    40 * steps + 2_000 * operations
}

#[test]
fn step_budget_limits_the_checkers_work_for_every_model() {
    let mut unknown = 0;
    for model in MODELS {
        let StateRepresentation::Erased(reader) = model.objects else { continue };
        for (size, steps) in [(30, 0), (30, 10_000), (300, 10_000), (300, 100_000), (3_000, 100_000)] {
            for promise in [Consistency::Linearizable, Consistency::Sequential] {
                let recording = hard(model.name, size);
                let reader = reader(&recording);
                let located = recording
                    .history_by(&reader)
                    .expect("the generated history should parse as operations of its model");
                let initial = recording.start_by(&reader).expect("the default initial state should parse");
                WORK.set(0);
                let verdict = judge_weak(&located.history, &initial, promise, Budget { steps });
                let (verdict, work) = (verdict.expect("the history should be well formed"), WORK.get());
                let operations = located.lines.len() as u64;
                println!("{} {promise} {operations} {steps}: {work}, {verdict}", model.name);
                assert!(
                    work <= allowed(operations, steps),
                    "{} {promise}: {work} units of work exceed the bound for {steps} steps and {operations} operations",
                    model.name
                );
                unknown += u32::from(matches!(verdict, Verdict::Unknown(_)));
            }
        }
    }
    assert!(unknown > 40, "over 40 checks should run out of search budget, but only {unknown} did");
}
