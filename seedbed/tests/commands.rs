//! A binary as the server of a test, with clients and properties in Rust.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use std::io::Write as _;

use seedbed::contract::kv::Ret;
use seedbed::net::UdpSocket;
use seedbed::testbed::commands::examine_host;
use seedbed::testbed::report::{Ending, FindingKind, LossCause};
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::{RunContext, Seed, Verdict, run_spec};
use seedbed::{States, Testbed, Trial};
use serde_json::Value;

use crate::failures::{assert_mentions, calm, failure_of};

fn can_supervise() -> bool {
    let Err(why) = examine_host() else { return true };
    assert!(std::env::var_os("SEEDBED_SKIP_NONE").is_none(), "{why}");
    let _ = writeln!(std::io::stderr(), "skipped: {why}");
    false
}

/// The arguments of a shell that prints these lines and stays.
fn printing(lines: &[&str]) -> String {
    let echoes = lines.iter().map(|line| format!("echo \"{}\"; ", line.replace('"', "\\\"")));
    format!("-c '{}sleep 99'", String::from_iter(echoes))
}

fn shell(lines: &'static [&str]) -> impl Fn(&mut Testbed) + Send + Sync {
    move |bed| {
        bed.command("/bin/sh", &printing(lines));
        bed.always("small", |states: &States<Value>| {
            states.values().all(|state| state["id"].as_u64() < Some(4))
        });
    }
}

#[test]
fn command_publishes_states_and_reports_its_log() {
    const PUBLISH: &str = r#"{"seedbed": "publish", "state": {"id": {id}}}"#;
    const APPEND: &str = r#"{"seedbed": "appended", "index": 1, "term": 1, "content": {id}}"#;
    if !can_supervise() {
        return;
    }
    calm("commands::three").run(shell(&[PUBLISH]));
    assert_mentions(
        &failure_of(calm("commands::four").nodes(4), shell(&[PUBLISH])),
        &["`small` does not hold", r#"{"id":4}"#],
    );
    assert_mentions(&failure_of(calm("commands::log"), shell(&[APPEND])), &["hold different commands"]);
    let why = failure_of(calm("commands::invalid"), shell(&[r#"{"seedbed": "committed", "index": 1}"#]));
    assert_mentions(&why, &["invalid report", "missing field `term`"]);
}

/// Answers each datagram with the first one that it has received.
const FORGETFUL_STORE: &str = "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind((\"{address}\", 7)); \
    first = s.recvfrom(99); s.sendto(*first); [s.sendto(first[0], s.recvfrom(99)[1]) for _ in iter(int, 1)]";

#[test]
fn clients_in_rust_reach_a_command_and_their_history_is_judged() {
    if !can_supervise() || !std::path::Path::new("/usr/bin/python3").exists() {
        return;
    }
    let why = failure_of(
        calm("commands::clients").nodes(1).keys(1).time("1s").mix("{ get = 0.5, put = 0.5 }"),
        |bed| {
            bed.command("/usr/bin/python3", &format!("-c '{FORGETFUL_STORE}'"));
            bed.requests(async |_, op| {
                let (socket, mut answer) = (UdpSocket::bind("0.0.0.0:0").await?, [0; 99]);
                socket.send_to(b"stuck", "n1:7").await?;
                let length = socket.recv(&mut answer).await?;
                Ok(if op.is_read() { Ret::Value(Some(answer[..length].into())) } else { Ret::Done })
            });
        },
    );
    assert_mentions(&why, &["returned \"stuck\""]);
}

#[test]
fn missing_binary_fails_the_test() {
    if can_supervise() {
        assert_mentions(
            &failure_of(calm("commands::missing"), |bed| bed.command("/no/server", "")),
            &["no run reached a verdict"],
        );
    }
}

#[test]
fn scenario_can_demand_that_published_states_become_equal() {
    let verdict = |state: &str| {
        let command =
            format!("sh {}", printing(&[&format!(r#"{{"seedbed": "publish", "state": {state} }}"#)]));
        let text = format!(
            "name = \"x\"\n[budget]\ntime = \"1s\"\n[[workload]]\nkind = \"kv\"\nrate = 0.001\n[cluster]\ncommand = {command:?}\n\
             client = {{ speaks = \"redis\", port = 9 }}\noutput.converges = true"
        );
        let spec = Scenario::parse("x.toml", &text, &[]).and_then(|it| it.spec(Seed(0), None));
        run_spec(&spec.unwrap_or_else(|error| panic!("{error}")), RunContext::default()).report.verdict
    };
    if can_supervise() {
        assert_eq!(verdict("5"), Verdict::Ok);
        assert!(
            matches!(verdict("{id}"), Verdict::Violation(finding) if finding.signature == "eventually/equal states")
        );
    }
}

/// A server's task that outlived its run would keep the world, and with it the guests.
#[test]
fn run_leaves_no_guest_behind() {
    if !can_supervise() {
        return;
    }
    let text = "name = \"left\"\nbudget.time = \"1s\"\n[cluster]\nnodes = 1\ncommand = \"/bin/sleep 99\"\n\
        client = { speaks = \"redis\", port = 1 }\n";
    let spec = Scenario::parse("left.toml", text, &[]).and_then(|scenario| scenario.spec(Seed(0), None));
    let report = run_spec(&spec.expect("the scenario should be valid"), RunContext::default()).report;
    assert_eq!(report.simulated.0, 1_000_000_000, "{}", report.verdict);
    // A guest's status names the thread that traces it (proc_pid_status(5)).
    let thread = std::fs::read_link("/proc/thread-self").expect("Linux should name this thread");
    let tracer = format!("TracerPid:\t{}\n", thread.file_name().unwrap_or_default().display());
    let processes = std::fs::read_dir("/proc").expect("Linux should list its processes").flatten();
    let mut statuses = processes.flat_map(|process| std::fs::read_to_string(process.path().join("status")));
    assert_eq!(statuses.find(|status| status.contains(&tracer)), None);
}

/// The ending of one node that answers lines with this script, and loses power after half a second.
fn ending_of(script: &str) -> Ending {
    let text = format!(
        r#"
name = "ending"
budget.time = "2s"
workload = [{{ keys = 20, rate = 100.0 }}]
fault = [{{ kind = "crash", target = "n1", at = "500ms", restart-after = "10ms" }}]
[cluster]
nodes = 1
command = "/bin/sh store.sh"
client = {{ speaks = "lines" }}
files."store.sh" = '''{script}'''
"#
    );
    let scenario = Scenario::parse("ending.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}"));
    let result = run_spec(&scenario.spec(Seed(1), None).expect("it suits every seed"), RunContext::default());
    assert_eq!(result.report.verdict, result.ending.clone().into());
    result.ending
}

#[test]
fn bad_answer_and_exit_are_different_endings() {
    if !can_supervise() {
        return;
    }
    let bad = ending_of("while read line; do echo {}; done");
    assert!(matches!(bad, Ending::BadInput(_)), "{bad:?}");
    let stopped = ending_of("echo no licence; exit 3");
    let violation = stopped.violation().expect("a node must not exit");
    assert_eq!(violation.kind, FindingKind::NodeStopped);
    assert_eq!(violation.subjects.output, ["no licence"]);
}

#[test]
fn lost_write_is_a_subject_of_the_stale_read() {
    // It has one file for each key, and never syncs.
    const STORE: &str = r#"
while IFS='"' read _ _ _ f _ _ _ key _ _ _ value _; do
    if [ $f = put ]; then echo "\"$value\"" > $key; fi
    held=null
    if [ -s $key ]; then read held < $key; fi
    echo "{\"type\": \"ok\", \"value\": $held}"
done"#;
    if !can_supervise() {
        return;
    }
    let ending = ending_of(STORE);
    let violation = ending.violation().unwrap_or_else(|| panic!("{ending:?}"));
    let [loss] = &violation.subjects.losses[..] else { panic!("only one value is involved: {violation:?}") };
    assert_eq!((loss.cause, loss.is_acknowledged), (LossCause::NoSync, true));
    let key = loss.path.as_ref().and_then(|path| path.strip_prefix("/data/")).expect("it was in a file");
    assert!(violation.message.starts_with(&format!("get({key})")), "{violation:?}");
}

#[seedbed::test(scenario = "../scenarios/quickstart.toml", seeds = 0..1, set = "name='as-it-is'", sometimes = ["disk-damaged"])]
#[should_panic(expected = "not reached as often as asked in 1 runs")]
fn function_without_parameters_and_result_runs_its_scenario() {}

#[test]
fn scenario_with_services_passes_shrinks_and_needs_its_properties() {
    if !can_supervise() {
        return;
    }
    let trial = || Trial::new("commands::own_system").scenario("tests/own_system.toml").seeds(0..4);
    let failure = |set: &'static str| {
        let panic = std::panic::catch_unwind(|| trial().set(set).run_scenario(|| {}));
        *panic.expect_err("the test should fail").downcast::<String>().expect("a failure has a message")
    };
    trial().run_scenario(|| {});
    assert_mentions(
        &failure("service.a.environment.FRAGILE='yes'"),
        &["a-1 stopped", "shrunk to 1 fault, from"],
    );
    assert_mentions(
        &failure("operator.look.command='false'"),
        &["never true: the operator's `look` succeeds"],
    );
    assert_mentions(&failure(r#"test.finally='sh -c "echo ::error::a; false"'"#), &[r" \::error::a"]);
    assert_mentions(
        &failure(r#"test.finally='bash -c ": >/dev/tcp/127.0.0.1/1 || :"'"#),
        &["left its machine"],
    );
}
