//! What a protocol on the small trait may rely on: reads at a follower, real sizes, and planted bugs in its tests.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Once;
use std::time::Duration;

use seedbed::Trial;
use seedbed::contract::Bug;
use seedbed::testbed::replay::SavedRun;
use seedbed::testbed::scenario::Scenario;
use seedbed::testbed::{Report, RunContext, Seed, Verdict, registry, run_spec};

use crate::chain;
use crate::failures::{assert_mentions, calm};
use crate::templates::short_raft;

/// Registers the protocols `chain` and `template`.
pub(crate) fn enlist() {
    static ENLISTED: Once = Once::new();
    ENLISTED.call_once(|| {
        registry::enlist(chain::protocol());
        let mut template = short_raft::protocol();
        template.named.name = "template";
        registry::enlist(template);
    });
}

const CLIENTS: u64 = 3;

/// The report of a passing run on three nodes. `rest` continues the workload's table.
fn report(protocol: &str, rest: &str, seed: u64) -> Report {
    enlist();
    let text = format!(
        "name = \"own\"\nfaults = \"any\"\nbudget.time = \"5s\"\n\
         [cluster]\nnodes = 3\nclients = {CLIENTS}\nprotocol = \"{protocol}\"\n\
         [[workload]]\nkind = \"kv\"\n{rest}"
    );
    let scenario = Scenario::parse("own.toml", &text, &[]).unwrap_or_else(|error| panic!("{error}"));
    let spec = scenario.spec(Seed(seed), None).unwrap_or_else(|error| panic!("{error}"));
    let report = run_spec(&spec, RunContext::default()).report;
    assert_eq!(report.verdict, Verdict::Ok, "{protocol}, seed {seed}");
    report
}

#[test]
fn chain_is_linearizable_while_each_node_crashes_in_turn() {
    let crash = |(node, at)| {
        format!(
            "[[fault]]\nkind = \"crash\"\nat = \"{at}\"\ntarget = \"{node}\"\nrestart-after = \"100ms\"\n"
        )
    };
    let crashes = [("n3", "500ms"), ("n1", "1500ms"), ("n2", "2500ms")].map(crash).concat();
    let rest = format!(
        "rate = 1000.0\nkeys = 2\n[net]\nloss = 0.01\n{crashes}\
         [check]\nread-back = true\nliveness = {{ after-heal = \"1s\", operations = 20 }}\n"
    );
    for seed in 0..20 {
        assert_eq!(report("chain", &rest, seed).world.crashes, 3);
    }
}

#[test]
fn tail_of_a_chain_serves_reads_without_the_other_nodes() {
    let crash = |node| {
        format!("[[fault]]\nkind = \"crash\"\nat = \"1ms\"\ntarget = \"{node}\"\nrestart-after = \"1min\"\n")
    };
    let rest = format!("rate = 100.0\nmix = {{ get = 1.0 }}\n{}{}", crash("n1"), crash("n2"));
    let report = report("chain", &rest, 0);
    assert_eq!(report.world.crashes, 2);
    assert!(report.operations.answered > 400, "{:?}", report.operations);
}

#[test]
fn clients_remember_both_ends_of_a_chain() {
    let report = report("chain", "rate = 100.0\nmix = { get = 0.5, put = 0.5 }\n", 0);
    let requests = (report.world.messages_sent - report.seen.peer_messages) / 2;
    assert!(report.operations.answered > 400, "{:?}", report.operations);
    // A client is redirected only until it has found the head and the tail.
    assert!(requests <= report.operations.invoked + 5 * CLIENTS, "{requests} for {:?}", report.operations);
}

#[test]
fn large_values_cost_their_bytes_on_the_network_and_in_the_journal() {
    const VALUE: u64 = 4096;
    let rest = "rate = 20.0\nkeys = 1\nmix = { put = 1.0 }\nvalue-size = \"4KiB\"\n";
    for protocol in ["raft", "template", "chain"] {
        let report = report(protocol, rest, 0);
        let written = report.operations.answered * VALUE;
        assert!(written > 50 * VALUE, "{protocol}: {:?}", report.operations);
        let sent = report.seen.peer_bytes;
        assert_eq!(sent / written, 2, "{protocol} sent {sent} bytes for {written}");
        // Each of the three nodes writes a value to its journal, and to its engine's write-ahead log.
        let stored = report.world.disk_bytes_written;
        assert_eq!(stored / written, 6, "{protocol} stored {stored} bytes for {written}");
    }
}

/// The message of a trial of the template that must fail.
fn failure_of_template(trial: Trial) -> String {
    let run = AssertUnwindSafe(|| trial.run_protocol(short_raft::protocol()));
    let failed = catch_unwind(run).expect_err("the trial should fail");
    *failed.downcast().expect("the panic payload should be a String")
}

#[test]
fn replay_of_a_trial_keeps_its_planted_bug() {
    let trial = Trial::new("own_protocols::planted").bug("leader-commits-alone").shrink_for(Duration::ZERO);
    let message = failure_of_template(trial);
    let (file, command) = crate::programs::replay_advice(&message);
    assert!(command.starts_with("cargo test"), "{command}");
    let replay = SavedRun::load(file.as_ref()).expect("the saved replay should load");
    assert_eq!(replay.spec.bugs.0.map(Bug::name), Some("leader-commits-alone"));
}

/// Otherwise a test would pass without its bug, or `should_panic(expected = "fails")` without a finding.
#[test]
fn trial_refuses_a_bug_that_it_cannot_switch_on() {
    let unknown = failure_of_template(calm("own_protocols::misspelt").bug("leader-comits-alone"));
    assert_mentions(&unknown, &["`leader-comits-alone` is not a known bug", "Bug::declare"]);
    let of_sql = Bug::all().find(|bug| bug.components() == ["sql"]).expect("SQL should have a planted bug");
    let spared = failure_of_template(calm("own_protocols::spared").bug(of_sql));
    assert_mentions(&spared, &["can reach the bug", "lives in sql"]);
    assert!(!unknown.contains("fails") && !spared.contains("fails"));
}
