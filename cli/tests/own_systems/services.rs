//! The start, the readiness and the exits of services.

use std::process::Command;

use super::{printed, run, scenario, texts, write};
use crate::binaries::has;
use crate::command::CommandOutput;

const SERVER: &str = "command = '/usr/bin/python3 -S server.py'";

#[test]
fn each_condition_delays_the_test() {
    let Some(dir) = scenario("ready", "") else { return };
    for (keys, seconds) in [
        (SERVER.to_owned(), 0.1),
        (format!("{SERVER}\nready.port = 80"), 1.0),
        (format!("{SERVER}\nready = {{ port = 80, path = '/' }}"), 2.0),
        ("command = 'sh -c \"sleep 3; echo up; sleep 99\"'\nready.output = '^up'".to_owned(), 3.0),
        ("command = 'sh -c \"sleep 4; touch up; sleep 99\"'\nready.command = 'test -e up'".to_owned(), 4.0),
        ("command = 'sleep 6'\nready.exit = true".to_owned(), 6.0),
    ] {
        let keys = format!("[service.a]\n{keys}\n[test]\nfirst = \"echo '> first'\"");
        let (at, _) = printed(&dir, &keys, "test")[0];
        assert!(seconds <= at && at < seconds + 0.8, "the test began at {at} s with\n{keys}");
    }
}

#[test]
fn service_that_never_gets_ready_is_inconclusive_with_its_output() {
    let Some(dir) = scenario("never-ready", "") else { return };
    let keys =
        |command| format!("[service.a]\ncommand = 'sh -c \"echo no licence; {command}\"'\nready.port = 80");
    has(
        &run(&dir, &keys("sleep 99")).exits(3).out,
        &["a-1 was not ready within 60 s: port 80", "no licence"],
    );
    has(&run(&dir, &keys("exit 4")).exits(3).out, &["a-1 stopped by itself", "no licence"]);
}

#[test]
fn service_that_does_not_recover_is_a_finding() {
    let Some(dir) = scenario("no-recovery", "") else { return };
    let keys = r#"
fault = [{ kind = "kill", target = "a", at = "1s", restart-after = "10ms" }]
service.a = { command = "sh -c 'mkdir once && echo up; sleep 999'", ready.output = "^up" }"#;
    has(&run(&dir, keys).exits(1).out, &["signature not-ready/a", "after the faults"]);
}

#[test]
fn start_follows_after_then_once_then_healthy() {
    let Some(dir) = scenario("order", "") else { return };
    let keys = r#"
[service.api]
command = "sh -c 'echo \"> api\"; sleep 99'"
after = "db"
[service.db]
replicas = 2
command = "sh -c 'sleep {id}; echo up; sleep 1; sleep 1; echo formed; sleep 99'"
ready.output = "^up"
once = "echo '> once' {db|,|{name}}"
healthy.output = "^formed""#;
    let once = printed(&dir, keys, "db-1");
    assert_eq!(texts(&once), ["once db-1,db-2"]);
    assert!((2.0..2.5).contains(&once[0].0), "{once:?}");
    assert_eq!(printed(&dir, keys, "db-2"), []);
    let api = printed(&dir, keys, "api-1");
    assert!((4.0..4.5).contains(&api[0].0), "{api:?}");
}

#[test]
fn names_resolve_to_replicas() {
    let Some(dir) = scenario("names", "") else { return };
    let look_up = "import socket as s; print('>', s.gethostname(), *(sorted(s.gethostbyname_ex(n)[2]) for n in ['b', 'b-2']))";
    dir.write("names.py", look_up);
    let keys = r#"
service.a.command = "sleep 99"
service.b = { command = "sleep 99", replicas = 2 }
test.first = "/usr/bin/python3 -S names.py""#;
    assert_eq!(texts(&printed(&dir, keys, "test")), ["test ['10.0.0.2', '10.0.0.3'] ['10.0.0.3']"]);
}

#[test]
fn only_the_first_start_has_the_first_flags() {
    let Some(dir) = scenario("first-flags", "") else { return };
    dir.write("a.sh", "echo '> start' $1; sleep 99");
    let keys = r#"
fault = [{ kind = "crash", at = "1s", restart-after = "10ms" }]
service.a = { command = "sh a.sh", first-flags = "--new" }"#;
    assert_eq!(texts(&printed(&dir, keys, "a-1")), ["start --new", "start"]);
}

#[test]
fn exit_is_judged_by_the_policy() {
    let Some(dir) = scenario("exits", "") else { return };
    let keys = |status, policy| {
        format!("[service.a]\ncommand = \"sh -c 'echo \\\"> start\\\"; sleep 0.9; exit {status}'\"\n{policy}")
    };
    has(&run(&dir, &keys(0, "")).exits(1).out, &["give its service `exits = true`"]);
    has(&run(&dir, &keys(1, "exits = true")).exits(1).out, &["a-1 stopped by itself"]);
    for (status, policy, starts) in
        [(0, "exits = true", 1), (0, "restart = 'on-failure'", 1), (0, "restart = 'always'", 3)]
    {
        assert_eq!(printed(&dir, &keys(status, policy), "a-1").len(), starts, "{status} with {policy}");
    }
    let twice = "[service.a]\nrestart = 'on-failure'\ncommand = 'sh twice.sh'";
    dir.write("twice.sh", "echo '> start'; sleep 0.9; mkdir one || mkdir two || sleep 99; exit 1");
    assert_eq!(printed(&dir, twice, "a-1").len(), 3);
}

#[test]
fn shell_sees_the_virtual_environment() {
    let Some(dir) = scenario("venv", "") else { return };
    let made = Command::new("/usr/bin/python3")
        .args(["-m", "venv", "--without-pip"])
        .arg(dir.0.join("env"))
        .status();
    assert!(made.expect("Python should start").success());
    dir.write("inside.py", "import sys; assert sys.prefix != sys.base_prefix, 'the system has answered'");
    write(&dir, "test.first = \"sh -c 'python3 {here}/inside.py'\"");
    let with_path = |path: String| {
        let output = dir.command(&["run", "s.toml"]).env("PATH", path).output();
        CommandOutput::from(output.expect("seedbed should start"))
    };
    with_path(format!("{}/env/bin:/usr/bin", dir.0.display())).exits(0);
    has(&with_path("/usr/bin".to_owned()).exits(1).out, &["the system has answered"]);
}

#[test]
fn scenario_without_checks_says_so() {
    let Some(dir) = scenario("no-client", "") else { return };
    let cluster = "[cluster]\nnodes = 2\ncommand = 'sh a.sh {id}'";
    dir.write(
        "a.sh",
        r#"echo '{"seedbed": "publish", "state": '$(($1 / ${PARTS:-9}))'}'; echo "$1 rests"; sleep 99"#,
    );
    has(&run(&dir, cluster).exits(0).out, &["only exits were checked"]);
    let converging = format!("{cluster}\noutput.converges = true");
    assert!(!run(&dir, &converging).exits(0).out.contains("warning"));
    has(
        &run(&dir, &format!("{converging}\nenvironment.PARTS = '2'")).exits(1).out,
        &["eventually", "1 rests", "2 rests"],
    );
}
