//! Tests the models of Maelstrom's workloads.

use std::time::Duration;

use seedbed_checker::formats::{Recording, edn};
use seedbed_checker::generate::Draw;
use seedbed_checker::models::{AnyModel, Model};
use seedbed_checker::rules::{Flaw, SetStatistics, overlooked_by_maelstrom};
use seedbed_checker::{Budget, Verdict};

/// A history of operations in turn, such as `0 add 1 = ok 1`, separated by semicolons. Each event takes a second.
fn history(operations: &str) -> Recording {
    let mut text = String::new();
    for (second, operation) in (0_u64..).step_by(2).zip(operations.split_terminator(';')) {
        let (asked, ended) = operation.trim().split_once(" = ").expect("an operation has an end");
        let [process, f, argument] = Vec::from_iter(asked.splitn(3, ' '))[..] else { panic!("{asked}") };
        let (kind, answer) = ended.split_once(' ').unwrap_or((ended, argument));
        for (second, kind, value) in [(second, "invoke", argument), (second + 1, kind, answer)] {
            text += &format!(
                "{{:process {process} :type :{kind} :f :{f} :value {value} :time {second}000000000}}\n"
            );
        }
    }
    edn::read(&text).unwrap_or_else(|error| panic!("{error} in {text}"))
}

/// "ok", the reason why the history shows nothing, or the kind of the violation.
fn judged(model: &str, operations: &str) -> String {
    let (model, recording) = (Model::named(model).expect("the model should exist"), history(operations));
    match model.judge(&recording, Budget::default()).expect("the model has these operations").verdict {
        Verdict::Ok => model.missing_evidence(&recording).unwrap_or("ok").to_owned(),
        Verdict::Violation(violation) => violation.reason.kind,
        Verdict::Unknown(_) => "unknown".to_owned(),
    }
}

fn is_overlooked(model: &str, operations: &str) -> bool {
    let (model, recording) = (Model::named(model).expect("the model should exist"), history(operations));
    let judged = model.judge(&recording, Budget::default()).expect("the model has these operations");
    let Verdict::Violation(violation) = judged.verdict else { panic!("{operations} should be a violation") };
    overlooked_by_maelstrom(AnyModel::Object(model), &recording, &Flaw::Object(violation.reason)).is_some()
}

#[test]
fn echo_needs_its_payload_and_an_id_is_new() {
    assert_eq!(judged("echo", r#"0 echo "a" = ok {:type "echo_ok" :echo "a"}; 0 echo "b" = ok "b""#), "ok");
    assert_eq!(judged("echo", r#"0 echo "a" = ok {:echo "b"}"#), "changed");
    assert_eq!(judged("echo", r#"0 echo "a" = fail"#), "refused");
    assert_eq!(judged("echo", r#"0 echo "a" = info"#), "ok");
    assert_eq!(
        judged("unique-ids", r#"0 generate nil = ok 1; 0 generate nil = ok "1"; 0 generate nil = fail"#),
        "ok"
    );
    assert_eq!(judged("unique-ids", "0 generate nil = ok [1 2]; 1 generate nil = ok [1 2]"), "duplicate");
}

#[test]
fn job_counts_each_word_in_one_part() {
    let job = |parts| judged("word-count", &format!(r#"0 count ["a b" "a" ""] = ok {parts}"#));
    assert_eq!(job(r#"[{"a" 2} {"b" 1} {}]"#), "ok");
    assert_eq!(job(r#"[{"a" 2}]"#), "wrong-count");
    assert_eq!(job(r#"[{"a" 2 "b" 1 "c" 1}]"#), "wrong-count");
    assert_eq!(job(r#"[{"a" 1} {"a" 1 "b" 1}]"#), "repeated");
    assert_eq!(job(r#"[{"a" 2 "b" 1} nil]"#), "malformed");
}

#[test]
fn final_read_of_a_counter_is_the_sum_of_a_subset() {
    let mut draw = Draw(1);
    for _ in 0..100 {
        let (mut adds, mut sums) = (String::new(), vec![0]);
        for _ in 0..draw.below(6) {
            let (delta, kind) =
                (draw.below(11) as i64 - 5, ["ok", "fail", "info", "info"][draw.below(4) as usize]);
            adds += &format!("0 add {delta} = {kind};");
            let with = Vec::from_iter(sums.iter().map(|sum| sum + delta).filter(|_| kind != "fail"));
            sums.retain(|_| kind != "ok");
            sums.extend(with);
        }
        for value in -12..12 {
            let expected = if sums.contains(&value) { "ok" } else { "wrong-sum" };
            let operations = format!(
                "2 read nil = ok 99; 0 add 0 = ok; {adds} 1 read nil = ok 99; 1 read nil = ok {value}"
            );
            assert_eq!(judged("pn-counter", &operations), expected, "{operations}");
        }
    }
    assert_eq!(
        judged("g-counter", "0 add 1 = ok; 0 read nil = ok 0; 0 read nil = fail"),
        "no final read was answered"
    );
    let doubling: String = (1..20).map(|power| format!("0 add {} = info;", 3_i64.pow(power))).collect();
    assert_eq!(judged("g-counter", &format!("{doubling} 0 read nil = ok 0")), "unknown");
}

#[test]
fn set_is_stricter_than_maelstrom_and_says_so() {
    let cases = [
        ("1 read nil = ok []; 1 read nil = ok [7]", "ok", None),
        ("1 read nil = ok [7]; 2 read nil = ok nil", "lost", Some(false)),
        ("2 read nil = ok []; 1 read nil = ok [7]", "lost", Some(true)),
        ("1 read nil = ok [7 8]", "never-added", Some(true)),
        ("1 read nil = ok [7 {}]", "never-added", Some(true)),
        ("1 read nil = ok [7 7]", "twice", Some(true)),
        ("1 read nil = fail", "no final read shows an element", None),
    ];
    for (reads, expected, maelstrom_passes) in cases {
        let operations = format!("0 broadcast 7 = ok; {reads}");
        assert_eq!(judged("broadcast", &operations), expected, "{reads}");
        assert!(
            maelstrom_passes.is_none_or(|passes| passes == is_overlooked("broadcast", &operations)),
            "{reads}"
        );
    }
}

#[test]
fn false_refusal_of_a_register_is_overlooked_but_a_stale_value_is_not() {
    assert!(is_overlooked("lin-kv", "0 write 1 = ok; 0 read nil = ok nil"));
    assert!(!is_overlooked("lin-kv", "0 write 1 = ok; 0 write 2 = ok; 0 read nil = ok 1"));
}

#[test]
fn signature_holds_no_key() {
    let stale = history("0 write [7 1] = ok; 0 write [7 2] = ok; 0 read [7 nil] = ok [7 1]");
    let judged = Model::named("lin-kv").expect("the model should exist").judge(&stale, Budget::default());
    let Ok(Verdict::Violation(violation)) = judged.map(|it| it.verdict) else { panic!("the read is stale") };
    assert_eq!(violation.signature(), "linearizable/read/stale");
}

#[test]
fn stable_latency_ends_at_the_start_of_the_last_read_without_the_element() {
    let adds = "0 add 1 = ok; 0 add 2 = ok; 0 add 3 = ok; 0 add 4 = info;";
    let set = SetStatistics::of(&history(&format!(
        "{adds} 1 read nil = ok [1 2]; 1 read nil = ok [1]; 1 read nil = ok [1 2]"
    )));
    assert_eq!(
        (set.attempts, set.lost, &set.stable_latencies[..]),
        (4, 1, &[0, 7].map(Duration::from_secs)[..])
    );
    assert_eq!([0.0, 0.5, 1.0].map(|it| set.stable_latency(it).map(|it| it.as_secs())), [0, 7, 7].map(Some));
}

#[test]
fn kafka_finds_each_anomaly() {
    let send = |process, message, offset| {
        format!(r#"{process} send [[:send "k" {message}]] = ok [[:send "k" [{offset} {message}]]];"#)
    };
    let poll = |pairs: &str| format!(r#"1 poll [[:poll]] = ok [[:poll {{"k" [{pairs}]}}]];"#);
    let (all, sent) = (poll("[10 1] [20 2] [30 3]"), send(0, 1, 10) + &send(0, 2, 20) + &send(0, 3, 30));
    let cases = [
        (poll("[10 1]") + &poll("") + &poll("[20 2] [30 3]"), "ok"),
        (format!("{all} 1 crash nil = info; {all}"), "ok"),
        (format!(r#"{all} 1 assign ["j"] = ok; 1 assign ["k"] = ok; {all}"#), "ok"),
        (format!(r#"2 send [[:send "k" 4]] = info; {all} {}"#, poll("[31 4]")), "ok"),
        (format!(r#"{all} 1 assign ["k"] = ok; {}"#, poll("[30 3]")), "backwards"),
        (send(0, 4, 5), "backwards"),
        (poll("[10 1] [30 3]"), "skip"),
        (poll("[10 1]") + &poll("[30 3]"), "skip"),
        (poll("[20 2] [30 3]"), "lost"),
        (format!(r#"1 assign ["k"] = ok; {}"#, poll("[10 1] [20 2]")), "unseen"),
        (format!(r#"{} 1 assign ["j"] = ok"#, poll("[10 1] [20 2]")), "ok"),
        (all.clone() + &poll("[40 3]"), "duplicate"),
        (send(2, 4, 30), "inconsistent-offsets"),
        (all.clone() + &poll("[40 4]"), "never-sent"),
        (format!(r#"2 send [[:send "k" 4]] = fail; {all} {}"#, poll("[40 4]")), "failed-send"),
    ];
    for (rest, expected) in cases {
        assert_eq!(judged("kafka", &format!("{sent}{rest}")), expected, "{rest}");
    }
}
