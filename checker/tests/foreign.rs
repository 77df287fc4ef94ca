//! Reads histories in the notations of other tools, and checks their meaning.

use std::io::{self, Write};

use flate2::write::GzEncoder;
use seedbed_checker::formats::{Format, FormatError, Kind, Recording, edn, jepsen_log, jsonl, kv_log, text};
use seedbed_checker::models::Model;
use seedbed_checker::{Budget, Verdict};
use serde_json::{Value, json};

/// Whether a recording is linearizable.
fn holds(recording: &Recording, model: &str) -> bool {
    let model = Model::named(model).expect("the model name should be that of a built-in model");
    let judged =
        model.judge(recording, Budget::default()).expect("the model should support the history's operations");
    matches!(judged.verdict, Verdict::Ok)
}

fn values(recording: &Recording) -> Vec<Value> {
    recording.records().iter().map(|record| record.value.clone()).collect()
}

#[test]
fn file_without_operations_is_rejected() {
    let error_text = |format: Format, text: &str| {
        format.read(text).expect_err("a file without events should be rejected").to_string()
    };
    for (format, name) in Format::ALL {
        for text in ["", "\n", "\u{feff}\r\n"] {
            let expected = "line 1: expected an operation, found an empty file";
            assert_eq!(error_text(format, text), expected, "{name}");
        }
    }
    assert_eq!(
        error_text(Format::JepsenLog, "Everything looks good!\nby\n"),
        "line 1: expected an operation, found 2 other lines from here on"
    );
    assert_eq!(error_text(Format::Edn, "; nothing\n[]"), "line 1: expected an operation, found none");
    // A history with only nemesis events is accepted, with a note for the user.
    let idle = edn::read("{:process :nemesis, :type :info, :f :kill}")
        .expect("a history of nemesis events should parse");
    assert_eq!((idle.records().len(), idle.notes().len()), (0, 1));
    // A file with a header line is recognisably JSONL, so it is accepted even if it has no events.
    assert_eq!(
        jsonl::read("{\"history\":1,\"model\":\"kv\"}")
            .expect("a header without events should parse")
            .records(),
        []
    );
}

/// Covers the layouts that Jepsen has used since 2016 for the terminal, `jepsen.log` and `history.txt`.
#[test]
fn current_jepsen_log_layouts_are_parsed() {
    let layouts = [
        (
            "2024-03-05 10:11:12,101{GMT}\tINFO\t[jepsen worker 0] jepsen.util: ",
            "{GMT}\tINFO\t[main] jepsen.core: go",
        ),
        (
            "INFO [2021-02-24 16:56:58,997] jepsen worker 1 - jepsen.util ",
            "INFO [2021] main - jepsen.core Relative time",
        ),
        ("", "\tat java.lang.Thread.run(Thread.java:750)"),
    ];
    let events = [
        ":nemesis\t:info\t:start\t#object[a.B 0x1 \"(\"]",
        "0\t:invoke\t:write\t1",
        "0\t:ok\t:write\t1",
        "1\t:invoke\t:cas\t[3 4]",
        "1\t:fail\t:cas\t[3 4]",
        "1\t:invoke\t:cas\t[1 2]",
        "1\t:fail\t:cas\t[1 2]\t[:timeout \"no (leader\"]",
        "0\t:invoke\t:read\tnil",
        "0\t:info\t:read\tnil\t:timed-out",
    ];
    for (before, other) in layouts {
        let mut text = format!("{other}\n");
        events.iter().for_each(|event| text += &format!("{before}{event}\r\n"));
        let read =
            |text: &str| Format::guess("", text).expect("the log format should be detected").read(text);
        let recording = read(&text).unwrap_or_else(|error| panic!("cannot read {before}: {error}"));
        assert_eq!(recording.model.as_deref(), Some("cas-register"));
        assert_eq!(recording.skipped().map(|skipped| (skipped.count, skipped.first)), Some((2, 1)));
        let kinds: Vec<Kind> = recording.records().iter().map(|record| record.kind).collect();
        use Kind::{Fail, Info, Invoke, Ok};
        assert_eq!(kinds, [Invoke, Ok, Invoke, Fail, Invoke, Fail, Invoke, Info]);
        assert!(holds(&recording, "cas-register"));
        let stale = format!("{text}{before}2\t:invoke\t:read\tnil\n{before}2\t:ok\t:read\t7\n");
        assert!(!holds(&read(&stale).expect("the test history should parse"), "cas-register"));
        // Pasting from a terminal turns tabs into spaces.
        let pasted =
            read(&text.replace('\t', "   ")).unwrap_or_else(|error| panic!("cannot read {before}: {error}"));
        assert_eq!(values(&pasted), values(&recording));
        // The error for a truncated event must give the event's line number.
        for (whole, damaged) in [("0\t:ok\t:write\t1", "0\t:ok\t:write"), ("0\t:ok\t:write\t1", "0\t:ok")] {
            let error = read(&text.replacen(whole, damaged, 1));
            let error = error.expect_err("a truncated event should be rejected");
            assert_eq!(error.line(), Some(4), "{before}{damaged}: {error}");
        }
    }
    let other = jepsen_log::read("0\t:invoke\t:enqueue\t1\n0\t:ok\t:enqueue\t1")
        .expect("the test history should parse");
    assert_eq!(other.model, None, "a queue's log must not default to the register model");
}

#[test]
fn jepsen_2014_log_parses_with_spaces_for_tabs() {
    let text =
        "INFO  jepsen.util - 0   :invoke :cas    [1 2]\nINFO  jepsen.util - 0   :fail   :cas    [1 2]\n";
    let recording = jepsen_log::read(text).expect("the test history should parse");
    assert_eq!(
        values(&recording),
        [json!([1, 2]), json!(false)],
        "in the 2014 log format, a `:fail` of a cas should parse as the result `false`"
    );
    let error = jepsen_log::read(&text.replace(":fail   :cas    [1 2]", ":fail"))
        .expect_err("a truncated event should be rejected");
    assert_eq!(
        error.to_string(),
        "line 2: expected process, type, operation and value, found a part of them"
    );
}

/// As in Jepsen and Knossos, a failed cas had no effect and says nothing about the value.
#[test]
fn failed_cas_does_not_constrain_the_value() {
    let text = "\
{:process 0, :type :invoke, :f :write, :value 3}
{:process 0, :type :ok, :f :write, :value 3}
{:process 1, :type :invoke, :f :cas, :value [3 4]}
{:process 1, :type :fail, :f :cas, :value [3 4]}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value 3}
";
    assert!(holds(&edn::read(text).expect("the test history should parse"), "cas-register"));
    let refused = text.replace(":fail, :f :cas,", ":fail, :swapped false, :f :cas,");
    assert!(
        !holds(&edn::read(&refused).expect("the test history should parse"), "cas-register"),
        "a refused cas should be a violation, because the register held the expected 3"
    );
}

#[test]
fn edn_reader_accepts_clojure_printer_output() {
    let text = r##"
; A comment, and what nobody needs.
#_ {:process 9, :type :ok} #_#_ 1 2
^{:doc "x"} {:process 0 :type :invoke :f :write :value 12N, :big 123456789012345678901234567890N, :share ##NaN}
#jepsen.history.Op{:index 1, :time -1, :type :ok, :process 0, :f :write, :value 12, :ratio 1/3, :m 1.5M, :c [\a \( \newline \u00e9]}
{:process 0, :type :invoke, :f :write, :value "caf\u00e9 \ud83d\ude00 \b\f\t\" \101"}
{:process 0, :type :info, :f :write, :value nil, :error #error{:cause "(" :via [{:type java.io.IOException}]}, :at #inst "2024-03-05T10:11:12.101-00:00"}
{:process 1, :type :invoke, :f :write, :value #{:a}, #_ :odd}
{:process :nemesis, :type :info, :f :kill, :value #<Thread (dead] >, :broken "}
{:process :nemesis, :type :info, :f :kill, :value {:a [}
"##;
    let recording = edn::read(text).expect("Clojure's printed forms should parse");
    let expected = [json!(12), json!(12), json!("café 😀 \u{8}\u{c}\t\" A"), json!(null), json!(["a"])];
    assert_eq!(values(&recording), expected);
    assert_eq!(recording.skipped().map(|skipped| (skipped.count, skipped.first)), Some((2, 9)));
    let value = |text: &str| {
        let text = format!("{{:process 0, :type :invoke, :f :write, :value {text}}}");
        edn::read(&text).map(|recording| values(&recording).remove(0)).map_err(|error| error.to_string())
    };
    let read = [
        "1/3",
        "##-Inf",
        "123456789012345678901",
        "1.5M",
        "1M",
        "-7",
        "+7",
        "\\a",
        "\\(",
        "\\newline",
        "a.b/c",
        "()",
    ];
    let meant = json!(["1/3", "##-Inf", "123456789012345678901", 1.5, 1, -7, 7, "a", "(", "\n", "a.b/c", []]);
    assert_eq!(
        read.map(|text| value(text).expect("each Clojure literal should parse")).to_vec(),
        *meant.as_array().expect("the expected values form an array")
    );
    assert_eq!(
        value(&"[".repeat(1_000_000))
            .expect_err("excessive nesting should be rejected")
            .matches("128 deep")
            .count(),
        1
    );
    for broken in ["[1 2)", "\"\\q\"", "{:a}", "#", "\u{1}"] {
        let error = value(broken).expect_err(broken);
        assert!(error.starts_with("line 1: expected "), "{broken}: {error}");
    }
}

/// The parser notices the truncation only in a later line, which it must not blame.
#[test]
fn parse_error_gives_the_line_number_of_the_truncated_event() {
    let whole = "{:process 0, :type :invoke, :f :write, :value \"a\"}\n";
    for cut in [&whole[..10], &whole[..30], &whole[..47], &whole[..49]] {
        let error = edn::read(&format!("{whole}{cut}\n{whole}{whole}"))
            .expect_err("a truncated event should be rejected");
        assert_eq!(error.line(), Some(2), "{cut}: {error}");
    }
}

/// An unparsable nemesis event is skipped only if it has a line to itself.
#[test]
fn skipping_a_malformed_nemesis_event_loses_no_operation() {
    let odd = "{:process :nemesis, :type :info, :f :kill, :value [}";
    let write = "{:process 0, :type :invoke, :f :write, :value 1}";
    assert_eq!(
        values(&edn::read(&format!("[{write}]\n[{odd}\n]")).expect("the test history should parse")),
        [json!(1)]
    );
    assert_eq!(
        edn::read(&format!("{odd} {write}"))
            .expect_err("a malformed event on the same line as another event should be rejected")
            .line(),
        Some(1)
    );
}

/// The example in Elle's paper has neither `:process` nor `:f`.
#[test]
fn transaction_events_parse_without_process_and_function_fields() {
    let text = "{:type :invoke :value [[:append :x 1]]}\n{:type :ok :value [[:append :x 1]]}\n";
    let recording = edn::read(text).expect("the test history should parse");
    let records = recording.records();
    assert_eq!((records[0].f.as_str(), records[1].f.as_str(), records[1].process), ("txn", "txn", 0));
    assert_eq!(records[0].value, json!([["append", "x", 1]]));
    let json =
        r#"[{"type":":invoke","value":[[":append","x",1]]},{"type":":ok","value":[[":append","x",1]]}]"#;
    assert_eq!(values(&jsonl::read(json).expect("the test history should parse")), values(&recording));
    let mixed = edn::read(&format!("{text}{{:process 1, :type :invoke, :value [[:r :x nil]]}}"));
    assert_eq!(
        mixed
            .expect_err("a history in which only some events have `:process` should be rejected")
            .to_string(),
        "line 3: expected `process` in every event, or in none"
    );
}

#[test]
fn missing_invocation_is_inferred_at_the_earliest_possible_time() {
    let text = "\
{:process 0, :type :ok, :f :write, :value 1}
{:process 1, :type :ok, :f :write, :value 2}
{:process 2, :type :ok, :f :read, :value 1}
{:process 2, :type :ok, :f :read, :value 2}
";
    let recording = edn::read(text).expect("the test history should parse");
    assert_eq!(recording.records().len(), 8);
    assert_eq!(
        recording.notes().len(),
        1,
        "the parser should tell the user that it inferred the invocations"
    );
    assert!(holds(&recording, "register"));
    let back = format!("{text}{{:process 2, :type :ok, :f :read, :value 1}}");
    assert!(
        !holds(&edn::read(&back).expect("the test history should parse"), "register"),
        "a process that reads 1, 2 and 1 again should be a violation"
    );
    let lost = "line 1: process 0 returns, but has invoked nothing";
    let cut = format!("{text}{{:process 0, :type :invoke, :f :read}}");
    assert_eq!(
        edn::read(&cut).expect_err("a return without an invocation should be rejected").to_string(),
        lost
    );
    assert!(holds(&edn::read(&text[..45]).expect("a single completed operation should parse"), "register"));
}

#[test]
fn json_reader_accepts_arrays_keywords_and_pretty_printing() {
    let lines = r#"{"process": 0, "type": "invoke", "f": "write", "value": 1, "time": 1, "index": 0}
{"process": "nemesis", "type": "info", "f": "kill", "value": null, "time": 2}
{"process": 0, "type": "ok", "f": "write", "value": 1, "time": 3}
{"process": 1, "type": "invoke", "f": "cas", "value": [5, 6], "time": 2}
{"process": 1, "type": "fail", "f": "cas", "value": [5, 6], "time": 4}"#;
    let expected = jsonl::read(lines).expect("the test history should parse");
    assert_eq!(values(&expected), [json!(1), json!(1), json!([5, 6]), Value::Null]);
    assert_eq!(expected.skipped().map(|skipped| skipped.first), Some(2));
    let commas = lines.replace('\n', ",\n");
    let pretty = lines.replace(", \"", ",\n  \"");
    let keywords = lines.replace("\"f\": \"", "\":f\": \":").replace("\"type\": \"", "\"type\": \":");
    for text in [format!("[{commas}]"), format!("[\n{commas},\n]\n"), commas, pretty, keywords] {
        let recording = jsonl::read(&text).unwrap_or_else(|error| panic!("cannot read {text}: {error}"));
        assert_eq!(values(&recording), values(&expected), "{text}");
    }
    let own = r#"{"client":"1","type":"invoke","f":"read","time":"5"}"#;
    assert_eq!(jsonl::read(own).expect("numbers written as strings should parse").records()[0].process, 1);
    let keys = lines.replace("\"value\": 1,", "\"value\": [\"x\", 1],").replace("[5, 6]", "[\"x\", [5, 6]]");
    assert_eq!(jsonl::read(&keys).expect("[key value] pairs should parse").records()[0].key, "x");

    let error_text =
        |text: &str| jsonl::read(text).expect_err("the malformed JSON should be rejected").to_string();
    assert_eq!(
        error_text(&format!("[{}", lines.replace('\n', ",\n"))),
        "line 5: expected a ] at the end of the array"
    );
    assert_eq!(
        error_text(r#"{"client":0,"type":"invoke","f":"read","time":1.5}"#),
        "line 1: expected a whole number as `time`, in nanoseconds, found 1.5"
    );
    assert_eq!(
        error_text(r#"{"client":"alice","type":"invoke","f":"read"}"#),
        "line 1: expected a whole number as `client`, found \"alice\""
    );
    assert!(
        error_text(&lines.replacen("\"time\": 3}", "", 1)).starts_with("line 3: "),
        "the error should name the truncated line"
    );
}

#[test]
fn log_may_have_another_code_page_only_outside_the_events_of_clients() {
    let whole = |source: io::Error| FormatError::Io { path: "h".into(), source };
    let with = |line: &[u8]| {
        let log = [b"INFO jepsen.util: 0\t:invoke\t:write\t1\n", line].concat();
        text::decode(log, whole).map(drop).map_err(|error| error.to_string())
    };
    assert_eq!(with(b"INFO jepsen.core: \xb2\xe2"), Ok(()));
    assert_eq!(with(b"INFO jepsen.util: :nemesis\t:info\t:stop\t\"\xb2\""), Ok(()));
    let refused = with(b"INFO jepsen.util: 0\t:ok\t:write\t\"\xb2\"").expect_err("a value would be misread");
    assert!(refused.starts_with("line 2: ") && refused.contains("0xb2"), "{refused}");
}

#[test]
fn decoder_handles_gzip_utf16_and_byte_order_marks() {
    let whole = |source: io::Error| FormatError::Io { path: "h".into(), source };
    let decoded = |bytes: Vec<u8>| text::decode(bytes, whole).map_err(|error| error.to_string());
    let text = "{:process 0,\r\n :f \"é\"}\n";
    let utf16 = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> { text.encode_utf16().flat_map(unit).collect() };
    let (little, big) = (utf16(u16::to_le_bytes), utf16(u16::to_be_bytes));
    let zipped = |bytes: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("writing to a Vec cannot fail")
    };
    let marked = |mark: &[u8], bytes: &[u8]| [mark, bytes].concat();
    for bytes in [
        text.into(),
        marked(b"\xef\xbb\xbf", text.as_bytes()),
        marked(b"\xff\xfe", &little),
        marked(b"\xfe\xff", &big),
        little.clone(),
        big,
        zipped(text.as_bytes()),
        zipped(&marked(b"\xff\xfe", &little)),
        [zipped(&text.as_bytes()[..9]), zipped(&text.as_bytes()[9..])].concat(),
    ] {
        assert_eq!(decoded(bytes).as_deref(), Ok(text));
    }
    assert_eq!(decoded(b"1\r2\r".into()).as_deref(), Ok("1\n2\n"), "bare carriage returns should end lines");
    let error_text =
        |bytes: &[u8]| decoded(bytes.to_vec()).expect_err("undecodable bytes should be rejected");
    assert_eq!(
        error_text(b"a\nb\xe9\n"),
        "line 2: expected text in UTF-8, found the byte 0xe9: save the file as UTF-8"
    );
    assert!(error_text(&zipped(text.as_bytes())[..20]).contains("compressed by gzip and damaged"));
    assert!(error_text(&zipped(&zipped(text.as_bytes()))).contains("compressed by gzip twice"));
    assert!(error_text(b"\x28\xb5\x2f\xfd").contains("compressed by zstd: unpack it"));
    assert!(error_text(b"JEPSEN\0\0\0\x01").contains("take history.edn, which is beside it"));
    assert!(error_text(&marked(b"\xff\xfe", &little[..7])).contains("half a character"));
}

/// Jepsen continues with a new process after an unknown outcome.
#[test]
fn edn_writer_starts_new_process_after_unknown_outcome() {
    let text = "\
{\"client\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":1}
{\"client\":2,\"type\":\"invoke\",\"f\":\"read\"}
{\"client\":0,\"type\":\"info\"}
{\"client\":0,\"type\":\"invoke\",\"f\":\"write\",\"value\":2}
{\"client\":0,\"type\":\"info\"}
{\"client\":0,\"type\":\"invoke\",\"f\":\"read\"}
{\"client\":0,\"type\":\"ok\",\"value\":2}
";
    let written = edn::write(&jsonl::read(text).expect("the test history should parse"));
    let processes = |text: &str| -> Vec<u64> {
        edn::read(text)
            .expect("the written history should parse")
            .records()
            .iter()
            .map(|record| record.process)
            .collect()
    };
    assert_eq!(
        processes(&written),
        [0, 2, 0, 0, 0, 0, 0],
        ":seedbed/client should restore the original clients"
    );
    assert_eq!(processes(&written.replace(":seedbed/client", ":ignored")), [0, 2, 0, 3, 3, 6, 6]);
}

#[test]
fn porcupine_export_keeps_the_order_of_timestamps_too_large_for_f64() {
    let text = r#"{"history":1,"model":"queue"}
{"client":7,"type":"invoke","f":"enqueue","value":"<b>","time":9007199254740993}
{"client":7,"type":"info","time":9007199254740994}
{"client":7,"type":"invoke","f":"dequeue","time":9007199254740995}
{"client":7,"type":"ok","value":"<b>","time":9007199254740996}
"#;
    let recording = jsonl::read(text).expect("the test history should parse");
    let model = recording.model(None).expect("the header should name a model");
    let document = model
        .porcupine(&recording, Budget::default())
        .expect("the history should contain only queue operations");
    let part = &document["Partitions"][0];
    assert_eq!(
        part["History"][0],
        json!({
            "ClientId": 1, "Description": "dequeue -> \"<b>\"", "Metadata": "c7",
            "Start": 200, "OriginalStart": "9007199254740995", "End": 300, "OriginalEnd": "9007199254740996",
        })
    );
    assert_eq!(
        part["History"][1]["ClientId"], 0,
        "an operation of unknown outcome should not share its ClientId with later operations"
    );
    assert_eq!(part["PartialLinearizations"][0][0]["StateDescription"], "[\"&lt;b&gt;\"]");
    let nothing = document_of(
        r#"{"client":1,"type":"invoke","f":"dequeue"}
{"client":1,"type":"ok","value":5}"#,
    );
    assert_eq!(nothing["Partitions"][0]["PartialLinearizations"], json!([]));
}

fn document_of(text: &str) -> Value {
    let recording = jsonl::read(text).expect("the test history should parse");
    let model = Model::named("queue").expect("the model name should be that of a built-in model");
    model.porcupine(&recording, Budget::default()).expect("the history should contain only queue operations")
}

#[test]
fn truncated_kv_log_line_is_reported() {
    let text =
        "{:process 0, :type :invoke, :f :get, :key \"0\", :value nil}\n{:process 0, :type :ok, :f :g\n";
    assert_eq!(kv_log::read(text).expect_err("a truncated event should be rejected").line(), Some(2));
}
