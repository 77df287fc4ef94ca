//! Feeds the parsers deep and damaged input. They must give a history or an error with its line, and never panic.
//!
//! `SEEDBED_FUZZ_SECONDS=600` makes each mutation test run for that long.

use std::panic::catch_unwind;

use seedbed_checker::Budget;
use seedbed_checker::formats::{Format, edn, jsonl};
use seedbed_checker::generate::Draw;
use seedbed_checker::models::{AnyModel, eventual_set};

use crate::jepsen_logs::log;

/// The cases of a test without `SEEDBED_FUZZ_SECONDS`.
const CASES: u64 = 2_000;

/// Pieces of syntax that mutations insert, separated by spaces.
const PIECES: &str = "[ ] { } ( ) #{ \" \\ \\u \\ud83d #_ ^ # #< #\" ' ; : , \n \t \r é \u{feff} \0 - 0 1e999 \
    18446744073709551615 nil null :ok :invoke :info :fail :nemesis :drain :cas jepsen.util jepsen.core";

const EDN: [&str; 3] = [
    r#"[#jepsen.history.Op{:process 0, :type :invoke, :f :cas, :value [1 ["a\u00e9" #{2N}]], :time 5} ; note
{:process :nemesis, :type :info, :f :kill, :value #object[a.B 0x1 "("]}
^{:a 1} {:process 0, :type :ok, :f :cas, :value [1 [{[1] \a} 1.5M]] #_ :odd}]"#,
    "{:process 0 :type :invoke :f :enqueue :value 1}\n{:process 1 :type :invoke :f :drain}
{:process 0 :type :ok :f :enqueue :value 1}\n{:process 1 :type :ok :f :drain :value [1]}",
    "{:process 0 :type :ok :f :add :value 1}\n{:process 1 :type :ok :f :read :value [1]}",
];

const JSON: [&str; 2] = [
    r#"{"history":1,"model":"kv","initial":{"k":"v"}}
{"id":0,"client":3,"type":"invoke","f":"put","key":"k","value":"a\"\u00e9","time":12}
{"id":0,"client":3,"type":"ok","value":null,"time":21}"#,
    r#"[{"process": 0, "type": ":invoke", "f": "write",
  "value": [["w", 1, 2], ["r", "x", null]], "other": {"a": [1.5]}},
 {"process": 0, "type": "ok", "value": [["w", 1, 2], ["r", "x", null]]}]"#,
];

const KV_LOG: &str = r#"{:process 0, :type :invoke, :f :append, :key "0", :value "x y"}
{:process 0, :type :ok, :f :append, :key "0", :value "x y"}"#;

fn mutated(sample: &str, draw: &mut Draw) -> String {
    let pieces: Vec<&str> = PIECES.split(' ').collect();
    let mut text: Vec<char> = sample.chars().collect();
    for _ in 0..=draw.below(4) {
        let start = draw.below(text.len() as u32 + 1) as usize;
        let end = text.len().min(start + draw.below(80) as usize);
        let piece = pieces[draw.below(pieces.len() as u32) as usize];
        let (removed, inserted) = match draw.below(6) {
            0 => (start..end, String::new()),
            1 => (start..text.len(), String::new()),
            2 => (start..start, text[start..end].iter().collect()),
            3 => (start..start, piece.repeat(draw.below(300) as usize)),
            4 => (start..end.min(start + 1), piece.to_owned()),
            _ => (start..start, piece.to_owned()),
        };
        text.splice(removed, inserted.chars());
    }
    text.into_iter().collect()
}

/// Reads a text, then writes and judges its history.
fn use_fully(format: Format, text: &str) {
    let _ = Format::guess("", text);
    let recording = match format.read(text) {
        Ok(recording) => recording,
        Err(error) => {
            let lines = 1..=text.lines().count() + 1;
            return assert!(error.line().is_some_and(|line| lines.contains(&line)), "no place in: {error}");
        }
    };
    let _ = (edn::write(&recording), jsonl::write(&recording), eventual_set::judge(&recording));
    for model in AnyModel::all() {
        let _ = match model {
            AnyModel::Object(model) => model.judge(&recording, Budget { steps: 1_000 }).map(drop),
            AnyModel::Transactions(model) => model.judge(&recording).map(drop),
        };
    }
}

#[expect(clippy::disallowed_types, reason = "the clock only ends a long run: each case has its seed")]
fn survives_mutations(format: Format, samples: &[&str]) {
    let seconds = std::env::var("SEEDBED_FUZZ_SECONDS").ok();
    let seconds: u64 =
        seconds.map_or(0, |text| text.parse().expect("SEEDBED_FUZZ_SECONDS should be a number"));
    let start = std::time::Instant::now();
    for sample in samples {
        format.read(sample).expect("a sample should parse");
    }
    for seed in (0..).take_while(|seed| *seed < CASES || start.elapsed().as_secs() < seconds) {
        let text = mutated(samples[seed as usize % samples.len()], &mut Draw(seed));
        assert!(catch_unwind(|| use_fully(format, &text)).is_ok(), "seed {seed}: {text:?}");
    }
}

#[test]
fn edn_parser_survives_mutations() {
    survives_mutations(Format::Edn, &EDN);
}

#[test]
fn json_parser_survives_mutations() {
    survives_mutations(Format::Jsonl, &JSON);
}

#[test]
fn jepsen_log_parser_survives_mutations() {
    let bare = "0\t:invoke\t:write\t[1 \"a\"]\n0\t:info\t:write\t[1 \"a\"]\t:timeout";
    survives_mutations(Format::JepsenLog, &[&log("jepsen.print:"), &log("jepsen.util -"), bare]);
}

#[test]
fn kv_log_parser_survives_mutations() {
    survives_mutations(Format::KvLog, &[KV_LOG]);
}

#[test]
fn nesting_beyond_the_limit_is_an_error_that_states_it() {
    let lists = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
    let events = [
        (Format::Edn, "{:process 0 :type :invoke :f :write :value X}", 128, "128 deep"),
        (Format::JepsenLog, "0\t:invoke\t:write\tX", 128, "128 deep"),
        (Format::Jsonl, r#"{"client":0,"type":"invoke","f":"write","value":X}"#, 126, "127 deep"),
        (Format::Jsonl, r#"[{"process":0,"type":"invoke","f":"write","value":X}]"#, 126, "127 deep"),
        (Format::Jsonl, r#"{"history":1,"model":"register","initial":X}"#, 126, "127 deep"),
    ];
    for (format, event, depth_max, limit) in events {
        format.read(&event.replace('X', &lists(depth_max))).expect("the deepest value should parse");
        for depth in [depth_max + 1, 100_000] {
            let error = format.read(&event.replace('X', &lists(depth))).expect_err("the value is too deep");
            assert!(error.line() == Some(1) && error.to_string().contains(limit), "{event}: {error}");
        }
    }
    let edn_error =
        |value: String| edn::read(&format!("{{:value {value}}}")).expect_err("too deep").to_string();
    for prefix in ["#_", "^", "'", "#'", "#{", "{:a "] {
        assert!(edn_error(prefix.repeat(100_000)).contains("128 deep"), "{prefix}");
    }
    // The text of such a key doubles with each level.
    assert!(edn_error("{".repeat(20) + ":a" + &" 1}".repeat(20)).contains("keys at most 8 deep"));
}
