//! Tests searches that exhaust their budget: the progress that they report, and what ends them early.

use contract::kv::{Op, Ret};
use contract::{ClientId, History, Outcome, Time};
use seedbed_checker::models::kv::Kv;
use seedbed_checker::{
    Budget, Consistency, Exhausted, Options, Stream, Verdict, judge_kv, judge_weak, judge_while,
};

/// A set of concurrent operations. Stages run one after the other. An operation without an answer has an unknown
/// outcome.
type ConcurrentOperations = Vec<(Op, Option<Ret>)>;

fn history(stages: &[ConcurrentOperations]) -> History<Op, Ret> {
    let mut history = History::default();
    for (stage, now) in stages.iter().zip((1..).step_by(2)) {
        let invoked: Vec<_> = (1..)
            .zip(stage)
            .map(|(client, (op, ret))| (client, history.invoke(Time(now), ClientId(client), op.clone()), ret))
            .collect();
        for (client, id, ret) in invoked {
            let outcome = ret.clone().map_or(Outcome::Unknown, Outcome::Ok);
            history.complete(Time(now + 1), ClientId(client), id, outcome);
        }
    }
    history
}

fn put(key: &str, value: &str) -> (Op, Option<Ret>) {
    (Op::Put { key: key.into(), value: value.into() }, Some(Ret::Done))
}

fn append(key: &str, value: &str) -> (Op, Option<Ret>) {
    (Op::Append { key: key.into(), value: value.into() }, Some(Ret::Done))
}

fn get(key: &str, value: &str) -> (Op, Option<Ret>) {
    (Op::Get { key: key.into() }, Some(Ret::Value(Some(value.into()))))
}

/// Concurrent appends, the first two of equal values, then a read that shows that value three times and lacks the last
/// one. Nearly every subset of the appends gives a different state. A concurrent delete prevents a quick refutation.
fn hard(key: &str, appends: usize) -> [ConcurrentOperations; 2] {
    let mut stage: ConcurrentOperations =
        (0..appends).map(|number| append(key, &format!("{}.", number.max(1)))).collect();
    stage.push((Op::Delete { key: key.into() }, Some(Ret::Done)));
    let read: String = (0..appends).map(|number| format!("{}.", number.max(2) - 1)).collect();
    [stage, vec![get(key, &read)]]
}

fn exhausted(stages: &[ConcurrentOperations], steps: u64) -> Exhausted {
    match judge_kv(&history(stages), Budget { steps }).expect("the history should be well formed") {
        Verdict::Unknown(exhausted) => exhausted,
        other => panic!("expected an exhausted budget, got {other}"),
    }
}

/// One part needs no search, one a short one, and two searches do not end.
#[test]
fn exhausted_budget_reports_steps_and_progress() {
    let mut stages: Vec<ConcurrentOperations> = vec![vec![put("blocks", "a")], vec![get("blocks", "a")]];
    stages.extend(hard("first", 20));
    stages.extend(hard("second", 20));
    // With two identical appends, the checker cannot tell which one a read observed. This key therefore needs a short
    // search.
    stages.push(vec![append("search", "a"), append("search", "a"), put("search", "")]);
    stages.push(vec![get("search", "aa")]);
    let describe = |steps| exhausted(&stages, steps).to_string();
    let expected = [
        "out of steps after 296 steps, with 2 of 50 operations in order",
        "out of steps after 10000 steps, with 48 of 50 operations in order",
        "out of steps after 100000 steps, with 48 of 50 operations in order",
    ];
    assert_eq!([0, 10_000, 100_000].map(describe), expected);
}

/// The callback is polled between turns. If it never cancels, the verdict is the usual one.
#[test]
fn callback_can_cancel_a_check() {
    let (history, options) =
        (history(&hard("k", 20)), Options { budget: Budget { steps: 100_000 }, witness: None });
    let judged = |goes_on: &mut dyn FnMut() -> bool| {
        judge_while(&history, &Kv::default(), &options, goes_on).expect("the history should be well formed")
    };
    let mut asked = 0;
    let whole = judged(&mut || {
        asked += 1;
        true
    });
    assert_eq!(whole, Some(judge_kv(&history, options.budget).expect("the history should be well formed")));
    assert!(asked > 3, "the cancel callback should run once per time slice, but ran only {asked} times");
    let mut left = 3;
    let ended = judged(&mut || {
        left -= 1;
        left > 0
    });
    assert_eq!((ended, left), (None, 0));
}

/// A scan disables the register path, and the search never passes the first stage. The judge must find the impossible
/// scan among the later answers.
#[test]
fn stuck_search_still_reports_a_later_read_of_an_unwritten_value() {
    let mut stages: Vec<ConcurrentOperations> = hard("a", 20).into();
    let pairs = Ret::Pairs(vec![("a".into(), "x".into())]);
    stages.push(vec![(Op::Scan { from: "a".into(), to: "c".into() }, Some(pairs))]);
    let verdict =
        judge_kv(&history(&stages), Budget { steps: 20_000 }).expect("the history should be well formed");
    let Verdict::Violation(violation) = verdict else {
        panic!("expected a violation for the unwritten value, got {verdict}")
    };
    assert_eq!(violation.signature(), "linearizable/scan/never-written");
}

/// A quarter of the budget goes to linearizability. Deriving the ordering constraints costs steps too.
#[test]
fn sequential_consistency_check_respects_the_budget() {
    let stages = hard("k", 20);
    let describe = |steps| {
        let verdict =
            judge_weak(&history(&stages), &Kv::default(), Consistency::Sequential, Budget { steps });
        verdict.expect("the history should be well formed").to_string()
    };
    let expected = [
        "unknown: out of steps after 0 steps, with 0 of 22 operations in order",
        "unknown: out of steps after 10000 steps, with 21 of 22 operations in order",
    ];
    assert_eq!([0, 10_000].map(describe), expected);
}

/// The reported progress includes the operations of earlier stretches.
#[test]
fn streaming_checker_reports_its_progress_when_out_of_budget() {
    let mut stages: Vec<ConcurrentOperations> =
        (0..10).map(|number| vec![put("k", &number.to_string())]).collect();
    stages.extend(hard("k", 20));
    let describe = |steps| {
        let mut stream = Stream::by_key(Kv::default(), Budget { steps }).with_stretch(5);
        for event in history(&stages).events() {
            assert!(stream.event(event).expect("the history should be well formed").is_none());
        }
        stream.finish().to_string()
    };
    let expected = [
        "unknown: out of steps after 0 steps, with 0 of 5 operations in order",
        "unknown: out of steps after 10018 steps, with 10 of 32 operations in order",
    ];
    assert_eq!([0, 10_000].map(describe), expected);
}
