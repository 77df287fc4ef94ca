//! A signal ends runs that would take hours, and keeps the results so far.

#![expect(clippy::disallowed_methods, reason = "real processes can only be observed by polling")]

use std::fs::{self, File};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use signal_hook::consts::SIGINT;
use signal_hook::flag::register_conditional_default;

use crate::binaries::{dir, has};
use crate::command::{CommandOutput, SCENARIO, TestDir};

const ENDLESS: &str =
    "name = 'endless'\nbudget.time = '10h'\nservice.a.command = '/usr/bin/python3 guest.py'";
const SLEEPER: &str = "import time\nwhile True: time.sleep(0.001)";
/// It makes no system call, so its run cannot poll.
const SPINNER: &str = "n = 0\nwhile True: n += 1";

fn with_guest(name: &str, code: &str) -> Option<TestDir> {
    let dir = dir(&format!("interrupt-{name}"), &[])?;
    dir.write("endless.toml", ENDLESS);
    dir.write("guest.py", code);
    Some(dir)
}

pub(crate) fn eventually<T>(what: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    for _ in 0..3000 {
        if let Some(value) = poll() {
            return value;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    panic!("gave up waiting until {what}");
}

/// A field of `/proc/PID/stat`, numbered as in proc_pid_stat(5).
fn stat(process: u32, field: usize) -> Option<u32> {
    let text = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    text.rsplit_once(") ")?.1.split(' ').nth(field - 3)?.parse().ok()
}

const PARENT: usize = 4;
const USER_TICKS: usize = 14;

/// The guests of a snapshot belong to a further process.
fn descends_from(process: u32, ancestor: u32) -> bool {
    std::iter::successors(stat(process, PARENT), |id| stat(*id, PARENT)).any(|id| id == ancestor)
}

/// It is empty once the process has ended.
fn arguments(process: u32) -> String {
    fs::read_to_string(format!("/proc/{process}/cmdline")).unwrap_or_default()
}

/// Gives later children the default action of SIGINT.
///
/// A script that starts the tests with `&` makes them ignore that signal. A child inherits an ignored signal, but a
/// handled one returns to its default (execve(2)).
fn restore_default_interrupt() {
    let always = Arc::new(AtomicBool::new(true));
    register_conditional_default(SIGINT, always).expect("the SIGINT handler should install");
}

/// A command in a process group of its own, as a shell starts it.
struct Job<'a> {
    dir: &'a TestDir,
    process: Child,
    children: Vec<u32>,
}

impl<'a> Job<'a> {
    fn start(dir: &'a TestDir, line: &str) -> Self {
        let file = |name| File::create(dir.0.join(name)).expect(name);
        let mut command = dir.command(&Vec::from_iter(line.split(' ')));
        command.stdout(file("out")).stderr(file("err")).process_group(0);
        Self { dir, process: command.spawn().expect("seedbed should start"), children: Vec::new() }
    }

    /// Waits for a further descendant with this word in its arguments.
    fn await_child(mut self, word: &str) -> Self {
        let child = eventually("a child starts", || {
            let all =
                fs::read_dir("/proc").ok()?.filter_map(|it| it.ok()?.file_name().to_str()?.parse().ok());
            all.filter(|id| descends_from(*id, self.process.id()) && !self.children.contains(id))
                .find(|id| arguments(*id).contains(word))
        });
        self.children.push(child);
        self
    }

    /// Waits until the first child is past its start.
    fn await_computation(self) -> Self {
        eventually("the child computes", || stat(self.children[0], USER_TICKS).filter(|ticks| *ticks > 30));
        self
    }

    /// Signals the whole group, as a terminal does.
    fn ctrl_c(self) -> CommandOutput {
        self.signal(Signal::INT, kill_process_group)
    }

    fn terminate(self) -> CommandOutput {
        self.signal(Signal::TERM, kill_process)
    }

    fn signal(mut self, signal: Signal, send: fn(Pid, Signal) -> rustix::io::Result<()>) -> CommandOutput {
        send(Pid::from_child(&self.process), signal).expect("the child should get the signal");
        let status = eventually("seedbed ends", || self.process.try_wait().ok()?);
        eventually("its children end", || {
            self.children.iter().all(|id| arguments(*id).is_empty()).then_some(())
        });
        let code = status.code().or(status.signal().map(|signal| 128 + signal)).expect("seedbed has ended");
        CommandOutput { code, out: self.dir.read("out"), err: self.dir.read("err") }
    }
}

impl Drop for Job<'_> {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

#[test]
fn sweep_keeps_finished_runs_and_does_not_count_the_cancelled_one() {
    let Some(dir) = with_guest("sweep", SLEEPER) else { return };
    let line = "sweep small.toml endless.toml --seeds 0..1 --jobs 1 --resume";
    let kept = ["1 run in", "1 ok, 0 violations, 0 inconclusive digest", "interrupted; seeds done: none"];
    has(&Job::start(&dir, line).await_child("guest.py").ctrl_c().exits(75).out, &kept);
    let resumed = Job::start(&dir, line).await_child("guest.py").terminate().exits(75);
    has(&resumed.out, &kept);
    has(&resumed.out, &["skipped 1 known run"]);
}

#[test]
fn run_that_cannot_poll_is_left_behind() {
    let Some(dir) = with_guest("spin", SPINNER) else { return };
    let interrupted =
        |line| Job::start(&dir, line).await_child("guest.py").await_computation().ctrl_c().exits(75);
    has(&interrupted("sweep small.toml endless.toml --seeds 0..1 --jobs 1").out, &["1 run in", "1 ok"]);
    has(&interrupted("hunt endless.toml --jobs 1").err, &["did not stop in time"]);
}

#[test]
fn finding_survives_a_signal_during_its_second_run() {
    let Some(dir) = with_guest("repeat", "import os\nfor _ in range(100_000): os.stat('.')\nexit(1)") else {
        return;
    };
    dir.write("fails.toml", "name = 'fails'\nbudget.time = '2s'\ntest.run = '/usr/bin/python3 guest.py'");
    let line = "sweep fails.toml --seeds 7..8 --resume";
    let ran = Job::start(&dir, line).await_child("guest.py").await_child("guest.py").ctrl_c().exits(75);
    has(
        &ran.out,
        &["0 ok, 1 violation, 0 inconclusive digest", "run fails.toml --seed 7", "seeds done: none"],
    );
    let replay =
        ran.out.split_whitespace().find(|word| word.ends_with(".json")).expect("a replay should be saved");
    assert_eq!(
        dir.line(&format!("replay {replay} --allow-commands --json")).exits(1).json()["replays"][0]["reproduced"],
        true
    );
    assert!(!dir.line(line).exits(1).out.contains("skipped"), "the seed should run again");
    has(&dir.read(replay), &["fingerprints"]);
}

#[test]
fn test_keeps_its_finding() {
    let dir = TestDir::new("interrupt-test");
    restore_default_interrupt();
    let job = Job::start(
        &dir,
        "test kv/one-partition --bug read-without-quorum --seed 0 --for 1h --max-failures 99",
    );
    let is_replay = |entry: fs::DirEntry| entry.path().extension().is_some_and(|it| it == "json");
    eventually("a replay is saved", || {
        fs::read_dir(dir.0.join("runs")).ok()?.flatten().any(is_replay).then_some(())
    });
    has(&job.ctrl_c().exits(75).out, &["finding linearizable", "repeat: "]);
    has(&dir.read("runs/junit.xml"), &["<failure"]);
}

#[test]
fn shard_with_a_cancelled_run_stays_missing() {
    let Some(dir) = with_guest("shard", SLEEPER) else { return };
    dir.line("sweep plan endless.toml --seeds 0..1 --out r").exits(0);
    Job::start(&dir, "sweep shard r --index 0").await_child("guest.py").terminate().exits(75);
    assert_eq!(dir.line("sweep missing r").out, "0\n");
}

#[test]
fn other_commands_count_no_cancelled_run() {
    let Some(dir) = with_guest("others", SLEEPER) else { return };
    let interrupted = |line| Job::start(&dir, line).await_child("guest.py").ctrl_c();
    // The second shared hunt would read a part that the first had published.
    for line in ["hunt endless.toml", "hunt endless.toml --share", "hunt endless.toml --share"] {
        has(&interrupted(line).exits(75).out, &["0 runs in", "0 findings"]);
    }
    let compare = "compare endless.toml --vary net.loss=0,0.1 --report r.html --csv r.csv --json";
    has(&interrupted(compare).exits(75).err, &["interrupted after 0 seeds"]);
    // `run` has no handler of its own.
    restore_default_interrupt();
    interrupted("run endless.toml").exits(130);
}

#[test]
fn isolated_run_ends_with_its_sweep() {
    let dir = TestDir::new("interrupt-isolated");
    dir.write("long.toml", SCENARIO.replace("\"4s\"", "\"10h\""));
    let job = Job::start(&dir, "sweep long.toml --seeds 0..1 --isolate").await_child("").await_computation();
    has(&job.ctrl_c().exits(75).out, &["0 runs in"]);
}

#[test]
fn torture_kills_a_server_that_never_answers() {
    let dir = TestDir::new("interrupt-torture");
    dir.write("mute.sh", "exec sleep 100");
    let job = Job::start(&dir, "torture --start sh\tmute.sh\t{port}\t{data}").await_child("sleep");
    has(&job.ctrl_c().exits(75).out, &["verdict unknown", "interrupted"]);
}

#[test]
fn shrink_saves_its_best_failure_while_a_run_is_stuck() {
    let Some(dir) = with_guest("shrink", SPINNER) else { return };
    // Only a candidate without the kill gets as far as the guest.
    let scenario = "name = 'stuck'
        service.a.command = \"sh -c 'mkdir lock && sleep 1000'\"
        test.finally = '/usr/bin/python3 guest.py'
        fault = [
            { kind = 'slow-disk', target = 'a-1', at = '1s', for = '1s' },
            { kind = 'kill', target = 'a-1', at = '8s', restart-after = '1ms' },
        ]";
    dir.write("stuck.toml", scenario);
    let job = Job::start(&dir, "shrink stuck.toml --jobs 1 --out small.json").await_child("guest.py");
    let out = job.await_computation().ctrl_c().exits(75).out;
    has(&out, &["before 2 faults", "after 1 fault,", "stopped before reaching a minimum"]);
    dir.line("replay small.json --allow-commands").exits(1).field("reproduced");
    has(&dir.read("small.json"), &["\"fingerprints\"", "/mkdir"]);
}
