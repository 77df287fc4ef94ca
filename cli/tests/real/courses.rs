//! What PingCAP's course asks of `kvs`, projects 1 to 4: its command line, its server, and many clients at once.

use std::thread;

use super::{N1, TestCluster};
use crate::command::TestDir;

/// `at` is `--data DIR` or `--addr ADDR`. Each command is a process, so a store is opened anew each time.
fn commands_behave_as_in_kvs(place: &TestDir, at: &str) {
    let kv = |line: &str, code| place.line(&format!("kv {line} {at}")).exits(code).out;
    assert_eq!(kv("get key1", 0), "Key not found\n");
    assert_eq!(kv("rm key1", 1), "Key not found\n");
    assert_eq!(kv("set key1 value1", 0), "");
    assert_eq!(kv("get key1", 0), "value1\n");
    assert_eq!(kv("set key1 value2", 0), "");
    assert_eq!(kv("set key2 -3", 0), "");
    assert_eq!(kv("set k*\\ ü", 0), "");
    assert_eq!(kv("get key1", 0), "value2\n");
    assert_eq!(kv("scan key", 0), "key1\tvalue2\nkey2\t-3\n");
    assert_eq!(kv("scan k*", 0), "k*\\\\\tü\n");
    assert_eq!(kv("rm key1", 0), "");
    assert_eq!(kv("get key1", 0), "Key not found\n");
    assert_eq!(kv("rm key1", 1), "Key not found\n");
    assert_eq!(kv("get key2", 0), "-3\n");
}

#[test]
fn kv_command_on_a_local_store_behaves_like_the_pingcap_course_cli() {
    for (engine, _) in testbed::storage::any::NAMES {
        let place = TestDir::new(&format!("kvs-{engine}"));
        std::fs::create_dir(place.0.join("store")).expect("creating the store folder should succeed");
        commands_behave_as_in_kvs(&place, &format!("--data store --engine {engine}"));
        assert_eq!(
            place.line("kv --data store get key2").exits(0).out,
            "-3\n",
            "the store's engine should be detected without --engine"
        );
        let other = if *engine == "log" { "btree" } else { "log" };
        let refused = place.line(&format!("kv --data store --engine {other} set a b")).exits(2);
        assert!(refused.err.contains(&format!(", not {other}")), "{}", refused.err);
        place.line("storage verify store").exits(0);
    }
}

#[test]
fn kv_command_on_a_server_behaves_like_the_pingcap_course_cli() {
    let mut servers = TestCluster::start("kvs", 1, "--engine btree");
    let address = servers.cluster.address(N1);
    commands_behave_as_in_kvs(&servers.place, &format!("--addr {address}"));
    let log = servers.log(N1);
    assert!(log.contains("raft on btree") && log.contains(&address.to_string()), "{log}");
    servers.cluster.kill(&[N1]);
    let down = servers.place.line(&format!("kv get key2 --addr {address}")).exits(2);
    assert!(down.err.contains("Connection refused"), "{}", down.err);
    let wrong = servers.place.line("serve --data n1 --listen 127.0.0.1:0 --engine lsm").exits(2);
    assert!(wrong.err.contains("its engine is btree, not lsm"), "{}", wrong.err);
    assert!(servers.place.line("kv --data n1 get key2").exits(2).err.contains("a server's folder"));
    servers.restart("");
    assert_eq!(servers.client(N1).call("GET key2"), "-3");
}

#[test]
fn wrong_command_lines_fail_and_create_nothing() {
    let place = TestDir::new("kvs-usage");
    let lines =
        "|get|get a b|set|set a|set a b c|rm|rm a b|unknown|get a --addr nowhere|get a --unknown|get a";
    for line in lines.split('|') {
        place.line(&format!("kv --data store {line}")).exits(2);
    }
    assert!(!place.0.join("store").exists());
    assert!(place.line("kv --data . set a b").exits(2).err.contains("no store"));
    assert!(place.line("serve --data . --listen 127.0.0.1:0").exits(2).err.contains("no file NODE"));
    assert_eq!(
        std::fs::read_dir(&place.0).expect("the test folder should be readable").count(),
        1,
        "the test folder should hold only small.toml"
    );
    assert!(place.line("kv -V").exits(0).out.contains(env!("CARGO_PKG_VERSION")));
}

/// `concurrent_set` and `concurrent_get`.
#[test]
fn concurrent_writes_survive_cluster_restart() {
    let mut servers = TestCluster::start("concurrent", 3, "--lose-unflushed");
    let in_threads = |servers: &TestCluster, work: fn(&mut super::RawClient, usize)| {
        thread::scope(|scope| {
            for (thread, node) in (0..100).zip(Vec::from_iter(servers.cluster.nodes()).into_iter().cycle()) {
                scope.spawn(move || work(&mut servers.client(node), thread));
            }
        });
    };
    let get = |client: &mut super::RawClient, thread| {
        for key in (0..100).map(|turn| (turn * 10 + thread) % 1000) {
            assert_eq!(client.call(&format!("GET key{key}")), format!("value{key}"));
        }
    };
    in_threads(&servers, |client, thread| {
        for key in thread * 10..(thread + 1) * 10 {
            assert_eq!(client.call(&format!("SET key{key} value{key}")), "+OK");
        }
    });
    in_threads(&servers, get);
    servers.cluster.kill(&Vec::from_iter(servers.cluster.nodes()));
    servers.restart("");
    in_threads(&servers, get);
    let all = servers.place.line(&format!("kv scan --addr {}", servers.cluster.address(N1))).exits(0).out;
    assert!(all.lines().count() == 1000 && all.lines().is_sorted());
}

/// The course's thread pools run every job, and lose no worker to one that fails. Here the workers are 1024 sessions.
#[test]
fn abandoned_connections_do_not_exhaust_sessions() {
    let servers = TestCluster::start("pool", 1, "");
    for _ in 0..1100 {
        servers.client(N1).send(b"APPEND abandoned x\r\n*1\r\n$");
    }
    thread::scope(|scope| {
        for _ in 0..20 {
            scope.spawn(|| {
                let mut client = servers.client(N1);
                client.send(&b"APPEND counter x\r\n".repeat(50));
                let lengths: Vec<u32> = (0..50)
                    .map(|_| client.reply()[1..].parse().expect("APPEND should reply with a length"))
                    .collect();
                assert!(lengths.is_sorted(), "pipelined replies arrived out of order");
            });
        }
    });
    assert_eq!(servers.client(N1).call("STRLEN counter"), ":1000");
}
