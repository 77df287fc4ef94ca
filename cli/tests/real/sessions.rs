//! Sessions of `redis-cli` as golden files. A line that begins with `> ` is typed, and the lines below are its output.

use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::process::{Command, Stdio};

use rig::cluster::Launch;

use super::{N1, Servers, redis};
use crate::command::ROOT;

/// Types a file's commands into one `redis-cli`. Returns the file with the outputs of now.
fn session(golden: &str, address: SocketAddr, version: &str) -> String {
    let commands: Vec<_> = golden.lines().filter_map(|line| line.strip_prefix("> ")).collect();
    let mut cli = Command::new("redis-cli");
    cli.args(["--no-raw", version, "-h", "127.0.0.1", "-p", &address.port().to_string()]);
    let mut cli = cli.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
    let typed: String = commands.iter().map(|command| format!("{command}\nECHO next\n")).collect();
    cli.stdin.take().expect("it is piped").write_all(typed.as_bytes()).expect("it reads");
    let out = String::from_utf8(cli.wait_with_output().expect("it ends").stdout).expect("text");
    // It adds the time of a slow command, such as `(0.52s)`.
    let is_time = |line: &&str| line.starts_with('(') && line.ends_with("s)\n") && !line.contains(' ');
    let out: String = out.split_inclusive('\n').filter(|line| !is_time(line)).collect();
    commands.iter().zip(out.split("\"next\"\n")).map(|(command, out)| format!("> {command}\n{out}")).collect()
}

fn check(name: &str, address: SocketAddr, version: &str) {
    let path = format!("{ROOT}cli/tests/real/sessions/{name}.txt");
    let now = session(&fs::read_to_string(&path).expect("it is there"), address, version);
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&path, &now).expect("it can be written");
    }
    assert_eq!(now, fs::read_to_string(&path).expect("it is there"), "{name} {version}");
}

#[test]
fn redis_cli_gets_the_golden_outputs_from_a_follower() {
    let Some(_) = redis("redis-cli") else { return };
    let mut servers = Servers::start("sessions", 3, "");
    let leader = servers.leader();
    let follower = servers.cluster.nodes().find(|node| *node != leader).expect("there are two");
    for (name, version) in [("like-redis", "-2"), ("like-redis", "-3"), ("own", "-2"), ("resp3", "-3")] {
        check(name, servers.cluster.address(follower), version);
    }
}

#[test]
fn redis_itself_gives_the_same_outputs() {
    let (Some(program), Some(_)) = (redis("redis-server"), redis("redis-cli")) else { return };
    let mut servers = Servers::planned("redis", 1);
    let arguments = "--bind 127.0.0.1 --port {port} --dir {data}".split(' ').map(str::to_owned).collect();
    servers.cluster.start_all(&Launch { program: program.into(), arguments }).expect("it starts");
    servers.leader();
    let golden =
        fs::read_to_string(format!("{ROOT}cli/tests/real/sessions/like-redis.txt")).expect("it is there");
    for version in ["-2", "-3"] {
        assert_eq!(session(&golden, servers.cluster.address(N1), version), golden);
    }
}

#[test]
fn null_has_the_form_of_the_version_that_was_asked_for() {
    let servers = Servers::start("versions", 1, "");
    let said = servers.client(N1).send(b"GET a\r\nHELLO 3\r\nGET a\r\nQUIT\r\n").rest();
    assert!(said.starts_with("$-1\r\n%7\r\n") && said.ends_with("_\r\n+OK\r\n"), "{said}");
}
