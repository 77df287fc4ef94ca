//! The sharded store on real servers.

use std::collections::BTreeSet;

use super::{N1, RawClient, TestCluster, eventually, request};
use crate::command::TestDir;

/// The size and the servers of each region.
fn regions(client: &mut RawClient) -> Vec<(u64, String)> {
    let count = client.call("CLUSTER REGIONS")[1..].parse().expect("the regions should be a list");
    let region = |_| {
        let [_, _, _, bytes, servers] = std::array::from_fn(|_| client.reply());
        (bytes[1..].parse().expect("a size should be a number"), servers)
    };
    (0..count).map(region).collect()
}

#[test]
fn regions_split_and_spread_and_commands_across_them_stay_atomic() {
    for protocol in ["raft", "multi-paxos", "zab"] {
        let options = format!("--protocol {protocol} --sharded --region-size 2KiB");
        let mut servers = TestCluster::start(&format!("sharded-{protocol}"), 4, &options);
        let mut client = servers.client(N1);
        let filler = "x".repeat(100);
        (100..200).for_each(|key| assert_eq!(client.call(&format!("SET k{key} {filler}")), "+OK"));
        eventually("each server holds one of several regions", || {
            let regions = regions(&mut client);
            let holders = BTreeSet::from_iter(regions.iter().flat_map(|(_, servers)| servers.split(',')));
            regions.len() >= 4 && holders.len() == 4
        });
        // The keys `a` and `z` lie in the first and the last region.
        std::thread::scope(|scope| {
            for node in servers.cluster.nodes() {
                let mut client = servers.client(node);
                scope.spawn(move || {
                    for round in 0..15 {
                        assert_eq!(client.call(&format!("MSET a {node}.{round} z {node}.{round}")), "+OK");
                        assert_eq!(client.call("MGET a z"), "*2");
                        assert_eq!(client.reply(), client.reply(), "{protocol}");
                    }
                });
            }
        });
        servers.cluster.kill(&Vec::from_iter(servers.cluster.nodes()));
        // The folders remember that they are sharded.
        servers.restart("");
        let mut client = servers.client(N1);
        assert_eq!([client.call("SCAN 0 COUNT 1000"), client.reply(), client.reply()], ["*2", "0", "*102"]);
    }
}

#[test]
fn overwritten_versions_are_collected() {
    let servers = TestCluster::start("sharded-garbage", 1, "--sharded");
    let (mut client, value) = (servers.client(N1), "x".repeat(1000));
    // One request of the collector examines only 64 versions.
    (0..600).for_each(|_| assert_eq!(client.call(&format!("SET key {value}")), "+OK"));
    eventually("the versions are counted", || regions(&mut client)[0].0 > 300_000);
    eventually("they are collected", || regions(&mut client)[0].0 < 100_000);
    assert_eq!(client.call("GET key"), value);
}

#[test]
fn limits_and_wrong_settings_are_refused() {
    let mut servers = TestCluster::start("sharded-limits", 1, "--sharded");
    let (mut client, too_large) = (servers.client(N1), "-ERR a value may have 512000 bytes at most");
    assert_eq!(client.send(&request(&[b"SET", &[b'k'; 4000], &vec![0; 512_000]])).reply(), "+OK");
    assert_eq!(client.send(&request(&[b"APPEND", &[b'k'; 4000], b"x"])).reply(), too_large);
    assert_eq!(client.send(&request(&[b"SET", b"k", &vec![0; 2 << 20]])).reply(), too_large);
    servers.cluster.kill(&[N1]);
    std::fs::remove_file(servers.place.0.join("n1/REPLICAS")).expect("the folder should list its replicas");
    assert!(servers.place.line("storage verify n1").exits(1).out.contains("REPLICAS is missing"));

    let mut whole = TestCluster::start("sharded-not", 1, "");
    assert_eq!(whole.client(N1).call("CLUSTER REGIONS"), "-ERR this cluster was started without --sharded");
    whole.cluster.kill(&[N1]);
    for (line, why) in [
        ("--data n1 --sharded", "its store is one group, not sharded"),
        ("--data new --sharded --protocol vr", "use raft, multi-paxos or zab"),
        ("--data new --sharded --region-size 1GiB", "give 1KiB to 16MiB"),
    ] {
        let refusal = whole.place.line(&format!("serve --listen 127.0.0.1:0 {line}")).exits(2);
        assert!(refusal.err.contains(why), "{line}: {}", refusal.err);
    }
}

#[test]
fn sharded_store_survives_real_faults() {
    let place = TestDir::new("real-sharded-torture");
    let report = place.line("torture --sharded --region-size 1KiB --time 8s --json").exits(0).json();
    assert!(report["answered"].as_u64() > Some(0) && report["faults"] != serde_json::json!({}), "{report}");
}
