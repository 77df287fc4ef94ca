//! PostgreSQL as the oracle of the SQL workloads: they must show exactly the anomalies that its manual allows.

use std::collections::BTreeSet;

use crate::binaries::dir;
use crate::command::TestDir;

/// A folder, and the arguments that select the scenario with the newest of Debian's servers.
fn postgres(name: &str) -> Option<(TestDir, String)> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let bin =
        versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("postgres").exists()).max();
    let bin = bin.unwrap_or_else(|| "/usr/lib/postgresql/VERSION/bin".into());
    let dir = dir(name, &[&bin.join("postgres").to_string_lossy()])?;
    Some((dir, format!("real/postgres --set cluster.options.bin={}/", bin.display())))
}

#[test]
fn each_level_of_postgres_shows_its_own_anomalies() {
    let Some((dir, scenario)) = postgres("postgres-levels") else { return };
    for (level, expected) in [
        ("read-committed", &["g-single", "g2-item", "internal", "lost-update"][..]),
        ("snapshot", &["g2-item"]),
        ("serializable", &[]),
    ] {
        let cases =
            "--set workload=[{kind=\"hermitage\",rate=40.0}] --set cluster.clients=3 --set swarm.on=0";
        dir.line(&format!("run {scenario} {cases} --set transactions.isolation={level} --history h.jsonl"))
            .exits(0);
        let checked = dir.line("check h.jsonl --model list-append --json").json();
        let history = &checked["histories"][0];
        let anomalies = history["anomalies"].as_array().expect("the anomalies are a list");
        let kinds = BTreeSet::from_iter(anomalies.iter().filter_map(|anomaly| anomaly["kind"].as_str()));
        assert_eq!(Vec::from_iter(kinds), expected, "{level}");
        assert!(history["answered"].as_u64() > Some(100), "{history}");
    }
}

#[test]
fn model_of_constraints_predicts_postgres() {
    let Some((dir, scenario)) = postgres("postgres-constraints") else { return };
    let load =
        "--set workload=[{kind=\"constraints\",rate=60.0,keys=8}] --set cluster.clients=3 --set swarm.on=0";
    let out = dir.line(&format!("run {scenario} {load} --set transactions.isolation=snapshot")).exits(0).out;
    assert!(out.contains("a statement broke a constraint"), "{out}");
}

#[test]
fn power_loss_takes_only_asynchronous_commits_from_postgres() {
    let Some((dir, scenario)) = postgres("postgres-commits") else { return };
    let crashes = "--set swarm.on=0 --set fault=[{kind='crash',every='2s',restart-after='100ms'}]";
    let run = |commit: &str| {
        dir.line(&format!(
            "run {scenario} {crashes} --set cluster.options.synchronous_commit={commit} --json"
        ))
    };
    let durable = &run("on").exits(0).json()["report"];
    assert!(durable["world"]["crashes"].as_u64() > Some(0), "{durable}");
    assert!(durable["transactions"]["committed"].as_u64() > Some(300), "{durable}");
    let lossy = run("off").exits(1).out;
    assert!(lossy.contains("\"isolation/"), "{lossy}");
}
