//! Tests the models' parsing, display, read-only operations, equality and memory estimates.

use std::fmt::Display;
use std::hash::{DefaultHasher, Hasher};

use seedbed_checker::Spec;
use seedbed_checker::models::Recorded;
use seedbed_checker::models::answer::{Answer, Datum};
use seedbed_checker::models::any_of::AnyOf;
use seedbed_checker::models::consensus::Consensus;
use seedbed_checker::models::counter::Counter;
use seedbed_checker::models::keyed::Keyed;
use seedbed_checker::models::kv::Kv;
use seedbed_checker::models::lock::Lock;
use seedbed_checker::models::log::Log;
use seedbed_checker::models::queue::Queue;
use seedbed_checker::models::register::Register;
use seedbed_checker::models::set::{self, Set};
use seedbed_checker::models::unordered_queue::UnorderedQueue;
use serde_json::{Value, json};

fn state<S: Recorded>(text: Value) -> S {
    S::initial(&text).unwrap_or_else(|error| panic!("cannot read {text}: {error}"))
}

fn op<S: Recorded>(f: &str, value: Value) -> S::Op {
    S::op(f, &json!("k"), &value).unwrap_or_else(|error| panic!("cannot read {f} {value}: {error}"))
}

#[test]
fn parsed_states_display_their_contents() {
    fn shown<S: Recorded>(text: Value) -> String {
        state::<S>(text).to_string()
    }
    assert_eq!(shown::<Counter>(json!(7)), "7");
    assert_eq!(shown::<Counter>(Value::Null), "0");
    assert_eq!(shown::<Consensus>(json!("x")), "\"x\"");
    assert_eq!(shown::<Consensus>(Value::Null), "nothing");
    assert_eq!(shown::<Register>(json!(-3)), "-3");
    assert_eq!(shown::<Kv>(json!({"a": "1", "b": "2"})), "[a=\"1\", b=\"2\"]");
    let locks = [Value::Null, json!(false), json!(true), json!("a")];
    assert_eq!(locks.map(shown::<Lock>), ["free", "free", "held", "held by \"a\""]);
    assert_eq!(shown::<Log>(json!([1, "b"])), "[1, \"b\"]");
    assert_eq!(shown::<Queue>(json!([2, 1])), "[2, 1]");
    assert_eq!(shown::<Set>(json!([3, 1])), "[1, 3]");
    assert_eq!(shown::<AnyOf<UnorderedQueue>>(json!([3, 1, 3])), "[1, 3, 3]");
    assert_eq!(shown::<Log>(Value::Null), "[]");
    assert!(Log::initial(&json!("a")).is_err(), "a log's initial state must be a list");
    let queue = state::<AnyOf<UnorderedQueue>>(json!([1, 2]));
    let queue = queue
        .step(&op::<Queue>("dequeue", Value::Null), None)
        .expect("a dequeue of unknown outcome is always valid");
    assert_eq!(queue.to_string(), "[1] or [2]");
}

#[test]
fn operations_display_as_function_calls() {
    fn shown<S: Recorded<Op: Display>>(operations: &[(&str, Value)]) -> Vec<String> {
        operations.iter().map(|(f, value)| op::<S>(f, value.clone()).to_string()).collect()
    }
    let (nothing, one) = (|| Value::Null, || json!(1));
    let shown_of = shown::<Counter>(&[("add", one()), ("add-and-get", one()), ("read", nothing())]);
    assert_eq!(shown_of, ["add(1)", "add-and-get(1)", "read"]);
    let shown_of = shown::<Consensus>(&[("propose", json!("x")), ("write", one()), ("read", nothing())]);
    assert_eq!(shown_of, ["propose(\"x\")", "write(1)", "read"]);
    let shown_of = shown::<Lock>(&[("acquire", nothing()), ("acquire", json!("a")), ("release", one())]);
    assert_eq!(shown_of, ["acquire", "acquire(\"a\")", "release(1)"]);
    let shown_of = shown::<Log>(&[("append", one()), ("read", nothing()), ("read", one())]);
    assert_eq!(shown_of, ["append(1)", "read", "read(1)"]);
    let shown_of = shown::<Queue>(&[("enqueue", one()), ("dequeue", nothing())]);
    assert_eq!(shown_of, ["enqueue(1)", "dequeue"]);
    let shown_of =
        shown::<Set>(&[("add", one()), ("remove", one()), ("contains", one()), ("read", nothing())]);
    assert_eq!(shown_of, ["add(1)", "remove(1)", "contains(1)", "read"]);
    assert_eq!(shown::<Keyed<Register>>(&[("write", one())]), ["\"k\": write(1)"]);
    assert_eq!(shown::<Kv>(&[("decide", json!("v"))]), ["decide(k, \"v\")"]);
}

/// The search places a read-only operation as soon as it fits.
#[test]
fn only_operations_that_change_no_state_are_classified_as_reads() {
    fn is_read<S: Recorded>(f: &str, value: Value, answer: Option<Value>) -> bool {
        let op = op::<S>(f, value);
        let ret = answer
            .map(|answer| S::ret(&op, &answer).unwrap_or_else(|error| panic!("cannot read {f}: {error}")));
        S::is_read(&op, ret.as_ref())
    }
    let (nothing, one) = (|| Value::Null, || json!(1));
    let (yes, no) = (|| Some(json!(true)), || Some(json!(false)));
    assert!(is_read::<Counter>("read", nothing(), Some(one())));
    assert!(!is_read::<Counter>("add", one(), Some(nothing())));
    assert!(is_read::<Consensus>("read", nothing(), Some(one())));
    assert!(is_read::<Consensus>("write", one(), no()), "a refused write should count as read-only");
    assert!(!is_read::<Consensus>("write", one(), yes()));
    assert!(
        is_read::<Consensus>("propose", one(), Some(json!(2))),
        "a losing proposal should count as read-only"
    );
    assert!(
        !is_read::<Consensus>("propose", one(), Some(one())) && !is_read::<Consensus>("propose", one(), None)
    );
    assert!(is_read::<Lock>("acquire", nothing(), no()) && !is_read::<Lock>("acquire", nothing(), yes()));
    assert!(is_read::<Log>("read", one(), Some(one())) && !is_read::<Log>("append", one(), Some(nothing())));
    assert!(
        is_read::<Queue>("dequeue", nothing(), Some(nothing())),
        "a dequeue from an empty queue should count as read-only"
    );
    assert!(
        !is_read::<Queue>("dequeue", nothing(), Some(one())) && !is_read::<Queue>("dequeue", nothing(), None)
    );
    assert!(!is_read::<Queue>("enqueue", one(), Some(nothing())));
    assert!(
        is_read::<Register>("read", nothing(), Some(one()))
            && is_read::<Register>("cas", json!([1, 2]), no())
    );
    assert!(!is_read::<Register>("write", one(), None) && !is_read::<Register>("cas", json!([1, 2]), yes()));
    assert!(is_read::<Set>("read", nothing(), Some(json!([]))) && is_read::<Set>("contains", one(), yes()));
    assert!(is_read::<Set>("add", one(), no()) && !is_read::<Set>("add", one(), yes()));
    assert!(
        is_read::<Keyed<Register>>("read", nothing(), None)
            && !is_read::<Keyed<Register>>("write", one(), None)
    );
    // A nondeterministic model tracks a set of possible states. Even a dequeue that finds nothing can shrink that set,
    // so it does not count as a read.
    assert!(!is_read::<AnyOf<UnorderedQueue>>("dequeue", nothing(), Some(nothing())));
}

/// Asserts that all states differ, and that their hashes differ too.
fn assert_different<S: Spec>(states: &[S]) {
    let hash = |state: &S| {
        let mut hasher = DefaultHasher::new();
        state.hash(&mut hasher);
        hasher.finish()
    };
    for (at, a) in states.iter().enumerate() {
        for (other, b) in states.iter().enumerate() {
            assert_eq!(
                (a == b, hash(a) == hash(b)),
                (at == other, at == other),
                "states {at} and {other} should be equal, and hash alike, only if their indices are equal"
            );
        }
    }
}

#[test]
fn distinct_model_states_are_unequal_and_hash_differently() {
    let lists = [json!([]), json!([1]), json!([2]), json!(["1"]), json!([1, 2]), json!([3, 2]), json!([256])];
    assert_different(&lists.clone().map(state::<Log>));
    assert_different(&lists.clone().map(state::<Queue>));
    assert_different(&lists.clone().map(state::<Set>));
    assert_different(&lists.map(state::<AnyOf<UnorderedQueue>>));
    assert_different(&[json!([1, 2]), json!([2, 1]), json!([1, 1]), json!([1])].map(state::<Log>));
    assert_different(&[json!([1, 2]), json!([2, 1]), json!([1, 1]), json!([1])].map(state::<Queue>));
    let maps =
        [json!({}), json!({"a": "1"}), json!({"b": "1"}), json!({"a": "2"}), json!({"a": "1", "b": "1"})];
    assert_different(&maps.map(state::<Kv>));
}

#[test]
fn memory_estimates_exclude_shared_data() {
    let datum = size_of::<Datum>();
    let queue = state::<AnyOf<UnorderedQueue>>(json!([1, 2, 3]));
    assert_eq!(queue.bytes_beyond(&queue), 64 + 64 + 3 * datum);
    let start = state::<Keyed<Register>>(Value::Null);
    let one =
        start.step(&op::<Keyed<Register>>("write", json!(1)), None).expect("a write is valid in every state");
    assert_eq!((start.bytes_beyond(&start), one.bytes_beyond(&start)), (64, 64 + 32 + 64));
    let before = state::<Kv>(json!({"a": "long", "k": "longer"}));
    let after = before.step(&op::<Kv>("put", json!("short")), None).expect("a put is valid in every state");
    assert_eq!(after.bytes_beyond(&before), 64 + 2 * 16 + 5, "shared values should not be counted again");
}

#[test]
fn scan_excludes_its_upper_bound() {
    let store = state::<Kv>(json!({"a": "1", "b": "2", "c": "3"}));
    let scan = op::<Kv>("scan", json!(["a", "c"]));
    let answer = |text: Value| Kv::ret(&scan, &text).expect("the scan's key-value pairs should parse");
    assert!(store.step(&scan, Some(&answer(json!([["a", "1"], ["b", "2"]])))).is_some());
    assert!(store.step(&scan, Some(&answer(json!([["a", "1"], ["b", "2"], ["c", "3"]])))).is_none());
    let answered_done = Set::default().step(&set::Op::Read, Some(&Answer::Done));
    assert_eq!(answered_done, None, "a set must reject `Done` as the answer to a read");
}
