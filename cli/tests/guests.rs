//! The Linux that commands see.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::Command;
use std::time::UNIX_EPOCH;

use crate::binaries::{dir, has};
use crate::command::{CommandOutput, TestDir};

const PYTHON: &str = "/usr/bin/python3 -S node.py";
const PRELUDE: &str =
    "import ctypes, errno, fcntl, mmap, os, sys, time\nlibc = ctypes.CDLL(None, use_errno=True)";
const SERVE: &str = r#"for _ in sys.stdin: print('{"type": "ok", "value": null}', flush=True)"#;

/// One node, whose client only reads. `more` continues the table `cluster`.
fn scenario(command: &str, more: &str) -> String {
    let head = "name = 'g'\nbudget.time = '60s'\nworkload = [{ rate = 0.5, mix = { get = 1 } }]";
    format!(
        "{head}\n[cluster]\nnodes = 1\nclients = 1\nclient.speaks = 'lines'\ncommand = '{command}'\n{more}"
    )
}

/// Runs a node that serves once its script has ended.
fn run_script(dir: &TestDir, script: &str, more: &str) -> CommandOutput {
    dir.write("node.py", format!("{PRELUDE}\n{script}\n{SERVE}"));
    dir.write("g.toml", scenario(PYTHON, more));
    dir.line("run g.toml")
}

fn fault(kind: &str, at: &str) -> String {
    format!("[[fault]]\nkind = '{kind}'\nat = '{at}'\nrestart-after = '10ms'\n")
}

fn compile(dir: &TestDir, source: &str, program: &str) {
    dir.write("main.cc", source);
    let status = Command::new("g++").args(["main.cc", "-o", program]).current_dir(&dir.0).status();
    assert!(status.expect("g++ should start").success());
}

#[test]
fn unsynced_store_may_survive_a_power_loss_and_an_old_one_does() {
    const SCRIPT: &str = "
if os.listdir(): sys.exit(f'found {sorted({open(name).read() for name in os.listdir()})}')
for number in range(16): open(str(number), 'w').write('old')
os.sync()
views = [mmap.mmap(os.open(name, os.O_RDWR), 3) for name in os.listdir()]
for view in views: view[:] = b'new'";
    let Some(dir) = dir("guest-stores", &[]) else { return };
    let after = |kind, at| run_script(&dir, SCRIPT, &fault(kind, at)).exits(1).out;
    has(&after("crash", "500ms"), &["found ['new', 'old']"]);
    has(&after("kill", "500ms"), &["found ['new']"]);
    has(&after("crash", "50s"), &["found ['new']"]);
}

#[test]
fn page_of_a_failed_sync_is_written_only_after_another_store() {
    const SCRIPT: &str = "
if os.listdir(): sys.exit('found ' + open('f').read()[::4096])
open('f', 'w').write('o' * 6 * 4096)
open('/tmp/n', 'w').write('n')
os.sync()
file = os.open('f', os.O_RDWR)
view = mmap.mmap(file, 0)
view[::4096] = b'n' * 6
time.sleep(1.5)
try: view.flush()
except OSError: time.sleep(1)
assert view[0] == ord('n')
view[4096] = ord('n')
os.readv(os.open('/tmp/n', os.O_RDONLY), [memoryview(view)[2 * 4096:]])
if os.fork() == 0:
    view[3 * 4096] = ord('n')
    os._exit(0)
os.wait()
view.resize(99 * 4096)
view[4 * 4096] = ord('n')
mmap.mmap(file, 0)[5 * 4096] = ord('n')
view.flush()";
    let Some(dir) = dir("guest-resync", &[]) else { return };
    let failure =
        "[[fault]]\nkind = 'sync-error'\nat = '1s'\nfor = '1s'\nshare = 1.0\nmanner = 'ext4-ordered'\n";
    has(&run_script(&dir, SCRIPT, &(fault("crash", "4s") + failure)).exits(1).out, &["found onnnnn"]);
}

#[test]
fn full_disk_refuses_holes_and_regains_the_space_of_removed_files() {
    const SCRIPT: &str = "
def is_refused(call, *arguments):
    try: call(*arguments)
    except OSError as error: return error.errno == errno.ENOSPC
file = os.open('f', os.O_RDWR | os.O_CREAT)
os.posix_fallocate(file, 0, 4096)
with open('ballast', 'w+b', 0) as ballast:
    ballast.write(bytes(8192))
    view = mmap.mmap(ballast.fileno(), 0)
time.sleep(2.5)
assert os.statvfs('.').f_bavail == 0 < os.statvfs('/tmp').f_bavail
os.ftruncate(file, 1 << 20)
os.pwrite(file, b'reserved', 0)
assert is_refused(os.pwrite, file, b'hole', 8192)
assert is_refused(os.posix_fallocate, file, 8192, 1)
os.unlink('ballast')
assert os.fstatvfs(file).f_bavail == 0
view.close()
os.pwrite(file, b'hole', 8192)
sys.exit(f'{os.fstatvfs(file).f_bavail} block is left')";
    let Some(dir) = dir("guest-full", &[]) else { return };
    let more = "output.fail = 'Error|left'\n[[fault]]\nkind = 'no-space'\nat = '1s'\nfor = '9s'\nleft = '0B'";
    has(&run_script(&dir, SCRIPT, more).exits(1).out, &["printed: 1 block is left"]);
}

#[test]
fn run_does_not_depend_on_the_folder_of_its_project() {
    const PROGRAM: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <sys/auxv.h>
int main(int count, char **words) {
    printf("%s %s %p\n", words[0], (char *)getauxval(AT_EXECFN), (void *)&count);
    printf("%s %s\n", realpath("/proc/self/exe", 0), getenv("PATH"));
    FILE *maps = fopen("/proc/self/maps", "r");
    for (int byte; (byte = getc(maps)) != EOF;) putchar(byte);
}"#;
    const SCRIPT: &str = "#!/usr/bin/python3 -S
import os, subprocess, sys
above = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
subprocess.run(above + '/tool', check=True)
print(sys.argv, sys.path, os.stat(__file__), os.stat(above + '/tool'))";
    let Some(dir) = dir("guest-folders", &["g++"]) else { return };
    compile(&dir, PROGRAM, "tool");
    for (root, mode) in [("a", 0o755), ("a-much-longer-name/and/deeper", 0o700)] {
        let script = format!("{root}/test/node.py");
        dir.write(&script, format!("{SCRIPT}\n{SERVE}"));
        fs::set_permissions(dir.0.join(script), Permissions::from_mode(mode))
            .expect("the script should exist");
        dir.write(
            &format!("{root}/test/g.toml"),
            scenario("./node.py {here}", "setup = ['./tool', '../tool']"),
        );
        for copy in ["tool", "test/tool"] {
            fs::copy(dir.0.join("tool"), dir.0.join(root).join(copy)).expect("the tool should be copied");
        }
    }
    let aged = File::open(dir.0.join("a/test/node.py")).and_then(|file| file.set_modified(UNIX_EPOCH));
    aged.expect("the script's time should be set");
    symlink("a/test", dir.0.join("link")).expect("the link should be created");
    let digest = |folder| dir.line(&format!("run {folder}/g.toml")).exits(0).field("digest").to_owned();
    let first = digest("a/test");
    for folder in ["a/test/../test", "link", "a-much-longer-name/and/deeper/test"] {
        assert_eq!(digest(folder), first, "{folder}");
    }
}

#[test]
fn pattern_sees_a_line_that_is_not_flushed_or_is_coloured() {
    let Some(dir) = dir("guest-buffers", &["g++"]) else { return };
    let fail = "output.fail = '^FATAL: x$'";
    for script in ["print('FATAL: x')\ntime.sleep(99)", r"print('\x1b[1;31mFATAL\x1b[0m: x')"] {
        has(&run_script(&dir, script, fail).exits(1).out, &["n1 printed: FATAL: x"]);
    }
    run_script(&dir, "assert not os.isatty(1)", "").exits(0);
    compile(
        &dir,
        "#include <stdio.h>\n#include <unistd.h>\nint main() { puts(\"FATAL: x\"); pause(); }",
        "node",
    );
    dir.write("g.toml", scenario("./node", fail));
    has(&dir.line("run g.toml").exits(1).out, &["n1 printed: FATAL: x"]);
}

#[test]
fn node_that_stops_at_a_gap_makes_the_run_inconclusive() {
    let Some(dir) = dir("guest-gaps", &[]) else { return };
    for (script, gap, error) in [
        ("os.sched_rr_get_interval(0)", "sched_rr_get_interval", "Function not implemented"),
        ("open('/proc/zoneinfo')", "/proc/zoneinfo", "FileNotFoundError"),
        ("fcntl.ioctl(0, 0x1234)", "ioctl 0x1234", "Inappropriate ioctl"),
        ("import socket\nsocket.socket(socket.AF_CAN)", "address family 29", "Address family not supported"),
        ("libc.syscall(437, 0, 0)\nsys.exit('no file')", "openat2", "no file"),
        (
            "import time\ntry: time.clock_settime(1, 0)\nfinally: os.getppid()",
            "clock_settime",
            "PermissionError",
        ),
    ] {
        has(&run_script(&dir, script, "").exits(3).out, &[&format!("does not support: {gap}"), error]);
    }
}

#[test]
fn gap_excuses_no_stop_after_a_probe_an_answer_or_a_fault() {
    let Some(dir) = dir("guest-probes", &[]) else { return };
    let probes = "import socket, threading\nsocket.socket().setsockopt(6, socket.TCP_DEFER_ACCEPT, 1)\nos.path.exists('/proc/zoneinfo')\nthreading.Thread().start()\nopen('missing')";
    has(&run_script(&dir, probes, "").exits(1).out, &["/proc/zoneinfo"]);
    run_script(&dir, &format!("{SERVE}; time.sleep(1); os.sched_rr_get_interval(0)"), "").exits(1);
    run_script(&dir, "time.sleep(2)\nos.sched_rr_get_interval(0)", &fault("kill", "1s")).exits(1);
}

#[test]
fn scenario_sets_the_cores_and_the_memory_that_a_command_sees() {
    let Some(dir) = dir("guest-size", &[]) else { return };
    let script = "sys.exit(f'{os.cpu_count()} {len(os.sched_getaffinity(0))} {open(\"/proc/meminfo\").read().split()[1]} kB')";
    has(&run_script(&dir, script, "").exits(1).out, &["1 1 4194304 kB"]);
    has(&run_script(&dir, script, "[cpu]\ncores = 6\nmemory = '1GiB'").exits(1).out, &["6 6 1048576 kB"]);
    has(&run_script(&dir, "", "[cpu]\ncores = 0").exits(2).err, &["1 to 256 cores"]);
}

#[test]
fn files_lie_anywhere_in_the_tree_and_may_be_programs() {
    let Some(dir) = dir("guest-files", &[]) else { return };
    let files = "files = { '/etc/own/conf' = 'first', '/run/own' = 'volatile', '/opt/start' = \"#!/bin/sh\\necho $(cat /etc/own/conf /run/own); printf second > /etc/own/conf; sleep 99\" }";
    let more = format!("{files}\noutput.fail = 'secondvolatile'\n{}", fault("kill", "1s"));
    dir.write("g.toml", scenario("/opt/start", &more));
    has(&dir.line("run g.toml").exits(1).out, &["n1 printed: secondvolatile"]);
    has(&run_script(&dir, "", "files.'/proc/own' = ''").exits(2).err, &["read-only"]);
}

#[test]
fn finding_shows_an_error_that_precedes_the_last_lines() {
    let Some(dir) = dir("guest-errors", &[]) else { return };
    let script = "print('starting\\n' * 30 + 'panic: the index is torn' + '\\nclosing' * 30)\nsys.exit(2)";
    has(&run_script(&dir, script, "").exits(1).out, &["panic: the index is torn"]);
}

#[test]
fn endless_loop_with_rare_calls_ends_the_run() {
    let Some(dir) = dir("guest-busy", &[]) else { return };
    let script = "while True: sum(range(1_000_000)); os.sched_yield()";
    has(&run_script(&dir, script, "").exits(3).out, &["thread 2 of n1 spins: it computes for seconds"]);
}

#[test]
fn loop_of_yields_waits_cheaply_until_another_call() {
    let Some(dir) = dir("guest-yields", &[]) else { return };
    const SCRIPT: &str = "
def yields(seconds):
    count, end = 0, time.monotonic() + seconds
    while time.monotonic() < end: os.sched_yield(); count += 1
    return count
slow = yields(1)
os.getppid()
sys.exit(f'few: {slow < 2000}, quick again: {yields(0.0005) > 20}')";
    has(&run_script(&dir, SCRIPT, "").exits(1).out, &["few: True, quick again: True"]);
}

#[test]
fn long_path_is_read_whole() {
    let Some(dir) = dir("guest-long-path", &[]) else { return };
    let script = "open('./' * 1000 + 'far', 'w')\nsys.exit(f'found {os.listdir()}')";
    has(&run_script(&dir, script, "").exits(1).out, &["found ['far']"]);
}

#[test]
fn set_up_that_outlasts_the_run_is_named() {
    let Some(dir) = dir("guest-set-up", &[]) else { return };
    has(&run_script(&dir, "", "setup = 'sleep 9999'").exits(3).out, &["the set-up of n1 had not ended"]);
}
