//! The commands of `[test]`.

use super::{IDLE, printed, run, scenario, texts};
use crate::binaries::has;

#[test]
fn failing_command_is_a_finding_with_its_stage_and_output() {
    let Some(dir) = scenario("fails", "") else { return };
    dir.write("fail.sh", "echo looking; echo 'error: charged twice: 17' >&2; exit 2");
    for stage in ["first", "run", "finally"] {
        let out = run(&dir, &format!("test.{stage} = 'sh fail.sh'\n{IDLE}")).exits(1).out;
        has(&out, &[&format!("signature test/{stage}/error: charged twice evidence"), "status 2", "looking"]);
        run(&dir, &format!("test.{stage} = 'true'\n{IDLE}")).exits(0);
    }
    let complaining =
        "test.run = 'false'\nservice.a.command = \"sh -c 'echo cannot bind; echo bye; sleep 9'\"";
    has(&run(&dir, complaining).exits(1).out, &["the last error of a-1: cannot bind"]);
    has(&run(&dir, "test.finally = 'sleep 61'").exits(1).out, &["signature test/finally/timeout"]);
}

#[test]
fn only_the_test_gets_the_path_of_a_folder() {
    let Some(dir) = scenario("folder-word", "") else { return };
    dir.write("cases/one", "");
    let keys =
        "service.a = { setup = 'mkdir cases', command = 'sleep 9' }\ntest.first = ['ls cases', 'touch .']";
    run(&dir, keys).exits(0);
}

#[test]
fn finally_follows_the_end_of_run_and_the_recovery() {
    let Some(dir) = scenario("phases", "") else { return };
    let finally_at = |seconds: f64| {
        let keys = format!(
            r#"
fault = [{{ kind = "crash", target = "a", at = "100ms", restart-after = "1h" }}]
service.a = {{ command = "sh -c 'sleep 1; echo up; sleep 999'", ready.output = "^up" }}
test = {{ run = "sleep {seconds}", finally = "echo '> finally'" }}"#
        );
        printed(&dir, &keys, "test")[0].0
    };
    // The start and the recovery take a second each.
    assert!((2.5..2.9).contains(&finally_at(0.5)));
    assert!((4.0..4.4).contains(&finally_at(99.0)));
}

#[test]
fn run_that_nothing_else_judges_must_end() {
    let Some(dir) = scenario("endless", "") else { return };
    run(&dir, "test.run = 'sh -c \"sleep 5; exit 1\"'").exits(1);
    has(&run(&dir, "test.run = 'sleep 999'").exits(3).out, &["add `test.finally`"]);
}

#[test]
fn run_that_ends_before_any_fault_gets_a_warning() {
    let Some(dir) = scenario("too-short", "") else { return };
    let keys = |more| {
        format!(
            "swarm = {{ on = 1, every = '1s', kinds = ['kill'] }}\ntest = {{ run = 'true'{more} }}\n{IDLE}"
        )
    };
    assert!(!run(&dir, &keys(", repeat = true")).exits(0).out.contains("warning"));
    has(&run(&dir, &keys("")).exits(0).out, &["warning no fault struck during the test"]);
    has(&dir.line("sweep s.toml --seeds 0..9 --set swarm.on=0.5").exits(0).out, &["no fault struck"]);
    let document = dir.line("sweep s.toml --seeds 0..2 --json").exits(0).json();
    assert_eq!(document["scenarios"][0]["warnings"][0], "run-without-faults");
}

#[test]
fn copies_run_at_once_and_may_repeat() {
    let Some(dir) = scenario("copies", "") else { return };
    dir.write("copy.sh", "echo \"> $SEEDBED_COPY\"; sleep 0.3");
    let once = printed(&dir, "test = { run = 'sh copy.sh', copies = 3 }", "test");
    let mut numbers = texts(&once);
    numbers.sort_unstable();
    assert_eq!(numbers, ["1", "2", "3"]);
    assert!(once.iter().all(|(at, _)| *at < 0.3), "{once:?}");
    let again = printed(&dir, "test = { run = 'sh copy.sh', repeat = true, pause = '1ms' }", "test");
    assert_eq!(again.len(), 7);
}

#[test]
fn folder_runs_each_kind_in_its_turn() {
    let Some(dir) = scenario("folder", "test = { folder = 't', pause = '50ms' }") else { return };
    let driver = |own, excluded| {
        format!("set -e; test -e set-up; test ! -e {excluded}; touch {own}; sleep 0.1; rm {own}")
    };
    for (name, script) in [
        ("first_a", "mkdir set-up".to_owned()),
        ("first_b", "mkdir set-up".to_owned()),
        ("parallel_driver_a", driver("busy.$$", "busy.serial")),
        ("serial_driver_a", driver("busy.serial", "busy.*")),
        ("singleton_driver_a", "set -e; mkdir single; sleep 1; test ! -e busy.*".to_owned()),
        ("anytime_a", "test -e set-up".to_owned()),
        ("eventually_a", "set -e; before=$(ls); sleep 0.15; test \"$before\" = \"$(ls)\"".to_owned()),
        ("finally_a", "test ! -e busy.*".to_owned()),
        ("helper_a", "false".to_owned()),
    ] {
        dir.write_executable(&format!("t/{name}"), &script);
    }
    let sweep = dir.line("sweep s.toml --seeds 0..12 --json").exits(0).json();
    let properties =
        sweep["scenarios"][0]["properties"].as_array().expect("the sweep should list properties");
    assert_eq!(properties.len(), 8);
    assert!(properties.iter().all(|it| it["status"] == "held"), "{properties:?}");
    dir.write_executable("t/anytime_a", "false");
    has(&dir.line("sweep s.toml --seeds 0..2").exits(1).out, &["finding test/anytime_a"]);
}

#[test]
fn printed_history_is_judged_with_the_times_of_its_lines() {
    let Some(dir) = scenario("history", "") else { return };
    let script = r#"sleep $1; echo '{"type": "invoke", "f": "'$2'", "value": '$3'}'
sleep 0.1; echo '{"type": "'${5:-ok}'", "value": '$4'}'"#;
    dir.write("op.sh", script);
    let history = |write: &str, read: &str| {
        run(
            &dir,
            &format!("test = {{ history = 'register', run = ['sh op.sh {write}', 'sh op.sh {read}'] }}"),
        )
    };
    history("0 write 1 1", "0.05 read null null").exits(0);
    has(&history("0 write 1 1", "0.2 read null null").exits(1).out, &["signature linearizable"]);
    dir.line("run s.toml --history h.jsonl").exits(1);
    dir.line("check h.jsonl").exits(1);
    history("0 write 1 1 info", "0.2 read null null").exits(0);
    has(&history("0 write 1 1 info", "0 read null null fail").exits(3).out, &["was answered"]);
    has(&run(&dir, "test = { history = 'register', run = 'true' }").exits(3).out, &["printed no event"]);
}
