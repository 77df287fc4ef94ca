//! Unmodified programs as nodes.

use std::process::{Command, Stdio};
use std::sync::OnceLock;

use serde_json::Value;

use crate::command::TestDir;
use crate::tools;

const STORE: &str = r#"
name = "store"
[cluster]
nodes = 1
clients = 2
command = "/usr/bin/python3 store.py {omit}"
options = { omit = "nothing" }
client = { speaks = "lines" }
[disk]
persistence = "xfs"
[[workload]]
rate = 20.0
[swarm]
kinds = ["crash", "kill"]
on = 1
[budget]
time = "4s"
"#;

/// A folder with the store and its scenario. Without one of the programs or ptrace, the test is skipped.
pub(crate) fn dir(name: &str, programs: &[&str]) -> Option<TestDir> {
    /// All tests of this binary get the same answer.
    static OBSTACLE: OnceLock<Option<String>> = OnceLock::new();
    let dir = TestDir::new(name);
    let shared =
        OBSTACLE.get_or_init(|| missing_program("/usr/bin/python3").or_else(|| doctor_complaint(&dir)));
    if let Some(why) = shared.clone().or_else(|| programs.iter().find_map(|program| missing_program(program)))
    {
        tools::skip(&why);
        return None;
    }
    dir.write("store.py", include_str!("store.py"));
    dir.write("store.toml", STORE);
    Some(dir)
}

fn missing_program(program: &str) -> Option<String> {
    let is_missing = Command::new(program).arg("--version").output().is_err();
    is_missing.then(|| format!("{program} is not installed"))
}

fn doctor_complaint(dir: &TestDir) -> Option<String> {
    let doctor = dir.line("doctor");
    (doctor.code != 0).then_some(doctor.out)
}

#[test]
fn doctor_names_a_low_stack_limit() {
    for kib in [256, 2048] {
        let script = format!("ulimit -s {kib} && \"$0\" doctor 2>&1");
        let output = Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_seedbed")]).output();
        let printed =
            crate::command::CommandOutput::from(output.expect("the shell should start")).exits(2).out;
        assert!(printed.contains(&format!("stack limit is {kib} KiB")), "{printed}");
    }
}

/// A scenario without faults, whose clients get no answers. `cluster` has further keys of that table.
fn quiet(cluster: &str) -> String {
    format!(
        "name = \"q\"\n[budget]\ntime = \"1s\"\n[cluster]\nclients = 1\nclient = {{ speaks = \"redis\", port = 9 }}\n{cluster}"
    )
}

#[track_caller]
pub(crate) fn has(text: &str, parts: &[&str]) {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    parts.iter().for_each(|part| assert!(text.contains(part), "`{part}` is missing from:\n{text}"));
}

#[test]
fn missing_sync_is_found_and_named() {
    let Some(dir) = dir("missing-sync", &[]) else { return };
    dir.line("sweep store.toml --seeds 0..6").exits(0);
    let of_file = ["was acknowledged at", "bytes to /data/k", "no fsync of that file followed"];
    for (omitted, words) in [("file", &of_file[..]), ("folder", &["needs an fsync of its folder"])] {
        let found = dir
            .line(&format!(
                "sweep store.toml --seeds 0..30 --set cluster.options.omit={omitted} --max-failures 1"
            ))
            .exits(1);
        let replay = found
            .out
            .split_whitespace()
            .find(|word| word.ends_with(".json"))
            .expect("a replay should be saved");
        has(&dir.line(&format!("replay {replay} --allow-commands")).exits(1).out, words);
    }
}

#[test]
fn evidence_names_a_removal_that_was_undone_and_no_later_loss() {
    let Some(dir) = dir("undone-removal", &[]) else { return };
    // The first life removes a marker without a sync. A life that finds the marker again gives a wrong answer.
    let store = r#"
import os, sys
is_back = os.path.exists("marker") and os.path.exists("started")
if not os.path.exists("started"):
    open("started", "w"); os.sync(); os.unlink("marker")
else:
    open("late", "w")
for line in sys.stdin: print('{"type": "ok", "value": %s}' % ('"wrong"' if is_back else "null"), flush=True)"#;
    dir.write("marker.py", store);
    let scenario = r#"
name = "marker"
cluster = { nodes = 1, clients = 1, command = "/usr/bin/python3 marker.py", files = { marker = "" }, client = {} }
workload = [{ rate = 20.0, mix = { get = 1.0 } }]
budget = { time = "4s" }
fault = [{ kind = "crash", at = "1s", restart-after = "1ms" }, { kind = "crash", at = "3s", restart-after = "1ms" }]"#;
    dir.write("marker.toml", scenario);
    let runs = (0..12).map(|seed| dir.line(&format!("run marker.toml --seed {seed}")).out);
    let of_first_crash = Vec::from_iter(runs.filter(|out| out.contains("returned \"wrong\" at 1.")));
    assert!(!of_first_crash.is_empty(), "some power loss should undo the removal");
    for out in of_first_crash {
        has(&out, &["removed or renamed /data/marker that name was back after n1 lost power at 1 s"]);
        assert!(!out.contains("lost power at 3"), "{out}");
    }
}

#[test]
fn undone_rename_is_not_called_a_creation_or_a_removal() {
    let Some(dir) = dir("rename", &[]) else { return };
    // The first life replaces a file without a sync of its folder. A life that finds the old file gives a wrong answer.
    // Each life looks for both names, because a loss that nothing meets is no evidence.
    let store = r#"
import os, sys
has_link = os.path.exists("second")
is_back = os.path.exists("started") and open("state").read() == "old"
if not os.path.exists("started"):
    open("started", "w"); open("link", "w"); os.link("link", "second"); os.sync(); os.unlink("second")
    new = open("next", "w")
    if sys.argv[1] == "synced": os.sync()
    os.rename("next", "state")
for line in sys.stdin: print('{"type": "ok", "value": %s}' % ('"wrong"' if is_back else "null"), flush=True)"#;
    dir.write("rename.py", store);
    let scenario = r#"
name = "rename"
cluster = { nodes = 1, clients = 1, command = "/usr/bin/python3 rename.py {name-is}", files = { state = "old" }, client = {} }
workload = [{ rate = 20.0, mix = { get = 1.0 } }]
budget = { time = "2s" }
fault = [{ kind = "crash", at = "1s", restart-after = "1ms" }]"#;
    dir.write("rename.toml", scenario);
    let outputs = |name_is: &str| -> String {
        let line = |seed| format!("run rename.toml --seed {seed} --set cluster.options.name-is={name_is}");
        (0..8).map(|seed| dir.line(&line(seed)).out).collect()
    };
    has(&outputs("synced"), &["n1 had renamed /data/next to /data/state the old name was back"]);
    let unsynced = outputs("unsynced");
    has(&unsynced, &["n1 had replaced /data/state with a new file the old file was back"]);
    has(&unsynced, &["n1 had removed or renamed /data/second that name was back"]);
    assert!(!unsynced.contains("had created /data/state"), "{unsynced}");
}

#[test]
fn disk_error_excuses_an_exit_but_not_a_restart_that_fails() {
    let Some(dir) = dir("failed-restart", &[]) else { return };
    let run = |at_start: &str| {
        let command =
            format!("sh -c '{at_start}; touch old; sync; while echo x >> f; do sleep 0.05; done; exit 5'");
        let fault = "[[fault]]\nkind = \"no-space\"\nat = \"300ms\"\nfor = \"100ms\"\nleft = \"0B\"";
        dir.write("q.toml", quiet(&format!("nodes = 1\ncommand = \"{command}\"\n{fault}")));
        dir.line("run q.toml --set budget.time=9s")
    };
    has(&run("true").exits(3).out, &["node-rebooted 1"]);
    has(&run("[ -e old ] && exit 6").exits(1).out, &["sh exited with status 6"]);
}

#[test]
fn swarm_aims_at_the_leader_only_if_a_pattern_names_it() {
    let Some(dir) = dir("command-swarm", &[]) else { return };
    let faults = |output: &str| {
        let swarm = "[swarm]\non = 1\nkinds = [\"slow-disk\", \"campaign\"]\nevery = \"20ms\"\nfor = \"1ms\"";
        dir.write("q.toml", quiet(&format!("nodes = 1\ncommand = \"sleep 9\"\n{output}\n{swarm}")));
        (0..4).map(|seed| dir.line(&format!("run q.toml --verbose --seed {seed}")).out).collect::<String>()
    };
    has(&faults("output.leader = 'never'"), &["no such node"]);
    let blind = faults("");
    has(&blind, &["swarm-slow-disk#9"]);
    assert!(!blind.contains("no such node") && !blind.contains("campaign"), "{blind}");
}

#[test]
fn damaged_answers_never_crash_a_client() {
    let Some(dir) = dir("command-answers", &[]) else { return };
    // Each seed gives the server other random numbers. The input is valid often enough to reach every part of a parser.
    let server = r#"
import random, socket, sys
heads = [b"Content-Length: 9\r\n\r\n{\"a\":[1]}", b"Transfer-Encoding: chunked\r\n\r\n2;x\r\n{}\r\n0\r\n\r\n", b"\r\n[]"]
valid = {"http": [b"HTTP/1.1 200 OK\r\n" + head for head in heads], "redis": [b"$2\r\nab\r\n", b"$-1\r\n", b"-ERR x\r\n"]}
listener = socket.create_server(("", 9))
while True:
    connection, _ = listener.accept(); connection.recv(9999)
    answer = bytearray(random.choice(valid[sys.argv[1]]))
    at = random.randrange(len(answer))
    answer[at:at + random.randrange(3)] = random.choice([b"", b"\xff", b"\xc3\xa9", b"-", b"\n", b"9" * 19, b"f" * 16])
    connection.send(answer); connection.close()"#;
    dir.write("server.py", server);
    dir.write(
        "q.toml",
        quiet("nodes = 1\ncommand = \"/usr/bin/python3 server.py {speaks}\"\noptions.speaks = \"redis\""),
    );
    let http = r#"--set cluster.options.speaks=http --set cluster.client={speaks="http",port=9,get={request="GET\u0020/",result="a.0"}}"#;
    for flags in ["", http] {
        let swept = dir.line(&format!("sweep q.toml --seeds 0..20 --max-failures 20 {flags}"));
        // A panic of a client would be this finding.
        assert!(!swept.err.contains("finding: assertion"), "{}", swept.err);
        has(&swept.exits(2).out, &["20 runs", "operation-answered", "bad input:", "cannot use the answer"]);
    }
}

#[test]
fn replay_needs_permission_names_changed_files_and_keeps_folders() {
    let Some(dir) = dir("command-replay", &["gdb"]) else { return };
    let failing = "check.liveness={after-heal=\"1s\",operations=9999}";
    dir.run(&["sweep", "store.toml", "--seeds", "0..1", "--set", failing]).exits(1);
    let replay = dir.only_file("runs");
    for command in ["replay", "play", "shrink", "explain"] {
        has(
            &dir.line(&format!("{command} {replay}")).exits(2).err,
            &["python3 store.py {omit}", "--allow-commands"],
        );
    }
    // A file that hides its commands in the scenario's text is refused too.
    let mut hidden: Value = serde_json::from_str(&dir.read(&replay)).expect("a replay should be JSON");
    hidden["spec"]["system"] = serde_json::json!({ "name": "raft", "options": {} });
    dir.write("hidden.json", hidden.to_string());
    has(&dir.line("replay hidden.json --refresh").exits(2).err, &["--allow-commands"]);

    // The sweep has added a folder beside the script, which Python lists.
    let same = dir.line(&format!("replay {replay} --allow-commands --trace t --report r.html")).exits(1);
    assert!(!same.out.contains("differs"), "{}", same.out);
    has(
        &dir.read("t"),
        &[
            "openat(AT_FDCWD, \"next\", O_WRONLY|O_CLOEXEC|O_CREAT|O_TRUNC, 0666) = 3",
            "n1 prints store is ready",
        ],
    );
    dir.line(&format!("replay {replay} --allow-commands --until 3500ms --keep kept --cores")).exits(0);
    let core =
        dir.0.join("kept").read_dir().expect("the folder should exist").flatten().map(|entry| entry.path());
    let core = core
        .filter(|path| path.extension().is_some_and(|it| it == "core"))
        .last()
        .expect("a core should exist");
    let stack =
        Command::new("gdb").args(["--batch", "--nx", "-ex", "bt", "/usr/bin/python3"]).arg(core).output();
    has(&String::from_utf8_lossy(&stack.expect("gdb should run").stdout), &["read", "Py_BytesMain"]);
    has(&dir.read("kept/n1.log"), &["store is ready"]);
    assert!(dir.read("kept/n1/k00").starts_with('c'));
    has(&dir.line(&format!("replay {replay} --allow-commands --keep kept")).exits(2).err, &["not empty"]);
    // A replay that cannot be saved is printed with its commands.
    let saved = dir.read(&replay);
    std::fs::remove_file(dir.0.join(&replay)).expect("the replay should exist");
    std::fs::create_dir_all(dir.0.join(&replay).join("in-the-way")).expect("the folder should be created");
    let swept = dir.run(&["sweep", "store.toml", "--seeds", "0..1", "--set", failing, "--json"]).exits(1);
    let printed = &swept.json()["scenarios"][0]["not_saved"]["liveness"]["replay"];
    assert_eq!(
        printed["spec"],
        serde_json::from_str::<Value>(&saved).expect("a replay should be JSON")["spec"]
    );

    dir.write("saved.json", saved);
    dir.write("store.py", format!("print('new')\n{}", dir.read("store.py")));
    has(&dir.line("replay saved.json --allow-commands").exits(4).out, &["store.py has changed"]);
}

#[test]
fn nodes_get_their_files_variables_set_up_processes_and_versions() {
    let Some(dir) = dir("command-keys", &[]) else { return };
    let cluster = r#"
nodes = 2
files = { "etc/peers" = "{others|,|{address}}" }
environment = { WHO = "{name}" }
setup = "sh -c 'echo x >> once'"
command = ["sh -c 'echo old $WHO; sleep 9'", "sh -c 'echo new $WHO $(cat etc/peers once); sleep 9'"]
node.n2.beside = "sh -c 'echo helper; sleep 9'"
output = { leader = 'helper', fail = 'new n2', sometimes = { upgraded = 'new' } }
[[fault]]
kind = "upgrade"
target = "@leader"
at = "500ms"
restart-after = "100ms"
"#;
    dir.write("q.toml", quiet(cluster));
    has(&dir.line("run q.toml").exits(1).out, &["n2 printed: new n2 10.0.0.1x signature", "upgraded 1"]);
}

#[test]
fn exit_is_a_finding_with_the_last_output_and_silence_is_no_pass() {
    let Some(dir) = dir("command-exits", &[]) else { return };
    let run = |command: &str| {
        dir.write("q.toml", quiet(&format!("nodes = 1\ncommand = '''{command}'''")));
        dir.line("run q.toml")
    };
    has(&run("sh -c 'echo last words >&2; exit 7'").exits(1).out, &["sh exited with status 7", "last words"]);
    has(&run("sh -c 'kill -ABRT $$'").exits(1).out, &["sh was ended by SIGABRT"]);
    has(
        &run("sh -c 'ipcmk -Q; sleep 9'").exits(3).out,
        &["no operation was answered: port 9 of n1", "unsupported msgget"],
    );
    let elsewhere = "/usr/bin/python3 -m http.server --bind 127.0.0.1 80";
    has(&run(elsewhere).exits(3).out, &["n1 listened on 127.0.0.1:80"]);
    has(&dir.line("run store.toml --set cluster.options.omti=file").exits(2).err, &["did you mean `omit`?"]);
    has(&run("cat /dev/zero").exits(3).out, &["not finished: n1 has printed more than 64 MiB"]);
    has(&run("no-such-program").exits(2).err, &["there is no program `no-such-program`"]);
    has(&run("sleep {adress}").exits(2).err, &["q.toml:8", "did you mean `{address}`?"]);
    let hidden = dir.line("run real/redis --set cluster.command=no-such-program").exits(2);
    has(&hidden.err, &["apt install redis-server"]);
}

#[test]
fn new_writes_a_client_that_tests_a_server_of_http() {
    let Some(dir) = dir("command-new", &[]) else { return };
    let server = "
from http.server import *
data = {}
class Handler(BaseHTTPRequestHandler):
    def do_GET(self): self.send_response(200 if self.path in data else 404); self.end_headers(); self.wfile.write(data.get(self.path, b''))
    def do_PUT(self): data[self.path] = self.rfile.read(int(self.headers['Content-Length'])); self.do_GET()
HTTPServer(('', 8080), Handler).serve_forever()";
    dir.write("server.py", server);
    dir.run(&["new", "t", "--command", "/usr/bin/python3 server.py"]).exits(0);
    has(&dir.read("t/scenario.toml"), &["/usr/bin/python3 ../server.py"]);
    dir.run(&["new", "t", "--command", "true"]).exits(2);
    let http = r#"cluster.client={speaks="http",port=8080,get={request="GET /{key}"},put={request="PUT /{key}",body="{value}"}}"#;
    for client in ["cluster.clients=2", http] {
        let run = |change: &str| {
            dir.run(&[
                "run",
                "t/scenario.toml",
                "--set",
                client,
                "--set",
                "budget.time=4s",
                "--set",
                "swarm.on=0",
                "--set",
                change,
            ])
        };
        run("fault=[]").exits(0);
        // The server keeps its data in memory.
        has(
            &run("fault=[{kind=\"kill\",at=\"800ms\",restart-after=\"100ms\"}]").exits(1).out,
            &["Not linearizable"],
        );
    }
    dir.write("t/client.py", "input(); print('{\"type\": \"fine\"}')");
    has(&dir.line("run t/scenario.toml").exits(2).out, &["cannot use the answer", "needs a \"type\""]);
}

#[test]
fn built_in_scenarios_of_redis_and_etcd_hold_and_everysec_loses_writes() {
    let Some(dir) = dir("real-systems", &["redis-server", "etcd"]) else { return };
    // A sweep runs its first seed twice, and compares the digests.
    // After a failed sync, Redis may refuse its file.
    dir.line("sweep real/redis --seeds 0..4 --set swarm.kinds=[\"crash\",\"kill\",\"partition\"]").exits(0);
    dir.line("sweep real/etcd --seeds 0..1 --set budget.time=10s").exits(0);
    let lossy =
        dir.line("sweep real/redis --seeds 0..20 --set cluster.options.appendfsync=everysec").exits(1);
    has(&lossy.out, &["finding linearizable"]);
    let etcd = dir.line("run real/etcd --set budget.time=3s --set check={} --set swarm.on=0 --json").exits(0);
    assert!(!etcd.out.contains("\"peer_bytes\": 0") && etcd.out.contains("peer_bytes"), "{}", etcd.out);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test waits for real processes")]
fn no_guest_outlives_a_killed_seedbed() {
    let Some(dir) = dir("command-orphans", &[]) else { return };
    // Without its supervisor every call of a guest fails. These guests would then spin for ever.
    let orphan = "
import os, time
try:
    os.fork()
    while True: time.sleep(0.001)
finally:
    while True: pass";
    dir.write("orphan.py", orphan);
    dir.write("q.toml", quiet("nodes = 1\ncommand = \"/usr/bin/python3 orphan.py\""));
    let mut seedbed = dir
        .command(&["run", "q.toml", "--set", "budget.time=1h"])
        .stdout(Stdio::null())
        .spawn()
        .expect("seedbed should start");
    let read = |path: String| std::fs::read_to_string(path).unwrap_or_default();
    let guests = loop {
        let children = read(format!("/proc/{0}/task/{0}/children", seedbed.id()));
        if children.split_whitespace().count() > 1 {
            break children;
        }
        assert!(seedbed.try_wait().is_ok_and(|status| status.is_none()), "seedbed should still run");
    };
    seedbed.kill().and_then(|()| seedbed.wait()).expect("seedbed should be killed");
    let is_alive = |guest: &str| {
        read(format!("/proc/{guest}/stat"))
            .rsplit_once(") ")
            .is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
    };
    let has_ended = |_| {
        std::thread::sleep(std::time::Duration::from_millis(10));
        !guests.split_whitespace().any(is_alive)
    };
    assert!((0..6000).any(has_ended), "the guests {guests} should end");
}

/// Three of our own servers, and a fourth that replaces one of them while clients write and nodes lose power.
#[test]
fn own_server_replaces_a_node_in_the_simulator() {
    let Some(dir) = dir("own-server", &[]) else { return };
    let serve = format!(
        "{} serve --data {{data}}/node --listen {{address}}:7001 --insecure",
        env!("CARGO_BIN_EXE_seedbed")
    );
    let founders = "10.0.0.1:7001,10.0.0.2:7001,10.0.0.3:7001";
    let text = format!(
        r#"
name = "own-server"
# The final reads would start the removed node again.
check.read-back = false
[cluster]
nodes = 4
clients = 4
command = "{serve} --peers {founders}"
node.n4.command = "{serve} --join {founders} --replace n3"
client = {{ speaks = "redis", port = 7001 }}
[[workload]]
rate = 50.0
keys = 4
mix = {{ get = 1, append = 1 }}
timeout = "300ms"
[[fault]]
kind = "crash"
at = {{ min = "100ms", max = "1s" }}
target = "@random"
restart-after = "200ms"
# Only n2 and n4 remain. They are a majority only if n4 has replaced n3. A removed node would refuse to start.
[[fault]]
name = "two-down"
kind = "crash"
at = "5s"
target = ["n1", "n3"]
restart-after = "1h"
[[expect]]
name = "the-new-majority-serves"
that = "answered >= 5"
from = "6s"
[budget]
time = "8s"
"#
    );
    dir.write("own.toml", &text);
    dir.line("sweep own.toml --seeds 0..3").exits(0);
}
