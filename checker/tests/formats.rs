//! Tests recorded histories: samples of every format and model, the errors for malformed ones, and round trips.

use std::path::{Path, PathBuf};

use contract::kv::{Op, Ret};
use contract::{Bytes, ClientId, History, Outcome, Time};
use seedbed_checker::formats::{
    Format, Kind, Located, Recording, edn, folder, jepsen_log, jsonl, kv_log, read,
};
use seedbed_checker::generate::{self, Flaw, Mix, Values, Workload};
use seedbed_checker::models::kv::Kv;
use seedbed_checker::models::{MODELS, Model};
use seedbed_checker::{Budget, Exhausted, Resource, Verdict, judge_kv};

fn histories() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories")
}

#[test]
fn sample_histories_get_their_expected_verdicts() {
    let known = folder::known(&histories()).expect("expected.tsv should parse");
    for history in &known {
        let verdict = history.judge(&histories(), Budget::default());
        let verdict = verdict.unwrap_or_else(|error| panic!("the sample should be judged: {error}"));
        assert!(history.agrees(&verdict), "{}: unexpected verdict {verdict}", history.file);
        let (what, steps, linearized, operations) = (Resource::Steps, 0, 0, 0);
        let unknown = Verdict::Unknown(Exhausted { what, steps, linearized, operations });
        let other = if history.is_ok { unknown } else { Verdict::Ok };
        assert!(!history.agrees(&other), "{}: agrees() accepts the wrong verdict {other}", history.file);
    }
    // Every model needs at least one valid and one invalid sample.
    for model in MODELS {
        for is_ok in [true, false] {
            let has_one = known.iter().any(|history| {
                let text = std::fs::read_to_string(histories().join(&history.file))
                    .expect("the sample file should be readable");
                let result = read(&history.file, &text).expect("the sample file should parse").model;
                history.is_ok == is_ok && history.model.clone().or(result).as_deref() == Some(model.name)
            });
            assert!(has_one, "the model {} has no sample with is_ok = {is_ok}", model.name);
        }
    }
}

#[test]
fn parse_errors_name_the_line_and_the_cause() {
    let line = "INFO  jepsen.util - 0\t:invoke\t:read\tnil\n";
    let error_text = |last: &str| {
        let read = jepsen_log::read(&format!("{line}{last}"));
        let error = read.expect_err("the malformed last line should be rejected");
        assert_eq!(error.line(), Some(2));
        error.to_string()
    };
    assert_eq!(
        error_text("INFO  jepsen.util - 1\t:ok\t:read\t3"),
        "line 2: process 1 returns, but has invoked nothing"
    );
    assert_eq!(
        error_text("INFO  jepsen.util - 0\t:ok\t:read\tx"),
        "line 2: expected a whole number, found x"
    );
    assert_eq!(
        error_text("INFO  jepsen.util - 1\t:invoke\t:cas\t[1]"),
        "line 2: expected [old new], two whole numbers, found [1]"
    );
    assert_eq!(
        error_text("INFO  jepsen.util - 0\t:done\t:read\t1"),
        "line 2: expected :invoke, :ok, :fail or :info of a :read, :write or :cas, found :done of a :read"
    );
    let error_text =
        |text: &str| kv_log::read(text).expect_err("the malformed line should be rejected").to_string();
    assert_eq!(error_text("hello"), "line 1: expected :process and a number");
    assert_eq!(
        error_text("{:process 1, :type :invoke, :f :put, :key \"k\", :value nil}"),
        "line 1: expected :value and a string"
    );
    let error_text =
        |text: &str| edn::read(text).expect_err("the malformed EDN should be rejected").to_string();
    assert_eq!(
        error_text("\n{:process 1\n :type :ok"),
        "line 2: expected a map for an event, with a } at the end of a map (line 3)"
    );
    assert_eq!(error_text("[{:process :nemesis}\n7]"), "line 2: expected a map for an event, found 7");
    assert_eq!(error_text("[{:process :nemesis}\n"), "line 2: expected a ] at the end of the list");
    assert_eq!(
        error_text(";; head\n{:process 0, :type :done, :f :read}"),
        "line 2: expected :invoke, :ok, :fail or :info, found :done"
    );
    assert_eq!(
        error_text(
            "{:process 0,\n :type :invoke, :f :read, :value nil}\n{:process 1, :type :ok, :f :read, :value 3}"
        ),
        "line 3: process 1 returns, but has invoked nothing"
    );
    assert_eq!(
        read("history.csv", "").expect_err("an unknown format should be rejected").to_string(),
        "cannot detect the format from the name or content"
    );
}

#[test]
fn events_out_of_order_are_rejected() {
    let error_text = |events: &[&str]| {
        let text = format!("{{\"history\":1,\"model\":\"register\"}}\n{}", events.join("\n"));
        jsonl::read(&text).expect_err("events out of order should be rejected").to_string()
    };
    let invoke = r#"{"id":7,"client":1,"type":"invoke","f":"read","time":10}"#;
    let ok = r#"{"id":7,"client":1,"type":"ok","value":1,"time":20}"#;
    assert_eq!(
        error_text(&[invoke, ok, ok]),
        "line 4: an operation of process 1 returns twice, first in line 3"
    );
    assert_eq!(error_text(&[ok]), "line 2: process 1 returns, but has invoked nothing");
    assert_eq!(
        error_text(&[invoke, &invoke.replace('7', "8")]),
        "line 3: process 1 invokes an operation, but the one in line 2 is still open"
    );
    assert_eq!(
        error_text(&[invoke, &ok.replace('7', "8")]),
        "line 3: operation 8 returns to process 1, which waits for operation 7"
    );
    assert_eq!(
        error_text(&[invoke, ok, &invoke.replace("10", "30")]),
        "line 4: operation 7 is invoked a second time"
    );
    assert_eq!(
        error_text(&[invoke, &ok.replace("20", "9")]),
        "line 3: the time is earlier than that of the previous event"
    );
    assert_eq!(
        error_text(&[invoke, r#"{"client":1,"type":"ok","f":"write"}"#]),
        "line 3: expected the return of the read of line 2, found another operation or key"
    );
    assert_eq!(
        error_text(&[r#"{"client":1,"type":"invoke"}"#]),
        "line 2: expected `f`, the operation's name"
    );
    assert_eq!(
        error_text(&[r#"{"client":1,"type":"begin"}"#]),
        "line 2: expected an event with `client` and `type`: unknown variant `begin`, expected one of `invoke`, `ok`, `fail`, `info` in column 26"
    );
}

#[test]
fn error_for_an_invalid_operation_says_what_the_model_expects() {
    let error_text = |model: &str, event: &str| {
        let text = format!("{{\"client\":1,\"type\":\"invoke\",{event}}}");
        let recording = jsonl::read(&text).expect("the test event should parse");
        let model = Model::named(model).expect("the model name should be that of a built-in model");
        model
            .judge(&recording, Budget::default())
            .expect_err("the model should reject the operation")
            .to_string()
    };
    assert_eq!(
        error_text("kv", r#""f":"fetch","key":"k""#),
        "line 1: expected one of the operations get, put, append, delete, cas, scan, decide, found fetch"
    );
    assert_eq!(error_text("kv", r#""f":"get""#), "line 1: expected a key, found null");
    assert_eq!(
        error_text("counter", r#""f":"add","value":"x""#),
        "line 1: expected a whole number, found \"x\""
    );
    assert_eq!(
        error_text("queue", r#""f":"pop""#),
        "line 1: expected one of the operations enqueue, dequeue, found pop"
    );
}

/// A key-value history with unknown outcomes, scans, a failed operation and bytes that are not UTF-8.
fn store(flaw: Flaw, seed: u64) -> History<Op, Ret> {
    let mix = Mix { get: 40, put: 25, append: 10, delete: 5, cas: 15, scan: 5, decide: 0 };
    let values = Values::Unique { bytes_min: 4 };
    let workload =
        Workload { clients: 4, operations: 200, keys: 3, mix, values, unknown_per_mille: 20, flaw };
    let mut history = generate::kv(&workload, seed);
    let end = history.events().last().map_or(Time::ZERO, |event| event.time);
    let op = Op::Put { key: Bytes::from(&[0xff, b'k'][..]), value: "\"\n\\".into() };
    let put = history.invoke(end, ClientId(9), op);
    history.complete(end, ClientId(9), put, Outcome::Fail);
    history
}

#[test]
fn jsonl_and_edn_round_trips_are_lossless() {
    for seed in 0..20 {
        let flaw = if seed % 2 == 0 { Flaw::None } else { Flaw::StaleRead { from: 50 } };
        let history = store(flaw, seed);
        let recording = Recording::of_kv(&history);
        let text = jsonl::write(&recording);
        let again = Format::Jsonl.read(&text).expect("the written history should parse");
        assert_eq!(again, recording);
        let Located { history: same, lines } =
            again.history::<Kv>().expect("the history should contain only key-value operations");
        assert_eq!(same, history);
        assert_eq!(lines.len(), history.operations());

        let edn = edn::write(&recording);
        let again = Format::Edn.read(&edn).expect("the written history should parse");
        assert_eq!(
            again.history::<Kv>().expect("the history should contain only key-value operations").history,
            history
        );
        assert_eq!(edn::write(&again), edn);
    }
}

#[test]
fn violation_gives_the_line_number_of_the_failing_operation() {
    let history = store(Flaw::StaleRead { from: 50 }, 1);
    let Ok(Verdict::Violation(violation)) = judge_kv(&history, Budget::default()) else {
        panic!("the planted stale read should be a violation");
    };
    let recording =
        jsonl::read(&jsonl::write(&Recording::of_kv(&history))).expect("the test history should parse");
    let judged =
        recording.model(None).expect("the header should name a model").judge(&recording, Budget::default());
    let judged = judged.expect("the history should contain only key-value operations");
    assert_eq!(judged.verdict, Verdict::Violation(violation.clone()));
    let line = judged.line.expect("a violation should have a line number");
    let record = recording
        .records()
        .iter()
        .find(|record| record.line == line)
        .expect("the reported line should hold an event");
    assert_eq!(record.f, violation.operation);
}

#[test]
fn format_is_guessed_from_name_and_content() {
    let guess = |name: &str, text: &str| Format::guess(name, text);
    assert_eq!(guess("h.edn", ""), Some(Format::Edn));
    assert_eq!(guess("h.jsonl", ""), Some(Format::Jsonl));
    assert_eq!(guess("h", "{\"history\":1,\"model\":\"kv\"}\n"), Some(Format::Jsonl));
    assert_eq!(guess("h", "[{:process 0, :type :invoke}]"), Some(Format::Edn));
    assert_eq!(guess("h", "#jepsen.history.Op{:process 0}"), Some(Format::Edn));
    assert_eq!(guess("h.log", "x\nINFO  jepsen.util - 0\t:invoke\t:read\tnil"), Some(Format::JepsenLog));
    assert_eq!(
        guess("h.txt", "{:process 0, :type :invoke, :f :get, :key \"0\", :value nil}"),
        Some(Format::KvLog)
    );
    assert_eq!(guess("h", "x\nINFO  jepsen.util - 0\t:invoke\t:read\tnil"), Some(Format::JepsenLog));
    assert_eq!(guess("h", "{:process 0, :type :invoke, :f :get, :key \"0\"}"), Some(Format::KvLog));
    assert_eq!(guess("h", "{:process 0, :type :invoke}"), Some(Format::Edn));
    assert_eq!(guess("h", "[{:process 0, :key \"0\"}]"), Some(Format::Edn));
    assert_eq!(guess("h.log", "x"), Some(Format::JepsenLog));
    assert_eq!(guess("h.txt", "x"), Some(Format::KvLog));
    assert_eq!(guess("h.csv", "time,client"), None);
    assert_eq!(guess("h.json", ""), Some(Format::Jsonl));
    assert_eq!(guess("h.edn.gz", ""), Some(Format::Edn));
    assert_eq!(guess("-", "[{\"process\": 0}]"), Some(Format::Jsonl));
    assert_eq!(guess("-", "[\n  {\n    \"process\": 0"), Some(Format::Jsonl));
    assert_eq!(guess("history.txt", "0\t:invoke\t:read\tnil"), Some(Format::JepsenLog));
    assert_eq!(guess("history.txt", ":nemesis\t:info\t:start\tnil"), Some(Format::JepsenLog));
}

#[test]
fn porcupine_export_contains_each_partition_and_its_linearization() {
    let text = "\
{\"history\":1,\"model\":\"queue\"}
{\"client\":1,\"type\":\"invoke\",\"f\":\"enqueue\",\"key\":\"a\",\"value\":5,\"time\":1}
{\"client\":2,\"type\":\"invoke\",\"f\":\"dequeue\",\"key\":\"b\",\"time\":2}
{\"client\":1,\"type\":\"ok\",\"time\":3}
{\"client\":2,\"type\":\"ok\",\"value\":null,\"time\":4}
{\"client\":1,\"type\":\"invoke\",\"f\":\"dequeue\",\"key\":\"a\",\"time\":5}
{\"client\":1,\"type\":\"ok\",\"value\":5,\"time\":6}
{\"client\":1,\"type\":\"invoke\",\"f\":\"enqueue\",\"key\":\"a\",\"value\":6,\"time\":7}
";
    let recording = jsonl::read(text).expect("the test history should parse");
    let model = recording.model(None).expect("the header should name a model");
    let document = model
        .porcupine(&recording, Budget::default())
        .expect("the history should contain only queue operations");
    let part = &document["Partitions"][1];
    assert_eq!(part["History"][0]["Description"], "\"a\": enqueue(5) -> done");
    assert_eq!(
        part["History"][2]["OriginalEnd"], "7",
        "an unanswered operation should end at the history's last timestamp"
    );
    assert_eq!(part["PartialLinearizations"][0][0]["StateDescription"], "\"a\": [5]");
    assert_eq!(part["Largest"]["1"], 0);
    assert_eq!(document["Partitions"].as_array().map(Vec::len), Some(2));
}

/// A failed cas is an answer only with `:swapped false`. An operation without a result echoes its argument.
#[test]
fn edn_round_trip_preserves_jepsen_conventions() {
    let text = "\
{:index 0, :type :invoke, :process 0, :f :cas, :value [1 2], :time 1}
{:index 1, :type :fail, :process 0, :f :cas, :value [1 2], :time 2, :swapped false}
{:index 2, :type :invoke, :process 0, :f :cas, :value [2 3], :time 3}
{:index 3, :type :ok, :process 0, :f :cas, :value [2 3], :time 4}
{:index 4, :type :invoke, :process 0, :f :cas, :value [3 4], :time 5}
{:index 5, :type :fail, :process 0, :f :cas, :value [3 4], :time 6, :error :failed}
{:index 6, :type :invoke, :process 1, :f :write, :value \"a\\\"b\\\\\", :time 7}
{:index 7, :type :ok, :process 1, :f :write, :value \"a\\\"b\\\\\", :time 8}
{:index 8, :type :invoke, :process 1, :f :read, :value nil, :time 9}
{:index 9, :type :ok, :process 1, :f :read, :value nil, :time 10}
";
    let recording = edn::read(text).expect("the test history should parse");
    let kinds: Vec<_> =
        recording.records().iter().map(|record| (record.kind, record.value.clone())).collect();
    assert_eq!(kinds[1], (Kind::Ok, false.into()));
    assert_eq!(kinds[3], (Kind::Ok, true.into()));
    assert_eq!(kinds[5].0, Kind::Fail);
    assert_eq!(edn::write(&recording), text);
}

/// A format without times counts one millisecond per line. An empty append is dropped.
#[test]
fn kv_log_parses_outcomes_and_drops_empty_appends() {
    let text = "\
{:process 0, :type :invoke, :f :append, :key \"k\", :value \"a\"}
{:process 0, :type :ok, :f :append, :key \"k\", :value \"a\"}
{:process 0, :type :invoke, :f :append, :key \"k\", :value \"\"}
{:process 0, :type :ok, :f :append, :key \"k\", :value \"\"}
{:process 1, :type :invoke, :f :put, :key \"k\", :value \"b\"}
{:process 1, :type :info, :f :put, :key \"k\", :value \"b\"}
{:process 2, :type :invoke, :f :put, :key \"k\", :value \"c\"}
{:process 2, :type :fail, :f :put, :key \"k\", :value \"c\"}
{:process 0, :type :invoke, :f :get, :key \"k\", :value nil}
{:process 0, :type :ok, :f :get, :key \"k\", :value \"b\"}
";
    let recording = kv_log::read(text).expect("the test history should parse");
    let kinds: Vec<Kind> = recording.records().iter().map(|record| record.kind).collect();
    assert_eq!(
        kinds,
        [Kind::Invoke, Kind::Ok, Kind::Invoke, Kind::Info, Kind::Invoke, Kind::Fail, Kind::Invoke, Kind::Ok]
    );
    let times: Vec<u64> = recording.records().iter().map(|record| record.time.0 / 1_000_000).collect();
    assert_eq!(times, [1, 2, 5, 6, 7, 8, 9, 10]);
    let judged = recording
        .model(Some("kv"))
        .expect("the model name should be that of a built-in model")
        .judge(&recording, Budget::default());
    let judged = judged.expect("the history should contain only key-value operations");
    assert_eq!((judged.verdict, judged.operations, judged.answered), (Verdict::Ok, 4, 2));
}
