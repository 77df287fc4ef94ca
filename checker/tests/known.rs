//! Fixed cases: the sentence for each kind of violation, malformed histories, budgets, and the division into parts.

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, History, OpId, Outcome, Time};
use seedbed_checker::division::split;
use seedbed_checker::generate::{self, Draw, Flaw, Mix, Values, Workload};
use seedbed_checker::models::kv::Kv;
use seedbed_checker::{Budget, Malformed, Options, Spec, Verdict, Violation, judge_kv, judge_with, witness};

fn get(key: &str) -> Op {
    Op::Get { key: key.into() }
}
fn put(key: &str, value: &str) -> Op {
    Op::Put { key: key.into(), value: value.into() }
}
fn append(key: &str, value: &str) -> Op {
    Op::Append { key: key.into(), value: value.into() }
}
fn delete(key: &str) -> Op {
    Op::Delete { key: key.into() }
}
fn cas(key: &str, expected: &str, value: &str) -> Op {
    Op::Cas { key: key.into(), expected: Some(expected.into()), value: value.into() }
}
fn scan(from: &str, to: &str) -> Op {
    Op::Scan { from: from.into(), to: to.into() }
}
fn value(value: &str) -> Option<Ret> {
    Some(Ret::Value(Some(value.into())))
}
const NOTHING: Option<Ret> = Some(Ret::Value(None));
const DONE: Option<Ret> = Some(Ret::Done);
const SWAPPED: Option<Ret> = Some(Ret::Swapped(true));
const REFUSED: Option<Ret> = Some(Ret::Swapped(false));
const UNKNOWN: Option<Ret> = None;

/// An operation's client, its invocation and return in milliseconds, its request and its answer.
type TimedOperation = (u16, u64, u64, Op, Option<Ret>);

/// Operations are numbered in the order of their invocations.
fn history(lines: &[TimedOperation]) -> History<Op, Ret> {
    let mut events: Vec<(u64, bool, usize)> = Vec::new();
    for (at, (_, from, to, ..)) in lines.iter().enumerate() {
        events.extend([(*from, true, at), (*to, false, at)]);
    }
    events.sort_unstable();
    let mut history = History::default();
    let mut ids = vec![OpId(0); lines.len()];
    for (ms, is_invocation, at) in events {
        let (client, _, _, op, ret) = &lines[at];
        let (time, client) = (Time(ms * 1_000_000), ClientId(*client));
        if is_invocation {
            ids[at] = history.invoke(time, client, op.clone());
        } else {
            history.complete(time, client, ids[at], ret.clone().map_or(Outcome::Unknown, Outcome::Ok));
        }
    }
    history
}

fn violation(lines: &[TimedOperation]) -> Violation {
    match judge_kv(&history(lines), Budget::default()) {
        Ok(Verdict::Violation(violation)) => violation,
        other => panic!("expected a violation, got {other:?}"),
    }
}

fn assert_reason(lines: &[TimedOperation], signature: &str, sentence: &str) {
    let violation = violation(lines);
    assert_eq!(violation.to_string(), sentence);
    assert_eq!(violation.signature(), signature);
}

#[test]
fn stale_read_report_has_a_description_minimal_operations_and_an_excerpt() {
    let lines = [
        (1, 9_000, 9_500, put("k3", "v17"), DONE),
        (1, 10_900, 11_100, put("k3", "v21"), DONE),
        (3, 11_150, 11_180, get("k3"), value("v21")),
        (2, 12_000, 12_204, get("k3"), value("v17")),
        (1, 12_100, 12_300, put("k3", "v22"), DONE),
    ];
    assert_reason(
        &lines,
        "linearizable/get/stale",
        "get(k3) by c2 returned \"v17\" at 12.204s, \
         but put(k3, \"v21\") had returned at 11.100s and nothing wrote \"v17\" after it",
    );
    let violation = violation(&lines);
    assert_eq!(violation.failing, OpId(3));
    assert_eq!(violation.keys, ["k3"]);
    assert_eq!(violation.reason.named, [OpId(1)]);
    assert_eq!(violation.core, [OpId(0), OpId(1), OpId(3)]);
    assert_eq!(violation.placed[..3], [OpId(0), OpId(1), OpId(2)]);
    assert_eq!(
        violation.window,
        [
            "  9.000s to 9.500s c1 op0 put(k3, \"v17\"): done",
            "  10.900s to 11.100s c1 op1 put(k3, \"v21\"): done",
            "> 12.000s to 12.204s c2 op3 get(k3): \"v17\"",
        ]
    );
}

/// A valid witness makes the search unnecessary. An invalid one falls back to the search.
#[test]
fn search_is_skipped_when_the_caller_supplies_a_valid_order() {
    let mut lines = exponential_history("k");
    let read: String = (2..32).map(|client| format!("{client}.")).collect();
    lines[30].4 = value(&read);
    let history = history(&lines);
    // The read is operation 31: it was invoked last, after the delete.
    let right: Vec<OpId> = [30].into_iter().chain(0..30).chain([31]).map(OpId).collect();
    let wrong: Vec<OpId> = (0..32).map(OpId).collect();
    let judged = |order: &[OpId]| {
        let options = Options { budget: Budget { steps: 100 }, witness: Some(order) };
        judge_with(&history, &Kv::default(), &options).expect("the history should be well formed")
    };
    assert_eq!(judged(&right), Verdict::Ok);
    assert!(matches!(judged(&wrong), Verdict::Unknown(_)), "{}", judged(&wrong));
}

#[test]
fn read_is_stale_if_an_earlier_read_saw_a_newer_value() {
    assert_reason(
        &[
            (1, 1, 5, put("k", "old"), DONE),
            (1, 10, 90, put("k", "new"), DONE),
            (2, 20, 30, get("k"), value("new")),
            (3, 40, 50, get("k"), value("old")),
        ],
        "linearizable/get/stale",
        "get(k) by c3 returned \"old\" at 0.050s, \
         but get(k) by c2 had returned \"new\" at 0.030s and nothing wrote \"old\" after it",
    );
}

#[test]
fn lost_write_is_reported_as_missing() {
    assert_reason(
        &[(1, 1, 2, put("k", "v"), DONE), (2, 3, 4, get("k"), NOTHING)],
        "linearizable/get/missing",
        "get(k) by c2 returned nothing at 0.004s, \
         but put(k, \"v\") had returned at 0.002s and nothing deleted k after it",
    );
}

#[test]
fn read_of_unwritten_value_is_reported() {
    assert_reason(
        &[(1, 1, 2, put("k", "v"), DONE), (2, 3, 4, get("k"), value("w"))],
        "linearizable/get/never-written",
        "get(k) by c2 returned \"w\" at 0.004s, but nothing ever wrote \"w\"",
    );
}

#[test]
fn read_of_a_future_write_is_reported() {
    assert_reason(
        &[(2, 3, 4, get("k"), value("v")), (1, 5, 6, put("k", "v"), DONE)],
        "linearizable/get/from-the-future",
        "get(k) by c2 returned \"v\" at 0.004s, but put(k, \"v\") by c1 was invoked only at 0.005s",
    );
}

#[test]
fn cas_that_succeeded_on_a_stale_value_is_reported() {
    assert_reason(
        &[
            (1, 1, 2, put("k", "a"), DONE),
            (1, 3, 4, delete("k"), DONE),
            (2, 5, 6, cas("k", "a", "b"), SWAPPED),
        ],
        "linearizable/cas/stale",
        "cas(k, \"a\", \"b\") by c2 returned swapped at 0.006s, \
         but delete(k) had returned at 0.004s and nothing wrote \"a\" after it",
    );
}

#[test]
fn cas_that_failed_despite_a_matching_value_is_reported() {
    let mut lines = vec![
        (1, 1, 2, put("k", "a"), DONE),
        (3, 3, 9, put("l", "z"), DONE),
        (2, 5, 6, cas("k", "a", "b"), REFUSED),
    ];
    assert_reason(
        &lines,
        "linearizable/cas/refused",
        "cas(k, \"a\", \"b\") by c2 returned not swapped at 0.006s, \
         but put(k, \"a\") had returned at 0.002s and nothing changed k after it",
    );
    lines.insert(1, (4, 1, 2, append("k", "!"), UNKNOWN));
    assert_eq!(judge_kv(&history(&lines), Budget::default()), Ok(Verdict::Ok));
}

#[test]
fn reordered_and_lost_appends_are_reported() {
    let lines = |read| {
        [
            (1, 1, 2, append("k", "a"), DONE),
            (2, 3, 4, append("k", "b"), DONE),
            (3, 5, 6, get("k"), value(read)),
        ]
    };
    assert_eq!(judge_kv(&history(&lines("ab")), Budget::default()), Ok(Verdict::Ok));
    assert_reason(
        &lines("ba"),
        "linearizable/get/stale",
        "get(k) by c3 returned \"ba\" at 0.006s, \
         but append(k, \"b\") had returned at 0.004s and nothing wrote \"ba\" after it",
    );
    assert_reason(
        &lines("b"),
        "linearizable/get/lost-append",
        "get(k) by c3 returned \"b\" at 0.006s, \
         but append(k, \"a\") had returned at 0.002s and nothing overwrote k after it",
    );
}

#[test]
fn scan_that_misses_a_key_is_reported() {
    let pairs = vec![(Bytes::from("k1"), Bytes::from("v"))];
    let lines = [
        (1, 1, 2, put("k1", "v"), DONE),
        (1, 3, 4, put("k2", "w"), DONE),
        (2, 5, 6, scan("k1", "k3"), Some(Ret::Pairs(pairs))),
        (3, 1, 9, get("k7"), NOTHING),
    ];
    assert_reason(
        &lines,
        "linearizable/scan/missing",
        "scan(k1..k3) by c2 returned no k2 at 0.006s, \
         but put(k2, \"w\") had returned at 0.004s and nothing deleted k2 after it",
    );
    assert_eq!(violation(&lines).keys, ["k1", "k2"]);
}

#[test]
fn violation_without_a_specific_cause_gets_a_generic_description() {
    assert_reason(
        &[
            (1, 1, 100, put("k", "a"), DONE),
            (2, 1, 100, put("k", "b"), DONE),
            (3, 10, 20, get("k"), value("a")),
            (3, 30, 40, get("k"), value("b")),
            (3, 50, 60, get("k"), value("a")),
        ],
        "linearizable/get/no-order",
        "no order of the 5 operations on k explains that get(k) by c3 returned \"a\" at 0.060s",
    );
}

/// A reason proves a violation, so no operation of a linearizable history may have one.
#[test]
fn explainer_blames_no_operation_in_linearizable_kv_histories() {
    let mut judged = 0;
    for seed in 0..3_000 {
        let mut draw = Draw(seed);
        let mut weight = |max: u32| draw.below(max + 1);
        let workload = Workload {
            clients: 3,
            operations: 12,
            keys: 2,
            mix: Mix {
                get: 3,
                put: weight(3),
                append: weight(3),
                delete: weight(1),
                cas: weight(3),
                scan: weight(1),
                decide: weight(1),
            },
            values: Values::Few(&["a", "b", "ab", ""]),
            unknown_per_mille: weight(300),
            flaw: Flaw::None,
        };
        let history = generate::kv(&workload, seed);
        for part in split(&history, &Kv::default()).expect("the history should be well formed") {
            for operation in 0..part.answered {
                assert_eq!(
                    Kv::reason(&part, &Kv::default(), operation),
                    None,
                    "seed {seed}: no violation cause should be found in a valid history"
                );
                judged += 1;
            }
        }
    }
    assert!(judged > 20_000);
}

#[test]
fn explanations_have_a_bounded_size() {
    let long = "x".repeat(1_000);
    let mut lines: Vec<TimedOperation> =
        (2..60).map(|client| (client, 1, 5_000, put("k", &format!("{client}{long}")), DONE)).collect();
    lines.push((1, 10, 20, get("k"), value(&format!("1{long}"))));
    let violation = violation(&lines);
    assert!(violation.window.len() <= 12);
    assert!(violation.window.iter().chain([&violation.to_string()]).all(|line| line.len() < 400));
}

/// Thirty concurrent appends have 2^30 subsets, and no order shows the first append twice. A concurrent delete prevents
/// a quick refutation.
fn exponential_history(key: &str) -> Vec<TimedOperation> {
    let mut lines: Vec<TimedOperation> =
        (2..32).map(|client| (client, 1, 1_000, append(key, &format!("{client}.")), DONE)).collect();
    let read: String = (1..32).map(|client| format!("{}.", client.max(2))).collect();
    lines.push((1, 2_000, 3_000, get(key), value(&read)));
    lines.push((32, 1, 1_000, delete(key), DONE));
    lines
}

#[test]
fn exponential_search_stops_at_its_budget_with_an_unknown_verdict() {
    for steps in [0, 1, 1_000, 500_000] {
        match judge_kv(&history(&exponential_history("k")), Budget { steps })
            .expect("the history should be well formed")
        {
            Verdict::Unknown(exhausted) => {
                assert!(exhausted.steps < steps + 1_000, "the search overran its budget: {exhausted}");
                assert!(
                    exhausted.linearized < exhausted.operations,
                    "an unfinished search should not report all operations as ordered: {exhausted}"
                );
            }
            other => panic!("expected an exhausted budget, got {other}"),
        }
    }
}

#[test]
fn read_of_an_unwritten_value_is_found_despite_an_exponential_search() {
    let mut lines = exponential_history("k");
    lines[30].4 = value("31.impossible");
    let Verdict::Violation(violation) =
        judge_kv(&history(&lines), Budget { steps: 10_000 }).expect("the history should be well formed")
    else {
        panic!("expected a violation for the unwritten value")
    };
    assert_eq!(violation.reason.kind, "never-written");
}

/// The search of the hard part never ends.
#[test]
fn slow_search_on_one_key_does_not_hide_a_violation_on_another() {
    let mut lines = exponential_history("hard");
    for at in 0..40 {
        lines.push((40, 2 * at, 2 * at + 1, put("simple", &at.to_string()), DONE));
    }
    lines.push((40, 90, 91, get("simple"), value("7")));
    let Verdict::Violation(violation) =
        judge_kv(&history(&lines), Budget { steps: 10_000 }).expect("the history should be well formed")
    else {
        panic!("expected a violation on the key `simple`")
    };
    assert_eq!(violation.keys, ["simple"]);
}

#[test]
fn malformed_histories_are_refused() {
    let parse = |text: &str| {
        serde_json::from_str::<History<Op, Ret>>(text).expect("the test history should deserialise")
    };
    let event = |time: u64, client: u16, op: u32, kind: &str| {
        format!("{{\"time\":{time},\"client\":{client},\"op\":{op},\"kind\":{kind}}}")
    };
    let ask = r#"{"Invoke":{"Delete":{"key":[107]}}}"#;
    let done = r#"{"Return":{"Ok":"Done"}}"#;
    let judged = |operations: u32, events: &[String]| {
        let text = format!("{{\"events\":[{}],\"operations\":{operations}}}", events.join(","));
        judge_kv(&parse(&text), Budget::default())
    };
    let (op, client) = (OpId(0), ClientId(1));
    assert_eq!(judged(1, &[event(1, 1, 0, ask), event(2, 1, 0, done)]), Ok(Verdict::Ok));
    assert_eq!(
        judged(1, &[event(1, 1, 0, ask), event(2, 1, 0, done), event(3, 1, 0, done)]),
        Err(Malformed::NotAwaited { event: 2, client, op })
    );
    assert_eq!(judged(1, &[event(1, 1, 0, done)]), Err(Malformed::NotAwaited { event: 0, client, op }));
    assert_eq!(
        judged(1, &[event(1, 1, 0, ask), event(2, 2, 0, done)]),
        Err(Malformed::NotAwaited { event: 1, client: ClientId(2), op })
    );
    assert_eq!(
        judged(2, &[event(1, 1, 0, ask), event(2, 1, 1, ask)]),
        Err(Malformed::Busy { event: 1, client, op: OpId(1), open: op })
    );
    assert_eq!(
        judged(1, &[event(1, 1, 0, ask), event(2, 2, 0, ask)]),
        Err(Malformed::InvokedTwice { event: 1, op })
    );
    assert_eq!(judged(1, &[event(1, 1, 3, ask)]), Err(Malformed::Unnumbered { event: 0, op: OpId(3) }));
    assert_eq!(
        judged(1, &[event(5, 1, 0, ask), event(4, 1, 0, done)]),
        Err(Malformed::Backwards { event: 1 })
    );
}

#[test]
fn failed_operations_have_no_effect() {
    let mut history = history(&[(1, 1, 2, put("k", "a"), DONE)]);
    let failed = history.invoke(Time(3_000_000), ClientId(1), put("k", "b"));
    history.complete(Time(4_000_000), ClientId(1), failed, Outcome::Fail);
    let read = history.invoke(Time(5_000_000), ClientId(1), get("k"));
    let mut good = history.clone();
    good.complete(Time(6_000_000), ClientId(1), read, Outcome::Ok(Ret::Value(Some("a".into()))));
    history.complete(Time(6_000_000), ClientId(1), read, Outcome::Ok(Ret::Value(Some("b".into()))));
    assert_eq!(judge_kv(&good, Budget::default()), Ok(Verdict::Ok));
    assert!(matches!(judge_kv(&history, Budget::default()), Ok(Verdict::Violation(_))));
}

/// The read may miss the write only if it is invoked before the write returns.
#[test]
fn event_order_breaks_ties_between_equal_times() {
    let judged = |read_first: bool| {
        let (time, mut history) = (Time(7), History::default());
        let write = history.invoke(time, ClientId(1), put("k", "v"));
        let early = read_first.then(|| history.invoke(time, ClientId(2), get("k")));
        history.complete(time, ClientId(1), write, Outcome::Ok(Ret::Done));
        let read = early.unwrap_or_else(|| history.invoke(time, ClientId(2), get("k")));
        history.complete(time, ClientId(2), read, Outcome::Ok(Ret::Value(None)));
        judge_kv(&history, Budget::default())
    };
    assert_eq!(judged(true), Ok(Verdict::Ok));
    assert!(matches!(judged(false), Ok(Verdict::Violation(_))));
}

#[test]
fn keys_are_checked_together_only_if_an_answered_scan_covers_them() {
    let empty = || Some(Ret::Pairs(Vec::new()));
    let history = history(&[
        (1, 1, 2, get("a"), NOTHING),
        (1, 3, 4, get("b"), NOTHING),
        (1, 5, 6, get("c"), NOTHING),
        (1, 7, 8, get("d"), NOTHING),
        (1, 9, 10, scan("a", "b1"), empty()),
        (1, 11, 12, scan("x", "z"), empty()),
        // This scan never got an answer, so `split` ignores it and does not group the keys in its range.
        (2, 1, 12, scan("a", "z"), UNKNOWN),
    ]);
    let start = Kv::default();
    let parts = split(&history, &start).expect("the history should be well formed");
    let names: Vec<String> = parts.iter().map(|part| part.name()).collect();
    assert_eq!(names, ["c", "d", "no key", "a and b"]);
    assert_eq!(judge_kv(&history, Budget::default()), Ok(Verdict::Ok));
}

#[test]
fn supplied_order_is_accepted_only_if_it_is_a_valid_linearization() {
    let history = history(&[
        (1, 1, 10, put("k", "a"), DONE),
        (2, 2, 3, get("k"), NOTHING),
        (3, 4, 5, append("k", "b"), UNKNOWN),
        (2, 11, 12, get("k"), value("ab")),
    ]);
    let judged = |order: &[u32]| {
        let order: Vec<OpId> = order.iter().copied().map(OpId).collect();
        witness(&history, &Kv::default(), &order).expect("the history should be well formed")
    };
    assert!(judged(&[1, 0, 2, 3]));
    assert!(!judged(&[0, 1, 2, 3]), "an order in which op1 wrongly reads \"a\" should be rejected");
    assert!(!judged(&[1, 0, 3]), "an order in which op3 reads \"a\" instead of \"ab\" should be rejected");
    assert!(!judged(&[1, 0, 2]), "an order that omits the answered op3 should be rejected");
    assert!(!judged(&[1, 0, 2, 2, 3]), "an order that repeats op2 should be rejected");
    assert!(!judged(&[1, 0, 2, 3, 4]), "an order with the nonexistent op4 should be rejected");
    let mut late = history.clone();
    let read = late.invoke(Time(13_000_000), ClientId(2), get("k"));
    late.complete(Time(14_000_000), ClientId(2), read, Outcome::Ok(Ret::Value(None)));
    let order: Vec<OpId> = [4, 1, 0, 2, 3].map(OpId).to_vec();
    assert_eq!(
        witness(&late, &Kv::default(), &order),
        Ok(false),
        "an order that puts op4 before operations that preceded it should be rejected"
    );
}

/// Twelve thousand operations with twenty unknown writes and scans over all keys need few steps.
#[test]
fn long_histories_are_checked_within_a_small_step_budget() {
    let workload = Workload {
        clients: 5,
        operations: 12_000,
        keys: 5,
        mix: Mix { get: 40, put: 25, append: 10, delete: 5, cas: 15, scan: 5, decide: 0 },
        values: Values::Unique { bytes_min: 16 },
        unknown_per_mille: 2,
        flaw: Flaw::None,
    };
    let budget = Budget { steps: 100_000 };
    for seed in 0..3 {
        let ok = generate::kv(&workload, seed);
        assert_eq!(judge_kv(&ok, budget), Ok(Verdict::Ok), "seed {seed}: the budget should suffice");
        let stale = Workload { flaw: Flaw::StaleRead { from: 11_000 }, ..workload };
        let verdict =
            judge_kv(&generate::kv(&stale, seed), budget).expect("the history should be well formed");
        assert!(matches!(verdict, Verdict::Violation(_)), "seed {seed}: expected a violation, got {verdict}");
    }
}
