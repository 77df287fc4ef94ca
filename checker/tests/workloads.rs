//! Tests Jepsen's ordinary workloads, on fixed cases and against their definitions.

use seedbed_checker::formats::{Kind, Recording, jepsen_log, jsonl};
use seedbed_checker::generate::Draw;
use seedbed_checker::models::{AnyModel, Model, TransactionModel, UnimplementedModel, eventual_set};
use seedbed_checker::{Budget, Consistency, Verdict};
use serde_json::{Value, json};

/// A history from events such as `0 :invoke :add 1`, separated by semicolons.
fn history(events: &str) -> Recording {
    jepsen_log::read(&events.replace(';', "\n")).unwrap_or_else(|error| panic!("{error} in {events}"))
}

/// "ok", or the kind of the violation.
fn kind(verdict: Verdict) -> String {
    match verdict {
        Verdict::Ok => "ok".to_owned(),
        Verdict::Violation(violation) => violation.reason.kind,
        Verdict::Unknown(exhausted) => panic!("the history should be decided: {exhausted}"),
    }
}

fn verdict(model: &str, recording: &Recording, promise: Consistency) -> Verdict {
    let model = Model::named(model).expect("the model should exist");
    model.judge_weak(recording, promise, Budget::default()).expect("the model has these operations").verdict
}

fn judged(model: &str, events: &str) -> String {
    kind(verdict(model, &history(events), Consistency::Linearizable))
}

/// Random events of three clients. `operation` draws a name, an argument and an answer.
fn random_events(draw: &mut Draw, mut operation: impl FnMut(&mut Draw) -> [String; 3]) -> String {
    let mut open: [Option<[String; 3]>; 3] = Default::default();
    let mut events = String::new();
    for _ in 0..4 + draw.below(10) {
        let process = draw.below(3) as usize;
        events += &match open[process].take() {
            Some([f, _, answer]) => {
                let kind = ["info", "fail"].get(draw.below(10) as usize).unwrap_or(&"ok");
                format!("{process} :{kind} :{f} {answer};")
            }
            None => {
                let [f, argument, _] = open[process].insert(operation(draw));
                format!("{process} :invoke :{f} {argument};")
            }
        };
    }
    events
}

#[test]
fn register_verdicts_do_not_depend_on_the_type_of_values() {
    let promises = [Consistency::Linearizable, Consistency::Sequential];
    for seed in 0..3_000 {
        let events = random_events(&mut Draw(seed), |draw| {
            let [a, b] = [(); 2].map(|()| ["A", "B", "C"][draw.below(3) as usize]);
            match draw.below(3) {
                0 => ["read", "nil", a].map(String::from),
                1 => ["write", a, a].map(String::from),
                _ => [
                    "cas".to_owned(),
                    format!("[{a} {b}]"),
                    ["true", "false"][draw.below(2) as usize].to_owned(),
                ],
            }
        });
        let holds = |[a, b, c]: [&str; 3], initial: Value| {
            let mut recording = history(&events.replace('A', a).replace('B', b).replace('C', c));
            recording.initial = initial;
            promises.map(|promise| kind(verdict("cas-register", &recording, promise)) == "ok")
        };
        let expected = holds(["1", "2", "3"], json!(1));
        assert_eq!(holds(["nil", "1.5", "\"1.5\""], Value::Null), expected, "{events}");
        assert_eq!(holds(["{:a 1}", "nil", "[1 2 3]"], json!({"a": 1})), expected, "{events}");
    }
}

#[test]
fn cas_cannot_find_a_value_that_only_it_writes() {
    let recording = history("0 :invoke :cas [2 2]; 0 :ok :cas [2 2]");
    for promise in [Consistency::Sequential, Consistency::MonotonicReads] {
        assert_eq!(kind(verdict("cas-register", &recording, promise)), "never-written", "{promise}");
    }
}

#[test]
fn violation_shows_a_register_value_as_it_was_recorded() {
    let recording = history("0 :invoke :read nil; 0 :ok :read {:a true}");
    assert_eq!(
        verdict("register", &recording, Consistency::Linearizable).to_string(),
        r#"violation: read by c0 returned {"a":true} at 0.002s, but nothing ever wrote {"a":true}"#
    );
}

#[test]
fn transactions_may_be_named_read_and_write() {
    let model = TransactionModel::named("long-fork").expect("the model should exist");
    let holds = |recording: &Recording| {
        model.judge(recording).expect("all operations are transactions").report.holds(model.level)
    };
    let completed =
        "0 :ok :write [[:w 0 1]]; 1 :ok :write [[:w 1 1]]; 2 :ok :read [[:r 0 1] [:r 1 nil] [:r 2 nil]]";
    assert!(holds(&history(completed)));
    assert!(!holds(&history(&format!("{completed}; 3 :ok :read [[:r 0 nil] [:r 1 1]]"))));
    assert!(holds(&history("0 :invoke :write [[:w 0 1]]; 0 :info :write nil")));
    let own = r#"{"client":0,"type":"invoke","f":"read","value":[["r",0,null]]}"#;
    assert!(holds(&jsonl::read(own).expect("the event should parse")));
}

#[test]
fn drain_takes_every_element_in_order() {
    let filled = "0 :invoke :enqueue 1; 0 :ok :enqueue 1; 0 :invoke :enqueue 2; 0 :ok :enqueue 2;\
        0 :invoke :enqueue 3; 0 :ok :enqueue 3";
    let alone = |answer: &str| format!("{filled}; 1 :invoke :drain nil; 1 :ok :drain {answer}");
    let two =
        |a: &str, b: &str| format!("{filled}; 1 :invoke :drain nil; 2 :invoke :drain nil; 1 {a}; 2 {b}");
    for (events, fifo, any) in [
        (alone("[1 2 3]"), "ok", "ok"),
        (alone("[1 3 2]"), "overtaken", "ok"),
        (alone("[1 2]"), "not-empty", "not-empty"),
        (alone("[1 2 3 3]"), "twice", "twice"),
        (alone("[1 2 3 4]"), "never-enqueued", "never-enqueued"),
        (two(":ok :drain [1 3]", ":ok :drain [2]"), "ok", "ok"),
        (two(":ok :drain [2 1]", ":ok :drain [3]"), "overtaken", "ok"),
        (two(":ok :drain [1 2]", ":fail :drain nil"), "not-empty", "not-empty"),
        (two(":ok :drain [3]", ":info :drain nil"), "ok", "ok"),
    ] {
        assert_eq!([judged("queue", &events), judged("unordered-queue", &events)], [fifo, any], "{events}");
    }
    let model = Model::named("queue").expect("the model should exist");
    let lost = model.judge(&history(&alone("[1 2]")), Budget::default()).expect("a queue has drains");
    let Verdict::Violation(violation) = lost.verdict else { panic!("an element is lost") };
    assert_eq!((lost.operations, lost.answered, lost.line, violation.failing.0), (4, 4, Some(7), 3));
    let error = model.judge(&history(&alone("7")), Budget::default()).expect_err("a drain returns a list");
    assert_eq!(error.to_string(), "line 8: expected a list, found 7");
}

#[test]
fn lost_element_is_found_among_long_concurrent_drains() {
    let enqueues: String =
        (0..2_000).map(|n| format!("0 :invoke :enqueue {n}; 0 :ok :enqueue {n};")).collect();
    let every_other = |from: u32| (from..2_000).step_by(2).map(|n| format!("{n} ")).collect::<String>();
    for (from, is_ok) in [(1, true), (3, false)] {
        let drains = format!("1 :ok :drain [{}]; 2 :ok :drain [{}]", every_other(0), every_other(from));
        let events = format!("{enqueues} 1 :invoke :drain nil; 2 :invoke :drain nil; {drains}");
        for model in ["queue", "unordered-queue"] {
            assert_eq!(judged(model, &events) == "ok", is_ok, "{model}");
        }
    }
}

/// An operation on a queue, as single steps.
#[derive(Clone)]
struct QueueSteps {
    call: usize,
    /// `None` if the outcome is unknown.
    end: Option<usize>,
    f: String,
    /// The elements of the remaining steps, the next one last. Null stands for an empty queue.
    steps: Vec<Value>,
}

/// Whether some interleaving of the steps explains all answers.
fn has_interleaving(queue: &[Value], operations: &[QueueSteps], is_fifo: bool) -> bool {
    let waiting = operations.iter().filter(|operation| !operation.steps.is_empty());
    let Some(first_end) = waiting.filter_map(|operation| operation.end).min() else { return true };
    (0..operations.len()).filter(|index| operations[*index].call < first_end).any(|index| {
        let mut rest = operations.to_vec();
        let Some(element) = rest[index].steps.pop() else { return false };
        let QueueSteps { end, f, .. } = &operations[index];
        if f == "enqueue" {
            return has_interleaving(&[queue, &[element]].concat(), &rest, is_fifo);
        }
        if end.is_some() && element.is_null() {
            return queue.is_empty() && has_interleaving(queue, &rest, is_fifo);
        }
        let places = 0..if is_fifo { queue.len().min(1) } else { queue.len() };
        places
            .filter(|place| end.is_none() || queue[*place] == element)
            .any(|place| has_interleaving(&[&queue[..place], &queue[place + 1..]].concat(), &rest, is_fifo))
    })
}

fn queue_steps(recording: &Recording) -> Vec<QueueSteps> {
    let records = recording.records();
    let invocations = records.iter().enumerate().filter(|(_, record)| record.kind == Kind::Invoke);
    let operations = invocations.map(|(call, invoked)| {
        let end = (call + 1..records.len()).find(|end| records[*end].process == invoked.process);
        let steps = match (invoked.f.as_str(), end.map(|end| (records[end].kind, &records[end].value))) {
            (_, Some((Kind::Fail, _))) => Vec::new(),
            ("enqueue", _) => vec![invoked.value.clone()],
            ("dequeue", Some((_, answer))) => vec![answer.clone()],
            ("dequeue", None) => vec![Value::Null],
            (_, Some((Kind::Ok, Value::Array(all)))) => {
                all.iter().chain([&Value::Null]).rev().cloned().collect()
            }
            _ => vec![Value::Null; records.len()],
        };
        QueueSteps {
            call,
            end: end.filter(|end| records[*end].kind == Kind::Ok),
            f: invoked.f.clone(),
            steps,
        }
    });
    operations.collect()
}

#[test]
fn queues_with_drains_agree_with_brute_force() {
    let mut valid = 0;
    for seed in 0..5_000 {
        let (mut next, mut queued) = (1, vec![0]);
        let events = random_events(&mut Draw(seed), |draw| {
            let choice = draw.below(4);
            let mut take = || {
                let index = draw.below(queued.len() as u32 + 1) as usize;
                (index < queued.len()).then(|| queued.remove(index).to_string())
            };
            match choice {
                0 => ["dequeue".to_owned(), "nil".to_owned(), take().unwrap_or("nil".to_owned())],
                1 => {
                    let taken: Vec<String> = (0..3).filter_map(|_| take()).collect();
                    ["drain".to_owned(), "nil".to_owned(), format!("[{}]", taken.join(" "))]
                }
                _ => {
                    next += 1;
                    queued.push(next);
                    ["enqueue".to_owned(), next.to_string(), next.to_string()]
                }
            }
        });
        let mut recording = history(&events);
        recording.initial = json!([0]);
        for (model, is_fifo) in [("queue", true), ("unordered-queue", false)] {
            let expected = has_interleaving(&[json!(0)], &queue_steps(&recording), is_fifo);
            let found = verdict(model, &recording, Consistency::Linearizable);
            assert_eq!(found == Verdict::Ok, expected, "{model}: {found} in {events}");
            valid += u32::from(expected);
        }
    }
    assert!((2_000..9_000).contains(&valid), "{valid} of 10 000 are valid: both verdicts should be common");
}

#[test]
fn broadcast_adds_to_a_set() {
    let read = "0 :invoke :broadcast 1; 0 :ok :broadcast 1; 1 :invoke :read nil; 1 :ok :read";
    assert_eq!(judged("set-full", &format!("{read} [1]")), "ok");
    assert_eq!(judged("set", &format!("{read} nil")), "lost");
}

#[test]
fn eventual_set_allows_stale_reads_but_no_loss() {
    let eventual = |recording: &Recording| {
        let sets = eventual_set::judge(recording).expect("the history has only adds and reads");
        let kind = kind(sets.judged.verdict);
        if kind == "ok" && !sets.has_stable_elements { "unknown".to_owned() } else { kind }
    };
    let read = |answer: &str| format!("9 :invoke :read nil; 9 :ok :read {answer};");
    let add = |end: &str| format!("0 :invoke :add 1; 0 :{end} :add 1;");
    let keyed = |answer: &str| {
        "0 :invoke :add [:a 1]; 0 :ok :add [:a 1]; 0 :invoke :read [:a nil]; 0 :ok :read [:a [1]];\
         0 :invoke :add [:b 1]; 0 :ok :add [:b 1]; 0 :invoke :read [:b nil]; 0 "
            .to_owned()
            + answer
    };
    for (events, expected) in [
        (add("ok") + &read("[]") + &read("[1]"), "ok"),
        (add("ok") + &read("[1]") + &read("[]") + &read("[1]"), "ok"),
        (add("ok") + &read("[1]") + &read("[]"), "lost"),
        (add("ok") + &read("[]"), "lost"),
        (add("info") + &read("[1]") + &read("[]"), "lost"),
        (add("info") + &read("[]"), "unknown"),
        (add("ok"), "unknown"),
        (format!("0 :invoke :add 1; {} 0 :ok :add 1", read("[]")), "unknown"),
        // The read that is invoked last decides, not the one that returns last.
        (format!("{} 1 :invoke :read nil; {} 1 :ok :read []", add("ok"), read("[1]")), "ok"),
        (format!("{} 1 :invoke :read nil; {} 1 :ok :read [1]", add("ok"), read("[]")), "lost"),
        (add("fail") + &read("[1]"), "failed-write"),
        (add("ok") + &read("[1 2]"), "never-added"),
        (add("ok") + &read("[1 1]"), "twice"),
        (read("[1]") + &add("ok"), "from-the-future"),
        (keyed(":ok :read [:b [1]]"), "ok"),
        (keyed(":ok :read [:b []]"), "lost"),
        (keyed(":info :read nil"), "unknown"),
    ] {
        assert_eq!(eventual(&history(&events)), expected, "{events}");
    }
    for (events, expected) in [(read("[]") + &read("[1]"), "ok"), (read("[1]") + &read("[]"), "lost")] {
        let mut recording = history(&events);
        recording.initial = json!([1]);
        assert_eq!(eventual(&recording), expected, "{events}");
    }
    let error = eventual_set::judge(&history("0 :invoke :remove 1")).expect_err("the set only grows");
    assert_eq!(error.to_string(), "line 1: expected one of the operations add, read, found remove");
}

#[test]
fn names_of_other_tools_find_a_model_or_say_that_it_is_missing() {
    assert_eq!(Model::named("mutex").map(|model| model.name), Some("lock"));
    assert_eq!(TransactionModel::named("wr").map(|model| model.name), Some("rw-register"));
    assert_eq!(AnyModel::named("fifo-queue").map(AnyModel::name), Some("queue"));
    for UnimplementedModel { name, .. } in UnimplementedModel::ALL {
        let error = Recording::default().any_model(Some(name)).expect_err("the model is missing");
        assert!(error.to_string().contains("is not implemented"), "{error}");
    }
}
