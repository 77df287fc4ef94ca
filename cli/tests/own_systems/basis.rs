//! The facts on which a pass rests: the checks that finished, the services that answered, and what the faults reached.

use super::{IDLE, run, scenario, write};
use crate::binaries::has;
use crate::command::TestDir;

/// Echoes each connection. With the file `stuck` it answers no more. It makes that file if it gets an argument.
const ECHO: &str = r#"
import os, socket, sys
is_stuck = os.path.exists("stuck")
if sys.argv[1:]: open("stuck", "w")
listener, peers = socket.create_server(("", 80)), []
while True:
    peers.append(listener.accept()[0])
    try:
        if not is_stuck: peers[-1].send(b"hi")
    except OSError: pass"#;

/// Calls a host for some seconds, and ignores all errors.
const CALL: &str = r#"
import socket, sys, time
for _ in range(int(sys.argv[2]) * 4):
    try: socket.create_connection((sys.argv[1], 80), timeout=0.1).recv(2)
    except OSError: pass
    time.sleep(0.25)"#;

const KILL: &str = "fault = [{ kind = 'kill', target = 'api', at = '500ms', restart-after = '10ms' }]\n";
const API: &str = "service.api = { command = '/usr/bin/python3 -S echo.py', ready.port = 80 }\n";

fn with_programs(name: &str) -> Option<TestDir> {
    let dir = scenario(name, "")?;
    dir.write("echo.py", ECHO);
    dir.write("call.py", CALL);
    Some(dir)
}

fn call(key: &str, host: &str, seconds: u32) -> String {
    format!("test.{key} = '/usr/bin/python3 -S call.py {host} {seconds}'\n")
}

#[test]
fn pass_says_what_it_rests_on() {
    let Some(dir) = with_programs("rests-on") else { return };
    let keys = [KILL, API, &call("run", "api", 99), &call("finally", "api", 1), IDLE].concat();
    let facts = ["checked `test.finally`", "not checked the exit of `test.run`", "api answered, idle was up"];
    let out = run(&dir, &keys).exits(0).out;
    has(&out, &facts);
    assert!(!out.contains("warning"), "{out}");
    let swept = dir.line("sweep s.toml --seeds 0..2").exits(0).out;
    has(&swept, &facts);
    has(&swept, &["faults hit the system, in 2 of 2 passing runs"]);
    let document = dir.line("sweep s.toml --seeds 0..2 --json").exits(0).json();
    let facts = document["scenarios"][0]["basis"]["facts"].as_array().expect("a basis should list its facts");
    assert!(facts.contains(&serde_json::json!([{ "answered": "api" }, 2])), "{facts:?}");
}

#[test]
fn server_must_answer_after_the_faults() {
    let Some(dir) = with_programs("answers") else { return };
    let stuck = API.replace("echo.py", "echo.py stuck");
    let asked = [KILL, &stuck, &call("run", "api", 99), &call("finally", "api", 1)].concat();
    has(&run(&dir, &asked).exits(0).out, &["warning api-1 left calls unanswered"]);
    let unasked =
        [KILL.replace("10ms", "1h"), API.replace(", ready.port = 80", ""), call("run", "api", 1)].concat();
    has(&run(&dir, &unasked).exits(0).out, &["warning nothing checked that api answers after the faults"]);
    let unused = [KILL, API, "test.run = 'sleep 1'"].concat();
    has(&run(&dir, &unused).exits(0).out, &["warning api listened, but never answered another machine"]);
}

#[test]
fn gap_of_a_few_seeds_is_reported() {
    let Some(dir) = with_programs("few-seeds") else { return };
    let stuck = API.replace("echo.py", "echo.py stuck");
    let sometimes = "swarm = { on = 0.5, kinds = ['kill'], every = '500ms' }\n";
    write(&dir, &[sometimes, &stuck, &call("run", "api", 99), &call("finally", "api", 1)].concat());
    has(
        &dir.line("sweep s.toml --seeds 0..8").exits(0).out,
        &["of 8 passing runs, api-1 left calls unanswered"],
    );
}

#[test]
fn test_that_stays_on_its_machine_proves_nothing() {
    let Some(dir) = with_programs("local") else { return };
    let local = [KILL, API, &call("run", "127.0.0.1", 1)].concat();
    let reason = "no connection of the test left its machine";
    has(&run(&dir, &local).exits(0).out, &[&format!("warning {reason}")]);
    has(&dir.line("sweep s.toml --seeds 0..2").exits(3).out, &[&format!("inconclusive: {reason}")]);
    let swarm = local.replace(KILL, "swarm = { on = 1, kinds = ['kill'] }\n");
    write(&dir, &swarm);
    has(&dir.line("hunt s.toml --runs 3").exits(3).out, &[&format!("inconclusive: {reason}")]);

    // A fault of its own machine does affect it. Without faults and services, nothing was meant to.
    let alone = call("run", "127.0.0.1", 1) + "test.spared = false\n";
    for keys in [KILL.replace("api", "test") + &alone, alone] {
        write(&dir, &keys);
        assert!(!dir.line("sweep s.toml --seeds 0..2").exits(0).out.contains(reason), "{keys}");
    }
}

#[test]
fn fault_on_an_idle_link_or_an_empty_disk_gets_a_warning() {
    let Some(dir) = with_programs("harmless") else { return };
    let warning = "the fault `f` struck only idle links or empty disks";
    let on_disk = "service.db.command = 'sh -c \"echo x > f; sleep 99\"'\n";
    for (fault, is_harmless) in [
        ("kind = 'partition', groups = [['api'], ['idle']]", true),
        ("kind = 'partition', groups = [['api'], ['test']]", false),
        ("kind = 'loss', target = 'idle'", true),
        ("kind = 'loss', target = 'api'", false),
        ("kind = 'io-error', target = 'idle'", true),
        ("kind = 'io-error', target = 'db'", false),
    ] {
        let fault = format!("fault = [{{ name = 'f', at = '200ms', for = '300ms', {fault} }}]\n");
        let out = run(&dir, &[&fault, API, on_disk, &call("run", "api", 1), IDLE].concat()).exits(0).out;
        assert_eq!(out.contains(warning), is_harmless, "{fault}{out}");
    }
    write(
        &dir,
        &format!("swarm = {{ on = 1, kinds = ['loss'], every = '300ms' }}\ntest.run = 'sleep 2'\n{IDLE}"),
    );
    has(&dir.line("sweep s.toml --seeds 0..2").exits(0).out, &["the faults struck only idle links"]);
}

#[test]
fn folder_whose_driver_hangs_is_no_pass() {
    let Some(dir) = scenario("hung", "") else { return };
    dir.write_executable("t/first_a", "true");
    dir.write_executable("t/singleton_driver_a", "sleep 9999");
    has(&run(&dir, "test.folder = 't'").exits(3).out, &["`singleton_driver_a` had not ended"]);
    dir.write_executable("t/anytime_a", "true");
    has(&run(&dir, "test.folder = 't'").exits(0).out, &["warning `singleton_driver_a` did not end"]);
}

#[test]
fn sweep_whose_test_never_finishes_is_inconclusive() {
    let Some(dir) = scenario("never-judged", "") else { return };
    let keys = "fault = [{ kind = 'kill', target = 'test', at = '1s', restart-after = '1h' }]\n\
                test = { run = 'sh -c \"sleep 1.5; exit 1\"', spared = false }";
    // A test without services would run again.
    has(&run(&dir, &format!("{keys}\n{IDLE}")).exits(0).out, &["warning no check of the test finished"]);
    has(
        &dir.line("sweep s.toml --seeds 0..2").exits(3).out,
        &["inconclusive: no check of the test finished"],
    );
}

#[test]
fn failure_for_a_gap_of_seedbed_is_no_finding() {
    let Some(dir) = scenario("gap", "") else { return };
    // `acct` is a call that Seedbed lacks.
    let script = |after: &str| {
        let call = "import ctypes, os, time\nctypes.CDLL(None, use_errno=True).syscall(163, 0)";
        format!("{call}\nerror = OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))\n{after}")
    };
    let keys = "test.run = '/usr/bin/python3 -S gap.py'";
    for after in ["time.sleep(1); raise error", "raise SystemExit(1)"] {
        dir.write("gap.py", script(after));
        has(&run(&dir, keys).exits(3).out, &["test may need what Seedbed does not support: acct"]);
    }
    dir.write("gap.py", script("time.sleep(1); assert False, 'money is lost'"));
    has(&run(&dir, keys).exits(1).out, &["money is lost", "asked for what Seedbed does not support: acct"]);

    dir.write("gap.py", "import time; time.sleep(1)\n".to_owned() + &script("raise error"));
    has(&run(&dir, "service.a.command = '/usr/bin/python3 -S gap.py'").exits(3).out, &["a-1 may need"]);
}
