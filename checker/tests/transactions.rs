//! Tests recorded transactions: parsing, the errors for malformed histories, and round trips.

use crate::database::{Database, Isolation, as_registers};
use seedbed_checker::Budget;
use seedbed_checker::formats::{FormatError, Kind, LocatedTransactions, Recording, edn, jsonl};
use seedbed_checker::generate::Draw;
use seedbed_checker::isolation::lists::Action::{Append, Read};
use seedbed_checker::isolation::{Level, Outcome, Question, Transaction, lists, registers};
use seedbed_checker::models::TransactionModel;
use seedbed_checker::models::transactions::RecordedAction;

/// As Jepsen writes it: with a nemesis, a process that goes on under another number, and one that waits for ever.
const EDN: &str = r#";; list-append
{:index 0, :type :invoke, :process 0, :f :txn, :value [[:append 3 1] [:r 4 nil]], :time 10}
{:type :invoke, :process 1, :f :txn, :value [[:r 3 nil]], :time 20}
{:type :info, :process :nemesis, :f :start-partition, :value nil, :time 25}
{:type :ok, :process 0, :f :txn, :value [[:append 3 1] [:r 4 [5 6]]], :time 30}
{:type :fail, :process 1, :f :txn, :value [[:r 3 nil]], :time 40, :error :conflict}
#jepsen.history.Op{:type :invoke, :process 0, :f :txn, :value [[:append 4 7]], :time 50}
{:type :info, :process 0, :f :txn, :value [[:append 4 7]], :time 60, :error :timeout}
{:type :invoke, :process 3, :f :txn, :value [[:r 4 nil]], :time 70}
{:type :ok, :process 3, :f :txn, :value [[:r 4 nil]], :time 80}
{:type :invoke, :process 1, :f :txn, :value [], :time 90}
"#;

fn transaction<A>(
    process: u32,
    (invoked, returned): (u64, Option<u64>),
    outcome: Outcome,
    actions: Vec<A>,
) -> Transaction<A> {
    Transaction { process, invoked, returned, outcome, actions }
}

/// The transactions in `EDN`.
fn expected() -> Vec<Transaction<lists::Action>> {
    vec![
        transaction(
            0,
            (10, Some(30)),
            Outcome::Committed,
            vec![Append { key: 3, value: 1 }, Read { key: 4, values: vec![5, 6] }],
        ),
        transaction(1, (20, Some(40)), Outcome::Aborted, vec![Read { key: 3, values: vec![] }]),
        transaction(0, (50, None), Outcome::Unknown, vec![Append { key: 4, value: 7 }]),
        transaction(3, (70, Some(80)), Outcome::Committed, vec![Read { key: 4, values: vec![] }]),
        transaction(1, (90, None), Outcome::Unknown, vec![]),
    ]
}

#[test]
fn jepsen_list_append_history_is_parsed() {
    let LocatedTransactions { transactions, lines } =
        edn::read(EDN).and_then(|recording| recording.transactions()).expect("the test history should parse");
    assert_eq!(transactions, expected());
    assert_eq!(lines, [2, 3, 7, 9, 11]);
}

#[test]
fn register_transactions_are_parsed_from_jsonl() {
    use registers::Action::{Read, Write};
    let text = r#"{"history":1,"model":"rw-register"}
{"client":7,"type":"invoke","f":"txn","value":[["w",3,1],["r",4,null]],"time":10}
{"client":7,"type":"ok","value":[["w",3,1],["r",4,2]],"time":30}
{"client":7,"type":"invoke","f":"txn","value":[["r",5,null]],"time":40}
{"client":7,"type":"ok","value":[["r",5,null]],"time":50}
"#;
    let recording = jsonl::read(text).expect("the test history should parse");
    let expected = [
        transaction(
            7,
            (10, Some(30)),
            Outcome::Committed,
            vec![Write { key: 3, value: 1 }, Read { key: 4, value: Some(2) }],
        ),
        transaction(7, (40, Some(50)), Outcome::Committed, vec![Read { key: 5, value: None }]),
    ];
    assert_eq!(
        recording.transactions().expect("the records should parse as transactions").transactions,
        expected
    );
}

#[test]
fn transactions_can_be_written_as_jsonl_and_as_edn() {
    let written =
        Recording::of_transactions(&expected()).expect("a process's transactions should not overlap");
    let text = "\
{:index 0, :type :invoke, :process 0, :f :txn, :value [[:append 3 1] [:r 4 nil]], :time 10}
{:index 1, :type :invoke, :process 1, :f :txn, :value [[:r 3 nil]], :time 20}
{:index 2, :type :ok, :process 0, :f :txn, :value [[:append 3 1] [:r 4 [5 6]]], :time 30}
{:index 3, :type :fail, :process 1, :f :txn, :value [[:r 3 nil]], :time 40, :error :failed}
{:index 4, :type :invoke, :process 0, :f :txn, :value [[:append 4 7]], :time 50}
{:index 5, :type :invoke, :process 3, :f :txn, :value [[:r 4 nil]], :time 70}
{:index 6, :type :ok, :process 3, :f :txn, :value [[:r 4 []]], :time 80}
{:index 7, :type :invoke, :process 1, :f :txn, :value [], :time 90}
";
    assert_eq!(edn::write(&written), text);
    let text = r#"{"history":1,"model":"list-append","initial":null}
{"id":0,"client":0,"type":"invoke","f":"txn","value":[["append",3,1],["r",4,null]],"time":10}
{"id":1,"client":1,"type":"invoke","f":"txn","value":[["r",3,null]],"time":20}
{"id":0,"client":0,"type":"ok","f":"txn","value":[["append",3,1],["r",4,[5,6]]],"time":30}
{"id":1,"client":1,"type":"fail","f":"txn","value":null,"time":40}
"#;
    assert!(jsonl::write(&written).starts_with(text), "{}", jsonl::write(&written));
    for again in [edn::read(&edn::write(&written)), jsonl::read(&jsonl::write(&written))] {
        let again =
            again.and_then(|recording| recording.transactions()).expect("the written history should parse");
        assert_eq!(again.transactions, expected());
    }
}

/// A generated history with some unknown outcomes, in invocation order.
fn generated(isolation: Isolation, seed: u64) -> Vec<Transaction<lists::Action>> {
    let mut history = Database::new(isolation, Draw(seed)).run(12, 3);
    history.sort_by_key(|transaction| transaction.invoked);
    let mut draw = Draw(seed);
    for transaction in &mut history {
        if draw.below(5) == 0 {
            (transaction.outcome, transaction.returned) = (Outcome::Unknown, None);
        }
    }
    history
}

fn judged_alike<A: RecordedAction + std::fmt::Debug>(history: &[Transaction<A>]) -> bool {
    let report = A::judge(history).expect("the history should be well formed");
    let model = TransactionModel::named(A::MODEL).expect("the model name should be that of a built-in model");
    let recording = Recording::of_transactions(history).expect("a process's transactions should not overlap");
    for again in [edn::read(&edn::write(&recording)), jsonl::read(&jsonl::write(&recording))] {
        let judged = model
            .judge(&again.expect("the written history should parse"))
            .expect("the records should parse as transactions");
        assert_eq!(judged.report, report, "{history:#?}");
    }
    !report.anomalies.is_empty()
}

#[test]
fn writing_and_rereading_a_history_preserves_its_anomaly_report() {
    let levels = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::Snapshot,
        Isolation::StaleSnapshot,
        Isolation::Serializable,
    ];
    let (mut in_lists, mut in_registers) = (0, 0);
    for seed in 0..2_000 {
        let history = generated(levels[seed as usize % 5], seed);
        in_lists += u32::from(judged_alike(&history));
        in_registers += u32::from(judged_alike(&as_registers(&history)));
    }
    let expected = 200..1_800;
    assert!(
        expected.contains(&in_lists),
        "unbalanced sample: {in_lists} of 2 000 list histories have anomalies"
    );
    assert!(
        expected.contains(&in_registers),
        "unbalanced sample: {in_registers} of 2 000 register histories have anomalies"
    );
}

#[test]
fn transaction_that_starts_as_another_returns_is_concurrent_with_it() {
    let read = |process, times, values| {
        transaction(process, times, Outcome::Committed, vec![Read { key: 1, values }])
    };
    let append = |times| transaction(1, times, Outcome::Committed, vec![Append { key: 1, value: 1 }]);
    // The read does not see the appended element. That is valid if the read begins at the instant when the append
    // returns, but not if it begins a nanosecond later.
    for (begins, holds) in [(5, true), (6, false)] {
        let history = [append((0, Some(5))), read(2, (begins, Some(9)), vec![])];
        assert_eq!(
            lists::judge(&history)
                .expect("the history should be well formed")
                .holds(Level::StrictSerializable),
            holds
        );
        judged_alike(&history);
    }
}

#[test]
fn event_order_stands_in_for_missing_timestamps() {
    let text = "[{:type :invoke, :process 0, :f :txn, :value [[:append 1 1]]} \
        {:type :ok, :process 0, :f :txn, :value [[:append 1 1]]} \
        {:type :invoke, :process 1, :f :txn, :value [[:r 1 nil]]} \
        {:type :ok, :process 1, :f :txn, :value [[:r 1 []]]}]";
    let recording = edn::read(text).expect("the test history should parse");
    let judged = TransactionModel::named("list-append")
        .expect("the model name should be that of a built-in model")
        .judge(&recording);
    let report = judged.expect("the records should parse as transactions").report;
    assert_eq!(report.strongest(), [Level::StrongSessionSnapshotIsolation, Level::Serializable]);
}

fn error_text(model: &str, read: Result<Recording, FormatError>) -> String {
    let model = TransactionModel::named(model).expect("the model name should be that of a built-in model");
    let judged = read.and_then(|recording| model.judge(&recording));
    judged.expect_err("the malformed history should be rejected").to_string()
}

/// Sentences use the original names of keys and values. A read without a result may omit its value.
#[test]
fn anomaly_reports_show_non_integer_keys_and_values_as_written() {
    let text = "{:process 0, :type :invoke, :value [[:append :x \"a\"]]}
        {:process 0, :type :ok, :value [[:append :x \"a\"]]}
        {:process 1, :type :invoke, :value [[:r :x]]}
        {:process 1, :type :ok, :value [[:r :x []]]}";
    let judged =
        edn::read(text).expect("the test history should parse").judge_transactions::<lists::Action>();
    let report = judged.expect("the records should parse as transactions").report;
    assert_eq!(
        report.anomalies[0].to_string(),
        "G-single-realtime: T0 had returned when T1 was invoked; T1 read x before T0 appended a to it"
    );
    let twice =
        text.replace("[[:r :x []]]", "[[:append :x \"a\"]]").replace("[[:r :x]]", "[[:append :x \"a\"]]");
    assert_eq!(
        error_text("list-append", edn::read(&twice)),
        "line 3: expected a value that nobody else writes, found a to x, which line 1 writes too"
    );
}

/// On request, the initial value is the only value that was read but not written.
#[test]
fn registers_start_empty_unless_the_initial_value_is_given_or_inferred() {
    let event = |kind: &str, value: &str| format!("{{:process 0, :type :{kind}, :f :txn, :value {value}}}\n");
    let history = |first: &str, second: &str| {
        let reads =
            |value: &str| event("invoke", "[[:r 1 nil]]") + &event("ok", &format!("[[:r 1 {value}]]"));
        edn::read(&(reads(first) + &reads(second))).expect("the test history should parse")
    };
    let holds = |mut recording: Recording, initial: Option<i32>| {
        recording.initial = initial.into();
        let judged = recording.judge_transactions::<seedbed_checker::isolation::registers::Action>();
        judged.expect("the records should parse as transactions").report.holds(Level::StrictSerializable)
    };
    let holds_inferring = |recording: Recording| {
        let model = TransactionModel::named("rw-register").expect("rw-register is a built-in model");
        let mut question = Question::default();
        question.infers_initial = true;
        let decided = model.answer(&recording, question);
        decided
            .expect("the records should parse as transactions")
            .judged
            .report
            .holds(Level::StrictSerializable)
    };
    assert!(!holds(history("0", "0"), None), "a value that nobody wrote should be a violation by default");
    assert!(
        holds_inferring(history("0", "0")),
        "a value that is read but never written should count as the initial value"
    );
    assert!(!holds_inferring(history("0", "5")), "a key cannot have two initial values");
    assert!(!holds_inferring(history("nil", "5")), "a key that starts empty cannot also start as 5");
    assert!(holds(history("7", "7"), Some(7)));
    assert!(
        !holds(history("0", "0"), Some(7)),
        "reading 0 should be a violation when the initial value is given as 7"
    );
    assert!(!holds(history("7", "nil"), Some(7)), "a key that starts as 7 is never empty");
}

/// Judges transactions that run one after the other, each with one action on key 1.
fn judge_from(initial: serde_json::Value, actions: &[&str]) -> Result<bool, String> {
    let event = |kind, action| format!("{{:process 0, :type :{kind}, :f :txn, :value [[{action}]]}}\n");
    let text: String =
        actions.iter().flat_map(|action| [event("invoke", action), event("ok", action)]).collect();
    let mut recording = edn::read(&text).expect("the test history should parse");
    recording.initial = initial;
    let judged = recording.judge_transactions::<seedbed_checker::isolation::registers::Action>();
    judged.map(|it| it.report.holds(Level::StrictSerializable)).map_err(|error| error.to_string())
}

#[test]
fn each_register_may_have_its_own_initial_value() {
    let initial = || serde_json::json!({"1": 5, "x": 6});
    assert_eq!(judge_from(initial(), &[":r 1 5", ":r :x 6", ":r 2 nil"]), Ok(true));
    assert_eq!(judge_from(initial(), &[":r 1 6"]), Ok(false));
    assert_eq!(judge_from(initial(), &[":r 1 nil"]), Ok(false));
}

#[test]
fn write_of_the_initial_value_causes_no_false_violation() {
    assert_eq!(judge_from(0.into(), &[":w 1 0", ":r 1 0"]), Ok(true));
    assert_eq!(judge_from(0.into(), &[":w 1 0", ":w 1 1", ":r 1 0"]), Ok(false));
    let error = judge_from(0.into(), &[":r 1 0", ":w 1 1", ":w 1 0"]).expect_err("the read has two sources");
    assert!(error.starts_with("line 6: expected a value other than the initial one"), "{error}");
}

#[test]
fn error_for_a_malformed_transaction_gives_its_line_number() {
    let invoke = "{:type :invoke, :process 0, :f :txn, :value [[:append 3 1] [:r 4 nil]]}\n";
    let lists = |events: &str| error_text("list-append", edn::read(&format!("{invoke}{events}")));
    let asks = |value: &str| lists(&format!("{{:type :invoke, :process 1, :f :txn, :value {value}}}"));
    let answers = |value: &str| lists(&format!("{{:type :ok, :process 0, :f :txn, :value {value}}}"));
    let action = "line 2: expected [name key value], an action, in a list of them, found";
    assert_eq!(asks("7"), format!("{action} 7"));
    assert_eq!(asks("nil"), format!("{action} null"));
    assert_eq!(asks("[[:append 3]]"), format!("{action} [\"append\",3]"));
    assert_eq!(asks("[[:append 3 1] :r]"), format!("{action} \"r\""));
    assert_eq!(asks("[[:w 3 1]]"), "line 2: expected one of the actions append, r, found w");
    assert_eq!(asks("[[:append nil 1]]"), format!("{action} [\"append\",null,1]"));
    assert_eq!(asks("[[:append 3 nil]]"), "line 2: expected an element, a whole number, found null");
    let others = "line 2: expected the actions of line 1 with what they read, found others";
    assert_eq!(answers("[[:append 3 2] [:r 4 []]]"), others);
    assert_eq!(answers("[[:append 3 1]]"), others);
    assert_eq!(answers("[[:append 3 1] [:r 5 []]]"), others);
    assert_eq!(answers("[[:append 3 1] [:r 4 5]]"), "line 2: expected a list of whole numbers, found 5");
    assert_eq!(answers("nil"), format!("{action} null"));
    assert_eq!(
        lists("{:type :invoke, :process 4294967296, :f :txn, :value []}"),
        "line 2: expected a process below 2^32, found 4294967296"
    );
    assert_eq!(
        lists("{:type :invoke, :process 1, :f :read, :value nil}"),
        "line 2: expected a txn of several actions, found read"
    );
    assert_eq!(
        asks("[[:append 3 1]]"),
        "line 2: 1 is written to 3 again, first in line 1: each value must be written once per key"
    );
    assert!(lists("{:type :ok, :process 0").starts_with("line 2: expected a map for an event"));

    let registers = |value: &str| {
        let line = format!(r#"{{"client":1,"type":"invoke","f":"txn","value":{value}}}"#);
        error_text("rw-register", jsonl::read(&line))
    };
    assert_eq!(registers(r#"[["append",1,2]]"#), "line 1: expected one of the actions w, r, found append");
    assert_eq!(registers(r#"[["w",1,null]]"#), "line 1: expected a value, a whole number, found null");
    assert!(registers("[[").starts_with("line 1: expected an event with `client` and `type`: "));
}

#[test]
fn transaction_events_out_of_order_are_rejected() {
    let error_text = |events: &[&str]| {
        let line = |event: &&str| format!("{{{event}, :process 0, :f :txn, :value []}}\n");
        error_text("list-append", edn::read(&events.iter().map(line).collect::<String>()))
    };
    let (invoke, ok) = (":type :invoke", ":type :ok");
    assert_eq!(error_text(&[ok, invoke]), "line 1: process 0 returns, but has invoked nothing");
    assert_eq!(
        error_text(&[invoke, ok, ok]),
        "line 3: an operation of process 0 returns twice, first in line 2"
    );
    assert_eq!(
        error_text(&[invoke, invoke]),
        "line 2: process 0 invokes an operation, but the one in line 1 is still open"
    );
    // Events with equal times are written with invocations before returns. The exception is within one process, where a
    // return precedes the next invocation.
    let at_once = [(1, 0, 5), (1, 5, 9), (2, 2, 5)].map(|(process, invoked, returned)| {
        transaction::<lists::Action>(process, (invoked, Some(returned)), Outcome::Committed, vec![])
    });
    let recording =
        Recording::of_transactions(&at_once).expect("a process's transactions should not overlap");
    let order = recording.records().iter().map(|record| (record.process, record.kind));
    let (invoke, ok) = (Kind::Invoke, Kind::Ok);
    assert!(order.eq([(1, invoke), (2, invoke), (1, ok), (1, invoke), (2, ok), (1, ok)]));
    // `of_transactions` must reject the same malformed histories that the parser rejects.
    let overlapping = [(0, 5), (3, 9)].map(|(invoked, returned)| {
        transaction::<lists::Action>(1, (invoked, Some(returned)), Outcome::Committed, vec![])
    });
    let error = Recording::of_transactions(&overlapping)
        .expect_err("overlapping transactions of one process should be rejected");
    assert!(matches!(error, FormatError::StillOpen { line: 3, process: 1, open: 2 }), "{error}");
    let backwards = [transaction::<lists::Action>(1, (5, Some(3)), Outcome::Committed, vec![])];
    let error = Recording::of_transactions(&backwards)
        .expect_err("a return before its invocation should be rejected");
    assert!(matches!(error, FormatError::NotInvoked { line: 2, process: 1 }), "{error}");
}

#[test]
fn cycle_has_one_clause_for_each_step_whatever_its_keys_are_called() {
    let recording = edn::read(
        r#"{:type :invoke, :process 0, :f :txn, :value [[:append "a; b" 1]], :time 10}
           {:type :ok,     :process 0, :f :txn, :value [[:append "a; b" 1]], :time 20}
           {:type :invoke, :process 1, :f :txn, :value [[:r "a; b" nil]],    :time 30}
           {:type :ok,     :process 1, :f :txn, :value [[:r "a; b" []]],     :time 40}"#,
    );
    let recording = recording.expect("the history should parse");
    let decided = recording.decide_transactions::<lists::Action>(Budget::default());
    let decision = decided.expect("the history should be well formed").decision;
    let stale = decision.violation(Level::StrictSerializable.into()).expect("the read should be stale");
    assert_eq!(
        decision.clauses(stale),
        ["T0 had returned when T1 was invoked", "T1 read a; b before T0 appended 1 to it"]
    );
}
