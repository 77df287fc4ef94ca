//! Sessions of `redis-cli` as golden files. A line that begins with `> ` is typed, and the lines below are its output.

use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use rig::cluster::Launch;

use super::{N1, TestCluster, redis};
use crate::command::ROOT;

/// Types a file's commands into one `redis-cli`. Returns the file with the actual outputs.
fn session(golden: &str, address: SocketAddr, version: &str) -> String {
    let commands: Vec<_> = golden.lines().filter_map(|line| line.strip_prefix("> ")).collect();
    let mut cli = Command::new("redis-cli");
    cli.args(["--no-raw", version, "-h", "127.0.0.1", "-p", &address.port().to_string()]);
    let mut cli = cli.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("redis-cli should start");
    let typed: String = commands.iter().map(|command| format!("{command}\nECHO next\n")).collect();
    cli.stdin
        .take()
        .expect("redis-cli's stdin should be piped")
        .write_all(typed.as_bytes())
        .expect("writing to redis-cli should succeed");
    let out = String::from_utf8(cli.wait_with_output().expect("waiting for redis-cli should succeed").stdout)
        .expect("redis-cli should print UTF-8");
    // Drop the timing lines, such as `(0.52s)`, that redis-cli prints after a slow command.
    let is_time = |line: &&str| line.starts_with('(') && line.ends_with("s)\n") && !line.contains(' ');
    let out: String = out.split_inclusive('\n').filter(|line| !is_time(line)).collect();
    commands.iter().zip(out.split("\"next\"\n")).map(|(command, out)| format!("> {command}\n{out}")).collect()
}

fn check(name: &str, address: SocketAddr, version: &str) {
    let path = format!("{ROOT}cli/tests/real/sessions/{name}.txt");
    let actual =
        session(&fs::read_to_string(&path).expect("the golden file should be readable"), address, version);
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&path, &actual).expect("the golden file should be writable");
    }
    assert_eq!(
        actual,
        fs::read_to_string(&path).expect("the golden file should be readable"),
        "{name} {version}"
    );
}

#[test]
fn follower_answers_redis_cli_as_recorded_in_the_golden_files() {
    let Some(_) = redis("redis-cli") else { return };
    let mut servers = TestCluster::start("sessions", 3, "");
    let leader = servers.leader();
    let follower =
        servers.cluster.nodes().find(|node| *node != leader).expect("the cluster should have a follower");
    for (name, version) in [("like-redis", "-2"), ("like-redis", "-3"), ("own", "-2"), ("resp3", "-3")] {
        check(name, servers.cluster.address(follower), version);
    }
}

#[test]
fn sharded_store_gives_the_same_answers() {
    let Some(_) = redis("redis-cli") else { return };
    let servers = TestCluster::start("sharded-sessions", 1, "--sharded");
    for (name, version) in [("like-redis", "-2"), ("own", "-2"), ("resp3", "-3")] {
        check(name, servers.cluster.address(N1), version);
    }
}

#[test]
fn real_redis_matches_the_golden_outputs() {
    let (Some(program), Some(_)) = (redis("redis-server"), redis("redis-cli")) else { return };
    let mut servers = TestCluster::unstarted("redis", 1);
    let arguments = "--bind 127.0.0.1 --port {port} --dir {data}".split(' ').map(str::to_owned).collect();
    servers
        .cluster
        .start_all(&Launch { program: program.into(), arguments })
        .expect("redis-server should start");
    servers.leader();
    let golden = fs::read_to_string(format!("{ROOT}cli/tests/real/sessions/like-redis.txt"))
        .expect("the golden file should be readable");
    for version in ["-2", "-3"] {
        assert_eq!(session(&golden, servers.cluster.address(N1), version), golden);
    }
}

#[test]
fn null_reply_follows_negotiated_resp_version() {
    let servers = TestCluster::start("versions", 1, "");
    let said = servers.client(N1).send(b"GET a\r\nHELLO 3\r\nGET a\r\nQUIT\r\n").rest();
    assert!(said.starts_with("$-1\r\n%7\r\n") && said.ends_with("_\r\n+OK\r\n"), "{said}");
}
