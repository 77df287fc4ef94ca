//! `seedbed check` and `seedbed history` as their users meet them.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::Value;

const STALE: &str = "INFO  jepsen.util - 0\t:invoke\t:write\t1
INFO  jepsen.util - 0\t:ok\t:write\t1
INFO  jepsen.util - 1\t:invoke\t:cas\t[2 3]
INFO  jepsen.util - 1\t:fail\t:cas\t[2 3]
INFO  jepsen.util - 0\t:invoke\t:read\tnil
INFO  jepsen.util - 0\t:ok\t:read\tnil
";
const GOOD: &str = r#"{"history":1,"model":"queue","initial":[7]}
{"client":1,"type":"invoke","f":"enqueue","value":"a"}
{"client":2,"type":"invoke","f":"dequeue"}
{"client":2,"type":"ok","value":7}
{"client":2,"type":"invoke","f":"dequeue"}
{"client":2,"type":"ok","value":"a"}
"#;

/// A test's own working directory, which starts with two histories.
struct HistoryDir(PathBuf);

impl HistoryDir {
    fn new(name: &str) -> Self {
        let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("the test folder should be created");
        let dir = Self(folder);
        dir.write("stale.log", STALE);
        dir.write("good.jsonl", GOOD);
        dir
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.join(file), text).expect("the test file should be writable");
    }

    /// Runs the command, asserts its exit code, and returns its stdout and stderr.
    #[track_caller]
    fn run(&self, args: &[&str], code: i32) -> (String, String) {
        self.run_with(Stdio::null(), args, code)
    }

    #[track_caller]
    fn run_with(&self, input: Stdio, args: &[&str], code: i32) -> (String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_seedbed"));
        let output = command.args(args).current_dir(&self.0).env("NO_COLOR", "1").stdin(input).output();
        let output = output.expect("seedbed should start");
        let text = |bytes| String::from_utf8(bytes).expect("the output should be UTF-8");
        let (out, err) = (text(output.stdout), text(output.stderr));
        assert_eq!(output.status.code(), Some(code), "stdout:\n{out}\nstderr:\n{err}");
        (out, err)
    }
}

#[test]
fn check_command_prints_a_verdict_per_file_and_the_totals() {
    let dir = HistoryDir::new("check");
    let (out, err) = dir.run(&["check", "good.jsonl", "stale.log"], 1);
    assert_eq!(err, "");
    assert!(
        out.starts_with("good.jsonl: ok (queue, 3 operations, 2 answered)\nstale.log: violation"),
        "{out}"
    );
    assert!(out.contains("\n  invoked in  stale.log:5\n  signature   linearizable/read/"), "{out}");
    assert!(out.contains("\n    > 0.005s to 0.006s c0 op2 read: nothing\n"), "{out}");
    assert!(out.contains("\n2 histories: 1 ok, 1 violation, 0 unknown, 0 unreadable, in "), "{out}");
    dir.run(&["check", "good.jsonl"], 0);

    let (out, err) = dir.run(&["check", "stale.log", "--json"], 1);
    let document: Value = serde_json::from_str(&out).expect("stdout should be one JSON document");
    assert_eq!(document["histories"][0]["line"], 5);
    assert!(
        err.starts_with("stale.log: violation"),
        "with --json, the text report should go to stderr: {err}"
    );
}

#[test]
fn checker_reports_unknown_when_its_search_budget_runs_out() {
    let dir = HistoryDir::new("steps");
    let events = r#"{"history":1,"model":"counter"}
{"client":1,"type":"invoke","f":"add","value":1}
{"client":2,"type":"invoke","f":"add-and-get","value":2}
{"client":1,"type":"ok"}
{"client":2,"type":"ok","value":3}
"#;
    dir.write("counter.jsonl", events);
    dir.run(&["check", "counter.jsonl"], 0);
    let (out, _) = dir.run(&["check", "counter.jsonl", "--steps", "0"], 3);
    assert!(out.starts_with("counter.jsonl: unknown: out of steps"), "{out}");
}

#[test]
fn invalid_history_reports_location_and_hint() {
    let dir = HistoryDir::new("broken");
    dir.write("twice.jsonl", &format!("{GOOD}{{\"client\":2,\"type\":\"ok\",\"value\":8}}\n"));
    let (out, err) = dir.run(&["check", "twice.jsonl", "stale.log", "missing.log"], 2);
    let expected = "error: an operation of process 2 returns twice, first in line 6
 --> twice.jsonl:7:1
  |
7 | {\"client\":2,\"type\":\"ok\",\"value\":8}
  | ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
";
    let cause = std::fs::File::open("missing.log").expect_err("the file should be missing");
    assert_eq!(err, format!("{expected}error: missing.log: {cause}\n"));
    assert!(
        out.contains("1 violation, 0 unknown, 2 unreadable"),
        "the readable history should still be checked: {out}"
    );

    let (_, err) = dir.run(&["check", "good.jsonl", "--model", "set"], 2);
    assert!(
        err.contains("expected one of the operations add, remove, contains, read, found enqueue"),
        "{err}"
    );
    dir.write("nameless.jsonl", "{\"client\":2,\"type\":\"invoke\",\"f\":\"read\"}");
    let (_, err) = dir.run(&["check", "nameless.jsonl"], 2);
    assert!(err.contains("help: give one with --model"), "{err}");
    dir.write("misnamed.jsonl", "{\"history\":1,\"model\":\"quue\"}");
    let (_, err) = dir.run(&["check", "misnamed.jsonl"], 2);
    assert!(err.contains("there is no model `quue`") && err.contains("did you mean --model queue?"), "{err}");
    let (_, err) = dir.run(&["check", "goods.jsonl"], 2);
    assert!(err.contains("did you mean good.jsonl?"), "{err}");
}

#[test]
fn converted_history_keeps_its_verdict() {
    let dir = HistoryDir::new("convert");
    dir.run(&["history", "convert", "stale.log", "--to", "jsonl", "-o", "stale.jsonl"], 0);
    dir.run(&["history", "convert", "stale.jsonl", "--to", "edn", "-o", "stale.edn"], 0);
    let (first, _) = dir.run(&["check", "stale.log"], 1);
    let (second, _) = dir.run(&["check", "stale.jsonl"], 1);
    let (third, _) = dir.run(&["check", "stale.edn", "--model", "cas-register"], 1);
    // The verdicts should match except for the file name. The JSONL file also has a header line, so its line
    // numbers are one higher.
    assert_eq!(second.replace("stale.jsonl:6", "stale.log:5").replace("jsonl", "log"), first);
    assert_eq!(third.replace("edn", "log"), first);
    let (text, _) = dir.run(&["history", "convert", "good.jsonl", "--to", "porcupine"], 0);
    let document: Value = serde_json::from_str(&text).expect("stdout should be one JSON document");
    assert_eq!(document["Partitions"][0]["History"].as_array().map(Vec::len), Some(3));
}

/// One process writes 1 and 2; another reads 2 and then 1.
const BACK: &str = r#"{"history":1,"model":"register"}
{"client":1,"type":"invoke","f":"write","value":1,"time":1000000000}
{"client":1,"type":"ok","time":2000000000}
{"client":1,"type":"invoke","f":"write","value":2,"time":3000000000}
{"client":1,"type":"ok","time":4000000000}
{"client":2,"type":"invoke","f":"read","time":5000000000}
{"client":2,"type":"ok","value":2,"time":6000000000}
{"client":2,"type":"invoke","f":"read","time":7000000000}
{"client":2,"type":"ok","value":1,"time":8000000000}
"#;

#[test]
fn consistency_flag_selects_the_checked_guarantee() {
    let dir = HistoryDir::new("promise");
    dir.write("back.jsonl", BACK);
    let (out, _) = dir.run(&["check", "back.jsonl", "--consistency", "monotonic-reads"], 1);
    let expected = "back.jsonl: violation (register, monotonic-reads, 4 operations, 4 answered)
  read by c2 returned 1 at 8.000s, but read by c2 had returned 2 at 6.000s, which is newer: c1 invoked \
write(1) before write(2)
  invoked in  back.jsonl:8
  signature   monotonic-reads/read/went-back
";
    assert!(out.starts_with(expected), "{out}");
    dir.run(&["check", "back.jsonl", "--consistency", "read-your-writes"], 0);
    dir.run(&["check", "back.jsonl", "--consistency", "sequential"], 1);
    dir.run(&["check", "back.jsonl", "--consistency", "stale-bounded=2s"], 1);
    let (out, _) = dir.run(&["check", "back.jsonl", "--consistency", "stale-bounded=3500ms", "--json"], 0);
    let document: Value = serde_json::from_str(&out).expect("stdout should be one JSON document");
    assert_eq!(document["histories"][0]["consistency"], "stale-bounded=3.500s");

    let (_, err) = dir.run(&["check", "good.jsonl", "--consistency", "monotonic-reads"], 2);
    assert!(err.contains("monotonic-reads is about reads and writes of registers"), "{err}");
    assert!(err.contains("help: give --consistency linearizable, sequential or"), "{err}");
    let (_, err) = dir.run(&["check", "back.jsonl", "--consistency", "stale-bounded"], 2);
    assert!(err.contains("say how stale a read may be: stale-bounded=500ms"), "{err}");
    let (_, err) = dir.run(&["check", "back.jsonl", "--consistency", "monotonic-read"], 2);
    assert!(err.contains("did you mean monotonic-reads? one of linearizable, sequential,"), "{err}");
    let (_, err) = dir.run(&["check", "back.jsonl", "--consistency", "stale-bounded=5"], 2);
    assert!(err.contains("unit"), "{err}");
}

/// Write skew: T0 and T1 each read the key that the other appends to. T2 sees both appends, and T3 aborts.
const SKEW: &str = "\
{:type :invoke, :process 0, :f :txn, :value [[:r 1 nil] [:append 2 10]], :time 10}
{:type :invoke, :process 1, :f :txn, :value [[:r 2 nil] [:append 1 20]], :time 11}
{:type :ok, :process 0, :f :txn, :value [[:r 1 nil] [:append 2 10]], :time 20}
{:type :ok, :process 1, :f :txn, :value [[:r 2 nil] [:append 1 20]], :time 21}
{:type :invoke, :process 2, :f :txn, :value [[:r 1 nil] [:r 2 nil]], :time 30}
{:type :ok, :process 2, :f :txn, :value [[:r 1 [20]] [:r 2 [10]]], :time 31}
{:type :invoke, :process 0, :f :txn, :value [[:append 3 1]], :time 40}
{:type :fail, :process 0, :f :txn, :value [[:append 3 1]], :time 41}
";

#[test]
fn transactions_are_checked_against_isolation_levels() {
    let dir = HistoryDir::new("transactions");
    dir.write("skew.edn", SKEW);
    let (out, err) = dir.run(&["check", "skew.edn", "--model", "list-append"], 1);
    let expected = "\
skew.edn: violation (list-append, strict-serializable, 4 transactions, 3 committed, 1 aborted)
  holds       strong-snapshot-isolation
  signature   isolation/G2-item
  forbidden
    G2-item: T0 read 1 before T1 appended 20 to it; T1 read 2 before T0 appended 10 to it
      invoked in lines: T0 1, T1 2
";
    assert_eq!((&out[..], &err[..]), (expected, ""));
    let weaker = ["check", "skew.edn", "--model", "list-append", "--consistency", "snapshot-isolation"];
    let (out, _) = dir.run(&weaker, 0);
    let (head, rest) = expected
        .split_once("  signature   isolation/G2-item\n")
        .expect("the expected output should have a signature line");
    let head = head.replace("violation", "ok").replace("strict-serializable", "snapshot-isolation");
    assert_eq!(out, head + &rest.replace("forbidden", "allowed"));

    let (out, _) = dir.run(&["check", "skew.edn", "--model", "list-append", "--json"], 1);
    let document: Value = serde_json::from_str(&out).expect("stdout should be one JSON document");
    let history = &document["histories"][0];
    assert_eq!(history["consistency"], "strict-serializable");
    assert_eq!(history["verdict"]["Violation"]["kind"], "g2-item");
    assert_eq!(history["holds"], serde_json::json!(["strong-snapshot-isolation"]));
    assert_eq!(history["anomalies"][0]["lines"], serde_json::json!([1, 2]));
    assert_eq!([&history["line"], &history["operations"], &history["answered"]], [1, 4, 3]);

    // JSONL files name their model, so one command can check histories of different models.
    let convert =
        ["history", "convert", "skew.edn", "--model", "list-append", "--to", "jsonl", "-o", "skew.jsonl"];
    dir.run(&convert, 0);
    let (out, _) = dir.run(&["check", "good.jsonl", "skew.jsonl", "stale.log"], 1);
    assert!(out.contains("good.jsonl: ok (queue, "), "{out}");
    assert!(
        out.contains("skew.jsonl: violation (list-append, ") && out.contains("lines: T0 2, T1 3\n"),
        "{out}"
    );
    assert!(out.contains("3 histories: 1 ok, 2 violations, 0 unknown, 0 unreadable"), "{out}");
    let (out, _) = dir.run(&["history", "convert", "skew.jsonl", "--to", "edn"], 0);
    let value = ":f :txn, :value [[:r 2 nil] [:append 1 20]], :time 11";
    assert!(out.contains(&format!("{{:index 1, :type :invoke, :process 1, {value}}}\n")), "{out}");
    let (_, err) = dir.run(&["history", "convert", "skew.jsonl", "--to", "porcupine"], 2);
    assert!(err.contains("`list-append` is a model of transactions"), "{err}");
}

/// A long fork: two readers see two independent writes in opposite orders.
const FORK: &str = "{:type :invoke, :f :txn, :value [[:w 0 1]], :process 0, :time 1}
{:type :invoke, :f :txn, :value [[:w 1 1]], :process 1, :time 2}
{:type :invoke, :f :txn, :value [[:r 0 nil] [:r 1 nil]], :process 2, :time 3}
{:type :invoke, :f :txn, :value [[:r 1 nil] [:r 0 nil]], :process 3, :time 4}
{:type :ok, :f :txn, :value [[:w 0 1]], :process 0, :time 5}
{:type :ok, :f :txn, :value [[:w 1 1]], :process 1, :time 6}
{:type :ok, :f :txn, :value [[:r 0 1] [:r 1 nil]], :process 2, :time 7}
{:type :ok, :f :txn, :value [[:r 1 1] [:r 0 nil]], :process 3, :time 8}
";

#[test]
fn long_fork_model_rejects_forked_reads_but_allows_stale_reads() {
    let dir = HistoryDir::new("long-fork");
    dir.write("fork.edn", FORK);
    let (out, _) = dir.run(&["check", "fork.edn", "--model", "long-fork"], 1);
    assert!(out.starts_with("fork.edn: violation (long-fork, snapshot-isolation, 4 transactions,"), "{out}");
    let later = "{:type :invoke, :f :txn, :value [[:r 0 nil] [:r 1 nil]], :process 4, :time 9}
{:type :ok, :f :txn, :value [[:r 0 1] [:r 1 nil]], :process 4, :time 10}\n";
    dir.write("old.edn", &(FORK.replace("[:r 1 1] [:r 0 nil]", "[:r 1 nil] [:r 0 1]") + later));
    dir.run(&["check", "old.edn", "--model", "long-fork"], 0);
    dir.run(&["check", "old.edn", "--model", "rw-register"], 1);
}

#[test]
fn value_that_nobody_wrote_is_initial_only_on_request() {
    let dir = HistoryDir::new("unwritten");
    dir.write(
        "five.edn",
        "{:type :invoke, :f :txn, :value [[:r :k nil]], :process 0}
        {:type :ok, :f :txn, :value [[:r :k 5]], :process 0}\n",
    );
    let check = |more: &[&str], code| dir.run(&[&["check", "five.edn"], more].concat(), code);
    let (out, _) = check(&["--model", "rw-register"], 1);
    assert!(out.contains("T0 read 5 of k, which nobody wrote") && out.contains("give --initial"), "{out}");
    check(&["--model", "rw-register", "--initial", "null"], 1);
    check(&["--model", "rw-register", "--initial", "5"], 0);
    check(&["--model", "rw-register", "--infer-initial"], 0);
    check(&["--model", "rw-register", "--infer-initial", "--initial", "5"], 2);
    let (_, err) = check(&["--model", "list-append", "--infer-initial"], 2);
    assert!(err.contains("it needs transactions over registers"), "{err}");
}

#[test]
fn levels_of_elle_are_checked_or_refused_as_not_implemented() {
    let dir = HistoryDir::new("elle-levels");
    dir.write(
        "half.edn",
        "{:type :invoke, :f :txn, :value [[:w :x 1] [:w :y 1]], :process 0}
        {:type :invoke, :f :txn, :value [[:r :x nil] [:r :y nil]], :process 1}
        {:type :ok, :f :txn, :value [[:w :x 1] [:w :y 1]], :process 0}
        {:type :ok, :f :txn, :value [[:r :x nil] [:r :y 1]], :process 1}\n",
    );
    let check =
        |level, code| dir.run(&["check", "half.edn", "--model", "rw-register", "--consistency", level], code);
    let (out, _) = check("monotonic-atomic-view", 0);
    assert!(out.contains("  holds       monotonic-atomic-view\n"), "{out}");
    let (out, _) = check("read-atomic", 1);
    let why = "  forbidden\n    G-single: T1 read of y what T0 wrote: 1; T1 read x before T0 wrote 1 to it\n";
    assert!(out.contains(why), "{out}");
    for level in ["causal", "strong-session-serializable", "strong-serializable", "PL-3"] {
        check(level, 1);
    }
    let (_, err) = check("cursor-stability", 2);
    assert!(err.contains("is not implemented"), "{err}");
    let (_, err) = dir.run(&["check", "good.jsonl", "--consistency", "causal"], 2);
    assert!(err.contains("implemented only for transactions, not for `queue`"), "{err}");
}

#[test]
fn anomalies_are_listed_shortest_first() {
    let dir = HistoryDir::new("anomalies");
    // Build one lost update, and twelve reads of values that were never written.
    let mut text = String::new();
    let mut add = |process: usize, invoked: &str, returned: &str| {
        let event = |kind: &str, value: &str| {
            format!("{{\"client\":{process},\"type\":\"{kind}\",\"f\":\"txn\",\"value\":[{value}]}}\n")
        };
        text += &(event("invoke", invoked) + &event("ok", returned));
    };
    add(0, r#"["r",1,null],["w",1,1]"#, r#"["r",1,null],["w",1,1]"#);
    add(1, r#"["r",1,null],["w",1,2]"#, r#"["r",1,null],["w",1,2]"#);
    for number in 2..14 {
        add(number, r#"["r",2,null]"#, &format!(r#"["r",2,{number}]"#));
    }
    dir.write("many.jsonl", &text);
    let args = ["check", "many.jsonl", "--model", "rw-register", "--consistency", "read-committed"];
    let (out, _) = dir.run(&args, 1);
    assert!(
        out.contains("  holds       no level\n  signature   isolation/garbage read\n  forbidden\n"),
        "{out}"
    );
    assert!(out.contains("    garbage read: T11 read 11 of 2, which nobody wrote\n      invoked in lines: T11 23\n    … and 2 more; --json has all of them\n  allowed\n    lost update: T0 and T1 both"), "{out}");
    let (out, _) = dir.run(&[&args[..], &["--json"]].concat(), 1);
    let document: Value = serde_json::from_str(&out).expect("stdout should be one JSON document");
    let anomalies =
        document["histories"][0]["anomalies"].as_array().expect("`anomalies` should be an array").clone();
    let lengths: Vec<usize> = anomalies.iter().map(|a| a["lines"].as_array().map_or(0, Vec::len)).collect();
    assert!(lengths.is_sorted() && lengths.len() > 12, "{lengths:?}");
    assert_eq!([&anomalies[0]["forbidden"], &anomalies[12]["forbidden"]], [true, false]);
}

#[test]
fn check_command_rejects_malformed_transactions_and_inapplicable_isolation_levels() {
    let dir = HistoryDir::new("no-transactions");
    dir.write("skew.edn", SKEW);
    let last = "{:type :invoke, :process 0, :f :txn, :value [[:append 3 nil]]}";
    dir.write("bad.edn", &format!("{SKEW}{last}\n"));
    let (out, err) = dir.run(&["check", "bad.edn", "skew.edn", "--model", "list-append"], 2);
    let expected = "error: expected an element, a whole number, found null
 --> bad.edn:9:1
  |
9 | {:type :invoke, :process 0, :f :txn, :value [[:append 3 nil]]}
  | ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^
";
    assert_eq!(err, expected);
    assert!(out.contains("2 histories: 0 ok, 1 violation, 0 unknown, 1 unreadable"), "{out}");
    let (_, err) = dir.run(&["check", "skew.edn", "--model", "rw-register"], 2);
    assert!(err.contains("expected one of the actions w, r, found append"), "{err}");

    let args = ["check", "skew.edn", "--model", "list-append", "--consistency", "linearizable"];
    let (_, err) = dir.run(&args, 2);
    assert!(err.contains("linearizable is no promise about transactions, and `list-append` is"), "{err}");
    assert!(err.contains("help: give --consistency one of read-uncommitted, read-committed,"), "{err}");
    let (_, err) = dir.run(&["check", "good.jsonl", "--consistency", "serializable"], 2);
    assert!(err.contains("serializable is a promise about transactions, and `queue` is no model"), "{err}");
    let (_, err) = dir.run(&["check", "good.jsonl", "--consistency", "serialisable"], 2);
    assert!(err.contains("did you mean serializable?"), "{err}");
    let (out, _) = dir.run(&["list", "models"], 0);
    assert!(out.contains("\nlist-append ") && out.contains("\nrw-register "), "{out}");
}

#[test]
fn history_without_operations_is_rejected() {
    let dir = HistoryDir::new("nothing");
    dir.write("empty.jsonl", "");
    dir.write("head.jsonl", "{\"history\":1,\"model\":\"register\"}\n");
    dir.write("other.log", "Everything looks good!\n");
    let (out, err) = dir.run(&["check", "empty.jsonl", "head.jsonl", "other.log", "--model", "register"], 2);
    assert!(err.contains("error: empty.jsonl:1: expected an operation, found an empty file"), "{err}");
    assert!(err.contains("found none: nothing was recorded\n --> head.jsonl:1:1"), "{err}");
    assert!(err.contains("found another line\n --> other.log:1:1"), "{err}");
    assert!(out.contains("0 ok, 0 violations, 0 unknown, 3 unreadable"), "{out}");
    let convert = ["history", "convert", "head.jsonl", "--to", "edn"];
    assert!(dir.run(&convert, 2).1.contains("nothing was recorded"));
}

#[test]
fn skipped_log_lines_are_reported() {
    let dir = HistoryDir::new("skipped");
    dir.write("noisy.log", &format!("a\nb\n{STALE}"));
    let (out, _) = dir.run(&["check", "noisy.log"], 1);
    assert!(
        out.ends_with("\n  skipped     2 that are not client operations, the first in line 1\n"),
        "{out}"
    );
    let (out, _) = dir.run(&["check", "noisy.log", "stale.log", "--json"], 1);
    let document: Value = serde_json::from_str(&out).expect("stdout should be one JSON document");
    let [noisy, quiet] = [&document["histories"][0], &document["histories"][1]];
    assert_eq!((&noisy["skipped"], &noisy["first_skipped"]), (&2.into(), &1.into()));
    assert_eq!((&quiet["skipped"], &quiet["first_skipped"]), (&0.into(), &Value::Null));
    dir.write("damaged.log", &STALE.replacen(":ok\t:write\t1", ":ok\t:wri", 1));
    let (_, err) = dir.run(&["check", "damaged.log"], 2);
    assert!(err.contains("found a part of them\n --> damaged.log:2:1"), "{err}");
}

/// Jepsen's `(cas-register 0)`.
const FROM_0: &str = "\
{:process 0, :type :invoke, :f :cas, :value [0 1]}
{:process 0, :type :ok, :f :cas, :value [0 1]}
{:process 0, :type :invoke, :f :read, :value nil}
{:process 0, :type :ok, :f :read, :value 1}
";

#[test]
fn initial_flag_sets_the_starting_value_of_a_register() {
    let dir = HistoryDir::new("initial");
    dir.write("from-0.edn", FROM_0);
    let args = ["check", "from-0.edn", "--model", "cas-register"];
    let (out, _) = dir.run(&args, 1);
    let note = "\n  note        0 was never written: if it is the initial value, give --initial 0\n";
    assert!(out.ends_with(note), "{out}");
    dir.run(&[&args[..], &["--initial", "0"]].concat(), 0);
    let (out, _) = dir.run(&[&args[..], &["--initial", "-1"]].concat(), 1);
    assert!(!out.contains("--initial"), "the hint should be omitted when --initial is given: {out}");
    let (_, err) = dir.run(&["check", "from-0.edn", "--model", "counter", "--initial", "x"], 2);
    assert_eq!(err, "error: from-0.edn: --initial: expected a whole number, found \"x\"\n");
    // Conversion to JSONL stores the initial value, so the check needs no `--initial`.
    let convert =
        ["history", "convert", "from-0.edn", "--model", "cas-register", "--initial", "0", "--to", "jsonl"];
    dir.run(&[&convert[..], &["-o", "from-0.jsonl"]].concat(), 0);
    dir.run(&["check", "from-0.jsonl"], 0);
}

#[test]
fn check_command_reads_stdin_and_utf16_and_explains_unusable_input() {
    let dir = HistoryDir::new("anywhere");
    let input = || File::open(dir.0.join("stale.log")).expect("stale.log should open").into();
    let (out, _) = dir.run_with(input(), &["check", "-"], 1);
    assert!(out.starts_with("-: violation (cas-register, "), "{out}");
    let utf16: Vec<u8> = format!("\u{feff}{GOOD}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(dir.0.join("powershell.jsonl"), utf16).expect("the test file should be writable");
    dir.run(&["check", "powershell.jsonl"], 0);
    dir.write("misnamed.edn", STALE);
    let (_, err) = dir.run(&["check", "misnamed.edn", "--model", "register"], 2);
    assert!(err.contains("help: it looks like jepsen-log: give --format jepsen-log"), "{err}");
    fs::write(dir.0.join("latin.jsonl"), b"{\"client\":\xe9}").expect("the test file should be writable");
    let (_, err) = dir.run(&["check", "latin.jsonl"], 2);
    assert!(
        err.contains("found the byte 0xe9: save the file as UTF-8") && !err.contains("did you mean"),
        "{err}"
    );
    fs::create_dir(dir.0.join("latest")).expect("the subfolder should be created");
    dir.write("latest/history.edn", FROM_0);
    let (_, err) = dir.run(&["check", "latest"], 2);
    assert!(err.contains("help: give latest/history.edn"), "{err}");
}

#[test]
fn check_command_suggests_a_model_when_none_or_a_wrong_one_is_given() {
    let dir = HistoryDir::new("workloads");
    let one = |f: &str| {
        let event = |kind: &str| format!("{{:process 0, :type :{kind}, :f :{f}, :value 1}}\n");
        event("invoke") + &event("ok")
    };
    dir.write("queue.edn", &one("enqueue"));
    let (_, err) = dir.run(&["check", "queue.edn"], 2);
    assert!(err.contains("help: give one with --model: queue or unordered-queue; "), "{err}");
    assert!(err.contains("all models: kv, register, "), "{err}");
    let (_, err) = dir.run(&["check", "queue.edn", "--model", "set"], 2);
    assert!(err.contains("help: give --model queue or unordered-queue"), "{err}");
    dir.write("other.edn", &one("juggle"));
    let (_, err) = dir.run(&["check", "other.edn", "--model", "set"], 2);
    assert!(
        err.contains("no --model has all operations of this history; the models are kv, register, "),
        "{err}"
    );
    dir.write("skew.edn", SKEW);
    let (_, err) = dir.run(&["check", "skew.edn"], 2);
    assert!(err.contains("--model: list-append; "), "{err}");
}

/// EDN from events such as `0 invoke add 1`, separated by semicolons.
fn edn(events: &str) -> String {
    let event = |event: &str| {
        let fields: Vec<&str> = event.trim().splitn(4, ' ').collect();
        format!("{{:process {} :type :{} :f :{} :value {}}}\n", fields[0], fields[1], fields[2], fields[3])
    };
    events.split(';').map(event).collect()
}

#[test]
fn history_without_an_answer_is_unknown_in_text_and_json() {
    let dir = HistoryDir::new("unanswered");
    let cases = [
        ("register", "linearizable", "write 1"),
        ("cas-register", "monotonic-reads", "write 1"),
        ("queue", "sequential", "enqueue 1"),
        ("set-full", "eventual", "add 1"),
        ("list-append", "serializable", "txn [[:append 1 1]]"),
        ("rw-register", "read-committed", "txn [[:w 1 1]]"),
    ];
    for ((model, promise, op), end) in cases.into_iter().zip(["info", "fail"].into_iter().cycle()) {
        dir.write("h.edn", &edn(&format!("0 invoke {op}; 0 {end} {op}")));
        let args = ["check", "h.edn", "--model", model, "--consistency", promise, "--json"];
        let (out, err) = dir.run(&args, 3);
        assert!(err.starts_with("h.edn: unknown: no operation was answered ("), "{err}");
        let document: Value = serde_json::from_str(&out).expect("stdout should be one JSON document");
        let history = &document["histories"][0];
        assert_eq!(history["verdict"]["Unknown"]["what"], "answers");
        assert!(history["holds"].as_array().is_none_or(Vec::is_empty), "{history}");
    }
    dir.write("idle.log", ":nemesis\t:info\t:start\tnil\n");
    let (out, _) = dir.run(&["check", "idle.log", "good.jsonl"], 3);
    assert!(out.contains("2 histories: 1 ok, 0 violations, 1 unknown"), "{out}");
}

#[test]
fn eventual_consistency_allows_stale_reads_of_a_set() {
    let dir = HistoryDir::new("eventual");
    let check = |events: &str, options: &[&str], code| {
        dir.write("h.edn", &edn(&format!("0 invoke add 1; 0 ok add 1{events}")));
        dir.run(&[&["check", "h.edn", "--model", "set-full"], options].concat(), code).0
    };
    let eventual = ["--consistency", "eventual"];
    let stale = "; 1 invoke read nil; 1 ok read []; 1 invoke read nil; 1 ok read [1]";
    assert!(check(stale, &[], 1).ends_with("to allow stale reads, give --consistency eventual\n"));
    assert_eq!(check(stale, &eventual, 0), "h.edn: ok (set-full, eventual, 3 operations, 3 answered)\n");
    assert!(check("; 1 invoke read nil; 1 ok read []", &eventual, 1).contains("eventual/read/lost"));
    assert!(check("", &eventual, 3).contains("unknown: no final read shows an element"));
    let (_, err) = dir.run(&["check", "good.jsonl", "--consistency", "eventual"], 2);
    assert!(err.contains("eventual is implemented only for set and set-full, not for `queue`"), "{err}");
}

#[test]
fn models_go_by_the_names_of_other_tools() {
    let dir = HistoryDir::new("aliases");
    dir.write("h.edn", &edn("0 ok acquire nil; 1 ok acquire nil"));
    assert!(dir.run(&["check", "h.edn", "--model", "mutex"], 1).0.starts_with("h.edn: violation (lock, "));
    let (_, err) = dir.run(&["check", "h.edn", "--model", "multi-register"], 2);
    assert!(err.contains("the model `multi-register` is not implemented"), "{err}");
}

/// A history that needs a few hundred megabytes to check.
fn large() -> String {
    let operation =
        "{\"client\":1,\"type\":\"invoke\",\"f\":\"add\",\"value\":1}\n{\"client\":1,\"type\":\"ok\"}\n";
    format!("{{\"history\":1,\"model\":\"counter\"}}\n{}", operation.repeat(400_000))
}

#[test]
fn exceeding_memory_limit_gives_unknown_verdict() {
    let dir = HistoryDir::new("memory");
    dir.write("large.jsonl", &large());
    let (out, err) = dir.run(&["check", "large.jsonl", "stale.log", "--memory", "40MiB", "--json"], 1);
    assert!(err.contains("large.jsonl: unknown: out of memory\n"), "{err}");
    assert!(err.contains("more than 40.0 MiB were needed: give --memory"), "{err}");
    let document: Value = serde_json::from_str(&out).expect("stdout should be one JSON document");
    assert_eq!(document["histories"][0]["verdict"]["Unknown"]["what"], "memory");
    assert_eq!(document["histories"][1]["line"], 5, "the small history should still be checked");
    dir.run(&["check", "large.jsonl", "--memory", "40MiB"], 3);
    dir.run(&["check", "large.jsonl", "--memory", "4GiB"], 0);
}

#[test]
#[cfg(target_os = "linux")]
fn failed_allocation_exits_with_the_inconclusive_exit_code() {
    let dir = HistoryDir::new("no-memory");
    dir.write("large.jsonl", &large());
    let limited = format!("ulimit -v 150000; exec '{}' check large.jsonl", env!("CARGO_BIN_EXE_seedbed"));
    let output = Command::new("sh").args(["-c", &limited]).current_dir(&dir.0).output();
    let output = output.expect("`sh` should start");
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.starts_with("error: out of memory"), "{text}");
    assert_eq!(output.status.code(), Some(3), "{text}");
}
