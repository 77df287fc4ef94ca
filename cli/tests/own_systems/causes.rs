//! A fault is named as a cause only after an experiment, or if data lead from it to the failure.

use serde_json::Value;

use super::{run, scenario, write};
use crate::binaries::has;
use crate::command::TestDir;

const CRASH: &str = "fault = [{ kind = 'crash', target = 'a', at = '500ms', restart-after = '100ms' }]\n";

/// Its first start leaves `token` empty after a power loss, and then a `memo` too. Later starts run `$1`.
const FORGETFUL: &str = r#"
if [ ! -e token ]; then touch token memo; sync; echo 0123 >token; echo note >memo; exec sleep 999; fi
eval "$1"
exec sleep 999
"#;

fn forgetful(dir: &TestDir, later: &str, test: &str) -> String {
    dir.write("a.sh", FORGETFUL);
    format!("{CRASH}disk.persistence = 'xfs'\nservice.a.command = \"sh a.sh '{later}'\"\n{test}")
}

/// The output of the first seed whose power loss fails the run.
fn first_failure(dir: &TestDir, keys: &str) -> (u64, String) {
    write(dir, keys);
    let runs = (0..20).map(|seed| (seed, dir.line(&format!("run s.toml --seed {seed}"))));
    let mut failures = runs.filter(|(_, run)| run.code == 1);
    failures.next().map(|(seed, run)| (seed, run.out)).expect("a power loss should take the token")
}

#[test]
fn lost_file_is_evidence_only_if_it_was_read_just_before_the_exit() {
    let Some(dir) = scenario("reread", "") else { return };
    let at_once = forgetful(&dir, "grep -q 0123 token || exit 1", "test.run = 'sleep 2'");
    let (_, out) = first_failure(&dir, &at_once);
    has(&out, &["a-1 read what a power loss had undone", "/data/token", "the run passes without it"]);
    assert!(!out.contains("/data/memo"), "{out}");

    let much_later = "grep -q 0123 token || { sleep 1.2; exit 1; }";
    let (seed, out) = first_failure(&dir, &forgetful(&dir, much_later, "test.run = 'sleep 2'"));
    assert!(!out.contains("/data/token"), "{out}");
    // The run passes with a kill, so the experiments link the loss to the failure.
    let shrunk = dir.line(&format!("shrink s.toml --seed {seed} --max-runs 1")).exits(1).out;
    has(&shrunk, &["cause that fault: the run passes without it", "/data/token"]);

    let anyway = forgetful(&dir, "cat token; sleep 1.2; exit 1", "test.run = 'sleep 2'");
    write(&dir, &anyway);
    let shrunk = dir.line(&format!("shrink s.toml --seed {seed} --max-runs 1")).exits(1).out;
    assert!(!shrunk.contains("/data/token"), "{shrunk}");
}

/// Writes two sectors at once. A later start fails only if the first is whole and the second is not.
const TORN: &str = "import os, sys, time
if not os.path.exists('log'):
    open('log', 'wb').write(bytes(8192)); os.sync()
    open('log', 'r+b', 0).write(b'x' * 8192)
log = open('log', 'rb').read()
if log.startswith(b'x' * 512) and 0 in log: sys.exit('error: torn')
time.sleep(999)
";

#[test]
fn write_that_keeps_its_start_and_loses_its_end_is_evidence() {
    let Some(dir) = scenario("torn", "") else { return };
    dir.write("t.py", TORN);
    let keys = format!("{CRASH}service.a.command = '/usr/bin/python3 t.py'\ntest.run = 'sleep 1'");
    has(&first_failure(&dir, &keys).1, &["a-1 wrote 8192 bytes to /data/log"]);
}

#[test]
fn one_of_several_losses_that_were_read_is_not_called_the_cause() {
    let Some(dir) = scenario("candidates", "") else { return };
    let later = "grep -q note memo || grep -q 0123 token || exit 1";
    let (seed, _) = first_failure(&dir, &forgetful(&dir, later, "test.run = 'sleep 2'"));
    let out = dir.line(&format!("sweep s.toml --seeds {seed} --report a.html")).exits(1).out;
    has(&out, &["which of them matters is unknown", "/data/memo", "/data/token"]);
}

#[test]
fn power_loss_of_a_reboot_names_the_disk_error() {
    let Some(dir) = scenario("reboot", "") else { return };
    let first = "touch token; sync; echo 0123 >token; while echo x >>log; do sleep 0.05; done; exit 5";
    dir.write(
        "a.sh",
        format!("if [ -e token ]; then grep -q 0123 token || exit 1; exec sleep 999; fi\n{first}"),
    );
    let keys = "fault = [{ kind = 'no-space', target = 'a', at = '300ms', for = '100ms', left = '0B' }]
service.a.command = 'sh a.sh'\ntest.run = 'sleep 3'";
    has(&first_failure(&dir, keys).1, &["/data/token", "in the reboot after its exit on a disk error"]);
}

#[test]
fn failure_that_needs_no_fault_says_so() {
    let keys = "service.a.command = 'sleep 999'\ntest.finally = 'false'\ntest.run = 'sleep 2'\nswarm = { kinds = ['pause'], on = 1 }";
    let Some(dir) = scenario("needs-none", keys) else { return };
    for command in
        ["run s.toml", "sweep s.toml --seeds 0..2", "hunt s.toml", "sweep s.toml --seeds 0 --report a.html"]
    {
        has(&dir.line(command).exits(1).out, &["no fault is needed"]);
    }
}

#[test]
fn fault_is_no_cause_if_another_seed_fails_alike_without_it() {
    let keys = format!("{CRASH}service.a.command = 'sh a.sh'\ntest.run = 'sleep 1'");
    let Some(dir) = scenario("draws", &keys) else { return };
    dir.write("a.sh", "sleep 0.1; [ -e on ] || [ $(od -An -N1 -tu1 /dev/urandom) -lt 128 ] && exit 1; touch on; sync; exec sleep 999");
    let sweep = |seeds: &str| dir.line(&format!("sweep s.toml --seeds {seeds} --report a.html")).out;
    let outputs = Vec::from_iter((0..12).map(|seed| sweep(&seed.to_string())));
    let first = outputs.iter().position(|out| out.contains("passes without it")).expect("a restart fails");
    let later =
        outputs.iter().rposition(|out| out.contains("no fault is needed")).expect("a first draw fails");
    assert!(first < later, "the lowest seed should need its fault");
    has(&sweep(&format!("{first},{later}")), &["no fault is needed"]);
}

/// Polls the database without a timeout, and notes each answer.
const CLIENT: &str = "import socket, sys, time
if sys.argv[1] == 'db':
    server = socket.create_server(('', 7000))
    print('up', flush=True)
    peer = server.accept()[0]
    while peer.recv(9):
        time.sleep(0.3)
        peer.sendall(b'row\\n')
    time.sleep(999)
db = socket.create_connection(('a', 7000))
while True:
    db.sendall(b'query\\n')
    db.recv(9)
";

#[test]
fn hang_names_the_thread_its_call_and_the_dead_connection() {
    let Some(dir) = scenario("hang", "") else { return };
    dir.write("c.py", CLIENT);
    let services = "service.a = { command = '/usr/bin/python3 c.py db', ready.output = 'up' }
service.b = { command = '/usr/bin/python3 c.py app', after = ['a'] }\n";
    let out =
        run(&dir, &format!("{CRASH}{services}test = {{ run = 'sleep 2', finally = 'false' }}")).exits(1).out;
    has(
        &out,
        &[
            "b-1 still waits on a connection to a-1:7000, which lost power",
            "waits in recvfrom",
            "has no answer: query",
        ],
    );
    let without_crash =
        run(&dir, &format!("{services}test = {{ run = 'sleep 2', finally = 'false' }}")).exits(1).out;
    assert!(!without_crash.contains("waits"), "{without_crash}");

    let deadlock =
        run(&dir, "test = { finally = 'flock lock flock lock true', timeout = '2s' }").exits(1).out;
    has(&deadlock, &["waits in flock for the lock of /data/lock"]);
}

#[test]
fn server_that_never_answers_again_shows_its_calls() {
    let Some(dir) = scenario("silent", "") else { return };
    dir.write("a.sh", "read line; echo '{\"type\": \"ok\", \"value\": null}'; flock lock flock lock true");
    let keys = "name = 'silent'\ncluster = { nodes = 1, clients = 1, command = 'sh a.sh', client = {} }
workload = [{ rate = 20.0, mix = { get = 1.0 } }]\nbudget.time = '12s'\ncheck.liveness = { within = '1s' }";
    dir.write("silent.toml", keys);
    has(&dir.line("run silent.toml").exits(1).out, &["the threads of n1 at the end", "1 in flock"]);
}

#[test]
fn confirmed_kill_names_the_request_that_it_has_cut_off() {
    let keys = "service.a = { command = '/usr/bin/python3 c.py db', ready.output = 'up' }
test.run = '/usr/bin/python3 c.py app'
fault = [{ kind = 'kill', target = 'a', at = '500ms', restart-after = '100ms' }]";
    let Some(dir) = scenario("cut-off", keys) else { return };
    let client = CLIENT.replace("while True:", "for _ in range(3):");
    dir.write("c.py", client.replace("    db.recv(9)", "    assert db.recv(9)"));
    let out = dir.line("sweep s.toml --seeds 0 --report a.html").exits(1).out;
    has(&out, &["passes without it", "a-1 went down before it answered test: query"]);

    // Another service dies of that kill, and the test survives it.
    let watcher = "service.b = { command = '/usr/bin/python3 b.py', after = ['a'] }";
    dir.write("s.toml", format!("{}\n{watcher}", dir.read("s.toml")));
    dir.write("c.py", client.replace("    db.recv(9)", "    time.sleep(9)"));
    dir.write("b.py", "import socket\nassert socket.create_connection(('a', 7000)).recv(9)");
    let out = dir.line("sweep s.toml --seeds 0 --report a.html").exits(1).out;
    has(&out, &["node-stopped", "passes without it"]);
    assert!(!out.contains("answered test"), "{out}");
}

#[test]
fn exit_with_status_0_after_a_stack_is_no_mistake_of_the_scenario() {
    let Some(dir) = scenario("fatal-zero", "") else { return };
    dir.write(
        "z.py",
        "import time, traceback\ntime.sleep(1)\ntry: {}['pool']\nexcept KeyError: traceback.print_exc()",
    );
    let out = run(&dir, "service.a.command = '/usr/bin/python3 z.py'\ntest.run = 'sleep 2'").exits(1).out;
    has(&out, &["node-stopped/0/a/KeyError"]);
    assert!(!out.contains("foreground"), "{out}");
}

/// The sentences of the steps of a seed's failure, after checking their order.
fn steps(dir: &TestDir) -> String {
    dir.line("sweep s.toml --seeds 0 --out played").exits(1);
    let played =
        dir.line(&format!("play {} --allow-commands --json", dir.only_file("played"))).exits(1).json();
    let steps = played["stories"][0]["steps"].as_array().expect("a story has steps");
    assert!(steps.iter().map(|step| step["at"].as_u64()).is_sorted(), "{steps:?}");
    Value::from(&steps[..]).to_string()
}

#[test]
fn story_does_not_suspect_a_damaged_file_that_nothing_reads() {
    let Some(dir) = scenario("unread", "") else { return };
    let first = "touch old memo started; sync; echo note >memo; mv old new; exec sleep 999";
    dir.write("a.sh", format!("[ -e started ] && exit 1\n{first}"));
    let keys = format!("{CRASH}service.a.command = 'sh a.sh'\ntest.run = 'sleep 2'");
    write(&dir, &keys);
    let played = String::from_iter((0..4).map(|seed| {
        dir.line(&format!("sweep s.toml --seeds {seed} --out of-{seed}")).exits(1);
        dir.line(&format!("play {} --allow-commands", dir.only_file(&format!("of-{seed}")))).exits(1).out
    }));
    has(&played, &["It had not flushed /data/memo"]);
    assert!(!played.contains("suspicious"), "{played}");
}

#[test]
fn early_kill_is_told_and_listed_among_many_later_delays() {
    let faults = "[[fault]]\nkind = 'kill'\ntarget = 'a'\nat = '100ms'\nrestart-after = '10ms'
[[fault]]\nkind = 'slow-link'\nfrom = '200ms'\nevery = '50ms'\nfor = '10ms'";
    let keys =
        format!("service.a.command = 'sleep 999'\ntest = {{ run = 'sleep 2', finally = 'false' }}\n{faults}");
    let Some(dir) = scenario("early-kill", &keys) else { return };
    let steps = steps(&dir);
    assert!(steps.contains("a-1 is killed") && !steps.contains("as long"), "{steps}");
    let out = dir.line("run s.toml").exits(1).out;
    assert!(out.contains("kill a-1") && !out.contains("slow-link"), "{out}");
}

/// Sends two requests at once, stores an order under a temporary name, and then polls for it.
const POLLER: &str = "import os, socket, sys, time
if sys.argv[1] == 'db':
    server = socket.create_server(('', 7000))
    print('up', flush=True)
    peer = server.accept()[0]
    for line in peer.makefile():
        if line.startswith('store'):
            with open('new', 'w') as file: file.write(line)
            os.rename('new', 'orders')
        time.sleep(0.002)
        peer.sendall(b'no\\n')
    time.sleep(999)
db = socket.create_connection(('a', 7000))
db.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
replies = db.makefile()
def ask(*lines):
    for line in lines:
        db.sendall(line.encode() + b'\\n')
        time.sleep(0.0001)
    for line in lines: replies.readline()
ask('hello', 'store order-7')
for _ in range(5):
    ask('has order-7')
    time.sleep(0.2)
sys.exit('error: lost order-7')
";

#[test]
fn story_has_the_rename_and_calls_no_answered_poll_suspicious() {
    let keys = "service.a = { command = '/usr/bin/python3 p.py db', ready.output = 'up' }\ntest.run = '/usr/bin/python3 p.py app'";
    let Some(dir) = scenario("polls", keys) else { return };
    dir.write("p.py", POLLER);
    let steps = steps(&dir);
    assert!(steps.contains("renames /data/new to /data/orders") && !steps.contains("sent twice"), "{steps}");
}

#[test]
fn symptoms_of_one_lost_write_are_one_finding() {
    let Some(dir) = scenario("one-cause", "") else { return };
    let sweep = "sweep store.toml --set cluster.options.omit=folder --seeds 0..12 --report page.html --json";
    let ran = dir.line(sweep).exits(1);
    let causes = &ran.json()["causes"];
    assert_eq!(causes.as_array().map(Vec::len), Some(1), "{}", ran.err);
    assert!(causes[0]["findings"][1].is_object(), "{}", ran.err);
    has(&ran.err, &["with the same cause: linearizable/get/", "needs an fsync of"]);
}

#[test]
fn run_with_many_faults_left_names_the_kind_that_it_needs() {
    let kills =
        "fault = [{ kind = 'kill', target = 'a', from = '100ms', every = '100ms', restart-after = '10ms' }]";
    let keys = format!("{kills}\nservice.a.command = 'sh a.sh'\ntest.run = 'sleep 2'");
    let Some(dir) = scenario("many-kills", &keys) else { return };
    dir.write("a.sh", "echo >>lives; [ $(wc -l <lives) -gt 10 ] && exit 1; exec sleep 999");
    has(&dir.line("sweep s.toml --seeds 0 --report a.html").exits(1).out, &["it needs the kind `kill`"]);
}

/// Ignores a failed write of its log, and leaves a mark there. Its recovery stops at that mark.
const CARELESS: &str = "import json, os, sys
log = os.open('log', os.O_WRONLY | os.O_APPEND | os.O_CREAT)
data, mark = dict(json.loads(line) for line in open('log').read().split('!')[0].splitlines()), ''
for request in map(json.loads, sys.stdin):
    if request['value'] is not None:
        try: os.write(log, (mark + json.dumps([request['key'], request['value']]) + '\\n').encode())
        except OSError: mark = '!'
        data[request['key']] = request['value']
    print(json.dumps({'type': 'ok', 'value': data.get(request['key'])}), flush=True)
";

#[test]
fn value_that_follows_a_failed_write_names_that_write() {
    let Some(dir) = scenario("careless", "") else { return };
    dir.write("log.py", CARELESS);
    let keys = "name = 'careless'\nbudget.time = '2s'
cluster = { nodes = 1, clients = 1, command = '/usr/bin/python3 log.py', client = {} }
workload = [{ rate = 100.0, keys = 8, mix = { get = 1.0, put = 1.0 } }]
fault = [{ kind = 'io-error', at = '300ms', for = '200ms', share = 1.0, side = 'writes' }, { kind = 'kill', at = '1500ms', restart-after = '1ms' }]";
    dir.write("log.toml", keys);
    has(
        &dir.line("run log.toml").exits(1).out,
        &["a write of n1 to /data/log failed at", "it went on, wrote put("],
    );
}

#[test]
fn caution_of_a_set_up_is_no_error_of_its_node() {
    let Some(dir) = scenario("set-up-caution", "") else { return };
    let keys = |setup: &str, command: &str| {
        format!(
            "service.a = {{ setup = 'echo {setup}', command = \"sh -c 'echo {command}; sleep 99'\" }}\ntest.finally = 'false'"
        )
    };
    has(&run(&dir, &keys("ok", "it may be corrupt")).exits(1).out, &["the last error of a-1"]);
    let out = run(&dir, &keys("it may be corrupt", "ok")).exits(1).out;
    assert!(!out.contains("the last error of a-1"), "{out}");
}
