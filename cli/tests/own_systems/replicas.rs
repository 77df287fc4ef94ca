//! The checks of replicas after the faults: `check.redundancy` and `state`.

use super::{run, scenario};
use crate::binaries::has;
use crate::command::TestDir;

const STORE: &str = "[service.db]\nreplicas = 3\nready.port = 7\nready-within = '6s'\n\
                     command = '/usr/bin/python3 -S replicas.py {others| |{name}}'\n";
const WRITE: &str = "'/usr/bin/python3 -S replicas.py --write {db| |{name}}'";

fn with_store(name: &str) -> Option<TestDir> {
    let dir = scenario(name, "")?;
    dir.write("replicas.py", include_str!("replicas.py"));
    Some(dir)
}

#[test]
fn redundancy_shows_a_stuck_replica_that_a_restart_would_cure() {
    let Some(dir) = with_store("redundancy") else { return };
    let keys = |check: &str, stuck: &str| {
        format!(
            "{check}\ntest.progress = {WRITE}\ntest.finally = {WRITE}\n{STORE}environment.STUCK = '{stuck}'"
        )
    };
    run(&dir, &keys("", "db-1")).exits(0);
    has(&run(&dir, &keys("check.redundancy = true", "none")).exits(0).out, &["redundancy"]);
    // The stuck replica has its turn first.
    let out = run(&dir, &keys("check.redundancy = true", "db-1")).exits(1).out;
    has(&out, &["signature redundancy/db", "6 s without db-2", "paused db-1", "no replica took the write"]);
}

#[test]
fn redundancy_takes_the_writes_of_clients_as_progress() {
    let Some(dir) = scenario("redundancy-clients", "") else { return };
    // It writes to the nodes that its arguments name. A paused one never answers.
    let client = "import json, socket, sys\n\
        for line in sys.stdin:\n\
        \tfor host in sys.argv[1:]: socket.create_connection((host, 7)).recv(1)\n\
        \tprint(json.dumps({'type': 'ok'}), flush=True)";
    dir.write("client.py", client);
    dir.write(
        "node.py",
        "import socket\ns = socket.create_server(('', 7))\nwhile True: s.accept()[0].send(b'1')",
    );
    let keys = |hosts: &str| {
        format!(
            "check.redundancy = true\nworkload = [{{ rate = 1.0, mix.put = 1, timeout = '1s' }}]\n\
             [service.a]\nreplicas = 2\nready.port = 7\nready-within = '6s'\ncommand = '/usr/bin/python3 -S node.py'\n\
             [cluster]\nclients = 1\nclient.command = '/usr/bin/python3 -S client.py {hosts}'"
        )
    };
    has(&run(&dir, &keys("{name}")).exits(0).out, &["redundancy"]);
    has(&run(&dir, &keys("a-2")).exits(1).out, &["signature redundancy/a", "without a-2"]);
}

#[test]
fn redundancy_that_cannot_be_checked_says_so() {
    let Some(dir) = scenario("no-redundancy", "") else { return };
    let single = "check.redundancy = true\nservice.a.command = 'sleep 99'\n";
    has(&run(&dir, single).exits(2).err, &["nothing would show progress", "`test.progress`"]);
    let out = run(&dir, &format!("{single}test.progress = 'true'")).exits(0).out;
    has(&out, &["redundancy was not checked"]);
    has(&run(&dir, "check.redundancy = 0.5").exits(2).err, &["only to Linux programs"]);
}

#[test]
fn states_of_replicas_must_come_to_agree() {
    let Some(dir) = with_store("agreement") else { return };
    let keys = |state: &str, stuck: &str| {
        format!("test.finally = {WRITE}\n{STORE}state = '{state}'\nenvironment.STUCK = '{stuck}'")
    };
    has(&run(&dir, &keys("cat value", "none")).exits(0).out, &["the states of db"]);
    let out = run(&dir, &keys("cat value", "db-1")).exits(1).out;
    has(&out, &["signature agreement/db", "db-1 did not agree with db-2", "line 1 of db-1: 0"]);
    has(&run(&dir, &keys("cat missing", "none")).exits(3).out, &["`state` fails on each replica of db"]);
    has(&run(&dir, &keys("true", "db-1")).exits(0).out, &["`state` printed nothing"]);
}

#[test]
fn nodes_of_a_cluster_get_time_to_agree() {
    let Some(dir) = scenario("late-agreement", "") else { return };
    let keys = |seconds: u32| {
        format!(
            "[cluster]\nnodes = 2\nstate = 'cat value'\n\
             command = \"sh -c 'echo {{id}} > value; sleep {seconds}; echo 0 > value; sleep 999'\""
        )
    };
    has(&run(&dir, &keys(30)).exits(0).out, &["the states of the cluster"]);
    has(&run(&dir, &keys(90)).exits(1).out, &["signature agreement", "n2 did not agree with n1"]);
}
