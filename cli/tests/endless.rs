//! Runs that would never end.

use crate::binaries::{dir, has};

/// Each request starts a rally of so many messages. With `flood`, the node prints for ever instead.
const NODE: &str = r#"
import json, sys
def send(to, body): print(json.dumps({"src": message["dest"], "dest": to, "body": body}), flush=True)
for message in map(json.loads, sys.stdin):
    body, peer = message["body"], {"n0": "n1", "n1": "n0"}[message["dest"]]
    if body["type"] != "ball":
        send(message["src"], {**body, "type": body["type"] + "_ok", "in_reply_to": body["msg_id"]})
    while sys.argv[1] == "flood":
        send(peer, {"type": "ball"})
    left = body.get("left", int(sys.argv[1]))
    if body["type"] != "init" and left > 0:
        send(peer, {"type": "ball", "left": left - 1})
"#;

const SCENARIO: &str = r#"
name = "rally"
workload = [{ kind = "echo", rate = 10.0 }]
maelstrom.storm-limit = 50
net = { latency = "250us", loss = 0 }
budget = { time = "2s", events = 50_000 }
[cluster]
nodes = 2
clients = 1
command = "/usr/bin/python3 rally.py {length}"
options.length = 1_000_000
client = { speaks = "maelstrom" }
"#;

#[test]
fn storm_of_messages_ends_its_run_and_a_busy_run_passes() {
    let Some(dir) = dir("storm", &[]) else { return };
    dir.write("rally.py", NODE);
    dir.write("s.toml", SCENARIO);
    let cause = ["a storm of messages", "of type \"ball\""];
    // A sweep runs its first seed twice, and would exit with 4 if the two ended differently.
    has(&dir.line("sweep s.toml --seeds 0..1").exits(3).out, &cause);
    has(&dir.line("run s.toml --set cluster.options.length=flood").exits(3).out, &cause);
    // These rallies pass the limit too, but the requests explain them.
    dir.line("run s.toml --set cluster.options.length=120").exits(0);
}
