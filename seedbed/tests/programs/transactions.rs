//! Transactions of programs, and the isolation level that they break.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use seedbed::checker::isolation::lists::Action;
use seedbed::net::UdpSocket;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::{RunContext, Seed, Verdict, registry, run_spec};
use seedbed::time::timeout;
use seedbed::{Failure, Node, Testbed};
use serde::{Deserialize, Serialize};

/// A change to one list.
#[derive(Serialize, Deserialize)]
enum ListUpdate {
    Nothing,
    Append(u64),
    Replace(Vec<u64>),
}

/// Stores lists. It applies the changes of a request atomically, and returns the resulting lists.
async fn lists(_: Node) -> io::Result<()> {
    let socket = UdpSocket::bind("0.0.0.0:4000").await?;
    let (mut lists, mut buffer) = (BTreeMap::<u64, Vec<u64>>::new(), vec![0; 65_507]);
    loop {
        let (length, from) = socket.recv_from(&mut buffer).await?;
        let changes: Vec<(u64, ListUpdate)> = serde_json::from_slice(&buffer[..length])?;
        let changed = changes.into_iter().map(|(key, change)| {
            let list = lists.entry(key).or_default();
            match change {
                ListUpdate::Nothing => {}
                ListUpdate::Append(value) => list.push(value),
                ListUpdate::Replace(new) => *list = new,
            }
            list.clone()
        });
        let answer: Vec<Vec<u64>> = changed.collect();
        socket.send_to(&serde_json::to_vec(&answer)?, from).await?;
    }
}

async fn ask(changes: &[(u64, ListUpdate)]) -> Result<Vec<Vec<u64>>, Failure> {
    let socket = UdpSocket::bind("0.0.0.0:0").await?;
    socket.send_to(&serde_json::to_vec(changes).map_err(Failure::no_effect)?, "n1:4000").await?;
    let mut buffer = vec![0; 65_507];
    let (length, _) = timeout(Duration::from_millis(100), socket.recv_from(&mut buffer)).await??;
    serde_json::from_slice(&buffer[..length]).map_err(Failure::unknown)
}

/// Sends the whole transaction in one request, which makes it atomic.
async fn at_once(_: Node, mut actions: Vec<Action>) -> Result<Vec<Action>, Failure> {
    let changes = actions.iter().map(|action| match action {
        Action::Read { key, .. } => (*key, ListUpdate::Nothing),
        Action::Append { key, value } => (*key, ListUpdate::Append(*value)),
    });
    let found = ask(&changes.collect::<Vec<_>>()).await?;
    for (action, found) in actions.iter_mut().zip(found) {
        if let Action::Read { values, .. } = action {
            *values = found;
        }
    }
    Ok(actions)
}

/// Appends by reading a list and writing it back, which can overwrite another client's append.
async fn read_then_write(_: Node, mut actions: Vec<Action>) -> Result<Vec<Action>, Failure> {
    for action in &mut actions {
        let (Action::Read { key, .. } | Action::Append { key, .. }) = action;
        let key = *key;
        let mut list = ask(&[(key, ListUpdate::Nothing)]).await?.concat();
        match action {
            Action::Read { values, .. } => *values = list,
            Action::Append { value, .. } => {
                list.push(*value);
                ask(&[(key, ListUpdate::Replace(list))]).await?;
            }
        }
    }
    Ok(actions)
}

#[seedbed::test(nodes = 1, seeds = 0..20, faults = "none", set = "net.loss=0.02")]
fn atomic_transactions_are_strictly_serializable(bed: &mut Testbed) {
    bed.servers(lists);
    bed.transactions(at_once);
}

#[seedbed::test(
    nodes = 1,
    seeds = 0..20,
    faults = "none",
    isolation = "snapshot-isolation",
    shrink_for = Duration::ZERO
)]
#[should_panic(expected = "which snapshot isolation forbids")]
fn lost_update_violates_snapshot_isolation(bed: &mut Testbed) {
    bed.servers(lists);
    bed.transactions(read_then_write);
}

#[test]
fn scenario_assertions_can_count_the_committed_transactions_of_a_program() {
    registry::enlist(registry::program("counted-transactions", "lists", |bed| {
        bed.servers(lists);
        bed.transactions(at_once);
    }));
    let verdict = |claim: &str| {
        let text = format!(
            "name = \"commits\"\n\
             [cluster]\nprogram = \"counted-transactions\"\nnodes = 1\n\
             [transactions]\n\
             [[workload]]\nkind = \"list-append\"\nkeys = 3\nrate = 100.0\n\
             [[expect]]\nname = \"commits\"\nthat = \"{claim}\"\n\
             [check]\nhistory = \"strict-serializable\"\n\
             [budget]\ntime = \"2s\"\n"
        );
        let scenario = Scenario::parse("commits.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}"));
        let spec = scenario.spec(Seed(0), None).expect("building a run from the scenario should succeed");
        run_spec(&spec, RunContext::default()).report.verdict
    };
    assert_eq!(verdict("committed >= 50"), Verdict::Ok);
    let Verdict::Violation(finding) = verdict("committed == 0") else {
        panic!("`committed == 0` should fail for a program that commits transactions")
    };
    assert!(finding.message.contains("but committed was"), "{}", finding.message);
}

#[test]
fn scenario_is_rejected_if_the_clients_do_not_support_its_workload() {
    registry::enlist(registry::program("with-transactions", "lists", |bed| {
        bed.servers(lists);
        bed.transactions(at_once);
    }));
    registry::enlist(registry::program("without-transactions", "no lists", |bed| {
        bed.servers(lists);
        bed.requests(super::request);
    }));
    let parse = |program: &str, rest: &str| {
        let text = format!("name = \"t\"\n[cluster]\nprogram = \"{program}\"\n{rest}");
        Scenario::parse("t.toml", &text, &[]).map_or_else(|error| error.to_string(), |_| "fine".to_owned())
    };
    let of = |kind: &str| format!("[transactions]\n[[workload]]\nkind = \"{kind}\"\nkeys = 2\n");
    assert_eq!(parse("with-transactions", &of("write-skew")), "fine");
    assert_eq!(parse("without-transactions", "[[workload]]\nkind = \"kv\"\n"), "fine");
    for (program, rest, expected) in [
        (
            "with-transactions",
            "[[workload]]\nkind = \"kv\"\n",
            "the clients of with-transactions run transactions",
        ),
        ("with-transactions", &of("bank"), "those are list-append, write-skew, long-fork"),
        (
            "without-transactions",
            &of("list-append"),
            "t.toml:4:1: the clients of without-transactions run no transactions",
        ),
    ] {
        let error = parse(program, rest);
        assert!(error.contains(expected), "{error}");
    }
}
