//! Programs under `#[seedbed::test]` and `Trial`: verdicts, failure messages and replays.

mod named;
mod options;
mod transactions;

use std::fmt;
use std::io;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use seedbed::checker::spec::Whole;
use seedbed::checker::{Keys, Spec};
use seedbed::contract::kv::{Op, Ret};
use seedbed::fs::{self, File};
use seedbed::io::{AsyncReadExt, AsyncWriteExt};
use seedbed::net::{TcpListener, TcpStream, UdpSocket};
use seedbed::time::timeout;
use seedbed::{Client, Failure, Node, Testbed, Trial};

use crate::one_value::request;

/// Serves one value. A datagram of `w` and a value is a write, which `persist` makes durable.
async fn serve_value(mut value: Vec<u8>, persist: impl AsyncFn(&[u8]) -> io::Result<()>) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    let mut buffer = [0; 1500];
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        if let [b'w', new @ ..] = &buffer[..length] {
            persist(new).await?;
            value = new.to_vec();
        }
        socket.send_to(&value, from).await?;
    }
}

async fn volatile_server(_: Node) -> io::Result<()> {
    tracing::info!(target: "programs", "starts empty");
    serve_value(Vec::new(), async |_| Ok(())).await
}

async fn durable_server(_: Node) -> io::Result<()> {
    let before = if fs::try_exists("value").await? { fs::read("value").await? } else { Vec::new() };
    let store = async |value: &[u8]| {
        let mut file = File::create("new").await?;
        file.write_all(value).await?;
        file.sync_data().await?;
        fs::rename("new", "value").await?;
        File::open("/").await?.sync_all().await
    };
    serve_value(before, store).await
}

#[seedbed::test(
    nodes = 1,
    keys = 1,
    mix = "{ get = 0.5, put = 0.5 }",
    faults = "any",
    set = "swarm.kinds=[\"crash\", \"kill\"]",
    set = "swarm.on=1"
)]
fn synced_value_survives_crashes(bed: &mut Testbed) {
    bed.servers(durable_server);
    bed.requests(request);
}

#[seedbed::test(
    nodes = 1,
    keys = 1,
    mix = "{ get = 0.5, put = 0.5 }",
    faults = "any",
    set = "swarm.kinds=[\"crash\", \"kill\"]",
    set = "swarm.on=1"
)]
#[ignore = "fails on purpose: another test runs it and checks its output"]
fn unsynced_value_is_lost(bed: &mut Testbed) {
    bed.servers(volatile_server);
    bed.requests(request);
}

#[seedbed::test(
    nodes = 1,
    keys = 1,
    mix = "{ get = 0.5, put = 0.5 }",
    faults = "any",
    set = "swarm.kinds=[\"crash\"]",
    set = "swarm.on=1",
    shrink_for = Duration::from_nanos(1)
)]
#[should_panic(expected = "a longer `shrink_for`")]
fn failure_message_mentions_interrupted_shrinking(bed: &mut Testbed) {
    bed.servers(volatile_server);
    bed.requests(request);
}

fn run_ignored(test: &str, variable: Option<(&str, &str)>) -> (bool, String) {
    let mut command = Command::new(std::env::current_exe().expect("the test binary should have a path"));
    command
        .args(["--ignored", "--exact", test])
        .env_remove("SEEDBED_REPLAY")
        .env("SEEDBED_LOG", "programs")
        .envs(variable);
    let Output { status, stdout, .. } = command.output().expect("the test binary should start");
    (status.success(), String::from_utf8(stdout).expect("the test output should be UTF-8"))
}

/// The replay and the Cargo command that a failure's message gives, in the syntax of this platform's shell.
pub(crate) fn replay_advice(message: &str) -> (&str, &str) {
    let [start, separator, end] = if cfg!(windows) {
        ["$env:SEEDBED_REPLAY='", "'; ", "; $env:SEEDBED_REPLAY=$null"]
    } else {
        ["SEEDBED_REPLAY=", " ", ""]
    };
    let advice = message.lines().find_map(|line| line.strip_prefix("run it again: "));
    let words = advice.and_then(|line| line.strip_prefix(start)?.strip_suffix(end)?.split_once(separator));
    words.unwrap_or_else(|| panic!("the message should give a replay command: {message}"))
}

#[test]
fn failure_message_explains_the_failure_and_how_to_view_and_replay_it() {
    let (passed, text) = run_ignored("programs::unsynced_value_is_lost", None);
    assert!(!passed, "{text}");
    assert!(text.contains("get(k00) by c"), "{text}");
    assert!(text.contains("0.000000000s log n1 INFO programs: starts empty"), "{text}");
    let page = text
        .lines()
        .find_map(|line| line.strip_prefix("see it: "))
        .expect("the output should name a report page");
    assert!(std::fs::read_to_string(page).is_ok_and(|page| page.contains("data-head")));
    let (file, command) = replay_advice(&text);
    assert_eq!(command, "cargo test -p seedbed programs::unsynced_value_is_lost");
    let (passed, text) = run_ignored("programs::unsynced_value_is_lost", Some(("SEEDBED_REPLAY", file)));
    assert!(!passed && text.contains("the replay fails"), "{text}");
}

#[seedbed::test(seeds = 0..5)]
#[ignore = "fails on purpose: another test runs it and checks its output"]
fn silent_server_fails_the_test(bed: &mut Testbed) {
    bed.servers(async |_| ());
    bed.requests(request);
}

#[test]
fn simulated_test_fails_if_no_client_request_is_answered() {
    let (passed, text) = run_ignored("programs::silent_server_fails_the_test", None);
    assert!(!passed && text.contains("no operation was answered in 5 runs"), "{text}");
}

#[seedbed::test(seeds = 0..2)]
#[ignore = "fails on purpose: another test runs it and checks its output"]
fn read_only_server_fails_the_test(bed: &mut Testbed) {
    bed.servers(async |_| ());
    bed.requests(async |_, op| match op {
        Op::Get { .. } => Ok(Ret::Value(None)),
        _ => Err(Failure::no_effect("read-only")),
    });
}

#[test]
fn simulated_test_fails_if_no_write_is_acknowledged() {
    let (passed, text) = run_ignored("programs::read_only_server_fails_the_test", None);
    assert!(!passed && text.contains("no write was acknowledged: read-only"), "{text}");
}

/// The model of a counter. An increment returns the previous value.
#[derive(Clone, Debug, Default, PartialEq, Hash)]
struct Counter(u64);

#[derive(PartialEq, Hash)]
struct Increment;

impl fmt::Display for Increment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("add")
    }
}

impl Spec for Counter {
    type Op = Increment;
    type Ret = u64;
    type Key = Whole;

    fn step(&self, _: &Increment, before: Option<&u64>) -> Option<Self> {
        before.is_none_or(|before| *before == self.0).then_some(Self(self.0 + 1))
    }

    fn keys(_: &Increment) -> Keys<&Whole> {
        Keys::One(&Whole)
    }
}

async fn count(_: Node) -> io::Result<()> {
    let listener = TcpListener::bind("0.0.0.0:80").await?;
    let mut counter = 0_u64;
    loop {
        let (mut stream, _) = listener.accept().await?;
        // A client that disconnects before its request does not increment the counter.
        if stream.read_exact(&mut [0]).await.is_ok() {
            let _ = stream.write_all(&counter.to_be_bytes()).await;
            counter += 1;
        }
    }
}

async fn add(client: Client<Counter>) {
    for _ in 0..20 {
        let _ = client.call(Increment, add_once()).await;
    }
}

async fn add_once() -> Result<u64, Failure> {
    let mut stream = TcpStream::connect("n1:80").await?;
    stream.write_all(b"+").await?;
    let mut answer = [0; 8];
    stream.read_exact(&mut answer).await?;
    Ok(u64::from_be_bytes(answer))
}

#[seedbed::test(nodes = 1, clients = 4, faults = "none", set = "net.loss=0.05")]
fn tcp_counter_counts_each_request_once(bed: &mut Testbed) {
    bed.servers(count);
    bed.clients(Counter::default(), add);
}

#[test]
fn two_leaders_in_one_term_fail_the_test() {
    let trial = Trial::new("programs::everyone_leads").seeds(0..1).faults("none").shrink_for(Duration::ZERO);
    let failed = std::panic::catch_unwind(|| {
        trial.run(|bed| {
            bed.servers(async |node| {
                node.lead(7);
                volatile_server(node).await
            });
            bed.requests(request);
        });
    });
    let message =
        failed.expect_err("the simulated test should fail, because every node claims to be leader of term 7");
    let message = message.downcast_ref::<String>().expect("the panic payload should be a String");
    assert!(message.contains("lead"), "{message}");
}

/// A cancelled operation has an unknown outcome. It stays in the history, and the client continues.
#[seedbed::test(nodes = 1, clients = 2, seeds = 0..20, faults = "none", set = "net.loss=0.2")]
fn cancelled_operation_has_an_unknown_outcome(bed: &mut Testbed) {
    bed.servers(count);
    bed.clients(Counter::default(), async |client: Client<Counter>| {
        for _ in 0..20 {
            let _ = timeout(Duration::from_millis(2), client.call(Increment, add_once())).await;
        }
    });
}

#[seedbed::test(
    keys = 1,
    mix = "{ get = 1 }",
    seeds = 0..20,
    set = "swarm.kinds=[\"transfer\", \"reconfigure\"]",
    set = "swarm.on=1",
    sometimes = ["membership-changed", "leadership-transferred"]
)]
fn servers_receive_membership_change_and_leadership_transfer_requests(bed: &mut Testbed) {
    bed.servers(async |node| {
        drop(seedbed::spawn(volatile_server(node.clone())));
        for _ in 0..10 {
            node.operator().await.done();
        }
    });
    bed.requests(request);
}

/// Returns the failure of a program whose node 2 sends a process-wide counter. Enough `padding` moves the counter past
/// the bytes that a trace shows.
fn nondeterminism_message(name: &'static str, padding: usize) -> String {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    let trial = Trial::new(name).seeds(0..1).faults("none").mix("{ get = 1 }");
    let failed = std::panic::catch_unwind(|| {
        trial.run(move |bed| {
            bed.servers(move |node| async move {
                if node.number() == 2 {
                    let runs = format!("{:padding$}{:09}", "", RUNS.fetch_add(1, Ordering::Relaxed));
                    UdpSocket::bind("0.0.0.0:0").await?.send_to(runs.as_bytes(), "n3:1").await?;
                }
                volatile_server(node).await
            });
            bed.requests(request);
        });
    });
    *failed
        .expect_err("the nondeterministic trial should fail")
        .downcast()
        .expect("the panic payload should be a String")
}

#[test]
fn nondeterminism_report_names_the_task_that_diverged() {
    let why = nondeterminism_message("programs::differs", 0);
    assert!(why.contains("send n2 > n3") && why.contains("last task to run: n2 task 1"), "{why}");
    let why = nondeterminism_message("programs::differs_unseen", 100);
    assert!(why.contains("differ in bytes") && why.contains("HashMap") && why.contains("select!"), "{why}");
}
