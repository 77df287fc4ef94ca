//! Reads whole logs of Jepsen: the operations, and everything around them.

use seedbed_checker::formats::{Format, Kind, jepsen_log, read};
use serde_json::json;

/// A log in which `@` stands for the header of a line and `|` for a tab.
const LOG: &str = r#"@jepsen.core: Command line:
lein run test --workload register
@jepsen.core: Running test:
{:concurrency 2
 :client #object[demo$reify__1 "0x1" "demo$reify__1"]
 :expected [:invoke :ok :fail :info]
 :generator
 ({:type :invoke,
   :f :read}
  {:type :invoke :f :write :value 3}
  ...)}

@jepsen.db: Setting up DB
@jepsen.core: Relative time begins now
@LOGGER: 0|:invoke|:write|12
@LOGGER: 1|:invoke|:read|nil
@demo.client: sending {:process 1, :type :invoke, :f :read}
@jepsen.generator.interpreter: Process 1 crashed
{:type :fail,
 3 :timeout}
java.net.SocketTimeoutException: Read timed out
|at jepsen.util$timeout$fn__7.invoke(util.clj:370)
@LOGGER: :nemesis|:info|:start|[:isolated {"n1" #{"n2"}}]
@LOGGER: 0|:ok|:write|12
@LOGGER: 3|:invoke|:read|nil
@LOGGER: 3|:ok|:read|12
@jepsen.core: Run complete, writing
@jepsen.core: Analyzing...
0|:invoke|:write|12
@jepsen.core: {:linear {:valid? true,
          :configs ({:last-op {:process 3,
                               :type :ok,
                               :f :read}})},
 :valid? true}

Everything looks good! ヽ(‘ー`)ノ
"#;

pub(crate) fn log(logger: &str) -> String {
    let header = "2025-02-03 09:00:02,120{GMT}|INFO|[jepsen worker 0] ";
    LOG.replace('@', header).replace('|', "\t").replace("LOGGER:", logger)
}

#[test]
fn whole_log_yields_exactly_its_operations() {
    for logger in ["jepsen.util:", "jepsen.print:", "jepsen.print", "jepsen.util -", "jepsen.util: [ 1350 ]"]
    {
        let whole = log(logger);
        let from_test_map = &whole[whole.find("{:concurrency").expect("the log has a test map")..];
        let unfinished =
            whole.replace("Run complete", "").replace("Analyzing...\n0\t:invoke\t:write\t12", "");
        for text in [&whole, from_test_map, &whole.replace('\t', "  "), &unfinished] {
            assert_eq!(Format::guess("-", text), Some(Format::JepsenLog));
            let recording = read("jepsen.log", text).unwrap_or_else(|error| panic!("{error} in\n{text}"));
            let events: Vec<_> =
                recording.records().iter().map(|record| (record.process, record.kind)).collect();
            use Kind::{Invoke, Ok};
            assert_eq!(events, [(0, Invoke), (1, Invoke), (0, Ok), (3, Invoke), (3, Ok)]);
            assert_eq!(recording.model.as_deref(), Some("cas-register"));
        }
    }
}

#[test]
fn damaged_operation_is_never_skipped() {
    let whole = log("jepsen.print:");
    let event = "jepsen.print: 3\t:ok\t:read\t12";
    let cuts = ("jepsen.print: 3".len()..event.len() - 1).map(|end| event[..end].to_owned());
    let deletions = (0..event.len()).map(|index| format!("{}{}", &event[..index], &event[index + 1..]));
    for damaged in cuts.chain(deletions) {
        match jepsen_log::read(&whole.replace(event, &damaged)) {
            Ok(recording) => assert_eq!(recording.records().len(), 5, "{damaged:?} was skipped"),
            Err(error) => assert_eq!(error.line(), Some(26), "{damaged:?}: {error}"),
        }
    }
    let joined = whole.replace(":ok\t:write\t12\n", ":ok\t:write\t12 ");
    let error = jepsen_log::read(&joined).expect_err("two events in one line should be rejected");
    assert_eq!(error.to_string(), "line 24: expected one event in a line, found several");
}

#[test]
fn second_test_in_a_log_is_rejected() {
    let error = jepsen_log::read(&log("jepsen.util:").repeat(2)).expect_err("two tests are no history");
    assert_eq!(
        error.to_string(),
        "line 51: expected one test, found another from line 39 on: give each its own file"
    );
}

#[test]
fn log_of_2014_may_hold_any_workload() {
    let old = |events: &[&str]| {
        let text: String = events.iter().map(|event| format!("INFO  jepsen.util - 0 {event}\n")).collect();
        jepsen_log::read(&text).expect("the log should parse")
    };
    let set = old(&[":invoke :add 1", ":ok :add 1", ":invoke :read nil", ":ok :read #{1}"]);
    assert_eq!((&set.model, &set.records()[3].value), (&None, &json!([1])));
    let keyed = old(&[":invoke :cas [7 [1 2]]", ":fail :cas [7 [1 2]]"]);
    assert_eq!((&keyed.records()[1].key, keyed.records()[1].kind), (&json!(7), Kind::Fail));
}

#[test]
fn log_that_reads_collections_implies_no_model() {
    let recording =
        jepsen_log::read("0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read #{1}");
    assert_eq!(recording.expect("the log should parse").model, None);
}
