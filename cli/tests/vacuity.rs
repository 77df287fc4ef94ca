//! A run passes only if its workload has looked.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::binaries::{dir, has};
use crate::command::TestDir;

/// Keeps its keys in memory, and refuses the operation that its argument names.
const MEMORY: &str = r#"
import json, sys
pairs = {}
for op in map(json.loads, sys.stdin):
    if op["f"] == "put" != sys.argv[1]: pairs[op["key"]] = op["value"]
    outcome = "fail" if op["f"] == sys.argv[1] else "ok"
    print(json.dumps({"type": outcome, "value": pairs.get(op["key"]), "error": "not today"}), flush=True)"#;

/// Its mix has reads, but none is drawn.
const SCENARIO: &str = r#"
name = "memory"
budget.time = "2s"
workload = [{ rate = 20.0, keys = 1, mix = { put = 1, get = 0.000001 } }]
[cluster]
nodes = 1
clients = 1
command = "/usr/bin/python3 -S memory.py {refuses}"
options.refuses = "nothing"
client.speaks = "lines"
"#;

const KILL: &str = "--set fault=[{kind='kill',target='n1',at='1s',restart-after='50ms'}]";

fn memory(name: &str) -> Option<TestDir> {
    let dir = dir(name, &[])?;
    dir.write("memory.py", MEMORY);
    dir.write("m.toml", SCENARIO);
    Some(dir)
}

#[track_caller]
fn only_read_back_finds(dir: &TestDir, flags: &str) -> String {
    dir.line(&format!("run m.toml {flags} --set check.read-back=false")).exits(0);
    dir.line(&format!("run m.toml {flags}")).exits(1).out
}

#[test]
fn key_is_read_after_a_restart_before_it_is_overwritten() {
    let Some(dir) = memory("guard-read") else { return };
    has(&only_read_back_finds(&dir, KILL), &["returned nothing at 1."]);
}

#[test]
fn each_key_is_read_at_the_end_through_each_node() {
    let Some(dir) = memory("final-reads") else { return };
    for flags in [&format!("{KILL} --set workload.keys=100000"), "--set cluster.nodes=2"] {
        has(&only_read_back_finds(&dir, flags), &["returned nothing at 2."]);
    }
}

#[test]
fn restarted_node_is_read_although_no_client_uses_it() {
    let Some(dir) = memory("visit") else { return };
    let flags = format!("--set cluster.nodes=2 {}", KILL.replace("n1", "n2"));
    has(&only_read_back_finds(&dir, &flags), &["returned nothing at 1."]);
}

#[test]
fn mix_without_reads_gets_a_warning_and_no_read() {
    let Some(dir) = memory("no-reads") else { return };
    let out = dir.line(&format!("run m.toml {KILL} --set workload.mix.get=0")).exits(0).out;
    has(&out, &["warning the workload has no reads"]);
    assert!(!out.contains("n1 get") && !out.contains("election"), "{out}");
}

#[test]
fn run_is_inconclusive_without_a_write_or_without_its_final_read() {
    let Some(dir) = memory("refusals") else { return };
    let run = |refused: &str| {
        dir.line(&format!("run m.toml --set workload.mix.get=1 --set cluster.options.refuses={refused}"))
            .exits(3)
            .out
    };
    has(&run("put"), &["no write was acknowledged: not today", "commonest error", "n1 put 0"]);
    has(&run("get"), &["no node answered the final read of 1 of 1 keys: not today"]);
}

#[test]
fn silent_node_is_a_warning_unless_all_must_serve() {
    let Some(dir) = memory("silent-node") else { return };
    dir.write("m.toml", format!("{SCENARIO}node.n2.command = 'sleep 99'").replace("nodes = 1", "nodes = 2"));
    assert_eq!(dir.line("run m.toml --json").exits(0).json()["warnings"], json!([{ "silent-node": 2 }]));
    has(
        &dir.line("run m.toml --set check.all-nodes-serve=true").exits(3).out,
        &["Unknown: n2 never answered"],
    );
}

#[test]
fn client_waits_for_the_first_acknowledgement_of_another() {
    let Some(dir) = memory("late-acknowledgement") else { return };
    // Both first writes outlast the load. n1 refuses its one, and n2 acknowledges its one a second later.
    let wait = "    time.sleep((2 if sys.argv[1] == 'put' else 3) * (op['f'] == 'put'))\n    outcome =";
    dir.write("memory.py", MEMORY.replace("import json", "import time, json").replace("    outcome =", wait));
    dir.write("m.toml", format!("{SCENARIO}node.n2.command = '/usr/bin/python3 -S memory.py nothing'"));
    let flags = "--set cluster.nodes=2 --set cluster.clients=2 --set cluster.options.refuses=put \
                 --set workload.keys=100000 --set workload.timeout='5s' --set check.history=read-your-writes";
    dir.line(&format!("run m.toml {flags}")).exits(0);
}

#[test]
fn node_that_answers_no_final_read_gets_a_warning() {
    let Some(dir) = memory("unread-node") else { return };
    let tired = MEMORY
        .replace("import json", "import time, json")
        .replace("    outcome =", "    time.sleep(99 * (time.monotonic() > start + 1))\n    outcome =");
    dir.write("tired.py", tired.replace("pairs = {}", "pairs, start = {}, time.monotonic()"));
    dir.write("m.toml", format!("{SCENARIO}node.n2.command = '/usr/bin/python3 -S tired.py nothing'"));
    let flags = "--set cluster.nodes=2 --set cluster.clients=2 --set workload.mix.get=1 \
                 --set check.history=stale-bounded --set check.staleness='1h'";
    has(&dir.line(&format!("run m.toml {flags}")).exits(0).out, &["n2 left calls unanswered"]);
}

#[test]
fn writes_that_keep_failing_get_a_warning() {
    let Some(dir) = memory("failing-writes") else { return };
    let warning = "writes still failed after the last fault";
    assert!(!dir.line("run m.toml").exits(0).out.contains(warning));
    let refuse = "    sys.argv[1] = 'put' if pairs else 'nothing'\n    if op[";
    dir.write("memory.py", MEMORY.replace("    if op[", refuse));
    has(&dir.line("run m.toml").exits(0).out, &[warning]);
    let late = "--set fault=[{kind='pause',target='n1',at='1.5s',for='10ms'}]";
    has(&dir.line(&format!("run m.toml {late}")).exits(0).out, &[warning]);
}

#[test]
fn final_reads_do_not_count_for_liveness() {
    let Some(dir) = memory("late-answers") else { return };
    let flags = "--set workload.keys=100000 --set check.liveness={after-heal='100ms',operations=20}";
    has(&dir.line(&format!("run m.toml {flags}")).exits(1).out, &["20 were demanded"]);
}

#[test]
fn fault_that_does_nothing_is_refused_or_named() {
    let Some(dir) = memory("idle-faults") else { return };
    for kind in ["compact", "reconfigure", "transfer", "campaign"] {
        let refused = dir.line(&format!("run m.toml --set fault=[{{kind='{kind}',at='1s'}}]")).exits(2);
        has(&refused.err, &[&format!("a Linux program cannot receive `{kind}`")]);
    }
    let idle = KILL.replace("at=", "name='swarm-like',before='rename',at=");
    has(&dir.line(&format!("run m.toml {idle}")).exits(0).out, &["the fault `swarm-like` never fired"]);
}

#[test]
fn faults_wait_for_the_set_up_and_keep_their_end() {
    let Some(dir) = memory("slow-set-up") else { return };
    dir.write("m.toml", format!("{SCENARIO}setup = 'sleep 1.2'"));
    let faults = KILL.replace(']', ",{kind='pause',at='0s',for='1500ms'}]");
    let out = dir.line(&format!("run m.toml {faults}")).exits(0).out;
    has(&out, &["(due at 1 s): withheld: a node was being set up", "until 1.500 s"]);
}

#[test]
fn settings_file_reuses_the_passes_of_a_linux_program_only_on_request() {
    let Some(dir) = memory("imported-edit") else { return };
    dir.write("memory.py", "import imported");
    dir.write("imported.py", MEMORY);
    dir.write("seedbed.toml", "seeds = '0..1'\nresume = true");
    dir.line("sweep m.toml").exits(0);
    has(&dir.line("sweep m.toml").exits(0).out, &["skipped 1 known run"]);
    dir.write("seedbed.toml", "seeds = '0..1'");
    dir.write("imported.py", MEMORY.replace("pairs.get", "{}.get"));
    dir.line("sweep m.toml").exits(1);
}

#[test]
fn resumed_sweep_forgets_the_passes_of_an_edited_script() {
    let Some(dir) = memory("resumed-edit") else { return };
    dir.line("sweep m.toml --seeds 0..1 --resume").exits(0);
    dir.write("memory.py", MEMORY.replace("pairs.get", "{}.get"));
    dir.line("sweep m.toml --seeds 0..1 --resume").exits(1);
}

#[test]
fn shrinking_stops_the_retirement_of_keys() {
    let Some(dir) = memory("shrunk-keys") else { return };
    dir.line(&format!("shrink m.toml {KILL} --set workload.writes-per-key=2 --out small.json")).exits(1);
    let replay: Value = serde_json::from_str(&dir.read("small.json")).expect("a replay should be JSON");
    assert_eq!(replay["spec"]["key_accesses"][0]["writes_per_key"], u32::MAX);
}

#[test]
fn redis_client_follows_moved() {
    let Some(dir) = dir("moved", &["redis-server"]) else { return };
    let redirect = r#"
import socket
listener = socket.create_server(("", 6379))
while True:
    peer, _ = listener.accept(); peer.recv(999); peer.send(b"-MOVED 7 10.0.0.3:6379\r\n")"#;
    dir.write("redirect.py", redirect);
    let scenario = r#"
name = "moved"
budget.time = "2s"
workload = [{ rate = 5.0 }]
[cluster]
nodes = 3
clients = 1
command = "/usr/bin/python3 -S redirect.py"
node.n3.command = "redis-server --protected-mode no"
client = { speaks = "redis", port = 6379 }"#;
    dir.write("m.toml", scenario);
    let operations = &dir.line("run m.toml --json").exits(0).json()["report"]["operations"];
    assert_eq!(operations["answered"], operations["invoked"]);
}

/// The writes of each key in a built-in run, and whether the key was read after the last one.
fn writes_by_key(name: &str, scenario: &str) -> Vec<(u32, bool)> {
    let dir = TestDir::new(name);
    dir.write("s.toml", format!("name = 's'\nbudget.time = '3s'\ncheck.read-back = true\n{scenario}"));
    dir.line(&format!("run s.toml {KILL} --history h.jsonl")).exits(0);
    let mut keys = BTreeMap::<String, (u32, bool)>::new();
    let history = dir.read("h.jsonl");
    let events =
        history.lines().map(|line| serde_json::from_str::<Value>(line).expect("a line should be JSON"));
    for event in events.filter(|event| event["type"] == "invoke") {
        let alone = vec![json!([event["f"], event["key"]])];
        for action in event["value"].as_array().unwrap_or(&alone) {
            let (writes, is_read) = keys.entry(action[1].to_string()).or_default();
            *is_read = action[0] == "get" || action[0] == "r";
            *writes += u32::from(!*is_read);
        }
    }
    keys.into_values().collect()
}

#[test]
fn keys_of_built_in_runs_retire_and_are_read_back() {
    let lists = "transactions.shards = 1\n[[workload]]\nkind = 'list-append'\nrate = 60.0";
    for (name, scenario, most) in [
        ("retiring-keys", "[[workload]]\nmix = { get = 1, put = 1 }\nwrites-per-key = 3".to_owned(), 3),
        ("retiring-lists", format!("{lists}\nwrites-per-key = 3"), 3),
        #[cfg(feature = "sql")]
        ("retiring-rows", format!("cluster.client.speaks = 'postgres'\n{lists}"), 8),
    ] {
        let keys = writes_by_key(name, &scenario);
        assert_eq!(keys.iter().map(|(writes, _)| *writes).max(), Some(most), "{name}");
        assert!(keys.len() > 8 && keys.iter().all(|(_, is_read)| *is_read), "{name}: {keys:?}");
    }
}

#[test]
fn exploration_lists_only_the_invariants_that_it_checks() {
    let dir = TestDir::new("explored-invariants");
    let listed = |protocol: &str| {
        let out = dir.line(&format!("explore {protocol} --timers 0 --crashes 0")).exits(0).out;
        ["log-matching", "leader-completeness", "promises-kept"].map(|name| out.contains(name))
    };
    assert_eq!(listed("raft"), [true, true, false]);
    assert_eq!(listed("multi-paxos"), [false, false, true]);
}
