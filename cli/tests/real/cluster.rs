//! Clusters that stop, restart, lag and lose folders.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use contract::NodeId;
use rustix::process::{Pid, Signal, kill_process};

use super::{N1, RawClient, TestCluster, eventually, launch};
use crate::command::{ROOT, TestDir};

#[test]
fn lagging_node_installs_snapshot_during_writes() {
    for (protocol, engine, beat) in [
        ("raft", "log", "heartbeat-interval=\"2ms\""),
        ("multi-paxos", "btree-rollback", ""),
        ("zab", "lsm-tiered", ""),
        ("vr", "btree", ""),
    ] {
        let more =
            format!("--protocol {protocol} --engine {engine} --options {{snapshot-entries=20,{beat}}}");
        let mut servers = TestCluster::start(&format!("lag-{protocol}"), 3, &more);
        let leader = servers.leader();
        let late =
            servers.cluster.nodes().find(|node| *node != leader).expect("the cluster should have a follower");
        servers.cluster.kill(&[late]);
        // Write enough data to make the storage engine flush. The leader then trims its log, so the stopped node
        // can catch up only from a snapshot.
        let (address, value) = (servers.cluster.address(leader), "v".repeat(2000));
        std::thread::scope(|scope| {
            for thread in 0..50 {
                let value = &value;
                scope.spawn(move || {
                    let mut client = RawClient::of(address);
                    for turn in 0..100 {
                        assert_eq!(client.call(&format!("SET {thread}.{turn} {value}")), "+OK");
                    }
                });
            }
        });
        servers.cluster.start_all(&launch(&more)).expect("the lagging node should restart");
        let mut writer = RawClient::of(address);
        let number = |field| servers.info(late, field).parse().unwrap_or(0_u32);
        eventually("the lagging node installs a snapshot and catches up", || {
            assert_eq!(writer.call("SET meanwhile 1"), "+OK");
            number("snapshots_installed") > 0 && number("applied_index") >= 5000
        });
        servers.leader();
        assert!(rig::block_on(servers.cluster.stop(&[leader])), "the {protocol} leader should stop cleanly");
        assert_eq!(servers.client(late).call("GET 49.99"), value, "{protocol}");
    }
}

#[test]
fn large_values_do_not_pile_up_in_the_log() {
    let servers = TestCluster::start("large-log", 1, "");
    let (mut client, command) = (servers.client(N1), format!("SET key {}", "v".repeat(1 << 20)));
    (0..300).for_each(|_| assert_eq!(client.call(&command), "+OK"));
    assert!(servers.peak(N1) < 200, "{} MiB", servers.peak(N1));
}

#[test]
fn command_without_majority_times_out_and_only_a_write_stays_in_doubt() {
    let mut servers = TestCluster::start("minority", 3, "");
    servers.cluster.kill(&[NodeId(2), NodeId(3)]);
    let (mut writer, mut reader) = (servers.client(N1), servers.client(N1));
    writer.send(b"SET a b\r\n");
    assert_eq!(reader.send(b"GET a\r\n").reply(), "-TIMEOUT no majority answered within 5s");
    assert_eq!(writer.reply(), "-TIMEOUT no majority answered within 5s; a write may still take effect");
}

#[test]
fn peers_refuse_node_that_lost_its_data() {
    let (mut servers, n2) = (TestCluster::start("amnesia", 3, ""), NodeId(2));
    eventually("n2 is connected to both peers", || {
        ["peer_n1", "peer_n3"].iter().all(|peer| servers.info(n2, peer).starts_with("connected"))
    });
    servers.cluster.kill(&Vec::from_iter(servers.cluster.nodes()));
    fs::remove_dir_all(servers.place.0.join("n2")).expect("n2's folder should exist");
    servers.cluster.start_all(&launch("")).expect("the servers should restart");
    for node in servers.cluster.nodes() {
        eventually("each side logs the refusal", || {
            servers.log(node).contains("knew n2 with another folder")
        });
    }
    assert!(servers.client(n2).call("GET a").starts_with("-REFUSED"));
    assert_eq!(servers.client(N1).call("SET a b"), "+OK");
    assert_eq!(servers.info(n2, "commit_index"), "0");
}

#[test]
fn locked_or_mismatched_data_folder_is_refused() {
    let servers = TestCluster::start("taken", 1, "");
    let before = servers.place.read("n1/NODE");
    let serve =
        |more: &str| servers.place.line(&format!("serve --data n1 --listen 127.0.0.1:0 {more}")).exits(2).err;
    assert!(serve("").contains("is open in process"));
    assert!(serve("--cluster-id other").contains("its cluster id is test, not other"));
    assert!(serve("--protocol zab").contains("its protocol is raft, not zab"));
    assert!(serve("--options {windows=3}").contains("unknown field `windows`"));
    assert_eq!(servers.place.read("n1/NODE"), before);
    servers.place.write("n1/NODE", before.replace("\"format\": 2", "\"format\": 3"));
    assert!(serve("").contains("NODE has format 3"));
}

/// A kill alone loses nothing, so this also shows that `--lose-unflushed` works.
#[test]
fn acknowledged_write_survives_a_kill_unless_the_server_acks_before_fsync() {
    for (more, value) in [("", "b"), ("--bug ack-before-fsync", "$-1")] {
        let mut servers =
            TestCluster::start(&format!("kill-{}", more.len()), 1, &format!("--lose-unflushed {more}"));
        assert_eq!(servers.client(N1).call("SET a b"), "+OK");
        servers.cluster.kill(&[N1]);
        servers.restart("");
        assert_eq!(servers.client(N1).call("GET a"), value);
    }
}

/// The folders were written by the first build with servers. Their files lack only the zeros at their ends.
#[test]
fn data_in_disk_format_1_is_still_readable() {
    for name in ["raft-lsm", "multi-paxos-btree", "zab-log"] {
        let (mut servers, old) =
            (TestCluster::unstarted(name, 1), format!("{ROOT}cli/tests/real/format-1/{name}"));
        for file in walkdir::WalkDir::new(&old).into_iter().flatten().filter(|entry| entry.path().is_file()) {
            let within = file
                .path()
                .strip_prefix(&old)
                .expect("a fixture file should be inside the fixture folder")
                .display();
            servers.place.write(
                &format!("n1/{within}"),
                fs::read(file.path()).expect("the fixture file should be readable"),
            );
        }
        servers.restart("");
        let all = servers.place.line(&format!("kv scan --addr {}", servers.cluster.address(N1))).exits(0);
        assert_eq!(all.out, "a\tonetwo\nc\tswapped\nd\t4\n", "{name}");
        assert_eq!(
            servers.client(N1).call("APPEND a three"),
            ":11",
            "a new session must not get the cached reply of an old one"
        );
    }
}

#[test]
fn cluster_command_prints_leader_and_stops_servers_on_exit() {
    let place = TestDir::new("real-cluster");
    for (signal, value) in [(Signal::INT, "$-1"), (Signal::KILL, "b")] {
        let mut cluster = place
            .command(&["cluster", "--port", "0"])
            .stdout(Stdio::piped())
            .spawn()
            .expect("`seedbed cluster` should start");
        let mut lines = BufReader::new(cluster.stdout.take().expect("the child's stdout should be piped"))
            .lines()
            .map_while(Result::ok);
        let nodes: Vec<Vec<String>> =
            lines.by_ref().take(3).map(|line| line.split_whitespace().map(str::to_owned).collect()).collect();
        assert!(lines.any(|line| line.ends_with(" leads")));
        let mut client = RawClient::of(nodes[2][1].parse().expect("the printed node address should parse"));
        assert_eq!(client.call("GETSET a b"), value);
        kill_process(Pid::from_child(&cluster), signal).expect("signalling the child should succeed");
        assert_eq!(
            cluster.wait().expect("waiting for the child should succeed").success(),
            signal == Signal::INT
        );
        for node in nodes {
            // A process that has ended has no command line, even before it is reaped.
            let has_ended = || fs::read(format!("/proc/{}/cmdline", node[3])).unwrap_or_default().is_empty();
            eventually("the server process exits", has_ended);
        }
    }
}
