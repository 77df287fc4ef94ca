//! `torture` and `calibrate`, briefly.

use super::redis;
use crate::command::TestDir;

#[test]
fn every_protocol_survives_real_faults_during_a_rolling_upgrade() {
    let place = TestDir::new("real-torture");
    std::thread::scope(|scope| {
        for (protocol, engine) in [("raft", "btree"), ("multi-paxos", "lsm"), ("zab", "btree"), ("vr", "lsm")]
        {
            let (place, program) = (&place, env!("CARGO_BIN_EXE_seedbed"));
            scope.spawn(move || {
                let line = format!(
                    "torture --protocol {protocol} --engine {engine} --time 8s --json --upgrade-from"
                );
                let report = place.run(&Vec::from_iter(line.split(' ').chain([program]))).exits(0).json();
                assert!(
                    report["answered"].as_u64() > Some(0) && report["faults"] != serde_json::json!({}),
                    "{report}"
                );
                let skips_kill_all = report["untested"].to_string().contains("does not survive");
                assert_eq!(skips_kill_all, protocol == "vr", "{report}");
            });
        }
    });
    assert_eq!(
        std::fs::read_dir(place.0.join("runs")).expect("the folder should be readable").count(),
        0,
        "passing runs should delete their folders"
    );
}

#[test]
fn torture_command_detects_data_loss_in_redis_without_persistence() {
    let Some(program) = redis("redis-server") else { return };
    let place = TestDir::new("real-torture-redis");
    let torture = |more: &str| {
        let start = format!("{program} --bind 127.0.0.1 --port {{port}} --dir {{data}} {more}");
        place.run(&["torture", "--time", "4s", "--start", &start])
    };
    let passed = torture("--appendonly yes --appendfsync always").exits(0);
    assert_eq!(passed.field("verdict"), "ok");
    assert!(passed.field("not tested").starts_with("power loss: "), "{}", passed.out);
    assert!(passed.out.contains("slow-links:\n              there is only one node"), "{}", passed.out);
    let found = torture("--save ''").exits(1);
    assert_eq!(found.field("verdict"), "violation");
    place.run(&["check", &format!("{}/history.jsonl", found.field("kept"))]).exits(1);
    assert!(torture("--no-such-option").exits(2).err.contains("n1 ended by itself"));
}

#[test]
fn torture_command_refuses_invalid_settings() {
    let place = TestDir::new("real-torture-refused");
    for (line, why) in [
        ("--start true", "write {port} there"),
        ("--protocol zab --bug read-without-quorum", "cannot reach it"),
        ("--protocol vr --nodes 1", "survives no kill"),
        ("--time 100h", "operations"),
    ] {
        assert!(place.line(&format!("torture {line}")).exits(2).err.contains(why), "{line}");
    }
    assert!(!place.0.join("runs").exists());
}

#[test]
fn calibrate_command_writes_a_runnable_scenario() {
    let place = TestDir::new("real-calibrate");
    assert!(place.line("calibrate --time 200ms --runs 1").exits(0).field("flush ").starts_with("p50 "));
    assert_eq!(place.line("run machine.toml").exits(0).field("verdict"), "Ok");
    assert_eq!(
        std::fs::read_dir(&place.0).expect("the folder should be readable").count(),
        2,
        "calibrate should leave only machine.toml beside small.toml"
    );
}
