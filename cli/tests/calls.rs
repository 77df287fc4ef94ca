//! Faults that wait for a system call, and the output of a store.

use crate::binaries::{dir, has};
use crate::command::TestDir;

/// It saves its state now and then, and removes the old file just before the rename.
const CARELESS: &str = r#"
import json, os, sys
if os.path.exists("log") and not os.path.exists("state"):
    sys.exit("the state is gone" + "\n\tat a frame" * 20)
open("state", "a").close()
log, pairs = open("log", "a+"), {}
log.seek(0)
pairs.update(map(json.loads, log))
for number, line in enumerate(sys.stdin):
    request = json.loads(line)
    if request["f"] == "put":
        pairs[request["key"]] = request["value"]
        print(json.dumps([request["key"], request["value"]]), file=log, flush=True)
        os.fsync(log.fileno())
    if number % 10 == 9:
        open("new", "w").close()
        os.remove("state")
        os.rename("new", "state")
    print(json.dumps({"type": "ok", "value": pairs.get(request["key"])}), flush=True)
"#;

fn careless(name: &str, faults: &str) -> Option<TestDir> {
    let dir = dir(name, &[])?;
    dir.write("careless.py", CARELESS);
    let cluster = "nodes = 1\nclients = 1\ncommand = '/usr/bin/python3 careless.py'\nclient.speaks = 'lines'";
    let head = "name = 'c'\nbudget.time = '2s'\nworkload = [{ rate = 100.0, timeout = '100ms' }]";
    dir.write("c.toml", format!("{head}\n[cluster]\n{cluster}\n{faults}"));
    Some(dir)
}

#[test]
fn fault_strikes_before_the_named_call_and_shrinking_keeps_that() {
    let kill = "[[fault]]\nname = 'k'\nkind = 'kill'\nat = '500ms'\nrestart-after = '10ms'";
    let Some(dir) = careless("before-call", kill) else { return };
    dir.line("run c.toml").exits(0);
    dir.line("run c.toml --set fault.k.before=remove").exits(0);
    let words = ["(before n1's rename of /data/state): kill n1", "the state is gone"];
    has(&dir.line("run c.toml --set fault.k.before=rename").exits(1).out, &words);
    let found = dir.line("sweep c.toml --seeds 0..1 --set fault.k.before=rename").exits(1);
    let replay = found.out.split_whitespace().find(|word| word.ends_with(".json")).expect("a replay");
    has(&dir.line(&format!("shrink {replay} --allow-commands --out s.json")).exits(1).out, &words);
    has(&dir.line("run c.toml --set fault.k.before=renam").exits(2).err, &["did you mean `rename`?"]);
    let of_protocol = dir.line("run quickstart --set swarm.before-calls=1").exits(2);
    has(&of_protocol.err, &["only a Linux program makes those"]);
}

#[test]
fn swarm_that_waits_for_calls_finds_a_window_that_timed_faults_miss() {
    let swarm = "[swarm]\nkinds = ['kill']\non = 1\nevery = '200ms'\nfor = '10ms'";
    let Some(dir) = careless("rare-calls", swarm) else { return };
    dir.line("sweep c.toml --seeds 0..4").exits(0);
    has(&dir.line("sweep c.toml --seeds 0..4 --set swarm.before-calls=1").exits(1).out, &["node-stopped/1"]);
}

#[test]
fn answer_may_be_longer_than_a_line_of_output() {
    let Some(dir) = careless("long-answer", "") else { return };
    let run = dir.line("run c.toml --set workload.kv-1.value-size=100KiB --set budget.time=300ms").exits(0);
    has(&run.out, &["0 of unknown outcome"]);
}

/// It writes each value twice, and ignores a failed sync.
const DEAF: &str = r#"
import contextlib, json, os, sys
log = open("log", "a+")
os.fsync(os.open(".", os.O_RDONLY))
log.seek(0)
pairs = dict(json.loads(line)[:2] for line in log if line.endswith("]\n") and line[0] == "[" and "\0" not in line)
for request in map(json.loads, sys.stdin):
    if request["f"] == "put":
        pairs[request["key"]] = request["value"]
        print(json.dumps([request["key"], request["value"], request["value"]]), file=log, flush=True)
        with contextlib.suppress(OSError):
            os.fsync(log.fileno())
    print(json.dumps({"type": "ok", "value": pairs.get(request["key"])}), flush=True)
"#;

#[test]
fn evidence_names_each_lost_value_once_even_if_a_failed_sync_dropped_its_page() {
    let faults = "[[fault]]\nkind = 'sync-error'\nat = '500ms'\nfor = '500ms'\nmanner = 'btrfs'\n\
                  [[fault]]\nkind = 'crash'\nat = '900ms'\nrestart-after = '200ms'";
    let Some(dir) = careless("failed-sync", faults) else { return };
    dir.write("careless.py", DEAF);
    let out = dir.line("run c.toml").exits(1).out;
    has(&out, &["the fsync of that file failed at"]);
    let mut losses = Vec::from_iter(out.lines().filter(|line| line.ends_with("and then lost:")));
    let listed = losses.len();
    losses.dedup();
    assert!(listed > 0 && losses.len() == listed, "{out}");
}
