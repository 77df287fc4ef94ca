//! `seedbed test -- COMMAND` runs the tests that a project already has.

use serde_json::Value;

use crate::binaries::{dir, has};
use crate::command::TestDir;

fn go_project(name: &str) -> Option<TestDir> {
    let dir = dir(&format!("suite-{name}"), &["go"])?;
    dir.write("go.mod", "module tally\n");
    dir.write("tally_test.go", include_str!("tally_test.go"));
    Some(dir)
}

/// The name, the verdict and the cause of each test.
fn verdicts(document: &Value) -> Vec<String> {
    let words = |test: &Value| {
        Vec::from_iter(["name", "verdict", "cause"].iter().filter_map(|field| test[field].as_str())).join(" ")
    };
    document["tests"].as_array().expect("the result lists the tests").iter().map(words).collect()
}

#[test]
fn each_test_of_go_gets_its_verdict_and_the_project_stays_unchanged() {
    let Some(dir) = go_project("go") else { return };
    let suite = dir.line("test --seed 0 --runs 60 --json -- go test ./...").exits(1);
    let document = suite.json();
    let expected = [
        "TestRacy depends-on-timing race",
        "TestRight held",
        "TestHurried depends-on-timing slow-thread",
        "TestImpatient depends-on-timing slow-thread",
        "TestOneRead depends-on-timing split-write",
        "TestProjectsFiles held",
        "TestFilesTakeTime held",
        "TestBroken fails-calm",
        "TestBrokenToo fails-calm",
        "TestSkipped skipped",
    ];
    assert_eq!(verdicts(&document), expected);
    has(
        &suite.err,
        &["tally_test.go:33: a job is not counted", "stalled for 100us", "(tally_test.go:26,", "at visit 5"],
    );
    has(&suite.err, &["TestImpatient needs a fast machine", "stalled for 6ms", "stalled for 60ms"]);
    has(&dir.read("runs/junit.xml"), &[r#"failures="6""#, r#"skipped="1""#]);
    has(&suite.err, &["TestBroken fails even", "the same holds for 1 more test"]);
    assert!(!suite.err.contains("without any stall"), "{}", suite.err);
    assert_eq!(dir.read("go.mod"), "module tally\n");

    let replay = document["tests"][0]["replay"].as_str().expect("a failure has a replay");
    has(&dir.line(&format!("replay {replay} --allow-commands")).exits(1).out, &["reproduced", "meanwhile"]);
    dir.line(&format!("shrink {replay} --allow-commands --out small.json")).exits(1);
    let stall = |file: &str| {
        let saved: Value = serde_json::from_str(&dir.read(file)).expect("a replay is JSON");
        saved["spec"]["schedule"][0]["fault"]["action"]["measures"].clone()
    };
    assert!(stall(replay).is_object());
    assert_eq!(stall("small.json"), stall(replay));
}

#[test]
fn suite_without_a_test_that_ran_is_no_pass() {
    let Some(dir) = go_project("none") else { return };
    has(&dir.line("test -- go test -run Missing").exits(3).out, &["selects no test"]);
    has(&dir.line("test -- go test -run Skipped").exits(3).out, &["1 skipped"]);
    has(&dir.read("runs/junit.xml"), &[r#"errors="1""#]);
    dir.line("test --runs 3 -- go test -run Right").exits(0);
    dir.write("tally_test.go", "package tally\nfunc {");
    has(&dir.line("test -- go test").exits(2).err, &["tally_test.go:2", "could not be built"]);
}

#[test]
fn suite_starts_after_the_hosts_date_unless_it_is_given_one() {
    let Some(dir) = dir("suite-date", &[]) else { return };
    dir.write("later.sh", "[ $(date +%s) -gt $(cat now) ]");
    let now = std::process::Command::new("date").arg("+%s").output().expect("`date` should start");
    dir.write("now", now.stdout);
    has(&dir.line("test --runs 3 -- sh later.sh").exits(0).out, &["--set clock.start=2"]);
    let dated = dir.line("test --runs 3 --set clock.start=2024-01-01 -- sh later.sh").exits(1);
    assert_eq!(dated.out.matches("clock.start").count(), 1, "{}", dated.out);
}

const RUST_TESTS: &str = "use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

#[test]
fn hangs() {
    static IS_WAITING: AtomicBool = AtomicBool::new(false);
    let (sender, receiver) = std::sync::mpsc::channel();
    let own = sender.clone();
    std::thread::spawn(move || {
        std::thread::sleep(std::time::Duration::from_micros(200));
        if IS_WAITING.load(SeqCst) { own.send(()).unwrap() }
    });
    IS_WAITING.store(true, SeqCst);
    receiver.recv().unwrap();
}

#[test]
fn has_the_variables_of_cargo() {
    assert_eq!(std::env::var(\"CARGO_PKG_NAME\").unwrap(), \"small\");
}

#[test]
#[ignore]
fn ignored() {}
";

#[test]
fn lost_wake_up_in_a_test_of_cargo_is_a_race() {
    let Some(dir) = dir("suite-cargo", &["cargo"]) else { return };
    dir.write(
        "Cargo.toml",
        "[package]\nname = 'small'\nedition = '2024'\n[lib]\npath = 'lib.rs'\n[workspace]",
    );
    dir.write("lib.rs", RUST_TESTS);
    let suite =
        dir.line("test --seed 0 --runs 60 --json -- cargo test --offline --target-dir built").exits(1);
    let expected = ["hangs depends-on-timing race", "has_the_variables_of_cargo held", "ignored skipped"];
    assert_eq!(verdicts(&suite.json()), expected);
    has(&suite.err, &["did not end"]);
    // These lie between the start of the thread and the store.
    assert!([8, 11, 12].iter().any(|line| suite.err.contains(&format!("(lib.rs:{line},"))), "{}", suite.err);
}

const PYTHON_TESTS: &str = "import os, pytest, socket

@pytest.mark.parametrize('order', [list, sorted], ids=['{listed}', 'sorted'])
def test_newest(tmp_path, order):
    for name in 'abcd': (tmp_path / name).touch()
    assert order(os.listdir(tmp_path))[-1] == 'd'

def test_service():
    socket.create_connection(('web', 8000)).close()
";

/// It acts as pytest-cov does with a threshold that no single test reaches.
const COVERAGE_PLUGIN: &str = "def pytest_addoption(parser):
    if not any('--no-cov' in it.names() for group in parser._groups for it in group.options):
        parser.addoption('--no-cov', action='store_true')

def pytest_sessionfinish(session):
    if not (session.config.option.collectonly or session.config.option.no_cov): session.exitstatus = 1
";

#[test]
fn tests_of_pytest_run_beside_the_services_of_a_scenario() {
    let Some(dir) = dir("suite-pytest", &["/usr/bin/pytest"]) else { return };
    dir.write("test_a.py", PYTHON_TESTS);
    dir.write("conftest.py", COVERAGE_PLUGIN);
    dir.write(
        "s.toml",
        "name = 's'\n[service.web]\ncommand = '/usr/bin/python3 -m http.server'\nready.port = 8000",
    );
    let suite = dir.line("test s.toml --seed 0 --runs 5 --json -- /usr/bin/pytest test_a.py").exits(1);
    let expected = [
        "test_a.py::test_newest[{listed}] depends-on-timing listing-order",
        "test_a.py::test_newest[sorted] held",
        "test_a.py::test_service held",
    ];
    assert_eq!(verdicts(&suite.json()), expected);
    has(&suite.err, &["test_a.py:6: in test_newest"]);
}

const TWO_WRITES: &str = "import socket, threading, time
listener = socket.create_server(('127.0.0.1', 0))
reader = socket.create_connection(listener.getsockname())
writer, _ = listener.accept()

def write():
    time.sleep(1)
    writer.send(b'a')
    writer.send(b'b')

threading.Thread(target=write).start()
assert reader.recv(9) == b'ab'
";

#[test]
fn blocked_reader_gets_two_quick_writes_together_in_a_calm_run() {
    let Some(dir) = dir("suite-two-writes", &["/usr/bin/python3"]) else { return };
    dir.write("two.py", TWO_WRITES);
    let suite = dir.line("test --seed 0 --runs 40 --json -- /usr/bin/python3 -S two.py").exits(1);
    assert_eq!(verdicts(&suite.json()), ["/usr/bin/python3 -S two.py depends-on-timing split-write"]);
}

#[test]
fn other_command_runs_whole_in_its_folder() {
    let Some(dir) = dir("suite-whole", &[]) else { return };
    dir.write("check.sh", "test -e wanted");
    has(&dir.line("test -- sh check.sh").exits(1).out, &["sh check.sh fails even in a calm run"]);
    dir.write("wanted", "");
    has(&dir.line("test -- sh check.sh").exits(0).out, &["1 held", "without any stall"]);
    has(&dir.read("runs/junit.xml"), &["without any stall"]);
    has(
        &dir.line("test --json -- sh check.sh").json()["tests"][0]["details"].to_string(),
        &["without any stall"],
    );
}
