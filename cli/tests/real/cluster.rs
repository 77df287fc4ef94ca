//! Clusters that stop, restart, lag and lose folders.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

use contract::NodeId;
use rustix::process::{Pid, Signal, kill_process};

use super::{Client, N1, Servers, eventually, launch};
use crate::command::{Place, ROOT};

#[test]
fn a_node_that_lags_gets_a_snapshot_while_clients_write() {
    for (protocol, engine, beat) in [
        ("raft", "log", "heartbeat-interval=\"2ms\""),
        ("multi-paxos", "btree-rollback", ""),
        ("zab", "lsm-tiered", ""),
        ("vr", "btree", ""),
    ] {
        let more =
            format!("--protocol {protocol} --engine {engine} --options {{snapshot-entries=20,{beat}}}");
        let mut servers = Servers::start(&format!("lag-{protocol}"), 3, &more);
        let leader = servers.leader();
        let late = servers.cluster.nodes().find(|node| *node != leader).expect("there are two");
        servers.cluster.kill(&[late]);
        // Enough entries for a flush of the engine, after which the log is trimmed.
        let (address, value) = (servers.cluster.address(leader), "v".repeat(2000));
        std::thread::scope(|scope| {
            for thread in 0..50 {
                let value = &value;
                scope.spawn(move || {
                    let mut client = Client::of(address);
                    for turn in 0..100 {
                        assert_eq!(client.call(&format!("SET {thread}.{turn} {value}")), "+OK");
                    }
                });
            }
        });
        servers.cluster.start_all(&launch(&more)).expect("it starts");
        let mut writer = Client::of(address);
        let number = |field| servers.info(late, field).parse().unwrap_or(0_u32);
        eventually("a snapshot", || {
            assert_eq!(writer.call("SET meanwhile 1"), "+OK");
            number("snapshots_installed") > 0 && number("applied_index") >= 5000
        });
        servers.leader();
        assert!(rig::block_on(servers.cluster.stop(&[leader])), "{protocol} stops cleanly");
        assert_eq!(servers.client(late).call("GET 49.99"), value, "{protocol}");
    }
}

#[test]
fn large_values_do_not_pile_up_in_the_log() {
    let servers = Servers::start("large-log", 1, "");
    let (mut client, command) = (servers.client(N1), format!("SET key {}", "v".repeat(1 << 20)));
    (0..300).for_each(|_| assert_eq!(client.call(&command), "+OK"));
    assert!(servers.peak(N1) < 200, "{} MiB", servers.peak(N1));
}

#[test]
fn a_write_without_a_majority_times_out_and_says_so() {
    let mut servers = Servers::start("minority", 3, "");
    servers.cluster.kill(&[NodeId(2), NodeId(3)]);
    assert!(servers.client(N1).send(b"SET a b\r\n").reply().starts_with("-TIMEOUT no majority"));
}

#[test]
fn a_node_that_lost_its_folder_is_refused() {
    let (mut servers, n2) = (Servers::start("amnesia", 3, ""), NodeId(2));
    eventually("n2 has met both", || {
        ["peer_n1", "peer_n3"].iter().all(|peer| servers.info(n2, peer).starts_with("connected"))
    });
    servers.cluster.kill(&Vec::from_iter(servers.cluster.nodes()));
    fs::remove_dir_all(servers.place.0.join("n2")).expect("it is there");
    servers.cluster.start_all(&launch("")).expect("they start");
    for node in [N1, NodeId(3)] {
        eventually("it is refused", || servers.log(node).contains("knew n2 with another folder"));
    }
    assert_eq!(servers.client(N1).call("SET a b"), "+OK");
    assert_eq!(servers.info(n2, "commit_index"), "0");
}

#[test]
fn a_folder_serves_one_server_and_one_node() {
    let servers = Servers::start("taken", 1, "");
    let before = servers.place.read("n1/NODE");
    let serve =
        |more: &str| servers.place.line(&format!("serve --data n1 --listen 127.0.0.1:0 {more}")).exits(2).err;
    assert!(serve("").contains("is open in process"));
    assert!(serve("--cluster-id other").contains("its cluster id is test, not other"));
    assert!(serve("--protocol zab").contains("its protocol is raft, not zab"));
    assert!(serve("--options {windows=3}").contains("unknown field `windows`"));
    assert_eq!(servers.place.read("n1/NODE"), before);
    servers.place.write("n1/NODE", before.replace("\"format\": 1", "\"format\": 2"));
    assert!(serve("").contains("NODE has format 2"));
}

/// A kill alone loses nothing, so this also shows that `--lose-unflushed` works.
#[test]
fn an_acknowledged_write_survives_a_kill_unless_its_flush_is_late() {
    for (more, value) in [("", "b"), ("--bug ack-before-fsync", "$-1")] {
        let mut servers =
            Servers::start(&format!("kill-{}", more.len()), 1, &format!("--lose-unflushed {more}"));
        assert_eq!(servers.client(N1).call("SET a b"), "+OK");
        servers.cluster.kill(&[N1]);
        servers.restart("");
        assert_eq!(servers.client(N1).call("GET a"), value);
    }
}

/// The folders were written by the first build with servers. Their files lack only the zeros at their ends.
#[test]
fn folders_of_format_1_open_whole() {
    for name in ["raft-lsm", "multi-paxos-btree", "zab-log"] {
        let (mut servers, old) = (Servers::planned(name, 1), format!("{ROOT}cli/tests/real/format-1/{name}"));
        for file in walkdir::WalkDir::new(&old).into_iter().flatten().filter(|entry| entry.path().is_file()) {
            let within = file.path().strip_prefix(&old).expect("it is in there").display();
            servers.place.write(&format!("n1/{within}"), fs::read(file.path()).expect("it is there"));
        }
        servers.restart("");
        let all = servers.place.line(&format!("kv scan --addr {}", servers.cluster.address(N1))).exits(0);
        assert_eq!(all.out, "a\tonetwo\nc\tswapped\nd\t4\n", "{name}");
        assert_eq!(
            servers.client(N1).call("APPEND a three"),
            ":11",
            "old sessions do not answer for new ones"
        );
    }
}

#[test]
fn cluster_shows_its_leader_and_ends_with_its_servers() {
    let place = Place::new("real-cluster");
    for (signal, value) in [(Signal::INT, "$-1"), (Signal::KILL, "b")] {
        let mut cluster =
            place.command(&["cluster", "--port", "0"]).stdout(Stdio::piped()).spawn().expect("it starts");
        let mut lines =
            BufReader::new(cluster.stdout.take().expect("it is piped")).lines().map_while(Result::ok);
        let nodes: Vec<Vec<String>> =
            lines.by_ref().take(3).map(|line| line.split_whitespace().map(str::to_owned).collect()).collect();
        assert!(lines.any(|line| line.ends_with(" leads")));
        let mut client = Client::of(nodes[2][1].parse().expect("an address"));
        assert_eq!(client.call("GETSET a b"), value);
        kill_process(Pid::from_child(&cluster), signal).expect("it is our child");
        assert_eq!(cluster.wait().expect("it ends").success(), signal == Signal::INT);
        for node in nodes {
            // A process that has ended has no command line, even before it is reaped.
            let has_ended = || fs::read(format!("/proc/{}/cmdline", node[3])).unwrap_or_default().is_empty();
            eventually("its servers end", has_ended);
        }
    }
}
